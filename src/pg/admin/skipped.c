/*
 * pg/admin/skipped.c - SQL access to the files of skipped writesets (host/log/aside.h).
 *
 * A file is read whole, and its checksum is verified before any event is decoded.
 */
#include "postgres.h"

#include <sys/stat.h>

#include "catalog/pg_type.h"
#include "executor/spi.h"
#include "fmgr.h"
#include "funcapi.h"
#include "miscadmin.h"
#include "storage/fd.h"
#include "utils/array.h"
#include "utils/builtins.h"
#include "utils/memutils.h"
#include "utils/timestamp.h"
#include "utils/tuplestore.h"

#include "core/wire.h"
#include "host/log/aside.h"
#include "pg/admin/skipped_script.h"
#include "pg/node/error.h"
#include "pg/node/final_error.h"
#include "pg/util/compat.h"
#include "pg/util/guc.h"
#include "pg/util/recode.h"

PG_FUNCTION_INFO_V1(mgrepl_skipped_writeset_rows);
PG_FUNCTION_INFO_V1(mgrepl_skipped_writeset_sql);
PG_FUNCTION_INFO_V1(mgrepl_replay_skipped_part);

enum
{
	COL_SEQNO, COL_ORIGIN, COL_SUBMITTED_AT, COL_BYTES, COL_INSERTS, COL_UPDATES, COL_DELETES,
	COL_STATEMENTS, COL_TABLES, COL_ERROR, COL_DATABASE, COL_COUNT
};

typedef struct Skipped
{
	int64		seqno;
	mg_entry_header entry;
	mg_writeset ws;
	Datum		values[COL_COUNT];	/* for the view */
} Skipped;

static uint8 *
read_file(int64 seqno, size_t *len)
{
	char	   *path = psprintf("%s/" MG_ASIDE_DIR "/%lld", mgrepl_gcache_dir, (long long) seqno);
	FILE	   *file = AllocateFile(path, PG_BINARY_R);
	struct stat st;
	uint8	   *bytes = NULL;

	if (file == NULL && errno == ENOENT)
		ereport(ERROR,
				(errcode(ERRCODE_UNDEFINED_OBJECT),
				 errmsg("this node has no skipped writeset %lld", (long long) seqno),
				 errhint("See mgrepl.skipped_writesets on each node.")));
	if (file != NULL && fstat(fileno(file), &st) == 0)
	{
		bytes = MemoryContextAllocHuge(CurrentMemoryContext, (Size) st.st_size + 1);
		*len = fread(bytes, 1, st.st_size, file);
	}
	if (bytes == NULL || ferror(file))
		ereport(ERROR,
				(errcode_for_file_access(),
				 errmsg("could not read skipped writeset %lld: %m", (long long) seqno),
				 errhint("Use the copy on another node.")));
	FreeFile(file);
	return bytes;
}

static void
open_skipped(Skipped *skipped)
{
	size_t		len = 0;
	uint8	   *bytes = read_file(skipped->seqno, &len);
	mg_reader	r;
	mg_status	status;

	mg_reader_init(&r, bytes, len);
	status = mg_entry_decode(&r, &skipped->entry);
	if (status == MG_OK)
		status = skipped->entry.type != MG_ENTRY_WRITESET ? MG_E_FORMAT :
			mg_writeset_open(r.p, mg_reader_left(&r), &skipped->ws);
	if (status != MG_OK)
		ereport(ERROR,
				(errcode(ERRCODE_DATA_CORRUPTED),
				 errmsg("the file of skipped writeset %lld is damaged: %s",
						(long long) skipped->seqno, mg_status_name(status)),
				 errhint("Use the copy on another node.")));
	if (mg_writeset_event_format(&skipped->ws) != MG_EVENT_FORMAT_CURRENT)
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("skipped writeset %lld has the format of release 1.0",
						(long long) skipped->seqno),
				 errhint("Use mgreplctl log.")));
}

/* InvalidOid if it has been dropped */
static Oid
database_of(const Skipped *skipped)
{
	return mgrepl_database_by_number(skipped->ws.header.database);
}

/* ---- the view ---- */

static void
describe(void *arg)
{
	Skipped    *skipped = arg;
	int64		counts[MG_EVENT_TYPE_COUNT] = {0};
	ArrayBuildState *tables = initArrayResult(TEXTOID, CurrentMemoryContext, false);
	mg_event	event;

	open_skipped(skipped);
	for (uint64 at = 0; mg_writeset_next_event(&skipped->ws, &at, &event);)
	{
		CHECK_FOR_INTERRUPTS();
		counts[event.type]++;
		if (event.type == MG_EVENT_RELATION)
		{
			MgSkippedTable *table = mgrepl_skipped_read_table(&event);
			char	   *name = quote_qualified_identifier(table->schema, table->name);

			accumArrayResult(tables, CStringGetTextDatum(mgrepl_recode(name, database_of(skipped))),
							 false, TEXTOID, CurrentMemoryContext);
		}
	}
	skipped->values[COL_ORIGIN] = Int64GetDatum(skipped->entry.origin);
	skipped->values[COL_SUBMITTED_AT] =
		TimestampTzGetDatum(time_t_to_timestamptz(0) + (int64) skipped->ws.header.time_us);
	skipped->values[COL_BYTES] = Int64GetDatum((int64) skipped->ws.header.total_len);
	skipped->values[COL_INSERTS] = Int64GetDatum(counts[MG_EVENT_INSERT]);
	skipped->values[COL_UPDATES] = Int64GetDatum(counts[MG_EVENT_UPDATE]);
	skipped->values[COL_DELETES] = Int64GetDatum(counts[MG_EVENT_DELETE]);
	skipped->values[COL_STATEMENTS] = Int64GetDatum(counts[MG_EVENT_STATEMENT]);
	skipped->values[COL_TABLES] = makeArrayResult(tables, CurrentMemoryContext);
}

