/*
 * bgworkers/maintainer.c - see maintainer.h.
 *
 * Nobody waits for a repeat, so it gives way to everything else.  It does not begin while its table
 * is locked.  An applier that needs the table cancels it like any session (pg/conflict/bfabort.h).
 * The maintainer can run for hours, so the notifier also cancels it for any other process that
 * waits for it, as PostgreSQL does with autovacuum.  The task then stays in the queue.
 */
#include "postgres.h"

#include <signal.h>

#include "access/xact.h"
#include "miscadmin.h"
#include "storage/lock.h"
#include "storage/proc.h"
#include "utils/guc.h"
#include "utils/memutils.h"

#include "bgworkers/maintainer.h"
#include "bgworkers/maintainer_task.h"
#include "bgworkers/worker.h"
#include "pg/conflict/awaited.h"
#include "pg/conflict/bfabort.h"
#include "pg/node/donor.h"
#include "pg/node/error_policy.h"
#include "pg/node/shmem.h"
#include "pg/util/clock.h"
#include "pg/util/session.h"

#define LOOK_MS				100L
#define SHIFT_US			INT64CONST(1000000) /* a worker takes no new task after this long */
#define INTERRUPTIONS_MAX	5		/* so many attempts of one task raise the condition */

static MgWorkKind kinds[MG_LANE_COUNT] = {
	[MG_LANE_ANALYZE] = {
		.type = "mgrepl analyzer",.function = "mgrepl_maintainer_main",.limit = 1
	},
	[MG_LANE_STORAGE] = {
		.type = "mgrepl maintainer",.function = "mgrepl_maintainer_main",.limit = 1
	}
};

/* ---- in the notifier ---- */

static bool
runs_lane(int pid, MgTaskLane lane)
{
	const char *type = GetBackgroundWorkerTypeByPid(pid);

	return type != NULL && strcmp(type, kinds[lane].type) == 0;
}

/*
 * Only locks on relations and virtual transactions are held for long.  VACUUM releases ACCESS
 * EXCLUSIVE by itself, and the analyzer stops waiting by itself.
 */
static LOCKMASK
blocking_modes(const LockInstanceData *held, int waiter_pid)
{
	if ((held->locktag.locktag_type != LOCKTAG_RELATION &&
		 held->locktag.locktag_type != LOCKTAG_VIRTUALTRANSACTION) ||
		runs_lane(waiter_pid, MG_LANE_ANALYZE))
		return 0;
	return held->holdMask & ~LOCKBIT_ON(AccessExclusiveLock);
}

static void
cancel_if_blocking(void)
{
	int			pid = mgrepl_tasks_get_worker();

	if (runs_lane(pid, MG_LANE_STORAGE) && mgrepl_process_is_awaited(pid, blocking_modes))
	{
		mgrepl_tasks_ask_to_yield();
		(void) kill(pid, SIGINT);
	}
}

static void
start_if_due(MgTaskLane lane)
{
	static uint32 databases[MG_LANE_COUNT];
	static int64 started_us[MG_LANE_COUNT];

	if (mgrepl_work_is_running(&kinds[lane]) ||
		mgrepl_now_us() - started_us[lane] < LOOK_MS * 1000 ||
		!mgrepl_tasks_next_database(lane, &databases[lane]))
		return;
	started_us[lane] = mgrepl_now_us();
	(void) mgrepl_work_start((MgWork) {.kind = &kinds[lane],.key = databases[lane],.args = {lane}},
							 NULL);
}

long
mgrepl_maintainer_watch(long pause_ms)
{
	if (mgrepl_tasks_count() == 0)
		return pause_ms;
	cancel_if_blocking();
	if (mgrepl_node_takes_work())
		start_if_due(MG_LANE_ANALYZE);

	/* An operator who has desynced the node is maintaining it. */
	if (mgrepl_node_takes_work() && !mgrepl_donor_is_desynced())
		start_if_due(MG_LANE_STORAGE);
	return Min(pause_ms, LOOK_MS);
}

/* ---- in a worker ---- */

