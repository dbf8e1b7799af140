/*
 * pg/groups/plan/split.c - see split.h.
 */
#include "pg/groups/plan/split.h"

#include "nodes/makefuncs.h"
#include "nodes/nodeFuncs.h"
#include "optimizer/optimizer.h"
#include "parser/parse_oper.h"
#include "utils/lsyscache.h"

#include "pg/groups/deparse.h"
#include "pg/groups/expression.h"
#include "pg/groups/plan/aggregates.h"
#include "pg/util/compat.h"

/* What the shards do besides FROM and WHERE */
typedef enum Work
{
	WORK_GROUP,					/* aggregates, GROUP BY or DISTINCT */
	WORK_LIMIT,					/* with ORDER BY, if there is one */
	WORK_NOTHING
} Work;

/* An attempt to divide one query */
typedef struct Split
{
	Work		work;
	Query	   *inner;
	List	   *sources;		/* the original expression of each column of "inner" */
	List	   *results;		/* the outer query's expression for each */
	bool		failed;
} Split;

/* Where a query stands in its statement */
typedef struct Position
{
	List	  **found;
	int			depth;
	bool		is_filtered;	/* the planner may move an outer query's conditions into it */
} Position;

/* ---- the columns of the inner query ---- */

static Node *
find_column(const Split *split, const Node *source)
{
	ListCell   *cell;

	foreach(cell, split->sources)
		if (equal(lfirst(cell), source))
			return copyObjectImpl(list_nth(split->results, foreach_current_index(cell)));
	return NULL;
}

/* Columns have base types, because the null of an outer join can violate a domain. */
static Node *
add_column(Split *split, Node *source)
{
	AttrNumber	number = (AttrNumber) (list_length(split->sources) + 1);
	Node	   *value = mgrepl_expression_relabel(copyObjectImpl(source),
												  getBaseType(exprType(source)), -1);
	TargetEntry *column = makeTargetEntry((Expr *) value, number, psprintf("mgrepl_%d", number),
										  false);

	split->failed |= number > MaxTupleAttributeNumber;
	split->inner->hasAggs |= IsA(source, Aggref);
	split->inner->targetList = lappend(split->inner->targetList, column);
	split->sources = lappend(split->sources, source);
	split->results = lappend(split->results,
							 mgrepl_expression_relabel((Node *) makeVarFromTargetEntry(1, column),
													   exprType(source), exprTypmod(source)));
	return llast(split->results);
}

/* Adds a column by which the shards group or sort. */
static Node *
add_key(Split *split, Node *source, const SortGroupClause *model)
{
	Query	   *inner = split->inner;
	List	  **keys = split->work == WORK_GROUP ? &inner->groupClause : &inner->sortClause;
	SortGroupClause *key = copyObjectImpl(model);
	Node	   *result = add_column(split, source);

	split->failed |= !contain_var_clause(source) || !OidIsValid(key->sortop);
	key->tleSortGroupRef = list_length(inner->targetList);
	llast_node(TargetEntry, inner->targetList)->ressortgroupref = key->tleSortGroupRef;
	*keys = lappend(*keys, key);
	return result;
}

static void
add_keys(Split *split, List *keys, List *columns)
{
	ListCell   *cell;

	foreach(cell, keys)
		(void) add_key(split, get_sortgroupclause_expr(lfirst(cell), columns), lfirst(cell));
}

/* ---- the expressions of the outer query ---- */

/* With DISTINCT, the shards return their distinct values, and the aggregate stays here. */
static Node *
split_aggregate(Aggref *aggregate, Split *split)
{
	List	   *columns = NIL;
	ListCell   *cell;

	if (aggregate->aggdistinct != NIL && list_length(aggregate->args) == 1 &&
		aggregate->aggfilter == NULL)
	{
		Aggref	   *result = copyObjectImpl(aggregate);
		TargetEntry *value = linitial(result->args);

		value->expr = (Expr *) add_key(split, (Node *) value->expr, linitial(result->aggdistinct));
		return (Node *) result;
	}
	foreach(cell, mgrepl_aggregate_partials(aggregate))
		columns = lappend(columns, add_column(split, lfirst(cell)));
	split->failed |= columns == NIL;
	return split->failed ? (Node *) aggregate : mgrepl_aggregate_combine(aggregate, columns);
}

static Node *
make_outer(Node *node, Split *split)
{
	SortGroupClause key = {.type = T_SortGroupClause};
	Node	   *column;

	if (node == NULL || split->failed)
		return node;
	if (split->work == WORK_GROUP && IsA(node, Aggref))
		return split_aggregate((Aggref *) node, split);
	column = find_column(split, node);
	if (column != NULL)
		return column;
	if (!IsA(node, Var))
		return expression_tree_mutator(node, make_outer, split);
	if (split->work != WORK_GROUP)
		return add_column(split, node);

	/* An ungrouped column depends on a grouped primary key. */
	get_sort_group_operators(exprType(node), false, false, false, &key.sortop, &key.eqop, NULL,
							 &key.hashable);
	return add_key(split, node, &key);
}

/* ---- one query ---- */

static bool
is_grouped(const Query *query)
{
	return query->hasAggs || query->groupClause != NIL;
}

/* Each shard may have all the rows that OFFSET skips.  The sum must not overflow. */
static Node *
rows_needed(const Query *query)
{
	if (query->limitOffset == NULL)
		return copyObjectImpl(query->limitCount);
	return mgrepl_expression("int8smaller($1, 1000000000000000000) + "
							 "int8smaller($2, 1000000000000000000)",
							 list_make2(query->limitCount, query->limitOffset));
}

