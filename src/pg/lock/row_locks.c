/*
 * pg/lock/row_locks.c - see row_locks.h.
 *
 * The cluster's lock comes before the local one.  Otherwise the applier of the holder's writeset
 * would meet the local lock and abort the waiter.
 */
#include "postgres.h"

#include "access/heapam.h"
#include "access/multixact.h"
#include "access/tableam.h"
#include "access/xact.h"
#include "catalog/pg_am.h"
#include "miscadmin.h"
#include "storage/bufmgr.h"
#include "storage/procarray.h"
#include "utils/memutils.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

#include "pg/capture/install.h"
#include "pg/capture/keys.h"
#include "pg/capture/relation.h"
#include "pg/capture/unsent_locks.h"
#include "pg/lock/duplicates.h"
#include "pg/lock/held_locks.h"
#include "pg/lock/locks.h"
#include "pg/lock/row_locks.h"
#include "pg/node/counters.h"
#include "pg/node/shmem.h"
#include "pg/patch/foreign_keys.h"
#include "pg/patch/heap_callbacks.h"
#include "pg/shortcut/choose.h"
#include "pg/shortcut/unlocked.h"
#include "pg/submit/takeover.h"
#include "pg/util/compat.h"

bool		mgrepl_row_locks_at_last_row = false;

/* The locks before the last speculative insertion; an index function may insert, too. */
static const TupleTableSlot *speculative_row = NULL;
static uint32 speculative_mark;

static TimestampTz deferring_statement = 0;

/* A name under which a row has been locked, and the transaction's locks before that */
typedef struct HeldName
{
	mg_key		key;			/* 0: none */
	uint32		mark;
} HeldName;

static const HeldName no_name = {.mark = PG_UINT32_MAX};

/* See mgrepl_row_locks_adopt(). */
static HeldName adopted = {.mark = PG_UINT32_MAX};

bool
mgrepl_row_locks_apply(Relation rel)
{
	return mgrepl_held_locks_apply() && mgrepl_locks_may_travel(rel) &&
		rel->rd_createSubid == InvalidSubTransactionId && mgrepl_capture_is_installed(rel);
}

/* Returns false if the rows get no locks. */
static bool
begin_work(MgRowLocks *work, Relation rel)
{
	*work = (MgRowLocks) {.rel = rel,.mark = mgrepl_held_locks_mark()};
	if (!mgrepl_row_locks_apply(rel))
		return false;
	mgrepl_shortcut_before_row(rel);
	work->keys = mgrepl_relation_get(rel)->keys;
	if (mgrepl_holds_all_rows(mgrepl_keys_table(work->keys)))
		return false;
	work->context = AllocSetContextCreate(CurrentMemoryContext, "mgrepl row locks",
										  ALLOCSET_DEFAULT_SIZES);
	work->caller = MemoryContextSwitchTo(work->context);
	return true;
}

/* Returns true if the leader will check the keys at the commit instead. */
static bool
stays_unlocked(const MgRowLocks *work)
{
	if (work->by_content)
		mgrepl_unlocked_stop();
	return mgrepl_unlocked_note_keys(work->list.keys, work->list.n);
}

static bool
hold(MgRowLocks *work, mg_lock_mode table_mode, bool wait)
{
	return mgrepl_hold_rows(mgrepl_keys_table(work->keys), table_mode, work->list.keys,
							work->list.n, wait);
}

static void
end_work(MgRowLocks *work)
{
	MemoryContextSwitchTo(work->caller);
	MemoryContextDelete(work->context);
}

/* Could the heap have to wait for a transaction of this node?  The row must be in a buffer. */
static bool
is_busy_here(TupleTableSlot *row)
{
	BufferHeapTupleTableSlot *slot = (BufferHeapTupleTableSlot *) row;
	uint16		infomask;
	TransactionId xmax;

	LockBuffer(slot->buffer, BUFFER_LOCK_SHARE);
	infomask = slot->base.tuple->t_data->t_infomask;
	xmax = HeapTupleHeaderGetRawXmax(slot->base.tuple->t_data);
	LockBuffer(slot->buffer, BUFFER_LOCK_UNLOCK);
	if ((infomask & HEAP_XMAX_INVALID) != 0 || HEAP_LOCKED_UPGRADED(infomask))
		return false;
	if ((infomask & HEAP_XMAX_IS_MULTI) != 0)
		return MultiXactIdIsRunning(xmax, HEAP_XMAX_IS_LOCKED_ONLY(infomask));
	return !TransactionIdIsCurrentTransactionId(xmax) && TransactionIdIsInProgress(xmax);
}

