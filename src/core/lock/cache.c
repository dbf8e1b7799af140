/*
 * core/lock/cache.c - decides which row locks a member keeps, and recalls them; see table.h.
 *
 * The leader mirrors each member's cache.  An entry that is not kept remembers the last row that
 * the member locked at its index.  That tells whether a table's rows stay or move, even while
 * nobody keeps any.
 */
#include "core/lock/table_int.h"

#include "core/keytable.h"

#define MOVE_COST		4		/* repeated locks that make up for one row that moves */
#define CREDIT_MAX		64
#define MISSES_MAX		4		/* other keys that want an entry before it is evicted */
#define STREAK_PER_ROW	4		/* more than the requests that fill an entry */

/* A set of modes is stored as the modes that conflict with it, as in MG_LOCK_KEEP. */
struct mg_cache_entry
{
	mg_cache_entry *next;		/* of another member */
	uint64_t	key;
	uint64_t	table;
	uint16_t	used;			/* since another member wanted the key; includes "kept" */
	uint16_t	kept;
	uint8_t		member;
	uint8_t		misses;
	bool		is_recalled;
};

static mg_cache_entry **
link_to(mg_lock_table *t, int member, uint64_t key)
{
	mg_cache_entry **link = &t->cache[mg_lock_cache_index(key)];

	while (*link != NULL && (*link)->member != member)
		link = &(*link)->next;
	return link;
}

static void
add_credit(mg_table_state *state, int amount)
{
	if (state->credit + amount >= -CREDIT_MAX && state->credit + amount <= CREDIT_MAX)
		state->credit += amount;
}

/* ---- recalling ---- */

static void
recall(mg_lock_table *t, mg_cache_entry *entry)
{
	if (entry->kept == 0 || entry->is_recalled)
		return;
	entry->is_recalled = true;
	t->send(t->arg, entry->member, &(mg_lock_op) {.type = MG_LOCK_RECALL,.key = entry->key});
}

bool
mg_cache_recall(mg_lock_table *t, int member, uint64_t key, uint8_t mode)
{
	mg_table_state *state = mg_table_state_of(t, key);
	bool		is_kept = false;

	if (state->table == key && state->member != member)
		state->streak = 0;
	for (mg_cache_entry *e = t->cache[mg_lock_cache_index(key)]; e != NULL; e = e->next)
	{
		if (e->key != key || e->member == member || (e->used >> mode & 1) == 0)
			continue;
		if (!e->is_recalled)
			add_credit(mg_table_state_of(t, e->table), -MOVE_COST);
		e->used = e->kept;
		if ((e->kept >> mode & 1) != 0)
		{
			recall(t, e);
			is_kept = true;
		}
	}
	return is_kept;
}

bool
mg_cache_recall_for(mg_lock_table *t, const mg_lock *lock)
{
	return lock->op.kind == MG_LOCK_ROW &&
		(mg_cache_recall(t, lock->locker->member, lock->op.table, lock->op.mode) ||
		 mg_cache_recall(t, lock->locker->member, lock->op.key, lock->op.mode));
}

void
mg_cache_take_return(mg_lock_table *t, int member, const mg_lock_op *op)
{
	mg_cache_entry *entry = *link_to(t, member, op->key);
	mg_seqno   *released = &t->released[mg_lock_hash(t, MG_LOCK_ROW, op->key) % MG_RELEASED_KEYS];

	if (entry == NULL || entry->key != op->key || !entry->is_recalled)
		return;
	if (entry->key == entry->table)
		released = &mg_table_state_of(t, entry->table)->released;
	*released = mg_max_seqno(*released, op->value);
	t->released_any = mg_max_seqno(t->released_any, op->value);
	MG_ASSERT(mg_table_state_of(t, entry->table)->n_kept[member] > 0);
	mg_table_state_of(t, entry->table)->n_kept[member]--;
	*entry = (mg_cache_entry) {.next = entry->next,.member = entry->member};
	t->changed = true;
}

void
mg_cache_drop(mg_lock_table *t, int member)
{
	for (uint32_t i = 0; t->members[member].n_entries > 0; i++)
	{
		mg_cache_entry **link = &t->cache[i];
		mg_cache_entry *entry;

		while ((entry = *link) != NULL && entry->member != member)
			link = &entry->next;
		if (entry == NULL)
			continue;
		mg_table_state_of(t, entry->table)->n_kept[member] = 0;
		t->members[member].n_entries--;
		*link = entry->next;
		mg_free(entry);
	}
}

