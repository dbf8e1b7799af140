/*
 * pg/lock/escalate.c - see escalate.h.
 */
#include "postgres.h"

#include "storage/proc.h"
#include "utils/hsearch.h"

#include "pg/lock/escalate.h"
#include "pg/node/counters.h"
#include "pg/lock/lock_budget.h"
#include "pg/node/upgrade.h"
#include "pg/submit/reservation.h"

#define ESCALATION_INTERVAL	2000	/* rows between two attempts */

/* The transaction's attempts to escalate in one table and strength */
typedef struct Attempts
{
	MgLockName	name;
	uint32		n_excess;		/* rows that have needed a lock beyond the budget */
	bool		is_refused;		/* the last request failed, and the budget was exhausted then */
	bool		has_timed_out;	/* a wait has lasted lock_timeout */
} Attempts;

static HTAB *all_attempts = NULL;

static MgLockName
escalation_name(uint64 table, uint16 strength)
{
	return (MgLockName) {table, MG_KIND_ESCALATION, strength};
}

bool
mgrepl_is_escalated(uint64 table, uint16 strength)
{
	return mgrepl_held.n_escalations > 0 &&
		mgrepl_held_at_least(mgrepl_held_find(escalation_name(table, strength)), MG_LOCK_EXCLUSIVE);
}

bool
mgrepl_escalation_is_due(uint32 n_further)
{
	return mgrepl_lock_budget(mgrepl_held.n_explicit + n_further) != MG_BUDGET_AVAILABLE &&
		!mgrepl_upgrade_is_complete();
}

/* Counts a row lock beyond the budget, and returns the entry for its table and strength. */
static Attempts *
count_excess(const MgHeldKey *table, const mg_lock_op *lock)
{
	MgLockName	name = escalation_name(table->name.key, mg_lock_strength_of(lock));
	Attempts   *attempts;
	bool		found;

	if (all_attempts == NULL)
	{
		HASHCTL		ctl = {.keysize = sizeof(MgLockName),.entrysize = sizeof(Attempts)};

		all_attempts = hash_create("mgrepl escalations", 16, &ctl, HASH_ELEM | HASH_BLOBS);
	}
	attempts = hash_search(all_attempts, &name, HASH_ENTER, &found);
	if (!found)
		*attempts = (Attempts) {.name = name};
	attempts->n_excess++;
	return attempts;
}

/*
 * Should the request for an escalation wait?  One server would not wait here, so a statement that
 * limits its waits prefers row locks for as long as it gets them.  After that it waits, unless an
 * earlier wait for this escalation has timed out, or the transaction has executed DDL, which would
 * block other nodes meanwhile.
 */
static bool
awaits_escalation(const Attempts *attempts, const mg_lock_op *lock, MgLockBudget budget)
{
	if (LockTimeout == 0 && (lock->flags & MG_LOCK_NOWAIT) == 0)
		return budget >= MG_BUDGET_EXCEEDED;
	return budget == MG_BUDGET_EXHAUSTED && !attempts->has_timed_out &&
		!mgrepl_reservation_exists();
}

/* Locks all rows of the list's table in one strength.  The list must be empty. */
static bool
escalate(MgLockList *list, Attempts *attempts, bool wait)
{
	MgLockResult result;

	MG_ASSERT(list->n == 0);
	mgrepl_lock_list_add(list, mgrepl_held_enter(attempts->name), MG_LOCK_EXCLUSIVE, wait);
	list->locks[0].kind = MG_LOCK_TABLE;
	list->locks[0].flags |= MG_LOCK_SOFT;
	list->locks[0].prefix = attempts->name.mode;
	result = mgrepl_lock_list_request(list);
	if (result == MG_LOCK_RESULT_TIMED_OUT)
		attempts->has_timed_out = true;
	if (result != MG_LOCK_RESULT_GRANTED)
		return false;

	/* After a rollback to a savepoint, the next attempt should not be delayed. */
	attempts->n_excess--;
	mgrepl_count_shortcut(MG_COUNTER_SHORTCUT_ESCALATION, 1);
	return true;
}

/*
 * A row without a lock can fail the transaction, so that is the last resort: the budget is
 * exhausted, and an escalation has been refused since then or is impossible.
 */
bool
mgrepl_add_row_or_escalate(MgLockList *list, const mg_row_key *row, const mg_lock_op *lock)
{
	MgLockBudget budget = mgrepl_lock_budget(mgrepl_held.n_explicit + mgrepl_lock_list_rows(list));
	uint32		spare = mgrepl_lock_budget_spare_rows();
	Attempts   *attempts;

	if (mgrepl_lock_list_has_row(list, row, lock->mode))
		return true;
	attempts = count_excess(list->table, lock);
	if (attempts->n_excess > spare && (attempts->n_excess - spare) % ESCALATION_INTERVAL == 1)
	{
		if (!mgrepl_lock_list_request_rows(list))
			return false;
		if (escalate(list, attempts, awaits_escalation(attempts, lock, budget)))
			return true;
		attempts->is_refused = budget == MG_BUDGET_EXHAUSTED;
	}
	if (budget == MG_BUDGET_EXHAUSTED && attempts->is_refused)
		mgrepl_count_shortcut(MG_COUNTER_SHORTCUT_EXCESS_ROWS, 1);
	else
		mgrepl_lock_list_add_row(list, row, lock);
	return true;
}

void
mgrepl_escalation_forget(void)
{
	if (all_attempts != NULL)
		hash_destroy(all_attempts);
	all_attempts = NULL;
}
