/*
 * core/lock/table.c - see table.h.  This file records what members say; grant.c answers them.
 */
#include "core/lock/table_int.h"

#include "core/keytable.h"

#define LOCKS_KEPT		256		/* room that an idle locker keeps */

/* ---- strong table locks ---- */

static uint64_t
strong_modes(const mg_table_state *state)
{
	uint64_t	modes = 0;

	for (int mode = 0; mode <= MG_LOCK_ACCESS_EXCLUSIVE; mode++)
		modes |= (uint64_t) (state->n_strong[mode] > 0) << mode;
	return modes;
}

static void
announce_strong(mg_lock_table *t, int member, const mg_table_state *state)
{
	mg_lock_op	op = {.type = MG_LOCK_STRONG,.table = state->strong_table};

	MG_ASSERT(mg_table_state_of(t, op.table) == state);
	op.value = strong_modes(state);
	op.tag = mg_max_seqno(state->released, t->released_floor);
	t->send(t->arg, member, &op);
}

static void
count_strong(mg_lock_table *t, const mg_lock_op *op, bool is_added)
{
	mg_table_state *state = mg_table_state_of(t, op->table);
	uint32_t   *count = &state->n_strong[op->mode];

	if (!mg_lock_is_strong(op))
		return;
	if (mg_lock_is_narrow_escalation(op))
	{
		count = &state->n_strong[0];	/* announced as MG_ROWS_ESCALATED */
		t->n_escalations = is_added ? t->n_escalations + 1 : t->n_escalations - 1;
	}
	MG_ASSERT(is_added || *count > 0);
	state->strong_table = op->table;
	if (is_added ? ++*count > 1 : --*count > 0)
		return;
	for (int member = 0; member < MG_LOCK_MEMBERS; member++)
		if (t->members[member].live)
			announce_strong(t, member, state);
}

/* ---- lockers ---- */

static void
free_lock(mg_lock_table *t, mg_lock *lock)
{
	MG_ASSERT(t->members[lock->locker->member].n_locks > 0);
	t->members[lock->locker->member].n_locks--;
	if (lock->locker->last_table == lock)
		lock->locker->last_table = NULL;
	mg_hole_fill(t, lock);
	mg_notice_end(t, lock);
	t->n_batch_locks -= lock->op.kind == MG_LOCK_BATCH;
	count_strong(t, &lock->op, false);
	if (lock->object != NULL)
		mg_lock_dequeue(t, lock);
	t->steps += MG_STEPS_PER_LOCK;
	mg_free(lock);
}

static mg_locker *
get_locker(mg_lock_table *t, int member, uint32_t slot)
{
	mg_lock_member *m = &t->members[member];

	MG_ASSERT(m->live && slot < MG_LOCK_SLOTS_MAX);
	if (slot >= m->n_lockers)
	{
		uint32_t	n = 2 * slot + 1;

		m->lockers = (mg_locker **) mg_realloc((void *) m->lockers, n * sizeof(mg_locker *));
		while (m->n_lockers < n)
			m->lockers[m->n_lockers++] = NULL;
	}
	if (m->lockers[slot] == NULL)
	{
		m->lockers[slot] = mg_alloc(sizeof(mg_locker));
		m->lockers[slot]->member = member;
		m->lockers[slot]->slot = slot;
		mg_list_init(&m->lockers[slot]->reports);
	}
	return m->lockers[slot];
}

static void
start_waiting(mg_lock_table *t, mg_locker *locker)
{
	MG_ASSERT(!locker->waits && locker->n_granted < locker->n);
	locker->waits = true;
	locker->since = ++t->clock;
	locker->after = locker->visits = 0;
	locker->is_on_cycle = false;
	mg_list_append(&t->waiting, &locker->waiting);
	mg_locker_park(locker, &t->ready);
}

/* Also discards what is left of its request. */
void
mg_locker_stop_waiting(mg_lock_table *t, mg_locker *locker)
{
	while (locker->n > locker->n_granted)
		free_lock(t, locker->locks[--locker->n]);
	locker->choice = (mg_choice) {0};
	if (!locker->waits)
		return;
	locker->waits = false;
	locker->report += 2;		/* voids its BLOCKS, including an incomplete list */
	locker->has_moved = true;
	mg_list_leave(&locker->waiting);
	mg_list_leave(&locker->turn);
	mg_list_leave(&locker->check);
	mg_list_leave(&locker->delaying);
}

