# The utility statements and types that are new in PostgreSQL 19 leave all nodes equal.

use strict;
use warnings;

use MgCluster;
use Test::More;

plan skip_all => 'needs PostgreSQL 19' if MgCluster::installed_major() < 19;

my $c = MgCluster->new(nodes => 2, mode => 'transparent', calm => 1, setup => q{
	CREATE TABLE t (id int PRIMARY KEY, v int UNIQUE);
	INSERT INTO t SELECT g, -g FROM generate_series(1, 9) g;
	CREATE TABLE tree (id int PRIMARY KEY) PARTITION BY RANGE (id);
	CREATE TABLE leaf PARTITION OF tree DEFAULT;
	INSERT INTO tree VALUES (1)});

sub everywhere
{
	my ($sql, $expected, $name) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	return is_deeply([ map { $c->sql($_, $sql) } $c->all ], [ ($expected) x $c->size ], $name);
}

# ---- REPACK ----

my $file      = q{SELECT pg_relation_filenode('t')};
my @files     = map { $c->sql($_, $file) } $c->all;
my $clustered = q{SELECT string_agg(relname, ' ' ORDER BY relname)
	FROM pg_index JOIN pg_class c ON c.oid = indexrelid WHERE indisclustered};

$c->sql(1, 'REPACK t');
isnt($c->sql(1, $file), $files[0], 'REPACK rewrites the table');
is($c->sql(2, $file), $files[1], 'on its node only');
$c->sql(1, $_) for 'REPACK (ANALYZE) t (v) USING INDEX t_v_key', 'REPACK tree USING INDEX tree_pkey';
everywhere($clustered, 'leaf_pkey t_v_key', 'the choice of an index is replicated');
ok($c->wait_sql(2, q{SELECT count(*) > 0 FROM pg_stats WHERE tablename = 't'}), 'and so is ANALYZE');
$c->sql(2, $_) for 'BEGIN; REPACK t USING INDEX t_pkey; UPDATE t SET v = v - 10; COMMIT',
  'REPACK USING INDEX', 'REPACK';
everywhere($clustered, 'leaf_pkey t_pkey', 'also in a transaction block');
$c->refuses(1, "REPACK $_", '0A000', qr/REPACK cannot be replicated/, "REPACK $_")
  for '(CONCURRENTLY) t', '(CONCURRENTLY off, CONCURRENTLY on) t USING INDEX t_v_key';

# ---- WAIT fails if the session has a snapshot ----

my $lsn  = $c->sql(1, 'SELECT pg_current_wal_flush_lsn()');
my $wait = "WAIT FOR LSN '$lsn' WITH (MODE 'primary_flush')";

is($c->sql(1, $wait), 'success', 'WAIT');
is($c->sql(1, "BEGIN ISOLATION LEVEL $_; $wait; SELECT count(*) FROM t; COMMIT"),
	"success\n9", "WAIT at $_")
  for 'READ COMMITTED', 'REPEATABLE READ', 'SERIALIZABLE';

# ---- constraints ----

$c->sql(1, q{CREATE FUNCTION on_first_node(int) RETURNS bool
	RETURN $1 > 0 AND current_setting('mgrepl.node_name') = 'n1'});
$c->sql(1, 'ALTER TABLE tree ADD CONSTRAINT c CHECK (on_first_node(id)) NOT ENFORCED');
$c->sql(1, 'ALTER TABLE tree ALTER CONSTRAINT c ENFORCED');
my $states = q{SELECT count(*) FILTER (WHERE conenforced), count(*) FILTER (WHERE convalidated)
	FROM pg_constraint WHERE conname = 'c'};
