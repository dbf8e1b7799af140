/*
 * pg/sst/own_fit.c - see own_fit.h.
 *
 * Each attempt runs in new processes.  The C library remembers a missing locale, and the libraries
 * that are tested stay loaded.
 *
 * Rejected: to skip the check if the machine looks unchanged.  No cheap fingerprint covers the
 * libraries that an extension's library depends on.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/table.h"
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
#include "utils/acl.h"
#include "utils/builtins.h"
#include "utils/guc.h"
#include "utils/inval.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"
#include "utils/syscache.h"

#include "pg/condition/store.h"
#include "pg/config/files.h"
#include "pg/config/validate.h"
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
#define INSPECTION_MS	120000L
#define EXIT_MS			10000L

/* Warnings must leave room for the findings that close databases. */
#define WARNINGS_MAX	(MG_DATABASE_FINDINGS_MAX / 4)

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
	bool		has_passed;		/* the node may start [lock: status_lock; only set] */
	int64		pause_us;		/* after the last attempt [lock: status_lock] */
	int64		next_attempt_us;	/* [lock: status_lock] */
	pg_atomic_uint32 forecasts; /* that have set the warnings [atomic] */
	bool		has_templates;	/* they were refreshed [owner: the checker] */
	Oid			last_database;	/* of the last index that was begun [owner: the visitor] */
	Oid			last_index;		/* [owner: the visitor] */
} Shared;

/* The result for one database */
typedef struct Inspection
{
	Oid			database;
	bool		is_usable;		/* false: it must be closed */
	bool		meets_needs;
	bool		is_stale;
	mg_trouble	trouble;		/* unless it is usable and meets its needs */
} Inspection;

PG_FUNCTION_INFO_V1(mgrepl_lacks_need);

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
	if (found)
		return;
	memset(shared, 0, sizeof(Shared));
	pg_atomic_init_u32(&shared->forecasts, 0);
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

/*
 * lacks_need(requirement text, name text, detail text) returns boolean, for a joiner.  The caller
 * chooses the name, so no library is loaded.
 */
Datum
mgrepl_lacks_need(PG_FUNCTION_ARGS)
{
	mg_here		here = mgrepl_fit_here();
	mg_trouble	trouble;

	if (!superuser() && !has_rolreplication(GetUserId()))
		ereport(ERROR,
				(errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
				 errmsg("permission denied for function lacks_need"),
				 errhint("The role needs the REPLICATION attribute.")));
	here.is_server = false;
	PG_RETURN_BOOL(!mg_fit_meets(&here, "", text_to_cstring(PG_GETARG_TEXT_PP(0)),
								 text_to_cstring(PG_GETARG_TEXT_PP(1)),
								 text_to_cstring(PG_GETARG_TEXT_PP(2)), &trouble));
}

/* ---- the provider ---- */

bool
mgrepl_fit_poll(void)
{
	MgConditionSet rechecked = MG_COND_BIT(MG_COND_UNFIT) | MG_COND_BIT(MG_COND_MISSING_FILES);
	bool		is_running;
	bool		is_due;
	bool		has_passed;

	/* The findings of a bootstrap in progress concern databases that the checker does not list. */
	if (shared->has_passed &&
		((mgrepl_conditions_raised() & rechecked) == 0 ||
		 pg_atomic_read_u32(&mgrepl_shared->clustered) != MG_CLUSTERED_YES))
		return true;
	is_running = mgrepl_work_is_running(&checker);
	LWLockAcquire(mgrepl_shared->status_lock, LW_EXCLUSIVE);
	has_passed = shared->has_passed;
	is_due = !is_running && mgrepl_now_us() >= shared->next_attempt_us;
	if (is_due)					/* the checker may exit without a result */
		shared->next_attempt_us = mgrepl_now_us() + PAUSE_STEP_US;
	LWLockRelease(mgrepl_shared->status_lock);
	if (is_due)
		(void) mgrepl_work_start((MgWork) {.kind = &checker,.database = MyDatabaseId}, NULL);
	return has_passed;
}

void
mgrepl_fit_stop(void)
{
	mgrepl_work_stop(&checker, 0);
}

/* ---- one database ---- */

static bool
is_closed(Oid database)
{
	return (mgrepl_conditions_raised() & MG_COND_BIT(MG_COND_UNFIT)) != 0 &&
		mgrepl_condition_find(MG_COND_UNFIT, database, NULL);
}

