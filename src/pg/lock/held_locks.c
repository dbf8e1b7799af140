/*
 * pg/lock/held_locks.c - see held_locks.h.
 *
 * The transaction's locks form a stack, and a hash table tells the modes held on each key.  Memory
 * for both is reserved before a request, so that a granted lock is always recorded.
 */
#include "postgres.h"

#include "access/parallel.h"
#include "access/xact.h"
#include "storage/lmgr.h"
#include "storage/proc.h"
#include "utils/hsearch.h"
#include "utils/memutils.h"

#include "pg/condition/gate.h"
#include "pg/lock/held_locks.h"
#include "pg/node/counters.h"
#include "pg/node/final_error.h"
#include "pg/node/lock_budget.h"
#include "pg/node/lock_slots.h"
#include "pg/submit/read_index.h"
#include "pg/submit/reservation.h"
#include "pg/util/guc.h"
#include "pg/writeset/open_writeset.h"
#include "pg/writeset/ready.h"

#define LOCKS_KEPT			1024	/* a larger transaction frees the memory */
#define ESCALATION_INTERVAL	2000	/* rows between two attempts */
#define KIND_ESCALATION		0xff	/* an escalation must not count as a table lock */

typedef struct LockName
{
	uint64		key;
	uint32		kind;
	uint32		mode;			/* of a session lock; of an escalation: its strength */
} LockName;

typedef struct HeldKey
{
	LockName	name;
	uint16		modes;			/* one bit for each mg_lock_mode; can be 0 */
	bool		unguarded;		/* of a table: its further rows are not locked */
	bool		is_refused;		/* of an escalation: its last request failed, and the budget was
								 * exhausted then */
	bool		has_timed_out;	/* of an escalation: a wait for it has lasted lock_timeout */
	uint32		count;			/* of a session lock: its depth; of an escalation: the rows that
								 * have needed a lock beyond the budget */
	uint32		position;		/* of its last lock on the stack, once that is granted */
} HeldKey;

typedef struct HeldLock
{
	HeldKey    *key;
	HeldKey    *table;			/* for a row */
	uint64		tag;
	SubTransactionId by;
	uint8		mode;
	Oid			follows;		/* see mgrepl_held_table_follows() */
} HeldLock;

static HTAB *keys = NULL;
static HeldLock *stack = NULL;
static uint32 n_held = 0;
static uint32 cap_held = 0;
static uint32 n_fenced = 0;		/* advisory locks on the stack */
static uint32 n_escalations = 0;	/* escalations on it */
static uint32 n_explicit = 0;	/* rows and strong table locks on it ... */
static uint32 restarts;			/* ... and MgLockShared.restarts before the first */
static SubTransactionId explicit_by = InvalidSubTransactionId;	/* of the first explicit lock */
static uint32 ahead_at = 0;		/* locks for rows not reached yet follow this one ... */
static uint32 ahead_end = 0;	/* ... up to here */
static bool is_ahead_released = false;
static uint64 commit_seqno = 0; /* see mgrepl_held_locks_note_commit() */
static HTAB *session_keys = NULL;

bool
mgrepl_held_locks_apply(void)
{
	return mgrepl_is_transparent() && !IsParallelWorker() && mgrepl_ddl_is_replicated_here();
}

/* ---- bookkeeping ---- */

static HeldKey *
find(HTAB *table, LockName name)
{
	return table != NULL ? hash_search(table, &name, HASH_FIND, NULL) : NULL;
}

static HeldKey *
enter(HTAB **table, LockName name)
{
	HeldKey    *key;
	bool		found;

	if (*table == NULL)
	{
		HASHCTL		ctl = {.keysize = sizeof(LockName),.entrysize = sizeof(HeldKey)};

		*table = hash_create("mgrepl held locks", 64, &ctl, HASH_ELEM | HASH_BLOBS);
	}
	key = hash_search(*table, &name, HASH_ENTER, &found);
	if (!found)
		*key = (HeldKey) {.name = name};
	return key;
}

static bool
holds_at_least(const HeldKey *key, mg_lock_mode mode)
{
	return key != NULL && key->modes >> mode != 0;
}

/* SHARE is the one mode that does not include all modes with lower numbers. */
static bool
covers(const HeldKey *key, mg_lock_mode mode)
{
	uint16		modes = key->modes;

	if (mode == MG_LOCK_ROW_EXCLUSIVE || mode == MG_LOCK_SHARE_UPDATE_EXCLUSIVE)
		modes &= ~(1 << MG_LOCK_SHARE);
	return modes >> mode != 0;
}

