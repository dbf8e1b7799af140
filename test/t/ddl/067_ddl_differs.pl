# What a statement computes is the same on every node: it is computed once and
# travels, or cannot differ, or the statement is refused before anything has happened.

use strict;
use warnings;

use MgCluster;
use MgUnlogged;
use Test::More;

MgLogs::expect(qr/changes to unlogged table/);

my $c = MgUnlogged->new(nodes => 2, calm => 1, setup => q{
CREATE TABLE filled (id int PRIMARY KEY, v int);
INSERT INTO filled VALUES (1, 1);
CREATE TABLE parent (id int PRIMARY KEY, v int);
CREATE TABLE child (more text, own float8 DEFAULT 7) INHERITS (parent);
INSERT INTO parent VALUES (1, 1), (2, 2);
INSERT INTO child VALUES (3, 3, 'c'), (3, 3, 'c');
CREATE TABLE parts (id int PRIMARY KEY, v int) PARTITION BY RANGE (id);
CREATE TABLE parts_1 PARTITION OF parts FOR VALUES FROM (0) TO (10);
CREATE TABLE parts_2 PARTITION OF parts FOR VALUES FROM (10) TO (20);
INSERT INTO parts VALUES (1, 1), (11, 1);
CREATE TABLE corr (a int, b int);
INSERT INTO corr SELECT g % 7, g % 14 FROM generate_series(1, 1000) g;
CREATE TABLE refers (id int PRIMARY KEY REFERENCES parent);
INSERT INTO refers VALUES (1);
COMMENT ON CONSTRAINT refers_id_fkey ON refers IS 'it''s kept';
CREATE TABLE refers_too (id int REFERENCES parent ON DELETE CASCADE DEFERRABLE) PARTITION BY LIST (id);
CREATE TABLE refers_too_2 PARTITION OF refers_too FOR VALUES IN (2);
INSERT INTO refers_too VALUES (2);
CREATE FUNCTION liar() RETURNS float8 LANGUAGE sql IMMUTABLE AS 'SELECT random()';
CREATE FUNCTION liar_check(int) RETURNS bool LANGUAGE sql IMMUTABLE AS 'SELECT true';
CREATE DOMAIN checked AS int CHECK (liar_check(VALUE));
CREATE UNLOGGED TABLE here_only (id int);
CREATE TABLE list (a int) PARTITION BY LIST (a);
CREATE TABLE list_8 (a int);
CREATE TABLE range (t timestamptz) PARTITION BY RANGE (t);
});

