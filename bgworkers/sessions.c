/*
 * bgworkers/sessions.c - serves other nodes' requests about this node's sessions and statistics.
 *
 * The provider must not wait for a lock on a catalog, and the notifier waits for commits.  So
 * neither can do this work.  The worker exits when it has been idle for a while.
 */
#include "postgres.h"

#include "utils/memutils.h"

#include "bgworkers/worker.h"
#include "bgworkers/workers.h"
#include "pg/gather/lock_waits.h"
#include "pg/gather/sessions.h"
#include "pg/gather/statistics.h"
#include "pg/lock/deadlock_report.h"
#include "pg/submit/wait.h"

#define IDLE_MS		10000

/* The kinds of mgrepl_direct_is_for_worker() */
static const struct
{
	MgDirectKind kind;
	MgCallServer server;
}			servers[] = {
	{MG_REQUEST_STATISTICS, mgrepl_statistics_accept},
	{MG_REQUEST_SESSIONS, mgrepl_sessions_serve},
	{MG_REQUEST_CANCEL, mgrepl_sessions_serve},
	{MG_REQUEST_TERMINATE, mgrepl_sessions_serve},
	{MG_REQUEST_LOCK_WAITS, mgrepl_lock_waits_serve},
	{MG_REQUEST_STATEMENTS, mgrepl_deadlock_serve},
};

static void
serve(const MgDirectMessage *request)
{
	for (size_t i = 0; i < lengthof(servers); i++)
		if (servers[i].kind == request->kind)
			mgrepl_call_serve(MG_BOX_WORKER, request, servers[i].server);
}

void
mgrepl_sessions_main(const MgWork *work)
{
	MemoryContext scratch;
	MgDirectMessage request;

	scratch = AllocSetContextCreate(TopMemoryContext, "mgrepl sessions", ALLOCSET_DEFAULT_SIZES);
	while (mgrepl_direct_receive(MG_BOX_WORKER, &request, mgrepl_deadline(IDLE_MS)))
	{
		mgrepl_worker_interrupts();
		MemoryContextSwitchTo(scratch);
		serve(&request);
		MemoryContextReset(scratch);
	}
}
