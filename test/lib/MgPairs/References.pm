# MgPairs::References - pairs in which new references meet a change or lock of their parents.
#
# From PostgreSQL 19 on, most of these checks run no query.  The references come from each kind of
# statement, often several at once.

package MgPairs::References;

use strict;
use warnings;

use MgPairs::Rows qw(basic_shapes in_block one_of row_lock shape);

sub _parent { return '$1 + ' . one_of(1, 2, 2, 2, 3); }

sub _reference
{
	my @rows = map { [ "\$1 + $_", _parent() ] } 5 .. one_of(5, 5, 6, 7);
	my $values = 'VALUES ' . join ', ', map { "($_->[0], $_->[1])" } @rows;

	return one_of(
		"INSERT INTO child (id, parent) $values",
		"INSERT INTO child (id, parent) $values ON CONFLICT (id) DO SELECT RETURNING *",
		"COPY child (id, parent) FROM STDIN\n" . join('', map { "$_->[0]\t$_->[1]\n" } @rows),
		"MERGE INTO child USING ($values) s (k, p) ON id = k"
		  . ' WHEN NOT MATCHED THEN INSERT (id, parent) VALUES (k, p)',
		'UPDATE child SET parent = ' . _parent() . ' WHERE id = $1 + 1');
}

sub _on_parent
{
	my $where = 'WHERE id = ' . _parent();

	return one_of(
		("DELETE FROM t $where") x 2,
		"UPDATE t SET id = \$1 + 4, u = \$1 + 4 $where",
		"UPDATE t SET v = v + 1 $where",
		"SELECT * FROM t $where " . row_lock(),
		'INSERT INTO t (id, u) VALUES ($1 + 3, $1 + 3)');
}

sub apply
{
	my $shape = shape(one_of(grep { /^fk_/ } basic_shapes()));
	my @child  = (_reference(), rand() < 0.3 ? 'SET CONSTRAINTS ALL IMMEDIATE' : ());
	my @parent = _on_parent();
	my ($held, $meeting) = rand() < 0.5 ? (\@child, \@parent) : (\@parent, \@child);

	return (
		shape   => $shape,
		held    => $held,
		meeting => @$meeting > 1 || rand() < 0.5 ? in_block(@$meeting) : $meeting);
}

1;
