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
#include "partitioning/partdesc.h"
#include "utils/fmgroids.h"
#include "utils/lsyscache.h"
#include "utils/partcache.h"
#include "utils/rel.h"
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

static AttrNumber
column_of_shard(Oid relid, Oid parent, AttrNumber number)
{
	return get_attnum(relid, get_attname(parent, number, false));
}

static List *
joins_on_column(PlannerInfo *root, RelOptInfo *shard, Oid relid, AttrNumber number)
{
	List	   *joins = NIL;
	ListCell   *cell;

	foreach(cell, generate_implied_equalities_for_column(root, shard, member_is_column, &number,
														 shard->lateral_referencers))
		if (reaches_index(lfirst(cell), shard, relid))
			joins = lappend(joins, lfirst(cell));
	return joins;
}

/* The join conditions on the leading columns of one of the parent's indexes. */
static List *
joins_on_index(PlannerInfo *root, RelOptInfo *shard, Oid relid, Form_pg_index index)
{
	List	   *joins = NIL;

	for (int i = 0; i < index->indnkeyatts && index->indkey.values[i] > 0; i++)
	{
		AttrNumber	number = column_of_shard(relid, index->indrelid, index->indkey.values[i]);
		List	   *more = joins_on_column(root, shard, relid, number);

		if (more == NIL && !has_one_value(shard, relid, number))
			break;
		joins = list_concat(joins, more);
	}
	return joins;
}

/* The planner's list omits the parent's indexes, which are valid only in the groups. */
static List *
joins_on_indexes(PlannerInfo *root, RelOptInfo *shard, Oid relid, Relation parent)
{
	List	   *joins = NIL;
	ListCell   *cell;

	foreach(cell, RelationGetIndexList(parent))
	{
		Datum		index = ObjectIdGetDatum(lfirst_oid(cell));
		HeapTuple	row = SearchSysCacheCopy1(INDEXRELID, index);

		if (HeapTupleIsValid(row) && heap_attisnull(row, Anum_pg_index_indpred, NULL) &&
			GetSysCacheOid1(RELOID, Anum_pg_class_relam, index) == BTREE_AM_OID)
			joins = list_concat(joins,
								joins_on_index(root, shard, relid, (Form_pg_index) GETSTRUCT(row)));
	}
	return joins;
}

/* Adds a path for each of the joins.  "cost" is that of one lookup, without its rows. */
static void
add_lookups(PlannerInfo *root, const ForeignPath *scan, List *joins, Cost cost)
{
	RelOptInfo *shard = scan->path.parent;
	ListCell   *cell;

	foreach(cell, joins)
	{
		Relids		outer = bms_del_member(bms_union(lfirst_node(RestrictInfo, cell)->clause_relids,
													 shard->lateral_relids), (int) shard->relid);
		ForeignPath *lookup = makeNode(ForeignPath);

		if (bms_is_empty(outer))
			continue;
		*lookup = *scan;
		lookup->path.param_info = get_baserel_parampathinfo(root, shard, outer);
		lookup->path.pathkeys = NIL;
		lookup->path.rows = lookup->path.param_info->ppi_rows;
		lookup->path.startup_cost = cost;
		lookup->path.total_cost = cost + cpu_tuple_cost * lookup->path.rows;
		add_path(shard, &lookup->path);
	}
}

void
mgrepl_lookups_add_paths(PlannerInfo *root, RelOptInfo *shard, Oid relid, bool locks)
{
	ForeignPath scan = *linitial_node(ForeignPath, shard->pathlist);
	Relation	parent;
	AttrNumber	key;
	int			n_shards;
	List	   *by_index;
	List	   *by_key;

	if (!shard->has_eclass_joins || shard->reloptkind != RELOPT_OTHER_MEMBER_REL ||
		!get_rel_relispartition(relid))
		return;
	parent = table_open(get_partition_parent(relid, true), AccessShareLock);
	key = column_of_shard(relid, parent->rd_id, RelationGetPartitionKey(parent)->partattrs[0]);
	n_shards = RelationGetPartitionDesc(parent, true)->nparts;
	by_index = joins_on_indexes(root, shard, relid, parent);
	by_key = joins_on_column(root, shard, relid, key);
	table_close(parent, NoLock);
	add_lookups(root, &scan, by_index, locks ? 0 : scan.path.startup_cost);

	/* The planner adds up the costs of all shards, although a lookup by key runs in only one. */
	add_lookups(root, &scan, by_key, scan.path.total_cost / n_shards);
	add_lookups(root, &scan, list_intersection(by_key, by_index),
				scan.path.startup_cost / n_shards);
}
