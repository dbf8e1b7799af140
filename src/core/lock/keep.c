/*
 * core/lock/keep.c - decides which scopes a member keeps; see table.h.
 *
 * Tables, prefixes and rows have the same score.  A member gains 1 for each of its requests and
 * hits in a scope, and loses VISIT_COST for each conflicting request of another member.  It keeps
 * the scope when the score reaches a threshold, and loses it when the score falls below 0.
 *
 * The threshold adapts to the table, because a scope that is kept in vain costs its visitors a
 * second round trip.  Each use has its own, because members that write the same table can still all
 * keep it for references.
 *
 * No two members keep overlapping scopes in conflicting modes.  Keepers send no requests, so the
 * leader cannot tell whether they are idle.  It recalls their scopes for an overlapping one only
 * when that has earned a price beyond the threshold, which bounds the cost of a wrong guess.
 */
#include "core/lock/table_int.h"

#include "core/keytable.h"

#define VISIT_COST			2
#define SCORE_KEPT			4	/* of a scope that has just been kept */
#define SCORE_KEPT_MAX		MG_SCOPE_HITS_MAX
#define SCORE_MAX			(1 << 24)
#define NEW_ROW_LOCKS_MAX	256 /* a transaction with more locks is a load, and keeps no new rows */

/* Each LOCALITY_STEP below 0 doubles a threshold. */
#define LOCALITY_STEP		16
#define LOCALITY_MIN		(-160)
#define LOCALITY_MAX		64
#define LOCALITY_VISIT		(-3)
#define DOUBLINGS_MAX		5

/* The price of recalling overlapping scopes doubles each time that it is paid in a table. */
#define CONTEST_PRICE		2
#define CONTESTS_MAX		6

/* A queue counts as shared for so many ticks of the table's clock, or a few thousand requests. */
#define SHARED_QUEUE_TICKS	10000

static const int32_t base_thresholds[MG_SCOPE_LEVELS] = {
	[MG_SCOPE_TABLE] = 16,
	[MG_SCOPE_PREFIX] = 2,
	[MG_SCOPE_ROW] = 2,
};

/* ---- scores ---- */

static int32_t
clamp(int32_t value, int32_t low, int32_t high)
{
	return value < low ? low : value > high ? high : value;
}

static void
add_locality(mg_lock_table *t, const mg_cache_entry *entry, int32_t amount)
{
	int32_t    *locality = &t->tables[entry->table_index].locality[entry->use][entry->level];

	*locality = clamp(*locality + amount, LOCALITY_MIN, LOCALITY_MAX);
}

static int32_t
threshold_of(const mg_lock_table *t, const mg_cache_entry *entry)
{
	int32_t		locality = t->tables[entry->table_index].locality[entry->use][entry->level];

	return base_thresholds[entry->level] << clamp(-locality / LOCALITY_STEP, 0, DOUBLINGS_MAX);
}

/* Only a kept scope can be in debt, until its keeper reports its hits. */
static void
lower_score(mg_cache_entry *entry, int32_t amount)
{
	entry->score = clamp(entry->score - amount, entry->kept != 0 ? -SCORE_MAX : 0, SCORE_MAX);
	if (entry->score == 0)
		entry->wanted = 0;
}

void
mg_keep_note_visit(mg_lock_table *t, mg_cache_entry *entry, uint8_t mode, uint64_t request)
{
	if (entry->request == request || !mg_lock_is_excluded(mode, entry->kept | entry->wanted))
		return;
	entry->request = request;
	lower_score(entry, VISIT_COST);
	add_locality(t, entry, LOCALITY_VISIT);
}

/* Hits are requests that the leader has not seen, so they also count against other candidates. */
static void
note_hits(mg_lock_table *t, mg_cache_entry *entry, uint32_t reported)
{
	int32_t		hits = reported < MG_SCOPE_HITS_MAX ? (int32_t) reported : MG_SCOPE_HITS_MAX;

	MG_ASSERT(entry->kept != 0);
	entry->score = clamp(entry->score + hits, -SCORE_MAX, SCORE_KEPT_MAX);
	add_locality(t, entry, hits);
	for (int level = 0; level < entry->level; level++)
	{
		const mg_cache_entry *outer = entry->outer[level];

		if (outer == NULL)
			continue;
		for (mg_cache_entry *e = mg_cache_chain(t, outer->name); e != NULL; e = e->chain)
			if (e->name == outer->name && e->member != entry->member &&
				mg_lock_is_excluded(entry->mode, e->wanted))
				lower_score(e, VISIT_COST * hits);
	}
}

