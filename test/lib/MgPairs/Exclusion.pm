# MgPairs::Exclusion - pairs on a table with an exclusion constraint.

package MgPairs::Exclusion;

use strict;
use warnings;

use MgPairs::Rows qw(add_shapes on_rows);

# In a "booking", u is the room, and id the time: only equal or adjacent ids overlap.
my %constraints = (
	exclusion           => '(u WITH =)',
	exclusion_hash      => 'USING hash (u WITH =)',
	exclusion_composite => '(tenant WITH =, u WITH =)',
	exclusion_partial   => '(u WITH =) WHERE (live)',
	exclusion_computed  => '((-u) WITH =)',
	booking             => 'USING gist (u WITH =, int4range(id, id + 2) WITH &&)',
	booking_time_first  => 'USING gist (int4range(id, id + 2) WITH &&, u WITH =)',
	overlap             => 'USING gist (int4range(u, u + 1) WITH &&) WHERE (u IS NOT NULL)');

my @shapes = add_shapes(
	map {
		$_ => { sql => "$MgPairs::Rows::keyed; ALTER TABLE t ADD EXCLUDE $constraints{$_}", by_u => '' }
	} keys %constraints);

sub apply { return on_rows(@shapes); }

1;
