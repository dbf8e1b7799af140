# MgPairs::DoSelect - pairs in which INSERT ... ON CONFLICT DO SELECT meets other DML, or itself.

package MgPairs::DoSelect;

use strict;
use warnings;

use MgPairs::Rows qw(basic_shapes in_block insert one_of shape statement target);

sub _do_select
{
	my ($shape) = @_;
	my $lock = one_of('', '', map { " FOR $_" } 'UPDATE', 'NO KEY UPDATE', 'SHARE', 'KEY SHARE');
	my $condition = one_of('', '', '', ' WHERE t.v > 0', ' WHERE t.u = excluded.u');
	my $sql = insert() . ' ON CONFLICT ' . target($shape) . " DO SELECT$lock$condition RETURNING "
	  . one_of('*', '*', 'old.v, new.*');

	return one_of($sql, $sql, "WITH w AS ($sql) TABLE w");
}

# Each takes the shape, and returns the holder's statements and that of the second session.
my @scenes = (
	(sub { return ([ map { statement(@_) } 1 .. one_of(1, 2) ], _do_select(@_)); }) x 3,
	(sub { return ([ _do_select(@_) ], statement(@_)); }) x 2,
	sub { return ([ _do_select(@_), statement(@_) ], one_of(statement(@_), _do_select(@_))); },
	sub { return ([ _do_select(@_) ], _do_select(@_)); });

sub apply
{
	# Most basic shapes have a foreign key, and differ only in that.
	my $shape = shape(one_of(map { /^fk_/ ? $_ : ($_) x 3 } basic_shapes()));
	my ($held, $sql) = one_of(@scenes)->($shape);

	return (shape => $shape, held => $held, meeting => one_of([$sql], in_block($sql)));
}

1;
