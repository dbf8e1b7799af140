# A member's data changes by way of the cluster alone.  A server that has written without
# the library does not come back as if it had only been away, the origins that hold its position
# stay, and pg_upgrade meets a server that stands still.

use strict;
use warnings;

use IPC::Run;
use MgCluster;
use PostgreSQL::Test::Utils;
use Test::More;

my $c = MgCluster->new(nodes => 3, conf => "$MgCluster::transfer_conf\nautovacuum = off\n", setup => 'CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t VALUES (1)');
my $n = $c->node(2);

# ---- origins ----
$c->refuses(2, "SELECT $_ FROM pg_replication_origin", '55006', qr/is mgrepl's/, $_)
  for 'pg_replication_origin_drop(roname)', q{pg_replication_origin_advance(roname, '0/1')}, 'pg_replication_origin_session_setup(roname)';
isnt($n->psql('template1', 'SELECT pg_replication_origin_drop(roname) FROM pg_replication_origin'), 0, 'in another database, too');
ok($c->try(2, q{SELECT pg_replication_origin_create('mine'); SELECT pg_replication_origin_drop('mine')})->{ok}, 'other origins are dropped');

# ---- without the library ----
sub without_library
{
	my ($sql, $stop) = @_;
	$n->stop($stop);
	ok(!run_log([ 'postgres', '-D', $n->data_dir, '-c', 'hba_file=/nowhere' ]), 'a start with the library fails');
	$n->append_conf('postgresql.conf', "shared_preload_libraries = ''\n");
	$n->start;
	$n->psql('postgres', $sql);
	$n->stop($stop);
	$n->append_conf('postgresql.conf', "shared_preload_libraries = 'mgrepl'\n");
	$n->start;
	return;
}

without_library('TABLE t; INSERT INTO t VALUES (9)', 'fast');
$c->wait_synced(2);
pass('a server that has only read, and refused rows, is a member again');
for my $stop (qw(fast immediate))
{
	without_library('TRUNCATE t', $stop);
	$c->wait_sql(2, q{SELECT value FROM mgrepl.status WHERE name = 'node_state'}, 'INCONSISTENT');
	like($c->status(2, 'node_state_reason'), qr/without mgrepl in shared_preload_libraries/, "one that has written says why it is none, behind a stop that was $stop");
	$c->wait_size(2, 1, 3);
	$c->command(2, 'SELECT mgrepl.rebuild()');
	$c->wait_synced(2);
	$c->wait_size(3);
	is($c->sql(2, 'TABLE t'), 1, 'and gets the data of the cluster');
}

# ---- single-user mode, and no room for origins ----
$n->stop;
$n->append_conf('postgresql.conf', ($c->major < 18 ? 'max_replication_slots' : 'max_active_replication_origins') . " = 0\n");
my ($out, $err);
IPC::Run::run([ 'postgres', '--single', '-D', $n->data_dir, 'postgres' ], \"VACUUM FREEZE t\n", \$out, \$err);
unlike($err, qr/ERROR|FATAL/, 'VACUUM works in single-user mode');
my $logged = -s $n->logfile;
$n->start;
$c->wait_synced(2);
unlike(slurp_file($n->logfile, $logged), qr/snapshot: copying/, 'the node keeps its position and its data');

# ---- pg_upgrade has read pg_control when it starts the server so ----
$n->stop;
$c->sql(1, 'INSERT INTO t VALUES (2)');
system_or_bail('pg_ctl', '-w', '-D', $n->data_dir, '-l', $n->logfile, '-o', '-b', 'start');
is($n->safe_psql('postgres', q{SELECT count(*) FROM pg_stat_activity WHERE backend_type LIKE 'mgrepl%'}), 0, 'no process of mgrepl runs for pg_upgrade');
is($n->safe_psql('postgres', 'TABLE t'), 1, 'which reads what was there');
system_or_bail('pg_ctl', '-w', '-D', $n->data_dir, 'stop');
$n->start;
$c->wait_synced(2);

done_testing();
