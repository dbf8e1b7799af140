# Two nodes at the main site and one at another, known by host names.  Only the configured timeouts
# detect a silent link, the leadership returns to the main site, and a node whose own name means
# loopback reports that and recovers without a restart.

use strict;
use warnings;

use MgNetns;
use MgCluster;
use PostgreSQL::Test::Utils;
use Test::More;

plan skip_all => MgNetns::reason() if MgNetns::reason();

my $net = MgNetns->new(nodes => 3);
my $hosts = "$PostgreSQL::Test::Utils::tmp_check/hosts";

sub write_hosts
{
	my (%wrong) = @_;
	truncate $hosts, 0;
	append_to_file($hosts, join '', "127.0.0.1 localhost\n",
		map { ($wrong{$_} // $net->host($_)) . " node$_.test\n" } 1 .. 3);
	return;
}

write_hosts();
system('mount', '--bind', $hosts, '/etc/hosts') == 0
  or plan skip_all => '/etc/hosts cannot be replaced for the test';

sub ByName::host { my ($self, $i) = @_; return "node$i.test"; }
sub ByName::path { my ($self, $i) = @_; return $net->path($i); }

# No wait of this test lasts as long as these timeouts.
my $c = MgCluster->new(nodes => 3, net => bless({}, 'ByName'), setup => 'CREATE TABLE t (id int)');
for my $i (1 .. 3)
{
	$c->node($i)->append_conf('postgresql.conf', join "\n",
		'mgrepl.segment = ' . ($i == 3 ? 2 : 1),
		'mgrepl.transport = ' . ($i == 2 ? 'plain' : 'zeromq'),
		'mgrepl.wan_suspect_timeout = 10min', 'mgrepl.wan_inactive_timeout = 1h');
}

# The local addresses of a node's sockets in a state, with the replication port of node $to
sub sockets
{
	my ($i, $state, $to) = @_;
	my $port = $c->address($to) =~ s/.*://r;
	my ($lines) = run_command([ 'nsenter', "--net=/proc/$net->{holders}[$i]{pid}/ns/net",
		qw(ss -Htn state), $state, ($i == $to ? 'sport' : 'dport') . " = :$port" ]);
	return join ' ', map { (split)[2] =~ s/:\d+$//r } split /\n/, $lines;
}

# ---- the own name means loopback, with each transport ----
my $is_raised = "SELECT count(*) > 0 FROM mgrepl.status"
  . " WHERE name = 'conditions' AND value ~ 'listens_on_loopback'";
$c->kill_node($_) for 1 .. 3;
write_hosts(2 => '127.0.1.1', 3 => '127.0.1.1');
$c->start_node($_) for 1 .. 3;
for my $i (2, 3)
{
	$c->wait_sql($i, $is_raised, 't');
	is(sockets($i, 'listening', $i), '127.0.1.1', "node $i reports that it listens on loopback");
}
is($c->sql(1, $is_raised), 'f', 'a node with the right address does not');
write_hosts();
for my $i (2, 3)
{
	$c->wait_synced($i);
	is($c->sql($i, $is_raised), 'f', "node $i serves when the name is corrected");
	is(sockets($i, 'listening', $i), $net->host($i), '... and listens on the new address only');
}
$c->wait_sql(1, q{SELECT string_agg(segment::text, ' ' ORDER BY name) FROM mgrepl.members}, '1 1 2');
pass('the view has the segments with which the members have restarted');

# ---- the link to a remote leader falls silent ----
my $leading_segment = 'SELECT segment FROM mgrepl.members WHERE is_leader';
my @sessions = map { $c->session($_) } 1, 2;

sub drain_main_site
{
	my ($value) = @_;
	for my $sql ("ALTER SYSTEM SET mgrepl.drain = $value", 'SELECT pg_reload_conf()')
	{
		$_->run($sql)->{ok} or BAIL_OUT("failed: $sql") for @sessions;
	}
	return;
}

drain_main_site('on');
$c->wait_sql($_, $leading_segment, 2) for 1 .. 3;
my @offsets = map { -s $c->node($_)->logfile } 1, 2;
$net->isolate(3);
MgCluster::wait_for("node $_->[0] to connect again", sub { sockets($_->[0], 'syn-sent', $_->[1]) })
  for [ 1, 3 ], [ 2, 3 ], [ 3, 1 ], [ 3, 2 ];
$net->heal;
$c->wait_synced(3);
$c->sql(3, 'INSERT INTO t VALUES (1)');
unlike(slurp_file($c->node($_)->logfile, $offsets[ $_ - 1 ]), qr/this node is the leader/,
	"stalled connections are replaced, and node $_ does not take over") for 1, 2;

# ---- the leadership returns, and a failure at the main site is detected by its timeout ----
drain_main_site('off');
$_->quit for @sessions;
$c->wait_sql($_, $leading_segment, 1) for 1 .. 3;
my $old = $c->leader;
$net->isolate($old);
$c->wait_sql(3 - $old, 'SELECT is_leader FROM mgrepl.members WHERE name = '
	  . "current_setting('mgrepl.node_name')", 't');
pass('the other node of the main site takes over');
$net->heal;
$c->wait_synced($_) for 1 .. 3;
$c->same_content('all nodes have the same data');
done_testing();
