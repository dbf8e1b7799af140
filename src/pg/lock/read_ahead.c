/*
 * pg/lock/read_ahead.c - see read_ahead.h.
 */
#include "postgres.h"

#include "access/transam.h"
#include "catalog/pg_proc.h"
#include "nodes/nodeFuncs.h"
#include "utils/fmgroids.h"
#include "utils/lsyscache.h"

#include "pg/lock/read_ahead.h"

/* In this file, "context" points to allow_nextval. */
static bool
function_depends_on_order(Oid function, void *context)
{
	if (function == F_NEXTVAL)
		return !*(bool *) context;
	return func_volatile(function) == PROVOLATILE_VOLATILE &&
		function != F_CLOCK_TIMESTAMP && function != F_GEN_RANDOM_UUID &&
		(function >= FirstNormalObjectId || strcmp(get_func_name(function), "random") != 0);
}

static bool
expression_depends_on_order(Node *node, void *context)
{
	if (node == NULL)
		return false;
	if (IsA(node, NextValueExpr))
		return !*(bool *) context;
	return check_functions_in_node(node, function_depends_on_order, context) ||
		expression_tree_walker(node, expression_depends_on_order, context);
}

bool
mgrepl_may_evaluate_ahead(const void *expression, bool allow_nextval)
{
	return !expression_depends_on_order(unconstify(Node *, (const Node *) expression),
										&allow_nextval);
}

/* Index, hash and merge conditions are never volatile. */
static bool
has_no_further_expressions(const Plan *plan)
{
	static const NodeTag tags[] = {
		T_SeqScan, T_IndexScan, T_IndexOnlyScan, T_BitmapHeapScan, T_BitmapIndexScan, T_BitmapOr,
		T_BitmapAnd, T_TidScan, T_TidRangeScan, T_ProjectSet, T_SubqueryScan, T_CteScan, T_Hash,
		T_Sort, T_IncrementalSort, T_Material, T_Memoize, T_Append, T_MergeAppend, T_Agg, T_Group,
		T_WindowAgg, T_Unique, T_SetOp, T_Limit, T_RecursiveUnion, T_WorkTableScan,
		T_NamedTuplestoreScan
	};

	for (size_t i = 0; i < lengthof(tags); i++)
		if (nodeTag(plan) == tags[i])
			return true;
	return false;
}

static bool
plan_depends_on_order(PlanState *state, void *context)
{
	Plan	   *plan = state->plan;
	void	   *more = NULL;

	if (IsA(plan, ValuesScan))
		more = ((ValuesScan *) plan)->values_lists;
	else if (IsA(plan, FunctionScan))
		more = ((FunctionScan *) plan)->functions;
	else if (IsA(plan, NestLoop) || IsA(plan, HashJoin) || IsA(plan, MergeJoin))
		more = ((Join *) plan)->joinqual;
	else if (IsA(plan, Result))
		more = ((Result *) plan)->resconstantqual;
	else if (!has_no_further_expressions(plan))
		return true;
	if (IsA(plan, CteScan) &&
		plan_depends_on_order(((CteScanState *) state)->cteplanstate, context))
		return true;
	return expression_depends_on_order((Node *) plan->targetlist, context) ||
		expression_depends_on_order((Node *) plan->qual, context) ||
		expression_depends_on_order(more, context) ||
		planstate_tree_walker(state, plan_depends_on_order, context);
}

bool
mgrepl_may_read_ahead(PlanState *node, bool allow_nextval)
{
	return !plan_depends_on_order(node, &allow_nextval);
}
