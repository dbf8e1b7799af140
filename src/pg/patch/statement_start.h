/*
 * pg/patch/statement_start.h - calls a function before a client's statement is analyzed or bound.
 *
 * PostgreSQL's first hook runs after parse analysis, and a cached plan is locked before any hook.
 * But the server pushes a snapshot just before both, which allocates a stack element in
 * TopTransactionContext.  This module intercepts that allocation by replacing the context's
 * methods.  It replaces those of TopMemoryContext too, in order to notice a new transaction.
 * See docs/decisions/0032.
 *
 * Assumptions: the element has the size of three pointers and is allocated before the snapshot is
 * copied.  A new transaction allocates in TopMemoryContext after it has created its own context.
 *
 * Probe: statement_start.
 * Test: test/t/transactions/207_current_reads.pl.
 */
#ifndef MGREPL_PATCH_STATEMENT_START_H
#define MGREPL_PATCH_STATEMENT_START_H

#include "postgres.h"

/*
 * Installs the callback for the rest of this process's life.  Neither allocates nor fails.
 *
 * The callback runs in a valid transaction that has taken a snapshot, with no portal or snapshot
 * active and no lightweight lock held.  It may wait and raise errors.  It can also run at other
 * such moments, for example before deferred triggers, but never recursively.  It does not run for
 * most utility statements.
 */
extern void mgrepl_statement_start_watch(void (*callback) (void));

/*
 * Suppresses the callback between two calls, which may nest.  After an error, the suppression ends
 * with the client's next message.
 */
extern void mgrepl_statement_start_hold(void);
extern void mgrepl_statement_start_resume(void);

#endif							/* MGREPL_PATCH_STATEMENT_START_H */
