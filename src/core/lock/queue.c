/*
 * core/lock/queue.c - the holders and waiters of one object, and which of them block a request.
 *
 * The locks of an object are divided into classes.  All locks of a class have the same member, mode
 * and state, so they conflict with the same locks.  The first lock of a class, its head, therefore
 * answers for all, and the cost of a decision does not depend on the length of a queue.
 *
 * Waiters stand in their class in order of arrival, so none can be granted while its head is
 * blocked.  A change of the object thus needs to advance only the heads (grant.c).  The exceptions
 * depend on the graph of waits, and deadlock.c wakes them.
 */
#include "core/lock/table_int.h"

/* ---- classes ---- */

static bool
is_barrier(const mg_lock *lock)
{
	return (lock->op.flags & MG_LOCK_BARRIER) != 0;
}

/* Waiting barriers and escalations each have their own blockers, so each is a class by itself. */
static bool
is_same_class(const mg_lock *a, const mg_lock *b)
{
	if (a->locker->member != b->locker->member || a->op.mode != b->op.mode ||
		a->granted != b->granted || is_barrier(a) != is_barrier(b) ||
		mg_lock_is_escalation(&a->op) != mg_lock_is_escalation(&b->op))
		return false;
	if (a->granted || a == b)
		return true;
	return !is_barrier(a) && !mg_lock_is_escalation(&a->op) && a->held == b->held &&
		((a->op.flags ^ b->op.flags) & (MG_LOCK_NOWAIT | MG_LOCK_ADDS)) == 0;
}

/* Returns the link to the head of the lock's class, or the empty link after the last class. */
static mg_lock **
class_link(mg_lock_table *t, const mg_lock *lock)
{
	mg_lock   **link = &lock->object->classes;

	for (; *link != NULL && !is_same_class(*link, lock); link = &(*link)->next_class)
		t->steps++;
	return link;
}

/* Can a request pass this lock, depending on who waits for whom? */
static bool
is_passable(const mg_lock *lock)
{
	return mg_lock_is_escalation(&lock->op) || (lock->granted && mg_lock_is_strong(&lock->op));
}

static void
join_class(mg_lock_table *t, mg_lock *lock)
{
	mg_lock   **link = class_link(t, lock);
	mg_lock    *head = *link;
	mg_lock    *before = head != NULL ? head->prev : NULL;

	MG_ASSERT(head != lock && (head == NULL || mg_lock_is_head(head)));
	t->n_passable += is_passable(lock);
	while (!lock->granted && before != NULL && before->since > lock->since)
	{
		before = before != head ? before->prev : NULL;
		t->steps++;
	}
	if (before != NULL)
	{
		lock->prev = before;
		lock->next = before->next;
		before->next = lock;
		(lock->next != NULL ? lock->next : head)->prev = lock;
		return;
	}
	lock->next = head;
	lock->prev = head != NULL ? head->prev : lock;
	lock->next_class = head != NULL ? head->next_class : NULL;
	if (head != NULL)
		head->prev = lock;
	*link = lock;
}

static void
leave_class(mg_lock_table *t, const mg_lock *lock)
{
	mg_lock   **link = class_link(t, lock);
	mg_lock    *head = *link;

	MG_ASSERT(head != NULL);
	MG_ASSERT(t->n_passable > 0 || !is_passable(lock));
	t->n_passable -= is_passable(lock);
	if (lock != head)
	{
		lock->prev->next = lock->next;
		(lock->next != NULL ? lock->next : head)->prev = lock->prev;
	}
	else if (lock->next == NULL)
		*link = lock->next_class;
	else
	{
		lock->next->prev = lock->prev;
		lock->next->next_class = lock->next_class;
		*link = lock->next;
	}
}

/* Returns the lock that follows this one on the object, or NULL.  *head follows its class. */
static mg_lock *
next_on_object(const mg_lock *lock, mg_lock **head)
{
	if (lock->next != NULL)
		return lock->next;
	*head = (*head)->next_class;
	return *head;
}

/* Either the locker or the object can have many locks, so both are searched until one ends. */
mg_holding
mg_locker_holding(mg_lock_table *t, const mg_locker *locker, const mg_lock_object *object)
{
	mg_holding	holding = {0};
	mg_lock    *head = object != NULL ? object->classes : NULL;
	mg_lock    *other = head;

	for (uint32_t i = 0; i < locker->n_granted && other != NULL; i++, t->steps++)
	{
		mg_lock    *candidates[] = {locker->locks[i], other};

		for (int k = 0; k < 2; k++)
		{
			mg_lock    *lock = candidates[k];
			bool		is_escalation = mg_lock_is_escalation(&lock->op);

			if (lock->object != object || lock->locker != locker || !lock->granted)
				continue;
			holding.modes |= is_escalation || is_barrier(lock) ?
				MG_HELD_PASSES : 1 << lock->op.mode;
			if (!is_escalation && (holding.first == NULL || lock->since < holding.first->since))
				holding.first = lock;
		}
		other = next_on_object(other, &head);
	}
	return holding;
}

