/*
 * bgworkers/sessions.c - see sessions.h.
 *
 * The provider must not wait for a lock on a catalog, and the notifier waits for commits.  So
 * neither can do this work.  The worker exits when it has been idle for a while.
 */
#include "postgres.h"

#include "storage/ipc.h"
#include "utils/memutils.h"

#include "bgworkers/sessions.h"
#include "bgworkers/worker.h"
#include "pg/admin/sessions.h"
#include "pg/submit/wait.h"
#include "pg/util/start_worker.h"

#define IDLE_MS		10000
#define RESTART_MS	1000

static BackgroundWorkerHandle *worker = NULL;

/* The next provider starts its own, and a mailbox can have only one reader. */
static void
stop_worker(int code, Datum arg)
{
	if (worker != NULL)
		TerminateBackgroundWorker(worker);
}

void
mgrepl_sessions_worker_start(void)
{
	static int64 not_before_us = 0;
	MemoryContext caller;
	pid_t		pid;

	if (!mgrepl_deadline_passed(not_before_us) ||
		(worker != NULL && GetBackgroundWorkerPid(worker, &pid) != BGWH_STOPPED))
		return;
	if (not_before_us == 0)
		before_shmem_exit(stop_worker, 0);
	not_before_us = mgrepl_deadline(RESTART_MS);
	if (worker != NULL)
		pfree(worker);
	worker = NULL;
	caller = MemoryContextSwitchTo(TopMemoryContext);
	if (!mgrepl_start_worker("mgrepl sessions", "mgrepl_sessions_main", 0, &worker))
		ereport(LOG,
				(errmsg("mgrepl: could not start a background worker to list or signal sessions"),
				 errhint("Increase max_worker_processes.")));
	MemoryContextSwitchTo(caller);
}

void
mgrepl_sessions_main(Datum arg)
{
	MemoryContext scratch;
	MgDirectMessage request;

	mgrepl_worker_init(NULL);
	mgrepl_worker_connect();
	scratch = AllocSetContextCreate(TopMemoryContext, "mgrepl sessions", ALLOCSET_DEFAULT_SIZES);
	while (mgrepl_direct_receive(MG_BOX_WORKER, &request, mgrepl_deadline(IDLE_MS)))
	{
		mgrepl_worker_interrupts();
		MemoryContextSwitchTo(scratch);
		mgrepl_sessions_serve(&request);
		MemoryContextReset(scratch);
	}
	proc_exit(0);
}
