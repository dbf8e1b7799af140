# What would take effect on one node only is replicated, or is refused with its cause.  Processes
# other than clients also read current data.

use strict;
use warnings;

use IPC::Run;
use MgCluster;
use PostgreSQL::Test::Utils qw(append_to_file run_command system_or_bail);
use Test::More;

my $tmp = PostgreSQL::Test::Utils::tempdir();
append_to_file("$tmp/direct.c", <<'C');
#include "postgres.h"
#include "access/xact.h"
#include "commands/defrem.h"
#include "commands/tablecmds.h"
#include "commands/trigger.h"
#include "commands/typecmds.h"
#include "executor/spi.h"
#include "miscadmin.h"
#include "parser/parser.h"
#include "postmaster/bgworker.h"
#include "utils/builtins.h"
#include "utils/snapmgr.h"
PG_MODULE_MAGIC;

/* Executes DDL without passing the utility hook. */
PG_FUNCTION_INFO_V1(directly);
Datum
directly(PG_FUNCTION_ARGS)
{
	char	   *sql = text_to_cstring(PG_GETARG_TEXT_PP(0));
	Node	   *stmt = linitial_node(RawStmt, raw_parser(sql, RAW_PARSE_DEFAULT))->stmt;

	if (IsA(stmt, CreateFunctionStmt))
		CreateFunction(make_parsestate(NULL), (CreateFunctionStmt *) stmt);
	else if (IsA(stmt, CreateEnumStmt))
		DefineEnum((CreateEnumStmt *) stmt);
	else if (IsA(stmt, CreateTrigStmt))
		CreateTrigger((CreateTrigStmt *) stmt, sql, 0, 0, 0, 0, 0, 0, NULL, false, false);
	else
		RemoveObjects((DropStmt *) stmt);
	PG_RETURN_VOID();
}

PGDLLEXPORT void
worker_main(Datum database)
{
	BackgroundWorkerUnblockSignals();
	BackgroundWorkerInitializeConnectionByOid(DatumGetObjectId(database), InvalidOid, 0);
	StartTransactionCommand();
	SPI_connect();
	PushActiveSnapshot(GetTransactionSnapshot());
	SPI_execute(MyBgworkerEntry->bgw_extra, false, 0);
	SPI_finish();
	PopActiveSnapshot();
	CommitTransactionCommand();
}

PG_FUNCTION_INFO_V1(in_worker);
Datum
in_worker(PG_FUNCTION_ARGS)
{
	BackgroundWorker worker = {
		.bgw_name = "reader", .bgw_type = "reader", .bgw_library_name = LIBRARY,
		.bgw_flags = BGWORKER_SHMEM_ACCESS | BGWORKER_BACKEND_DATABASE_CONNECTION,
		.bgw_start_time = BgWorkerStart_RecoveryFinished, .bgw_restart_time = BGW_NEVER_RESTART,
		.bgw_function_name = "worker_main", .bgw_main_arg = ObjectIdGetDatum(MyDatabaseId)
	};

	text_to_cstring_buffer(PG_GETARG_TEXT_PP(0), worker.bgw_extra, BGW_EXTRALEN);
	PG_RETURN_BOOL(RegisterDynamicBackgroundWorker(&worker, NULL));
}
C
my @includes =
  map { '-I' . (run_command([ 'pg_config', "--$_" ]))[0] } qw(includedir-server includedir);

# A worker's library has a short name, so the server finds it through dynamic_library_path.
system_or_bail(qw(gcc -D_GNU_SOURCE -shared -fPIC -DLIBRARY="direct"),
	@includes, '-o', "$tmp/direct.so", "$tmp/direct.c");

my $c = MgCluster->new(nodes => 2, calm => 1, main => 'postgres', mode => 'transparent',
	conf => "wal_level = logical\nmax_slot_wal_keep_size = 1GB\nmax_prepared_transactions = 2\n"
	  . "dynamic_library_path = '\$libdir:$tmp'\n",
	setup => <<'SQL');
CREATE FUNCTION directly(text) RETURNS void LANGUAGE c AS 'direct';
CREATE FUNCTION in_worker(text) RETURNS bool LANGUAGE c AS 'direct';
CREATE FUNCTION nothing() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NULL; END';
CREATE TABLE t (id int PRIMARY KEY, v int);
CREATE TABLE seen (n bigint);
SQL

