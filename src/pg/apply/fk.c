/*
 * pg/apply/fk.c - foreign keys at apply.
 *
 * Their triggers do not fire here: the origin has checked, and certification
 * keeps a child and the end of its parent apart.  What is left is a local
 * transaction that is about to delete the referenced row or to change its key:
 * it would find no child, and its writeset would meet ours no more.  So the
 * referenced row is locked FOR KEY SHARE, as the trigger does, and who holds it
 * otherwise is cleared away.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/stratnum.h"
#include "access/table.h"
#include "access/tableam.h"
#include "catalog/partition.h"
#include "catalog/pg_class.h"
#include "catalog/pg_constraint.h"
#include "catalog/pg_inherits.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"
#include "utils/syscache.h"

#include "pg/apply/apply_int.h"
#include "pg/capture/keys.h"
#include "pg/capture/relation.h"
#include "pg/node/error.h"
#include "pg/node/final_error.h"
#include "pg/util/compat.h"

/* ---- learning ---- */

/* Which of our columns the constraint compares with the referenced index, in its order; false if it is another index. */
static bool
match_columns(MgApplyForeignKey *fk, const ForeignKeyCacheInfo *info, Relation rel, Relation index)
{
	fk->n_keys = IndexRelationGetNumberOfKeyAttributes(index);
	fk->has_period = index->rd_index->indisexclusion;
	if (fk->n_keys != info->nkeys)
		return false;
	for (int i = 0; i < fk->n_keys; i++)
	{
		int			k = 0;
		Oid			left;
		Oid			right;
		int			strategy;
		Oid			collation;

		while (k < info->nkeys && info->confkey[k] != index->rd_index->indkey.values[i])
			k++;
		if (k == info->nkeys)
			return false;
		fk->attnos[i] = info->conkey[k];

		/* The operator is "referenced = ours", possibly of two types; && for a period. */
		op_input_types(info->conpfeqop[k], &left, &right);
		strategy = get_op_opfamily_strategy(info->conpfeqop[k], index->rd_opfamily[i]);
		if (strategy == InvalidStrategy)
			return false;
		collation = mgrepl_foreign_key_collation(info->confrelid, info->confkey[k], index->rd_indcollation[i]);
		fk->without_index |= OidIsValid(collation);
		ScanKeyEntryInitialize(&fk->keys[i], 0, i + 1, strategy, right,
							   OidIsValid(collation) ? collation : index->rd_indcollation[i],
							   get_opcode(info->conpfeqop[k]), (Datum) 0);

		fk->how[i] = mgrepl_foreign_key_cast(rel, info, k);
		if (OidIsValid(fk->how[i].function))
			fmgr_info_cxt(fk->how[i].function, &fk->casts[i], CurrentMemoryContext);
		else if (fk->how[i].path != COERCION_PATH_RELABELTYPE)
			return false;		/* the cast was dropped since: the operator must not get a value of another type */
	}
	return true;
}

static bool
is_known(const MgTable *table, const MgApplyForeignKey *fk)
{
	for (int i = 0; i < table->n_foreign_keys; i++)
	{
		const MgApplyForeignKey *other = &table->foreign_keys[i];

		if (other->relid == fk->relid && other->index == fk->index && other->n_keys == fk->n_keys &&
			memcmp(other->attnos, fk->attnos, fk->n_keys * sizeof(AttrNumber)) == 0)
			return true;
	}
	return false;
}

static void
add_foreign_key(MgTable *table, int *cap, const MgApplyForeignKey *fk)
{
	if (is_known(table, fk))
		return;
	if (table->n_foreign_keys == *cap)
	{
		*cap *= 2;
		table->foreign_keys = repalloc(table->foreign_keys, *cap * sizeof(MgApplyForeignKey));
	}
	table->foreign_keys[table->n_foreign_keys++] = *fk;
}

