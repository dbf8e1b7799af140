# test/bench/idle.pl - the CPU time of idle servers.
#
# bench.pl calls it with its systems.  BENCH_FILTER is matched against "SYSTEM idle".

use strict;
use warnings;

use List::Util  qw(max sum0);
use Time::HiRes qw(sleep time);

my $idle_s = $ENV{BENCH_SECONDS} || 10;

# For loads with at most one session, which would be the same on "mgrepl-spread" as on "mgrepl-one".
sub single_is_chosen
{
	my ($system, $load) = @_;
	return $system ne 'mgrepl-spread' && compare_is_chosen("$system $load");
}

sub single_wanted
{
	my ($system) = @_;
	return scalar grep { single_is_chosen($system, $_) } 'idle', 'tables';
}

sub seconds_by_process
{
	my ($system) = @_;
	my @pids = map { ($_->{pid}, children_of($_->{pid})) } @{ $system->{servers} };

	return { map { $_ => running_seconds($_) } @pids };
}

sub measure_idle
{
	my (@all) = @_;
	my @systems = grep { single_is_chosen($_->{name}, 'idle') } @all or return;

	sleep 2;    # lets the work that follows the last commit end
	my @before = map { seconds_by_process($_) } @systems;
	my $began  = time;
	sleep $idle_s;
	my $took = time - $began;

	# Only processes that exist at both ends count, because only their difference is known.
	for my $system (@systems)
	{
		my $before = shift @before;
		my $used   = sum0 map { max(0, running_seconds($_) - $before->{$_}) } keys %$before;

		print json(system => $system->{name}, script => 'idle',
			servers           => scalar @{ $system->{servers} },
			percent_of_a_core => sprintf('%.2f', 100 * $used / $took));
	}
	return;
}

1;
