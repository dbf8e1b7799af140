# DDL on a type or function waits for the DDL that can use the object, and for nothing else.
# A new label of an enum makes no writer wait.  Migrations that define operators take turns.

use strict;
use warnings;

use List::Util qw(uniq);
use MgCluster;
use MgLocks qw(must outcome);
use Test::More;

my $tenant = q{
CREATE SCHEMA TENANT;
CREATE FUNCTION TENANT.rate(n int) RETURNS int IMMUTABLE LANGUAGE sql AS 'SELECT n';
CREATE FUNCTION TENANT.price(n int) RETURNS int IMMUTABLE LANGUAGE sql AS 'SELECT rate(n)';};

my $c = MgCluster->new(
	nodes => 2,
	mode  => 'transparent',
	calm  => 1,
	conf  => "check_function_bodies = off\nclient_min_messages = warning\n",
	setup => join('', map { $tenant =~ s/TENANT/$_/gr } qw(north south)) . q{
CREATE TYPE state AS ENUM ('new');
CREATE TABLE orders (id int PRIMARY KEY, s state, past state[]);
CREATE INDEX ON orders (s);
CREATE TABLE unrelated (id int);

CREATE FUNCTION leaf(n int) RETURNS int IMMUTABLE LANGUAGE sql AS 'SELECT n';
CREATE FUNCTION branch(n int) RETURNS int IMMUTABLE LANGUAGE sql AS 'SELECT public.leaf(n)';
CREATE FUNCTION trunk(n int) RETURNS int IMMUTABLE LANGUAGE sql AS 'SELECT public.branch(n)';
CREATE TABLE indexed (n int, w int);
CREATE INDEX ON indexed (trunk(n));
CREATE DOMAIN checked int CHECK (branch(VALUE) > 0);
CREATE VIEW lower_view AS SELECT leaf(1) AS n;
CREATE VIEW upper_view AS TABLE lower_view;
CREATE FUNCTION of_view() RETURNS int IMMUTABLE LANGUAGE sql AS 'TABLE public.upper_view';
CREATE AGGREGATE total(int) (sfunc = int4pl, stype = int);
CREATE FUNCTION of_total() RETURNS int IMMUTABLE LANGUAGE sql AS 'SELECT public.total(1)';

CREATE TYPE pair AS (a int, b int);
CREATE TABLE pairs (p pair);
CREATE FUNCTION of_pair() RETURNS text IMMUTABLE LANGUAGE sql AS 'SELECT ''(1,2)''::public.pair::text';
CREATE TABLE item (id int);
CREATE FUNCTION any_item() RETURNS item LANGUAGE sql AS 'SELECT NULL::public.item';
CREATE FUNCTION doubled(n int) RETURNS int IMMUTABLE RETURN 2 * n;
CREATE TABLE derived (n int, d int GENERATED ALWAYS AS (doubled(n)) STORED);
CREATE VIEW of_derived AS SELECT d FROM derived;

CREATE SCHEMA east;
CREATE FUNCTION east.rate(n int) RETURNS int IMMUTABLE LANGUAGE sql AS 'SELECT -n';
CREATE FUNCTION east_price(n int) RETURNS int IMMUTABLE LANGUAGE sql SET search_path = east, south
	AS 'SELECT south.price(n)';
CREATE FUNCTION south.fee(n int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS 'BEGIN RETURN rate(n); END';
CREATE SCHEMA west;
CREATE ROLE west;
GRANT USAGE ON SCHEMA west, south TO west;
CREATE TABLE of_west (n int);
ALTER TABLE of_west OWNER TO west});
my ($one, $near, $far) = map { $c->session($_) } 1, 1, 2;
my $patience = 'SET LOCAL lock_timeout = ' . 1000 * MgCluster::limit_s(5);

# ---- a new label ----

for my $mode (qw(transparent optimistic))
{
	my ($writer, $adder) = ($near, $far);
	my $begin = "BEGIN; $patience; SET LOCAL mgrepl.mode = $mode";
	my $id = $mode eq 'transparent' ? 10 : 20;

	must($writer, "$begin; INSERT INTO orders VALUES ($id, 'new')");
	is(outcome($adder->run("$begin; ALTER TYPE state ADD VALUE '$mode' BEFORE 'new'")), '',
		"$mode: ADD VALUE does not wait for a writer");
	is(outcome($c->try($_, "$begin; INSERT INTO orders VALUES ($id + $_, 'new'); COMMIT")), '',
		"$mode: a writer on node $_ does not wait for it") for $c->all;
	must($adder, 'COMMIT');
	is(outcome($writer->run("INSERT INTO orders VALUES ($id + 3, '$mode', '{$mode}'); COMMIT")), '',
		"$mode: the open writer survives it, and can use the label");
}
$c->settle;
is($c->sql($_, q{SET enable_seqscan = off; SELECT id FROM orders WHERE s < 'new' ORDER BY s}),
	"13\n23", "node $_ has the rows with the new labels") for $c->all;

# ---- order matters ----

sub column { my ($call) = @_; return "ALTER TABLE unrelated ADD c text DEFAULT $call"; }

sub replace
{
	my ($name) = @_;
	return "CREATE OR REPLACE FUNCTION $name(n int) RETURNS int IMMUTABLE RETURN 7";
}

my @related = (
	[ replace('leaf'), 'ALTER TABLE indexed ALTER w TYPE bigint', 'an index, through two bodies' ],
	[ replace('leaf'), 'ALTER TABLE unrelated ADD c checked DEFAULT 1', 'a domain' ],
	[ replace('leaf'), column('of_view()'), 'two views and a body' ],
	[ 'ALTER FUNCTION leaf SET SCHEMA west', column('trunk(1)'), 'a move' ],
	[ replace('north.rate'), 'SET LOCAL search_path = north, public;' . column('south.price(1)'),
		q{the caller's path} ],
	[ replace('east.rate'), column('east_price(1)'), q{the path of an outer function} ],
	[ replace('east.rate'), 'ALTER FUNCTION south.price SET search_path = east', 'a new path' ],
	[ replace('west.rate'), 'CREATE INDEX ON of_west (south.fee(n))', q{the owner's schema} ],
	[ replace('west.rate'), 'SET LOCAL search_path = west, south, public;' . column('price(1)'),
		'a function that hides another' ],
	[ replace('public.rate'), 'SET LOCAL search_path = public, south;' . column('price(1)'),
		'the same in public' ],
	[ 'CREATE FUNCTION leaf(bigint) RETURNS int RETURN 1', column('trunk(1)'), 'overloading' ],
	[ 'CREATE FUNCTION west.abs(text) RETURNS int RETURN 1',
		'SET LOCAL search_path = west, public;' . column(q{abs('1')}), 'a built-in name' ],
	[ 'CREATE OR REPLACE AGGREGATE total(int) (sfunc = int4mul, stype = int)', column('of_total()'),
		'an aggregate' ],
	[ 'ALTER TYPE pair DROP ATTRIBUTE b', column('of_pair()'), 'a composite type in a body' ],
	[ 'ALTER TYPE pair RENAME ATTRIBUTE b TO c', 'CREATE VIEW v AS SELECT (p).b FROM pairs',
		'a composite type in a table' ],
	[ 'ALTER TABLE item ADD v int', 'CREATE VIEW v AS SELECT * FROM any_item()', 'a row type' ],
	[ 'DROP FUNCTION doubled CASCADE', 'CREATE VIEW v AS TABLE of_derived', 'CASCADE to a column' ],
	[ 'CREATE TYPE span_range AS RANGE (subtype = int)', 'CREATE TABLE span_multirange ()',
		'a multirange type' ],
	[ q{ALTER TYPE state ADD VALUE 'last'}, column('enum_last(NULL::state)'), 'a label' ],
	[ 'CREATE TEXT SEARCH CONFIGURATION east.words (COPY = simple)', column('east_price(1)'),
		'an object without a name key' ]);

# Both orders are tried.  The user of the object is also optimistic, and on the same node.
sub order_counts
{
	my ($change, $use, $what) = @_;
	my @outcomes;

	for ([ $change, $far, $use ], [ $change, $near, $use ], [ $use, $far, $change ],
		[ "SET LOCAL mgrepl.mode = optimistic; $use", $far, $change ])
	{
		my ($first, $session, $second) = @$_;

		must($one, "BEGIN; $first");
		push @outcomes, outcome($session->run("BEGIN; SET LOCAL lock_timeout = 100; $second"));
		must($_, 'ROLLBACK') for $session, $one;
	}
	return is("@outcomes", '55P03 55P03 55P03 55P03', "the order counts with $what");
}
order_counts(@$_) for @related;

# ---- order does not matter ----

must($one, 'BEGIN; CREATE INDEX ON unrelated (id)');
for my $change (uniq map { $_->[0] } @related)
{
	is(outcome($far->run("BEGIN; $patience; $change")), '', "$change passes a migration");
	must($far, 'ROLLBACK');
}
must($one, 'ROLLBACK');

my @migration = split /;\s+/, replace('price') =~ s/RETURN 7/LANGUAGE sql AS 'SELECT 2 * rate(n)'/r . q{;
CREATE OR REPLACE FUNCTION rate(n int) RETURNS int IMMUTABLE LANGUAGE sql AS 'SELECT n + 1';
CREATE AGGREGATE total(int) (sfunc = int4pl, stype = int); ALTER AGGREGATE total(int) RENAME TO added;
CREATE FUNCTION lower(int) RETURNS int RETURN 0; CREATE TYPE shell;
CREATE TYPE span AS RANGE (subtype = int); CREATE DOMAIN cost int CONSTRAINT c CHECK (price(VALUE) > 0);
ALTER DOMAIN cost RENAME CONSTRAINT c TO positive;
CREATE TYPE line_item AS (n int); CREATE TABLE bill (l line_item, s span, c cost);
ALTER TYPE line_item ADD ATTRIBUTE m int; ALTER TYPE line_item RENAME ATTRIBUTE m TO k;
DROP TYPE span CASCADE; DROP FUNCTION price CASCADE;
CREATE TEXT SEARCH CONFIGURATION words (COPY = english);
CREATE OPERATOR @@@ (function = rate, rightarg = int)};

$c->sql(1, 'DROP FUNCTION east_price');
must($one, "BEGIN; $patience; SET LOCAL search_path = north");
must($far, "BEGIN; $patience; SET LOCAL search_path = south");
for my $sql (@migration)
{
	is(outcome($one->run($sql)) . outcome($far->run($sql)), '', "two tenants run $sql");
}
is($far->run('COMMIT')->{err} . $one->run('COMMIT')->{err}, '', 'and both commit');

# ---- operators ----

$c->sql(1, q{
CREATE DOMAIN ints AS int[];
CREATE FUNCTION same(ints, ints) RETURNS bool IMMUTABLE LANGUAGE sql AS 'SELECT true';
CREATE OPERATOR === (function = same, leftarg = ints, rightarg = ints);
CREATE FUNCTION of_operator() RETURNS bool IMMUTABLE LANGUAGE sql AS 'SELECT ''{}'' === ''{}''';
CREATE TABLE named (o regoperator)});

# The new operator makes the comparison ambiguous.
my $operator = 'CREATE OPERATOR = (function = same, leftarg = ints, rightarg = ints)';
my $compare  = 'ARRAY[1] IS DISTINCT FROM ARRAY[2]';
my $same     = q{CREATE OR REPLACE FUNCTION same(ints, ints) RETURNS bool LANGUAGE sql AS 'SELECT false'};

order_counts(@$_) for (
	[ $operator, "CREATE DOMAIN d int CHECK ($compare)", 'an operator in a constraint' ],
	[ $operator, "CREATE FUNCTION f() RETURNS bool RETURN $compare", 'an operator in a body' ],
	[ $operator, "CREATE FUNCTION f(b bool = $compare) RETURNS int LANGUAGE sql AS 'SELECT 1'",
		'an operator in a default' ],
	[ $operator, $same, q{a new operator's function} ],
	[ $same, column('of_operator()'), q{an existing operator's function} ],
	[ 'CREATE CAST (state AS int) WITH INOUT AS IMPLICIT', column('1'), 'a cast' ]);

must($far, q{BEGIN; INSERT INTO named VALUES ('===(ints,ints)')});
$c->sql(1, 'DROP OPERATOR === (ints, ints)');
$c->settle;
is(outcome($far->run('COMMIT')), '40001', 'a row cannot name an operator that was dropped meanwhile');

my $declare = q{
CREATE TYPE NAME AS (n int); CREATE DOMAIN NAME_text text; CREATE TYPE NAME_kind AS ENUM ();
CREATE FUNCTION NAME_eq(NAME, NAME) RETURNS bool LANGUAGE sql AS 'SELECT $1.n = $2.n';
CREATE FUNCTION NAME_hash(NAME) RETURNS int LANGUAGE sql AS 'SELECT $1.n'};
my $define = q{
CREATE OPERATOR = (function = NAME_eq, leftarg = NAME, rightarg = NAME, commutator = =);
ALTER OPERATOR = (NAME, NAME) SET (restrict = eqsel); COMMENT ON OPERATOR = (NAME, NAME) IS 'equal';
CREATE OPERATOR FAMILY NAME USING hash;
CREATE OPERATOR CLASS NAME DEFAULT FOR TYPE NAME USING hash FAMILY NAME AS OPERATOR 1 =;
ALTER OPERATOR FAMILY NAME USING hash ADD FUNCTION 1 NAME_hash(NAME);
CREATE CAST (NAME AS int) WITH FUNCTION NAME_hash;
CREATE OR REPLACE FUNCTION NAME_eq(NAME, NAME) RETURNS bool LANGUAGE sql AS 'SELECT $2.n = $1.n';
CREATE OR REPLACE FUNCTION NAME_hash(NAME) RETURNS int LANGUAGE sql AS 'SELECT -$1.n';
DROP CAST (NAME AS int); CREATE TABLE NAME_table (v NAME); CREATE INDEX ON NAME_table USING hash (v)};

for ([ near => $near ], [ far => $far ])
{
	my ($where, $other) = @$_;

	must($one,   "BEGIN; $patience;" . $declare =~ s/NAME/first_$where/gr);
	must($other, "BEGIN; $patience;" . $declare =~ s/NAME/second_$where/gr);
	is(outcome($one->run($define =~ s/NAME/first_$where/gr)), '',
		"$where: operators do not wait for declarations");
	$other->start($define =~ s/NAME/second_$where/gr);
	is($one->run('COMMIT')->{err} . $other->finish->{err} . $other->run('COMMIT')->{err}, '',
		"$where: both migrations commit");
}

$c->same_content('the nodes are equal');
done_testing();
