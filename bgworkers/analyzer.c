/*
 * bgworkers/analyzer.c - see analyzer.h.
 *
 * An applier that needs the table cancels this worker like any session (pg/conflict/bfabort.h).
 * The table then returns to the queue, as it does when it is locked.
 */
#include "postgres.h"

#include "access/xact.h"
#include "commands/vacuum.h"
#include "miscadmin.h"
#include "nodes/makefuncs.h"
#include "pgstat.h"
#include "utils/guc.h"
#include "utils/memutils.h"
#include "utils/snapmgr.h"

#include "bgworkers/analyzer.h"
#include "bgworkers/worker.h"
#include "pg/conflict/bfabort.h"
#include "pg/node/error_policy.h"
#include "pg/node/shmem.h"
#include "pg/nontable/analyze.h"
#include "pg/util/clock.h"
#include "pg/util/session.h"

#define LOOK_MS		100L
#define RETRY_US	INT64CONST(1000000)

static MgWorkKind analyzer = {
	.type = "mgrepl analyzer",.function = "mgrepl_analyzer_main",.limit = 1
};

long
mgrepl_analyzer_watch(long pause_ms)
{
	static uint32 database = 0;
	static int64 started_us = 0;

	if (!mgrepl_analyze_is_queued() || !mgrepl_node_takes_work() ||
		mgrepl_work_is_running(&analyzer))
		return pause_ms;		/* its exit sets the latch */
	if (mgrepl_now_us() - started_us >= LOOK_MS * 1000 && mgrepl_analyze_next_database(&database))
	{
		started_us = mgrepl_now_us();
		(void) mgrepl_work_start((MgWork) {.kind = &analyzer,.key = database}, NULL);
	}
	return Min(pause_ms, LOOK_MS);
}

/* As in autovacuum, PostgreSQL runs the table's functions as its owner, and skips a dropped one. */
static void
analyze(const MgAnalysis *analysis)
{
	VacuumStmt *stmt;

	SetCurrentStatementStartTimestamp();
	StartTransactionCommand();
	XactReadOnly = true;
	PortalContext = TopTransactionContext;	/* the command allocates there */
	mgrepl_session_override("default_statistics_target", psprintf("%d", analysis->target));
	stmt = makeNode(VacuumStmt);
	stmt->rels = list_make1(makeVacuumRelation(NULL, analysis->relid, NIL));
	PushActiveSnapshot(GetTransactionSnapshot());
	ExecVacuum(make_parsestate(NULL), stmt, false);
	PopActiveSnapshot();
	CommitTransactionCommand();
}

static void
try_to_analyze(MgAnalysis *analysis)
{
	PG_TRY();
	{
		analyze(analysis);
	}
	PG_CATCH();
	{
		ErrorData  *error;
		bool		again;

		HOLD_INTERRUPTS();
		MemoryContextSwitchTo(TopMemoryContext);
		error = CopyErrorData();
		again = mgrepl_bfabort_doomed() || mgrepl_error_class(error) == MG_ERROR_CONFLICT;
		FreeErrorData(error);
		if (!again)
			EmitErrorReport();
		FlushErrorState();
		AbortOutOfAnyTransaction();
		QueryCancelPending = false;
		RESUME_INTERRUPTS();
		analysis->not_before_us = mgrepl_now_us() + RETRY_US;
		if (again)
			(void) mgrepl_analyze_enqueue(analysis);
	}
	PG_END_TRY();
	PortalContext = NULL;
}

void
mgrepl_analyzer_main(const MgWork *work)
{
	int64		until_us;
	MgAnalysis	analysis;
	bool		exists = mgrepl_worker_connect_number((uint32) work->key);

	pgstat_report_activity(STATE_RUNNING, "ANALYZE");

	/* A locked table must neither delay the others nor make a session a deadlock's victim. */
	mgrepl_session_override("lock_timeout", "10ms");

	/* Ending early gives other databases their turn, and frees the worker slot for appliers. */
	until_us = mgrepl_now_us() + RETRY_US;
	while (mgrepl_now_us() < until_us && mgrepl_analyze_dequeue((uint32) work->key, &analysis))
		if (exists)
			try_to_analyze(&analysis);
}
