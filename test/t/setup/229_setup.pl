# mgreplctl init, join TOKEN and restore, on machines that are network namespaces.
# test/packages runs the commands of the README on Debian's clusters.

use strict;
use warnings;

use IPC::Run;
use MgNetns;
use MgCluster;
use PostgreSQL::Test::Utils;
use Test::More;

plan skip_all => MgNetns::reason() if MgNetns::reason();

my $net = MgNetns->new(nodes => 2);
my $dir = PostgreSQL::Test::Utils::tempdir;
my $sockets = PostgreSQL::Test::Utils::tempdir_short;
my $archive = "$dir/wal 100%";
my %machine = (a => 1, b => 2, copy => 1, late => 1);
mkdir $_ or BAIL_OUT("$_: $!") for $archive, map { "$sockets/$_" } keys %machine;

# The clusters of this machine's postgresql-common are out of reach.
local $ENV{PG_CLUSTER_CONF_ROOT} = "$dir/none";
delete local @ENV{qw(PGHOST PGPORT PGDATABASE PGDATA PGUSER)};

END
{
	local $?;
	system('pg_ctl', '-D', s{/postmaster.pid$}{}r, '-m', 'immediate', '-s', 'stop')
	  for $dir ? glob "$dir/*/postmaster.pid" : ();
}

sub run_on
{
	my ($name, @command) = @_;
	my %r = (out => '', err => '');
	IPC::Run::run(
		[
			'nsenter', "--net=/proc/$net->{holders}[ $machine{$name} ]{pid}/ns/net",
			qw(setpriv --ambient-caps=-all --inh-caps=-all), @command
		],
		'<', '/dev/null', '>', \$r{out}, '2>', \$r{err}, IPC::Run::timeout(MgCluster::limit_s(120)));
	$r{exit} = $? >> 8;
	return \%r;
}

# Returns a command that runs the printed one, with further options, and enters its token.
sub typed
{
	my ($command, $token) = @_;
	return ('sh', '-c', qq{echo "\$0" | $command "\$@"}, $token);
}

sub place
{
	my ($name) = @_;
	return ("--pgdata=$dir/$name", "--set=unix_socket_directories=$sockets/$name");
}

sub session
{
	my ($name) = @_;
	return ('-h', "$sockets/$name", '-p', $name eq 'copy' ? 5499 : 5432, '-d', 'shop');
}

sub sql
{
	my ($name, @statements) = @_;
	my $r = run_on($name, 'psql', '-XAtq', session($name), map { ('-c', $_) } @statements);
	return "$r->{out}$r->{err}" =~ s/\n\z//r;
}

sub ends
{
	my ($r, $exit, $message, $name) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	ok($r->{exit} == $exit && "$r->{out}$r->{err}" =~ $message, $name)
	  or diag("exit code $r->{exit}\n$r->{out}$r->{err}");
	return $r;
}

# ---- init ----
my ($host_a, $host_b) = map { $net->host($_) } 1, 2;
my @init = (
	'mgreplctl', 'init', place('a'), '--node-name=a', "--listen-address=$host_a",
	'--network=10.99.0.0/16', '--invite=b, c', '--http-port=5780',
	map { "--set=$_" } 'fsync=off', 'shared_buffers=16MB',
	'mgrepl.suspect_timeout=60s', 'mgrepl.inactive_timeout=300s', 'archive_mode=on',
	'archive_command=cp %p "' . $archive =~ s/%/%%/r . '/%f"',
	"archive_cleanup_command=touch $dir/cleaned", "recovery_end_command=touch $dir/cleaned",
	"mgrepl.gcache_dir=$dir/a.log");

ends(run_on('a', @init, '--network=10.99.0.0'), 2, qr/--network: .* prefix length/s,
	'a network needs a prefix length');
ends(run_on('a', @init, '--http-port=65536'), 2, qr/--http-port/, 'the HTTP port is checked');
ends(run_on('a', @init, '--listen-address=0.0.0.0', "--node-address=$host_a"), 2, qr/--http-port needs an address/,
	'the HTTP endpoint does not listen on all addresses unasked');
