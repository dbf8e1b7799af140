# A cluster of release 1.0 is upgraded with a full stop.  Node 3 was shut down cleanly and is
# behind; nodes 1 and 2 crashed, and node 2 had acknowledged writesets that it had not applied.

use strict;
use warnings;

use MgNetns;
use MgCluster;
use MgRelease;
use PostgreSQL::Test::Utils;
use Test::More;

MgLogs::expect(qr/you don't own a lock/, qr/32 is outside the valid range/);

my $release = MgRelease->new('1.0');
my $c = $release->cluster(nodes => 3, conf => "mgrepl.appliers = 32\nmax_worker_processes = 48\n");

$c->sql(1, <<'SQL');
CREATE TYPE mood AS ENUM ('sad', 'ok');
CREATE DOMAIN positive AS int CHECK (VALUE > 0);
CREATE FUNCTION helper(int) RETURNS int IMMUTABLE LANGUAGE sql AS 'SELECT $1 * 2';
CREATE FUNCTION twice(int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS 'BEGIN RETURN helper($1); END';
CREATE TABLE binary_rows (id int PRIMARY KEY, u int UNIQUE, big text, n numeric(8, 2), d positive,
    size int GENERATED ALWAYS AS (length(big) + twice(id)) STORED);
CREATE INDEX ON binary_rows (twice(u)) WHERE u > 1;
CREATE TABLE text_rows (id text PRIMARY KEY, moods mood[], rel regclass, at timestamptz);
CREATE TABLE keyless (a int, j json, twice int GENERATED ALWAYS AS (a * 2) STORED);
ALTER TABLE keyless REPLICA IDENTITY FULL;
CREATE FUNCTION fails_once(int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS $$
BEGIN
    IF current_setting('session_replication_role') = 'replica' AND NOT pg_advisory_unlock(1) THEN
        PERFORM pg_advisory_lock(1);
        RAISE 'the first try of an applier fails';
    END IF;
    RETURN $1;
END $$;
CREATE TABLE retried (a int, b int GENERATED ALWAYS AS (fails_once(a)) STORED);
CREATE TABLE parts (id int PRIMARY KEY) PARTITION BY RANGE (id);
CREATE TABLE low PARTITION OF parts FOR VALUES FROM (0) TO (10);
CREATE TABLE high PARTITION OF parts FOR VALUES FROM (10) TO (99);
CREATE TABLE emptied (id int PRIMARY KEY);
CREATE TABLE numbered (id serial PRIMARY KEY);
CREATE SEQUENCE down INCREMENT -1;
CREATE SEQUENCE once;
CREATE MATERIALIZED VIEW total AS SELECT 1 AS id, count(*) FROM parts WITH NO DATA;
CREATE UNIQUE INDEX ON total (id);
CREATE ROLE keeper;
ALTER TABLE emptied OWNER TO keeper;
INSERT INTO emptied VALUES (1);
SQL
$c->settle;

# Each node has its own sequence positions.
$c->sql(3, 'INSERT INTO numbered SELECT FROM generate_series(1, 100)');
$c->sql(2, q{SELECT nextval('down') FROM generate_series(1, 50)});
$c->sql(3, q{SELECT nextval('once'), nextval('down')});
$c->settle;

$c->node(3)->stop;
$c->wait_size(2, 1, 2);
$c->pause_appliers(2);
$c->sql(1, <<'SQL');
BEGIN;
INSERT INTO keyless VALUES (9, NULL);
INSERT INTO retried VALUES (1);
COMMIT;
INSERT INTO binary_rows SELECT g, g, (SELECT string_agg(md5(g || '.' || s), '')
    FROM generate_series(1, 300) s), g / 7.0, g FROM generate_series(1, 9) g;
UPDATE binary_rows SET n = NULL WHERE id < 5;
BEGIN;
UPDATE binary_rows SET id = 20, u = 20 WHERE id = 1;
UPDATE binary_rows SET u = 1 WHERE id = 2;
DELETE FROM binary_rows WHERE id = 3;
INSERT INTO binary_rows VALUES (3, 3, 'again');
COMMIT;
SET client_encoding = latin1;
INSERT INTO text_rows VALUES (U&'Zo\00EB', '{sad,NULL}', 'parts', now()),
    ('gone', '{}', NULL, NULL);
RESET client_encoding;
UPDATE text_rows SET moods = '{ok}';
DELETE FROM text_rows WHERE id = 'gone';
INSERT INTO keyless VALUES (1, '{"a":  1}'), (1, '{"a":  1}'), (2, NULL), (3, '[]');
UPDATE keyless SET a = 4 WHERE a = 2;
DELETE FROM keyless WHERE ctid = (SELECT min(ctid) FROM keyless WHERE a = 1);
INSERT INTO parts VALUES (1), (2), (11);
UPDATE parts SET id = 12 WHERE id = 2;
REFRESH MATERIALIZED VIEW total;
INSERT INTO parts VALUES (3);
REFRESH MATERIALIZED VIEW CONCURRENTLY total;
ALTER TABLE text_rows ADD COLUMN added int DEFAULT 7;
ALTER TABLE text_rows ALTER added TYPE bigint USING added + 1;
UPDATE text_rows SET added = added + 1;
SET ROLE keeper;
TRUNCATE emptied;
RESET ROLE;
CREATE TABLE late (id int PRIMARY KEY);
INSERT INTO late VALUES (1);
SELECT mgrepl.mark('before the upgrade');
SQL

my $content = join ' UNION ALL ',
  map { "SELECT '$_ ' || count(*) || md5(string_agg(r::text, '' ORDER BY r::text)) FROM $_ r" }
  qw(binary_rows text_rows keyless retried parts total emptied numbered late);
my $expected = $c->sql(1, $content);
cmp_ok($c->status(2, 'committed_seqno') + 20, '<', $c->status(1, 'committed_seqno'),
	'node 2 has not applied these transactions');

# ---- one node alone says what it is waiting for ----
MgRelease::upgrade($c, 3);
$c->wait_sql(3, q{SELECT value ~ 'protocol version 3.*version 1' FROM mgrepl.status
	WHERE name = 'node_state_reason'}, 't');
pass('an upgraded node names the protocol versions');

# ---- all nodes ----
$c->kill_node(1, 2);
MgRelease::upgrade($c, 1, 2);
$c->wait_synced($_) for $c->all;
$c->wait_size(3);
$c->wait_sql($_, q{SELECT count(*) FROM pg_replication_origin WHERE roname ~ '^mgrepl_format'}, 0)
  for $c->all;
$c->settle;
for my $i ($c->all)
{
	is($c->sql($i, $content), $expected, "node $i has every acknowledged row");
	is($c->status($i, 'set_aside'), 0, "node $i has skipped no writeset");
}
like(MgCluster::tool('', 'log', $c->node(2)->data_dir . '/pgsql_tmp.mgrepl')->{out},
	qr/public\.keyless:\ INSERT\ 4.*keeper:\ TRUNCATE\ emptied/sx, 'mgreplctl log reads them');
cmp_ok($c->sql(1, 'SHOW mgrepl.appliers'), '<=', 16, 'an invalid number of appliers is ignored');

is($c->sql(1, 'INSERT INTO numbered DEFAULT VALUES RETURNING id'),
	101, 'a sequence continues from the highest position of all nodes');

# After a crash PostgreSQL itself skips some values.
cmp_ok($c->sql(3, q{SELECT nextval('down')}), '<', -50, 'a descending one from the lowest');
is($c->sql(2, q{SELECT nextval('once')}), 2, 'a first value is not returned again');

$c->sql($_, 'ALTER EXTENSION mgrepl UPDATE') for $c->all;
MgRelease::same_objects_as_new($c, 1);
ok($c->try(1, 'SELECT * FROM mgrepl.database_hash()')->{ok}, 'database_hash() is not ambiguous');
is( $c->sql(1, q{SELECT string_agg(DISTINCT deptype::text, '') FROM pg_depend
		WHERE classid = 'pg_trigger'::regclass}), 'PS',
	'old capture triggers have the dependencies of new ones');
$c->sql($_, "INSERT INTO late VALUES ($_ + 1)") for $c->all;

done_testing();
