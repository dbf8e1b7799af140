# A SERIALIZABLE read through an index counts as a scan as long as a writer may run release 1.6,
# which sends no keys for indexed values.

use strict;
use warnings;

use MgNetns;
use MgCluster;
use MgRelease;
use PostgreSQL::Test::Utils;
use Test::More;

my $c = MgRelease->new('1.6')->cluster(nodes => 3, calm => 1, setup => <<'SQL');
CREATE TABLE orders (customer int);
CREATE INDEX ON orders (customer);
CREATE TABLE ticks (n int);
SQL
my $begin = 'BEGIN ISOLATION LEVEL SERIALIZABLE';
my $read = 'SELECT count(*) FROM orders WHERE customer = 1';
my ($conflicting, $disjoint) = map { "INSERT INTO orders VALUES ($_)" } 1, 2;

sub open_transaction
{
	my ($i, $sql) = @_;
	my $session = $c->session($i);
	my $result = $session->run("$begin; $sql");

	$result->{ok} or BAIL_OUT("$sql: $result->{err}");
	return $session;
}

sub commit
{
	my ($session) = @_;
	my $result = $session->run('COMMIT');

	$session->quit;
	return $result->{ok} ? 'ok' : $result->{sqlstate};
}

# Runs one transaction on node 1 and one on node 2, once for each order of their commits.
sub outcomes
{
	my (@work) = @_;
	my @results;

	for my $order ([ 0, 1 ], [ 1, 0 ])
	{
		$c->settle;
		my @sessions = map { open_transaction($_ + 1, $work[$_]) } 0, 1;

		push @results, map { commit($_) } @sessions[@$order];
	}
	return "@results";
}

sub finds_dependencies
{
	my ($when) = @_;

	is(outcomes($read, $conflicting), 'ok 40001 ok 40001', "$when: node 1 reads");
	is(outcomes($conflicting, $read), 'ok 40001 ok 40001', "$when: node 2 reads");
	return;
}

sub upgrade
{
	my ($i) = @_;

	$c->node($i)->stop;
	MgRelease::upgrade($c, $i);
	MgRelease::wait_for_all($c);
	return;
}

upgrade(1);
finds_dependencies('node 2 runs 1.6');
is(outcomes($disjoint, $disjoint), 'ok ok ok ok', 'writers of both releases do not conflict');

upgrade($_) for 2, 3;
finds_dependencies('before the extension is updated');
is(outcomes($read, $disjoint), 'ok 40001 ok 40001', 'a read is still a scan then');

$c->sql($_, 'ALTER EXTENSION mgrepl UPDATE') for $c->all;
finds_dependencies('while the upgrade ends');
for my $i ($c->all)
{
	MgCluster::wait_for("node $i to complete the upgrade", sub {
		$c->sql($_, 'INSERT INTO ticks VALUES (1)') for $c->all;
		return slurp_file($c->node($i)->logfile) =~ /all[ ]members[ ]are[ ]upgraded/x;
	});
}
finds_dependencies('after the upgrade');
is(outcomes($read, $disjoint), 'ok ok ok ok', 'a read is certified by value then');

done_testing();