/* Down from the referenced table to the leaf, index by index; invalid if there is none. */
static Oid
index_of_leaf(const MgApplyForeignKey *parent, Oid leaf)
{
	List	   *path = lcons_oid(leaf, get_partition_ancestors(leaf));
	Oid			index = parent->index;
	int			n = 0;

	while (list_nth_oid(path, n) != parent->relid)
		n++;
	while (--n >= 0 && OidIsValid(index))
	{
		Relation	partition = table_open(list_nth_oid(path, n), AccessShareLock);

		index = index_get_partition(partition, index);
		table_close(partition, NoLock);
	}
	list_free(path);
	return index;
}

/*
 * A partitioned table holds no rows: one entry per leaf.  The columns of a leaf's
 * index are in the order of its parent's, whatever their numbers are.
 */
static void
add_leaves(MgTable *table, int *cap, const MgApplyForeignKey *parent)
{
	List	   *all = find_all_inheritors(parent->relid, AccessShareLock, NULL);
	ListCell   *cell;
	int			first = table->n_foreign_keys;

	foreach(cell, all)
	{
		MgApplyForeignKey fk = *parent;
		Oid			relid = lfirst_oid(cell);
		char		kind = get_rel_relkind(relid);

		if (kind == RELKIND_PARTITIONED_TABLE)
			table->watched = list_append_unique_oid(table->watched, relid);
		if (kind != RELKIND_RELATION)
			continue;
		fk.relid = relid;
		fk.index = parent->index;
		fk.index = index_of_leaf(parent, relid);
		if (OidIsValid(fk.index))
			add_foreign_key(table, cap, &fk);
	}
	list_free(all);
	if (table->n_foreign_keys > first)
		table->foreign_keys[first].n_leaves = table->n_foreign_keys - first;
}

/* A table that is not a partition has constraints of its own for the leaves, too; one that is has this one alone. */
static bool
is_covered(Form_pg_constraint con)
{
	HeapTuple	parent = OidIsValid(con->conparentid) ? SearchSysCache1(CONSTROID, ObjectIdGetDatum(con->conparentid)) : NULL;
	bool		covered;

	if (!HeapTupleIsValid(parent))
		return false;
	covered = ((Form_pg_constraint) GETSTRUCT(parent))->conrelid == con->conrelid;
	ReleaseSysCache(parent);
	return covered;
}

void
mgrepl_learn_foreign_keys(MgTable *table, Relation rel)
{
	List	   *list = copyObject(RelationGetFKeyList(rel));
	ListCell   *cell;
	int			cap = Max(list_length(list), 1);

	table->n_foreign_keys = 0;
	table->foreign_keys = palloc0(sizeof(MgApplyForeignKey) * cap);
	foreach(cell, list)
	{
		const ForeignKeyCacheInfo *info = lfirst(cell);
		MgApplyForeignKey fk;
		HeapTuple	tuple;
		Relation	index;
		bool		usable;

		if (!MgIsEnforced(info))
			continue;
		memset(&fk, 0, sizeof(fk));
		tuple = SearchSysCache1(CONSTROID, ObjectIdGetDatum(info->conoid));
		if (!HeapTupleIsValid(tuple))
			elog(ERROR, "cache lookup failed for constraint %u", info->conoid);
		fk.relid = info->confrelid;
		fk.index = ((Form_pg_constraint) GETSTRUCT(tuple))->conindid;
		usable = !is_covered((Form_pg_constraint) GETSTRUCT(tuple));
		ReleaseSysCache(tuple);
		if (!usable)
			continue;

		index = index_open(fk.index, AccessShareLock);
		usable = match_columns(&fk, info, rel, index);
		index_close(index, AccessShareLock);
		if (!usable)
			continue;
		if (get_rel_relkind(fk.relid) == RELKIND_PARTITIONED_TABLE)
			add_leaves(table, &cap, &fk);
		else
		{
			fk.n_leaves = 1;
			add_foreign_key(table, &cap, &fk);
		}
	}
	list_free_deep(list);
}

/* ---- locking ---- */

