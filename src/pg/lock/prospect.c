/*
 * pg/lock/prospect.c - see prospect.h.
 */
#include "postgres.h"

#include "access/tableam.h"
#include "access/xact.h"
#include "executor/executor.h"
#include "utils/snapmgr.h"

#include "pg/lock/locks.h"
#include "pg/lock/prospect.h"

bool
mgrepl_fetch_successor(Relation relation, ItemPointer tid, TupleTableSlot *row)
{
	TableScanDesc scan = table_beginscan_tid(relation, SnapshotSelf);
	ItemPointerData newest = *tid;

	table_tuple_get_latest_tid(scan, &newest);
	table_endscan(scan);
	return !ItemPointerEquals(&newest, tid) &&
		table_tuple_fetch_row_version(relation, &newest, SnapshotAny, row);
}

bool
mgrepl_marked_row(const ExecAuxRowMark *aux, TupleTableSlot *slot, ItemPointer tid)
{
	const ExecRowMark *mark = aux->rowmark;
	Datum		value;
	bool		isnull;

	if (mark->rti != mark->prti)
	{
		value = ExecGetJunkAttribute(slot, aux->toidAttNo, &isnull);
		if (isnull || DatumGetObjectId(value) != mark->relid)
			return false;
	}
	value = ExecGetJunkAttribute(slot, aux->ctidAttNo, &isnull);
	if (!isnull)
		*tid = *(ItemPointer) DatumGetPointer(value);
	return !isnull;
}

MgProspect
mgrepl_row_prospect(LockRowsState *state, TupleTableSlot *slot, bool may_recheck)
{
	EPQState   *recheck = &state->lr_epqstate;
	bool		changed = false;
	ListCell   *cell;

	if (IsolationUsesXactSnapshot())
		return MG_ROW_MAY_BE_WANTED;
	foreach(cell, state->lr_arowMarks)
	{
		const ExecAuxRowMark *aux = lfirst(cell);
		const ExecRowMark *mark = aux->rowmark;
		TupleTableSlot *row = ExecClearTuple(EvalPlanQualSlot(recheck, mark->relation, mark->rti));
		ItemPointerData tid;

		if (!mgrepl_marked_row(aux, slot, &tid))
			continue;

		/* FOR KEY SHARE returns the old version of a row whose key has stayed. */
		if (mark->markType == ROW_MARK_KEYSHARE || !mgrepl_locks_may_travel(mark->relation))
			return MG_ROW_MAY_BE_WANTED;
		if (table_tuple_fetch_row_version(mark->relation, &tid, SnapshotSelf, row))
			continue;
		if (!mgrepl_fetch_successor(mark->relation, &tid, row))
			return MG_ROW_IS_GONE;
		changed = true;
	}
	if (!changed)
		return MG_ROW_MAY_BE_WANTED;
	if (!may_recheck)
		return MG_ROW_IS_CHANGED;
	EvalPlanQualBegin(recheck);
	EvalPlanQualSetSlot(recheck, slot);
	slot = EvalPlanQualNext(recheck);
	return TupIsNull(slot) ? MG_ROW_IS_UNWANTED : MG_ROW_MAY_BE_WANTED;
}
