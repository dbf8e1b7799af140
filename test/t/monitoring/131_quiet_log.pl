# What is tried each second, and fails for the same reason, is in the log once; and the node
# goes on by itself when the reason is gone.

use strict;
use warnings;

use IO::Socket::INET;
use IPC::Run;
use MgCluster;
use PostgreSQL::Test::Utils;
use Test::More;

my $c = MgCluster->new(nodes => 2);
my $node = $c->node(2);

sub log_since { my ($offset) = @_; return slurp_file($node->logfile, $offset); }

# ---- a transaction that loses against one of another node, as some do all day ----
$c->sql(1, 'CREATE TABLE t (id int PRIMARY KEY, v int); INSERT INTO t VALUES (1, 0)');
$c->settle;
for my $setting ('off', 'on')
{
	local $ENV{PGOPTIONS} = $MgCluster::optimistic;
	my $from = -s $node->logfile;
	my $loser = $c->session(2);
	$loser->run("SET mgrepl.log_conflicts = $setting; BEGIN; UPDATE t SET v = 1");
	$c->sql(1, 'UPDATE t SET v = 2');
	$c->settle;
	is($loser->run('SELECT 1')->{sqlstate}, '40001', "mgrepl.log_conflicts = $setting: its client is told");
	is(log_since($from) =~ /could not serialize/ ? 'on' : 'off', $setting, '... and the log has it if that is wanted');
	$loser->quit;
}

# ---- its port is taken ----
$node->stop;
my ($port) = $c->address(2) =~ /:(\d+)$/;
my $taken = IO::Socket::INET->new(LocalAddr => "127.0.0.1:$port", Listen => 1, ReuseAddr => 1) or die "port $port: $!";
my $offset = -s $node->logfile;
$node->start;
like($c->sql(2, q{SET mgrepl.dirty_reads = on; SELECT pg_stat_clear_snapshot()}), qr/^$/, 'the server itself runs');
$c->wait_sql(2, q{SELECT value ~ '^could not start network communication' FROM mgrepl.status WHERE name = 'node_state_reason'});
is($c->sql(2, 'SHOW in_hot_standby'), 'on', 'host lists skip it, also for a further database');
my $provider = $c->provider_pid(2);
my $doctor = '';
IPC::Run::run([ 'mgreplctl', 'doctor', '-h', $node->host, '-p', $node->port, '-d', 'postgres' ], '<', '/dev/null', '>&', \$doctor);
like($doctor, qr/^n2: it cannot listen for other nodes: could not start network communication: .+\n  why: /, 'the doctor says the same') or diag($doctor);

# It tries each second: three more.
my $until = time + 4;
MgCluster::wait_for('some attempts', sub { time > $until });
my $log = log_since($offset);
is(scalar(() = $log =~ /could not start network communication/g), 1, 'a port that is taken is told once') or diag($log);
is($c->provider_pid(2), $provider, 'no process ends and starts for it');
close $taken;
$c->wait_synced(2);
pass('when the port is free the node is back');

# ---- nobody lets it in ----
$c->sql(2, 'SELECT mgrepl.leave()');
$c->node(1)->stop;
$node->append_conf('postgresql.conf', "mgrepl.cluster_address = 'gcomm://" . $c->address(1) . "'\n");
$offset = -s $node->logfile;
$node->restart;
$c->wait_sql(2, q{SELECT value ~ 'PRIMARY' FROM mgrepl.status WHERE name = 'node_state'});

# Each attempt takes JOIN_TIMEOUT_US (10 s) when nobody answers.
$until = time + 35;
MgCluster::wait_for('some attempts to join', sub { time > $until });
$log = log_since($offset);
my %times;
$times{$_}++ for $log =~ /LOG:  mgrepl: (.*)/g;
my @again = grep { $times{$_} > 1 } sort keys %times;
is("@again", '', 'attempts to join say nothing twice') or diag($log);
$c->node(1)->start;
$c->wait_synced(1);
$c->wait_synced(2);
$c->wait_size(2);

done_testing();
