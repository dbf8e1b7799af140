# A node that could not be reached by others does not start.  A hot standby of a
# node reads at once: it is no member, and nobody there knows better.  The database
# that is to be replicated can be made on a new server.

use strict;
use warnings;

use IPC::Run;
use MgCluster;
use Test::More;

MgLogs::expect(qr/is set to \d+ ms instead of/, qr/has no effect on a standby/);

# Only a database that is not replicated can be without files.
my $c = MgCluster->new(nodes => 1, databases => 'postgres', setup => q{
CREATE TABLE t (id int PRIMARY KEY);
INSERT INTO t SELECT generate_series(1, 100);
});

# ---- a hot standby ----
my $node = $c->node(1);
$node->backup('for_standby');
my $standby = PostgreSQL::Test::Cluster->new('standby');
$standby->init_from_backup($node, 'for_standby', has_streaming => 1);
$standby->start;
MgCluster::wait_for('the standby to have all', sub { $standby->safe_psql('postgres', 'SELECT pg_last_wal_replay_lsn()') eq $node->safe_psql('postgres', 'SELECT pg_current_wal_lsn()') });
is($standby->safe_psql('postgres', q{SET statement_timeout = '5s'; SELECT count(*) FROM t}), 100, 'a hot standby reads without waiting for a provider');
is($standby->safe_psql('postgres', q{SELECT value FROM mgrepl.status WHERE name = 'node_state_reason'}), 'a standby of a node is not a cluster member', '... and says what it is');
my ($rc, $out, $err) = $standby->psql('postgres', 'INSERT INTO t VALUES (0)');
like($err, qr/read-only transaction/, 'that it does not write is said by PostgreSQL itself');
($rc, $out, $err) = $standby->psql('postgres', 'SET mgrepl.sync_wait = on; SELECT count(*) FROM t; SELECT count(*) FROM t');
is(scalar(() = $err =~ /WARNING:.*sync_wait has no effect on a standby/g) . " $out", "1 100\n100", 'it says once that it does not wait for the cluster');
like(($standby->psql('postgres', 'SELECT mgrepl.wait_for_seqno(1, 100)'))[2], qr/a standby cannot wait/, '... nor for a seqno');
$node->append_conf('postgresql.conf', "max_worker_processes = 8\nmax_prepared_transactions = 1\nmgrepl.appliers = 0\nmgrepl.keepalive_period = 30s\n");
$node->stop('immediate');
$node->start;
$c->wait_synced(1);
$c->main->sql(1, q{SELECT mgrepl.make_database($$CREATE DATABASE unused OWNER '$$ || current_user || $$' ENCODING 'UTF8' LOCALE_PROVIDER libc
	LC_COLLATE 'C' LC_CTYPE 'C' IS_TEMPLATE false ALLOW_CONNECTIONS true CONNECTION LIMIT -1$$)});
$c->main->refuses(1, q{SELECT mgrepl.make_database('CREATE DATABASE bare')}, '22023', qr/lacks the option/, 'make_database() without its options is refused');
$c->sql(1, 'INSERT INTO t VALUES (101)');
MgCluster::wait_for('the standby to follow', sub { ($standby->psql('postgres', 'SELECT count(*) FROM t'))[1] == 101 });
pass('it follows its node across a crash');
like(($standby->psql('unused', 'SELECT 1'))[2], qr/has no files on this standby.*HINT: +Connect to it once/s, 'it says what a database without files needs');
$node->safe_psql('unused', 'SELECT 1');
MgCluster::wait_for('the files on the standby', sub { ($standby->psql('unused', 'SELECT 1'))[0] == 0 });
pass('... and that helps');
$standby->stop;

# ---- settings that mgrepl has raised or lowered at the start ----
sub pending_after
{
	my ($conf, $work_mem) = @_;
	my $session = $c->session(1);
	$session->run('SELECT 1');
	$node->append_conf('postgresql.conf', "${conf}work_mem = $work_mem\n");
	$node->reload;
	MgCluster::wait_for('the reload', sub { $session->run('SHOW work_mem')->{out} eq $work_mem });
	my $pending = $session->run('SELECT name FROM pg_settings WHERE pending_restart')->{out};
	$session->quit;
	return $pending;
}
is(pending_after('', '5MB'), '', 'a reload of the same values asks for no restart');
is(pending_after("max_worker_processes = 100\n", '6MB'), 'max_worker_processes', 'a reload of another value does');

