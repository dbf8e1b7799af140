/*
 * pg/lock/row_order.c - see row_order.h.
 *
 * The node below ModifyTable or LockRows gets a wrapper.  It reads a group of rows that ORDER BY
 * leaves tied, which is all rows if there is no such clause, and returns them sorted.  Local locks,
 * cluster-wide locks, triggers and cascades then all follow one order.
 */
#include "postgres.h"

#include "access/sysattr.h"
#include "access/tableam.h"
#include "catalog/pg_trigger.h"
#include "commands/trigger.h"
#include "executor/executor.h"
#include "lib/ilist.h"
#include "miscadmin.h"
#include "nodes/makefuncs.h"
#include "nodes/nodeFuncs.h"
#include "optimizer/clauses.h"
#include "optimizer/optimizer.h"
#include "parser/parse_coerce.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

#include "pg/capture/relation.h"
#include "pg/lock/locks.h"
#include "pg/lock/order_by.h"
#include "pg/lock/row_locks.h"
#include "pg/lock/row_order.h"
#include "pg/lock/row_sort.h"
#include "pg/patch/foreign_keys.h"
#include "pg/patch/plan_nodes.h"
#include "pg/shortcut/analysis.h"
#include "pg/util/compat.h"

typedef struct Order
{
	dlist_node	link;
	MemoryContextCallback on_free;
	PlanState  *consumer;
	PlanState  *source;
	ExecProcNodeMtd next_row;	/* the wrapped function */
	MgOrderBy  *order_by;		/* NULL: all rows are tied */
	const LimitState *limit;	/* above the consumer, or NULL */
	ProjectionInfo *postponed;	/* the source's projection, if it runs after the sort */
	MgRowSort  *sort;			/* NULL until a group has two rows */
	TupleTableSlot *result;

	/* The current scan */
	bool		is_started;
	bool		is_at_end;
	int64		n_read;
	bool		is_tied;		/* the last row that was read, with the one before */
	TupleTableSlot *pending;	/* the source's own slot, with the first row of the next group */
} Order;

/* Where a node is in its plan */
typedef struct Place
{
	PlanState  *top;
	const LimitState *limit;	/* the nearest node that can stop this one early, or NULL */
} Place;

static dlist_head orders = DLIST_STATIC_INIT(orders);

/* ---- returning rows ---- */

static TupleTableSlot *
read_row(Order *order)
{
	TupleTableSlot *row = order->pending;

	order->pending = NULL;
	if (row != NULL || order->is_at_end)
		return row;
	row = order->next_row(order->source);
	order->n_read++;
	order->is_tied = order->order_by == NULL || mgrepl_order_by_is_tied(order->order_by);
	order->is_at_end = TupIsNull(row);
	return order->is_at_end ? NULL : row;
}

/* Sorting must not change which rows LIMIT and OFFSET select. */
static bool
may_read_more(const Order *order)
{
	const LimitState *limit = order->limit;

	return limit == NULL ||
		(limit->offset == 0 && (limit->noCount || order->n_read < limit->count));
}

/* Returns the first row of the next group, and leaves the others in the sort. */
static TupleTableSlot *
read_group(Order *order)
{
	TupleTableSlot *row = read_row(order);
	bool		is_single = true;

	if (row == NULL || !may_read_more(order))
		return row;
	if (order->result == NULL)
		order->result = ExecInitExtraTupleSlot(order->source->state, row->tts_tupleDescriptor,
											   row->tts_ops);
	ExecCopySlot(order->result, row);
	while (may_read_more(order) && (row = read_row(order)) != NULL)
	{
		if (!order->is_tied)
		{
			order->pending = row;
			break;
		}
		if (order->sort == NULL)
			order->sort = mgrepl_row_sort_create(order->consumer, order->order_by);
		if (is_single)
			mgrepl_row_sort_put(order->sort, order->result);
		is_single = false;
		mgrepl_row_sort_put(order->sort, row);
	}
	if (!is_single)
	{
		mgrepl_row_sort_perform(order->sort);
		(void) mgrepl_row_sort_get(order->sort, order->result);
	}
	return order->result;
}

/* The scan has ended, so its slot is free. */
static TupleTableSlot *
project(const Order *order, TupleTableSlot *row)
{
	const ResultRelInfo *target = ((ModifyTableState *) order->consumer)->resultRelInfo;
	ScanState  *scan = (ScanState *) order->source;
	bool		isnull;
	Datum		tid = slot_getattr(row, target->ri_RowIdAttNo, &isnull);

	if (!table_tuple_fetch_row_version(scan->ss_currentRelation, (ItemPointer) DatumGetPointer(tid),
									   SnapshotAny, scan->ss_ScanTupleSlot))
		elog(ERROR, "could not fetch a row that this statement has read");
	ResetExprContext(scan->ps.ps_ExprContext);
	scan->ps.ps_ExprContext->ecxt_scantuple = scan->ss_ScanTupleSlot;
	return ExecProject(order->postponed);
}

