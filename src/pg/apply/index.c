/*
 * pg/apply/index.c - entries in indexes for a row that was written.
 *
 * What an index with expressions or a predicate holds of the row came with the
 * row.  Only an index that the origin does not have, or has not made usable
 * yet, is evaluated here: as the table's owner, who cannot reach further
 * (pg/apply/apply.c has switched to it).
 *
 * Uniqueness is certification's business.  An entry that seems to collide can
 * have two reasons.  A local transaction that is not certified made the other
 * one: it is rolled back at once, also under a deferrable constraint, where
 * PostgreSQL would leave the matter to a later check that this transaction may
 * have behind it.  Or another row of the same writeset still has the value and
 * is about to lose it: so the entry is made in any case (UNIQUE_CHECK_PARTIAL),
 * and looked at again at the end of the writeset, for which a deferred constraint
 * may wait.  If it collides then, the data is not what the origin had, and the error
 * says so; except where rows can have become equal since (may_be_double).
 *
 * An index that is not valid is still being built (pg/ddl/concurrent/index.c), and its origin may
 * not look at it yet: a row that it cannot hold is no reason to refuse the row.  Nor is
 * an index that only this node has, whose function fails for the row, or which has no room
 * for so long a value.  That is found out when the writeset has failed once.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/relscan.h"
#include "access/tableam.h"
#include "access/xact.h"
#include "catalog/index.h"
#include "catalog/pg_am.h"
#include "catalog/pg_proc.h"
#include "executor/executor.h"
#include "miscadmin.h"
#include "nodes/nodeFuncs.h"
#include "storage/lmgr.h"
#include "utils/datum.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/rel.h"
#include "utils/resowner.h"
#include "utils/snapmgr.h"

#include "pg/apply/apply.h"
#include "pg/apply/apply_int.h"
#include "pg/apply/skipped_locks.h"
#include "pg/catalog/index_state.h"
#include "pg/commit/prepared.h"
#include "pg/conflict/bfabort.h"
#include "pg/conflict/conflict_log.h"
#include "pg/ddl/concurrent/index.h"
#include "pg/node/error.h"
#include "pg/node/final_error.h"
#include "pg/util/compat.h"
#include "pg/writeset/value_compression.h"

/* An entry that seemed to collide.  The table may be closed, altered or gone before it is looked at again. */
typedef struct MgNoted
{
	MgTable    *table;
	Oid			relid;
	Oid			file;
	Oid			index;
	ItemPointerData tid;
	Datum	   *values;			/* of an index that is not made of plain columns; else NULL */
	bool	   *isnull;
} MgNoted;

static MgNoted *noted = NULL;	/* in the writeset's memory */
static int	n_noted = 0;
static int	cap_noted = 0;

bool		mgrepl_index_may_give_up = false;

void
mgrepl_index_forget(void)
{
	noted = NULL;
	n_noted = 0;
	cap_noted = 0;
}

/* The type of the values given to the index, which may store another one. */
static Oid
value_type(MgOpenTable *t, MgOpenIndex *index, int column)
{
	AttrNumber	attno = index->info->ii_IndexAttrNumbers[column];
	int			expression = 0;

	if (attno > 0)
		return TupleDescAttr(RelationGetDescr(t->rel), attno - 1)->atttypid;
	for (int i = 0; i < column; i++)
		expression += index->info->ii_IndexAttrNumbers[i] == 0;
	return exprType(list_nth(index->info->ii_Expressions, expression));
}

static void
note(MgOpenTable *t, MgOpenIndex *index, const ItemPointerData *tid, const Datum *values, const bool *isnull)
{
	MemoryContext old = MemoryContextSwitchTo(mgrepl_trx.writeset_context);
	MgNoted    *entry;

	if (n_noted == cap_noted)
	{
		cap_noted = Max(2 * cap_noted, 16);
		noted = noted == NULL ? palloc(cap_noted * sizeof(MgNoted)) : repalloc_huge(noted, cap_noted * sizeof(MgNoted));
	}
	entry = &noted[n_noted++];
	entry->table = t->table;
	entry->relid = RelationGetRelid(t->rel);
	entry->file = t->rel->rd_rel->relfilenode;
	entry->index = RelationGetRelid(index->rel);
	entry->tid = *tid;
	entry->values = NULL;
	if (index->evaluated != NULL)
	{
		int			n = index->info->ii_NumIndexAttrs;

		entry->values = palloc(n * sizeof(Datum));
		entry->isnull = palloc(n * sizeof(bool));
		for (int i = 0; i < n; i++)
		{
			int16		len;
			bool		byval;

			get_typlenbyval(value_type(t, index, i), &len, &byval);
			entry->isnull[i] = isnull[i];
			entry->values[i] = isnull[i] ? (Datum) 0 : datumCopy(values[i], byval, len);
		}
	}
	MemoryContextSwitchTo(old);
}

