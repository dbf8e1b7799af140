/*
 * core/lock/deadlock.c - the graph of waits: who blocks a request, and whether that is a cycle.
 *
 * As in PostgreSQL, an edge is hard if it leads to a holder, and soft if it leads to an earlier
 * request.  A cycle of hard edges is a deadlock.  Any other cycle is resolved by letting a
 * request pass its queue.  Members report the edges between their own sessions.  Such an edge is
 * soft if it leads to a local lock that was taken only for the open request.
 *
 * Waits for DDL are outside this table.  Any of them is assumed to lead to any request that delays
 * DDL.
 */
#include "core/lock/table_int.h"

/* A request for a table has no local lock yet, so its own member must queue behind it here. */
static bool
conflicts(const mg_lock *lock, const mg_lock *other)
{
	bool		is_earlier_holder = other->granted && other->since < lock->since;

	if (mg_lock_is_escalation(&lock->op) || mg_lock_is_escalation(&other->op))
		return false;
	if ((other->op.flags & MG_LOCK_BARRIER) != 0 ||
		((lock->op.flags & MG_LOCK_BARRIER) != 0 && !is_earlier_holder))
		return false;
	return lock != other &&
		(lock->locker->member != other->locker->member ||
		 (lock->op.kind == MG_LOCK_TABLE && !other->granted)) &&
		mg_lock_modes_conflict(lock->op.mode, other->op.mode);
}

static bool
passes_queue(const mg_lock *lock)
{
	bool		compatible = lock->op.kind == MG_LOCK_ROW;

	if (lock->locker->passes_queue)
		return true;
	for (const mg_lock *other = lock->object->first; other != NULL; other = other->next)
	{
		if (!other->granted)
			continue;
		if (other->locker == lock->locker)
			return true;
		if (mg_lock_modes_conflict(other->op.mode, lock->op.mode))
			compatible = false;
	}
	return compatible;
}

static const mg_lock *
first_ahead(const mg_lock *lock)
{
	for (const mg_lock *other = lock->object->first; other != lock; other = other->next)
	{
		MG_ASSERT(other != NULL);
		if (!other->granted && conflicts(lock, other))
			return passes_queue(lock) ? NULL : other;
	}
	return NULL;
}

bool
mg_lock_is_held_up_by(const mg_lock *lock, const mg_lock *other)
{
	return other->granted && conflicts(lock, other);
}

const mg_lock *
mg_lock_blocker(const mg_lock *lock)
{
	MG_ASSERT(lock->object != NULL && !lock->granted);
	for (const mg_lock *other = lock->object->first; other != NULL; other = other->next)
		if (mg_lock_is_held_up_by(lock, other))
			return other;
	return first_ahead(lock);
}

static bool
is_kept_out_by(const mg_lock *lock, const mg_locker *holder)
{
	for (const mg_lock *held = lock->object->first; held != NULL; held = held->next)
		if (held->granted && held->locker == holder && conflicts(lock, held))
			return true;
	return false;
}

/* PostgreSQL reports this at once to the later request, except for rows. */
bool
mg_lock_is_mutual_upgrade(const mg_lock *lock)
{
	if (lock->op.kind == MG_LOCK_ROW || !passes_queue(lock))
		return false;
	for (const mg_lock *other = lock->object->first; other != lock; other = other->next)
		if (!other->granted && (other->op.flags & MG_LOCK_NOWAIT) == 0 &&
			is_kept_out_by(other, lock->locker) && is_kept_out_by(lock, other->locker))
			return true;
	return false;
}

/* An edge counts from the CHECK that completes its list until the next one. */
void
mg_locker_note_blocked(mg_locker *waiter, mg_locker *blocked, bool soft)
{
	int			at = 0;

	while (at < MG_LOCAL_BLOCKERS - 1 && blocked->blockers[at].locker != waiter)
		at++;
	memmove(&blocked->blockers[1], &blocked->blockers[0], at * sizeof(blocked->blockers[0]));
	blocked->blockers[0].locker = waiter;
	blocked->blockers[0].report = waiter->report + 1;
	blocked->blockers[0].soft = soft;
}

