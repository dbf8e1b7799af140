/*
 * pg/groups/analyze.c - see analyze.h.
 */
#include "pg/groups/analyze.h"

#include "catalog/partition.h"
#include "miscadmin.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/rel.h"

#include "pg/groups/deparse.h"
#include "pg/groups/map.h"
#include "pg/groups/query.h"

static FdwRoutine wrapped;

/* The tables that the current statement has analyzed in the groups */
static List *analyzed = NIL;

void
mgrepl_group_analyze_reset(void)
{
	list_free(analyzed);
	analyzed = NIL;
}

static void
analyze_in_groups(Oid table)
{
	MemoryContext caller;
	ListCell   *cell;

	if (list_member_oid(analyzed, table))
		return;
	foreach(cell, mgrepl_map_groups())
		(void) mgrepl_group_query(lfirst(cell), psprintf("ANALYZE %s", mgrepl_deparse_name(table)),
								  false);
	caller = MemoryContextSwitchTo(TopMemoryContext);
	analyzed = lappend_oid(analyzed, table);
	MemoryContextSwitchTo(caller);
}

/* The server has checked the privileges.  Workers only refresh this node's own statistics. */
static bool
analyze_shard(Relation shard, AcquireSampleRowsFunc *sample, BlockNumber *pages)
{
	Oid			table = shard->rd_rel->relispartition ?
		get_partition_parent(RelationGetRelid(shard), true) : InvalidOid;

	if (MyBackendType == B_BACKEND && OidIsValid(table) &&
		!mgrepl_map_is_staging(get_rel_namespace(table)))
		analyze_in_groups(table);
	return wrapped.AnalyzeForeignTable(shard, sample, pages);
}

void
mgrepl_group_analyze_wrap(FdwRoutine *routine)
{
	wrapped = *routine;
	routine->AnalyzeForeignTable = analyze_shard;
}
