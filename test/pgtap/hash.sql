-- mgrepl.database_hash(): each kind of difference is seen in its own row, and in
-- no other one; what shows the same content gives the same hash.
-- Needs pgtap and mgrepl in the database; changes nothing.
-- Expected in the log: wal_level.* is insufficient to publish
-- Expected in the log: skipping database "template1"
BEGIN;
SET LOCAL mgrepl.replicate = off;	-- all of it is gone at the end
SET LOCAL client_min_messages = warning;
SELECT plan(87);

CREATE ROLE hash_owner;
CREATE ROLE hash_reader;
CREATE SCHEMA hash;
SET LOCAL search_path = hash, public, pg_catalog;
CREATE TYPE mood AS ENUM ('sad', 'happy');
CREATE DOMAIN positive AS int CHECK (VALUE > 0);
CREATE TYPE pair AS (a int, b text);
CREATE TYPE floats AS RANGE (subtype = float8);
CREATE FUNCTION twice(int) RETURNS int LANGUAGE sql IMMUTABLE AS 'SELECT 2 * $1';
CREATE FUNCTION of_mood(mood) RETURNS int LANGUAGE sql IMMUTABLE AS 'SELECT 1';
CREATE FUNCTION noted() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NEW; END';
CREATE FUNCTION noted_event() RETURNS event_trigger LANGUAGE plpgsql AS 'BEGIN END';
CREATE AGGREGATE total(int) (sfunc = int4pl, stype = int, initcond = '0');
CREATE OPERATOR ## (leftarg = int, rightarg = int, function = int4pl);
CREATE OPERATOR FAMILY some_family USING btree;
CREATE COLLATION other_c FROM "C";
CREATE TEXT SEARCH CONFIGURATION words (copy = simple);
CREATE TEXT SEARCH DICTIONARY word (template = simple);
CREATE FOREIGN DATA WRAPPER wrapper;
CREATE SERVER elsewhere FOREIGN DATA WRAPPER wrapper;
CREATE FOREIGN TABLE far (id int) SERVER elsewhere OPTIONS (name 'a');
CREATE USER MAPPING FOR hash_reader SERVER elsewhere OPTIONS ("user" 'a');
CREATE TABLE parent (id int PRIMARY KEY, v text);
CREATE TABLE t (id int PRIMARY KEY, n numeric DEFAULT 1, v text, m mood, gone int, parent int REFERENCES parent, CONSTRAINT n_positive CHECK (n > 0));
ALTER TABLE t DROP COLUMN gone;
CREATE INDEX t_v ON t (v);
CREATE TABLE parts (id int, v text) PARTITION BY RANGE (id);
CREATE TABLE parts_1 PARTITION OF parts FOR VALUES FROM (1) TO (10);
CREATE UNLOGGED TABLE scratch (id int);
CREATE TRIGGER on_t BEFORE INSERT ON t FOR EACH ROW EXECUTE FUNCTION noted();
CREATE RULE rule_t AS ON DELETE TO t WHERE OLD.id = 5 DO INSTEAD NOTHING;
CREATE POLICY policy_t ON t USING (id > 0);
CREATE STATISTICS stats_t ON id, n FROM t;
CREATE VIEW seen AS SELECT id FROM t;
INSERT INTO parent VALUES (1, 'a');
INSERT INTO t VALUES (1, 1.0, 'x', 'sad', 1), (2, 2, NULL, NULL, NULL);
CREATE MATERIALIZED VIEW kept AS SELECT id, n FROM t;
CREATE SEQUENCE counted;
CREATE CAST (mood AS int) WITH FUNCTION of_mood(mood);
CREATE EVENT TRIGGER on_ddl ON sql_drop EXECUTE FUNCTION noted_event();
CREATE PUBLICATION pub FOR TABLE t;
CREATE TEMP TABLE passing (id int);
SELECT lo_from_bytea(4711, 'a large object') AS lo \gset

CREATE TEMP TABLE before AS SELECT * FROM mgrepl.database_hash(true);

-- The names of the rows that this statement changes.
CREATE FUNCTION pg_temp.rows_changed(statement text) RETURNS text LANGUAGE plpgsql AS $$
DECLARE
    result text;
BEGIN
    BEGIN
        EXECUTE statement;
        SELECT string_agg(coalesce(a.table_name, b.table_name), ', ' ORDER BY coalesce(a.table_name, b.table_name) COLLATE "C") INTO result
        FROM before b FULL JOIN mgrepl.database_hash(true) a ON a.table_name = b.table_name WHERE a.hash IS DISTINCT FROM b.hash;
        RAISE EXCEPTION USING errcode = 'MG001';
    EXCEPTION WHEN SQLSTATE 'MG001' THEN
        RETURN result;
    END;
END
$$;

-- ---- it is the same whatever session asks, and after what changes nothing ----
SELECT is(pg_temp.rows_changed('SELECT 1'), NULL, 'asked again: nothing has changed');
SELECT is(pg_temp.rows_changed($$SET search_path = hash; SET datestyle = 'German'; SET quote_all_identifiers = on; SET timezone = 'Asia/Tokyo';$$
    || CASE WHEN current_setting('server_version_num')::int < 190000 THEN 'SET standard_conforming_strings = off' ELSE '' END), NULL,
    'the session''s settings change nothing');
