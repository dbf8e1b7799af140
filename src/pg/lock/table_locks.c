/*
 * pg/lock/table_locks.c - see table_locks.h.
 */
#include "postgres.h"

#include "access/transam.h"
#include "catalog/pg_class.h"
#include "catalog/pg_inherits.h"
#include "nodes/nodeFuncs.h"
#include "utils/lsyscache.h"

#include "pg/catalog/ddl_reach.h"
#include "pg/lock/held_locks.h"
#include "pg/lock/table_locks.h"
#include "pg/node/shmem.h"
#include "pg/submit/reserved.h"
#include "pg/util/guc.h"
#include "pg/writeset/key_hash.h"

#define NOTED_MAX	64			/* of a query's tables; partitions come last */

StaticAssertDecl(MG_LOCK_ACCESS_SHARE == AccessShareLock && MG_LOCK_SHARE == ShareLock &&
				 MG_LOCK_ACCESS_EXCLUSIVE == AccessExclusiveLock,
				 "the core numbers lock modes as PostgreSQL does");

uint64
mgrepl_table_lock_key(Oid relid)
{
	char		kind;

	if (relid < FirstNormalObjectId || !mgrepl_held_locks_apply())
		return 0;
	kind = get_rel_relkind(relid);
	if ((kind != RELKIND_RELATION && kind != RELKIND_PARTITIONED_TABLE &&
		 kind != RELKIND_SEQUENCE) ||
		get_rel_persistence(relid) != RELPERSISTENCE_PERMANENT)
		return 0;
	return mg_key_get_hash(mgrepl_ddl_table_key(relid));
}

bool
mgrepl_table_lock(Oid relid, LOCKMODE mode, bool wait)
{
	uint64		key = mgrepl_table_lock_key(relid);

	return key == 0 || mgrepl_ddl_is_new(relid) ||
		mgrepl_hold_lock(MG_LOCK_TABLE, key, (mg_lock_mode) mode, wait);
}

void
mgrepl_table_lock_for_ddl(Oid relid, LOCKMODE mode)
{
	mgrepl_lock_wait_limit_ms = mgrepl_ddl_wait_timeout_ms;
	PG_TRY();
	{
		(void) mgrepl_table_lock(relid, mode, true);
	}
	PG_FINALLY();
	{
		mgrepl_lock_wait_limit_ms = 0;
	}
	PG_END_TRY();
}

void
mgrepl_table_locks_note(const PlannedStmt *plan)
{
	int			n = 0;
	ListCell   *cell;

	/* Views and dirty reads must work while the provider cannot start. */
	if (mgrepl_shared == NULL ||
		pg_atomic_read_u32(&mgrepl_shared->clustered) == MG_CLUSTERED_UNKNOWN)
		return;
	foreach(cell, plan->rtable)
	{
		const RangeTblEntry *rte = lfirst_node(RangeTblEntry, cell);
		uint64		key = rte->rtekind == RTE_RELATION && rte->rellockmode <= RowExclusiveLock ?
			mgrepl_table_lock_key(rte->relid) : 0;

		if (key != 0)
			mgrepl_hold_table_if_free(key, (mg_lock_mode) rte->rellockmode);
		if (key != 0 && ++n == NOTED_MAX)
			break;
	}
}

/* ---- waiting after parse analysis ---- */

typedef struct Wanted
{
	uint64		key;
	mg_lock_mode mode;
	bool		unavailable;	/* the lock service has not granted it */
} Wanted;

static bool
must_wait(Oid relid, LOCKMODE mode, Wanted *wanted)
{
	wanted->key = mgrepl_table_lock_key(relid);
	wanted->mode = (mg_lock_mode) mode;
	return wanted->key != 0 && mgrepl_lock_meets_strong(wanted->key, wanted->mode) &&
		!mgrepl_holds_table(wanted->key, wanted->mode);
}

/* The planner will lock all inheritance children, but only the partitions that it needs. */
static bool
must_wait_for_entry(const RangeTblEntry *rte, Wanted *wanted)
{
	ListCell   *cell;

	if (rte->rtekind != RTE_RELATION || (rte->rellockmode == AccessShareLock && mgrepl_dirty_reads))
		return false;
	if (!rte->inh || rte->relkind != RELKIND_RELATION)
		return must_wait(rte->relid, rte->rellockmode, wanted);
	foreach(cell, find_all_inheritors(rte->relid, NoLock, NULL))
		if (must_wait(lfirst_oid(cell), rte->rellockmode, wanted))
			return true;
	return false;
}

static bool
find_wanted(Node *node, void *context)
{
	ListCell   *cell;

	if (node == NULL)
		return false;
	if (!IsA(node, Query))
		return expression_tree_walker(node, find_wanted, context);
	foreach(cell, ((Query *) node)->rtable)
		if (must_wait_for_entry(lfirst_node(RangeTblEntry, cell), context))
			return true;
	return query_tree_walker((Query *) node, find_wanted, context, 0);
}

static void
wait_for_table(void *arg)
{
	Wanted	   *wanted = arg;

	(void) mgrepl_hold_lock(MG_LOCK_TABLE, wanted->key, wanted->mode, true);
	wanted->unavailable = !mgrepl_holds_table(wanted->key, wanted->mode);
}

void
mgrepl_table_locks_after_analysis(ParseState *pstate, Query *query)
{
	Wanted		wanted = {0};

	if (!mgrepl_is_transparent() || likely(!mgrepl_lock_any_strong()) ||
		!mgrepl_node_takes_work() || !mgrepl_reserved_may_analyze_again(pstate, query))
		return;
	while (!wanted.unavailable && find_wanted((Node *) query, &wanted))
		mgrepl_reserved_wait_unlocked(pstate, query, wait_for_table, &wanted);
}
