/*
 * pg/lock/partition_wait.c - see partition_wait.h.
 */
#include "postgres.h"

#include "access/relation.h"
#include "catalog/partition.h"
#include "catalog/pg_inherits.h"
#include "executor/executor.h"
#include "utils/partcache.h"
#include "utils/rel.h"
#include "utils/resowner.h"

#include "pg/lock/held_locks.h"
#include "pg/lock/partition_wait.h"
#include "pg/lock/table_locks.h"

typedef struct Partition
{
	uint64		key;
	ExprState  *bound;			/* in terms of the root's columns; NULL accepts all rows */
} Partition;

/* Returns false if the partition is gone.  Keeps none of the local locks that it takes. */
static bool
read_bound(Oid relid, Relation root, List **bound)
{
	ResourceOwner caller = CurrentResourceOwner;
	ResourceOwner owner = ResourceOwnerCreate(caller, "mgrepl partition bound");
	Relation	rel;

	CurrentResourceOwner = owner;
	rel = try_relation_open(relid, AccessShareLock);
	if (rel != NULL)
	{
		*bound = map_partition_varattnos(RelationGetPartitionQual(rel), 1, root, rel);
		relation_close(rel, NoLock);
	}
	CurrentResourceOwner = caller;
	ResourceOwnerRelease(owner, RESOURCE_RELEASE_BEFORE_LOCKS, false, false);
	ResourceOwnerRelease(owner, RESOURCE_RELEASE_LOCKS, false, false);
	ResourceOwnerRelease(owner, RESOURCE_RELEASE_AFTER_LOCKS, false, false);
	ResourceOwnerDelete(owner);
	return rel != NULL;
}

/* A parent precedes its partitions, as in routing. */
static List *
find_locked(Relation root, EState *estate)
{
	MemoryContext caller = MemoryContextSwitchTo(estate->es_query_cxt);
	List	   *relids = find_all_inheritors(RelationGetRelid(root), NoLock, NULL);
	List	   *locked = NIL;
	ListCell   *cell;

	for_each_from(cell, relids, 1)
	{
		uint64		key = mgrepl_table_lock_key(lfirst_oid(cell));
		List	   *bound;

		if (key != 0 && mgrepl_lock_meets_strong(key, MG_LOCK_ROW_EXCLUSIVE) &&
			!mgrepl_holds_table(key, MG_LOCK_ROW_EXCLUSIVE) &&
			read_bound(lfirst_oid(cell), root, &bound))
		{
			Partition  *partition = palloc(sizeof(Partition));

			*partition = (Partition) {key, ExecPrepareCheck(bound, estate)};
			locked = lappend(locked, partition);
		}
	}
	MemoryContextSwitchTo(caller);
	return locked;
}

void
mgrepl_partition_wait(MgLockedPartitions *locked, ModifyTableState *insert, TupleTableSlot *row)
{
	Relation	root = insert->rootResultRelInfo->ri_RelationDesc;
	EState	   *estate = insert->ps.state;
	ListCell   *cell;

	if (!locked->known && root->rd_rel->relkind == RELKIND_PARTITIONED_TABLE &&
		mgrepl_lock_any_strong())
		locked->list = find_locked(root, estate);
	locked->known = true;
	foreach(cell, locked->list)
	{
		const Partition *partition = lfirst(cell);
		ExprContext *context = GetPerTupleExprContext(estate);
		TupleTableSlot *scanned = context->ecxt_scantuple;
		bool		belongs;

		context->ecxt_scantuple = row;
		belongs = ExecCheck(partition->bound, context);
		context->ecxt_scantuple = scanned;
		if (belongs)
			(void) mgrepl_hold_lock(MG_LOCK_TABLE, partition->key, MG_LOCK_ROW_EXCLUSIVE, true);
	}
}