/* The main database also lists the locales of the others, which accepts_connections() tests. */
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

		if (get_database_oid(SPI_getvalue(row, desc, 1), true) != MyDatabaseId)
			continue;
		good = mg_fit_meets(&here, SPI_getvalue(row, desc, 1), SPI_getvalue(row, desc, 2),
							SPI_getvalue(row, desc, 3), SPI_getvalue(row, desc, 4), trouble);
	}
	SPI_finish();
	PopActiveSnapshot();
	AbortCurrentTransaction();	/* an applier's commit would need its turn */
	return good;
}

/* Leftover indexes are dropped here, because that saves the start another visit. */
void
mgrepl_fit_inspect_here(void)
{
	Inspection	result = {.database = MyDatabaseId,.is_usable = true};
	bool		is_clustered = pg_atomic_read_u32(&mgrepl_shared->clustered) == MG_CLUSTERED_YES;

	result.meets_needs = meets_needs(&result.trouble);
	if (!result.meets_needs)
		strlcat(result.trouble.hint, " " MG_FIT_OR_DROP, sizeof(result.trouble.hint));
	if (!shared->has_passed)
		mgrepl_ddl_drop_left_over_here();
	if (!shared->has_passed || is_closed(MyDatabaseId) || !is_clustered)
		result.is_stale = mgrepl_collations_are_stale();
	mgrepl_visit_send(mgrepl_visit_caller(), &result, sizeof(result));
}

/* A later attempt concerns a closed database, and does not stop the node. */
static void
show_progress(Oid index, int done, int total)
{
	shared->last_database = MyDatabaseId;
	shared->last_index = index;
	if (shared->has_passed)
		return;
	mgrepl_condition_block_start(MG_COND_REINDEXING, (MgEvidence) {
		.detail = psprintf("rebuilding indexes for new collation versions: "
						   "\"%s\" in database \"%s\" (%d of %d)", get_rel_name(index),
						   get_database_name(MyDatabaseId), done + 1, total)
	});
}

void
mgrepl_fit_refuse_stale_here(void)
{
	mgrepl_collations_refuse_stale_indexes();
}

void
mgrepl_fit_refresh_here(void)
{
	mgrepl_collations_refresh(shared->last_database == MyDatabaseId ? shared->last_index :
							  InvalidOid, show_progress);
}

/* Each locale that a new server process has loaded is added to *proven. */
static bool
survives_restart(const char *database, char *locale, List **proven, mg_trouble *trouble)
{
	List	   *auto_conf;

	if (strcmp(locale, "C") == 0 || list_member(*proven, makeString(locale)))
		return true;
	auto_conf = mgrepl_config_read(PG_AUTOCONF_FILENAME, ERROR);
	if (mgrepl_config_start_problem(mgrepl_config_put(auto_conf, "lc_time", locale),
									"lc_time") != NULL)
		return mg_trouble_is(trouble, "Install the locale on this machine.",
							 "database \"%s\" uses locale \"%s\", which is no longer installed",
							 database, locale);
	*proven = lappend(*proven, makeString(locale));
	return true;
}

/* Takes a row of pg_database.  Unless "proven" is NULL, its locales must also survive a restart. */
static bool
accepts_connections(HeapTuple database, TupleDesc desc, List **proven, mg_trouble *trouble)
{
	static const int columns[] = {Anum_pg_database_datcollate, Anum_pg_database_datctype};
	Form_pg_database form = (Form_pg_database) GETSTRUCT(database);
	const char *name = NameStr(form->datname);
	mg_here		here = mgrepl_fit_here();
	bool		is_null;
	bool		good = form->datlocprovider != COLLPROVIDER_ICU ||
		mg_fit_meets(&here, name, "build option", "--with-icu", "ICU collations", trouble);

	for (size_t i = 0; good && i < lengthof(columns); i++)
	{
		Datum		value = heap_getattr(database, columns[i], desc, &is_null);
		char	   *locale = TextDatumGetCString(value);

		good = mg_fit_meets(&here, name, "locale", locale, "", trouble) &&
			(proven == NULL || survives_restart(name, locale, proven, trouble));
	}
	return good;
}

void
mgrepl_fit_explain_refused_connection(HeapTuple database, TupleDesc desc)
{
	mg_trouble	trouble;

	if (accepts_connections(database, desc, NULL, &trouble))
		return;
	if (!mgrepl_condition_find(MG_COND_MAIN_DATABASE, InvalidOid, NULL))
		ereport(LOG, (errmsg("mgrepl cannot start: %s", trouble.error),
					  errhint("%s", trouble.hint)));
	mgrepl_condition_block_start(MG_COND_MAIN_DATABASE,
								 (MgEvidence) {.detail = trouble.error,.remedy = trouble.hint});
}

