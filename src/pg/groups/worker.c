/*
 * pg/groups/worker.c - see worker.h.
 *
 * After a restart, transactions in doubt must be resolved although no client connects.  The
 * notifier cannot read the catalogs of other databases, but it can see that the file of their
 * pg_foreign_data_wrapper is empty.  Any other database gets a worker, which may dismiss it.
 */
#include "postgres.h"

#include <sys/stat.h>

#include "access/htup_details.h"
#include "access/xact.h"
#include "catalog/pg_database.h"
#include "catalog/pg_foreign_data_wrapper.h"
#include "executor/spi.h"
#include "foreign/foreign.h"
#include "miscadmin.h"
#include "pgstat.h"
#include "postmaster/interrupt.h"
#include "storage/ipc.h"
#include "storage/shmem.h"
#include "utils/guc.h"
#include "utils/memutils.h"
#include "utils/snapmgr.h"
#include "utils/syscache.h"

#include "pg/admin/group_report.h"
#include "pg/commit/token.h"
#include "pg/condition/gate.h"
#include "pg/groups/checkpoint.h"
#include "pg/groups/history.h"
#include "pg/groups/map.h"
#include "pg/groups/members/prober.h"
#include "pg/groups/worker.h"
#include "pg/node/database_map.h"
#include "pg/node/group_members.h"
#include "pg/node/shmem.h"
#include "pg/util/clock.h"
#include "pg/util/extension.h"
#include "pg/util/session.h"
#include "pg/util/waits.h"

#define WATCH_MS	1000
#define ROUND_MS	250
#define WORKERS_MAX	4			/* further databases take turns */
#define TURN_MS		4000		/* a prober needs this long to find a silent member */
#define REST_FACTOR	6			/* after a job that blocks tables, times its duration */
#define REST_MAX_US	10000000

typedef struct Job
{
	const char *sql;			/* runs in its own transaction, as a superuser */
	int			period_ms;
	bool		is_vital;		/* transactions depend on it, so it runs with outdated objects */
	bool		is_shared;		/* any member can do it, and damage could mislead it */
	bool		blocks_tables;	/* every query node runs it, so each must rest much longer */
	int			last_error;		/* an error that repeats itself is logged once */
	int64		due_us;
} Job;

static Job	jobs[] = {
	{"SELECT mgrepl.groups_resolve()", 1000,.is_vital = true,.is_shared = true},
	{"SELECT mgrepl.group_report_refresh()", 5000},
	{"SELECT mgrepl.groups_record_members()", 2000,.is_shared = true},
	{"SELECT mgrepl.group_conditions_refresh()", 5000},
	{"SELECT mgrepl.groups_end_orphans()", 5000,.is_vital = true},
	{"SELECT mgrepl.break_group_deadlocks()", 500,.is_vital = true},
	{"SELECT mgrepl.analyze_shards(name) FROM mgrepl.groups", 60000},
	{"SELECT mgrepl.move_step(id, true) FROM (SELECT id FROM mgrepl_groups.moves WHERE "
	 "updated < now() - interval '20 s' ORDER BY random() LIMIT 1 FOR UPDATE SKIP LOCKED) m", 2000,
	 .is_shared = true,.blocks_tables = true},
	{"SELECT mgrepl.groups_upgrade()", 5000},
	{"SELECT mgrepl.checkpoints_upgrade()", 5000,.is_shared = true},
	{"SELECT mgrepl.group_ddl_drop_unfinished_indexes()", 10000},
};

typedef struct Shared
{
	pg_atomic_uint32 wrappers;	/* grows after one was created [atomic] */
	pg_atomic_uint64 dismissed; /* that count and a database that had no groups then [atomic] */
} Shared;

static Shared *shared = NULL;
static bool created_wrapper = false;

static MgWorkKind workers = {
	.type = MG_GROUPS_WORKER_TYPE, .function = "mgrepl_groups_main", .limit = WORKERS_MAX,
	.what = "a background worker for node groups"
};

static MgWorkKind probers = {
	.type = MG_GROUPS_WORKER_TYPE " prober", .function = "mgrepl_groups_prober_main",
	.limit = WORKERS_MAX, .what = "a background worker that watches the members of node groups"
};

Size
mgrepl_groups_worker_shmem_size(void)
{
	return sizeof(Shared);
}

void
mgrepl_groups_worker_shmem_init(void)
{
	bool		found;

	shared = ShmemInitStruct("mgrepl groups worker", sizeof(Shared), &found);
	if (found)
		return;
	pg_atomic_init_u32(&shared->wrappers, 1);
	pg_atomic_init_u64(&shared->dismissed, 0);
}

