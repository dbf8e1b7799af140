# Nodes that shut down together remain members, so any majority of them restarts the cluster.
# A node that has to wait names the nodes that it needs, and does not report objects as missing.

use strict;
use warnings;

use MgCluster;
use Test::More;

# Only a quorum that shrinks depends on the order of the stops.
my $c = MgCluster->new(
	nodes => 3,
	quorum => 'members',
	conf => "mgrepl.leave_delay = 1min\n",
	setup => 'CREATE TABLE t (id int PRIMARY KEY)');
my @names = (undef, map { $c->node($_)->name } $c->all);

sub wait_reason
{
	my ($i, $end) = @_;
	return $c->wait_sql($i,
		"SELECT right(value, length('$end')) FROM mgrepl.status WHERE name = 'node_state_reason'",
		$end);
}

$c->sql($_, "INSERT INTO t VALUES ($_)") for $c->all;

# The leader would otherwise be the last member.  It is the one that stays down.
my $absent = $c->leader(1);
my ($first, $next) = grep { $_ != $absent } $c->all;
my @postmasters = map { ($c->processes($_))[0] } $c->all;
MgQuery::look_away($c->node($_)) for $c->all;
kill 'INT', @postmasters;
MgCluster::wait_for("the server of node $_ to end",
	sub { !-e $c->node($_)->data_dir . '/postmaster.pid' })
  for $c->all;
$c->node($_)->_update_pid(0) for $c->all;    ## no critic (ProtectPrivateSubs)
my $addresses = join ',', map { $c->address($_) } $c->all;
$c->node($_)->append_conf('postgresql.conf',
	"mgrepl.leave_delay = 0\nmgrepl.cluster_address = 'gcomm://$addresses'")
  for $c->all;

$c->start_node($first);
ok(wait_reason($first, 'waiting for nodes ' . join(', ', map { qq{"$names[$_]"} }
	grep { $_ != $first } $c->all)), 'a single node names the others');
for my $sql ('TABLE later', 'SELECT later FROM t', 'SELECT later()', 'TABLE later.t',
	'SELECT 1::later', 'INSERT INTO later VALUES (1)', 'COPY later TO STDOUT')
{
	is($c->try($first, $sql)->{sqlstate}, '57P03', "outside the primary component: $sql");
}
is($c->try($first, 'SET mgrepl.dirty_reads = on; TABLE later')->{sqlstate},
	'42P01', 'dirty reads get the original error');

$c->start_node($next);
$c->wait_synced($_) for $first, $next;
is($c->sql($next, 'SELECT count(*) FROM t'), 3, 'a majority restarts with every commit');
is($c->try($first, 'TABLE later')->{sqlstate}, '42P01', 'a member reports a missing table');
$c->start_node($absent);
$c->wait_synced($absent);
$c->wait_size(3);

# One after another: only the last node can know that nothing is missing.
$c->node(1)->stop;
$c->sql(3, 'CREATE TABLE later (id int PRIMARY KEY)');
$c->node($_)->stop for 2, 3;
$c->start_node($_) for 1, 2;
ok(wait_reason($_, qq{start node "$names[3]"}), "node $_ names the node that stopped last")
  for 1, 2;
is($c->try(1, 'TABLE later')->{sqlstate}, '57P03', 'a joiner does not deny the new table');
$c->start_node(3);
$c->wait_synced($_) for $c->all;

done_testing();