void
mg_locker_deny(mg_lock_table *t, mg_locker *locker, mg_lock_denial why)
{
	mg_lock_op	op = {.type = MG_LOCK_DENY,.slot = locker->slot,.value = why};

	MG_ASSERT(locker->waits && locker->n_granted < locker->n);
	op.tag = locker->locks[locker->n - 1]->op.tag;
	op.pid = locker->choice.position;
	mg_locker_stop_waiting(t, locker);
	t->send(t->arg, locker->member, &op);
}

void
mg_locker_reduce_request(mg_lock_table *t, mg_locker *locker, uint32_t position)
{
	mg_lock   **request = &locker->locks[locker->n_granted];
	mg_lock    *remaining;

	MG_ASSERT(position < locker->n - locker->n_granted);
	remaining = request[position];
	remaining->op.tag = locker->locks[locker->n - 1]->op.tag;
	request[position] = request[0];
	request[0] = remaining;
	while (locker->n > locker->n_granted + 1)
		free_lock(t, locker->locks[--locker->n]);
}

/* Members enforce MG_LOCKS_MAX themselves, so only a faulty one reaches twice that number. */
static bool
add_lock(mg_lock_table *t, mg_locker *locker, const mg_lock_op *op)
{
	mg_lock    *lock;

	if (op->mode == 0 || locker->waits || t->members[locker->member].n_locks >= 2 * MG_LOCKS_MAX ||
		(op->type == MG_LOCK_CLAIM && locker->n > locker->n_granted))
		return false;
	if (locker->choice.is_open &&
		(op->type != MG_LOCK_ACQUIRE || op->kind != MG_LOCK_ROW ||
		 (op->flags & MG_LOCK_NOWAIT) == 0))
		return false;
	if (locker->n == locker->cap)
	{
		locker->cap = locker->cap == 0 ? 8 : 2 * locker->cap;
		locker->locks = (mg_lock **) mg_realloc((void *) locker->locks,
												locker->cap * sizeof(mg_lock *));
	}
	lock = locker->locks[locker->n++] = mg_alloc(sizeof(mg_lock));
	lock->op = *op;
	lock->locker = locker;
	lock->strengths = mg_lock_is_escalation(op) ? (uint16_t) op->prefix : 0;
	if (locker->request == 0)
		locker->request = ++t->clock;
	lock->request = (uint32_t) locker->request;
	if ((op->flags & MG_LOCK_LAST) != 0)
		locker->request = 0;
	t->members[locker->member].n_locks++;
	t->n_batch_locks += op->kind == MG_LOCK_BATCH;
	count_strong(t, op, true);
	if (op->type == MG_LOCK_CLAIM)
	{
		lock->granted = true;
		mg_lock_enqueue(t, lock);
		locker->has_moved = true;
		locker->n_granted++;
		mg_escalation_note_row(t, lock);
		(void) mg_keep_visit(t, lock);
		if ((op->flags & MG_LOCK_NEW) != 0)
			mg_keep_note_use(t, lock);
	}
	else if ((op->flags & MG_LOCK_LAST) != 0)
		start_waiting(t, locker);
	return true;
}

/* ---- releases ---- */

static uint64_t
steps_left(const mg_lock_member *m)
{
	return m->steps < MG_LOCK_ROUND_STEPS ? MG_LOCK_ROUND_STEPS - m->steps : 0;
}

static void
raise_to(mg_seqno *seqno, mg_seqno at_least)
{
	*seqno = mg_max_seqno(*seqno, at_least);
}

/* A holder of FOR KEY SHARE is included: whoever deletes the row must see its new references. */
static void
note_release(mg_lock_table *t, const mg_lock_op *lock, mg_seqno seqno)
{
	uint64_t	hash = mg_lock_hash(t, lock->kind, lock->key);

	raise_to(&t->released_any, seqno);
	if (mg_lock_is_strong(lock) || lock->kind == MG_LOCK_BATCH)
		raise_to(&mg_table_state_of(t, lock->table)->released, seqno);
	else if (lock->kind != MG_LOCK_TABLE)
		raise_to(&t->released[(hash + lock->mode) % MG_RELEASED_KEYS], seqno);
}

