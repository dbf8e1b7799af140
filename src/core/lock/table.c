/*
 * core/lock/table.c - see table.h.  This file records what members say; grant.c answers them.
 */
#include "core/lock/table_int.h"

#include "core/keytable.h"

#define BUCKETS_MIN		1024
#define BUCKETS_KEPT	16384
#define SPLITS_AHEAD	8		/* so many buckets before their split, objects are prefetched */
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

/* ---- objects ---- */

static void
insert_chain(mg_lock_table *t, mg_lock_object *chain)
{
	while (chain != NULL)
	{
		mg_lock_object *object = chain;

		chain = object->chain;
		object->chain = NULL;
		*mg_lock_object_link(t, object->kind, object->key) = object;
	}
}

static void
prefetch_second(const mg_lock_object *first)
{
	if (first != NULL)
		__builtin_prefetch(first->chain);
}

/* Each pass reads only what the one before has requested, so that the cache misses overlap. */
void
mg_lock_table_prefetch(const mg_lock_table *t, mg_reader ops)
{
	mg_lock_object **buckets[MG_LOCK_PREFETCH_OPS];
	mg_lock_op	op;
	int			n = 0;

	if (t->n_objects < BUCKETS_KEPT)
		return;
	for (; n < MG_LOCK_PREFETCH_OPS && mg_lock_op_decode(&ops, &op); n++)
	{
		buckets[n] = mg_lock_bucket(t, op.kind, op.key);
		__builtin_prefetch((const void *) buckets[n]);
	}
	for (int i = 0; i < n; i++)
		__builtin_prefetch(*buckets[i]);
	for (int i = 0; i < n; i++)
		prefetch_second(*buckets[i]);
}

/* Adds one bucket.  To move a large batch's objects all at once would stall the leader. */
static void
split_bucket(mg_lock_table *t)
{
	mg_lock_object *chain = t->buckets[t->n_split];

	if (t->n_split + SPLITS_AHEAD < t->n_buckets)
	{
		__builtin_prefetch(t->buckets[t->n_split + SPLITS_AHEAD]);
		prefetch_second(t->buckets[t->n_split + SPLITS_AHEAD / 2]);
	}
	if (t->n_split == 0)
		t->buckets = (mg_lock_object **) mg_realloc((void *) t->buckets,
													2 * t->n_buckets * sizeof(mg_lock_object *));
	t->buckets[t->n_split] = t->buckets[t->n_buckets + t->n_split] = NULL;
	if (++t->n_split == t->n_buckets)
	{
		t->n_buckets *= 2;
		t->n_split = 0;
	}
	insert_chain(t, chain);
}

static void
resize_buckets(mg_lock_table *t, size_t n)
{
	mg_lock_object **old = t->buckets;
	size_t		n_old = t->n_buckets + t->n_split;

	t->n_buckets = n;
	t->n_split = 0;
	t->buckets = (mg_lock_object **) mg_alloc(n * sizeof(mg_lock_object *));
	for (size_t i = 0; i < n_old; i++)
		insert_chain(t, old[i]);
	mg_free((void *) old);
}

static void
shrink_buckets(mg_lock_table *t)
{
	size_t		n = t->n_buckets;

	while (n > BUCKETS_KEPT && t->n_objects < n / 8)
		n /= 2;
	if (n < t->n_buckets)
		resize_buckets(t, n);
}

void
mg_lock_enqueue(mg_lock_table *t, mg_lock *lock)
{
	mg_lock_object **link;
	mg_lock_object *object;

	MG_ASSERT(lock->object == NULL && !lock->granted);
	if (t->n_objects >= t->n_buckets + t->n_split)
		split_bucket(t);
	link = mg_lock_object_link(t, lock->op.kind, lock->op.key);
	if (*link == NULL)
	{
		*link = mg_alloc(sizeof(mg_lock_object));
		(*link)->kind = lock->op.kind;
		(*link)->key = lock->op.key;
		t->n_objects++;
	}
	object = lock->object = *link;
	lock->prev = object->last;
	*(object->last != NULL ? &object->last->next : &object->first) = lock;
	object->last = lock;
	lock->since = ++t->clock;
}