# Each gives rows values that another node would compute otherwise.
$c->sql(1, 'INSERT INTO here_only VALUES (1)');
my @changes = (
	'ADD COLUMN c float8 DEFAULT liar()',
	'ADD COLUMN c float8 DEFAULT random()',
	'ADD COLUMN c uuid DEFAULT gen_random_uuid() UNIQUE',
	q{ADD COLUMN c oid DEFAULT 'filled'::regclass},
	q{ADD COLUMN c bigint DEFAULT 'filled'::regclass::oid},
	q{ADD COLUMN c text DEFAULT current_setting('port')},
	'ADD COLUMN c name DEFAULT current_catalog',
	q{ADD COLUMN c text DEFAULT table_to_xml('here_only', false, false, '')::text},
	'ADD COLUMN c int GENERATED ALWAYS AS IDENTITY',
	'ADD COLUMN c bigserial',
	'ADD COLUMN c float8 GENERATED ALWAYS AS (v + liar()) STORED',
	'ADD COLUMN c checked DEFAULT 1',
	'ADD COLUMN c timestamptz DEFAULT clock_timestamp(), ALTER COLUMN v TYPE text',
	'ADD COLUMN c float8 DEFAULT random(), ALTER COLUMN c SET DEFAULT 5',
	'ADD COLUMN c float8 DEFAULT 2, ADD COLUMN IF NOT EXISTS c float8 DEFAULT liar()',
	'ADD COLUMN c float8 DEFAULT random(), ADD COLUMN d float8 GENERATED ALWAYS AS (c * 2) STORED',
	'DROP COLUMN v, ADD COLUMN IF NOT EXISTS v uuid DEFAULT gen_random_uuid()',
	'ADD COLUMN c text GENERATED ALWAYS AS (upper(v)) STORED, ALTER COLUMN v TYPE text',
	'DROP COLUMN v, ADD COLUMN v text DEFAULT random(), ADD COLUMN c text GENERATED ALWAYS AS (upper(v)) STORED',
	'ALTER COLUMN v TYPE float8 USING liar()',
	'ALTER COLUMN v TYPE checked',
	'ALTER COLUMN v TYPE uuid USING gen_random_uuid()',
);
my $made = 0;
for my $change (@changes)
{
	$made++;
	my $r = $c->try(1, "CREATE TABLE t$made (id int PRIMARY KEY, v int); INSERT INTO t$made SELECT g, g FROM generate_series(1, 9) g; ALTER TABLE t$made $change");
	ok($r->{ok}, "computed once: $change") or diag($r->{err});
}
for my $sql ('ALTER TABLE parent ADD COLUMN r float8 DEFAULT random()', 'ALTER TABLE parent ADD COLUMN own float8 DEFAULT random()',
	'ALTER TABLE parent ALTER id TYPE int USING id + (liar() * 0)::int', 'ALTER TABLE parts ADD COLUMN r float8 DEFAULT random()',
	'ALTER TABLE parts ALTER v TYPE float8 USING random()')
{
	my $r = $c->try(1, $sql);
	ok($r->{ok}, "with what inherits: $sql") or diag($r->{err});
}
$c->settle;
$c->sql(2, 'INSERT INTO t2 (id, v) VALUES (100, 100)');
$c->settle;
for my $table ((map { "t$_" } 1 .. $made), 'parent', 'child', 'parts')
{
	my $query = "SELECT count(*), string_agg(t::text, ' ' ORDER BY t::text) FROM $table t";
	is($c->sql(2, $query), $c->sql(1, $query), "the same rows: $table");
}
is($c->try(2, 'DELETE FROM parent WHERE id = 1')->{sqlstate}, '23503', 'a table that others refer to has its rows back, and they refer to it');
# PostgreSQL drops first, whatever the order of the commands: a foreign key that is gone with them does not come back.
$made = 0;
for my $change (
	'ALTER COLUMN id TYPE uuid USING gen_random_uuid(), DROP CONSTRAINT tree%s_pkey CASCADE, ADD PRIMARY KEY (id)',
	'ALTER COLUMN id TYPE float8 USING id + v + liar() * 0, DROP COLUMN up, DROP COLUMN v',
	'ALTER COLUMN id TYPE float8 USING id + liar() * 0, DROP CONSTRAINT tree%s_up_fkey, ADD FOREIGN KEY (id) REFERENCES tree%s',
	'ALTER COLUMN id TYPE float8 USING id + liar() * 0, ALTER CONSTRAINT tree%s_up_fkey DEFERRABLE, ADD FOREIGN KEY (up) REFERENCES tree%s')
{
	my $tree = 'tree' . ++$made;
	my $r = $c->try(1, "CREATE TABLE $tree (id int PRIMARY KEY, up int REFERENCES $tree, v int DEFAULT 1);
		INSERT INTO $tree VALUES (1, NULL), (2, 1); CREATE TABLE leaf$made (id int REFERENCES $tree); INSERT INTO leaf$made VALUES (2);
		ALTER TABLE $tree " . ($change =~ s/%s/$made/gr));
	ok($r->{ok}, $change) or diag($r->{err});
	$c->settle;
	is($c->sql(2, "SELECT array_agg(t::text ORDER BY t::text) FROM $tree t"), $c->sql(1, "SELECT array_agg(t::text ORDER BY t::text) FROM $tree t"), 'on both nodes');
}
my $for_old_rows = q{SELECT string_agg(attrelid::regclass || '.' || attname || attmissingval::text, ' ' ORDER BY attrelid::regclass::text, attnum) FROM pg_attribute};
is($c->sql(2, $for_old_rows), $c->sql(1, $for_old_rows), 'no value for old rows is kept beside them on one node only');

# Of an object that is gone its number is left, another one on each node.
$c->sql(2, 'CREATE TEMP TABLE takes_numbers (id serial PRIMARY KEY)');
$c->sql(1, q{CREATE TABLE going (id int); CREATE TABLE names (id int PRIMARY KEY, r regclass, a regclass[]); INSERT INTO names VALUES (1, 'going', '{going,names}'); DROP TABLE going});
$c->sql(1, 'ALTER TABLE names ALTER r TYPE text USING r::text, ALTER a TYPE text');
$c->settle;
is($c->sql(2, 'SELECT * FROM names'), $c->sql(1, 'SELECT * FROM names'), 'names of objects that are gone become the same text');

# So has a label of an enum: a column has the value of the node that computed it, an index that of its own node.
$c->sql(1, q{CREATE TYPE feeling AS ENUM ('sad', 'ok'); CREATE TABLE feelings (id int PRIMARY KEY, m feeling); CREATE INDEX feelings_hash ON feelings (hashenum(m)); INSERT INTO feelings SELECT g, (ARRAY['ok', 'sad']::feeling[])[1 + g % 2] FROM generate_series(1, 9) g});
$c->sql(1, q{ALTER TABLE feelings ADD h int GENERATED ALWAYS AS (hashenum(m)) STORED, ADD r bytea DEFAULT record_send(ROW('ok'::feeling)); INSERT INTO feelings (id, m) VALUES (10, 'sad')});
$c->settle;
is($c->sql(2, 'SELECT array_agg(t::text ORDER BY id) FROM feelings t'), $c->sql(1, 'SELECT array_agg(t::text ORDER BY id) FROM feelings t'), 'columns with what is computed of an enum');
is($c->sql($_, q{SET enable_seqscan = off; SELECT count(*) FROM feelings WHERE hashenum(m) = hashenum('sad'::feeling)}), 6, "an index over it, on node $_") for $c->all;
is($c->try(1, 'CREATE TABLE by_number (m feeling) PARTITION BY LIST ((hashenum(m)))')->{sqlstate}, '0A000', 'partitions by it are refused');

# An expression is judged with the cast to its column, and only listed functions are believed.
$c->sql(1, q{CREATE EXTENSION isn; CREATE TYPE dice AS ENUM ('roll'); CREATE TABLE numbered ();
CREATE FUNCTION roll(dice) RETURNS float8 LANGUAGE sql AS 'SELECT random()'; CREATE CAST (dice AS float8) WITH FUNCTION roll AS ASSIGNMENT;
CREATE FUNCTION roll_json(dice) RETURNS json LANGUAGE sql AS 'SELECT to_json(random())'; CREATE CAST (dice AS json) WITH FUNCTION roll_json;
CREATE FUNCTION is_here(bigint) RETURNS bool LANGUAGE sql AS 'SELECT EXISTS (SELECT FROM public.here_only WHERE id = $1)';
CREATE FUNCTION twice(int) RETURNS int RETURN 1; CREATE DOMAIN late AS float8});
$made = 0;
for my $change (
	q{ALTER TABLE %s ADD c float8 DEFAULT 'roll'::dice},
	q{CREATE CAST (dice AS int) WITH FUNCTION hashenum(anyenum); ALTER TABLE %s ADD c int DEFAULT 'roll'::dice::int},
	q{CREATE DOMAIN listed AS int CHECK (is_here(VALUE)); ALTER TABLE %s ADD c listed[] DEFAULT ARRAY[1]},
	q{ALTER TABLE %s ADD c jsonb DEFAULT to_jsonb(ROW('roll'::dice))},
	q{UPDATE %s SET v = chr(233); SET client_encoding = latin1; ALTER TABLE %s ALTER v TYPE bytea USING textsend(v)},
	(map { qq{UPDATE %s SET v = '"' || chr(233) || '"'; ALTER TABLE %s ALTER v TYPE $_->[0] USING v::$_->[0]; SET client_encoding = latin1; ALTER TABLE %s ALTER v TYPE bytea USING $_->[1](v)} }
		[qw(json json_send)], [qw(jsonb jsonb_send)], [qw(jsonpath jsonpath_send)], [qw(tsvector tsvectorsend)], [qw(tsquery tsquerysend)]),
	q{ALTER TABLE %s ADD f float8; UPDATE %s SET f = '-NaN'; ALTER TABLE %s ALTER f TYPE bytea USING float8send(f)},
	q{ALTER TABLE %s ADD f float4; UPDATE %s SET f = '-NaN'; ALTER TABLE %s ADD c bytea GENERATED ALWAYS AS (float4send(f)) STORED},
	q{CREATE TYPE imaged AS (f float8); ALTER TABLE %s ADD k imaged; UPDATE %s SET k.f = '-NaN'; ALTER TABLE %s ADD c bool GENERATED ALWAYS AS (k *= '(NaN)'::imaged) STORED},
	q{CREATE TEXT SEARCH CONFIGURATION pg_temp.c (copy = english); SET default_text_search_config = 'pg_temp.c'; ALTER TABLE %s ALTER v TYPE tsvector USING to_tsvector('the running dogs')},
	q{SELECT isn_weak(true); ALTER TABLE %s ALTER v TYPE isbn13 USING v::isbn13},
	q{SELECT isn_weak(true); ALTER TABLE %s ALTER v TYPE isbn13[] USING ('{' || v || '}')::isbn13[]},
	q{ALTER TABLE %s ADD h regproc DEFAULT 'twice'; CREATE FUNCTION twice(text) RETURNS int RETURN 1; ALTER TABLE %s ADD c int DEFAULT twice(1)},
	q{ALTER TABLE %s ADD a int[] DEFAULT ARRAY[1, NULL]; SET array_nulls = off; ALTER TABLE %s ADD c int DEFAULT twice(1)},
	q{CREATE FUNCTION too_late() RETURNS event_trigger LANGUAGE plpgsql AS 'BEGIN ALTER DOMAIN late SET DEFAULT random(); END';
	CREATE EVENT TRIGGER too_late ON ddl_command_start WHEN TAG IN ('ALTER TABLE') EXECUTE FUNCTION too_late();
	ALTER TABLE %s ADD c late; DROP EVENT TRIGGER too_late})
{
	my $table = 'judged' . ++$made;
	$c->sql(1, "CREATE TABLE $table (id int PRIMARY KEY, v text); INSERT INTO $table VALUES (1, '978-0-11-000533-5'); " . ($change =~ s/%s/$table/gr));
	$c->settle;
	is($c->sql(2, "SELECT t::text FROM $table t"), $c->sql(1, "SELECT t::text FROM $table t"), $change);
}
is($c->sql(2, $for_old_rows), $c->sql(1, $for_old_rows), 'values for old rows arrive, also those whose text does not read back');

$c->sql(1, q{CREATE TABLE by_name (id int PRIMARY KEY, r regclass); CREATE INDEX ON by_name ((r::oid::bigint)); CREATE INDEX ON by_name (regclasssend(r));
INSERT INTO by_name VALUES (1, 'numbered')});
$c->settle;
is($c->sql(2, "SET enable_seqscan = off; SELECT count(*) FROM by_name WHERE $_"), 1, "an index holds the numbers of its own node: $_")
  for q{r::oid::bigint = 'numbered'::regclass::oid::bigint}, q{regclasssend(r) = regclasssend('numbered')};

$c->sql(1, q{CREATE TABLE by_oid (o oid) PARTITION BY LIST (o); CREATE TABLE by_oid_1 (o oid); CREATE TABLE by_text (k text) PARTITION BY LIST (k);
CREATE TYPE pair AS (i int); CREATE TABLE by_pair (k pair) PARTITION BY HASH (k); ALTER TYPE pair ADD ATTRIBUTE j int;
CREATE TABLE by_float (f float8) PARTITION BY LIST (f);
CREATE TYPE shape AS (a int); CREATE TABLE shaped OF shape (CHECK (is_here(a))); INSERT INTO shaped VALUES (1)});
$c->refuses(1, $_->[0], '0A000', $_->[1], $_->[0])
  for [q{CREATE TABLE by_oid_2 PARTITION OF by_oid FOR VALUES IN (1, 'numbered'::regclass)}, qr/cannot be replicated/],
  [q{ALTER TABLE by_oid ATTACH PARTITION by_oid_1 FOR VALUES IN ('numbered'::regclass)}, qr/cannot be replicated/],
  [q{CREATE SCHEMA made_at_once CREATE TABLE p (o oid) PARTITION BY LIST (o) CREATE TABLE p_1 PARTITION OF p FOR VALUES IN ('numbered'::regclass)}, qr/cannot be replicated/],
  [q{CREATE TABLE by_float_1 PARTITION OF by_float FOR VALUES IN ('roll'::dice)}, qr/cannot be replicated/],
  [q{CREATE FUNCTION meddle() RETURNS event_trigger LANGUAGE plpgsql AS 'BEGIN UPDATE judged1 SET v = v || 1; END';
	CREATE EVENT TRIGGER meddle ON table_rewrite EXECUTE FUNCTION meddle(); ALTER TABLE judged1 ALTER v TYPE text USING v || 2}, qr/while it is altered/],
  [q{CREATE FUNCTION thin() RETURNS int LANGUAGE plpgsql AS 'BEGIN DELETE FROM child; RETURN 1; END'; ALTER TABLE parent ADD w int DEFAULT thin()}, qr/while it is altered/],
  ['CREATE FUNCTION of_row(filled) RETURNS int RETURN 1; CREATE TEMP TABLE filled (); DROP FUNCTION IF EXISTS of_row(filled), twice(text)', qr/cannot be replicated/],
  ['ALTER FUNCTION liar() RESET mgrepl.stored SECURITY DEFINER', qr/cannot be replicated/],
  ['ALTER TYPE pair ADD ATTRIBUTE d dice', qr/partitioned by hash/],
  ['ALTER TYPE shape ALTER ATTRIBUTE a TYPE bigint CASCADE', qr/cannot be replicated/],
  map { [qq{CREATE TYPE pg_temp.e AS ENUM ('a'); CREATE COLLATION pg_temp.c (locale = 'C');
	CREATE OPERATOR pg_temp.+ (function = int4pl, leftarg = int, rightarg = int); $_}, qr/names a temporary object/] }
  q{CREATE TABLE by_text_1 PARTITION OF by_text FOR VALUES IN ('a'::e::text)},
  'ALTER TABLE judged1 ALTER v TYPE text USING upper(v COLLATE pg_temp.c)',
  'ALTER TABLE judged1 ALTER id TYPE int USING id OPERATOR(pg_temp.+) 1',
  q{ALTER TABLE judged1 ADD d text DEFAULT 'a'::e::text, ALTER d SET DEFAULT 'b'};

$c->sql(1, q{CREATE TYPE shell; CREATE FUNCTION husk_out(shell) RETURNS cstring LANGUAGE internal IMMUTABLE STRICT SET a.b = 1 AS 'int4out'});
$c->settle;
is($c->sql(2, q{SELECT proconfig FROM pg_proc WHERE proname = 'husk_out'}), '{a.b=1}', 'a function of a shell type has its settings');

# Other nodes ask neither a domain about INITCOND nor a validator about options.
$c->sql(1, q{CREATE DOMAIN known AS int CHECK (is_here(VALUE)); CREATE FUNCTION keep(known, int) RETURNS known RETURN $1;
CREATE AGGREGATE kept(int) (sfunc = keep, stype = known, initcond = '1');
CREATE TABLE validated (options text); CREATE FUNCTION validate(text[], oid) RETURNS bool LANGUAGE sql AS 'INSERT INTO public.validated VALUES ($1::text) RETURNING true';
CREATE FOREIGN DATA WRAPPER w VALIDATOR validate OPTIONS (a '1'); CREATE SERVER s FOREIGN DATA WRAPPER w; CREATE USER MAPPING FOR PUBLIC SERVER s;
CREATE FOREIGN TABLE far (a int OPTIONS (b '2')) SERVER s; ALTER FOREIGN TABLE far ADD b int OPTIONS (c '3'); ALTER SERVER s OPTIONS (d '4')});
$c->settle;
is($c->sql(2, q{SELECT count(*), to_regproc('kept') FROM validated}), '7|kept', 'an aggregate is made, and a validator has written once for each call');

# Rows of an unlogged table are each node's own; then those of the node that says so are everybody's.
$c->sql(1, 'CREATE TABLE moves (id int PRIMARY KEY, v int); INSERT INTO moves VALUES (1, 1); ALTER TABLE moves SET UNLOGGED');
$c->settle;
$c->sql(2, 'INSERT INTO moves VALUES (2, 2)');
$c->sql(1, 'INSERT INTO moves VALUES (3, 3)');
is($c->sql(2, 'SELECT array_agg(id ORDER BY id) FROM moves'), '{1,2}', 'an unlogged table keeps its rows on every node, new ones stay where they are written');
$c->sql(1, 'ALTER TABLE moves SET LOGGED');
$c->settle;
$c->sql(2, 'INSERT INTO moves VALUES (4, 4)');
$c->settle;
is($c->sql($_, 'SELECT array_agg(id ORDER BY id) FROM moves'), '{1,3,4}', "logged again, it is the same on node $_") for $c->all;

$c->sql(1, 'ALTER TABLE moves ADD r float8 DEFAULT random(), SET UNLOGGED');
$c->settle;
is($c->sql(2, 'SELECT count(r) FROM moves'), 3, 'it keeps them also when the same statement computes values');
$c->sql(2, 'ALTER TABLE moves SET LOGGED');

# What restores data without triggers does not stop the capture of rows.
$c->sql(1, 'ALTER TABLE refers DISABLE TRIGGER ALL; INSERT INTO refers VALUES (77); ALTER TABLE refers ENABLE TRIGGER ALL; INSERT INTO refers VALUES (2)');
$c->settle;
is($c->sql($_, 'SELECT array_agg(id ORDER BY id) FROM refers'), '{1,2,77}', "rows without triggers on node $_") for $c->all;
is($c->try(2, 'INSERT INTO refers VALUES (78)')->{sqlstate}, '23503', 'triggers are back on the other node');

# So may the owner of a table, if no trigger of the system is on it.
$c->sql(1, q{CREATE ROLE loader; CREATE TABLE loaded (id int PRIMARY KEY); ALTER TABLE loaded OWNER TO loader;
CREATE FUNCTION no_row() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NULL; END'; CREATE TRIGGER no_row BEFORE INSERT ON loaded FOR EACH ROW EXECUTE FUNCTION no_row()});
$c->sql(1, 'SET ROLE loader; ALTER TABLE loaded DISABLE TRIGGER ALL; INSERT INTO loaded VALUES (1); ALTER TABLE loaded ENABLE TRIGGER ALL; INSERT INTO loaded VALUES (2)');
$c->settle;
is($c->sql(2, 'INSERT INTO loaded VALUES (3); SELECT array_agg(id) FROM loaded'), '{1}', 'a row without triggers, by the owner');
$c->sql(1, 'ALTER TABLE loaded ADD UNIQUE (id) DEFERRABLE');
is($c->try(1, 'SET ROLE loader; ALTER TABLE loaded DISABLE TRIGGER ALL')->{sqlstate}, '42501', 'a trigger of the system');

# The same everywhere.
for my $change (
	'ADD COLUMN a timestamptz DEFAULT now()', q{ADD COLUMN b timestamptz DEFAULT 'now'}, 'ADD COLUMN c name DEFAULT current_user',
	q{ADD COLUMN d regclass DEFAULT 'filled'}, 'ADD COLUMN e date DEFAULT CURRENT_DATE', 'ALTER COLUMN v TYPE float8 USING v * 2',
	'ADD COLUMN f text DEFAULT CURRENT_TIME', 'ADD COLUMN g float8 GENERATED ALWAYS AS (v + 1) STORED')
{
	my $r = $c->try(1, "ALTER TABLE filled $change");
	ok($r->{ok}, "the same: $change") or diag($r->{err});
}
$c->refuses(1, 'CREATE TABLE list_7 PARTITION OF list FOR VALUES IN ((random() * 1000)::int)', '0A000', qr/cannot be replicated/, 'a random bound');
$c->refuses(1, 'ALTER TABLE list ATTACH PARTITION list_8 FOR VALUES IN (liar()::int)', '0A000', qr/cannot be replicated/, 'a bound by a function');
for my $sql ('ALTER TABLE list ATTACH PARTITION list_8 FOR VALUES IN (7 + 1)',
	q{CREATE TABLE range_1 PARTITION OF range FOR VALUES FROM (MINVALUE) TO (now())},
	q{CREATE TABLE range_2 PARTITION OF range FOR VALUES FROM (now()) TO ('infinity')})
{
	my $r = $c->try(1, $sql);
	ok($r->{ok}, $sql) or diag($r->{err});
}
$c->refuses(1, 'CREATE SCHEMA made_at_once CREATE TABLE list_7 PARTITION OF public.list FOR VALUES IN ((random() * 1000)::int)', '0A000', qr/cannot be replicated/, 'a random bound in a new schema');
$c->sql(1, q{CREATE TYPE mood AS ENUM ('sad', 'happy')});
$c->refuses(1, $_, '0A000', qr/partitioned by hash/, $_) for 'CREATE TABLE moods (m mood) PARTITION BY HASH (m)', 'CREATE SCHEMA made_at_once CREATE TABLE moods (m mood) PARTITION BY HASH (m)',
  'CREATE TEMP TABLE hidden (); CREATE TABLE hidden (m mood) PARTITION BY HASH (m)', 'CREATE TABLE pg_am (m mood) PARTITION BY HASH (m)';

# What a default calls is called once, though it says that it is stable, and the table is empty.
$c->sql(1, q{CREATE TABLE called (v int); CREATE TABLE calls (id int); CREATE TABLE calls_too (id int); INSERT INTO calls VALUES (1);
CREATE FUNCTION volatile_call() RETURNS int LANGUAGE plpgsql AS $$ BEGIN INSERT INTO public.called VALUES (1); RETURN 1; END $$;
CREATE FUNCTION stable_call() RETURNS int LANGUAGE plpgsql STABLE AS $$ BEGIN RETURN public.volatile_call(); END $$;
ALTER TABLE calls ADD c int NOT NULL DEFAULT stable_call(); ALTER TABLE calls_too ADD c int DEFAULT stable_call()});
$c->settle;
is($c->sql(2, 'SELECT count(*) FROM called'), $c->sql(1, 'SELECT count(*) FROM called'), 'what a default writes is written once');

# What a query computes travels as rows, and is computed once.
my $s = $c->session(1);
for my $sql ('CREATE MATERIALIZED VIEW mv AS SELECT g AS id, random() AS r FROM generate_series(1, 50) g', 'CREATE UNIQUE INDEX ON mv (id)',
	'REFRESH MATERIALIZED VIEW mv', 'REFRESH MATERIALIZED VIEW CONCURRENTLY mv', 'REFRESH MATERIALIZED VIEW mv WITH NO DATA', 'REFRESH MATERIALIZED VIEW mv',
	'CREATE MATERIALIZED VIEW IF NOT EXISTS mv AS SELECT 1',
	q{CREATE TABLE made WITH (fillfactor = 50) AS SELECT g AS id, random() AS r, clock_timestamp() AS t, 'x'::name COLLATE "C" AS c FROM generate_series(1, 50) g},
	'SELECT id, random() AS r INTO made_2 FROM made', 'CREATE TEMP TABLE tmp AS SELECT 1 AS a', 'CREATE TABLE made_3 AS SELECT * FROM tmp',
	'PREPARE p(int) AS SELECT $1 AS a, clock_timestamp() AS t', 'CREATE TABLE made_4 AS EXECUTE p(7)', 'CREATE TABLE made_5 AS SELECT 1 AS a WITH NO DATA',
	'CREATE TABLE IF NOT EXISTS made_5 AS SELECT 1 AS a',
	'CREATE SCHEMA tenant', q{CREATE TABLE made_11 AS SELECT set_config('search_path', 'tenant, public', false) AS a}, 'RESET search_path',
	'CREATE STATISTICS st ON a, b FROM corr', 'ANALYZE corr', 'CREATE TABLE made_6 AS SELECT stxdndistinct, stxddependencies, stxdmcv FROM pg_statistic_ext_data',
	'CREATE TABLE made_7 AS SELECT oid, relacl, relpartbound FROM pg_class', 'CREATE TABLE made_8 AS SELECT adbin FROM pg_attrdef', 'CREATE TABLE made_10 AS SELECT * FROM pg_proc WHERE pronargs < 2 LIMIT 100',
	'CREATE ROLE gone', q{CREATE TABLE rights AS SELECT makeaclitem('gone'::regrole, 10::oid, 'SELECT', true) AS a}, 'DROP ROLE gone',
	'CREATE TABLE made_9 AS SELECT a, ARRAY[a] AS b FROM rights', 'DROP TABLE rights', 'INSERT INTO made (id) VALUES (1000)')
{
	my $r = $s->run($sql);
	ok($r->{ok}, $sql) or diag($r->{err});
}
$s->quit;
$c->settle;
for my $query ((map { "SELECT string_agg(x::text, ' ' ORDER BY x::text) FROM $_ x" } qw(mv made made_2 made_3 made_4 made_6 made_7 made_8 made_9 made_10 made_11)),
	q{SELECT string_agg(relname || coalesce(reloptions::text, '') || relispopulated, ' ' ORDER BY relname) FROM pg_class WHERE relname ~ '^(made|mv)'},
	q{SELECT string_agg(attname || format_type(atttypid, atttypmod) || attcollation::regcollation, ' ' ORDER BY attnum) FROM pg_attribute WHERE attrelid = 'made'::regclass AND attnum > 0})
{
	is($c->sql(2, $query), $c->sql(1, $query), $query);
}

is($c->sql(2, $_), $c->sql(1, $_), $_) for 'SELECT string_agg(pg_get_expr(relpartbound, oid), $$ $$ ORDER BY relname) FROM pg_class WHERE relispartition';
# An index whose function fails elsewhere puts nobody out.
my $here = $c->node(1)->name;
$c->sql(1, qq{CREATE FUNCTION only_here(int) RETURNS int LANGUAGE plpgsql IMMUTABLE AS
	\$\$ BEGIN IF current_setting('mgrepl.node_name') <> '$here' THEN RAISE 'not here'; END IF; RETURN 1; END \$\$});
my $by_function = 'CREATE INDEX by_function ON filled (only_here(id))';
$c->refuses(1, $by_function, 'P0001', qr/cannot apply the transaction: not here/, 'the trial refuses such an index');
$c->{may_differ} = qr/index public.by_function|column v of table public.filled/;
$c->unconfirmed(1, $by_function);
$c->unconfirmed(1, 'INSERT INTO filled (id) VALUES (2)');
$c->settle;
is($c->sql(2, q{SELECT indisvalid FROM pg_index WHERE indexrelid = 'by_function'::regclass}), 'f', 'an index that cannot be built there is not used there');
$c->sql(1, q{CREATE OR REPLACE FUNCTION only_here(int) RETURNS int LANGUAGE sql IMMUTABLE AS 'SELECT 1'});
$c->settle;
$c->sql(2, 'REINDEX INDEX by_function');
is($c->sql(2, q{SELECT indisvalid FROM pg_index WHERE indexrelid = 'by_function'::regclass}), 't', 'until REINDEX has built it');

# A function that an index calls writes all the same: what it writes is written once, or nothing is.
$c->sql(1, q{
CREATE TABLE noted (v int);
CREATE FUNCTION note(int) RETURNS int LANGUAGE plpgsql AS $$ BEGIN INSERT INTO public.noted VALUES ($1); RETURN $1; EXCEPTION WHEN division_by_zero THEN RETURN 0; END $$;
CREATE FUNCTION notes(int) RETURNS int LANGUAGE plpgsql IMMUTABLE AS $$ BEGIN RETURN public.note($1); END $$;
CREATE TABLE with_notes (a int);
CREATE INDEX ON with_notes (notes(a));
INSERT INTO with_notes VALUES (1), (2);
CREATE MATERIALIZED VIEW mv_notes AS SELECT id AS a FROM parent;
CREATE MATERIALIZED VIEW mv_writes AS SELECT id AS a FROM parent WITH NO DATA;
CREATE INDEX ON mv_writes (notes(a));
REFRESH MATERIALIZED VIEW mv_writes;
CREATE TABLE own (a int);
CREATE FUNCTION add_own(int) RETURNS int LANGUAGE plpgsql AS $$ BEGIN INSERT INTO public.own VALUES (2); RETURN $1; END $$;
CREATE FUNCTION adds_own(int) RETURNS int LANGUAGE plpgsql IMMUTABLE AS $$ BEGIN IF $1 = 1 THEN RETURN public.add_own($1); END IF; RETURN $1; END $$;
CREATE INDEX ON own (adds_own(a));
});
$c->sql(1, q{
CREATE ROLE owner;
GRANT CREATE ON SCHEMA public TO owner;
CREATE TABLE callers (name text);
GRANT INSERT ON callers TO owner;
SET ROLE owner;
CREATE FUNCTION call(int) RETURNS int LANGUAGE plpgsql AS $$ BEGIN INSERT INTO public.callers VALUES (current_user); RETURN $1; END $$;
CREATE FUNCTION calls(int) RETURNS int LANGUAGE plpgsql IMMUTABLE AS $$ BEGIN RETURN public.call($1); END $$;
CREATE MATERIALIZED VIEW mv_owned AS SELECT 1 AS a WITH NO DATA;
CREATE INDEX ON mv_owned (a) WHERE calls(a) > 0;
RESET ROLE;
REFRESH MATERIALIZED VIEW mv_owned;
});
is($c->sql(1, 'SELECT DISTINCT name FROM callers'), 'owner', 'functions of an index have the rights of its owner, though a superuser refreshes');
$c->refuses(1, 'CREATE UNIQUE INDEX ON mv_notes (a) WHERE notes(a) > 0', '0A000', qr/functions of indexes cannot write/, 'an index whose building writes');
$c->refuses(1, 'INSERT INTO own VALUES (1)', '0A000', qr/writes to the index's own table/, 'a function that writes to the table of its index');


# A constraint is looked at where it is made; what its function writes travels.
$c->sql(1, q{
CREATE TABLE looked_at (id int PRIMARY KEY);
CREATE TABLE looks (id int);
INSERT INTO looked_at VALUES (1), (2);
CREATE FUNCTION looks(int) RETURNS bool LANGUAGE plpgsql AS $$ BEGIN INSERT INTO looks VALUES ($1); RETURN true; END $$;
ALTER TABLE looked_at ADD CHECK (looks(id));
});
$c->settle;
is($c->sql(2, q{SELECT string_agg(id::text, ' ' ORDER BY id) FROM looks}), '1 2', 'a CHECK that writes has written once');

# The query sees what its transaction sees.
{
	my $reader = $c->session(1);
	$reader->run('BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT count(*) FROM looked_at');
	$c->sql(1, 'INSERT INTO looked_at VALUES (3)');
	$reader->run($_) for 'CREATE TABLE seen AS SELECT * FROM looked_at', 'CREATE MATERIALIZED VIEW mv_seen AS SELECT * FROM looked_at', 'REFRESH MATERIALIZED VIEW mv_seen', 'COMMIT';
	$reader->quit;
	is($c->sql(1, 'SELECT (SELECT count(*) FROM seen), (SELECT count(*) FROM mv_seen)'), '2|2', 'REPEATABLE READ holds for a query that makes a table');
}

# Who reads a view while another node refreshes it goes on, and finds it as it was, or new, but never empty.
{
	$c->sql(1, q{CREATE TABLE shown (id int PRIMARY KEY, v numeric); INSERT INTO shown SELECT g, g FROM generate_series(1, 40) g;
CREATE MATERIALIZED VIEW mv_read AS SELECT * FROM shown; CREATE UNIQUE INDEX ON mv_read (id); CREATE INDEX ON mv_read ((v * 2)) WHERE v > 3; CREATE MATERIALIZED VIEW mv_made_anew AS SELECT * FROM shown});
	$c->settle;
	my $reader = $c->session(2);
	$reader->run('BEGIN ISOLATION LEVEL REPEATABLE READ');
	is($reader->run('SELECT sum(v) FROM mv_read')->{out}, 820, 'node 2 reads a view');
	$c->sql(1, q{UPDATE shown SET v = v + 1 WHERE id = 1; UPDATE shown SET v = 2.0 WHERE id = 2; DELETE FROM shown WHERE id = 3; INSERT INTO shown VALUES (50, 50);
REFRESH MATERIALIZED VIEW CONCURRENTLY mv_read; REFRESH MATERIALIZED VIEW mv_made_anew});
	$c->settle;
	is($reader->run('SELECT sum(v) FROM mv_read')->{out}, 820, 'node 1 refreshes it CONCURRENTLY: the reader sees it as it was');
	is($reader->run('SELECT count(*) FROM mv_made_anew')->{out}, 40, 'one that was made anew is not empty to an older snapshot');
	ok($reader->run('COMMIT')->{ok}, 'and goes on to the end');
	$reader->quit;
	$c->sql(2, q{BEGIN; DELETE FROM shown WHERE id = 4; REFRESH MATERIALIZED VIEW CONCURRENTLY mv_read; INSERT INTO shown VALUES (4, 44); SAVEPOINT s; REFRESH MATERIALIZED VIEW CONCURRENTLY mv_read;
ROLLBACK TO s; REFRESH MATERIALIZED VIEW CONCURRENTLY mv_read; UPDATE shown SET v = 0 WHERE id > 30; REFRESH MATERIALIZED VIEW mv_read; DELETE FROM shown WHERE id > 35; REFRESH MATERIALIZED VIEW CONCURRENTLY mv_read; COMMIT});
	$c->settle;
	is($c->sql($_, 'SELECT count(*), sum(v) FROM mv_read'), $c->sql(2, 'SELECT count(*), sum(v) FROM shown'), "refreshed several times in a transaction, it is right on node $_") for $c->all;
}

$c->sql(1, q{CREATE TEMP TABLE takes_numbers (a text); CREATE TABLE goes (); CREATE TABLE in_a_row (r regclass); INSERT INTO in_a_row VALUES ('goes')});
$c->sql(1, $_) for 'DROP TABLE goes', 'ALTER TABLE in_a_row ALTER r TYPE text USING to_json(ROW(r))';
$c->settle;
is($c->sql(2, 'TABLE in_a_row'), $c->sql(1, 'TABLE in_a_row'), 'the number of a dropped table is the same everywhere, also out of an anonymous row');

# An older snapshot reads no later commit in a table whose rows have travelled.
{
	$c->sql(1, 'CREATE TABLE refilled (v int); CREATE TABLE vacuumed (v int); INSERT INTO refilled VALUES (100); INSERT INTO vacuumed VALUES (100)');
	$c->sql(1, 'CREATE TABLE routed (id int PRIMARY KEY) PARTITION BY LIST (id); CREATE TABLE routed_to PARTITION OF routed DEFAULT');
	$c->settle;
	my $reader = $c->session(2);
	$reader->run('BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1; SAVEPOINT s');
	$c->sql(1, $_) for 'UPDATE refilled SET v = 0', q{ALTER TABLE refilled ADD tenant text DEFAULT random()},
	  'CREATE TABLE made_later AS SELECT * FROM refilled', 'UPDATE vacuumed SET v = 0', 'ALTER TABLE vacuumed ADD c int DEFAULT 1', 'GRANT ALL ON vacuumed TO public',
	  'INSERT INTO routed VALUES (1)', 'ALTER TABLE routed ADD r float8 DEFAULT random()';
	$c->settle;
	$c->sql(2, 'VACUUM FULL vacuumed');
	for my $read ('SELECT v FROM refilled', q{COPY refilled TO '/dev/null'}, 'INSERT INTO routed VALUES (1) ON CONFLICT (id) DO UPDATE SET r = 0')
	{
		is($reader->run($read)->{sqlstate}, '40001', "an older snapshot is refused a table that was filled anew: $read");
		$reader->run('ROLLBACK TO s');
	}
	is($reader->run('SELECT count(*) FROM made_later')->{out}, 0, 'it finds a later table empty');
	is($reader->run('SELECT v FROM vacuumed')->{out}, 100, 'and reads one that has kept its rows as it was');
	$reader->run('ROLLBACK; BEGIN ISOLATION LEVEL REPEATABLE READ');
	is($reader->run('SELECT v FROM refilled')->{out}, 0, 'the next transaction reads the new rows');
	$reader->quit;
}

# What EXPLAIN ANALYZE makes is made.
$c->sql(1, $_) for 'EXPLAIN ANALYZE CREATE TABLE explained AS SELECT random() AS r FROM generate_series(1, 9)',
  'EXPLAIN ANALYZE CREATE MATERIALIZED VIEW mv_explained AS SELECT random() AS r FROM explained',
  'EXPLAIN ANALYZE CREATE TABLE IF NOT EXISTS explained AS SELECT 1 AS other',
  'EXPLAIN CREATE TABLE not_made AS SELECT 1';
$c->settle;
is($c->sql(2, q{SELECT count(*), to_regclass('not_made') FROM mv_explained}), '9|', 'EXPLAIN ANALYZE of CREATE TABLE AS makes it everywhere');

# What nobody has thought of: a definition that is another one afterwards is told where it is.
my %before = map { $_ => $c->status($_, 'definitions_differ') } $c->all;
$c->sql(2, 'SET mgrepl.replicate = off; ALTER TABLE filled ALTER v SET DEFAULT 5');
$c->refuses(1, 'ALTER TABLE filled ALTER v SET STATISTICS 10', '55000', qr/column v of table public.filled/, 'the trial refuses to alter it');
$c->unconfirmed(1, 'ALTER TABLE filled ALTER v SET STATISTICS 10');
$c->settle;
like(join('', $c->definitions_that_differ(2)), qr/: column v of table public.filled has a different definition on this node/, 'a default that is another one on node 2 is told there');
is($c->status($_, 'definitions_differ') - $before{$_}, $_ - 1, "and counted (node $_)") for $c->all;
$c->sql(2, 'SET mgrepl.replicate = off; ALTER TABLE filled ALTER v DROP DEFAULT');
is($c->status($_, 'node_state'), 'SYNCED', "node $_ is well") for $c->all;
$c->same_content('at the end');
done_testing();