/* For choice.c, which must not skip a new row because of its own insertion */
static void
note_commit(mg_lock_table *t, const mg_lock *lock, mg_seqno seqno)
{
	const mg_lock_op *op = &lock->op;

	MG_ASSERT(lock->granted && seqno != 0);
	if (op->kind != MG_LOCK_ROW || op->mode < MG_LOCK_SHARE_ROW_EXCLUSIVE ||
		(op->flags & MG_LOCK_ADDS) != 0)
		return;
	*mg_committed_row_of(t, op->key) = (mg_committed_row) {
		.key = op->key,.seqno = seqno,.mode = op->mode,.member = (uint8_t) lock->locker->member
	};
}

/*
 * Ends the locks that the locker's release names, from the newest on, while its member has steps
 * left in this round.  The locks that remain are valid at all times.
 */
static void
continue_release(mg_lock_table *t, mg_locker *locker)
{
	const mg_lock_op *op = &locker->release;
	uint64_t	end = t->steps + steps_left(&t->members[locker->member]);
	uint32_t	at = locker->n_unexamined;
	uint32_t	spared = at;	/* the examined locks that remain begin here */
	bool		is_done = false;

	while (!is_done && at > 0 && t->steps < end)
	{
		mg_lock    *lock = locker->locks[--at];
		bool		ends = mg_lock_op_ends(op, &lock->op);

		MG_ASSERT(lock->granted && lock->locker == locker);
		t->steps++;
		is_done = op->type == MG_LOCK_UNLOCK ? ends : lock->op.tag < op->tag;
		if (ends)
		{
			note_release(t, &lock->op, op->value);
			if (op->type == MG_LOCK_RELEASE && op->key != 0)
				note_commit(t, lock, op->key);
			free_lock(t, lock);
		}
		else
			locker->locks[--spared] = lock;
	}
	if (spared > at)
		memmove((void *) &locker->locks[at], (void *) &locker->locks[spared],
				(locker->n - spared) * sizeof(mg_lock *));
	locker->n = locker->n_granted = locker->n - (spared - at);
	locker->n_unexamined = is_done ? 0 : at;
	if (locker->n_unexamined > 0)
		return;
	mg_list_leave(&locker->turn);
	if (locker->cap > LOCKS_KEPT && locker->n <= LOCKS_KEPT / 2)
	{
		locker->cap = LOCKS_KEPT;
		locker->locks = (mg_lock **) mg_realloc((void *) locker->locks,
												locker->cap * sizeof(mg_lock *));
	}
}

/* This replaces an unfinished release of the locker, so "op" must then end at least as much. */
static void
begin_release(mg_lock_table *t, mg_locker *locker, const mg_lock_op *op)
{
	mg_locker_stop_waiting(t, locker);
	locker->release = *op;
	locker->n_unexamined = locker->n;
	mg_list_append(&t->members[locker->member].releasing, &locker->turn);
}

static void
continue_releases_of(mg_lock_table *t, mg_lock_member *m)
{
	while (!mg_list_is_empty(&m->releasing) && steps_left(m) > 0)
	{
		uint64_t	before = t->steps;

		continue_release(t, MG_LIST_ITEM(mg_locker, turn, m->releasing.next));
		m->steps += t->steps - before;
	}
}

void
mg_lock_continue_releases(mg_lock_table *t)
{
	for (mg_lock_member *m = t->members; m < t->members + MG_LOCK_MEMBERS; m++)
	{
		continue_releases_of(t, m);
		m->steps = 0;
	}
}

/* ---- members ---- */

static void
raise_floor(mg_lock_table *t, mg_seqno seqno)
{
	raise_to(&t->released_floor, seqno);
	raise_to(&t->released_any, seqno);
}