static void
forget_fence_if_free(void)
{
	if (n_fenced == 0 && (session_keys == NULL || hash_get_num_entries(session_keys) == 0))
		mgrepl_lock_fence_forget();
}

static bool
is_explicit(const HeldLock *lock)
{
	return lock->table != NULL ||
		(lock->key->name.kind == MG_LOCK_TABLE && lock->mode > MG_LOCK_ROW_EXCLUSIVE);
}

/* Without any budget, an escalation is the transaction's only lock on rows. */
static bool
holds_explicit_locks(void)
{
	return n_explicit > 0 || n_escalations > 0;
}

static void
pop_to(uint32 mark)
{
	if (mark >= n_held)
		return;
	mgrepl_lock_release_from(stack[mark].tag, commit_seqno);
	ahead_end = Min(ahead_end, mark);
	while (n_held > mark)
	{
		const HeldLock *lock = &stack[--n_held];

		lock->key->modes &= ~(1 << lock->mode);
		n_escalations -= lock->key->name.kind == KIND_ESCALATION;
		n_explicit -= is_explicit(lock);
		n_fenced -= mg_lock_is_fenced(lock->key->name.kind);
	}
	mgrepl_lock_budget_report(n_explicit);
	forget_fence_if_free();
}

typedef struct Batch
{
	int			n;
	mg_lock_op	locks[MG_LOCK_REQUEST_MAX];
	HeldKey    *keys[MG_LOCK_REQUEST_MAX];
	HeldKey    *tables[MG_LOCK_REQUEST_MAX];
	HeldKey    *table;			/* of the next lock */
} Batch;

static void
add_to_batch(Batch *batch, HeldKey *key, mg_lock_mode mode, bool wait)
{
	key->position = n_held + batch->n;
	batch->keys[batch->n] = key;
	batch->tables[batch->n] = batch->table;
	batch->locks[batch->n++] = (mg_lock_op) {
		.kind = key->name.kind,.mode = mode,.flags = wait ? 0 : MG_LOCK_NOWAIT,
		.key = key->name.key,.table = batch->table != NULL ? batch->table->name.key : 0
	};
}

static void
reserve_stack(int n)
{
	uint32		cap = Max(n_held + n, Max(LOCKS_KEPT, 2 * cap_held));

	if (n_held + n <= cap_held)
		return;
	stack = stack == NULL ? MemoryContextAlloc(TopMemoryContext, cap * sizeof(HeldLock)) :
		repalloc_huge(stack, cap * sizeof(HeldLock));
	cap_held = cap;
}

/* Records that the batch's locks from "first" up to "end" have been granted. */
static void
push_granted(const Batch *batch, int first, int end)
{
	if (!holds_explicit_locks() && !mgrepl_held_locks_are_explicit())
		restarts = mgrepl_lock_granted_in;
	for (int i = first; i < end; i++)
	{
		const mg_lock_op *lock = &batch->locks[i];
		HeldKey    *table = lock->kind == MG_LOCK_ROW ? batch->tables[i] : NULL;

		batch->keys[i]->position = n_held;
		stack[n_held++] = (HeldLock) {
			batch->keys[i], table, lock->tag, GetCurrentSubTransactionId(), lock->mode
		};
		batch->keys[i]->modes |= 1 << lock->mode;
		n_escalations += mg_lock_is_escalation(lock);
		n_explicit += is_explicit(&stack[n_held - 1]);
		n_fenced += mg_lock_is_fenced(lock->kind);
	}
	mgrepl_lock_budget_report(n_explicit);
}

static MgLockResult
request_batch(Batch *batch)
{
	MgLockResult result;
	int			n = batch->n;

	if (n == 0)
		return MG_LOCK_RESULT_GRANTED;
	reserve_stack(n);
	batch->n = 0;
	result = mgrepl_lock_request(batch->locks, n);
	if (result == MG_LOCK_RESULT_GRANTED)
		push_granted(batch, 0, n);
	return result;
}

