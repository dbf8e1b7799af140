# MgSharded - the sharded installation of the test of operations, and its operator.
#
# The query cluster "q" and group "a" have three nodes each, and group "b" has one.  Each is an
# MgOperator.  Shard 0 stays in group "a", and shard 1 in group "b"; the others can move.

package MgSharded;

use strict;
use warnings;

use Carp;
use List::Util qw(all first);
use MgCluster;
use MgGroups;
use MgLedger;
use MgMishaps;
use MgOperator;
use Test::More;

our %sizes = (q => 3, a => 3, b => 1);
our @groups = qw(a b);

# One member of a group has room for the sessions of all query nodes.
my @group_settings = qw(max_connections=130);

sub new
{
	my ($class) = @_;
	my $self = bless { passwords => { map { $_ => $MgGroups::password } @groups } }, $class;

	$self->{q} = MgOperator->new(\&MgMishaps::setup, { data_nodes => $sizes{q} });
	for my $name (@groups)
	{
		$self->{$name} = MgOperator->new(sub { MgMishaps::setup(@_); $_[0]->sql(1, $MgGroups::setup) },
			{ data_nodes => $sizes{$name}, settings => \@group_settings });
		$self->{q}->sql(1, "SELECT mgrepl.add_group('$name', '" . $self->conninfo($name) . "')");
	}
	MgLedger::create($self->{q});
	$self->{q}->sql(1, <<'SQL');
CREATE TABLE visit (tenant int, at timestamptz DEFAULT now());
GRANT ALL ON visit TO app;
BEGIN;
SELECT mgrepl.shard_table('visit', 'tenant', colocate_with => 'account');
COMMIT;
SQL
	$self->{tenants} = { split /[|\n]/, $self->{q}->sql(1, <<'SQL') };
SELECT group_name, min(id)
FROM generate_series(1, 100) id JOIN mgrepl.shards ON shard = mgrepl.shard_of(id, shard_count)
WHERE table_name = 'visit'::regclass AND shard < 2 GROUP BY 1
SQL
	$self->recover;
	return $self;
}

sub query    { my ($self) = @_; return $self->{q}; }
sub cluster  { my ($self, $name) = @_; return $self->{$name} // croak "no cluster \"$name\""; }
sub clusters { my ($self) = @_; return @$self{ 'q', @groups }; }

# A shard key that is always in this group
sub tenant { my ($self, $group) = @_; return $self->{tenants}{$group} // croak "no tenant in \"$group\""; }

sub ports
{
	my ($self, $group) = @_;
	return map { $self->{$group}->node($_)->port } $self->{$group}->members;
}

# The connection string with the group's present members and password
sub conninfo
{
	my ($self, $group) = @_;
	my @ports = $self->ports($group);

	return sprintf 'host=%s port=%s dbname=postgres user=%s password=%s',
	  join(',', ('127.0.0.1') x @ports), join(',', @ports), $MgGroups::role, $self->{passwords}{$group};
}

# Changes the password in the group, but does not tell the query cluster.
sub change_password
{
	my ($self, $group, $i) = @_;
	my $password = $self->{passwords}{$group} .= '+';

	$self->{$group}->sql($i, "ALTER ROLE $MgGroups::role PASSWORD '$password'");
	$self->{is_outdated}{$group} = 1;
	return;
}

sub replace_member
{
	my ($self, $group, $i) = @_;

	$self->{$group}->replace_machine($i);
	$self->{$group}->recover;
	$self->{is_outdated}{$group} = 1;
	return;
}

# Corrects the outdated connection strings on query node $i.  One that fails stays outdated.
sub alter_groups
{
	my ($self, $i) = @_;

	for my $group (grep { $self->{is_outdated}{$_} } @groups)
	{
		my $sql = "SELECT mgrepl.alter_group('$group', '" . $self->conninfo($group) . "')";
		my $command = $self->{q}->finish($self->{q}->launch_sql($i, $sql));

		delete $self->{is_outdated}{$group} if $command->{ok};
	}
	return;
}

# Only the operator knows the password, so doctor names the function instead of printing a step.
sub _follow_advice
{
	my ($self, $i, $report) = @_;

	$self->alter_groups($i) if $report =~ /alter_group/;
	return;
}

sub _reaches_groups
{
	my ($self, $i) = @_;
	my $sql = 'SELECT count(*) FROM visit WHERE tenant = ';

	return all { defined $self->{q}->peek($i, $sql . $self->tenant($_)) } @groups;
}

# Waits until no cluster has a condition, and a new session of each query node reaches all groups.
sub recover
{
	my ($self) = @_;
	my $q = $self->{q};

	local $q->{on_report} = sub { $self->_follow_advice(@_) };
	$_->recover for @$self{@groups}, $q;
	MgCluster::wait_for('the query nodes to reach all groups', sub {
		my $i = first { !$self->_reaches_groups($_) } $q->members or return 1;

		$self->_follow_advice($i, $q->doctor($i));
		return MgCluster::think_time(1);
	});
	return;
}

sub dismantle
{
	my ($self) = @_;

	$_->dismantle for $self->clusters;
	return;
}

1;
