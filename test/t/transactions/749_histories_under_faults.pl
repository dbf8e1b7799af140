# Transactions that read through a secondary index show no anomaly which their isolation level
# forbids, while nodes fail and the index is replaced.
#
#   MG_SEED=4711    the same faults again
#   MG_FAULTS=50    so many faults at each level; the default is 1, or 12 with MGREPL_LONG

use strict;
use warnings;

use List::Util qw(shuffle);
use MgCluster;
use MgHistory;
use MgSeed;
use Test::More;

MgCluster::use_small_pieces();

srand MgSeed::init();

my $faults = $ENV{MG_FAULTS} || ($ENV{MGREPL_LONG} ? 12 : 1);
my $c = MgCluster->new(nodes => 3, setup => $MgHistory::tables);
my @pending;

sub any_node { return 1 + int rand $c->size; }

# Causes the next fault, and waits until the cluster has recovered.
sub fault
{
	my $i = any_node();
	my $provider = $c->provider_pid($i);

	@pending = shuffle $c->faults if !@pending;
	my $fault = shift @pending;
	$c->fault($fault, $i);
	$c->wait_new_provider($i, $provider) if $fault eq 'provider';
	$c->wait_synced($_) for $c->all;
	$c->wait_size($c->size);
	return;
}

# The nodes build and drop an index at different times, beside open transactions.
sub replace_index
{
	for my $sql ('DROP INDEX CONCURRENTLY by_bucket',
		'CREATE INDEX CONCURRENTLY fresh ON items (bucket)', 'ALTER INDEX fresh RENAME TO by_bucket')
	{
		$c->sql(any_node(), $sql);
		$c->settle;
	}
	return;
}

for my $level ('SERIALIZABLE', 'REPEATABLE READ', 'READ COMMITTED')
{
	my $history = MgHistory->start($c, $level);

	$history->wait_more(200);
	for my $round (1 .. $faults)
	{
		fault();
		$history->wait_more(50);
		replace_index() if $round % 4 == 1;
		$history->wait_more(50);
	}
	$history->stop->check($level);
}

# The check can fail: each level allows anomalies that the next one forbids.
for my $levels ([ 'REPEATABLE READ', 'SERIALIZABLE' ], [ 'READ COMMITTED', 'REPEATABLE READ' ])
{
	my ($used, $required) = @$levels;
	my $has_cycle = sub {
		my $history = MgHistory->start($c, $used);

		$history->wait_more(300);
		return scalar $history->stop->in_cycles($required);
	};

	ok(MgCluster::wait_for("a cycle at $used", $has_cycle), "$used does not pass for $required");
}

done_testing();
