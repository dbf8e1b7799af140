/*
 * pg/submit/takeover.h - passes a session's local locks to the applier that prepares its writeset.
 *
 * This is for a session that cannot prepare its own transaction (pg/commit/prepared_locks.h).
 *
 * The session rolls back before the applier repeats its changes (pg/commit/prepared.h).  A
 * transaction that took one of its rows in between would be aborted.  A takeover keeps transparent
 * sessions waiting instead.  It only prevents such aborts, so each of its waits may end early.
 * docs/internals/locking.md has the steps.
 */
#ifndef MGREPL_SUBMIT_TAKEOVER_H
#define MGREPL_SUBMIT_TAKEOVER_H

#include "postgres.h"

#include "utils/relcache.h"

extern void mgrepl_takeover_install(void);
extern Size mgrepl_takeover_shmem_size(void);
extern void mgrepl_takeover_shmem_init(void);

/* ---- in a session ---- */

/*
 * Call this directly before the heap changes or locks a row.  Waits for a takeover of that table.
 * Raises an error if the statement is canceled or an applier needs the transaction's locks.
 */
extern void mgrepl_takeover_enter(Relation rel);

/* The last row has its index entries. */
extern void mgrepl_takeover_leave(void);

/*
 * Call this when the writeset has passed certification, and then roll back.  Waits for all earlier
 * writesets, and makes the rollback wait for the applier.  Leaves interrupts pending.
 */
extern void mgrepl_takeover_begin(uint64 seqno);

/* ---- in an applier, before and after it applies a writeset that is to be prepared ---- */

extern void mgrepl_takeover_wait_for_rollback(uint64 seqno);
extern void mgrepl_takeover_end(uint64 seqno);

/* ---- in the resolver ---- */

/*
 * If this blocked applier waits for a lock that it is taking over, grants the lock and returns
 * true.  Leaves garbage in the current memory context.
 */
extern bool mgrepl_takeover_resolve(int pid, uint64 seqno);

#endif							/* MGREPL_SUBMIT_TAKEOVER_H */