/* ---- appliers ---- */

/* Messages and the end of a prepared transaction use no index of a user's table. */
static bool
may_use_indexes(const mg_writeset *ws)
{
	uint64		offset = 0;
	mg_event	event;

	while (mg_writeset_next_event(ws, &offset, &event))
		if (event.type != MG_EVENT_MESSAGE && event.type != MG_EVENT_PREPARED &&
			event.type != MG_EVENT_SEQUENCE && event.type != MG_EVENT_NOTIFY)
			return true;
	return false;
}

void
mgrepl_fit_require_open(const mg_writeset *ws)
{
	MgFinding	finding;

	if (unlikely(is_closed(MyDatabaseId)) && may_use_indexes(ws) &&
		mgrepl_condition_find(MG_COND_UNFIT, MyDatabaseId, &finding))
		ereport(ERROR,
				(errcode(ERRCODE_CANNOT_CONNECT_NOW),
				 errmsg("%s", finding.detail),
				 errhint("%s", finding.remedy)));
}

bool
mgrepl_fit_explains(const ErrorData *error)
{
	MemoryContext caller = CurrentMemoryContext;
	mg_trouble	trouble;
	bool		fits;

	if (is_closed(MyDatabaseId))
		return true;
	if (error->sqlerrcode != ERRCODE_UNDEFINED_FILE && !mgrepl_error_blames_machine(error))
		return false;
	fits = meets_needs(&trouble);
	MemoryContextSwitchTo(caller);
	return !fits;
}

/* ---- all databases ---- */

/* The OIDs of the replicated databases.  Data that belongs to no cluster may have any needs. */
static List *
list_databases(void)
{
	List	   *oids;
	ListCell   *cell;

	if (pg_atomic_read_u32(&mgrepl_shared->clustered) != MG_CLUSTERED_YES)
		return NIL;
	oids = list_make1_oid(mgrepl_replicated_database());
	foreach(cell, mgrepl_database_list())
		oids = lappend_oid(oids, ((const MgDatabase *) lfirst(cell))->oid);
	return oids;
}

/* Returns NULL if the database cannot be visited. */
static MgVisit *
begin_inspection(Inspection *result, List **proven)
{
	Relation	catalog = table_open(DatabaseRelationId, AccessShareLock);
	HeapTuple	row = SearchSysCacheCopy1(DATABASEOID, ObjectIdGetDatum(result->database));
	bool		can_visit = HeapTupleIsValid(row) &&
		accepts_connections(row, RelationGetDescr(catalog), proven, &result->trouble);

	table_close(catalog, AccessShareLock);
	return can_visit ? mgrepl_visit_begin(result->database, "mgrepl_fit_inspect_here", "", 0) :
		NULL;
}

/* Returns false if the database was dropped. */
static bool
end_inspection(Inspection *result, MgVisit *visit)
{
	const ErrorData *error = NULL;
	const char *name;

	if (visit != NULL)
	{
		const Inspection *reply = mgrepl_visit_receive(visit, NULL, INSPECTION_MS);

		if (reply != NULL)
			*result = *reply;
		error = mgrepl_visit_end(visit, EXIT_MS);
	}
	AcceptInvalidationMessages();
	name = get_database_name(result->database);
	if (name != NULL && error != NULL)
		result->is_usable = mg_trouble_is(&result->trouble, error->hint,
										  "could not check database \"%s\": %s", name,
										  error->message);
	return name != NULL;
}

/* Returns an Inspection for each of these databases that still exists. */
static List *
inspect_all(const List *databases, List **proven)
{
	int			n = list_length(databases);
	Inspection *all = palloc0(n * sizeof(Inspection));
	MgVisit    *visits[VISITS_AT_ONCE];
	List	   *results = NIL;
	int			begun = 0;

	/* On a running node, the appliers need the other worker slots. */
	int			at_once = shared->has_passed ? 1 : VISITS_AT_ONCE;

	for (int i = 0; i < n; i++)
	{
		for (; begun < Min(i + at_once, n); begun++)
		{
			all[begun].database = list_nth_oid(databases, begun);
			visits[begun % VISITS_AT_ONCE] = begin_inspection(&all[begun], proven);
		}
		if (end_inspection(&all[i], visits[i % VISITS_AT_ONCE]))
			results = lappend(results, &all[i]);
	}
	return results;
}

