/*
 * core/lock/graph.c - the graph of waits, and the paths that lead from a given locker.
 *
 * As in PostgreSQL, an edge is hard if it leads to a holder, and soft if it leads to an earlier
 * request.  Members report the edges between their own sessions.  Such an edge is soft if it leads
 * to a local lock that was taken only for the open request.
 *
 * A search visits each lock once, however many waiters it blocks, because it notes how far it has
 * followed each class.
 *
 * Waits for DDL are outside this table.  Any of them is assumed to lead to any request that delays
 * DDL.
 */
#include "core/lock/table_int.h"

/* ---- edges within a member ---- */

/* An edge counts until its blocker completes a list without it, or stops waiting. */
mg_locker *
mg_locker_local_blocker(const mg_locker *locker, int i)
{
	mg_locker  *blocker = locker->blockers[i].locker;

	MG_ASSERT(blocker == NULL || blocker->member == locker->member);
	return blocker != NULL && blocker->waits && blocker->report <= locker->blockers[i].report ?
		blocker : NULL;
}

void
mg_locker_note_blocked(mg_lock_table *t, mg_locker *waiter, mg_locker *blocked, bool soft)
{
	int			at = 0;

	MG_ASSERT(waiter->waits);
	while (at < MG_LOCAL_BLOCKERS - 1 && blocked->blockers[at].locker != waiter)
		at++;
	if (mg_locker_local_blocker(blocked, at) != waiter || blocked->blockers[at].soft != soft ||
		blocked->has_moved)
		t->graph_changed = true;
	blocked->has_moved = false;
	memmove(&blocked->blockers[1], &blocked->blockers[0], at * sizeof(blocked->blockers[0]));
	blocked->blockers[0].locker = waiter;
	blocked->blockers[0].report = waiter->report + 1;
	blocked->blockers[0].soft = soft;
}

/* ---- a breadth-first search ---- */

typedef struct search
{
	mg_lock_table *table;
	uint64_t	mark;			/* of the lockers and classes that it has reached */
	mg_locker  *first;			/* the found lockers, linked by "next_found" */
	mg_locker  *last;
	const mg_locker *target;
	bool		has_arrived;	/* an edge to the target has been found ... */
	mg_wait		arrival;		/* ... and this is that edge */
} search;

static search
begin_search(mg_lock_table *t, const mg_locker *target)
{
	return (search) {.table = t,.mark = ++t->last_mark,.target = target};
}

/* "from" is NULL for a locker at which the search starts. */
static void
visit(search *s, mg_locker *from, mg_locker *locker, bool is_soft)
{
	if (locker == s->target && from != NULL && !s->has_arrived)
	{
		s->has_arrived = true;
		s->arrival = (mg_wait) {from, is_soft};
	}
	if (locker->mark == s->mark)
		return;
	locker->mark = s->mark;
	locker->reached_by = (mg_wait) {from, is_soft};
	locker->next_found = NULL;
	*(s->last != NULL ? &s->last->next_found : &s->first) = locker;
	s->last = locker;
}

static void
follow_holders(search *s, const mg_lock *lock, mg_lock *head)
{
	MG_ASSERT(head->granted);
	if (head->mark == s->mark)
		return;
	if ((lock->op.flags & MG_LOCK_BARRIER) == 0)
		head->mark = s->mark;
	MG_FOR_EACH_IN_CLASS(s->table, holder, head)
		if (mg_lock_awaits_holder(lock, holder))
			visit(s, lock->locker, holder->locker, false);
}

static void
follow_queue(search *s, const mg_lock *lock, mg_lock *head)
{
	const mg_lock *other = head->mark == s->mark ? head->locker->unvisited : head;

	MG_ASSERT(mg_locker_awaited(head->locker) == head);
	for (; other != NULL && other->since < lock->since; other = other->next, s->table->steps++)
		visit(s, lock->locker, other->locker, true);
	head->mark = s->mark;
	head->locker->unvisited = other;
}

static void
follow_edges(search *s, mg_locker *locker, bool soft)
{
	const mg_lock *lock = mg_locker_awaited(locker);
	bool		in_queue;

	for (int i = 0; i < MG_LOCAL_BLOCKERS && !locker->waits; i++)
		if (mg_locker_local_blocker(locker, i) != NULL && (soft || !locker->blockers[i].soft))
			visit(s, locker, locker->blockers[i].locker, locker->blockers[i].soft);
	if (lock == NULL)
		return;
	in_queue = soft && !mg_lock_passes_queue(s->table, lock);
	MG_FOR_EACH_CLASS(s->table, head, lock->object)
	{
		if (!mg_lock_conflicts_with_class(lock, head))
			continue;
		if (head->granted)
			follow_holders(s, lock, head);
		else if (in_queue)
			follow_queue(s, lock, head);
	}
}

static void
follow_escalations(search *s, const mg_lock *lock, mg_waits waits)
{
	MG_FOR_EACH_RIVAL(s->table, other, lock)
		if (mg_escalation_conflicts(lock, other.lock) &&
			waits >= (other.lock->granted && !mg_lock_is_escalation(&lock->op) ?
					  MG_WAITS_ESCALATED : MG_WAITS_ESCALATING))
			visit(s, lock->locker, other.lock->locker, true);
}

