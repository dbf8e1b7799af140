# An applier carries out: nothing that the origin has decided about a row is
# evaluated again, and what a transaction did to a row has the same result everywhere.

use strict;
use warnings;

use MgCluster;
use Test::More;

MgLogs::expect(qr/changes to unlogged table/);

my $c = MgCluster->new(nodes => 3, conf => "mgrepl.appliers = 8\nmgrepl.debug_keep_unlogged = on\n");

sub define
{
	my (@statements) = @_;
	$c->sql(1, $_) for @statements;
	$c->settle;
	return;
}

# Says it on a node and compares all.
sub everywhere
{
	my ($node, $sql, $name) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	$c->sql($node, $sql);
	$c->same_content($name);
	return;
}

# ---- constraints and columns that depend on the session ----
define(
	q{CREATE SCHEMA app},
	q{CREATE TABLE app.codes (c text PRIMARY KEY)},
	q{CREATE FUNCTION app.ok(text) RETURNS boolean LANGUAGE plpgsql STABLE AS $$ BEGIN RETURN EXISTS (SELECT FROM codes WHERE codes.c = $1); END $$},
	q{CREATE FUNCTION app.first(text) RETURNS text LANGUAGE plpgsql IMMUTABLE AS $$ BEGIN RETURN substr(inner_first($1), 1, 1); END $$},
	q{CREATE FUNCTION app.inner_first(text) RETURNS text LANGUAGE sql IMMUTABLE AS 'SELECT lower($1)'},
	q{CREATE FUNCTION app.local_hour(timestamptz) RETURNS int LANGUAGE sql IMMUTABLE AS $$ SELECT extract(hour FROM $1)::int $$},
	q{CREATE TABLE app.item (id int PRIMARY KEY, c text CHECK (app.ok(c)), who text DEFAULT current_user CHECK (who = current_user),
		tenant text CHECK (tenant = current_setting('app.tenant')), d date CHECK (d <= CURRENT_DATE), ts timestamptz DEFAULT now() CHECK (ts <= now()),
		h int GENERATED ALWAYS AS (app.local_hour(ts)) STORED)},
	q{CREATE INDEX item_first ON app.item (app.first(c))},
	q{CREATE UNIQUE INDEX item_hour ON app.item (app.local_hour(ts), id) WHERE app.local_hour(ts) >= 0},
	q{CREATE ROLE teller LOGIN},
	q{GRANT ALL ON SCHEMA app TO teller},
	q{GRANT ALL ON ALL TABLES IN SCHEMA app TO teller});
everywhere(1, q{
SET search_path = app; SET app.tenant = 'x'; SET TimeZone = 'Pacific/Kiritimati'; SET ROLE teller;
INSERT INTO codes VALUES ('A'), ('B');
INSERT INTO item (id, c, tenant, d) VALUES (1, 'A', 'x', CURRENT_DATE);
UPDATE item SET c = 'B', tenant = 'x' WHERE id = 1;
INSERT INTO item (id, c, tenant, d) SELECT g, 'B', 'x', CURRENT_DATE FROM generate_series(10, 20) g;
DELETE FROM item WHERE id = 12;
}, 'CHECK, generated columns and indexes on expressions over role, settings, time zone, clock and search_path');
is($c->sql(2, q{SET enable_seqscan = off; SET search_path = app; SELECT count(*) FROM item WHERE app.first(c) = 'b'}), 11, 'an index on an expression holds what the origin computed');

# a function in SQL is parsed when its index is looked at, with the names of the session; whoever reads the table must know them, too
# (PostgreSQL 17 gives it no search_path any longer)
if ($c->major < 17)
{
	define(q{SET search_path = app; CREATE FUNCTION inlined(text) RETURNS text LANGUAGE sql IMMUTABLE AS 'SELECT inner_first($1)';
	CREATE TABLE parsed (c text); CREATE INDEX parsed_c ON parsed (inlined(c)) WHERE inlined(c) <> 'z'; CREATE MATERIALIZED VIEW parsed_view AS SELECT * FROM parsed;
	CREATE INDEX ON parsed_view (inlined(c)); INSERT INTO parsed VALUES ('A'), ('Z'); REFRESH MATERIALIZED VIEW parsed_view});
	is($c->sql($_, q{SET search_path = app; SET enable_seqscan = off; SELECT (SELECT c FROM parsed WHERE inlined(c) = 'a' AND inlined(c) <> 'z'), (SELECT c FROM parsed_view WHERE inlined(c) = 'z')}),
		'A|Z', "node $_ has a table whose index needs names that an applier does not know") for $c->all;
	define(q{SET search_path = app; DROP TABLE parsed CASCADE});
}

define(
	q{CREATE DOMAIN small AS int},
	q{CREATE DOMAIN mine AS text CHECK (VALUE = current_user OR VALUE IS NULL)},
	q{CREATE TYPE holder AS (s small, t text)},
	q{CREATE TYPE small_range AS RANGE (subtype = small)},
	q{CREATE TABLE domains (id int PRIMARY KEY, s small, ss small[], h holder, hs holder[], m mine, r small_range, v int)},
	q{INSERT INTO domains VALUES (1, 1000, '{1000,NULL}', ROW(1000, 'a'), ARRAY[ROW(2000, 'b')::holder, NULL], NULL, '[1,1000)', 0)},
	q{ALTER DOMAIN small ADD CONSTRAINT tiny CHECK (VALUE < 10) NOT VALID});
everywhere(2, q{UPDATE domains SET v = 1}, 'a row that a NOT VALID domain would refuse now, alone, in arrays, composites and ranges');
define(q{GRANT ALL ON domains TO teller});
everywhere(3, q{SET ROLE teller; INSERT INTO domains (id, m) VALUES (2, current_user)}, 'a domain that depends on the role');

# PostgreSQL evaluates nothing for a row that goes: who may not call an index's function can delete it, and it may fail by now
define(q{CREATE FUNCTION plain_name(text) RETURNS text LANGUAGE plpgsql IMMUTABLE AS $$ BEGIN RETURN lower($1); END $$}, q{REVOKE EXECUTE ON FUNCTION plain_name(text) FROM PUBLIC},
	q{CREATE TABLE person (id int PRIMARY KEY, name text)}, q{CREATE UNIQUE INDEX ON person (plain_name(name)) WHERE plain_name(name) <> ''}, q{INSERT INTO person SELECT g, 'P' || g FROM generate_series(1, 9) g},
	q{CREATE ROLE cleaner}, q{GRANT SELECT, DELETE ON person TO cleaner});
everywhere(2, q{SET ROLE cleaner; DELETE FROM person WHERE id = 1}, 'deleted by one who may not call the function of an index');
define(q{CREATE OR REPLACE FUNCTION plain_name(text) RETURNS text LANGUAGE plpgsql IMMUTABLE AS $$ BEGIN IF $1 = 'P2' THEN RAISE 'no'; END IF; RETURN lower($1); END $$});
everywhere(3, q{UPDATE person SET name = 'new' WHERE id = 2; DELETE FROM person WHERE id > 7}, 'a row for which that fails is changed');

