/*
 * pg/patch/transaction.h - rolls a transaction back where PostgreSQL does not expect it.
 *
 * Probes: commit_restart, idle_rollback.
 */
#ifndef MGREPL_PATCH_TRANSACTION_H
#define MGREPL_PATCH_TRANSACTION_H

#include "postgres.h"

/*
 * Call this in a callback for XACT_EVENT_PRE_COMMIT, and start a transaction before that returns.
 * This assumes that CommitTransaction() then commits whichever transaction is current.
 */
extern void mgrepl_transaction_roll_back_at_commit(void);

/*
 * Rolls a transaction block back with all its savepoints, and opens an empty one with the same
 * characteristics.  A cache invalidation callback may call this while the session is idle.  That
 * assumes that an idle backend has no resources of the transaction on its stack.
 */
extern void mgrepl_transaction_replace_block(void);

#endif							/* MGREPL_PATCH_TRANSACTION_H */
