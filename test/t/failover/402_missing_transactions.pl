# Two of three nodes go back to old copies of their disks.  The third holds the only copy of
# acknowledged commits, so it waits until the operator keeps them or accepts their loss.

use strict;
use warnings;

use HTTP::Tiny;
use MgCluster;
use PostgreSQL::Test::Cluster;
use PostgreSQL::Test::Utils;
use Test::More;

MgLogs::expect(qr/the cluster lacks transactions/, qr/this node continues without/);

my %http = map { $_ => PostgreSQL::Test::Cluster::get_free_port() } 1 .. 3;
my $c = MgCluster->new(
	nodes => 3,
	node_conf => { map { $_ => "mgrepl.http_port = $http{$_}\n" } keys %http },
	conf => $MgCluster::transfer_conf . "mgrepl.auto_rebuild = on\n",
	setup => 'CREATE TABLE t (id int PRIMARY KEY)');
my $copies = PostgreSQL::Test::Utils::tempdir();
my @in_place = qw(rsync -a --modify-window=-1 --inplace --delete --exclude=postmaster.pid);
my $missing = q{SELECT value FROM mgrepl.status WHERE name = 'missing_transactions'};
my $reason = 'SELECT node_state_reason FROM mgrepl.stat_node';

sub tool
{
	my ($i, @arguments) = @_;
	return MgCluster::tool('', @arguments, '-d', $c->node($i)->connstr('postgres'));
}

sub wait_all
{
	$c->wait_synced($_, 120) for $c->all;
	$c->wait_sql($_, 'SELECT count(*) FROM mgrepl.members WHERE synced AND weight > 0', 3)
	  for $c->all;
	$c->wait_sql($_, "SELECT ($missing) IS NULL") for $c->all;
	return;
}

# Node 1 stops first, and is the only one with ten rows from $first on.  The others then commit
# $first rows.
sub roll_back_the_others
{
	my ($first) = @_;
	$c->settle;
	$c->pause($_) for 2, 3;
	system_or_bail(@in_place, $c->node($_)->data_dir . '/', "$copies/$_/") for 2, 3;
	$c->resume($_) for 2, 3;
	wait_all();
	$c->sql(1, "INSERT INTO t VALUES ($_)") for $first .. $first + 9;
	$c->node(1)->stop;
	$c->wait_size(2, 2, 3);
	my $epoch = $c->status(2, 'epoch');
	$c->node($_)->stop for 2, 3;
	system_or_bail(@in_place, "$copies/$_/", $c->node($_)->data_dir . '/') for 2, 3;
	$c->start_node($_) for 2, 3;
	$c->wait_synced($_) for 2, 3;

	# The side with the later epoch continues, and the other one stays out.
	while ($c->status(2, 'epoch') <= $epoch)
	{
		$c->node($c->leader(2))->restart;
		$c->wait_synced($_) for 2, 3;
	}
	$c->sql(2, "INSERT INTO t VALUES (-$_)") for 1 .. $first;
	$c->start_node(1);
	$c->wait_sql(1, "SELECT ($reason) ~ 'may hold the only copy'");
	return;
}

roll_back_the_others(1);
is($c->status(1, 'node_state'), 'INCONSISTENT', 'the node that is ahead stays out');
is($c->sql(1, 'SET mgrepl.dirty_reads = on; SELECT count(*) FROM t'), 10, 'its data is readable');
for my $i ($c->all)
{
	$c->wait_sql($i, qq{SELECT ($missing) ~ '^"n1" has seqnos [0-9]+ to [0-9]+\$'});
	like(tool($i, 'status')->{out}, qr/MISSING.*"n1"/x, "status on node $i shows the transactions");
	like(tool($i, 'doctor')->{out}, qr/lacks\ transactions.*"n1"/x, "doctor on node $i does too");
	like(HTTP::Tiny->new(no_proxy => '127.0.0.1')->get("http://127.0.0.1:$http{$i}/metrics")
		  ->{content},
		qr/^mgrepl_missing_seqnos(?:[{].*[}])?\ [1-9]/mx, "and so does the metric of node $i");
}
$c->node(1)->restart;
$c->wait_sql(1, "SELECT ($reason) ~ 'may hold the only copy'");

# ---- the procedure that makes it the source ----
$c->node($_)->stop for 2, 3;
$c->command(1, 'SELECT mgrepl.bootstrap(force => true)');
$c->wait_synced(1);
for my $i (2, 3)
{
	$c->start_node($i);
	$c->command($i, "SELECT mgrepl.rebuild('gcomm://" . $c->address(1) . "')");
	$c->wait_synced($i, 120);
}
wait_all();
is($c->sql(3, 'SELECT count(*), min(id) FROM t'), '10|1', 'all nodes have the missing rows');
is(scalar(() = glob $c->node($_)->data_dir . '/pgsql_tmp.mgrepl_kept.*'),
	1, "node $_ has kept the row that only the old cluster had")
  for 2, 3;

# ---- the others have passed its seqno; one command accepts the loss ----
roll_back_the_others(31);
$c->command(1, 'SELECT mgrepl.rebuild()');
wait_all();
is($c->sql(1, 'SELECT count(*), min(id) FROM t'), '41|-31', 'the node has the data of the others');

done_testing();