# ---- catalog changes without a captured statement ----

my $uncaptured = qr/^the change of .* cannot be replicated/;
my $function = q{SELECT directly('CREATE FUNCTION made() RETURNS int LANGUAGE sql RETURN 1')};
$c->refuses(1, $_, '0A000', $uncaptured, "C code: $_")
  for $function, "BEGIN; $function; PREPARE TRANSACTION 'p'",
  map { "SELECT directly('$_')" } 'CREATE TYPE made AS ENUM ()',
  'CREATE TRIGGER made AFTER INSERT ON t EXECUTE FUNCTION nothing()', 'DROP FUNCTION nothing()';
is($c->try(1, "BEGIN; SAVEPOINT s; $function; ROLLBACK TO s; COMMIT")->{err}, '',
	'a change that is rolled back does no harm');
is($c->try(1, q{CREATE TEMP TABLE own (); SELECT directly('CREATE TYPE pg_temp.e AS ENUM ()'),
	directly('CREATE TRIGGER made AFTER INSERT ON own EXECUTE FUNCTION nothing()')})->{err}, '',
	'C code may change temporary objects');

$c->sql(1, q{CREATE FUNCTION redirect() RETURNS event_trigger LANGUAGE plpgsql
		AS 'BEGIN SET search_path = public, pg_temp; END';
	CREATE EVENT TRIGGER redirect ON ddl_command_start WHEN TAG IN ('CREATE INDEX')
		EXECUTE FUNCTION redirect()});
$c->refuses(1, 'CREATE TEMP TABLE t (v int); CREATE UNIQUE INDEX CONCURRENTLY ON t (v)', '0A000',
	$uncaptured, 'an event trigger cannot redirect a statement to a permanent table');
$c->sql(1, 'DROP EVENT TRIGGER redirect');

$c->refuses(1, 'CREATE TABLE parts (LIKE information_schema.sql_parts) PARTITION BY LIST (comments);
	ALTER TABLE parts ATTACH PARTITION information_schema.sql_parts DEFAULT',
	'0A000', qr/cannot be a partition/, 'a table of information_schema is no partition');

$c->refuses(1, q{BEGIN; SELECT pg_replication_origin_create('o'); PREPARE TRANSACTION 'o'},
	'0A000', qr/changes that are not replicated/, 'a new origin cannot be prepared');

