/*
 * pg/lock/batch_rows.c - see batch_rows.h.
 *
 * The recent rows are a ring, indexed by position, and a set-associative index into it.  An entry
 * of the index counts only if the ring confirms it, so neither is ever cleared.  A row that is not
 * found is locked again, which is harmless.
 */
#include "postgres.h"

#include "access/xact.h"
#include "utils/memutils.h"

#include "pg/lock/batch_rows.h"
#include "pg/lock/lock_request.h"
#include "pg/node/batch_slots.h"
#include "pg/node/lock_slots.h"
#include "pg/node/order.h"
#include "pg/util/compat.h"
#include "pg/util/guc.h"

#define RECENT_ROWS		16384	/* the keys of several groups of rows that are locked ahead */
#define RECENT_SETS		8192
#define WAYS			4
#define RUNS_KEPT		64		/* a transaction with more frees their memory */

StaticAssertDecl(MG_BATCH_SLOT_WAKE + MG_VERIFY_ROWS_MAX <= MG_BATCH_SLOT_ROWS,
				 "a session that waits for room has woken the provider");

/* A search compares the tags first, because a read of the ring would miss the CPU's cache. */
typedef struct RecentSet
{
	uint32		ends[WAYS];		/* 1 + the position of a row, or 0 */
	uint32		tags[WAYS];		/* tag_of() that row */
} RecentSet;

typedef struct Recent
{
	mg_batch_row rows[RECENT_ROWS];
	RecentSet	sets[RECENT_SETS];
} Recent;

/* Consecutive rows of one subtransaction */
typedef struct Run
{
	SubTransactionId by;
	uint32		first;
} Run;

static struct
{
	uint32		count;
	uint32		first_recent;	/* the ring has the rows from this position on */
	Recent	   *recent;			/* allocated for the session's first batch */
	Run		   *runs;
	uint32		n_runs;
	uint32		cap_runs;
}			batch;

uint32
mgrepl_batch_generation(void)
{
	return mg_notice_filter_generation(mgrepl_notice_filter) +
		pg_atomic_read_u32(&mgrepl_lock_shared->restarts);
}

uint32
mgrepl_batch_rows_count(void)
{
	return batch.count;
}

/* ---- the session's record ---- */

static RecentSet *
set_of(uint64 key)
{
	return &batch.recent->sets[mg_key_get_hash(key) / 4 % RECENT_SETS];
}

static uint32
tag_of(uint64 key)
{
	return (uint32) (key / 4 / RECENT_SETS);
}

bool
mgrepl_batch_rows_find(MgBatchRow row, uint32 *position)
{
	uint64		name = mg_batch_row_name(mg_batch_row_make(row.key, row.mode));
	const RecentSet *set;
	uint32		newest = 0;

	if (batch.count == 0)
		return false;
	set = set_of(row.key);
	for (int way = 0; way < WAYS; way++)
	{
		uint32		end = set->ends[way];
		mg_batch_row held;

		if (set->tags[way] != tag_of(row.key))
			continue;
		if (end <= Max(batch.first_recent, newest) || end > batch.count)
			continue;
		held = batch.recent->rows[(end - 1) % RECENT_ROWS];
		if (mg_batch_row_name(held) == name && mg_batch_row_mode(held) >= row.mode)
			newest = end;
	}
	*position = newest - 1;
	return newest != 0;
}

/* Counts a row.  It replaces an entry of the index that has been cut, or else the oldest. */
static void
remember(MgBatchRow row)
{
	RecentSet  *set = set_of(row.key);
	int			victim = 0;
	uint32		highest_age = 0;

	for (int way = 0; way < WAYS; way++)
	{
		uint32		age = batch.count - set->ends[way]; /* wraps around if it has been cut */

		victim = age > highest_age ? way : victim;
		highest_age = Max(highest_age, age);
	}
	batch.recent->rows[batch.count % RECENT_ROWS] = mg_batch_row_make(row.key, row.mode);
	set->tags[victim] = tag_of(row.key);
	set->ends[victim] = ++batch.count;
	if (batch.count - batch.first_recent > RECENT_ROWS)
		batch.first_recent++;
}