static MgEvidence
evidence_of(const Inspection *result)
{
	return (MgEvidence) {
		.detail = result->trouble.error,
		.remedy = result->trouble.hint,
		.database = result->database,
		.database_name = get_database_name(result->database)
	};
}

/* Raises a condition for the databases of these results, and clears it for all others. */
static void
set_findings(MgCondition condition, const List *results)
{
	MgFinding  *old = palloc((MG_DATABASE_FINDINGS_MAX + 1) * sizeof(MgFinding));
	int			n_old = mgrepl_condition_findings(condition, old, MG_DATABASE_FINDINGS_MAX + 1);
	List	   *affected = NIL;
	bool		overflows = false;
	ListCell   *cell;

	foreach(cell, results)
	{
		MgEvidence	evidence = evidence_of(lfirst(cell));
		MgFinding	stored;

		if (mgrepl_condition_raise(condition, evidence))
			ereport(LOG, (errmsg("mgrepl: %s", evidence.detail),
						  errdetail("The node has condition \"%s\".",
									mgrepl_condition_table[condition].code),
						  errhint("%s", evidence.remedy)));
		affected = lappend_oid(affected, evidence.database);
		overflows |= mgrepl_condition_find(condition, evidence.database, &stored) &&
			!OidIsValid(stored.database);
	}
	for (int i = 0; i < n_old; i++)
		if (OidIsValid(old[i].database) ? !list_member_oid(affected, old[i].database) : !overflows)
			(void) mgrepl_condition_clear_in(condition, old[i].database);
}

static void
set_warnings(const List *results)
{
	List	   *lacking = NIL;
	ListCell   *cell;

	foreach(cell, results)
	{
		Inspection *result = lfirst(cell);

		if (result->is_usable && !result->meets_needs && !is_closed(result->database))
			lacking = lappend(lacking, result);
	}
	set_findings(MG_COND_MISSING_FILES, list_truncate(lacking, WARNINGS_MAX));
}

/* Before the first check has passed, the node serves nothing that a restart could close. */
List *
mgrepl_fit_forecast(bool is_thorough)
{
	List	   *proven = NIL;
	List	   *findings = NIL;
	List	   *results;
	ListCell   *cell;

	if (!shared->has_passed)
		return NIL;
	results = inspect_all(list_databases(), is_thorough ? &proven : NULL);
	set_warnings(results);
	pg_atomic_fetch_add_u32(&shared->forecasts, 1);
	foreach(cell, results)
	{
		const Inspection *result = lfirst(cell);

		if (result->is_usable || is_closed(result->database))
			continue;
		findings = lappend(findings, palloc(sizeof(MgFinding)));
		mgrepl_finding_make(llast(findings), MG_COND_UNFIT, evidence_of(result));
	}
	return findings;
}

/* ---- the check of a start ---- */

/* Returns NULL, or the error. */
static const ErrorData *
refresh(Oid database)
{
	InvalidateCatalogSnapshot();	/* it would hold back VACUUM during the wait */
	return mgrepl_visit_end(mgrepl_visit_begin(database, "mgrepl_fit_refresh_here", "", 0),
							MG_VISIT_NO_TIMEOUT);
}

