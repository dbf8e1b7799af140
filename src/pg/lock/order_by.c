/*
 * pg/lock/order_by.c - see order_by.h.
 *
 * The ORDER BY columns of a subquery rarely reach the top of the plan.  So an observer wraps the
 * node that has them, and notes when their values change.  The nodes above it return each row
 * before they fetch the next one, so the note applies to the next row that arrives at the top.
 *
 * A plan has no ORDER BY clause, but the top node of each query marks the columns of that clause in
 * its target list.  It also marks those of GROUP BY, DISTINCT and windows, which only splits ties.
 * The marks are lost if the planner removes a SubqueryScan that has nothing to do.  Where that may
 * have happened, every sort and every index counts as an ORDER BY.
 *
 * A hash join with a small table returns rows in that table's physical order.  On one server this
 * often agrees with the subquery's order, while the key's order would not.  So the observer of such
 * a subquery remembers the rank of each row.  The top of the plan has a copy of that row, which
 * PostgreSQL needs for rechecks, and can look the rank up.
 */
#include "postgres.h"

#include "access/amapi.h"
#include "common/hashfn.h"
#include "executor/executor.h"
#include "lib/ilist.h"
#include "miscadmin.h"
#include "nodes/nodeFuncs.h"
#include "utils/datum.h"
#include "utils/hsearch.h"
#include "utils/rel.h"

#include "pg/lock/order_by.h"
#include "pg/patch/plan_nodes.h"
#include "pg/util/compat.h"

/* The further rows of a subquery share the last rank, because ranks are kept in memory. */
#define RANKED_ROWS_MAX		100000

/* Which consecutive rows of an observed node are tied? */
typedef enum Ties
{
	TIES_NONE = 0,
	TIES_BY_RESULT,				/* those with equal columns in the node's result */
	TIES_BY_SCAN,				/* those with equal columns before the scan's projection */
	TIES_AS_BELOW				/* those that the observers below have just seen as tied */
} Ties;

typedef struct Observer
{
	dlist_node	link;
	MemoryContextCallback on_free;
	MgOrderBy  *order_by;
	PlanState  *node;
	ExecProcNodeMtd next_row;	/* the wrapped function */
	Ties		ties;
	List	   *columns;
	TupleTableSlot *previous;	/* the first row of the current group; NULL before any row */
	AttrNumber	ranked_column;	/* the whole row in the node's result; 0: it gives no ranks */
} Observer;

typedef struct Rank
{
	uint64		row_hash;		/* hash key */
	int32		rank;
} Rank;

struct MgOrderBy
{
	List	   *observers;
	uint64		n_observed;		/* rows, in all observers */
	bool		has_advanced;	/* an observer has begun a group since the last row at the top */

	/* For an order that a join has lost */
	HTAB	   *ranks;			/* NULL: the order reaches the top */
	int32		last_rank;
	AttrNumber	ranked_column;	/* the subquery's whole row in the consumer's input */
};

/* What the search knows at one node of the plan */
typedef struct Search
{
	const Bitmapset *targets;	/* range table indexes of the tables that the consumer writes */
	int			n_subqueries;	/* in the range table, except for those above this node */
	bool		takes_any_order;	/* every sort and index counts as an ORDER BY */
} Search;

static dlist_head observers = DLIST_STATIC_INIT(observers);

/* ---- following the rows ---- */

/* Compares the observed columns.  Values that are equal but not identical only split a group. */
static bool
equals_previous(const Observer *observer, TupleTableSlot *row)
{
	ListCell   *cell;

	foreach(cell, observer->columns)
	{
		Form_pg_attribute column = TupleDescAttr(row->tts_tupleDescriptor, lfirst_int(cell) - 1);
		bool		old_is_null;
		bool		is_null;
		Datum		old_value = slot_getattr(observer->previous, lfirst_int(cell), &old_is_null);
		Datum		value = slot_getattr(row, lfirst_int(cell), &is_null);

		if (old_is_null != is_null ||
			(!is_null && !datum_image_eq(old_value, value, column->attbyval, column->attlen)))
			return false;
	}
	return true;
}