/* Allocates what the next rows need, so that nothing fails once they are in the slot. */
static void
prepare_for(int n)
{
	SubTransactionId by = GetCurrentSubTransactionId();

	if (batch.count + n > MG_BATCH_ROWS_MAX)
		ereport(ERROR,
				(errcode(ERRCODE_PROGRAM_LIMIT_EXCEEDED),
				 errmsg("a transaction cannot hold more than %u row locks", MG_BATCH_ROWS_MAX),
				 errhint("Divide the work among several transactions.")));
	if (batch.recent == NULL)
		batch.recent = MemoryContextAllocZero(TopMemoryContext, sizeof(Recent));
	if (batch.n_runs > 0 && batch.runs[batch.n_runs - 1].first == batch.count)
		batch.n_runs--;
	if (batch.n_runs > 0 && batch.runs[batch.n_runs - 1].by == by)
		return;
	if (batch.n_runs == batch.cap_runs)
	{
		uint32		cap = Max(RUNS_KEPT, 2 * batch.cap_runs);

		batch.runs = batch.runs == NULL ? MemoryContextAlloc(TopMemoryContext, cap * sizeof(Run)) :
			repalloc_huge(batch.runs, cap * sizeof(Run));
		batch.cap_runs = cap;
	}
	batch.runs[batch.n_runs++] = (Run) {by, batch.count};
}

/* A run without rows is the last, and can belong to a subtransaction that has been rolled back. */
uint32
mgrepl_batch_rows_since(SubTransactionId from)
{
	uint32		first = batch.count;

	for (uint32 i = batch.n_runs; i > 0; i--)
	{
		if (batch.runs[i - 1].by < from && batch.runs[i - 1].first < batch.count)
			break;
		first = batch.runs[i - 1].first;
	}
	return first;
}

/* ---- the slot ---- */

typedef enum Check
{
	CHECK_FREE,					/* append the rows only if they need nothing else */
	CHECK_GENERATION			/* append them unless the batch lock is outdated */
} Check;

/* Returns true if no row needs a verification.  Sets *after to the seqno that they need. */
static bool
passes_filter(const MgBatchRows *rows, int n, mg_seqno *after)
{
	bool		passes = true;

	for (const MgBatchRow *row = rows->rows; row < rows->rows + n; row++)
		if (!mg_notice_filter_allows(mgrepl_notice_filter, rows->table, row->key, after))
			passes = false;
	return passes;
}

static bool
are_free(const MgBatchRows *rows)
{
	mg_seqno	committed = mgrepl_order_committed();
	mg_seqno	after = committed;

	return passes_filter(rows, rows->n, &after) && after == committed;
}

/* Returns with the mutex held.  The provider has taken the rows of all earlier transactions. */
static void
make_room(MgLockSlot *slot, MgBatchSlot *own, int n)
{
	for (;;)
	{
		SpinLockAcquire(&slot->mutex);
		if (own->first + own->n != batch.count)
		{
			own->first = batch.count;
			own->n = 0;
		}
		if (own->n + n <= MG_BATCH_SLOT_ROWS)
			return;
		SpinLockRelease(&slot->mutex);
		mgrepl_lock_await_provider();
	}
}

