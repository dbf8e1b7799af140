# mgreplctl init --dry-run prints the changes and the obstacles, and changes nothing.  init itself
# refuses the same obstacles before it stops the server.

use strict;
use warnings;

use Digest::MD5 qw(md5_hex);
use MgCluster;
use PostgreSQL::Test::Cluster;
use PostgreSQL::Test::Utils;
use Test::More;

my $dir = Cwd::abs_path(PostgreSQL::Test::Utils::tempdir);
my $sockets = PostgreSQL::Test::Utils::tempdir_short;
my ($port, $group_port) = map { PostgreSQL::Test::Cluster::get_free_port() } 1, 2;

local $ENV{PG_CLUSTER_CONF_ROOT} = "$dir/none";
delete local $ENV{PGUSER};
local @ENV{qw(PGHOST PGPORT)} = ($sockets, $port);

END
{
	local $?;
	system(qw(pg_ctl -s -m immediate stop -D), "$dir/a") if $dir && -e "$dir/a/postmaster.pid";
}

sub sql
{
	my ($database, @statements) = @_;
	my ($out, $err) = run_command([ qw(psql -XAtq -d), $database, map { ('-c', $_) } @statements ]);
	BAIL_OUT($err) if $err =~ /ERROR|FATAL/;
	return $out;
}

sub init
{
	my (@options) = @_;
	my $r = MgCluster::tool('', 'init', "--pgdata=$dir/a", '--node-name=a', '--invite=b', '--database=main',
		"--listen-address=127.0.0.1:$group_port", '--network=127.0.0.1/32', @options);
	return "$r->{exit} $r->{out}$r->{err}";
}

# The files beside the databases, the time of the start, and the next transaction ID
sub snapshot
{
	my %state = map { $_ => md5_hex(slurp_file($_)) } grep { -f } glob "$dir/a/*";
	$state{server} = sql('postgres', 'SELECT pg_postmaster_start_time(), pg_current_snapshot()');
	return \%state;
}

sub refuses
{
	my ($what, $message, @options) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	my $before = snapshot();
	like(init(@options, '--dry-run'), qr/^5 .*would make.*$message/s, "a dry run reports $what");
	like(init(@options), qr/^5 .*$message/s, '... which init refuses');
	return is_deeply(snapshot(), $before, '... before it changes anything');
}

# ---- no server, and a stopped one ----
like(init('--dry-run'), qr/^0 .*create a server in/s, 'a dry run plans a new server');
ok(!-e "$dir/a", '... and does not create it');
system_or_bail(qw(initdb --no-sync --auth=trust --wal-segsize=1), "$dir/a");
append_to_file("$dir/a/postgresql.conf", qq{
port = $port
unix_socket_directories = '$sockets'
fsync = off
autovacuum = off
shared_buffers = 16MB
max_connections = 20
max_locks_per_transaction = 10
});
like(init('--dry-run'), qr/^3 .*server is not running/s, 'a dry run needs a running server');
ok(!-e "$dir/a/postmaster.opts", '... and does not start it');
system_or_bail(qw(pg_ctl -s start -D), "$dir/a", '-l', "$dir/log");

# ---- obstacles ----
refuses('a wrong value', qr/would not start.*"plenty"/, '--set=work_mem=plenty');
for my $file (qw(postgresql.conf pg_hba.conf))
{
	my $size = -s "$dir/a/$file";
	append_to_file("$dir/a/$file", "nonsense\n");
	refuses("an error in $file", qr/would not start: \S*$file, line/);
	truncate("$dir/a/$file", $size) or BAIL_OUT("$file: $!");
}