/* Returns true if the row belongs to the current group.  Otherwise it begins the next group. */
static bool
continues_group(Observer *observer, TupleTableSlot *row)
{
	if (observer->previous == NULL)
		observer->previous = ExecInitExtraTupleSlot(observer->node->state,
													row->tts_tupleDescriptor, &TTSOpsVirtual);
	else if (equals_previous(observer, row))
		return true;
	ExecCopySlot(observer->previous, row);
	return false;
}

/* Returns the node's observer, and moves it to the front because each partition can have one. */
static Observer *
find_observer(const PlanState *node)
{
	dlist_iter	iter;

	dlist_foreach(iter, &observers)
		if (dlist_container(Observer, link, iter.cur)->node == node)
		{
			dlist_move_head(&observers, iter.cur);
			return dlist_container(Observer, link, iter.cur);
		}
	elog(ERROR, "mgrepl: plan node does not belong to a running statement");
	pg_unreachable();
}

static bool
is_tied(Observer *observer, TupleTableSlot *row, bool was_observed_below)
{
	switch (observer->ties)
	{
		case TIES_NONE:
			return false;
		case TIES_BY_RESULT:
			return continues_group(observer, row);
		case TIES_BY_SCAN:
			return continues_group(observer, ((ScanState *) observer->node)->ss_ScanTupleSlot);
		case TIES_AS_BELOW:
			return was_observed_below;
	}
	pg_unreachable();
}

/* Returns the hash of a subquery's whole row, which is null if an outer join has found none. */
static uint64
hash_whole_row(TupleTableSlot *row, AttrNumber column)
{
	bool		isnull;
	Datum		value = slot_getattr(row, column, &isnull);
	struct varlena *bytes;
	uint64		hash;

	if (isnull)
		return 0;
	bytes = PG_DETOAST_DATUM_PACKED(value);
	hash = hash_bytes_extended((unsigned char *) VARDATA_ANY(bytes),
							   (int) VARSIZE_ANY_EXHDR(bytes), 0);
	if ((Pointer) bytes != DatumGetPointer(value))
		pfree(bytes);
	return hash;
}

/* Gives the row the rank of its group.  A row that a rescan repeats keeps its first rank. */
static void
note_rank(MgOrderBy *order_by, uint64 row_hash)
{
	bool		found;
	Rank	   *entry;

	if (hash_get_num_entries(order_by->ranks) >= RANKED_ROWS_MAX)
		return;
	entry = hash_search(order_by->ranks, &row_hash, HASH_ENTER, &found);
	if (found)
		return;
	order_by->last_rank += order_by->has_advanced;
	entry->rank = order_by->last_rank;
}

static TupleTableSlot *
observe_row(PlanState *node)
{
	Observer   *observer = find_observer(node);
	MgOrderBy  *order_by = observer->order_by;
	uint64		n_before = order_by->n_observed;
	TupleTableSlot *row = observer->next_row(node);

	if (TupIsNull(row) || !is_tied(observer, row, order_by->n_observed > n_before))
		order_by->has_advanced = true;
	order_by->n_observed++;
	if (observer->ranked_column != 0 && !TupIsNull(row))
	{
		note_rank(order_by, hash_whole_row(row, observer->ranked_column));
		order_by->has_advanced = false;
	}
	return row;
}

bool
mgrepl_order_by_is_tied(MgOrderBy *order_by)
{
	bool		has_advanced = order_by->has_advanced;

	order_by->has_advanced = false;
	return !has_advanced || order_by->ranks != NULL;
}

bool
mgrepl_order_by_has_ranks(const MgOrderBy *order_by)
{
	return order_by != NULL && order_by->ranks != NULL;
}

int32
mgrepl_order_by_rank(const MgOrderBy *order_by, TupleTableSlot *row)
{
	uint64		row_hash;
	const Rank *entry;

	if (!mgrepl_order_by_has_ranks(order_by))
		return 0;
	row_hash = hash_whole_row(row, order_by->ranked_column);
	entry = hash_search(order_by->ranks, &row_hash, HASH_FIND, NULL);
	return entry != NULL ? entry->rank : PG_INT32_MAX;
}

static void
forget_observer(void *arg)
{
	dlist_delete(&((Observer *) arg)->link);
}

