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
	const mg_lock *first = mg_lock_blocker(list->table, lock);

	if (first != NULL && !first->granted)
		add_wait(list, lock, first);
	MG_FOR_EACH_CLASS(list->table, head, lock->object)
	{
		if (!head->granted || !mg_lock_conflicts_with_class(lock, head))
			continue;
		MG_FOR_EACH_IN_CLASS(list->table, holder, head)
			if (mg_lock_awaits_holder(lock, holder))
				add_wait(list, lock, holder);
	}
}

static void
add_escalation_waits(listing *list, const mg_lock *lock)
{
	MG_FOR_EACH_RIVAL(list->table, other, lock)
		if (mg_escalation_is_blocked_by(list->table, lock, other.lock))
			add_wait(list, lock, other.lock);
}

uint64_t
mg_lock_list_waits(mg_lock_table *t, int to)
{
	listing		list = {.table = t,.to = to};

	MG_FOR_EACH_WAITER(t, locker)
	{
		const mg_lock *lock = mg_locker_awaited(locker);

		if (list.n > MG_LOCK_LIST_MAX)
			break;
		if (lock == NULL)
			continue;
		if ((lock->op.flags & MG_LOCK_NOWAIT) == 0)
			add_plain_waits(&list, lock);
		if (mg_escalation_is_awaited(&lock->op))
			add_escalation_waits(&list, lock);
	}
	return list.n;
}
