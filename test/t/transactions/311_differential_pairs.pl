# Runs generated pairs of transactions on one server and on two nodes of a cluster.  The waits, the
# results and the final rows must be the same, after a commit and after a rollback, except where
# MgPairs::Differences accepts a difference.  PAIRS is the number of pairs, and FIRST the first
# seed.  DIMENSION selects the pairs that have that dimension.

use strict;
use warnings;

use FindBin;
use List::Util qw(any first);
use MgCluster;
use MgLogs;
use MgPairs;
use MgPairs::Differences;
use MgPairs::Runner;
use MgSeed;
use PostgreSQL::Test::Utils qw(slurp_file);
use Test::More;

my ($first, $pairs) = ($ENV{FIRST} || MgSeed::init(), $ENV{PAIRS} || 600);

# Returns true if two lists of dimensions overlap, or if the first one is missing.
sub applies
{
	my ($required, @present) = @_;
	my %is_present = map { $_ => 1 } @present;

	return !$required || any { $is_present{$_} } @$required;
}

my $plain      = MgCluster->lone_server(without_library => 1, conf => $MgPairs::Runner::conf);
my @dimensions = MgPairs::dimensions($plain->major);
my $selected   = $ENV{DIMENSION} ? [ $ENV{DIMENSION} ] : undef;
my @accepted   = grep { applies($_->{dimensions}, @dimensions) } @MgPairs::Differences::entries;

BAIL_OUT("there is no dimension \"@$selected\"") if !applies($selected, @dimensions);

my $cluster = MgCluster->new(mode => 'transparent', calm => 1, conf => $MgPairs::Runner::conf);
my ($reference, $subject) = map { MgPairs::Runner->new($_) } $plain, $cluster;
MgLogs::expect_those_of($plain->node(1));

sub text_of { my ($outcome) = @_; return MgPairs::Runner::text_of($outcome); }

sub outcome
{
	my ($runner, $pair, $end) = @_;
	return eval { $runner->run($pair, $end) } // BAIL_OUT(MgPairs::describe($pair) . $@);
}

# Runs a pair on the cluster.  If the outcome is not the expected one, returns a description and the
# first entry that accepts the difference.  No entry accepts a wait that mgrepl.locks does not show.
sub difference
{
	my ($pair, $end, $expected) = @_;
	my $got = outcome($subject, $pair, $end);
	my $one_server = $reference->variants($pair, $end);

	return if text_of($got) eq text_of($expected);
	my $text = sprintf "%s  one server: %s\n  cluster:    %s\n", MgPairs::describe($pair),
	  text_of($expected), text_of($got);

	return $text if ($got->{waits} // '') !~ /^\d+$/;
	return $text, first { $_->{explains}->($pair, $got, $expected, $one_server) }
	  grep { applies($_->{dimensions}, @{ $pair->{dimensions} }) } @accepted;
}

my $manual = slurp_file("$FindBin::RealBin/../../../docs/reference/compatibility.md");
for my $entry (@accepted)
{
	ok(index($manual, $entry->{manual}) >= 0, "the manual lists: $entry->{manual}");
	next if !$entry->{case};
	my $pair = MgPairs::pair(%{ $entry->{case} }, dimensions => $entry->{dimensions} // []);
	my ($text, $found) = difference($pair, 'COMMIT', outcome($reference, $pair, 'COMMIT'));

	is($found && $found->{manual}, $entry->{manual}, 'its case has that difference')
	  or diag($text // 'The cluster behaves like one server.', "\nThe reason was: $entry->{reason}");
}

my ($seed, %count) = ($first);
while (($count{pairs} // 0) < $pairs)
{
	my $pair = MgPairs::generate($seed++, $plain->major);

	next if !applies($selected, @{ $pair->{dimensions} });
	my %expected = (COMMIT => outcome($reference, $pair, 'COMMIT'));

	# A holder that has failed holds nothing, and the victim of a deadlock depends on timing.
	next if !defined $expected{COMMIT}{end} || text_of($expected{COMMIT}) =~ /ERROR 40P01/;
	$expected{ROLLBACK} = outcome($reference, $pair, 'ROLLBACK');
	$count{$_}++ for 'pairs', map { "dimension $_" } @{ $pair->{dimensions} };
	$count{waits} += !!$expected{COMMIT}{waits};
	for my $end (qw(COMMIT ROLLBACK))
	{
		my ($text, $entry) = difference($pair, $end, $expected{$end});

		next if !defined $text;
		$count{ $entry ? "accepted: $entry->{manual}" : 'not accepted' }++;
		diag($text) if !$entry;
	}
}
note("$_: $count{$_}") for sort keys %count;
cmp_ok($count{waits}, '>=', int($pairs / 10), 'the pairs meet') if !$selected;
is($count{'not accepted'} // 0, 0, "$pairs pairs from seed $first differ only as the manual says");

$_->disconnect for $reference, $subject;
$plain->node(1)->stop;
done_testing();