void
mgrepl_order_by_watch(MgOrderBy *order_by)
{
	ListCell   *cell;

	foreach(cell, order_by->observers)
	{
		Observer   *observer = lfirst(cell);

		/* A CTE's node can have only one observer, so a second scan treats no rows as tied. */
		if (mgrepl_plan_node_function(observer->node) == observe_row)
			continue;
		observer->order_by = order_by;
		observer->on_free = (MemoryContextCallback) {.func = forget_observer,.arg = observer};
		MemoryContextRegisterResetCallback(observer->node->state->es_query_cxt,
										   &observer->on_free);
		dlist_push_head(&observers, &observer->link);
		observer->next_row = mgrepl_plan_node_wrap(observer->node, observe_row);
	}
}

/* ---- choosing the nodes; these functions return lists of observers ---- */

static List *search_node(PlanState *node, Search search);

static List *
observe(PlanState *node, Ties ties, List *columns)
{
	Observer   *observer = palloc0(sizeof(Observer));

	observer->node = node;
	observer->ties = ties;
	observer->columns = columns;
	return list_make1(observer);
}

static List *
marked_columns(const PlanState *top)
{
	List	   *columns = NIL;
	ListCell   *cell;

	foreach(cell, top->plan->targetlist)
		if (lfirst_node(TargetEntry, cell)->ressortgroupref != 0)
			columns = lappend_int(columns, lfirst_node(TargetEntry, cell)->resno);
	return columns;
}

/* Searches a node that can return its child's rows again, when nothing below it observes them. */
static List *
search_store(PlanState *store, List *below)
{
	return below != NIL ? list_concat(observe(store, TIES_AS_BELOW, NIL), below) : NIL;
}

/* Searches a subquery or CTE with this top node.  "cte_scan" is NULL for a subquery. */
static List *
search_query(PlanState *top, PlanState *cte_scan, Search search)
{
	List	   *columns = marked_columns(top);
	List	   *below;

	search.n_subqueries -= cte_scan == NULL;
	search.takes_any_order |= columns != NIL || search.n_subqueries > 0;
	below = search_node(top, search);
	if (below == NIL || columns == NIL)
		return cte_scan != NULL ? search_store(cte_scan, below) : below;
	return cte_scan != NULL ? observe(cte_scan, TIES_BY_SCAN, columns) :
		observe(top, TIES_BY_RESULT, columns);
}

/* Observes a sort that is an ORDER BY, or that may repeat one, as for IN (... ORDER BY ...). */
static List *
search_sort(PlanState *node, int n_keys, const AttrNumber *keys, Search search)
{
	List	   *columns = NIL;

	if (!search.takes_any_order &&
		(outerPlanState(node) == NULL || search_node(outerPlanState(node), search) == NIL))
		return NIL;
	for (int i = 0; i < n_keys; i++)
		columns = lappend_int(columns, keys[i]);
	return observe(node, TIES_BY_RESULT, columns);
}

/* Observes an index's key.  The scan has the values of expressions only if it is index-only. */
static List *
search_index(PlanState *node, Relation index, bool is_by_distance, Search search)
{
	List	   *columns = NIL;

	if (!search.takes_any_order || (!index->rd_indam->amcanorder && !is_by_distance))
		return NIL;
	for (int i = 0; i < IndexRelationGetNumberOfKeyAttributes(index); i++)
		columns = lappend_int(columns, IsA(node, IndexOnlyScanState) ? i + 1 :
							  index->rd_index->indkey.values[i]);
	return observe(node, is_by_distance || list_member_int(columns, 0) ? TIES_NONE : TIES_BY_SCAN,
				   columns);
}

static bool
scans_target(PlanState *node, void *search)
{
	const Plan *plan = node->plan;

	if (IsA(plan, SeqScan) || IsA(plan, IndexScan) || IsA(plan, BitmapHeapScan) ||
		IsA(plan, TidScan) || IsA(plan, TidRangeScan) || IsA(plan, SampleScan))
		return bms_is_member((int) ((const Scan *) plan)->scanrelid, ((Search *) search)->targets);
	return planstate_tree_walker(node, scans_target, search);
}

/*
 * Searches a nested loop or a merge join.  Both follow the outer side, and the inner side for each
 * outer row.  The inner order is irrelevant if the outer side has already chosen the target row.
 */