# the client hears what such a function says where PostgreSQL calls it, and not once more for the other nodes
{
	define(q{CREATE FUNCTION says(int) RETURNS int LANGUAGE plpgsql IMMUTABLE AS $$ BEGIN RAISE NOTICE 'says %', $1; RETURN $1; END $$},
		q{CREATE TABLE told (id int PRIMARY KEY, a int, b int) WITH (fillfactor = 50)}, q{CREATE INDEX ON told (says(a))});
	my $s = $c->session(2);
	my $heard = sub { my $r = $s->run($_[0]); return join ' ', map { /NOTICE:\s+(?:\w+:\s+)?(.*)/ } split /\n/, $r->{err} };
	$s->run('SET client_min_messages = notice');
	is($heard->('INSERT INTO told VALUES (1, 5)'), 'says 5', 'what a function of an index says comes once');
	is($heard->('UPDATE told SET b = 1'), '', 'and not where the index stays as it is');
	is($heard->('DELETE FROM told'), '', 'nor where its row goes');
	is($heard->(q{DO $$ BEGIN RAISE NOTICE 'heard'; END $$}), 'heard', 'the session hears the next one');
	$s->quit;
	$c->same_content('after functions that say something');
}

# ---- triggers ----
define(
	q{CREATE TABLE audit (id bigserial PRIMARY KEY, what text)},
	q{CREATE TABLE watched (id int PRIMARY KEY, n int)},
	q{CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN INSERT INTO audit (what) VALUES (TG_NAME); NEW.n := NEW.n + 1; RETURN NEW; END $$},
	q{CREATE TRIGGER always BEFORE INSERT OR UPDATE ON watched FOR EACH ROW EXECUTE FUNCTION note()},
	q{CREATE TRIGGER on_replica AFTER INSERT OR UPDATE ON watched FOR EACH ROW EXECUTE FUNCTION note()},
	q{ALTER TABLE watched ENABLE ALWAYS TRIGGER always},
	q{ALTER TABLE watched ENABLE REPLICA TRIGGER on_replica});
everywhere(1, q{INSERT INTO watched VALUES (1, 1); UPDATE watched SET n = 10}, 'ENABLE ALWAYS and ENABLE REPLICA triggers fire on no other node');
is($c->sql(3, q{SELECT string_agg(what, ',' ORDER BY id) FROM audit}), 'always,always', 'each fired once, where the row was written');

# ---- what BEFORE triggers and functions do inside of a statement ----
define(
	q{CREATE TABLE price (id int PRIMARY KEY, item int, amount int, current boolean)},
	q{CREATE UNIQUE INDEX one_current ON price (item) WHERE current},
	q{CREATE FUNCTION close_old() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN UPDATE price SET current = false WHERE item = NEW.item AND current AND id <> NEW.id; RETURN NEW; END $$},
	q{CREATE TRIGGER close_old BEFORE INSERT OR UPDATE OF amount ON price FOR EACH ROW EXECUTE FUNCTION close_old()},
	q{CREATE TABLE replaced (id int PRIMARY KEY, v int)},
	q{CREATE FUNCTION replace() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN DELETE FROM replaced WHERE id = NEW.id; RETURN NEW; END $$},
	q{CREATE TRIGGER replace BEFORE INSERT ON replaced FOR EACH ROW EXECUTE FUNCTION replace()},
	q{CREATE TABLE place (id int PRIMARY KEY, pos int UNIQUE)},
	q{CREATE FUNCTION make_room() RETURNS trigger LANGUAGE plpgsql AS $$ DECLARE r record; BEGIN
		FOR r IN SELECT id FROM place WHERE pos >= NEW.pos ORDER BY pos DESC LOOP UPDATE place SET pos = pos + 1 WHERE id = r.id; END LOOP; RETURN NEW; END $$},
	q{CREATE TRIGGER make_room BEFORE INSERT ON place FOR EACH ROW EXECUTE FUNCTION make_room()},
	q{CREATE FUNCTION drop_row(i int) RETURNS int LANGUAGE plpgsql AS $$ BEGIN DELETE FROM replaced WHERE id = i; RETURN i; END $$});
everywhere(1, q{INSERT INTO price VALUES (1, 1, 10, true); INSERT INTO price VALUES (2, 1, 20, true); INSERT INTO price VALUES (3, 1, 30, true), (4, 1, 40, true);}, 'a trigger closes the old version before the new one is inserted');
everywhere(2, q{INSERT INTO replaced VALUES (5, 0); INSERT INTO replaced VALUES (5, 1); BEGIN; INSERT INTO replaced VALUES (5, 2), (6, 2); INSERT INTO replaced VALUES (5, 3); COMMIT;
INSERT INTO replaced SELECT drop_row(6), 7}, 'a trigger or a function deletes the row that the statement replaces');
everywhere(3, q{INSERT INTO place VALUES (1, 1); INSERT INTO place VALUES (2, 1); INSERT INTO place VALUES (3, 1); INSERT INTO place VALUES (4, 2)}, 'a trigger makes room for a unique position');

# ---- rows that change several times ----
define(q{CREATE TABLE net (id int PRIMARY KEY, u int UNIQUE, v text, b text)});
everywhere(1, q{INSERT INTO net SELECT g, g, 'v', repeat(md5(g::text), 2000) FROM generate_series(1, 20) g; ALTER TABLE net ALTER b SET STORAGE EXTERNAL}, 'rows to work on');
everywhere(2, q{
BEGIN;
INSERT INTO net VALUES (100, 100, 'a', repeat('x', 100000)); UPDATE net SET v = 'b' WHERE id = 100; UPDATE net SET id = 101 WHERE id = 100;
INSERT INTO net VALUES (102, 102, 'gone'); DELETE FROM net WHERE id = 102;
UPDATE net SET v = 'x' WHERE id = 1; UPDATE net SET id = 201 WHERE id = 1; UPDATE net SET v = 'y' WHERE id = 201;
UPDATE net SET v = 'x' WHERE id = 2; DELETE FROM net WHERE id = 2; INSERT INTO net VALUES (2, 2, 'again');
UPDATE net SET id = 300 WHERE id = 3; UPDATE net SET id = 3 WHERE id = 4; UPDATE net SET id = 4 WHERE id = 300;
UPDATE net SET u = 0 WHERE id = 5; UPDATE net SET u = 5 WHERE id = 6; UPDATE net SET u = 6 WHERE id = 5;
SAVEPOINT s; UPDATE net SET v = 'no' WHERE id IN (7, 201); DELETE FROM net WHERE id = 8; ROLLBACK TO s;
UPDATE net SET v = 'yes' WHERE id = 7; UPDATE net SET v = v || '!' WHERE id IN (7, 9);
COMMIT;
}, 'chains of changes to one row, keys handed round, values stored out of line');
is($c->sql(3, q{SELECT string_agg(id || ':' || u || ':' || v || ':' || coalesce(length(b), 0), ' ' ORDER BY id) FROM net WHERE id < 10 OR id > 20}),
	'2:2:again:0 3:4:v:64000 4:3:v:64000 5:6:v:64000 6:5:v:64000 7:7:yes!:64000 8:8:v:64000 9:9:v!:64000 101:100:b:100000 201:1:y:64000', 'the net effect is the right one');
everywhere(1, q{SET mgrepl.capture_mem = '64kB'; BEGIN; UPDATE net SET v = v || '1'; UPDATE net SET v = v || '2' WHERE id % 2 = 0; DELETE FROM net WHERE id = 10; COMMIT}, 'chains in a writeset that was spilled to disk');

define(q{ALTER TABLE net CLUSTER ON net_pkey});
everywhere(2, q{BEGIN; INSERT INTO net VALUES (400, 400, 'a'); UPDATE net SET v = 'b' WHERE id = 400; CLUSTER net;
UPDATE net SET v = 'c' WHERE id = 400; DELETE FROM net WHERE id = 9; INSERT INTO net VALUES (9, 9, 'again'); UPDATE net SET v = v || '!' WHERE id = 9; COMMIT}, 'rows that move to another file in between');

