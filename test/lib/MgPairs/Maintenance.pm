# MgPairs::Maintenance - runs local maintenance on the node of one transaction before a pair.
#
# That node then has other OIDs, files or positions of rows, but must give a row the same lock name.

package MgPairs::Maintenance;

use strict;
use warnings;

use MgCluster;
use MgPairs::Rows qw(in_block on_rows one_of row_lock);

my $has_repack = MgCluster::installed_major() >= 19;

# A statement that leaves the keys alone locks the row under one name only.
sub _lock_first_row
{
	return one_of('UPDATE t SET v = v + 1 WHERE id = $1 + 1',
		'SELECT * FROM t WHERE id = $1 + 1 ' . row_lock());
}

sub apply
{
	my ($pair) = @_;
	my %parts = %$pair;
	my @commands = ('VACUUM FULL t', 'VACUUM FREEZE t', 'REINDEX TABLE t');

	push @commands, 'REPACK t' if $has_repack;

	# PostgreSQL cannot rebuild the index of an exclusion constraint concurrently.
	push @commands, 'REINDEX TABLE CONCURRENTLY t' if $pair->{shape}{sql} !~ /EXCLUDE/;

	# Rebuilding only the older of two indexes reverses the order of their OIDs.
	if (!@{ $pair->{dimensions} } && rand() < 0.7)
	{
		%parts = (%parts, on_rows(qw(nullable nullable unique fk_nullable)));
		@parts{qw(held meeting)} = ([ _lock_first_row() ], in_block(_lock_first_row()))
		  if rand() < 0.6;
		my $older = $parts{shape}{name} eq 'unique' ? 't_pkey' : 't_id_key';
		@commands = (("REINDEX INDEX CONCURRENTLY $older") x 3, 'CLUSTER t USING t_u_key');
		push @commands, 'REPACK t USING INDEX t_u_key' if $has_repack;
	}
	return (
		%parts,
		alters_schema => 1,
		maintenance   => [ $pair->{nodes}[ one_of(0, 1) ], one_of(@commands) ]);
}

1;