/* ---- visitors ---- */

void
mg_keep_note_queue(mg_lock_table *t, const mg_lock *lock)
{
	MG_ASSERT(lock->locker->choice.is_open);
	mg_table_state_of(t, lock->op.table)->shared_until = t->clock + SHARED_QUEUE_TICKS;
}

/* Returns the first entry from "e" on that another member has for the scope, or NULL. */
static mg_cache_entry *
next_foreign(mg_cache_entry *e, const mg_lock *lock, uint64_t name)
{
	while (e != NULL && (e->name != name || e->member == lock->locker->member))
		e = e->chain;
	return e;
}

static mg_cache_entry *
first_foreign(const mg_lock_table *t, const mg_lock *lock, int level)
{
	uint64_t	name = mg_scope_name(&lock->op, level);

	return name != 0 ? next_foreign(mg_cache_chain(t, name), lock, name) : NULL;
}

#define FOR_EACH_FOREIGN(e, t, lock, level) \
	for (mg_cache_entry *e = first_foreign(t, lock, level); (e) != NULL; \
		 (e) = next_foreign((e)->chain, lock, (e)->name))

/*
 * Asks a keeper for the row.  Returns true when it has reported its claims on that row.  A batch
 * or a choice among several rows would need a hole for each, so it recalls the whole scope.
 */
static bool
take_row_from(mg_lock_table *t, mg_lock *lock, mg_cache_entry *scope)
{
	mg_key_strength strength = mg_mark_strength_of_lock(&lock->op);
	const mg_locker *locker = lock->locker;
	bool		has_candidates = locker->choice.is_open && locker->n - locker->n_granted > 1;

	if (has_candidates)
		mg_keep_note_queue(t, lock);
	if (scope->level == MG_SCOPE_ROW || locker->n > MG_BATCH_LOCKS || has_candidates)
		mg_cache_recall(t, scope);
	if (scope->is_recalled || !mg_hole_open(t, lock, scope))
		return false;
	if (scope->use == MG_USE_WRITE || strength == MG_KEY_UPDATE)
		lock->locker->visits = mg_scope_mark(scope->name, strength);
	return true;
}

bool
mg_keep_visit(mg_lock_table *t, mg_lock *lock)
{
	bool		is_clear = mg_notice_visit(t, lock);

	if (mg_scope_name(&lock->op, MG_SCOPE_TABLE) == 0)
		return is_clear;
	for (int level = 0; level < MG_SCOPE_LEVELS; level++)
		FOR_EACH_FOREIGN(e, t, lock, level)
		{
			if (!lock->has_visited)
				mg_keep_note_visit(t, e, lock->op.mode, lock->request);
			if (mg_lock_is_excluded(lock->op.mode, e->kept) && !take_row_from(t, lock, e))
				is_clear = false;
		}
	lock->has_visited = true;
	return is_clear;
}

/* ---- answers of keepers ---- */

static void
note_commits(mg_lock_table *t, mg_seqno *released, mg_seqno seqno)
{
	*released = mg_max_seqno(*released, seqno);
	t->released_any = mg_max_seqno(t->released_any, seqno);
	mg_wake_all(t, &t->on_answer);
}

void
mg_keep_take_opened(mg_lock_table *t, int member, const mg_lock_op *op)
{
	mg_cache_entry *entry = mg_cache_find(t, member, op->table, op->mode);

	t->members[member].opened = op->tag;
	note_commits(t, mg_row_released(t, op->key), op->value);
	if (entry == NULL || entry->kept == 0 || entry->is_recalled)
		return;
	note_hits(t, entry, op->pid);
	if (entry->score < 0)
	{
		add_locality(t, entry, -LOCALITY_STEP);
		mg_cache_recall(t, entry);
	}
}

