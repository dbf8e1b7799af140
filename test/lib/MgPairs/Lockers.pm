# MgPairs::Lockers - pairs in which one session only takes locks or calls nextval().
#
# It meets a migration, a writer or another such session, as the holder or as the second session.

package MgPairs::Lockers;

use strict;
use warnings;

use MgPairs::Rows qw(add_shapes in_block one_of row_lock shape statement value);

add_shapes(
	numbered => {
		sql => "$MgPairs::Rows::keyed; CREATE SEQUENCE numbers OWNED BY t.v;
			CREATE TABLE notes (id int PRIMARY KEY)",
		by_u => '' });

my @table_modes = (
	'ACCESS SHARE', 'ROW SHARE', 'ROW EXCLUSIVE', 'SHARE UPDATE EXCLUSIVE',
	'SHARE', 'SHARE ROW EXCLUSIVE', 'EXCLUSIVE', 'ACCESS EXCLUSIVE');

# The values of a sequence may have gaps, so they are not compared.
my $draw = q{SELECT nextval('numbers') > 0};

sub _lock_row { return 'SELECT id FROM t WHERE id = $1 + ' . one_of(1, 1, 1, 2) . ' ' . row_lock(); }

sub _lock
{
	return one_of(
		_lock_row(), _lock_row(), _lock_row(), $draw, $draw,
		'LOCK t IN ' . one_of(@table_modes) . ' MODE' . one_of('', '', ' NOWAIT'),
		'SELECT pg_' . one_of('', 'try_') . 'advisory_xact_lock' . one_of('', '_shared') . '(' . value() . ')');
}

sub _ddl
{
	return one_of(
		'CREATE INDEX ON t (v)',
		'CREATE UNIQUE INDEX ON t (u)',
		'ALTER INDEX t_pkey RENAME TO renamed',
		'ALTER TABLE t RENAME CONSTRAINT t_pkey TO renamed',
		'ALTER TABLE t ADD extra int',
		'ALTER TABLE t SET (fillfactor = 90)',
		'ALTER TABLE notes ADD FOREIGN KEY (id) REFERENCES t',
		q{COMMENT ON TABLE t IS 'changed'},
		'ALTER SEQUENCE numbers MAXVALUE 1000000');
}

sub _update { return 'UPDATE t SET v = v + 1 WHERE id = $1 + 1'; }

# Each takes the shape, and returns the holder's statements, the second's and the holder's later ones.
my @scenes = (
	sub { return ([ _lock() ], [ _lock() ]); },
	sub { return ([ _lock() ], [ statement(@_) ]); },
	sub { return ([ statement(@_) ], [ _lock() ]); },
	(sub { return ([ _lock() ], [ _ddl(), one_of(_lock_row(), _update()) ]); }) x 2,
	(sub { return ([ _ddl() ], [ _lock() ], [ one_of(_lock(), _update()) ]); }) x 2,

	# A migration waits for a session, which then needs a value from the altered table's sequence.
	sub {
		return (['LOCK notes IN ACCESS SHARE MODE'], [ _ddl(), 'ALTER TABLE notes ADD n int' ], [$draw]);
	});

sub apply
{
	my $shape = shape('numbered');
	my ($held, $meeting, $later) = one_of(@scenes)->($shape);

	# Only LOCK needs a transaction block.  Without one, DDL commits before the next statement.
	return (
		shape         => $shape,
		alters_schema => 1,
		held          => $held,
		meeting       => "@$meeting" =~ /^LOCK/ || rand() < 0.5 ? in_block(@$meeting) : $meeting,
		later         => $later);
}

1;
