/*
 * pg/cron/claim.h - assigns each run of a scheduled job to one process in the cluster.
 *
 * Every node keeps the latest claim of each job in shared memory, for at most MG_CRON_JOBS_MAX
 * jobs.  Beyond that, the oldest claim is forgotten.  A restart forgets all claims.
 */
#ifndef MGREPL_CRON_CLAIM_H
#define MGREPL_CRON_CLAIM_H

#include "postgres.h"

#include "pgtime.h"

#include "core/buf.h"

#define MG_CRON_JOBS_MAX	4096

typedef enum MgClaimResult
{
	MG_CLAIM_TAKEN = 0,			/* this run, or a later one, belongs to another process */
	MG_CLAIM_BUSY,				/* an earlier run has not ended */
	MG_CLAIM_GRANTED
} MgClaimResult;

extern Size mgrepl_cron_shmem_size(void);
extern void mgrepl_cron_shmem_init(void);

/*
 * Claims the run of a job that is scheduled for the given time.  The run lasts until this process
 * exits.  The claim is not part of the caller's transaction.  Raises errors as a COMMIT does.
 * A node that defers work (pg/condition/gate.h) first waits for another member's claim.
 */
extern MgClaimResult mgrepl_cron_claim(int64 job, pg_time_t scheduled);

/* Applier: the body of an MG_MESSAGE_CRON. */
extern void mgrepl_cron_apply(mg_reader *body);

/*
 * Notifier, outside a transaction: reports a run that has ended on this node to the others.
 * Returns pause_ms, or less if it must be called sooner.
 */
extern long mgrepl_cron_watch(long pause_ms);

#endif							/* MGREPL_CRON_CLAIM_H */
