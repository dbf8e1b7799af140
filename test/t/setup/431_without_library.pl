# A member refuses a configuration that drops mgrepl or would not start.  If it starts without the
# library anyway, it keeps clients away until mgreplctl restart brings it back.

use strict;
use warnings;

use MgCluster;
use PostgreSQL::Test::Utils;
use Test::More;

MgLogs::expect(qr/the server would not start/);

my $c = MgCluster->new(
	conf => "mgrepl.drain_grace = 0\n",
	setup => q{CREATE ROLE web LOGIN; CREATE TABLE t (v int); INSERT INTO t VALUES (100);
		GRANT ALL ON t TO web; CREATE VIEW of_t AS TABLE t; SELECT lo_from_bytea(7, 'old')});
my $node = $c->node(3);
my $auto_file = $node->data_dir . '/postgresql.auto.conf';
my $libraries = 'shared_preload_libraries';
my $drops = qr/would\ start\ without\ mgrepl/x;
my $fails = qr/would\ not\ start/x;

$c->main->sql(1, 'CREATE TABLE t AS SELECT 100 AS v; GRANT ALL ON t TO web');

sub restart
{
	local $ENV{PGHOST} = $node->host;
	my $r = MgCluster::tool('', 'restart', '--drain-timeout=0', '-D', $node->data_dir);
	return "$r->{exit} $r->{err}";
}

sub wait_for_list
{
	my ($list) = @_;
	return MgCluster::wait_for("the list $list",
		sub { slurp_file($auto_file) =~ /^session_preload_libraries\ =\ '\Q$list\E'$/mx });
}

# Returns the output and the errors of a client that has a list of hosts.
sub client
{
	my ($nodes, $options, $sql) = @_;
	my $hosts = join ',', map { $c->node($_)->host } @$nodes;
	my $ports = join ',', map { $c->node($_)->port } @$nodes;
	return join '', run_command([ 'psql', '-XAtq', "host=$hosts port=$ports $options", '-c', $sql ]);
}

# ---- ALTER SYSTEM ----
wait_for_list('mgrepl');
$node->append_conf('postgresql.conf', "$libraries = ''");
$node->append_conf('postgresql.auto.conf', "$libraries = 'mgrepl'");
my $before = slurp_file($auto_file);
for my $case (
	[ "SET $libraries = pg_stat_statements",           $drops ],
	[ "SET $libraries = 'mgrepl, pg_stat_statements'", $drops ],
	[ "SET $libraries = not_mgrepl",                   $drops ],
	[ "RESET $libraries",                              $drops ],
	[ 'RESET ALL',                                     $drops ],
	[ "SET $libraries = mgrepl, missing",              qr/$fails.*"missing"/x ],
	[ 'SET superuser_reserved_connections = 5000',     $fails ],
	[ q{SET shared_buffers = '4TB'},                   $fails ],
	[ 'SET ssl = on',                                  qr/$fails.*server[.]crt/x ],
	[ q{SET unix_socket_directories = '/missing'},     qr/$fails.*socket/x ],
	[ q{SET hba_file = '/missing'},                    qr/$fails.*read/x ])
{
	$c->refuses(3, "ALTER SYSTEM $case->[0]", '22023', $case->[1], "ALTER SYSTEM $case->[0]");
}
is(slurp_file($auto_file), $before, 'nothing was written');
like(client([3], 'dbname=postgres user=web', "ALTER SYSTEM SET $libraries = mgrepl, missing"),
	qr/permission\ denied/x, 'a role without the privilege causes no trial');
is($c->try(3, "ALTER SYSTEM SET $libraries = mgrepl, pg_stat_statements")->{err},
	'', 'a complete list is accepted');

my @tls_files = map { $node->data_dir . "/server.$_" } qw(crt key);
run_command([ qw(openssl req -x509 -nodes -subj /CN=n3 -out), $tls_files[0], '-keyout', $tls_files[1] ]);
is($c->try(3, 'ALTER SYSTEM SET ssl = on')->{err}, '', 'TLS files in the data directory are found');
$c->sql(3, 'ALTER SYSTEM RESET ssl');

$node->append_conf('postgresql.auto.conf',
	"superuser_reserved_connections = 5000\nunix_socket_directories = '/missing'");
like($c->try(3, 'ALTER SYSTEM RESET superuser_reserved_connections')->{err},
	qr/^[^\n]*WARNING.*$fails/x, 'one of two faults can be corrected');

