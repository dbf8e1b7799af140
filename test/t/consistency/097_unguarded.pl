# A member's data changes by way of the cluster alone.  A server that has written without
# the library does not come back as if it had only been away, the origins that hold its position
# stay, and pg_upgrade meets a server that stands still.  The mark of a node that differs goes
# with its data.

use strict;
use warnings;

use File::Path qw(rmtree);
use IPC::Run;
use MgCluster;
use PostgreSQL::Test::Utils;
use Test::More;

MgLogs::expect(
	qr/this node continues without/,
	qr/the cluster lacks transactions/,
	qr/mgrepl: snapshot:/);

my $c = MgCluster->new(nodes => 3, conf => "$MgCluster::transfer_conf\nautovacuum = off\n", setup => 'CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t VALUES (1)');
my $n = $c->node(2);

# ---- origins ----
$c->refuses(2, "SELECT $_ FROM pg_replication_origin", '55006', qr/is reserved for mgrepl/, $_)
  for 'pg_replication_origin_drop(roname)', q{pg_replication_origin_advance(roname, '0/1')}, 'pg_replication_origin_session_setup(roname)';
isnt($n->psql('template1', 'SELECT pg_replication_origin_drop(roname) FROM pg_replication_origin'), 0, 'in another database, too');
ok($c->try(2, q{SELECT pg_replication_origin_create('mine'); SELECT pg_replication_origin_drop('mine')})->{ok}, 'other origins are dropped');

# ---- without the library ----

# An administrator who bypasses the guard of such a server
sub unguarded_psql
{
	my ($node, $sql) = @_;
	local $ENV{PGOPTIONS} = '-c session_preload_libraries=';
	return $node->psql('postgres', $sql);
}

sub without_library
{
	my ($sql, $stop) = @_;
	$n->stop($stop);
	ok(!run_log([ 'postgres', '-D', $n->data_dir, '-c', 'hba_file=/nowhere' ]), 'a start with the library fails');
	$n->append_conf('postgresql.conf', "shared_preload_libraries = ''\n");
	$n->start;
	unguarded_psql($n, $sql);
	$n->stop($stop);
	$n->append_conf('postgresql.conf', "shared_preload_libraries = 'mgrepl'\n");
	$n->start;
	return;
}

without_library('TABLE t; INSERT INTO t VALUES (9)', 'fast');
$c->wait_synced(2);
pass('a server that has only read, and refused rows, is a member again');
without_library('ANALYZE; SELECT pg_switch_wal(); VACUUM ANALYZE t', 'fast');
$c->wait_synced(2);
pass('so is one that has vacuumed and analyzed, in a WAL segment that is recycled');
for my $stop (qw(fast immediate))
{
	without_library('BEGIN; ANALYZE t; TRUNCATE t; COMMIT', $stop);
	$c->wait_sql(2, q{SELECT value FROM mgrepl.status WHERE name = 'node_state'}, 'INCONSISTENT');
	like($c->status(2, 'node_state_reason'), qr/without mgrepl in shared_preload_libraries/, "one that has written says why it is none, behind a stop that was $stop");
	$c->wait_size(2, 1, 3);
	$c->command(2, 'SELECT mgrepl.rebuild()');
	$c->wait_synced(2);
	$c->wait_size(3);
	is($c->sql(2, 'TABLE t'), 1, 'and gets the data of the cluster');
}

# ---- without a note of the last stop: a backup, and a server that was killed ----
my $state = q{SELECT value FROM mgrepl.status WHERE name = 'node_state'};

sub run_unguarded
{
	my ($node, $sql) = @_;
	$node->append_conf('postgresql.conf', "shared_preload_libraries = ''\n");
	$node->start;
	unguarded_psql($node, $sql);
	$node->stop;
	$node->append_conf('postgresql.conf', "shared_preload_libraries = 'mgrepl'\n");
	return;
}

# Starts the backup of that name, and returns the server and its state.  It is told of no cluster.
sub restored
{
	my ($name, $sql, $prepare) = @_;
	my $node = PostgreSQL::Test::Cluster->new($name . PostgreSQL::Test::Cluster::get_free_port());
	$node->init_from_backup($n, $name);
	$node->append_conf('postgresql.conf', "mgrepl.node_name = 'restored'\nmgrepl.listen_address = '127.0.0.1:" . PostgreSQL::Test::Cluster::get_free_port() . "'\n");
	$prepare->($node->data_dir) if $prepare;
	run_unguarded($node, $sql) if defined $sql;
	$node->start;

	# An answer to a command shows that the provider has judged the data.
	MgCluster::wait_for('the provider', sub { ($node->psql('postgres', 'SELECT mgrepl.gcache_unfreeze()'))[0] == 0 });
	my $said = ($node->psql('postgres', 'SELECT mgrepl.leave()'))[2];
	$node->stop('immediate');
	return $said;
}

{
	# Commits go on to the backup's last moment.
	my $script = "$PostgreSQL::Test::Utils::tmp_check/load.sql";
	append_to_file($script, "UPDATE t SET id = id;\n");
	my $from = $c->status(2, 'committed_seqno');
	my $load = $c->pgbench_start(2, '-f', $script, '-T', 600, '-R', 200);
	MgCluster::wait_for('load', sub { $c->status(2, 'committed_seqno') > $from + 5 });
	$n->backup('healthy');
	MgCluster::pgbench_stop($load);
}
like(restored('healthy', 'TABLE t; INSERT INTO t VALUES (9)'), qr/this node is not in a cluster/, 'a backup that was only read without the library is not marked');
like(restored('healthy', 'TRUNCATE t'), qr/data differs/, 'a backup that was written to without the library is');

