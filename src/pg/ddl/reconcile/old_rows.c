/*
 * pg/ddl/reconcile/old_rows.c - old versions of rows, when another node's statement builds an index.
 *
 * PostgreSQL puts deleted rows into a new index, too, as long as some snapshot may see
 * them.  Which ones these are is each node's own: a backup that runs here keeps rows that the
 * origin has forgotten.  One of them can be what was deleted for the sake of the index: a
 * value that is too long for it, or on which its expression fails.
 *
 * So a statement that has failed with an index is tried again with the rows of the present
 * alone, as CONCURRENTLY takes them.  The index is marked as one over broken HOT chains is:
 * transactions that are older than the index do not use it.
 *
 * Long values are made as short as they can be, in any build in the replicated database, also
 * in a session's REINDEX or VACUUM FULL: the node that wrote one may hold it in another compression
 * (pg/apply/long.c).  So are those of a table that an applier writes anew.
 *
 * How: the heap's functions that give an index its rows, and that insert a row, are exchanged (pg/hooks/heap.c).
 */
#include "postgres.h"

#include "access/tableam.h"
#include "nodes/execnodes.h"
#include "utils/guc.h"
#include "utils/memutils.h"
#include "utils/rel.h"

#include "pg/ddl/reconcile/entries.h"
#include "pg/ddl/reconcile/old_rows.h"
#include "pg/node/error.h"
#include "pg/node/shmem.h"
#include "pg/patch/heap_callbacks.h"
#include "pg/util/compat.h"
#include "pg/util/run_as.h"
#include "pg/writeset/ready.h"
#include "pg/writeset/value_compression.h"

typedef struct Taker
{
	IndexBuildCallback callback;
	void	   *state;
	MemoryContext row_context;
	MgEntries  *entries;		/* NULL if the index is not hashed */
	bool		shrinks;
} Taker;

static void
give_short_row(Relation index, ItemPointer tid, Datum *values, bool *isnull, bool alive, void *arg)
{
	Taker	   *taker = arg;
	MemoryContext caller = MemoryContextSwitchTo(taker->row_context);

	if (taker->entries != NULL && alive)
		mgrepl_entries_add(taker->entries, tid, values, isnull);
	if (taker->shrinks)
		mgrepl_shrink_entry(index, values, isnull);
	MemoryContextSwitchTo(caller);
	taker->callback(index, tid, values, isnull, alive, taker->state);
	MemoryContextReset(taker->row_context);
}

double
mgrepl_ddl_old_rows_scan(Relation table, Relation index, IndexInfo *info, bool allow_sync, bool anyvisible, bool progress,
						 BlockNumber start, BlockNumber blocks, IndexBuildCallback callback, void *state, TableScanDesc scan)
{
	Taker		taker = {.callback = callback,.state = state};
	bool		as_concurrent = mgrepl_remedy_state.present_only && !info->ii_Concurrent && !anyvisible && scan == NULL;
	double		rows;

	mgrepl_remedy_state.has_built = true;
	taker.shrinks = as_concurrent ||
		(mgrepl_entry_may_be_long(index) && mgrepl_in_database() && mgrepl_clustered());
	if (!anyvisible && start == 0 && blocks == InvalidBlockNumber)
		taker.entries = mgrepl_entries_begin(table, index, info);
	if (!taker.shrinks && taker.entries == NULL)
		return mgrepl_heap.index_build_range_scan(table, index, info, allow_sync, anyvisible, progress, start, blocks, callback, state, scan);
	taker.row_context = AllocSetContextCreate(CurrentMemoryContext, "mgrepl index entry", ALLOCSET_DEFAULT_SIZES);
	info->ii_Concurrent |= as_concurrent;
	rows = mgrepl_heap.index_build_range_scan(table, index, info, allow_sync, anyvisible, progress, start, blocks, give_short_row, &taker, scan);
	if (as_concurrent)
	{
		info->ii_Concurrent = false;
		info->ii_BrokenHotChain = true;
	}
	if (taker.entries != NULL)
		mgrepl_entries_end(taker.entries);
	MemoryContextDelete(taker.row_context);
	return rows;
}

void
mgrepl_ddl_old_rows_insert(Relation table, TupleTableSlot *row, CommandId command, MgInsertOptions options, struct BulkInsertStateData *bulk)
{
	TupleTableSlot *shrunk = unlikely(OidIsValid(table->rd_rel->relrewrite)) && mgrepl_is_applier ? mgrepl_shrink_rewritten(row) : NULL;

	mgrepl_heap.tuple_insert(table, shrunk != NULL ? shrunk : row, command, options, bulk);
	if (shrunk == NULL)
		return;
	row->tts_tid = shrunk->tts_tid;
	ExecDropSingleTupleTableSlot(shrunk);
}

bool
mgrepl_ddl_try_without_old_rows(MgFailure *failure)
{
	if (!mgrepl_remedy_state.has_built || mgrepl_remedy_state.present_only)
		return false;

	/* Parallel workers would not know.  The setting ends with the statement. */
	mgrepl_set_local("max_parallel_maintenance_workers", "0");
	mgrepl_remedy_state.present_only = true;
	return true;
}

bool
mgrepl_ddl_is_without_old_rows(void)
{
	return mgrepl_remedy_state.present_only;
}
