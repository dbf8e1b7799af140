# What only one node knows: statements that would need it elsewhere are refused
# before anything has happened; where it stands in the way of a statement of
# another node, it goes out of the way.

use strict;
use warnings;

use MgCluster;
use MgUnlogged;
use Test::More;

MgLogs::expect(
	qr/changes to unlogged table/,
	qr/changes to database .* are not replicated/,
	qr/tables were not subscribed|is not connected/);

my $c = MgUnlogged->new(nodes => 2, databases => 'postgres', calm => 1, conf => "max_prepared_transactions = 2\n", setup => q{
CREATE TABLE a (id int PRIMARY KEY);
CREATE TABLE b (id int PRIMARY KEY REFERENCES a);
CREATE TABLE r1 (id int PRIMARY KEY, v int);
CREATE TABLE r2 (id int PRIMARY KEY, v int);
CREATE TABLE r3 (id int PRIMARY KEY);
CREATE TYPE rt AS (a int);
CREATE TYPE ct AS (a int);
CREATE FUNCTION rf() RETURNS int LANGUAGE sql AS 'SELECT 1';
CREATE DOMAIN rd AS int;
CREATE ROLE ro;
CREATE UNLOGGED TABLE ru (id int, v int);
CREATE UNLOGGED SEQUENCE up;
CREATE UNLOGGED SEQUENCE down INCREMENT -1 MINVALUE -1000;
CREATE UNLOGGED TABLE counted (id int GENERATED ALWAYS AS IDENTITY PRIMARY KEY);
CREATE ROLE leaves;
CREATE TABLE of_leaves (id int PRIMARY KEY);
ALTER TABLE of_leaves OWNER TO leaves;
CREATE SCHEMA almost_empty;
CREATE FUNCTION twin(int) RETURNS int LANGUAGE sql IMMUTABLE AS 'SELECT $1';
CREATE TABLE ru_parts (a int) PARTITION BY RANGE (a);
CREATE UNLOGGED TABLE ru_rest PARTITION OF ru_parts DEFAULT;
CREATE UNLOGGED TABLE ru_late (a int);
CREATE DOMAIN filled AS int;
CREATE UNLOGGED TABLE ru_filled (a filled);
CREATE TYPE typed AS (a bigint);
CREATE UNLOGGED TABLE ru_typed OF typed;
CREATE TABLE indexed (id int PRIMARY KEY, a int);
CREATE EXTENSION pg_stat_statements VERSION '1.9';
});

# ---- refused ----
$c->refuses(1, $_, '0A000', qr/cannot be replicated/, $_) for 'ALTER SCHEMA mgrepl RENAME TO other', 'ALTER FUNCTION mgrepl.capture_row() RENAME TO other', 'ALTER FUNCTION mgrepl.capture_row() SET SCHEMA public';
$c->refuses(1, $_, '0A000', qr/system catalog/, $_) for q{UPDATE pg_class SET relname = 'x' WHERE relname = 'a'}, 'DELETE FROM pg_description', 'DELETE FROM information_schema.sql_sizing',
  q{COPY pg_description FROM '/dev/null'}, 'BEGIN; DELETE FROM pg_description; COMMIT';
