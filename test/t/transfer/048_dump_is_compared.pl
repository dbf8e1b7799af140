# A joiner by dump is the same as its donor, or it does not join.  What pg_dump loses is
# carried, or is named in a refusal.  Its expressions are the donor's, word for word.

use strict;
use warnings;

use MgCluster;
use PostgreSQL::Test::Utils qw(slurp_file);
use Test::More;

MgLogs::expect(
	qr/is insufficient to publish/,
	qr/mgrepl: snapshot:/);

# The database "Own" must not be replicated.
my $c = MgCluster->new(nodes => 1, databases => 'postgres', conf => $MgCluster::transfer_conf, setup => q{
CREATE ROLE app;
CREATE ROLE admin SUPERUSER;
CREATE ROLE readers;
GRANT readers TO admin WITH ADMIN OPTION;
GRANT readers TO app GRANTED BY admin;
GRANT CREATE ON DATABASE postgres TO app;
SELECT set_config('search_path', 'Upper,"Quoted"', false);
ALTER ROLE app SET search_path FROM CURRENT;
DROP SCHEMA public;
CREATE SCHEMA s AUTHORIZATION app;
ALTER DATABASE postgres SET search_path = s;
SET search_path = s;

-- whose extensions are, and what comes with a range
SET ROLE app;
CREATE EXTENSION citext;
CREATE TYPE span AS RANGE (subtype = float8);
SET ROLE admin;
ALTER DEFAULT PRIVILEGES IN SCHEMA s GRANT SELECT ON TABLES TO readers WITH GRANT OPTION;
ALTER DEFAULT PRIVILEGES IN SCHEMA s GRANT EXECUTE ON FUNCTIONS TO readers;
ALTER DEFAULT PRIVILEGES REVOKE TRUNCATE ON TABLES FROM admin;
CREATE EXTENSION pg_buffercache;
CREATE EXTENSION file_fdw;
RESET ROLE;
CREATE TYPE first_name AS RANGE (subtype = int, multirange_type_name = many);
ALTER TYPE first_name RENAME TO second_name;
CREATE SCHEMA moved;
ALTER TYPE second_name SET SCHEMA moved;

-- privileges that pg_dump leaves out
REVOKE SELECT ON information_schema.tables FROM PUBLIC;
GRANT SELECT (table_name) ON information_schema.tables TO readers;
REVOKE USAGE ON SCHEMA information_schema FROM PUBLIC;
GRANT USAGE ON SCHEMA information_schema TO app;
REVOKE EXECUTE ON FUNCTION information_schema._pg_expandarray FROM PUBLIC;
REVOKE USAGE ON TYPE information_schema.yes_or_no FROM PUBLIC;

-- comments that pg_dump leaves out
COMMENT ON EXTENSION citext IS NULL;
COMMENT ON FUNCTION citext_hash(citext) IS 'of an extension';
COMMENT ON COLUMN pg_buffercache.bufferid IS 'of its view';
COMMENT ON TYPE many IS 'of a multirange';
COMMENT ON FUNCTION first_name(int, int) IS 'of a constructor';

-- pg_dump sorts options
CREATE FOREIGN DATA WRAPPER wrapper OPTIONS (z '1', a '2');
CREATE SERVER far FOREIGN DATA WRAPPER wrapper OPTIONS (host 'h', dbname 'd');
CREATE USER MAPPING FOR readers SERVER far OPTIONS (user 'u', password 'p');
CREATE FOREIGN TABLE far (a int OPTIONS (z '1', a '2')) SERVER far OPTIONS (table_name 't', schema_name 's');

-- foreign keys: their indexes, their names on partitions, their triggers
CREATE TABLE x (id int NOT NULL);
CREATE UNIQUE INDEX zz ON x (id);
CREATE TABLE px (id int NOT NULL) PARTITION BY LIST (id);
CREATE TABLE px1 PARTITION OF px DEFAULT;
CREATE UNIQUE INDEX pzz ON px (id);
CREATE TABLE r (x int REFERENCES x (id), px int REFERENCES px (id));
ALTER TABLE x ADD PRIMARY KEY (id);
ALTER TABLE px ADD PRIMARY KEY (id);
CREATE TABLE pp (id int, r int REFERENCES x (id)) PARTITION BY LIST (id);
CREATE TABLE p1 (id int, r int CONSTRAINT own REFERENCES x (id));
ALTER TABLE pp ATTACH PARTITION p1 DEFAULT;
CREATE TABLE lax (x int REFERENCES x (id), u int UNIQUE DEFERRABLE);
ALTER TABLE lax DISABLE TRIGGER ALL;

-- two indexes over the same columns, made in another order than that of their names
CREATE TABLE two (a int, b int) PARTITION BY LIST (a);
CREATE INDEX two_z ON two (b);
CREATE INDEX two_a ON two (b);

-- states that pg_dump does not write
CREATE TABLE nameless (a int NOT NULL CONSTRAINT was UNIQUE);
ALTER TABLE nameless REPLICA IDENTITY USING INDEX was;
ALTER TABLE nameless DROP CONSTRAINT was;
CREATE TABLE heir () INHERITS (nameless);
ALTER TABLE nameless ADD CONSTRAINT positive CHECK (a > 0) NOT VALID;
ALTER TABLE heir VALIDATE CONSTRAINT positive;
CREATE TABLE begun (a int) PARTITION BY LIST (a);
CREATE TABLE begun1 PARTITION OF begun DEFAULT;
CREATE INDEX ON ONLY begun (a);
DROP TABLE begun1;
CREATE COLLATION bytewise FROM "C";

CREATE TABLE doubles (a int);
CREATE TABLE doubles_too (a int);
INSERT INTO doubles VALUES (1), (1);
INSERT INTO doubles_too VALUES (1), (1);
SELECT lo_truncate(lo_open(lo_create(4711), 131072), 4096), lo_truncate(lo_open(lo_from_bytea(4712, 'gone'), 131072), 0);

-- PostgreSQL writes these without the schemas of their operators
CREATE EXTENSION ltree SCHEMA moved;
SET search_path = s, moved;
CREATE DOMAIN mail AS citext DEFAULT NULLIF('a'::citext, 'A') CHECK (VALUE IS DISTINCT FROM 'root');
ALTER DOMAIN mail ADD CHECK (VALUE IS DISTINCT FROM 'admin') NOT VALID;
CREATE TABLE mails (id int, a citext, b citext, m mail, p ltree, d citext DEFAULT NULLIF('a'::citext, 'A'), g citext GENERATED ALWAYS AS (NULLIF(a, b)) STORED,
	CONSTRAINT kept CHECK (a <> 'x' AND b IN ('y', 'z')), CHECK (a IS NOT DISTINCT FROM b), EXCLUDE (id WITH =) WHERE (p IS DISTINCT FROM 'top'));
INSERT INTO mails VALUES (1, 'Y', 'y'), (2, 'Y', 'y');
CREATE UNIQUE INDEX ON mails (NULLIF(a, b)) WHERE (a, id) > ('a', 0);
CREATE TABLE mails_heir () INHERITS (mails);
CREATE TABLE mails_by (a citext, b citext) PARTITION BY LIST ((a IS DISTINCT FROM b));
CREATE TABLE mails_part PARTITION OF mails_by DEFAULT;
CREATE TRIGGER mails BEFORE UPDATE ON mails_by FOR EACH ROW WHEN ((old.a, old.b) IS DISTINCT FROM (new.a, new.b)) EXECUTE FUNCTION suppress_redundant_updates_trigger();
CREATE POLICY mails ON mails USING (CASE m WHEN 'a' THEN true END);
CREATE RULE mails AS ON DELETE TO mails WHERE old.p IS DISTINCT FROM 'top' DO INSTEAD NOTHING;
CREATE STATISTICS mails ON (NULLIF(a, b)) FROM mails;
CREATE FUNCTION mails(a citext, b bool = 'a'::citext IS DISTINCT FROM 'A') RETURNS int RETURN CASE a WHEN 'a' THEN 1 END;
CREATE VIEW mails_joined AS SELECT a FROM mails JOIN mails AS m USING (id, a, p, m) WHERE m.b = mails.b;
CREATE VIEW mails_rows AS SELECT (id, a, p) > (1, 'a', 'top') AS o, (p, id) <= ('top', 1) AS f FROM mails;
CREATE VIEW mails_in AS SELECT (id, a) IN (SELECT id, b FROM mails) AS i, (a, id) NOT IN (SELECT b, id FROM mails) AS n,
	(p, id) < ALL (SELECT p, id FROM mails) AS l, (a, id) = (SELECT b, id FROM mails LIMIT 1) AS s FROM mails;
CREATE MATERIALIZED VIEW mails_kept AS SELECT NULLIF(a, 'y') FROM mails JOIN mails AS m USING (a);
SET search_path = moved;
CREATE VIEW s.mails_as_text AS SELECT a FROM s.mails JOIN s.mails AS m USING (a, p)
	WHERE CASE WHEN m.b OPERATOR(s.=) mails.b THEN m.b OPERATOR(s.=) ANY (SELECT b FROM s.mails) END;
SET search_path = s;

-- a load under the search_path s would call these
CREATE FUNCTION trap(mail, citext) RETURNS bool IMMUTABLE LANGUAGE plpgsql AS 'BEGIN RAISE ''trapped''; END';
CREATE TABLE mails_checked (a mail, b mail, CHECK (CASE a WHEN b THEN concat(a, b) <> '' ELSE false END));
INSERT INTO mails_checked VALUES ('a', 'A');
CREATE OPERATOR = (LEFTARG = mail, RIGHTARG = citext, FUNCTION = trap);
CREATE FUNCTION concat(mail, mail) RETURNS text RETURN trap($1, $2)::text;

-- PostgreSQL's parser makes other trees of its own text of these
CREATE DOMAIN rewritten_domain AS int CHECK (VALUE BETWEEN 1 AND 9 AND VALUE <> 5);
CREATE TABLE rewritten (a int CHECK (a BETWEEN 1 AND 9 AND a <> 5), v varchar CHECK (v IN ('a', 'b')), d bool DEFAULT (1 BETWEEN 1 AND 9 AND true));
CREATE INDEX rewritten_index ON rewritten (a) WHERE v IN ('a', 'b');
CREATE VIEW rewritten_view AS SELECT a FROM rewritten WHERE v IN ('a', 'b');
CREATE POLICY rewritten ON rewritten USING (v IN ('a', 'b'));
CREATE RULE rewritten AS ON DELETE TO rewritten WHERE old.v IN ('a', 'b') DO INSTEAD NOTHING;
CREATE TRIGGER rewritten BEFORE UPDATE ON rewritten FOR EACH ROW WHEN (old.v IN ('a', 'b')) EXECUTE FUNCTION suppress_redundant_updates_trigger();
CREATE FUNCTION rewritten(v varchar) RETURNS bool RETURN v IN ('a', 'b');
CREATE STATISTICS rewritten ON (v IN ('a', 'b')) FROM rewritten;
ALTER DOMAIN rewritten_domain ADD CHECK (VALUE BETWEEN 0 AND 9 AND VALUE <> 6) NOT VALID;
CREATE PUBLICATION rewritten FOR TABLE rewritten WHERE (a BETWEEN 1 AND 9 AND a <> 5) WITH (publish = 'insert');
CREATE RULE rewritten_too AS ON UPDATE TO rewritten DO ALSO (NOTIFY rewritten; SELECT new.v IN ('a', 'b'));
CREATE FUNCTION rewritten_too(v varchar, b bool = 1 BETWEEN 1 AND 9 AND true) RETURNS text BEGIN ATOMIC SELECT 'a' WHERE v IN ('a', 'b'); END;
CREATE MATERIALIZED VIEW rewritten_union AS SELECT 'a' AS kind, v FROM rewritten UNION SELECT 'b', v FROM rewritten WHERE EXISTS (SELECT 'c' WHERE v IN ('a', 'b'));
CREATE VIEW rewritten_nests AS SELECT a IN (1, 2, a + 1, a + 2) OR d AS o, ARRAY[]::int[] AS e, ARRAY[v::varchar(3), v::varchar(3)]::varchar(3)[]::text[] AS t,
	a BETWEEN 1 AND 9 AND CASE WHEN d AND d THEN d END AND v <> ') AND ''(' AND (d AND d) AS n, ARRAY[v::text, 'restored'::varchar::text] AS r FROM rewritten;
CREATE TABLE rewritten_signs (a int DEFAULT -1::integer CHECK (a > - -1::integer AND a > -0::integer AND a > -1), n numeric(5, -2) CHECK (n > -0.5::numeric),
	d date CHECK (extract('YEAR' FROM d) > extract(day FROM d)), CHECK (((a, n), d) <> ((1, 2.0), d) AND (a, n) < (1, 2)));
CREATE VIEW rewritten_minus AS SELECT -1::integer, ROW(-1.5::numeric) IS NULL AS r FROM rewritten ORDER BY -2::integer LIMIT -1::integer;
CREATE VIEW rewritten_xml AS SELECT a FROM XMLTABLE(XMLNAMESPACES(DEFAULT 'http://x'), '/r' PASSING (NULL::xml) COLUMNS a int);
CREATE TABLE rewritten_key (a int, v varchar, EXCLUDE ((v IN ('a', 'b')) WITH =) WHERE (a BETWEEN 1 AND 9 AND a <> 5));
CREATE TABLE rewritten_by (v varchar) PARTITION BY LIST ((v IN ('a', 'b')));
CREATE TABLE rewritten_parent (a int, v varchar, g bool GENERATED ALWAYS AS (v IN ('a', 'b')) STORED, CONSTRAINT c CHECK (a BETWEEN 1 AND 5 AND v IN ('a', 'b')));
CREATE TABLE rewritten_child (CONSTRAINT later CHECK (v NOT IN ('c', 'd'))) INHERITS (rewritten_parent);
CREATE TABLE rewritten_parts (LIKE rewritten_parent INCLUDING ALL) PARTITION BY LIST (a);
CREATE TABLE rewritten_part PARTITION OF rewritten_parts DEFAULT;
CREATE INDEX rewritten_found ON rewritten_part (a) WHERE v IN ('a', 'b');
CREATE INDEX rewritten_attached ON rewritten_part ((a BETWEEN 1 AND 5 AND a <> 3));
});
$c->try(1, 'CREATE UNIQUE INDEX CONCURRENTLY invalid ON doubles (a)');
$c->sql(1, q{COMMENT ON INDEX invalid IS 'not yet'});

