/*
 * pg/lock/locks.c - see locks.h.
 *
 * How: the executor locks rows in nodes of one type, LockRows, and remembers the
 * address of the row that it has just locked.  Each such node of a query gets a
 * function around its own that reads this address.  So it does not matter where
 * the query stands: in a function, a trigger, a cursor, below a view.  Which row
 * it is, is asked at COMMIT only, and only if there is a writeset.
 *
 * FOR KEY SHARE lets other transactions update the row, and the version that was locked can
 * be pruned before the COMMIT.  So its key is copied at once.
 *
 * Savepoints: a rollback takes its notes along.  A lock too many would do harm in a transaction
 * that is prepared: certification lets writesets of its own node pass, and they would meet that lock.
 * For the same reason such a transaction takes the lock of a table that stands in for its rows'.
 *
 * The lock of a referenced row that a foreign key's check takes is not noted: it
 * has its key already (pg/capture/keys.h), and other nodes take it by themselves.  But they
 * would not find a row that was found by the session's settings, such as its time zone.
 *
 * ON CONFLICT DO SELECT and a direct check of a foreign key have no LockRows node.  The heap's
 * callback reports their locks.
 *
 * Some locks are reported by neither: that of the row that ON CONFLICT DO UPDATE ... WHERE
 * leaves alone, of one whose BEFORE trigger prevents the change, and of one that no longer matches
 * after a wait.  Only a transaction that is prepared sends them (pg/capture/unsent_locks.h).
 */
#include "postgres.h"

#include "access/heaptoast.h"
#include "access/htup_details.h"
#include "access/relation.h"
#include "access/sysattr.h"
#include "access/tableam.h"
#include "access/xact.h"
#include "executor/executor.h"
#include "miscadmin.h"
#include "nodes/nodeFuncs.h"
#include "optimizer/optimizer.h"
#include "storage/bufmgr.h"
#include "storage/lmgr.h"
#include "utils/datum.h"
#include "utils/hsearch.h"
#include "utils/memutils.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

#include "core/writeset.h"
#include "pg/capture/capture.h"
#include "pg/capture/install.h"
#include "pg/capture/keys.h"
#include "pg/capture/relation.h"
#include "pg/capture/unsent_locks.h"
#include "pg/catalog/ddl_reach.h"
#include "pg/conflict/beside_prepared.h"
#include "pg/lock/cluster_locks.h"
#include "pg/lock/held_locks.h"
#include "pg/lock/locks.h"
#include "pg/lock/row_locks.h"
#include "pg/node/shmem.h"
#include "pg/patch/foreign_keys.h"
#include "pg/patch/plan_nodes.h"
#include "pg/submit/takeover.h"
#include "pg/util/compat.h"
#include "pg/util/guc.h"
#include "pg/writeset/open_writeset.h"
#include "pg/writeset/ready.h"

#define ROWS_AT_FIRST	16

/* Of a table: ROW SHARE at least is what a lock of its rows takes. */
#define MODE_FOR_ROWS	ExclusiveLock

/* The addresses of rows mean something within one file of a table only. */
typedef struct MgLockedKey
{
	Oid			relid;
	Oid			file;
} MgLockedKey;

/* Not a tuple: PostgreSQL refuses to read one whose row type has been altered since it was formed. */
typedef struct MgKeyCopy
{
	TransactionId xmin;			/* tells the locked version from a later one at its address */
	Size		len;
	char		columns[FLEXIBLE_ARRAY_MEMBER];	/* of each: its AttrNumber, and its value by datumSerialize() */
} MgKeyCopy;

typedef struct MgLockedRow
{
	ItemPointerData tid;
	uint16		strength;		/* mg_key_strength */
	SubTransactionId by;
	MgKeyCopy  *key;			/* for KEY SHARE: the columns of unique indexes */
} MgLockedRow;

typedef struct MgLockedTable
{
	MgLockedKey key;
	SubTransactionId locked_by[MaxLockMode + 1];	/* the first that has locked it in this mode; invalid: none */
	LOCKMODE	sent_mode;		/* in which appliers lock the table */
	SubTransactionId too_many_by;	/* the first that has locked rows which are not noted any more */
	bool		has_copies;
	bool		has_partial_copies; /* some lack the columns outside unique indexes */
	Bitmapset  *copied;			/* the columns that the first copy of a key has; later ones have these, or a key has gone */
	uint32		n;
	uint32		cap;
	MgLockedRow *rows;			/* in the order of locking */
} MgLockedTable;

