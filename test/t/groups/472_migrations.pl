# A table's owner runs migrations, loads and exports on sharded tables, with the results of one server.

use strict;
use warnings;

use MgCluster;
use MgGroups;
use PostgreSQL::Test::Utils;
use Test::More;

my $rig   = MgGroups->new(groups => 2, query_nodes => 2, calm => 1);
my $q     = $rig->query;
my $plain = MgCluster->lone_server(without_library => 1);

$_->sql(1, <<'SQL') for $plain, $q;
CREATE ROLE app; CREATE ROLE guest; GRANT CREATE ON SCHEMA public TO app, guest;
GRANT CREATE ON DATABASE postgres TO app;
SET ROLE app;
CREATE TABLE land (id int PRIMARY KEY);
CREATE TABLE shop (id int PRIMARY KEY, land int REFERENCES land);
RESET ROLE;
SQL
$q->sql(1, q{SELECT mgrepl.reference_table('land'), mgrepl.shard_table('shop', 'id', 3)});

sub outcome
{
	my ($server, $sql) = @_;
	my $r = $server->try(1, "SET ROLE app; $sql");
	note $r->{err} if !$r->{ok};
	return $r->{ok} ? $r->{out} : $r->{err} =~ s/.*?ERROR:\s+([^\n]*).*/error $1/srx;
}

