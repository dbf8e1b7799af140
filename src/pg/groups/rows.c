/*
 * pg/groups/rows.c - see rows.h.
 *
 * postgres_fdw locks rows as it fetches them, knows two of the four lock strengths, and omits
 * NOWAIT and SKIP LOCKED.  It sends filters that must run after a policy, and PostgreSQL checks no
 * policy for the new rows of a foreign partition.  These callbacks correct that.
 */
#include "pg/groups/rows.h"

#include "catalog/pg_type.h"
#include "executor/executor.h"
#include "optimizer/paths.h"
#include "optimizer/prep.h"
#include "optimizer/restrictinfo.h"

#include "pg/patch/postgres_fdw.h"

static FdwRoutine wrapped;

/* A filter's errors could reveal hidden rows.  postgres_fdw does not send COALESCE(filter). */
static void
get_size(PlannerInfo *root, RelOptInfo *shard, Oid relid)
{
	ListCell   *cell;

	foreach(cell, shard->baserestrictinfo)
	{
		RestrictInfo *filter = lfirst(cell);
		CoalesceExpr *local;

		if (restriction_is_securely_promotable(filter, shard))
			continue;
		local = makeNode(CoalesceExpr);
		local->coalescetype = BOOLOID;
		local->args = list_make1(filter->clause);
		filter->clause = (Expr *) local;
		filter->orclause = NULL;
	}
	wrapped.GetForeignRelSize(root, shard, relid);
}

static PlanRowMark *
find_lock(PlannerInfo *root, Index table)
{
	PlanRowMark *mark = get_plan_rowmark(root->rowMarks, table);

	return mark != NULL && mark->strength != LCS_NONE ? mark : NULL;
}

/* Sorting on this node would lock the rows beyond the LIMIT too. */
static void
get_paths(PlannerInfo *root, RelOptInfo *shard, Oid relid)
{
	Path	   *sorted;

	wrapped.GetForeignPaths(root, shard, relid);
	if (root->parse->limitCount == NULL || find_lock(root, shard->relid) == NULL)
		return;
	sorted = get_cheapest_path_for_pathkeys(shard->pathlist, root->query_pathkeys,
											shard->lateral_relids, TOTAL_COST, false);
	if (sorted != NULL)
		shard->pathlist = list_make1(sorted);
}

/* A scan that locks has one table, which keeps the next two functions simple. */
static void
get_join_paths(PlannerInfo *root, RelOptInfo *join, RelOptInfo *outer, RelOptInfo *inner,
			   JoinType type, JoinPathExtraData *extra)
{
	if (root->parse->rowMarks == NIL)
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

	if (lock == NULL)
		return scan;

	/* The SQL ends with FOR UPDATE or FOR SHARE. */
	sql->sval = psprintf("%.*s %s%s", (int) (strrchr(sql->sval, ' ') - sql->sval), sql->sval,
						 strengths[lock->strength], policies[lock->waitPolicy]);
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
	routine->GetForeignJoinPaths = get_join_paths;
	routine->GetForeignPlan = get_plan;
	routine->BeginForeignScan = begin_scan;
	routine->ExecForeignInsert = insert_row;
	routine->ExecForeignUpdate = update_row;
}