static void
announce_wrapper(XactEvent event, void *arg)
{
	if (event != XACT_EVENT_COMMIT || !created_wrapper)
		return;
	created_wrapper = false;
	(void) pg_atomic_fetch_add_u32(&shared->wrappers, 1);
	mgrepl_wake(*(volatile int *) &mgrepl_shared->notices.procno);
}

void
mgrepl_groups_worker_note_wrapper(void)
{
	UnregisterXactCallback(announce_wrapper, NULL);
	RegisterXactCallback(announce_wrapper, NULL);
	created_wrapper = true;
}

/* After VACUUM FULL, the file has another name, and an empty one can remain for a while. */
static bool
may_have_groups(Oid database)
{
	HeapTuple	row = SearchSysCacheCopy1(DATABASEOID, ObjectIdGetDatum(database));
	struct stat file;
	char	   *path;

	if (!HeapTupleIsValid(row))
		return false;
	path = GetDatabasePath(database, ((Form_pg_database) GETSTRUCT(row))->dattablespace);
	return stat(psprintf("%s/%d", path, ForeignDataWrapperRelationId), &file) != 0 ||
		file.st_size > 0 ||
		stat(psprintf("%s/%d", path, ForeignDataWrapperOidIndexId), &file) != 0 ||
		file.st_size == 0;
}

static List *
list_candidates(void)
{
	MemoryContext caller = CurrentMemoryContext;
	List	   *found;
	ListCell   *cell;

	StartTransactionCommand();
	found = may_have_groups(MyDatabaseId) ? list_make1_oid(MyDatabaseId) : NIL;
	foreach(cell, mgrepl_database_list())
		if (may_have_groups(((MgDatabase *) lfirst(cell))->oid))
			found = lappend_oid(found, ((MgDatabase *) lfirst(cell))->oid);
	MemoryContextSwitchTo(TopMemoryContext);
	found = list_copy(found);
	CommitTransactionCommand();
	MemoryContextSwitchTo(caller);
	return found;
}

long
mgrepl_groups_watch(long pause_ms)
{
	static List *candidates = NIL;
	static uint32 listed_at = 0;
	static uint32 next = 0;
	static int64 due_us = 0;
	uint32		wrappers = pg_atomic_read_u32(&shared->wrappers);
	uint32		version = wrappers + mgrepl_database_map_version();
	uint64		dismissed = pg_atomic_exchange_u64(&shared->dismissed, 0);

	if (!mgrepl_node_takes_work())
		return pause_ms;
	if (version != listed_at)
	{
		list_free(candidates);
		candidates = list_candidates();
		listed_at = version;
	}
	if (dismissed >> 32 == wrappers)
		candidates = list_delete_oid(candidates, (Oid) dismissed);
	if (candidates == NIL)
		return pause_ms;
	if (mgrepl_now_us() < due_us)
		return Min(pause_ms, WATCH_MS);
	due_us = mgrepl_now_us() + WATCH_MS * INT64CONST(1000);
	for (int i = 0; i < list_length(candidates); i++, next++)
	{
		Oid			oid = list_nth_oid(candidates, (int) (next % list_length(candidates)));

		if (mgrepl_work_start((MgWork) {&workers, oid, oid, {wrappers}}, NULL) == MG_WORK_REFUSED)
			break;
	}
	return Min(pause_ms, WATCH_MS);
}

static void
run_job(Job *job)
{
	int64		began_us = mgrepl_now_us();

	PG_TRY();
	{
		SetCurrentStatementStartTimestamp();
		StartTransactionCommand();
		pgstat_report_activity(STATE_RUNNING, job->sql);
		PushActiveSnapshot(GetTransactionSnapshot());
		SPI_connect();
		if ((job->is_vital || !mgrepl_extension_is_outdated()) &&
			SPI_execute(job->sql, false, 0) < 0)
			elog(ERROR, "could not run \"%s\"", job->sql);
		SPI_finish();
		PopActiveSnapshot();
		CommitTransactionCommand();
		job->last_error = 0;
	}
	PG_CATCH();
	{
		int			code = geterrcode();

		HOLD_INTERRUPTS();
		MemoryContextSwitchTo(TopMemoryContext);
		if (code != job->last_error)
			EmitErrorReport();
		job->last_error = code;
		FlushErrorState();
		AbortOutOfAnyTransaction();
		QueryCancelPending = false;
		RESUME_INTERRUPTS();
	}
	PG_END_TRY();
	pgstat_report_activity(STATE_IDLE, NULL);
	(void) pgstat_report_stat(false);
	job->due_us = mgrepl_now_us() + job->period_ms * INT64CONST(1000);
	if (job->blocks_tables)
		job->due_us += Min(REST_FACTOR * (mgrepl_now_us() - began_us), REST_MAX_US);
}