# a function in C can store what the encoding does not allow: such a row is still a row
define(q{CREATE TABLE raw (id int PRIMARY KEY, t text)}, q{CREATE CAST (bytea AS text) WITHOUT FUNCTION});
everywhere(2, q{INSERT INTO raw VALUES (1, ('\xff'::bytea)::text)}, 'a text that is not valid in the encoding');
is($c->sql(3, q{SELECT octet_length(t) FROM raw}), 1, 'byte for byte');

# names in values
define(q{CREATE TABLE names (id int PRIMARY KEY, c regclass, p regproc, t regtype, a regclass[])});
everywhere(1, q{
CREATE TEMP TABLE mine_only (a int);
CREATE FUNCTION pg_temp.f() RETURNS int LANGUAGE sql AS 'SELECT 1';
INSERT INTO names VALUES (1, 'names', 1397::regproc, 'holder', '{names,net}');
}, 'names of tables, functions and types, overloaded ones, too');
is($c->sql($_, q{SELECT concat_ws(' ', c, p::oid, t, a) FROM names}), 'names 1397 holder {names,net}', "node $_ reads its own objects in them") for $c->all;
$c->refuses(1, "CREATE TEMP TABLE mine_only (a int); INSERT INTO names (id, $_", '0A000', qr/cannot be replicated/, "a name that only this node knows: $_")
  for q{c) VALUES (2, 'mine_only')}, q{t) VALUES (2, 'mine_only')}, q{a) VALUES (2, '{names,mine_only}')},
  q{c) SELECT 2, reltoastrelid FROM pg_class WHERE relname = 'raw'};
$c->sql(1, q{INSERT INTO names VALUES (2, 4000000000, 4000000000, NULL, NULL)});
$c->settle;
is($c->sql($_, q{SELECT c || ' ' || p FROM names WHERE id = 2}), '4000000000 4000000000', "node $_ has the row that names nothing") for $c->all;
define(q{DELETE FROM names WHERE id = 2}, q{CREATE TABLE named ()});
{
	local $ENV{PGOPTIONS} = $MgCluster::optimistic;	# transparent DDL would wait for the writer
	my $s = $c->session(1);
	ok($s->run(q{BEGIN; INSERT INTO names VALUES (3, 'named')})->{ok}, 'a name is written');
	$c->sql(2, 'ALTER TABLE named RENAME TO renamed');
	$c->settle;
	is($s->run('COMMIT')->{sqlstate}, '40001', 'and stands for something else, or nothing, before the COMMIT');

	# PostgreSQL locks none of these
	define('CREATE TABLE kinds (id serial, r regrole, a aclitem, t regtype, p regprocedure, c regconfig, n regnamespace, k regclass)',
		'CREATE ROLE painter', 'CREATE TYPE mood AS ENUM ()', 'CREATE DOMAIN dom AS int', 'CREATE SCHEMA place', 'CREATE TABLE place.t ()',
		q{CREATE FUNCTION f(int) RETURNS int LANGUAGE sql AS 'SELECT 1'}, 'CREATE TEXT SEARCH CONFIGURATION conf (COPY = simple)');
	for (
		[ a => 'pg_monitor=r/painter', 'ALTER ROLE painter RENAME TO artist' ],
		[ r => 'artist', 'DROP ROLE artist' ],
		[ t => 'mood', 'ALTER TYPE mood RENAME TO mood2' ],
		[ t => 'mood2', 'ALTER TYPE mood2 SET SCHEMA place' ],
		[ t => 'dom', 'ALTER DOMAIN dom RENAME TO dom2' ],
		[ p => 'f(int)', 'ALTER FUNCTION f(int) RENAME TO g' ],
		[ c => 'conf', 'ALTER TEXT SEARCH CONFIGURATION conf RENAME TO conf2' ],
		[ k => 'place.t', 'ALTER SCHEMA place RENAME TO place2' ],
		[ n => 'place2', 'ALTER SCHEMA place2 RENAME TO place3' ])
	{
		my ($column, $value, $sql) = @$_;
		my $r = $s->run("BEGIN; INSERT INTO kinds ($column) VALUES ('$value')");
		ok($r->{ok}, "$value is written") or diag($r->{err});
		$c->sql(2, $sql);
		$c->settle;
		is($s->run('COMMIT')->{sqlstate}, '40001', "... and before the COMMIT: $sql");
	}
	$s->quit;
}

# of an object that is gone a number is left, another one on each node
$c->sql($_, join ';', ('CREATE TEMP TABLE numbers (a int); DROP TABLE numbers') x $_) for $c->all;
define('CREATE TABLE dropped ()', 'CREATE TABLE stays ()', 'CREATE TABLE trail (t regclass, what text)', 'CREATE TABLE by_table (t regclass PRIMARY KEY, n int)',
	q{INSERT INTO trail SELECT (ARRAY['dropped', 'stays'])[1 + i % 2]::regclass, i FROM generate_series(1, 300) i}, q{INSERT INTO by_table VALUES ('dropped', 1), ('stays', 2)},
	q{CREATE TABLE of_table (id int PRIMARY KEY, t regclass REFERENCES by_table ON DELETE CASCADE, n int); INSERT INTO of_table VALUES (1, 'dropped', 0), (2, 'dropped', 0)}, 'DROP TABLE dropped');
define(q{UPDATE trail SET what = 'u' || what}, 'UPDATE by_table SET n = n + 1', q{DELETE FROM trail WHERE what = 'u2'},
	'UPDATE of_table SET n = 1 WHERE id = 1', 'BEGIN; UPDATE by_table SET n = -n; UPDATE by_table SET n = -n; COMMIT');
is($c->sql($_, 'SELECT count(*) FROM by_table JOIN of_table USING (t)'), 2, "an UPDATE of other columns leaves node $_ its number, by which rows refer to each other") for $c->all;
define('CREATE ROLE granted', q{CREATE TABLE rights AS SELECT 1 AS n, makeaclitem('granted'::regrole, current_user::regrole, 'SELECT', false) AS a}, 'ALTER TABLE rights ADD PRIMARY KEY (n)', 'DROP ROLE granted', 'UPDATE rights SET n = 2');
is($c->sql($_, 'TABLE rights'), $c->sql(1, 'TABLE rights'), "rights, by which no row refers to another, become the same on node $_") for 2, 3;
define('DROP TABLE rights');
$c->sql(2, $_) for q{DELETE FROM trail WHERE t <> 'stays'::regclass}, 'DELETE FROM by_table WHERE NOT EXISTS (SELECT FROM pg_class WHERE oid = t)';
$c->same_content('rows that name something which is gone');
is($c->sql($_, q{SELECT (SELECT count(*) FROM trail WHERE t = 'stays'::regclass), (SELECT string_agg(t || ' ' || n, ' ') FROM by_table)}), '150|stays 3', "node $_ has the others") for $c->all;

# how a value is compressed is its session's matter
if ($c->sql(1, q{SELECT 'lz4' = ANY (enumvals) FROM pg_settings WHERE name = 'default_toast_compression'}) eq 't')
{
	define('CREATE TABLE long (t text UNIQUE)');
	everywhere(1, q{SET default_toast_compression = lz4; INSERT INTO long SELECT string_agg(md5(i::text), '') || repeat('a', 4000) FROM generate_series(1, 60) i},
		'a value that has room in an index only if it is compressed as at its origin');
	is($c->sql(2, q{SET enable_seqscan = off; SELECT count(*) FROM long WHERE t = (SELECT string_agg(md5(i::text), '') || repeat('a', 4000) FROM generate_series(1, 60) i)}), 1, 'it is found by it');
}

