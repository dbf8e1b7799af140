/*
 * core/lock/waits.c - lists which sessions wait for which, for a search across several clusters.
 *
 * A request's place in a queue is listed only if no holder blocks it, so that a long queue does not
 * fill the list.  A cycle through the queue is then found when the holders have ended.
 */
#include "core/lock/table_int.h"

typedef struct listing
{
	mg_lock_table *table;
	int			to;
	uint64_t	n;
} listing;

static void
add_wait(listing *list, const mg_lock *lock, const mg_lock *blocker)
{
	mg_lock_table *t = list->table;
	mg_lock_op	entry = {.type = MG_LOCK_ENTRY,.pid = lock->op.pid};

	MG_ASSERT(!lock->granted && lock->locker != blocker->locker);
	entry.tag = t->members[list->to].list_tag;
	entry.value = t->members[lock->locker->member].id;
	entry.key = (uint64_t) blocker->op.pid << 32 | t->members[blocker->locker->member].id;
	if (++list->n <= MG_LOCK_LIST_MAX)
		t->send(t->arg, list->to, &entry);
}

static void
add_plain_waits(listing *list, const mg_lock *lock)
{
	const mg_lock *first = mg_lock_blocker(lock);

	if (first != NULL && !first->granted)
		add_wait(list, lock, first);
	for (const mg_lock *other = lock->object->first; other != NULL; other = other->next)
		if (mg_lock_is_held_up_by(lock, other))
			add_wait(list, lock, other);
}

static void
add_escalation_waits(listing *list, const mg_lock *lock)
{
	const mg_lock *other = mg_escalation_queue(list->table, lock);

	for (; other != NULL; other = other->next)
		if (mg_escalation_is_blocked_by(list->table, lock, other))
			add_wait(list, lock, other);
}

uint64_t
mg_lock_list_waits(mg_lock_table *t, int to)
{
	listing		list = {.table = t,.to = to};

	for (const mg_locker *locker = t->first_waiting; locker != NULL; locker = locker->next)
	{
		const mg_lock *lock = locker->locks[locker->n_granted];

		MG_ASSERT(locker->waits && locker->n_granted < locker->n);
		if (lock->object == NULL)
			continue;
		if ((lock->op.flags & MG_LOCK_NOWAIT) == 0)
			add_plain_waits(&list, lock);
		if (mg_escalation_is_awaited(&lock->op))
			add_escalation_waits(&list, lock);
	}
	return list.n;
}
