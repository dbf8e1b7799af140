/*
 * core/lock/grant.c - answers the requests in the lock table; see mg_lock_table_run() in table.h.
 *
 * A member releases locks without waiting for the leader.  So that nobody is refused or shown a
 * lock whose release has been acknowledged to a client, the holder's member is probed first.
 *
 * A request is advanced only after an event that it waits for (table_int.h).  Changed objects go
 * before all other requests, so that a new request cannot take a lock ahead of a waiting one.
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

static bool
is_open_for(const mg_lock_table *t, const mg_lock *lock)
{
	return (mg_lock_is_fenced(lock->op.kind) ? t->fenced_open : t->plain_open) &&
		!t->members[lock->locker->member].is_suspended;
}

/* Parks the locker, and returns false for the caller to pass on. */
static bool
wait_in(mg_locker *locker, mg_list *list)
{
	mg_locker_park(locker, list);
	return false;
}

static void
deny_mutual_upgrade(mg_lock_table *t, const mg_lock *lock)
{
	const mg_lock *other = mg_lock_mutual_upgrade(t, lock);

	if (other == NULL)
		return;
	mg_locker_note_deadlock(t, (mg_wait[]) {{lock->locker, false}, {other->locker, false}}, 2,
							MG_LOCK_CAUSE_CYCLE);
	mg_locker_deny(t, lock->locker, MG_LOCK_DEADLOCK);
}

/* Returns true if no lock blocks this one.  Otherwise its request is denied, or waits. */
static bool
is_unblocked(mg_lock_table *t, mg_lock *lock)
{
	mg_locker  *locker = lock->locker;
	const mg_lock *blocker = mg_lock_blocker(t, lock);
	bool		is_refused = false;
	bool		nowait = (lock->op.flags & MG_LOCK_NOWAIT) != 0;

	if (blocker == NULL || mg_lock_may_overtake(t, lock))
	{
		blocker = mg_escalation_blocker(t, lock, &is_refused);
		if (blocker == NULL)
			return true;
		nowait = !mg_escalation_is_awaited(&lock->op);
		mg_locker_park(locker, &t->on_escalation);
	}
	t->graph_changed = t->graph_changed || !lock->was_blocked;
	lock->was_blocked = true;
	if (is_refused || (nowait && mg_member_is_probed(t, blocker->locker->member, locker->since)))
		mg_locker_deny(t, locker, MG_LOCK_BUSY);
	else if (nowait)
		mg_locker_park(locker, &t->on_answer);
	else
		deny_mutual_upgrade(t, lock);
	return false;
}

/* Returns true if the next lock of a request can be granted.  Otherwise as above. */
static bool
can_grant(mg_lock_table *t, mg_lock *lock)
{
	mg_locker  *locker = lock->locker;

	MG_ASSERT(!lock->granted && locker->waits);
	if (!is_open_for(t, lock))
		return wait_in(locker, &t->on_opening);

	/* The probes put all claims of weak locks ahead of it. */
	if ((lock->op.flags & MG_LOCK_BARRIER) != 0 && !are_all_probed(t, locker->since))
		return wait_in(locker, &t->on_answer);
	if (lock->object == NULL)
	{
		lock->held = lock->op.kind == MG_LOCK_ROW ?
			mg_notice_reported_modes(t, locker, lock->op.key) : 0;
		mg_lock_enqueue(t, lock);

		/* The earlier waiters of a changed object go first. */
		if (mg_list_is_linked(&lock->object->changed))
			return wait_in(locker, &t->ready);
	}
	if (mg_escalation_meets_batch(t, lock))
	{
		mg_locker_deny(t, locker, MG_LOCK_BUSY);
		return false;
	}
	if (awaits_keepers(t, locker) ||
		(mg_lock_is_strong(&lock->op) && !are_all_probed(t, locker->since)))
		return wait_in(locker, &t->on_answer);
	return is_unblocked(t, lock);
}

/* Returns true once the choice has become an ordinary request.  Otherwise as above. */
static bool
has_chosen(mg_lock_table *t, mg_locker *locker)
{
	if (!is_open_for(t, locker->locks[locker->n_granted]))
		return wait_in(locker, &t->on_opening);
	return mg_choice_decide(t, locker) || (locker->waits && wait_in(locker, &t->on_answer));
}

