# test/bench/slot.pl - what a cluster slot costs.
#
# bench.pl calls it, if BENCH_FILTER matches "slot".  Two clusters of three nodes take turns under
# the same load.  One has wal_level = logical and a cluster slot, from which pg_recvlogical reads
# all changes through a follower.  The other has neither.

use strict;
use warnings;

my $seconds = $ENV{BENCH_SECONDS} || 5;
my $scale   = 2;
my $target  = 0.85;

# Name, clients, nodes (0 is the leader).
my @loads = ([ 'write-leader', 8, [0] ], [ 'write-all-nodes', 9, [ 0, 1, 2 ] ]);

sub start_consumer
{
	my ($work, $server, $file) = @_;
	my @command = ("$ENV{MG_BIN}/pg_recvlogical", '-h', $work, '-p', $server->{port},
		qw(-U postgres -d postgres --slot=cluster_bench));

	query($server, 'CREATE PUBLICATION bench FOR ALL TABLES');
	run(@command, qw(--create-slot --plugin=pgoutput));
	return spawn(@command, "--file=$file", qw(--start --no-loop --fsync-interval=1 --status-interval=1),
		qw(-o proto_version=1 -o publication_names=bench));
}

# Returns the seconds until the consumer has everything: one that lags would flatter the result.
sub wait_for_consumer
{
	my ($server, $file, $mark) = @_;
	my $began  = Time::HiRes::time();
	my $offset = -s $file or die "the consumer has received nothing\n";

	query($server, "INSERT INTO pgbench_history (filler) VALUES ('$mark')");
	wait_for($server, "SELECT position('$mark' IN pg_read_binary_file('$file', $offset, size - $offset)) > 0"
		  . " FROM pg_stat_file('$file')", 't');
	return Time::HiRes::time() - $began;
}

sub measure_slot
{
	my ($work) = @_;
	my $filter = $ENV{BENCH_FILTER} || '.';

	return if 'slot' !~ $filter;
	my %cluster = (
		none => [ make_cluster('none', '', $scale) ],
		slot => [ make_cluster('slot', "wal_level = logical\nmax_slot_wal_keep_size = 8GB", $scale) ]);
	my $file     = "$work/slot.changes";
	my $consumer = start_consumer($work, $cluster{slot}[1], $file);

	for my $servers (values %cluster)
	{
		query($_, 'CHECKPOINT') for @$servers;
		query($servers->[0], 'UPDATE pgbench_accounts SET abalance = abalance + 1 WHERE aid % 30 = 0');
	}
	for my $load (@loads)
	{
		my ($name, $clients, $nodes) = @$load;
		my ($none, $slot) =
		  map { +{ name => $_, servers => $cluster{$_}, from => [ @{ $cluster{$_} }[@$nodes] ] } } qw(none slot);

		run_in_turns('simple-update', $clients, $seconds, $none, $slot);
		print json(
			system     => 'slot',
			script     => $name,
			clients    => $clients,
			ratio      => ratio($slot, $none, 'tps'),
			target     => "ratio >= $target",
			met        => $slot->{tps} >= $target * $none->{tps} ? 'yes' : 'no',
			cpu_ratio  => ratio($slot, $none, 'cpu'),
			catch_up_s => sprintf('%.2f', wait_for_consumer($cluster{slot}[0], $file, $name)),
			map { ("$_->{name}_tps" => sprintf('%.0f', $_->{tps})) } $none, $slot);
	}
	kill 'INT', $consumer;
	waitpid $consumer, 0;
	stop(reverse @$_) for values %cluster;
	return;
}

1;