static void
open_referenced(MgOpenTable *t, const MgApplyForeignKey *fk, MgOpenForeignKey *open)
{
	MemoryContext old = MemoryContextSwitchTo(t->estate->es_query_cxt);
	Relation	rel = table_open(fk->relid, RowShareLock);

	open->index = index_open(fk->index, AccessShareLock);
	open->scan = MgIndexBeginScan(rel, open->index, GetActiveSnapshot(), fk->n_keys);
	open->slot = table_slot_create(rel, &t->estate->es_tupleTable);
	open->rel = rel;
	MemoryContextSwitchTo(old);
}

/* False: it has changed meanwhile. */
static bool
lock_one_row(MgOpenForeignKey *open, MgApplyForeignKey *fk, mg_seqno seqno, bool *found)
{
	ItemPointerData tid;

	*found = mgrepl_next_in_index(open->scan, fk->keys, fk->n_keys, open->slot);
	if (!*found)
		return true;
	tid = open->slot->tts_tid;
	ExecClearTuple(open->slot);
	return mgrepl_lock_row(open->rel, tid, open->slot, LockTupleKeyShare, TUPLE_LOCK_FLAG_LOCK_UPDATE_IN_PROGRESS, seqno) != MG_LOCK_CHANGED;
}

/* Each row whose period overlaps with ours.  False: one has changed meanwhile, and may have left the rest of the period to others. */
static bool
lock_covering_rows(MgOpenForeignKey *open, MgApplyForeignKey *fk, mg_seqno seqno, bool *found)
{
	MemoryContext old = MemoryContextSwitchTo(mgrepl_trx.context);	/* as in mgrepl_next_in_index */
	TupleTableSlot *scratch = table_slot_create(open->rel, NULL);
	bool		settled = true;

	*found = false;
	open->scan->xs_snapshot = GetActiveSnapshot();
	index_rescan(open->scan, fk->keys, fk->n_keys, NULL, 0);
	while (settled && index_getnext_slot(open->scan, ForwardScanDirection, open->slot))
	{
		*found = true;
		settled = mgrepl_lock_row(open->rel, open->slot->tts_tid, scratch, LockTupleKeyShare,
								  TUPLE_LOCK_FLAG_LOCK_UPDATE_IN_PROGRESS, seqno) != MG_LOCK_CHANGED;
	}
	ExecClearTuple(open->slot);
	index_rescan(open->scan, NULL, fk->n_keys, NULL, 0);
	ExecDropSingleTupleTableSlot(scratch);
	MemoryContextSwitchTo(old);
	return settled;
}

/* Each row that is equal to ours, by a pass over the table as in PostgreSQL's own check.  False: one has changed meanwhile. */
static bool
lock_equal_rows(MgOpenForeignKey *open, MgApplyForeignKey *fk, mg_seqno seqno, bool *found)
{
	TupleTableSlot *row = table_slot_create(open->rel, NULL);
	ScanKeyData keys[INDEX_MAX_KEYS];
	TableScanDesc scan;
	bool		settled = true;

	*found = false;
	for (int i = 0; i < fk->n_keys; i++)
	{
		keys[i] = fk->keys[i];
		keys[i].sk_attno = open->index->rd_index->indkey.values[i];
		fmgr_info(fk->keys[i].sk_func.fn_oid, &keys[i].sk_func);
	}
	scan = MgBeginScan(open->rel, GetActiveSnapshot(), fk->n_keys, keys);
	while (settled && table_scan_getnextslot(scan, ForwardScanDirection, row))
	{
		*found = true;
		settled = mgrepl_lock_row(open->rel, row->tts_tid, open->slot, LockTupleKeyShare,
								  TUPLE_LOCK_FLAG_LOCK_UPDATE_IN_PROGRESS, seqno) != MG_LOCK_CHANGED;
	}
	ExecDropSingleTupleTableSlot(row);
	table_endscan(scan);
	return settled;
}

