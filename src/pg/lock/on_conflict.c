/*
 * pg/lock/on_conflict.c - see on_conflict.h.
 *
 * The heap's callbacks do not know their statement.  Each ModifyTable node with ON CONFLICT,
 * including those in WITH, therefore gets a wrapper that notes while it runs.
 */
#include "postgres.h"

#include "access/xact.h"
#include "executor/executor.h"
#include "lib/ilist.h"
#include "miscadmin.h"

#include "pg/lock/on_conflict.h"
#include "pg/lock/row_locks.h"
#include "pg/patch/arbiters.h"
#include "pg/patch/heap_callbacks.h"
#include "pg/patch/plan_nodes.h"
#include "pg/util/compat.h"
#include "pg/util/guc.h"

typedef struct Upsert
{
	dlist_node	link;
	MemoryContextCallback end;
	ModifyTableState *modify;
	ExecProcNodeMtd run;		/* the wrapped function */
	bool		awaits_existing;	/* it waits for the writers of a row that it finds */
	bool		locks_selected; /* it has DO SELECT with a locking clause */
	bool		has_conflicted; /* its last speculative insertion was withdrawn */

	/* During a speculative insertion */
	const TupleTableSlot *row;
	ResultRelInfo *widened;		/* or NULL */
	int			n_arbiters;
} Upsert;

static struct
{
	dlist_head	started;
	Upsert	   *running;		/* the innermost one, or NULL */
}			upserts = {DLIST_STATIC_INIT(upserts.started), NULL};

/* ---- statements ---- */

static Upsert *
find_upsert(const PlanState *node)
{
	dlist_iter	iter;

	dlist_foreach(iter, &upserts.started)
	{
		Upsert	   *upsert = dlist_container(Upsert, link, iter.cur);

		if (&upsert->modify->ps == node)
			return upsert;
	}
	elog(ERROR, "mgrepl: plan node does not belong to a running INSERT");
	pg_unreachable();
}

static TupleTableSlot *
run_upsert(PlanState *node)
{
	Upsert	   *outer = upserts.running;
	TupleTableSlot *volatile result = NULL;

	upserts.running = find_upsert(node);
	PG_TRY();
	{
		result = upserts.running->run(node);
	}
	PG_FINALLY();
	{
		upserts.running = outer;
	}
	PG_END_TRY();
	return result;
}

/* Forgets a statement whose memory is freed.  After FATAL, it still counts as running. */
static void
forget_upsert(void *arg)
{
	Upsert	   *upsert = arg;

	if (upserts.running == upsert)
		upserts.running = NULL;
	dlist_delete(&upsert->link);
}

/*
 * Returns true if the action needs no separate wait for the writers of the existing row.  It locks
 * the row, and starts again if that has changed.  Above READ COMMITTED it would fail instead.  FOR
 * KEY SHARE does not wait for an update that frees a value of a partial or expression index.
 */
static bool
waits_by_row_lock(const ModifyTable *plan)
{
	return !IsolationUsesXactSnapshot() &&
		(plan->onConflictAction == ONCONFLICT_UPDATE || MgDoSelectStrength(plan) >= LCS_FORSHARE);
}

/* Wraps the node if it has ON CONFLICT.  Optimistic mode only needs to know of explicit locks. */
static void
watch_node(PlanState *node)
{
	const ModifyTable *plan;
	LockClauseStrength strength;
	bool		locks_selected;
	Upsert	   *upsert;

	if (node == NULL || !IsA(node, ModifyTableState))
		return;
	plan = (const ModifyTable *) node->plan;
	strength = MgDoSelectStrength(plan);
	locks_selected = strength != LCS_NONE;
	if (plan->onConflictAction == ONCONFLICT_NONE || !(mgrepl_is_transparent() || locks_selected))
		return;
	upsert = MemoryContextAllocZero(node->state->es_query_cxt, sizeof(Upsert));
	upsert->end = (MemoryContextCallback) {.func = forget_upsert,.arg = upsert};
	upsert->modify = (ModifyTableState *) node;
	upsert->awaits_existing = !waits_by_row_lock(plan);
	upsert->locks_selected = locks_selected;
	mgrepl_arbiters_copy(upsert->modify);
	MemoryContextRegisterResetCallback(node->state->es_query_cxt, &upsert->end);
	dlist_push_head(&upserts.started, &upsert->link);
	upsert->run = mgrepl_plan_node_wrap(node, run_upsert);
}

