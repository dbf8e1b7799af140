/*
 * pg/sst/own_fit.c - see own_fit.h.
 *
 * Each attempt runs in new processes.  The C library remembers a missing locale, and the libraries
 * that are tested stay loaded.  Indexes are rebuilt only when all needs of all databases are met.
 *
 * Rejected: to skip the check if the machine looks unchanged.  No cheap fingerprint covers the
 * libraries that an extension's library depends on.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/xact.h"
#include "access/xlog.h"
#include "catalog/catversion.h"
#include "catalog/pg_collation.h"
#include "catalog/pg_database.h"
#include "commands/dbcommands.h"
#include "executor/spi.h"
#include "fmgr.h"
#include "miscadmin.h"
#include "replication/origin.h"
#include "replication/slot.h"
#include "storage/ipc.h"
#include "storage/shmem.h"
#include "utils/builtins.h"
#include "utils/guc.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/snapmgr.h"

#include "pg/condition/store.h"
#include "pg/ddl/reconcile/reindex.h"
#include "pg/node/database_map.h"
#include "pg/node/error.h"
#include "pg/node/self_test.h"
#include "pg/node/shmem.h"
#include "pg/patch/error_texts.h"
#include "pg/sst/collations.h"
#include "pg/sst/own_fit.h"
#include "pg/sst/timeline.h"
#include "pg/util/clock.h"
#include "pg/util/compat.h"
#include "pg/util/guc.h"
#include "pg/util/visit.h"

#define PAUSE_STEP_US	INT64CONST(1000000) /* each failed attempt adds this to the pause */
#define PAUSE_MAX_US	INT64CONST(10000000)
#define VISITS_AT_ONCE	4

static const char build_options[] = ""
#ifdef USE_ICU
" --with-icu"
#endif
#ifdef USE_LIBXML
" --with-libxml"
#endif
#ifdef USE_LZ4
" --with-lz4"
#endif
#ifdef USE_ZSTD
" --with-zstd"
#endif
;

typedef struct Shared
{
	MgFit		fit;			/* [lock: status_lock] */
	int64		pause_us;		/* after the last attempt [lock: status_lock] */
	int64		next_attempt_us;	/* [lock: status_lock] */
	bool		has_templates;	/* they were refreshed [owner: the checker] */
	Oid			last_database;	/* of the last index that was begun [owner: the visitor] */
	Oid			last_index;		/* [owner: the visitor] */
} Shared;

/* What one database reports */
typedef struct Inspection
{
	bool		meets_needs;
	bool		is_stale;
	mg_trouble	trouble;
} Inspection;

static Shared *shared;
static MgWorkKind checker = {
	.type = "mgrepl checker",.function = "mgrepl_fit_main",.limit = 1,
	.what = "a background worker to check this server"
};

Size
mgrepl_fit_shmem_size(void)
{
	return MAXALIGN(sizeof(Shared));
}

void
mgrepl_fit_shmem_init(void)
{
	bool		found;

	shared = ShmemInitStruct("mgrepl fit", sizeof(Shared), &found);
	if (!found)
		memset(shared, 0, sizeof(Shared));
}

mg_here
mgrepl_fit_here(void)
{
	static char sharedir[MAXPGPATH];
	const char *extension_path = GetConfigOption("extension_control_path", true, false);

	get_share_path(my_exec_path, sharedir);
	return (mg_here) {
		.major = MG_PG_MAJOR,
		.block_size = BLCKSZ,
		.catalog_version = CATALOG_VERSION_NO,
		.wal_segment_size = wal_segment_size,
		.origins_max = MG_MAX_ORIGINS,
		.pkglibdir = pkglib_path,
		.sharedir = sharedir,
		.library_path = Dynamic_library_path,
		.extension_path = extension_path != NULL && extension_path[0] != '\0' ?
		extension_path : NULL,
		.destdir = GetConfigOption("extension_destdir", true, false),
		.build_options = build_options,
		.is_server = true,
	};
}

/* ---- the result ---- */

/* The texts are read in databases of any encoding. */
static void
copy_ascii(char to[MG_REASON_BYTES_MAX], const char *text)
{
	strlcpy(to, text, MG_REASON_BYTES_MAX);
	for (; *to != '\0'; to++)
		if (IS_HIGHBIT_SET(*to))
			*to = '?';
}

static void
publish(MgFitState state, const char *reason, const char *remedy)
{
	LWLockAcquire(mgrepl_shared->status_lock, LW_EXCLUSIVE);
	shared->fit.state = state;
	copy_ascii(shared->fit.reason, reason);
	copy_ascii(shared->fit.remedy, remedy);
	if (state == MG_FIT_STATE_NO)
	{
		shared->pause_us = Min(shared->pause_us + PAUSE_STEP_US, PAUSE_MAX_US);
		shared->next_attempt_us = mgrepl_now_us() + shared->pause_us;
	}
	LWLockRelease(mgrepl_shared->status_lock);
}