static const char *
remedy_for(const ErrorData *error)
{
	if (error->sqlerrcode == ERRCODE_UNIQUE_VIOLATION ||
		error->sqlerrcode == ERRCODE_EXCLUSION_VIOLATION)
		return "Remove the conflicting rows, which the server log names. If all nodes have closed "
			"the database, do that on each one, with mgrepl.dirty_reads = on and "
			"mgrepl.replicate = off.";
	if (ERRCODE_TO_CATEGORY(error->sqlerrcode) == ERRCODE_SYNTAX_ERROR_OR_ACCESS_RULE_VIOLATION)
		return "Correct the index's function or its owner's search_path, or drop the index. Do "
			"that on each node, after SET mgrepl.replicate = off.";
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
static void
rebuild_indexes(Inspection *result)
{
	const char *name = get_database_name(result->database);
	const ErrorData *error;

	if (!shared->has_templates)
		refresh_templates();
	shared->has_templates = true;
	error = name != NULL ? refresh(result->database) : NULL;
	if (error != NULL)
		result->is_usable = mg_trouble_is(&result->trouble, remedy_for(error),
										  "a collation of database \"%s\" has changed, and %s",
										  name, error->message);
}

static void
check_databases(void)
{
	uint32		forecasts = pg_atomic_read_u32(&shared->forecasts);
	List	   *databases = list_databases();
	List	   *unusable = NIL;
	List	   *results;
	ListCell   *cell;

	foreach(cell, databases)
		if (shared->has_passed && !is_closed(lfirst_oid(cell)) &&
			!mgrepl_condition_find(MG_COND_MISSING_FILES, lfirst_oid(cell), NULL))
			databases = foreach_delete_current(databases, cell);
	results = inspect_all(databases, NULL);
	foreach(cell, results)
	{
		Inspection *result = lfirst(cell);

		if (result->is_usable && result->is_stale)
			rebuild_indexes(result);
		if (!result->is_usable && (!shared->has_passed || is_closed(result->database)))
			unusable = lappend(unusable, result);
	}
	set_findings(MG_COND_UNFIT, unusable);

	/* A forecast that has ended meanwhile has newer warnings, and for all databases. */
	if (pg_atomic_read_u32(&shared->forecasts) == forecasts)
		set_warnings(results);
}

/* ---- before a cluster is created ---- */

static void
require_usable(const Inspection *result)
{
	if (!result->is_usable)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("%s", result->trouble.error),
				 errdetail("A node would close this database at its start."),
				 result->trouble.hint[0] != '\0' ? errhint("%s", result->trouble.hint) : 0));
}

static void
require_current_indexes(Oid database)
{
	MgVisit    *visit = mgrepl_visit_begin(database, "mgrepl_fit_refuse_stale_here", "", 0);
	const ErrorData *error = mgrepl_visit_end(visit, INSPECTION_MS);

	if (error != NULL)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("%s", error->message),
				 errhint("%s", error->hint)));
}

void
mgrepl_fit_require_for_cluster(const List *databases)
{
	List	   *results = inspect_all(databases, NULL);
	ListCell   *cell;

	foreach(cell, results)
	{
		const Inspection *result = lfirst(cell);

		require_usable(result);
		if (result->is_stale)
			require_current_indexes(result->database);
	}

	/* What remains stale affects no index, or has no version that the operator could refresh. */
	foreach(cell, results)
	{
		Inspection *result = lfirst(cell);

		if (!result->meets_needs)
			ereport(WARNING,
					(errmsg("%s", result->trouble.error),
					 errhint("%s", result->trouble.hint)));
		if (result->is_stale)
			rebuild_indexes(result);
		require_usable(result);
	}
	set_warnings(results);
}

/* ---- the checker's process ---- */

static void
refuse_start(const char *detail, const char *remedy)
{
	if (!shared->has_passed)
		mgrepl_condition_block_start(MG_COND_SELF_TEST,
									 (MgEvidence) {.detail = detail,.remedy = remedy});
}

/* Returns true if the node may start. */
static bool
check_server(void)
{
	mg_trouble	trouble;
	bool		good;

	StartTransactionCommand();
	good = shared->has_passed || mgrepl_self_test_passes(mgrepl_timeline_was_missed(), &trouble);
	if (good)
		check_databases();
	else
		refuse_start(trouble.error, trouble.hint);
	AbortCurrentTransaction();
	return good;
}

/* A rebuild that fails after an hour is not repeated at once: the pause is at least as long. */
static void
end_attempt(bool has_passed, int64 began_us)
{
	int64		now_us = mgrepl_now_us();

	LWLockAcquire(mgrepl_shared->status_lock, LW_EXCLUSIVE);
	shared->pause_us = Min(shared->pause_us + PAUSE_STEP_US, PAUSE_MAX_US);
	shared->next_attempt_us = now_us +
		Max(shared->pause_us, shared->has_passed ? now_us - began_us : 0);
	shared->has_passed |= has_passed;
	LWLockRelease(mgrepl_shared->status_lock);
}

void
mgrepl_fit_main(const MgWork *work)
{
	int64		began_us = mgrepl_now_us();

	PG_TRY();
	{
		end_attempt(check_server(), began_us);
	}
	PG_CATCH();
	{
		const ErrorData *error;

		MemoryContextSwitchTo(TopMemoryContext);
		error = CopyErrorData();
		EmitErrorReport();
		FlushErrorState();
		AbortOutOfAnyTransaction();
		refuse_start(psprintf("could not check this server: %s", error->message),
					 error->hint != NULL ? error->hint : "See the server log.");
		end_attempt(false, began_us);
	}
	PG_END_TRY();
}
