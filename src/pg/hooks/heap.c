/*
 * pg/hooks/heap.c - see heap.h.
 *
 * writeset/cost counts each change of a row, and capture/short_rows completes its values.  It then
 * has these steps, in this order:
 *
 *	1. lock/row_locks computes the row's keys and locks them in the cluster.  For a speculative
 *	   insertion, lock/on_conflict then allows for rows that have arrived during the wait.
 *	2. submit/takeover waits while a prepared transaction passes to its applier.
 *	3. ddl/reconcile/old_rows shortens the row, if an applier rewrites the table.
 *	4. The heap makes the change, which capture/unsent_locks notes.
 *	5. lock/row_locks releases needless locks.
 *	6. capture/written captures the row.  A speculative insertion counts when it has succeeded.
 *	7. capture/stream sends the captured rows, if there are enough.
 */
#include "postgres.h"

#include "access/tableam.h"
#include "utils/snapmgr.h"

#include "pg/capture/short_rows.h"
#include "pg/capture/stream.h"
#include "pg/capture/unsent_locks.h"
#include "pg/capture/written.h"
#include "pg/ddl/early.h"
#include "pg/ddl/reconcile/old_rows.h"
#include "pg/hooks/heap.h"
#include "pg/lock/cluster_locks.h"
#include "pg/lock/held_locks.h"
#include "pg/lock/locks.h"
#include "pg/lock/on_conflict.h"
#include "pg/lock/row_locks.h"
#include "pg/patch/foreign_keys.h"
#include "pg/patch/heap_callbacks.h"
#include "pg/shortcut/state.h"
#include "pg/submit/takeover.h"
#include "pg/util/compat.h"
#include "pg/writeset/cost.h"
#include "pg/writeset/ddl_inside.h"
#include "pg/writeset/write_counts.h"

/* Without cluster-wide locks, other nodes' sessions would keep running into the rows. */
static void
stream_rows(void)
{
	if (mgrepl_open.open && mgrepl_held_locks_apply() && !mgrepl_statement_took_shortcut())
		mgrepl_stream_advance();
}

static void
insert_row(Relation rel, TupleTableSlot *row, CommandId command, MgInsertOptions options,
		   struct BulkInsertStateData *bulk)
{
	MgRowLocks	locks;

	mgrepl_cost_note_rows(rel, 1);
	mgrepl_short_rows_complete(rel, row);
	mgrepl_row_locks_before_insert(&locks, rel, &row, 1, false);
	mgrepl_takeover_enter(rel);
	mgrepl_ddl_old_rows_insert(rel, row, command, options, bulk);
	mgrepl_row_locks_after_write(&locks, TM_Ok);
	mgrepl_written_inserted(rel, &row, 1);
	stream_rows();
}

static void
insert_rows(Relation rel, TupleTableSlot **rows, int n, CommandId command,
			MgInsertOptions options, struct BulkInsertStateData *bulk)
{
	MgRowLocks	locks;

	mgrepl_cost_note_rows(rel, n);
	for (int i = 0; i < n; i++)
		mgrepl_short_rows_complete(rel, rows[i]);
	mgrepl_row_locks_before_insert(&locks, rel, rows, n, false);
	mgrepl_takeover_enter(rel);
	mgrepl_heap.multi_insert(rel, rows, n, command, options, bulk);
	mgrepl_row_locks_after_write(&locks, TM_Ok);
	mgrepl_written_inserted(rel, rows, n);
	stream_rows();
}

static void
insert_speculative(Relation rel, TupleTableSlot *row, CommandId command, MgInsertOptions options,
				   struct BulkInsertStateData *bulk, uint32 token)
{
	MgRowLocks	locks;

	mgrepl_cost_note_rows(rel, 1);
	mgrepl_short_rows_complete(rel, row);
	mgrepl_row_locks_before_insert(&locks, rel, &row, 1, true);
	mgrepl_on_conflict_before_insert(rel, row);
	mgrepl_takeover_enter(rel);
	mgrepl_heap.tuple_insert_speculative(rel, row, command, options, bulk, token);
	mgrepl_row_locks_after_write(&locks, TM_Ok);
}

static void
complete_speculative(Relation rel, TupleTableSlot *row, uint32 token, bool succeeded)
{
	mgrepl_heap.tuple_complete_speculative(rel, row, token, succeeded);
	mgrepl_on_conflict_after_insert(row, succeeded);
	if (succeeded)
	{
		mgrepl_written_inserted(rel, &row, 1);
		stream_rows();
		return;
	}
	mgrepl_write_counts_note_withdrawn(RelationGetRelid(rel));
	mgrepl_row_locks_after_conflict(row);
}

/* The last steps of an update or a deletion.  Returns "result". */
static TM_Result
finish_change(MgOldRow *old, TupleTableSlot *new, TM_Result result)
{
	if (result == TM_Ok)
	{
		mgrepl_written_replaced(old, new);
		stream_rows();
	}
	mgrepl_old_row_release(old);
	return result;
}

