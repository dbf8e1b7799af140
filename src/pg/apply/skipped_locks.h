/*
 * pg/apply/skipped_locks.h - locks that an applier skips because of a prepared transaction.
 *
 * An applier that changes nothing under a lock can do without it in its turn, because the prepared
 * transaction cannot end before the applier has committed.  A draft has no turn yet.  It notes each
 * skipped lock, and checks them when it has its turn.
 */
#ifndef MGREPL_APPLY_SKIPPED_LOCKS_H
#define MGREPL_APPLY_SKIPPED_LOCKS_H

#include "postgres.h"

#include "storage/lockdefs.h"

#include "core/base.h"

/* May the applier rely on this prepared transaction to stay until it has committed? */
extern bool mgrepl_skipped_rely_on(TransactionId prepared, mg_seqno seqno);

/*
 * Call this when a writeset that began before its turn needs a lock that it can take only in its
 * turn.  Raises an error, after which the writeset is applied again in its turn.  A draft goes on
 * without the lock, and gets the error in its turn.
 */
extern void mgrepl_skipped_until_turn(mg_seqno seqno);

/* Aborts other holders of the table, and keeps them out unless one is prepared. */
extern void mgrepl_lock_table(Oid relid, LOCKMODE mode, mg_seqno seqno);

/* Has the open draft skipped a lock? */
extern bool mgrepl_skipped_any(void);

/* In the draft's turn: takes its table locks.  Raises an error if it must be applied again. */
extern void mgrepl_skipped_check(mg_seqno seqno);

#endif							/* MGREPL_APPLY_SKIPPED_LOCKS_H */