static void
advance(mg_lock_table *t, mg_locker *locker)
{
	mg_lock_op	grant = {.type = MG_LOCK_GRANT,.slot = locker->slot};
	bool		is_choice = locker->choice.is_open;

	mg_list_leave(&locker->turn);
	t->steps++;
	if (is_choice && !has_chosen(t, locker))
		return;
	for (; locker->n_granted < locker->n; locker->n_granted++)
	{
		mg_lock    *lock = locker->locks[locker->n_granted];

		t->steps += MG_STEPS_PER_LOCK;
		if (!can_grant(t, lock))
			return;
		mg_lock_set_granted(t, lock);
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

/* Returns the head of waiters that arrived first after this moment of the clock, or NULL. */
static const mg_lock *
next_waiting_head(mg_lock_table *t, const mg_lock_object *object, uint64_t after)
{
	const mg_lock *next = NULL;

	MG_FOR_EACH_CLASS(t, head, object)
		if (!head->granted && head->since > after && (next == NULL || head->since < next->since))
			next = head;
	return next;
}

/* Advances the heads of the object's waiters in order of arrival, until it changes again. */
static void
advance_waiters(mg_lock_table *t, mg_lock_object *object)
{
	uint8_t		kind = object->kind;
	uint64_t	key = object->key;
	uint64_t	after = 0;

	mg_list_leave(&object->changed);
	while (object != NULL && !mg_list_is_linked(&object->changed))
	{
		const mg_lock *head = next_waiting_head(t, object, after);

		if (head == NULL)
			break;
		after = head->since;
		advance(t, head->locker);
		object = mg_lock_object_find(t, kind, key); /* a denial may have freed it */
	}
}

static void
advance_all(mg_lock_table *t)
{
	for (uint64_t end = t->steps + MG_LOCK_ROUND_STEPS; t->steps < end;)
	{
		if (!mg_list_is_empty(&t->changed))
			advance_waiters(t, MG_LIST_ITEM(mg_lock_object, changed, t->changed.next));
		else if (!mg_list_is_empty(&t->ready))
			advance(t, MG_LIST_ITEM(mg_locker, turn, t->ready.next));
		else
			break;
	}
}

static void
resolve_cycles(mg_lock_table *t)
{
	uint64_t	end = t->steps + MG_LOCK_ROUND_STEPS;

	while (!mg_list_is_empty(&t->suspects) && t->steps < end)
		mg_locker_resolve_cycle(t, MG_LIST_ITEM(mg_locker, check, t->suspects.next));
}

/* ---- lists ---- */

static void
list_lock(mg_lock_table *t, int to, const mg_lock *lock, uint64_t *n)
{
	mg_lock_op	entry;

	if (++*n > MG_LOCK_LIST_MAX)
		return;
	entry = mg_lock_describe(t, lock);
	entry.type = MG_LOCK_ENTRY;
	entry.tag = t->members[to].list_tag;
	t->send(t->arg, to, &entry);
}

static bool
is_unwanted_row(const mg_lock *lock)
{
	if (lock->op.kind != MG_LOCK_ROW)
		return false;
	for (const mg_lock *head = lock->object->classes; head != NULL; head = head->next_class)
		if (!head->granted)
			return false;
	return true;
}

/*
 * Lists either the locker's rows that no request awaits, or its other locks.  The caller lists
 * those rows last, because they can fill the list.  A reported row of a batch counts as awaited.
 */
static void
list_locks(mg_lock_table *t, int to, const mg_locker *locker, bool unwanted, uint64_t *n)
{
	for (uint32_t i = 0; i < locker->n && locker->locks[i]->object != NULL; i++)
	{
		const mg_lock *lock = locker->locks[i];

		if (is_unwanted_row(lock) == unwanted)
			list_lock(t, to, lock, n);
	}
	for (const mg_lock *row = mg_notice_next_report(locker, NULL); row != NULL && !unwanted;
		 row = mg_notice_next_report(locker, row))
		list_lock(t, to, row, n);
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

bool
mg_lock_table_has_more(const mg_lock_table *t)
{
	for (const mg_lock_member *m = t->members; m < t->members + MG_LOCK_MEMBERS; m++)
		if (!mg_list_is_empty(&m->releasing))
			return true;
	return !mg_list_is_empty(&t->changed) || !mg_list_is_empty(&t->ready) ||
		!mg_list_is_empty(&t->suspects);
}

void
mg_lock_table_run(mg_lock_table *t, bool plain_open, bool fenced_open)
{
	if ((plain_open && !t->plain_open) || (fenced_open && !t->fenced_open))
		mg_wake_all(t, &t->on_opening);
	t->plain_open = plain_open;
	t->fenced_open = fenced_open;
	mg_lock_continue_releases(t);
	resolve_cycles(t);
	advance_all(t);
	for (int member = 0; member < MG_LOCK_MEMBERS && plain_open; member++)
		if (t->members[member].list_since != 0)
			answer_list(t, member);
}