static TM_Result
update_row(Relation rel, ItemPointer tid, TupleTableSlot *row, MG_UPDATE_PARAMETERS,
		   LockTupleMode *mode, MgUpdateIndexes *indexes)
{
	MgOldRow	old = mgrepl_old_row_at(rel, *tid); /* "tid" can point into the slot */
	MgRowLocks	locks;
	TM_Result	result;

	mgrepl_cost_note_rows(rel, 1);
	mgrepl_short_rows_complete(rel, row);
	mgrepl_row_locks_before_change(&locks, &old, row);
	mgrepl_takeover_enter(rel);
	result = mgrepl_heap.tuple_update(rel, tid, row, MG_UPDATE_ARGUMENTS, mode, indexes);
	if (result == TM_Ok)
		mgrepl_unsent_row_sent(rel, tid, *mode);
	mgrepl_row_locks_after_write(&locks, result);
	return finish_change(&old, row, result);
}

static TM_Result
delete_row(Relation rel, ItemPointer tid, MG_DELETE_PARAMETERS)
{
	MgOldRow	old = mgrepl_old_row_at(rel, *tid);
	MgRowLocks	locks;
	TM_Result	result;

	mgrepl_cost_note_rows(rel, 1);
	mgrepl_row_locks_before_change(&locks, &old, NULL);
	mgrepl_takeover_enter(rel);
	result = mgrepl_heap.tuple_delete(rel, tid, MG_DELETE_ARGUMENTS);
	if (result == TM_Ok)
		mgrepl_unsent_row_sent(rel, tid, LockTupleExclusive);
	mgrepl_row_locks_after_write(&locks, result);
	return finish_change(&old, NULL, result);
}

/*
 * Locks the existing row for ON CONFLICT DO SELECT.  PostgreSQL locks only the version that it has
 * just found, and KEY SHARE succeeds even if an update has replaced that.  Here a wait for the
 * cluster lies in between.  So the lock follows an open update, and a committed one counts as a
 * conflict.  The executor then searches again or raises 40001, without reading "failure".
 */
static TM_Result
lock_selected_row(Relation rel, ItemPointer tid, Snapshot snapshot, TupleTableSlot *row,
				  CommandId command, LockTupleMode mode, LockWaitPolicy policy, uint8 flags,
				  TM_FailureData *failure)
{
	bool		permits_updates = mode == LockTupleKeyShare;
	TM_Result	result;

	if (permits_updates)
		flags |= TUPLE_LOCK_FLAG_LOCK_UPDATE_IN_PROGRESS;
	mgrepl_cluster_locks_reserve_row(rel, *tid, mode);
	result = mgrepl_row_locks_lock(rel, tid, snapshot, row, command, mode, policy, flags, failure);
	if (result != TM_Ok)
		return result;
	mgrepl_locks_note_row(rel, &row->tts_tid, mode);
	if (permits_updates && !table_tuple_satisfies_snapshot(rel, row, SnapshotSelf))
		return TM_Updated;
	return TM_Ok;
}

/* Reports the locks that belong in the writeset, but that no LockRows node sees. */
static TM_Result
lock_row(Relation rel, ItemPointer tid, Snapshot snapshot, TupleTableSlot *row, CommandId command,
		 LockTupleMode mode, LockWaitPolicy policy, uint8 flags, TM_FailureData *failure)
{
	TM_Result	result;

	if (mgrepl_on_conflict_selects(rel, row))
		return lock_selected_row(rel, tid, snapshot, row, command, mode, policy, flags, failure);
	result = mgrepl_row_locks_lock(rel, tid, snapshot, row, command, mode, policy, flags, failure);
	if (result == TM_Ok && mgrepl_foreign_key_is_lock(mode))
	{
		mgrepl_locks_note_referenced(rel, &row->tts_tid);
		mgrepl_takeover_leave();	/* no ExecutorFinish follows a direct check */
	}
	return result;
}

static TableScanDesc
begin_scan(Relation rel, Snapshot snapshot, int n_keys, struct ScanKeyData *keys,
		   ParallelTableScanDesc parallel, uint32 flags)
{
	if (unlikely(mgrepl_ddl_inside.everywhere))
		mgrepl_ddl_early_note_scan(rel);
	return mgrepl_heap.scan_begin(rel, snapshot, n_keys, keys, parallel, flags);
}

void
mgrepl_heap_hooks_install(void)
{
	TableAmRoutine ours = *GetHeapamTableAmRoutine();

	ours.scan_begin = begin_scan;
	ours.tuple_insert = insert_row;
	ours.multi_insert = insert_rows;
	ours.tuple_insert_speculative = insert_speculative;
	ours.tuple_complete_speculative = complete_speculative;
	ours.tuple_update = update_row;
	ours.tuple_delete = delete_row;
	ours.tuple_lock = lock_row;
	ours.index_fetch_tuple = mgrepl_on_conflict_fetch;
	ours.index_build_range_scan = mgrepl_ddl_old_rows_scan;
	mgrepl_heap_callbacks_replace(&ours);
}
