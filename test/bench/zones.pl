# test/bench/zones.pl - the main benchmark: mgrepl, Galera and quorum standbys in three zones.
#
# bench.pl calls it.  BENCH_FILTER is matched against
#
#	zones LOAD PLACE      with the delays of zone.pl, in stretched time
#	loopback LOAD PLACE   without delays, in real time and on the real disk
#
# LOAD is a name from @loads, and PLACE is one-node or spread.  The systems start once, and serve
# all loads.  In zones they run at the same time, unless BENCH_ALTERNATE is set; on loopback they
# always alternate.  docs/reference/performance.md describes the method.
#
# A line with a "reference" has mgrepl's throughput relative to that system: the median of the
# rounds' ratios.  The other lines have the figures of one system.  Rates and latencies are in the
# servers' time, CPU time is real, and counts are per committed transaction.  A case that fails is
# reported on stderr, and the others still run.

use strict;
use warnings;

use List::Util  qw(any first max sum0 uniq);
use Time::HiRes qw(sleep time);

my $rounds  = $ENV{BENCH_ROUNDS} || 5;
my $warm_s  = 1.5;    # in real time, for each system
my $rest_s  = 2;      # after that; longer than a node refuses leases to a late holder
my $busy_percent_max = 70;

# With this much stretch for each system that runs, about half of two cores stays idle.
my %stretch_per_system = (cold => 10, queue => 8, tpcb => 8, orm => 10, reads => 14);

my @bank  = qw(accounts history);
my @shop  = qw(users products orders items);
my @loads = (
	{ name => 'cold',  clients => 24, aim => 0.9,  tables => \@bank, is_cold => 1 },
	{ name => 'queue', clients => 12, aim => 3,    tables => ['jobs'] },
	{ name => 'tpcb',  clients => 12, aim => 1.35, tables => [ @bank, qw(tellers branches) ] },
	{ name => 'orm',   clients => 12, aim => 0.6,  tables => \@shop },
	{ name => 'reads', clients => 12, tables => \@shop });
my ($standbys_aim, $baseline_aim) = (1.1, 0.9);

my @default_systems = qw(galera galera-sync standbys mgrepl);

# Returns the least ratio to that system that the project aims at, if it has such an aim.
sub zones_aim
{
	my ($case, $reference) = @_;
	my $is_spread = $case->{place} eq 'spread';

	if ($reference eq 'mgrepl-baseline')
	{
		return $case->{network} eq 'loopback' || !$is_spread ? $baseline_aim : undef;
	}
	return if $case->{network} eq 'loopback' || !$case->{aim};
	return $reference eq 'galera'   ? $case->{aim}  : undef if $is_spread;
	return $reference eq 'standbys' ? $standbys_aim : undef;
}

# wsrep_sync_wait is compared only for the load that mostly reads.
sub zones_system_names
{
	my ($case) = @_;
	my @chosen = uniq split ' ', $ENV{BENCH_SYSTEMS} // '';
	my $other  = first { !/^(?:galera|galera-sync|standbys|mgrepl|mgrepl-baseline)$/ } @chosen;

	die "BENCH_SYSTEMS: \"$other\" does not run the loads of $case->{network}\n" if $other;
	return grep { $_ ne 'galera-sync' || $case->{name} eq 'reads' }
	  @chosen ? @chosen : @default_systems;
}

# ---- measuring ----

# Returns the busy and the total time of all cores, in ticks.  Stolen time counts as busy.
sub machine_ticks
{
	my @ticks = (split ' ', proc_text('stat'))[ 1 .. 8 ];
	my $total = sum0 @ticks;

	return ($total - $ticks[3] - $ticks[4], $total);
}

