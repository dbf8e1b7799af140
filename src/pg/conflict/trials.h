/*
 * pg/conflict/trials.h - lock conflicts in which one side has no seqno yet.
 *
 * A session keeps its locks during its trial, and no signal can abort it.  Two trials can
 * therefore wait for each other through two nodes, and a long trial can block ordered writesets.
 * In both cases the provider withdraws the session's draft, and the client gets SQLSTATE 40001.
 * A draft without a trial is ordered at once instead, unless queries would wait long for it then.
 *
 * Appliers and the resolver call these functions.  "seqno" and "pid" identify the blocked applier,
 * and "holder" the session that has the lock.
 */
#ifndef MGREPL_CONFLICT_TRIALS_H
#define MGREPL_CONFLICT_TRIALS_H

#include "postgres.h"

#include "core/trial.h"
#include "pg/node/error_policy.h"
#include "pg/node/shmem.h"

/* Added to the ID in MgSlot.yields if the draft is to be ordered, and not withdrawn. */
#define MG_YIELD_BY_ORDERING	(UINT64CONST(1) << 63)

/* Ends the trial of this transaction.  Its own session may call this, too. */
extern void mgrepl_trials_yield(MgSlot *holder, uint64 trx_id);

/* The holder has submitted its writeset.  Ends its trial, if it has one and must yield. */
extern void mgrepl_trials_meet(MgSlot *holder, uint64 seqno, int pid);

/*
 * Must the applier wait instead of aborting the holder?  A draft that has reserved nothing waits
 * for a transaction that has, since it would probably fail certification against that reservation.
 * An open draft waits for every holder.
 */
extern bool mgrepl_trials_spare(MgSlot *holder, uint64 seqno, int pid);

/*
 * Must the applier "holder", whose draft has voted, roll back for this draft?  An applier can lock
 * more than the origin did, so two trials of one origin can block each other on different nodes.
 * An open draft rolls back for any complete one.
 */
extern bool mgrepl_trials_displace(int holder, uint64 seqno, int pid);

/* The vote that executes an action of MG_PHASE_TRIAL, which must not be a retry */
extern mg_trial_vote mgrepl_trials_vote_for(MgErrorAction action);

#endif							/* MGREPL_CONFLICT_TRIALS_H */
