/*
 * pg/groups/route.c - see route.h.
 *
 * A route holds no names or groups of shards.  It reads them from the catalogs for each execution,
 * so it needs no invalidation besides that of its plan.
 */
#include "pg/groups/route.h"

#include "access/table.h"
#include "executor/executor.h"
#include "foreign/foreign.h"
#include "partitioning/partbounds.h"
#include "partitioning/partdesc.h"
#include "storage/lmgr.h"

#include "pg/groups/deparse.h"
#include "pg/groups/guard.h"
#include "pg/groups/redirect.h"
#include "pg/patch/postgres_fdw.h"

/* A route is a list of nodes, because plans are copied.  It follows postgres_fdw's private data. */
typedef enum RouteItem
{
	ROUTE_VALUE,
	ROUTE_HASH,					/* OIDs of the function and the collation */
	ROUTE_TEXTS,
	ROUTE_TABLES
} RouteItem;

static FdwRoutine wrapped;

void
mgrepl_route_attach(ForeignScan *scan, const MgRouteKey *key, List *texts, List *tables)
{
	List	   *hash = list_make2_oid(key->hash_function, key->collation);

	mgrepl_fdw_add_extra(scan, list_make4(key->value, hash, texts, tables));
}

/* Returns the hash of this execution's key.  A null matches no row, so any shard can answer. */
static uint64
hash_key(const List *route, PlanState *state)
{
	const List *hash = list_nth(route, ROUTE_HASH);
	Oid			collation = lsecond_oid(hash);
	FmgrInfo	function;
	bool		is_null;
	Datum		value;

	/* EXPLAIN (GENERIC_PLAN) has no values. */
	if (state->state->es_param_list_info == NULL &&
		(state->state->es_top_eflags & EXEC_FLAG_EXPLAIN_ONLY) != 0)
		return 0;
	value = ExecEvalExprSwitchContext(ExecInitExpr(list_nth(route, ROUTE_VALUE), state),
									  state->ps_ExprContext, &is_null);
	fmgr_info(linitial_oid(hash), &function);
	return compute_partition_hash_value(1, &function, &collation, &value, &is_null);
}

/* Returns the table's shard for this hash, and locks it until the end of the transaction. */
static Oid
lock_shard(Oid relid, uint64 hash)
{
	Relation	table = table_open(relid, NoLock);
	PartitionDesc shards = RelationGetPartitionDesc(table, true);
	PartitionBoundInfo bounds = shards->boundinfo;
	int			index = bounds != NULL ? bounds->indexes[hash % (uint64) bounds->nindexes] : -1;
	Oid			shard;

	if (index < 0)
		elog(ERROR, "table \"%s\" has no shard for a key", RelationGetRelationName(table));
	shard = shards->oids[index];
	table_close(table, NoLock);
	LockRelationOid(shard, AccessShareLock);
	return shard;
}

/* Returns a copy of the scan's plan node that has no route, and is for this execution's shards. */
static ForeignScan *
follow_route(ForeignScanState *state, int flags)
{
	ForeignScan *scan = makeNode(ForeignScan);
	const List *route = mgrepl_fdw_extra((ForeignScan *) state->ss.ps.plan);
	const List *texts = list_nth(route, ROUTE_TEXTS);
	uint64		hash = hash_key(route, &state->ss.ps);
	StringInfoData sql;
	ListCell   *cell;

	*scan = *(ForeignScan *) state->ss.ps.plan;
	initStringInfo(&sql);
	foreach(cell, (List *) list_nth(route, ROUTE_TABLES))
	{
		Oid			shard = lock_shard(lfirst_oid(cell), hash);

		if ((flags & EXEC_FLAG_EXPLAIN_ONLY) == 0)
			mgrepl_guard_relation(shard, state->ss.ps.state->es_snapshot);
		appendStringInfoString(&sql, strVal(list_nth(texts, foreach_current_index(cell))));
		appendStringInfoString(&sql, mgrepl_deparse_name(shard));
		scan->fs_server = GetForeignServerIdByRelId(shard);
	}
	appendStringInfoString(&sql, strVal(llast(texts)));
	mgrepl_fdw_remove_extra(scan);
	mgrepl_fdw_replace_sql(scan, sql.data);
	return scan;
}

static void
begin_scan(ForeignScanState *state, int flags)
{
	ForeignScan *scan = (ForeignScan *) state->ss.ps.plan;
	BeginForeignScan_function begin = scan->operation == CMD_SELECT ?
		wrapped.BeginForeignScan : wrapped.BeginDirectModify;

	if (mgrepl_fdw_extra(scan) == NIL)
	{
		begin(state, flags);
		return;
	}
	scan = follow_route(state, flags);
	state->ss.ps.plan = &scan->scan.plan;
	mgrepl_redirect_begin_scan(scan->fs_server, begin, state, flags);
}

void
mgrepl_route_wrap(FdwRoutine *routine)
{
	wrapped = *routine;
	routine->BeginForeignScan = routine->BeginDirectModify = begin_scan;
}
