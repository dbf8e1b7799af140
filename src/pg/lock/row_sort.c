/*
 * pg/lock/row_sort.c - see row_sort.h.
 *
 * The input has only the address of each row, so the key is fetched from the table, unless the scan
 * is still at that row.  A sorted tuple consists of the input's columns, one number for the rank
 * and the partition, the key and a serial number.
 */
#include "postgres.h"

#include "access/tableam.h"
#include "catalog/pg_type.h"
#include "executor/executor.h"
#include "miscadmin.h"
#include "utils/guc.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"
#include "utils/tuplesort.h"
#include "utils/typcache.h"

#include "pg/capture/relation.h"
#include "pg/lock/row_sort.h"
#include "pg/util/compat.h"
#include "pg/util/run_as.h"
#include "pg/writeset/value.h"

#define SORT_KEYS_MAX		(INDEX_MAX_KEYS + 2)
#define KEYLESS_COLUMNS		8

/* A table or partition whose rows the input names */
typedef struct Target
{
	Relation	rel;
	AttrNumber	ctid_column;	/* in the input */
	TupleTableSlot *row;		/* NULL until the first use */
	AttrNumber	key[INDEX_MAX_KEYS];	/* 0: this table lacks the column */
} Target;

struct MgRowSort
{
	EState	   *estate;
	const MgOrderBy *order_by;	/* or NULL */
	TupleTableSlot *scanned;	/* the current row of the input, if that is a scan; else NULL */
	Target	   *targets;
	int			n_targets;
	int			last_target;
	AttrNumber	oid_column;		/* in the input; 0 if there is one target */
	int			n_key;
	Form_pg_attribute key[INDEX_MAX_KEYS];	/* of the first target */

	int			n_columns;
	AttrNumber	columns[SORT_KEYS_MAX];
	Oid			operators[SORT_KEYS_MAX];
	Oid			collations[SORT_KEYS_MAX];
	bool		nulls_first[SORT_KEYS_MAX];

	TupleTableSlot *in;
	TupleTableSlot *out;
	Tuplesortstate *tuples;		/* NULL: there are no rows */
	int64		serial;
};

static void
add_changed_tables(MgRowSort *sort, const ModifyTableState *modify)
{
	sort->targets = palloc(modify->mt_nrels * sizeof(Target));
	sort->oid_column = (AttrNumber) modify->mt_resultOidAttno;
	for (int i = 0; i < modify->mt_nrels; i++)
		sort->targets[sort->n_targets++] = (Target) {
			modify->resultRelInfo[i].ri_RelationDesc, modify->resultRelInfo[i].ri_RowIdAttNo
		};
}

/* In a join, the table that is locked first decides. */
static void
add_locked_tables(MgRowSort *sort, const List *marks)
{
	const ExecAuxRowMark *first = linitial(marks);
	ListCell   *cell;

	sort->targets = palloc(list_length(marks) * sizeof(Target));
	sort->oid_column = first->toidAttNo;
	foreach(cell, marks)
	{
		const ExecAuxRowMark *mark = lfirst(cell);

		if (mark->rowmark->prti == first->rowmark->prti)
			sort->targets[sort->n_targets++] = (Target) {mark->rowmark->relation, mark->ctidAttNo};
	}
}

/* The sort must not fail where the statement would not, so it calls no function of a user. */
static bool
is_sortable(Oid typid)
{
	TypeCacheEntry *type = lookup_type_cache(getBaseType(typid),
											 TYPECACHE_LT_OPR | TYPECACHE_CMP_PROC);

	if (!OidIsValid(type->lt_opr) || mgrepl_differ_is_of_user(type->cmp_proc))
		return false;
	return type->type_id < FirstNormalObjectId || type->typtype == TYPTYPE_ENUM ||
		(type->typtype == TYPTYPE_BASE && !OidIsValid(type->typelem));
}

static void
choose_key(MgRowSort *sort, Relation rel)
{
	const MgRelInfo *info = mgrepl_relation_get(rel);
	bool		has_key = info->n_identity > 0;
	int			n = has_key ? info->n_identity : Min(info->n_columns, KEYLESS_COLUMNS);
	TupleDesc	desc = CreateTupleDescCopyConstr(RelationGetDescr(rel));

	for (int i = 0; i < n; i++)
	{
		int			attnum = has_key ? info->identity_columns[i] : info->columns[i].attnum;

		if (is_sortable(TupleDescAttr(desc, attnum - 1)->atttypid))
			sort->key[sort->n_key++] = TupleDescAttr(desc, attnum - 1);
	}
}