# Returns the counters of a run.  Reading the latencies starts their next batch.
sub zones_sample
{
	my ($run) = @_;
	my ($system, @processes) = ($run->{system}, @{ $run->{sysbench} });
	my %sample = (cpu_s => cpu_seconds(@{ $system->{servers} }));

	$run->{backlog} = system_backlog($system);
	@sample{qw(backlog seconds)} = ($run->{backlog} // 0, time());
	for my $k (0 .. $#processes)
	{
		for my $client (sysbench_clients($processes[$k]))
		{
			$sample{$_} += $client->{$_} for qw(committed attempts);
			$sample{"zone$k"} += $client->{committed};
		}
	}
	@sample{qw(flushes reads)} = zone_counters($system->{zone}) if $system->{zone};
	@sample{qw(busy ticks)}    = machine_ticks();
	return (\%sample, sysbench_latencies(@processes));
}

# A round is too short to reach flow control, so its rate excludes any growth of the backlog.
sub zones_add_round
{
	my ($run, $stretch) = @_;
	my ($after, @latencies) = zones_sample($run);
	my %change    = map { $_ => $after->{$_} - $run->{sample}{$_} } keys %$after;
	my $sustained = max(0, $change{committed} - max(0, $change{backlog}));

	$run->{sample} = $after;
	$run->{sum}{$_} += $change{$_} for keys %change;
	push @{ $run->{tps} },        $sustained / $change{seconds} * $stretch;
	push @{ $run->{latency_ms} }, map { 1000 * $_ / $stretch } @latencies;
	return;
}

sub processes_of
{
	my (@runs) = @_;
	return map { @{ $_->{sysbench} } } @runs;
}

# Measures so many rounds of runs whose clients are running.
sub zones_measure
{
	my ($count, $round_s, $stretch, @runs) = @_;

	($_->{sample}) = zones_sample($_) for @runs;
	for (1 .. $count)
	{
		sleep $round_s;
		zones_add_round($_, $stretch) for @runs;
	}
	return;
}

# The warm-up overloads the machine, and a node's reaction to that would outlast all rounds once time
# is stretched.  So the systems warm up one by one, and rest.  The stretch then begins on an idle
# machine, where the relays follow it in time.
#
# The last transactions run without stretch, because a slow one could otherwise take minutes.
sub zones_run_together
{
	my ($round_s, $stretch, @runs) = @_;
	my @zones = map { $_->{system}{zone} } @runs;

	sysbench_run($warm_s, processes_of($_)) for @runs;
	sleep $rest_s;
	zones_stretch($stretch, @zones);
	sysbench_set_paused(0, processes_of(@runs));
	sleep $round_s;
	zones_measure($rounds, $round_s, $stretch, @runs);
	zones_stretch(1, @zones);
	return sysbench_pause(processes_of(@runs));
}

# The start of each turn is not measured, because leases and appliers have to return.
sub zones_run_alternately
{
	my ($round_s, $stretch, @runs) = @_;

	sysbench_run($warm_s, processes_of($_)) for @runs;
	sleep $rest_s;
	zones_stretch($stretch, map { $_->{system}{zone} // () } @runs);
	for my $run (map { $_ % 2 ? @runs : reverse @runs } 1 .. $rounds)
	{
		sysbench_set_paused(0, processes_of($run));
		sleep $round_s / 4;
		zones_measure(1, $round_s, $stretch, $run);
		sysbench_pause(processes_of($run));
	}
	return zones_stretch(1, map { $_->{system}{zone} // () } @runs);
}

# ---- reporting ----

sub zones_report_run
{
	my ($case, $run) = @_;
	my ($name, $sum) = ($run->{system}{name}, $run->{sum});
	my @ms   = sort { $a <=> $b } @{ $run->{latency_ms} };
	my @commits = @$sum{ grep { /^zone/ } sort keys %$sum };
	my $busy = 100 * $sum->{busy} / $sum->{ticks};
	my $each = sub { $_[1] && sprintf $_[0], $_[1] / $sum->{committed} };

	die "$name has made no progress\n" if !any { $_ > 0 } @{ $run->{tps} };
	if ($run->{system}{zone})
	{
		die "zone.c has not delayed the disk of $name\n"
		  if !$sum->{flushes} || ($case->{is_cold} && !$sum->{reads});
		warn sprintf "%s, %s: the machine was %.0f %% busy; raise BENCH_STRETCH\n",
		  $case->{title}, $name, $busy
		  if $busy > $busy_percent_max;
	}

	# "part" keeps the figures of "make bench-release" from replacing those of the main run.
	print json(
		figure => $case->{network},
		system => $name,
		script => $case->{name},
		%$case{qw(place clients stretch)},
		$ENV{BENCH_BASELINE} && $ENV{BENCH_ALTERNATE} && $run->{system}{zone}
		? (part => 'release') : (),
		rounds       => $rounds,
		transactions => $sum->{committed},
		with_spread('tps', '%.0f', @{ $run->{tps} }),
		median_ms    => sprintf('%.1f', $ms[ $#ms / 2 ]),
		p99_ms       => sprintf('%.1f', $ms[ $#ms * 0.99 ]),
		shares       => join('/', map { $each->('%.0f', 100 * $_) } @commits),
		retries      => $each->('%.2f', max(0, $sum->{attempts} - $sum->{committed})),
		flushes      => $each->('%.2f', $sum->{flushes}),
		slow_reads   => $each->('%.2f', $sum->{reads}),
		backlog      => $run->{backlog},
		cpu_us       => $each->('%.0f', 1e6 * $sum->{cpu_s}),
		busy_percent => sprintf('%.0f', $busy));
	return;
}

# A round in which the other system stalled has no ratio.
sub zones_report_ratio
{
	my ($case, $run, $other) = @_;
	my @usable = grep { $other->{tps}[$_] > 0 } 0 .. $rounds - 1;
	my @ratios = ratios_of_rounds(map { [ @{ $_->{tps} }[@usable] ] } $run, $other);
	my %ratio  = with_spread('ratio', '%.2f', @ratios);
	my $aim    = zones_aim($case, $other->{system}{name});

	print json(
		figure    => $case->{network},
		system    => $run->{system}{name},
		script    => $case->{name},
		place     => $case->{place},
		reference => $other->{system}{name},
		%ratio{ sort keys %ratio },
		$aim ? (aim => $aim, met => $ratio{ratio} >= $aim ? 'yes' : 'no') : ());
	return;
}

# ---- the cases ----

sub zones_case
{
	my ($case, @systems) = @_;
	my $has_zones   = $case->{network} eq 'zones';
	my $is_together = $has_zones && !$ENV{BENCH_ALTERNATE};
	my $at_once     = $is_together ? @systems : 1;
	my $round_s     = $ENV{BENCH_SECONDS} || 1 + $at_once;
	my @runs        = map { +{ system => $_ } } @systems;
	my $stretch     = $ENV{BENCH_STRETCH} || $stretch_per_system{ $case->{name} } * $at_once;

	$case->{stretch} = $has_zones ? $stretch : 1;
	for my $run (@runs)
	{
		my @targets = system_targets($run->{system}, $case->{place} eq 'spread');

		$run->{sysbench} = [ sysbench_begin("zones-$case->{name}", $case->{clients}, @targets) ];
		system_prepare($run->{system}, $case->{is_cold});
	}
	my $run_all = $is_together ? \&zones_run_together : \&zones_run_alternately;
	$run_all->($round_s, $case->{stretch}, @runs);
	sysbench_end(processes_of(@runs));
	system_check($_, @{ $case->{tables} }) for @systems;

	zones_report_run($case, $_) for @runs;
	my $mgrepl = first { $_->{system}{name} eq 'mgrepl' } @runs or return;
	zones_report_ratio($case, $mgrepl, $_) for grep { $_ != $mgrepl } @runs;
	return;
}

# Returns false if the case has failed.  Its clients and delays then do not disturb the next one.
sub zones_try_case
{
	my ($case, @systems) = @_;
	my @zones = map { $_->{zone} // () } @systems;

	return 1 if eval { zones_case($case, @systems); 1 };
	die $@   if $@ eq "ended by a signal\n";
	warn "$case->{title} has FAILED: $@";
	sysbench_end_all();
	zones_stretch(1, @zones);
	zone_set_disk($_) for @zones;
	return 0;
}

# Starts only the systems, and loads only the tables, that the cases need.  Returns the titles of
# the cases that have failed.
sub zones_cases
{
	my ($network, @cases) = @_;
	my (%tables, @failed);

	for my $case (@cases)
	{
		push @{ $tables{$_} }, @{ $case->{tables} } for zones_system_names($case);
	}
	my %system = map { $_ => system_make($_, $network eq 'zones', tables => [ uniq @{ $tables{$_} } ]) }
	  sort keys %tables;

	system 'sync', '--file-system', $ENV{BENCH_WORK} if %system;
	for my $case (@cases)
	{
		my @names = zones_system_names($case) or next;
		zones_try_case($case, @system{@names}) or push @failed, $case->{title};
	}
	system_discard($_) for values %system;
	return @failed;
}

# Returns the titles of the cases that have failed.
sub measure_zones
{
	my @failed;

	for my $network (qw(zones loopback))
	{
		my @cases;

		for my $load (@loads)
		{
			push @cases,
			  { %$load, network => $network, place => $_, title => "$network $load->{name} $_" }
			  for qw(one-node spread);
		}
		push @failed, zones_cases($network, grep { compare_is_chosen($_->{title}) } @cases);
	}
	return @failed;
}

1;