void
mgrepl_on_conflict_watch(QueryDesc *query)
{
	ListCell   *cell;

	watch_node(query->planstate);
	foreach(cell, query->estate->es_subplanstates)
		watch_node(lfirst(cell));
}

/* Returns the node's state for its table or one of its partitions, or NULL for another table. */
static ResultRelInfo *
find_target(const ModifyTableState *modify, Relation rel)
{
	ListCell   *cell;

	if (modify->resultRelInfo->ri_RelationDesc == rel)
		return modify->resultRelInfo;
	foreach(cell, modify->ps.state->es_tuple_routing_result_relations)
	{
		ResultRelInfo *partition = lfirst(cell);

		if (partition->ri_RelationDesc == rel &&
			partition->ri_RootResultRelInfo == modify->resultRelInfo)
			return partition;
	}
	return NULL;
}

/* ---- a row is found ---- */

/*
 * ON CONFLICT looks for the existing row with a dirty snapshot.  So does the uniqueness check of a
 * B-tree, but that holds a buffer lock, which holds off interrupts.  After a wait, the chain of row
 * versions is read again from its start.
 */
bool
mgrepl_on_conflict_fetch(struct IndexFetchTableData *scan, ItemPointer tid, Snapshot snapshot,
						 TupleTableSlot *row, bool *call_again, bool *all_dead)
{
	const ResultRelInfo *target;
	ItemPointerData start;

	if (likely(upserts.running == NULL) || !upserts.running->awaits_existing ||
		snapshot->snapshot_type != SNAPSHOT_DIRTY || *call_again || !INTERRUPTS_CAN_BE_PROCESSED())
		return mgrepl_heap.index_fetch_tuple(scan, tid, snapshot, row, call_again, all_dead);
	start = *tid;
	if (!mgrepl_heap.index_fetch_tuple(scan, tid, snapshot, row, call_again, all_dead))
		return false;
	target = find_target(upserts.running->modify, scan->rel);
	if (target == NULL ||
		!mgrepl_row_locks_await_values(scan->rel, row, target->ri_onConflictArbiterIndexes))
		return true;
	*tid = start;
	*call_again = false;
	return mgrepl_heap.index_fetch_tuple(scan, tid, snapshot, row, call_again, all_dead);
}

/* A function of the statement can lock rows too, but not into the slot of the existing row. */
bool
mgrepl_on_conflict_selects(Relation rel, const TupleTableSlot *row)
{
	const ResultRelInfo *target;

	if (likely(upserts.running == NULL) || !upserts.running->locks_selected)
		return false;
	target = find_target(upserts.running->modify, rel);
	return target != NULL && target->ri_onConflict->oc_Existing == row;
}

/* ---- no row is found ---- */

/*
 * The conflicting row can have arrived during the wait for the locks, and then usually has the
 * other unique values too.  So any duplicate sends the executor back to its search.  If it returns
 * and the arbiters are still free under the locks, another duplicate is a real error.
 */
void
mgrepl_on_conflict_before_insert(Relation rel, TupleTableSlot *row)
{
	Upsert	   *upsert = upserts.running;
	ResultRelInfo *target;
	ItemPointerData existing;

	if (upsert == NULL || upsert->row != NULL || !mgrepl_row_locks_apply(rel))
		return;
	target = find_target(upsert->modify, rel);
	if (target == NULL)
		return;
	upsert->row = row;
	if (upsert->has_conflicted &&
		MgArbitersAreFree(target, row, upsert->modify->ps.state, &existing))
		return;
	upsert->widened = target;
	upsert->n_arbiters = mgrepl_arbiters_widen(target);
}

void
mgrepl_on_conflict_after_insert(const TupleTableSlot *row, bool succeeded)
{
	Upsert	   *upsert = upserts.running;

	if (upsert == NULL || upsert->row != row)
		return;
	if (upsert->widened != NULL)
		mgrepl_arbiters_restore(upsert->widened, upsert->n_arbiters);
	upsert->row = NULL;
	upsert->widened = NULL;
	upsert->has_conflicted = !succeeded;
}
