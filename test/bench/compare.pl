# test/bench/compare.pl - mgrepl against Galera and synchronous standbys, with sysbench.
#
# bench.pl calls it.  BENCH_FILTER is matched against
#
#	compare WORKLOAD PLACE CLIENTS   throughput; PLACE is all-nodes, five-nodes or one-node
#	distance WORKLOAD MS             latency of three sites, with a round trip of MS between them
#	nodes                            clusters of 3, 5 and 9 nodes
#
# In a round, each system runs for BENCH_SECONDS.  A figure is the median of the rounds.  Ratios are
# computed within each round.  Retries and the costs of costs.pl are per committed transaction.

use strict;
use warnings;

use List::Util qw(max min shuffle sum0 uniq);
use POSIX qw(ceil);

my $round_s = $ENV{BENCH_SECONDS} || 5;

my %make = (
	galera              => sub { make_galera($ENV{BENCH_WORK}, 'galera', 0, @_) },
	'galera-sync'       => sub { make_galera($ENV{BENCH_WORK}, 'galera-sync', 1, @_) },
	standbys            => sub { make_standbys(scale => 0) },
	mgrepl              => sub { make_cluster('mgrepl', '', 0, @_) },
	'mgrepl-optimistic' => sub { make_cluster('optimistic', 'mgrepl.mode = optimistic', 0, @_) },
	'mgrepl-plain'      => sub { make_cluster('sockets', "mgrepl.transport = 'plain'", 0, @_) });

my @chosen_systems = uniq split ' ', $ENV{BENCH_SYSTEMS} // '';
for my $name (grep { !$make{$_} } @chosen_systems)
{
	die "BENCH_SYSTEMS: \"$name\" is not one of: @{[ sort keys %make ]}\n";
}

# Short turns cancel out changes in the machine's speed.  Ratios refer to the first system.
my %all_nodes = (
	place   => 'all-nodes',
	clients => 9,
	systems => [qw(galera mgrepl mgrepl-optimistic)],
	rounds  => 3, turn_s => 1, warm_up_s => 1);
my %variants   = (%all_nodes, systems => [qw(galera galera-sync mgrepl mgrepl-plain mgrepl-optimistic)]);
my %five_nodes = (%all_nodes, place => 'five-nodes', systems => [qw(galera mgrepl)]);
my %one_node = (%all_nodes, place => 'one-node', systems => [qw(standbys mgrepl mgrepl-optimistic)]);

# Here the network sets the pace, and leases would expire between short turns.
my %sites = (
	place   => 'sites',
	clients => 3,
	systems => [qw(galera mgrepl)],
	rounds  => 1, turn_s => $round_s, warm_up_s => 2);

my @oltp  = qw(oltp_update_index oltp_write_only oltp_read_write);
my @loads = (
	(map { +{ %variants, script => $_ } } @oltp, 'tpcc'),
	(map { +{ %all_nodes, script => $_ } } (map { "$_-uniform" } @oltp), 'tpcc-random'),
	(map { +{ %one_node, script => 'oltp_update_index', clients => $_ } } 1, 8, 32));
my @wide_loads = map { +{ %five_nodes, script => $_ } } @oltp;
my @distant_loads;
for my $ms (0, 2, 50)
{
	push @distant_loads, { %sites, script => $_, round_trip_ms => $ms }
	  for qw(oltp_update_index oltp_read_write tpcc);
}