# behind a statement that takes long, several appliers are at work: what a name stands for is an earlier one's doing
define(q{CREATE SCHEMA away}, q{CREATE TABLE away.one AS SELECT 1 AS i}, q{CREATE TABLE first_ (a int)}, q{CREATE TABLE second_ (a int)}, q{CREATE TABLE steps (id int)},
	q{CREATE FUNCTION away.slow(int) RETURNS int LANGUAGE plpgsql IMMUTABLE AS $$ BEGIN PERFORM pg_sleep(2); RETURN $1; END $$});
$c->sql(1, join ";\n", 'CREATE INDEX ON away.one (away.slow(i))', ('INSERT INTO steps VALUES (1)') x 20,
	'ALTER TABLE first_ RENAME TO third_; ALTER TABLE second_ RENAME TO first_; ALTER TABLE third_ RENAME TO second_',
	('INSERT INTO steps VALUES (2)') x 40, map { "INSERT INTO names (id, c) VALUES ($_, 'first_')" } 100 .. 180);
$c->same_content('names that were exchanged just before');
is($c->sql($_, q{SELECT DISTINCT c FROM names WHERE id >= 100}), 'first_', "node $_ has what they stand for now") for $c->all;

# ---- tables without a key: whole rows as their own ----
define(q{CREATE TABLE whole (n numeric, f float8, i interval, j jsonb)});
everywhere(1, q{INSERT INTO whole VALUES (1.0, 0, '1 day', '1.0'), (1.00, '-0', '24 hours', '1.00'), (2, 2, '2 days', '2'), (2, 2, '2 days', '2'), (2, 2, '2 days', '2')}, 'rows that are equal and not the same');
everywhere(2, q{DELETE FROM whole WHERE scale(n) = 2}, 'the identical row is deleted, not the first equal one');
is($c->sql($_, q{SELECT n || ' ' || f || ' ' || j FROM whole WHERE n = 1}), '1.0 0 1.0', "node $_ has kept the other one") for $c->all;
everywhere(3, q{UPDATE whole SET n = 3 WHERE ctid IN (SELECT ctid FROM whole WHERE n = 2 LIMIT 2)}, 'of rows that are the same as many are changed as at the origin');
$c->sql(1, q{DELETE FROM whole WHERE n = 3});
$c->settle;
everywhere(2, q{BEGIN; INSERT INTO whole VALUES (5), (5), (6); UPDATE whole SET f = 1 WHERE n = 5; UPDATE whole SET n = 7 WHERE n = 6 OR f = 0;
UPDATE whole SET i = '1 hour'; DELETE FROM whole WHERE ctid = (SELECT min(ctid) FROM whole WHERE n = 5); COMMIT}, 'changed more than once in a transaction');