static HTAB *tables = NULL;		/* in locks_cxt */
static MemoryContext locks_cxt = NULL;	/* ends with the transaction */
static MgLockedTable *latest = NULL;
static uint32 n_rows = 0;		/* of all tables */

static const LockTupleMode tuple_modes[] = {
	[MG_KEY_KEY_SHARE] = LockTupleKeyShare,
	[MG_KEY_SHARE] = LockTupleShare,
	[MG_KEY_NO_KEY_UPDATE] = LockTupleNoKeyExclusive,
	[MG_KEY_UPDATE] = LockTupleExclusive,
};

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

/* NoLock: by no LOCK TABLE. */
static LOCKMODE
mode_of(const MgLockedTable *table)
{
	LOCKMODE	mode = MaxLockMode;

	while (mode != NoLock && table->locked_by[mode] == InvalidSubTransactionId)
		mode--;
	return mode;
}

/* Those of this subtransaction and of later ones, which lie inside of it, are the last. */
static void
forget_rows(MgLockedTable *table, SubTransactionId from)
{
	for (; table->n > 0 && table->rows[table->n - 1].by >= from; table->n--, n_rows--)
		if (table->rows[table->n - 1].key != NULL)
			pfree(table->rows[table->n - 1].key);

	/* Else each of many tables could keep room for MG_LOCKED_ROWS_MAX. */
	if (table->n == 0 && table->rows != NULL)
	{
		pfree(table->rows);
		table->rows = NULL;
		table->cap = 0;
	}
}

static TransactionId
xmin_of(TupleTableSlot *row)
{
	bool		isnull;

	return DatumGetTransactionId(slot_getsysattr(row, MinTransactionIdAttributeNumber, &isnull));
}

static MgKeyCopy *
copy_key(MgLockedTable *table, Relation rel, ItemPointerData tid)
{
	Bitmapset  *columns = RelationGetIndexAttrBitmap(rel, INDEX_ATTR_BITMAP_KEY);
	TupleDesc	desc = RelationGetDescr(rel);
	TupleTableSlot *row = table_slot_create(rel, NULL);
	bool		by_content = mgrepl_row_locks_apply(rel) && !mgrepl_capture_finds_rows(rel);
	TransactionId xmin = InvalidTransactionId;
	Size		len = 0;
	MgKeyCopy  *key;
	char	   *at;
	MemoryContext caller;

	if (!table_tuple_fetch_row_version(rel, &tid, SnapshotAny, row))
		elog(ERROR, "mgrepl: a locked row of table \"%s\" has disappeared", RelationGetRelationName(rel));

	/* Another transaction may update the row, and VACUUM then removes its old TOAST values. */
	if (by_content)
	{
		HeapTuple	flat = toast_flatten_tuple(ExecFetchSlotHeapTuple(row, false, NULL), desc);

		xmin = xmin_of(row);
		ExecForceStoreHeapTuple(flat, row, true);
	}
	table->has_partial_copies |= !by_content;
	slot_getallattrs(row);
	for (int i = 0; i < desc->natts; i++)
	{
		row->tts_isnull[i] |= !by_content && !bms_is_member(i + 1 - FirstLowInvalidHeapAttributeNumber, columns);
		if (!row->tts_isnull[i])
			len += sizeof(AttrNumber) + datumEstimateSpace(row->tts_values[i], false, TupleDescAttr(desc, i)->attbyval, TupleDescAttr(desc, i)->attlen);
	}
	caller = MemoryContextSwitchTo(locks_cxt);
	if (!table->has_copies)
		table->copied = bms_copy(columns);
	table->has_copies = true;
	key = palloc(offsetof(MgKeyCopy, columns) + len);
	key->xmin = xmin;
	key->len = len;
	at = key->columns;
	for (AttrNumber attnum = 1; attnum <= desc->natts; attnum++)
	{
		Form_pg_attribute column = TupleDescAttr(desc, attnum - 1);

		if (row->tts_isnull[attnum - 1])
			continue;
		memcpy(at, &attnum, sizeof(attnum));
		at += sizeof(attnum);
		datumSerialize(row->tts_values[attnum - 1], false, column->attbyval, column->attlen, &at);
	}
	MemoryContextSwitchTo(caller);
	ExecDropSingleTupleTableSlot(row);
	bms_free(columns);
	return key;
}