sub compare_is_chosen
{
	my ($name) = @_;
	return $name =~ /$ENV{BENCH_FILTER}/;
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

sub systems_of
{
	my ($load) = @_;
	return @{ $load->{systems} } if !@chosen_systems;
	return grep { $_ ne 'standbys' || $load->{place} eq 'one-node' } @chosen_systems;
}

# Runs one turn, and adds its counts to %$sum.  A system warms up just before its first turn.
sub compare_turn
{
	my ($load, $run, $sum) = @_;
	my @processes = @{ $run->{sysbench} };

	sysbench_run(min($load->{warm_up_s}, $round_s), @processes) if !$run->{turns}++;
	my @before = sysbench_clients(@processes);
	add_costs($sum, $run->{servers},
		sub { push @{ $sum->{tps} }, sysbench_run($load->{turn_s}, @processes) });
	my @after = sysbench_clients(@processes);
	for my $i (0 .. $#after)
	{
		$sum->{clients}[$i]{$_} += $after[$i]{$_} - $before[$i]{$_} for qw(committed attempts busy_s);
	}
	return;
}

sub mean
{
	my (@values) = @_;
	return sum0(@values) / @values;
}

# Every client has the same weight in the latency, so that a fast node cannot hide a slow one.
sub add_round
{
	my ($run, $sum) = @_;
	my @clients   = @{ $sum->{clients} };
	my $committed = sum0 map { $_->{committed} } @clients;

	push @{ $run->{tps} },        mean(@{ $sum->{tps} });
	push @{ $run->{latency_ms} }, mean(map { 1000 * $_->{busy_s} / $_->{committed} } @clients);
	push @{ $run->{retries} },    sum0(map { $_->{attempts} } @clients) / $committed - 1;
	push @{ $run->{$_} }, $sum->{$_} / $committed for grep { defined $sum->{$_} } qw(messages wakeups cpu_us);
	return;
}

sub compare_report
{
	my ($load, $run, $base) = @_;
	my @names = (system => $run->{name}, %$load{ grep { exists $load->{$_} } qw(script place clients round_trip_ms) });
	my $median = sub {
		my ($name, $format) = @_;
		return ($name => $run->{$name} && sprintf $format, large_median(@{ $run->{$name} }));
	};

	print json(
		@names,
		reference => $base->{name},
		rounds    => scalar @{ $run->{tps} },
		round_s   => $round_s,
		with_spread('tps',   '%.0f', @{ $run->{tps} }),
		with_spread('ratio', '%.2f', ratios_of_rounds($run->{tps}, $base->{tps})),
		$median->(latency_ms => '%.2f'),
		$median->(retries    => '%.3f'),
		$median->(messages   => '%.2f'),
		$median->(wakeups    => '%.1f'),
		$median->(cpu_us     => '%.0f'));
	return if !$ENV{BENCH_PROFILE} || $run->{name} =~ /^galera/;
	profile($ENV{BENCH_WORK}, $ENV{BENCH_PROFILE}, $round_s, $run->{servers},
		sub { (undef, sysbench_run(@_, @{ $run->{sysbench} })) }, @names);
	return;
}

sub compare_load
{
	my ($load, $servers_of, @names) = @_;
	my @runs = map { +{ name => $_, servers => $servers_of->{$_} } } @names;

	for my $run (@runs)
	{
		my @from = $load->{place} eq 'one-node' ? $run->{servers}[0] : @{ $run->{servers} };
		$run->{sysbench} = [ sysbench_begin(@$load{qw(script clients)}, @from) ];
	}
	for (1 .. $ENV{BENCH_ROUNDS} || $load->{rounds})
	{
		my %sums = map { $_ => {} } @names;

		compare_turn($load, $_, $sums{ $_->{name} })
		  for map { shuffle @runs } 1 .. ceil($round_s / $load->{turn_s});
		add_round($_, $sums{ $_->{name} }) for @runs;
	}
	compare_report($load, $_, $runs[0]) for @runs;
	sysbench_end(map { @{ $_->{sysbench} } } @runs);
	return;
}

# Starts only the systems, and loads only the tables, that the loads need.
sub compare_loads
{
	my (@chosen) = @_;
	my @names     = uniq map { systems_of($_) } @chosen or return;
	my $has_sites = $chosen[0]{place} eq 'sites';
	my %network   = map { $_ => make_network($chosen[0]{place} eq 'five-nodes' ? 5 : 3, $has_sites) } @names;
	my %servers   = map { $_ => [ $make{$_}->($network{$_}) ] } @names;

	sysbench_prepare([ map { $_->{script} } @chosen ], values %servers);
	for my $load (@chosen)
	{
		set_round_trip($_, $load->{round_trip_ms}) for $has_sites ? values %network : ();
		compare_load($load, \%servers, systems_of($load));
	}
	galera_discard(@{ delete $servers{$_} }) for grep { /^galera/ } @names;
	stop(reverse @$_) for values %servers;
	return;
}

sub measure_compare
{
	for my $group (\@loads, \@wide_loads)
	{
		compare_loads(grep { compare_is_chosen("compare @$_{qw(script place clients)}") } @$group);
	}
	compare_loads(grep { compare_is_chosen("distance @$_{qw(script round_trip_ms)}") } @distant_loads);
	return;
}

# The same nine clients on all nodes of clusters of different sizes.
sub measure_nodes
{
	return if !compare_is_chosen('nodes');
	my $load    = { %all_nodes, script => 'oltp_update_index' };
	my %servers = map { ("$_-nodes" => [ make_cluster("of$_", '', 0, make_network($_)) ]) } 3, 5, 9;

	sysbench_prepare([ $load->{script} ], values %servers);
	compare_load($load, \%servers, sort keys %servers);
	stop(reverse @$_) for values %servers;
	return;
}

1;