/* The end of a local edge, or NULL if that entry is unused or obsolete */
static mg_locker *
local_blocker(const mg_locker *locker, int i)
{
	mg_locker  *blocker = locker->blockers[i].locker;

	MG_ASSERT(!locker->waits && (blocker == NULL || blocker->member == locker->member));
	return blocker != NULL && blocker->waits && blocker->report == locker->blockers[i].report ?
		blocker : NULL;
}

/* A breadth-first search; "found" is its queue. */
typedef struct search
{
	uint64_t	number;
	mg_locker  *start;
	bool		closed;
	mg_locker **found;
	size_t		n;
	size_t		cap;
} search;

static void
visit(search *s, mg_locker *locker)
{
	if (locker->visited == s->number)
	{
		s->closed = s->closed || locker == s->start;
		return;
	}
	locker->visited = s->number;
	if (s->n == s->cap)
	{
		s->cap = s->cap == 0 ? 16 : 2 * s->cap;
		s->found = (mg_locker **) mg_realloc((void *) s->found, s->cap * sizeof(mg_locker *));
	}
	s->found[s->n++] = locker;
}

static void
follow_edges(search *s, const mg_locker *locker, bool soft)
{
	const mg_lock *lock = locker->waits ? locker->locks[locker->n_granted] : NULL;
	bool		in_queue;

	if (lock == NULL)
	{
		for (int i = 0; i < MG_LOCAL_BLOCKERS; i++)
			if (local_blocker(locker, i) != NULL && (soft || !locker->blockers[i].soft))
				visit(s, locker->blockers[i].locker);
		return;
	}
	if (lock->object == NULL)
		return;
	in_queue = soft && !passes_queue(lock);
	for (const mg_lock *other = lock->object->first; other != NULL; other = other->next)
	{
		in_queue = in_queue && other != lock;
		if ((other->granted || in_queue) && conflicts(lock, other))
			visit(s, other->locker);
	}
}

static bool
has_cycle(mg_lock_table *t, search *s, bool soft)
{
	MG_ASSERT(s->start->waits);
	s->number = ++t->clock;
	s->n = 0;
	s->closed = false;
	visit(s, s->start);
	for (size_t i = 0; i < s->n && !s->closed; i++)
		follow_edges(s, s->found[i], soft);
	return s->closed;
}

static void
follow_escalations(const mg_lock_table *t, search *s, const mg_lock *lock, mg_waits waits)
{
	for (const mg_lock *other = mg_escalation_queue(t, lock); other != NULL; other = other->next)
		if (mg_escalation_conflicts(lock, other) &&
			waits >= (other->granted && !mg_lock_is_escalation(&lock->op) ?
					  MG_WAITS_ESCALATED : MG_WAITS_ESCALATING))
			visit(s, other->locker);
}

bool
mg_locker_waits_for(mg_lock_table *t, mg_locker *from, const mg_locker *to, mg_waits waits)
{
	search		s = {.number = ++t->clock};

	MG_ASSERT(from != to);
	visit(&s, from);
	for (size_t i = 0; i < s.n && to->visited != s.number; i++)
	{
		const mg_locker *locker = s.found[i];
		const mg_lock *lock = locker->waits ? locker->locks[locker->n_granted] : NULL;

		if (lock != NULL && lock->object == NULL)
			continue;
		if (lock == NULL || (lock->op.flags & MG_LOCK_NOWAIT) == 0)
			follow_edges(&s, locker, waits != MG_WAITS_HARD);
		if (lock != NULL && mg_escalation_is_awaited(&lock->op))
			follow_escalations(t, &s, lock, waits);
	}
	mg_free((void *) s.found);
	return to->visited == s.number;
}

/*
 * Does the owner of this granted table lock certainly have the local lock, too?  It does if it has
 * gone on to wait for another lock here, or to lock a row of that table.
 */
static bool
has_local_lock(const mg_lock *weak)
{
	const mg_locker *owner = weak->locker;
	bool		has_gone_on = owner->waits;

	MG_ASSERT(weak->granted && weak->op.kind == MG_LOCK_TABLE);
	for (uint32_t i = owner->n_granted; !has_gone_on && i > 0 && owner->locks[i - 1] != weak; i--)
	{
		const mg_lock_op *later = &owner->locks[i - 1]->op;

		has_gone_on = later->kind == MG_LOCK_ROW && later->table == weak->op.table;
	}
	return has_gone_on;
}

