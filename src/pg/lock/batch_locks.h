/*
 * pg/lock/batch_locks.h - locks the rows of a large transaction under one lock for each table.
 *
 * A transaction becomes a batch when it has requested MG_BATCH_THRESHOLD rows, or as many as fit
 * into mgrepl.lock_memory, or has waited for many answers of the leader.  Its further rows stay on
 * this node (batch_rows.h), and block exactly what their own locks would.  A row that another node
 * may hold is still requested from the leader.
 *
 * In all functions, the transaction must hold the table of the rows.
 */
#ifndef MGREPL_BATCH_LOCKS_H
#define MGREPL_BATCH_LOCKS_H

#include "postgres.h"

#include "pg/lock/held_stack.h"

#define MG_BATCH_THRESHOLD	2048

/* Do further rows of this table belong under a batch lock?  Never during the upgrade from 1.7. */
extern bool mgrepl_batch_applies(const MgHeldKey *table);

/*
 * Locks the wanted rows of list->table from position "first" on, in their order.  The list must be
 * empty.  Returns false if a row is busy; earlier ones may then be locked.
 */
extern bool mgrepl_batch_hold(MgLockList *list, const MgWantedRows *wanted, int first);

/* Locks the rows if that needs no request.  Otherwise returns false, and may have locked some. */
extern bool mgrepl_batch_try(MgHeldKey *table, const MgWantedRows *wanted);

/* Locks rows that no other node should want, if the table has a batch lock for them. */
extern void mgrepl_batch_claim(MgHeldKey *table, const MgWantedRows *wanted);

#endif							/* MGREPL_BATCH_LOCKS_H */