/* Returns true if a locker at which the search has started waits for its target. */
static bool
reaches_target(search *s, mg_waits waits)
{
	for (mg_locker *l = s->first; l != NULL && !s->has_arrived; l = l->next_found)
	{
		const mg_lock *lock = mg_locker_awaited(l);

		if (lock == NULL || (lock->op.flags & MG_LOCK_NOWAIT) == 0)
			follow_edges(s, l, waits != MG_WAITS_HARD);
		if (lock != NULL && mg_escalation_is_awaited(&lock->op))
			follow_escalations(s, lock, waits);
	}
	return s->has_arrived;
}

bool
mg_locker_waits_for(mg_lock_table *t, mg_locker *from, const mg_locker *to, mg_waits waits)
{
	search		s = begin_search(t, to);

	MG_ASSERT(from != to);
	visit(&s, NULL, from, false);
	return reaches_target(&s, waits);
}

mg_cycle
mg_locker_find_cycle(mg_lock_table *t, mg_locker *waiter, bool soft)
{
	search		s = begin_search(t, waiter);
	mg_cycle	cycle = {0};
	uint32_t	at;

	MG_ASSERT(waiter->waits);
	visit(&s, NULL, waiter, false);
	for (mg_locker *l = s.first; l != NULL && !s.has_arrived; l = l->next_found)
		follow_edges(&s, l, soft);
	if (!s.has_arrived)
		return cycle;
	for (mg_wait wait = s.arrival; wait.locker != NULL; wait = wait.locker->reached_by)
		cycle.n++;
	MG_ASSERT(cycle.n > 1);
	cycle.waits = mg_alloc(cycle.n * sizeof(mg_wait));
	at = cycle.n;
	for (mg_wait wait = s.arrival; wait.locker != NULL; wait = wait.locker->reached_by)
		cycle.waits[--at] = wait;
	return cycle;
}

/* ---- overtaking a strong lock ---- */

/*
 * Does the owner of this granted table lock certainly have the local lock, too?  It does if it has
 * gone on to wait for another lock here, or to lock a row of that table.
 */
static bool
has_local_lock(mg_lock_table *t, const mg_lock *weak)
{
	const mg_locker *owner = weak->locker;
	bool		has_gone_on = owner->waits;

	MG_ASSERT(weak->granted && weak->op.kind == MG_LOCK_TABLE);
	for (uint32_t i = owner->n_granted; !has_gone_on && i > 0 && owner->locks[i - 1] != weak; i--)
	{
		const mg_lock_op *later = &owner->locks[i - 1]->op;

		has_gone_on = (later->kind == MG_LOCK_ROW || later->kind == MG_LOCK_BATCH) &&
			later->table == weak->op.table;
		t->steps++;
	}
	return has_gone_on;
}

/* Does the strong lock wait locally for a session that waits for the requester? */
static bool
is_behind(mg_lock_table *t, const mg_lock *strong, const mg_locker *requester)
{
	search		s = begin_search(t, requester);

	MG_FOR_EACH_CLASS(t, head, strong->object)
	{
		if (!head->granted || head->op.mode > MG_LOCK_ROW_EXCLUSIVE ||
			head->locker->member != strong->locker->member ||
			!mg_lock_modes_conflict(head->op.mode, strong->op.mode))
			continue;
		MG_FOR_EACH_IN_CLASS(t, weak, head)
			if (weak->locker != strong->locker && has_local_lock(t, weak))
				visit(&s, NULL, weak->locker, false);
	}
	return reaches_target(&s, MG_WAITS_HARD);
}

bool
mg_lock_may_overtake(mg_lock_table *t, const mg_lock *lock)
{
	bool		overtakes = false;

	if (!mg_lock_could_overtake(lock))
		return false;
	MG_FOR_EACH_CLASS(t, head, lock->object)
	{
		if (!head->granted || !mg_lock_conflicts_with_class(lock, head))
			continue;
		MG_FOR_EACH_IN_CLASS(t, strong, head)
		{
			if (!mg_lock_awaits_holder(lock, strong))
				continue;
			if (!is_behind(t, strong, lock->locker))
				return false;
			overtakes = true;
		}
	}
	return overtakes;
}

/* ---- waits for DDL ---- */

/* A locker in a cycle is left to the deadlock check, which may need no victim. */
mg_locker *
mg_locker_ddl_victim(mg_lock_table *t, const mg_locker *locker)
{
	search		s = begin_search(t, locker);
	mg_locker  *victim;
	mg_cycle	cycle;

	for (mg_list *l = t->delaying.next; l != &t->delaying; l = l->next, t->steps++)
		if (MG_LIST_ITEM(mg_locker, delaying, l) != locker)
			visit(&s, NULL, MG_LIST_ITEM(mg_locker, delaying, l), false);
	if (!reaches_target(&s, MG_WAITS_ESCALATING))
		return NULL;
	victim = s.arrival.locker;
	while (victim->reached_by.locker != NULL)
		victim = victim->reached_by.locker;
	MG_ASSERT(mg_list_is_linked(&victim->delaying));
	cycle = mg_locker_find_cycle(t, victim, true);
	mg_free(cycle.waits);
	return cycle.n == 0 ? victim : NULL;
}