/* Returns false if the lock is busy. */
static bool
check_result(MgLockResult result, mg_lock_kind kind)
{
	if (result == MG_LOCK_RESULT_DEADLOCK)
		ereport(ERROR,
				(errcode(ERRCODE_T_R_DEADLOCK_DETECTED),
				 errmsg("deadlock detected"),
				 errdetail("The deadlock involves transactions on other nodes.")));
	if (result == MG_LOCK_RESULT_FULL && kind != MG_LOCK_ROW)
		ereport(ERROR,
				(errcode(ERRCODE_OUT_OF_MEMORY),
				 errmsg("too many cluster-wide locks on this node"),
				 errhint("See mgrepl.locks for the holders, or retry later.")));
	return result != MG_LOCK_RESULT_BUSY;
}

/* ---- rows and tables ---- */

static LockName
row_name(const mg_row_key *row)
{
	return (LockName) {mg_key_get_hash(row->key), MG_LOCK_ROW, 0};
}

static bool
needs_no_row_locks(const HeldKey *table)
{
	return table != NULL && (table->unguarded || holds_at_least(table, MG_LOCK_EXCLUSIVE));
}

static bool
request_rows(Batch *batch)
{
	MgLockResult result = request_batch(batch);

	batch->table->unguarded = batch->table->unguarded || result == MG_LOCK_RESULT_FULL;
	return check_result(result, MG_LOCK_ROW);
}

/* A value that is added or freed gets a stronger mode than FOR UPDATE, so that checks wait. */
static mg_lock_op
lock_of_row(const mg_row_key *row, bool writes, uint8 flags)
{
	mg_lock_op	lock = {.mode = mg_lock_mode_of_row(row->key),.flags = flags};

	if (writes && lock.mode == MG_LOCK_EXCLUSIVE)
		lock.mode = MG_LOCK_ACCESS_EXCLUSIVE;
	if (row->is_new)
		lock.flags |= MG_LOCK_ADDS | (row->is_identity ? MG_LOCK_NEW : 0);
	return lock;
}

/* Does the transaction hold the row, which can be NULL, or is the row in the batch? */
static bool
has_row(const Batch *batch, const HeldKey *row, mg_lock_mode mode)
{
	uint32		at;

	if (row == NULL)
		return false;
	at = row->position - n_held;
	return holds_at_least(row, mode) ||
		(at < (uint32) batch->n && batch->keys[at] == row && batch->locks[at].mode >= mode);
}

static void
add_row(Batch *batch, const mg_row_key *key, const mg_lock_op *lock)
{
	HeldKey    *row = enter(&keys, row_name(key));

	if (has_row(batch, row, lock->mode))
		return;
	add_to_batch(batch, row, lock->mode, true);
	batch->locks[batch->n - 1].flags = lock->flags;
	batch->locks[batch->n - 1].prefix = key->prefix;
}

/* ---- beyond the budget ---- */

static LockName
escalation_name(uint64 table, uint16 strength)
{
	return (LockName) {table, KIND_ESCALATION, strength};
}

static bool
is_escalated(uint64 table, uint16 strength)
{
	return n_escalations > 0 &&
		holds_at_least(find(keys, escalation_name(table, strength)), MG_LOCK_EXCLUSIVE);
}

/* Table locks are not counted, so that a budget of two locks means two rows. */
static MgLockBudget
budget_for(const Batch *batch)
{
	uint32		n = n_explicit + batch->n;

	return mgrepl_lock_budget(batch->n > 0 && batch->locks[0].kind != MG_LOCK_ROW ? n - 1 : n);
}

/*
 * Counts a row lock beyond the budget, and returns the entry for its table and strength.  Its
 * "count" is the number of such rows.
 */
static HeldKey *
count_excess(const HeldKey *table, const mg_lock_op *lock)
{
	HeldKey    *escalation = enter(&keys,
								   escalation_name(table->name.key, mg_lock_strength_of(lock)));

	escalation->count++;
	return escalation;
}

/*
 * Should the request for an escalation wait?  One server would not wait here, so a statement that
 * limits its waits prefers row locks for as long as it gets them.  After that it waits, unless an
 * earlier wait for this escalation has timed out, or the transaction has executed DDL, which would
 * block other nodes meanwhile.
 */
static bool
awaits_escalation(const HeldKey *escalation, const mg_lock_op *lock, MgLockBudget budget)
{
	if (LockTimeout == 0 && (lock->flags & MG_LOCK_NOWAIT) == 0)
		return budget >= MG_BUDGET_EXCEEDED;
	return budget == MG_BUDGET_EXHAUSTED && !escalation->has_timed_out &&
		!mgrepl_reservation_exists();
}

