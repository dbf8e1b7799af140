/*
 * pg/lock/keyed_write.c - see keyed_write.h.
 *
 * The executor checks constraints before it locks a row, so a stale row could raise a false error.
 * A transaction block cannot repeat its statement.  This file therefore looks the row up by itself.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/tableam.h"
#include "access/xact.h"
#include "commands/trigger.h"
#include "executor/executor.h"
#include "executor/nodeIndexscan.h"
#include "optimizer/clauses.h"
#include "utils/rel.h"

#include "pg/capture/keys.h"
#include "pg/capture/relation.h"
#include "pg/lock/held_locks.h"
#include "pg/lock/keyed_write.h"
#include "pg/lock/row_locks.h"
#include "pg/lock/unlocked_plan.h"
#include "pg/submit/known_texts.h"
#include "pg/submit/retry.h"
#include "pg/submit/sync_wait.h"
#include "pg/util/compat.h"

/* ---- which statements qualify ---- */

/* "side" is RI_TRIGGER_PK or RI_TRIGGER_FK. */
static bool
has_foreign_key(Relation rel, int side)
{
	for (int i = 0; rel->trigdesc != NULL && i < rel->trigdesc->numtriggers; i++)
		if (RI_FKey_trigger_type(rel->trigdesc->triggers[i].tgfoid) == side)
			return true;
	return false;
}

/* Could a constraint read rows that the statement's first lock request does not cover? */
static bool
checks_other_rows(const ModifyTable *plan, Relation rel)
{
	const MgRelKeys *keys = mgrepl_relation_get(rel)->keys;
	const TupleConstr *constraints = RelationGetDescr(rel)->constr;
	ListCell   *cell;

	if (!mgrepl_keys_are_plain(keys) || (constraints != NULL && constraints->has_generated_stored))
		return true;
	if (plan->operation != CMD_UPDATE)
		return has_foreign_key(rel, plan->operation == CMD_DELETE ? RI_TRIGGER_PK : RI_TRIGGER_FK);
	foreach(cell, (List *) linitial(plan->updateColnosLists))
		if (mgrepl_keys_use_column(keys, (AttrNumber) lfirst_int(cell)))
			return true;
	return false;
}

/*
 * A statement that returns rows does not qualify, because only the commit proves that the leader
 * was still in office.  A further condition must be leakproof, so that it cannot raise an error.
 */
static bool
qualifies(const QueryDesc *query)
{
	const ModifyTableState *modify = (const ModifyTableState *) query->planstate;
	const Plan *input;
	Relation	rel;

	if (!IsA(modify, ModifyTableState) || !IsTransactionBlock() || IsolationUsesXactSnapshot() ||
		!mgrepl_retry_can_replan(query))
		return false;
	input = outerPlan(modify->ps.plan);
	rel = modify->resultRelInfo->ri_RelationDesc;
	return rel->rd_rel->relkind == RELKIND_RELATION && mgrepl_row_locks_apply(rel) &&
		mgrepl_plan_writes_one_row(query) && !contain_leaked_vars((Node *) input->qual) &&
		!checks_other_rows((const ModifyTable *) modify->ps.plan, rel);
}

/* ---- locking the row ---- */

/* Fetches the row that the scan would return.  Returns false if there is none. */
static bool
fetch_row(IndexScanState *scan, IndexScanDesc lookup)
{
	ExprContext *context = scan->ss.ps.ps_ExprContext;

	context->ecxt_scantuple = scan->ss.ss_ScanTupleSlot;
	index_rescan(lookup, scan->iss_ScanKeys, scan->iss_NumScanKeys, NULL, 0);
	return index_getnext_slot(lookup, ForwardScanDirection, context->ecxt_scantuple) &&
		ExecQual(scan->ss.ps.qual, context);
}

/*
 * Fetches the row again with a new snapshot.  Returns false if another row, or none, now has the
 * unique value.  A local holder can be a prepared transaction that the cluster has committed.
 */
static bool
refetch_row(IndexScanState *scan, IndexScanDesc lookup, mg_key locked)
{
	TupleTableSlot *row = scan->ss.ss_ScanTupleSlot;
	Relation	rel = scan->ss.ss_currentRelation;
	ItemPointerData tid = row->tts_tid;

	mgrepl_sync_wait_refresh();
	if (!table_tuple_fetch_row_version(rel, &tid, scan->ss.ps.state->es_snapshot, row) &&
		(!fetch_row(scan, lookup) ||
		 mgrepl_keys_row(mgrepl_relation_get(rel)->keys, row, MG_KEY_UPDATE) != locked))
		return false;
	return !mgrepl_row_is_busy_here(row);
}

static bool
lock_existing_row(IndexScanState *scan, CmdType command)
{
	TupleTableSlot *row = scan->ss.ss_ScanTupleSlot;
	Relation	rel = scan->ss.ss_currentRelation;
	IndexScanDesc lookup = MgIndexBeginScan(rel, scan->iss_RelationDesc,
											scan->ss.ps.state->es_snapshot, scan->iss_NumScanKeys);
	bool		is_current = false;

	if (scan->iss_NumRuntimeKeys > 0)
		ExecIndexEvalRuntimeKeys(scan->iss_RuntimeContext, scan->iss_RuntimeKeys,
								 scan->iss_NumRuntimeKeys);
	if (fetch_row(scan, lookup))
	{
		mg_key		key = mgrepl_keys_row(mgrepl_relation_get(rel)->keys, row, MG_KEY_UPDATE);

		is_current = mgrepl_row_locks_try_current(rel, command, row) &&
			refetch_row(scan, lookup, key);
	}
	ExecClearTuple(row);
	index_endscan(lookup);
	return is_current;
}

/* Returns true if the query's row is locked and current.  Otherwise it takes no lock. */
static bool
lock_row(const QueryDesc *query)
{
	const ModifyTableState *modify = (const ModifyTableState *) query->planstate;
	PlanState  *input = outerPlanState(modify);
	MemoryContext caller = MemoryContextSwitchTo(query->estate->es_query_cxt);
	uint32		mark = mgrepl_held_locks_mark();
	bool		is_current;

	if (query->operation == CMD_INSERT)
		is_current = mgrepl_row_locks_try_current(modify->resultRelInfo->ri_RelationDesc,
												  CMD_INSERT, ExecProject(input->ps_ProjInfo));
	else
		is_current = lock_existing_row(castNode(IndexScanState, input), query->operation);
	MemoryContextSwitchTo(caller);
	if (!is_current)
		mgrepl_held_rows_release(mark);
	return is_current;
}

void
mgrepl_keyed_write_before_run(QueryDesc *query)
{
	uint32		mark = mgrepl_held_locks_mark();
	bool		is_qualified = qualifies(query);

	if (mgrepl_sync_wait_is_postponed() &&
		!mgrepl_sync_wait_resolve(!is_qualified || !lock_row(query)))
	{
		mgrepl_held_rows_release(mark);
		mgrepl_retry_replan(query);
	}
	else if (is_qualified)
		mgrepl_known_text_note_success(mgrepl_known_text_enter(mgrepl_last_ddl()));
}
