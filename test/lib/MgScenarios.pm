# MgScenarios - chooses what the generated test of operations does.
#
# A scenario is written as LAYOUT/MISHAP:NODE,NODE+MISHAP:NODE, and "+jobs" at its end adds the
# check of pg_cron's jobs.  The default layout is "three".

package MgScenarios;

use strict;
use warnings;

use Carp;
use List::Util qw(first shuffle);
use MgLayout;
use MgMishaps;

my %mishaps = %MgMishaps::all;

# It proves that a power cut can lose a row.
our $control = 'three/power_cut_in_memory:1';

# The steps for which each layout exists.  They begin every third scenario of that layout.
my %openings = (
	three       => 'old_site_returns:3',
	arbitrator  => 'filled_disk_of_pair:2',
	five        => 'lasting_damage:1',
	log_volumes => 'late_log_volume:1,2,3',
	small_disks => 'failed_reindex:2,3');

# Returns { title, layout, has_jobs, steps }.  A step is [name, nodes].
sub parse
{
	my ($title) = @_;
	my ($layout, $steps, $jobs) = $title =~ m{^(?:(\w+)/)?(.*?)([+]jobs)?$};
	my @steps = map { [ split /[:,]/ ] } split /[+]/, $steps;

	$MgLayout::all{ $layout //= 'three' } or croak "unknown layout \"$layout\"";
	$mishaps{ $_->[0] } or croak "unknown mishap \"$_->[0]\"" for @steps;
	return { title => $title, layout => $layout, has_jobs => $jobs, steps => \@steps };
}

# With an arbitrator, a commit can be on one disk, so none is destroyed.  The mishaps that are alone
# are written for three nodes.
sub _suits
{
	my ($name, $layout) = @_;
	my ($mishap, $has) = ($mishaps{$name}, $MgLayout::all{$layout});

	return $has->{ $mishap->{needs} } if $mishap->{needs};
	return $layout eq 'three' if $mishap->{alone};
	return !($mishap->{destroys} && $has->{arbitrator});
}

# Each mishap alone, in the first layout that suits it
sub singles
{
	my @names = sort keys %mishaps;
	my @titles;

	for my $k (0 .. $#names)
	{
		my $name = $names[$k];
		my $layout = first { _suits($name, $_) } @MgLayout::names;
		my $node = 1 + $k % $MgLayout::all{$layout}{data_nodes};

		push @titles, "$layout/$name:" . join ',', @{ $mishaps{$name}{nodes} // [$node] };
	}
	return @titles;
}

# Only the disk of $victim is destroyed.
sub _step
{
	my ($name, $count, $victim) = @_;
	my $mishap = $mishaps{$name};
	my @nodes = $mishap->{destroys} || $mishap->{alone} ? $victim :
	  (shuffle 1 .. $count)[ 0 .. int rand $count ];

	return "$name:" . join ',', @{ $mishap->{nodes} // \@nodes };
}

# Consecutive seeds have consecutive layouts, and 15 of them have all openings.  A scenario has up
# to four steps.
sub generate
{
	my ($seed) = @_;
	my $layout = $MgLayout::names[ $seed % @MgLayout::names ];
	my $count = $MgLayout::all{$layout}{data_nodes};

	srand $seed;
	rand for 1 .. 10;    # the first values of neighboring seeds are alike
	my @names = shuffle grep { _suits($_, $layout) } sort keys %mishaps;
	my $has_opening = $seed % 3 == 0;
	my $opening = $has_opening ? $openings{$layout} : _step($names[0], $count, 1 + int rand $count);
	my ($name, $victim) = $opening =~ /^(\w+):(\d)/;
	my @further = $mishaps{$name}{alone} ? () : grep { $_ ne $name && !$mishaps{$_}{alone} } @names;
	my $length = $has_opening ? int rand 2 : 1 + int rand 3;

	($length, @further) = (1, shuffle qw(stop crash power_cut)) if $mishaps{$name}{restarts};
	$victim = 1 + int rand $count if !$mishaps{$name}{destroys};
	return "$layout/" . join '+', $opening,
	  (map { _step($_, $count, $victim) } splice @further, 0, $length),
	  $has_opening || rand() < 0.25 ? 'jobs' : ();
}

1;