/* Returns false, and appends nothing, if the check fails. */
static bool
append(const MgBatchRows *rows, Check check)
{
	int			procno = MgMyProcno();
	MgLockSlot *slot = &mgrepl_lock_slots[procno];
	MgBatchSlot *own = &mgrepl_batch_slots[procno];
	bool		passes;
	bool		is_filling;

	MG_ASSERT(rows->n > 0 && rows->n <= MG_VERIFY_ROWS_MAX);
	prepare_for(rows->n);
	make_room(slot, own, rows->n);
	passes = (check != CHECK_FREE || are_free(rows)) &&
		rows->generation == mgrepl_batch_generation();
	is_filling = passes && own->n < MG_BATCH_SLOT_WAKE && own->n + rows->n >= MG_BATCH_SLOT_WAKE;
	for (int i = 0; passes && i < rows->n; i++)
		own->rows[own->n++] = mg_batch_row_make(rows->rows[i].key, rows->rows[i].mode);
	own->memory_bytes = (uint64) mgrepl_lock_memory_bytes;
	SpinLockRelease(&slot->mutex);

	for (int i = 0; passes && i < rows->n; i++)
		remember(rows->rows[i]);
	if (is_filling)
		mgrepl_lock_slot_notify();
	return passes;
}

void
mgrepl_batch_rows_cut(uint32 position)
{
	MgLockSlot *slot;
	MgBatchSlot *own;
	bool		tells;

	if (position >= batch.count)
		return;
	slot = &mgrepl_lock_slots[MgMyProcno()];
	own = &mgrepl_batch_slots[MgMyProcno()];
	SpinLockAcquire(&slot->mutex);
	tells = position < own->first;
	own->is_cut = own->is_cut || tells;
	own->first = Min(own->first, position);
	own->n = position - own->first;
	SpinLockRelease(&slot->mutex);
	if (tells)
		mgrepl_lock_slot_notify_soon();

	batch.count = position;
	batch.first_recent = Min(batch.first_recent, position);
	while (batch.n_runs > 0 && batch.runs[batch.n_runs - 1].first >= position)
		batch.n_runs--;
}

void
mgrepl_batch_rows_forget(void)
{
	batch.count = batch.first_recent = batch.n_runs = 0;
	if (batch.cap_runs <= RUNS_KEPT)
		return;
	pfree(batch.runs);
	batch.runs = NULL;
	batch.cap_runs = 0;
}

/* ---- adding ---- */

bool
mgrepl_batch_rows_try(const MgBatchRows *rows)
{
	return append(rows, CHECK_FREE);
}

/* Another node's batch can find these rows only after the provider has taken them. */
void
mgrepl_batch_rows_claim(const MgBatchRows *rows)
{
	if (!append(rows, CHECK_FREE) && append(rows, CHECK_GENERATION))
		mgrepl_lock_slot_notify_soon();
}

/* Verifies the rows that have been appended at "first", and cuts those that are not free. */
static MgBatchResult
verify(const MgBatchRows *rows, uint32 first, uint8 flags, int *n_added)
{
	mg_lock_op	op = {
		.type = MG_LOCK_VERIFY,.kind = MG_LOCK_BATCH,.flags = flags,.table = rows->table,
		.key = first,.value = rows->n
	};
	mg_lock_op	answer = mgrepl_lock_verify(&op);
	int			n_free = (int) answer.pid;
	mg_seqno	after = answer.value;

	mgrepl_batch_rows_cut(first + n_free);
	(void) passes_filter(rows, n_free, &after);
	if (answer.type != MG_LOCK_GRANT || rows->generation != mgrepl_batch_generation() ||
		(n_free > 0 && !mgrepl_lock_await_commit(after, flags)))
	{
		mgrepl_batch_rows_cut(first);
		return MG_BATCH_OUTDATED;
	}
	*n_added = n_free;
	if (answer.key != 0)
		return MG_BATCH_UNDECIDED;
	return n_free < rows->n ? MG_BATCH_CONFLICT : MG_BATCH_ADDED;
}

/* After an error, the rollback of the subtransaction cuts the rows that were not verified. */
MgBatchResult
mgrepl_batch_rows_add(const MgBatchRows *rows, uint8 flags, int *n_added)
{
	uint32		first = batch.count;

	*n_added = 0;
	if (append(rows, CHECK_FREE))
	{
		*n_added = rows->n;
		return MG_BATCH_ADDED;
	}
	return append(rows, CHECK_GENERATION) ? verify(rows, first, flags, n_added) : MG_BATCH_OUTDATED;
}
