/*
 * pg/locks.c - see locks.h.
 *
 * How: the executor locks rows in nodes of one type, LockRows, and remembers the
 * address of the row that it has just locked.  Each such node of a query gets a
 * function around its own that reads this address.  So it does not matter where
 * the query stands: in a function, a trigger, a cursor, below a view.  Which row
 * it is, and whether the transaction has changed it meanwhile, is asked at COMMIT
 * only, and only if there is a writeset.
 *
 * Savepoints: what was locked in one that was rolled back is no longer locked,
 * but still noted.  Its row may be another one by then, or gone; a lock too many
 * only makes others retry.
 *
 * The lock of a referenced row that a foreign key's check takes is not noted: it
 * has its key already (pg/keys.h), and other nodes take it by themselves.  But they
 * would not find a row that was found by the session's settings, such as its time zone.
 *
 * Not seen, as they go through no LockRows node: the row that ON CONFLICT DO
 * UPDATE ... WHERE leaves alone, one whose BEFORE trigger prevents the change, and one
 * that does not match any more when it has been waited for.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/relation.h"
#include "access/tableam.h"
#include "access/xact.h"
#include "executor/executor.h"
#include "miscadmin.h"
#include "nodes/nodeFuncs.h"
#include "optimizer/optimizer.h"
#include "storage/lmgr.h"
#include "utils/hsearch.h"
#include "utils/memutils.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

#include "pg/capture.h"
#include "pg/cluster_locks.h"
#include "pg/ddl_plan.h"
#include "pg/locks.h"
#include "pg/ready.h"
#include "pg/shmem.h"

#define ROWS_AT_FIRST	16

/* Of a table: ROW SHARE at least is what a lock of its rows takes. */
#define MODE_FOR_ROWS	ExclusiveLock

/* The addresses of rows mean something within one file of a table only. */
typedef struct MgLockedKey
{
	Oid			relid;
	Oid			file;
} MgLockedKey;

typedef struct MgLockedTable
{
	MgLockedKey key;
	LOCKMODE	mode;			/* of the table as a whole; NoLock: its rows */
	uint32		n;
	uint32		cap;
	uint64	   *rows;			/* block << 32 | offset << 16 | mg_key_strength */
} MgLockedTable;

static HTAB *tables = NULL;		/* in locks_cxt */
static MemoryContext locks_cxt = NULL;	/* ends with the transaction */
static MgLockedTable *latest = NULL;
static uint32 n_rows = 0;		/* of all tables */

/* What every LockRows node does. */
static ExecProcNodeMtd lock_rows = NULL;

/* ---- noting ---- */

static MgLockedTable *
table_entry(Oid relid, Oid file)
{
	MgLockedKey key = {relid, file};
	bool		known;

	if (latest != NULL && latest->key.relid == relid && latest->key.file == file)
		return latest;
	if (tables == NULL)
	{
		HASHCTL		ctl = {0};

		locks_cxt = AllocSetContextCreate(TopTransactionContext, "mgrepl locks", ALLOCSET_SMALL_SIZES);
		ctl.keysize = sizeof(MgLockedKey);
		ctl.entrysize = sizeof(MgLockedTable);
		ctl.hcxt = locks_cxt;
		tables = hash_create("mgrepl locked tables", 16, &ctl, HASH_ELEM | HASH_BLOBS | HASH_CONTEXT);
	}
	latest = hash_search(tables, &key, HASH_ENTER, &known);
	if (!known)
		memset((char *) latest + sizeof(key), 0, sizeof(*latest) - sizeof(key));
	return latest;
}

static void
note_table(MgLockedTable *table, LOCKMODE mode)
{
	table->mode = Max(table->mode, mode);
	if (table->mode < MODE_FOR_ROWS || table->rows == NULL)
		return;
	n_rows -= table->n;
	pfree(table->rows);
	table->rows = NULL;
	table->n = table->cap = 0;
}

