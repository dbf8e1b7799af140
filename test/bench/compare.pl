# test/bench/compare.pl - mgrepl against Galera and synchronous standbys, and with more nodes.
#
# bench.pl calls it.  BENCH_FILTER is matched against "compare WORKLOAD PLACE CLIENTS", where PLACE
# is all-nodes or one-node, and against "nodes".  The systems take turns within each of BENCH_ROUNDS
# rounds.  A figure is the median of the rounds, followed by the lowest and the highest.  Ratios are
# computed within each round.

use strict;
use warnings;

use List::Util qw(max min sum0);

my $rounds = $ENV{BENCH_ROUNDS} || 7;

# Workload, place, clients, and the system to which the ratios refer.
my @loads = (
	[ 'oltp_update_index', 'all-nodes', 9, 'galera' ],
	[ 'oltp_write_only',   'all-nodes', 9, 'galera' ],
	map { [ 'oltp_update_index', 'one-node', $_, 'standbys' ] } 1, 8, 32);

sub compare_is_chosen
{
	my ($name) = @_;
	my $filter = $ENV{BENCH_FILTER} // '';
	return $filter eq '' || $name =~ /$filter/;
}

sub with_spread
{
	my ($name, $format, @values) = @_;
	return (
		$name          => sprintf($format, large_median(@values)),
		"${name}_low"  => sprintf($format, min @values),
		"${name}_high" => sprintf($format, max @values));
}

sub ratios_of_rounds
{
	my ($figures, $references) = @_;
	return map { $figures->[$_] / $references->[$_] } 0 .. $#$figures;
}

sub compare_load
{
	my ($systems, $workload, $place, $clients, $reference) = @_;
	my @runs = map {
		+{  name    => $_,
			servers => $systems->{$_},
			from    => $place eq 'all-nodes' ? $systems->{$_} : [ $systems->{$_}[0] ] }
	} grep { $place eq 'one-node' || $_ ne 'standbys' } sort keys %$systems;
	my ($base) = grep { $_->{name} eq $reference } @runs;

	sysbench_in_turns($workload, $clients, $rounds, @runs);
	print json(
		system    => $_->{name},
		script    => $workload,
		place     => $place,
		clients   => $clients,
		reference => $reference,
		with_spread('tps',   '%.0f', @{ $_->{tps} }),
		with_spread('ratio', '%.2f', ratios_of_rounds($_->{tps}, $base->{tps})),
		cpu_us => sprintf('%.0f', large_median(@{ $_->{cpu_us} }))) for @runs;
	return;
}

sub measure_compare
{
	my ($work) = @_;
	my @chosen = grep { compare_is_chosen("compare @$_[0 .. 2]") } @loads;

	return if !@chosen;
	my %systems = (
		galera          => [ make_galera($work) ],
		standbys        => [ make_standbys(scale => 0) ],
		'mgrepl-zeromq' => [ make_cluster('zeromq', '', 0) ],
		'mgrepl-plain'  => [ make_cluster('sockets', "mgrepl.transport = 'plain'", 0) ],
		'mgrepl-optimistic' => [ make_cluster('optimistic', 'mgrepl.mode = optimistic', 0) ]);

	sysbench_prepare(@$_) for values %systems;
	system 'sync';
	compare_load(\%systems, @$_) for @chosen;
	galera_stop(reverse @{ delete $systems{galera} });
	stop(reverse @$_) for values %systems;
	return;
}

sub frames_sent
{
	my (@servers) = @_;
	return sum0 map { status_of($_, 'frames_sent') } @servers;
}

# The same nine clients on all nodes of clusters of different sizes.
sub measure_nodes
{
	return if !compare_is_chosen('nodes');
	my @runs = map { +{ name => $_, servers => [ make_cluster("of$_", '', 0, $_) ] } } 3, 5, 9;

	for my $run (@runs)
	{
		sysbench_prepare(@{ $run->{servers} });
		$run->{from} = $run->{servers};
	}
	system 'sync';
	$_->{frames} = frames_sent(@{ $_->{servers} }) for @runs;
	sysbench_in_turns('oltp_update_index', 9, $rounds, @runs);
	$_->{frames} = frames_sent(@{ $_->{servers} }) - $_->{frames} for @runs;
	print json(
		system  => 'nodes',
		script  => 'oltp_update_index',
		nodes   => $_->{name},
		clients => 9,
		with_spread('tps',    '%.0f', @{ $_->{tps} }),
		with_spread('cpu_us', '%.0f', @{ $_->{cpu_us} }),
		frames_per_commit => sprintf('%.1f', $_->{frames} / $_->{committed})) for @runs;
	stop(reverse @{ $_->{servers} }) for @runs;
	return;
}

1;