# ---- an address that tells others nothing ----
my ($port) = $c->address(1) =~ /:(\d+)$/;
$node->append_conf('postgresql.conf', "mgrepl.listen_address = '*:$port'\n");
$node->stop;
my $at = -s $node->logfile;
isnt($node->start(fail_ok => 1), 1, "'*' as the only address is refused at the start");
my $log = PostgreSQL::Test::Utils::slurp_file($node->logfile, $at);
like($log, qr/mgrepl\.listen_address is "\*:$port", and mgrepl\.node_address is not set/, 'the log says what is wrong');
like($log, qr/HINT:.*Set mgrepl\.node_address/, 'and what to do');
$node->append_conf('postgresql.conf', "mgrepl.node_address = '127.0.0.1:$port'\n");
$c->start_node(1);
$c->wait_synced(1);
pass('with an address for the others it starts');

# ---- settings that say who and where it is: a default would be somebody else, elsewhere ----
for my $wrong ("listen_address = '127.0.0.1:'", "cluster_address = '::1:5701'", "node_name = ''", "database = ''")
{
	my $conf = $node->data_dir . '/postgresql.conf';
	my $right = PostgreSQL::Test::Utils::slurp_file($conf);
	$node->append_conf('postgresql.conf', "mgrepl.$wrong\n");
	$node->stop if $node->{_pid};
	$at = -s $node->logfile;
	isnt($node->start(fail_ok => 1), 1, "mgrepl.$wrong is refused at the start");
	like(PostgreSQL::Test::Utils::slurp_file($node->logfile, $at), qr/FATAL:.*invalid value for parameter "mgrepl\.\w+": "/, '... and the log says so');
	open my $f, '>', $conf or die $!;
	print $f $right;
	close $f or die $!;
}
$c->start_node(1);
$c->wait_synced(1);

# ---- a new server, whose replicated database is not there yet ----
my $new = MgCluster->lone_server(name => 'new', main => 'postgres', conf => "mgrepl.database = 'shop'\n", without_extension => 1);
$new->wait_log(1, qr/mgrepl waits for database "shop"/);
ok($new->try(1, $_)->{ok}, $_) for 'SELECT 1', 'SET work_mem = 1024', 'CREATE DATABASE other', 'DROP DATABASE other', 'CREATE ROLE owner', 'DROP OWNED BY owner', 'CREATE DATABASE shop OWNER owner';
$new->wait_sql(1, q{SELECT count(DISTINCT backend_type) FROM pg_stat_activity WHERE datname = 'shop' AND backend_type LIKE 'mgrepl %'}, 5);
pass('the workers come up when it is there');
$log = PostgreSQL::Test::Utils::slurp_file($new->node(1)->logfile);
is(scalar(() = $log =~ /FATAL:/g), 1, 'one process has failed to connect to it');
is(scalar(() = $log =~ /mgrepl waits for database/g), 1, 'and one line says what is missing');

# ---- a provider that cannot start ----
my $slow = MgCluster->lone_server(name => 'slow', main => 'postgres', without_extension => 1);
$slow->node(1)->append_conf('postgresql.conf', "post_auth_delay = 2000\n");
$slow->node(1)->stop;
$slow->node(1)->start;
{
	local $ENV{PGOPTIONS} = '-c post_auth_delay=0';
	is(($slow->node(1)->psql('postgres', $_))[2], '', "needs no provider: $_")
	  for 'SET work_mem = 1024', 'SELECT pg_snapshot_xmin(pg_current_snapshot())',
	  'BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1; SELECT 2; COMMIT';
}
$slow->node(1)->stop('immediate');

# ---- mgreplctl finds the replicated database by itself ----
sub tool
{
	my ($exit, $says, $name, @args) = @_;
	my $out = '';
	IPC::Run::run([ 'mgreplctl', @args, '-h', $new->node(1)->host, '-p', $new->node(1)->port ], '<', '/dev/null', '>&', \$out, IPC::Run::timeout(MgCluster::limit_s(60)));
	ok($? >> 8 == $exit && $out =~ $says, $name) or diag('exit ' . ($? >> 8) . ": $out");
	return;
}

delete local $ENV{PGDATABASE};
tool(1, qr/^HINT: .*In database "shop", run CREATE EXTENSION mgrepl/m, 'it says in which database the extension is missing', 'status');
$new->node(1)->safe_psql('shop', 'CREATE EXTENSION mgrepl; CREATE ROLE plain LOGIN');
tool(4, qr/^state    OPEN$/m, 'it shows the node, and that it is in no cluster', 'status');
tool(4, qr/this node is not in a cluster/, 'where there is nothing to compare it says so', 'check');
tool(4, qr/^state    OPEN$/m, 'it finds the main database from another one', 'status', '-d', 'postgres');
tool(1, qr/permission denied.*\nHINT: .*mgrepl_admin/, 'who lacks a right is told which', 'leave', '-U', 'plain');
done_testing();
