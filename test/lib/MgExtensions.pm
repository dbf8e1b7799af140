# MgExtensions - the cluster of the tests in test/extensions.
#
# mgreplctl init and join create three nodes.  SQL runs in the database "shop", which is not the
# main one.  Like most databases, it lacks the extension mgrepl, until agree() needs it.

package MgExtensions;

use strict;
use warnings;

use parent qw(MgLayout);

use Test::More;

# The arguments are further settings, as NAME=VALUE.
sub create
{
	my ($class, @settings) = @_;
	my $self = $class->new(sub { },
		{ data_nodes => 3, remote_logins => 1,
			settings => [ qw(fsync=off shared_preload_libraries=mgrepl), @settings ] });

	$self->sql(1, 'CREATE DATABASE shop');
	return $self->in('shop');
}

# Runs CREATE EXTENSION on node $i, and prints the version.
sub install
{
	my ($self, $i, $name) = @_;

	$self->sql($i, "CREATE EXTENSION $name");
	print "# $name ", $self->sql($i, "SELECT extversion FROM pg_extension WHERE extname = '$name'"),
	  ' on PostgreSQL ', $self->major, "\n";
	return;
}

# A test: the query has this result on every node.
sub everywhere
{
	my ($self, $query, $expected, $name) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;

	return is_deeply([ map { $self->sql($_, $query) } $self->members ],
		[ map { $expected } $self->members ], $name);
}

# Kills node $i, calls $meanwhile with the other nodes, and lets the node catch up.
sub fail_over
{
	my ($self, $i, $meanwhile) = @_;

	MgLogs::expect_outage();
	$self->crash($i);
	$self->main->wait_size(2, $self->others($i));
	$meanwhile->($self->others($i));
	$self->boot($i);
	$self->main->wait_synced($i);
	$self->main->wait_size(3, $self->members);
	return;
}

# Two tests: both mgreplctl check and the tests' own comparison find the nodes equal.
sub agree
{
	my ($self, $name) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	my $check = $self->finish($self->launch(1, qw(mgreplctl check)));

	ok($check->{ok}, "$name: mgreplctl check passes") or diag($check->{output});
	$self->sql(1, 'SET client_min_messages = warning; CREATE EXTENSION IF NOT EXISTS mgrepl');
	return $self->same_content("$name: the nodes are equal");
}

1;