everywhere($states, '2|2', 'only the origin checks the rows for ENFORCED');
is($c->try(2, 'INSERT INTO leaf VALUES (2)')->{sqlstate}, '23514', 'the other node enforces it');
$c->sql(2, 'ALTER TABLE tree ALTER CONSTRAINT c NOT ENFORCED');
$c->sql(1, 'ALTER TABLE tree ALTER CONSTRAINT c ENFORCED, ALTER CONSTRAINT c NOT ENFORCED');
everywhere($states, '0|0', 'NOT ENFORCED');
$c->sql(1, 'ALTER TABLE t ADD CONSTRAINT c CHECK (id > 1) NOT VALID');
$c->sql(1, 'ALTER TABLE t ALTER CONSTRAINT c ENFORCED');
everywhere($states, '1|0', 'a constraint that was enforced stays NOT VALID');
$c->sql(1, 'ALTER TABLE t DROP CONSTRAINT c');

$c->sql(2, 'CREATE SCHEMA s CREATE TABLE child (p int REFERENCES parent)
	CREATE TABLE parent (id int PRIMARY KEY)');
is($c->try(1, 'INSERT INTO s.child VALUES (1)')->{sqlstate}, '23503', 'a forward reference');

# ---- GRANTED BY ----

$c->sql(1, 'CREATE ROLE first; CREATE ROLE second; CREATE ROLE reader;
	CREATE ROLE clerk IN ROLE first, second;
	GRANT SELECT, UPDATE ON t TO first, second WITH GRANT OPTION');
my $grantors = q{SELECT string_agg(grantor::regrole::text, ' ' ORDER BY grantor::regrole::text)
	FROM pg_class, aclexplode(relacl) WHERE oid = 't'::regclass AND grantee = 'reader'::regrole};
$c->sql(2, "SET ROLE clerk; GRANT SELECT ON t TO reader GRANTED BY $_") for qw(second first);
everywhere($grantors, 'first second', 'GRANTED BY chooses the grantor');
$c->sql(1, 'REVOKE SELECT ON t FROM reader GRANTED BY first');
everywhere($grantors, 'second', 'also for REVOKE');

# ---- publications ----

$c->sql(1, 'CREATE PUBLICATION p FOR ALL TABLES EXCEPT (TABLE t), ALL SEQUENCES');
$c->sql(2, 'ALTER PUBLICATION p SET ALL TABLES EXCEPT (TABLE tree, s.child), ALL SEQUENCES');
$c->sql(1, 'DROP TABLE s.child');
everywhere('SELECT prrelid::regclass, prexcept, puballsequences
	FROM pg_publication_rel, pg_publication', 'tree|t|t', 'EXCEPT and ALL SEQUENCES');

# ---- catalog columns ----

$c->sql(1, $_) for 'CREATE TYPE span AS RANGE (subtype = float8)', 'CREATE EXTENSION postgres_fdw';
$c->sql(2, 'CREATE FOREIGN DATA WRAPPER w CONNECTION postgres_fdw_connection');
everywhere(q{SELECT definition ~ 'postgres_fdw_connection' FROM mgrepl.definitions()
	WHERE name = 'w'}, 't', "a wrapper's connection function is compared");

# ---- regdatabase ----

$c->sql(1, 'SELECT count(lo_unlink(lo_create(0))) FROM generate_series(1, 3)');
$c->sql(2, 'CREATE TEMP TABLE uses_oids (v text)');
$c->sql(1, 'CREATE DATABASE named');
my @oids = map { $c->sql($_, q{SELECT 'named'::regdatabase::oid}) } $c->all;
isnt($oids[0], $oids[1], 'a database has another OID on each node');
$c->sql(1, q{CREATE TABLE places (d regdatabase PRIMARY KEY, list regdatabase[], n oid8);
	INSERT INTO places VALUES ('named', '{named,template1}', 5000000000)});
$c->sql(2, q{UPDATE places SET n = 5000000001 WHERE d = 'named'::regdatabase});
$c->sql(2, q{ALTER TABLE places ADD later regdatabase DEFAULT to_regdatabase('named')});
everywhere('TABLE places', 'named|{named,template1}|5000000001|named', 'regdatabase values');
$c->refuses(1, "ALTER TABLE places ALTER list SET DEFAULT '{$oids[0]}'",
	'0A000', qr/by OID/, 'the OID of a database in DDL');
$c->sql(1, 'DROP TABLE places');

$c->same_content('the nodes are equal');
done_testing();
