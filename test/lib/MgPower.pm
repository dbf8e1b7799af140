# MgPower - power cuts that lose what a server has not flushed.
#
# The servers of MgServers run with power.c.  A cut first stalls their flushes.  A commit that is
# acknowledged before its flush is thus lost in every cut, and not only in a lucky one.

package MgPower;

use strict;
use warnings;

use Carp;
use File::Basename qw(dirname);
use MgCluster;
use MgDamage;
use PostgreSQL::Test::Utils;
use Test::More;

my @delays_s = (0, 0.005, 0.03, 0.25);
my $library;

# The value of LD_PRELOAD
sub library
{
	return $library if $library;
	$library = Cwd::abs_path(PostgreSQL::Test::Utils::tempdir()) . '/power.so';
	system_or_bail(qw(gcc -D_GNU_SOURCE -shared -fPIC -o), $library, dirname(__FILE__) . '/power.c',
		'-ldl');
	return $library;
}

# power.c looks for the journal under this name.  It is a link, because the node's disk can be full.
sub _link { my ($servers, $i) = @_; return dirname($servers->dir($i)) . '/power_fails'; }

sub _stall_flushes
{
	my ($servers, $i) = @_;
	my $journal = Cwd::abs_path(PostgreSQL::Test::Utils::tempdir()) . '/journal';

	append_to_file($journal, '');
	symlink $journal, _link($servers, $i) or croak "$journal: $!";
	return;
}

# Undoes the journal's writes, the last one first.  A file that was removed or replaced stays so.
sub _lose_writes
{
	my ($servers, $i) = @_;
	my $link = _link($servers, $i);
	my $journal = slurp_file($link);
	my @records;

	while ($journal =~ /\G(\d+) (\d+) (\d+) (.*)\n/gc)
	{
		unshift @records, [ $1, $2, substr($journal, pos $journal, $3), $4 ];
		pos($journal) += $3;
	}
	croak "the journal of node $i is damaged" if (pos($journal) // 0) != length $journal;
	for my $record (@records)
	{
		my ($inode, $offset, $bytes, $path) = @$record;
		MgDamage::overwrite($path, $offset, $bytes) if ((stat $path)[1] // -1) == $inode;
	}
	note("node $i has lost " . @records . ' writes');
	unlink readlink($link), $link;
	return;
}

# Stalls the flushes of these nodes one after the other, calls $meanwhile, and cuts their power.
# They stay off.
sub cut
{
	my ($servers, $meanwhile, @nodes) = @_;

	for my $i (@nodes)
	{
		_stall_flushes($servers, $i);
		MgCluster::think_time($delays_s[ rand @delays_s ]);
	}
	$meanwhile->();
	$servers->crash(@nodes);
	_lose_writes($servers, $_) for @nodes;
	return;
}

1;