SELECT is(pg_temp.rows_changed('INSERT INTO scratch VALUES (1); INSERT INTO passing VALUES (1); CREATE TEMP TABLE more (id int)'), NULL, 'rows that stay on their node do not count');
SELECT is(pg_temp.rows_changed('GRANT SELECT ON t TO hash_reader; REVOKE SELECT ON t FROM hash_reader'), NULL, 'a right that is given and taken changes nothing');
SELECT is(pg_temp.rows_changed('ALTER TABLE t ADD COLUMN c int; ALTER TABLE t DROP COLUMN c'), NULL, 'a column that is gone changes nothing');

-- ---- rows ----
SELECT is(pg_temp.rows_changed(s), expected, s) FROM (VALUES
    ('UPDATE hash.t SET n = 1.00 WHERE id = 1', 'hash.t'),
    ('UPDATE hash.t SET v = '''' WHERE id = 2', 'hash.t'),
    ('INSERT INTO hash.parts VALUES (1, NULL)', 'hash.parts_1'),
    ('UPDATE hash.t SET n = 7; REFRESH MATERIALIZED VIEW hash.kept', 'hash.kept, hash.t'),
    ('REFRESH MATERIALIZED VIEW hash.kept WITH NO DATA', '[table], hash.kept'),
    ('SELECT lo_put(4711, 2, ''x'')', '[content of large objects]'),
    ('SELECT lo_truncate(lo_open(4711, 131072), 1)', '[content of large objects]'),
    ('SELECT lo_unlink(4711)', '[content of large objects], [large object]')
) AS v (s, expected);

-- ---- definitions ----
SELECT is(pg_temp.rows_changed(s), expected, s) FROM (VALUES
    ('CREATE SCHEMA another', '[schema]'),
    ('ALTER SCHEMA hash OWNER TO hash_owner', '[schema]'),
    ('GRANT USAGE ON SCHEMA hash TO hash_reader', '[schema]'),
    ('CREATE TABLE another ()', '[table], hash.another'),
    ('ALTER TABLE hash.t OWNER TO hash_owner', '[table]'),
    ('GRANT SELECT ON hash.t TO hash_reader', '[table]'),
    ('GRANT SELECT ON hash.t TO hash_reader WITH GRANT OPTION', '[table]'),
    ('ALTER TABLE hash.t SET (fillfactor = 50)', '[table]'),
    ('ALTER TABLE hash.t SET (toast.autovacuum_enabled = off)', '[table]'),
    ('ALTER TABLE hash.t ENABLE ROW LEVEL SECURITY', '[table]'),
    ('ALTER TABLE hash.t REPLICA IDENTITY FULL', '[table]'),
    ('ALTER TABLE hash.parts DETACH PARTITION hash.parts_1', '[column], [table]'),
    ('CREATE OR REPLACE VIEW hash.seen AS SELECT id FROM hash.t WHERE id > 1', '[table]'),
    ('ALTER TABLE hash.scratch ADD COLUMN v text', '[column]'),
    ('ALTER TABLE hash.t ALTER v SET DEFAULT ''x''', '[column]'),
    ('ALTER TABLE hash.t ALTER v SET STATISTICS 7', '[column]'),
    ('ALTER TABLE hash.t ALTER v SET STORAGE EXTERNAL', '[column]'),
    ('GRANT SELECT (v) ON hash.t TO hash_reader', '[column]'),
    ('ALTER TABLE hash.t RENAME COLUMN v TO w', '[column], [index]'),
    ('ALTER TABLE hash.t ADD CONSTRAINT more CHECK (n < 1000) NOT VALID', '[constraint]'),
    ('ALTER TABLE hash.t ALTER CONSTRAINT t_parent_fkey DEFERRABLE', '[constraint], [trigger]'),
    ('ALTER TABLE hash.t DROP CONSTRAINT n_positive', '[constraint]'),
    ('CREATE INDEX ON hash.t (n)', '[index]'),
    ('ALTER TABLE hash.t CLUSTER ON t_v', '[index]'),
    ('ALTER INDEX hash.t_v SET (fillfactor = 60)', '[index]'),
    ('ALTER TABLE hash.t DISABLE TRIGGER on_t', '[trigger]'),
    ('ALTER TABLE hash.t ENABLE ALWAYS TRIGGER on_t', '[trigger]'),
    ('DROP TRIGGER on_t ON hash.t', '[trigger]'),
    ('ALTER TABLE hash.t DISABLE RULE rule_t', '[rule]'),
    ('ALTER POLICY policy_t ON hash.t TO hash_reader', '[policy]'),
    ('ALTER SEQUENCE hash.counted INCREMENT 2', '[sequence]'),
    ('ALTER SEQUENCE hash.counted OWNED BY hash.t.id', '[sequence]'),
    ('ALTER FUNCTION hash.twice(int) COST 7', '[function]'),
    ('GRANT EXECUTE ON FUNCTION hash.twice(int) TO hash_reader', '[function]'),
    ('REVOKE EXECUTE ON FUNCTION hash.twice(int) FROM PUBLIC', '[function]'),
    ('ALTER AGGREGATE hash.total(int) OWNER TO hash_owner', '[aggregate]'),
    ('ALTER TYPE hash.mood ADD VALUE ''so so'' BEFORE ''happy''', '[type]'),
    ('ALTER DOMAIN hash.positive SET DEFAULT 5', '[type]'),
    ('ALTER DOMAIN hash.positive ADD CHECK (VALUE < 9)', '[constraint]'),
    ('ALTER TYPE hash.pair ADD ATTRIBUTE c int', '[column]'),
    ('ALTER TYPE hash.floats OWNER TO hash_owner', '[type]'),
    ('DROP CAST (hash.mood AS int)', '[cast]'),
    ('ALTER OPERATOR hash.## (int, int) OWNER TO hash_owner', '[operator]'),
    ('ALTER OPERATOR FAMILY hash.some_family USING btree ADD OPERATOR 1 < (int, int), FUNCTION 1 btint4cmp(int, int)', '[operator family]'),
    ('DROP COLLATION hash.other_c', '[collation]'),
    ('ALTER TEXT SEARCH CONFIGURATION hash.words ALTER MAPPING FOR word WITH hash.word', '[text search object]'),
    ('ALTER TEXT SEARCH DICTIONARY hash.word (accept = false)', '[text search object]'),
    ('GRANT USAGE ON LANGUAGE plpgsql TO hash_reader', '[language]'),
    ('ALTER FOREIGN DATA WRAPPER wrapper OPTIONS (a ''b'')', '[foreign-data wrapper]'),
    ('GRANT USAGE ON FOREIGN SERVER elsewhere TO hash_reader', '[foreign server]'),
    ('ALTER FOREIGN TABLE hash.far OPTIONS (SET name ''b'')', '[foreign table]'),
    ('ALTER USER MAPPING FOR hash_reader SERVER elsewhere OPTIONS (SET "user" ''b'')', '[user mapping]'),
    ('ALTER PUBLICATION pub SET (publish = ''insert'')', '[publication]'),
    ('ALTER PUBLICATION pub ADD TABLE hash.parent', '[publication member]'),
    ('ALTER STATISTICS hash.stats_t SET STATISTICS 7', '[statistics]'),
    ('ALTER EVENT TRIGGER on_ddl DISABLE', '[event trigger]'),
    ('ALTER DEFAULT PRIVILEGES IN SCHEMA hash GRANT SELECT ON TABLES TO hash_reader', '[default privileges]'),
    ('GRANT SELECT ON LARGE OBJECT 4711 TO hash_reader', '[large object]'),
    ('COMMENT ON COLUMN hash.t.v IS ''words''', '[comment]'),
    ('COMMENT ON ROLE hash_reader IS ''reads''', '[comment]'),
    ('ALTER ROLE hash_reader CONNECTION LIMIT 7', '[role]'),
    ('CREATE ROLE hash_more', '[role]'),
    ('GRANT hash_owner TO hash_reader', '[membership]'),
    ('ALTER ROLE hash_reader SET work_mem = ''1MB''', '[role setting]'),
    ('ALTER DATABASE postgres SET work_mem = ''1MB''', '[role setting]'),
    ('GRANT CREATE ON DATABASE postgres TO hash_reader', '[database]'),
    ('ALTER DATABASE postgres CONNECTION LIMIT 70', '[database]')
) AS v (s, expected);

