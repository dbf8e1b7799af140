/*
 * pg/patch/portal.h - restarts the statement of a client's portal in a new transaction.
 *
 * The caller has caught and flushed an error, outside of a transaction block.  It is the outermost
 * ExecutorRun or ProcessUtility hook, so only PortalRun() and its helpers are on the stack above
 * it.  These already allow for a change of transaction, because procedures can commit.  See
 * docs/decisions/0021.
 *
 * Probe: portal.
 * Test: test/t/transactions/212_retry_while_running.pl.
 */
#ifndef MGREPL_PATCH_PORTAL_H
#define MGREPL_PATCH_PORTAL_H

#include "postgres.h"

#include "executor/execdesc.h"
#include "utils/portal.h"

/* Rolls the transaction back, with the cleanup that the top level does after an error. */
extern void mgrepl_portal_roll_back(void);

/*
 * Rolls the transaction back and starts another one, in which the active portal lives on.  Frees
 * the portal's executor state and result, and the children of its memory context that are newer
 * than "kept", or all if that is NULL.  Returns in that context, without an active snapshot.
 */
extern void mgrepl_portal_replace_transaction(Portal portal, MemoryContext kept);

/*
 * Call after that for a portal that was in ExecutorRun(query).  Pushes a snapshot, and starts an
 * executor for "plans" in *query.  Returns false if the portal cannot run these plans, or if their
 * result has another type.  The caller must then raise an error.
 */
extern bool mgrepl_portal_restart_query(Portal portal, QueryDesc *query, List *plans);

/*
 * Returns true if the session has a portal that is bound, suspended or an open cursor.  Any code
 * may call this; it neither allocates nor fails.  PostgreSQL's ThereAreNoReadyPortals() cannot be
 * used instead: it leaves a hash scan open if it finds one, so its caller must raise an error.
 */
extern bool mgrepl_portal_any_ready(void);

#endif							/* MGREPL_PATCH_PORTAL_H */
