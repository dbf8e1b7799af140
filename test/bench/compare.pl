# test/bench/compare.pl - mgrepl against Galera and synchronous standbys, with sysbench.
#
# bench.pl calls it.  BENCH_FILTER is matched against
#
#	compare WORKLOAD PLACE CLIENTS   throughput; PLACE is all-nodes, five-nodes, one-follower
#	                                 or new-connections (on all nodes)
#	distance WORKLOAD MS             latency of three sites, with a round trip of MS between them
#	nodes                            clusters of 3, 5 and 9 nodes
#
# In a round, each system runs for BENCH_SECONDS.  A figure is the median of the rounds.  Ratios are
# computed within each round.  Retries and the costs of costs.pl are per committed transaction.
# Further lines have the means of the costs by kind of thread, and of mgrepl's counters.

use strict;
use warnings;

use List::Util qw(first max min shuffle sum0 uniq);
use POSIX qw(ceil);

my $profile_s = 5;
my $follow_s  = 15;    # the longest wait for the leader to follow a sole writer

my %make = (
	galera              => sub { make_galera($ENV{BENCH_WORK}, 'galera', 0, @_) },
	'galera-sync'       => sub { make_galera($ENV{BENCH_WORK}, 'galera-sync', 1, @_) },
	standbys            => sub { make_standbys(scale => 0) },
	mgrepl              => sub { make_cluster('mgrepl', '', 0, @_) },
	'mgrepl-baseline'   => sub { make_baseline('baseline', '', 0, @_) },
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
	systems => [qw(galera mgrepl)],
	rounds  => 3, round_s => $ENV{BENCH_SECONDS} || 2, turn_s => 1, warm_up_s => 2);
my %both_modes = (%all_nodes, systems => [qw(galera mgrepl mgrepl-optimistic)]);
my %headline   = (%both_modes, rounds => 5);
my %variants   = (%all_nodes, systems => [qw(galera galera-sync mgrepl mgrepl-plain mgrepl-optimistic)]);
my %five_nodes = (%all_nodes, place => 'five-nodes');
my %follower   = (%all_nodes, place => 'one-follower', systems => [qw(standbys mgrepl)], clients => 8, rounds => 5);

# Each round is one turn of clients that have only connected and prepared their statements.
my %new_connections = (%all_nodes, place => 'new-connections', turn_s => $all_nodes{round_s}, warm_up_s => 0);

# Here the network sets the pace, and leases would expire between short turns.
my %sites = (
	place   => 'sites',
	clients => 3,
	systems => [qw(galera mgrepl)],
	rounds  => 1, (map { $_ => $ENV{BENCH_SECONDS} || 5 } qw(round_s turn_s)), warm_up_s => 2);

my @oltp    = qw(oltp_update_index oltp_write_only oltp_read_write);
my @uniform = map { "$_-uniform" } @oltp;
my @loads   = (
	(map { +{ %headline,        script => $_ } } @uniform, qw(tpcc-prepared tpcc)),
	(map { +{ %all_nodes,       script => $_, clients => 63 } } @uniform),
	(map { +{ %new_connections, script => $_ } } @uniform),
	(map { +{ %all_nodes,       script => $_ } } qw(tpcc-random oltp_write_only)),
	{ %both_modes, script => 'oltp_update_index' },
	{ %variants,   script => 'oltp_read_write' },
	{ %follower, script => 'oltp_update_index-uniform' });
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
		$name          => sprintf($format, median(@values)),
		"${name}_low"  => sprintf($format, min @values),
		"${name}_high" => sprintf($format, max @values));
}

sub ratios_of_rounds
{
	my ($figures, $references) = @_;
	return map { $figures->[$_] / $references->[$_] } 0 .. $#$figures;
}

# Of the chosen systems, the standbys run only loads on one node, where they replace Galera.
sub systems_of
{
	my ($load) = @_;
	return @{ $load->{systems} } if !@chosen_systems;
	my @others = grep { $_ ne 'standbys' } @chosen_systems;
	return @others if $load->{place} !~ /^one-/ || @others == @chosen_systems;
	return 'standbys', grep { !/^galera/ } @others;
}

sub is_mgrepl
{
	my ($run) = @_;
	return $run->{name} !~ /^(?:galera|standbys)/;
}

# Returns mgrepl's leader, and updates the role of each node.  The result is false during an election.
sub find_leader
{
	my (@nodes) = @_;
	my $name = query($nodes[0], "SELECT value FROM mgrepl.status WHERE name = 'leader'");

	$nodes[ $_ - 1 ]{role} = $name eq "node$_" ? "leader's" : "follower's" for 1 .. @nodes;
	return first { $_->{role} eq "leader's" } @nodes;
}

sub servers_with_clients
{
	my ($load, $run) = @_;
	my @servers = @{ $run->{servers} };

	return @servers    if $load->{place} !~ /^one-/;
	return $servers[0] if !is_mgrepl($run);
	my $leader = find_leader(@servers) or die "$run->{name} has no leader\n";
	return first { $_ != $leader } @servers;
}