static void
note_row(Relation rel, const ItemPointerData *tid, mg_key_strength strength)
{
	MgLockedTable *table = table_entry(RelationGetRelid(rel), rel->rd_rel->relfilenode);

	if (table->mode >= MODE_FOR_ROWS)
		return;
	if (n_rows == MG_LOCKED_ROWS_MAX)
	{
		note_table(table, MODE_FOR_ROWS);
		return;
	}
	if (table->n == table->cap)
	{
		uint32		cap = Max(ROWS_AT_FIRST, 2 * table->cap);

		table->rows = table->rows == NULL ? MemoryContextAlloc(locks_cxt, cap * sizeof(uint64)) :
			repalloc(table->rows, cap * sizeof(uint64));
		table->cap = cap;
	}
	table->rows[table->n++] = (uint64) ItemPointerGetBlockNumber(tid) << 32 |
		(uint64) ItemPointerGetOffsetNumber(tid) << 16 | strength;
	n_rows++;
}

static TupleTableSlot *
lock_and_note(PlanState *state)
{
	TupleTableSlot *slot = mgrepl_cluster_locks_apply() ?
		mgrepl_cluster_locks_next((LockRowsState *) state, lock_rows) : lock_rows(state);
	ListCell   *cell;

	if (TupIsNull(slot))
		return slot;
	foreach(cell, ((LockRowsState *) state)->lr_arowMarks)
	{
		const ExecRowMark *mark = ((ExecAuxRowMark *) lfirst(cell))->rowmark;

		if (mark->ermActive && ItemPointerIsValid(&mark->curCtid) && mgrepl_locks_may_travel(mark->relation))
			note_row(mark->relation, &mark->curCtid, mgrepl_locks_strength(mark->markType));
	}
	return slot;
}

static bool
wrap_node(PlanState *state, void *context)
{
	if (IsA(state, LockRowsState) && state->ExecProcNodeReal != lock_and_note)
	{
		if (lock_rows == NULL)
			lock_rows = state->ExecProcNodeReal;
		if (state->ExecProcNodeReal != lock_rows)
			elog(ERROR, "mgrepl: another extension has changed how rows are locked");
		state->ExecProcNodeReal = lock_and_note;
	}
	return planstate_tree_walker(state, wrap_node, context);
}

/* Only the checks of foreign keys work in this security context; what is called from them has another text. */
bool
mgrepl_locks_is_foreign_key_check(const QueryDesc *query)
{
	return InNoForceRLSOperation() && strncmp(query->sourceText, "SELECT 1 FROM ", 14) == 0;
}

static bool
compares_by_settings(PlanState *state, void *context)
{
	Plan	   *plan = state->plan;
	List	   *by_index = IsA(plan, IndexScan) ? ((IndexScan *) plan)->indexqualorig :
		IsA(plan, BitmapHeapScan) ? ((BitmapHeapScan *) plan)->bitmapqualorig : NIL;

	return contain_mutable_functions((Node *) by_index) || contain_mutable_functions((Node *) plan->qual) ||
		planstate_tree_walker(state, compares_by_settings, context);
}

void
mgrepl_locks_watch(QueryDesc *query)
{
	ListCell   *cell;
	bool		any = false;

	foreach(cell, query->plannedstmt->rowMarks)
		any |= RowMarkRequiresRowShareLock(lfirst_node(PlanRowMark, cell)->markType);
	if (any && mgrepl_ddl_is_replicated_here() && (!mgrepl_locks_is_foreign_key_check(query) || compares_by_settings(query->planstate, NULL)))
		(void) wrap_node(query->planstate, NULL);
}

/*
 * PostgreSQL finds tables below views, partitions and heirs by itself; what is locked
 * says which they are.  This also finds what earlier statements have locked as much.
 */
void
mgrepl_locks_note_tables(const LockStmt *stmt)
{
	ListCell   *cell;

	if (stmt->mode < ShareUpdateExclusiveLock)
		return;
	foreach(cell, mgrepl_ddl_locked_tables(stmt->mode))
		note_table(table_entry(lfirst_oid(cell), InvalidOid), stmt->mode);
}

/* ---- at COMMIT ---- */

static int
compare_rows(const void *a, const void *b)
{
	uint64		x = *(const uint64 *) a;
	uint64		y = *(const uint64 *) b;

	return (x > y) - (x < y);
}