# The catalog row stands for an extension that is not installed here.
my $odd = q{it's "a, b"};
system_or_bail('createdb', $odd);
sql($odd, q{INSERT INTO pg_extension VALUES (90000, 'timescaledb', 10, 11, false, '1', NULL, NULL)});
sql('template1', 'CREATE SCHEMA mgrepl', 'CREATE ROLE app', 'CREATE SCHEMA mgrepl_admission AUTHORIZATION app');
refuses('the obstacles of all databases',
	qr/"\Q$odd\E" has extension "timescaledb".*"template1" has a schema "mgrepl".*"mgrepl_admission"/s);
sql('template1', 'DROP SCHEMA mgrepl, mgrepl_admission');
like(init('--dry-run', q{--databases=postgres, "it's ""a, b"""}), qr/^5 .*timescaledb/s, 'a quoted name is understood');
like(init('--dry-run', '--databases=postgres'), qr/^0 /, 'a database that is left out is no obstacle');
sql('postgres', q{ALTER DATABASE "it's ""a, b""" ALLOW_CONNECTIONS false});
like(init('--dry-run'), qr/^0 .*warning: could not examine database/s, 'a closed database gives a warning');
refuses('a closed main database', qr/mgreplctl: could not examine database/, "--database=$odd");
system_or_bail('dropdb', $odd);

# ---- warnings ----
sql('postgres', 'CREATE DATABASE shop');
sql('shop', 'CREATE UNLOGGED TABLE cache ()', 'CREATE PUBLICATION everything FOR ALL TABLES',
	q{CREATE SUBSCRIPTION feed CONNECTION '' PUBLICATION p WITH (connect = false, two_phase)},
	q{DO $$ BEGIN FOR i IN 1 .. 201 LOOP EXECUTE format('CREATE TABLE t%s ()', i); COMMIT; END LOOP; END $$});
my $output = init('--dry-run', '--database=shop');
like($output, qr/^0 .*warning: database "shop" has $_/s, "a warning: $_")
  for '202 tables', 'subscription "feed"', 'publication "everything"';
like($output, qr/rewrite unlogged table public.cache \(0 bytes\) of database "shop"/,
	'an unlogged table is listed with its size');
sql('shop', 'CREATE TABLE tag (name text)',
	q{CREATE FUNCTION gone() RETURNS int LANGUAGE c AS 'mgrepl', 'mgrepl_lacks_need'},
	q{UPDATE pg_proc SET probin = '$libdir/gone' WHERE proname = 'gone'});
like(init('--dry-run'), qr/^0 .*warning: database "shop" uses library "\$libdir.gone"/s,
	'a missing library gives a warning');
if ((run_command([qw(pg_config --configure)]))[0] =~ /--with-icu/)
{
	sql('shop', q{CREATE COLLATION aged (provider = icu, locale = 'und')},
		'CREATE INDEX ON tag (name COLLATE aged)',
		q{UPDATE pg_collation SET collversion = 'old' WHERE collname = 'aged'});
	refuses('a stale index', qr/another collation version.*REINDEX DATABASE shop.*REFRESH/s);
}
sql('shop', 'ALTER SUBSCRIPTION feed SET (slot_name = NONE)', 'DROP SUBSCRIPTION feed');
sql('postgres', 'DROP DATABASE shop');

# ---- the printed changes are those that init makes ----
my $before = snapshot();
$output = init('--dry-run');
like($output, qr/^0 .*create database "main".*restart the server.*pg_hba.conf.*invite node "b"/s,
	'a dry run prints the steps');
is_deeply(snapshot(), $before, '... and changes nothing');
like(init(), qr/^0 /, 'init then succeeds');
is_deeply(
	[ sort $output =~ /^  set (.*)$/mg, $output =~ /enable TLS/ ? q{ssl = 'on'} : () ],
	[ sort grep { !/^(?:session_preload_libraries|mgrepl_guard|mgrepl.prepared_transactions)/ } slurp_file("$dir/a/postgresql.auto.conf") =~ /^(\w.*)$/mg ],
	'... with the printed settings');
like(init('--dry-run'), qr/^5 .*already belongs to a cluster/s, 'a dry run refuses a member');

done_testing();
