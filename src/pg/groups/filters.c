/*
 * pg/groups/filters.c - see filters.h.
 *
 * postgres_fdw sends only immutable, built-in expressions.  Of the conditions that it keeps, those
 * that deparse.c accepts are added to the scan's SQL afterwards.  The scan's fdw_recheck_quals then
 * list all conditions that the group applies, and a direct UPDATE or DELETE is built from them.
 *
 * A group knows no policy, so it may evaluate an expression on a hidden row.  Under a policy it
 * therefore gets only leakproof conditions and sort keys, and conditions that are guarded by the
 * policy in a CASE.  It gets no join, aggregate or other work above the scan.
 */
#include "pg/groups/filters.h"

#include "access/stratnum.h"
#include "access/sysattr.h"
#include "catalog/pg_type.h"
#include "nodes/makefuncs.h"
#include "nodes/nodeFuncs.h"
#include "optimizer/appendinfo.h"
#include "optimizer/clauses.h"
#include "optimizer/optimizer.h"
#include "optimizer/restrictinfo.h"
#include "optimizer/tlist.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/lsyscache.h"

#include "pg/groups/deparse.h"
#include "pg/patch/postgres_fdw.h"

static FdwRoutine wrapped;

/* ---- scans ---- */

static bool
is_held_back(const Expr *clause)
{
	return IsA(clause, CoalesceExpr) && list_length(((const CoalesceExpr *) clause)->args) == 1;
}

/*
 * Keeps postgres_fdw from sending a filter that must run after a policy, because the filter's
 * errors could reveal hidden rows.  It does not send COALESCE(filter).
 */
static List *
hold_back_leaky(List *filters, RelOptInfo *shard)
{
	List	   *result = NIL;
	ListCell   *cell;

	foreach(cell, filters)
	{
		RestrictInfo *filter = lfirst(cell);

		if (!restriction_is_securely_promotable(filter, shard) && !is_held_back(filter->clause))
		{
			CoalesceExpr *local = makeNode(CoalesceExpr);

			local->coalescetype = BOOLOID;
			local->args = list_make1(filter->clause);
			filter = makeNode(RestrictInfo);
			*filter = *lfirst_node(RestrictInfo, cell);
			filter->clause = (Expr *) local;
			filter->orclause = NULL;
		}
		result = lappend(result, filter);
	}
	return result;
}

static void
get_size(PlannerInfo *root, RelOptInfo *shard, Oid relid)
{
	shard->baserestrictinfo = hold_back_leaky(shard->baserestrictinfo, shard);
	wrapped.GetForeignRelSize(root, shard, relid);
}

/* Returns the filter in a form that a group cannot evaluate before the policies among "all". */
static Expr *
after_policies(RestrictInfo *filter, List *all, RelOptInfo *shard)
{
	List	   *policies = NIL;
	ListCell   *cell;

	if (restriction_is_securely_promotable(filter, shard))
		return filter->clause;
	foreach(cell, all)
		if (lfirst_node(RestrictInfo, cell)->security_level < filter->security_level)
			policies = lappend(policies, after_policies(lfirst(cell), all, shard));
	return mgrepl_deparse_only_if(policies, filter->clause);
}

static ForeignScan *
get_plan(PlannerInfo *root, RelOptInfo *shard, Oid relid, ForeignPath *path, List *columns,
		 List *filters, Plan *outer)
{
	ForeignScan *scan;
	ListCell   *cell;

	/* A lookup also has join conditions, which get_size() has not seen. */
	filters = hold_back_leaky(filters, shard);
	scan = wrapped.GetForeignPlan(root, shard, relid, path, columns, filters, outer);
	foreach(cell, filters)
	{
		RestrictInfo *filter = lfirst(cell);
		Expr	   *condition;
		char	   *sql;

		if (!list_member_ptr(scan->scan.plan.qual, filter->clause))
			continue;
		condition = after_policies(filter, filters, shard);
		sql = mgrepl_deparse_expression(condition, relid, shard->relid, &scan->fdw_exprs);
		if (sql == NULL)
			continue;
		mgrepl_fdw_scan_add_condition(scan, sql);
		scan->scan.plan.qual = list_delete_ptr(scan->scan.plan.qual, filter->clause);
		scan->fdw_recheck_quals = lappend(scan->fdw_recheck_quals, condition);
	}
	return scan;
}

