# MgDistant - a cluster in which node 1 wins every race: it has a majority alone, and the other
# nodes are a round trip of 60 ms away.

package MgDistant;

use strict;
use warnings;

use List::Util qw(max);
use MgProxy;
use PostgreSQL::Test::Utils qw(append_to_file slurp_file);

# Parameters for MgCluster->new
sub options
{
	return (
		conf => "mgrepl.weight = 1\nmgrepl.segment = 2\n",
		node_conf => { 1 => "mgrepl.weight = 3\nmgrepl.segment = 1\n" });
}

# Stops the nodes, and calls $start with the number of each.  The result must outlive the test.
sub separate
{
	my ($c, $start) = @_;
	my $proxy = MgProxy->new(map { $c->address($_) } $c->all);
	my $seeds = join ',', map { $proxy->address($_) } $c->all;

	$c->node($_)->stop for reverse $c->all;
	for my $i ($c->all)
	{
		$c->node($i)->append_conf('postgresql.conf', join "\n",
			"mgrepl.node_address = '" . $proxy->address($i) . "'",
			"mgrepl.cluster_address = 'gcomm://$seeds'",
			'log_min_messages = debug1');
		$start->($i);
	}
	$c->wait_synced($_) for $c->all;
	$proxy->delay(0.03);
	return $proxy;
}

# Starts to insert default rows on node 1, with one allocation for each.  Returns pgbench's handle.
sub start_inserting
{
	my ($c, $table) = @_;
	my $script = PostgreSQL::Test::Utils::tempdir() . '/script';
	local $ENV{PGOPTIONS} = ($ENV{PGOPTIONS} // '') . ' -c mgrepl.ordered_sequences=*';

	append_to_file($script, "INSERT INTO $table DEFAULT VALUES;\nSELECT pg_sleep(0.01);\n");
	my $run = $c->pgbench_start(1, '-f', $script, '-T', 3600);
	$c->wait_sql(1, "SELECT count(*) > 0 FROM $table", 't');
	return $run;
}

# Returns the most attempts that one request of node $i for this sequence has lost.
sub most_losses
{
	my ($c, $i, $sequence) = @_;
	my $log = slurp_file($c->node($i)->logfile);

	return max(0, $log =~ /attempt (\d+) to change sequence "$sequence" has lost/g);
}

1;