static void
take_check(mg_lock_table *t, mg_locker *locker, bool delays_ddl)
{
	locker->report++;
	if (!locker->waits)
		return;
	if (!delays_ddl)
		mg_list_leave(&locker->delaying);
	else if (!mg_list_is_linked(&locker->delaying))
		mg_list_append(&t->delaying, &locker->delaying);
	mg_locker_note_check(t, locker);
}

static bool
take_op(mg_lock_table *t, int member, const mg_lock_op *op)
{
	mg_lock_member *m = &t->members[member];
	mg_locker  *locker = get_locker(t, member, op->slot);

	switch (op->type)
	{
		case MG_LOCK_ACQUIRE:
		case MG_LOCK_CLAIM:
			return add_lock(t, locker, op);
		case MG_LOCK_CHOOSE:
			if (locker->n > locker->n_granted)
				return false;
			locker->choice = (mg_choice) {.is_open = true,.seen = op->key};
			return true;
		case MG_LOCK_RELEASE:
		case MG_LOCK_UNLOCK:
			begin_release(t, locker, op);
			return true;
		case MG_LOCK_BLOCKS:
			if (locker->waits && op->value < m->n_lockers && m->lockers[op->value] != NULL)
				mg_locker_note_blocked(t, locker, m->lockers[op->value],
									   (op->flags & MG_LOCK_SOFT) != 0);
			return true;
		case MG_LOCK_CHECK:
			take_check(t, locker, op->value != 0);
			return true;
		case MG_LOCK_AWAITS_DDL:
			locker = mg_locker_ddl_victim(t, locker);
			if (locker == NULL)
				return true;
			mg_locker_note_ddl_deadlock(t, locker);
			mg_locker_deny(t, locker, MG_LOCK_DEADLOCK);
			return true;
		case MG_LOCK_EXPLAIN:
			mg_locker_explain(t, locker, op);
			return true;
		case MG_LOCK_RETURN:
			mg_keep_take_return(t, member, op);
			return true;
		case MG_LOCK_OPENED:
			mg_keep_take_opened(t, member, op);
			return true;
		case MG_LOCK_NOTED:
		case MG_LOCK_REPORT:
		case MG_LOCK_CUT:
			return mg_notice_take(t, locker, op);
		case MG_LOCK_SYNCED:
			raise_floor(t, op->value);
			return true;
		case MG_LOCK_PROBED:
			m->probed = op->tag;
			raise_to(&t->released_any, op->value);	/* for weak locks that were never claimed */
			mg_wake_all(t, &t->on_answer);
			return true;
		case MG_LOCK_LIST:
			m->list_since = ++t->clock;
			m->list_tag = op->tag;
			m->lists_waits = op->value == MG_LIST_WAITS;
			return true;
		default:
			return false;
	}
}

bool
mg_lock_table_take(mg_lock_table *t, int member, const mg_lock_op *op)
{
	mg_lock_member *m = &t->members[member];
	uint64_t	before = t->steps++;
	bool		is_valid;

	MG_ASSERT(mg_list_is_empty(&m->releasing));
	is_valid = take_op(t, member, op);
	m->steps += t->steps - before;
	continue_releases_of(t, m);
	return is_valid;
}

bool
mg_lock_table_is_busy(const mg_lock_table *t, int member)
{
	return !mg_list_is_empty(&t->members[member].releasing) || steps_left(&t->members[member]) == 0;
}

uint64_t
mg_lock_table_steps(const mg_lock_table *t)
{
	return t->steps;
}

void
mg_lock_table_suspend(mg_lock_table *t, int member, bool is_suspended)
{
	if (t->members[member].is_suspended && !is_suspended)
		mg_wake_all(t, &t->on_opening);
	t->members[member].is_suspended = is_suspended;
}

void
mg_lock_table_drop(mg_lock_table *t, int member, bool keep_fenced, mg_seqno seqno)
{
	mg_lock_member *m = &t->members[member];
	mg_lock_op	all = {.type = MG_LOCK_RELEASE,.flags = MG_LOCK_SESSION};

	all.flags |= keep_fenced ? MG_LOCK_UNFENCED : 0;
	m->live = false;
	m->list_since = 0;
	raise_floor(t, seqno);
	for (uint32_t slot = 0; slot < m->n_lockers; slot++)
		if (m->lockers[slot] != NULL)
			begin_release(t, m->lockers[slot], &all);
	continue_releases_of(t, m);
	mg_cache_drop(t, member);
	mg_wake_all(t, &t->on_answer);
}

