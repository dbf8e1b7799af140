# A forced bootstrap starts a branch.  The branch travels with the data, nodes of different
# branches notice each other, and a node changes its branch only with the operator's consent.

use strict;
use warnings;

use MgCluster;
use PostgreSQL::Test::Utils;
use Test::More;

MgLogs::expect(
	qr/this node continues without/,
	qr/mgrepl: snapshot:/,
	qr/the cluster lacks transactions/,
	qr/dropped by another node contains local objects/);

my $c = MgCluster->new(
	nodes => 3,
	conf => $MgCluster::transfer_conf,
	setup => 'CREATE TABLE t (id int PRIMARY KEY)');

sub rows
{
	my ($i) = @_;
	return $c->sql($i,
		q{SET mgrepl.dirty_reads = on; SELECT string_agg(id::text, ' ' ORDER BY id) FROM t});
}

sub wait_status
{
	my ($i, $name, $pattern) = @_;
	MgCluster::wait_for("$name of node $i", sub { ($c->status($i, $name) // '') =~ $pattern });
	return $c->status($i, $name);
}

sub doctor
{
	my ($i) = @_;
	return MgCluster::tool('', 'doctor', '-h', $c->node($i)->host, '-p', $c->node($i)->port)->{out};
}

sub kept
{
	my ($i) = @_;
	my @directories = glob $c->node($i)->data_dir . '/pgsql_tmp.mgrepl_kept.*';
	return scalar @directories;
}

sub looks_at
{
	my ($i, $other) = @_;
	$c->node($i)->append_conf('postgresql.conf',
		"mgrepl.cluster_address = 'gcomm://" . $c->address($other) . "'\n");
	return;
}

is($c->status(1, 'branch'), 'initial', 'a new cluster is on the initial branch');
$c->sql(1, 'INSERT INTO t VALUES (1)');
$c->settle;

# ---- a backup is bootstrapped beside the running cluster ----
my $beside = $c->add_node(join => 0, out_of_reach => 1);
$c->command($beside, 'SELECT mgrepl.bootstrap(force => true)');
$c->wait_synced($beside);
my $branch = wait_status($beside, 'branch', qr/^[0-9a-f]{16}$/);
is($c->status($beside, 'branch_parent'), 'initial', 'the new branch names its parent');
is($c->status($beside, 'branch_seqno') + 1, $c->status($beside, 'view_id'), 'and its seqno');
$c->sql($beside, 'INSERT INTO t VALUES (100)');
$c->sql(1, 'INSERT INTO t VALUES (2)');

# ---- the branch travels with the data ----
my $loaded = $c->add_lone(conf => "mgrepl.sst_method = 'dump'\n"
	  . "mgrepl.sst_conninfo = 'port=" . $c->node($beside)->port . "'\n");
like(
	$c->try($loaded, "SELECT mgrepl.join('gcomm://" . $c->address(1) . "')")->{err},
	qr/it is on branch $branch, but the cluster is on branch initial/,
	'a donor on another branch is refused');
$c->join_by_snapshot($loaded, $beside);
is($c->status($loaded, 'branch'), $branch, 'a dump brings the branch along');
$c->node($loaded)->stop;
my $copy = $c->add_node(join => 0, from => $beside);
is(wait_status($copy, 'branch', qr/./), $branch, 'so does a backup');

# ---- a node of one branch finds only the other ----
looks_at($copy, 1);
$c->node($copy)->restart;
like(
	wait_status($copy, 'node_state_reason', qr/branch/),
	qr/on branch $branch; .* branch initial, call mgrepl\.join\('gcomm:/,
	'it stays outside, and names both branches and the command');
is(rows($copy), '1 100', 'with its data');
unlike(doctor($copy), qr/force => true/, 'doctor suggests no further bootstrap');
$c->join_node($copy, 1);
is(rows($copy) . ' ' . $c->status($copy, 'branch'), '1 2 initial', 'join() moves it');
is(kept($copy), 1, 'and its commits beyond the branch point are kept');

# ---- the copy meets the cluster ----
looks_at($beside, 1);
$c->node($beside)->restart;
$c->wait_synced($beside);
is($c->status($beside, 'branch'), $branch, 'a restart does not pull it back to its parent');
wait_status(1, 'conditions', qr/two_branches/);
wait_status($beside, 'conditions', qr/other_branch/);
like(doctor(1), qr/on branch initial, and the node at \S+ is on branch $branch/,
	'doctor notices the second cluster');
like(doctor($beside), qr/branch $branch is closed, because branch initial at \S+ ranks higher/,
	'from both sides');
is($c->status(1, 'cluster_size'), 4, 'the first cluster is undisturbed');
ok($c->try(1, 'DELETE FROM t WHERE id = 100')->{ok}, '... and accepts writes');
$c->refuses($beside, 'INSERT INTO t VALUES (101)', '57P03', qr/not on the running branch/,
	'the copy does not');
$c->node($beside)->stop;

# ---- a majority is given up, and returns ----
$c->settle(1, 2, 3, $copy);
my $fifth = $c->add_node;
$c->wait_sql(1, 'SELECT count(*) FROM mgrepl.members WHERE weight = 1', 5);
$c->settle(1, 2, 3, $copy, $fifth);
$c->kill_node(3, $copy, $fifth);
wait_status($_, 'node_state', qr/NON_PRIMARY/) for 1, 2;
my ($first, $second) =
  sort { $c->status($b, 'log_last') <=> $c->status($a, 'log_last') } 1, 2;
$c->command($first, 'SELECT mgrepl.bootstrap(force => true)');
$c->wait_synced($second);
$branch = $c->status($first, 'branch');
is(wait_status($second, 'branch', qr/^[0-9a-f]{16}$/), $branch,
	'a member that was in contact follows the forced bootstrap');
$c->sql($first, 'INSERT INTO t VALUES (3)');

for my $i (3, $copy, $fifth)
{
	$c->start_node($i);
	wait_status($i, 'node_state_reason', qr/running branch $branch/);
}
is($c->status($_, 'node_state'), 'NON_PRIMARY', "node $_ of the old majority waits")
  for 3, $copy, $fifth;
$c->join_node(3, $first);
is(rows(3), '1 2 3', 'join() moves a waiting member');
is(kept(3), 0, 'which has nothing to keep');
$c->node($_)->stop for $copy, $fifth;

done_testing();
