# MgUnlogged - an MgCluster for tests of unlogged tables.
#
# Such tables exist only in extensions, and during an upgrade from release 1.7.  The cluster handles
# them as during that upgrade, when optimistic sessions can still create them.  So sql() and try()
# run a script that contains the word UNLOGGED in that mode, and all other SQL in the cluster's.

package MgUnlogged;

use strict;
use warnings;

use parent 'MgCluster';

sub new
{
	my ($class, %p) = @_;
	$p{conf} .= "mgrepl.debug_keep_unlogged = on\n";
	return $class->SUPER::new(%p);
}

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
