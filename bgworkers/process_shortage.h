/*
 * bgworkers/process_shortage.h - the guard of the condition "out_of_processes".
 *
 * Only the provider calls these functions.  They raise and clear the condition, and log that.
 */
#ifndef MGREPL_PROCESS_SHORTAGE_H
#define MGREPL_PROCESS_SHORTAGE_H

#include "postgres.h"

#include "pg/util/work_pool.h"

typedef enum MgProcessShortage
{
	MG_SHORT_OF_NOTHING = 0,
	MG_SHORT_OF_SLOTS,			/* max_worker_processes is reached */
	MG_SHORT_OF_PROCESSES		/* the postmaster cannot fork, or has no child slot */
} MgProcessShortage;

/*
 * Call this several times a second.  It never waits.  "missed_since_us" is the time since which the
 * caller has been missing a worker, or 0.  The requests to the work pool count in any case.
 */
extern MgProcessShortage mgrepl_process_shortage_watch(int64 missed_since_us);

/* Can this process start the threads that a provider needs?  ZeroMQ aborts if it cannot. */
extern bool mgrepl_process_shortage_test_threads(void);

extern PGDLLEXPORT void mgrepl_process_test_main(const MgWork *work);

#endif							/* MGREPL_PROCESS_SHORTAGE_H */