/* Locks all rows of the batch's table in one strength.  The batch must be empty. */
static bool
escalate(Batch *batch, HeldKey *escalation, bool wait)
{
	MgLockResult result;

	MG_ASSERT(batch->n == 0);
	add_to_batch(batch, escalation, MG_LOCK_EXCLUSIVE, wait);
	batch->locks[0].kind = MG_LOCK_TABLE;
	batch->locks[0].flags |= MG_LOCK_SOFT;
	batch->locks[0].prefix = escalation->name.mode;
	result = request_batch(batch);
	if (result == MG_LOCK_RESULT_TIMED_OUT)
		escalation->has_timed_out = true;
	if (result != MG_LOCK_RESULT_GRANTED)
		return false;

	/* After a rollback to a savepoint, the next attempt should not be delayed. */
	escalation->count--;
	mgrepl_count_shortcut(MG_COUNTER_SHORTCUT_ESCALATION, 1);
	return true;
}

/*
 * Adds the row to the batch, unless the budget calls for an escalation and that is granted.  The
 * earlier rows are requested before the escalation; returns false if one of them is busy.
 *
 * A row without a lock can fail the transaction, so that is the last resort: the budget is
 * exhausted, and an escalation has been refused since then or is impossible.
 */
static bool
add_row_or_escalate(Batch *batch, const mg_row_key *row, const mg_lock_op *lock)
{
	MgLockBudget budget = budget_for(batch);
	uint32		spare = mgrepl_lock_budget_spare_rows();
	HeldKey    *escalation;

	if (budget == MG_BUDGET_AVAILABLE ||
		has_row(batch, find(keys, row_name(row)), lock->mode) ||
		(escalation = count_excess(batch->table, lock))->count <= spare)
	{
		add_row(batch, row, lock);
		return true;
	}
	if ((escalation->count - spare) % ESCALATION_INTERVAL == 1)
	{
		if (!request_rows(batch))
			return false;
		if (escalate(batch, escalation, awaits_escalation(escalation, lock, budget)))
			return true;
		escalation->is_refused = budget == MG_BUDGET_EXHAUSTED;
	}
	if (budget == MG_BUDGET_EXHAUSTED && escalation->is_refused)
		mgrepl_count_shortcut(MG_COUNTER_SHORTCUT_EXCESS_ROWS, 1);
	else
		add_row(batch, row, lock);
	return true;
}

/* ---- taking locks ---- */

bool
mgrepl_hold_rows(uint64 table, mg_lock_mode mode, const mg_row_key *rows, int n, bool wait)
{
	Batch		batch;

	batch.n = 0;
	batch.table = enter(&keys, (LockName) {table, MG_LOCK_TABLE, 0});
	if (needs_no_row_locks(batch.table))
		return true;
	if (!covers(batch.table, mode))
		add_to_batch(&batch, batch.table, mode, true);
	for (int i = 0; i < n; i++)
	{
		mg_lock_op	lock = lock_of_row(&rows[i], mode == MG_LOCK_ROW_EXCLUSIVE,
									   wait ? 0 : MG_LOCK_NOWAIT);

		if (is_escalated(table, mg_lock_strength_of(&lock)))
			continue;
		if (!add_row_or_escalate(&batch, &rows[i], &lock))
			return false;
		if (batch.n == MG_LOCK_REQUEST_MAX && !request_rows(&batch))
			return false;
	}
	return request_rows(&batch);
}

/*
 * Adds the rows whose tables are held in "mode".  Returns false if a full batch was refused, or if
 * the budget is used up.  The regular request then decides about an escalation.
 */
static bool
add_early(Batch *batch, mg_lock_mode mode, const mg_row_key *rows, int n, uint8 flags)
{
	for (int i = 0; i < n; i++)
	{
		mg_lock_op	lock = lock_of_row(&rows[i], true, flags);

		if (i == 0 || rows[i].table != rows[i - 1].table)
			batch->table = find(keys, (LockName) {rows[i].table, MG_LOCK_TABLE, 0});
		if (batch->table == NULL || !covers(batch->table, mode) ||
			needs_no_row_locks(batch->table) ||
			is_escalated(rows[i].table, mg_lock_strength_of(&lock)))
			continue;
		if (budget_for(batch) != MG_BUDGET_AVAILABLE)
			return false;
		add_row(batch, &rows[i], &lock);
		if (batch->n == MG_LOCK_REQUEST_MAX && request_batch(batch) != MG_LOCK_RESULT_GRANTED)
			return false;
	}
	return true;
}

