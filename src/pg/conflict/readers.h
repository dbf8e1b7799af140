/*
 * pg/conflict/readers.h - when an applier waits for readers instead of aborting them.
 *
 * A reader is a local transaction that blocks the applier only with ACCESS SHARE on a relation.
 * The applier waits in the lock's queue, so later readers wait behind it:
 *
 *	 in a trial			for the writeset's reader limit (pg/submit/confirm.h); then it votes NO
 *	 at its seqno		for that limit, but at most a second; then the reader is aborted
 *	 on a desynced node	without a limit, for any writeset
 *
 * PostgreSQL cannot see a deadlock that leads through another node.  A transaction that the applier
 * waits for, directly or through local locks, is therefore aborted if it waits for the cluster.  A
 * trial first allows it deadlock_timeout.  In a local deadlock, the applier rolls back and retries.
 */
#ifndef MGREPL_CONFLICT_READERS_H
#define MGREPL_CONFLICT_READERS_H

#include "postgres.h"

#include "storage/lock.h"
#include "storage/proc.h"

#include "core/base.h"

/* ---- in a session ---- */

/*
 * Call these around a wait for a transaction of another node, the second one also after an error.
 * Neither can fail.
 */
extern void mgrepl_readers_wait_begin(void);
extern void mgrepl_readers_wait_end(void);

/* ---- in an applier ---- */

/* Call this in the transaction before each writeset.  A limit of 0 spares no reader.  Can wait. */
extern void mgrepl_readers_begin(mg_seqno seqno, uint32 limit_ms);

/* After a failed attempt at a draft: if the limit is reached, the PID of a reader; otherwise 0. */
extern int	mgrepl_readers_outlasted(void);

/* ---- in the resolver ---- */

/*
 * Returns true if "holder" may keep the lock that blocks "waiter", which works on "seqno".  Then
 * *victim is the proc number of a process that must be aborted to end a deadlock, or -1.  Can
 * cancel the waiter.  Leaves garbage in the current memory context.
 */
extern bool mgrepl_readers_spare(const LockInstanceData *holder, PGPROC *waiter, mg_seqno seqno,
								 int *victim);

/* Has this applier's wait for readers just been checked?  Each check stops the lock manager. */
extern bool mgrepl_readers_just_checked(int applier);

#endif							/* MGREPL_CONFLICT_READERS_H */