/* A damaged file gets a row with its error, and does not hide the other files. */
static void
put_description(ReturnSetInfo *rsinfo, int64 seqno)
{
	Skipped		skipped = {.seqno = seqno};
	ErrorData  *error = mgrepl_try_to_look(describe, &skipped);
	const char *database = error != NULL ? NULL :
		mgrepl_recode_database_name(database_of(&skipped));
	bool		nulls[COL_COUNT];

	if (error != NULL && ERRCODE_TO_CATEGORY(error->sqlerrcode) == ERRCODE_OPERATOR_INTERVENTION)
		mgrepl_rethrow(error);
	memset(nulls, error != NULL, sizeof(nulls));
	nulls[COL_SEQNO] = false;
	nulls[COL_ERROR] = error == NULL;
	nulls[COL_DATABASE] = database == NULL;
	skipped.values[COL_DATABASE] = database != NULL ? CStringGetTextDatum(database) : 0;
	skipped.values[COL_SEQNO] = Int64GetDatum(seqno);
	if (error != NULL)
		skipped.values[COL_ERROR] = CStringGetTextDatum(error->message);
	tuplestore_putvalues(rsinfo->setResult, rsinfo->setDesc, skipped.values, nulls);
}

Datum
mgrepl_skipped_writeset_rows(PG_FUNCTION_ARGS)
{
	MemoryContext context;
	char	   *path;
	DIR		   *dir;
	struct dirent *de;

	mgrepl_require_loaded();
	InitMaterializedSRF(fcinfo, 0);
	path = psprintf("%s/" MG_ASIDE_DIR, mgrepl_gcache_dir);
	dir = AllocateDir(path);
	if (dir == NULL && errno == ENOENT)
		return (Datum) 0;
	while ((de = ReadDir(dir, path)) != NULL)
	{
		MemoryContext caller;

		if (strspn(de->d_name, "0123456789") != strlen(de->d_name))
			continue;
		context = AllocSetContextCreate(CurrentMemoryContext, "mgrepl skipped file",
										ALLOCSET_DEFAULT_SIZES);
		caller = MemoryContextSwitchTo(context);
		put_description((ReturnSetInfo *) fcinfo->resultinfo, strtoll(de->d_name, NULL, 10));
		MemoryContextSwitchTo(caller);
		MemoryContextDelete(context);
	}
	FreeDir(dir);
	return (Datum) 0;
}

/* ---- the script ---- */

/* A writeset can hold rows of any table, and passwords in DDL.  No GRANT may open that. */
static void
open_as_superuser(Skipped *skipped)
{
	mgrepl_require_database();
	if (!superuser())
		ereport(ERROR,
				(errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
				 errmsg("must be superuser to read a skipped writeset"),
				 errhint("Connect as a superuser.")));
	open_skipped(skipped);

	/* Rows are decoded with the catalogs of the current database. */
	if (database_of(skipped) != MyDatabaseId)
	{
		const char *name = mgrepl_recode_database_name(database_of(skipped));

		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("cannot show a skipped writeset of another database as SQL"),
				 name != NULL ? errdetail("The writeset belongs to database \"%s\".", name) :
				 errdetail("The writeset belongs to a database that has been dropped."),
				 errhint("Call the function in that database, or use mgreplctl log.")));
	}
}

static void
return_sql(void *arg, const char *sql)
{
	ReturnSetInfo *rsinfo = arg;
	Datum		value = CStringGetTextDatum(sql);
	bool		isnull = false;

	tuplestore_putvalues(rsinfo->setResult, rsinfo->setDesc, &value, &isnull);
}

Datum
mgrepl_skipped_writeset_sql(PG_FUNCTION_ARGS)
{
	Skipped		skipped = {.seqno = PG_GETARG_INT64(0)};

	open_as_superuser(&skipped);
	InitMaterializedSRF(fcinfo, MAT_SRF_USE_EXPECTED_DESC);
	mgrepl_skipped_put_script(&skipped.ws, skipped.seqno,
							  &(MgSqlSink) {.put = return_sql,.arg = fcinfo->resultinfo});
	return (Datum) 0;
}

static void
execute_sql(void *arg, const char *sql)
{
	int			result;

	SPI_connect();
	result = SPI_execute(sql, false, 0);
	if (result < 0)
		elog(ERROR, "SPI_execute failed: %s", SPI_result_code_string(result));
	SPI_finish();
}

Datum
mgrepl_replay_skipped_part(PG_FUNCTION_ARGS)
{
	Skipped		skipped = {.seqno = PG_GETARG_INT64(0)};

	open_as_superuser(&skipped);
	mgrepl_skipped_put_part(&skipped.ws, PG_GETARG_INT32(1), &(MgSqlSink) {.put = execute_sql});
	PG_RETURN_VOID();
}
