# MgGroupMishaps - the mishaps and scenarios of the test of operations with node groups.
#
# A scenario is written as sharded/MISHAP:NODE,NODE+MISHAP:NODE.  A node is the name of a cluster of
# MgSharded and a number, such as "a2".  The name alone stands for all nodes of that cluster.
#
# Each entry has:
#
#   cause     gets the MgSharded and its nodes as [cluster, number]; returns functions that remove it
#   clusters  those in which a seed lets it happen
#   several   a seed can let it happen to several nodes of a cluster
#   harms     "nothing" if its nodes keep serving, or "logins" if its group refuses new sessions

package MgGroupMishaps;

use strict;
use warnings;

use Carp;
use List::Util qw(any head shuffle uniq);
use MgCluster;
use MgLedger;
use MgMishaps;
use MgPower;
use MgSharded;
use MgTenants;

# These mishaps of MgMishaps change what a node's clients get.  The first ones take a node out
# completely, so that a majority with one of them is an outage.
my @outages = qw(stop crash paused_machine);
my @ailments = qw(drain restart rebuild donation smart_shutdown paused_postmaster paused_provider
  paused_appliers no_memory too_many_clients failing_forks read_only full_disk wrong_database
  port_in_use);

sub _of_one_cluster
{
	my ($name) = @_;
	return sub {
		my ($site, @nodes) = @_;
		return map { $MgMishaps::all{$name}{cause}->($site->cluster($_->[0]), $_->[1]) } @nodes;
	};
}

# The flushes of all these nodes stall before the first one loses power.
sub _cut_power
{
	my ($site, @nodes) = @_;
	my $cut = sub { MgCluster::think_time(0.5) };

	for my $name (shuffle uniq map { $_->[0] } @nodes)
	{
		my $meanwhile = $cut;
		my @numbers = map { $_->[1] } grep { $_->[0] eq $name } @nodes;

		$cut = sub { MgPower::cut($site->cluster($name), $meanwhile, shuffle @numbers) };
	}
	$cut->();
	return map { $site->cluster($_->[0])->keep_down($_->[1]) } @nodes;
}

# All nodes of the cluster ask at once, and take turns.
sub _restart_all
{
	my ($site, $node) = @_;
	my $op = $site->cluster($node->[0]);
	my @commands = map { $op->launch($_, qw(mgreplctl restart --drain-timeout=1)) } $op->members;

	MgCluster::wait_for('the first restart', sub {
		return (any { $op->is_finished($_) } @commands) || any { !$op->is_healthy($_) } $op->members;
	});
	push @{ $site->{afterwards} }, sub { $_->{ok} or croak "$_->{text}: $_->{output}" for @commands };
	return;
}

sub _replace
{
	my ($site, @nodes) = @_;

	$site->replace_member(@$_) for @nodes;
	MgTenants::check_members($site, "after the replacement in group $_", $_, {})
	  for uniq map { $_->[0] } @nodes;
	return;
}

# The steps that follow overlap with the move.  The manual says to repeat one that has failed.
sub _move
{
	my ($site, $node) = @_;
	my ($q, $i) = ($site->query, $node->[1]);
	my $shard = 2 + int rand $MgLedger::shards - 2;
	my $place = "SELECT DISTINCT group_name FROM mgrepl.shards WHERE shard = $shard";
	my $source = $q->sql($i, $place);
	my ($target) = grep { $_ ne $source } @MgSharded::groups;
	my $call = "CALL mgrepl.move_shard('account', $shard, '$target')";
	my $phase = (shuffle 'copy', 'catch up', 'switch', 'clean up')[0];
	my $command = $q->launch_sql($i, $call);

	MgCluster::wait_for("the phase \"$phase\"", sub {
		return $q->is_finished($command) || ($q->peek($i, 'SELECT phase FROM mgrepl.moves') // '') eq $phase;
	});
	push @{ $site->{afterwards} }, sub {
		$q->sql($i, $call) if !$command->{ok};
		$q->wait_sql($i, 'SELECT count(*) FROM mgrepl.moves', 0);
		$q->wait_sql($i, $place, $target);
	};
	return;
}

our %all = (
	(map { $_ => { clusters => 'q a b', several => 1, cause => _of_one_cluster($_) } } @outages),
	(map { $_ => { clusters => 'q a', cause => _of_one_cluster($_) } } @ailments),
	power_cut => { clusters => 'q a b', several => 1, cause => \&_cut_power },
	rolling_restart => { clusters => 'q a', harms => 'nothing', cause => \&_restart_all },
	replace => { clusters => 'a', harms => 'nothing', cause => \&_replace },
	move => { clusters => 'q', harms => 'nothing', cause => \&_move },
	new_password => {
		clusters => 'a b', harms => 'logins',
		cause => sub { my ($site, $node) = @_; return $site->change_password(@$node) } });

# Every second seed begins with one of these, so that 20 consecutive seeds have them all.
my @openings = (
	'paused_machine:a1', 'stop:b', 'replace:a2,a3+stop:a1', 'new_password:a1', 'power_cut:q,a,b',
	'move:q1+paused_machine:a1', 'rolling_restart:a', 'paused_machine:a', 'drain:a1',
	'rolling_restart:q');

sub _nodes
{
	my ($word) = @_;
	my ($name, $i) = $word =~ /^([a-z])(\d?)$/;
	my $size = $MgSharded::sizes{ $name // '' };

	croak "unknown node \"$word\"" if !$size || ($i || 1) > $size;
	return map { [ $name, $_ ] } $i ? $i : 1 .. $size;
}

# Returns the steps of a scenario.  A step is [name, nodes].
sub parse
{
	my ($title) = @_;
	my @steps;

	for my $step (split /[+]/, $title =~ s{^sharded/}{}r)
	{
		my ($name, @words) = split /[:,]/, $step;

		$all{$name} or croak "unknown mishap \"$name\"";
		push @steps, [ $name, map { _nodes($_) } @words ];
	}
	return @steps;
}

# Each mishap alone, on the first node of each cluster that it suits
sub singles
{
	my @titles;

	for my $name (sort keys %all)
	{
		push @titles, map { "sharded/$name:${_}1" } split ' ', $all{$name}{clusters};
	}
	return @titles;
}

sub _step
{
	my ($cluster) = @_;
	my @names = grep { $_ ne 'move' && $all{$_}{clusters} =~ $cluster } sort keys %all;
	my @several = grep { $all{$_}{several} } @names;
	my ($name) = shuffle(rand() < 0.3 ? @several : @names);
	my $size = $MgSharded::sizes{$cluster};
	my $count = $all{$name}{several} ? 1 + int rand $size : 1;

	return "$name:" . join ',', map { "$cluster$_" } head $count, shuffle 1 .. $size;
}

# A scenario has at most one random step in each cluster, because test 531 covers those that overlap
# in one.  A replacement and a move begin while all clusters serve.
sub generate
{
	my ($seed) = @_;

	srand $seed;
	rand for 1 .. 10;    # the first values of neighboring seeds are alike
	my $opening = $seed % 2 ? '' : $openings[ $seed / 2 % @openings ];
	my @free = shuffle grep { $opening !~ /[:,]$_(?![a-z])/ } sort keys %MgSharded::sizes;
	my @steps = ($opening || (), map { _step($_) } head $opening ? int rand 2 : 1 + int rand 3, @free);

	unshift @steps, 'move:q' . (1 + int rand $MgSharded::sizes{q}) if !$opening && rand() < 0.4;
	return 'sharded/' . join '+', (grep { /^replace/ } @steps), grep { !/^replace/ } @steps;
}

1;
