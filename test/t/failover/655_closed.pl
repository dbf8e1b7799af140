# A member that is closed for a restore commits nothing more, also after a restart.  It joins the
# restored cluster with mgrepl.rebuild(), whatever that cluster's history, and keeps its old data.

use strict;
use warnings;

use MgCluster;
use PostgreSQL::Test::Utils;
use Test::More;

MgLogs::expect(qr/^WARNING:/);

my $c = MgCluster->new(nodes => 3, calm => 1, main => 'postgres', conf => $MgCluster::transfer_conf,
	setup => 'CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t VALUES (1);
		CREATE ROLE app; CREATE ROLE operator IN ROLE mgrepl_admin;
		CREATE ROLE mgrepl_transfer LOGIN REPLICATION;
		CREATE ROLE invited LOGIN REPLICATION IN ROLE mgrepl_transfer');
my $closing = q{SELECT mgrepl.close_for_restore('} . $c->status(1, 'cluster_uuid') . q{')};
my $is_closed = qr/was closed because its cluster is being restored/;

sub file { my ($i, $name) = @_; return $c->node($i)->data_dir . "/$name"; }

sub as
{
	my ($i, $role, $sql) = @_;
	my $to = $c->node($i)->connstr('postgres') . " user=$role";
	return join '', run_command([ 'psql', '-XAtc', $sql, $to ]);
}

# ---- who may close which node ----
$c->refuses(2, "SET ROLE app; $_", '42501', qr/permission denied/, "an application cannot run $_")
  for $closing, 'SELECT mgrepl.reopen()';
like(as(2, 'invited', $closing), qr/permission denied/, 'nor can the login of a token');
$c->refuses(2, 'SELECT mgrepl.close_for_restore(gen_random_uuid())', '22023', qr/another cluster/,
	'the restore of another cluster does not close the node');
$c->refuses(2, 'SELECT mgrepl.close_for_restore(NULL)', '22004', qr/null/, 'nor does a null');
is($c->sql(2, 'SET ROLE operator; SELECT mgrepl.reopen()'), 'f', 'the node is still open');

# ---- transactions in progress ----
my ($running, $committing, $closer) = map { $c->session(2) } 1 .. 3;
$running->run('BEGIN; INSERT INTO t VALUES (2)');
$committing->run('BEGIN; INSERT INTO t VALUES (3)');
$closer->run('SET mgrepl.dirty_reads = on');
$c->pause($_, 1) for 1, 3;
{
	local $ENV{PGOPTIONS} = '-c mgrepl.dirty_reads=on';
	for my $step ([ $committing, 'COMMIT' ], [ $closer, $closing ])
	{
		my ($session, $sql) = @$step;
		$session->start($sql);
		$c->wait_sql(2,
			q{SELECT wait_event_type = 'Extension' FROM pg_stat_activity WHERE pid = } . $session->pid);
	}
}
ok(!$closer->finished, 'closing waits for a submitted commit');
$c->resume($_) for 1, 3;
is($closer->finish->{out}, 't', '... until it has ended');
ok($committing->finish->{ok}, 'that commit succeeds');
like($running->run('COMMIT')->{err}, $is_closed, 'a later one fails');
$_->quit for $running, $committing, $closer;

# ---- a closed member ----
$c->refuses(2, $_, '55000', $is_closed, "a closed node refuses $_")
  for 'TABLE t', 'INSERT INTO t VALUES (4)', 'CREATE TABLE u ()', q{SELECT mgrepl.donate('new')};
is(as(2, 'mgrepl_transfer', $closing), 'f', 'the transfer login can repeat the call');
$c->sql(1, 'INSERT INTO t VALUES (5)');
$c->wait_sql(2, 'SET mgrepl.dirty_reads = on; SELECT sum(id) FROM t', 9);
$c->node(2)->restart;
$c->wait_synced(2);
$c->refuses(2, 'TABLE t', '55000', $is_closed, 'it is still closed after a restart');
is(as(2, 'mgrepl_transfer', 'SELECT mgrepl.reopen()'), 't', 'reopen()');
ok(!-e file(2, 'global/pgsql_tmp.mgrepl_closed'), '... removes the record');

# ---- node 1 continues from older data ----
$c->sql(1, 'SELECT mgrepl.leave()');
$c->sql(2, 'INSERT INTO t VALUES (100)');
is($c->sql($_, $closing), 't', "node $_ is closed") for 2, 3;
$c->command(1, 'SELECT mgrepl.bootstrap(force => true)');
$c->wait_synced(1);

sub rebuild
{
	my ($i, $from, $rows) = @_;
	my $token = $c->sql($from, "SELECT mgrepl.invite('n$i')");

	$c->sql($i, "SELECT mgrepl.rebuild('$token')");
	MgCluster::wait_for("node $i to serve", sub { $c->try($i, 'TABLE t')->{ok} });
	is($c->sql($i, 'SELECT sum(id) FROM t'), $rows, "node $i is open, with the rows of node $from");
	is(scalar(() = glob file($i, 'pgsql_tmp.mgrepl_kept.*/base')), 1, '... and keeps its old data');
	return;
}

my $unknown = $c->sql(1, q{SELECT mgrepl.invite('n2')}) =~ s/:\w{64}/':' . '0' x 64/er;
like($c->try(2, "SELECT mgrepl.rebuild('$unknown')")->{err}, qr/token/, 'a wrong token is refused');
is($c->status(2, 'node_state'), 'SYNCED', '... before the node leaves');
rebuild(2, 1, 9);

# ---- a cluster with another UUID ----
my $new = $c->add_lone;
$c->sql($new, 'CREATE TABLE t AS SELECT 1000 AS id');
$c->command($new, 'SELECT mgrepl.bootstrap()');
$c->wait_synced($new);
rebuild(3, $new, 1000);

done_testing();