/* Called when the consumer is rescanned, and when the query ends. */
static void
end_scan(Datum arg)
{
	Order	   *order = (Order *) DatumGetPointer(arg);

	if (order->sort != NULL)
		mgrepl_row_sort_reset(order->sort);
	order->is_started = order->is_at_end = false;
	order->n_read = 0;
	order->pending = NULL;
}

static Order *
find_order(const PlanState *source)
{
	dlist_iter	iter;

	dlist_foreach(iter, &orders)
		if (dlist_container(Order, link, iter.cur)->source == source)
			return dlist_container(Order, link, iter.cur);
	elog(ERROR, "mgrepl: plan node does not belong to a running statement");
	pg_unreachable();
}

static TupleTableSlot *
next_row(PlanState *source)
{
	Order	   *order = find_order(source);
	TupleTableSlot *row;

	CHECK_FOR_INTERRUPTS();
	if (!order->is_started)
		RegisterExprContextCallback(order->consumer->ps_ExprContext, end_scan,
									PointerGetDatum(order));
	order->is_started = true;
	row = order->sort != NULL && mgrepl_row_sort_get(order->sort, order->result) ?
		order->result : read_group(order);
	return row != NULL && order->postponed != NULL ? project(order, row) : row;
}

/* ---- choosing the nodes ---- */

/* Is the order of this node's rows independent of their physical order, except for ties? */
static bool
has_fixed_order(PlanState *node)
{
	check_stack_depth();
	switch (nodeTag(node))
	{
		case T_IndexScanState:
			return ((IndexScanState *) node)->iss_RelationDesc->rd_index->indisunique;
		case T_IndexOnlyScanState:
			return ((IndexOnlyScanState *) node)->ioss_RelationDesc->rd_index->indisunique;
		case T_ValuesScanState:
		case T_FunctionScanState:
		case T_SortState:
		case T_IncrementalSortState:
			return true;
		case T_SubqueryScanState:
			return has_fixed_order(((SubqueryScanState *) node)->subplan);
		case T_CteScanState:
			return has_fixed_order(((CteScanState *) node)->cteplanstate);
		case T_NestLoopState:
		case T_HashJoinState:
			return has_fixed_order(outerPlanState(node)) &&
				(((JoinState *) node)->single_match || has_fixed_order(innerPlanState(node)));
		case T_AppendState:
			for (int i = 0; i < ((AppendState *) node)->as_nplans; i++)
				if (!has_fixed_order(((AppendState *) node)->appendplans[i]))
					return false;
			return true;
		case T_ResultState:
		case T_ProjectSetState:
		case T_LimitState:
		case T_MaterialState:
		case T_MemoizeState:
		case T_WindowAggState:
			return outerPlanState(node) == NULL || has_fixed_order(outerPlanState(node));
		default:
			return false;
	}
}

/* Returns true if the source's rows, which name those of this table, may be sorted. */
static bool
may_wrap(const PlanState *source, Relation rel, const Place *place)
{
	return mgrepl_plan_node_function(source) != next_row &&
		list_length(source->plan->targetlist) <= MG_ROW_SORT_COLUMNS_MAX &&
		mgrepl_row_locks_apply(rel) &&
		(mgrepl_relation_get(rel)->n_identity > 0 ||
		 mgrepl_plan_permits(place->top, MG_SHORTCUT_SORT_KEYLESS));
}

static void
forget_order(void *arg)
{
	dlist_delete(&((Order *) arg)->link);
}

static Order *
wrap_source(PlanState *consumer, MgOrderBy *order_by)
{
	Order	   *order = palloc0(sizeof(Order));

	if (consumer->ps_ExprContext == NULL)
		ExecAssignExprContext(consumer->state, consumer);
	order->consumer = consumer;
	order->source = outerPlanState(consumer);
	order->order_by = order_by;
	if (order_by != NULL)
		mgrepl_order_by_watch(order_by);
	order->on_free = (MemoryContextCallback) {.func = forget_order,.arg = order};
	MemoryContextRegisterResetCallback(consumer->state->es_query_cxt, &order->on_free);
	dlist_push_head(&orders, &order->link);
	order->next_row = mgrepl_plan_node_wrap(order->source, next_row);
	return order;
}

/*
 * With a unique index on the column, "SET position = position - 1" succeeds only in one order of
 * the rows.  That is more often the order of their insertion than that of another key.
 */
