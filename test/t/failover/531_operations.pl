# Applies commands and mishaps to some or all nodes, also overlapping, under a counted load.
# Meanwhile, unharmed nodes and databases serve, /health is right, and doctor's steps do no harm.
# After the causes are removed, the cluster serves again by itself, or by the steps that doctor
# prints.  No acknowledged row is lost, and no vote.
#
#   SEEDS=30 FIRST=1                  one scenario for each seed
#   ONLY=each                         each mishap alone
#   ONLY="five/stop:1,2+crash:3 ..."  these scenarios, as the test prints them

use strict;
use warnings;

use MgNetns;

use File::Path qw(remove_tree);
use List::Util qw(shuffle);
use MgCluster;
use MgLayout;
use MgLoad;
use MgMishaps;
use MgOperator;
use MgScenarios;
use MgSeed;
use MgWitness;
use Test::More;

# The mishaps cause many kinds of warnings, but no crash or internal error.
MgLogs::expect(qr/^WARNING:/);
MgLogs::expect_outage();

my %mishaps = %MgMishaps::all;

# Without seeds, the scenario is fixed, so that a new mishap does not change the time that CI takes.
sub titles
{
	return MgScenarios::singles() if ($ENV{ONLY} // '') eq 'each';
	return split ' ', $ENV{ONLY} if $ENV{ONLY};
	return 'three/power_cut:1,2,3' if !$ENV{SEEDS} && !$ENV{MGREPL_LONG};

	my $first = $ENV{FIRST} || MgSeed::init();
	return $MgScenarios::control,
	  map { MgScenarios::generate($_) } $first .. $first + ($ENV{SEEDS} || 1) - 1;
}

# Applies the steps, and returns the functions that remove their causes.
sub apply
{
	my ($op, $title, @steps) = @_;
	my ($is_disturbed, @undo);

	for my $step (@steps)
	{
		my ($name, @nodes) = @$step;
		my $mishap = $mishaps{$name};

		for my $targets ($mishap->{together} ? \@nodes : map { [$_] } @nodes)
		{
			next if $mishap->{serving} && $is_disturbed && !$op->serves(@$targets);
			note("mishap $name on node @$targets");
			push @undo, grep { ref } $mishap->{cause}->($op, @$targets);
			next if $is_disturbed++;
			ok(eval { $op->wait_condition($_) }, "$title: $name raises $_")
			  for @{ $mishap->{raises} };
		}

		# The load and the guards meet this state for a while.
		$op->count_votes;
		MgCluster::think_time(rand 4) if $step != $steps[-1];
	}
	return @undo;
}

# Maps each voter that the steps harm to "side" or "node".
sub harm
{
	my ($op, @steps) = @_;
	my %harm;

	for my $step (@steps)
	{
		my ($name, @nodes) = @$step;
		my $harms = $mishaps{$name}{alone} ? 'cluster' : $mishaps{$name}{harms} // 'node';

		for my $i ($harms eq 'cluster' ? $op->voters : @nodes)
		{
			$harm{$i} = $harms eq 'side' ? $harm{$i} // 'side' : 'node';
		}
	}
	return %harm;
}

# Returns the patterns of the risky steps that a mishap justifies.  A destroyed disk is given up.
sub consents
{
	my ($name, $i) = @_;

	return qr/^n$i: (?!.*bootstrap)/ if $mishaps{$name}{destroys};
	return $mishaps{$name}{consents} // ();
}

sub check_rows
{
	my ($op, $title, $name, $i) = @_;
	my $loses = $mishaps{$name}{loses} or return $op->{load}->check($title, $op->members);

	$op->same_content($title, $op->members);
	my ($lost) = $op->{load}->compare($i);
	ok(scalar @$lost, "$title: acknowledged rows are lost") if $loses eq 'must';
	is(scalar(grep { $_->{node} == $i } @$lost), 0,
		"$title: no row that node $i acknowledged is lost") if $loses eq 'other';
	return;
}

sub run_scenario
{
	my ($op, $scenario) = @_;
	my ($title, @steps) = ($scenario->{title}, @{ $scenario->{steps} });
	my $load =
	  MgLoad->start($op, nodes => [ $op->members ], clients => 1, rate => 10, retry_s => 0.3);
	my $branch = $op->status(1, 'branch');
	my %harm = harm($op, @steps);

	local @$op{qw(load fewest_votes consents)} = ($load, undef, []);
	srand unpack '%32C*', $title;
	my @undo = apply($op, $title, @steps);
	MgWitness::check_jobs($op, $title, %harm) if $scenario->{has_jobs};
	MgWitness::check_service($op, $title, %harm);
	MgWitness::check_health($op, $title);
	$op->follow_doctor;

	$_->() for shuffle @undo;
	note('all causes are removed');
	$op->{consents} = [ map { consents(@$_) } @steps ];
	$_->() for @{ delete $op->{afterwards} // [] };
	$op->recover;

	# This also finds what the load has not met, and would let a wrong majority overwrite the rest.
	$op->finish($op->launch_sql(1, 'SELECT mgrepl.verify()'));
	$op->recover;
	$load->wait_for_ack($_, MgLoad::now()) for $op->members;
	$load->stop;
	$op->recover;
	$op->count_votes;

	# mgrepl.resume() starts a new branch, which accepts writes once a majority has joined it.
	my $votes = $op->status(1, 'branch') eq $branch ? $op->voters : 1 + int($op->voters / 2);
	cmp_ok($op->{fewest_votes}, '>=', $votes, "$title: no vote was lost")
	  if !$mishaps{ $steps[0][0] }{alone};
	check_rows($op, $title, @{ $steps[0] });
	remove_tree(map { glob $op->dir($_) . '/pgsql_tmp.mgrepl_kept.*' } $op->members);
	return;
}

# The scenarios of one layout share a cluster, until one of them fails to recover it.
sub run_layout
{
	my ($layout, @scenarios) = @_;
	my $op;

	for my $scenario (@scenarios)
	{
		diag("ONLY=$scenario->{title}");
		$op //= MgOperator->new(\&MgMishaps::setup, $layout);
		my $error = eval { run_scenario($op, $scenario); 1 } ? '' : $@;
		is(join("\n", $op->wrong_steps), '', "$scenario->{title}: no printed step keeps failing");
		next if is($error, '', "$scenario->{title}: the cluster recovers");
		$op->dismantle;
		undef $op;
	}
	$op->dismantle if $op;
	return;
}

my @scenarios = map { MgScenarios::parse($_) } titles();
for my $layout (@MgLayout::names)
{
	my @own = grep { $_->{layout} eq $layout } @scenarios or next;

  SKIP:
	{
		skip MgNetns::reason(), 1 if MgNetns::reason() && MgLayout::needs_mounts($layout);
		run_layout($layout, @own);
	}
}

done_testing();
