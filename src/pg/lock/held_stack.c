/*
 * pg/lock/held_stack.c - see held_stack.h.
 *
 * The transaction's locks form a stack, and a hash table tells the modes held on each key.  Memory
 * for both is reserved before a request, so that a granted lock is always recorded.  Each entry
 * notes the number of the batch's rows before it, which puts the two in one order.
 */
#include "postgres.h"

#include "access/xact.h"
#include "storage/lmgr.h"
#include "utils/hsearch.h"
#include "utils/memutils.h"

#include "pg/lock/batch_rows.h"
#include "pg/lock/deadlock_report.h"
#include "pg/lock/held_stack.h"
#include "pg/lock/lock_budget.h"

#define LOCKS_KEPT		1024	/* a larger transaction frees the memory */

typedef struct HeldLock
{
	MgHeldKey  *key;
	MgHeldKey  *table;			/* for a row */
	uint64		tag;
	SubTransactionId by;
	uint32		rows_before;	/* of the batch */
	uint8		mode;
	Oid			follows;		/* see mgrepl_held_table_follows() */
} HeldLock;

MgHeldTotals mgrepl_held;

static HTAB *keys = NULL;
static MgHeldKey *last_table = NULL;	/* the last result of mgrepl_held_find_table() */
static HeldLock *stack = NULL;
static uint32 cap_stack = 0;

/* A value that is added or freed gets a stronger mode than FOR UPDATE, so that checks wait. */
mg_lock_op
mgrepl_wanted_lock(const MgWantedRows *wanted, int i)
{
	const mg_row_key *row = &wanted->rows[i];
	mg_lock_op	lock = {.mode = wanted->mode,.flags = wanted->flags};

	if (wanted->mode != 0)
		return lock;
	lock.mode = mg_lock_mode_of_row(row->key);
	if (wanted->writes && lock.mode == MG_LOCK_EXCLUSIVE)
		lock.mode = MG_LOCK_ACCESS_EXCLUSIVE;
	if (row->is_new)
		lock.flags |= MG_LOCK_ADDS | (row->is_identity ? MG_LOCK_NEW : 0);
	return lock;
}

/* ---- keys ---- */

MgHeldKey *
mgrepl_held_find(MgLockName name)
{
	return keys != NULL ? hash_search(keys, &name, HASH_FIND, NULL) : NULL;
}

MgHeldKey *
mgrepl_held_enter(MgLockName name)
{
	MgHeldKey  *key;
	bool		found;

	if (keys == NULL)
	{
		HASHCTL		ctl = {.keysize = sizeof(MgLockName),.entrysize = sizeof(MgHeldKey)};

		keys = hash_create("mgrepl held locks", 64, &ctl, HASH_ELEM | HASH_BLOBS);
	}
	key = hash_search(keys, &name, HASH_ENTER, &found);
	if (!found)
		*key = (MgHeldKey) {.name = name};
	return key;
}

MgHeldKey *
mgrepl_held_find_table(uint64 table)
{
	if (last_table == NULL || last_table->name.key != table)
		last_table = mgrepl_held_find((MgLockName) {table, MG_LOCK_TABLE, 0});
	return last_table;
}

void
mgrepl_held_forget_row(const mg_row_key *row)
{
	const MgHeldKey *key = mgrepl_held_find(mgrepl_row_lock_name(row));

	if (key != NULL && key->modes == 0)
		(void) hash_search(keys, &key->name, HASH_REMOVE, NULL);
}

/* ---- recording ---- */

static bool
is_explicit(const HeldLock *lock)
{
	return lock->table != NULL ||
		(lock->key->name.kind == MG_LOCK_TABLE && lock->mode > MG_LOCK_ROW_EXCLUSIVE);
}

bool
mgrepl_held_stack_guards(void)
{
	return mgrepl_held.n_explicit > 0 || mgrepl_held.n_escalations > 0 ||
		mgrepl_batch_rows_count() > 0;
}

void
mgrepl_held_stack_note_restarts(uint32 restarts)
{
	if (!mgrepl_held_stack_guards() && mgrepl_held.explicit_by == InvalidSubTransactionId)
		mgrepl_held.restarts = restarts;
}

static void
reserve_stack(int n)
{
	uint32		cap = Max(mgrepl_held.n_locks + n, Max(LOCKS_KEPT, 2 * cap_stack));

	if (mgrepl_held.n_locks + n <= cap_stack)
		return;
	stack = stack == NULL ? MemoryContextAlloc(TopMemoryContext, cap * sizeof(HeldLock)) :
		repalloc_huge(stack, cap * sizeof(HeldLock));
	cap_stack = cap;
}

