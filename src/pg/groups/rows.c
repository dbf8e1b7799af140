/*
 * pg/groups/rows.c - see rows.h.
 *
 * postgres_fdw locks rows as it fetches them, knows two of the four lock strengths, and omits
 * NOWAIT and SKIP LOCKED.  PostgreSQL checks no policy for the new rows of a foreign partition, and
 * ignores TABLESAMPLE there.  These callbacks correct that.
 */
#include "pg/groups/rows.h"

#include "catalog/pg_type.h"
#include "executor/executor.h"
#include "nodes/nodeFuncs.h"
#include "optimizer/paths.h"
#include "optimizer/prep.h"
#include "utils/lsyscache.h"

#include "pg/groups/lookups.h"
#include "pg/patch/postgres_fdw.h"

static FdwRoutine wrapped;

static void
get_size(PlannerInfo *root, RelOptInfo *shard, Oid relid)
{
	if (root->simple_rte_array[shard->relid]->tablesample != NULL)
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("cannot use TABLESAMPLE on sharded table \"%s\"", get_rel_name(relid)),
				 errhint("Use a condition with random() instead.")));
	wrapped.GetForeignRelSize(root, shard, relid);
}

static PlanRowMark *
find_lock(PlannerInfo *root, Index table)
{
	PlanRowMark *mark = get_plan_rowmark(root->rowMarks, table);

	return mark != NULL && mark->strength != LCS_NONE ? mark : NULL;
}

static bool
is_target(PlannerInfo *root, Index table)
{
	return bms_is_member((int) table, root->all_result_relids);
}

static void
get_paths(PlannerInfo *root, RelOptInfo *shard, Oid relid)
{
	bool		has_lock = find_lock(root, shard->relid) != NULL;

	wrapped.GetForeignPaths(root, shard, relid);

	/* Sorting on this node would lock the rows beyond the LIMIT too. */
	if (has_lock && root->parse->limitCount != NULL)
	{
		Path	   *sorted = get_cheapest_path_for_pathkeys(shard->pathlist, root->query_pathkeys,
															shard->lateral_relids, TOTAL_COST,
															false);

		if (sorted != NULL)
			shard->pathlist = list_make1(sorted);
	}
	else
		mgrepl_lookups_add_paths(root, shard, relid, has_lock || is_target(root, shard->relid));
}

/* An asynchronous lookup would go on locking rows after the join has moved to its next row. */
static bool
can_be_async(ForeignPath *path)
{
	return path->path.param_info == NULL && wrapped.IsForeignPathAsyncCapable(path);
}

static bool
returns_domain(const RelOptInfo *join)
{
	ListCell   *cell;

	foreach(cell, join->reltarget->exprs)
		if (get_typtype(exprType(lfirst(cell))) == TYPTYPE_DOMAIN)
			return true;
	return false;
}

/*
 * Keeps two kinds of joins from postgres_fdw.  A scan that locks has one table, which keeps the
 * next two functions simple.  And the nulls of an outer join must not be checked against a domain.
 */
static void
get_join_paths(PlannerInfo *root, RelOptInfo *join, RelOptInfo *outer, RelOptInfo *inner,
			   JoinType type, JoinPathExtraData *extra)
{
	if (root->parse->rowMarks == NIL && !(IS_OUTER_JOIN(type) && returns_domain(join)))
		wrapped.GetForeignJoinPaths(root, join, outer, inner, type, extra);
}

static ForeignScan *
get_plan(PlannerInfo *root, RelOptInfo *shard, Oid relid, ForeignPath *path, List *columns,
		 List *filters, Plan *outer)
{
	static const char *const strengths[] = {
		[LCS_FORKEYSHARE] = "KEY SHARE", [LCS_FORSHARE] = "SHARE",
		[LCS_FORNOKEYUPDATE] = "NO KEY UPDATE", [LCS_FORUPDATE] = "UPDATE"
	};
	static const char *const policies[] = {
		[LockWaitBlock] = "", [LockWaitSkip] = " SKIP LOCKED", [LockWaitError] = " NOWAIT"
	};
	ForeignScan *scan = wrapped.GetForeignPlan(root, shard, relid, path, columns, filters, outer);
	PlanRowMark *lock = find_lock(root, shard->relid);
	String	   *sql = mgrepl_fdw_scan_sql(scan);
	const char *clause;

	/* The UPDATE of a fetched row takes a stronger lock by itself if it changes a key. */
	if (lock != NULL)
		clause = psprintf("%s%s", strengths[lock->strength], policies[lock->waitPolicy]);
	else if (root->parse->commandType == CMD_UPDATE && is_target(root, shard->relid))
		clause = strengths[LCS_FORNOKEYUPDATE];
	else
		return scan;

	/* The SQL ends with FOR UPDATE or FOR SHARE. */
	sql->sval = psprintf("%.*s %s", (int) (strrchr(sql->sval, ' ') - sql->sval), sql->sval, clause);
	if (root->parse->limitCount != NULL)
		mgrepl_fdw_scan_fetch_size(scan)->ival = 1;
	return scan;
}

/* The refusal waits until now, because a generic plan is pruned when it starts. */
static void
begin_scan(ForeignScanState *state, int flags)
{
	ForeignScan *scan = (ForeignScan *) state->ss.ps.plan;
	EState	   *estate = state->ss.ps.state;
	ExecRowMark *lock = ExecFindRowMark(estate, scan->scan.scanrelid, true);

	if (lock != NULL && mgrepl_fdw_scan_fetch_size(scan)->ival == 1)
	{
		for (Index i = 1; i <= estate->es_range_table_size; i++)
		{
			ExecRowMark *other = estate->es_rowmarks[i - 1];

			if (other != NULL && other != lock && other->prti == lock->prti && other->ermExtra)
				ereport(ERROR,
						(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
						 errmsg("cannot lock rows with LIMIT in several shards"),
						 errhint("Restrict the query to one value of the shard key.")));
		}
		lock->ermExtra = scan;
	}
	wrapped.BeginForeignScan(state, flags);
}

/* Statements with such checks use neither batches nor direct modification. */
static TupleTableSlot *
insert_row(EState *estate, ResultRelInfo *shard, TupleTableSlot *row, TupleTableSlot *source)
{
	ExecWithCheckOptions(WCO_RLS_INSERT_CHECK, shard, row, estate);
	return wrapped.ExecForeignInsert(estate, shard, row, source);
}

static TupleTableSlot *
update_row(EState *estate, ResultRelInfo *shard, TupleTableSlot *row, TupleTableSlot *source)
{
	ExecWithCheckOptions(WCO_RLS_UPDATE_CHECK, shard, row, estate);
	return wrapped.ExecForeignUpdate(estate, shard, row, source);
}

void
mgrepl_rows_wrap(FdwRoutine *routine)
{
	wrapped = *routine;
	routine->GetForeignRelSize = get_size;
	routine->GetForeignPaths = get_paths;
	routine->IsForeignPathAsyncCapable = can_be_async;
	routine->GetForeignJoinPaths = get_join_paths;
	routine->GetForeignPlan = get_plan;
	routine->BeginForeignScan = begin_scan;
	routine->ExecForeignInsert = insert_row;
	routine->ExecForeignUpdate = update_row;
}