/* To wait for this row while later ones are locked would break the statement's order. */
static void
reach_row(mg_key key, TupleTableSlot *row)
{
	if (mgrepl_held_ahead_reach(key) && is_busy_here(row))
		mgrepl_held_ahead_release();
}

/* ---- writing ---- */

void
mgrepl_row_locks_defer_references(void)
{
	deferring_statement = GetCurrentStatementStartTimestamp();
}

/* Returns the number of keys that precede the value both in the list and in this node's checks. */
static int
count_earlier_keys(const MgKeyList *list, const MgAddedValue *value)
{
	int			n = value->position;
	ListCell   *cell;

	foreach(cell, list->added)
	{
		const MgAddedValue *other = lfirst(cell);

		if (other->row == value->row && other->index > value->index)
			n = Min(n, other->position);
	}
	return n;
}

/*
 * Waits for the keys that PostgreSQL would wait for before it checks the value.  Those that would
 * be out of the list's order are not locked, because that could deadlock with another node.
 */
static void
await_earlier_keys(const MgKeyList *list, const MgAddedValue *value)
{
	int			n = count_earlier_keys(list, value);
	ListCell   *cell;

	(void) mgrepl_hold_rows(list->keys[0].table, MG_LOCK_ROW_EXCLUSIVE, list->keys, n, true);
	foreach(cell, list->added)
	{
		const MgAddedValue *other = lfirst(cell);

		if (other == value)
			break;
		if (other->position >= n && !mgrepl_holds_value(&list->keys[other->position]))
			mgrepl_await_values(&list->keys[other->position], 1);
	}
}

/* Returns true if the value is a duplicate, and no other node is freeing it. */
static bool
stays_duplicate(const MgRowLocks *work, const MgAddedValue *value)
{
	const mg_row_key *key = &work->list.keys[value->position];

	if (mgrepl_holds_value(key) || !mgrepl_is_duplicate(work->rel, value))
		return false;
	await_earlier_keys(&work->list, value);

	/* An UPDATE can free a value and add an equal one. */
	if (mgrepl_holds_value(key))
		return false;
	mgrepl_await_values(key, 1);
	return mgrepl_is_duplicate(work->rel, value);
}

/* The value keeps its entry in the list, with the position -1. */
static void
remove_key_of(MgKeyList *list, MgAddedValue *value)
{
	int			position = value->position;
	ListCell   *cell;

	list->n--;
	memmove(&list->keys[position], &list->keys[position + 1],
			(list->n - position) * sizeof(mg_row_key));
	value->position = -1;
	foreach(cell, list->added)
	{
		MgAddedValue *other = lfirst(cell);

		if (other->position > position)
			other->position--;
	}
}

/*
 * Removes the values that PostgreSQL is going to reject from the list.  Their locks would wait for
 * transactions that only lock or reference the existing row, which one server does not do.  The
 * error makes the later keys needless too, unless one of them can be the arbiter of ON CONFLICT.
 */
static void
omit_duplicates(MgRowLocks *work, bool is_speculative)
{
	MgKeyList  *list = &work->list;
	ListCell   *cell;

	foreach(cell, list->added)
	{
		MgAddedValue *value = lfirst(cell);

		if (!stays_duplicate(work, value))
			continue;
		mgrepl_count_shortcut(MG_COUNTER_SHORTCUT_DUPLICATE, 1);
		work->referenced.n = 0;
		if (!is_speculative)
		{
			list->n = count_earlier_keys(list, value);
			return;
		}
		remove_key_of(list, value);
	}
}

