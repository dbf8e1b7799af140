# Applies commands and mishaps to one, two or all nodes, also overlapping, under a counted load.
# No acknowledged row is lost, and no vote.  After the causes are removed, the cluster serves again
# by itself, or by the commands that doctor prints.
#
#   SEEDS=30 FIRST=1             one scenario for each seed
#   ONLY=each                    each mishap alone
#   ONLY="stop:1,2+crash:3 ..."  these scenarios, as the test prints them

use strict;
use warnings;

use File::Path qw(remove_tree);
use List::Util qw(any shuffle);
use MgCluster;
use MgLoad;
use MgMishaps;
use MgOperator;
use MgSeed;
use Test::More;

# The mishaps cause many kinds of warnings, but no crash or internal error.
MgLogs::expect(qr/^WARNING:/);
MgLogs::expect_outage();

my %mishaps = %MgMishaps::all;
my @names = sort keys %mishaps;
my @overlapping = grep { !$mishaps{$_}{alone} } @names;

# Returns two to four steps, each [name, nodes].  At most one disk is destroyed.  Consecutive seeds
# begin with consecutive mishaps, so that a run of them has each one.
sub generate
{
	my ($seed) = @_;
	srand $seed;
	my $first = $overlapping[ $seed % @overlapping ];
	my @chosen = ($first, shuffle grep { $_ ne $first } @overlapping)[ 0 .. 1 + int rand 3 ];
	my $victim = 1 + int rand 3;

	return map { [ $_, $mishaps{$_}{destroys} ? $victim : (shuffle 1 .. 3)[ 0 .. int rand 3 ] ] } @chosen;
}

sub scenarios
{
	my $first = $ENV{FIRST} || MgSeed::init();

	return map { [ [ $names[$_], 1 + $_ % 3 ] ] } 0 .. $#names if ($ENV{ONLY} // '') eq 'each';
	return map { [ map { [ split /[:,]/ ] } split /[+]/ ] } split ' ', $ENV{ONLY} if $ENV{ONLY};
	return map { [ generate($_) ] } $first .. $first + ($ENV{SEEDS} || 1) - 1;
}

my $op = MgOperator->new(\&MgMishaps::setup);

# Applies the steps, and returns the functions that remove their causes.
sub apply
{
	my ($title, @steps) = @_;
	my ($is_disturbed, @undo);

	for my $step (@steps)
	{
		my ($name, @nodes) = @$step;
		my $mishap = $mishaps{$name} // BAIL_OUT("unknown mishap \"$name\"");

		for my $i (@nodes)
		{
			next if $mishap->{serving} && $is_disturbed && !$op->serves($i);
			note("mishap $name on node $i");
			push @undo, grep { ref } $mishap->{cause}->($op, $i);
			next if $is_disturbed++;
			ok(eval { $op->wait_condition($_) }, "$title: $name raises $_") for @{ $mishap->{raises} };
		}

		# The load and the guards meet this state for a while.
		$op->count_votes;
		MgCluster::think_time(rand 4) if @steps > 1 || @nodes > 1;
	}
	return @undo;
}

sub run_scenario
{
	my (@steps) = @_;
	my $title = join '+', map { "$_->[0]:" . join ',', @{$_}[ 1 .. $#$_ ] } @steps;
	my $load = MgLoad->start($op, nodes => [ 1 .. 3 ], clients => 1, rate => 10, retry_s => 0.3);
	my $branch = $op->status(1, 'branch');

	diag("ONLY=$title");
	srand unpack '%32C*', $title;
	delete $op->{fewest_votes};
	$_->() for shuffle apply($title, @steps);
	note('all causes are removed');
	$_->() for @{ delete $op->{afterwards} // [] };
	$op->recover;

	# This also finds what the load has not met, and would let a wrong majority overwrite the rest.
	$op->finish($op->launch_sql(1, 'SELECT mgrepl.verify()'));
	$op->recover;
	$load->wait_for_ack($_, MgLoad::now()) for 1 .. 3;
	$load->stop;
	$op->recover;
	$op->count_votes;

	# mgrepl.resume() starts a new branch, which accepts writes once a majority has joined it.
	cmp_ok($op->{fewest_votes}, '>=', $op->status(1, 'branch') eq $branch ? 3 : 2,
		"$title: no vote was lost") if !$mishaps{ $steps[0][0] }{alone};
	return $op->same_content($title, 1 .. 3) if any { $mishaps{ $_->[0] }{loses} } @steps;
	return $load->check($title, 1 .. 3);
}

for my $steps (scenarios())
{
	run_scenario(@$steps);
	remove_tree(map { glob $op->dir($_) . '/pgsql_tmp.mgrepl_kept.*' } 1 .. 3);
}

done_testing();
