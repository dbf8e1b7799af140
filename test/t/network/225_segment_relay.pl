# A writeset leaves its origin once for a remote segment of two nodes.  The second node does not
# depend on its relay.

use strict;
use warnings;

use MgNetns;
use MgCluster;
use PostgreSQL::Test::Utils qw(slurp_file);
use Test::More;

plan skip_all => MgNetns::reason() if MgNetns::reason();

my $c = MgCluster->new(
	nodes => 3,
	calm => 1,
	net => MgNetns->new(nodes => 3),
	conf => "mgrepl.wan_compression = off\n",
	node_conf => { map { $_ => "mgrepl.segment = 1\n" } 2, 3 },
	setup => 'CREATE TABLE t (id serial PRIMARY KEY, v text)');

sub insert
{
	my ($rows) = @_;
	return "INSERT INTO t (v) SELECT repeat('x', 1000) FROM generate_series(1, $rows)";
}

# Bytes that the router has received from node 1, including TCP/IP headers.
sub carried { return (slurp_file('/proc/self/net/dev') =~ /^\s*mg1:\s*(\d+)/m)[0]; }

# How many times node 1 sends a writeset of so many rows.
sub copies
{
	my ($rows) = @_;
	my $payload = $c->status(1, 'replicated_bytes');
	my $carried = carried();
	$c->sql(1, insert($rows));
	$c->settle;
	my $copies = (carried() - $carried) / ($c->status(1, 'replicated_bytes') - $payload);
	note "$rows rows: $copies copies";
	return $copies;
}

# On a busy machine a relay can be too slow, and is then not used for ten suspect timeouts.
# Node 3 forgets that at a restart.
sub is_relayed
{
	my ($copies) = @_;
	return 1 if $copies < 1.2;
	$c->node(3)->stop;
	$c->start_node(3);
	$c->wait_synced(3);
	$c->wait_sql(3, 'SELECT max(silent_ms) < 1000 FROM mgrepl.members');
	copies(200) for 1 .. 3;
	return 0;
}

for my $case ([ 200, 'a single message' ], [ 1000, 'a chunked writeset' ], [ 2500, 'a draft' ])
{
	my ($rows, $what) = @{$case};
	my $copies;
	eval { MgCluster::wait_for('a relayed payload', sub { is_relayed($copies = copies($rows)) }) } or diag($@);
	cmp_ok($copies, '>', 1, "$what is not compressed");
	cmp_ok($copies, '<', 1.2, "$what crosses the link once");
}
is($c->status($_, 'frames_damaged'), 0, "node $_ could read all frames") for $c->all;

# Node 2 has joined first, so it is the relay.  Without it, a majority needs node 3.
$c->pause(2);
ok($c->try(1, insert($_))->{ok}, "$_ rows are committed while the relay is paused") for 1, 1000;
$c->resume(2);
$c->wait_synced(2);
$c->settle;
is($c->sql($_, 'SELECT count(*) FROM t'), $c->sql(1, 'SELECT count(*) FROM t'), "node $_ has all rows")
  for 2, 3;

done_testing();
