/*
 * pg/groups/plan/colocation.c - see colocation.h.
 */
#include "pg/groups/plan/colocation.h"

#include "access/table.h"
#include "nodes/makefuncs.h"
#include "nodes/nodeFuncs.h"
#include "optimizer/optimizer.h"
#include "parser/parsetree.h"
#include "partitioning/partdesc.h"
#include "utils/lsyscache.h"
#include "utils/partcache.h"
#include "utils/rel.h"

#include "pg/groups/map.h"

typedef struct Context
{
	MgColocation *result;
	bool		failed;
} Context;

/* An item of a FROM clause.  Unless it is sharded, each group has all of its rows. */
typedef struct Source
{
	bool		is_sharded;
	List	   *keys;			/* Vars that are null or hash to the row's shard */
} Source;

static Source *examine(Node *item, Query *query, List *filters, Context *context);

static List *
add_conjuncts(List *conjuncts, Node *condition)
{
	ListCell   *cell;

	if (!is_andclause(condition))
		return condition != NULL ? lappend(conjuncts, condition) : conjuncts;
	foreach(cell, ((BoolExpr *) condition)->args)
		conjuncts = add_conjuncts(conjuncts, lfirst(cell));
	return conjuncts;
}

static bool
is_key(Node *expression, const Source *source)
{
	ListCell   *cell;

	while (IsA(expression, RelabelType))
		expression = (Node *) ((RelabelType *) expression)->arg;
	if (!IsA(expression, Var))
		return false;
	foreach(cell, source->keys)
		if (lfirst_node(Var, cell)->varno == ((Var *) expression)->varno &&
			lfirst_node(Var, cell)->varattno == ((Var *) expression)->varattno)
			return true;
	return false;
}

/* The expressions that the filters make equal to a key of the source. */
static List *
equal_to_key(const Source *source, List *filters, const Context *context)
{
	List	   *found = NIL;
	ListCell   *cell;

	foreach(cell, filters)
	{
		OpExpr	   *op = lfirst(cell);

		if (!is_opclause(op) || !op_in_opfamily(op->opno, context->result->family) ||
			op->inputcollid != context->result->collation)
			continue;
		if (is_key(get_leftop(op), source))
			found = lappend(found, get_rightop(op));
		if (is_key(get_rightop(op), source))
			found = lappend(found, get_leftop(op));
	}
	return found;
}

/* Adds "other" to "source" if each pair of matching rows is in one shard. */
static bool
join_sources(Source *source, const Source *other, List *filters, Context *context)
{
	bool		is_local = !source->is_sharded || !other->is_sharded;
	ListCell   *cell;

	foreach(cell, equal_to_key(source, filters, context))
		is_local |= is_key(lfirst(cell), other);
	if (!is_local)
		return false;
	source->is_sharded |= other->is_sharded;
	source->keys = list_concat(source->keys, other->keys);
	context->result->has_join = true;
	return true;
}

static void
add_key(Source *source, int position, AttrNumber column)
{
	source->keys = lappend(source->keys, makeVar(position, column, InvalidOid, -1, InvalidOid, 0));
}

static void
examine_sharded(Source *source, Oid relid, int position, Context *context)
{
	MgColocation *result = context->result;
	Relation	table = table_open(relid, NoLock);
	PartitionKey key = RelationGetPartitionKey(table);
	int			n_shards = RelationGetPartitionDesc(table, true)->nparts;

	if (result->tables == NIL)
	{
		result->n_shards = n_shards;
		result->family = key->partopfamily[0];
		result->collation = key->partcollation[0];
	}
	context->failed |= n_shards != result->n_shards || key->partopfamily[0] != result->family ||
		key->partcollation[0] != result->collation;
	result->tables = list_append_unique_oid(result->tables, relid);
	source->is_sharded = true;
	add_key(source, position, key->partattrs[0]);
	table_close(table, NoLock);
}

/* Does each row of the result come from one row of FROM? */
static bool
is_row_by_row(const Query *query)
{
	return !query->hasAggs && !query->hasWindowFuncs && !query->hasTargetSRFs &&
		query->groupClause == NIL && query->groupingSets == NIL && query->havingQual == NULL &&
		query->distinctClause == NIL && query->sortClause == NIL &&
		query->limitCount == NULL && query->limitOffset == NULL;
}