static void
free_lock(mg_lock_table *t, mg_lock *lock)
{
	mg_lock_object *object = lock->object;

	MG_ASSERT(t->members[lock->locker->member].n_locks > 0);
	t->members[lock->locker->member].n_locks--;
	if (lock->locker->last_table == lock)
		lock->locker->last_table = NULL;
	mg_hole_fill(t, lock);
	count_strong(t, &lock->op, false);
	if (object != NULL)
	{
		*(lock->prev != NULL ? &lock->prev->next : &object->first) = lock->next;
		*(lock->next != NULL ? &lock->next->prev : &object->last) = lock->prev;
		t->changed = true;
		if (object->first == NULL)
		{
			MG_ASSERT(object->last == NULL && t->n_objects > 0);
			*mg_lock_object_link(t, object->kind, object->key) = object->chain;
			t->n_objects--;
			mg_free(object);
		}
	}
	mg_free(lock);
}

/* ---- lockers ---- */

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
	locker->passes_queue = locker->delays_ddl = false;
	locker->prev = t->last_waiting;
	locker->next = NULL;
	*(t->last_waiting != NULL ? &t->last_waiting->next : &t->first_waiting) = locker;
	t->last_waiting = locker;
	t->changed = true;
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
	*(locker->prev != NULL ? &locker->prev->next : &t->first_waiting) = locker->next;
	*(locker->next != NULL ? &locker->next->prev : &t->last_waiting) = locker->prev;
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
	count_strong(t, op, true);
	if (op->type == MG_LOCK_CLAIM)
	{
		mg_lock_enqueue(t, lock);
		lock->granted = true;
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
	if (mg_lock_is_strong(lock))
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

/* Without "op", this ends all locks except those that "keep_fenced" spares. */
static void
release(mg_lock_table *t, mg_locker *locker, const mg_lock_op *op, bool keep_fenced)
{
	uint32_t	kept = op != NULL ? locker->n_granted : 0;

	mg_locker_stop_waiting(t, locker);
	while (kept > 0 && mg_lock_op_reaches(op, &locker->locks[kept - 1]->op,
										  kept < locker->n ? &locker->locks[kept]->op : NULL))
		kept--;
	for (uint32_t i = kept; i < locker->n; i++)
	{
		mg_lock    *lock = locker->locks[i];

		MG_ASSERT(lock->granted && lock->locker == locker);
		if (op != NULL ? !mg_lock_op_ends(op, &lock->op) :
			keep_fenced && mg_lock_is_fenced(lock->op.kind))
		{
			locker->locks[kept++] = lock;
			continue;
		}
		if (op != NULL)
			note_release(t, &lock->op, op->value);
		if (op != NULL && op->type == MG_LOCK_RELEASE && op->key != 0)
			note_commit(t, lock, op->key);
		free_lock(t, lock);
	}
	locker->n = locker->n_granted = kept;
	if (locker->cap > LOCKS_KEPT && kept <= LOCKS_KEPT / 2)
	{
		locker->cap = LOCKS_KEPT;
		locker->locks = (mg_lock **) mg_realloc((void *) locker->locks,
												locker->cap * sizeof(mg_lock *));
	}
	shrink_buckets(t);
}

/* ---- members ---- */

bool
mg_member_is_probed(mg_lock_table *t, int member, uint64_t since)
{
	mg_lock_member *m = &t->members[member];

	MG_ASSERT(since != 0 && since <= t->clock);
	if (!m->live || m->probed >= since)
		return true;
	if (m->probe_sent < since)
	{
		m->probe_sent = t->clock;
		t->send(t->arg, member, &(mg_lock_op) {.type = MG_LOCK_PROBE,.tag = t->clock});
	}
	return false;
}

static void
raise_floor(mg_lock_table *t, mg_seqno seqno)
{
	raise_to(&t->released_floor, seqno);
	raise_to(&t->released_any, seqno);
}

bool
mg_lock_table_take(mg_lock_table *t, int member, const mg_lock_op *op)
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
			release(t, locker, op, false);
			return true;
		case MG_LOCK_BLOCKS:
			if (locker->waits && op->value < m->n_lockers && m->lockers[op->value] != NULL)
				mg_locker_note_blocked(locker, m->lockers[op->value],
									   (op->flags & MG_LOCK_SOFT) != 0);
			return true;
		case MG_LOCK_CHECK:
			locker->report++;
			t->changed = true;	/* a new edge may let a request pass an escalation */
			locker->delays_ddl = op->value != 0;
			if (locker->waits && mg_locker_is_deadlocked(t, locker))
				mg_locker_deny(t, locker, MG_LOCK_DEADLOCK);
			else if (locker->waits && (locker = mg_locker_to_yield(t, locker)) != NULL)
				mg_locker_deny(t, locker, MG_LOCK_YIELD);
			return true;
		case MG_LOCK_AWAITS_DDL:
			locker = mg_locker_ddl_victim(t, locker);
			if (locker != NULL)
				mg_locker_deny(t, locker, MG_LOCK_DEADLOCK);
			return true;
		case MG_LOCK_RETURN:
			mg_keep_take_return(t, member, op);
			return true;
		case MG_LOCK_OPENED:
			mg_keep_take_opened(t, member, op);
			return true;
		case MG_LOCK_SYNCED:
			raise_floor(t, op->value);
			return true;
		case MG_LOCK_PROBED:
			m->probed = op->tag;
			raise_to(&t->released_any, op->value);	/* for weak locks that were never claimed */
			t->changed = true;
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

void
mg_lock_table_suspend(mg_lock_table *t, int member, bool is_suspended)
{
	t->changed = t->changed || t->members[member].is_suspended != is_suspended;
	t->members[member].is_suspended = is_suspended;
}

void
mg_lock_table_drop(mg_lock_table *t, int member, bool keep_fenced, mg_seqno seqno)
{
	mg_lock_member *m = &t->members[member];

	m->live = false;
	m->list_since = 0;
	raise_floor(t, seqno);
	for (uint32_t slot = 0; slot < m->n_lockers; slot++)
		if (m->lockers[slot] != NULL)
			release(t, m->lockers[slot], NULL, keep_fenced);
	mg_cache_drop(t, member);
	t->changed = true;
}

bool
mg_lock_table_has_locks(const mg_lock_table *t, int member)
{
	return t->members[member].n_locks > 0;
}

bool
mg_lock_table_has_waiters(const mg_lock_table *t)
{
	return t->first_waiting != NULL;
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
	return t->plain_open && t->first_waiting == NULL && n_locks <= MG_MOVED_LOCKS_MAX;
}

void
mg_lock_table_deny_fenced(mg_lock_table *t)
{
	for (mg_locker *locker = t->first_waiting, *next; locker != NULL; locker = next)
	{
		const mg_lock_op *op = &locker->locks[locker->n_granted]->op;

		next = locker->next;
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
	m->probe_sent = m->probed = m->opened = 0;
	m->admitted = t->clock;
	for (const mg_table_state *state = t->tables; state < t->tables + MG_TABLE_STATES; state++)
		if (strong_modes(state) != 0)
			announce_strong(t, member, state);
}

mg_lock_table *
mg_lock_table_new(uint64_t seed, mg_lock_send send, void *arg)
{
	mg_lock_table *t = mg_alloc(sizeof(mg_lock_table));

	t->seed = seed;
	t->send = send;
	t->arg = arg;
	resize_buckets(t, BUCKETS_MIN);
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
		for (uint32_t slot = 0; slot < m->n_lockers; slot++)
			if (m->lockers[slot] != NULL)
			{
				mg_free((void *) m->lockers[slot]->locks);
				mg_free(m->lockers[slot]);
			}
		mg_free((void *) m->lockers);
	}
	MG_ASSERT(t->n_objects == 0 && t->first_waiting == NULL);
	MG_ASSERT(t->cache.n_entries == 0);
	mg_free((void *) t->cache.buckets);
	mg_free((void *) t->buckets);
	mg_free(t);
}