/* DROP DATABASE terminates this worker and the prober. */
static void
forget_if_terminated(int code, Datum arg)
{
	if (code == 0)
		return;
	mgrepl_group_reports_forget();
	mgrepl_group_members_forget(NIL);
	mgrepl_checkpoint_forget();
}

static bool
may_stay(bool *has_groups)
{
	StartTransactionCommand();
	*has_groups = OidIsValid(get_foreign_data_wrapper_oid(MG_GROUPS_FDW, true));
	CommitTransactionCommand();
	if (!*has_groups)
	{
		mgrepl_group_reports_forget();
		mgrepl_checkpoint_forget();
	}
	return *has_groups && mgrepl_node_takes_work();
}

void
mgrepl_groups_worker_settings(void)
{
	mgrepl_session_override("search_path", "pg_catalog, pg_temp");
	mgrepl_session_override("default_transaction_isolation", "read committed");
	mgrepl_session_override("mgrepl.mode", "transparent");
	mgrepl_session_override("mgrepl.durability", "majority");
}

void
mgrepl_groups_main(const MgWork *work)
{
	bool		has_groups;

	mgrepl_groups_worker_settings();
	mgrepl_session_override("lock_timeout", "1s");
	before_shmem_exit(forget_if_terminated, (Datum) 0);
	while (may_stay(&has_groups))
	{
		if (!mgrepl_work_has_process(&probers, MyDatabaseId))
			(void) mgrepl_work_start((MgWork) {&probers, MyDatabaseId, MyDatabaseId}, NULL);
		mgrepl_checkpoint_round();
		for (size_t i = 0; i < lengthof(jobs); i++)
			if (mgrepl_now_us() >= jobs[i].due_us &&
				(!jobs[i].is_shared || mgrepl_node_may(MG_SERVE_WORK)))
				run_job(&jobs[i]);
		if (mgrepl_work_must_make_room())
			return;
		mgrepl_sleep(ROUND_MS, MG_WAIT_MAIN);
		if (ConfigReloadPending)
		{
			ConfigReloadPending = false;
			ProcessConfigFile(PGC_SIGHUP);
		}
	}
	if (!has_groups)
		pg_atomic_write_u64(&shared->dismissed, (uint64) work->args[0] << 32 | MyDatabaseId);
}

/* Returns false for a group that this database cannot use.  The periodic jobs report why. */
static bool
try_to_watch(const ForeignServer *server)
{
	MemoryContext caller = CurrentMemoryContext;
	volatile bool is_watched = true;

	PG_TRY();
	{
		mgrepl_history_check(server);
		mgrepl_prober_watch(server);
	}
	PG_CATCH();
	{
		MemoryContextSwitchTo(caller);
		FlushErrorState();
		is_watched = false;
	}
	PG_END_TRY();
	return is_watched;
}

/* Tells the prober which groups the database has. */
static void
list_groups_to_probe(void)
{
	List	   *servers = NIL;
	ListCell   *cell;

	StartTransactionCommand();
	foreach(cell, mgrepl_map_has_groups() ? mgrepl_map_groups() : NIL)
	{
		ForeignServer *server = GetForeignServerByName(lfirst(cell), true);

		if (server != NULL && try_to_watch(server))
			servers = lappend_oid(servers, server->serverid);
	}
	mgrepl_prober_keep(servers);

	/* Nothing was written, and this cleans up after an error in try_to_watch(). */
	AbortCurrentTransaction();
}

void
mgrepl_groups_prober_main(const MgWork *work)
{
	int64		turn_ends_us = mgrepl_now_us() + TURN_MS * INT64CONST(1000);
	int64		due_us = 0;
	bool		has_groups = true;

	mgrepl_groups_worker_settings();
	before_shmem_exit(forget_if_terminated, (Datum) 0);
	while (mgrepl_now_us() < turn_ends_us || !mgrepl_work_must_make_room())
	{
		if (mgrepl_now_us() >= due_us)
		{
			if (!may_stay(&has_groups))
				break;
			list_groups_to_probe();
			due_us = mgrepl_now_us() + WATCH_MS * INT64CONST(1000);
		}
		mgrepl_sleep(mgrepl_prober_step(), MG_WAIT_MAIN);
		if (ConfigReloadPending)
		{
			ConfigReloadPending = false;
			ProcessConfigFile(PGC_SIGHUP);
		}
	}
	if (!has_groups)
		mgrepl_group_members_forget(NIL);
}
