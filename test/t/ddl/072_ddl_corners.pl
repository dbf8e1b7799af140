# Statements that one server takes, and that another node would carry out otherwise or not at
# all: each has the same outcome on all nodes, or is refused before anything has happened.

use strict;
use warnings;

use MgCluster;
use MgUnlogged;
use PostgreSQL::Test::Utils qw(slurp_file);
use Test::More;

MgLogs::expect(qr/changes to unlogged table/);

my $c = MgUnlogged->new(nodes => 2, calm => 1, conf => "wal_level = logical\nwal_retrieve_retry_interval = 100ms\n", setup => q{
CREATE ROLE u;
CREATE ROLE o;
CREATE ROLE apart NOINHERIT IN ROLE o;
GRANT CREATE ON SCHEMA public TO u, o, apart;
CREATE TABLE log (x int);
CREATE FUNCTION logs(int) RETURNS bool LANGUAGE sql AS 'INSERT INTO public.log VALUES ($1) RETURNING true';
CREATE FUNCTION port() RETURNS int STABLE LANGUAGE sql AS $$ SELECT current_setting('port')::int $$;

-- A cluster takes no such foreign key, but a database may bring one.
CREATE TABLE mixed (id int PRIMARY KEY, v int) PARTITION BY RANGE (id);
CREATE TABLE common PARTITION OF mixed FOR VALUES FROM (0) TO (10);
CREATE UNLOGGED TABLE own PARTITION OF mixed FOR VALUES FROM (10) TO (20);
CREATE TABLE refers (id int REFERENCES mixed);
});

# From here on the nodes give other numbers to what they make.
$c->sql(2, 'CREATE TEMP TABLE shift (a text PRIMARY KEY)');