static void
hold_for_write(MgRowLocks *work, bool is_speculative)
{
	const MgKeyList *referenced = &work->referenced;

	MemoryContextSwitchTo(work->caller);
	if (stays_unlocked(work))
		return;

	/* No other node has these keys, so the lock on a duplicate waits for nobody. */
	if (mgrepl_hold_in_batch(mgrepl_keys_table(work->keys), work->list.keys, work->list.n))
		return;
	if (work->drawn.n > 0)
		mgrepl_claim_rows(work->drawn.keys, work->drawn.n);
	MemoryContextSwitchTo(work->context);

	/* No other node has a kept row either, so a load need not search for duplicates. */
	if (work->list.added != NIL &&
		(is_speculative || !mgrepl_rows_of_load_are_kept(work->list.keys, work->list.n)))
		omit_duplicates(work, is_speculative);
	MemoryContextSwitchTo(work->caller);

	/* A foreign key check must not hold its table while it waits for a reservation. */
	if (referenced->n > 0 && pg_atomic_read_u32(&mgrepl_shared->reservations.n) == 0 &&
		deferring_statement != GetCurrentStatementStartTimestamp())
		mgrepl_try_rows(work->list.keys, work->list.n, referenced->keys, referenced->n);
	(void) hold(work, MG_LOCK_ROW_EXCLUSIVE, true);
}

/*
 * ON CONFLICT must find another node's row even if its key comes from this node's block.  So must a
 * single statement, which may be running again because of that row.
 */
static void
list_new_row(MgRowLocks *work, TupleTableSlot *row, bool evaluate, bool is_speculative)
{
	mgrepl_keys_to_lock(work->keys, work->rel, NULL, row, evaluate, &work->list);
	if (!is_speculative && IsTransactionBlock())
		mgrepl_keys_drawn(work->keys, work->rel, row, &work->drawn);
	if (!is_speculative || mgrepl_row_locks_at_last_row)
		mgrepl_keys_referenced(work->keys, work->rel, NULL, row, &work->referenced);
}

/*
 * The usual case of a large load, which allocates nothing.  Returns false if a row needs the
 * general way; the rows before it are then locked.
 */
static bool
insert_in_batch(MgRowLocks *work, Relation rel, TupleTableSlot **rows, int n)
{
	static MemoryContext scratch = NULL;	/* for hash functions */
	const MgRelKeys *keys;

	if (!mgrepl_holds_batch_lock() || !mgrepl_row_locks_apply(rel))
		return false;
	*work = (MgRowLocks) {.rel = rel,.mark = mgrepl_held_locks_mark()};
	keys = mgrepl_relation_get(rel)->keys;
	if (scratch == NULL)
		scratch = AllocSetContextCreate(TopMemoryContext, "mgrepl new keys", ALLOCSET_SMALL_SIZES);
	for (int i = 0; i < n; i++)
	{
		mg_row_key	names[MG_SIMPLE_KEYS_MAX];
		MemoryContext caller = MemoryContextSwitchTo(scratch);
		int			n_names = mgrepl_keys_of_new_row(keys, rows[i], names);

		MemoryContextSwitchTo(caller);
		MemoryContextReset(scratch);
		if (n_names < 0 || !mgrepl_hold_in_batch(mgrepl_keys_table(keys), names, n_names))
			return false;
	}
	return true;
}

void
mgrepl_row_locks_before_insert(MgRowLocks *work, Relation rel, TupleTableSlot **rows, int n,
							   bool is_speculative)
{
	if (!insert_in_batch(work, rel, rows, n) && begin_work(work, rel))
	{
		for (int i = 0; i < n; i++)
			list_new_row(work, rows[i], true, is_speculative);
		hold_for_write(work, is_speculative);
	}
	if (is_speculative)
	{
		speculative_row = rows[0];
		speculative_mark = work->mark;
	}
}

