# A type has the same OID on all nodes.

use strict;
use warnings;

use MgCluster;
use MgTypes;
use PostgreSQL::Test::Utils qw(slurp_file system_or_bail);
use Test::More;

my $c = MgCluster->new(nodes => 2, calm => 1, conf => "max_prepared_transactions = 2\n");

$c->sql(1, 'CREATE TEMP TABLE uses_oids (); ' . MgTypes::every_kind('one'));
$c->settle;
$c->unconfirmed(2, 'SET mgrepl.mode = optimistic; BEGIN;' . MgTypes::every_kind('two') . 'COMMIT');
MgTypes::same($c, 'every kind of type, in both modes');
is($c->sql(1, q{SELECT 'one.part_id_seq'::regclass < 'one.part'::regclass}), 't',
	'relations keep their usual order');

my $server = sprintf q{host '%s', port '%s', dbname 'postgres'}, $c->node(1)->host, $c->node(1)->port;
$c->sql(1, qq{
CREATE EXTENSION earthdistance CASCADE;
CREATE EXTENSION postgres_fdw;
CREATE SERVER self FOREIGN DATA WRAPPER postgres_fdw OPTIONS ($server);
CREATE USER MAPPING FOR PUBLIC SERVER self;
IMPORT FOREIGN SCHEMA one FROM SERVER self INTO public});
MgTypes::same($c, 'extension scripts and imported tables');

# The planner calls an immutable function before the table exists, the executor calls the other after.
$c->sql(1, q{
CREATE FUNCTION run(sql text) RETURNS int LANGUAGE plpgsql AS 'BEGIN EXECUTE sql; RETURN 1; END';
CREATE FUNCTION run_early(sql text) RETURNS int IMMUTABLE LANGUAGE plpgsql AS 'BEGIN RETURN run(sql); END';
EXPLAIN ANALYZE CREATE TABLE outermost AS SELECT run('CREATE DOMAIN late AS int'),
	run_early('CREATE TEMP TABLE scratch (t text PRIMARY KEY); CREATE TABLE early (t text PRIMARY KEY)')});
MgTypes::same($c, 'nested statements');
is($c->try(1, q{CREATE TABLE t AS SELECT run_early('SELECT binary_upgrade_set_record_init_privs(false)')})
	  ->{sqlstate}, '55P02', 'the functions of pg_upgrade are refused while a type is created');

# PREPARE TRANSACTION rolls back, and an applier creates the same range with another function.
my $session = $c->session(1);
my $spans = 'INSERT INTO spans SELECT span(g, g + 9) FROM generate_series(1, 500) g';
my $r = $session->run(qq{
BEGIN;
CREATE FUNCTION distance(a int, b int) RETURNS float8 IMMUTABLE LANGUAGE plpgsql AS 'BEGIN RETURN a - b; END';
CREATE TYPE span AS RANGE (subtype = int, subtype_diff = distance);
CREATE TABLE spans (s span);
CREATE INDEX ON spans USING gist (s);
$spans;
SELECT count(DISTINCT s), range_agg(s) FROM spans;
PREPARE TRANSACTION 'range';
COMMIT PREPARED 'range';
$spans;
SELECT count(*), count(DISTINCT s), range_agg(s) FROM spans});
like($r->{out}, qr/^1000\|500\|\{\[1,509\)\}$/m, 'a session uses a range that was created again')
  or diag($r->{err});
$session->quit;

$c->sql(1, 'CREATE DATABASE model');
$c->in('model')->sql(1, 'CREATE TYPE earlier AS ENUM ()');
$c->sql(1, 'CREATE DATABASE copied TEMPLATE model');
$c->in('copied')->sql(1, 'CREATE TYPE later AS ENUM ()');
MgTypes::same($c->in('copied'), 'a database from a template');

# Node 2's own counter is moved to the OIDs that node 1 will choose next.
$c->node(2)->stop;
my $latest = $c->sql(1, q{CREATE TYPE missed AS ENUM (); SELECT 'missed'::regtype::oid});
system_or_bail('pg_resetwal', '-o', $latest + 1, $c->node(2)->data_dir);
$c->start_node(2);
$c->wait_synced(2);
$c->wait_sql(1, 'SELECT count(*) FROM mgrepl.members WHERE weight > 0 AND synced', 2);
MgTypes::same($c, 'a node that was down');

$session = $c->session(2);
$session->run(q{SELECT run(format('CREATE TEMP TABLE t%s ()', g)) FROM generate_series(1, 100) g});
$c->refuses(1, 'CREATE TYPE clash AS ENUM ()', '55000', qr/could not assign OID/,
	'a trial finds an OID that is in use');
$c->unconfirmed(1, 'CREATE TYPE clash AS ENUM ()');
$c->settle;
$c->log_like(2, qr/type public.clash\S* has OID \d+ on this node/,
	'without a trial, the node takes another OID and logs it');
is($c->status(2, 'definitions_differ'), 1, 'and counts it');
$session->quit;
$c->sql(1, 'DROP TYPE clash; CREATE TYPE clash AS ENUM ()');
MgTypes::same($c, 'creating the type again repairs it');

done_testing();