static List *
search_join(JoinState *join, Search search)
{
	PlanState  *outer = outerPlanState(join);
	List	   *inner = search_node(innerPlanState(join), search);

	/* In a merge join, the outer side has the order of the inner side. */
	search.takes_any_order |= IsA(join, MergeJoinState) && inner != NIL;
	if (inner != NIL && (join->single_match || scans_target(outer, &search)))
		inner = NIL;
	return list_concat(search_node(outer, search), inner);
}

static List *
search_append(const AppendState *append, Search search)
{
	List	   *found = NIL;

	for (int i = 0; i < append->as_nplans; i++)
		found = list_concat(found, search_node(append->appendplans[i], search));
	return found;
}

/* Returns true for the input of unnest(array_agg(... ORDER BY ...)), for example. */
static bool
has_ordered_aggregate(const PlanState *node)
{
	const List *aggregates = IsA(node, AggState) ? ((const AggState *) node)->aggs : NIL;
	ListCell   *cell;

	foreach(cell, aggregates)
		if (lfirst_node(Aggref, cell)->aggorder != NIL)
			return true;
	return false;
}

/* Returns true if the node returns at most one row, or returns its rows in a hash table's order. */
static bool
discards_order(const Plan *plan)
{
	if (IsA(plan, Limit))
	{
		const Const *count = (const Const *) ((const Limit *) plan)->limitCount;

		return ((const Limit *) plan)->limitOption != LIMIT_OPTION_WITH_TIES && count != NULL &&
			IsA(count, Const) && !count->constisnull && DatumGetInt64(count->constvalue) <= 1;
	}
	return (IsA(plan, Agg) && ((const Agg *) plan)->aggstrategy != AGG_SORTED) ||
		(IsA(plan, SetOp) && ((const SetOp *) plan)->strategy != SETOP_SORTED);
}

/* Returns the observers for the ORDER BY clauses that affect the order of this node's rows. */
static List *
search_node(PlanState *node, Search search)
{
	const Plan *plan = node->plan;
	PlanState  *outer = outerPlanState(node);

	check_stack_depth();
	if (discards_order(plan))
		return NIL;
	switch (nodeTag(plan))
	{
		case T_SubqueryScan:
			return search_query(((SubqueryScanState *) node)->subplan, NULL, search);
		case T_CteScan:
			return search_query(((CteScanState *) node)->cteplanstate, node, search);
		case T_Sort:
		case T_IncrementalSort:
			return search_sort(node, ((const Sort *) plan)->numCols,
							   ((const Sort *) plan)->sortColIdx, search);
		case T_MergeAppend:
			return search_sort(node, ((const MergeAppend *) plan)->numCols,
							   ((const MergeAppend *) plan)->sortColIdx, search);
		case T_IndexScan:
			return search_index(node, ((IndexScanState *) node)->iss_RelationDesc,
								((const IndexScan *) plan)->indexorderby != NIL, search);
		case T_IndexOnlyScan:
			return search_index(node, ((IndexOnlyScanState *) node)->ioss_RelationDesc,
								((const IndexOnlyScan *) plan)->indexorderby != NIL, search);
		case T_FunctionScan:
			return search.takes_any_order && ((const FunctionScan *) plan)->funcordinality ?
				observe(node, TIES_NONE, NIL) : NIL;
		case T_ForeignScan:
		case T_CustomScan:
			return search.takes_any_order ? observe(node, TIES_NONE, NIL) : NIL;
		case T_NestLoop:
		case T_MergeJoin:
			return search_join((JoinState *) node, search);
		case T_Append:
			return search_append((AppendState *) node, search);
		case T_Material:
		case T_Memoize:
			return search_store(node, search_node(outer, search));
		case T_ProjectSet:
			return has_ordered_aggregate(outer) ? observe(node, TIES_NONE, NIL) :
				search_node(outer, search);
		case T_HashJoin:
		case T_Limit:
		case T_Result:
		case T_Unique:
			return outer != NULL ? search_node(outer, search) : NIL;
		default:
			/* Any other node may read ahead, so an observer below it would see other rows. */
			return outer != NULL && search_node(outer, search) != NIL ?
				observe(node, TIES_NONE, NIL) : NIL;
	}
}

