#!/usr/bin/perl
# Each predicate of src/pg/patch/error_texts.c recognizes the error or query that the running
# server produces, and no other.  The test compiles that file into a small library.

use strict;
use warnings;

use Cwd qw(abs_path);
use FindBin;
use MgCluster;
use PostgreSQL::Test::Utils;
use Test::More;

MgLogs::expect(qr/must be vacuumed/);

my $c = MgCluster->lone_server(without_library => 1);
my $tmp = abs_path($PostgreSQL::Test::Utils::tmp_check);
my $src = "$FindBin::RealBin/../../../src";

append_to_file("$tmp/recognize.c", <<'C');
#include "postgres.h"
#include "access/multixact.h"
#include "access/transam.h"
#include "access/xact.h"
#include "executor/executor.h"
#include "executor/spi.h"
#include "miscadmin.h"
#include "utils/builtins.h"
#include "pg/patch/error_texts.h"

#if PG_VERSION_NUM >= 190000
#define SetMultiXactIdLimit(oldest, database, is_startup) SetMultiXactIdLimit(oldest, database)
#endif

PG_MODULE_MAGIC;

static char matches[1024];

static void
note(bool matched, const char *what)
{
	if (!matched || strstr(matches, what) != NULL)
		return;
	if (matches[0] != '\0')
		strlcat(matches, " ", sizeof(matches));
	strlcat(matches, what, sizeof(matches));
}

static void
note_query(QueryDesc *query)
{
	note(mgrepl_query_is_fk_row_check(query->sourceText), "fk_row_check");
	note(mgrepl_query_is_fk_table_check(query->sourceText), "fk_table_check");
	standard_ExecutorEnd(query);
}

static void
note_error(const ErrorData *error)
{
	const char *tablespace = mgrepl_error_denied_tablespace(error);

#define NOTE(name) note(mgrepl_error_##name(error), #name)
	note(true, "ERROR");
	NOTE(is_lock_wait);
	NOTE(is_missing_oid);
	NOTE(is_check_mismatch);
	NOTE(names_temp_schema);
	NOTE(is_cluster_on);
	NOTE(is_system_call);
	NOTE(is_wraparound);
	NOTE(is_library_load);
	NOTE(is_from_file_function);
	NOTE(is_from_language);
	NOTE(is_from_raise);
	NOTE(is_from_inlining);
	note(mgrepl_error_context_inlines(error->context, "broken"), "inlines=broken");
	note(tablespace != NULL, psprintf("tablespace=%s", tablespace ? tablespace : ""));
	if (error->sqlerrcode == ERRCODE_DUPLICATE_TABLE)
		note(true, psprintf("name=%s", mgrepl_error_first_name(error)));
}

/* Executes SQL, rolls it back, and lists the predicates that match its queries and its error. */
PG_FUNCTION_INFO_V1(recognize);
Datum
recognize(PG_FUNCTION_ARGS)
{
	MemoryContext context = CurrentMemoryContext;
	ResourceOwner owner = CurrentResourceOwner;
	char	   *sql = text_to_cstring(PG_GETARG_TEXT_PP(0));

	matches[0] = '\0';
	ExecutorEnd_hook = note_query;
	BeginInternalSubTransaction(NULL);
	PG_TRY();
	{
		SPI_connect();
		SPI_execute(sql, false, 0);
		SPI_finish();
	}
	PG_CATCH();
	{
		MemoryContextSwitchTo(context);
		note_error(CopyErrorData());
		FlushErrorState();
	}
	PG_END_TRY();
	RollbackAndReleaseCurrentSubTransaction();
	MemoryContextSwitchTo(context);
	CurrentResourceOwner = owner;
	ExecutorEnd_hook = NULL;
	PG_RETURN_TEXT_P(cstring_to_text(matches));
}

/* Moves the wraparound limit of MultiXactIds (true) or transaction IDs just ahead. */
PG_FUNCTION_INFO_V1(exhaust);
Datum
exhaust(PG_FUNCTION_ARGS)
{
	const uint32 age = PG_INT32_MAX - 1000;

	/* Do not start autovacuum, which would restore the limit. */
	IsUnderPostmaster = IsPostmasterEnvironment = false;
	if (PG_GETARG_BOOL(0))
		SetMultiXactIdLimit(ReadNextMultiXactId() - age, MyDatabaseId, false);
	else
		SetTransactionIdLimit(ReadNextTransactionId() - age, MyDatabaseId);
	IsUnderPostmaster = IsPostmasterEnvironment = true;
	PG_RETURN_VOID();
}
C
my @include =
  map { '-I' . (run_command([ 'pg_config', "--$_" ]))[0] } qw(includedir-server includedir);
system_or_bail(qw(gcc -D_GNU_SOURCE -shared -fPIC), @include, "-I$src", '-o', "$tmp/recognize.so",
	"$tmp/recognize.c", "$src/pg/patch/error_texts.c", "$src/pg/patch/patches.c");