/* ---- other clauses under a policy ---- */

/* Numbers and enum values are compared without errors, although the catalog does not say so. */
static bool
has_leakproof_order(const PathKey *key, Oid type)
{
	Oid			less = get_opcode(get_opfamily_member(key->pk_opfamily, type, type,
													  BTLessStrategyNumber));

	return less == F_NUMERIC_LT || less == F_ENUM_LT ||
		(OidIsValid(less) && get_func_leakproof(less));
}

/* postgres_fdw can choose any of the table's expressions that are equal to the key. */
static bool
is_leakproof_key(const PathKey *key, int table)
{
	ListCell   *cell;

	foreach(cell, key->pk_eclass->ec_members)
	{
		const EquivalenceMember *member = lfirst(cell);

		if (bms_is_member(table, member->em_relids) &&
			(contain_leaked_vars((Node *) member->em_expr) ||
			 !has_leakproof_order(key, member->em_datatype)))
			return false;
	}
	return true;
}

static bool
has_leakproof_keys(PlannerInfo *root, const Path *path)
{
	int			table;
	ListCell   *cell;

	/* Below UNION ALL, the parent's column can stand for any expression. */
	if (!bms_get_singleton_member(path->parent->top_parent_relids, &table) ||
		root->simple_rte_array[table]->rtekind != RTE_RELATION)
		return false;
	foreach(cell, path->pathkeys)
		if (!is_leakproof_key(lfirst(cell), table))
			return false;
	return true;
}

/* A path without sort keys gets no ORDER BY, so the query node sorts the visible rows. */
static void
get_paths(PlannerInfo *root, RelOptInfo *shard, Oid relid)
{
	ListCell   *cell;

	wrapped.GetForeignPaths(root, shard, relid);
	if (shard->baserestrict_min_security >= root->qual_security_level)
		return;
	foreach(cell, shard->pathlist)
	{
		Path	   *path = lfirst(cell);

		if (!has_leakproof_keys(root, path))
			path->pathkeys = NIL;
	}
}

static void
get_join_paths(PlannerInfo *root, RelOptInfo *join, RelOptInfo *outer, RelOptInfo *inner,
			   JoinType type, JoinPathExtraData *extra)
{
	if (root->qual_security_level == 0)
		wrapped.GetForeignJoinPaths(root, join, outer, inner, type, extra);
}

static void
get_upper_paths(PlannerInfo *root, UpperRelationKind stage, RelOptInfo *input, RelOptInfo *output,
				void *extra)
{
	if (root->qual_security_level == 0)
		wrapped.GetForeignUpperPaths(root, stage, input, output, extra);
}

/* ---- direct UPDATE and DELETE ---- */

/* The scan whose rows reach the ModifyTable node without further work, or NULL. */
static ForeignScan *
find_target_scan(ModifyTable *modify, Index target, int position)
{
	Plan	   *plan = outerPlan(modify);

	/* Such a Result node tests the conditions that need no row. */
	if (IsA(plan, Result) && outerPlan(plan) != NULL && plan->qual == NIL &&
		tlist_same_exprs(plan->targetlist, outerPlan(plan)->targetlist))
		plan = outerPlan(plan);
	if (IsA(plan, Append) && position < list_length(((Append *) plan)->appendplans))
		plan = list_nth(((Append *) plan)->appendplans, position);
	if (!IsA(plan, ForeignScan) || plan->qual != NIL ||
		!bms_is_member((int) target, ((ForeignScan *) plan)->fs_relids))
		return NULL;
	return (ForeignScan *) plan;
}

/* A statement that is being built.  The append functions return false if no group can run it. */
typedef struct Change
{
	Oid			relid;
	Index		target;
	StringInfo	sql;
	List	   *values;			/* its parameters */
	List	   *returned;		/* column numbers */
} Change;

static bool
append_expression(Change *change, Expr *expression)
{
	char	   *sql = mgrepl_deparse_expression(expression, change->relid, change->target,
												&change->values);

	if (sql != NULL)
		appendStringInfoString(change->sql, sql);
	return sql != NULL;
}

