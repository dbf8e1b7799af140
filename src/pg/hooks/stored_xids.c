/*
 * pg/hooks/stored_xids.c - see stored_xids.h.
 *
 * A first walk looks for the functions concerned, which few queries have.  Only then is each side
 * of each comparison traced to its sources.
 */
#include "pg/hooks/stored_xids.h"

#include "access/transam.h"
#include "catalog/pg_class.h"
#include "catalog/pg_type.h"
#include "miscadmin.h"
#include "nodes/makefuncs.h"
#include "nodes/nodeFuncs.h"
#include "optimizer/optimizer.h"
#include "parser/parsetree.h"
#include "utils/fmgroids.h"
#include "utils/guc.h"
#include "utils/lsyscache.h"

#include "pg/node/error.h"
#include "pg/node/shmem.h"
#include "pg/util/compat.h"
#include "pg/util/xact_state.h"
#include "pg/writeset/ready.h"

/* The sources of a value */
#define FROM_TABLE		0x01	/* a column of a replicated table */
#define FROM_SNAPSHOT	0x02	/* a bound or a member of a snapshot */
#define FROM_FUNCTION	0x04	/* a user's function that returns xid8 */

/* A query, and those that enclose it */
typedef struct Level
{
	Query	   *query;
	struct Level *outer;
} Level;

typedef struct Trace
{
	Level	   *level;			/* of the expression that is being walked */
	int			sources;		/* found so far */
} Trace;

static int	sources_of(void *expression, Level *level);

/* ---- functions ---- */

static bool
takes_snapshot_apart(Oid function)
{
	return function == F_PG_SNAPSHOT_XMIN || function == F_PG_SNAPSHOT_XMAX ||
		function == F_PG_SNAPSHOT_XIP || function == F_TXID_SNAPSHOT_XMIN ||
		function == F_TXID_SNAPSHOT_XMAX || function == F_TXID_SNAPSHOT_XIP;
}

static bool
tests_visibility(Oid function)
{
	return function == F_PG_VISIBLE_IN_SNAPSHOT || function == F_TXID_VISIBLE_IN_SNAPSHOT;
}

static bool
orders_xids(Oid function)
{
	return function == F_XID8LT || function == F_XID8LE || function == F_XID8GT ||
		function == F_XID8GE;
}

void
mgrepl_stored_xids_note_function(Oid function)
{
	if (unlikely(takes_snapshot_apart(function)))
		mgrepl_xact()->took_snapshot_apart = true;
}

static bool
uses_xids(Node *node, void *unused)
{
	if (node == NULL)
		return false;
	if (IsA(node, Query))
		return query_tree_walker((Query *) node, uses_xids, NULL, QTW_IGNORE_JOINALIASES);
	if (IsA(node, FuncExpr) && (takes_snapshot_apart(((FuncExpr *) node)->funcid) ||
								tests_visibility(((FuncExpr *) node)->funcid)))
		return true;
	if (IsA(node, OpExpr) && orders_xids(((OpExpr *) node)->opfuncid))
		return true;
	return expression_tree_walker(node, uses_xids, NULL);
}

/* ---- the sources of a value ---- */

static Level *
level_above(Level *level, Index steps)
{
	while (steps-- > 0)
		level = level->outer;
	return level;
}

/* Returns the sources of a subquery's column, or of all its columns if the number is 0. */
static int
sources_of_output(Query *query, AttrNumber number, Level *outer)
{
	Level		level = {query, outer};
	int			sources = 0;
	ListCell   *cell;

	MgFlattenGrouping(query);
	if (query->setOperations != NULL)
	{
		foreach(cell, query->rtable)
			if (lfirst_node(RangeTblEntry, cell)->rtekind == RTE_SUBQUERY)
				sources |= sources_of_output(lfirst_node(RangeTblEntry, cell)->subquery, number,
											 &level);
		return sources;
	}
	foreach(cell, query->commandType == CMD_SELECT ? query->targetList : query->returningList)
	{
		TargetEntry *column = lfirst(cell);

		if (!column->resjunk && (number == 0 || column->resno == number))
			sources |= sources_of(column->expr, &level);
	}
	return sources;
}

static int
sources_of_cte(const RangeTblEntry *rte, AttrNumber number, Level *level)
{
	Level	   *owner = level_above(level, rte->ctelevelsup);
	ListCell   *cell;

	foreach(cell, rte->self_reference ? NIL : owner->query->cteList)
	{
		CommonTableExpr *cte = lfirst(cell);

		if (strcmp(cte->ctename, rte->ctename) == 0)
			return sources_of_output(castNode(Query, cte->ctequery), number, owner);
	}
	return 0;
}

static bool
is_replicated(const RangeTblEntry *rte)
{
	return rte->relid >= FirstNormalObjectId && rte->relkind != RELKIND_FOREIGN_TABLE &&
		get_rel_persistence(rte->relid) == RELPERSISTENCE_PERMANENT;
}