/* Returns a query with only the FROM and WHERE clauses of this one. */
static Query *
start_inner(const Query *query)
{
	Query	   *inner = makeNode(Query);

	*inner = *query;
	inner->targetList = inner->groupClause = inner->windowClause = NIL;
	inner->distinctClause = inner->sortClause = NIL;
	inner->havingQual = inner->limitCount = inner->limitOffset = NULL;
	inner->hasAggs = inner->hasWindowFuncs = inner->hasTargetSRFs = inner->hasDistinctOn = false;
	inner->groupDistinct = false;
	inner->limitOption = LIMIT_OPTION_COUNT;
	return inner;
}

static void
read_from(Query *outer, Query *inner)
{
	RangeTblEntry *rte = makeNode(RangeTblEntry);
	RangeTblRef *reference = makeNode(RangeTblRef);
	ListCell   *cell;

	/* OFFSET 0 keeps the planner from changing the subquery, whose SQL is already written. */
	inner->limitOffset = mgrepl_expression("'0'::bigint", NIL);
	rte->rtekind = RTE_SUBQUERY;
	rte->subquery = inner;
	rte->inFromCl = true;
	rte->eref = makeAlias("shards", NIL);
	foreach(cell, inner->targetList)
		rte->eref->colnames = lappend(rte->eref->colnames,
									  makeString(lfirst_node(TargetEntry, cell)->resname));
	reference->rtindex = 1;
	outer->rtable = list_make1(rte);
	outer->jointree = makeFromExpr(list_make1(reference), NULL);
	MgForgetPermissions(outer);
}

/* Returns false, and leaves the query as it is, if the shards cannot do this work. */
static bool
try_split(Query *query, Work work, MgShardQuery *shards, List **found)
{
	Query	   *outer = copyObjectImpl(query);
	Split		split = {.work = work};

	MgFlattenGrouping(outer);
	split.inner = start_inner(outer);
	if (work == WORK_GROUP)
		add_keys(&split, is_grouped(outer) ? outer->groupClause : outer->distinctClause,
				 outer->targetList);
	else if (work == WORK_LIMIT)
	{
		add_keys(&split, outer->sortClause, outer->targetList);
		split.inner->limitCount = rows_needed(outer);
	}
	outer->targetList = (List *) make_outer((Node *) outer->targetList, &split);
	outer->havingQual = make_outer(outer->havingQual, &split);
	shards->sql = split.failed ? NULL : mgrepl_deparse_for_shards(split.inner, &shards->values);
	if (shards->sql == NULL)
		return false;

	*found = lappend(*found, shards);
	split.inner->queryId = list_length(*found);
	read_from(outer, split.inner);
	*query = *outer;
	return true;
}

static Work
choose_work(const Query *query)
{
	if (query->hasTargetSRFs)
		return WORK_NOTHING;
	if (is_grouped(query))
		return WORK_GROUP;
	if (query->hasWindowFuncs || query->hasDistinctOn || query->havingQual != NULL)
		return WORK_NOTHING;
	if (query->distinctClause != NIL)
		return WORK_GROUP;
	return query->limitCount != NULL && query->limitOption != LIMIT_OPTION_WITH_TIES ?
		WORK_LIMIT : WORK_NOTHING;
}

/* A query for one key is left alone, because only its own plan can choose the shard at run time. */
static bool
split_query(Query *query, const Position *position)
{
	Work		work = choose_work(query);
	MgShardQuery *shards = palloc0(sizeof(MgShardQuery));

	if (query->commandType != CMD_SELECT || query->groupingSets != NIL)
		return false;
	for (int level = 1; level <= position->depth; level++)
		if (contain_vars_of_level((Node *) query, level))
			return false;
	if (!mgrepl_colocation_check(query, &shards->from) || shards->from.has_one_key)
		return false;
	return (work != WORK_NOTHING && try_split(query, work, shards, position->found)) ||
		(shards->from.has_join && try_split(query, WORK_NOTHING, shards, position->found));
}

/* ---- the statement ---- */

static bool
has_conditions(const Query *query)
{
	List	   *from = query->jointree->fromlist;

	return query->jointree->quals != NULL || query->havingQual != NULL || query->hasSubLinks ||
		query->cteList != NIL || list_length(from) > 1 ||
		(from != NIL && !IsA(linitial(from), RangeTblRef));
}

/* A split would keep outer conditions, such as one on the shard key, away from the tables. */
static bool
visit(Node *node, Position *position)
{
	Query	   *query = (Query *) node;
	Position	inside = *position;

	if (node == NULL)
		return false;
	if (!IsA(node, Query))
		return expression_tree_walker(node, visit, position);
	if (query->limitCount != NULL || (query->hasAggs && query->groupClause == NIL &&
									  query->groupingSets == NIL))
		inside.is_filtered = false;
	if (query->rowMarks != NIL || (!inside.is_filtered && split_query(query, position)))
		return false;
	inside.depth++;
	inside.is_filtered |= has_conditions(query);
	return query_tree_walker(query, visit, &inside, 0);
}

List *
mgrepl_split_statement(Query *statement)
{
	List	   *found = NIL;
	Position	top = {.found = &found};

	(void) visit((Node *) statement, &top);
	return found;
}
