# test/bench/plot.pl - draws latency against network distance as an SVG chart, for report.pl.
#
# Each workload has a panel with its own scale.  Both axes are linear, so the slope of a line is the
# number of round trips that a transaction takes.

use strict;
use warnings;

use List::Util qw(first max uniq);
use POSIX qw(ceil floor log10);

my ($panel_width, $height) = (290, 310);
my ($left, $bottom, $plot_width, $plot_height) = (55, 260, 220, 190);
my %style = (
	galera              => 'stroke="#707070" stroke-dasharray="6 3"',
	'galera-sync'       => 'stroke="#a0a0a0" stroke-dasharray="6 3"',
	mgrepl              => 'stroke="#336791"',
	'mgrepl-optimistic' => 'stroke="#5b9a68" stroke-dasharray="2 2"',
	'mgrepl-plain'      => 'stroke="#6fa8d6"');

sub svg_text
{
	my ($x, $y, $anchor, $text) = @_;
	return sprintf qq{<text x="%d" y="%d" text-anchor="%s">%s</text>\n}, $x, $y, $anchor, $text;
}

sub svg_line
{
	my ($style, @points) = @_;
	return sprintf qq{<polyline points="%s" fill="none" %s/>\n},
	  join(' ', map { sprintf '%d,%d', @$_ } @points), $style;
}

# At most six round numbers, from zero to at least the largest value.
sub ticks
{
	my (@values) = @_;
	my $top  = max 1, @values;
	my $step = first { 5 * $_ >= $top } map { $_ * 10**floor(log10($top)) } 0.2, 0.5, 1, 2;

	return map { $_ * $step } 0 .. ceil($top / $step);
}

sub panel
{
	my ($at, @results) = @_;
	my @xs     = ticks(map { $_->{round_trip_ms} } @results);
	my @ys     = ticks(map { $_->{latency_ms} } @results);
	my $x      = sub { $at + $plot_width * shift() / $xs[-1] };
	my $y      = sub { $bottom - $plot_height * shift() / $ys[-1] };
	my $middle = $at + $plot_width / 2;
	my $svg    = svg_text($middle, $bottom - $plot_height - 14, 'middle', $results[0]{script})
	  . svg_text($middle, $bottom + 38, 'middle', 'added round trip (ms)');

	$svg .= svg_text($x->($_), $bottom + 18, 'middle', $_) for @xs;
	$svg .= svg_text($at - 8, $y->($_) + 4, 'end', $_)
	  . svg_line('stroke="#ddd"', [ $at, $y->($_) ], [ $at + $plot_width, $y->($_) ]) for @ys;
	for my $system (uniq map { $_->{system} } @results)
	{
		my @points = sort { $a->[0] <=> $b->[0] }
		  map { [ $x->($_->{round_trip_ms}), $y->($_->{latency_ms}) ] }
		  grep { $_->{system} eq $system } @results;

		$svg .= svg_line(qq{$style{$system} stroke-width="2"}, @points);
		$svg .= sprintf qq{<circle cx="%d" cy="%d" r="2.5"/>\n}, @$_ for @points;
	}
	return $svg;
}

sub latency_chart
{
	my (@results) = @_;
	my $svg = svg_text(12, 24, 'start', 'Mean latency of a transaction (ms)');
	my ($panel_at, $legend_at) = ($left, $left + $panel_width);

	for my $script (uniq map { $_->{script} } @results)
	{
		$svg .= panel($panel_at, grep { $_->{script} eq $script } @results);
		$panel_at += $panel_width;
	}
	for my $system (uniq map { $_->{system} } @results)
	{
		$svg .= svg_line(qq{$style{$system} stroke-width="2"}, [ $legend_at, 20 ], [ $legend_at + 24, 20 ])
		  . svg_text($legend_at + 30, 24, 'start', label_of($system));
		$legend_at += 130;
	}
	my $width = max $panel_at - $left, $legend_at;
	return <<"END";
<svg xmlns="http://www.w3.org/2000/svg" width="$width" height="$height" font-family="sans-serif" font-size="12">
<rect width="100%" height="100%" fill="white"/>
$svg</svg>
END
}

1;