# Both nodes have carried it out, and the query gives the same on them.
sub same
{
	my ($name, $sql, $query, $expected) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	$c->sql(1, $sql);
	$c->settle;
	is($c->sql(2, $query), $expected // $c->sql(1, $query), $name);
	return;
}

sub refused { local $Test::Builder::Level = $Test::Builder::Level + 1; return $c->refuses(1, $_[1], '0A000', qr/cannot be replicated/, $_[0]) }

# ---- definitions as an ordinary restore leaves them ----
{
	my $check = q{CONSTRAINT c CHECK (a BETWEEN 1 AND 5 AND v IN ('a', 'b'))};
	$c->sql(1, qq{CREATE TABLE dumped (a int, v varchar(5), $check); CREATE TABLE dumped_parts (LIKE dumped INCLUDING ALL) PARTITION BY LIST (a);
		CREATE TYPE sorted AS ENUM ('a', 'c'); ALTER TYPE sorted ADD VALUE 'b' BEFORE 'c'});
	$c->settle;
	my $text = $c->sql(2, q{SELECT pg_get_constraintdef(oid) FROM pg_constraint WHERE conrelid = 'dumped'::regclass});
	$c->sql(2, qq{SET mgrepl.replicate = off; DROP TYPE sorted; CREATE TYPE sorted AS ENUM ('a', 'b', 'c');} . join '', map { "ALTER TABLE $_ DROP CONSTRAINT c, ADD CONSTRAINT c $text;" } qw(dumped dumped_parts));
	same('a constraint in other words does not hinder INHERIT and ATTACH PARTITION', qq{CREATE TABLE dumped_heir (v varchar(5), a int, $check); ALTER TABLE dumped_heir INHERIT dumped;
		CREATE TABLE dumped_part (v varchar(5), a int, $check); ALTER TABLE dumped_parts ATTACH PARTITION dumped_part DEFAULT},
		q{SELECT count(*) FROM pg_constraint WHERE conrelid::regclass::text ~ '^dumped' AND contype = 'c' AND coninhcount = 1}, 2);
	is($c->try(2, q{INSERT INTO dumped_part VALUES ('a', 1); INSERT INTO dumped_part VALUES ('a', 6)})->{sqlstate}, '23514', 'and holds');
	my $offset = -s $c->node(2)->logfile;
	$c->sql(1, q{ALTER TYPE sorted ADD VALUE 'd'});
	$c->settle;
	unlike(slurp_file($c->node(2)->logfile, $offset), qr/definitions differ/, 'labels in the same order are no difference');
	$c->sql(1, 'DROP TABLE dumped, dumped_parts CASCADE');
}

# ---- deleted rows that a snapshot of the other node keeps ----
{
	$c->sql(1, q{CREATE TABLE cleaned (id int PRIMARY KEY, a text, b text);
		INSERT INTO cleaned VALUES (1, 'no number', (SELECT string_agg(md5(g::text), '') FROM generate_series(1, 200) g)), (2, '2', 'short')});
	$c->settle;
	my $old = $c->session(2);
	$old->run('BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1');
	$c->sql(1, 'DELETE FROM cleaned WHERE id = 1');
	MgCluster::wait_for('no snapshot of node 1 to keep the row', sub { $c->try(1, 'BEGIN; CREATE INDEX ON cleaned ((a::int)); ROLLBACK')->{ok} });
	same('indexes that could not hold a deleted row are built', 'CREATE UNIQUE INDEX ON cleaned ((a::int)); CREATE INDEX ON cleaned ((a::int + 1)); ALTER TABLE cleaned ADD UNIQUE (b)',
		q{SELECT count(*) FROM pg_index WHERE indrelid = 'cleaned'::regclass AND indisvalid}, 4);
	like($old->run(q{SET enable_seqscan = off; SELECT id FROM cleaned WHERE b < 'short'})->{out}, qr/^1$/m, 'and the old snapshot still finds that row');
	$old->quit;
	is($c->sql(2, 'SET enable_seqscan = off; SELECT id FROM cleaned WHERE a::int = 2'), 2, 'others find theirs');
}

# ---- what else lies otherwise on the other node ----
same('an index over a value that the origin holds in another compression', q{CREATE TABLE packed (a text COMPRESSION lz4);
	INSERT INTO packed SELECT repeat(string_agg(chr(33 + (random() * 93)::int), ''), 5) FROM generate_series(1, 2000);
	CREATE TABLE repacked AS TABLE packed; CREATE UNIQUE INDEX ON repacked (a)}, 'SET enable_seqscan = off; SELECT count(*) FROM repacked WHERE a = (TABLE packed)', 1)
  if $c->sql(1, q{SELECT 'lz4' = ANY (enumvals) FROM pg_settings WHERE name = 'default_toast_compression'}) eq 't';
ok($c->try(2, 'REINDEX TABLE repacked; VACUUM FULL repacked')->{ok}, 'which the other node can build again') if $c->sql(1, q{SELECT to_regclass('repacked')});
$c->sql(1, 'DROP TABLE IF EXISTS repacked');	# amcheck cannot form such an entry
same('a value that was copied compressed fits into GiST', q{CREATE TABLE squeezed AS SELECT repeat('abc', 10000) AS v;
	CREATE TABLE beside (v text, p int4range); ALTER TABLE beside ALTER v SET STORAGE EXTERNAL, ADD EXCLUDE USING gist (p WITH &&) INCLUDE (v);
	INSERT INTO beside SELECT v, '[1,2)' FROM squeezed; CREATE INDEX ON beside USING gist (p) INCLUDE (v)},
	q{SELECT length(v), (SELECT count(*) FROM pg_index WHERE indrelid = 'beside'::regclass AND indisvalid) FROM beside}, '30000|2');
ok($c->try(2, q{UPDATE beside SET p = '[2,3)'})->{ok}, 'and the other node can change that row');
{
	my @columns = map { "c$_" } 1 .. 24;
	same('many short ones fit into an entry, and into a row', sprintf(q{CREATE TABLE shorts (%s) WITH (toast_tuple_target = 128); INSERT INTO shorts SELECT %s FROM repeat('x', 400) x;
		CREATE TABLE entered (LIKE shorts); CREATE UNIQUE INDEX ON entered (%s); INSERT INTO entered TABLE shorts;
		CREATE TABLE unpacked (LIKE shorts); ALTER TABLE unpacked %s; INSERT INTO unpacked TABLE shorts},
		join(', ', map { "$_ text" } @columns), join(', ', ('x') x @columns), join(', ', @columns[ 0 .. 7 ]), join(', ', map { "ALTER $_ SET STORAGE PLAIN" } @columns)),
		'SELECT length(e.c1), length(p.c24) FROM entered e, unpacked p', '400|400');
}
same('a table is written anew whose long value is compressed at the origin only', q{CREATE TABLE compressed AS SELECT repeat('x', 50000) AS a; CREATE TABLE repacks (id int, a text);
	ALTER TABLE repacks ALTER a SET STORAGE EXTERNAL; INSERT INTO repacks SELECT 1, a FROM compressed; ALTER TABLE repacks ALTER a SET STORAGE PLAIN; ALTER TABLE repacks ALTER id TYPE bigint},
	'SELECT length(a) FROM repacks', 50000);
same('a table becomes a view where VACUUM has not cleared the mark of its indexes', q{CREATE TABLE becomes (a int); CREATE INDEX gone ON becomes (a); DROP INDEX gone; VACUUM becomes;
	CREATE RULE "_RETURN" AS ON SELECT TO becomes DO INSTEAD SELECT 1 AS a}, 'TABLE becomes', 1)
  if $c->major < 16;
$c->sql(1, q{CREATE TABLE referred (id int PRIMARY KEY) PARTITION BY LIST (id); CREATE TABLE to_referred (id int CONSTRAINT one REFERENCES referred CONSTRAINT two REFERENCES referred)});
$c->settle;
$c->sql(2, q{SET mgrepl.replicate = off; ALTER TABLE to_referred RENAME CONSTRAINT one TO moved; ALTER TABLE to_referred RENAME CONSTRAINT moved TO one; VACUUM FULL pg_constraint});
same('the parts of two equal foreign keys for a new partition have the same names everywhere', 'CREATE TABLE referred_1 PARTITION OF referred FOR VALUES IN (1)',
	q{SELECT string_agg(c.conname || ' ' || p.conname, ', ' ORDER BY c.conname) FROM pg_constraint c JOIN pg_constraint p ON p.oid = c.conparentid WHERE c.conrelid = 'to_referred'::regclass});

# ---- an index that is given up ----
$c->sql(1, 'CREATE TABLE words (a text)');
$c->settle;
$c->sql(2, 'SET mgrepl.replicate = off; CREATE INDEX of_numbers ON words ((a::int))');
same('several rows of one statement that it cannot hold', q{INSERT INTO words VALUES ('one'), ('two'), ('three')},
	q{SELECT count(*), (SELECT indisready FROM pg_index WHERE indrelid = 'words'::regclass) FROM words}, '3|f');
$c->sql(2, 'SET mgrepl.replicate = off; DROP INDEX of_numbers');

# ---- what is said in a statement's place needs no more rights than the statement ----
$c->sql(1, q{CREATE SCHEMA hidden; CREATE TYPE hidden.mood AS ENUM ('sad'); CREATE COLLATION hidden.c FROM "C";
	CREATE TABLE source (m hidden.mood, ms hidden.mood[], t varchar(5) COLLATE hidden.c); INSERT INTO source VALUES ('sad', '{sad}', 'x'); GRANT SELECT ON source TO u;
	CREATE FUNCTION takes(hidden.mood) RETURNS int LANGUAGE sql AS 'SELECT 1'; ALTER FUNCTION takes OWNER TO u;
	CREATE TABLE whole (id int PRIMARY KEY, n int) PARTITION BY RANGE (id); CREATE TABLE hidden.part PARTITION OF whole DEFAULT;
	ALTER TABLE whole OWNER TO u; ALTER TABLE hidden.part OWNER TO u; INSERT INTO whole VALUES (1, 1)});
same('a table of types and collations in a schema that the role may not use', 'SET ROLE u; CREATE TABLE copied AS TABLE source', 'TABLE copied', 'sad|{sad}|x');
same('a setting of a function that takes such a type', q{SET ROLE u; ALTER FUNCTION takes SET work_mem = '1MB'}, q{SELECT proconfig FROM pg_proc WHERE proname = 'takes'}, '{work_mem=1MB}');
same('new values in a partition in such a schema', 'SET ROLE u; ALTER TABLE whole ADD p int DEFAULT port(); ALTER TABLE whole ADD r float DEFAULT random()', 'TABLE whole');
same('new values in a table that the role gives away', 'SET ROLE apart; CREATE TABLE given AS SELECT 1 AS id; ALTER TABLE given ADD r float DEFAULT random(), OWNER TO o', 'TABLE given');
same('a query that takes another role', q{CREATE TABLE owned AS SELECT set_config('role', 'u', true)}, q{SELECT relowner::regrole FROM pg_class WHERE relname = 'owned'});
same('a comment by lo_compat_privileges', q{SELECT lo_create(4711); SET lo_compat_privileges = on; SET ROLE u; COMMENT ON LARGE OBJECT 4711 IS 'x'}, q{SELECT obj_description(4711, 'pg_largeobject')}, 'x');
same('a table of a role that may not use the schema of the extension', 'REVOKE USAGE ON SCHEMA mgrepl FROM PUBLIC; SET ROLE u; CREATE TABLE hardened (id int); INSERT INTO hardened VALUES (1); RESET ROLE; GRANT USAGE ON SCHEMA mgrepl TO PUBLIC',
	'TABLE hardened', 1);
same('an expression for which the session has raised its stack', "SET max_stack_depth = '6MB'; CREATE VIEW deep AS SELECT 1" . '+1' x 9000 . '; DROP VIEW deep; INSERT INTO hardened VALUES (2)', 'SELECT count(*) FROM hardened', 2);
$c->sql(1, q{CREATE TABLE tenants (id int PRIMARY KEY); ALTER TABLE tenants ENABLE ROW LEVEL SECURITY; CREATE POLICY everything ON tenants USING (true); GRANT ALL ON tenants TO u; SET ROLE u;
	CREATE TABLE orders (tenant int REFERENCES tenants) PARTITION BY LIST (tenant);
	CREATE FUNCTION attaches() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN EXECUTE format('CREATE TABLE orders_%s AS SELECT %1$s AS tenant WHERE %1$s > 1;
		ALTER TABLE orders ATTACH PARTITION orders_%1$s FOR VALUES IN (%1$s)', NEW.id); RETURN NULL; END $$;
	CREATE TRIGGER a AFTER INSERT ON tenants FOR EACH ROW EXECUTE FUNCTION attaches()});
same('an empty partition is attached in the middle of an INSERT into the table that it refers to', 'SET ROLE u; INSERT INTO tenants VALUES (1); INSERT INTO orders VALUES (1)', 'TABLE orders', 1);
same('and one with rows, by a role that reads all of that table', 'INSERT INTO tenants VALUES (2), (5)', 'SELECT sum(tenant) FROM orders', 8);
same('and under its row security', 'SET ROLE u; INSERT INTO tenants VALUES (3), (4)', 'SELECT count(*) FROM tenants', 5);

# ---- values that ALTER TABLE computes ----
$c->sql(1, q{CREATE DOMAIN relation AS regclass; CREATE TABLE numbers (a oid, b relation, c oid); INSERT INTO numbers VALUES ('numbers'::regclass, 'numbers', 'numbers'::regtype)});
same('a number becomes a name', 'ALTER TABLE numbers ALTER a TYPE regclass', 'SELECT a FROM numbers', 'numbers');
same('a name in a domain becomes a number', 'ALTER TABLE numbers ALTER b TYPE oid', 'SELECT b FROM numbers');
same('a function looks a number up', 'ALTER TABLE numbers ALTER c TYPE text USING format_type(c, NULL)', 'SELECT c FROM numbers', 'numbers');
$c->sql(1, 'CREATE TABLE plain AS SELECT 1 AS id');
same('a function looks a temporary table up', q{CREATE TEMP TABLE tmp (); ALTER TABLE plain ADD b bool DEFAULT (to_regclass(lower('TMP')) IS NOT NULL)}, 'SELECT b FROM plain', 't');
same('the temporary schema is the current one', 'CREATE TEMP TABLE tmp (); SET search_path = pg_temp, public; ALTER TABLE plain ADD s text DEFAULT current_schema', 'SELECT s FROM plain');
same('a table inherits from a foreign one', q{CREATE FOREIGN DATA WRAPPER w; CREATE SERVER far FOREIGN DATA WRAPPER w; CREATE FOREIGN TABLE above (id int) SERVER far;
	CREATE TABLE below () INHERITS (above); INSERT INTO below VALUES (1); ALTER FOREIGN TABLE above ADD r float DEFAULT random(), ADD p int DEFAULT port()}, 'TABLE below');
$c->sql(1, 'CREATE DOMAIN drawn AS float DEFAULT random(); CREATE TYPE shape AS (id int); ALTER TYPE shape ADD ATTRIBUTE r drawn CASCADE; CREATE TABLE typed OF shape; INSERT INTO typed VALUES (1)');
refused('a default of a domain for the rows of a typed table', 'ALTER TYPE shape ADD ATTRIBUTE s drawn CASCADE');
# a_name() writes a row, so the table is sent although PostgreSQL does not rewrite it.
$c->sql(1, q{CREATE TABLE narrowed AS SELECT string_agg(md5(g::text), '') AS a FROM generate_series(1, 2000) g; ALTER TABLE narrowed ALTER a SET STORAGE PLAIN;
	CREATE TABLE new_names (n name);
	CREATE FUNCTION new_name() RETURNS name LANGUAGE sql AS $$ INSERT INTO new_names VALUES ('x') RETURNING n $$;
	CREATE FUNCTION a_name() RETURNS name STABLE LANGUAGE sql AS $$ SELECT new_name() $$});
$c->refuses(1, $_, '54000', qr/too big to be rewritten/, 'a row that no other node could write: ' . substr($_, 0, 30))
  for 'ALTER TABLE narrowed ADD p name DEFAULT a_name()', 'ALTER TABLE plain ' . join ', ', map {"ADD c$_ name DEFAULT a_name()"} 1 .. 140;
$c->sql(1, 'CREATE TABLE short_texts AS SELECT 1 AS id; ALTER TABLE short_texts ' . join ', ', map {"ADD c$_ text DEFAULT '" . 'x' x 17 . "'"} 1 .. 500);
$c->refuses(1, 'ALTER TABLE short_texts ADD n name DEFAULT a_name()', '54000', qr/too big to be rewritten/, 'nor one of many short texts');
$c->sql(1, 'CREATE TABLE shrunk_texts AS SELECT 1 AS id; ALTER TABLE shrunk_texts ' . join ', ', map {"ADD c$_ text DEFAULT '" . 'abcdefghij' x 8 . "'"} 1 .. 380);
$c->refuses(1, 'SET default_toast_compression = pglz; ALTER TABLE shrunk_texts ADD n name DEFAULT a_name()', '54000', qr/too big to be rewritten/, 'nor of texts that are short when compressed');
$c->sql(1, 'CREATE TABLE aligned_texts AS SELECT ' . join ', ', map {"repeat('a', 900) AS c$_"} 1 .. 330);
$c->refuses(1, 'ALTER TABLE aligned_texts ' . join(', ', map {"ADD n$_ name DEFAULT a_name()"} 1 .. 4), '54000', qr/too big to be rewritten/, 'nor of such texts with their padding');
same('a row of PLAIN texts fits by their short headers',
	'CREATE TABLE packed_texts AS SELECT ' . join(', ', (map {"'x'::name AS n$_"} 1 .. 120), map {"'a'::text AS c$_"} 1 .. 100)
	  . '; CREATE TABLE plain_texts (LIKE packed_texts); ALTER TABLE plain_texts ' . join(', ', map {"ALTER c$_ SET STORAGE PLAIN"} 1 .. 100)
	  . '; INSERT INTO plain_texts TABLE packed_texts; ALTER TABLE plain_texts ADD n name DEFAULT a_name()', 'SELECT c1, c100 FROM plain_texts', 'a|a');
same('one of many long texts fits', 'CREATE TABLE long_texts AS SELECT ' . join(', ', map {"md5('$_') || md5('x$_') AS c$_"} 1 .. 400), 'SELECT count(*) FROM long_texts', 1);
same('a domain is called serial', 'CREATE DOMAIN serial AS int DEFAULT 7; ALTER TABLE plain ADD counted serial', 'SELECT counted FROM plain ORDER BY 1');
same('options for long values of a table that gets its first such column', q{CREATE TABLE untoasted AS SELECT 1 AS a; ALTER TABLE untoasted ALTER a TYPE text USING random(), SET (toast.autovacuum_enabled = off, fillfactor = 50)},
	q{SELECT t.reloptions, c.reloptions FROM pg_class c JOIN pg_class t ON t.oid = c.reltoastrelid WHERE c.relname = 'untoasted'});
same('the schema of the default configuration of text search has been renamed', q{CREATE SCHEMA early; CREATE TEXT SEARCH CONFIGURATION early.c (copy = english);
	CREATE TABLE searched AS SELECT 'the dogs' AS a; SET default_text_search_config = 'early.c'; SELECT to_tsvector('x'); ALTER SCHEMA early RENAME TO late;
	ALTER TABLE searched ALTER a TYPE tsvector USING to_tsvector(a)}, 'TABLE searched', q{'dog':2});

# ---- constants ----
$c->sql(1, q{CREATE DOMAIN logged AS int CHECK (logs(VALUE)); CREATE FUNCTION sees_tmp() RETURNS bool LANGUAGE plpgsql AS 'BEGIN PERFORM FROM tmp; RETURN true; END';
	CREATE DOMAIN seen AS int CHECK (sees_tmp()); CREATE TABLE texts AS SELECT '{1}' AS a; CREATE SEQUENCE counter});
same('the constraint of a constant is checked once', q{CREATE TABLE constants (a logged[] DEFAULT '{1}')}, 'SELECT count(*) FROM log', 1);
same('and only where it was said', q{CREATE TEMP TABLE tmp (); CREATE TABLE constants2 (a seen[] DEFAULT '{1}'); ALTER TABLE texts ALTER a TYPE seen[] USING a::seen[]}, 'TABLE texts', '{1}');
same('nor is the default of a domain called elsewhere', q{CREATE FUNCTION counts_tmp() RETURNS int STABLE LANGUAGE plpgsql AS 'BEGIN RETURN (SELECT count(*) FROM tmp); END';
	CREATE DOMAIN counted AS int DEFAULT counts_tmp(); CREATE TEMP TABLE tmp (); ALTER TABLE texts ADD n counted, ADD m counted DEFAULT 1 + counts_tmp()}, 'TABLE texts', '{1}|0|1');
same('nor when a new type of a column has indexes and statistics read anew', q{CREATE TEMP TABLE tmp (); CREATE TABLE reread (id int, a seen[]);
	CREATE INDEX ON reread (id) WHERE a <> '{1}'; CREATE INDEX ON reread (id, (a || '{1}'::seen[])); CREATE STATISTICS of_reread ON id, (a || '{1}'::seen[]) FROM reread;
	ALTER TABLE reread ALTER id TYPE bigint}, q{SELECT count(*), (SELECT count(*) FROM pg_statistic_ext WHERE stxname = 'of_reread') FROM pg_index WHERE indrelid = 'reread'::regclass}, '2|1');
refused('a constraint that only the session can check, for the rows of a typed table', 'CREATE TEMP TABLE tmp (); ALTER TYPE shape ADD ATTRIBUTE s seen CASCADE');
same('a plain one is checked everywhere', 'CREATE DOMAIN above_0 AS int CHECK (VALUE > 0); ALTER TYPE shape ADD ATTRIBUTE p above_0 CASCADE', 'TABLE typed');
$c->sql(1, q{CREATE FUNCTION inner_check(int) RETURNS bool IMMUTABLE RETURN $1 > 0; CREATE FUNCTION outer_check(int) RETURNS bool IMMUTABLE LANGUAGE sql AS 'SELECT public.inner_check($1)';
	CREATE DOMAIN cached AS int CHECK (outer_check(VALUE)); CREATE TABLE by_cached (k cached) PARTITION BY LIST (k)});
same('a bound is checked by the domain of its key', 'SELECT 1::cached; CREATE TABLE by_cached_1 PARTITION OF by_cached FOR VALUES IN (1); INSERT INTO by_cached VALUES (1)', 'TABLE by_cached', 1);
$c->refuses(1, 'SELECT 1::cached; ALTER FUNCTION inner_check RENAME TO other_check; CREATE TABLE nope PARTITION OF by_cached FOR VALUES IN (2)',
	'42883', qr/inner_check/, 'as a new session reads it', no_hint => $c->major >= 19);
refused('a temporary collation that the parser drops', q{CREATE COLLATION pg_temp.c (locale = 'C'); CREATE TABLE nope (a int DEFAULT ('1' COLLATE pg_temp.c)::int)});
same('which a temporary table and a query may use', q{CREATE COLLATION pg_temp.c (locale = 'C'); CREATE TEMP TABLE tmp (a text COLLATE pg_temp.c); CREATE VIEW over_tmp AS SELECT a COLLATE pg_temp.c FROM tmp;
	CREATE TABLE collated AS SELECT 'a' < 'b' COLLATE pg_temp.c AS less}, 'TABLE collated', 't');
refused('a temporary table in an array', q{CREATE TEMP TABLE tmp (); CREATE TABLE nope (r regclass[] DEFAULT '{tmp}')});
refused('an object by its number', sprintf q{CREATE TABLE nope (a int DEFAULT nextval('%s'))}, $c->sql(1, q{SELECT 'counter'::regclass::oid}));
refused('a number that only another node may have given out', q{CREATE VIEW nope AS SELECT '4000000000'::regclass});
same('an index over a function that gives the number of an object holds the numbers of its own node', q{CREATE FUNCTION oid_of(regclass) RETURNS oid IMMUTABLE LANGUAGE plpgsql AS 'BEGIN RETURN $1; END';
	CREATE FUNCTION number_of(regclass) RETURNS oid IMMUTABLE LANGUAGE plpgsql AS 'BEGIN RETURN oid_of($1); END';
	CREATE TABLE objects (r regclass); CREATE INDEX ON objects (oid_of(r)); CREATE UNIQUE INDEX ON objects (number_of(r)); INSERT INTO objects VALUES ('objects')},
	q{SET enable_seqscan = off; SELECT count(*), (SELECT count(*) FROM objects WHERE number_of(r) = number_of('objects')) FROM objects WHERE oid_of(r) = oid_of('objects')}, '1|1');
same('one over a function that looks a name up holds what its origin found', q{CREATE TABLE registry (id int, r regclass); CREATE TABLE audited (r regclass);
	CREATE FUNCTION id_of(regclass) RETURNS int IMMUTABLE LANGUAGE sql AS 'SELECT id FROM public.registry WHERE r = $1'; CREATE INDEX ON audited (id_of(r));
	BEGIN; INSERT INTO registry VALUES (7, 'registry'); INSERT INTO audited VALUES ('registry'); COMMIT},
	'SET enable_seqscan = off; SELECT count(*) FROM audited WHERE id_of(r) = 7', 1);
refused('partitions by a function that gives an oid', 'CREATE TABLE nope (r regclass) PARTITION BY HASH (oid_of(r))');
same('an index over the bytes of a float fits the NaN of its own node', q{CREATE TABLE floats (f float8); CREATE INDEX ON floats (float8send(f)); INSERT INTO floats VALUES ('-NaN')},
	'SET enable_seqscan = off; SELECT count(*) FROM floats WHERE float8send(f) = (SELECT float8send(f) FROM floats)', 1);

# ---- the query of a materialized view means what it means at its place in the order ----
{
	$c->sql(1, q{CREATE FUNCTION first() RETURNS int LANGUAGE sql AS 'SELECT 1'});
	$c->settle;
	my ($maker, $renamer) = map { $c->session($_) } 1, 2;
	my $pid = $maker->pid;
	$renamer->run(q{BEGIN; ALTER FUNCTION first RENAME TO earlier; CREATE FUNCTION first() RETURNS int LANGUAGE sql AS 'SELECT 2'});
	$maker->start('CREATE MATERIALIZED VIEW raced AS SELECT first()');
	$c->wait_sql(1, "SELECT state = 'active' AND wait_event_type = 'Lock' FROM pg_stat_activity WHERE pid = $pid", 't');
	$renamer->run('COMMIT');
	ok($maker->finish->{ok}, 'it has waited for another node that gave a function its name');
	$_->quit for $maker, $renamer;
	$c->settle;
	is($c->sql($_, q{SELECT first, pg_get_viewdef('raced') ~ 'earlier' FROM raced}), '2|f', "and calls that one, node $_") for $c->all;
}

# ---- statements in the middle of others ----
$c->sql(1, q{CREATE FUNCTION says(sql text) RETURNS int LANGUAGE plpgsql AS 'BEGIN EXECUTE sql; RETURN 1; END';
	CREATE MATERIALIZED VIEW empties AS SELECT says('TRUNCATE public.log') WITH NO DATA; CREATE UNIQUE INDEX ON empties (says)});
same("what a function does in REFRESH $_", "INSERT INTO log VALUES (1); REFRESH MATERIALIZED VIEW $_ empties", 'SELECT count(*) FROM log', 0) for '', 'CONCURRENTLY';
same('what it does to the table that its query fills', q{CREATE TABLE filled AS SELECT says('GRANT SELECT ON filled TO u')}, q{SELECT has_table_privilege('u', 'filled', 'SELECT'), * FROM filled}, 't|1');
refused('EXPLAIN ANALYZE of a prepared SELECT INTO', 'PREPARE p AS SELECT 1 AS a INTO nope; EXPLAIN ANALYZE EXECUTE p');
refused('rights to a temporary table in CREATE SCHEMA', 'CREATE TEMP TABLE tmp (); CREATE SCHEMA nope GRANT SELECT ON tmp TO u');
$c->sql(1, "SET allow_in_place_tablespaces = on; CREATE TABLESPACE there LOCATION ''");
same('a tablespace of one node in CREATE SCHEMA', 'CREATE SCHEMA spaced CREATE TABLE t (a int PRIMARY KEY USING INDEX TABLESPACE there) TABLESPACE there CREATE INDEX ON t (a) TABLESPACE there',
	q{SELECT count(*) FROM pg_class WHERE relnamespace = 'spaced'::regnamespace}, 3);
$c->sql(2, "SET allow_in_place_tablespaces = on; CREATE TABLESPACE there LOCATION ''");
$c->sql(1, q{CREATE TABLE spaced.p (a int) PARTITION BY LIST (a) TABLESPACE there; CREATE INDEX ON spaced.p (a) TABLESPACE there; ALTER TABLE spaced.p OWNER TO u; GRANT ALL ON SCHEMA spaced TO u});
$c->sql(1, 'GRANT CREATE ON TABLESPACE there TO u');
same('a tablespace that is inherited needs no right on other nodes', q{SET ROLE u; CREATE TABLE spaced.p1 PARTITION OF spaced.p FOR VALUES IN (1);
	CREATE TABLE spaced.p2 (a int); ALTER TABLE spaced.p ATTACH PARTITION spaced.p2 DEFAULT; CREATE TABLE spaced.copy (LIKE spaced.p INCLUDING ALL)},
	q{SELECT string_agg(relname, ' ' ORDER BY relname) FROM pg_class WHERE relnamespace = 'spaced'::regnamespace AND reltablespace <> 0}, 'copy_a_idx p p1 p1_a_idx p2_a_idx p_a_idx');
is($c->sql(2, q{SELECT spcacl IS NULL FROM pg_tablespace WHERE spcname = 'there'}), 't', 'and gives none');
$c->sql(1, 'DROP SCHEMA spaced CASCADE');
$c->settle;
$c->sql($_, 'DROP TABLESPACE there') for $c->all;

# ---- ONLY leaves the partitions alone ----
{
	$c->sql(1, 'CREATE TABLE only_parent (a int) PARTITION BY LIST (a); CREATE TABLE only_part PARTITION OF only_parent DEFAULT');
	my $writer = $c->session(1);
	$writer->run('BEGIN; INSERT INTO only_part VALUES (1)');
	ok($c->try(1, q{SET lock_timeout = '2s'; CREATE INDEX ON ONLY only_parent (a)})->{ok}, 'CREATE INDEX ON ONLY does not wait for a writer of a partition');
	$writer->run('ROLLBACK');
	$writer->quit;
	$c->sql(1, 'DROP TABLE only_parent');
}

# ---- a library that only the session finds ----
{
	my $libdir = $c->sql(1, q{SELECT setting FROM pg_config WHERE name = 'PKGLIBDIR'});
	my $create = q{CREATE FUNCTION handles() RETURNS language_handler LANGUAGE c AS '%s', 'plpgsql_call_handler'};
	my $own = PostgreSQL::Test::Utils::tempdir();
	symlink((glob "$libdir/plpgsql.*")[0], "$own/found_here") or die $!;
	my $set = "SET dynamic_library_path = '$own:\$libdir'";
	my $r = $c->refuses(1, "$set; BEGIN; " . sprintf($create, 'found_here'), '58P01', qr/found_here/, 'other nodes would wait for it');
	like($r->{hint}, qr/dynamic_library_path/, 'the hint names the setting');
	is($c->sql(1, "$set; " . sprintf($create, 'plpgsql') . '; SHOW dynamic_library_path'), "$own:\$libdir", 'one that the server finds is taken, and the session keeps its path');
	$c->sql(1, 'DROP FUNCTION handles');
	$c->sql(1, "ALTER DATABASE postgres $set");
	same('appliers find a library by the path that the database has got since they began', sprintf($create, 'found_here'), q{SELECT probin FROM pg_proc WHERE proname = 'handles'}, 'found_here');
	my $old = $c->session(1);
	$old->run('SELECT');
	$c->sql(1, 'DROP FUNCTION handles; ALTER DATABASE postgres RESET dynamic_library_path');
	is($old->run('BEGIN; ' . sprintf($create, 'found_here'))->{sqlstate}, '58P01', 'a session does not find one by a path that the database has lost');
	$old->quit;
}

# ---- functions of PostgreSQL that call a user's cast ----
same('rows that are computed with a cast to text travel', q{CREATE TYPE mood AS ENUM ('a'); CREATE TABLE moods (id int PRIMARY KEY, x mood, y mood); INSERT INTO moods VALUES (1, 'a', 'a');
	CREATE FUNCTION tell(mood) RETURNS text LANGUAGE sql AS 'SELECT public.port()::text'; CREATE CAST (mood AS text) WITH FUNCTION tell(mood)} . join('', map { "; ALTER TABLE moods $_" }
	q{ADD l text DEFAULT 'a'::mood || 'z'::text}, q{ADD r text DEFAULT 'z'::text || 'a'::mood}, 'ALTER x TYPE text USING quote_literal(x)', 'ALTER y TYPE text USING quote_nullable(y)'), 'TABLE moods');

$c->sql(1, 'SET ROLE u; CREATE TABLE untriggered (a int); ALTER TABLE untriggered DISABLE TRIGGER ALL');
unlike(slurp_file($c->node(1)->logfile), qr/you don't own a lock/, 'an owner disables all triggers without a warning');
$c->sql(1, q{INSERT INTO untriggered VALUES (1); CREATE FUNCTION adds(int) RETURNS bool LANGUAGE sql AS 'INSERT INTO untriggered SELECT 2 WHERE $1 = 1; SELECT true'});
$c->refuses(1, "SET session_replication_role = replica; ALTER TABLE untriggered $_ TRIGGER ALL, ADD CHECK (adds(a))", '0A000', qr/while it is altered/, "no row gets past capture behind $_ TRIGGER ALL")
  for qw(DISABLE ENABLE);
same('which can be said twice', 'ALTER TABLE untriggered DISABLE TRIGGER ALL, ENABLE TRIGGER ALL; INSERT INTO untriggered VALUES (3)', 'SELECT sum(a) FROM untriggered', 4);
same('and with SET LOGGED', 'ALTER TABLE untriggered SET UNLOGGED; ALTER TABLE untriggered DISABLE TRIGGER ALL, SET LOGGED; INSERT INTO untriggered VALUES (4)', 'SELECT sum(a) FROM untriggered', 8);

# ---- a domain over the number of an object ----
same('rows that a cast to it computes travel', q{CREATE DOMAIN number AS oid; CREATE TABLE numbered (id int PRIMARY KEY, r regclass); INSERT INTO numbered VALUES (1, 'numbered');
	ALTER TABLE numbered ADD n number DEFAULT 'numbered'::regclass; ALTER TABLE numbered ALTER r TYPE number}, 'TABLE numbered');
same('an index over such a cast holds the numbers of its own node', q{ALTER TABLE numbered ADD named regclass; CREATE INDEX ON numbered ((named::number)); INSERT INTO numbered (id, named) VALUES (2, 'numbered')},
	q{SET enable_seqscan = off; SELECT id FROM numbered WHERE named::number = 'numbered'::regclass::oid}, 2);

# ---- two million paths lead from a table to its ancestors ----
$c->sql(1, 'BEGIN; CREATE TABLE l0 (a int); CREATE TABLE r0 (a int);'
	  . join('', map { my $up = $_ - 1; "CREATE TABLE l$_ () INHERITS (l$up, r$up); CREATE TABLE r$_ () INHERITS (l$up, r$up);" } 1 .. 20) . 'COMMIT');
same('its first row does not walk them all', q{SET statement_timeout = '10s'; INSERT INTO l20 VALUES (1)}, 'TABLE l20', 1);

# ---- a session has read its search_path before its role's rights change ----
$c->sql(1, 'CREATE ROLE grouped; CREATE SCHEMA of_group AUTHORIZATION grouped; CREATE SCHEMA of_owner AUTHORIZATION pg_database_owner');
{
	my $s = $c->session(1);
	my $n = 0;
	$s->run('SET ROLE u; SET search_path = of_owner, of_group, public; SELECT current_schema');
	for ([ 'GRANT grouped TO u', 'of_group' ], [ 'REVOKE grouped FROM u', 'public' ], [ 'ALTER DATABASE postgres OWNER TO u', 'of_owner' ], [ 'ALTER DATABASE postgres OWNER TO CURRENT_USER', 'public' ])
	{
		my ($change, $schema) = @$_;
		my $table = 'placed_' . ++$n;
		$c->sql(1, $change);
		$s->run("CREATE TABLE $table ()");
		$c->settle;
		is(join(' ', map { $c->sql($_, "SELECT relnamespace::regnamespace FROM pg_class WHERE relname = '$table'") } $c->all), "$schema $schema", "a name means the same on all nodes behind $change");
	}
	$s->quit;
}

# ---- a session has looked an operator up before a table changes ----
$c->sql(1, q{CREATE TABLE elder (a int); CREATE TABLE junior (a int);
	CREATE FUNCTION which(elder, int) RETURNS text RETURN 'elder'; CREATE FUNCTION which(anyelement, int) RETURNS text LANGUAGE sql AS $$ SELECT 'any' $$;
	CREATE OPERATOR ### (leftarg = elder, rightarg = int, function = which); CREATE OPERATOR ### (leftarg = anyelement, rightarg = int, function = which)});
$c->refuses(1, 'SELECT junior ### 1 FROM junior; ALTER TABLE junior INHERIT elder; CREATE VIEW nope AS SELECT junior ### 1 AS x FROM junior',
	'42725', qr/not unique/, 'a statement finds the operators that a new session finds');
is($c->try(1, 'SELECT DISTINCT ARRAY[junior] FROM junior; ALTER TABLE junior ADD j json; CREATE VIEW nope AS SELECT DISTINCT ARRAY[junior] AS x FROM junior')->{sqlstate},
	'42883', 'also those of a type');

# ---- a new table takes the name of an array type ----
{
	$c->sql(1, q{CREATE TYPE phase AS ENUM ('a'); CREATE TABLE phased (v phase[])});
	my $s = $c->session(1);
	$s->run(q{BEGIN; INSERT INTO phased VALUES ('{a}')});
	$c->sql(1, 'CREATE TABLE _phase ()');
	ok($s->run('COMMIT')->{ok}, 'a writer commits though the array type of its column was renamed');
	$s->quit;
	$c->settle;
	is($c->sql(2, 'TABLE phased'), '{a}', 'and its row arrives');
}

# ---- temporary objects ----
refused(@$_) for
  [ 'a permanent commutator', 'CREATE OPERATOR pg_temp.=== (leftarg = int, rightarg = bigint, function = int48eq, commutator = OPERATOR(public.===))' ],
  [ 'a default that gives way to another one', q{CREATE FUNCTION pg_temp.f() RETURNS int RETURN 1; ALTER TABLE log ALTER x SET DEFAULT pg_temp.f(), ALTER x SET DEFAULT 1} ],
  [ 'statistics that are there already', q{CREATE FUNCTION pg_temp.f() RETURNS int IMMUTABLE RETURN 1; CREATE STATISTICS st ON (x + 1) FROM log; CREATE STATISTICS IF NOT EXISTS st ON (x + "pg_temp".f()) FROM log} ],
  [ 'a member of an extension', 'CREATE FUNCTION pg_temp.member() RETURNS int RETURN 1; ALTER EXTENSION plpgsql ADD FUNCTION pg_temp.member' ],
  [ 'a permanent multirange', 'CREATE TYPE pg_temp.r AS RANGE (subtype = int, multirange_type_name = public.nope)' ],
  [ 'a copy of a collation', 'CREATE COLLATION pg_temp.c FROM "C"; CREATE COLLATION nope FROM pg_temp.c' ],
  [ 'a copy of a text search configuration', 'CREATE TEXT SEARCH CONFIGURATION pg_temp.c (COPY = simple); CREATE TEXT SEARCH CONFIGURATION nope (COPY = pg_temp.c)' ],
  [ 'a member of an operator family', 'CREATE OPERATOR pg_temp.=== (leftarg = int, rightarg = int, function = int4eq); CREATE OPERATOR FAMILY fam USING btree; ALTER OPERATOR FAMILY fam USING btree ADD OPERATOR 3 pg_temp.=== (int, int)' ];
same('a name that only begins so is no temporary schema', q{CREATE TABLE pg_temporal (a text); ALTER TABLE pg_temporal ADD CHECK (pg_temporal.a <> 'pg_temp.f()')},
	q{SELECT relchecks FROM pg_class WHERE relname = 'pg_temporal'}, 1);
{
	my $s = $c->session(2);
	ok($s->run(q{SET mgrepl.local_functions = on; CREATE TEMP TABLE tmp (a int); CREATE FUNCTION fits(int, tmp DEFAULT NULL) RETURNS int LANGUAGE sql AS 'SELECT 1'; COMMENT ON FUNCTION fits IS 'x'})->{ok}, 'a function of a temporary type');
	$c->same_content('is no difference between the nodes');
	same('nor does a statement of another node come to call it', q{CREATE FUNCTION fits(bigint) RETURNS int LANGUAGE sql AS 'SELECT 2'; CREATE VIEW calls AS SELECT fits(1)}, 'TABLE calls', 2);
	$s->quit;
}
$c->sql(1, 'CREATE TABLE gets_one (a int) PARTITION BY LIST (a); CREATE TABLE inherited (a int)');
$c->settle;
for my $sql ('CREATE PUBLICATION pub FOR TABLE inherited', 'ALTER TABLE gets_one ATTACH PARTITION inherited DEFAULT')
{
	my $s = $c->session(2);
	ok($s->run('CREATE TEMP TABLE tmp () INHERITS (inherited)')->{ok}, 'a temporary table inherits');
	same("and gives way to $sql", $sql, q{SELECT count(*) FROM pg_inherits WHERE inhparent = 'inherited'::regclass}, 0);
	$s->quit;
}

# ---- unlogged tables beside replicated ones ----
refused('a foreign key to an unlogged partition', 'CREATE TABLE nope (id int REFERENCES mixed)');
$c->sql(1, 'INSERT INTO mixed VALUES (1, 1), (11, 1)');
$c->settle;
$c->sql(2, 'INSERT INTO mixed VALUES (12, NULL)');
same('TRUNCATE leaves other nodes the rows of an unlogged partition', 'TRUNCATE mixed, refers', 'SELECT id FROM mixed', 12);
$c->sql(1, 'INSERT INTO mixed VALUES (1, 1); INSERT INTO refers VALUES (1)');
same('one that is emptied for a constraint takes no replicated rows along', 'ALTER TABLE mixed ALTER v SET NOT NULL', 'SELECT (SELECT count(*) FROM own), * FROM refers', '0|1');
same('CASCADE from an unlogged table reaches replicated ones on all nodes', 'TRUNCATE own CASCADE', 'SELECT count(*) FROM refers', 0);
same('so does RESTART IDENTITY a sequence of all', q{CREATE UNLOGGED TABLE fast (id int); ALTER SEQUENCE counter OWNED BY fast.id; SELECT setval('counter', 1000); TRUNCATE fast RESTART IDENTITY},
	q{SELECT nextval('counter')}, 1);
$c->sql(2, 'INSERT INTO fast VALUES (1)');
same("a default for another node's own rows writes to no replicated table", 'ALTER TABLE fast ADD b bool DEFAULT logs(1)', 'SELECT count(*) FROM log', 0);
$c->sql(2, 'INSERT INTO fast VALUES (1)');
same('and makes no large object', 'ALTER TABLE fast ADD lo oid DEFAULT lo_create(0)', 'SELECT count(*) FROM pg_largeobject_metadata');
$c->sql(2, 'INSERT INTO fast VALUES (1)');
same('and moves no sequence of all', q{CREATE SEQUENCE of_all; ALTER TABLE fast ADD n int DEFAULT nextval('of_all')}, 'SELECT is_called FROM of_all', 'f');
$c->refuses(1, q{CREATE FUNCTION draws(int) RETURNS bigint IMMUTABLE LANGUAGE plpgsql AS $$ BEGIN RETURN nextval('public.of_all'); END $$;
	CREATE TABLE nope AS SELECT 1 AS a; CREATE UNIQUE INDEX ON nope (draws(a))}, '0A000', qr/functions of indexes cannot write/, 'nor does the function of an index');
$c->sql(1, q{SELECT lo_from_bytea(6000, 'abc'); CREATE FUNCTION obeys(text) RETURNS int LANGUAGE plpgsql AS 'BEGIN EXECUTE $1; RETURN 1; END';
	CREATE UNLOGGED TABLE each_own (id int); CREATE TABLE for_all AS SELECT 1 AS a});
$c->settle;
for my $sql ('SELECT lo_unlink(6000)', q{SELECT lo_put(6000, 0, 'z')}, q{SELECT lowrite(lo_open(6000, 131072), 'z')}, 'SELECT lo_truncate(lo_open(6000, 131072), 1)',
	'TRUNCATE for_all', 'CREATE TABLE unmade ()', 'GRANT SELECT ON for_all TO u')
{
	$c->sql(2, 'INSERT INTO each_own VALUES (1)');
	same("USING for another node's own rows cannot say: $sql", "ALTER TABLE each_own ALTER id TYPE int USING obeys(\$\$$sql\$\$)",
		q{SELECT lo_get(6000), count(*), to_regclass('unmade'), has_table_privilege('u', 'for_all', 'SELECT') FROM for_all}, '\x616263|1||f');
}
$c->sql(2, 'INSERT INTO each_own VALUES (1)');
same('but what changes nothing of all', q{ALTER TABLE each_own ALTER id TYPE int USING obeys('DROP TABLE IF EXISTS unmade') + length(lo_get(6000))}, 'SELECT id FROM each_own', 4);
$c->sql(1, 'SELECT lo_unlink(6000)');
same('USING is not computed for a table whose rows travel', q{CREATE FUNCTION drawn() RETURNS bigint IMMUTABLE LANGUAGE plpgsql AS $$ BEGIN RETURN nextval('public.of_all'); END $$;
	CREATE TABLE converted AS SELECT 1 AS a; ALTER TABLE converted ALTER a TYPE bigint USING drawn()}, 'TABLE converted');
same("a default that is computed once, and needs the origin's session", q{CREATE FUNCTION of_session() RETURNS int STABLE LANGUAGE plpgsql AS 'BEGIN RETURN (SELECT a FROM mine); END';
	CREATE TEMP TABLE mine AS SELECT 1 AS a; ALTER TABLE fast ADD s int DEFAULT of_session()},
	q{SELECT pg_get_expr(adbin, adrelid) FROM pg_attrdef WHERE adrelid = 'fast'::regclass ORDER BY adnum DESC LIMIT 1}, 'of_session()');
$c->sql(1, 'CREATE TABLE target (id int PRIMARY KEY); CREATE TABLE loose (id int REFERENCES target); ALTER TABLE loose SET UNLOGGED; INSERT INTO target VALUES (1)');
$c->settle;
$c->sql(2, 'INSERT INTO loose VALUES (1)');
same('own rows that refer to keys which change give way', 'ALTER TABLE target ALTER id TYPE bigint USING id + 1', 'SELECT (SELECT count(*) FROM loose), * FROM target', '0|2');
same('a table with a foreign key that was made unlogged is emptied with the other one', 'TRUNCATE target, loose', 'SELECT count(*) FROM target', 0);
$c->sql(1, 'CREATE UNLOGGED TABLE heir () INHERITS (hardened); INSERT INTO heir VALUES (3)');
$c->same_content('rows of an unlogged table count for no table that it inherits from');

# ---- the origin has not seen the rows that another node has in an unlogged table ----
$c->sql(1, q{CREATE DOMAIN small AS int; CREATE DOMAIN smaller AS small; CREATE UNLOGGED TABLE known (id int PRIMARY KEY); CREATE UNLOGGED TABLE unseen (id smaller);
	CREATE FOREIGN DATA WRAPPER nothing; CREATE SERVER nowhere FOREIGN DATA WRAPPER nothing;
	CREATE TABLE listed (k int) PARTITION BY LIST (k); CREATE UNLOGGED TABLE others PARTITION OF listed DEFAULT});
$c->settle;
$c->sql(2, 'INSERT INTO known VALUES (1), (2), (3), (4), (5), (6), (7); INSERT INTO unseen VALUES (1)');
same('rows that keep to new constraints stay', q{ALTER TABLE unseen ADD CHECK (id < 100), ADD CONSTRAINT k FOREIGN KEY (id) REFERENCES known; ALTER DOMAIN small ADD CHECK (VALUE < 100);
	ALTER TABLE unseen ADD CONSTRAINT unchecked CHECK (id <> 1) NOT VALID; ALTER TABLE unseen DROP CONSTRAINT k}, 'TABLE unseen', 1);
for (
	[ 2, 'ALTER TABLE unseen ADD CHECK (id <> 2)' ],
	[ 3, 'ALTER TABLE unseen ADD CONSTRAINT later CHECK (id <> 3) NOT VALID; ALTER TABLE unseen VALIDATE CONSTRAINT later' ],
	[ 4, 'ALTER DOMAIN small ADD CHECK (VALUE <> 4)' ],
	[ 5, 'ALTER DOMAIN small ADD CONSTRAINT later CHECK (VALUE <> 5) NOT VALID; ALTER DOMAIN small VALIDATE CONSTRAINT later' ],
	[ 8, 'ALTER TABLE unseen ADD CONSTRAINT k FOREIGN KEY (id) REFERENCES known' ],
	[ 9, 'ALTER TABLE known ENABLE ROW LEVEL SECURITY; ALTER TABLE unseen OWNER TO u, ADD CONSTRAINT k FOREIGN KEY (id) REFERENCES known' ])
{
	same('(the key goes)', 'ALTER TABLE unseen DROP CONSTRAINT k', 'SELECT count(*) FROM known', 7) if $_->[0] == 9;
	$c->sql(2, "INSERT INTO unseen VALUES ($_->[0])");
	same("others go: $_->[1]", $_->[1], 'SELECT count(*) FROM unseen', 0);
}
$c->sql(2, 'INSERT INTO unseen VALUES (6)');
same('so do rows that refer to those which SET LOGGED replaces', 'INSERT INTO known VALUES (7); ALTER TABLE known SET LOGGED', 'SELECT count(*) FROM unseen', 0);
$c->sql(1, 'INSERT INTO unseen VALUES (7)');
$c->sql(2, 'DELETE FROM known');
$c->settle;
$c->refuses(1, 'ALTER TABLE unseen SET LOGGED', '23503', qr/violates foreign key/, 'SET LOGGED gives no node a row that refers to nothing');
same('and takes the row once it refers to something', 'INSERT INTO known VALUES (7); ALTER TABLE unseen SET LOGGED', 'TABLE unseen', 7);
for ([ 1, 'CREATE FOREIGN TABLE far PARTITION OF listed FOR VALUES IN (1) SERVER nowhere' ],
	[ 2, 'CREATE SCHEMA parts CREATE TABLE two PARTITION OF public.listed FOR VALUES IN (2)' ])
{
	$c->sql(2, "INSERT INTO others VALUES ($_->[0])");
	same("a default partition gives way: $_->[1]", $_->[1], 'SELECT count(*) FROM others', 0);
}
$c->sql(1, 'DROP TABLE listed');
if ($c->major < 16)
{
	$c->sql(1, 'CREATE UNLOGGED TABLE viewed (a int)');
	$c->settle;
	$c->sql(2, 'INSERT INTO viewed VALUES (2)');
	same('and a table that becomes a view', 'CREATE RULE "_RETURN" AS ON SELECT TO viewed DO INSTEAD SELECT 1 AS a', 'TABLE viewed', 1);
}

# ---- "$user" is the schema of the statement's role, whichever rights an applier takes ----
$c->sql(1, q{CREATE SCHEMA AUTHORIZATION u; CREATE TABLE public.twin (id bigint PRIMARY KEY); INSERT INTO public.twin VALUES (42); GRANT USAGE ON FOREIGN SERVER nowhere TO u});
same('a foreign key that is made anew refers to the same table', q{SET ROLE u; CREATE TABLE twin (id int PRIMARY KEY); CREATE TABLE of_twin (id int REFERENCES twin);
	CREATE UNLOGGED TABLE twice (a int); CREATE FUNCTION widens(int) RETURNS bigint LANGUAGE sql AS 'SELECT $1'; ALTER TABLE twin ALTER id TYPE bigint USING widens(id)},
	q{SELECT confrelid::regclass FROM pg_constraint WHERE conrelid = 'u.of_twin'::regclass}, 'u.twin');
$c->sql(2, 'INSERT INTO u.twice VALUES (1), (1)');
same('the unlogged table that is in the way is found', 'SET ROLE u; CREATE UNIQUE INDEX ON twice (a)', 'SELECT count(*) FROM u.twice', 0);
{
	my $views = $c->session(2);
	ok($views->run('CREATE TEMP VIEW on_twice AS TABLE u.twice')->{ok}, 'a session of the other node has a temporary view');
	same('it is found, too', 'SET ROLE u; ALTER TABLE twice ALTER a TYPE bigint', 'SELECT count(*) FROM pg_class WHERE relname = $$on_twice$$', 0);
	$views->quit;
}
$c->sql(1, q{CREATE EXTENSION postgres_fdw; CREATE DATABASE beyond});
$c->node(1)->safe_psql('beyond', 'CREATE TABLE remote (a int)');
$c->sql(1, sprintf q{CREATE SERVER beyond FOREIGN DATA WRAPPER postgres_fdw OPTIONS (host '%s', port '%s', dbname 'beyond');
	CREATE USER MAPPING FOR u SERVER beyond OPTIONS (user '%s', password_required 'false'); GRANT USAGE ON FOREIGN SERVER beyond TO u;
	SET ROLE u; CREATE FOREIGN TABLE remote (a int) SERVER beyond OPTIONS (schema_name 'public'); CREATE TABLE near () INHERITS (remote); INSERT INTO twin VALUES (1)},
	$c->node(1)->host, $c->node(1)->port, $c->sql(1, 'SELECT current_user'));
same('TRUNCATE empties the same tables', 'SET ROLE u; TRUNCATE twin, of_twin, u.remote', 'SELECT (SELECT count(*) FROM u.twin), * FROM public.twin', '0|42');
$c->sql(1, 'DROP SERVER beyond CASCADE; DROP DATABASE beyond WITH (FORCE)');
$c->sql(1, q{CREATE FUNCTION u.compares(int, int) RETURNS int IMMUTABLE LANGUAGE sql AS 'SELECT btint4cmp($1, $2)';
	CREATE FUNCTION by_name(int, int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS 'BEGIN RETURN compares($1, $2); END';
	CREATE OPERATOR CLASS by_name FOR TYPE int USING btree AS OPERATOR 1 <, OPERATOR 3 =, FUNCTION 1 by_name(int, int);
	CREATE TABLE compared (id int PRIMARY KEY, a int); CREATE INDEX compared_a ON compared (a by_name); GRANT ALL ON compared TO u});
$c->refuses(1, 'SET ROLE u; INSERT INTO compared VALUES (1, 1), (2, 2)', '42501', qr/with schema "u" in search_path/, "a role's own schema gives no functions to another owner's table");
same("functions that compare rows find names as the writer's role does",
	q{ALTER SCHEMA u OWNER TO CURRENT_USER; GRANT USAGE ON SCHEMA u TO u; SET ROLE u; SET search_path = "$user"; INSERT INTO public.compared VALUES (1, 1), (2, 2)},
	q{SELECT indisvalid FROM pg_index WHERE indexrelid = 'compared_a'::regclass}, 't');
$c->sql(1, 'DROP TABLE compared; ALTER SCHEMA u OWNER TO u');

# ---- indexes that look like something else ----
$c->sql(1, 'CREATE TABLE named (id int, a varchar(5)); CREATE UNIQUE INDEX named_ccold ON named (a)');
same('an index with the name of what REINDEX leaves is dropped CONCURRENTLY', 'DROP INDEX CONCURRENTLY named_ccold', q{SELECT to_regclass('named_ccold') IS NULL}, 't');
same('and made', 'CREATE UNIQUE INDEX CONCURRENTLY named_ccnew ON named (a)', q{SELECT indisvalid FROM pg_index WHERE indexrelid = 'named_ccnew'::regclass}, 't');
$c->sql(1, 'DROP INDEX named_ccnew; INSERT INTO named VALUES (1), (1)');
is($c->try(1, 'CREATE UNIQUE INDEX CONCURRENTLY failed ON named (id)')->{sqlstate}, '23505', 'an index stays invalid');
$c->sql(1, 'DELETE FROM named');
$c->settle;
MgCluster::wait_for('VACUUM to take all blocks', sub { $c->sql(2, q{VACUUM named; SELECT pg_relation_size('named')}) == 0 });
same('also on a node where its table has no blocks', 'ALTER TABLE named ALTER a TYPE text USING a::text, ALTER a SET NOT NULL',
	q{SELECT indisvalid FROM pg_index WHERE indexrelid = 'failed'::regclass}, 'f');
same('and behind a TRUNCATE', 'BEGIN; TRUNCATE named; ALTER TABLE named ALTER a TYPE varchar USING "varchar"(a), ALTER a DROP NOT NULL; COMMIT',
	q{SELECT indisvalid FROM pg_index WHERE indexrelid = 'failed'::regclass}, 'f');
same('and where its rows travel, but the origin does not write it anew', q{CREATE FUNCTION itself(varchar) RETURNS varchar LANGUAGE sql AS 'SELECT $1'; ALTER TABLE named ALTER a TYPE varchar USING itself(a)},
	q{SELECT indisvalid FROM pg_index WHERE indexrelid = 'failed'::regclass}, 'f');
same('where it does, it is valid on all nodes', 'INSERT INTO named VALUES (1); ALTER TABLE named ALTER a TYPE text USING random()',
	q{SELECT indisvalid FROM pg_index WHERE indexrelid = 'failed'::regclass}, 't');
same('CLUSTER ON an index of one node takes no other command along', 'SET mgrepl.replicate = off; CREATE INDEX mine ON named (a); RESET mgrepl.replicate; ALTER TABLE named CLUSTER ON mine, ADD z int',
	'SELECT count(z) FROM named', 0);
$c->sql(1, 'DROP TABLE named');

# ---- rows, a statement that needs them, and a TRUNCATE ----
for my $sql ('DELETE FROM emptied; ALTER TABLE emptied ADD c int NOT NULL', 'UPDATE emptied SET v = id; CREATE UNIQUE INDEX ON emptied (v)')
{
	$c->sql(1, 'DROP TABLE IF EXISTS emptied; CREATE TABLE emptied (id int PRIMARY KEY, v int); INSERT INTO emptied VALUES (1, 1), (2, 1)');
	same("$sql; TRUNCATE", "BEGIN; $sql; UPDATE emptied SET id = -id; TRUNCATE emptied; COMMIT", 'SELECT count(*) FROM emptied', 0);
}

# ---- a table is dropped while a statement about it is planned ----
for ([ 'DROP TABLE IF EXISTS vanishes', undef ], [ 'ALTER TABLE vanishes ADD b int', '42P01' ], [ 'TRUNCATE vanishes', '42P01' ])
{
	my ($sql, $state) = @$_;
	my ($drops, $plans) = ($c->session(1), $c->session(1));
	my $pid = $plans->pid;
	$c->sql(1, 'CREATE TABLE vanishes (a int)');
	$drops->run('BEGIN; LOCK pg_catalog.pg_inherits');	# the plan has found the name when it comes to this
	$plans->start($sql);
	MgCluster::wait_for('the plan to wait', sub { $drops->run("SELECT count(*) FROM pg_locks WHERE NOT granted AND pid = $pid")->{out} == 1 });
	$drops->run('DROP TABLE vanishes; COMMIT');
	my $r = $plans->finish;
	is($r->{ok} ? undef : $r->{sqlstate}, $state, "$sql ends as if it had come later") or diag($r->{err});
	$_->quit for $drops, $plans;
}

done_testing();