void
mg_keep_take_return(mg_lock_table *t, int member, const mg_lock_op *op)
{
	mg_cache_entry *entry = mg_cache_find(t, member, op->key, op->mode);

	if (entry == NULL || !entry->is_recalled)
		return;
	note_commits(t, entry->level == MG_SCOPE_ROW ? mg_row_released(t, op->key) :
				 &t->tables[entry->table_index].released, op->value);
	note_hits(t, entry, op->pid);
	mg_cache_return(t, entry);
}

/* ---- candidates ---- */

/* Returns the innermost level at which another member keeps the lock's row, or -1. */
static int
foreign_level(const mg_lock_table *t, const mg_lock *lock)
{
	for (int level = MG_SCOPE_LEVELS - 1; level >= 0; level--)
		FOR_EACH_FOREIGN(e, t, lock, level)
			if (mg_lock_is_excluded(lock->op.mode, e->kept))
				return level;
	return -1;
}

/* Takes the price of a contest and "extra" from the score, unless that exceeds the surplus. */
static bool
pay_for_contest(mg_lock_table *t, mg_cache_entry *entry, int32_t surplus, int32_t extra)
{
	mg_table_state *state = &t->tables[entry->table_index];
	int32_t		price = (CONTEST_PRICE << state->contests) + extra;

	MG_ASSERT(surplus <= entry->score);
	if (surplus < price)
		return false;
	entry->score -= price;
	state->contests += state->contests < CONTESTS_MAX;
	return true;
}

/* Recalls the scopes around the entry that other members keep, if it has earned their price. */
static void
contest_outer(mg_lock_table *t, const mg_lock *lock, mg_cache_entry *entry, int32_t surplus)
{
	if (!pay_for_contest(t, entry, surplus, 0))
		return;
	for (int level = 0; level < entry->level; level++)
		FOR_EACH_FOREIGN(e, t, lock, level)
			if (mg_lock_is_excluded(lock->op.mode, e->kept))
				mg_cache_recall(t, e);
}

/* The same for the scopes inside it, which cost 1 more each.  Returns false if there are none. */
static bool
contest_inner(mg_lock_table *t, const mg_lock *lock, mg_cache_entry *entry, int32_t surplus)
{
	int32_t		n_inner = 0;

	FOR_EACH_FOREIGN(e, t, lock, entry->level)
		if (mg_lock_is_excluded(lock->op.mode, e->kept_inside))
			n_inner += (int32_t) e->inner.n;
	if (n_inner > 0 && pay_for_contest(t, entry, surplus, n_inner))
		FOR_EACH_FOREIGN(e, t, lock, entry->level)
			if (mg_lock_is_excluded(lock->op.mode, e->kept_inside))
				mg_cache_recall_inside(t, e, lock->op.mode);
	return n_inner > 0;
}

/* Lets the member keep the scope in the lock's mode.  Returns false if other locks prevent that. */
static bool
keep(mg_lock_table *t, const mg_lock *lock, mg_cache_entry *entry, mg_cache_queue queue)
{
	mg_seqno	after = t->released_any;

	if (mg_notice_meets_batch(t, entry->member, lock->op.table, mg_lock_conflicts(lock->op.mode)))
		return false;
	if (entry->level == MG_SCOPE_ROW)
	{
		if (mg_lock_is_wanted(t, lock->object, entry->member, lock->op.mode))
			return false;
		after = mg_lock_released_at(t, &lock->op);
	}
	else if (!mg_hole_open_all(t, entry, &lock->op))
		return false;
	if (entry->kept == 0)
		entry->score = SCORE_KEPT;
	mg_cache_keep(t, entry, &lock->op, queue, after);
	return true;
}

/* Counts a request.  An insertion counts as a row's first two, because more usually follow. */
static void
raise_score(mg_lock_table *t, const mg_lock *lock, mg_cache_entry *entry, bool is_new_row)
{
	if (entry->kept == 0)
		entry->wanted |= mg_lock_conflicts(lock->op.mode);
	if (entry->request == lock->request)
		return;
	entry->request = lock->request;
	add_locality(t, entry, entry->score > 0);
	entry->score = clamp(entry->score + (is_new_row ? base_thresholds[MG_SCOPE_ROW] : 1),
						 -SCORE_MAX, SCORE_MAX);
}