/* ---- values ---- */

/* What runs here runs as the table's owner: the process has entered the table. */
static IndexInfo *
whole_info(MgOpenTable *t, MgOpenIndex *index)
{
	MemoryContext old;

	if (index->evaluated == NULL)
		return index->info;
	if (index->whole == NULL)
	{
		old = MemoryContextSwitchTo(t->estate->es_query_cxt);
		index->whole = BuildIndexInfo(index->rel);
		MemoryContextSwitchTo(old);
	}
	return index->whole;
}

/* The values under which the index holds the row; false if it does not. */
static bool
index_values(MgOpenTable *t, MgOpenIndex *index, TupleTableSlot *slot, Datum *values, bool *isnull)
{
	IndexInfo  *info = index->info;
	const MgOpenIndex *told = index->given || index->twin == NULL ? index : index->twin;
	ExprContext *econtext;
	int			n = 0;

	if (index->evaluated == NULL || told->given)
	{
		if (index->evaluated != NULL && !told->holds)
			return false;
		for (int i = 0; i < info->ii_NumIndexAttrs; i++)
		{
			if (info->ii_IndexAttrNumbers[i] != 0)
				values[i] = slot_getattr(slot, info->ii_IndexAttrNumbers[i], &isnull[i]);
			else
			{
				values[i] = told->values[n];
				isnull[i] = told->isnull[n++];
			}
		}
		return true;
	}

	info = whole_info(t, index);
	econtext = GetPerTupleExprContext(t->estate);
	econtext->ecxt_scantuple = slot;
	if (info->ii_Predicate != NIL)
	{
		if (info->ii_PredicateState == NULL)
			info->ii_PredicateState = ExecPrepareQual(info->ii_Predicate, t->estate);
		if (!ExecQual(info->ii_PredicateState, econtext))
			return false;
	}
	FormIndexDatum(info, slot, t->estate, values, isnull);
	return true;
}

/* ---- who is in the way ---- */

/* Returns the number of keys that find what collides with these values; 0: nothing does. */
static int
set_scan_keys(MgOpenTable *t, MgOpenIndex *index, const Datum *values, const bool *isnull, ScanKey keys)
{
	IndexInfo  *info = index->info;
	int			n_keys = IndexRelationGetNumberOfKeyAttributes(index->rel);
	Oid		   *procs;
	uint16	   *strategies;

	if (info->ii_ExclusionOps == NULL && info->ii_UniqueOps == NULL)
	{
		MemoryContext old = MemoryContextSwitchTo(t->estate->es_query_cxt);

		BuildSpeculativeIndexInfo(index->rel, info);
		MemoryContextSwitchTo(old);
	}
	procs = info->ii_ExclusionOps != NULL ? info->ii_ExclusionProcs : info->ii_UniqueProcs;
	strategies = info->ii_ExclusionOps != NULL ? info->ii_ExclusionStrats : info->ii_UniqueStrats;
	for (int i = 0; i < n_keys; i++)
	{
		if (isnull[i] && !info->ii_NullsNotDistinct)
			return 0;
		ScanKeyEntryInitialize(&keys[i], isnull[i] ? SK_ISNULL | SK_SEARCHNULL : 0, i + 1, strategies[i],
							   InvalidOid, index->rel->rd_indcollation[i], procs[i], values[i]);
	}
	return n_keys;
}

/*
 * Returns false if a lossy index has found a row that does not collide.  Such a row can have
 * another key than the new one.  Only immutable operators on plain columns are checked.
 */
static bool
may_collide(const MgOpenIndex *index, TupleTableSlot *row, const Datum *values)
{
	const IndexInfo *info = index->info;

	for (int i = 0; info->ii_ExclusionProcs != NULL && i < info->ii_NumIndexKeyAttrs; i++)
	{
		bool		isnull;
		Datum		value;

		if (info->ii_IndexAttrNumbers[i] == 0 || func_volatile(info->ii_ExclusionProcs[i]) != PROVOLATILE_IMMUTABLE)
			continue;
		value = slot_getattr(row, info->ii_IndexAttrNumbers[i], &isnull);
		if (isnull || !DatumGetBool(OidFunctionCall2Coll(info->ii_ExclusionProcs[i], index->rel->rd_indcollation[i], value, values[i])))
			return false;
	}
	return true;
}

/*
 * Rolls back the local transactions that have rows under these values (all are
 * asked before one is waited for), until only rows of certified transactions
 * and our own are left.
 */
