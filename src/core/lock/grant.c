/*
 * core/lock/grant.c - answers the requests in the lock table; see mg_lock_table_run() in table.h.
 *
 * A member releases locks without waiting for the leader.  So that nobody is refused or shown a
 * lock whose release has been acknowledged to a client, the holder's member is probed first.
 */
#include "core/lock/table_int.h"

#include "core/keytable.h"

static bool
are_all_probed(mg_lock_table *t, uint64_t since)
{
	bool		all = true;

	for (int member = 0; member < MG_LOCK_MEMBERS; member++)
		all = mg_member_is_probed(t, member, since) && all;
	return all;
}

/* ---- requests ---- */

/* Asks the keepers for the rest of the request too, so that it takes one round trip. */
static bool
awaits_keepers(mg_lock_table *t, const mg_locker *locker)
{
	if (mg_keep_visit(t, locker->locks[locker->n_granted]))
		return false;
	for (uint32_t i = locker->n_granted + 1; i < locker->n && !locker->locks[i]->has_visited; i++)
		(void) mg_keep_visit(t, locker->locks[i]);
	return true;
}

static void
advance(mg_lock_table *t, mg_locker *locker)
{
	mg_lock_op	grant = {.type = MG_LOCK_GRANT,.slot = locker->slot};
	bool		is_choice = locker->choice.is_open;

	if (is_choice && !mg_choice_decide(t, locker))
		return;
	for (; locker->n_granted < locker->n; locker->n_granted++)
	{
		mg_lock    *lock = locker->locks[locker->n_granted];
		bool		fenced = mg_lock_is_fenced(lock->op.kind);
		const mg_lock *blocker;
		bool		is_refused = false;
		bool		nowait = (lock->op.flags & MG_LOCK_NOWAIT) != 0;

		MG_ASSERT(!lock->granted && locker->waits);
		if (!(fenced ? t->fenced_open : t->plain_open) || t->members[locker->member].is_suspended)
			return;

		/* The probes put all claims of weak locks ahead of it. */
		if ((lock->op.flags & MG_LOCK_BARRIER) != 0 && !are_all_probed(t, locker->since))
			return;
		if (lock->object == NULL)
			mg_lock_enqueue(t, lock);
		if (awaits_keepers(t, locker) ||
			(mg_lock_is_strong(&lock->op) && !are_all_probed(t, locker->since)))
			return;
		blocker = mg_lock_blocker(lock);
		if (blocker != NULL && mg_lock_may_overtake(t, lock))
			blocker = NULL;
		if (blocker == NULL)
		{
			blocker = mg_escalation_blocker(t, lock, &is_refused);
			nowait = !mg_escalation_is_awaited(&lock->op);
		}
		if (blocker != NULL)
		{
			if (is_refused ||
				(nowait && mg_member_is_probed(t, blocker->locker->member, locker->since)))
				mg_locker_deny(t, locker, MG_LOCK_BUSY);
			else if (!nowait && mg_lock_is_mutual_upgrade(lock))
				mg_locker_deny(t, locker, MG_LOCK_DEADLOCK);
			return;
		}
		lock->granted = true;
		locker->after = mg_max_seqno(locker->after, mg_lock_released_at(t, &lock->op));
		mg_escalation_note_row(t, lock);
		mg_keep_note_use(t, lock);
		if (is_choice)
			mg_keep_chosen(t, lock);
	}
	grant.tag = locker->locks[locker->n - 1]->op.tag;
	grant.value = locker->after;
	grant.key = locker->visits;
	grant.pid = locker->choice.position;
	mg_locker_stop_waiting(t, locker);
	t->send(t->arg, locker->member, &grant);
}

/* ---- lists ---- */

/* Granted row locks come last, because they can be too many. */
static void
list_locks(mg_lock_table *t, int to, const mg_locker *locker, bool held_rows, uint64_t *n)
{
	for (uint32_t i = 0; i < locker->n && locker->locks[i]->object != NULL; i++)
	{
		const mg_lock *lock = locker->locks[i];
		mg_lock_op	entry = lock->op;

		if ((lock->granted && entry.kind == MG_LOCK_ROW) != held_rows || ++*n > MG_LOCK_LIST_MAX)
			continue;
		entry.type = MG_LOCK_ENTRY;
		entry.tag = t->members[to].list_tag;
		entry.value = lock->op.value << 32 | t->members[locker->member].id;
		entry.flags |= lock->granted ? MG_LOCK_GRANTED : 0;
		t->send(t->arg, to, &entry);
	}
}

static void
answer_list(mg_lock_table *t, int to)
{
	mg_lock_op	end = {.type = MG_LOCK_LISTED,.tag = t->members[to].list_tag};
	uint64_t	n = 0;

	if (!are_all_probed(t, t->members[to].list_since))
		return;
	if (t->members[to].lists_waits)
		n = mg_lock_list_waits(t, to);
	for (int pass = 0; pass < 2 && !t->members[to].lists_waits; pass++)
		for (const mg_lock_member *m = t->members; m < t->members + MG_LOCK_MEMBERS; m++)
			for (uint32_t slot = 0; slot < m->n_lockers; slot++)
				if (m->lockers[slot] != NULL)
					list_locks(t, to, m->lockers[slot], pass == 1, &n);
	end.value = n > MG_LOCK_LIST_MAX ? n - MG_LOCK_LIST_MAX : 0;
	t->members[to].list_since = 0;
	t->send(t->arg, to, &end);
}

void
mg_lock_table_run(mg_lock_table *t, bool plain_open, bool fenced_open)
{
	t->changed = t->changed || plain_open != t->plain_open || fenced_open != t->fenced_open;
	t->plain_open = plain_open;
	t->fenced_open = fenced_open;
	while (t->changed)
	{
		t->changed = false;
		for (mg_locker *locker = t->first_waiting, *next; locker != NULL; locker = next)
		{
			next = locker->next;
			advance(t, locker);
		}
	}
	for (int member = 0; member < MG_LOCK_MEMBERS && plain_open; member++)
		if (t->members[member].list_since != 0)
			answer_list(t, member);
}
