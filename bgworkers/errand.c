/*
 * bgworkers/errand.c - see errand.h.
 *
 * It is in nobody's way: a statement of another node that needs the table ends its
 * work (pg/conflict/bfabort.h), and it is started again when it is asked for again.
 */
#include "postgres.h"

#include "miscadmin.h"
#include "postmaster/bgworker.h"
#include "storage/ipc.h"
#include "utils/memutils.h"

#include "bgworkers/errand.h"
#include "bgworkers/worker.h"
#include "pg/ddl/concurrent/errand.h"
#include "pg/ddl/errand_do.h"
#include "pg/submit/ask.h"

#define ERRANDS_MAX		4

StaticAssertDecl(sizeof(MgErrand) <= BGW_EXTRALEN, "an errand fits into a worker's entry");

static struct
{
	uint64		number;
	BackgroundWorkerHandle *process;	/* NULL: none */
}			running[ERRANDS_MAX];

/* Its session has given up. */
static void
end(uint64 number)
{
	for (int i = 0; i < ERRANDS_MAX; i++)
		if (running[i].process != NULL && running[i].number == number)
			TerminateBackgroundWorker(running[i].process);
}

/* -1: it is being done, or there is no room. */
static int
find_room(uint64 number)
{
	int			room = -1;

	for (int i = 0; i < ERRANDS_MAX; i++)
	{
		pid_t		pid;

		if (running[i].process != NULL && GetBackgroundWorkerPid(running[i].process, &pid) == BGWH_STOPPED)
		{
			pfree(running[i].process);
			running[i].process = NULL;
		}
		if (running[i].process == NULL)
			room = i;
		else if (running[i].number == number)
			return -1;
	}
	return room;
}

void
mgrepl_errand_start(const MgErrand *errand)
{
	BackgroundWorker worker;
	MemoryContext old;
	int			i;

	if (errand->kind == MG_QUESTION_OVER)
	{
		end(errand->number);
		return;
	}
	i = find_room(errand->number);
	if (i < 0)
		return;
	memset(&worker, 0, sizeof(worker));
	worker.bgw_flags = BGWORKER_SHMEM_ACCESS | BGWORKER_BACKEND_DATABASE_CONNECTION;
	worker.bgw_start_time = BgWorkerStart_RecoveryFinished;
	worker.bgw_restart_time = BGW_NEVER_RESTART;
	strlcpy(worker.bgw_name, "mgrepl errand", sizeof(worker.bgw_name));
	strlcpy(worker.bgw_type, "mgrepl errand", sizeof(worker.bgw_type));
	strlcpy(worker.bgw_library_name, "mgrepl", sizeof(worker.bgw_library_name));
	strlcpy(worker.bgw_function_name, "mgrepl_errand_main", sizeof(worker.bgw_function_name));
	memcpy(worker.bgw_extra, errand, sizeof(*errand));
	old = MemoryContextSwitchTo(TopMemoryContext);
	running[i].number = errand->number;
	if (!RegisterDynamicBackgroundWorker(&worker, &running[i].process))
	{
		running[i].process = NULL;
		ereport(LOG,
				(errmsg("mgrepl: could not start a background worker for a CONCURRENTLY command that is waiting for this node"),
				 errhint("Increase max_worker_processes.")));
	}
	MemoryContextSwitchTo(old);
}

void
mgrepl_errand_main(Datum arg)
{
	MgErrand	errand;

	memcpy(&errand, MyBgworkerEntry->bgw_extra, sizeof(errand));
	mgrepl_worker_init("mgrepl errand");
	if (!mgrepl_worker_connect_number(errand.database))
		proc_exit(0);
	MG_COME_LATE(5);
	mgrepl_errand_do(&errand);
	proc_exit(0);
}