void
mgrepl_claim_rows(const mg_row_key *rows, int n)
{
	Batch		batch;

	/* A claim would pass the escalation. */
	if (n == 0 || mgrepl_lock_meets_escalation(rows[0].table))
		return;
	batch.n = 0;
	(void) add_early(&batch, MG_LOCK_ROW_EXCLUSIVE, rows, n, MG_LOCK_IF_FREE);
	(void) request_batch(&batch);
}

/* This is not PostgreSQL's order of locks, so to wait here could cause a deadlock. */
void
mgrepl_try_rows(const mg_row_key *rows, int n, const mg_row_key *referenced, int n_referenced)
{
	uint32		mark = n_held;
	Batch		batch;
	bool		ok;

	for (int i = 0; i < n_referenced; i++)
		mgrepl_hold_table_if_free(referenced[i].table, MG_LOCK_ROW_SHARE);
	batch.n = 0;
	ok = add_early(&batch, MG_LOCK_ROW_EXCLUSIVE, rows, n, MG_LOCK_NOWAIT);
	ok = ok && add_early(&batch, MG_LOCK_ROW_SHARE, referenced, n_referenced, MG_LOCK_NOWAIT);
	if (!ok || request_batch(&batch) != MG_LOCK_RESULT_GRANTED)
		pop_to(mark);
	else
		mgrepl_count_shortcut(MG_COUNTER_SHORTCUT_REFERENCED_ROWS, 1);
}

bool
mgrepl_hold_row_keys(const mg_row_key *rows, int n, mg_lock_mode mode, bool wait)
{
	Batch		batch;

	MG_ASSERT(n > 0 && n < MG_LOCK_REQUEST_MAX);
	batch.n = 0;
	batch.table = enter(&keys, (LockName) {rows[0].table, MG_LOCK_TABLE, 0});
	if (needs_no_row_locks(batch.table))
		return true;
	if (!covers(batch.table, MG_LOCK_ROW_SHARE))
		add_to_batch(&batch, batch.table, MG_LOCK_ROW_SHARE, true);
	for (int i = 0; i < n; i++)
	{
		HeldKey    *row = enter(&keys, row_name(&rows[i]));

		if (covers(row, mode))
			continue;
		add_to_batch(&batch, row, mode, wait);
		batch.locks[batch.n - 1].prefix = rows[i].prefix;
	}
	return request_rows(&batch);
}

/* Removes the entries of the rows that are not held, because a statement can try any number. */
static void
forget_unheld(const mg_row_key *rows, int n)
{
	for (int i = 0; i < n; i++)
	{
		const HeldKey *row = find(keys, row_name(&rows[i]));

		if (row != NULL && row->modes == 0)
			(void) hash_search(keys, &row->name, HASH_REMOVE, NULL);
	}
}

/*
 * A row that the transaction holds in any mode is excluded.  The leader would take a session of
 * this node that waits for it as its holder.
 */
bool
mgrepl_row_is_candidate(const mg_row_key *row)
{
	const HeldKey *table = find(keys, (LockName) {row->table, MG_LOCK_TABLE, 0});

	return table != NULL && covers(table, MG_LOCK_ROW_SHARE) && !needs_no_row_locks(table) &&
		n_escalations == 0 && !holds_at_least(find(keys, row_name(row)), MG_LOCK_ACCESS_SHARE) &&
		mgrepl_lock_budget(n_explicit) == MG_BUDGET_AVAILABLE;
}

bool
mgrepl_row_is_kept(const mg_row_key *row)
{
	mg_lock_op	lock = {
		.kind = MG_LOCK_ROW,.mode = mg_lock_mode_of_row(row->key),.prefix = row->prefix,
		.key = mg_key_get_hash(row->key),.table = row->table
	};
	mg_seqno	after = 0;

	return mg_keeper_allows(mgrepl_keeper, &lock, &after, NULL);
}

