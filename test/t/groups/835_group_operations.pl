# The test of operations (531) on a sharded installation.  Commands and mishaps hit query nodes and
# group members under a load of transfers.  Meanwhile, the tenants of each group that has a majority
# are served, the others get an error at once, and the monitoring of the query nodes is right.  After
# the causes are removed, everything recovers by itself or by doctor's steps, and the books are exact.
#
#   SEEDS=20 FIRST=1                        one scenario for each seed
#   ONLY=each                               each mishap alone
#   ONLY="sharded/crash:q2+stop:a1,a3 ..."  these scenarios, as the test prints them

use strict;
use warnings;

use MgNetns;

use List::Util qw(shuffle);
use MgCluster;
use MgGroupMishaps;
use MgLedger;
use MgSeed;
use MgSharded;
use MgTenants;
use Test::More;
use Time::HiRes qw(time);

# The mishaps cause many kinds of warnings, but no crash or internal error.
MgLogs::expect(qr/^WARNING:/);
MgLogs::expect_outage();

my %mishaps = %MgGroupMishaps::all;

sub titles
{
	return MgGroupMishaps::singles() if ($ENV{ONLY} // '') eq 'each';
	return split ' ', $ENV{ONLY} if $ENV{ONLY};

	my $first = $ENV{FIRST} || MgSeed::init();
	return map { MgGroupMishaps::generate($_) } $first .. $first + ($ENV{SEEDS} || 2) - 1;
}

# Returns the harm of these steps, as MgTenants takes it.
sub harm
{
	my (@steps) = @_;
	my %harm;

	for my $step (@steps)
	{
		my ($name, @nodes) = @$step;
		my $harms = $mishaps{$name}{harms} // 'node';

		next if $harms eq 'nothing';
		$harm{ $_->[0] }{ $harms eq 'logins' ? 'logins' : $_->[1] } = 1 for @nodes;
	}
	return \%harm;
}

sub run_scenario
{
	my ($site, $ledger, $title, @steps) = @_;
	my $pool = MgTenants::open_pool($site);
	my @undo;

	for my $step (@steps)
	{
		my ($name, @nodes) = @$step;

		note("mishap $name on " . join ' ', map { join '', @$_ } @nodes);
		push @undo, grep { ref } $mishaps{$name}{cause}->($site, @nodes);
	}

	# The load meets this state for a while, also if no claim applies.
	MgCluster::think_time(1 + rand 2);
	MgTenants::check($site, $title, $pool, harm(@steps));

	$_->() for shuffle @undo;
	note('all causes are removed');
	$site->recover;
	$_->() for @{ delete $site->{afterwards} // [] };
	MgTenants::check($site, "$title, afterwards", $pool, {});
	$ledger->goes_on;
	$ledger->audit($title);
	for my $group (map { $site->cluster($_) } @MgSharded::groups)
	{
		$group->wait_sql($_, 'SELECT count(*) FROM pg_prepared_xacts', 0) for $group->members;
	}

	# The next scenario must not depend on the members that this one has replaced.
	$site->alter_groups(1);
	return;
}

# The scenarios share an installation, until one of them fails to recover it.
my $site;
for my $scenario (map { [ $_, MgGroupMishaps::parse($_) ] } titles())
{
	my ($title) = @$scenario;

	diag("ONLY=$title");
	$site //= MgSharded->new;
	srand unpack '%32C*', $title;
	my $began = time;
	my $ledger = MgLedger->start($site->query);
	my $error = eval { run_scenario($site, $ledger, @$scenario); 1 } ? '' : $@;

	note(sprintf '%s took %.0f s', $title, time - $began);
	is(join("\n", map { $_->wrong_steps } $site->clusters), '', "$title: no printed step keeps failing");
	next if is($error, '', "$title: the installation recovers");
	$site->dismantle;
	$ledger->stop;
	undef $site;
}

if ($site)
{
	$site->cluster($_)->same_content("the nodes of cluster $_ are equal") for qw(q a);
	$site->dismantle;
}

done_testing();
