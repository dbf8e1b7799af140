/*
 * pg/lock/lock_budget.h - the limit on this node's row locks in release 1.7, for escalate.c.
 *
 * The budget is shared by all sessions, but only a large transaction is ever over it.  The others
 * go on as usual beside a batch that has used it up.  Sessions report their locks in steps, so a
 * small transaction writes nothing to shared memory.
 */
#ifndef MGREPL_LOCK_BUDGET_H
#define MGREPL_LOCK_BUDGET_H

#include "postgres.h"

/* The memory that a row lock takes on its node and on the leader, together */
#define MG_LOCK_BYTES	256

/* What a transaction should do in place of its next row lock, in the order of urgency */
typedef enum MgLockBudget
{
	MG_BUDGET_AVAILABLE = 0,
	MG_BUDGET_REACHED,			/* escalate if that needs no wait */
	MG_BUDGET_EXCEEDED,			/* wait for an escalation, unless waits are limited */
	MG_BUDGET_EXHAUSTED			/* wait in any case; if that fails, leave the row to
								 * certification */
} MgLockBudget;

/* This process now holds "n_locks".  Neither waits nor fails. */
extern void mgrepl_lock_budget_report(uint32 n_locks);

/* Returns the state of the budget for a transaction that holds, or is requesting, "n_locks". */
extern MgLockBudget mgrepl_lock_budget(uint32 n_locks);

/*
 * Returns the number of rows that a transaction over the budget still locks in each table and
 * strength.  A batch must not lock all rows of a table in which it changes only a few.
 */
extern uint32 mgrepl_lock_budget_spare_rows(void);

#endif							/* MGREPL_LOCK_BUDGET_H */