# Each line must have the same outcome on both sides.  It begins with the SQLSTATE if it must fail.
sub same
{
	my ($script) = @_;
	for my $line (split /\n(?!\t)/x, $script)
	{
		my ($state, $sql) = $line =~ /^([0-9]\w{4})?\s*(.*)/sx;
		my ($got, $expected) = map { outcome($_, $sql =~ s/\\n/\n/grx) } $q, $plain;

		BAIL_OUT("one server gives '$expected' for $line") if (($expected =~ /^error\s(\w+)/x)[0] // '') ne ($state // '');
		is($got, $expected, $sql =~ s/\n.*//srx);
	}
	return;
}

sub in_groups
{
	my ($sql) = @_;
	return join ',', map { $_->sql(1, $sql) } $rig->groups;
}

my $keys = q{SELECT conname, pg_get_constraintdef(oid) FROM pg_constraint WHERE contype = 'f' ORDER BY 1};

# ---- foreign keys ----

same(<<"SQL");
INSERT INTO land VALUES (1), (2); INSERT INTO shop SELECT generate_series(1, 9), 1
CREATE TABLE item (shop int REFERENCES shop ON DELETE CASCADE, id int, parent int, name text CHECK (name <> ''),
	PRIMARY KEY (shop, id), CONSTRAINT up FOREIGN KEY (shop, parent) REFERENCES item)
CREATE TABLE note (shop int, item int); ALTER TABLE note ADD CONSTRAINT of_shop FOREIGN KEY (shop) REFERENCES shop
23503 INSERT INTO note VALUES (10)
23503 DELETE FROM land
INSERT INTO note VALUES (1, 7); ALTER TABLE note ADD CONSTRAINT n FOREIGN KEY (shop, item) REFERENCES item NOT VALID
ALTER TABLE note RENAME CONSTRAINT n TO of_item; $keys
23503 BEGIN; SET CONSTRAINTS ALL DEFERRED; INSERT INTO note VALUES (2, 7); ROLLBACK
23503 ALTER TABLE note VALIDATE CONSTRAINT of_item
INSERT INTO item VALUES (1, 7); ALTER TABLE note VALIDATE CONSTRAINT of_item; $keys
23503 DELETE FROM item
ALTER TABLE note ADD CONSTRAINT n FOREIGN KEY (item) REFERENCES land NOT VALID;
	ALTER TABLE note DROP CONSTRAINT n; INSERT INTO note VALUES (1, 7)
ALTER TABLE note ADD CONSTRAINT c CHECK (item > 0) NOT VALID; ALTER TABLE note VALIDATE CONSTRAINT c
23503 BEGIN; SET CONSTRAINTS ALL DEFERRED; INSERT INTO note VALUES (10); ROLLBACK
42809 BEGIN; SET CONSTRAINTS of_shop DEFERRED
ALTER TABLE note ALTER CONSTRAINT of_shop DEFERRABLE; ALTER TABLE note RENAME CONSTRAINT of_shop TO owner
BEGIN; SET CONSTRAINTS owner DEFERRED; INSERT INTO note VALUES (10); INSERT INTO shop VALUES (10); COMMIT
CREATE VIEW shops AS SELECT * FROM shop GROUP BY id; ALTER TABLE shop ADD origin int REFERENCES land; DROP VIEW shops
ALTER TABLE item ALTER id TYPE bigint; ALTER TABLE land ALTER id TYPE bigint; $keys
23503 INSERT INTO note VALUES (1, 99)
23503 UPDATE shop SET land = 99
BEGIN; TRUNCATE land CASCADE; SELECT count(*) FROM note; ROLLBACK
42501 SET ROLE guest; CREATE TABLE spy (shop int REFERENCES shop)
SQL
is($q->sql(2, $keys), $plain->sql(1, $keys), 'another query node has the same keys');
is(in_groups('SELECT count(*) > 0 FROM shop'), 't,t', 'both groups have rows');
like($q->try(1, 'CREATE TABLE t (id int PRIMARY KEY, shop int REFERENCES shop)')->{err},
	qr/0A000.*unique\skey\spublic.t_pkey/sx, 'a new table needs the shard key in its keys');
like($q->try(1, 'BEGIN; CREATE TABLE t AS SELECT 1 AS shop; ALTER TABLE t ADD FOREIGN KEY (shop) REFERENCES shop')->{err},
	qr/0A000.*not\snew/sx, 'a table with rows is not sharded implicitly');

# ---- the end of the statement, and COPY ----

same(<<'SQL');
INSERT INTO item VALUES (2, 2, 1), (2, 1, NULL) RETURNING id
INSERT INTO item SELECT 3, i, nullif(i + 1, 601) FROM generate_series(1, 600) i
23503 BEGIN; INSERT INTO item VALUES (4, 1, 9), (4, 2, 1) RETURNING id; ROLLBACK
23503 BEGIN; INSERT INTO item VALUES (4, 1, 2), (4, 2, 1); INSERT INTO item VALUES (4, 3, 9); ROLLBACK
WITH n AS (INSERT INTO note VALUES (11) RETURNING shop) INSERT INTO shop SELECT shop FROM n
BEGIN; CREATE TABLE t (shop int CONSTRAINT up REFERENCES shop INITIALLY DEFERRED); INSERT INTO t VALUES (4), (50);
	INSERT INTO item SELECT id, 700 FROM shop; ROLLBACK
DELETE FROM item WHERE shop = 3 AND random() < 2
COPY item FROM stdin CSV;\n5,2,1,"a'\""{,}()"\n5,1,,\n6,1,,NULL\n\.\nSELECT *, name IS NULL FROM item ORDER BY 1, 2
23503 BEGIN; COPY item FROM stdin CSV;\n7,2,1,\n\.\nROLLBACK
23505 COPY item FROM stdin CSV;\n5,1,,\n\.\n
COPY note (item) TO stdout \g | sort
CREATE FUNCTION number() RETURNS int LANGUAGE sql AS 'SELECT max(id) + 1 FROM public.item';
	ALTER TABLE item ALTER id SET DEFAULT number(); COPY item (shop) FROM stdin;\n8\n8\n\.\nSELECT number()
SQL
my $log = $rig->group('a')->node(1)->logfile;
$rig->group('a')->sql(1, 'ALTER ROLE shards SET log_statement = mod');
my $start = -s $log;
same('COPY shop (id) FROM stdin;' . join('', map { "\\n$_" } 100 .. 300, '\\.') . '\\nSELECT count(*) FROM shop');
is(scalar(() = slurp_file($log, $start) =~ /INSERT\sINTO\smgrepl_s/gx), 2, 'COPY sends one batch to each shard');
same('BEGIN; DELETE FROM shop WHERE id > 200; ANALYZE shop; COMMIT');
is(in_groups(q{SELECT reltuples > 20 FROM pg_class WHERE oid = 'shop'::regclass}), 't,t', 'ANALYZE reaches the groups');

# ---- deferrable keys, when rows are sent one at a time ----

my $shift = 'UPDATE card SET place = place + 1 WHERE random() < 2';
my $clash = 'UPDATE card SET place = 0 WHERE random() < 2';
same(<<"SQL");
CREATE TABLE card (shop int REFERENCES shop, place int, land int REFERENCES land DEFERRABLE,
	CONSTRAINT placed UNIQUE (shop, place) DEFERRABLE); INSERT INTO card SELECT i % 3 + 1, i / 3 FROM generate_series(0, 8) i
$shift; SELECT sum(place) FROM card
23505 BEGIN; $clash; ROLLBACK
23505 BEGIN; $shift; UPDATE card SET place = 0; ROLLBACK
BEGIN; SET CONSTRAINTS placed DEFERRED; $clash; $clash; ROLLBACK
BEGIN; SAVEPOINT s; SET CONSTRAINTS ALL DEFERRED; RELEASE s; $clash; ROLLBACK
BEGIN; SAVEPOINT s; SET CONSTRAINTS ALL DEFERRED; ROLLBACK TO s; $shift; ROLLBACK
BEGIN; SET CONSTRAINTS ALL DEFERRED; SET CONSTRAINTS public.placed IMMEDIATE; $shift; ROLLBACK
BEGIN; SET CONSTRAINTS ALL DEFERRED; COMMIT; BEGIN; SET CONSTRAINTS card_land_fkey DEFERRED; $shift; ROLLBACK
BEGIN; SET CONSTRAINTS ALL IMMEDIATE;
	WITH l AS (INSERT INTO land VALUES (3) RETURNING id) INSERT INTO card SELECT 1, 9, id FROM l; ROLLBACK
SQL

# ---- types, functions and extensions ----

same(<<'SQL');
CREATE SCHEMA lib; CREATE TYPE lib.state AS ENUM ('b', 'a'); CREATE EXTENSION citext;
	CREATE FUNCTION lib.least() RETURNS int IMMUTABLE LANGUAGE sql AS 'SELECT 0';
	CREATE FUNCTION lib.good(int) RETURNS bool IMMUTABLE LANGUAGE plpgsql AS 'BEGIN RETURN $1 > lib.least(); END';
	CREATE DOMAIN amount int CHECK (lib.good(VALUE)); CREATE TYPE pair AS (a amount, m citext);
	CREATE TYPE span AS RANGE (SUBTYPE = time); CREATE COLLATION bytes (LOCALE = 'C');
	ALTER TABLE shop ADD s lib.state DEFAULT 'a', ADD p pair[], ADD r span, ADD t text COLLATE bytes,
		ADD v int CHECK (lib.good(v));
	UPDATE shop SET s = 'b', p = '{"(1,X)"}', r = '[10:00,)', v = 1 WHERE id = 1; SELECT * FROM shop WHERE s < 'a'
23514 UPDATE shop SET v = 0 WHERE id = 2
CREATE OR REPLACE FUNCTION lib.least() RETURNS int IMMUTABLE LANGUAGE sql AS 'SELECT -1'; UPDATE shop SET v = 0 WHERE id = 2
DROP FUNCTION lib.least; CREATE FUNCTION deep() RETURNS int IMMUTABLE LANGUAGE sql AS 'SELECT -2';
	CREATE FUNCTION lib.least() RETURNS int IMMUTABLE LANGUAGE sql SET search_path = public AS 'SELECT deep()';
	UPDATE shop SET v = -1 WHERE id = 2
BEGIN; ALTER TYPE lib.state RENAME TO old; CREATE TYPE lib.state AS ENUM ('a', 'b');
	ALTER TABLE shop ALTER s DROP DEFAULT, ALTER s TYPE lib.state USING s::text::lib.state; DROP TYPE lib.old; COMMIT;
	SELECT max(s) FROM shop
DROP TYPE lib.state CASCADE; CREATE TYPE lib.state AS ENUM ('c'); ALTER TABLE shop ADD s lib.state DEFAULT 'c'
SQL
$q->refuses(1, q{BEGIN; GRANT REFERENCES ON shop TO guest; SET ROLE guest;
	CREATE FUNCTION own(int) RETURNS bool IMMUTABLE RETURN true; CREATE TABLE t (shop int REFERENCES shop CHECK (own(shop)))},
	'42501', qr/copy\sfunction/x, "a function must not reach another role's shards");

# ---- nulls in a column whose domain is NOT NULL ----

my $outer = 'FROM shop LEFT JOIN card ON card.shop = id';
same(<<"SQL");
CREATE DOMAIN code varchar(3) NOT NULL; ALTER TABLE card ADD code code DEFAULT 'x'
SELECT id, code $outer WHERE id = 4
SELECT array_agg(code) $outer WHERE id = 4
SELECT lag(code) OVER (), (SELECT code FROM card WHERE shop = 1 AND place < 0) FROM card WHERE shop = 1
SELECT code, count(*) FROM card WHERE shop = 1 GROUP BY ROLLUP (code) ORDER BY 1
SET enable_partitionwise_join = on; SET enable_hashjoin = off; SET enable_mergejoin = off; SET enable_nestloop = off;
	SELECT id, code, (SELECT random() < 2) $outer WHERE id < 9 ORDER BY 1
BEGIN; CREATE TEMP TABLE t AS SELECT code $outer WHERE id = 1; SELECT pg_typeof(code) FROM t; ROLLBACK
SQL

# ---- CONCURRENTLY ----

my $unfinished = q{SELECT count(*) FROM pg_class WHERE relname LIKE 'mgrepl_index%' AND NOT relispartition};
like(outcome($q, 'CREATE UNIQUE INDEX CONCURRENTLY once ON note (shop)'), qr/23505.*"once"/x, 'a build fails');
$_->wait_sql(1, $unfinished, 0) for $rig->groups;
same(<<'SQL');
CREATE FUNCTION twice(int) RETURNS int IMMUTABLE RETURN 2 * $1; CREATE INDEX /* concurrently */ CONCURRENTLY ON shop (twice(v))
CREATE UNIQUE INDEX CONCURRENTLY named ON item (shop, name); CREATE INDEX CONCURRENTLY IF NOT EXISTS named ON item (id)
23505 INSERT INTO item VALUES (6, 2, NULL, 'NULL')
25001 BEGIN; DROP INDEX CONCURRENTLY named
DROP INDEX CONCURRENTLY named; INSERT INTO item VALUES (6, 2, NULL, 'NULL'); CREATE INDEX CONCURRENTLY ON land (twice(1))
SQL
is(in_groups($unfinished), '0,0', 'the groups have attached the indexes that they built');

my ($builder, $blocker) = ($q->session(1), $rig->group('b')->session(1));
$blocker->run('BEGIN; LOCK item IN ROW EXCLUSIVE MODE');
$builder->start('CREATE UNIQUE INDEX CONCURRENTLY slow ON item (id, shop)');
$rig->group('b')->wait_sql(1, $unfinished, 1);
ok($q->try(2, 'SELECT mgrepl.group_ddl_drop_unfinished_indexes(); UPDATE item SET name = name')->{ok},
	'writers continue during a build');
is($rig->group('b')->sql(1, $unfinished), 1, '... whose indexes stay');
$q->sql(1, q{SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE query LIKE 'CREATE UNIQUE%'});
is($builder->finish->{sqlstate}, '57014', '... until it is canceled');
$_->quit for $builder, $blocker;
$_->wait_sql(1, $unfinished, 0) for $rig->groups;

# The lock keeps the periodic job away from the index of this failed build.
my $failed = 'mgrepl_index_' . '0' x 32;
my $holder = $q->session(1);
$holder->run("SELECT pg_advisory_lock(hashtextextended('$failed', 0))");
is($rig->group('a')->try(1, "CREATE UNIQUE INDEX CONCURRENTLY $failed ON mgrepl_s$_\_public.note (shop)")->{sqlstate},
	'23505', 'a shard has an invalid index') for $q->sql(1, 'SELECT mgrepl.shard_of(1, 3)');
like(outcome($q, 'CREATE UNIQUE INDEX ON note (shop)'), qr/23505/x, '... which a later index does not adopt');
$holder->quit;

# ---- export ----

sub dump_of
{
	my ($server, $database, @options) = @_;
	my ($out, $err) = run_command([ 'pg_dump', @options, $server->node(1)->connstr($database) ]);
	is($err, '', "pg_dump @options $database");
	return $out =~ s/^\\(?:un)?restrict\s.*//mgrx;
}

$q->sql(1, 'ANALYZE note');    # clears relhastriggers
my $expected = [ sort split /\n/x, dump_of($plain, 'postgres') ];
for my $option ('--no-sync', '--inserts')
{
	$plain->sql(1, 'DROP DATABASE IF EXISTS copy; CREATE DATABASE copy');
	$plain->node(1)->safe_psql('copy', dump_of($q, 'postgres', $option));
	is_deeply([ sort split /\n/x, dump_of($plain, 'copy') ], $expected, 'a plain server loads the whole dump');
}
{
	local $ENV{PGOPTIONS} = '-c mgrepl.allow_partial_dump=on';
	like(dump_of($q, 'postgres'), qr/CREATE\sFOREIGN\sTABLE/x, 'a partial dump has the shard map');
	like(dump_of($q, 'postgres', '-a', '--include-foreign-data=*', '-T', 'item'),
		qr/COPY\spublic.land.*COPY\spublic.shop.*COPY\spublic.note/sx, '... unless it asks for the rows');
}
is($q->status($_, 'definitions_differ'), 0, "query node $_ has the result of each statement") for $q->all;

done_testing();