typedef struct Cast
{
	MgApplyForeignKey *fk;
	int			column;
	Datum		value;			/* in and out */
} Cast;

static void
call_cast(void *arg)
{
	Cast	   *cast = arg;
	const MgKeyCast *how = &cast->fk->how[cast->column];
	FmgrInfo   *function = &cast->fk->casts[cast->column];

	cast->value = how->path == COERCION_PATH_COERCEVIAIO ?
		InputFunctionCall(function, OidOutputFunctionCall(how->output, cast->value), how->ioparam, -1) :
		FunctionCall3(function, cast->value, Int32GetDatum(-1), BoolGetDatum(false));
}

/* False: no row has such a key.  The origin need not have cast the value: a load can go past foreign keys. */
static bool
cast_value(MgApplyForeignKey *fk, int column, Datum *value)
{
	Cast		cast = {fk, column, *value};
	ErrorData  *error = mgrepl_try(call_cast, &cast);

	if (error != NULL && mgrepl_ddl_may_pass(error))
		mgrepl_rethrow(error);
	*value = cast.value;
	return error == NULL;
}

/* False: it is not in this table. */
static bool
lock_referenced_row(MgOpenTable *t, TupleTableSlot *row, int number, mg_seqno seqno)
{
	MgApplyForeignKey *fk = &t->table->foreign_keys[number];
	MgOpenForeignKey *open = &t->foreign_keys[number];
	bool		settled = false;
	bool		found = false;

	for (int i = 0; i < fk->n_keys; i++)
	{
		bool		isnull;
		Datum		value = slot_getattr(row, fk->attnos[i], &isnull);

		if (isnull || (OidIsValid(fk->how[i].function) && !cast_value(fk, i, &value)))
			return true;
		fk->keys[i].sk_argument = value;
	}

	if (open->rel == NULL)
		open_referenced(t, fk, open);

	/*
	 * With a snapshot of committed rows: who updates the referenced row without
	 * touching its key is not in the way.  That the row is not there is no
	 * error: certification has decided, and this writeset may bring it.  One
	 * that this writeset has changed is ours: nobody else can hold it.
	 */
	while (!settled)
	{
		PushActiveSnapshot(GetLatestSnapshot());
		if (fk->without_index)
			settled = lock_equal_rows(open, fk, seqno, &found);
		else
			settled = fk->has_period ? lock_covering_rows(open, fk, seqno, &found) : lock_one_row(open, fk, seqno, &found);
		PopActiveSnapshot();
	}
	return found;
}

/* Rows that come together often refer to the same partition. */
static void
lock_in_some_leaf(MgOpenTable *t, TupleTableSlot *row, int first, mg_seqno seqno)
{
	MgApplyForeignKey *fk = &t->table->foreign_keys[first];

	for (int i = 0; i < fk->n_leaves; i++)
		if (lock_referenced_row(t, row, first + (fk->latest + i) % fk->n_leaves, seqno) && !fk->has_period && !fk->without_index)
		{
			fk->latest = (fk->latest + i) % fk->n_leaves;
			return;
		}
}

static bool
is_changed(const MgApplyForeignKey *fk, const Bitmapset *changed)
{
	bool		any = changed == NULL;

	for (int k = 0; !any && k < fk->n_keys; k++)
		any = bms_is_member(fk->attnos[k] - FirstLowInvalidHeapAttributeNumber, changed);
	return any;
}

bool
mgrepl_changes_references(const MgTable *table, const Bitmapset *changed)
{
	for (int i = 0; i < table->n_foreign_keys; i++)
		if (is_changed(&table->foreign_keys[i], changed))
			return true;
	return false;
}

void
mgrepl_lock_referenced(MgOpenTable *t, TupleTableSlot *row, const Bitmapset *changed, mg_seqno seqno)
{
	for (int i = 0; i < t->table->n_foreign_keys; i++)
		if (is_changed(&t->table->foreign_keys[i], changed))
			lock_in_some_leaf(t, row, i, seqno);
}
