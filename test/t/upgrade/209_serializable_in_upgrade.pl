# SERIALIZABLE finds all dependencies after an upgrade from release 1.1.  A node writes by table
# until its extension is updated, and then by row.

use strict;
use warnings;

use MgNetns;
use MgCluster;
use MgRelease;
use Test::More;

my $old = MgRelease->new('1.1');
my $c = $old->cluster(nodes => 2, setup => <<'SQL');
CREATE TABLE t (id int PRIMARY KEY, v int);
INSERT INTO t VALUES (1, 0), (2, 0);
CREATE TABLE u (id int PRIMARY KEY, v int);
INSERT INTO u VALUES (1, 0);
SQL

# Runs one transaction on each node at the same time, once for each order of their commits.
# Returns the outcomes of the commits.
sub outcomes
{
	my (@work) = @_;
	my @sessions = map { $c->session($_) } 1, 2;
	my @results;

	for my $order ([ 0, 1 ], [ 1, 0 ])
	{
		$c->settle;
		for my $i (0, 1)
		{
			my $r = $sessions[$i]->run("BEGIN ISOLATION LEVEL SERIALIZABLE; $work[$i]");
			$r->{ok} or BAIL_OUT("$work[$i]: $r->{err}");
		}
		push @results, map { $_->{ok} ? 'ok' : $_->{sqlstate} }
		  map { $sessions[$_]->run('COMMIT') } @$order;
	}
	$_->quit for @sessions;
	return "@results";
}

# Each dependency must be found by itself, so only one side reads what the other writes.
sub finds_dependencies
{
	my ($when) = @_;
	my $write = 'UPDATE t SET v = v + 1 WHERE id = 1';

	for my $read ('SELECT v FROM t WHERE id = 1', 'SELECT sum(v) FROM t')
	{
		my $reader = "$read; UPDATE u SET v = v + 1 WHERE id = 1";

		is(outcomes($reader, $write), 'ok 40001 ok 40001', "$when, node 1 reads: $read");
		is(outcomes($write, $reader), 'ok 40001 ok 40001', "$when, node 2 reads: $read");
	}
	return;
}

my @disjoint = map { "UPDATE t SET v = v + 1 WHERE id = $_" } 1, 2;

$c->kill_node($c->all);
MgRelease::upgrade($c, $c->all);
$c->wait_synced($_) for $c->all;
$c->wait_sql($_, 'SELECT count(*) FROM mgrepl.members WHERE weight > 0 AND synced', 2) for $c->all;

$c->sql(2, 'ALTER EXTENSION mgrepl UPDATE');
finds_dependencies('with one extension left to update');
is(outcomes(@disjoint), 'ok 40001 ok 40001', 'that node still writes by table');

$c->sql(1, 'ALTER EXTENSION mgrepl UPDATE');
finds_dependencies('after the upgrade');
is(outcomes(@disjoint), 'ok ok ok ok', 'then both nodes write by row');

done_testing();