# Runs the clients of a follower until it leads.  Returns the seconds, or nothing if it does not.
sub wait_until_followed
{
	my ($run, $writer) = @_;
	my $seconds;

	sysbench_set_paused(0, @{ $run->{sysbench} });
	for my $elapsed (1 .. $follow_s)
	{
		sleep 1;
		next if (find_leader(@{ $run->{servers} }) // 0) != $writer;
		$seconds = $elapsed;
		last;
	}
	sysbench_pause(@{ $run->{sysbench} });
	return $seconds;
}

# Replaces the system's clients with new ones, and warms them up.
sub connect_clients
{
	my ($load, $run) = @_;
	my @from = servers_with_clients($load, $run);

	sysbench_end(@{ $run->{sysbench} // [] });
	$run->{sysbench}   = [ sysbench_begin(@$load{qw(script clients)}, @from) ];
	$run->{followed_s} = wait_until_followed($run, @from) if $load->{place} eq 'one-follower' && is_mgrepl($run);
	sysbench_run(min(@$load{qw(warm_up_s round_s)}), @{ $run->{sysbench} }) if $load->{warm_up_s};
	$run->{events} //= event_counters(@{ $run->{servers} }) if is_mgrepl($run);
	return;
}

# Runs one turn, and adds its counts to %$sum.
sub compare_turn
{
	my ($load, $run, $sum) = @_;

	connect_clients($load, $run) if !$run->{sysbench} || $load->{place} eq 'new-connections';
	my @processes = @{ $run->{sysbench} };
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

# The busiest thread would limit a machine with enough cores.  Sessions do not count, because more
# clients spread their work.
sub add_threads
{
	my ($run, $sum, $committed) = @_;
	my ($ns, @servers) = ($sum->{thread_ns}, @{ $run->{servers} });

	find_leader(@servers) if is_mgrepl($run);
	my %kind = ((map { $_ => 'others' } keys %$ns), $servers[0]{socket} ? galera_threads(@servers) : threads(@servers));
	my ($busiest) = sort { $ns->{$b} <=> $ns->{$a} } grep { $kind{$_} ne 'backends' } keys %$ns;

	push @{ $run->{busiest_us} }, $ns->{$busiest} / 1000 / $committed;
	$run->{busiest_kinds}{ $kind{$busiest} }++;
	for my $thread (keys %$ns)
	{
		$run->{totals}{cpu_us}{ $kind{$thread} } += $ns->{$thread} / 1000;
		$run->{totals}{$_}{ $kind{$thread} } += $sum->{$_}{$thread} // 0 for qw(wakeups faults);
	}
	return;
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
	push @{ $run->{$_} }, sum0(values %{ $sum->{$_} }) / $committed for grep { $sum->{$_} } qw(messages wakeups cpu_us);
	$run->{committed} += $committed;
	add_threads($run, $sum, $committed);
	return;
}

sub report_details
{
	my ($run, @names) = @_;

	if (is_mgrepl($run))
	{
		my $events = event_counters(@{ $run->{servers} });
		$run->{totals}{events}{$_} = $events->{$_} - $run->{events}{$_} for keys %$events;
	}
	for my $cost (sort keys %{ $run->{totals} })
	{
		my $total = $run->{totals}{$cost};
		print json(@names, per => 'transaction', cost => $cost,
			map { $_ => sprintf '%.2f', $total->{$_} / $run->{committed} } grep { $total->{$_} } sort keys %$total);
	}
	return;
}

sub compare_report
{
	my ($load, $run, $base) = @_;
	my @names = (system => $run->{name}, %$load{ grep { exists $load->{$_} } qw(script place clients round_trip_ms) });
	my $kinds = $run->{busiest_kinds};
	my $median = sub {
		my ($name, $format) = @_;
		return ($name => $run->{$name} && sprintf $format, median(@{ $run->{$name} }));
	};

	print json(
		@names,
		reference => $base->{name},
		rounds    => scalar @{ $run->{tps} },
		round_s   => $load->{round_s},
		with_spread('tps',   '%.0f', @{ $run->{tps} }),
		with_spread('ratio', '%.2f', ratios_of_rounds($run->{tps}, $base->{tps})),
		$median->(latency_ms => '%.2f'),
		$median->(retries    => '%.3f'),
		$median->(messages   => '%.2f'),
		$median->(wakeups    => '%.1f'),
		$median->(cpu_us     => '%.0f'),
		$median->(busiest_us => '%.0f'),
		busiest => (sort { $kinds->{$b} <=> $kinds->{$a} || $a cmp $b } keys %$kinds)[0],
		%$run{ grep { exists $run->{$_} } 'followed_s' });
	report_details($run, @names);
	return if !$ENV{BENCH_PROFILE} || $run->{name} =~ /^galera/;
	profile($ENV{BENCH_WORK}, $ENV{BENCH_PROFILE}, $profile_s, $run->{servers},
		sub { (undef, sysbench_run(@_, @{ $run->{sysbench} })) }, @names);
	return;
}

sub compare_load
{
	my ($load, $servers_of, @names) = @_;
	my @runs = map { +{ name => $_, servers => $servers_of->{$_} } } @names;

	for (1 .. $ENV{BENCH_ROUNDS} || $load->{rounds})
	{
		my %sums = map { $_ => {} } @names;

		compare_turn($load, $_, $sums{ $_->{name} })
		  for map { shuffle @runs } 1 .. ceil($load->{round_s} / $load->{turn_s});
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
	my %scripts;

	for my $load (@chosen)
	{
		push @{ $scripts{$_} }, $load->{script} for systems_of($load);
	}
	sysbench_prepare(map { [ $servers{$_}, @{ $scripts{$_} } ] } @names);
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

	sysbench_prepare(map { [ $_, $load->{script} ] } values %servers);
	compare_load($load, \%servers, sort keys %servers);
	stop(reverse @$_) for values %servers;
	return;
}

1;