$c->sql(1, <<"SQL");
CREATE FUNCTION recognize(text) RETURNS text LANGUAGE c AS '$tmp/recognize';
CREATE FUNCTION exhaust(bool) RETURNS void LANGUAGE c AS '$tmp/recognize';
CREATE ROLE plain;
GRANT CREATE ON SCHEMA public TO plain;
CREATE TYPE mood AS ENUM ('ok');
CREATE TABLE first_lock ();
CREATE TABLE second_lock ();
CREATE TABLE parent (a int CONSTRAINT positive CHECK (a > 0));
CREATE TABLE child (a int CONSTRAINT positive CHECK (a > 1));
CREATE INDEX partial ON child (a) WHERE a > 5;
CREATE TABLE pk (id int PRIMARY KEY) PARTITION BY LIST (id);
CREATE TABLE pk1 PARTITION OF pk FOR VALUES IN (1);
CREATE TABLE pk2 PARTITION OF pk FOR VALUES IN (2);
CREATE TABLE fk (id int REFERENCES pk);
INSERT INTO pk VALUES (1);
SET check_function_bodies = off;
CREATE FUNCTION broken() RETURNS int LANGUAGE sql AS 'SELECT missing()';
CREATE FUNCTION also_broken() RETURNS int LANGUAGE sql AS 'SELECT missing()';
SQL

# The expected list is complete, so each case also shows that all other predicates reject it.
sub matches
{
	my ($sql, $expected) = @_;
	return is($c->sql(1, "SELECT recognize(\$sql\$$sql\$sql\$)"), $expected, $sql);
}

matches('SELECT 1 / 0', 'ERROR');
matches('SELECT pg_import_system_collations(4000000000)', 'ERROR is_missing_oid');
matches('ALTER TABLE child INHERIT parent', 'ERROR is_check_mismatch');
matches('ALTER TABLE child CLUSTER ON missing', 'ERROR is_cluster_on');
matches('ALTER TABLE child CLUSTER ON partial', 'ERROR is_cluster_on');
matches('DROP INDEX missing', 'ERROR');
matches(q{LOAD 'missing'}, 'ERROR is_system_call is_library_load');
matches(q{SELECT pg_read_file('missing')}, 'ERROR is_system_call is_from_file_function');
matches('SET ROLE plain; CREATE TABLE t () TABLESPACE pg_global', 'ERROR tablespace=pg_global');
matches('SET ROLE plain; TABLE parent', 'ERROR');
matches('CREATE TABLE parent ()', 'ERROR name=parent');
matches('SELECT broken()', 'ERROR is_from_inlining inlines=broken');
matches('SELECT also_broken()', 'ERROR is_from_inlining');
matches(q{DO $$ BEGIN RAISE deadlock_detected; END $$}, 'ERROR is_from_language is_from_raise');
matches(q{DO $$ BEGIN PERFORM 1 / 0; EXCEPTION WHEN OTHERS THEN RAISE; END $$}, 'ERROR');

# The error of a parallel worker has no message domain.
my $parallel = $c->major >= 16 ? 'debug_parallel_query' : 'force_parallel_mode';
$c->sql(1, q{CREATE FUNCTION raises() RETURNS int LANGUAGE plpgsql PARALLEL SAFE
	AS $$ BEGIN RAISE deadlock_detected; END $$});
matches("SET $parallel = on; SELECT raises()", 'ERROR is_from_raise');

# Foreign key queries
matches('INSERT INTO fk VALUES (1)', 'fk_row_check');
matches('ALTER TABLE child ADD FOREIGN KEY (a) REFERENCES pk1', 'fk_table_check');
matches('ALTER TABLE pk DETACH PARTITION pk2', 'fk_table_check');
matches('SELECT 1 FROM pk x WHERE id = 1 FOR KEY SHARE OF x', '');
matches('SELECT fk.id FROM fk fk JOIN pk pk ON (pk.id = fk.id)', '');

# Errors that need a second session
my $other = $c->session(1);
$other->run('CREATE TEMP TABLE scratch (m mood)');
matches('DROP TYPE mood', 'ERROR names_temp_schema');
matches('DROP TABLE pk', 'ERROR');

$other->run(q{SET deadlock_timeout = '1h'; BEGIN; LOCK first_lock});
matches('SET lock_timeout = 1; LOCK first_lock', 'ERROR is_lock_wait');
matches('LOCK first_lock NOWAIT', 'ERROR');

my $victim = $c->session(1);
$victim->run('BEGIN; LOCK second_lock');
$other->start('LOCK second_lock');
MgCluster::wait_for('the other session to wait',
	sub { $c->sql(1, 'SELECT count(*) FROM pg_locks WHERE NOT granted') });
is($victim->run(q{SET deadlock_timeout = 1; SELECT recognize('LOCK first_lock')})->{out},
	'ERROR is_lock_wait', 'a deadlock');
$victim->quit;
$other->finish;
$other->quit;

# These come last, because the server cannot write afterwards.
matches(q{SELECT exhaust(true); SELECT FROM pk FOR SHARE;
	DO $$ BEGIN PERFORM FROM pk FOR UPDATE; EXCEPTION WHEN no_data_found THEN END $$},
	'ERROR is_wraparound');
matches('SELECT exhaust(false); SELECT pg_current_xact_id()', 'ERROR is_wraparound');

done_testing();