/* Records that the list's locks from "first" up to "end" have been granted. */
static void
push_granted(const MgLockList *list, int first, int end)
{
	SubTransactionId by = GetCurrentSubTransactionId();
	uint32		rows_before = mgrepl_batch_rows_count();

	mgrepl_held_stack_note_restarts(mgrepl_lock_granted_in);
	for (int i = first; i < end; i++)
	{
		const mg_lock_op *lock = &list->locks[i];
		MgHeldKey  *table = lock->kind == MG_LOCK_ROW ? list->tables[i] : NULL;
		HeldLock   *held = &stack[mgrepl_held.n_locks];

		*held = (HeldLock) {list->keys[i], table, lock->tag, by, rows_before, lock->mode};
		held->key->position = mgrepl_held.n_locks++;
		held->key->modes |= 1 << lock->mode;
		mgrepl_held.n_escalations += mg_lock_is_escalation(lock);
		mgrepl_held.n_explicit += is_explicit(held);
		mgrepl_held.n_fenced += mg_lock_is_fenced(lock->kind);
	}
	mgrepl_lock_budget_report(mgrepl_held.n_explicit);
}

/* ---- requests ---- */

void
mgrepl_lock_list_add(MgLockList *list, MgHeldKey *key, mg_lock_mode mode, bool wait)
{
	key->position = mgrepl_held.n_locks + list->n;
	list->keys[list->n] = key;
	list->tables[list->n] = list->table;
	list->locks[list->n++] = (mg_lock_op) {
		.kind = key->name.kind,.mode = mode,.flags = wait ? 0 : MG_LOCK_NOWAIT,
		.key = key->name.key,.table = list->table != NULL ? list->table->name.key : 0
	};
}

static bool
has_key(const MgLockList *list, const MgHeldKey *row, mg_lock_mode mode)
{
	uint32		at;

	if (row == NULL)
		return false;
	at = row->position - mgrepl_held.n_locks;
	return mgrepl_held_at_least(row, mode) ||
		(at < (uint32) list->n && list->keys[at] == row && list->locks[at].mode >= mode);
}

bool
mgrepl_lock_list_has_row(const MgLockList *list, const mg_row_key *row, mg_lock_mode mode)
{
	return has_key(list, mgrepl_held_find(mgrepl_row_lock_name(row)), mode);
}

void
mgrepl_lock_list_add_row(MgLockList *list, const mg_row_key *row, const mg_lock_op *lock)
{
	MgHeldKey  *key = mgrepl_held_enter(mgrepl_row_lock_name(row));

	if (has_key(list, key, lock->mode))
		return;
	mgrepl_lock_list_add(list, key, lock->mode, true);
	list->locks[list->n - 1].flags = lock->flags;
	list->locks[list->n - 1].prefix = row->prefix;
	list->table->count++;
	mgrepl_held.n_rows_asked++;
}

MgLockResult
mgrepl_lock_list_request(MgLockList *list)
{
	MgLockResult result;
	int			n = list->n;
	uint64		round_trips = mgrepl_lock_round_trips;

	if (n == 0)
		return MG_LOCK_RESULT_GRANTED;
	reserve_stack(n);
	list->n = 0;
	result = mgrepl_lock_request(list->locks, n);
	mgrepl_held.n_round_trips += mgrepl_lock_round_trips != round_trips;
	if (result == MG_LOCK_RESULT_GRANTED)
		push_granted(list, 0, n);
	return result;
}

bool
mgrepl_lock_list_request_rows(MgLockList *list)
{
	MgLockResult result = mgrepl_lock_list_request(list);

	list->table->unguarded = list->table->unguarded || result == MG_LOCK_RESULT_FULL;
	return mgrepl_lock_check_result(result, MG_LOCK_ROW);
}

MgLockResult
mgrepl_lock_list_choose(MgLockList *list, uint64 seen, int *position)
{
	MgLockResult result;

	reserve_stack(1);
	result = mgrepl_lock_choose(list->locks, list->n, seen, position);
	if (result != MG_LOCK_RESULT_GRANTED)
		return result;
	push_granted(list, *position, *position + 1);
	list->tables[*position]->count++;
	mgrepl_held.n_rows_asked++;
	return result;
}

bool
mgrepl_lock_check_result(MgLockResult result, mg_lock_kind kind)
{
	if (result == MG_LOCK_RESULT_DEADLOCK)
		mgrepl_deadlock_report();
	if (result == MG_LOCK_RESULT_FULL && kind != MG_LOCK_ROW)
		ereport(ERROR,
				(errcode(ERRCODE_OUT_OF_MEMORY),
				 errmsg("too many cluster-wide locks on this node"),
				 errhint("See mgrepl.locks for the holders, or retry later.")));
	return result != MG_LOCK_RESULT_BUSY;
}

/* ---- marks ---- */

/* Returns the mark before the lock at this position of the stack. */
static uint32
mark_of(uint32 position)
{
	return position + stack[position].rows_before;
}

uint32
mgrepl_held_stack_mark(void)
{
	return mgrepl_held.n_locks + mgrepl_batch_rows_count();
}

/* Returns the mark before the batch's row at this position. */
static uint32
mark_of_batch_row(uint32 position)
{
	uint32		low = 0;
	uint32		high = mgrepl_held.n_locks;

	while (low < high)
	{
		uint32		middle = low + (high - low) / 2;

		if (stack[middle].rows_before <= position)
			low = middle + 1;
		else
			high = middle;
	}
	return position + low;
}