MgFit
mgrepl_fit_poll(void)
{
	bool		is_running = mgrepl_work_is_running(&checker);
	bool		is_due;
	MgFit		fit;

	LWLockAcquire(mgrepl_shared->status_lock, LW_EXCLUSIVE);
	fit = shared->fit;
	is_due = !is_running && fit.state != MG_FIT_STATE_YES &&
		mgrepl_now_us() >= shared->next_attempt_us;
	if (is_due)					/* the checker may exit without a result */
		shared->next_attempt_us = mgrepl_now_us() + PAUSE_STEP_US;
	LWLockRelease(mgrepl_shared->status_lock);
	if (is_due)
		(void) mgrepl_work_start((MgWork) {.kind = &checker,.database = MyDatabaseId}, NULL);
	return fit;
}

void
mgrepl_fit_stop(void)
{
	mgrepl_work_stop(&checker, 0);
}

/* ---- one database ---- */

static bool
meets_needs(mg_trouble *trouble)
{
	mg_here		here = mgrepl_fit_here();
	bool		good = true;

	SetCurrentStatementStartTimestamp();
	StartTransactionCommand();
	PushActiveSnapshot(GetTransactionSnapshot());
	if (SPI_connect() != SPI_OK_CONNECT ||
		SPI_execute(mg_fit_needs_sql(mgrepl_in_main_database()), true, 0) != SPI_OK_SELECT)
		elog(ERROR, "could not read what the database needs");
	for (uint64 i = 0; good && i < SPI_processed; i++)
	{
		HeapTuple	row = SPI_tuptable->vals[i];
		TupleDesc	desc = SPI_tuptable->tupdesc;

		good = mg_fit_meets(&here, SPI_getvalue(row, desc, 1), SPI_getvalue(row, desc, 2),
							SPI_getvalue(row, desc, 3), SPI_getvalue(row, desc, 4), trouble);
	}
	SPI_finish();
	PopActiveSnapshot();
	AbortCurrentTransaction();	/* an applier's commit would need its turn */
	return good;
}

/* Leftover indexes are dropped here, because that saves the start another visit. */
static void
inspect(Inspection *result)
{
	memset(result, 0, sizeof(*result));
	result->meets_needs = meets_needs(&result->trouble);
	if (result->meets_needs)
		mgrepl_ddl_drop_left_over_here();
	result->is_stale = result->meets_needs && mgrepl_collations_are_stale();
}

void
mgrepl_fit_inspect_here(void)
{
	Inspection	result;

	inspect(&result);
	mgrepl_visit_send(mgrepl_visit_caller(), &result, sizeof(result));
}

/* While the index that failed last time is tried again, the failure remains the reason. */
static void
show_progress(Oid index, int done, int total)
{
	if (shared->last_database == MyDatabaseId && shared->last_index == index)
		return;
	shared->last_database = MyDatabaseId;
	shared->last_index = index;
	publish(MG_FIT_STATE_REINDEXING,
			psprintf("\"%s\" in database \"%s\" (%d of %d)", get_rel_name(index),
					 get_database_name(MyDatabaseId), done + 1, total), "");
}

void
mgrepl_fit_refresh_here(void)
{
	mgrepl_collations_refresh(shared->last_database == MyDatabaseId ? shared->last_index :
							  InvalidOid, show_progress);
}

bool
mgrepl_fit_explains(const ErrorData *error)
{
	MemoryContext caller = CurrentMemoryContext;
	mg_trouble	trouble;
	bool		fits;

	if (error->sqlerrcode != ERRCODE_UNDEFINED_FILE &&
		error->sqlerrcode != ERRCODE_CONFIG_FILE_ERROR && !mgrepl_error_is_library_load(error))
		return false;
	fits = meets_needs(&trouble);
	MemoryContextSwitchTo(caller);
	if (!fits)
		ereport(LOG,
				(errmsg("mgrepl: abstaining from a trial, because " MG_FIT_UNFIT "%s",
						trouble.error),
				 errhint("%s", trouble.hint)));
	return !fits;
}

void
mgrepl_fit_explain_refused_connection(HeapTuple database, TupleDesc desc)
{
	static const int columns[] = {Anum_pg_database_datcollate, Anum_pg_database_datctype};
	mg_here		here = mgrepl_fit_here();
	mg_trouble	trouble;
	char		reason[MG_REASON_BYTES_MAX];
	bool		is_null;
	bool		is_new;
	bool		good = ((Form_pg_database) GETSTRUCT(database))->datlocprovider != COLLPROVIDER_ICU
		|| mg_fit_meets(&here, mgrepl_database, "build option", "--with-icu", "ICU collations",
						&trouble);

	for (size_t i = 0; good && i < lengthof(columns); i++)
		good = mg_fit_meets(&here, mgrepl_database, "locale",
							TextDatumGetCString(heap_getattr(database, columns[i], desc, &is_null)),
							"", &trouble);
	if (good)
		return;
	copy_ascii(reason, psprintf(MG_FIT_UNFIT "%s. %s", trouble.error, trouble.hint));
	is_new = !mgrepl_condition_find(MG_COND_UNFIT, InvalidOid, NULL);
	mgrepl_condition_block_start(MG_COND_UNFIT, (MgEvidence) {.detail = reason});
	if (is_new)
		ereport(LOG, (errmsg("mgrepl: " MG_FIT_UNFIT "%s", trouble.error),
					  errhint("%s", trouble.hint)));
}