static bool
shifts_unique_values(const ModifyTableState *modify)
{
	const ModifyTable *plan = (const ModifyTable *) modify->ps.plan;
	Bitmapset  *unique;
	ListCell   *column;
	ListCell   *entry;

	if (modify->operation != CMD_UPDATE)
		return false;
	unique = RelationGetIndexAttrBitmap(modify->resultRelInfo->ri_RelationDesc,
										INDEX_ATTR_BITMAP_KEY);
	forboth(column, linitial(plan->updateColnosLists), entry, outerPlan(plan)->targetlist)
	{
		Node	   *value = (Node *) lfirst_node(TargetEntry, entry)->expr;

		if (bms_is_member(lfirst_int(column) - FirstLowInvalidHeapAttributeNumber, unique) &&
			contain_var_clause(value) && TypeCategory(exprType(value)) != TYPCATEGORY_STRING)
			return true;
	}
	return false;
}

/* Can the rows be found first, and their new values be computed later? */
static bool
may_postpone_projection(const ModifyTableState *modify)
{
	const PlanState *source = outerPlanState(modify);
	const Plan *plan = source->plan;

	return modify->operation == CMD_UPDATE && modify->mt_nrels == 1 &&
		(IsA(plan, SeqScan) || IsA(plan, IndexScan) || IsA(plan, BitmapHeapScan)) &&
		source->ps_ProjInfo != NULL && !contain_subplans((Node *) plan->qual) &&
		mgrepl_filter_permits(source, MG_SHORTCUT_SORT);
}

/* The scan then returns nulls in place of its expressions. */
static void
postpone_projection(Order *order)
{
	PlanState  *source = order->source;
	List	   *entries = NIL;
	ListCell   *cell;

	foreach(cell, source->plan->targetlist)
	{
		TargetEntry *entry = flatCopyTargetEntry(lfirst(cell));

		if (!IsA(entry->expr, Var))
			entry->expr = (Expr *) makeNullConst(exprType((Node *) entry->expr), -1, InvalidOid);
		entries = lappend(entries, entry);
	}
	order->postponed = source->ps_ProjInfo;
	source->ps_ProjInfo = ExecBuildProjectionInfo(entries, source->ps_ExprContext,
												  source->ps_ResultTupleSlot, source, NULL);
}

/*
 * Returns true if the consumer's input needs a sort, and sets *order_by then.  The test for a
 * unique index comes first, because most statements find their row that way.
 */
static bool
needs_sort(PlanState *consumer, Relation rel, const Place *place, MgOrderBy **order_by)
{
	PlanState  *source = outerPlanState(consumer);
	bool		is_fixed = has_fixed_order(source);

	if ((is_fixed && IsA(source, IndexScanState)) || !may_wrap(source, rel, place))
		return false;
	*order_by = mgrepl_order_by_find(consumer);
	return !is_fixed || (*order_by != NULL && !mgrepl_order_by_has_ranks(*order_by));
}

static void
watch_changes(ModifyTableState *modify, const Place *place)
{
	MgOrderBy  *order_by;

	if (modify->operation == CMD_INSERT ||
		!needs_sort(&modify->ps, modify->resultRelInfo->ri_RelationDesc, place, &order_by) ||
		shifts_unique_values(modify))
		return;
	if (mgrepl_plan_permits(outerPlanState(modify), MG_SHORTCUT_SORT))
		(void) wrap_source(&modify->ps, order_by);
	else if (may_postpone_projection(modify))
		postpone_projection(wrap_source(&modify->ps, NULL));
}

static void
watch_locks(LockRowsState *locks, const Place *place)
{
	const ExecRowMark *mark = ((ExecAuxRowMark *) linitial(locks->lr_arowMarks))->rowmark;
	MgOrderBy  *order_by;

	if (mark->waitPolicy == LockWaitBlock &&
		needs_sort(&locks->ps, mark->relation, place, &order_by) &&
		mgrepl_plan_permits(outerPlanState(locks), MG_SHORTCUT_SORT))
		wrap_source(&locks->ps, order_by)->limit = place->limit;
}

static bool
watch_node(PlanState *node, void *place_of_parent)
{
	Place		place = *(Place *) place_of_parent;

	if (IsA(node, ModifyTableState))
		watch_changes((ModifyTableState *) node, &place);
	else if (IsA(node, LockRowsState) && ((LockRowsState *) node)->lr_arowMarks != NIL)
		watch_locks((LockRowsState *) node, &place);
	else if (IsA(node, LimitState))
		place.limit = (LimitState *) node;
	else if (IsA(node, SortState) || IsA(node, AggState) || IsA(node, HashState))
		place.limit = NULL;
	return planstate_tree_walker(node, watch_node, &place);
}

void
mgrepl_row_order_watch(QueryDesc *query)
{
	MemoryContext caller;

	if (!MgHasResultRelations(query->plannedstmt) &&
		(query->plannedstmt->rowMarks == NIL || mgrepl_foreign_key_is_query(query)))
		return;
	caller = MemoryContextSwitchTo(query->estate->es_query_cxt);
	(void) watch_node(query->planstate, &(Place) {.top = query->planstate});
	MemoryContextSwitchTo(caller);
}
