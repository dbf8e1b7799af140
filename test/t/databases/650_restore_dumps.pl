# Dumps are restored into a cluster that mgreplctl has made with the README's options.  The
# application's database is ordinary, and no dump replaces the cluster's own state.

use strict;
use warnings;

use MgCluster;
use PostgreSQL::Test::Cluster;
use PostgreSQL::Test::Utils;
use Test::More;

MgLogs::expect(qr/skipping the removal of extension/, qr/(?:role|setting) "\S+" (?:is|are) not restored/);

my $dir = PostgreSQL::Test::Utils::tempdir;
my %port = map { $_ => PostgreSQL::Test::Cluster::get_free_port() } 1 .. 2;
local @ENV{qw(PG_CLUSTER_CONF_ROOT PGHOST PGPORT PGDATABASE)} =
  ("$dir/none", PostgreSQL::Test::Utils::tempdir_short, $port{1}, 'postgres');
delete local @ENV{qw(PGDATA PGUSER)};

END
{
	local $?;
	system('pg_ctl', '-D', s{/postmaster.pid$}{}r, '-m', 'immediate', '-s', 'stop')
	  for $dir ? glob "$dir/*/postmaster.pid" : ();
}

sub sql
{
	my ($i, $database, @statements) = @_;
	return join '',
	  run_command([ 'psql', '-XAtq', '-p', $port{$i}, map({ ('-c', $_) } @statements), $database ]);
}

# Returns the exit status and the output of a shell command, which reaches node 1.
sub shell
{
	my ($command) = @_;
	my $output = qx{cd '$dir' && ($command) 2>&1};
	return ($? >> 8) . " $output";
}

sub works
{
	my ($command) = @_;
	return like(shell($command), qr/\A0 (?!.*ERROR)/s, $command);
}

sub place
{
	my ($i) = @_;
	return (
		"--pgdata=$dir/$i", "--server-port=$port{$i}",
		"--log=$PostgreSQL::Test::Utils::log_path/650_n$i.log",
		'--listen-address=127.0.0.1:' . PostgreSQL::Test::Cluster::get_free_port(),
		map({ "--set=$_" } "unix_socket_directories=$ENV{PGHOST}", 'fsync=off', 'shared_buffers=16MB',
			'mgrepl.suspect_timeout=60s', 'mgrepl.inactive_timeout=300s', 'mgrepl.gcache_size=64MB',
			'max_wal_size=64MB'),
		qw(-- --no-sync));
}

my $init = MgCluster::tool('', qw(init --node-name=n1 --database=mgrepl), '--invite=n2,late', place(1));
my ($token) = "$init->{out}$init->{err}" =~ /(mgrepl\d:\S+)/ or BAIL_OUT("init: $init->{err}");
my $join = MgCluster::tool('', 'join', $token, place(2));
is($join->{exit}, 0, 'a cluster is created') or BAIL_OUT("join: $join->{err}");

my $create = 'CREATE TABLE items (id serial PRIMARY KEY, price int);'
  . ' INSERT INTO items (price) SELECT 5 FROM generate_series(1, 100)';

# Damages the table, runs the command, and checks the table on the other node.
sub restores
{
	my ($database, $command) = @_;
	is(sql(2, $database, 'UPDATE items SET price = 0'), '', 'the prices are lost');
	works($command);
	return is(sql(2, $database, 'SELECT sum(price) FROM items'), 500, '... restores them');
}

# ---- the application's database ----
works(qq{createdb shop && psql -Xqc '$create' shop && pg_dump -Fc -f shop.dump shop});
unlike(shell('pg_dump --create shop'), qr/\A[^0]|mgrepl/, '... whose dump does not need mgrepl');
restores('shop', 'dropdb -f shop && createdb shop && pg_restore -d shop shop.dump');
restores('shop', 'pg_restore --clean --create -d postgres shop.dump');
works('createdb -T shop copy');
is(sql(2, 'postgres', 'DROP DATABASE shop', 'ALTER DATABASE copy RENAME TO shop'),
	'', 'a copy replaces the database');
is(sql(1, 'shop', 'INSERT INTO items (price) VALUES (1) RETURNING id > 100'), 't', '... and works');

# ---- the dumps, and later changes of the cluster's state ----
my $rule = 'host all all 192.0.2.0/24 scram-sha-256';
is( sql(1, 'mgrepl', 'CREATE ROLE app LOGIN', 'GRANT CREATE ON SCHEMA public TO app',
		'SET ROLE app', $create),
	'', 'an application uses the main database');
works("mgreplctl hba add $rule && mgreplctl config set work_mem 5MB");
works(  'pg_dump -Fc -f main.dump mgrepl && pg_dump --clean -f main.sql mgrepl'
	  . ' && pg_dump --clean --if-exists --inserts -f inserts.sql mgrepl'
	  . ' && pg_dumpall --clean -f all.sql');
works("mgreplctl hba remove $rule && mgreplctl config set work_mem 6MB");
works('mgreplctl expel late && mgreplctl invite later >/dev/null && mgreplctl rotate-password');

