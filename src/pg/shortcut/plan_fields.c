/*
 * pg/shortcut/plan_fields.c - see plan_fields.h.
 *
 * Test 920 reads this file.  Name each field through one of the macros below.
 */
#include "pg/shortcut/plan_fields.h"

#include "pg/util/compat.h"

#define AS(type)				((const type *) plan)
#define EXPRESSION(type, field)	visitor->on_expression((Node *) AS(type)->field, arg)
#define PLAN(type, field)		visitor->on_plan(AS(type)->field, arg)
#define PLANS(type, field)		visit_plans(AS(type)->field, visitor, arg)
#define OPERATORS(type, field, count) \
	visit_operators(AS(type)->field, AS(type)->count, visitor, arg)

/* The same as EXPRESSION for a field that only some versions have, through its macro in compat.h */
#define NEWER_EXPRESSION(type, field, accessor) \
	visitor->on_expression((Node *) accessor(AS(type)), arg)

static bool
visit_plans(const List *plans, const MgPlanVisitor *visitor, void *arg)
{
	ListCell   *cell;

	foreach(cell, plans)
		if (visitor->on_plan(lfirst(cell), arg))
			return true;
	return false;
}

static bool
visit_operators(const Oid *operators, int n, const MgPlanVisitor *visitor, void *arg)
{
	for (int i = 0; i < n; i++)
		if (visitor->on_operator(operators[i], arg))
			return true;
	return false;
}

/* Visits the fields that the node's type adds to Plan. */
static bool
visit_own_fields(const Plan *plan, const MgPlanVisitor *visitor, void *arg)
{
	switch (nodeTag(plan))
	{
		case T_Agg:
			return OPERATORS(Agg, grpOperators, numCols) || PLANS(Agg, chain);
		case T_Append:
			return PLANS(Append, appendplans);
		case T_BitmapAnd:
			return PLANS(BitmapAnd, bitmapplans);
		case T_BitmapHeapScan:
			return EXPRESSION(BitmapHeapScan, bitmapqualorig);
		case T_BitmapIndexScan:
			return EXPRESSION(BitmapIndexScan, indexqual);
		case T_BitmapOr:
			return PLANS(BitmapOr, bitmapplans);
		case T_FunctionScan:
			return EXPRESSION(FunctionScan, functions);
		case T_Group:
			return OPERATORS(Group, grpOperators, numCols);
		case T_Hash:
			return EXPRESSION(Hash, hashkeys);
		case T_HashJoin:
			return EXPRESSION(Join, joinqual) || EXPRESSION(HashJoin, hashclauses) ||
				EXPRESSION(HashJoin, hashkeys);
		case T_IncrementalSort:
		case T_Sort:
			return OPERATORS(Sort, sortOperators, numCols);
		case T_IndexOnlyScan:
			return EXPRESSION(IndexOnlyScan, indexqual) || EXPRESSION(IndexOnlyScan, recheckqual) ||
				EXPRESSION(IndexOnlyScan, indexorderby);
		case T_IndexScan:
			return EXPRESSION(IndexScan, indexqual) || EXPRESSION(IndexScan, indexqualorig) ||
				EXPRESSION(IndexScan, indexorderby) || EXPRESSION(IndexScan, indexorderbyorig);
		case T_Limit:
			return EXPRESSION(Limit, limitOffset) || EXPRESSION(Limit, limitCount) ||
				OPERATORS(Limit, uniqOperators, uniqNumCols);
		case T_Memoize:
			return EXPRESSION(Memoize, param_exprs) || OPERATORS(Memoize, hashOperators, numKeys);
		case T_MergeAppend:
			return PLANS(MergeAppend, mergeplans) || OPERATORS(MergeAppend, sortOperators, numCols);
		case T_MergeJoin:
			return EXPRESSION(Join, joinqual) || EXPRESSION(MergeJoin, mergeclauses);
		case T_ModifyTable:
			return EXPRESSION(ModifyTable, returningLists) ||
				EXPRESSION(ModifyTable, withCheckOptionLists) ||
				EXPRESSION(ModifyTable, onConflictSet) ||
				EXPRESSION(ModifyTable, onConflictWhere) ||
				EXPRESSION(ModifyTable, mergeActionLists) ||
				NEWER_EXPRESSION(ModifyTable, mergeJoinConditions, MgMergeJoinConditions);
		case T_NestLoop:
			return EXPRESSION(Join, joinqual);
		case T_RecursiveUnion:
			return OPERATORS(RecursiveUnion, dupOperators, numCols);
		case T_Result:
			return EXPRESSION(Result, resconstantqual);
		case T_SubqueryScan:
			return PLAN(SubqueryScan, subplan);
		case T_TidRangeScan:
			return EXPRESSION(TidRangeScan, tidrangequals);
		case T_TidScan:
			return EXPRESSION(TidScan, tidquals);
		case T_Unique:
			return OPERATORS(Unique, uniqOperators, numCols);
		case T_ValuesScan:
			return EXPRESSION(ValuesScan, values_lists);
		case T_WindowAgg:
			return EXPRESSION(WindowAgg, startOffset) || EXPRESSION(WindowAgg, endOffset) ||
				EXPRESSION(WindowAgg, runCondition) ||
				OPERATORS(WindowAgg, partOperators, partNumCols) ||
				OPERATORS(WindowAgg, ordOperators, ordNumCols);
		case T_CteScan:
		case T_LockRows:
		case T_Material:
		case T_NamedTuplestoreScan:
		case T_ProjectSet:
		case T_SeqScan:
		case T_SetOp:
		case T_WorkTableScan:
			return false;
		default:
			return visitor->on_unknown_node(arg);
	}
}

bool
mgrepl_plan_fields_visit(const Plan *plan, const MgPlanVisitor *visitor, void *arg)
{
	return PLAN(Plan, lefttree) || PLAN(Plan, righttree) || EXPRESSION(Plan, initPlan) ||
		EXPRESSION(Plan, targetlist) || EXPRESSION(Plan, qual) ||
		visit_own_fields(plan, visitor, arg);
}