# ---- mgreplctl restart ----
my $started = $c->sql(3, 'SELECT pg_postmaster_start_time()');
like(restart(), qr/^[1-9].*$fails.*socket/sx, 'restart refuses the remaining fault');
$c->sql(3, 'ALTER SYSTEM RESET unix_socket_directories');
$node->append_conf('postgresql.auto.conf', "$libraries = 'mgrepl, missing'");
like(restart(), qr/^[1-9].*"missing"/sx, '... a library that does not exist');
$node->append_conf('postgresql.auto.conf', "$libraries = 'pg_stat_statements'");
like(restart(), qr/^[1-9].*$drops/sx, '... and a list without mgrepl');
is($c->sql(3, q{SELECT pg_postmaster_start_time(), current_setting('mgrepl.drain')}),
	"$started|off", '... before it changes anything');

# ---- the administrator's session_preload_libraries ----
$node->append_conf('postgresql.conf', "session_preload_libraries = 'auto_explain'");
$node->reload;
ok(wait_for_list('auto_explain, mgrepl'), 'a list in postgresql.conf stays in effect');
$c->wait_sql(3, 'SHOW session_preload_libraries', 'auto_explain, mgrepl');
$c->sql(3, 'ALTER SYSTEM SET session_preload_libraries = passwordcheck');
like(slurp_file($auto_file), qr/'passwordcheck,\ mgrepl'/x, 'ALTER SYSTEM does not remove the guard');

# ---- a start without the library ----
$node->restart;
$_->sql(1, 'UPDATE t SET v = 0') for $c, $c->main;
my $stale = qr/started\ without\ mgrepl/x;
for my $database ('postgres', 'main')
{
	for my $wanted ('read-write', 'primary')
	{
		is(client([ 3, 1 ], "dbname=$database user=web target_session_attrs=$wanted", 'TABLE t'),
			0, "$database: a client that wants $wanted chooses another node");
	}
	like(client([3], "dbname=$database user=web", 'TABLE t'), $stale, "$database: no old rows");
}
like(client([3], 'dbname=postgres', $_), $stale, "a superuser is refused: $_")
  for 'TABLE of_t', 'COPY t TO STDOUT', 'SELECT lo_get(7)', 'INSERT INTO t VALUES (1)';
like(client([3], 'dbname=postgres', $_), qr/read-only/x, "a superuser is refused: $_")
  for 'TRUNCATE t', 'CREATE TABLE astray ()';
is(client([3], 'dbname=postgres', 'SET mgrepl.dirty_reads = on; TABLE t'),
	100, 'stale data can be requested');

$node->backup('stale');
my $restored = PostgreSQL::Test::Cluster->new('restored');
$restored->init_from_backup($node, 'stale');
$restored->start;
is($restored->safe_psql('postgres', 'TABLE t'), 100, 'a restored backup is not guarded');
$restored->stop;

like(restart(), qr/^[1-9].*$drops/sx, 'restart refuses until the setting is corrected');
$c->sql(3, "ALTER SYSTEM SET $libraries = mgrepl");
like(restart(), qr/^0\ /x, '... and then brings the node back');
is($c->sql(3, 'TABLE t'), 0, '... with current data');

# ---- a node that has left ----
$c->sql(3, 'SELECT mgrepl.leave()');
unlike(slurp_file($auto_file), qr/session_preload.*mgrepl/x, 'leave() removes the guard');
is($c->try(3, "ALTER SYSTEM RESET $libraries")->{err}, '', '... and mgrepl can be dropped');
$c->sql(3, "ALTER SYSTEM SET $libraries = mgrepl");
$c->join_node(3);
$c->wait_synced(3);
ok(wait_for_list('passwordcheck, mgrepl'), 'the guard returns with the membership');

# ---- uninstall without leave() ----
$node->append_conf('postgresql.auto.conf', "$libraries = ''");
$node->restart;
is(MgCluster::tool('', 'uninstall', '-d', $node->connstr('postgres'))->{err},
	'', 'a guarded server can be uninstalled');
$c->wait_sql(3, 'SHOW session_preload_libraries', 'passwordcheck');
is($c->sql(3, 'INSERT INTO t VALUES (1) RETURNING v'), 1, '... and is a standalone server then');
$node->stop;

done_testing();