/*
 * The leader does not see which jobs a keeper takes, so it would offer them to the other members.
 * These would then get no job, and too few of their requests would count against the keeper.
 */
static bool
is_shared_queue(const mg_lock_table *t, const mg_cache_entry *entry)
{
	return entry->level != MG_SCOPE_ROW && entry->use == MG_USE_WRITE &&
		t->clock < t->tables[entry->table_index].shared_until;
}

/* Counts the lock in one of its scopes.  Returns true if its member keeps that scope. */
static bool
note_use_at(mg_lock_table *t, const mg_lock *lock, int level, bool is_visitor)
{
	mg_cache_entry *entry = mg_cache_enter(t, lock->locker->member, &lock->op, level);
	bool		is_new_row = level == MG_SCOPE_ROW && (lock->op.flags & MG_LOCK_NEW) != 0 &&
		lock->locker->n <= NEW_ROW_LOCKS_MAX;
	int32_t		surplus;

	if (entry->is_recalled)
		return false;
	if (mg_lock_is_covered(lock->op.mode, entry->kept))
	{
		if (entry->request != lock->request)
			mg_cache_remind(t, entry);
		entry->request = lock->request;
		return true;
	}
	raise_score(t, lock, entry, is_new_row);
	if (is_shared_queue(t, entry))
		return false;
	surplus = entry->score - (entry->kept == 0 ? threshold_of(t, entry) : 0);
	if (is_visitor)
		contest_outer(t, lock, entry, surplus);
	return !is_visitor && surplus >= 0 && !contest_inner(t, lock, entry, surplus) &&
		keep(t, lock, entry, is_new_row ? MG_QUEUE_INSERTED : MG_QUEUE_LEARNED);
}

/* Does one of the lock's names belong to a scope of another level?  Such a lock is not counted. */
static bool
has_ambiguous_name(const mg_lock_table *t, const mg_lock_op *op)
{
	for (int level = 0; level < MG_SCOPE_LEVELS; level++)
	{
		uint64_t	name = mg_scope_name(op, level);

		for (const mg_cache_entry *e = mg_cache_chain(t, name); e != NULL; e = e->chain)
			if (e->name == name && e->level != level)
				return true;
	}
	return op->prefix != 0 && mg_scope_name(op, MG_SCOPE_PREFIX) == op->key;
}

void
mg_keep_note_use(mg_lock_table *t, const mg_lock *lock)
{
	int			member = lock->locker->member;
	int			foreign;

	MG_ASSERT(lock->granted);
	if (!t->plain_open || mg_scope_name(&lock->op, MG_SCOPE_TABLE) == 0 ||
		has_ambiguous_name(t, &lock->op))
		return;

	/* A visit says nothing for the scope that it visits, or for those around it. */
	foreign = foreign_level(t, lock);
	for (int level = foreign + 1; level < MG_SCOPE_LEVELS; level++)
	{
		if (mg_scope_name(&lock->op, level) == 0 ||
			(level == MG_SCOPE_ROW && lock->locker->n > MG_BATCH_LOCKS))
			continue;
		if (note_use_at(t, lock, level, foreign >= 0))
			break;
	}
	mg_cache_trim(t, member);
}

void
mg_keep_chosen(mg_lock_table *t, const mg_lock *lock)
{
	mg_lock		deletion = *lock;
	mg_cache_entry *entry;

	MG_ASSERT(lock->granted && t->plain_open);
	deletion.op.mode = MG_LOCK_ACCESS_EXCLUSIVE;
	if (lock->op.mode != MG_LOCK_EXCLUSIVE || mg_scope_name(&lock->op, MG_SCOPE_ROW) == 0 ||
		lock->locker->n > NEW_ROW_LOCKS_MAX || has_ambiguous_name(t, &lock->op) ||
		foreign_level(t, &deletion) >= 0)
		return;
	entry = mg_cache_enter(t, lock->locker->member, &deletion.op, MG_SCOPE_ROW);
	if (!entry->is_recalled && !mg_lock_is_covered(deletion.op.mode, entry->kept))
		(void) keep(t, &deletion, entry, MG_QUEUE_INSERTED);
	mg_cache_trim(t, lock->locker->member);
}