/* ---- keeping ---- */

/* Returns NULL while the entry is being recalled, or is kept for another key. */
static mg_cache_entry *
enter(mg_lock_table *t, int member, uint64_t key, uint64_t table)
{
	mg_cache_entry **link = link_to(t, member, key);
	mg_cache_entry *entry = *link;

	if (entry == NULL)
	{
		entry = *link = mg_alloc(sizeof(mg_cache_entry));
		t->members[member].n_entries++;
	}
	if (entry->key == key && entry->used != 0)
		return entry->is_recalled ? NULL : entry;
	if (entry->kept != 0)
	{
		if (++entry->misses >= MISSES_MAX)
			recall(t, entry);
		return NULL;
	}
	*entry = (mg_cache_entry) {entry->next, key, table,.member = (uint8_t) member};
	return entry;
}

/* Does another member hold or await the object in one of these modes? */
static bool
is_wanted(const mg_lock_object *object, int member, uint16_t modes)
{
	for (const mg_lock *l = object != NULL ? object->first : NULL; l != NULL; l = l->next)
		if (l->locker->member != member && (modes >> l->op.mode & 1) != 0)
			return true;
	return false;
}

static void
keep(mg_lock_table *t, mg_cache_entry *entry, uint8_t mode, mg_seqno after)
{
	if (entry == NULL || mg_lock_is_covered(mode, entry->kept))
		return;
	MG_ASSERT(t->members[entry->member].live && !entry->is_recalled);
	mg_table_state_of(t, entry->table)->n_kept[entry->member] += entry->kept == 0;
	entry->kept |= mg_lock_conflicts(mode);
	entry->used |= entry->kept;
	t->send(t->arg, entry->member, &(mg_lock_op) {
		.type = MG_LOCK_KEEP,.key = entry->key,.tag = entry->kept,.value = after
	});
}

/*
 * Members that keep rows send no requests, so a streak does not prove that they are idle.  They
 * lose their rows only to a streak that has cost more than getting all of them back would.
 */
static void
consider_table(mg_lock_table *t, mg_table_state *state)
{
	uint32_t	n_kept = 0;

	for (int member = 0; member < MG_LOCK_MEMBERS; member++)
		n_kept += state->n_kept[member];
	if (n_kept == state->n_kept[state->member])
	{
		if ((state->credit >= 0 || state->streak >= MG_LONG_STREAK) &&
			!is_wanted(mg_lock_object_find(t, MG_LOCK_TABLE, state->table), state->member,
					   mg_lock_conflicts(MG_LOCK_EXCLUSIVE)))
			keep(t, enter(t, state->member, state->table, state->table), MG_LOCK_ACCESS_EXCLUSIVE,
				 t->released_any);
	}
	else if (state->streak >= MG_LONG_STREAK + STREAK_PER_ROW * n_kept)
	{
		state->streak = 0;
		for (uint32_t i = 0; i < MG_LOCK_CACHE_SIZE; i++)
			for (mg_cache_entry *e = t->cache[i]; e != NULL; e = e->next)
				if (e->member != state->member && mg_table_state_of(t, e->table) == state)
					recall(t, e);
	}
}

void
mg_cache_note_use(mg_lock_table *t, const mg_lock *lock, mg_seqno after)
{
	const mg_lock_op *op = &lock->op;
	int			member = lock->locker->member;
	mg_table_state *state = mg_table_state_of(t, op->table);
	mg_cache_entry *entry = *link_to(t, member, op->table);

	if (op->kind != MG_LOCK_ROW || op->table == MG_LOCK_DEFINITIONS || !t->plain_open ||
		(entry != NULL && entry->key == op->table))
		return;
	state->streak = state->table == op->table && state->member == member ? state->streak + 1 : 1;
	state->table = op->table;
	state->member = member;
	if (state->streak % MG_STREAK == 0)
		consider_table(t, state);

	/* A claim has cost no round trip.  A lock with the table's key would pass for all its rows. */
	if (op->type == MG_LOCK_CLAIM || op->key == op->table ||
		(entry = enter(t, member, op->key, op->table)) == NULL ||
		is_wanted(lock->object, member, mg_lock_conflicts(op->mode)))
		return;
	if (mg_lock_is_covered(op->mode, entry->used))
	{
		add_credit(state, 1);
		if (state->credit > 0)
			keep(t, entry, op->mode, after);
	}
	entry->used |= mg_lock_conflicts(op->mode);
}