/* ---- the checker ---- */

static void
end_inspection(Oid database, MgVisit *visit, Inspection *result)
{
	const Inspection *reply = mgrepl_visit_receive(visit, NULL, MG_VISIT_NO_TIMEOUT);
	const ErrorData *error;

	if (reply != NULL)
		*result = *reply;
	error = mgrepl_visit_end(visit, MG_VISIT_NO_TIMEOUT);
	if (error == NULL)
		return;
	result->meets_needs = mg_trouble_is(&result->trouble, error->hint,
										"could not check database \"%s\": %s",
										get_database_name(database), error->message);
}

/* Adds the databases with stale collations to the list.  Stops at the first unmet need. */
static void
inspect_further_databases(Inspection *result, List **stale)
{
	List	   *databases = mgrepl_database_list();
	MgVisit    *visits[VISITS_AT_ONCE];
	int			begun = 0;

	for (int i = 0; result->meets_needs && i < list_length(databases); i++)
	{
		Oid			database = ((const MgDatabase *) list_nth(databases, i))->oid;

		for (; begun < Min(i + VISITS_AT_ONCE, list_length(databases)); begun++)
			visits[begun % VISITS_AT_ONCE] =
				mgrepl_visit_begin(((const MgDatabase *) list_nth(databases, begun))->oid,
								   "mgrepl_fit_inspect_here", "", 0);
		end_inspection(database, visits[i % VISITS_AT_ONCE], result);
		if (result->meets_needs && result->is_stale)
			*stale = lappend_oid(*stale, database);
	}
}

/* Returns NULL, or the error. */
static const ErrorData *
refresh(Oid database)
{
	return mgrepl_visit_end(mgrepl_visit_begin(database, "mgrepl_fit_refresh_here", "", 0),
							MG_VISIT_NO_TIMEOUT);
}

static const char *
remedy_for(const ErrorData *error)
{
	if (error->sqlerrcode == ERRCODE_UNIQUE_VIOLATION ||
		error->sqlerrcode == ERRCODE_EXCLUSION_VIOLATION)
		return "Remove the conflicting rows, which the server log names.";
	return error->hint;
}

/*
 * A new database inherits the versions that its template records, and PostgreSQL refuses a stale
 * template.  These two hold no replicated data here, so a failure is only logged, by the visitor.
 */
static void
refresh_templates(void)
{
	static const char *const names[] = {"template0", "template1"};

	for (size_t i = 0; i < lengthof(names); i++)
	{
		Oid			database = get_database_oid(names[i], true);

		if (OidIsValid(database) && !mgrepl_database_is_replicated(database))
			(void) refresh(database);
	}
}

/* The templates come first, because nothing would lead to them after a crash. */
static bool
refresh_all(List *stale, mg_trouble *trouble)
{
	ListCell   *cell;

	if (stale != NIL && !shared->has_templates)
	{
		refresh_templates();
		shared->has_templates = true;
	}
	foreach(cell, stale)
	{
		const ErrorData *error = refresh(lfirst_oid(cell));

		if (error != NULL)
			return mg_trouble_is(trouble, remedy_for(error),
								 "a collation of database \"%s\" has changed, and %s",
								 get_database_name(lfirst_oid(cell)), error->message);
	}
	return true;
}

static bool
patches_work(mg_trouble *trouble)
{
	bool		good;

	StartTransactionCommand();
	good = mgrepl_self_test_passes(mgrepl_timeline_was_missed(), trouble);
	AbortCurrentTransaction();
	return good;
}

static bool
check_data(mg_trouble *trouble)
{
	Inspection	result;
	List	   *stale = NIL;
	bool		good;

	inspect(&result);
	StartTransactionCommand();
	if (result.is_stale)
		stale = list_make1_oid(MyDatabaseId);
	inspect_further_databases(&result, &stale);
	*trouble = result.trouble;
	good = result.meets_needs && refresh_all(stale, trouble);
	AbortCurrentTransaction();	/* ends the visits that are still running */
	return good;
}

void
mgrepl_fit_main(const MgWork *work)
{
	PG_TRY();
	{
		mg_trouble	trouble;

		/* Data that belongs to no cluster may have any needs. */
		if (patches_work(&trouble) &&
			(pg_atomic_read_u32(&mgrepl_shared->clustered) != MG_CLUSTERED_YES ||
			 check_data(&trouble)))
			publish(MG_FIT_STATE_YES, "", "");
		else
			publish(MG_FIT_STATE_NO, trouble.error, trouble.hint);
	}
	PG_CATCH();
	{
		const ErrorData *error;

		MemoryContextSwitchTo(TopMemoryContext);
		error = CopyErrorData();
		EmitErrorReport();
		FlushErrorState();
		AbortOutOfAnyTransaction();
		publish(MG_FIT_STATE_NO, psprintf("the check failed: %s", error->message),
				error->hint != NULL ? error->hint : "See the server log.");
	}
	PG_END_TRY();
}
