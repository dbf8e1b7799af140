#!/usr/bin/perl
#
# test/bench/report.pl - turns the output of the "make bench" targets into tables.
#
#   perl test/bench/report.pl RESULTS ...            prints them as Markdown
#   perl test/bench/report.pl --update RESULTS ...   puts them into the manual, and draws its chart
#   perl test/bench/report.pl --details RESULTS ...  also prints costs by thread, counters and profiles
#   perl test/bench/report.pl --readme               only rewrites the README's table from the manual
#
# --update replaces the table that has the same header row; tables without results stay.  If a load
# was measured more than once, the last result counts.  It then does the work of --readme.

use strict;
use warnings;

use FindBin;
use Getopt::Long;
use JSON::PP   qw(decode_json);
use List::Util qw(max reduce uniq);

my $plot = "$FindBin::RealBin/plot.pl";
require $plot;

my $root  = "$FindBin::RealBin/../..";
my $page  = 'docs/reference/performance.md';
my $full  = 'docs/internals/benchmarks.md';
my $chart = 'docs/reference/latency.svg';
my %label = (
	galera                        => 'Galera',
	'galera-sync'                 => 'Galera, current reads',
	'mgrepl-baseline'             => 'baseline',
	'mgrepl-one'                  => 'mgrepl',
	'mgrepl-optimistic'           => 'optimistic',
	'mgrepl-plain'                => 'plain transport',
	'all-nodes'                   => 'all nodes',
	'five-nodes'                  => 'five nodes',
	'new-connections'             => 'all nodes, new connections',
	'one-follower'                => 'a node that starts as a follower',
	'one-node'                    => 'one node',
	spread                        => 'all nodes',
	'write-all-nodes'             => 'all nodes',
	'write-leader'                => 'the leader',
	longest_gap_nothing           => 'none',
	longest_gap_kill9_follower    => 'follower killed',
	longest_gap_kill9_leader      => 'leader killed',
	longest_gap_sigstop3_follower => 'follower paused for 3 s',
	longest_gap_sigstop3_leader   => 'leader paused for 3 s');

# The names of loads in the README.
my %plain_name = (
	delete_narrow     => '`DELETE` of narrow rows',
	oltp_update_index => 'single-row updates',
	oltp_write_only   => 'write transactions',
	oltp_read_write   => 'read-write transactions',
	tpcc              => 'TPC-C mix',
	'tpcc-random'     => 'TPC-C mix with random routing');
my @results;

sub label_of
{
	my ($name) = @_;
	return $label{$name} // $name;
}