# A backup shows no crash, and neither does a server whose recovery has begun.
sub reset_wal
{
	my ($dir) = @_;
	unlink "$dir/backup_label";
	system_or_bail('pg_resetwal', '-f', $dir);
	return;
}
like(restored('healthy', undef, \&reset_wal), qr/data differs/, 'so is one whose WAL was reset');
like(restored('healthy', undef, sub { reset_wal(@_); IPC::Run::run([ 'postgres', '--single', '-D', @_, 'postgres' ], \'', '>&', \my $said) or die }),
	qr/data differs/, 'also behind a start in single-user mode');

$c->sql(2, 'UPDATE t SET id = id');
$c->kill_node(2);
run_unguarded($n, 'TABLE t; ANALYZE t');
$n->start;
$c->wait_synced(2);
pass('a server that was killed, and has only read without the library, is a member again');
$c->kill_node(2);
run_unguarded($n, 'TRUNCATE t');
$n->start;
$c->wait_sql(2, $state, 'INCONSISTENT');
like($c->status(2, 'node_state_reason'), qr/without mgrepl in shared_preload_libraries/, 'one that has written is found out');

# ---- the mark goes with the data ----
$c->wait_size(2, 1, 3);
$n->backup('differs');
like(restored('differs'), qr/data differs/, 'a backup of a node that differs is marked, too');
$n->stop;
ok(rmtree($n->data_dir . '/pgsql_tmp.mgrepl'), 'the directory of its log is removed');
$n->start;
$c->wait_sql(2, $state, 'INCONSISTENT');
like($c->status(2, 'node_state_reason'), qr/before its writeset log was lost/, 'and the node still differs');

# ---- its snapshot is taken in the middle of a REINDEX CONCURRENTLY ----
{
	my $copies = q{SELECT count(*) FROM pg_class WHERE relname = 't_pkey_ccnew'};
	my @sessions;
	for my $i (1, 3)
	{
		my ($reader, $reindex) = map { $c->session($i) } 1, 2;
		$reader->run("BEGIN ISOLATION LEVEL REPEATABLE READ;\nTABLE t");
		$reindex->start('REINDEX TABLE CONCURRENTLY t');
		$c->wait_sql($i, $copies, 1);
		push @sessions, [ $reader, $reindex ];
	}
	$c->command(2, "SELECT mgrepl.rebuild('gcomm://" . $c->address(1) . "')");
	$c->wait_synced(2);
	$c->wait_size(3);
	is($c->sql(2, $copies), 0, "the joiner does not keep the donor's unfinished index");
	$_->[0]->run('COMMIT') for @sessions;
	for (@sessions)
	{
		ok($_->[1]->finish->{ok}, 'which is finished there');
		$_->quit for @$_;
	}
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

# ---- the operator lets the data of a marked node count ----
{
	my $two = MgCluster->new(nodes => 2, name => 'w', conf => $MgCluster::transfer_conf, node_conf => { 1 => "mgrepl.weight = 3\n", 2 => "mgrepl.weight = 1\n" }, setup => 'CREATE TABLE t (id int PRIMARY KEY)');
	$two->kill_node(1, 2);
	run_unguarded($two->node(1), 'CREATE ROLE unguarded');
	$two->node(1)->append_conf('postgresql.conf', "mgrepl.suspect_timeout = 1s\nmgrepl.inactive_timeout = 1s\n");
	$two->start_node(1);
	$two->wait_sql(1, $state, 'INCONSISTENT');
	$two->wait_sql(1, 'SELECT count(*) FROM mgrepl.members WHERE is_leader', 1);

	# A directory in the place of its saved state ends the provider before its first view.
	my $saved = $two->node(1)->data_dir . '/pgsql_tmp.mgrepl/node.state';
	rename $saved, "$saved.aside" and mkdir $saved or die "$saved: $!";
	like($two->try(1, 'SELECT mgrepl.bootstrap(force => true)')->{message}, qr/provider process has ended/, 'the provider ends in the middle of a forced bootstrap');
	is($two->sql(1, q{SELECT count(*) FROM pg_replication_origin WHERE roname = 'mgrepl_differs'}), 1, 'which leaves the mark on the data');
	rmdir $saved and rename "$saved.aside", $saved or die "$saved: $!";
	$two->command(1, 'SELECT mgrepl.bootstrap(force => true)');
	$two->wait_synced(1);
	ok($two->try(1, 'INSERT INTO t VALUES (1)')->{ok}, 'bootstrap(force => true) takes the mark out of the data');
	$two->node(1)->restart;
	$two->wait_synced(1);
	pass('and the mark is gone for good');
	$two->start_node(2);
	$two->join_node(2);
	is($two->sql(2, q{SELECT count(*) FROM pg_roles WHERE rolname = 'unguarded'}), 1, 'a member that was away does not join such data by the log');

	# The other processes of a postmaster that is killed alone end in order.
	my @processes = $two->processes(2);
	$two->node(2)->kill9;
	MgCluster::wait_for('the end of its processes', sub { !grep { kill 0, $_ } @processes });
	unlink $two->node(2)->data_dir . '/postmaster.pid';
	system_or_bail('pg_resetwal', '-f', $two->node(2)->data_dir);
	run_unguarded($two->node(2), 'TABLE t');
	$two->start_node(2);
	$two->wait_sql(2, $state, 'INCONSISTENT');
	like($two->status(2, 'node_state_reason'), qr/pg_resetwal/, 'a node whose WAL was reset behind a crash is no member, also behind a start without the library');
	$two->ends_as(2 => 'INCONSISTENT');
}

done_testing();
