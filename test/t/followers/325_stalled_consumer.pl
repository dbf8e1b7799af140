# The consumer of a cluster slot stops reading.  Its walsender and its node can still be stopped.

use strict;
use warnings;

use IPC::Run;
use MgCluster;
use Test::More;

my $c = MgCluster->new(nodes => 1, calm => 1,
	conf => "wal_level = logical\nmax_slot_wal_keep_size = 1GB\nwal_sender_timeout = 0\n",
	setup => 'CREATE TABLE t (id int PRIMARY KEY, v text)');
my $walsender = q{FROM pg_stat_activity WHERE wait_event = 'WalSenderWriteData'};

# Nothing reads the consumer's output.
sub stall
{
	my $run = IPC::Run::start([ qw(pg_recvlogical -S cluster_a --start -n -f - -d),
		$c->node(1)->connstr('postgres') ], '>&', \my $out);
	$c->wait_sql(1, "SELECT count(*) = 1 $walsender");
	return $run;
}

$c->sql(1, q{SELECT pg_create_logical_replication_slot('cluster_a', 'test_decoding')});
$c->sql(1, q{INSERT INTO t SELECT generate_series(1, 200), repeat('x', 100000)});
my $run = stall();
my $limit_ms = 1000 * MgCluster::limit_s();
is($c->sql(1, "SELECT pg_terminate_backend(pid, $limit_ms) FROM pg_stat_replication"), 't',
	'the walsender can be terminated');
$run->kill_kill(grace => 1);

$run = stall();
ok($c->node(1)->stop('fast', fail_ok => 1), 'the node shuts down');
$run->kill_kill(grace => 1);

done_testing();