ends(run_on('a', @init, '--listen-address=0.0.0.0'), 2, qr/also specify --node-address/,
	'a wildcard is not advertised');
ends(
	run_on('a', @init, qw(--database=shop --set=shared_preload_libraries=missing -- --no-sync --wal-segsize=1)),
	1, qr/could not start the server.*running with its previous settings/s,
	'init creates a server, which survives a wrong setting');
is(sql('a', 'CREATE TABLE t AS SELECT 1 AS id', 'CREATE DATABASE crm'), '', '... and takes data');
is(sql('a', 'SHOW data_checksums'), 'on', '... with checksums');
ends(run_on('a', @init, '--databases=crm'), 5, qr/several databases.*--database/s,
	'init does not guess a database if some are left out');
sql('a', 'DROP DATABASE crm');
system_or_bail(qw(pg_ctl -s stop -D), "$dir/a");
system_or_bail(qw(pg_checksums --disable --no-sync), "$dir/a");
run_on('a', qw(pg_ctl -s start -D), "$dir/a", '-l', "$dir/a/server.log");
my $r = ends(run_on('a', @init), 0, qr/database "shop" is replicated/, 'init converts the server');
my ($join_b, $token_b, $join_c, $token_c) = $r->{out} =~ /^  (mgreplctl join .*)\n.*\n  (mgrepl3:\S+)$/mg;
ok($token_c, '... and prints a command and a token for each node') or BAIL_OUT('no join commands');
unlike($join_b, qr/mgrepl\d:/, '... but no token on a command line');
is(sql('a', 'SHOW data_checksums'), 'on', '... and enables checksums');
is(sql('a', 'SHOW mgrepl.http_address', 'SHOW mgrepl.http_port'), "$host_a\n5780",
	"... and the HTTP endpoint, on the node's address");
is(join(' ', slurp_file("$dir/a/pg_hba.conf") =~ /^(\w+) .*\+mgrepl_transfer/mg),
	'hostssl hostnossl', '... with no repeated pg_hba.conf line');
ends(run_on('a', @init, '--database=postgres'), 5, qr/already belongs to a cluster/,
	'init refuses a member');

