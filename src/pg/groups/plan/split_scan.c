/*
 * pg/groups/plan/split_scan.c - see split_scan.h.
 *
 * PostgreSQL first plans the subquery as usual.  That prunes its shards, and provides the range
 * table with its locks and privilege checks.  Then the subquery's paths are replaced.
 *
 * The SQL names single shards, because a group's own partitioned table also contains the copies
 * that a move is filling or discarding.
 */
#include "pg/groups/plan/split_scan.h"

#include "access/table.h"
#include "foreign/fdwapi.h"
#include "optimizer/clauses.h"
#include "optimizer/optimizer.h"
#include "optimizer/pathnode.h"
#include "optimizer/planmain.h"
#include "partitioning/partdesc.h"

#include "pg/groups/deparse.h"
#include "pg/groups/plan/split.h"
#include "pg/patch/postgres_fdw.h"
#include "pg/util/compat.h"

#define FETCH_ROWS	1000

/* The MgShardQuery items of the statement that is being planned */
static List *shard_queries = NIL;

PlannedStmt *
mgrepl_split_plan(MgNextPlanner next, Query *query, const char *text, int options,
				  ParamListInfo params)
{
	List	   *outer = shard_queries;
	PlannedStmt *plan;

	shard_queries = mgrepl_split_statement(query);
	PG_TRY();
	{
		plan = MgCallPlanner(next, query, text, options, params);
	}
	PG_FINALLY();
	{
		shard_queries = outer;
	}
	PG_END_TRY();
	return plan;
}

/* The relation's private data is the MgShardQuery for its own shard. */
static ForeignScan *
get_plan(PlannerInfo *root, RelOptInfo *rel, Oid relid, ForeignPath *path, List *columns,
		 List *filters, Plan *outer)
{
	const MgShardQuery *query = rel->fdw_private;
	List	   *numbers = NIL;

	for (int i = 1; i <= list_length(columns); i++)
		numbers = lappend_int(numbers, i);
	return make_foreignscan(columns, NIL, 0, copyObjectImpl(query->values),
							mgrepl_fdw_scan_list(query->sql, numbers, FETCH_ROWS),
							copyObjectImpl(columns), NIL, NULL);
}

static bool
can_be_async(ForeignPath *path)
{
	return true;
}

/* Only for the planner.  The executor uses the routine of the scan's server. */
static FdwRoutine planning = {
	.type = T_FdwRoutine, .GetForeignPlan = get_plan, .IsForeignPathAsyncCapable = can_be_async
};

/* Returns any table's shard with this number, or NULL if pruning shows that it yields no row. */
static RelOptInfo *
find_live_shard(PlannerInfo *root, const MgColocation *from, int number)
{
	RelOptInfo *found = NULL;

	for (int i = 1; i < root->simple_rel_array_size; i++)
	{
		RelOptInfo *table = root->simple_rel_array[i];

		if (table == NULL || table->part_rels == NULL)
			continue;
		if (table->part_rels[number] != NULL)
			found = table->part_rels[number];
		else if (!from->has_outer_join)
			return NULL;
	}
	return found;
}

static char *
sql_for_shard(const MgShardQuery *query, int number)
{
	StringInfo	sql = makeStringInfo();
	ListCell   *cell;

	foreach(cell, query->from.tables)
	{
		Relation	table = table_open(lfirst_oid(cell), NoLock);

		appendStringInfo(sql, "%s %s AS NOT MATERIALIZED (TABLE %s)", sql->len == 0 ? "WITH" : ",",
						 mgrepl_deparse_shard_alias(lfirst_oid(cell)),
						 mgrepl_deparse_name(RelationGetPartitionDesc(table, true)->oids[number]));
		table_close(table, NoLock);
	}
	appendStringInfo(sql, " %s", query->sql);
	return sql->data;
}

/* "whole" is the path that would compute the subquery on this node. */
static ForeignPath *
make_path(const MgShardQuery *query, int number, const RelOptInfo *shard, const Path *whole)
{
	ForeignPath *path = makeNode(ForeignPath);
	RelOptInfo *rel = makeNode(RelOptInfo);
	MgShardQuery *own = palloc(sizeof(MgShardQuery));

	*own = *query;
	own->sql = sql_for_shard(query, number);

	/* postgres_fdw finds the server through the first of the scan's relations. */
	rel->reloptkind = RELOPT_OTHER_UPPER_REL;
	rel->relids = shard->relids;
	rel->serverid = shard->serverid;
	rel->fdwroutine = &planning;
	rel->fdw_private = own;
	rel->reltarget = whole->pathtarget;

	path->path.pathtype = T_ForeignScan;
	path->path.parent = rel;
	path->path.pathtarget = whole->pathtarget;
	path->path.rows = clamp_row_est(whole->rows / query->from.n_shards);
	path->path.total_cost = cpu_tuple_cost * path->path.rows;
	return path;
}

/* The planner would take a parameter that equals such a column for a reference to the column. */
static bool
has_column_without_row(const PathTarget *target)
{
	ListCell   *cell;

	foreach(cell, target->exprs)
		if (!IsA(lfirst(cell), Const) && !contain_var_clause(lfirst(cell)) &&
			!contain_agg_clause(lfirst(cell)))
			return true;
	return false;
}

void
mgrepl_split_set_paths(PlannerInfo *root, RelOptInfo *final)
{
	uint64		position = (uint64) root->parse->queryId;
	const MgShardQuery *query;
	const Path *whole;
	List	   *scans = NIL;

	if (likely(position == 0 || position > (uint64) list_length(shard_queries)) ||
		root->parent_root == NULL)
		return;
	query = list_nth(shard_queries, (int) position - 1);
	whole = linitial(final->pathlist);
	for (int number = 0; number < query->from.n_shards; number++)
	{
		RelOptInfo *shard = find_live_shard(root, &query->from, number);

		if (shard != NULL)
			scans = lappend(scans, make_path(query, number, shard, whole));
	}
	if (scans == NIL || has_column_without_row(whole->pathtarget))
		return;
	final->reltarget = whole->pathtarget;
	final->consider_parallel = false;
	final->partial_pathlist = NIL;
	final->pathlist = list_make1(MgCreateAppendPath(root, final, scans));
}
