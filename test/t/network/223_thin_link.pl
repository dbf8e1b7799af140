# One node is behind a link of 2 MB/s.  A large writeset crosses it once, its commit does not wait
# for that node, and the members do not change.

use strict;
use warnings;

use MgNetns;
use MgCluster;
use PostgreSQL::Test::Utils qw(slurp_file);
use Test::More;

plan skip_all => MgNetns::reason() if MgNetns::reason();

my $net = MgNetns->new(nodes => 3);
system(qw(tc qdisc add dev mg3 root tbf rate 10gbit burst 1mb limit 16mb)) == 0
  or plan skip_all => 'this machine cannot limit the rate of a link';

my $c = MgCluster->new(
	nodes => 3,
	calm => 1,
	net => $net,
	conf => "mgrepl.wan_compression = off\n",
	node_conf => { 3 => "mgrepl.segment = 1\n" },
	setup => 'CREATE TABLE t (id serial PRIMARY KEY, v text)');
my $view = $c->status(1, 'view_id');

sub insert
{
	my ($rows) = @_;
	return "INSERT INTO t (v) SELECT repeat('x', 1000) FROM generate_series(1, $rows)";
}

# Bytes that the router has sent to node 3, including TCP/IP headers.
sub carried
{
	my ($counters) = slurp_file('/proc/self/net/dev') =~ /^\s*mg3:(.*)$/m;
	return (split ' ', $counters)[8];
}

system(qw(tc qdisc change dev mg3 root tbf rate 16mbit burst 32kb limit 16mb)) == 0
  or BAIL_OUT('tc failed');
my ($carried, $payload) = (-carried(), -$c->status(2, 'replicated_bytes'));
$c->sql(2, insert(5000));
$c->settle;
$carried += carried();
$payload += $c->status(2, 'replicated_bytes');
note "payload $payload, carried $carried";
cmp_ok($carried, '>', $payload, 'the writeset is not compressed');
cmp_ok($carried, '<', 1.2 * $payload, 'it crosses the link once');

# No link is slower than one that carries nothing.
$net->isolate(3);
ok($c->try(1, insert(2200))->{ok}, 'a large commit waits only for a majority');
$net->heal;
$c->settle;
is($c->sql(3, 'SELECT count(*) FROM t'), 7200, 'the remote node gets it afterwards');
is($c->status(1, 'view_id'), $view, 'the members have not changed');

done_testing();
