# MgUnlogged - an MgCluster for tests of unlogged tables.
#
# Transparent sessions ignore UNLOGGED, so sql() and try() run a script that contains this word in
# optimistic mode.  All other SQL uses the resulting tables in the cluster's mode.

package MgUnlogged;

use strict;
use warnings;

use parent 'MgCluster';

sub _options_for
{
	my ($sql) = @_;
	return $sql =~ /\bUNLOGGED\b/x ? '-c mgrepl.mode=optimistic' : $ENV{PGOPTIONS} // '';
}

sub sql
{
	my ($self, $i, $sql) = @_;
	local $ENV{PGOPTIONS} = _options_for($sql);
	return $self->SUPER::sql($i, $sql);
}

sub try    ## no critic (ProhibitBuiltinHomonyms)
{
	my ($self, $i, $sql, %p) = @_;
	local $ENV{PGOPTIONS} = _options_for($sql);
	return $self->SUPER::try($i, $sql, %p);
}

1;
