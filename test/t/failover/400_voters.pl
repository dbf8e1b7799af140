# A node that stops or is evicted keeps its vote: any majority serves, and no minority does.

use strict;
use warnings;

use MgCluster;
use Test::More;

my $c = MgCluster->new(nodes => 3, setup => 'CREATE TABLE t (id int PRIMARY KEY)');
my $voters = q{SELECT string_agg(name || ':' || present, ' ' ORDER BY name) FROM mgrepl.voters};
my $state = 'SELECT node_state FROM mgrepl.stat_node';
my $rows = 0;

sub insert
{
	my ($i, $durability) = @_;
	$rows++;
	$c->sql($i, "SET mgrepl.durability = '$durability'; INSERT INTO t VALUES ($rows)");
	return;
}

sub refuses_writes
{
	my ($i, $name) = @_;
	$c->wait_sql($i, $state, 'NON_PRIMARY');
	$c->refuses($i, "SET mgrepl.durability = '$_'; INSERT INTO t VALUES (0)",
		'57P03', qr/./x, "$name, with durability $_")
	  for qw(majority all);
	return;
}

sub wait_present
{
	my (@nodes) = @_;
	$c->wait_synced($_) for @nodes;
	$c->wait_sql($_, 'SELECT count(*) FROM mgrepl.members WHERE synced AND weight > 0',
		scalar @nodes)
	  for @nodes;
	return;
}

is($c->status(1, 'quorum'), 'voters', 'the status names the rule');

# ---- clean stops, one after the other ----
$c->node(3)->stop;
$c->wait_sql(1, $voters, 'n1:true n2:true n3:false');
insert(1, 'all');
is($c->sql(1, 'SELECT count(*) FROM mgrepl.members'), 2, 'a stopped node is not a member');
$c->refuses(2, 'SELECT mgrepl.leave()', '55000', qr/majority/x,
	'a node that the others need cannot leave');
$c->node(2)->stop;
refuses_writes(1, 'the last running node commits nothing');

# ---- the node that stopped first is part of a majority ----
$c->node(1)->stop;
$c->start_node(3);
refuses_writes(3, 'one restarted node commits nothing');
$c->start_node(2);
wait_present(2, 3);
is($c->sql(3, 'SELECT count(*) FROM t'), $rows, 'two nodes serve without the last one to stop');
insert(3, 'all');
$c->start_node(1);
wait_present(1, 2, 3);

# ---- an eviction, and a crash of the node that had remained ----
$c->kill_node(1);
$c->wait_sql(2, $voters, 'n1:false n2:true n3:true');
insert(2, 'majority');
$c->kill_node(2);
refuses_writes(3, 'an evicted node counts');
$c->start_node(1);
wait_present(1, 3);
is($c->sql(1, 'SELECT count(*) FROM t'), $rows, 'the evicted node restores the majority');
$c->start_node(2);
wait_present(1, 2, 3);

# ---- an eviction of a node that keeps running ----
$c->pause(2);
$c->wait_sql(1, $voters, 'n1:true n2:false n3:true');
insert(1, 'all');
$c->resume(2);
wait_present(1, 2, 3);
insert(2, 'all');
$c->same_content('a paused node returns');

# ---- leave() and expel() remove a vote ----
$c->command(3, 'SELECT mgrepl.leave()');
$c->wait_sql(1, $voters, 'n1:true n2:true');
$c->join_node(3, 1);
wait_present(1, 2, 3);
$c->node(3)->stop;
$c->wait_sql(1, $voters, 'n1:true n2:true n3:false');
$c->main->sql(1, q{SELECT mgrepl.expel('n3')});
$c->wait_sql($_, $voters, 'n1:true n2:true') for 1, 2;

# ---- two votes ----
like($c->sql(1, 'SELECT finding FROM mgrepl.advice'), qr/two\ nodes/x, 'two votes get a warning');
$c->node(2)->stop;
$c->wait_sql(1, $voters, 'n1:true');
insert(1, 'majority');
$c->start_node(2);
wait_present(1, 2);
is($c->sql(2, 'SELECT count(*) FROM t'), $rows, 'one of two nodes continues after a clean stop');

done_testing();