/* Has this transaction changed it since? */
static bool
is_changed(TupleTableSlot *slot)
{
	HeapTupleHeader header;

	if (!TTS_IS_BUFFERTUPLE(slot))
		return true;
	header = ((BufferHeapTupleTableSlot *) slot)->base.tuple->t_data;
	return !(header->t_infomask & HEAP_XMAX_INVALID) && !HEAP_XMAX_IS_LOCKED_ONLY(header->t_infomask) &&
		TransactionIdIsCurrentTransactionId(HeapTupleHeaderGetUpdateXid(header));
}

/* As it was when it was locked.  False: its lock went with a savepoint, and so has the row. */
static bool
fetch_locked(Relation rel, ItemPointer tid, TupleTableSlot *slot)
{
	return table_tuple_fetch_row_version(rel, tid, GetActiveSnapshot(), slot) ||
		(table_tuple_fetch_row_version(rel, tid, SnapshotAny, slot) && is_changed(slot));
}

static void
capture_rows(Relation rel, MgLockedTable *table)
{
	TupleTableSlot *slot = table_slot_create(rel, NULL);
	TableScanDesc scan = table_beginscan_tid(rel, GetActiveSnapshot());
	MemoryContext row_context = AllocSetContextCreate(CurrentMemoryContext, "mgrepl locked row", ALLOCSET_SMALL_SIZES);
	MemoryContext caller = MemoryContextSwitchTo(row_context);

	qsort(table->rows, table->n, sizeof(uint64), compare_rows);
	for (uint32 i = 0; i < table->n; i++)
	{
		uint64		row = table->rows[i];
		ItemPointerData tid;

		/* The strongest lock of a row comes last. */
		if (i + 1 < table->n && table->rows[i + 1] >> 16 == row >> 16)
			continue;
		CHECK_FOR_INTERRUPTS();
		ItemPointerSet(&tid, row >> 32, (row >> 16) & PG_UINT16_MAX);
		if (table_tuple_tid_valid(scan, &tid) && fetch_locked(rel, &tid, slot))
			mgrepl_capture_locked_row(rel, slot, row & PG_UINT16_MAX);
		ExecClearTuple(slot);
		MemoryContextReset(row_context);
	}
	MemoryContextSwitchTo(caller);
	MemoryContextDelete(row_context);
	table_endscan(scan);
	ExecDropSingleTupleTableSlot(slot);
}

static void
capture_table(MgLockedTable *table)
{
	Relation	rel;

	/* Not to be had, or not there: it was locked in a savepoint that has been rolled back, or dropped. */
	if (!ConditionalLockRelationOid(table->key.relid, RowShareLock))
		return;
	rel = try_relation_open(table->key.relid, NoLock);
	if (rel == NULL)
		return;
	if (rel->rd_rel->relkind == RELKIND_PARTITIONED_TABLE && rel->rd_rel->relpersistence == RELPERSISTENCE_PERMANENT)
		mgrepl_capture_locked_table(rel, table->mode);
	else if (mgrepl_locks_may_travel(rel) && mgrepl_capture_is_installed(rel))
	{
		if (table->n > 0 && !mgrepl_capture_finds_rows(rel))
			note_table(table, MODE_FOR_ROWS);
		if (table->mode != NoLock)
			mgrepl_capture_locked_table(rel, table->mode);

		/* One that was rewritten was locked for that, in the whole cluster. */
		if (table->n > 0 && table->key.file == rel->rd_rel->relfilenode)
			capture_rows(rel, table);
	}
	relation_close(rel, NoLock);
}

void
mgrepl_locks_capture(void)
{
	HASH_SEQ_STATUS status;
	MgLockedTable *table;

	if (tables == NULL)
		return;
	mgrepl_capture_locks_begin();
	PushActiveSnapshot(GetLatestSnapshot());
	hash_seq_init(&status, tables);
	while ((table = hash_seq_search(&status)) != NULL)
		capture_table(table);
	PopActiveSnapshot();
}

void
mgrepl_locks_forget(void)
{
	/* The memory goes with the transaction. */
	tables = NULL;
	locks_cxt = NULL;
	latest = NULL;
	n_rows = 0;
}