$c->refuses(1, 'ALTER ROLE ' . $c->sql(1, 'SELECT 10::regrole') . ' NOSUPERUSER', '0A000', qr/ALTER ROLE cannot be replicated/, 'it is the one as whom each node works');
$c->sql(1, 'BEGIN; DELETE FROM pg_description; ROLLBACK');
{
	# Rails has all foreign keys checked again behind its fixtures.
	my $mark = q{UPDATE pg_catalog.pg_constraint SET convalidated = false WHERE conname = 'b_id_fkey'};
	my $again = qq{DO \$\$ BEGIN EXECUTE \$q\$$mark; ALTER TABLE public.b VALIDATE CONSTRAINT b_id_fkey\$q\$; END \$\$};
	$c->sql(1, qq{BEGIN; SAVEPOINT active_record_1; $again; RELEASE SAVEPOINT active_record_1; COMMIT});
	$c->refuses(1, $_, '0A000', qr/system catalog "pg_constraint"/, $_) for $mark, $mark =~ s/false/true/r;
}
{
	# Some migrations switch a table's indexes off by hand while they change its rows.
	my $switch = q{UPDATE pg_index SET indisready = %s WHERE indrelid = 'switched'::regclass};
	$c->sql(1, 'CREATE TABLE switched (id int PRIMARY KEY, a int UNIQUE); INSERT INTO switched VALUES (1, 1), (2, 2)');
	$c->sql(1, join ';', 'BEGIN', sprintf($switch, 'false'), 'UPDATE switched SET a = a + 10; INSERT INTO switched VALUES (3, 3)', sprintf($switch, 'true'), 'REINDEX TABLE switched; COMMIT');
	$c->settle;
	is($c->sql($_, 'SET enable_seqscan = off; SELECT (SELECT id FROM switched WHERE a = 12), (SELECT a FROM switched WHERE id = 3)'), '2|3', "indexes that are switched off by hand, node $_") for $c->all;
	$c->refuses(1, 'UPDATE pg_index SET indisready = true, indisvalid = false', '0A000', qr/system catalog "pg_index"/, 'other columns of pg_index');
}
$c->sql(1, 'BEGIN; SAVEPOINT s; DELETE FROM pg_description; ROLLBACK TO s; INSERT INTO a VALUES (99); DELETE FROM a WHERE id = 99; COMMIT');
$c->refuses(1, 'SET allow_system_table_mods = on; CREATE TABLE pg_catalog.foo (a int)', '42501', qr/permission denied/, 'a table in pg_catalog');
$c->sql(1, 'SET allow_system_table_mods = on; CREATE TABLE ordinary (a int); DROP TABLE ordinary');
$c->sql(1, q{UPDATE pg_class SET reltuples = 1000, relpages = 10 WHERE relname = 'a'; DELETE FROM pg_statistic WHERE starelid = 'a'::regclass});
{
	my $capture = $c->sql(1, q{SET mgrepl.replicate = off; SELECT tgname FROM pg_trigger WHERE tgrelid = 'a'::regclass AND tgname ~ 'mgrepl'});
	my $reference = $c->sql(1, q{SELECT tgname FROM pg_trigger WHERE tgrelid = 'b'::regclass AND tgname ~ '^RI_' LIMIT 1});
	$c->refuses(1, $_, '0A000', qr/cannot be replicated/, $_) for qq{ALTER TABLE a DISABLE TRIGGER "$capture"}, qq{ALTER TABLE a ENABLE REPLICA TRIGGER "$capture"},
	  qq{ALTER TRIGGER "$capture" ON a RENAME TO zz}, qq{DROP TRIGGER "$capture" ON a}, qq{COMMENT ON TRIGGER "$capture" ON a IS 'x'},
	  qq{ALTER TABLE b DISABLE TRIGGER "$reference"}, qq{ALTER TRIGGER "$capture" ON a DEPENDS ON EXTENSION plpgsql};
}
{
	my $s = $c->session(1);
	$s->run($_) for 'CREATE TYPE pg_temp.ty AS (a int)', q{CREATE FUNCTION pg_temp.f() RETURNS int LANGUAGE sql AS 'SELECT 1'}, 'CREATE TEMP SEQUENCE sq',
	  q{CREATE FUNCTION pg_temp.tr() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NEW; END'}, 'CREATE TEMP TABLE tmp (a int)',
	  q{CREATE FUNCTION pg_temp.et() RETURNS event_trigger LANGUAGE plpgsql AS 'BEGIN END'}, q{CREATE FUNCTION pg_temp.of_b(b) RETURNS int LANGUAGE sql AS 'SELECT 1'},
	  'CREATE TEXT SEARCH DICTIONARY pg_temp.words (template = simple)';
	for my $sql ('CREATE TABLE s (a pg_temp.ty)', 'CREATE TABLE s (a int DEFAULT pg_temp.f())', q{CREATE TABLE s (a int DEFAULT nextval('sq'))},
		'ALTER TABLE a ADD COLUMN c pg_temp.ty', 'CREATE TRIGGER t BEFORE INSERT ON a FOR EACH ROW EXECUTE FUNCTION pg_temp.tr()',
		'CREATE FUNCTION s() RETURNS bigint LANGUAGE sql BEGIN ATOMIC SELECT count(*) FROM tmp; END',
		'CREATE POLICY p ON a USING (id IN (SELECT a FROM tmp))', 'CREATE RULE r AS ON INSERT TO a DO ALSO INSERT INTO tmp VALUES (1)',
		'CREATE VIEW s AS SELECT cardinality(ARRAY[]::tmp[])', 'CREATE VIEW s AS SELECT cardinality(CAST(ARRAY[] AS "tmp"[]))',
		'CREATE TEMP TABLE data (); CREATE VIEW s AS SELECT cardinality(CAST(ARRAY[] AS data ARRAY))',
		'ALTER TABLE a ALTER id SET DEFAULT (ROW(1)::ty).a, ALTER id DROP DEFAULT',
		'CREATE DOMAIN d AS int DEFAULT pg_temp.f()', 'CREATE TYPE d AS (a pg_temp.ty)',
		'CREATE FUNCTION s(tmp.a%TYPE) RETURNS int LANGUAGE sql AS $$ SELECT 1 $$', 'CREATE FUNCTION s() RETURNS tmp.a%TYPE LANGUAGE sql AS $$ SELECT 1 $$',
		'COMMENT ON FUNCTION factorial(tmp.a%TYPE) IS $$$$', 'ALTER TABLE a ALTER id TYPE int USING pg_temp.f()',
		q{ALTER TABLE r1 ALTER v TYPE int USING length('tmp'::regclass::text)}, 'ALTER TABLE r1 ALTER v TYPE int USING length(ROW(v)::tmp::text)',
		'CREATE SCHEMA s CREATE TABLE x (LIKE tmp)', 'CREATE AGGREGATE s(tmp.a%TYPE) (SFUNC = int4pl, STYPE = int)', 'CREATE AGGREGATE s(int) (SFUNC = to_tmp, STYPE = tmp)',
		'CREATE EVENT TRIGGER e ON ddl_command_start EXECUTE FUNCTION pg_temp.et()', 'CREATE CAST (b AS int) WITH FUNCTION pg_temp.of_b(b)',
		'CREATE TYPE s AS RANGE (subtype = tmp.a%TYPE)', 'CREATE CAST (int AS text) WITH FUNCTION to_hex(tmp.a%TYPE)',
		'CREATE OPERATOR CLASS s FOR TYPE int USING hash AS FUNCTION 1 hashint4(tmp.a%TYPE)',
		'CREATE OPERATOR FAMILY s USING hash; ALTER OPERATOR FAMILY s USING hash ADD FUNCTION 1 hashint4(tmp.a%TYPE)',
		'CREATE TEXT SEARCH CONFIGURATION s (copy = english); ALTER TEXT SEARCH CONFIGURATION s ALTER MAPPING REPLACE pg_temp.words WITH simple')
	{
		my $r = $s->run($sql);
		is($r->{sqlstate}, '0A000', "temporary: $sql") or diag($r->{err});
	}

	for my $sql (q{DO $$ BEGIN EXECUTE 'CREATE EXTENSION hstore SCHEMA ' || pg_my_temp_schema()::regnamespace; END $$}, 'SET search_path = pg_temp; CREATE EXTENSION hstore')
	{
		my $r = $s->run($sql);
		is($r->{sqlstate}, '0A000', "an extension that ends with the session: $sql") or diag($r->{err});
	}
	$s->run('RESET search_path');

	# Functions of temporary types end with the session, whatever their schema.  No other node would have them.
	for my $sql ('CREATE FUNCTION takes(tmp) RETURNS int LANGUAGE sql AS $$ SELECT 1 $$', 'CREATE FUNCTION gives() RETURNS SETOF tmp LANGUAGE sql AS $$ SELECT 1 $$',
		'CREATE PROCEDURE takes(tmp[]) LANGUAGE sql AS $$ SELECT 1 $$', 'CREATE AGGREGATE total(tmp) (SFUNC = int8inc_any, STYPE = bigint)')
	{
		my $r = $s->run($sql);
		is($r->{sqlstate}, '0A000', "of a temporary type, in a schema for all: $sql") or diag($r->{err});
	}
	ok($s->run('CREATE FUNCTION pg_temp.own(tmp) RETURNS int LANGUAGE sql AS $$ SELECT 1 $$')->{ok}, 'in pg_temp it is made');
	$s->run('DROP FUNCTION pg_temp.own(tmp); SET mgrepl.local_functions = on');
	for my $sql ('CREATE FUNCTION takes(pg_temp.ty) RETURNS int LANGUAGE sql AS $$ SELECT 1 $$', 'CREATE FUNCTION gives() RETURNS SETOF tmp LANGUAGE sql AS $$ SELECT 1 $$',
		'CREATE FUNCTION fills(OUT pg_temp.ty) LANGUAGE sql AS $$ SELECT ROW(1)::pg_temp.ty $$', 'CREATE OR REPLACE FUNCTION gives() RETURNS SETOF tmp LANGUAGE sql AS $$ SELECT 2 $$',
		'CREATE FUNCTION adds(int, tmp) RETURNS int LANGUAGE sql AS $$ SELECT $1 + 1 $$', 'CREATE AGGREGATE total(tmp) (SFUNC = adds, STYPE = int)', 'DROP AGGREGATE total(tmp)', 'DROP FUNCTION adds(int, tmp)',
		'ALTER FUNCTION takes(pg_temp.ty) STABLE', 'GRANT EXECUTE ON FUNCTION gives() TO PUBLIC', 'CREATE TABLE made AS SELECT * FROM gives()', 'DROP FUNCTION takes(pg_temp.ty)')
	{
		my $r = $s->run($sql);
		ok($r->{ok}, "of a temporary type: $sql") or diag($r->{err});
	}
	my $other = $c->session(1);
	for my $who ($s, $other)
	{
		my $r = $who->run('CREATE VIEW v AS SELECT a FROM gives()');
		if ($c->major >= 19)
		{
			ok($who->run('DROP VIEW pg_temp.v')->{ok}, 'PostgreSQL makes a view of it temporary') or diag($r->{err});
			$r = $who->run('CREATE FUNCTION nope() RETURNS bigint RETURN (SELECT count(*) FROM gives())');
		}
		is($r->{sqlstate}, '0A000', ($who == $s ? 'its session' : 'another one') . ' cannot build a permanent object on it') or diag($r->{err});
	}
	$other->quit;

	for my $sql ('GRANT EXECUTE ON FUNCTION pg_temp.f() TO public', 'CREATE TEMP VIEW tv AS SELECT * FROM a', 'CREATE VIEW tv2 AS SELECT * FROM tmp',
		'CREATE TABLE s (LIKE tmp)', 'ALTER TABLE s ADD COLUMN b int', 'CREATE ROLE "a Grantee"',
		'GRANT SELECT, INSERT (id) ON a, tv, b TO "a Grantee" WITH GRANT OPTION', 'DROP VIEW tv', 'GRANT SELECT ON ALL TABLES IN SCHEMA pg_temp TO public',
		'CREATE TEXT SEARCH DICTIONARY pg_temp.dict (TEMPLATE = simple)', 'ALTER TEXT SEARCH DICTIONARY pg_temp.dict (ACCEPT = false)',
		'CREATE COLLATION pg_temp.coll FROM "C"', 'ALTER COLLATION pg_temp.coll REFRESH VERSION', 'CREATE OPERATOR FAMILY pg_temp.fam USING btree',
		'ALTER OPERATOR FAMILY pg_temp.fam USING btree ADD FUNCTION 1 (int, int) btint4cmp(int, int)',
		q{DO $$ BEGIN EXECUTE format('COMMENT ON SCHEMA %s IS NULL', pg_my_temp_schema()::regnamespace); END $$},
		'REVOKE GRANT OPTION FOR SELECT ON tmp, a FROM "a Grantee" CASCADE',
		'CREATE TEMP TABLE two (a int, b int)', 'CREATE STATISTICS st ON a, b FROM two', 'CREATE TABLE beside (id int, b int)', 'ALTER STATISTICS st SET STATISTICS 5',
		q{COMMENT ON STATISTICS st IS 'x'}, 'ALTER STATISTICS st RENAME TO st2', 'DROP STATISTICS st2', 'CREATE STATISTICS pg_temp.st ON id, b FROM beside',
		'ALTER STATISTICS pg_temp.st SET STATISTICS 5', 'DROP TABLE beside, two',
		'GRANT ALL ON tmp, b TO PUBLIC GRANTED BY CURRENT_USER', 'GRANT USAGE ON SEQUENCE sq, up TO PUBLIC',
		'TRUNCATE s, ru, ONLY tmp RESTART IDENTITY CASCADE', 'DROP VIEW tv2', 'DROP FUNCTION gives()', 'DROP TABLE IF EXISTS tmp, s, nosuch')
	{
		my $r = $s->run($sql);
		ok($r->{ok}, "beside temporary objects: $sql") or diag($r->{err});
	}
	ok(!$s->run('CREATE VIEW v AS SELECT * FROM nowhere')->{ok}, 'a view on nothing fails');
	my $r = $s->run('BEGIN; SELECT 1; ROLLBACK');
	ok($r->{ok}, 'and leaves the session as it was') or diag($r->{err});
	$s->quit;
}
{
	# Tables for values stored out of line are named by numbers, which are each node's own.
	my $toast = $c->sql(1, q{CREATE TABLE stores (t text); SELECT reltoastrelid::regclass FROM pg_class WHERE relname = 'stores'});
	$c->sql(1, $_) for 'CLUSTER pg_toast.pg_toast_826 USING pg_toast_826_index', "GRANT SELECT ON $toast TO ro",
	  "REVOKE SELECT ON $toast FROM ro";
}

# A tablespace of one node: elsewhere the database's own is taken, which partitioned tables and indexes must not name.
$c->sql(1, "SET allow_in_place_tablespaces = on; CREATE TABLESPACE there LOCATION ''");
$c->sql(1, $_) for 'CREATE TABLE spaced (a int PRIMARY KEY USING INDEX TABLESPACE there) PARTITION BY LIST (a) TABLESPACE there', 'CREATE INDEX ON spaced (a) TABLESPACE there',
  'SET default_tablespace = pg_global; CREATE TABLE spaced_1 PARTITION OF spaced FOR VALUES IN (1)',
  'SET default_tablespace = pg_default; CREATE TABLE spaced_2 PARTITION OF spaced FOR VALUES IN (2) PARTITION BY LIST (a) TABLESPACE there',
  'ALTER TABLE spaced ADD b int, ADD UNIQUE (a, b) USING INDEX TABLESPACE there', 'ALTER TABLE spaced SET TABLESPACE pg_default';
$c->settle;
is($c->sql(2, q{SELECT count(*) FROM pg_partition_tree('spaced')}), 3, 'partitioned tables of a tablespace that only one node has are on all');

$c->refuses(1, 'CREATE UNLOGGED TABLE un (a int REFERENCES a)', '0A000', qr/cannot be replicated/, 'an unlogged table that refers to a replicated one');
$c->refuses(1, 'ALTER TABLE ru ADD FOREIGN KEY (id) REFERENCES a', '0A000', qr/cannot be replicated/, 'the same by ALTER TABLE');
$c->refuses(1, q{SELECT pg_import_system_collations('public')}, '0A000', qr/cannot be replicated/, 'collations without a statement');
$c->sql(1, "CREATE TABLE $_.own (id int PRIMARY KEY); INSERT INTO $_.own VALUES (1)") for qw(information_schema mgrepl);
$c->settle;
is($c->sql(2, "SELECT count(*) FROM $_.own"), 1, "rows of a user's table in the schema $_ are replicated") for qw(information_schema mgrepl);
$c->main->refuses(1, 'DROP EXTENSION plpgsql CASCADE', '0A000', qr/would remove mgrepl/, 'a DROP that would take the extension along');

# ---- numbers that are other ones on each node: IF EXISTS finds nothing here and something there ----
{
	my @sessions = map { $c->session(2) } 1 .. 8;
	$_->run('CREATE TEMP TABLE x (a int)') for @sessions;
	my $schema = $c->sql(2, q{SELECT nspname FROM pg_namespace WHERE nspname ~ '^pg_temp' ORDER BY substr(nspname, 9)::int DESC LIMIT 1});
	is($c->sql(1, "SELECT count(*) FROM pg_namespace WHERE nspname = '$schema'"), 0, 'node 1 has no such schema');
	ok($c->try(1, $_)->{ok}, "$_: nothing to do here, and so nowhere")
	  for "DROP TABLE IF EXISTS $schema.x", "DROP SCHEMA IF EXISTS $schema", "ALTER TABLE IF EXISTS $schema.x ADD b int", "DROP FUNCTION IF EXISTS $schema.f($schema.x)",
	  'DROP TRIGGER IF EXISTS "' . ($c->sql(2, q{SET mgrepl.replicate = off; SELECT tgname FROM pg_trigger WHERE tgrelid = 'a'::regclass AND tgname ~ 'capture'}) =~ s/\d+$/99999/r) . '" ON a';
	$c->refuses(1, $_, '0A000', qr/cannot be replicated/, $_) for "DROP TABLE IF EXISTS r3, $schema.x", "ALTER TABLE IF EXISTS $schema.x RENAME TO y";
	$c->settle;
	ok($_->run('SELECT * FROM x')->{ok}, 'a session of node 2 still has its own') for $sessions[-1];
	$_->quit for @sessions;
}

# ---- a database that is not replicated ----
$c->sql(1, 'CREATE DATABASE other');
{
	my ($out, $err);
	my $rc = $c->node(1)->psql('other', 'CREATE EXTENSION mgrepl', stdout => \$out, stderr => \$err);
	isnt($rc, 0, 'the extension is refused in another database');
	like($err, qr/ERROR: .*database is not replicated.*HINT:/s, 'with the reason and a hint');
	isnt($c->node(1)->psql('other', 'DROP DATABASE main WITH (FORCE)', stderr => \$err), 0, 'the main database cannot be dropped');
	like($err, qr/main database of a cluster.*HINT:/s, 'with a hint, too');
	$c->sql(1, 'CREATE ROLE creator; GRANT CREATE ON DATABASE postgres TO creator');
	$c->node(1)->psql('other', 'CREATE DATABASE own OWNER creator', stderr => \$err);
	like($err, qr/NOTICE:.*will not be replicated/, 'who makes a database hears that its content is not replicated');
	isnt($c->node(1)->psql('other', $_, stderr => \$err), 0, "in another database: $_") for 'DROP OWNED BY creator', 'REASSIGN OWNED BY creator TO CURRENT_USER';
	like($err, qr/first, then here/, 'with a hint, too');
}

# ---- shared by all databases of a server ----
sub on
{
	my ($sql, $database) = @_;
	my ($out, $err);
	my $rc = $c->node(1)->psql($database // 'postgres', $sql, stdout => \$out, stderr => \$err);
	is($rc, 0, ($database ? "in $database: " : '') . $sql) or diag($err);
	return;
}
on($_) for 'CLUSTER a USING a_pkey', 'CREATE TABLE parted (id int PRIMARY KEY) PARTITION BY LIST (id); CREATE TABLE parted_1 PARTITION OF parted FOR VALUES IN (1)', 'CLUSTER parted USING parted_pkey', 'GRANT CREATE ON DATABASE postgres TO public', q{ALTER DATABASE postgres SET work_mem = '5MB'},
  q{COMMENT ON DATABASE postgres IS 'commented'};
on($_, 'other') for q{CREATE ROLE elsewhere LOGIN PASSWORD 'secret'}, q{CREATE ROLE elsewhere_2 PASSWORD U&'!0061b' UESCAPE '!' LOGIN},
  q{CREATE USER elsewhere_3 WITH ENCRYPTED PASSWORD '' CREATEDB}, 'ALTER ROLE elsewhere_2 ENCRYPTED PASSWORD $$hello$$', 'GRANT elsewhere TO elsewhere_2', 'GRANT SET ON PARAMETER log_min_messages TO elsewhere', q{ALTER ROLE elsewhere IN DATABASE other SET work_mem = '9MB'},
  q{ALTER ROLE elsewhere IN DATABASE postgres SET work_mem = '8MB'}, q{ALTER ROLE elsewhere SET work_mem = '7MB'}, 'ALTER DATABASE postgres CONNECTION LIMIT 77 IS_TEMPLATE true';
{
	my $err;
	isnt($c->node(1)->psql('other', 'ALTER DATABASE main ALLOW_CONNECTIONS false', stderr => \$err), 0, 'the main database stays open to the processes that replicate it');
	like($err, qr/cannot be replicated.*HINT:/s, 'with a hint');
}
is($c->try(1, 'CLUSTER a USING a')->{sqlstate}, '42809', "CLUSTER by a table gets PostgreSQL's error");
$c->sql(1, <<'SQL') if $c->major < 19;    # standard_conforming_strings can be off
SET standard_conforming_strings = off \; ALTER ROLE elsewhere_2 PASSWORD 'a\' VALID UNTIL 'infinity'
SQL
on('GRANT SELECT ON a TO elsewhere');
on('SET SESSION AUTHORIZATION elsewhere; CREATE SCHEMA theirs');
$c->settle;
for my $query ('SELECT parname || paracl::text FROM pg_parameter_acl', q{SELECT string_agg(rolname || coalesce(rolpassword, ''), ' ' ORDER BY rolname) FROM pg_authid},
	q{SELECT datacl::text || datconnlimit || datistemplate || shobj_description(oid, 'pg_database') FROM pg_database WHERE datname = 'postgres'},
	q{SELECT string_agg(setrole::regrole || setconfig::text, ' ' ORDER BY 1) FROM pg_db_role_setting},
	q{SELECT string_agg(indexrelid::regclass::text, ' ' ORDER BY 1) FROM pg_index WHERE indisclustered AND indrelid = ANY ('{a,parted_1}'::regclass[])}, q{SELECT nspowner::regrole FROM pg_namespace WHERE nspname = 'theirs'})
{
	is($c->sql(2, $query), $c->sql(1, $query), $query);
}
is($c->sql(1, q{SELECT count(DISTINCT rolpassword) FROM pg_authid WHERE rolpassword ~ '^SCRAM'}), 2, 'passwords are stored');

# ---- a library that only this session has loaded: its word counts everywhere, but it defines nothing by itself ----
{
	my $library = "$PostgreSQL::Test::Utils::tmp_check/provider";
	PostgreSQL::Test::Utils::append_to_file("$library.c", <<'C');
#include "postgres.h"
#include "catalog/dependency.h"
#include "catalog/pg_class.h"
#include "commands/seclabel.h"
#include "commands/tablecmds.h"
#include "fmgr.h"
#include "nodes/makefuncs.h"
PG_MODULE_MAGIC;
void _PG_init(void);
static void accept(const ObjectAddress *object, const char *label) {}
void _PG_init(void) { register_label_provider("provider", accept); }
PG_FUNCTION_INFO_V1(define);
Datum define(PG_FUNCTION_ARGS)
{
	CreateStmt *stmt = makeNode(CreateStmt);
	stmt->relation = makeRangeVar(NULL, "defined", -1);
	stmt->relation->relpersistence = PG_GETARG_CHAR(0);
	DefineRelation(stmt, RELKIND_RELATION, InvalidOid, NULL, NULL);
	PG_RETURN_VOID();
}
PG_FUNCTION_INFO_V1(undefine);
Datum undefine(PG_FUNCTION_ARGS)
{
	ObjectAddress table;
	ObjectAddressSet(table, RelationRelationId, PG_GETARG_OID(0));
	performDeletion(&table, DROP_RESTRICT, 0);
	PG_RETURN_VOID();
}
C
	my $include = join ' ', map { chomp; "-I$_" } qx{pg_config --includedir-server --includedir};
	is(system("gcc -shared -fPIC $include -o $library.so $library.c"), 0, 'a provider of security labels is built');
	my $library_path = Cwd::abs_path("$library.so");
	my $s = $c->session(1);
	like($s->run(q{SECURITY LABEL ON TABLE a IS 'secret'})->{err}, qr/no security label providers have been loaded/, 'without a provider PostgreSQL says so');
	for my $sql ("LOAD '$library_path'", map { "SECURITY LABEL FOR provider ON $_ IS 'secret'" } 'TABLE a', 'COLUMN a.id', 'ROLE creator', 'DATABASE postgres')
	{
		my $r = $s->run($sql);
		ok($r->{ok}, $sql) or diag($r->{err});
	}
	my $r = $s->run(q{SECURITY LABEL ON TABLE a IS 'secret'});
	is($r->{sqlstate}, '0A000', 'a label of a provider without a name is refused');
	for my $sql ('CREATE TABLE undefined ()', "CREATE FUNCTION pg_temp.define(\"char\") RETURNS void AS '$library_path' LANGUAGE C",
		"CREATE FUNCTION pg_temp.undefine(oid) RETURNS void AS '$library_path' LANGUAGE C", q{SELECT pg_temp.define('t')}, q{SELECT pg_temp.undefine('pg_temp.defined'::regclass)})
	{
		my $r = $s->run($sql);
		ok($r->{ok}, $sql) or diag($r->{err});
	}
	is($s->run($_)->{sqlstate}, '0A000', "a table without a statement: $_")
	  for q{SELECT pg_temp.define('p')}, q{DO $$ BEGIN PERFORM pg_temp.define('p'); END $$}, q{SELECT pg_temp.undefine('undefined'::regclass)};
	$s->quit;
	$c->settle;
	is($c->sql($_, q{SELECT string_agg(objtype || ' ' || objname, ', ' ORDER BY objtype) FROM pg_seclabels WHERE label = 'secret'}),
		'column a.id, database postgres, role creator, table a', "node $_ has the labels") for $c->all;
}

# ---- in the way on node 2 only ----
my @obstacles = (
	[ 'CREATE TEMP VIEW v AS SELECT * FROM r1', 'DROP TABLE r1' ],
	[ 'CREATE TEMP VIEW v AS SELECT * FROM r2', 'ALTER TABLE r2 ALTER v TYPE bigint' ],
	[ 'CREATE TEMP TABLE t (a rt)', 'DROP TYPE rt' ],
	[ 'CREATE TEMP TABLE t (a ct)', 'ALTER TYPE ct ALTER ATTRIBUTE a TYPE bigint' ],
	[ 'CREATE TEMP TABLE t (a int DEFAULT rf())', 'DROP FUNCTION rf()' ],
	[ 'CREATE TEMP TABLE t (a rd)', 'DROP DOMAIN rd' ],
	[ 'CREATE TEMP TABLE t () INHERITS (r3)', 'DROP TABLE r3' ],
	[ 'SET mgrepl.local_functions = on; CREATE TEMP TABLE t (a int); CREATE FUNCTION gives(int) RETURNS SETOF t LANGUAGE sql AS $$ SELECT 1 $$', 'CREATE FUNCTION gives(int) RETURNS int LANGUAGE sql AS $$ SELECT 1 $$' ],
	[ 'CREATE TEMP VIEW v AS SELECT * FROM of_leaves', 'DROP OWNED BY leaves' ],
	[ 'CREATE TEMP VIEW v AS SELECT * FROM pg_stat_statements', q{ALTER EXTENSION pg_stat_statements UPDATE TO '1.10'} ],
	[ 'SET mgrepl.local_functions = on; CREATE TEMP TABLE t (a int); CREATE FUNCTION almost_empty.f(t) RETURNS int LANGUAGE sql AS $$ SELECT 1 $$; CREATE TEMP TABLE u (a int, b int); CREATE STATISTICS almost_empty.st ON a, b FROM u', 'DROP SCHEMA almost_empty' ],
	[ 'SET mgrepl.local_functions = on; CREATE TEMP TABLE t (a int); CREATE FUNCTION twin(t) RETURNS int LANGUAGE sql AS $$ SELECT 1 $$', 'CREATE VIEW of_twin AS SELECT twin(NULL)' ],
	[ 'CREATE TEMP TABLE t (a int, b int); CREATE STATISTICS st ON a, b FROM t', 'CREATE STATISTICS st ON id, a FROM indexed' ],
	[ 'INSERT INTO ru_parts VALUES (5)', 'CREATE TABLE ru_parts_1 PARTITION OF ru_parts FOR VALUES FROM (1) TO (10)' ],
	[ 'INSERT INTO ru_late VALUES (500)', 'ALTER TABLE ru_parts ATTACH PARTITION ru_late FOR VALUES FROM (10) TO (20)' ],
	[ 'INSERT INTO ru_filled VALUES (NULL)', 'ALTER DOMAIN filled SET NOT NULL' ],
	[ 'INSERT INTO ru_typed VALUES (10000000000)', 'ALTER TYPE typed ALTER ATTRIBUTE a TYPE int CASCADE' ],
	[ 'SET mgrepl.replicate = off; CREATE INDEX by_a ON indexed (a)', 'CREATE INDEX by_a ON indexed (a)' ],
	[ 'SET mgrepl.replicate = off; CREATE INDEX by_twin ON indexed (twin(a))', 'DROP VIEW of_twin; DROP FUNCTION twin(int)' ],
	[ 'INSERT INTO ru VALUES (1, 1), (1, 1)', 'CREATE UNIQUE INDEX ON ru (id)' ],
	[ 'INSERT INTO ru VALUES (NULL, NULL)', 'ALTER TABLE ru ALTER id SET NOT NULL' ],
);
for my $pair (@obstacles)
{
	my ($local, $statement) = @$pair;
	my $s = $c->session(2);
	my $r = $s->run($local);
	ok($r->{ok}, "node 2 has: $local") or diag($r->{err});
	on($statement);
	$c->settle;
	is($c->status(2, 'node_state'), 'SYNCED', "node 2 has done: $statement");
	eval { $s->quit };
}
my $sender = $c->major >= 19 ? qr/.*DETAIL:  Signal sent by .*\n/ : '';
$c->log_like(2, qr/57P01 .*FATAL:  terminating connection because a temporary object .*\n$sender.*HINT/, 'a session that is ended so is told why');

# An index that was made on this node only is dropped, though nobody says so.
$c->{may_differ} = qr/alone/;
$c->sql(1, $_) for 'SET mgrepl.replicate = off; CREATE INDEX alone ON indexed (a); SET mgrepl.replicate = on; ALTER INDEX alone RENAME TO alone_2; ALTER INDEX alone_2 SET (fillfactor = 50);
	COMMENT ON INDEX alone_2 IS $$x$$; CLUSTER indexed USING alone_2; DROP INDEX alone_2';
$c->settle;
is($c->status(2, 'node_state'), 'SYNCED', 'node 2 passes over an index that it does not have');

# So does a database: who reassigns what a role owns need not have a right to it.
$c->sql(1, 'CREATE ROLE manager; CREATE ROLE before; CREATE ROLE after; GRANT before, after TO manager; GRANT CREATE ON SCHEMA public TO after; CREATE TABLE reassigned (id int); ALTER TABLE reassigned OWNER TO before');
$c->settle;
$c->sql(2, 'SET mgrepl.replicate = off; CREATE DATABASE of_node_2 OWNER before');
$c->sql(2, $_) for q{CREATE SUBSCRIPTION of_node_2 CONNECTION 'dbname=nowhere' PUBLICATION p WITH (connect = false)},
  'SET mgrepl.replicate = off; ALTER ROLE before SUPERUSER; ALTER SUBSCRIPTION of_node_2 OWNER TO before; ALTER ROLE before NOSUPERUSER';
on('SET ROLE manager; REASSIGN OWNED BY before TO after');
$c->settle;
is($c->sql(2, q{SELECT string_agg(pg_get_userbyid(datdba), ' ') FROM pg_database WHERE datname = 'of_node_2'}), 'after', 'a database that only node 2 has goes along');
is($c->sql(2, 'SELECT pg_get_userbyid(subowner) FROM pg_subscription'), 'before', 'a subscription that only node 2 has cannot belong to the new owner, and stays');
$c->refuses(1, 'DROP ROLE before', '2BP01', qr/cannot be dropped/, 'the owner of a subscription of node 2');
on('REASSIGN OWNED BY before TO CURRENT_USER');
$c->settle;
is($c->sql(2, 'SELECT subowner = 10 FROM pg_subscription'), 't', 'it goes along to a superuser');

# PostgreSQL refuses to drop a table that a subscription has not copied yet.
on('CREATE TABLE subscribed (id int)');
$c->settle;
$c->sql(2, q{SET mgrepl.replicate = off; SET allow_system_table_mods = on; INSERT INTO pg_subscription_rel SELECT oid, 'subscribed'::regclass, 'i' FROM pg_subscription});
on('DROP TABLE subscribed');
$c->settle;
is($c->sql(2, 'SELECT count(*) FROM pg_subscription_rel'), 0, 'a subscription of node 2 does without a table that another node drops');
$c->sql(2, $_) for 'ALTER SUBSCRIPTION of_node_2 SET (slot_name = NONE)', 'DROP SUBSCRIPTION of_node_2';
on('DROP ROLE before');
$c->sql(1, 'DROP DATABASE IF EXISTS of_node_2');
$c->sql(2, 'SET mgrepl.replicate = off; DROP DATABASE of_node_2');

# The position of an unlogged sequence is each node's own.
$c->sql(2, q{SELECT setval('up', 500), setval('down', -500), setval('counted_id_seq', 40000)});
on('ALTER SEQUENCE up MAXVALUE 100');
on('ALTER SEQUENCE down MINVALUE -100');
on('ALTER SEQUENCE up AS smallint');
on('ALTER TABLE counted ALTER id SET MAXVALUE 30000');
$c->settle;
is($c->sql(2, q{SELECT string_agg(last_value::text, ' ' ORDER BY sequencename) FROM pg_sequences WHERE schemaname = 'public'}), '30000 -100 100', 'sequences that had come further end at their new bounds');
ok(!$c->try(2, qq{SELECT nextval('$_')})->{ok}, "$_ gives no number twice") for qw(up down);
on('ALTER SEQUENCE up SET LOGGED');
$c->settle;
is($c->sql(2, 'SELECT last_value FROM up'), $c->sql(1, 'SELECT last_value FROM up'), 'one that is everybody\'s from now on goes on from where it was said');
$c->node(2)->safe_psql('other', 'CREATE TABLE of_ro (a int); ALTER TABLE of_ro OWNER TO ro');
$c->refuses(1, 'DROP ROLE ro', '2BP01', qr/cannot be dropped because some objects depend on it/, 'a role that owns something in another database of node 2');
on('BEGIN; CREATE TABLE asks_nobody (id int); DROP ROLE ro; COMMIT');
$c->settle;
is($c->sql(2, q{SELECT rolname ~ '^dropped_.*_ro$' AND NOT rolcanlogin FROM pg_roles WHERE rolname ~ 'ro$'}), 't', 'a role that owns something there stays under another name');
on('CREATE ROLE ro');
$c->settle;
$c->node(2)->safe_psql('other', q{CREATE TABLE for_ro (a int); BEGIN; GRANT SELECT ON for_ro TO ro; PREPARE TRANSACTION 'granted'});
$c->refuses(1, 'DROP ROLE ro', '2BP01', qr/cannot be dropped/, 'a role that a prepared transaction there has named');
on('BEGIN; DROP TABLE asks_nobody; DROP ROLE ro; COMMIT');
on('CREATE ROLE ro');
$c->settle;
is($c->sql(2, q{SELECT count(*) FROM pg_roles WHERE rolname ~ '^dropped_.*_ro$'}), 2, 'so does one that a prepared transaction there has named');
$c->node(2)->safe_psql('other', q{COMMIT PREPARED 'granted'});
{
	my @kept = split /\n/, $c->sql(2, q{SELECT rolname FROM pg_roles WHERE rolname ~ '^dropped_'});
	$c->refuses(2, "GRANT SELECT ON a TO $kept[0]", '0A000', qr/cannot be replicated/, 'other nodes do not have it');
	$c->refuses(2, "ALTER ROLE ro RENAME TO dropped_1_ro", '0A000', qr/cannot be replicated/, 'its name is nobody else\'s');
	$c->node(2)->safe_psql('other', "DROP OWNED BY $_; DROP ROLE $_") for @kept;
	$c->settle;
	is($c->sql(2, q{SELECT count(*) FROM pg_roles WHERE rolname ~ '^dropped_'}), 0, 'they can be dropped where they are');
}

# ---- rows that are somewhere else ----
$c->node(1)->safe_psql('other', 'CREATE TABLE far (id int)');
on($_) for 'CREATE EXTENSION postgres_fdw',
  "CREATE SERVER s FOREIGN DATA WRAPPER postgres_fdw OPTIONS (dbname 'other', host '" . $c->node(1)->host . "', port '" . $c->node(1)->port . "')",
  'CREATE USER MAPPING FOR PUBLIC SERVER s OPTIONS (user ' . $c->sql(1, 'SELECT quote_literal(current_user)') . ')',
  'CREATE TABLE split (id int) PARTITION BY RANGE (id)', 'CREATE TABLE near PARTITION OF split FOR VALUES FROM (0) TO (10)',
  q{CREATE FOREIGN TABLE far PARTITION OF split FOR VALUES FROM (10) TO (20) SERVER s}, 'INSERT INTO split VALUES (1), (11)', 'BEGIN; TRUNCATE split; INSERT INTO split VALUES (2), (12); COMMIT';
$c->settle;
is($c->sql($_, q{SELECT string_agg(id::text, ' ' ORDER BY id) FROM split}), '2 12', "node $_: TRUNCATE empties a foreign partition once, and not what came behind it") for $c->all;
$c->sql(1, $_) for 'CREATE UNLOGGED TABLE above (a int)', 'CREATE TABLE below () INHERITS (above)', 'INSERT INTO below VALUES (1)', 'TRUNCATE above';
$c->settle;
is($c->sql($_, 'SELECT count(*) FROM below'), 0, "node $_: TRUNCATE of an unlogged table reaches the heirs that are not") for $c->all;
{
	my $s = $c->session(1);
	$s->run('CREATE TEMP TABLE heir () INHERITS (below)');
	is($c->sql(1, q{BEGIN; TRUNCATE above; SELECT count(*) FROM pg_locks WHERE relation::regclass::text ~ 'heir'; COMMIT}), 0, "it locks no other session's temporary heirs");
	$s->quit;
}
on('DROP EXTENSION postgres_fdw CASCADE');

# ---- a statement is local when it begins, and no longer when it has its lock ----
sub behind
{
	my ($change, $statement, $then) = @_;
	my ($changes, $waits) = map { $c->session(1) } 1, 2;
	my $waits_for = 'SELECT wait_event FROM pg_stat_activity WHERE pid = ' . $waits->pid;

	$changes->run("BEGIN; $change");
	$waits->start($statement);
	$c->wait_sql(1, $waits_for, 'relation');
	my $ended = $changes->run(($then // '') . 'COMMIT');
	my $result = $waits->finish;
	$result = $ended if !$ended->{ok};
	$_->quit for $changes, $waits;
	$c->settle;
	return $result->{ok} ? 'ok' : $result->{sqlstate};
}
for (['ALTER TABLE staged SET LOGGED', 'staged'], ['DROP TABLE staged; ALTER TABLE loaded RENAME TO staged', 'staged'], ['ALTER TABLE loaded INHERIT staged', 'loaded'])
{
	my ($change, $table) = @$_;
	$c->sql(1, 'CREATE UNLOGGED TABLE staged (a int); CREATE TABLE loaded (a int); INSERT INTO staged VALUES (1); INSERT INTO loaded VALUES (2)');
	is(behind($change, 'TRUNCATE staged'), 'ok', "TRUNCATE of an unlogged table waits for $change");
	is($c->sql($_, "SELECT count(*) FROM $table"), 0, "... and empties the table on node $_") for $c->all;
	$c->sql(1, 'DROP TABLE IF EXISTS loaded, staged');
}
$c->sql(1, 'CREATE UNLOGGED TABLE staged (a int); CREATE UNLOGGED TABLE loaded () INHERITS (staged); INSERT INTO loaded VALUES (2)');
is(behind('ALTER TABLE loaded SET LOGGED', 'BEGIN; TRUNCATE staged; COMMIT'), 'ok', 'TRUNCATE waits for an heir that becomes logged');
is($c->sql($_, 'SELECT count(*) FROM loaded'), 0, "... and empties it on node $_") for $c->all;
$c->sql(1, 'ALTER TABLE loaded SET UNLOGGED; CREATE UNLOGGED TABLE spooled (a int)');
is(behind('INSERT INTO loaded VALUES (1)', 'TRUNCATE staged, spooled', 'INSERT INTO spooled VALUES (1);'), 'ok', 'it has not locked the next table while it waits for an heir');
$c->sql(1, 'DROP TABLE spooled');
$c->sql(1, 'DROP TABLE loaded, staged; CREATE TABLE sorted (a int PRIMARY KEY, b int UNIQUE); ALTER TABLE sorted CLUSTER ON sorted_pkey');
like(behind('ALTER TABLE sorted CLUSTER ON sorted_b_key', 'CLUSTER sorted USING sorted_pkey'), qr/^(ok|40001)$/, 'CLUSTER waits for a statement that moves the mark');
{
	my $marked = q{SELECT indexrelid::regclass FROM pg_index WHERE indrelid = 'sorted'::regclass AND indisclustered};
	is($c->sql(2, $marked), $c->sql(1, $marked), '... and both nodes have the same mark');
}
$c->sql(1, 'CREATE TABLE numbered (id int GENERATED ALWAYS AS IDENTITY, b int)');
is(behind('DROP TABLE sorted; ALTER TABLE numbered RENAME TO sorted', q{COPY sorted (b) FROM PROGRAM 'echo 1'}), 'ok', 'COPY waits for a table with an identity column');
is($c->sql(2, 'INSERT INTO sorted (b) VALUES (2); SELECT count(DISTINCT id) FROM sorted'), 2, '... and draws numbers that no other node draws');
$c->settle;
$c->sql(1, q{CREATE FUNCTION turn() RETURNS event_trigger LANGUAGE plpgsql AS 'BEGIN SET search_path = public; END'; CREATE EVENT TRIGGER turn ON ddl_command_start EXECUTE FUNCTION turn()});
$c->refuses(1, 'SET search_path = pg_temp; CREATE TABLE turned (a int)', '0A000', qr/cannot be replicated/, 'an event trigger turns a statement to a permanent table');
on('CREATE TEMP TABLE stays (a serial PRIMARY KEY); CREATE INDEX CONCURRENTLY ON stays (a); ALTER TABLE stays ADD b int; CREATE TEMP TABLE copied AS TABLE stays; DROP TABLE stays');
$c->sql(1, 'DROP EVENT TRIGGER turn');

$c->sql(1, 'CREATE SCHEMA forged CREATE TABLE u (a int) CREATE TRIGGER own AFTER TRUNCATE ON u EXECUTE FUNCTION mgrepl.capture_row(); INSERT INTO forged.u VALUES (1)');
$c->settle;
is($c->sql(2, 'SELECT count(*) FROM forged.u'), 1, "a user's trigger is not taken for the one that captures rows");
$c->refuses(1, $_, '0A000', qr/cannot be replicated/, "a name that the system may need on another node: $_")
  for 'CREATE TABLE pg_temp_1 ()', 'CREATE DOMAIN pg_temp_1 AS int', 'ALTER TABLE forged.u RENAME TO pg_temp_1',
  'CREATE TRIGGER "00_mgrepl_capture_1" BEFORE UPDATE ON forged.u EXECUTE FUNCTION suppress_redundant_updates_trigger()',
  'ALTER TRIGGER own ON forged.u RENAME TO "RI_ConstraintTrigger_a_1"';
on('CREATE TABLE forged.pg_temp_1st (a int); ALTER TABLE forged.pg_temp_1st ALTER a TYPE bigint');
$c->sql(1, q{CREATE FUNCTION draw(regclass) RETURNS bigint LANGUAGE internal STRICT AS 'nextval_oid'; CREATE SEQUENCE drawn});
$c->settle;
isnt($c->sql(1, q{SET jit = on; SET jit_above_cost = 0; SELECT draw('drawn') FROM generate_series(1, 1)}), $c->sql(2, q{SELECT nextval('drawn')}), 'compiled code draws numbers of its own node by another name of nextval');
$c->sql(1, q{CREATE ROLE owns_domain; CREATE DOMAIN goes AS int; ALTER DOMAIN goes OWNER TO owns_domain; CREATE TABLE loses (a int PRIMARY KEY, b goes);
	CREATE FUNCTION lose() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN DROP OWNED BY owns_domain CASCADE; RETURN NULL; END';
	CREATE TRIGGER lose AFTER INSERT ON loses FOR EACH ROW EXECUTE FUNCTION lose()});
$c->sql(1, q{INSERT INTO loses VALUES (1, 1), (2, 2)});
$c->settle;
is($c->sql(2, 'TABLE loses ORDER BY a'), "1\n2", 'CASCADE takes a column from a table in the middle of its INSERT');
$c->settle;
like($c->try(1, 'CREATE TABLE nosuch.t (a int)')->{err}, qr/^LINE 1: /m, 'an error says where it is');
is($c->status($_, 'node_state'), 'SYNCED', "node $_ is well") for $c->all;
done_testing();