static void
clear_holders(MgOpenTable *t, MgOpenIndex *index, const ItemPointerData *tid,
			  const Datum *values, const bool *isnull, mg_seqno seqno)
{
	ScanKeyData keys[INDEX_MAX_KEYS];
	int			n_keys = set_scan_keys(t, index, values, isnull, keys);
	TransactionId wait_for;
	ItemPointerData wait_tid;
	ItemPointerData own = *tid;

	if (n_keys == 0)
		return;
	do
	{
		SnapshotData dirty;
		IndexScanDesc scan;

		InitDirtySnapshot(dirty);
		wait_for = InvalidTransactionId;
		scan = MgIndexBeginScan(t->rel, index->rel, &dirty, n_keys);
		index_rescan(scan, keys, n_keys, NULL, 0);
		while (index_getnext_slot(scan, ForwardScanDirection, t->lock_slot))
		{
			TransactionId xid = TransactionIdIsValid(dirty.xmin) ? dirty.xmin : dirty.xmax;

			CHECK_FOR_INTERRUPTS();
			if (!TransactionIdIsValid(xid) || ItemPointerEquals(&own, &t->lock_slot->tts_tid) || mgrepl_prepared_is(xid))
				continue;
			if (scan->xs_recheck && !may_collide(index, t->lock_slot, values))
				continue;
			mgrepl_conflict_describe_row(&mgrepl_conflict_obstacle, t->rel, t->lock_slot->tts_tid, RelationGetRelid(index->rel));
			(void) mgrepl_bfabort_xid(xid, seqno);
			wait_for = xid;
			wait_tid = t->lock_slot->tts_tid;
		}
		index_endscan(scan);
		ExecClearTuple(t->lock_slot);
		if (TransactionIdIsValid(wait_for))
			mgrepl_wait_out(wait_for, seqno, t->rel, wait_tid);
	} while (TransactionIdIsValid(wait_for));
}

/* ---- entries ---- */

static bool
leaves_alone(const IndexInfo *info, const Bitmapset *changed)
{
	for (int i = 0; i < info->ii_NumIndexKeyAttrs; i++)
		if (info->ii_IndexAttrNumbers[i] == 0 ||
			bms_is_member(info->ii_IndexAttrNumbers[i] - FirstLowInvalidHeapAttributeNumber, changed))
			return false;
	return true;
}

/*
 * Two rows may be equal to the index that were not when they were written: an attribute of
 * a type was dropped, or a function was replaced.  PostgreSQL finds out when an entry is
 * made, which depends on the room in a page, and so did the origin.
 */
static bool
may_be_double(const MgOpenIndex *index, const Bitmapset *changed, bool is_update)
{
	return index->evaluated != NULL || (is_update && leaves_alone(index->info, changed));
}

/* An operator that is not IMMUTABLE has answered the origin under its session's settings (% of pg_trgm). */
static bool
judges_as_origin(const IndexInfo *info)
{
	for (int i = 0; info->ii_ExclusionProcs != NULL && i < info->ii_NumIndexKeyAttrs; i++)
		if (func_volatile(info->ii_ExclusionProcs[i]) != PROVOLATILE_IMMUTABLE)
			return false;
	return true;
}

static void
enter(MgOpenTable *t, MgOpenIndex *index, TupleTableSlot *slot, const Bitmapset *changed, bool is_update, const MgApplyPoint *at)
{
	IndexInfo  *info = index->info;
	bool		decides = index->rel->rd_index->indisvalid ||
		!mgrepl_ddl_is_left_over(RelationGetRelid(index->rel));	/* one that REINDEX makes, or has left, does not */
	Datum		values[INDEX_MAX_KEYS];
	bool		isnull[INDEX_MAX_KEYS];
	bool		fits;

	if (!index_values(t, index, slot, values, isnull))
		return;
	if (index->may_be_long)
		mgrepl_shrink_entry(index->rel, values, isnull);
	fits = index_insert(index->rel, values, isnull, &slot->tts_tid, t->rel,
						decides && index->rel->rd_index->indisunique ? UNIQUE_CHECK_PARTIAL : UNIQUE_CHECK_NO,
						is_update && leaves_alone(info, changed), info);
	if (!decides || (info->ii_ExclusionOps == NULL && (fits || !index->rel->rd_index->indisunique)))
		return;
	clear_holders(t, index, &slot->tts_tid, values, isnull, at->seqno);
	if (!index->rel->rd_index->indisvalid || (!may_be_double(index, changed, is_update) && judges_as_origin(info)))
		note(t, index, &slot->tts_tid, values, isnull);
}

/* The origin's indexes hold the row, and uniqueness is not one node's business. */
static bool
can_be_given_up(const MgOpenIndex *index)
{
	return !index->rel->rd_index->indisvalid ||
		((index->is_local || mgrepl_index_may_give_up) && !index->rel->rd_index->indisunique && !index->rel->rd_index->indisexclusion);
}

/* The arguments of enter. */
typedef struct Entry
{
	MgOpenTable *t;
	MgOpenIndex *index;
	TupleTableSlot *slot;
	const Bitmapset *changed;
	bool		is_update;
	const MgApplyPoint *at;
} Entry;