sub last_results
{
	my (@all) = @_;
	my (@keys, %last);

	for my $result (@all)
	{
		push @keys, join ' ', map { $_ // '' } @$result{qw(figure part system reference script statement place clients round_trip_ms)};
		$last{ $keys[-1] } = $result;
	}
	return @last{ uniq @keys };
}

# The results whose fields match the patterns.
sub where
{
	my (%patterns) = @_;
	my @found = @results;

	for my $field (keys %patterns)
	{
		@found = grep { ($_->{$field} // '') =~ /^(?:$patterns{$field})$/ } @found;
	}
	return @found;
}

sub number
{
	my ($value, $decimals) = @_;
	return '–' if !defined $value;
	return sprintf('%.*f', $decimals // 0, $value) =~ s/\d\K(?=(?:\d{3})+\b)/,/gr;
}

sub spread
{
	my ($r, $name) = @_;
	return '–' if !defined $r->{$name};
	return 1   if $r->{system} eq ($r->{reference} // 'standbys');
	return sprintf '%.2f (%.2f–%.2f)', @$r{ $name, "${name}_low", "${name}_high" };
}

sub load_of
{
	my ($r) = @_;
	return "`$r->{script}`, $r->{clients} client" . ($r->{clients} > 1 ? 's' : '') . " on $label{ $r->{place} }";
}

sub costs
{
	my ($r) = @_;
	return (number($r->{retries}, 2), (map { number($_, 1) } @$r{qw(messages wakeups)}),
		map { number($_) } @$r{qw(cpu_us busiest_us)});
}

sub summary_row
{
	my ($r) = @_;
	return (load_of($r), label_of($r->{reference} // 'standbys'), spread($r, 'ratio'));
}

sub zones_load_of
{
	my ($r) = @_;
	return "`$r->{script}`, $label{ $r->{place} }" . ($r->{figure} eq 'loopback' ? ', loopback' : '');
}

sub zones_ratio_row
{
	my ($r) = @_;
	return (zones_load_of($r), label_of($r->{reference}), spread($r, 'ratio'));
}

sub zones_baseline_row
{
	my ($r) = @_;
	return (zones_load_of($r), spread($r, 'ratio'));
}

sub zones_system_row
{
	my ($r) = @_;
	return (zones_load_of($r), label_of($r->{system}), number($r->{tps}), number($r->{p99_ms}, 1),
		$r->{shares} =~ s{/}{, }gr, number($r->{retries}, 2), map { number($_) } @$r{qw(backlog stretch busy_percent)});
}

sub zones_cost_row
{
	my ($r) = @_;
	return (zones_load_of($r), label_of($r->{system}), number($r->{transactions}),
		(map { number($_, 2) } @$r{qw(flushes slow_reads)}), number($r->{cpu_us}));
}

sub throughput_row
{
	my ($r) = @_;
	return (load_of($r), label_of($r->{system}), number($r->{tps}), spread($r, 'ratio'), costs($r));
}

sub distance_row
{
	my ($r) = @_;
	my %ms = map { @$_{qw(round_trip_ms latency_ms)} } where(%$r{qw(system script place)});
	return ("`$r->{script}`", label_of($r->{system}), (map { number($_, 1) } @ms{ 0, 2, 50 }), number($r->{retries}, 2));
}

sub critical_row
{
	my ($r) = @_;
	return ("`$r->{script}`", (map { number($_) } @$r{qw(rows standbys_ms)}),
		(map { number($_, 2) } @$r{qw(leader follower galera backend sender receiver applier)}),
		join ', ', map { number($r->{"${_}_mb"}) } qw(backend provider applier));
}

# Returns the higher of the two ratios in a result of critical.pl, or in its published row.
sub worse_ratio
{
	my ($r) = @_;
	return max(map { $_ // 0 } @$r{qw(leader follower)});
}

sub slot_row
{
	my ($r) = @_;
	return ("$r->{clients} on $label{ $r->{script} }", map { number($_, 2) } @$r{qw(ratio cpu_ratio)});
}

sub bulk_row
{
	my ($r) = @_;
	return ($r->{statement}, map { number($_, 2) } @$r{qw(unsharded_s sharded_s ratio)});
}

sub conversion_row
{
	my ($r) = @_;
	return ((map { number($_) } @$r{qw(rows seconds)}), number($r->{longest_s}, 2));
}

sub groups_row
{
	my ($r) = @_;
	return ($r->{system}, (map { number($_) } @$r{qw(tps data_us)}), spread($r, 'ratio'),
		number($r->{data_ratio}, 2), map { number($_ || undef) } @$r{qw(query_us total_us)});
}

sub fault_row
{
	my ($r) = @_;
	return (label_of($r->{figure}), number($r->{value}, 3));
}

sub thin_row
{
	my ($r) = @_;
	return ("1 to $r->{seeds}", number($r->{mean_of_limit}, 2), $r->{worst_seed},
		map { number($_, 2) } @$r{qw(worst_of_limit worst_of_payload)});
}

# File, header, the function that makes a row, and the results that get one.
my @tables = (
	[   $page, 'load and clients | relative to | throughput',
		\&zones_ratio_row, figure => 'zones', reference => 'galera.*|standbys' ],
	[   $full, 'load and clients | system | per second | 99th percentile (ms) | shares (%) | retries | backlog | stretch | machine busy (%)',
		\&zones_system_row, figure => 'zones', system => 'galera.*|standbys|mgrepl', tps => '.+', part => '' ],
	[   $full, 'load and clients | relative to the previous release',
		\&zones_baseline_row, figure => 'zones|loopback', reference => 'mgrepl-baseline' ],
	[   $full, 'load and clients | system | transactions | flushes | slow reads | CPU (µs)',
		\&zones_cost_row, figure => 'zones|loopback', tps => '.+', part => '' ],
	[   $page, 'load | relative to | throughput',
		\&summary_row, system => 'mgrepl', place => 'all-nodes|one-follower', script => '.*-uniform|tpcc.*' ],
	[   $full, 'load | system | per second | ratio | retries | messages | wake-ups | CPU (µs) | busiest thread (µs)',
		\&throughput_row, place => 'all-nodes|five-nodes|new-connections|one-follower' ],
	[   $page, 'load | system | no delay | 2 ms | 50 ms | retries at 50 ms',
		\&distance_row, round_trip_ms => 50 ],
	[   $full, 'kind | rows | standbys (ms) | leader | follower | Galera | backend | sender | receiver | applier | memory (MB)',
		\&critical_row, figure => 'critical' ],
	[   $full, 'clients | throughput with the slot | CPU for each transaction',
		\&slot_row, system => 'slot' ],
	[   $full, 'layout | per second | busiest data node (µs) | ratio | its share of the data | query node (µs) | all nodes (µs)',
		\&groups_row, figure => 'groups' ],
	[   $full, 'statement | unsharded (CPU s) | sharded (CPU s) | ratio',
		\&bulk_row, figure => 'groups_bulk' ],
	[   $full, 'rows | conversion (s) | longest update (s)',
		\&conversion_row, figure => 'groups_conversion' ],
	[   $full, 'seeds | mean, relative to the limit | worst seed | relative to the limit | relative to its payload',
		\&thin_row, figure => 'thin_link' ],
	[   $page, 'fault | longest time without a commit (s)',
		\&fault_row, figure => 'longest_gap_.*' ]);

# A first cell that repeats the one above it is left empty.
sub markdown
{
	my ($header, @rows) = @_;
	my $text  = "| $header |\n" . '| --- ' x @{ $rows[0] } . "|\n";
	my $above = '';

	for my $row (@rows)
	{
		my ($first, @rest) = @$row;
		$text .= join(' | ', $first eq $above ? '|' : "| $first", @rest) . " |\n";
		$above = $first;
	}
	return $text;
}

sub write_file
{
	my ($path, $text) = @_;
	open my $file, '>', "$root/$path" or die "$path: $!\n";
	print $file $text;
	close $file or die "$path: $!\n";
	return;
}

sub read_file
{
	my ($path) = @_;
	open my $file, '<', "$root/$path" or die "$path: $!\n";
	my $text = join '', <$file>;
	close $file;
	return $text;
}

sub replace_table
{
	my ($path, $header, $table) = @_;
	my $text = read_file($path);
	$text =~ s/^\| \Q$header\E \|\n(?:\|.*\n)+/$table/m or die "$path has no table \"$header\"\n";
	return write_file($path, $text);
}

# Reads the manual's table that $row makes.  Returns a hash for each row, with its cells by column.
# "first" is the first cell, also where the table does not repeat it.
sub published_rows
{
	my ($row) = @_;
	my ($path, $header) = map { @$_ } grep { $_->[2] == $row } @tables;
	my ($body) = read_file($path) =~ /^\| \Q$header\E \|\n.*\n((?:\|.*\n)+)/m
	  or die "$path has no table \"$header\"\n";
	my ($first, @rows);

	for my $line (split /\n/, $body)
	{
		my (undef, @cells) = split / *\| */, $line;
		my %cell;
		@cell{ split / \| /, $header } = @cells;
		$first = $cells[0] if $cells[0] ne '';
		push @rows, { %cell, first => $first };
	}
	return @rows;
}

# The number at the start of a cell.
sub figure_in
{
	my ($cell) = @_;
	return $cell =~ s/,| .*//gr;
}

# Reads one column of a table with a row for each system.  Returns the figure of mgrepl for each load,
# with that of the load's first system, which is the reference.
sub published
{
	my ($row, $column) = @_;
	my (%load, @found);

	for my $r (published_rows($row))
	{
		my $figure = figure_in($r->{$column});

		%load = (load => $r->{first}, reference => $r->{system}, base => $figure) if $r->{first} ne ($load{load} // '');
		push @found, { %load, figure => $figure, ratio => $figure / $load{base} } if $r->{system} eq 'mgrepl';
	}
	return @found ? @found : die "the manual has no \"$column\" of mgrepl\n";
}

# Reads mgrepl's throughput relative to one system, for the loads that match.  The lowest is first.
sub published_throughput
{
	my ($row, $reference, $loads) = @_;
	my @found = sort { $a->{figure} <=> $b->{figure} }
	  map { +{ load => $_->{first}, reference => $reference, figure => figure_in($_->{throughput}) } }
	  grep { $_->{'relative to'} eq $reference && $_->{first} =~ $loads } published_rows($row);

	return @found ? @found : die "the manual has no throughput relative to $reference for $loads\n";
}

sub readme_zones_row
{
	my ($case, $place, $reference) = @_;
	my @loads = published_throughput(\&zones_ratio_row, $reference, qr/, \Q$label{$place}\E$/);
	return [ $case, ucfirst $reference, "$loads[0]{figure} to $loads[-1]{figure} times the throughput" ];
}

sub readme_worst_row
{
	my ($case, $r, $result) = @_;
	my ($name) = $r->{load} =~ /^`([\w-]+?)(?:-uniform)?`/;
	return [ $case, ucfirst $r->{reference}, "$result (" . ($plain_name{$name} // $r->{load}) . ')' ];
}

sub readme_loopback_row
{
	my ($reference) = @_;
	my ($worst) = published_throughput(\&summary_row, $reference, qr/./);
	return readme_worst_row('Worst case when the CPU is the limit', $worst, "$worst->{figure} times the throughput");
}

sub readme_failover_row
{
	my ($case, $figure) = @_;
	my ($r) = grep { $_->{first} eq $label{$figure} } published_rows(\&fault_row)
	  or die "$page has no row \"$label{$figure}\"\n";
	return [ $case, '–', "Commits pause for $r->{'longest time without a commit (s)'} s" ];
}

# The README shows the range on three zones, the worst rows of three tables, and the failover.
sub update_readme
{
	my $header  = 'Case | Compared with | mgrepl';
	my @systems = qw(standbys Galera);
	my $distant = reduce { $a->{ratio} >= $b->{ratio} ? $a : $b } published(\&distance_row, '50 ms');
	my $large   = reduce { worse_ratio($a) >= worse_ratio($b) ? $a : $b } published_rows(\&critical_row);
	my @rows    = (
		(map { readme_zones_row('Three zones, clients beside the leader', 'one-node', $_) } @systems),
		(map { readme_zones_row('Three zones, clients in all of them', 'spread', $_) } @systems),
		(map { readme_loopback_row($_) } @systems),
		readme_worst_row('Worst case for sites 50 ms apart', $distant, "$distant->{figure} ms instead of $distant->{base} ms"),
		readme_worst_row('Worst case for large transactions', { load => $large->{kind}, reference => 'standbys' },
			'An estimated ' . worse_ratio($large) . ' times as long'),
		readme_failover_row('The leader is killed', 'longest_gap_kill9_leader'),
		readme_failover_row('The leader stops responding', 'longest_gap_sigstop3_leader'));

	return replace_table('README.md', $header, markdown($header, @rows));
}

# Prints costs and profiles for each transaction, under a heading for each load and system.
sub print_details
{
	my (@details) = @_;
	my $above = '';

	for my $r (@details)
	{
		my $heading = join ' ', grep { defined } delete @$r{qw(system script place clients round_trip_ms)};
		my ($cost) = delete @$r{qw(cost per)};

		print "\n$heading\n" if $heading ne $above;
		$above = $heading;
		if ($cost)
		{
			print "  $cost: ", join(', ', map { "$_ $r->{$_}" } sort { $r->{$b} <=> $r->{$a} } keys %$r), "\n";
		}
		elsif ($r->{function})
		{
			printf "  %-20s %7.1f µs, itself %6.1f  %s\n", $r->{of},
			  (map { 1000 * ($_ // 0) } @$r{qw(cpu_s itself)}), $r->{function};
		}
	}
	return;
}

GetOptions(update => \my $update, details => \my $details, readme => \my $readme)
  or die "usage: report.pl [--update] [--details] RESULTS ...\n       report.pl --readme\n";
if ($readme)
{
	update_readme();
	exit;
}
my @input = map { decode_json($_) } grep { /^[{]/ } <<>>;
@results = last_results(grep { !$_->{per} } @input) or die "the input has no results\n";
@results = grep { ($_->{system} // '') ne 'mgrepl-baseline' } @results if $update;
@results = sort { worse_ratio($b) <=> worse_ratio($a) } @results;    # stable, so other results keep their order
for my $table (@tables)
{
	my ($path, $header, $row, @patterns) = @$table;
	my @rows = map { [ $row->($_) ] } where(@patterns) or next;
	my $text = markdown($header, @rows);

	print "$text\n";
	replace_table($path, $header, $text) if $update;
}
my @distant = where(place => 'sites');
write_file($chart, latency_chart(@distant)) if $update && @distant;
update_readme() if $update;
print_details(grep { $_->{per} } @input) if $details;