-- A sequence does not go back: the last one.
SELECT is(pg_temp.rows_changed('SELECT nextval(''hash.counted'')'), '[positions of sequences]', 'a value drawn from a sequence');
SELECT is((SELECT count(*) FROM mgrepl.database_hash() WHERE table_name LIKE '%positions%'), 0::bigint, 'positions are told on request only');

-- ---- whom it tells ----
GRANT USAGE ON SCHEMA hash TO hash_reader;
SET LOCAL ROLE hash_reader;
SELECT throws_ok('SELECT * FROM mgrepl.database_hash()', '42501', NULL, 'rows that the caller may not read are not hashed');
SELECT lives_ok('SELECT * FROM mgrepl.definitions()', 'definitions are for everybody, as in the catalogs');
RESET ROLE;
GRANT SELECT ON ALL TABLES IN SCHEMA hash TO hash_reader;
SET LOCAL ROLE hash_reader;
SELECT is((SELECT hash FROM mgrepl.database_hash() WHERE table_name = '[content of large objects]'), NULL, 'nor are large objects');
RESET ROLE;
ALTER TABLE t ENABLE ROW LEVEL SECURITY;
SET LOCAL ROLE hash_reader;
SELECT is(mgrepl.table_hash(4000000000::oid::regclass), 'dropped meanwhile', 'a table that is dropped while all are looked at ends nothing');
SELECT throws_ok($$SELECT mgrepl.table_hash('t')$$, '42501', NULL, 'rows that row security hides are not left out in silence');
RESET ROLE;

SELECT * FROM finish();
ROLLBACK;