bool
mgrepl_hold_first_free(const mg_row_key *rows, int n, uint64 seen, int *n_busy)
{
	MgLockResult result;
	Batch		batch;
	int			position;

	batch.n = 0;
	for (int i = 0; i < n; i++)
	{
		batch.table = find(keys, (LockName) {rows[i].table, MG_LOCK_TABLE, 0});
		add_to_batch(&batch, enter(&keys, row_name(&rows[i])), mg_lock_mode_of_row(rows[i].key),
					 false);
		batch.locks[i].prefix = rows[i].prefix;
	}
	reserve_stack(1);
	result = mgrepl_lock_choose(batch.locks, n, seen, &position);
	if (result == MG_LOCK_RESULT_GRANTED)
		push_granted(&batch, position, position + 1);
	forget_unheld(rows, n);
	*n_busy = check_result(result, MG_LOCK_ROW) ? position : position + 1;
	return result == MG_LOCK_RESULT_GRANTED;
}

/* Takes the weakest lock on the values and releases it. */
static bool
probe_values(const mg_row_key *values, int n, bool wait)
{
	uint32		mark = n_held;
	bool		are_free = mgrepl_hold_row_keys(values, n, MG_LOCK_ACCESS_SHARE, wait);

	mgrepl_held_rows_release(mark);
	forget_unheld(values, n);
	return are_free;
}

/* Each wait is for one value, because its holder may go on to free the others. */
void
mgrepl_await_values(const mg_row_key *values, int n)
{
	if (n > 1 && n < MG_LOCK_REQUEST_MAX && probe_values(values, n, false))
		return;
	for (int i = 0; i < n; i++)
		(void) probe_values(&values[i], 1, true);
}

bool
mgrepl_holds_value(const mg_row_key *value)
{
	return holds_at_least(find(keys, row_name(value)), MG_LOCK_ACCESS_EXCLUSIVE) ||
		is_escalated(value->table, 1 << MG_LOCK_ACCESS_EXCLUSIVE);
}

bool
mgrepl_hold_lock(mg_lock_kind kind, uint64 key, mg_lock_mode mode, bool wait)
{
	HeldKey    *held = enter(&keys, (LockName) {key, kind, 0});
	Batch		batch;

	mgrepl_lock_fence_check();
	if (covers(held, mode))
		return true;
	batch.n = 0;
	batch.table = kind == MG_LOCK_TABLE ? held : NULL;
	add_to_batch(&batch, held, mode, wait);
	return check_result(request_batch(&batch), kind);
}

bool
mgrepl_hold_tables(const uint64 *tables, int n, mg_lock_mode mode, bool wait)
{
	Batch		batch;

	MG_ASSERT(mode > MG_LOCK_ROW_EXCLUSIVE);
	batch.n = 0;
	for (int i = 0; i < n; i++)
	{
		mgrepl_lock_fence_check();
		batch.table = enter(&keys, (LockName) {tables[i], MG_LOCK_TABLE, 0});
		if (!covers(batch.table, mode))
			add_to_batch(&batch, batch.table, mode, wait);
		if ((batch.n == MG_LOCK_REQUEST_MAX || i == n - 1) &&
			!check_result(request_batch(&batch), MG_LOCK_TABLE))
			return false;
	}
	return true;
}

void
mgrepl_hold_table_if_free(uint64 table, mg_lock_mode mode)
{
	Batch		batch;

	batch.n = 0;
	batch.table = enter(&keys, (LockName) {table, MG_LOCK_TABLE, 0});
	if (covers(batch.table, mode))
		return;
	add_to_batch(&batch, batch.table, mode, false);
	batch.locks[0].flags = MG_LOCK_IF_FREE;
	(void) request_batch(&batch);
}

bool
mgrepl_holds_table(uint64 table, mg_lock_mode mode)
{
	const HeldKey *held = find(keys, (LockName) {table, MG_LOCK_TABLE, 0});

	return held != NULL && covers(held, mode);
}

bool
mgrepl_await_table(uint64 table, mg_lock_mode mode, bool wait)
{
	uint32		mark = n_held;
	bool		granted = mgrepl_hold_lock(MG_LOCK_TABLE, table, mode, wait);

	pop_to(mark);
	return granted;
}

void
mgrepl_await_lockers(uint64 table, mg_lock_mode mode)
{
	mg_lock_op	barrier = {.kind = MG_LOCK_TABLE,.mode = mode,
	.flags = MG_LOCK_BARRIER,.key = table,.table = table};
	MgLockResult result = mgrepl_lock_request(&barrier, 1);

	if (result == MG_LOCK_RESULT_GRANTED)
		mgrepl_lock_release_from(barrier.tag, 0);
	(void) check_result(result, MG_LOCK_TABLE);
}

