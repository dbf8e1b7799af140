#!/usr/bin/perl
# Legitimate differences between nodes are not taken for a different result of a DDL statement:
# a join by dump, node-local roles, indexes and tablespaces, temporary objects and unlogged rows.

use strict;
use warnings;

use MgCluster;
use MgUnlogged;
use Test::More;

my $c = MgUnlogged->new(nodes => 1, calm => 1,
	conf => $MgCluster::transfer_conf . "allow_in_place_tablespaces = on\n", setup => q{
CREATE ROLE zed; CREATE ROLE amy; CREATE ROLE staff; GRANT staff TO zed, amy;
CREATE TYPE mood AS ENUM ('sad', 'happy');
ALTER TYPE mood ADD VALUE 'ok' BEFORE 'happy';
CREATE DOMAIN code AS varchar(5) DEFAULT 'a' CHECK (VALUE IN ('a', 'b'));
CREATE TYPE pair AS (gone int, a int, b int);
ALTER TYPE pair DROP ATTRIBUTE gone;
CREATE FUNCTION twice(int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS 'BEGIN RETURN 2 * $1; END';
CREATE TABLE t (gone text, id int PRIMARY KEY, old int, m mood DEFAULT 'ok', f float8, c code,
	v varchar(9) CHECK (v IN ('a', 'b')), CHECK ((id > 0 AND id < 99) AND id <> 50));
ALTER TABLE t DROP gone;
CREATE INDEX by_old ON t (old, twice(old)) WHERE v IN ('a', 'b');
ALTER TABLE t RENAME old TO n;
INSERT INTO t VALUES (1, 1, 'ok', -('NaN'::float8), 'a', 'a'), (2, NULL, 'sad', 1, 'b', 'b');
ALTER TABLE t ADD added int DEFAULT 7;
GRANT SELECT ON t TO zed; GRANT INSERT, UPDATE (n) ON t TO amy; GRANT DELETE ON t TO zed;
CREATE POLICY p ON t TO zed, amy USING (v IN ('a', 'b'));
CREATE VIEW w AS SELECT id, v IN ('a', 'b') AS known FROM t;
GRANT SELECT ON w TO zed; REVOKE SELECT ON w FROM zed;
CREATE TABLE parts (gone int, id int PRIMARY KEY, t int REFERENCES t) PARTITION BY RANGE (id);
ALTER TABLE parts DROP gone;
CREATE TABLE part1 PARTITION OF parts FOR VALUES FROM (0) TO (10);
CREATE TABLE refers (part int REFERENCES parts);
CREATE TABLE a (x int); CREATE TABLE b (x int); CREATE TABLE heir () INHERITS (a, b);
ALTER TABLE heir NO INHERIT a;
CREATE UNLOGGED TABLE scratch (n int);
});
$c->join_by_snapshot($c->add_lone(conf => "mgrepl.sst_method = 'dump'\n"));

sub only_on
{
	my ($i, $sql) = @_;
	$c->settle;
	$c->sql($i, "SET mgrepl.replicate = off; $sql");
	return;
}

# Runs the statements from each node in turn, in a way that leaves the next one the same start.
sub agree
{
	my ($name, @statements) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;

	for my $origin ($c->all)
	{
		my $other = 3 - $origin;
		my $before = $c->status($other, 'definitions_differ');

		$c->sql($origin, $_) for @statements;
		$c->settle;
		is($c->status($other, 'definitions_differ'), $before, "$name, from node $origin")
		  or diag(join "\n", $c->definitions_that_differ($other));
	}
	return;
}

my @migration = (
	'CREATE TABLE copy (LIKE t INCLUDING ALL); CREATE TABLE child () INHERITS (t)',
	'DROP TABLE copy, child',
	'ALTER TABLE t ALTER added TYPE bigint; ALTER TABLE t ALTER added TYPE int',
	'ALTER TABLE t ALTER f TYPE float4; ALTER TABLE t ALTER f TYPE float8',
	q{ALTER TABLE t ADD e mood DEFAULT 'ok', ADD g int GENERATED ALWAYS AS (id + 1) STORED},
	'CREATE INDEX i ON t (twice(id), e, f); ALTER TABLE t DROP e, DROP g',
	'ALTER TABLE t RENAME TO u; ALTER TABLE u OWNER TO amy; ALTER TABLE u RENAME TO t',
	'REASSIGN OWNED BY amy TO CURRENT_USER',
	'GRANT ALL ON ALL TABLES IN SCHEMA public TO staff; GRANT SELECT (v) ON t TO amy',
	'REVOKE ALL ON ALL TABLES IN SCHEMA public FROM staff',
	'CREATE TABLE part2 PARTITION OF parts FOR VALUES FROM (10) TO (20)',
	'ALTER TABLE parts DETACH PARTITION part2; DROP TABLE part2',
	'ALTER ROLE zed CONNECTION LIMIT 5');

agree('after a join by dump', @migration,
	q{ALTER TYPE mood RENAME VALUE 'ok' TO 'fine'; ALTER TYPE mood RENAME VALUE 'fine' TO 'ok'},
	'ALTER DOMAIN code OWNER TO zed; ALTER DOMAIN code OWNER TO CURRENT_USER',
	'ALTER TYPE pair ADD ATTRIBUTE c int; ALTER TYPE pair DROP ATTRIBUTE c',
	'ALTER POLICY p ON t RENAME TO q; ALTER POLICY q ON t RENAME TO p',
	'ALTER VIEW w SET (security_barrier); ALTER INDEX by_old SET (fillfactor = 80)',
	'ALTER TABLE heir INHERIT a; ALTER TABLE heir NO INHERIT a',
	q{COMMENT ON COLUMN t.n IS 'n'; COMMENT ON DATABASE postgres IS 'replicated'});

# Each node gets objects that the other lacks.
for my $i ($c->all)
{
	only_on($i, qq{CREATE ROLE own$i; GRANT own$i TO zed; GRANT SELECT ON t, parts TO own$i;
		ALTER DEFAULT PRIVILEGES GRANT SELECT ON TABLES TO own$i;
		CREATE INDEX own_t$i ON t (added, twice(id + $i)); CREATE INDEX own_p$i ON parts ((t + $i));
		INSERT INTO scratch VALUES ($i)});
	$c->sql($i, qq{CREATE TABLESPACE space$i LOCATION ''});
}
agree('with node-local roles and indexes', @migration,
	'ALTER DEFAULT PRIVILEGES GRANT SELECT ON TABLES TO staff',
	'ALTER DEFAULT PRIVILEGES REVOKE SELECT ON TABLES FROM staff');
agree('with unlogged rows',
	'CREATE INDEX i ON scratch (twice(n)); DROP INDEX i',
	'ALTER TABLE scratch ALTER n TYPE bigint; ALTER TABLE scratch ALTER n TYPE int');
agree('with temporary objects',
	'CREATE TABLE u (a int); CREATE TEMP VIEW over_u AS TABLE u; DROP TABLE u CASCADE');
agree('with values that contain OIDs',
	q{CREATE TABLE u (r regclass, n int); INSERT INTO u VALUES ('t', 1);
		CREATE INDEX ON u (r, twice(n)); CREATE INDEX ON u (twice(r::oid::int))},
	'DROP TABLE u');
agree('with an index function that needs the search_path of the session',
	q{CREATE SCHEMA s; CREATE FUNCTION s.one() RETURNS int IMMUTABLE RETURN 1;
		CREATE FUNCTION s.f(int) RETURNS int IMMUTABLE LANGUAGE plpgsql
			AS 'BEGIN RETURN one(); END'},
	'SET search_path = s; CREATE INDEX ON public.t (f(id))',
	'DROP SCHEMA s CASCADE') if $c->major < 17;

$c->sql(1, 'CREATE TABLE spaced (id int PRIMARY KEY) TABLESPACE space1');
$c->sql(1, q{ALTER INDEX own_t1 RENAME TO own_u1; COMMENT ON INDEX own_u1 IS 'node 1'});
$c->sql(1, 'DROP TABLE spaced; DROP INDEX own_u1, own_p1');
only_on(1, 'CREATE TABLE stray ()');
$c->sql(1, 'GRANT SELECT ON ALL TABLES IN SCHEMA public TO staff; DROP TABLE IF EXISTS stray');
$c->sql(2, 'DROP INDEX own_t2, own_p2');
$c->settle;
is($c->status($_, 'definitions_differ'), 0, "node $_ accepts statements about local objects")
  for $c->all;

only_on($_, "DROP OWNED BY own$_; DROP ROLE own$_") for $c->all;
$c->sql($_, "DROP TABLESPACE space$_") for $c->all;
done_testing();