bool
mg_lock_table_has_locks(const mg_lock_table *t, int member)
{
	return t->members[member].n_locks > 0;
}

bool
mg_lock_table_has_waiters(const mg_lock_table *t)
{
	return !mg_list_is_empty(&t->waiting);
}

/*
 * A waiter would lose its place in the queue.  A strong lock would not stop weak ones until it is
 * claimed, and a released one would no longer make them wait for its holder's commit.
 */
bool
mg_lock_table_can_move(const mg_lock_table *t, mg_seqno applied)
{
	uint64_t	n_locks = 0;

	for (const mg_table_state *state = t->tables; state < t->tables + MG_TABLE_STATES; state++)
		if (strong_modes(state) != 0 || state->released > applied)
			return false;
	for (int member = 0; member < MG_LOCK_MEMBERS; member++)
		n_locks += t->members[member].n_locks;
	return t->plain_open && mg_list_is_empty(&t->waiting) && n_locks <= MG_MOVED_LOCKS_MAX;
}

void
mg_lock_table_deny_fenced(mg_lock_table *t)
{
	for (mg_locker *locker = mg_waiter_at(t, t->waiting.next), *next; locker != NULL; locker = next)
	{
		const mg_lock_op *op = &locker->locks[locker->n_granted]->op;

		next = mg_waiter_at(t, locker->waiting.next);
		if (mg_lock_is_fenced(op->kind) && (op->flags & MG_LOCK_NOWAIT) != 0)
			mg_locker_deny(t, locker, MG_LOCK_BUSY);
	}
}

void
mg_lock_table_admit(mg_lock_table *t, int member, mg_member_id id)
{
	mg_lock_member *m = &t->members[member];

	MG_ASSERT(m->n_locks == 0);
	m->id = id;
	m->live = true;
	m->probe_sent = m->probed = m->opened = m->noted = 0;
	m->admitted = t->clock;
	for (const mg_table_state *state = t->tables; state < t->tables + MG_TABLE_STATES; state++)
		if (strong_modes(state) != 0)
			announce_strong(t, member, state);
}

mg_lock_table *
mg_lock_table_new(uint64_t seed, mg_lock_send send, void *arg)
{
	mg_lock_table *t = mg_alloc(sizeof(mg_lock_table));
	mg_list    *lists[] = {
		&t->ready, &t->on_answer, &t->on_opening, &t->on_escalation, &t->changed, &t->waiting,
		&t->delaying, &t->checking, &t->suspects
	};

	t->seed = seed;
	t->send = send;
	t->arg = arg;
	for (size_t i = 0; i < sizeof(lists) / sizeof(lists[0]); i++)
		mg_list_init(lists[i]);
	for (int member = 0; member < MG_LOCK_MEMBERS; member++)
		mg_list_init(&t->members[member].releasing);
	mg_lock_objects_init(t);
	mg_cache_init(&t->cache);
	return t;
}

void
mg_lock_table_free(mg_lock_table *t)
{
	for (int member = 0; member < MG_LOCK_MEMBERS; member++)
	{
		mg_lock_member *m = &t->members[member];

		mg_lock_table_drop(t, member, false, 0);
		while (!mg_list_is_empty(&m->releasing))
			mg_lock_continue_releases(t);
		for (uint32_t slot = 0; slot < m->n_lockers; slot++)
			if (m->lockers[slot] != NULL)
			{
				mg_free((void *) m->lockers[slot]->locks);
				mg_free(m->lockers[slot]->deadlock);
				mg_free(m->lockers[slot]);
			}
		mg_free((void *) m->lockers);
	}
	MG_ASSERT(t->n_objects == 0 && mg_list_is_empty(&t->waiting));
	MG_ASSERT(t->cache.n_entries == 0 && t->asked_rows.n_entries == 0);
	mg_free((void *) t->cache.buckets);
	mg_free((void *) t->buckets);
	mg_free(t);
}