bool
mgrepl_held_stack_find_row(mg_key row, uint32 from, uint32 end, uint32 *mark)
{
	MgBatchRow	any = {mg_key_get_hash(row), MG_LOCK_ACCESS_SHARE};
	const MgHeldKey *key;
	uint32		position;

	if (mgrepl_batch_rows_find(any, &position))
	{
		*mark = mark_of_batch_row(position);
		if (*mark >= from && *mark < end)
			return true;
	}
	key = mgrepl_held_find((MgLockName) {any.key, MG_LOCK_ROW, 0});
	if (key == NULL || key->position >= mgrepl_held.n_locks || stack[key->position].key != key)
		return false;
	*mark = mark_of(key->position);
	return *mark >= from && *mark < end;
}

uint32
mgrepl_held_stack_rows_from(uint32 mark)
{
	for (uint32 i = mgrepl_held.n_locks; i > 0 && mark_of(i - 1) >= mark; i--)
		if (stack[i - 1].table == NULL)
			return mark_of(i - 1) + 1;
	return mark;
}

/* Subtransactions with higher numbers lie inside this one, and their locks are the last. */
uint32
mgrepl_held_stack_since(SubTransactionId from)
{
	uint32		first = mgrepl_held.n_locks;

	while (first > 0 && stack[first - 1].by >= from)
		first--;
	return first + mgrepl_batch_rows_since(from);
}

void
mgrepl_held_stack_follow(Oid relid)
{
	stack[mgrepl_held.n_locks - 1].follows = relid;
}

uint32
mgrepl_held_stack_unfollowed(Oid relid)
{
	uint32		n_rows = mgrepl_batch_rows_count();
	uint32		first = mgrepl_held.n_locks;

	if (first == 0 || stack[first - 1].follows != relid)
		return first + n_rows;
	while (first > 0 && stack[first - 1].rows_before == n_rows &&
		   OidIsValid(stack[first - 1].follows) &&
		   !CheckRelationOidLockedByMe(stack[first - 1].follows, AccessShareLock, true))
		first--;
	return first + n_rows;
}

List *
mgrepl_held_stack_advisory_locks(void)
{
	List	   *locks = NIL;

	for (uint32 i = 0; i < mgrepl_held.n_locks; i++)
	{
		const MgLockName *name = &stack[i].key->name;
		mg_lock_op *lock;

		if (!mg_lock_is_fenced(name->kind))
			continue;
		lock = palloc(sizeof(*lock));
		*lock = (mg_lock_op) {.kind = name->kind,.mode = stack[i].mode,.key = name->key};
		locks = lappend(locks, lock);
	}
	return locks;
}

/* ---- releasing ---- */

/* Forgets the locks on the stack from this position on. */
static void
forget_from(uint32 first)
{
	while (mgrepl_held.n_locks > first)
	{
		const HeldLock *lock = &stack[--mgrepl_held.n_locks];

		lock->key->modes &= ~(1 << lock->mode);
		mgrepl_held.n_escalations -= lock->key->name.kind == MG_KIND_ESCALATION;
		mgrepl_held.n_explicit -= is_explicit(lock);
		mgrepl_held.n_fenced -= mg_lock_is_fenced(lock->key->name.kind);
	}
	mgrepl_lock_budget_report(mgrepl_held.n_explicit);
}

void
mgrepl_held_stack_pop(uint32 mark, uint64 commit)
{
	uint32		first = mgrepl_held.n_locks;

	while (first > 0 && mark_of(first - 1) >= mark)
		first--;
	mgrepl_batch_rows_cut(mark - first);
	if (first == mgrepl_held.n_locks)
		return;
	mgrepl_lock_release_from(stack[first].tag, commit);
	forget_from(first);
}

void
mgrepl_held_stack_end(uint64 commit)
{
	uint32		n = mgrepl_held.n_locks;

	if (mgrepl_held.has_batch_lock || n > 0)
		mgrepl_lock_release_from(mgrepl_held.has_batch_lock ? 0 : stack[0].tag, commit);
	if (mgrepl_held.has_batch_lock)
		mgrepl_batch_rows_forget();
	forget_from(0);
	mgrepl_held = (MgHeldTotals) {0};
	last_table = NULL;
	if (keys == NULL || hash_get_num_entries(keys) == 0)
		return;

	/* Removing a few entries is cheaper than a new table, but only the stack can name them. */
	for (uint32 i = 0; i < n && n <= LOCKS_KEPT; i++)
		(void) hash_search(keys, &stack[i].key->name, HASH_REMOVE, NULL);
	if (hash_get_num_entries(keys) > 0)
	{
		hash_destroy(keys);
		keys = NULL;
	}
	if (cap_stack > LOCKS_KEPT)
	{
		pfree(stack);
		stack = NULL;
		cap_stack = 0;
	}
}