void
mgrepl_row_locks_before_change(MgRowLocks *work, MgOldRow *old, TupleTableSlot *new_row)
{
	Relation	rel = old->rel;
	TupleTableSlot *old_row;

	if (!begin_work(work, rel))
		return;
	old_row = mgrepl_old_row_fetch(old);
	if (old_row != NULL)
		mgrepl_keys_to_lock(work->keys, rel, old_row, new_row, true, &work->list);
	if (work->list.n > 0)
	{
		work->by_content = mgrepl_keys_locked_by_content(work->keys, old_row);
		reach_row(work->list.keys[0].key, old_row);
		if (new_row != NULL && mgrepl_row_locks_at_last_row)
			mgrepl_keys_referenced(work->keys, rel, old_row, new_row, &work->referenced);
		if (work->referenced.n > 0 && is_busy_here(old_row))
			work->referenced.n = 0;
	}
	hold_for_write(work, false);
}

/* A row that is gone is not locked on one server either. */
static TM_Result
release_if_gone(TM_Result result, uint32 mark)
{
	if (result == TM_Deleted || result == TM_WouldBlock)
		mgrepl_held_rows_release(mark);
	return result;
}

/* An outdated content may become the name of any row, so its lock is not kept. */
void
mgrepl_row_locks_after_write(MgRowLocks *work, TM_Result result)
{
	if (work->context == NULL)
		return;
	if (result == TM_Deleted || (result == TM_Updated && work->by_content))
		mgrepl_held_rows_release(work->mark);
	end_work(work);
}

/* As on one server, such an insertion keeps no lock. */
void
mgrepl_row_locks_after_conflict(const TupleTableSlot *row)
{
	if (row == speculative_row)
		mgrepl_held_rows_release(speculative_mark);
}

void
mgrepl_row_locks_prefetch(Relation rel, CmdType command, TupleTableSlot **rows, int n)
{
	MgRowLocks	work;

	if (!begin_work(&work, rel))
		return;
	for (int i = 0; i < n; i++)
		if (command == CMD_INSERT)
			list_new_row(&work, rows[i], false, false);
		else
			mgrepl_keys_to_lock(work.keys, rel, rows[i], command == CMD_DELETE ? NULL : rows[i],
								false, &work.list);
	hold_for_write(&work, false);
	if (command != CMD_INSERT)
		mgrepl_held_ahead_from(work.mark);
	end_work(&work);
}

bool
mgrepl_row_locks_await_values(Relation rel, TupleTableSlot *row, const List *arbiters)
{
	MgRowLocks	work;

	if (!begin_work(&work, rel))
		return false;
	mgrepl_unlocked_stop();
	mgrepl_keys_existing(work.keys, row, arbiters, &work.list);
	mgrepl_await_values(work.list.keys, work.list.n);
	end_work(&work);
	return true;
}

/* ---- locking ---- */

/* Lists the row's names, and returns the first: 0 if it is deleted or no other node can find it. */
static mg_row_key
key_of_newest(MgRowLocks *work, ItemPointerData tid, mg_key_strength strength)
{
	TupleTableSlot *row = table_slot_create(work->rel, NULL);
	bool		found = table_tuple_fetch_row_version(work->rel, &tid, SnapshotSelf, row);
	mg_row_key	key = {0};

	/* The latest version can be replaced before it is fetched. */
	while (!found)
	{
		TableScanDesc scan = table_beginscan_tid(work->rel, SnapshotSelf);
		ItemPointerData before = tid;

		table_tuple_get_latest_tid(scan, &tid);
		table_endscan(scan);
		if (ItemPointerEquals(&tid, &before))
			break;
		found = table_tuple_fetch_row_version(work->rel, &tid, SnapshotSelf, row);
	}
	work->newest = tid;
	if (found)
		key = mgrepl_keys_row_to_lock(work->keys, row, strength);
	work->by_content = key.key != 0 && mgrepl_keys_locked_by_content(work->keys, row);

	/* A lock on a name that each update changes must block updates; see heap_mode_for(). */
	if (work->by_content && strength == MG_KEY_KEY_SHARE)
		key.key = mg_key_make(key.key, MG_KEY_SHARE);
	if (key.key != 0)
		reach_row(key.key, row);
	work->list.n = 0;
	mgrepl_keys_list_names(work->keys, row, key, &work->list);
	ExecDropSingleTupleTableSlot(row);
	return key;
}