/* In transparent mode, a lock on the table would fail writers that no row lock has made wait. */
static uint32
rows_max(void)
{
	if (!mgrepl_held_locks_apply())
		return MG_LOCKED_ROWS_MAX;
	return Max(MG_LOCKED_ROWS_MAX, (uint32) mgrepl_lock_memory_bytes / sizeof(MgLockedRow));
}

/* Makes room for another row.  Returns false if the table is locked as a whole instead. */
static bool
make_room(MgLockedTable *table)
{
	if (table->too_many_by != InvalidSubTransactionId)
		return false;
	if (n_rows >= MG_LOCKED_ROWS_MAX && n_rows >= rows_max())
	{
		table->too_many_by = GetCurrentSubTransactionId();
		for (uint32 i = 0; i < table->n; i++)
			table->too_many_by = Min(table->too_many_by, table->rows[i].by);
		forget_rows(table, TopSubTransactionId);
		return false;
	}
	if (table->n == table->cap)
	{
		uint32		cap = Max(ROWS_AT_FIRST, 2 * table->cap);

		table->rows = table->rows == NULL ? MemoryContextAlloc(locks_cxt, cap * sizeof(MgLockedRow)) :
			repalloc_huge(table->rows, cap * sizeof(MgLockedRow));
		table->cap = cap;
	}
	return true;
}

static void
note_row(Relation rel, const ItemPointerData *tid, mg_key_strength strength)
{
	MgLockedTable *table = table_entry(RelationGetRelid(rel), rel->rd_rel->relfilenode);
	MgLockedRow row = {*tid, strength, GetCurrentSubTransactionId()};

	mgrepl_held_locks_note_explicit();
	mgrepl_unsent_row_sent(rel, &row.tid, tuple_modes[strength]);
	if (!make_room(table))
		return;
	if (strength == MG_KEY_KEY_SHARE)
		row.key = copy_key(table, rel, *tid);
	table->rows[table->n++] = row;
	n_rows++;
}