/* Returns true unless the order of a query with this top node is probably that of its groups. */
static bool
shows_order_by(const PlanState *top)
{
	return !IsA(top, AggState) && !IsA(top, GroupState) && !IsA(top, WindowAggState) &&
		!IsA(top, UniqueState) && !IsA(top, SetOpState);
}

/*
 * Returns the observers of the statement's first subquery or CTE with an ORDER BY, wherever it is
 * joined.  The first observer is that of its scan.  A lateral subquery has no single order.
 */
static List *
search_lost_order(PlanState *node, Search search)
{
	List	   *found;

	check_stack_depth();
	if (node == NULL)
		return NIL;
	if (IsA(node, SubqueryScanState) || IsA(node, CteScanState))
	{
		bool		is_cte = IsA(node, CteScanState);

		if (!shows_order_by(is_cte ? ((CteScanState *) node)->cteplanstate :
							((SubqueryScanState *) node)->subplan))
			return NIL;
		found = search_node(node, search);
		return is_cte ? found : search_store(node, found);
	}
	found = search_lost_order(outerPlanState(node), search);
	if (found != NIL || (IsA(node, NestLoopState) && ((NestLoop *) node->plan)->nestParams != NIL))
		return found;
	return search_lost_order(innerPlanState(node), search);
}

/* Lets the observer of a subquery's scan give ranks.  Returns false if the input lacks its rows. */
static bool
prepare_ranks(MgOrderBy *order_by, const PlanState *consumer)
{
	Observer   *observer = linitial(order_by->observers);
	const Scan *scan = (const Scan *) observer->node->plan;
	const ExecRowMark *mark = ExecFindRowMark(consumer->state, scan->scanrelid, true);
	HASHCTL		ctl = {.keysize = sizeof(uint64),.entrysize = sizeof(Rank)};
	ListCell   *cell;

	if (mark == NULL)
		return false;
	order_by->ranked_column =
		ExecFindJunkAttributeInTlist(outerPlan(consumer->plan)->targetlist,
									 psprintf("wholerow%u", mark->rowmarkId));
	foreach(cell, scan->plan.targetlist)
	{
		const TargetEntry *entry = lfirst(cell);

		if (IsA(entry->expr, Var) && ((const Var *) entry->expr)->varattno == InvalidAttrNumber)
			observer->ranked_column = entry->resno;
	}
	if (order_by->ranked_column == 0 || observer->ranked_column == 0)
		return false;
	ctl.hcxt = CurrentMemoryContext;
	order_by->ranks = hash_create("mgrepl ranks of rows", 64, &ctl,
								  HASH_ELEM | HASH_BLOBS | HASH_CONTEXT);
	return true;
}

static Bitmapset *
target_tables(const PlanState *consumer)
{
	Bitmapset  *targets = NULL;
	ListCell   *cell;

	if (IsA(consumer, ModifyTableState))
		foreach(cell, ((const ModifyTable *) consumer->plan)->resultRelations)
			targets = bms_add_member(targets, lfirst_int(cell));
	else
		foreach(cell, ((const LockRowsState *) consumer)->lr_arowMarks)
			targets = bms_add_member(targets,
									 (int) ((ExecAuxRowMark *) lfirst(cell))->rowmark->rti);
	return targets;
}

MgOrderBy *
mgrepl_order_by_find(PlanState *consumer)
{
	PlanState  *source = outerPlanState(consumer);
	List	   *columns = IsA(consumer, LockRowsState) ? marked_columns(consumer) : NIL;
	Search		search = {.targets = target_tables(consumer)};
	MgOrderBy  *order_by = palloc0(sizeof(MgOrderBy));
	ListCell   *cell;

	foreach(cell, consumer->state->es_range_table)
		search.n_subqueries += lfirst_node(RangeTblEntry, cell)->rtekind == RTE_SUBQUERY;
	order_by->observers = columns != NIL ? observe(source, TIES_BY_RESULT, columns) :
		search_node(source, search);
	if (order_by->observers != NIL)
		return order_by;
	order_by->observers = search_lost_order(source, search);
	return order_by->observers != NIL && prepare_ranks(order_by, consumer) ? order_by : NULL;
}
