/*
 * bgworkers/sessions.c - lists and signals this node's sessions for other nodes.
 *
 * The provider must not wait for a lock on a catalog, and the notifier waits for commits.  So
 * neither can do this work.  The worker exits when it has been idle for a while.
 */
#include "postgres.h"

#include "utils/memutils.h"

#include "bgworkers/worker.h"
#include "bgworkers/workers.h"
#include "pg/admin/sessions.h"
#include "pg/submit/wait.h"

#define IDLE_MS		10000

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
		mgrepl_sessions_serve(&request);
		MemoryContextReset(scratch);
	}
}
