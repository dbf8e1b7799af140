/*
 * pg/apply/apply.h - writesets of other nodes become row changes here.
 *
 * Runs in an applier inside an open transaction at READ COMMITTED, under
 * session_replication_role = replica, when everything that the writeset depends
 * on is committed.  Rows are written to tables and indexes directly: no
 * constraint, trigger, default or expression of a user is evaluated
 * (pg/apply/apply.c says why and what is left).  A row is found by its replica
 * identity; local transactions that hold it, or one of its unique values, are
 * cleared away at once (pg/conflict/bfabort.h) instead of being waited for.
 *
 * Locks mirror keys: an inserted or changed foreign key locks the referenced
 * row FOR KEY SHARE as the referential-integrity trigger does, so that a local
 * transaction about to delete it is found and cleared away.
 */
#ifndef MGREPL_APPLY_H
#define MGREPL_APPLY_H

#include "postgres.h"

#include "core/writeset.h"

/* Once per process: caches and their invalidation. */
extern void mgrepl_apply_init(void);

/*
 * Applies all events.  Any error is raised: a row that is not there, a table
 * that differs, bytes that cannot be decoded, are ERRCODE_DATA_CORRUPTED with
 * the table and the key in the message (the caller decides that the node is
 * inconsistent); deadlock and serialization errors are for the caller to retry.
 * Leaves with CommandCounterIncrement done.
 */
extern void mgrepl_apply_writeset(const mg_writeset *ws, mg_seqno seqno);

/*
 * Applies the next piece of a streamed writeset that has no seqno yet.  "so_far" has only its events
 * up to the end of that piece.  In the same transaction, mgrepl_apply_writeset() then continues
 * after the last piece, and makes the checks that need the whole writeset.
 */
extern void mgrepl_apply_piece(const mg_writeset *so_far);

/*
 * End of a transaction.  Before a commit (PRE_COMMIT or just before
 * CommitTransactionCommand): closes relations and executor state; locks stay.
 * After an abort: forgets them, touches nothing, and neither fails nor allocates.
 * Both calls come with the transaction's own resource owner, outside of any
 * subtransaction.
 */
extern void mgrepl_apply_transaction_end(bool is_commit);

/* Between transactions: empties this process's caches if they exceed mgrepl.applier_cache_tables. */
extern void mgrepl_apply_trim_caches(void);

/* The writeset has failed for a reason of its own: an index that only this node has is given up where it cannot hold a row. */
extern bool mgrepl_index_may_give_up;

/* The writeset has found the lock table full: only few tables are open at a time, and the locks of their indexes go with them. */
extern bool mgrepl_apply_saves_locks;

#endif							/* MGREPL_APPLY_H */
