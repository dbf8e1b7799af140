/*
 * pg/lock/escalate.h - locks the rows of a large transaction as release 1.7 does.
 *
 * This serves only until the upgrade from 1.7 is complete, because a leader of that release knows
 * no batch locks (batch_locks.h).  The next release can delete it, with lock_budget.c and with
 * escalation.c and strength.c in core/lock.
 *
 * Beyond the node's budget, a large transaction escalates: it locks all rows of a table in the
 * strength of its next row lock.  While that is refused, it goes on with row locks, and finally
 * leaves its further rows to certification.
 */
#ifndef MGREPL_ESCALATE_H
#define MGREPL_ESCALATE_H

#include "postgres.h"

#include "pg/lock/held_stack.h"

/* Does the transaction hold all rows of the table in this strength (mg_lock_strength_of())? */
extern bool mgrepl_is_escalated(uint64 table, uint16 strength);

/* Is the transaction over the budget, with so many further row locks?  Never after the upgrade. */
extern bool mgrepl_escalation_is_due(uint32 n_further);

/*
 * For a transaction over the budget.  Adds the row to the list, unless an escalation is granted
 * instead.  The list is requested before an escalation; returns false if one of its rows is busy.
 */
extern bool mgrepl_add_row_or_escalate(MgLockList *list, const mg_row_key *row,
									   const mg_lock_op *lock);

/* At the end of the transaction.  Does not fail. */
extern void mgrepl_escalation_forget(void);

#endif							/* MGREPL_ESCALATE_H */
