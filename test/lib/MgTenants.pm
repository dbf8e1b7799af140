# MgTenants - checks what the tenants of an MgSharded get while the causes last.
#
# As in MgWitness, each check passes as soon as its claim has held once.  $harm maps the name of a
# cluster to a hash of its harmed nodes, which has the key "logins" if the cluster refuses those.

package MgTenants;

use strict;
use warnings;

use List::Util qw(all first);
use MgAsync;
use MgCluster;
use MgSharded;
use MgWitness;
use Test::More;

my $last_answer = '';

# ---- what the harm leaves ----

sub _unharmed
{
	my ($site, $name, $harm) = @_;
	my @members = $site->cluster($name)->members;
	my @unharmed = grep { !$harm->{$name}{$_} } @members;

	return 2 * @unharmed > @members ? @unharmed : ();
}

sub _must_serve
{
	my ($site, $group, $harm) = @_;
	return _unharmed($site, $group, $harm) && !$harm->{$group}{logins};
}

# ---- clients ----

# A session of the application, whose role has a statement_timeout of 2 s
sub _connect
{
	my ($site, $i) = @_;

	local @ENV{qw(PGUSER PGCONNECT_TIMEOUT)} = ('app', MgCluster::limit_s(3));
	my $session = eval { MgAsync->new($site->query, $i) };
	$last_answer = $@ if !$session;
	return $session;
}

# Writes a row of the group's tenant.  Returns the SQLSTATE, which is empty after success.
sub _visit
{
	my ($site, $session, $group, $isolation) = @_;
	my $sql = 'INSERT INTO visit VALUES (' . $site->tenant($group) . ')';

	return 'none' if !$session || MgAsync::finish(1, $session);
	$session->start('ROLLBACK', $isolation ? ("BEGIN ISOLATION LEVEL $isolation", $sql, 'COMMIT') : $sql);
	my $error = MgAsync::finish(MgCluster::limit_s(3), $session) ? 'none in time' : $session->error;
	$last_answer = "group $group: " . ($error // 'success');
	return $error ? $error =~ s/ .*//sr : '';
}

# Returns one session on each query node that has used all groups, as those of a pool have.
sub open_pool
{
	my ($site) = @_;
	my %pool;

	for my $i ($site->query->members)
	{
		MgCluster::wait_for("a pooled session on query node $i", sub {
			$pool{$i} = _connect($site, $i);
			return all { !_visit($site, $pool{$i}, $_) } @MgSharded::groups;
		});
	}
	return \%pool;
}

# ---- claims ----

# A test: the claim holds for each of these query nodes.
sub _holds
{
	my ($name, $claim, @nodes) = @_;
	my $failed = first { my $i = $_; !MgWitness::eventually(sub { $claim->($i) }) } @nodes;

	local $Test::Builder::Level = $Test::Builder::Level + 1;
	return ok(!$failed, $name) || diag("the last answer of q$failed was: $last_answer");
}

# Sessions can begin at different members, so there is one more than a group has members.
sub _new_sessions_are_served
{
	my ($site, $i, $group) = @_;
	return all { !_visit($site, _connect($site, $i), $group) } 0 .. $MgSharded::sizes{$group};
}

# The tenants of a group that is down get an error before the timeout, and so do not occupy the
# pool.  Connections that are older than a new password can work or fail.
sub _pool_is_served
{
	my ($site, $pool, $i, $harm) = @_;

	for my $isolation ('', 'REPEATABLE READ')
	{
		for my $group (@MgSharded::groups)
		{
			my $sqlstate = _visit($site, $pool->{$i}, $group, $isolation);
			my $expected = _must_serve($site, $group, $harm) ? qr/^$/ :
			  $harm->{$group}{logins} ? qr/^(?:08|28|$)/ : qr/^08/;

			# A pool replaces the sessions that a restart of their query node has ended.
			$pool->{$i} = _connect($site, $i) if !$pool->{$i} || $pool->{$i}->is_lost;
			return 0 if $sqlstate !~ $expected;
		}
	}
	return 1;
}

sub _monitoring_agrees
{
	my ($site, $i, $group) = @_;
	my $q = $site->query;
	my $is_served = _visit($site, _connect($site, $i), $group) ? 0 : 1;
	my $view = $q->peek($i, "SELECT reachable::int FROM mgrepl.stat_groups WHERE name = '$group'");
	my ($metric) = $q->metrics($i) =~ /^mgrepl_group_reachable\{.*group="$group".*\} (\d)/m;

	$_ //= 'nothing' for $view, $metric;
	$last_answer .= "; the view says $view, and the metric $metric";
	return $view eq $is_served && $metric eq $is_served;
}

sub _doctor_reports
{
	my ($site, $i, @groups) = @_;
	my $command = $site->query->finish($site->query->launch($i, qw(mgreplctl doctor)));

	$last_answer = $command->{output};
	return !$command->{ok} && all { $command->{output} =~ /group "?$_\b/ } @groups;
}

# Members that are unharmed are usable, and those that are stopped or frozen are not.
sub _members_agree
{
	my ($site, $i, $group, $harm) = @_;
	my $op = $site->cluster($group);
	my $ports = $site->query->peek($i,
		"SELECT port FROM mgrepl.stat_group_members WHERE group_name = '$group' AND usable") // 'unknown';
	my %is_usable = map { $_ => 1 } split ' ', $ports;
	my @well = _must_serve($site, $group, $harm) ? _unharmed($site, $group, $harm) : ();
	my @gone = grep { !$op->postmaster($_) || $op->is_paused($_) } $op->members;

	$last_answer = 'usable are [' . join(' ', sort keys %is_usable) . '] of ' . join ' ', $site->ports($group);
	return !$is_usable{unknown} && (all { $is_usable{ $op->node($_)->port } } @well) &&
	  all { !$is_usable{ $op->node($_)->port } } @gone;
}

sub check_members
{
	my ($site, $title, $group, $harm) = @_;

	return _holds("$title: the member view of group $group is right",
		sub { _members_agree($site, $_[0], $group, $harm) }, _unharmed($site, 'q', $harm));
}

# Checks all claims on each unharmed query node, provided that those are a majority.
sub check
{
	my ($site, $title, $pool, $harm) = @_;
	my @nodes = _unharmed($site, 'q', $harm) or return;
	my @down = grep { !_must_serve($site, $_, $harm) } @MgSharded::groups;

	for my $group (@MgSharded::groups)
	{
		_holds("$title: group $group serves new sessions",
			sub { _new_sessions_are_served($site, $_[0], $group) }, @nodes) if _must_serve($site, $group, $harm);
		_holds("$title: the monitoring of group $group agrees with a new client",
			sub { _monitoring_agrees($site, $_[0], $group) }, @nodes);
		check_members($site, $title, $group, $harm);
	}
	_holds("$title: doctor reports group @down", sub { _doctor_reports($site, $_[0], @down) }, $nodes[0]) if @down;
	_holds("$title: a pooled session answers all tenants in time",
		sub { _pool_is_served($site, $pool, $_[0], $harm) }, @nodes);
	return;
}

1;
