# Frames between network segments are compressed, also for members of release 1.7.  Old and new
# members fetch large writesets from each other.

use strict;
use warnings;

use MgNetns;
use MgCluster;
use MgRelease;
use PostgreSQL::Test::Utils qw(slurp_file);
use Test::More;

my $old = MgRelease->new('1.7');
my $c = $old->cluster(
	nodes => 3,
	calm => 1,
	node_conf => { map { $_ => "mgrepl.segment = $_\n" } 2, 3 },
	setup => 'CREATE TABLE t (id int PRIMARY KEY, v text)');
my $rows = 0;

sub insert
{
	my ($node) = @_;
	$c->sql($node, "INSERT INTO t SELECT $rows + g, repeat('x', 1000) FROM generate_series(1, 1500) g");
	$rows += 1500;
	return;
}

sub wait_member
{
	my ($node) = @_;
	$c->wait_synced($node);
	$c->wait_size(3);
	$c->wait_sql($_, 'SELECT count(*) FROM mgrepl.members WHERE weight = 0 OR NOT synced', 0)
	  for $c->all;
	$c->settle;
	return;
}

# The test has a network namespace of its own.
sub carried { return (slurp_file('/proc/self/net/dev') =~ /^\s*lo:\s*(\d+)/m)[0]; }

# How many times the network carries the size of a writeset of node 1.
sub copies
{
	my ($carried, $payload) = (carried(), $c->status(1, 'replicated_bytes'));
	insert(1);
	$c->settle;
	return (carried() - $carried) / ($c->status(1, 'replicated_bytes') - $payload);
}

$c->node(1)->stop('smart');
insert(2);
MgRelease::upgrade($c, 1);
wait_member(1);
is($c->sql(1, 'SELECT count(*) FROM t'), $rows, 'a new member fetches from an old one');
cmp_ok(copies(), '<', 1, 'frames for old members are compressed');

$c->node(3)->stop('smart');
MgRelease::upgrade($c, 3);
wait_member(3);
is($c->status(2, 'frames_damaged'), 0, 'the old member could read all frames');

$c->node(2)->stop('smart');
insert(1);
$old->run(sub { $c->node(2)->start });
wait_member(2);
is($c->sql(2, 'SELECT count(*) FROM t'), $rows, 'an old member fetches from a new one');

is($c->status($_, 'frames_damaged'), 0, "node $_ could read all frames") for $c->all;

done_testing();