static void
add_sort_column(MgRowSort *sort, TupleDesc desc, Oid type, Oid collation)
{
	int			i = sort->n_columns++;

	sort->columns[i] = (AttrNumber) (desc->natts - sort->n_key - 1 + i);
	sort->operators[i] = lookup_type_cache(type, TYPECACHE_LT_OPR)->lt_opr;
	sort->collations[i] = collation;
	TupleDescInitEntry(desc, sort->columns[i], NULL, type, -1, 0);
}

MgRowSort *
mgrepl_row_sort_create(PlanState *consumer, const MgOrderBy *order_by)
{
	MgRowSort  *sort = palloc0(sizeof(MgRowSort));
	PlanState  *source = outerPlanState(consumer);
	TupleDesc	input = ExecTypeFromTL(outerPlan(consumer->plan)->targetlist);
	TupleDesc	desc;

	sort->estate = consumer->state;
	sort->order_by = order_by;
	if (IsA(source, SeqScanState) || IsA(source, IndexScanState) ||
		IsA(source, BitmapHeapScanState))
		sort->scanned = ((ScanState *) source)->ss_ScanTupleSlot;
	if (IsA(consumer, ModifyTableState))
		add_changed_tables(sort, (ModifyTableState *) consumer);
	else
		add_locked_tables(sort, castNode(LockRowsState, consumer)->lr_arowMarks);
	choose_key(sort, sort->targets[0].rel);

	desc = CreateTemplateTupleDesc(input->natts + sort->n_key + 2);
	for (int i = 1; i <= input->natts; i++)
		TupleDescCopyEntry(desc, (AttrNumber) i, input, (AttrNumber) i);
	add_sort_column(sort, desc, INT8OID, InvalidOid);
	for (int i = 0; i < sort->n_key; i++)
		add_sort_column(sort, desc, getBaseType(sort->key[i]->atttypid),
						sort->key[i]->attcollation);
	add_sort_column(sort, desc, INT8OID, InvalidOid);
	MgFinishTupleDesc(desc);
	sort->in = ExecInitExtraTupleSlot(sort->estate, desc, &TTSOpsVirtual);
	sort->out = ExecInitExtraTupleSlot(sort->estate, desc, &TTSOpsMinimalTuple);
	return sort;
}

static Target *
find_target(MgRowSort *sort, TupleTableSlot *row)
{
	bool		isnull;
	Datum		relid;

	if (sort->oid_column == 0)
		return sort->targets;
	relid = slot_getattr(row, sort->oid_column, &isnull);
	for (int i = 0; i < sort->n_targets && !isnull; i++)
	{
		if (RelationGetRelid(sort->targets[sort->last_target].rel) == DatumGetObjectId(relid))
			return &sort->targets[sort->last_target];
		sort->last_target = (sort->last_target + 1) % sort->n_targets;
	}
	return NULL;
}

/* Partitions can have their columns at different positions. */
static void
prepare_target(MgRowSort *sort, Target *target)
{
	Oid			relid = RelationGetRelid(target->rel);

	target->row = table_slot_create(target->rel, &sort->estate->es_tupleTable);
	for (int i = 0; i < sort->n_key; i++)
	{
		AttrNumber	attnum = get_attnum(relid, NameStr(sort->key[i]->attname));

		if (attnum > 0 && get_atttype(relid, attnum) == sort->key[i]->atttypid)
			target->key[i] = attnum;
	}
}

static bool
holds_row(TupleTableSlot *slot, Relation rel, ItemPointer tid)
{
	return !TupIsNull(slot) && slot->tts_tableOid == RelationGetRelid(rel) &&
		ItemPointerEquals(&slot->tts_tid, tid);
}

