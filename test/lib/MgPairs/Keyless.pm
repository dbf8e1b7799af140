# MgPairs::Keyless - pairs on a table without any unique index.
#
# Most inserted rows equal an existing one, or one that the other transaction inserts.

package MgPairs::Keyless;

use strict;
use warnings;

use MgPairs::Rows qw(add_shapes on_rows);

my $table = "CREATE TABLE t ($MgPairs::Rows::columns)";
my %parts = (
	keyless             => { sql => $table },
	keyless_indexed     => { sql => "$table; CREATE INDEX ON t (id); CREATE INDEX ON t (u)" },
	keyless_partitioned => {
		sql => "$table PARTITION BY HASH (id);"
		  . join ';',
		map { "CREATE TABLE t$_ PARTITION OF t FOR VALUES WITH (MODULUS 2, REMAINDER $_)" } 0, 1 },
	keyless_identical => {
		sql  => $table,
		load => [
			'DELETE FROM t',
			'INSERT INTO t (id, u) SELECT $1 + n, $1 + n FROM unnest(ARRAY[1, 1, 2]) n' ] },
	keyless_updated => {
		sql  => $table,
		load => [
			'DELETE FROM t', 'INSERT INTO t (id) VALUES ($1 + 1), ($1 + 2)', 'UPDATE t SET u = id' ] });

my @shapes = add_shapes(map { $_ => { %{ $parts{$_} }, by_id => '', by_u => '' } } keys %parts);

sub apply { return on_rows(@shapes); }

1;