/* System columns such as xmin have this node's own IDs. */
static int
sources_of_column(const Var *var, Level *inner)
{
	Level	   *level = level_above(inner, var->varlevelsup);
	RangeTblEntry *rte = rt_fetch(var->varno, level->query->rtable);

	if (var->varattno < 0)
		return 0;
	switch (rte->rtekind)
	{
		case RTE_RELATION:
			return is_replicated(rte) ? FROM_TABLE : 0;
		case RTE_SUBQUERY:
			return sources_of_output(rte->subquery, var->varattno, level);
		case RTE_CTE:
			return sources_of_cte(rte, var->varattno, level);
		case RTE_JOIN:
			return sources_of(var->varattno == 0 ? rte->joinaliasvars :
							  list_nth(rte->joinaliasvars, var->varattno - 1), level);
		case RTE_FUNCTION:
			return sources_of(rte->functions, level);
		case RTE_VALUES:
			return sources_of(rte->values_lists, level);
		default:
			return 0;
	}
}

static bool
add_sources(Node *node, Trace *trace)
{
	const FuncExpr *call = (const FuncExpr *) node;

	if (node == NULL)
		return false;
	CHECK_FOR_INTERRUPTS();
	if (IsA(node, Var))
		trace->sources |= sources_of_column((Var *) node, trace->level);
	else if (IsA(node, Query))
		trace->sources |= sources_of_output((Query *) node, 0, trace->level);
	else if (IsA(node, FuncExpr) && takes_snapshot_apart(call->funcid))
		trace->sources |= FROM_SNAPSHOT;
	else if (IsA(node, FuncExpr) && call->funcid >= FirstNormalObjectId &&
			 call->funcresulttype == XID8OID)
		trace->sources |= FROM_FUNCTION;
	return expression_tree_walker(node, add_sources, trace);
}

static int
sources_of(void *expression, Level *level)
{
	Trace		trace = {level, 0};

	check_stack_depth();
	(void) add_sources(expression, &trace);
	return trace.sources;
}

/* ---- comparisons ---- */

static bool
is_bound_for_table(int sources, int other, bool is_xid_order)
{
	if ((other & FROM_TABLE) == 0)
		return false;
	if ((sources & FROM_SNAPSHOT) != 0)
		return true;
	return is_xid_order && (sources & FROM_TABLE) == 0 &&
		((sources & FROM_FUNCTION) != 0 || mgrepl_xact()->took_snapshot_apart);
}

static bool
are_table_and_bound(void *left, void *right, bool is_xid_order, Level *level)
{
	int			of_left = sources_of(left, level);
	int			of_right = sources_of(right, level);

	return is_bound_for_table(of_left, of_right, is_xid_order) ||
		is_bound_for_table(of_right, of_left, is_xid_order);
}

/* Examines the node, but not its arguments. */
static bool
is_comparison(Node *node, Level *level)
{
	OpExpr	   *op = (OpExpr *) node;

	switch (nodeTag(node))
	{
		case T_FuncExpr:
			return tests_visibility(((FuncExpr *) node)->funcid) &&
				(sources_of(((FuncExpr *) node)->args, level) & FROM_TABLE) != 0;
		case T_DistinctExpr:
		case T_OpExpr:
			return op->opresulttype == BOOLOID && list_length(op->args) == 2 &&
				are_table_and_bound(linitial(op->args), lsecond(op->args),
									orders_xids(op->opfuncid), level);
		case T_ScalarArrayOpExpr:
			return are_table_and_bound(linitial(((ScalarArrayOpExpr *) node)->args),
									   lsecond(((ScalarArrayOpExpr *) node)->args), false, level);
		case T_RowCompareExpr:
			return are_table_and_bound(((RowCompareExpr *) node)->largs,
									   ((RowCompareExpr *) node)->rargs, false, level);
		case T_SubLink:
			return are_table_and_bound(((SubLink *) node)->testexpr, ((SubLink *) node)->subselect,
									   false, level);
		default:
			return false;
	}
}

static bool
has_comparison(Node *node, Level *level)
{
	if (node == NULL)
		return false;
	if (IsA(node, Query))
	{
		Level		inner = {(Query *) node, level};

		MgFlattenGrouping(inner.query);
		return query_tree_walker(inner.query, has_comparison, &inner, QTW_IGNORE_JOINALIASES);
	}
	return is_comparison(node, level) || expression_tree_walker(node, has_comparison, level);
}

void
mgrepl_stored_xids_before_plan(Query *query)
{
	if (likely(!uses_xids((Node *) query, NULL)) || mgrepl_is_applier || !mgrepl_in_database() ||
		strcmp(GetConfigOption("mgrepl.single_node_xids", false, false), "on") == 0)
		return;

	/* mgrepl_clustered() comes last, because it waits for a provider that may never start. */
	if (has_comparison(copyObjectImpl(query), NULL) && mgrepl_clustered())
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("cannot compare stored transaction IDs with a snapshot in a cluster"),
				 errdetail("Each node has its own transaction IDs, so the query could miss rows "
						   "that other nodes have written."),
				 errhint("If all writers and readers of the table use one node, set "
						 "\"mgrepl.single_node_xids\" to on.")));
}