static TupleTableSlot *
note_locked(PlanState *state, TupleTableSlot *slot)
{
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

static TupleTableSlot *
lock_and_note(PlanState *state)
{
	return note_locked(state, lock_rows(state));
}

static TupleTableSlot *
ask_lock_and_note(PlanState *state)
{
	return note_locked(state, mgrepl_cluster_locks_next((LockRowsState *) state, lock_rows));
}

static bool
wrap_node(PlanState *state, void *context)
{
	ExecProcNodeMtd wrapper = *(ExecProcNodeMtd *) context;

	if (IsA(state, LockRowsState) && mgrepl_plan_node_function(state) != wrapper)
	{
		if (lock_rows == NULL)
			lock_rows = mgrepl_plan_node_function(state);
		if (mgrepl_plan_node_function(state) != lock_rows)
			elog(ERROR, "mgrepl: another extension has changed how rows are locked");
		(void) mgrepl_plan_node_wrap(state, wrapper);
	}
	return planstate_tree_walker(state, wrap_node, context);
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
	bool		checks_key = mgrepl_foreign_key_is_query(query);
	ExecProcNodeMtd wrapper = checks_key ? lock_and_note : ask_lock_and_note;	/* no foreign key asks the cluster */

	foreach(cell, query->plannedstmt->rowMarks)
		any |= RowMarkRequiresRowShareLock(lfirst_node(PlanRowMark, cell)->markType);
	if (any && mgrepl_ddl_is_replicated_here() && (!checks_key || compares_by_settings(query->planstate, NULL)))
		(void) wrap_node(query->planstate, &wrapper);
}

void
mgrepl_locks_note_row(Relation rel, const ItemPointerData *tid, LockTupleMode mode)
{
	if (mgrepl_ddl_is_replicated_here() && mgrepl_locks_may_travel(rel))
		note_row(rel, tid, mgrepl_locks_strength_of_mode(mode));
}

/* A direct check does not reveal its constraint, so all checks against this table count. */
void
mgrepl_locks_note_referenced(Relation rel, const ItemPointerData *tid)
{
	if (MG_HAS_DIRECT_KEY_CHECKS && mgrepl_ddl_is_replicated_here() &&
		mgrepl_locks_may_travel(rel) && mgrepl_capture_is_installed(rel) &&
		mgrepl_keys_referenced_by_settings(mgrepl_relation_get(rel)->keys))
		note_row(rel, tid, MG_KEY_KEY_SHARE);
}

/*
 * PostgreSQL finds tables below views, partitions and heirs by itself; what is locked
 * says which they are.  This also finds what earlier statements have locked as much.
 */
void
mgrepl_locks_note_tables(const LockStmt *stmt)
{
	ListCell   *cell;

	if (stmt->mode > AccessShareLock)
		mgrepl_held_locks_note_explicit();
	if (stmt->mode < ShareUpdateExclusiveLock)
		return;
	foreach(cell, mgrepl_ddl_locked_tables(stmt->mode))
	{
		MgLockedTable *table = table_entry(lfirst_oid(cell), InvalidOid);

		if (table->locked_by[stmt->mode] == InvalidSubTransactionId)
			table->locked_by[stmt->mode] = GetCurrentSubTransactionId();
	}
}

void
mgrepl_locks_roll_back(SubTransactionId from)
{
	HASH_SEQ_STATUS status;
	MgLockedTable *table;

	mgrepl_unsent_roll_back(from);
	if (tables == NULL)
		return;
	hash_seq_init(&status, tables);
	while ((table = hash_seq_search(&status)) != NULL)
	{
		forget_rows(table, from);
		if (table->too_many_by >= from)
			table->too_many_by = InvalidSubTransactionId;
		for (LOCKMODE mode = NoLock; mode <= MaxLockMode; mode++)
			if (table->locked_by[mode] >= from)
				table->locked_by[mode] = InvalidSubTransactionId;
	}
}

/* ---- at COMMIT ---- */

static int
compare_rows(const void *a, const void *b)
{
	MgLockedRow x = *(const MgLockedRow *) a;
	MgLockedRow y = *(const MgLockedRow *) b;
	int			order = ItemPointerCompare(&x.tid, &y.tid);

	return order != 0 ? order : x.strength - y.strength;
}

/* Is `next`, which is sorted behind it, a lock of the same row?  The address of a copied one may have been used again. */
static bool
is_covered(MgLockedRow *row, MgLockedRow *next)
{
	if (row->key == NULL)
		return ItemPointerEquals(&row->tid, &next->tid);
	return next->key != NULL && row->key->len == next->key->len && memcmp(row->key->columns, next->key->columns, row->key->len) == 0;
}

/* As a row with NULL in its other columns. */
static TupleTableSlot *
restore_key(MgKeyCopy *key, TupleTableSlot *row)
{
	ExecStoreAllNullTuple(row);
	for (char *at = key->columns; at < key->columns + key->len;)
	{
		AttrNumber	attnum;

		memcpy(&attnum, at, sizeof(attnum));
		at += sizeof(attnum);
		row->tts_values[attnum - 1] = datumRestore(&at, &row->tts_isnull[attnum - 1]);
	}
	return row;
}

static void
capture_rows(Relation rel, MgLockedTable *table)
{
	TupleTableSlot *slot = table_slot_create(rel, NULL);
	TupleTableSlot *copied = MakeSingleTupleTableSlot(RelationGetDescr(rel), &TTSOpsVirtual);
	TableScanDesc scan = table_beginscan_tid(rel, GetActiveSnapshot());
	MemoryContext row_context = AllocSetContextCreate(CurrentMemoryContext, "mgrepl locked row", ALLOCSET_SMALL_SIZES);
	MemoryContext caller = MemoryContextSwitchTo(row_context);

	qsort(table->rows, table->n, sizeof(MgLockedRow), compare_rows);
	for (uint32 i = 0; i < table->n; i++)
	{
		MgLockedRow *row = &table->rows[i];

		if (i + 1 < table->n && is_covered(row, row + 1))
			continue;
		CHECK_FOR_INTERRUPTS();

		/* As it was when it was locked: this transaction may have changed it since, or emptied the table. */
		if (row->key != NULL)
			mgrepl_capture_locked_row(rel, restore_key(row->key, copied), row->strength);
		else if (table_tuple_tid_valid(scan, &row->tid) && table_tuple_fetch_row_version(rel, &row->tid, SnapshotAny, slot))
			mgrepl_capture_locked_row(rel, slot, row->strength);
		ExecClearTuple(slot);
		MemoryContextReset(row_context);
	}
	MemoryContextSwitchTo(caller);
	MemoryContextDelete(row_context);
	table_endscan(scan);
	ExecDropSingleTupleTableSlot(copied);
	ExecDropSingleTupleTableSlot(slot);
}

/* ---- at PREPARE TRANSACTION ---- */

/* Adds the locks that no LockRows node has reported.  For KEY SHARE it is too late to copy the key. */
static void
note_unsent_rows(void)
{
	MgUnsentRows unsent = mgrepl_unsent_take_rows();
	ListCell   *cell;

	foreach(cell, unsent.tables)
		table_entry(lfirst_oid(cell), InvalidOid)->too_many_by = GetCurrentSubTransactionId();
	for (uint32 i = 0; i < unsent.n; i++)
	{
		const MgUnsentRow *row = &unsent.rows[i];
		MgLockedTable *table = table_entry(row->relid, row->file);
		mg_key_strength strength = mgrepl_locks_strength_of_mode(row->mode);

		if (strength == MG_KEY_KEY_SHARE)
			mgrepl_unsent_note();
		else if (make_room(table))
		{
			table->rows[table->n++] = (MgLockedRow) {row->tid, strength, row->by};
			n_rows++;
		}
	}
}

/*
 * Raises KEY SHARE to SHARE, on the row's newest version.  Otherwise an update of one of several
 * identical rows would take the lock along on some nodes only.  Returns false if VACUUM has removed
 * the way to that version.
 */
static bool
share_newest(Relation rel, MgLockedRow *row, TupleTableSlot *locked)
{
	TupleTableSlot *newest;
	TM_FailureData failure;
	TM_Result	result;

	if (!table_tuple_fetch_row_version(rel, &row->tid, SnapshotAny, locked) ||
		xmin_of(locked) != row->key->xmin)
		return false;
	newest = table_slot_create(rel, NULL);
	result = table_tuple_lock(rel, &row->tid, GetActiveSnapshot(), newest, GetCurrentCommandId(true),
							  LockTupleShare, LockWaitBlock, TUPLE_LOCK_FLAG_FIND_LAST_VERSION,
							  &failure);
	mgrepl_takeover_leave();
	if (result == TM_Ok)
		row->tid = newest->tts_tid;
	row->strength = MG_KEY_SHARE;
	row->key = NULL;
	ExecDropSingleTupleTableSlot(newest);

	/* In the last two cases, the transaction has changed the row itself. */
	return result == TM_Ok || result == TM_SelfModified || result == TM_Invisible;
}

/* Must the writeset name this lock?  If appliers cannot repeat it exactly, one of them prepares. */
static bool
needs_event(Relation rel, MgLockedRow *row, TupleTableSlot *slot)
{
	MgRelKeys  *keys = mgrepl_relation_get(rel)->keys;
	bool		is_newest;

	if (!table_tuple_fetch_row_version(rel, &row->tid, SnapshotAny, slot))
		return false;
	is_newest = table_tuple_satisfies_snapshot(rel, slot, SnapshotSelf);
	if (is_newest && !TransactionIdIsCurrentTransactionId(xmin_of(slot)))
	{
		/* Appliers choose which of several identical rows prepared transactions share. */
		if (row->strength == MG_KEY_SHARE)
			mgrepl_unsent_note();
		return true;
	}

	/* A change holds the row.  Only FOR UPDATE can add to that, by blocking foreign key checks. */
	if (row->strength != MG_KEY_UPDATE || mgrepl_keys_count(keys) == 0)
		return false;
	if (!is_newest)
	{
		/* The change repeats the lock (MG_ROW_WAS_LOCKED), but lacks its keys. */
		(void) mgrepl_keys_lock(keys, slot, ++mgrepl_open.rows, row->strength);
		return false;
	}
	mgrepl_unsent_note();
	return !mgrepl_keys_locked_by_content(keys, slot);
}

/*
 * For a table without a key.  Appliers lock another one of several identical rows for each event
 * (decision 0123), so this leaves only the rows that need one.  Returns false if the table must be
 * locked instead.
 */
static bool
select_prepared_rows(Relation rel, MgLockedTable *table)
{
	TupleTableSlot *slot = table_slot_create(rel, NULL);
	BlockNumber blocks = RelationGetNumberOfBlocks(rel);
	bool		is_complete = true;
	uint32		n = 0;

	for (uint32 i = 0; i < table->n && is_complete; i++)
	{
		MgLockedRow row = table->rows[i];

		CHECK_FOR_INTERRUPTS();
		if (ItemPointerGetBlockNumber(&row.tid) >= blocks)
			continue;			/* the transaction has emptied the table */
		if (row.key != NULL)
			is_complete = share_newest(rel, &row, slot);
		if (is_complete && needs_event(rel, &row, slot))
			table->rows[n++] = row;
	}
	n_rows -= table->n - n;
	table->n = n;
	ExecDropSingleTupleTableSlot(slot);
	return is_complete;
}

/* ---- tables ---- */

/* For a table without a key.  Returns false if the table must be locked instead of the rows. */
static bool
lock_by_content(Relation rel, MgLockedTable *table, bool is_prepared)
{
	if (!mgrepl_row_locks_apply(rel) || table->has_partial_copies)
		return false;
	return !is_prepared || select_prepared_rows(rel, table);
}

/* Appliers let readers in.  A transaction that is to be prepared needs the same mode. */
static void
capture_table_lock(Relation rel, MgLockedTable *table, LOCKMODE mode, bool is_prepared)
{
	table->sent_mode = Min(mode, ExclusiveLock);
	if (is_prepared)
		LockRelation(rel, table->sent_mode);
	mgrepl_capture_locked_table(rel, mode);
}

/* The transaction has a lock of the table, so a request for another one passes those that wait for it. */
static void
capture_table(MgLockedTable *table, bool is_prepared)
{
	LOCKMODE	mode = mode_of(table);
	bool		whole = table->too_many_by != InvalidSubTransactionId;
	Relation	rel;

	if (mode == NoLock && !whole && table->n == 0)
		return;
	rel = try_relation_open(table->key.relid, AccessShareLock);
	if (rel == NULL)
		return;					/* it has dropped it */
	if (rel->rd_rel->relkind == RELKIND_PARTITIONED_TABLE && rel->rd_rel->relpersistence == RELPERSISTENCE_PERMANENT)
		capture_table_lock(rel, table, mode, is_prepared);
	else if (mgrepl_locks_may_travel(rel) && mgrepl_capture_is_installed(rel))
	{
		/* The rows have other places now.  CLUSTER does that without a word to other nodes. */
		whole |= table->n > 0 && table->key.file != rel->rd_rel->relfilenode;

		/* A unique index that was made since may name the rows now. */
		whole |= table->n > 0 && table->has_copies && !bms_is_subset(RelationGetIndexAttrBitmap(rel, INDEX_ATTR_BITMAP_KEY), table->copied);
		if (!whole && table->n > 0 && !mgrepl_capture_finds_rows(rel))
			whole = !lock_by_content(rel, table, is_prepared);
		if (is_prepared && !whole && table->n > 0 && !mgrepl_beside_prepared_is_locked(table->key.relid, RowExclusiveLock))
			LockRelation(rel, RowExclusiveLock);	/* as its applier will (pg/apply/table.c) */
		if (whole || mode != NoLock)
			capture_table_lock(rel, table, whole ? Max(mode, MODE_FOR_ROWS) : mode, is_prepared);
		if (!whole && table->n > 0)
			capture_rows(rel, table);
	}
	else if (whole || table->n > 0)
		mgrepl_unsent_note();	/* other nodes do not have these rows */
	relation_close(rel, NoLock);
}

void
mgrepl_locks_capture(bool is_prepared)
{
	HASH_SEQ_STATUS status;
	MgLockedTable *table;

	if (is_prepared)
		note_unsent_rows();
	if (tables == NULL)
		return;
	mgrepl_capture_locks_begin();
	PushActiveSnapshot(GetLatestSnapshot());
	hash_seq_init(&status, tables);
	while ((table = hash_seq_search(&status)) != NULL)
		capture_table(table, is_prepared);
	PopActiveSnapshot();
}

LOCKMASK
mgrepl_locks_sent_modes(Oid relid)
{
	HASH_SEQ_STATUS status;
	MgLockedTable *table;
	LOCKMASK	modes = 0;

	if (tables == NULL)
		return 0;
	hash_seq_init(&status, tables);
	while ((table = hash_seq_search(&status)) != NULL)
		if (table->key.relid == relid && table->sent_mode != NoLock)
			modes |= LOCKBIT_ON(table->sent_mode);
	return modes;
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
