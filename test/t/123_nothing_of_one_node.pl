# What a node has of its own (numbers and states of indexes, caches, notes about earlier statements)
# has no part in what a statement makes there.

use strict;
use warnings;

use MgCluster;
use Test::More;

my $c = MgCluster->new(nodes => 3);

sub is_everywhere
{
	my ($sql, $value, $name) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	$c->settle;
	is(join(' / ', map { $c->sql($_, $sql) } $c->all), join(' / ', ($value) x $c->size), $name);
	return;
}

# ---- a table whose rows came with an earlier statement is an ordinary one for the next ----
$c->sql(1, q{CREATE TABLE e (id int NOT NULL, x int); INSERT INTO e VALUES (1), (1);
	CREATE FUNCTION no_value() RETURNS int LANGUAGE plpgsql IMMUTABLE AS 'BEGIN RETURN NULL; END'});
is($c->try(1, 'CREATE UNIQUE INDEX CONCURRENTLY e_id ON e (id)')->{sqlstate}, '23505', 'a table has an invalid index');
$c->sql(1, 'DELETE FROM e');
$c->sql(1, 'BEGIN; ALTER TABLE e ADD y int DEFAULT no_value(); ALTER TABLE e ALTER x TYPE bigint; COMMIT');
is_everywhere(q{SELECT indisvalid FROM pg_index WHERE indexrelid = 'e_id'::regclass}, 't', 'the second ALTER TABLE of a transaction builds it on all nodes');

# ---- a statement that fails inside another one leaves that one nothing ----
$c->sql(1, q{CREATE TABLE model (id int PRIMARY KEY);
	CREATE FUNCTION tries_like() RETURNS int LANGUAGE plpgsql AS $$
	BEGIN
		CREATE TABLE never (LIKE model INCLUDING INDEXES, id int);
	EXCEPTION WHEN duplicate_column THEN
		RETURN 1;
	END $$});
is($c->try(1, 'CREATE TABLE around AS SELECT tries_like()')->{err}, '', 'no lock of the failed one is given back twice');

# The index of node 2 is made again behind the statement, and fails at a row.
$c->sql(1, 'CREATE TABLE shrinks (a numeric, b int); INSERT INTO shrinks VALUES (0.4, 1)');
$c->settle;
$c->sql(2, 'SET mgrepl.replicate = off; CREATE INDEX ON shrinks ((1 / a)); CREATE INDEX ON shrinks ((2 / a))');
$c->sql(1, 'ALTER TABLE shrinks ALTER a TYPE numeric(3, 0), ADD CHECK (b > 0)');
is_everywhere(q{SELECT count(*) FROM pg_index WHERE indrelid = 'shrinks'::regclass}, 0, 'nor does an index that cannot be made again');

done_testing();
