/*
 * core/lock/explain.c - tells a session what blocks its request, or which deadlock has ended it.
 *
 * Only a session that asks gets an answer, so a request that is granted at once costs nothing here.
 * An answer has at most MG_LOCK_PARTIES_MAX operations, however long the queue is.
 *
 * A cycle ends with the denial of its victim.  Its description is therefore kept in the victim's
 * locker, until its next deadlock replaces it.
 */
#include "core/lock/table_int.h"

struct mg_explanation
{
	uint64_t	tag;			/* the last one of the request */
	mg_lock_cause cause;
	uint32_t	n;
	mg_lock_op	parties[MG_LOCK_PARTIES_MAX];
};

mg_lock_op
mg_lock_describe(const mg_lock_table *t, const mg_lock *lock)
{
	mg_lock_op	entry = lock->op;

	entry.value = lock->op.value << 32 | t->members[lock->locker->member].id;
	entry.flags |= lock->granted ? MG_LOCK_GRANTED : 0;
	if (entry.kind == MG_LOCK_BATCH)
		entry.mode = (uint8_t) entry.prefix;
	return entry;
}

static void
add_party(mg_lock_table *t, mg_explanation *e, const mg_lock *lock)
{
	MG_ASSERT(e->n < MG_LOCK_PARTIES_MAX);
	e->parties[e->n++] = mg_lock_describe(t, lock);
	t->steps++;
}

static uint64_t
request_tag(const mg_locker *locker)
{
	MG_ASSERT(locker->waits);
	return locker->locks[locker->n - 1]->op.tag;
}

/* ---- a blocked request ---- */

/* Adds the holders that block the lock, or with "any", those of all classes. */
static void
add_holders(mg_lock_table *t, mg_explanation *e, const mg_lock *lock, bool any)
{
	uint32_t	end = e->n + MG_LOCK_PARTIES_EACH;

	MG_FOR_EACH_CLASS(t, head, lock->object)
	{
		if (!head->granted || !(any || mg_lock_conflicts_with_class(lock, head)))
			continue;
		MG_FOR_EACH_IN_CLASS(t, holder, head)
		{
			if (e->n == end)
				return;
			if (holder->locker != lock->locker && mg_lock_awaits_holder(lock, holder))
				add_party(t, e, holder);
		}
	}
}

/* Adds the first waiters of the object, in order of arrival.  Each class is in that order. */
static void
add_queue(mg_lock_table *t, mg_explanation *e, const mg_lock_object *object)
{
	const mg_lock *first[MG_LOCK_PARTIES_EACH + 1];
	uint32_t	n = 0;

	MG_FOR_EACH_CLASS(t, head, object)
	{
		MG_FOR_EACH_IN_CLASS(t, waiter, head->granted ? NULL : head)
		{
			uint32_t	at = n;

			for (; at > 0 && first[at - 1]->since > waiter->since; at--)
				first[at] = first[at - 1];
			first[at] = waiter;
			if (at == MG_LOCK_PARTIES_EACH)
				break;
			n += n < MG_LOCK_PARTIES_EACH;
		}
	}
	for (uint32_t i = 0; i < n; i++)
		add_party(t, e, first[i]);
}

static void
explain_wait(mg_lock_table *t, mg_explanation *e, const mg_lock *lock, bool with_others)
{
	if (lock == NULL || (lock->op.flags & MG_LOCK_NOWAIT) != 0 || mg_lock_blocker(t, lock) == NULL)
		return;
	e->cause = MG_LOCK_CAUSE_BLOCKED;
	add_party(t, e, lock);
	if (!with_others)
		return;
	add_holders(t, e, lock, false);

	/* It is blocked by an earlier request, which the holders block. */
	if (e->n == 1)
		add_holders(t, e, lock, true);
	add_queue(t, e, lock->object);
}

void
mg_locker_explain(mg_lock_table *t, mg_locker *locker, const mg_lock_op *question)
{
	mg_explanation e = {0};
	mg_lock_op	end = {.type = MG_LOCK_EXPLAINED,.slot = locker->slot,.tag = question->tag};

	if (locker->waits && request_tag(locker) == question->key)
		explain_wait(t, &e, mg_locker_awaited(locker), question->value != 0);
	else if (locker->deadlock != NULL && locker->deadlock->tag == question->key)
		e = *locker->deadlock;
	for (uint32_t i = 0; i < e.n; i++)
	{
		e.parties[i].type = MG_LOCK_PARTY;
		e.parties[i].slot = locker->slot;
		e.parties[i].tag = question->tag;
		t->send(t->arg, locker->member, &e.parties[i]);
	}
	end.value = e.cause;
	t->send(t->arg, locker->member, &end);
}

/* ---- a deadlock ---- */

/* Adds the lock that the locker awaits.  If there is none, the party only names the session. */
static void
add_waiter(mg_lock_table *t, mg_explanation *e, const mg_locker *locker)
{
	const mg_lock *any;

	if (mg_locker_awaited(locker) != NULL)
	{
		add_party(t, e, mg_locker_awaited(locker));
		return;
	}
	any = locker->n > 0 ? locker->locks[locker->n - 1] : mg_notice_next_report(locker, NULL);
	e->parties[e->n++] = (mg_lock_op) {
		.pid = any != NULL ? any->op.pid : 0,.value = t->members[locker->member].id
	};
}

void
mg_locker_note_deadlock(mg_lock_table *t, const mg_wait *waits, uint32_t n, mg_lock_cause cause)
{
	mg_locker  *victim = waits[0].locker;

	if (victim->deadlock == NULL)
		victim->deadlock = mg_alloc(sizeof(mg_explanation));
	*victim->deadlock = (mg_explanation) {
		.tag = request_tag(victim),
		.cause = n > MG_LOCK_PARTIES_MAX ? MG_LOCK_CAUSE_LONG_CYCLE : cause
	};
	for (uint32_t i = 0; i < n && i < MG_LOCK_PARTIES_MAX; i++)
		add_waiter(t, victim->deadlock, waits[i].locker);
}

void
mg_locker_note_ddl_deadlock(mg_lock_table *t, mg_locker *victim)
{
	const mg_lock *lock = mg_locker_awaited(victim);
	const mg_lock *blocker = lock != NULL ? mg_lock_blocker(t, lock) : NULL;
	mg_wait		waits[] = {{victim, false}, {blocker != NULL ? blocker->locker : NULL, false}};

	mg_locker_note_deadlock(t, waits, blocker != NULL ? 2 : 1, MG_LOCK_CAUSE_DDL);
}