my $state = q{SELECT n FROM mgrepl_admission.nodes n ORDER BY name;
	SELECT oid, relowner, relacl FROM pg_class WHERE oid = 'mgrepl_admission.nodes'::regclass;
	SELECT oid FROM pg_extension ORDER BY 1;
	SELECT rolname, rolpassword FROM pg_authid WHERE rolname ^@ 'mgrepl_' AND rolcanlogin ORDER BY 1;
	SELECT rolconfig FROM pg_roles WHERE rolname = 'mgrepl_admin'};
my $before = sql(2, 'mgrepl', $state);
like($before, qr/later.*mgrepl_transfer\|SCRAM.*6MB/s, 'the cluster has changed since the dumps');

# ---- the main database ----
my $psql = 'psql -Xq -v ON_ERROR_STOP=1 -d mgrepl';
for my $command (
	'pg_restore --clean -d mgrepl main.dump',
	'pg_restore --clean --if-exists -1 -d mgrepl main.dump',
	'pg_restore --clean --jobs=2 -d mgrepl main.dump',
	'pg_restore --clean --no-acl --role=app -d mgrepl main.dump',
	"$psql -f main.sql",
	"$psql -1 -f inserts.sql")
{
	restores('mgrepl', $command);
	is(sql(2, 'mgrepl', $state), $before, "... and keeps the cluster's state");
}
works(  qq{$psql -c "COPY (SELECT cluster, name || '2' FROM mgrepl_admission.nodes) TO STDOUT (FORMAT binary)"}
	  . qq{ | $psql -c 'COPY mgrepl_admission.nodes (cluster, name) FROM STDIN (FORMAT binary)'});
is(sql(2, 'mgrepl', $state), $before, '... which adds no key in any format');
like(shell('dropdb -f mgrepl'), qr/main database.*HINT: .*--clean without --create/s,
	'the refusal to drop it names a way to restore');
like(sql(1, 'mgrepl', 'DROP EXTENSION IF EXISTS mgrepl'), qr/ERROR: .*cannot be replicated/,
	'outside a restore, DROP EXTENSION is refused');

# ---- pg_dumpall ----
# Without this privilege, PostgreSQL would let the dump drop the role.
is(sql(1, 'mgrepl', 'DROP OWNED BY mgrepl_transfer'), '', 'the transfer role has no privileges');
is(sql(2, 'shop', 'DELETE FROM items'), '', 'the rows are lost');
my $output = shell('psql -Xq -f all.sql template1');
like($output, qr/WARNING: +cluster setting "mgrepl.hba_rules" is not restored/, 'a dump skips rules');
like($output, qr/WARNING: .*password of role "mgrepl_transfer"/, '... and the transfer password');
is(sql(2, 'shop', 'SELECT count(*) FROM items'), 101, '... restores the rows');
is(sql(2, 'mgrepl', $state), $before, "... and keeps the cluster's state");
is(sql(2, 'mgrepl', 'SELECT count(*), max(error) FROM mgrepl.check_donors()'),
	'1|', '... with which a transfer logs in');

# The container image uses the superuser's password for transfers.
my $login = q{SELECT rolpassword FROM pg_authid WHERE rolname = 'app'};
sql(1, 'mgrepl', q{ALTER ROLE app PASSWORD 'old'});
works('pg_dumpall --roles-only -f roles.sql');
sql(1, 'mgrepl', q{ALTER SYSTEM SET mgrepl.sst_conninfo = 'user=app'}, 'SELECT pg_reload_conf()');
MgCluster::wait_for('the reload', sub { sql(1, 'mgrepl', 'SHOW mgrepl.sst_conninfo') =~ /user=app/ });
is(sql(1, 'mgrepl', q{ALTER ROLE app PASSWORD 'new'}), '', 'an administrator can change a password');
my $password = sql(2, 'mgrepl', $login);
like(shell('psql -Xq -f roles.sql'), qr/WARNING: .*role "app"/, 'a dump skips another transfer login');
is(sql(2, 'mgrepl', $login), $password, '... which keeps its password');

# ---- a cluster that has invited no node, and commit tokens ----
my $count = 'SELECT count(*) FROM mgrepl_admission.nodes';
sql(1, 'mgrepl', 'SELECT mgrepl.enable_commit_tokens()');
works('pg_dump --clean --inserts -f tokens.sql mgrepl');
sql(1, 'mgrepl', 'DROP SCHEMA mgrepl_admission CASCADE');
is(sql(2, 'mgrepl', q{SELECT to_regnamespace('mgrepl_admission')}), '', 'the table of keys is gone');
works(qq{$psql -f tokens.sql -c "SELECT FROM mgrepl.invite('last')"});
is(sql(2, 'mgrepl', "$count WHERE name = 'last'"), 1, '... after which that session can invite');
is(sql(2, 'mgrepl', 'SELECT count(*) FROM mgrepl_tokens.committed'), 0, '... and restores no token');

done_testing();
