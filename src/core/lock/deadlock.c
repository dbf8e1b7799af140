/*
 * core/lock/deadlock.c - answers the deadlock checks of waiters.
 *
 * A cycle of hard edges (graph.c) is a deadlock, and its victim is the first of its waiters that
 * sends a CHECK.  Any other cycle is resolved by letting a request pass its queue, or yield.
 *
 * Each waiter repeats its CHECK, so a CHECK does not search.  One search labels all waiters that
 * are on a cycle (cycles.c), and the labels stay valid until the graph changes.  A labeled waiter
 * that has sent a CHECK is a suspect.  Only for a suspect is the cycle itself looked up, because
 * an earlier victim may have ended it.  When lookups that find nothing have cost as much as the
 * search, the remaining suspects wait for a new search.
 */
#include "core/lock/table_int.h"

/* ---- the search ---- */

/* Can a new edge anywhere in the graph let this request pass a lock, or have it refused? */
static bool
depends_on_graph(mg_lock_table *t, const mg_lock *lock)
{
	return mg_escalation_first_rival(t, lock).lock != NULL ||
		(lock->locker->is_awaited && mg_lock_could_overtake(lock));
}

bool
mg_lock_table_wants_search(const mg_lock_table *t)
{
	return t->graph_changed && !mg_list_is_empty(&t->waiting) &&
		(!mg_list_is_empty(&t->checking) || t->n_passable > 0);
}

void
mg_lock_table_search(mg_lock_table *t)
{
	uint64_t	before = t->steps;

	if (!mg_lock_table_wants_search(t))
		return;
	t->graph_changed = false;
	mg_lock_find_cycles(t);
	t->futile_allowance = t->steps - before;
	while (!mg_list_is_empty(&t->checking))
		mg_locker_note_check(t, MG_LIST_ITEM(mg_locker, check, t->checking.next));
	MG_ASSERT(!t->graph_changed);
	if (t->n_passable == 0)
		return;
	MG_FOR_EACH_WAITER(t, locker)
		if (mg_locker_awaited(locker) != NULL && depends_on_graph(t, mg_locker_awaited(locker)))
			mg_locker_park(locker, &t->ready);
}

/* ---- suspects ---- */

/* Wakes a request of the cycle that may overtake its blocker.  Returns false if there is none. */
static bool
wake_overtaker(mg_lock_table *t, const mg_cycle *cycle)
{
	for (uint32_t i = 0; i < cycle->n; i++)
	{
		const mg_lock *lock = mg_locker_awaited(cycle->waits[i].locker);

		if (lock != NULL && mg_lock_may_overtake(t, lock))
		{
			mg_locker_park(lock->locker, &t->ready);
			return true;
		}
	}
	return false;
}

/* Lets the last request of the cycle that has a soft edge pass.  Returns false if there is none. */
static bool
let_one_pass(mg_lock_table *t, const mg_cycle *cycle)
{
	for (uint32_t i = cycle->n; i-- > 0;)
		if (cycle->waits[i].is_soft && cycle->waits[i].locker->waits)
		{
			mg_lock_let_pass(t, mg_locker_awaited(cycle->waits[i].locker));
			return true;
		}
	return false;
}

/* The soft edges of this cycle are all local.  The blocker of the last one yields. */
static void
let_one_yield(mg_lock_table *t, const mg_cycle *cycle)
{
	for (uint32_t i = cycle->n; i-- > 0;)
		if (cycle->waits[i].is_soft)
		{
			mg_locker_deny(t, cycle->waits[(i + 1) % cycle->n].locker, MG_LOCK_YIELD);
			return;
		}
}

static void
note_futile_lookup(mg_lock_table *t, uint64_t steps)
{
	if (steps < t->futile_allowance)
	{
		t->futile_allowance -= steps;
		return;
	}
	t->graph_changed = true;
	mg_list_append_all(&t->checking, &t->suspects);
}

/* A cycle that remains after an overtaking or a yield is found by the waiter's next CHECK. */
void
mg_locker_resolve_cycle(mg_lock_table *t, mg_locker *suspect)
{
	uint64_t	before = t->steps;
	mg_cycle	cycle = mg_locker_find_cycle(t, suspect, false);

	MG_ASSERT(mg_list_is_linked(&suspect->check));
	mg_list_leave(&suspect->check);
	if (cycle.n > 0)
	{
		if (!wake_overtaker(t, &cycle))
		{
			mg_locker_note_deadlock(t, cycle.waits, cycle.n, MG_LOCK_CAUSE_CYCLE);
			mg_locker_deny(t, suspect, MG_LOCK_DEADLOCK);
		}
	}
	else
	{
		cycle = mg_locker_find_cycle(t, suspect, true);
		suspect->is_on_cycle = cycle.n > 0;
		if (cycle.n == 0)
			note_futile_lookup(t, t->steps - before);
		else if (let_one_pass(t, &cycle))
			mg_list_append(&t->suspects, &suspect->check);
		else
			let_one_yield(t, &cycle);
	}
	mg_free(cycle.waits);
}
