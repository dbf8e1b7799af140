#!/usr/bin/perl
#
# test/bench/plot.pl - draws the output of "BENCH_FILTER=compare make bench" as an SVG chart.
#
#   perl test/bench/plot.pl < results > docs/reference/throughput.svg
#
# Each load has its own scale.  A bar is the median, and its whisker spans all rounds.

use strict;
use warnings;

use JSON::PP   qw(decode_json);
use List::Util qw(max uniq);

my ($width, $bars_at, $bars_width, $row_height) = (720, 150, 420, 20);
my @systems = (
	[ 'galera',        'Galera',              '#8c8c8c' ],
	[ 'standbys',      'synchronous standbys', '#b8860b' ],
	[ 'mgrepl-zeromq', 'mgrepl',              '#336791' ],
	[ 'mgrepl-plain',  'mgrepl, plain sockets', '#6fa8d6' ],
	[ 'mgrepl-optimistic', 'mgrepl, optimistic', '#5b9a68' ]);

sub title_of
{
	my ($result) = @_;
	return sprintf '%s, %d client%s on %s', @$result{qw(script clients)},
	  $result->{clients} == 1 ? '' : 's', $result->{place} eq 'all-nodes' ? 'all nodes' : 'one node';
}

sub bar
{
	my ($y, $scale, $result, $system) = @_;
	my (undef, $label, $color) = @$system;
	my ($median, $low, $high) = map { int($result->{$_} * $scale) } qw(tps tps_low tps_high);
	my ($text_y, $middle, $label_x) = ($y + 12, $y + 8, $bars_at - 8);
	my ($from, $to) = ($bars_at + $low, $bars_at + $high);

	return sprintf <<"END", $to + 8, @$result{qw(tps ratio)};
<text x="$label_x" y="$text_y" text-anchor="end">$label</text>
<rect x="$bars_at" y="$y" width="$median" height="16" fill="$color"/>
<path d="M$from ${middle}H$to" stroke="black"/>
<text x="%d" y="$text_y">%d/s (%.2f)</text>
END
}

my @results = grep { $_->{place} } map { decode_json($_) } grep { /^[{]/x } <>;
die "the input has no results of BENCH_FILTER=compare\n" if !@results;

my ($body, $y) = ('', 0);
for my $title (uniq map { title_of($_) } @results)
{
	my %of = map { $_->{system} => $_ } grep { title_of($_) eq $title } @results;
	my $scale = $bars_width / max map { $_->{tps_high} } values %of;

	$y += $row_height;
	$body .= qq{<text x="8" y="$y" font-weight="bold">$title</text>\n};
	$y += 8;
	for my $system (grep { $of{ $_->[0] } } @systems)
	{
		$body .= bar($y, $scale, $of{ $system->[0] }, $system);
		$y += $row_height;
	}
}
$y += 8;
print <<"END";
<svg xmlns="http://www.w3.org/2000/svg" width="$width" height="$y" font-family="sans-serif" font-size="12">
<rect width="100%" height="100%" fill="white"/>
$body</svg>
END
