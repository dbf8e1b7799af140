/*
 * pg/groups/lookups.c - see lookups.h.
 *
 * postgres_fdw makes such paths only if it may ask the group for the cost of each.
 */
#include "pg/groups/lookups.h"

#include "access/htup_details.h"
#include "access/table.h"
#include "catalog/partition.h"
#include "catalog/pg_am.h"
#include "catalog/pg_class.h"
#include "catalog/pg_index.h"
#include "nodes/nodeFuncs.h"
#include "optimizer/optimizer.h"
#include "optimizer/pathnode.h"
#include "optimizer/paths.h"
#include "optimizer/restrictinfo.h"
#include "utils/fmgroids.h"
#include "utils/lsyscache.h"
#include "utils/relcache.h"
#include "utils/syscache.h"

#include "pg/groups/deparse.h"

static bool
is_column(Node *expression, AttrNumber number)
{
	while (IsA(expression, RelabelType))
		expression = (Node *) ((RelabelType *) expression)->arg;
	return IsA(expression, Var) && ((Var *) expression)->varattno == number;
}

static bool
member_is_column(PlannerInfo *root, RelOptInfo *shard, EquivalenceClass *class,
				 EquivalenceMember *member, void *number)
{
	return is_column((Node *) member->em_expr, *(AttrNumber *) number);
}

/* Does the condition reach the group in a form that an index can use? */
static bool
reaches_index(RestrictInfo *condition, RelOptInfo *shard, Oid relid)
{
	List	   *values = NIL;

	return restriction_is_securely_promotable(condition, shard) &&
		mgrepl_deparse_expression(condition->clause, relid, shard->relid, &values) != NULL;
}

static bool
has_one_value(RelOptInfo *shard, Oid relid, AttrNumber number)
{
	ListCell   *cell;

	foreach(cell, shard->baserestrictinfo)
	{
		RestrictInfo *filter = lfirst(cell);
		OpExpr	   *op = (OpExpr *) filter->clause;

		if (!is_opclause(op) || get_oprrest(op->opno) != F_EQSEL ||
			!reaches_index(filter, shard, relid))
			continue;
		if ((is_column(get_leftop(op), number) && !contain_var_clause(get_rightop(op))) ||
			(is_column(get_rightop(op), number) && !contain_var_clause(get_leftop(op))))
			return true;
	}
	return false;
}

/* The join conditions on the leading columns of one of the parent's indexes. */
static List *
joins_on_index(PlannerInfo *root, RelOptInfo *shard, Oid relid, Form_pg_index index)
{
	List	   *joins = NIL;

	for (int i = 0; i < index->indnkeyatts && index->indkey.values[i] > 0; i++)
	{
		char	   *name = get_attname(index->indrelid, index->indkey.values[i], false);
		AttrNumber	number = get_attnum(relid, name);
		int			before = list_length(joins);
		ListCell   *cell;

		foreach(cell, generate_implied_equalities_for_column(root, shard, member_is_column, &number,
															 shard->lateral_referencers))
			if (reaches_index(lfirst(cell), shard, relid))
				joins = lappend(joins, lfirst(cell));
		if (list_length(joins) == before && !has_one_value(shard, relid, number))
			break;
	}
	return joins;
}

static void
add_lookup(PlannerInfo *root, RelOptInfo *shard, const RestrictInfo *join)
{
	Relids		outer = bms_del_member(bms_union(join->clause_relids, shard->lateral_relids),
									   (int) shard->relid);
	ForeignPath *lookup = makeNode(ForeignPath);

	if (bms_is_empty(outer))
		return;
	*lookup = *linitial_node(ForeignPath, shard->pathlist);
	lookup->path.param_info = get_baserel_parampathinfo(root, shard, outer);
	lookup->path.pathkeys = NIL;
	lookup->path.rows = lookup->path.param_info->ppi_rows;
	lookup->path.startup_cost = 0;
	lookup->path.total_cost = cpu_tuple_cost * lookup->path.rows;
	add_path(shard, &lookup->path);
}

void
mgrepl_lookups_add_paths(PlannerInfo *root, RelOptInfo *shard, Oid relid)
{
	Relation	parent;
	List	   *joins = NIL;
	ListCell   *cell;

	if (!shard->has_eclass_joins || !get_rel_relispartition(relid))
		return;

	/* The planner's list omits the parent's indexes, which are valid only in the groups. */
	parent = table_open(get_partition_parent(relid, true), AccessShareLock);
	foreach(cell, RelationGetIndexList(parent))
	{
		Datum		index = ObjectIdGetDatum(lfirst_oid(cell));
		HeapTuple	row = SearchSysCacheCopy1(INDEXRELID, index);

		if (HeapTupleIsValid(row) && heap_attisnull(row, Anum_pg_index_indpred, NULL) &&
			GetSysCacheOid1(RELOID, Anum_pg_class_relam, index) == BTREE_AM_OID)
			joins = list_concat(joins,
								joins_on_index(root, shard, relid, (Form_pg_index) GETSTRUCT(row)));
	}
	table_close(parent, NoLock);
	foreach(cell, joins)
		add_lookup(root, shard, lfirst(cell));
}