static void
try_to_enter(void *arg)
{
	const Entry *e = arg;

	enter(e->t, e->index, e->slot, e->changed, e->is_update, e->at);
}

/* What a session plans to read by the index is over before that is used no more. */
static void
enter_or_give_up(Entry *e)
{
	Relation	index = e->index->rel;
	ErrorData  *error = mgrepl_try(try_to_enter, e);

	if (error == NULL)
		return;
	if (mgrepl_ddl_may_pass(error))
		mgrepl_rethrow(error);
	if (index->rd_index->indisvalid)
		mgrepl_lock_table(RelationGetRelid(e->t->rel), AccessExclusiveLock, e->at->seqno);
	mgrepl_index_give_up(RelationGetRelid(index));
}

void
mgrepl_index_row(MgOpenTable *t, TupleTableSlot *slot, const Bitmapset *changed,
				 const MgUpdateIndexes *which, const MgApplyPoint *at)
{
	for (int i = 0; i < t->n_indexes; i++)
	{
		MgOpenIndex *index = &t->indexes[i];

		if (!index->info->ii_ReadyForInserts || (which != NULL && !MgUpdateIndex(*which, index->info)))
			continue;
		if (can_be_given_up(index))
			enter_or_give_up(&(Entry) {t, index, slot, changed, which != NULL, at});
		else
			enter(t, index, slot, changed, which != NULL, at);
	}
}

/* ---- looking again ---- */

/* Is there another row under these values? */
static bool
is_double(MgOpenTable *t, MgOpenIndex *index, const ItemPointerData *live, const Datum *values, const bool *isnull)
{
	ScanKeyData keys[INDEX_MAX_KEYS];
	int			n_keys = set_scan_keys(t, index, values, isnull, keys);
	ItemPointerData own = *live;	/* the slot may hold it */
	IndexScanDesc scan;
	bool		found = false;

	if (n_keys == 0)
		return false;
	scan = MgIndexBeginScan(t->rel, index->rel, SnapshotSelf, n_keys);
	index_rescan(scan, keys, n_keys, NULL, 0);
	while (!found && index_getnext_slot(scan, ForwardScanDirection, t->lock_slot))
		found = !ItemPointerEquals(&own, &t->lock_slot->tts_tid);
	index_endscan(scan);
	return found;
}

static void
recheck(const MgNoted *entry, MgOpenTable *t, MgOpenIndex *index)
{
	ItemPointerData live = entry->tid;
	IndexFetchTableData *fetch = MgBeginIndexFetch(t->rel);
	bool		again = false;
	bool		found = table_index_fetch_tuple(fetch, &live, SnapshotSelf, t->lock_slot, &again, NULL);
	Datum		values[INDEX_MAX_KEYS];
	bool		isnull[INDEX_MAX_KEYS];

	table_index_fetch_end(fetch);
	if (!found)
		return;
	if (entry->values == NULL)
		(void) index_values(t, index, t->lock_slot, values, isnull);
	else
		for (int i = 0; i < index->info->ii_NumIndexAttrs; i++)
		{
			values[i] = entry->values[i];
			isnull[i] = entry->isnull[i];
		}
	if (!index->rel->rd_index->indisvalid)
	{
		if (is_double(t, index, &live, values, isnull))
			mgrepl_index_give_up(RelationGetRelid(index->rel));
	}
	else if (index->info->ii_ExclusionOps != NULL)
		check_exclusion_constraint(t->rel, index->rel, whole_info(t, index), &live, values, isnull, t->estate, false);
	else
	{
		ItemPointerData tid = entry->tid;

		(void) index_insert(index->rel, values, isnull, &tid, t->rel, UNIQUE_CHECK_EXISTING, false, index->info);
	}
	ExecClearTuple(t->lock_slot);
	ResetPerTupleExprContext(t->estate);
}

/* An index that was made anew since has been checked by that. */
static MgOpenIndex *
find_index(MgOpenTable *t, const MgNoted *entry)
{
	for (int i = 0; t != NULL && i < t->n_indexes; i++)
		if (RelationGetRelid(t->indexes[i].rel) == entry->index && t->rel->rd_rel->relfilenode == entry->file)
			return &t->indexes[i];
	return NULL;
}

void
mgrepl_index_recheck(MgApplyPoint *at)
{
	for (int i = 0; i < n_noted; i++)
	{
		const MgNoted *entry = &noted[i];
		MgOpenTable *t = mgrepl_table_again(entry->table, entry->relid);
		MgOpenIndex *index = find_index(t, entry);

		CHECK_FOR_INTERRUPTS();
		if (index == NULL)
			continue;
		at->name = &entry->table->name;
		mgrepl_table_enter(t);
		recheck(entry, t, index);
	}
	mgrepl_index_forget();
}
