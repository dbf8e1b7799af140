/*
 * pg/patch/transaction.h - ends a transaction where PostgreSQL does not expect it.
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

/*
 * In a callback for XACT_EVENT_PRE_COMMIT of a transaction block: can the next function be used?
 * It must reopen the block, whose state is private to xact.c.  The result is false unless exactly
 * one of the server's variables has all the values that this structure must have now.
 */
extern bool mgrepl_transaction_can_prepare(void);

/* Prepares the transaction.  Start another one before the callback returns, as above. */
extern void mgrepl_transaction_prepare_at_commit(const char *name);

#endif							/* MGREPL_PATCH_TRANSACTION_H */