static const char *
column_name(const Change *change, int number)
{
	return quote_identifier(get_attname(change->relid, (AttrNumber) number, false));
}

static bool
append_assignments(Change *change, PlannerInfo *root)
{
	List	   *sources;
	List	   *numbers;

	get_translated_update_targetlist(root, change->target, &sources, &numbers);
	for (int i = 0; i < list_length(numbers); i++)
	{
		appendStringInfo(change->sql, "%s %s = ", i == 0 ? " SET" : ",",
						 column_name(change, list_nth_int(numbers, i)));
		if (!append_expression(change, list_nth_node(TargetEntry, sources, i)->expr))
			return false;
	}
	return true;
}

static bool
append_conditions(Change *change, List *conditions)
{
	ListCell   *cell;

	foreach(cell, conditions)
	{
		appendStringInfoString(change->sql, foreach_current_index(cell) == 0 ? " WHERE " : " AND ");
		if (!append_expression(change, lfirst(cell)))
			return false;
	}
	return true;
}

/* Asks for the columns from which the query node computes the RETURNING list. */
static bool
append_returning(Change *change, List *returning)
{
	Bitmapset  *used = NULL;
	int			member = -1;

	pull_varattnos((Node *) returning, change->target, &used);
	while ((member = bms_next_member(used, member)) >= 0)
	{
		int			number = member + FirstLowInvalidHeapAttributeNumber;

		if (number < 0)
			return false;
		appendStringInfoString(change->sql, change->returned == NIL ? " RETURNING " : ", ");
		if (number == InvalidAttrNumber)
		{
			appendStringInfoString(change->sql,
								   mgrepl_deparse_columns(change->relid, "", &change->returned));
			break;
		}
		appendStringInfoString(change->sql, column_name(change, number));
		change->returned = lappend_int(change->returned, number);
	}
	return true;
}

/* The executor would compute the new values again, from the changed row or from nulls. */
static void
drop_computations(Plan *scan)
{
	ListCell   *cell;

	scan->targetlist = copyObjectImpl(scan->targetlist);
	foreach(cell, scan->targetlist)
	{
		TargetEntry *column = lfirst(cell);
		Node	   *value = (Node *) column->expr;

		if (!IsA(value, Var) && !IsA(value, Const))
			column->expr = (Expr *) makeNullConst(exprType(value), exprTypmod(value),
												  exprCollation(value));
	}
}

/* postgres_fdw's own statement would lack the conditions that get_plan() has added. */
static bool
plan_direct_change(PlannerInfo *root, ModifyTable *modify, Index target, int position)
{
	bool		is_update = modify->operation == CMD_UPDATE;
	ForeignScan *scan = find_target_scan(modify, target, position);
	Change		change = {.relid = root->simple_rte_array[target]->relid, .target = target};

	if (scan == NULL || !(is_update || modify->operation == CMD_DELETE))
		return false;
	if (scan->scan.scanrelid == 0)
		return wrapped.PlanDirectModify(root, modify, target, position);	/* a join */

	change.sql = makeStringInfo();
	appendStringInfo(change.sql, "%s %s", is_update ? "UPDATE" : "DELETE FROM",
					 mgrepl_deparse_name(change.relid));
	if ((is_update && !append_assignments(&change, root)) ||
		!append_conditions(&change, scan->fdw_recheck_quals) ||
		(modify->returningLists != NIL &&
		 !append_returning(&change, list_nth(modify->returningLists, position))))
		return false;

	scan->operation = modify->operation;
	scan->resultRelation = target;
	scan->fdw_exprs = change.values;
	scan->fdw_private = mgrepl_fdw_change_list(change.sql->data, change.returned != NIL,
											   change.returned, modify->canSetTag);
	scan->scan.plan.async_capable = false;
	drop_computations(&scan->scan.plan);
	return true;
}

void
mgrepl_filters_wrap(FdwRoutine *routine)
{
	wrapped = *routine;
	routine->GetForeignRelSize = get_size;
	routine->GetForeignPaths = get_paths;
	routine->GetForeignJoinPaths = get_join_paths;
	routine->GetForeignUpperPaths = get_upper_paths;
	routine->GetForeignPlan = get_plan;
	routine->PlanDirectModify = plan_direct_change;
}
