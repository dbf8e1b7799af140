/*
 * pg/lock/table_locks.c - see table_locks.h.
 */
#include "postgres.h"

#include "access/transam.h"
#include "catalog/pg_class.h"
#include "nodes/nodeFuncs.h"
#include "utils/lsyscache.h"

#include "pg/catalog/ddl_reach.h"
#include "pg/lock/table_locks.h"
#include "pg/node/lock_slots.h"
#include "pg/submit/held_locks.h"
#include "pg/submit/reserved.h"
#include "pg/writeset/key_hash.h"

StaticAssertDecl(MG_LOCK_ACCESS_SHARE == AccessShareLock && MG_LOCK_SHARE == ShareLock &&
				 MG_LOCK_ACCESS_EXCLUSIVE == AccessExclusiveLock,
				 "the core numbers lock modes as PostgreSQL does");

static bool
is_shared_table(Oid relid)
{
	char		kind = get_rel_relkind(relid);

	return relid >= FirstNormalObjectId &&
		(kind == RELKIND_RELATION || kind == RELKIND_PARTITIONED_TABLE) &&
		get_rel_persistence(relid) == RELPERSISTENCE_PERMANENT && !mgrepl_ddl_is_new(relid);
}

bool
mgrepl_table_lock(Oid relid, LOCKMODE mode, bool wait)
{
	mg_key		key = mgrepl_held_locks_apply() && is_shared_table(relid) ?
		mgrepl_ddl_table_key(relid) : 0;

	return key == 0 ||
		mgrepl_hold_lock(MG_LOCK_TABLE, mg_key_get_hash(key), (mg_lock_mode) mode, wait);
}

typedef struct Wanted
{
	Oid			relid;
	LOCKMODE	mode;
} Wanted;

/* Takes the locks that are free, and stops at the first one that is not. */
static bool
find_busy_table(Node *node, void *context)
{
	Wanted	   *busy = context;
	ListCell   *cell;

	if (node == NULL)
		return false;
	if (!IsA(node, Query))
		return expression_tree_walker(node, find_busy_table, context);
	foreach(cell, ((Query *) node)->rtable)
	{
		const RangeTblEntry *rte = lfirst_node(RangeTblEntry, cell);

		if (rte->rtekind == RTE_RELATION && rte->rellockmode > AccessShareLock &&
			!mgrepl_table_lock(rte->relid, rte->rellockmode, false))
		{
			*busy = (Wanted) {rte->relid, rte->rellockmode};
			return true;
		}
	}
	return query_tree_walker((Query *) node, find_busy_table, context, 0);
}

static void
wait_for_table(void *arg)
{
	const Wanted *wanted = arg;

	(void) mgrepl_table_lock(wanted->relid, wanted->mode, true);
}

void
mgrepl_table_locks_after_analysis(ParseState *pstate, Query *query)
{
	Wanted		busy;

	if (likely(pg_atomic_read_u32(&mgrepl_lock_shared->strong) == 0) ||
		!mgrepl_held_locks_apply() || !mgrepl_reserved_may_analyze_again(pstate, query))
		return;
	while (find_busy_table((Node *) query, &busy))
		mgrepl_reserved_wait_unlocked(pstate, query, wait_for_table, &busy);
}