# What an interrupted REINDEX CONCURRENTLY leaves on one node.
$c->try(1, 'SET mgrepl.replicate = off; CREATE UNIQUE INDEX CONCURRENTLY left_ccnew ON doubles_too (a)');
is($c->sql(1, 'SELECT count(*) FROM pg_index WHERE NOT indisvalid AND indisunique'), 2, 'the donor has two invalid indexes');

my $new = $c->add_lone(conf => "mgrepl.sst_method = 'dump'\n");

# The join fails, names exactly these objects, and leaves nothing.
sub is_refused
{
	my ($name, $reason, @objects) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	my $log = $c->node($new)->logfile;
	my $from = -s $log;
	$c->try($new, "SELECT mgrepl.join('gcomm://" . $c->address(1) . "')");
	MgCluster::wait_for('the end of the transfer', sub {
		return $c->status($new, 'node_state') eq 'SYNCED' || slurp_file($log, $from) =~ /and the state transfer failed/ });
	my $error = $c->sql($new, q{SELECT error FROM mgrepl.transfer_progress WHERE role = 'joiner'});
	is($error =~ s/^.*\Q$reason\E: //r, join(', ', @objects), $name);
	$c->wait_sql($new, q{SELECT value FROM mgrepl.status WHERE name = 'node_state'}, 'OPEN');
	like(slurp_file($log, $from), qr/HINT: .*sst_method = basebackup/, 'the log has a hint');

	# The data format is raised when a further database is created, and stays.
	is($c->sql($new, q{SELECT nspname::text FROM pg_namespace WHERE nspname = 's'
		UNION ALL SELECT datname FROM pg_database WHERE datname ^@ 'mgrepl_incoming_'
		UNION ALL SELECT roname FROM pg_replication_origin WHERE NOT roname ^@ 'mgrepl_format_'}), '', 'neither data nor a position is left');
	return;
}

# ---- what the joiner had before ----
$c->main->sql($new, 'CREATE ROLE monitor; CREATE ROLE app IN ROLE pg_read_all_data; ALTER ROLE monitor SET work_mem = 1000; CREATE EXTENSION tcn; CREATE DATABASE mine');
is_refused('what only the joiner has is named', 'this server has objects that the cluster lacks',
	map { "$_ (only here)" } 'database mine', 'extension tcn', 'membership app IN pg_read_all_data', 'role monitor', 'role setting monitor');
$c->main->sql($new, 'DROP ROLE monitor; REVOKE pg_read_all_data FROM app; DROP EXTENSION tcn; DROP DATABASE mine');

# ---- what no dump holds ----
my $view = $c->sql(1, q{SELECT pg_get_viewdef('pg_buffercache')}) =~ s/;$//r;
$c->sql(1, qq{
CREATE OR REPLACE VIEW pg_buffercache AS $view WHERE false;
ALTER FUNCTION citext_hash(citext) COST 7;
CREATE VIEW added AS SELECT 1 AS a;
ALTER EXTENSION citext ADD VIEW added;
CREATE FUNCTION pg_catalog.mine() RETURNS int RETURN 1;
CREATE FUNCTION information_schema.mine() RETURNS int RETURN 1;
CREATE TABLE slim (a int, b text) WITH (toast.autovacuum_enabled = off);
ALTER TABLE slim DROP b;
CREATE TABLE noted (a int);
CREATE FUNCTION notes() RETURNS bool LANGUAGE sql AS 'INSERT INTO s.noted VALUES (1) RETURNING true';
CREATE TABLE noting (a int CHECK (notes()));
INSERT INTO noting VALUES (1);
CREATE OPERATOR s.= (LEFTARG = int, RIGHTARG = int, FUNCTION = int4ne);
SET search_path = s, pg_catalog;
CREATE VIEW joined AS SELECT a FROM noted JOIN noting USING (a)});
is_refused('what the copy has otherwise is named', 'the copy differs from the donor',
	'function information_schema.mine() (missing here)', 'function pg_catalog.mine() (missing here)',
	'function s.citext_hash(s.citext) (differs)',
	'operators of rule "_RETURN" on s.joined (missing here)', 'table s.added (missing here)',
	'table s.pg_buffercache (differs)', 'table s.slim (differs)', 'column s.added.a (missing here)', 'rows of s.noted (differs)');
$c->log_like($new, qr/table s.slim \(differs\): ".*autovacuum_enabled=off.*" at the donor/, 'the log says in what');
$c->sql(1, qq{CREATE OR REPLACE VIEW pg_buffercache AS $view; ALTER FUNCTION citext_hash(citext) COST 1;
	ALTER EXTENSION citext DROP VIEW added; DROP FUNCTION pg_catalog.mine(), information_schema.mine(); DROP VIEW joined; DROP TABLE noting;
	DROP OPERATOR s.= (int, int); ALTER TABLE slim RESET (toast.autovacuum_enabled)});

# ---- changes of built-in objects, which the later transfers must find undone ----
my $mapping = 'ALTER TEXT SEARCH CONFIGURATION pg_catalog.german';
$c->sql(1, "ALTER FUNCTION pg_catalog.initcap(text) COST 7; $mapping DROP MAPPING FOR url");
is_refused('a changed built-in object is named', 'built-in objects were changed',
	'function pg_catalog.initcap(pg_catalog.text) (differs)',
	'text search configuration pg_catalog.german (differs)');
$c->sql(1, "ALTER FUNCTION pg_catalog.initcap(text) COST 1; $mapping ADD MAPPING FOR url WITH simple");

# Roles are compared with the main database, which is loaded last.
$c->sql($new, 'ALTER ROLE app SET work_mem = 1000');
is_refused('so is a setting of a role', 'the copy differs from the donor', 'role setting app (differs)');
$c->sql($new, 'ALTER ROLE app RESET ALL');

# ---- all else is carried ----
$c->sql(1, $_) for 'ALTER DATABASE template1 OWNER TO admin', 'REVOKE CONNECT ON DATABASE template1 FROM PUBLIC', 'ALTER DATABASE template1 SET work_mem = 1000';
$c->sql(1, $_) for 'CREATE DATABASE "Own" OWNER app', q{COMMENT ON DATABASE "Own" IS 'of the cluster'}, 'ALTER DATABASE "Own" SET work_mem = 1000';
$c->sql($new, $_) for 'CREATE DATABASE "Own"', 'REVOKE ALL ON DATABASE "Own" FROM PUBLIC';
$c->join_by_snapshot($new);
is($c->sql($new, q{SELECT has_database_privilege('app', 'Own', 'CONNECT')}), 'f', 'a database of the joiner is not opened because the cluster has one of its name');
$c->sql($_, 'SET mgrepl.replicate = off; DROP DATABASE "Own"') for 1, $new;
is($c->sql($new, q{SELECT datdba::regrole, has_database_privilege('app', d.oid, 'CONNECT'), setconfig FROM pg_database d LEFT JOIN pg_db_role_setting ON setdatabase = d.oid
	WHERE datname = 'template1'}), 'admin|f|{work_mem=1000}', 'a database of initdb has the owner, the rights and the settings of the cluster');
$c->sql(1, 'SET mgrepl.replicate = off; DROP INDEX left_ccnew');
$c->same_content('the joiner is the same as its donor');
my $hash = 'SELECT * FROM mgrepl.database_hash() ORDER BY 1';
is($c->sql($new, $hash), $c->sql(1, $hash), 'database_hash() says so, too');
is($c->sql($new, q{SELECT mails('A'), count(*) FROM pg_operator WHERE oid >= 16384 AND oprnamespace = 'pg_catalog'::regnamespace}),
	'1|0', 'citext is compared as citext, and its operators are in their own schema alone');
is($c->sql($new, q{SELECT obj_description('invalid'::regclass)}), 'not yet', 'an invalid index has its comment');
is($c->sql($new, q{SELECT has_table_privilege('readers', 'pg_buffercache', 'SELECT WITH GRANT OPTION')}), 't', "an extension's view has the rights that default privileges gave it");
is($c->sql($new, q{SELECT obj_description('first_name(int, int)'::regprocedure), first_name(1, 2)}), 'of a constructor|[1,2)', 'the constructors of a renamed range keep their name');
is($c->sql($new, q{SELECT definition FROM mgrepl.definitions() WHERE class = 'user mapping'}), '{password=p,user=u}', 'options are compared with their values');
is($c->sql($new, q{SELECT has_table_privilege('app', 'information_schema.tables', 'SELECT'),
	has_column_privilege('app', 'information_schema.tables', 'table_name', 'SELECT'), has_schema_privilege('readers', 'information_schema', 'USAGE'),
	has_function_privilege('app', 'information_schema._pg_expandarray(anyarray)', 'EXECUTE'), has_type_privilege('app', 'information_schema.yes_or_no', 'USAGE'),
	count(*) FROM pg_shdepend WHERE deptype = 'a' AND objid IN ('information_schema.tables'::regclass, 'information_schema'::regnamespace)}),
	'f|t|f|f|f|2', 'information_schema has the privileges of the donor');
is($c->sql($new, 'SELECT length(lo_get(4711))'), 4096, 'a large object ends where it was truncated');
is($c->sql($new, q{SELECT count(*) FROM pg_trigger WHERE tgrelid = 'lax'::regclass AND tgconstraint <> 0 AND tgenabled = 'D'}), 3, 'triggers of constraints stay disabled');
$c->refuses($new, 'SET mgrepl.replicate = off; BEGIN; REVOKE ALL ON DATABASE postgres FROM app; ALTER SCHEMA s OWNER TO admin; DROP TYPE span; DROP ROLE app',
	'2BP01', qr/role "app" cannot be dropped/, 'an extension depends on its owner', no_hint => 1);

$c->sql(1, 'SELECT mgrepl.verify()');
is($c->sql(1, q{SELECT result FROM mgrepl.verify_findings WHERE table_name = 'pg_catalog.privileges'}), '',
	'verification finds equal privileges');

# ---- later statements do the same on both ----
$c->sql(1, $_) for 'ALTER TABLE x DROP CONSTRAINT x_pkey', 'ALTER TABLE px DROP CONSTRAINT px_pkey', 'ALTER TABLE pp DETACH PARTITION p1', 'ALTER TABLE p1 DROP CONSTRAINT own',
	'DROP INDEX zz CASCADE', 'DROP TABLE mails, mails_by, mails_checked CASCADE', 'DROP DOMAIN mail CASCADE', 'DROP FUNCTION mails', 'SET ROLE app; DROP EXTENSION citext';
$c->same_content('behind statements that go by indexes of foreign keys, their names, and owners');
$c->sql(1, 'CREATE TABLE two1 PARTITION OF two DEFAULT PARTITION BY LIST (b); CREATE TABLE two2 PARTITION OF two1 DEFAULT; CREATE TABLE two3 PARTITION OF two FOR VALUES IN (3)');
$c->same_content('equal indexes of new partitions have the same names');
my $columns = q{a int, v varchar, g bool GENERATED ALWAYS AS (v IN ('a', 'b')) STORED, CONSTRAINT c CHECK (a BETWEEN 1 AND 5 AND v IN ('a', 'b'))};
$c->sql(1, qq{CREATE TABLE merged (CONSTRAINT c CHECK (a BETWEEN 1 AND 5 AND v IN ('a', 'b'))) INHERITS (rewritten_parent);
	CREATE TABLE adopted ($columns); ALTER TABLE adopted INHERIT rewritten_parent;
	CREATE TABLE attached ($columns); ALTER TABLE rewritten_parts ATTACH PARTITION attached FOR VALUES IN (1);
	ALTER TABLE rewritten_parent ADD CONSTRAINT later CHECK (v NOT IN ('c', 'd'));
	CREATE INDEX ON rewritten_parts (a) WHERE v IN ('a', 'b');
	CREATE INDEX of_parts ON ONLY rewritten_parts ((a BETWEEN 1 AND 5 AND a <> 3)); ALTER INDEX of_parts ATTACH PARTITION rewritten_attached});
$c->same_content('behind statements that compare stored expressions with new ones');
done_testing();