bool
mgrepl_holds_all_rows(uint64 table)
{
	return needs_no_row_locks(find(keys, (LockName) {table, MG_LOCK_TABLE, 0}));
}

/* ---- lost locks ---- */

static bool
has_lost_locks(void)
{
	return restarts != pg_atomic_read_u32(&mgrepl_lock_shared->restarts);
}

static void
raise_lost_locks(void)
{
	ereport(ERROR,
			(errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
			 errmsg("could not serialize access: the transaction has lost its locks"),
			 errdetail("This node has stalled, or has lost contact with the cluster."),
			 errhint("Retry the transaction."),
			 mgrepl_errfinal()));
}

void
mgrepl_held_locks_note_explicit(void)
{
	if (n_held == 0 || mgrepl_held_locks_are_explicit())
		return;
	if (!holds_explicit_locks())
		restarts = mgrepl_lock_granted_in;
	explicit_by = GetCurrentSubTransactionId();
}

bool
mgrepl_held_locks_are_explicit(void)
{
	return explicit_by != InvalidSubTransactionId;
}

void
mgrepl_held_locks_check_explicit(void)
{
	if (mgrepl_held_locks_are_explicit() && has_lost_locks())
		raise_lost_locks();
}

void
mgrepl_held_locks_confirm(void)
{
	if (mgrepl_held_locks_are_explicit() &&
		(mgrepl_read_index_await_vetoes(!mgrepl_sync_wait) != MG_READ_CURRENT || has_lost_locks()))
		raise_lost_locks();
}

/* Certification protects the rows that a transaction has written. */
void
mgrepl_held_locks_check(void)
{
	mgrepl_lock_fence_check();
	if (!holds_explicit_locks())
		return;
	mgrepl_node_require(MG_SERVE_FURTHER_WRITES);
	if (has_lost_locks() && (mgrepl_held_locks_are_explicit() || !mgrepl_capture_pending()))
		raise_lost_locks();
}

/* ---- the keys of DDL ---- */

/* No row's key has the lowest bit set. */
static bool
request_definitions(const mg_key *wanted, uint32 n, bool wait)
{
	Batch		batch;

	batch.n = 0;
	batch.table = enter(&keys, (LockName) {MG_LOCK_DEFINITIONS, MG_LOCK_TABLE, 0});
	for (uint32 i = 0; i < n; i++)
	{
		HeldKey    *key = enter(&keys, (LockName) {mg_key_get_hash(wanted[i]) | 1, MG_LOCK_ROW, 0});

		if (!holds_at_least(key, mg_lock_mode_of_row(wanted[i])))
			add_to_batch(&batch, key, mg_lock_mode_of_row(wanted[i]), wait);
		if ((batch.n == MG_LOCK_REQUEST_MAX || i == n - 1) &&
			!check_result(request_batch(&batch), MG_LOCK_ROW))
			return false;
	}
	return true;
}

bool
mgrepl_hold_definitions(const mg_key *wanted, uint32 n, bool wait)
{
	uint32		mark = n_held;
	volatile bool granted = false;

	mgrepl_lock_wait_limit_ms = mgrepl_ddl_wait_limit_ms();
	PG_TRY();
	{
		granted = request_definitions(wanted, n, wait);
	}
	PG_FINALLY();
	{
		mgrepl_lock_wait_limit_ms = 0;
	}
	PG_END_TRY();
	if (!granted)
		pop_to(mark);
	return granted;
}

/* A shared key would lead to further holders, for which the caller need not wait. */
void
mgrepl_await_reserver(mg_key reserved)
{
	mg_key_strength strength = mg_key_get_strength(reserved);
	mg_key		key = mg_key_make(reserved,
								  strength == MG_KEY_UPDATE ? MG_KEY_KEY_SHARE : MG_KEY_SHARE);
	uint32		mark = n_held;

	if (strength >= MG_KEY_NO_KEY_UPDATE && mgrepl_held_locks_apply() &&
		mgrepl_hold_definitions(&key, 1, true))
		pop_to(mark);
}