/* Call in PG_CATCH.  Rolls back, and decides when the task runs again. */
static void
handle_error(const MgTask *task, const MgTaskRun *run, int64 duration_us)
{
	bool		is_analyze = task->key.kind == MG_TASK_ANALYZE;
	char	   *problem = NULL;
	ErrorData  *error;
	bool		is_interrupted;

	HOLD_INTERRUPTS();
	MemoryContextSwitchTo(PortalContext);
	error = CopyErrorData();
	is_interrupted = mgrepl_bfabort_doomed() || mgrepl_error_class(error) == MG_ERROR_CONFLICT;
	LWLockReleaseAll();
	if (!is_analyze && error->sqlerrcode == ERRCODE_QUERY_CANCELED && mgrepl_tasks_must_yield())
		is_interrupted = true;
	if (!is_interrupted)
	{
		problem = psprintf("%s: %s", run->command, error->message);
		EmitErrorReport();
	}
	else if (task->failures + 1 >= INTERRUPTIONS_MAX)
		problem = psprintf("%s: other transactions have interrupted or blocked it %d times",
						   run->command, task->failures + 1);
	FlushErrorState();
	AbortOutOfAnyTransaction();
	QueryCancelPending = false;
	RESUME_INTERRUPTS();

	/* Autovacuum makes up for an analysis that has failed. */
	if (!is_analyze)
		mgrepl_task_fail(task, duration_us, problem);
	else if (is_interrupted)
		mgrepl_task_postpone(task);
	else
		mgrepl_task_remove(task);
}

/* Returns false after an error. */
static bool
attempt(const MgTask *task, MgTaskRun *run)
{
	int64		began_us = mgrepl_now_us();
	volatile bool has_failed = false;

	PG_TRY();
	{
		if (mgrepl_task_run(task, run))
			mgrepl_task_remove(task);
		else
			mgrepl_task_postpone(task);
	}
	PG_CATCH();
	{
		has_failed = true;
		handle_error(task, run, mgrepl_now_us() - began_us);
	}
	PG_END_TRY();
	MemoryContextSwitchTo(TopMemoryContext);
	MemoryContextReset(PortalContext);
	return !has_failed;
}

static void
set_up_session(MgTaskLane lane)
{
	/* These commands allocate there what must outlast their transactions. */
	PortalContext = AllocSetContextCreate(TopMemoryContext, "mgrepl maintenance",
										  ALLOCSET_DEFAULT_SIZES);

	/* A table's functions must not write.  The guards of local maintenance must apply. */
	mgrepl_session_override("default_transaction_read_only", "on");
	mgrepl_session_override("mgrepl.replicate", "on");
	if (lane == MG_LANE_ANALYZE)
	{
		/* A locked table must neither delay the others nor make a session a deadlock's victim. */
		mgrepl_session_override("lock_timeout", "10ms");
		return;
	}

	/* REINDEX CONCURRENTLY waits for older transactions, and meanwhile keeps autovacuum out. */
	mgrepl_session_override("lock_timeout", "10min");

	/* Appliers need the worker slots. */
	mgrepl_session_override("max_parallel_maintenance_workers", "0");

	/* From PostgreSQL 17 on, REINDEX fires event triggers.  The origin has done that. */
	if (GetConfigOption("event_triggers", true, false) != NULL)
		mgrepl_session_override("event_triggers", "off");
	mgrepl_tasks_set_worker(MyProcPid);
}

void
mgrepl_maintainer_main(const MgWork *work)
{
	static MgTaskRun run;
	MgTaskLane	lane = (MgTaskLane) work->args[0];
	uint32		database = (uint32) work->key;
	bool		exists = mgrepl_worker_connect_number(database);
	int64		until_us = mgrepl_now_us() + SHIFT_US;
	MgTask		task;

	set_up_session(lane);

	/* Ending early gives other databases their turn, and frees the worker slot for appliers. */
	while (mgrepl_now_us() < until_us && mgrepl_task_take(lane, database, &task, run.settings))
	{
		if (!exists)
			mgrepl_task_remove(&task);
		else if (!attempt(&task, &run) && lane == MG_LANE_STORAGE)
			break;				/* a further cancel can be on its way */
	}
}