/* The last holder may have changed the key, so the row is looked up again after each request. */
static bool
lock_newest(MgRowLocks *work, ItemPointerData tid, mg_key_strength strength, bool wait,
			HeldName held)
{
	for (mg_row_key key; (key = key_of_newest(work, tid, strength)).key != 0; held.key = key.key)
	{
		if (key.key == held.key)
			return true;
		mgrepl_held_rows_release(held.mark);	/* the outdated key */
		held.mark = mgrepl_held_locks_mark();
		if (!stays_unlocked(work) && !hold(work, MG_LOCK_ROW_SHARE, wait))
			return false;
		if (mgrepl_held_locks_mark() == held.mark)
			break;
	}
	return true;
}

bool
mgrepl_row_locks_name(Relation rel, ItemPointer tid, mg_key_strength strength, mg_row_key *name)
{
	MgRowLocks	work;

	if (rel->rd_rel->relam != HEAP_TABLE_AM_OID || !begin_work(&work, rel))
		return false;
	*name = key_of_newest(&work, *tid, strength);
	end_work(&work);
	return name->key != 0 && !work.by_content && work.list.n == 1;
}

void
mgrepl_row_locks_adopt(mg_key name, uint32 mark)
{
	adopted = (HeldName) {name, mark};
}

/*
 * FOR KEY SHARE acts as FOR SHARE on a row that is named by its content.  The heap must do the
 * same, because an update on this node would otherwise rename the row beside the lock.
 */
static LockTupleMode
heap_mode_for(const MgRowLocks *work, LockTupleMode mode)
{
	return work->by_content && mode == LockTupleKeyShare ? LockTupleShare : mode;
}

TM_Result
mgrepl_row_locks_lock(Relation rel, ItemPointer tid, Snapshot snapshot, TupleTableSlot *row,
					  CommandId command, LockTupleMode mode, LockWaitPolicy policy, uint8 flags,
					  TM_FailureData *failure)
{
	HeldName	held = adopted;
	uint32		mark = Min(held.mark, mgrepl_held_locks_mark());
	TM_Result	result;
	MgRowLocks	work;
	mg_key_strength strength = mgrepl_locks_strength_of_mode(mode);
	LockTupleMode heap_mode = mode;

	adopted = no_name;
	while (begin_work(&work, rel))
	{
		bool		granted = lock_newest(&work, *tid, strength, policy == LockWaitBlock, held);

		held = no_name;
		end_work(&work);
		if (!granted && policy == LockWaitError)
			ereport(ERROR,
					(errcode(ERRCODE_LOCK_NOT_AVAILABLE),
					 errmsg("could not obtain lock on row in relation \"%s\"",
							RelationGetRelationName(rel))));
		if (!granted)
			return release_if_gone(TM_WouldBlock, mark);
		heap_mode = heap_mode_for(&work, mode);
		if (!work.by_content || (flags & TUPLE_LOCK_FLAG_FIND_LAST_VERSION) == 0)
			break;

		/* Each update renames such a row, so the heap must not lock a later version by itself. */
		mgrepl_takeover_enter(rel);
		if (mgrepl_heap.tuple_lock(rel, &work.newest, snapshot, row, command, heap_mode, policy, 0,
								   failure) != TM_Updated)
			break;
		mgrepl_held_rows_release(mark);
		CHECK_FOR_INTERRUPTS();
	}
	mgrepl_takeover_enter(rel);
	result = mgrepl_heap.tuple_lock(rel, tid, snapshot, row, command, heap_mode, policy, flags,
									failure);
	if (result == TM_Ok && !mgrepl_foreign_key_is_lock(mode))
		mgrepl_unsent_row_locked(rel, &row->tts_tid, mode);
	else if (result == TM_Ok && heap_mode != mode)
		mgrepl_unsent_note();	/* appliers check the foreign key with FOR KEY SHARE */

	/* A transaction of this node may have changed the key while the heap waited for it. */
	if (result == TM_Ok && failure->traversed && policy == LockWaitBlock &&
		begin_work(&work, rel))
	{
		(void) lock_newest(&work, row->tts_tid, strength, true, no_name);
		end_work(&work);
	}
	return release_if_gone(result, mark);
}