/* Returns NULL if the input names no row of this table, as for an insertion by MERGE. */
static TupleTableSlot *
fetch_named_row(MgRowSort *sort, Target *target, TupleTableSlot *row)
{
	bool		isnull;
	Datum		ctid = slot_getattr(row, target->ctid_column, &isnull);
	ItemPointer tid = (ItemPointer) DatumGetPointer(ctid);

	if (isnull)
		return NULL;
	if (target->row == NULL)
		prepare_target(sort, target);
	if (holds_row(sort->scanned, target->rel, tid))
		return sort->scanned;
	return table_tuple_fetch_row_version(target->rel, tid, SnapshotAny, target->row) ?
		target->row : NULL;
}

static void
copy_columns(TupleTableSlot *to, TupleTableSlot *from, int n)
{
	ExecClearTuple(to);
	slot_getsomeattrs(from, n);
	memcpy(to->tts_values, from->tts_values, n * sizeof(Datum));
	memcpy(to->tts_isnull, from->tts_isnull, n * sizeof(bool));
}

/* Only the first column is compared without deforming tuples, so it should not be a constant. */
static void
begin_sort(MgRowSort *sort)
{
	bool		is_constant = sort->n_targets == 1 && !mgrepl_order_by_has_ranks(sort->order_by);
	int			first = is_constant && sort->n_key > 0 && sort->key[0]->attnotnull ? 1 : 0;

	sort->tuples = tuplesort_begin_heap(sort->in->tts_tupleDescriptor, sort->n_columns - first,
										sort->columns + first, sort->operators + first,
										sort->collations + first, sort->nulls_first + first,
										work_mem, NULL, TUPLESORT_NONE);
}

static void
put_input(MgRowSort *sort)
{
	tuplesort_puttupleslot(sort->tuples, ExecStoreVirtualTuple(sort->in));
}

static void
perform(MgRowSort *sort)
{
	tuplesort_performsort(sort->tuples);
}

/* A standalone server does not sort these rows, so temp_file_limit must not fail the statement. */
static void
run_without_file_limit(void (*step) (MgRowSort *sort), MgRowSort *sort)
{
	if (temp_file_limit < 0)
	{
		step(sort);
		return;
	}
	MG_RUN_WITH_SETTINGS(0);
	{
		MG_RUN_ASSIGN(temp_file_limit, -1);
		step(sort);
	}
	MG_END_RUN();
}

void
mgrepl_row_sort_put(MgRowSort *sort, TupleTableSlot *row)
{
	Target	   *target = find_target(sort, row);
	TupleTableSlot *named = target != NULL ? fetch_named_row(sort, target, row) : NULL;
	int			n_input = sort->columns[0] - 1;
	Datum	   *values = sort->in->tts_values + n_input;
	bool	   *isnull = sort->in->tts_isnull + n_input;

	copy_columns(sort->in, row, n_input);
	memset(isnull, true, sort->n_columns * sizeof(bool));
	values[0] = Int64GetDatum((int64) mgrepl_order_by_rank(sort->order_by, row) << 32 |
							  sort->last_target);
	isnull[0] = named == NULL;
	for (int i = 0; i < sort->n_key && named != NULL; i++)
		if (target->key[i] != 0)
			values[i + 1] = slot_getattr(named, target->key[i], &isnull[i + 1]);
	values[sort->n_key + 1] = Int64GetDatum(sort->serial++);
	isnull[sort->n_key + 1] = false;

	if (sort->tuples == NULL)
		begin_sort(sort);
	run_without_file_limit(put_input, sort);
	if (named != NULL && named != sort->scanned)
		ExecClearTuple(named);
}

void
mgrepl_row_sort_perform(MgRowSort *sort)
{
	run_without_file_limit(perform, sort);
}

bool
mgrepl_row_sort_get(MgRowSort *sort, TupleTableSlot *row)
{
	if (sort->tuples == NULL || !tuplesort_gettupleslot(sort->tuples, true, false, sort->out, NULL))
	{
		mgrepl_row_sort_reset(sort);
		return false;
	}
	copy_columns(row, sort->out, sort->columns[0] - 1);
	ExecStoreVirtualTuple(row);
	return true;
}

void
mgrepl_row_sort_reset(MgRowSort *sort)
{
	if (sort->tuples != NULL)
		tuplesort_end(sort->tuples);
	sort->tuples = NULL;
}