/* ---- changes ---- */

/* Schedules the waiters that a change of this lock can affect. */
static void
note_change(mg_lock_table *t, const mg_lock *lock)
{
	if (mg_lock_is_escalation(&lock->op))
		mg_wake_all(t, &t->on_escalation);
	MG_FOR_EACH_CLASS(t, head, lock->object)
		if (!head->granted)
		{
			t->graph_changed = true;
			if (!mg_list_is_linked(&lock->object->changed))
				mg_list_append(&t->changed, &lock->object->changed);
			return;
		}
}

void
mg_lock_enqueue(mg_lock_table *t, mg_lock *lock)
{
	MG_ASSERT(lock->object == NULL);
	lock->object = mg_lock_object_enter(t, lock->op.kind, lock->op.key);
	lock->since = ++t->clock;
	if (!lock->granted)
		lock->held |= mg_locker_holding(t, lock->locker, lock->object).modes;
	join_class(t, lock);
	if (lock->granted || mg_lock_is_escalation(&lock->op))
		note_change(t, lock);
}

void
mg_lock_dequeue(mg_lock_table *t, mg_lock *lock)
{
	MG_ASSERT(lock->object != NULL);
	leave_class(t, lock);
	note_change(t, lock);
	if (lock->object->classes == NULL)
		mg_lock_object_remove(t, lock->object);
	lock->object = NULL;
}

void
mg_lock_set_granted(mg_lock_table *t, mg_lock *lock)
{
	MG_ASSERT(lock->object != NULL && !lock->granted);
	leave_class(t, lock);
	lock->granted = true;
	join_class(t, lock);
	note_change(t, lock);
}

void
mg_lock_let_pass(mg_lock_table *t, mg_lock *lock)
{
	MG_ASSERT(lock->held == 0 && !lock->granted);
	leave_class(t, lock);
	lock->held = MG_HELD_PASSES;
	join_class(t, lock);
	note_change(t, lock);
}

/* ---- conflicts ---- */

/* A request for a table has no local lock yet, so its own member must queue behind it here. */
bool
mg_lock_conflicts_with_class(const mg_lock *lock, const mg_lock *head)
{
	MG_ASSERT(lock->object == head->object && mg_lock_is_head(head));
	if (mg_lock_is_escalation(&lock->op) || mg_lock_is_escalation(&head->op) ||
		is_barrier(head) || (is_barrier(lock) && !head->granted))
		return false;
	return (lock->locker->member != head->locker->member ||
			(lock->op.kind == MG_LOCK_TABLE && !head->granted)) &&
		mg_lock_modes_conflict(lock->op.mode, head->op.mode);
}

bool
mg_lock_awaits_holder(const mg_lock *lock, const mg_lock *holder)
{
	MG_ASSERT(holder->granted && !lock->granted);
	return !is_barrier(lock) || holder->since < lock->since;
}

bool
mg_lock_passes_queue(mg_lock_table *t, const mg_lock *lock)
{
	MG_ASSERT(lock->object != NULL && !lock->granted);
	if (lock->held != 0 || lock->op.kind != MG_LOCK_ROW)
		return lock->held != 0;
	MG_FOR_EACH_CLASS(t, head, lock->object)
		if (head->granted && mg_lock_modes_conflict(head->op.mode, lock->op.mode))
			return false;
	return true;
}

const mg_lock *
mg_lock_blocker(mg_lock_table *t, const mg_lock *lock)
{
	const mg_lock *ahead = NULL;

	MG_ASSERT(lock->object != NULL && !lock->granted);
	MG_FOR_EACH_CLASS(t, head, lock->object)
	{
		if (!mg_lock_conflicts_with_class(lock, head))
			continue;
		if (!head->granted)
		{
			if (head->since < (ahead != NULL ? ahead : lock)->since)
				ahead = head;
			continue;
		}
		MG_FOR_EACH_IN_CLASS(t, holder, head)
			if (mg_lock_awaits_holder(lock, holder))
				return holder;
	}
	return ahead != NULL && !mg_lock_passes_queue(t, lock) ? ahead : NULL;
}

/* Does the locker of "other" hold the key in a mode that blocks this lock? */
static bool
is_kept_out_by(const mg_lock *lock, const mg_lock *other)
{
	return lock->locker->member != other->locker->member && !is_barrier(lock) &&
		!mg_lock_is_escalation(&lock->op) && (mg_lock_conflicts(lock->op.mode) & other->held) != 0;
}

/* PostgreSQL reports this at once to the later request, except for rows. */
const mg_lock *
mg_lock_mutual_upgrade(mg_lock_table *t, const mg_lock *lock)
{
	if (lock->op.kind == MG_LOCK_ROW || lock->held == 0)
		return NULL;
	MG_FOR_EACH_CLASS(t, head, lock->object)
		if (!head->granted && head->since < lock->since && (head->op.flags & MG_LOCK_NOWAIT) == 0 &&
			is_kept_out_by(head, lock) && is_kept_out_by(lock, head))
			return head;
	return NULL;
}