static Source *
examine_query(Query *query, Context *context)
{
	context->failed |= query->hasSubLinks || query->cteList != NIL || query->rowMarks != NIL ||
		query->jointree->fromlist == NIL;
	return examine((Node *) query->jointree, query, NIL, context);
}

static Source *
examine_entry(const RangeTblEntry *rte, int position, Context *context)
{
	Source	   *source = palloc0(sizeof(Source));
	MgMapKind	kind = rte->rtekind == RTE_RELATION ? mgrepl_map_kind(rte->relid) : MG_MAP_NONE;
	ListCell   *cell;

	if (rte->rtekind == RTE_SUBQUERY && !rte->lateral && is_row_by_row(rte->subquery))
	{
		Source	   *inside = examine_query(rte->subquery, context);

		source->is_sharded = inside->is_sharded;
		foreach(cell, rte->subquery->targetList)
			if (is_key((Node *) lfirst_node(TargetEntry, cell)->expr, inside))
				add_key(source, position, lfirst_node(TargetEntry, cell)->resno);
	}
	else if (kind == MG_MAP_SHARDED)
		examine_sharded(source, rte->relid, position, context);
	else if (kind != MG_MAP_REFERENCE)
		context->failed = true;
	return source;
}

static Source *
examine_inner_join(List *items, Query *query, List *filters, Context *context)
{
	List	   *rest = NIL;
	Source	   *joined = examine(linitial(items), query, filters, context);
	int			before;
	ListCell   *cell;

	for_each_from(cell, items, 1)
		rest = lappend(rest, examine(lfirst(cell), query, filters, context));
	do
	{
		before = list_length(rest);
		foreach(cell, rest)
			if (join_sources(joined, lfirst(cell), filters, context))
				rest = foreach_delete_current(rest, cell);
	} while (list_length(rest) < before);
	context->failed |= rest != NIL;

	foreach(cell, equal_to_key(joined, filters, context))
		context->result->has_one_key |= !contain_var_clause(lfirst(cell));
	return joined;
}

/* The unmatched rows of a reference table would appear once for each shard. */
static Source *
examine_outer_join(JoinExpr *join, Query *query, Context *context)
{
	Source	   *left = examine(join->larg, query, NIL, context);
	Source	   *right = examine(join->rarg, query, NIL, context);

	context->result->has_outer_join = true;
	if (left->is_sharded != right->is_sharded)
		context->failed |= join->jointype != (left->is_sharded ? JOIN_LEFT : JOIN_RIGHT);
	if (!join_sources(left, right, add_conjuncts(NIL, join->quals), context))
		context->failed = true;
	return left;
}

/* "filters" are the conditions of the enclosing inner joins and of WHERE. */
static Source *
examine(Node *item, Query *query, List *filters, Context *context)
{
	JoinExpr   *join = (JoinExpr *) item;
	FromExpr   *from = (FromExpr *) item;

	if (context->failed)
		return palloc0(sizeof(Source));
	if (IsA(item, RangeTblRef))
		return examine_entry(rt_fetch(((RangeTblRef *) item)->rtindex, query->rtable),
							 ((RangeTblRef *) item)->rtindex, context);
	if (IsA(item, FromExpr))
		return examine_inner_join(from->fromlist, query, add_conjuncts(NIL, from->quals), context);
	if (join->jointype != JOIN_INNER)
		return examine_outer_join(join, query, context);
	return examine_inner_join(list_make2(join->larg, join->rarg), query,
							  add_conjuncts(list_copy(filters), join->quals), context);
}

bool
mgrepl_colocation_check(Query *query, MgColocation *result)
{
	Context		context = {.result = result};
	const Source *source;

	*result = (MgColocation) {0};
	source = examine_query(query, &context);
	result->key_values = equal_to_key(source, add_conjuncts(NIL, query->jointree->quals), &context);
	return source->is_sharded && !context.failed;
}