# ---- join ----
my $logins = q{SELECT count(*) FROM pg_authid WHERE rolname ~ '^mgrepl_join_'};
ends(run_on('b', 'mgreplctl', 'join', $token_b =~ s/:5432.*//r, place('b')),
	2, qr/invalid invitation token/, 'a truncated token is refused');
ends(run_on('b', typed($join_b, $token_b), place('b'), "--set=mgrepl.gcache_dir=$dir/b.log"),
	0, qr/node "b" is SYNCED/, 'the printed command adds a node');
is( sql('b', 'SELECT count(*) FROM t', map { "SHOW $_" } qw(mgrepl.mode archive_mode
		listen_addresses mgrepl.listen_address mgrepl.http_address mgrepl.http_port)),
	"1\ntransparent\noff\nlocalhost,$host_b\n$host_b:5701\n$host_b\n5780",
	"... with the data and the mode, but not the donor's addresses or archive");
is(sql('b', q{SELECT current_setting('mgrepl.databases'), replicated FROM mgrepl.databases WHERE name = 'postgres'}),
	'*|t', '... and all databases are replicated');
is(sql('b', 'SHOW mgrepl.prepared_transactions'), 'off', '... and clients cannot prepare transactions');
ok(MgCluster::wait_for('the used login', sub { sql('b', $logins) eq '1' }), 'a used token no longer logs in');
{
	local $ENV{PGPASSFILE} = "$dir/a/mgrepl.pgpass";
	my $donor = "host=$host_b user=mgrepl_transfer replication=true";
	ends(run_on('a', 'psql', '-XAtw', '-d', $donor, '-c', 'IDENTIFY_SYSTEM'),
		0, qr/^\d+\|/, 'the new node accepts state transfers');
}
run_on('b', 'mgreplctl', 'invite', session('b'), '--arbitrator', 'c');
is(sql('b', $logins), 0, 'a replaced token loses its login, and an arbitrator gets none');
ends(run_on('late', typed($join_c, $token_c), place('late')), 3, qr/could not log in with the token/,
	'... so its command fails');

# ---- restore ----
is(sql('a', 'SELECT state FROM mgrepl.backup_chains WHERE is_self'), 'no_backup',
	'the copies for the joins do not count as backups');
mkdir "$dir/space" or BAIL_OUT("space: $!");
sql('a', 'SET mgrepl.replicate = off', "CREATE TABLESPACE space LOCATION '$dir/space'");
ends(
	run_on('a', 'mgreplctl', 'backup', session('a'), "--target=$dir/backup", '--', '--no-sync'),
	0, qr/^GTID/m, 'a backup');
sql('b', 'INSERT INTO t VALUES (2)');
my $gtid = sql('a', q{SELECT mgrepl.mark('it''s here')});
sql('a', 'DELETE FROM t');
my $last = sql('a', 'SELECT pg_walfile_name(pg_switch_wal())');
MgCluster::wait_for('the archive', sub { -e "$dir/a/pg_wal/archive_status/$last.done" });

my @restore = ('mgreplctl', 'restore', "--backup=$dir/backup", "--archive=$archive");
ends(run_on('copy', @restore, "--pgdata=$dir/a"), 5, qr/is not empty/, 'restore spares a live node');
ends(run_on('late', @restore, place('late'), '--mark=never'),
	5, qr/has no mark "never"/, 'an unknown mark is reported');
ends(run_on('copy', @restore, place('copy'), "--mark=it's here", '-T', "$dir/space=$dir/copy.space"),
	0, qr/^GTID: \Q$gtid\E$/m, 'restore stops at the mark');
ok(scalar(() = glob "$dir/copy.space/PG_*"), '... with the tablespace at its mapping');
is(sql('copy', 'SET mgrepl.dirty_reads = on', 'SELECT count(*) FROM t'), 2, '... with the deleted rows');
is(sql('copy', 'SHOW archive_mode', 'SHOW mgrepl.gcache_dir', 'SELECT count(*) FROM mgrepl.members'),
	"off\npgsql_tmp.mgrepl\n0", '... outside the cluster');
is(sql('copy', 'SHOW mgrepl.prepared_transactions'), 'off', '... and still without prepared transactions');
system_or_bail('pg_ctl', '-D', "$dir/copy", '-m', 'fast', '-s', 'stop');
ends(run_on('copy', 'mgreplctl', 'init', place('copy'), "--listen-address=$host_a:5702"),
	5, qr/already belongs to a cluster/, "init refuses a stopped server with a cluster's data");
is(join(' ', grep { /^0*2/ } slurp_dir($archive)), '', 'the archive has nothing of the new timeline');
ok(!-e "$dir/cleaned", "the live node's cleanup commands did not run");
is(system('pg_verifybackup', '-q', '-i', 'mgrepl_backup_label', "$dir/backup"), 0,
	'the backup is unchanged');
is(sql('b', 'SELECT count(*) FROM t', 'SELECT count(*) FROM mgrepl.members WHERE synced'),
	"0\n2", '... and so is the cluster');

# ---- a volume whose files were made group-writable ----
my $passfile = "$dir/b/mgrepl.pgpass";
chmod 0660, $passfile or BAIL_OUT("$passfile: $!");
run_on('b', 'pg_ctl', '-D', "$dir/b", '-m', 'immediate', '-l', "$dir/b.restart.log", 'restart');
MgCluster::wait_for('node b', sub { sql('b', 'SELECT node_state FROM mgrepl.stat_node') eq 'SYNCED' });
is(sprintf('%o', (stat $passfile)[2] & oct 777), '600', 'a node makes its password file private again');

done_testing();