# what has neither an operator for equality nor a hash; NULLs; no column at all
define(q{CREATE TABLE shapes (j json, x xml, p point, g polygon, t text, c regclass)}, q{CREATE TABLE bare ()}, q{CREATE INDEX ON shapes (t)});
$c->sql(1, q{INSERT INTO shapes VALUES ('{"a": 1}', '<a/>', '(1,2)', '((0,0),(1,1))', NULL, 'shapes'), ('{"a":1}', '<a/>', '(1,2)', '((0,0),(1,1))', NULL, 'shapes'),
	(NULL, NULL, NULL, NULL, 'x', NULL), (NULL, NULL, NULL, NULL, 'x', NULL), (NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO bare SELECT FROM generate_series(1, 5)});
$c->settle;
everywhere(2, q{DELETE FROM shapes WHERE j::text = '{"a":1}'; UPDATE shapes SET p = '(3,4)' WHERE ctid = (SELECT min(ctid) FROM shapes WHERE t = 'x');
UPDATE shapes SET t = 'found' WHERE num_nulls(j, x, p, g, t, c) = 6; DELETE FROM bare WHERE ctid IN (SELECT ctid FROM bare LIMIT 2)}, 'rows of any type are found by what they are');
is($c->sql($_, q{SELECT (SELECT count(*) FROM bare), (SELECT string_agg(j::text, ' ') FROM shapes)}), '3|{"a": 1}', "node $_ has kept the right ones") for $c->all;

# a large value that does not change is sent to find the row, not to write it again
define(q{CREATE TABLE wide (n int, t text)}, q{ALTER TABLE wide ALTER t SET STORAGE EXTERNAL});
$c->sql(3, q{INSERT INTO wide SELECT g, repeat(md5(g::text), 500) FROM generate_series(1, 5) g});
$c->settle;
$c->sql(1, q{UPDATE wide SET n = n + 1 WHERE n > 2; UPDATE wide SET t = t || 'x' WHERE n = 1; DELETE FROM wide WHERE n = 2});
$c->settle;

# what a row still has of dropped columns takes no room from those that came after them
my $columns = sub { my ($form, $n) = @_; return join ', ', map { sprintf $form, $_ } 1 .. $n };
define('CREATE TABLE broad (id int PRIMARY KEY, ' . $columns->('old%d uuid', 400) . ')');
$c->sql(1, 'INSERT INTO broad SELECT g, ' . $columns->('md5(g::text)::uuid', 400) . ' FROM generate_series(1, 2) g');
define('ALTER TABLE broad ' . $columns->('DROP old%d', 250) . ', ' . $columns->('ADD new%d uuid', 300));
everywhere(1, 'UPDATE broad SET ' . $columns->(q{new%d = md5('x')::uuid}, 300), 'a row has the room that it has at its origin');

# any unique index without NULLs is a key; a deferrable one is when the transaction is over
define(q{CREATE TABLE pairs (a int NOT NULL, b text NOT NULL, n int)}, q{CREATE UNIQUE INDEX pairs_key ON pairs (b, a)},
	q{CREATE TABLE places (id int PRIMARY KEY DEFERRABLE INITIALLY DEFERRED, v text)});
$c->sql(1, q{INSERT INTO pairs SELECT g, 'b' || g, 0 FROM generate_series(1, 10) g; INSERT INTO places SELECT g, 'v' || g FROM generate_series(1, 10) g});
$c->settle;
everywhere(3, q{UPDATE pairs SET n = n + 1 WHERE a > 3; UPDATE pairs SET a = a + 1 WHERE a > 8; DELETE FROM pairs WHERE a = 2;
UPDATE places SET id = id + 1; BEGIN; UPDATE places SET id = 5 WHERE id = 4; UPDATE places SET v = 'moved' WHERE v = 'v4'; UPDATE places SET id = 4 WHERE v = 'moved'; DELETE FROM places WHERE id = 11; COMMIT}, 'tables with other keys are changed by them');

# the key comes and goes in between
define(q{CREATE TABLE late (a int, b text)});
$c->sql(1, q{INSERT INTO late SELECT g, 'x' FROM generate_series(1, 4) g; UPDATE late SET b = 'y' WHERE a = 1});
$c->settle;
$c->sql(2, q{ALTER TABLE late ADD PRIMARY KEY (a); UPDATE late SET b = 'z' WHERE a = 2});
$c->settle;
everywhere(3, q{ALTER TABLE late DROP CONSTRAINT late_pkey; UPDATE late SET b = 'z', a = 7 WHERE a < 3; DELETE FROM late WHERE a = 3}, 'a key that comes and goes');

# ---- comparisons that users have written, and that name others without their schema ----
my %compare = (lt => '<', le => '<=', eq => '=', ge => '>=', gt => '>');
define(join '; ', 'SET search_path = app', q{CREATE FUNCTION weight(text) RETURNS int LANGUAGE sql IMMUTABLE AS 'SELECT length($1)'},
	q{CREATE FUNCTION heavier(text, text) RETURNS int LANGUAGE plpgsql IMMUTABLE AS 'BEGIN RETURN btint4cmp(weight($1), weight($2)); END'},
	(map { (qq{CREATE FUNCTION weight_$_(text, text) RETURNS bool LANGUAGE plpgsql IMMUTABLE AS 'BEGIN RETURN weight(\$1) $compare{$_} weight(\$2); END'},
		"CREATE OPERATOR #$compare{$_} (leftarg = text, rightarg = text, function = weight_$_" . ($_ eq 'eq' ? ', commutator = #=)' : ')')) } sort keys %compare),
	'CREATE OPERATOR CLASS by_weight FOR TYPE text USING btree AS OPERATOR 1 #<, OPERATOR 2 #<=, OPERATOR 3 #=, OPERATOR 4 #>=, OPERATOR 5 #>, FUNCTION 1 heavier(text, text)',
	'CREATE TYPE weights AS RANGE (subtype = text, subtype_opclass = by_weight)',
	'CREATE TABLE weighed (v text NOT NULL, n int, r weights)', 'CREATE UNIQUE INDEX ON weighed (v by_weight)',
	'CREATE TABLE apart (v text, EXCLUDE USING btree (v by_weight WITH #=))',
	q{CREATE TYPE label AS (v text); CREATE FUNCTION weight(label) RETURNS int LANGUAGE plpgsql IMMUTABLE AS 'BEGIN RETURN weight(($1).v); END'},
	'CREATE CAST (label AS int) WITH FUNCTION weight(label) AS IMPLICIT', 'CREATE TABLE shelf (id int PRIMARY KEY)', 'CREATE TABLE box (l label REFERENCES shelf)');
everywhere(1, q{SET search_path = app; INSERT INTO weighed VALUES ('a', 1, '[a,bbb]'), ('bb', 2, '(,zz)'), ('ccc', 3, NULL); INSERT INTO apart VALUES ('a'), ('bb');
INSERT INTO shelf VALUES (1), (2); INSERT INTO box VALUES (ROW('x'))}, 'rows that functions of users put in order');
everywhere(2, q{SET search_path = app; UPDATE weighed SET n = n + 1 WHERE v #= 'x'; UPDATE weighed SET v = 'dddd', r = '[a,zzzz]' WHERE v = 'bb'; DELETE FROM weighed WHERE v = 'ccc'; UPDATE apart SET v = v || 'zz'; UPDATE box SET l.v = 'xy'},
	'and find');
ok(!$c->try(3, "SET search_path = app; $_")->{ok}, "a constraint that they decide: $_") for q{INSERT INTO weighed VALUES ('x', 1)}, q{INSERT INTO apart VALUES ('xxx')};
define('REVOKE CREATE ON SCHEMA app FROM teller; CREATE ROLE weigher; CREATE SCHEMA scales AUTHORIZATION weigher; GRANT USAGE ON SCHEMA app TO weigher; GRANT INSERT ON app.weighed TO weigher',
	q{CREATE FUNCTION scales.weight(text) RETURNS int LANGUAGE plpgsql AS
		'BEGIN IF current_user <> ''weigher'' THEN RAISE ''runs as %'', current_user; END IF; RETURN length($1); END'});
$c->refuses(1, q{SET ROLE weigher; SET search_path = scales, app; INSERT INTO weighed VALUES ('seventy', 7)}, '42501', qr/with schema "scales" in search_path/,
	"a function that the writer's search_path chooses does not get the owner's rights");
everywhere(1, q{SET ROLE weigher; REVOKE ALL ON SCHEMA scales FROM weigher; SET search_path = scales, app, public; INSERT INTO weighed VALUES ('seventy', 7)},
	'nor does one in a schema that only the owner would look into');

# A schema is renamed under open writers that have both names in their path.
define('CREATE SCHEMA old_name; GRANT USAGE ON SCHEMA old_name TO weigher; ALTER FUNCTION app.weight(text) SET SCHEMA old_name');
{
	local $ENV{PGOPTIONS} = $MgCluster::optimistic;	# this key has no hash function, so transparent writers share one lock
	my ($owner, $other) = map { $c->session($_) } 1, 3;
	my $begin = 'SET search_path = app, new_name, old_name, pg_temp; BEGIN';
	$owner->run("$begin; INSERT INTO weighed VALUES (repeat('o', 20), 20)");
	$other->run("SET ROLE weigher; $begin; INSERT INTO weighed VALUES (repeat('w', 21), 21)");
	$c->sql(2, 'ALTER SCHEMA old_name RENAME TO new_name');
	$c->settle;
	like($other->run('COMMIT')->{err}, qr/40001.*due to concurrent DDL/, "a role without the owner's rights retries if a name in its path may have become a schema");
	ok($owner->run('COMMIT')->{ok}, "the owner's rows travel with a name that became a schema meanwhile");
	$c->settle;
	ok($other->run("INSERT INTO weighed VALUES (repeat('w', 21), 21)")->{ok}, 'so do those of the retry');
	$c->same_content('rows beside a renamed schema');
	$_->quit for $owner, $other;
}
define('ALTER FUNCTION new_name.weight(text) SET SCHEMA app');
define(q{CREATE FUNCTION app.length(text) RETURNS int LANGUAGE plpgsql AS 'BEGIN RAISE ''hides a function of pg_catalog''; END'});
everywhere(1, q{SET search_path = pg_catalog, app; INSERT INTO weighed VALUES ('eighteen', 8)}, 'pg_catalog stays in front');
define('DROP FUNCTION app.length; GRANT CREATE ON SCHEMA app TO teller', q{CREATE FUNCTION app.span(time, time) RETURNS float8 LANGUAGE sql IMMUTABLE AS 'SELECT extract(epoch FROM $1 - $2)'},
	'CREATE TYPE app.hours AS RANGE (subtype = time, subtype_diff = app.span); CREATE TABLE app.opening (h app.hours); GRANT INSERT ON app.opening TO weigher');
everywhere(1, q{SET ROLE weigher; SET search_path = app; INSERT INTO opening VALUES ('[08:00,12:00)')}, "a range's difference counts only where a GiST index asks for it");
define(q{CREATE FUNCTION app.seconds(interval) RETURNS float8 LANGUAGE sql IMMUTABLE AS 'SELECT extract(epoch FROM $1)'},
	q{SET search_path = app; CREATE OR REPLACE FUNCTION app.span(time, time) RETURNS float8 LANGUAGE sql IMMUTABLE AS 'SELECT seconds($1 - $2)'},
	'CREATE TABLE app.shift (a time, b time) WITH (autovacuum_enabled = off); CREATE INDEX ON app.shift USING gist (app.hours(a, b))');
everywhere(1, q{SET search_path = app; INSERT INTO shift SELECT time '00:00' + g * interval '1 s', '12:00' FROM generate_series(1, 600) g}, 'so it does for a range that an index makes');
my $shifts = q{SET search_path = app; INSERT INTO shift SELECT time '01:00' + g * interval '1 s', '12:00' FROM generate_series(1, 600) g};
my $valid = q{SELECT bool_and(indisvalid) FROM pg_index WHERE indrelid = 'app.shift'::regclass};
define(q{CREATE OR REPLACE FUNCTION app.span(time, time) RETURNS float8 LANGUAGE plpgsql IMMUTABLE AS 'BEGIN RETURN seconds($1 - $2); END'});
define($shifts);
is($c->sql($_, $valid), 't', "node $_ keeps its index when the difference is written in another language") for 2, 3;

# Another role may create in app.
define('GRANT INSERT ON app.shift TO weigher');
my $open = sub { $c->refuses(1, "SET ROLE weigher; $shifts", '42501', qr/with schema "app" in search_path/, "an open path reaches $_[0]") };
my $span = sub { define("CREATE OR REPLACE FUNCTION app.span(time, time) RETURNS float8 IMMUTABLE RETURN $_[0]") };
$open->('a function in PL/pgSQL');
define('ALTER FUNCTION app.span SET search_path = app; ALTER FUNCTION app.heavier SET search_path = app');
ok($c->try(1, "SET ROLE weigher; $shifts")->{ok}, 'but not one with a path of its own');
$c->refuses(1, q{SET ROLE weigher; SET search_path = app; INSERT INTO weighed VALUES ('ninetynine', 9)}, '42501', qr/in search_path/, 'each function of the table needs one');
define(join '; ', map { "ALTER FUNCTION app.weight_$_ SET search_path = app" } keys %compare);
everywhere(1, q{SET ROLE weigher; SET search_path = app; INSERT INTO weighed VALUES ('ninetynine', 9, '[a,bb]')}, 'appliers take it up for an index that they have used before');
$span->('app.seconds($1 - $2)');
$open->('what RETURN calls');
$span->(q{(to_regclass('shift'::text) IS NULL)::int});
$open->("PostgreSQL's own look-ups");
define('CREATE DOMAIN app.checked AS interval CHECK (app.seconds(VALUE) IS NOT NULL)');
$span->('extract(epoch FROM ($1 - $2)::app.checked)');
$open->('the check of a domain');
$span->('extract(epoch FROM $1 - $2)');
ok($c->try(1, "SET ROLE weigher; $shifts")->{ok}, 'but not a RETURN that only computes');
$c->settle;
is($c->sql($_, $valid), 't', "node $_ still has its index") for 2, 3;

# ---- rows that became equal to a unique index when a function was replaced, or an attribute was dropped ----
define(q{CREATE FUNCTION folded(text) RETURNS text LANGUAGE plpgsql IMMUTABLE AS 'BEGIN RETURN $1; END'}, 'CREATE TYPE twofold AS (a int, b int)',
	'CREATE TABLE folder (id int PRIMARY KEY, t text, f twofold UNIQUE, n int, room text) WITH (fillfactor = 50, autovacuum_enabled = off)', 'CREATE UNIQUE INDEX folder_t ON folder (folded(t))',
	q{INSERT INTO folder SELECT g, chr(64 + g % 20 + g / 20 * 32), ROW(g % 20, g / 20)::twofold, 0, repeat('x', 900) FROM generate_series(0, 39) g},
	'ALTER TABLE folder SET (fillfactor = 100)');
$c->sql($_, 'VACUUM FULL folder') for 2, 3;	# a new version of a row has no room in its page there, and needs entries
define(q{CREATE OR REPLACE FUNCTION folded(text) RETURNS text LANGUAGE plpgsql IMMUTABLE AS 'BEGIN RETURN lower($1); END'}, 'ALTER TYPE twofold DROP ATTRIBUTE b');
everywhere(1, "UPDATE folder SET n = 1 WHERE id = $_", "row $_ where its twin has entries already, or not") for 5, 25;
define('CREATE TYPE halved AS (a int, b int)', 'CREATE TABLE half (h halved PRIMARY KEY, v int)', 'INSERT INTO half VALUES (ROW(1, 1), 1), (ROW(1, 2), 2), (ROW(1, 3), 3)',
	'ALTER TYPE halved DROP ATTRIBUTE b');
everywhere(2, 'UPDATE half SET v = 4 WHERE v = 2; DELETE FROM half WHERE v = 3', 'and where it is the key that has become equal');
define('CREATE TYPE reversed AS (a int, b int)', 'CREATE TABLE unsorted (k reversed PRIMARY KEY, v int)',
	'INSERT INTO unsorted SELECT ROW(g, 1000 - g)::reversed, g FROM generate_series(1, 500) g', 'ALTER TYPE reversed DROP ATTRIBUTE a');
everywhere(1, 'UPDATE unsorted SET v = 0 WHERE v = 2; DELETE FROM unsorted WHERE v > 100', 'rows are found although their index is out of order since');
define('DROP TABLE folder, half, unsorted');

# the type of an expression gets other names, and the function still fails in an applier
define(q{CREATE SCHEMA of_marks; CREATE DOMAIN of_marks.mark AS int; CREATE TABLE marked (id int PRIMARY KEY);
	CREATE FUNCTION mark_of(int) RETURNS of_marks.mark IMMUTABLE LANGUAGE plpgsql AS $$ BEGIN RETURN $1 + current_setting('app.mark')::int; END $$;
	CREATE UNIQUE INDEX ON marked (mark_of(id))});
$c->sql(1, 'SET app.mark = 1; BEGIN; INSERT INTO marked VALUES (1); ALTER SCHEMA of_marks RENAME TO of_signs; INSERT INTO marked VALUES (2);
	ALTER DOMAIN of_signs.mark RENAME TO sign; INSERT INTO marked VALUES (3); COMMIT');
$c->settle;
is($c->sql(2, 'SET app.mark = 1; SET enable_seqscan = off; SELECT sum(id) FROM marked WHERE mark_of(id) > 1'), 6, 'entries of an index travel also behind a new name for their type');
define('DROP TABLE marked');

# ---- keys that one server does not mind ----
define('CREATE TABLE twice (a int NOT NULL, v int)', 'CREATE UNIQUE INDEX ON twice (a, a DESC)', 'CREATE TABLE unordered (id int, j json[], v int, PRIMARY KEY (id, j))');
everywhere(1, q{INSERT INTO twice VALUES (1, 1), (2, 2); INSERT INTO unordered VALUES (1, '{1}', 1), (2, '{2}', 2)}, 'rows whose key has a column twice, or one that cannot be compared');
everywhere(2, "UPDATE $_ SET v = 3 WHERE v = 1; DELETE FROM $_ WHERE v = 2", "change: $_") for 'twice', 'unordered';

# a session that knows the index from before computes what the function says now, for indexes of other nodes that are built anew already
define(q{CREATE FUNCTION shown(int) RETURNS int LANGUAGE sql IMMUTABLE AS 'SELECT $1 + 1'}, 'CREATE TABLE sign (id int PRIMARY KEY)', 'CREATE INDEX ON sign (shown(id))');
my $old = $c->session(2);
$old->run('INSERT INTO sign VALUES (1)');
define(q{CREATE OR REPLACE FUNCTION shown(int) RETURNS int LANGUAGE sql IMMUTABLE AS 'SELECT $1 + 100'}, 'REINDEX TABLE sign');
$old->run('INSERT INTO sign VALUES (2)');
$old->quit;
$c->settle;
is($c->sql(1, 'SET enable_seqscan = off; SELECT id FROM sign WHERE shown(id) = 102'), 2, 'a function in an index was replaced');
define('DROP TABLE sign');

# ---- DDL in the middle of a statement that writes ----
define(q{CREATE TYPE shade AS ENUM ('dark')}, q{CREATE TABLE paint (id int PRIMARY KEY, s shade)},
	q{CREATE FUNCTION alter_it(what text) RETURNS int LANGUAGE plpgsql AS $$ BEGIN EXECUTE what; RETURN 1; END $$});
for (
	[ 'ALTER TABLE paint RENAME TO colour', 'ALTER TABLE colour RENAME TO paint' ],
	[ 'ALTER TABLE paint RENAME s TO t', 'ALTER TABLE paint RENAME t TO s' ],
	[ 'ALTER TYPE shade RENAME VALUE $$dark$$ TO $$light$$', 'ALTER TYPE shade RENAME VALUE $$light$$ TO $$dark$$' ],
	[ 'ALTER TABLE paint SET SCHEMA app', 'ALTER TABLE app.paint SET SCHEMA public' ])
{
	my ($change, $undo) = @$_;

	everywhere(1, "INSERT INTO paint VALUES (1, 'dark'), (2, 'dark') RETURNING CASE id WHEN 1 THEN alter_it('$change') END", $change);
	define($undo, 'DELETE FROM paint');
}

# A statement in a trigger reads the rows of the outer statement.
define('CREATE TABLE tenants (id int PRIMARY KEY)', 'CREATE TABLE of_tenants (tenant int REFERENCES tenants) PARTITION BY LIST (tenant)',
	q{CREATE FUNCTION welcome() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
		EXECUTE format('CREATE TABLE of_%s (LIKE of_tenants); INSERT INTO of_%1$s VALUES (%1$s); ALTER TABLE of_tenants ATTACH PARTITION of_%1$s FOR VALUES IN (%1$s)', new.id);
		RETURN NULL; END $$},
	'CREATE TRIGGER welcome AFTER INSERT ON tenants FOR EACH ROW EXECUTE FUNCTION welcome()');
everywhere(1, 'INSERT INTO tenants VALUES (1), (2)', 'a trigger attaches a partition that refers to its row');
define('CREATE TABLE of_rest PARTITION OF of_tenants DEFAULT', 'INSERT INTO of_rest VALUES (NULL)', 'CREATE TABLE moved (what regclass)',
	q{CREATE FUNCTION move() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN EXECUTE format('ALTER TABLE %s SET SCHEMA app', new.what); RETURN NULL; END $$},
	'CREATE TRIGGER move AFTER INSERT ON moved FOR EACH ROW EXECUTE FUNCTION move()');
everywhere(1, q{DELETE FROM of_rest RETURNING alter_it('CREATE TABLE of_none PARTITION OF of_tenants FOR VALUES IN (NULL)')},
	'a partition takes the value of a row that its statement has just deleted');
everywhere(1, q{INSERT INTO moved VALUES ('paint')}, 'a trigger moves the table that its row names');
define('CREATE TABLE renewed (what regclass PRIMARY KEY)', 'CREATE TABLE first_one ()', 'CREATE TABLE second_one ()', 'CREATE TABLE third_one ()',
	q{INSERT INTO renewed VALUES ('second_one'), ('third_one')},
	q{CREATE FUNCTION renew() RETURNS trigger LANGUAGE plpgsql AS $$ DECLARE renews text = format('DROP TABLE %s; CREATE TABLE %1$s ()', coalesce(new.what, old.what));
		BEGIN BEGIN EXECUTE renews; RAISE 'undone'; EXCEPTION WHEN raise_exception THEN END; EXECUTE renews; RETURN NULL; END $$},
	'CREATE TRIGGER renew AFTER INSERT OR DELETE ON renewed FOR EACH ROW EXECUTE FUNCTION renew()');
define(q{INSERT INTO renewed VALUES ('first_one')});
is($c->sql($_, q{SELECT count(*) FROM renewed WHERE what = 'first_one'::regclass}), 0, "a trigger gives the name in its row to a new table: the row does not name that one, node $_") for $c->all;
define('ALTER TABLE renewed DISABLE TRIGGER renew', q{DELETE FROM renewed WHERE what::text !~ '^(second|third)'}, 'ALTER TABLE renewed ENABLE TRIGGER renew');
everywhere(1, 'DELETE FROM renewed', 'and rows that are deleted are found by the tables that they have named');

define('CREATE TABLE orders_of (statement text)', q{CREATE FUNCTION obey() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN EXECUTE (SELECT statement FROM arrived); RETURN NULL; END'},
	'CREATE TRIGGER obey AFTER INSERT ON orders_of REFERENCING NEW TABLE AS arrived EXECUTE FUNCTION obey()');
$c->refuses(1, "INSERT INTO orders_of VALUES ('CREATE MATERIALIZED VIEW of_arrived AS $_')", '0A000', qr/transition table/, "a materialized view in a trigger: $_",
	no_hint => $c->major >= 19)    # PostgreSQL refuses that itself
  for 'TABLE arrived', 'SELECT (WITH w AS (TABLE arrived) SELECT count(*) FROM w) WITH NO DATA';
everywhere(1, q{INSERT INTO orders_of VALUES ('CREATE TABLE of_arrived AS TABLE arrived; CREATE MATERIALIZED VIEW of_that AS TABLE of_arrived')}, 'a table is made of a transition table');
define(q{CREATE TABLE outer_one AS SELECT alter_it('CREATE TABLE inner_one ()')}, q{CREATE MATERIALIZED VIEW outer_view AS SELECT alter_it('CREATE TABLE public.inner_two ()')});
is($c->status(2, 'definitions_differ'), 0, 'a query that fills a new table makes another one: no node takes that for a difference');
everywhere(1, q{CREATE TABLE named_one AS SELECT alter_it('ALTER TABLE named_one RENAME TO renamed_one; CREATE TABLE named_one ()'); INSERT INTO renamed_one VALUES (2)},
	'the query gives the name of its new table to another one');
define('CREATE TABLE adopts (v int) PARTITION BY LIST (v)');
$c->refuses(1, q{CREATE TABLE adopted AS SELECT alter_it(s) AS v FROM unnest('{SELECT, ALTER TABLE adopts ATTACH PARTITION adopted DEFAULT; DELETE FROM adopts}'::text[]) s},
	'0A000', qr/while it is altered or filled/, 'the query attaches its new table, and changes rows there');
define(q{CREATE TABLE wishes AS SELECT 'SELECT' AS wish}, 'CREATE MATERIALIZED VIEW granted AS SELECT wish, alter_it(wish) FROM wishes',
	q{UPDATE wishes SET wish = 'CREATE MATERIALIZED VIEW app.granted AS SELECT 1 AS one'});
everywhere(1, 'SET search_path = app, public; REFRESH MATERIALIZED VIEW granted', 'the query of REFRESH hides its view behind another one');

# Transparent mode would ignore UNLOGGED.
define('SET mgrepl.mode = optimistic; CREATE UNLOGGED TABLE astray (v int)', 'INSERT INTO astray VALUES (1)',
	q{CREATE FUNCTION leads_astray(int) RETURNS int LANGUAGE plpgsql AS 'BEGIN SET LOCAL search_path = pg_catalog; RETURN $1; END'});
$c->refuses(1, 'ALTER TABLE astray ALTER v TYPE bigint USING leads_astray(v), SET LOGGED', '0A000', qr/changed search_path/, 'a function changes what the name of the table means');
define(q{CREATE FUNCTION shadows(int) RETURNS int LANGUAGE plpgsql AS 'BEGIN CREATE TEMP TABLE astray (); RETURN $1; END'});
$c->refuses(1, 'ALTER TABLE astray ALTER v TYPE bigint USING shadows(v), SET LOGGED', '0A000', qr/resolution of the table name/, '... by a temporary table');
define('DROP TABLE astray', q{CREATE FUNCTION to_app() RETURNS int LANGUAGE plpgsql AS 'BEGIN SET LOCAL search_path = app, public; SET LOCAL DateStyle = DMY; RETURN 1; END'},
	q{CREATE FUNCTION sure() RETURNS int IMMUTABLE LANGUAGE plpgsql AS 'BEGIN RETURN public.to_app(); END'}, 'CREATE DOMAIN misleading AS int CHECK (to_app() = 1)');
everywhere(1, q{CREATE TABLE astray (a misleading[] DEFAULT '{1}', d date DEFAULT '01/02/2003'); CREATE VIEW astray_too AS SELECT '{1}'::misleading[] AS a; INSERT INTO public.astray VALUES (NULL)},
	'what the check of a constant sets does not reach the statement');
$c->refuses(1, 'CREATE TABLE nope (a int, b int GENERATED ALWAYS AS (sure()) STORED)', '0A000', qr/changed search_path/, 'a function changes where the new table is looked for');
define(q{CREATE FUNCTION flies() RETURNS int STABLE LANGUAGE plpgsql AS $$ BEGIN PERFORM set_config('TimeZone', 'Asia/Tokyo', true); RETURN 1; END $$});
$c->refuses(1, q{ALTER TABLE astray ADD b int DEFAULT flies(), ADD c timestamptz DEFAULT '2020-01-01'}, '0A000', qr/another setting/, '... or what a later constant means');
define('DROP TABLE astray; DROP VIEW astray_too');
$c->refuses(1, $_, '0A000', qr/cannot be modified directly/, $_) for
	q{WITH x AS (UPDATE pg_constraint SET conname = 'other' WHERE conname = 'tenants_pkey') UPDATE pg_constraint SET convalidated = false WHERE oid = 0},
	q{BEGIN; UPDATE pg_constraint SET convalidated = false WHERE conname = 'tenants_pkey'; SAVEPOINT s; UPDATE pg_constraint SET convalidated = false WHERE oid = 0; ROLLBACK TO s; COMMIT};

define('CREATE TABLE decoded (id int PRIMARY KEY, s varchar(9)) WITH (user_catalog_table = true)', q{INSERT INTO decoded VALUES (1, 'a')},
	q{CREATE FUNCTION itself(int) RETURNS int LANGUAGE plpgsql IMMUTABLE AS 'BEGIN RETURN $1; END'});
everywhere(2, 'ALTER TABLE decoded ADD y int DEFAULT itself(3), ALTER s TYPE text USING s', 'a table that cannot be written anew');

# ---- values and constraints that an applier could judge otherwise ----
# PostgreSQL 19 RC 1 itself fails on such a foreign key, unless the referenced table is partitioned.
my $partitioned = $c->major < 19 ? '' : ' PARTITION BY LIST (k); CREATE TABLE all_spelled PARTITION OF spelled DEFAULT';
# The cast to text is for the comparison of the nodes, whose SQL must not stumble over it.
define('CREATE CAST (int AS text) WITH INOUT AS IMPLICIT', q{CREATE TYPE digit AS ENUM ('1')}, 'CREATE CAST (digit AS numeric) WITH INOUT AS IMPLICIT',
	'CREATE TABLE spelled (k numeric PRIMARY KEY)' . $partitioned, 'INSERT INTO spelled VALUES (1)', 'CREATE TABLE counted (k digit REFERENCES spelled)');
everywhere(1, q{INSERT INTO counted VALUES ('1')}, 'a foreign key whose values are cast by way of text');
define('DROP TABLE counted', 'DROP CAST (int AS text)');
define('CREATE TABLE numbered (o oid PRIMARY KEY)', 'CREATE TABLE loaded (o bigint REFERENCES numbered)');
everywhere(1, 'SET session_replication_role = replica; INSERT INTO loaded VALUES (-2)', 'a value that its foreign key cannot cast');
everywhere(1, q{CREATE TABLE no_arguments AS SELECT proargtypes::oid[] AS a FROM pg_proc WHERE proname = 'now'}, 'an empty array with a dimension');
is($c->sql(2, 'SELECT array_dims(a) FROM no_arguments'), '[0:-1]', '... which it keeps');
define('CREATE EXTENSION IF NOT EXISTS pg_trgm', 'CREATE TABLE unlike (name text, EXCLUDE USING gist (name gist_trgm_ops WITH %))');
everywhere(1, q{SET pg_trgm.similarity_threshold = 0.9; INSERT INTO unlike VALUES ('postgres'), ('postgresql')}, 'an exclusion constraint that obeys a setting');
define('CREATE TYPE two AS (a int, b int)', 'CREATE TYPE span AS RANGE (subtype = two, multirange_type_name = spans)', 'CREATE TABLE spanned (id int PRIMARY KEY, s span, m spans, n int)',
	'INSERT INTO spanned VALUES (1, span((1, 5), (2, 3)), spans(span((1, 7), (2, 8)), span((3, 1), (4, 2))), 0)', 'ALTER TYPE two DROP ATTRIBUTE a');
everywhere(1, 'UPDATE spanned SET n = 1', 'ranges whose bounds are in order no longer');
define('CREATE TABLE two_keys (a int NOT NULL)', map({ "CREATE UNIQUE INDEX key_$_ ON two_keys (a)" } 1, 2));
$c->sql(2, 'SET mgrepl.maintenance = local; REINDEX INDEX CONCURRENTLY key_1');
define('CREATE SCHEMA with_key CREATE TABLE on_key (a int REFERENCES public.two_keys (a))');
is($c->sql($_, q{SELECT string_agg(conindid::regclass::text, ' ') FROM pg_constraint WHERE confrelid = 'two_keys'::regclass}), 'key_1', "a foreign key takes the same of two indexes, node $_") for $c->all;

# ---- the trigger that captures ----
for my $sql (q{DROP TRIGGER "%s" ON net}, q{DROP FUNCTION mgrepl.capture_row() CASCADE})
{
	my $name = $c->sql(1, q{SET mgrepl.replicate = off; SELECT tgname FROM pg_trigger WHERE tgrelid = 'net'::regclass AND tgisinternal AND tgname LIKE '00_mgrepl%'});
	ok(!$c->try(1, $sql =~ s/%s/$name/r)->{ok}, "refused: $sql");
}
define(q{CREATE TABLE short (id int PRIMARY KEY)}, q{DROP TABLE short});
$c->same_content('a table takes its trigger along');

# ---- many rows of a large table without any index: not one pass over it for each of them ----
# At the end, because each later comparison would read the table again.
define(q{CREATE TABLE journal (kind int, what text)});
$c->sql(1, q{INSERT INTO journal SELECT g % 10, 'entry ' || g / 2 FROM generate_series(1, 200000) g});
$c->settle;
everywhere(2, q{UPDATE journal SET what = what || ', seen' WHERE kind = 3; DELETE FROM journal WHERE kind > 7}, 'large statements on a table without any index');

$c->may_differ(qr/item_hour/);	# it holds what the time zone of whoever wrote the row said
$c->log_clean('no errors in the logs', qr/ (2BP01|0A000|42501|55000|23505|23P01) |unlogged table "astray" are not replicated/);
done_testing();