$c->sql(1, 'CREATE EXTENSION tcn; CREATE TABLE told (id int PRIMARY KEY); CREATE TRIGGER tell
	AFTER INSERT ON told FOR EACH ROW EXECUTE FUNCTION triggered_change_notification()');
my $listener = $c->session(2);
$listener->run('LISTEN tcn');
$c->sql(1, 'INSERT INTO told VALUES (7)');
my $heard = join '', map { $listener->run('TABLE told')->{out} } 1, 2;
like($heard, qr/"told",I,"id"='7'/, 'a notification of C code reaches another node');
$listener->quit;

# ---- REINDEX after a changed function ----

$c->sql(1, q{CREATE FUNCTION inner_part(int) RETURNS int IMMUTABLE LANGUAGE plpgsql
		AS 'BEGIN RETURN $1; END';
	CREATE FUNCTION outer_part(int) RETURNS int IMMUTABLE LANGUAGE plpgsql
		AS 'BEGIN RETURN inner_part($1); END';
	CREATE SCHEMA s;
	CREATE TABLE s.tree (id int PRIMARY KEY) PARTITION BY RANGE (id);
	CREATE TABLE s.leaf PARTITION OF s.tree DEFAULT;
	CREATE INDEX computed ON s.tree (outer_part(id));
	INSERT INTO s.tree VALUES (1);
	GRANT EXECUTE ON FUNCTION inner_part, outer_part TO pg_monitor});

# From PostgreSQL 17 on, REINDEX ignores the session's search_path.
$c->sql(1, 'ALTER FUNCTION outer_part SET search_path = public');
is($c->try(1, 'REINDEX TABLE CONCURRENTLY s.leaf')->{err}, '', 'GRANT does not change a function');
$c->wait_maintained;
my $offset = 0;
for my $target ('TABLE s.tree', 'SCHEMA s', '(TABLESPACE pg_default) TABLE s.leaf')
{
	$offset += 10;
	$c->sql(1, "CREATE OR REPLACE FUNCTION inner_part(int) RETURNS int IMMUTABLE LANGUAGE plpgsql
		AS 'BEGIN RETURN \$1 + $offset; END'");
	$c->refuses(1, 'REINDEX TABLE CONCURRENTLY s.leaf', '0A000', qr/on this node only/,
		'REINDEX CONCURRENTLY is refused after a change');
	$c->sql(1, "REINDEX $target");
	my $lookup = "SELECT id FROM s.tree WHERE outer_part(id) = 1 + $offset";
	is($c->sql(2, "SET enable_seqscan = off; $lookup"), 1,
		"REINDEX $target rebuilds the index on another node");
}
is($c->try(2, 'REINDEX TABLE CONCURRENTLY s.leaf')->{err}, '', 'which ends the refusal');
$c->wait_maintained;

$c->sql(1, q{CREATE ROLE landlord; ALTER SCHEMA s OWNER TO landlord;
	CREATE OR REPLACE FUNCTION inner_part(int) RETURNS int IMMUTABLE LANGUAGE plpgsql
		AS 'BEGIN RETURN -$1; END'});
my $outdated = qr/cannot rebuild index "leaf_outer_part_idx" on this node only/;
my @rewrites = ('VACUUM FULL s.tree', 'CLUSTER s.leaf USING leaf_pkey',
	'BEGIN; CLUSTER s.leaf; COMMIT', 'CLUSTER');
$c->refuses(1, $_, '0A000', $outdated, "$_ is refused after a change") for @rewrites;
my $as_landlord = sub { ($c->node(1)->psql('postgres', "SET ROLE landlord; $_[0]"))[2] };
like($as_landlord->('REINDEX SCHEMA s'), $outdated, 'and REINDEX by the owner of the schema');
like($as_landlord->('REINDEX TABLE s.tree'), qr/must be owner|permission denied/,
	'who still may not name the table');
$c->sql(2, 'SELECT mgrepl.desync(true)');
$c->refuses(2, 'REINDEX TABLE s.leaf', '0A000', $outdated, 'and REINDEX on a desynced node');
is($c->try(2, 'SET mgrepl.replicate = off; REINDEX TABLE s.leaf')->{err}, '', 'except as a repair');
$c->sql(2, 'SELECT mgrepl.desync(false)');
$c->wait_synced(2);
$c->sql(1, 'REINDEX INDEX s.leaf_outer_part_idx');
my $no_notices = 'SET client_min_messages = warning';
is($c->try(1, "$no_notices; $_")->{err}, '', "$_ works after REINDEX INDEX") for @rewrites;
is($as_landlord->("$no_notices; REINDEX SCHEMA s"), '', 'as does REINDEX by the owner of the schema');

# ---- readers other than clients ----

my $rows = 0;

# Node 2 misses a new row until a process of this type waits, or until "start" returns true.
sub while_lagging
{
	my ($type, $start) = @_;
	$c->pause_appliers(2);
	$c->sql(1, 'INSERT INTO t VALUES (' . ++$rows . ', 0)');
	my $has_ended = $start->();
	MgCluster::wait_for("a $type to wait", sub {
		return $has_ended->() || $c->sql(2, "SET mgrepl.dirty_reads = on; SELECT count(*) FROM
			pg_stat_activity WHERE backend_type ~ '$type' AND wait_event_type = 'Extension'");
	});
	$c->resume(2);
	return;
}

while_lagging('reader', sub {
	$c->sql(2, q{SET mgrepl.dirty_reads = on;
		SELECT in_worker('INSERT INTO seen SELECT count(*) FROM t')});
	return sub { 0 };
});
$c->wait_sql(1, 'SELECT count(*) FROM seen', 1);
is($c->sql(1, 'TABLE seen'), $rows, q{another extension's worker reads current data});

# The option omits the wait at login.
my @walsender = (qw(psql -XAtq),
	$c->node(2)->connstr('postgres') . ' replication=database options=-cmgrepl.slot_home=off');
for my $before ([], [ 'BEGIN READ ONLY ISOLATION LEVEL REPEATABLE READ',
	'CREATE_REPLICATION_SLOT copy TEMPORARY LOGICAL pgoutput USE_SNAPSHOT' ])
{
	my ($run, $out);
	while_lagging('walsender', sub {
		my @commands = map { ('-c', $_) } @$before, 'SELECT count(*) FROM t';
		$run = IPC::Run::start([ @walsender, @commands ], '>&', \$out);
		return sub { $run->pumpable && $run->pump_nb; return $out =~ /^\d+$/m };
	});
	$run->finish;
	like($out, qr/^$rows$/m, 'a walsender reads current data' . (@$before ? ' for a copy' : ''));
}

my $publisher =
  MgCluster->lone_server(main => 'postgres', without_library => 1, conf => "wal_level = logical\n");
$publisher->sql(1, "CREATE TABLE t (id int PRIMARY KEY, v int); INSERT INTO t VALUES ($rows + 1, 0);
	CREATE PUBLICATION p FOR TABLE t");
$c->sql(2, sprintf q{SET client_min_messages = error;
	CREATE SUBSCRIPTION s CONNECTION '%s' PUBLICATION p WITH (copy_data = false)},
	$publisher->node(1)->connstr('postgres') =~ s/'//gr);
$publisher->sql(1, 'INSERT INTO t VALUES (100, 0)');
$c->wait_sql(1, 'SELECT count(*) FROM t WHERE id = 100', 1);
while_lagging('logical replication (apply )?worker', sub {
	$publisher->sql(1, 'UPDATE t SET v = 1');
	return sub { 0 };
});
$c->wait_sql(1, 'SELECT v FROM t WHERE id = 100', 1);
is($c->sql(1, "SELECT v FROM t WHERE id = $rows"), 1, q{a subscription finds another node's row});
$c->sql(2, 'SET client_min_messages = error; DROP SUBSCRIPTION s');

# ---- consumers on other nodes ----

my $message = q{SELECT FROM pg_logical_emit_message(false, 'p', '')};
$c->sql(1, <<'SQL');
CREATE TABLE place (id int, side int) PARTITION BY LIST (side);
CREATE TABLE outer_side PARTITION OF place FOR VALUES IN (1);
CREATE TABLE inner_side PARTITION OF place FOR VALUES IN (2);
CREATE FUNCTION run() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
	IF NEW.id = 2 THEN EXECUTE current_setting('test.sql'); END IF;
	RETURN NEW;
END $$;
CREATE TRIGGER run BEFORE INSERT ON outer_side FOR EACH ROW EXECUTE FUNCTION run();
SQL
my $insert = 'INSERT INTO place SELECT generate_series(1, 3), 1';
is($c->try(1, $message)->{err}, '', 'without a slot, nothing is refused');

$c->sql(2, q{SELECT FROM pg_create_logical_replication_slot('ordinary', 'test_decoding')});
$c->refuses(1, $message, '0A000', qr/non-transactional/, 'a message would miss the slot owner');
is($c->try(2, $message)->{err}, '', 'where it is allowed');
$c->sql(1, "SET test.sql = 'CREATE TABLE filled AS SELECT generate_series(1, 5) n;
	INSERT INTO place VALUES (9, 1)'; $insert");
$c->sql(2, 'CREATE TEMP TABLE flush (); CHECKPOINT');
is($c->sql(2, q{SELECT string_agg(substring(data FROM 'outer_side.*id\[integer\]:(\d)'), '')
	FROM pg_logical_slot_get_changes('ordinary', NULL, NULL)}),
	'1923', 'DDL that writes rows does not reorder those of the outer statement');
$c->sql(1, "SET test.sql = 'INSERT INTO place VALUES (9, 2); COMMENT ON TABLE t IS NULL'; $insert");
$c->sql(2, 'CREATE TEMP TABLE flush (); CHECKPOINT');
is($c->sql(2, q{SELECT string_agg(substring(data FROM '_side.*id\[integer\]:(\d)'), '')
	FROM pg_logical_slot_get_changes('ordinary', NULL, NULL)}),
	'1923', 'nor does DDL after a row of another partition');

$c->sql(2, q{SELECT FROM pg_create_logical_replication_slot('cluster_all', 'test_decoding')});
$c->refuses(2, $message, '0A000', qr/non-transactional/, 'a message would miss a cluster slot');

done_testing();