List *
mgrepl_held_advisory_locks(void)
{
	List	   *locks = NIL;

	for (uint32 i = 0; i < n_held; i++)
	{
		const LockName *name = &stack[i].key->name;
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

uint32
mgrepl_held_locks_mark(void)
{
	return n_held;
}

void
mgrepl_held_rows_release(uint32 mark)
{
	uint32		first = n_held;

	while (first > mark && stack[first - 1].table != NULL)
		first--;
	pop_to(first);
}

void
mgrepl_held_locks_release_to(uint32 mark)
{
	pop_to(mark);
}

void
mgrepl_held_table_follows(Oid relid)
{
	stack[n_held - 1].follows = relid;
}

void
mgrepl_held_table_unlocked(Oid relid)
{
	uint32		first = n_held;

	if (first == 0 || stack[first - 1].follows != relid)
		return;
	while (first > 0 && OidIsValid(stack[first - 1].follows) &&
		   !CheckRelationOidLockedByMe(stack[first - 1].follows, AccessShareLock, true))
		first--;
	pop_to(first);
}

void
mgrepl_held_ahead_from(uint32 mark)
{
	ahead_at = mark;
	ahead_end = n_held;
	is_ahead_released = false;
}

bool
mgrepl_held_ahead_reach(mg_key row)
{
	const HeldKey *key;

	if (ahead_at >= ahead_end)
		return false;
	key = find(keys, (LockName) {mg_key_get_hash(row), MG_LOCK_ROW, 0});
	if (key == NULL || key->position < ahead_at || key->position >= ahead_end ||
		stack[key->position].key != key)
		return false;
	ahead_at = key->position;
	return n_held == ahead_end && ahead_at + 1 < ahead_end;
}

void
mgrepl_held_ahead_release(void)
{
	mgrepl_held_rows_release(ahead_at + 1);
	is_ahead_released = true;
}

bool
mgrepl_held_ahead_is_released(void)
{
	return is_ahead_released;
}

/* Subtransactions with higher numbers lie inside this one, and their locks are the last. */
void
mgrepl_held_locks_roll_back(SubTransactionId from)
{
	uint32		first = n_held;

	if (explicit_by >= from)
		explicit_by = InvalidSubTransactionId;
	while (first > 0 && stack[first - 1].by >= from)
		first--;
	pop_to(first);
}

void
mgrepl_held_locks_note_commit(uint64 seqno)
{
	commit_seqno = seqno;
}

void
mgrepl_held_locks_release(void)
{
	uint32		n = n_held;

	pop_to(0);
	commit_seqno = 0;
	explicit_by = InvalidSubTransactionId;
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
	if (cap_held > LOCKS_KEPT)
	{
		pfree(stack);
		stack = NULL;
		cap_held = 0;
	}
}

/* ---- session locks ---- */

static void
remove_session_key(const HeldKey *held)
{
	(void) hash_search(session_keys, &held->name, HASH_REMOVE, NULL);
	forget_fence_if_free();
}

bool
mgrepl_hold_session_lock(mg_lock_kind kind, uint64 key, mg_lock_mode mode, bool wait)
{
	mg_lock_op	lock = {.kind = kind,.mode = mode,.key = key};
	HeldKey    *held = enter(&session_keys, (LockName) {key, kind, mode});
	volatile bool granted = held->count > 0;

	lock.flags = MG_LOCK_SESSION | (wait ? 0 : MG_LOCK_NOWAIT);
	mgrepl_lock_fence_check();
	PG_TRY();
	{
		granted = granted || check_result(mgrepl_lock_request(&lock, 1), kind);
	}
	PG_FINALLY();
	{
		if (granted)
			held->count++;
		else
			remove_session_key(held);
	}
	PG_END_TRY();
	return granted;
}

static void
release_session_key(const HeldKey *held)
{
	mgrepl_lock_release_session(&(mg_lock_op) {
		.kind = held->name.kind,.mode = held->name.mode,.key = held->name.key
	});
	remove_session_key(held);
}

void
mgrepl_drop_session_lock(mg_lock_kind kind, uint64 key, mg_lock_mode mode)
{
	HeldKey    *held = find(session_keys, (LockName) {key, kind, mode});

	if (held != NULL && held->count > 1)
		held->count--;
	else if (held != NULL)
		release_session_key(held);
}

void
mgrepl_drop_session_locks(void)
{
	HASH_SEQ_STATUS status;
	const HeldKey *held;

	if (session_keys == NULL)
		return;
	hash_seq_init(&status, session_keys);
	while ((held = hash_seq_search(&status)) != NULL)
		release_session_key(held);
}