/* Does the strong lock wait locally for a session that waits for the requester? */
static bool
is_behind(mg_lock_table *t, const mg_lock *strong, const mg_locker *requester)
{
	for (const mg_lock *weak = strong->object->first; weak != NULL; weak = weak->next)
		if (weak->granted && weak->op.mode <= MG_LOCK_ROW_EXCLUSIVE &&
			weak->locker != strong->locker && weak->locker->member == strong->locker->member &&
			mg_lock_modes_conflict(weak->op.mode, strong->op.mode) && has_local_lock(weak) &&
			mg_locker_waits_for(t, weak->locker, requester, MG_WAITS_HARD))
			return true;
	return false;
}

bool
mg_lock_may_overtake(mg_lock_table *t, const mg_lock *lock)
{
	bool		overtakes = false;

	if (lock->op.kind != MG_LOCK_TABLE || lock->op.mode > MG_LOCK_ROW_EXCLUSIVE ||
		lock->locker->n_granted == 0)
		return false;
	for (const mg_lock *other = lock->object->first; other != NULL; other = other->next)
	{
		if (!other->granted || !conflicts(lock, other))
			continue;
		if (!is_behind(t, other, lock->locker))
			return false;
		overtakes = true;
	}
	return overtakes;
}

/* Chooses the last request found that has a soft edge. */
static bool
let_one_pass(const search *s)
{
	for (size_t i = s->n; i-- > 0;)
	{
		mg_locker  *locker = s->found[i];
		const mg_lock *lock = locker->waits ? locker->locks[locker->n_granted] : NULL;

		if (lock != NULL && lock->object != NULL && first_ahead(lock) != NULL)
		{
			MG_ASSERT(!locker->passes_queue);
			locker->passes_queue = true;
			return true;
		}
	}
	return false;
}

bool
mg_locker_is_deadlocked(mg_lock_table *t, mg_locker *waiter)
{
	search		s = {.start = waiter};
	bool		deadlocked = has_cycle(t, &s, false);

	/* The next run grants such a request.  A cycle that remains is found by the next check. */
	for (size_t i = 0; deadlocked && i < s.n; i++)
	{
		const mg_lock *lock = s.found[i]->waits ? s.found[i]->locks[s.found[i]->n_granted] : NULL;

		if (lock != NULL && lock->object != NULL && mg_lock_may_overtake(t, lock))
		{
			t->changed = true;
			mg_free((void *) s.found);
			return false;
		}
	}
	while (!deadlocked && has_cycle(t, &s, true) && let_one_pass(&s))
		t->changed = true;
	mg_free((void *) s.found);
	return deadlocked;
}

mg_locker *
mg_locker_to_yield(mg_lock_table *t, mg_locker *waiter)
{
	search		s = {.start = waiter};
	mg_locker  *chosen = NULL;
	size_t		n = has_cycle(t, &s, true) ? s.n : 0;

	for (size_t at = 0; at < n; at++)
		for (int i = 0; i < MG_LOCAL_BLOCKERS && !s.found[at]->waits; i++)
			if (s.found[at]->blockers[i].soft && local_blocker(s.found[at], i) != NULL)
				chosen = s.found[at]->blockers[i].locker;
	mg_free((void *) s.found);
	MG_ASSERT(chosen == NULL || chosen->waits);
	return chosen;
}

mg_locker *
mg_locker_ddl_victim(mg_lock_table *t, const mg_locker *locker)
{
	search		s = {0};

	for (s.start = t->first_waiting; s.start != NULL; s.start = s.start->next)
		if (s.start->delays_ddl && s.start != locker && !has_cycle(t, &s, true) &&
			mg_locker_waits_for(t, s.start, locker, MG_WAITS_ESCALATING))
			break;
	mg_free((void *) s.found);
	MG_ASSERT(s.start == NULL || s.start->waits);
	return s.start;
}
