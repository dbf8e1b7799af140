/*
 * pg/apply/find.c - the row that an event means, and the transactions that
 * hold it.
 *
 * A row is looked for as it was before the segment that is being applied (the
 * active snapshot, pg/apply/apply.c).  A certified change does not wait for a
 * transaction that is not: the holders are looked up in the row itself and
 * rolled back (mgrepl_bfabort_xid), all of them before the end of the first one
 * is waited for.
 *
 * The strength of the lock: an UPDATE that leaves all key columns alone takes
 * FOR NO KEY UPDATE, as its keys said to certification, not FOR UPDATE as
 * logical replication does.  Otherwise two appliers whose writesets do not
 * conflict (a parent's update, a child's insert) would wait for each other: one
 * for the row, the other for its turn to commit.
 */
#include "postgres.h"

#include "access/heapam.h"
#include "access/multixact.h"
#include "access/relscan.h"
#include "access/table.h"
#include "access/tableam.h"
#include "access/xact.h"
#include "mb/pg_wchar.h"
#include "miscadmin.h"
#include "storage/bufmgr.h"
#include "storage/lmgr.h"
#include "storage/lock.h"
#include "storage/proc.h"
#include "storage/procarray.h"
#include "utils/datum.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

#include "pg/apply/apply_int.h"
#include "pg/apply/skipped_locks.h"
#include "pg/commit/prepared.h"
#include "pg/conflict/bfabort.h"
#include "pg/conflict/conflict_log.h"
#include "pg/util/run_as.h"
#include "pg/writeset/in_trial.h"

/* ---- getting what is in the way out of it ---- */

/*
 * A prepared transaction is ended by an earlier writeset, or it never gets out of the way:
 * its end would come behind this one.  So this is tried again at its turn, and then it is
 * a difference between the nodes.  A trial has no seqno yet, and can wait for that end.
 */
static void
raise_prepared(mg_seqno seqno, Relation rel, ItemPointerData tid)
{
	ereport(ERROR,
			(errcode(mgrepl_in_trial() ? ERRCODE_LOCK_NOT_AVAILABLE : ERRCODE_DATA_CORRUPTED),
			 errmsg("a prepared transaction has locked row (%u,%u) of table \"%s\", which writeset %llu changes",
					ItemPointerGetBlockNumber(&tid), ItemPointerGetOffsetNumber(&tid),
					RelationGetRelationName(rel), (unsigned long long) seqno)));
}

void
mgrepl_wait_out(TransactionId xid, mg_seqno seqno, Relation rel, ItemPointerData tid)
{
	if (mgrepl_prepared_is(xid))
		raise_prepared(seqno, rel, tid);
	(void) mgrepl_bfabort_xid(xid, seqno);
	XactLockTableWait(xid, rel, &tid, XLTW_Lock);
}

static bool
conflicts(MultiXactStatus held, LockTupleMode wanted)
{
	static const LOCKMODE of_status[] = {
		[MultiXactStatusForKeyShare] = AccessShareLock,
		[MultiXactStatusForShare] = RowShareLock,
		[MultiXactStatusForNoKeyUpdate] = ExclusiveLock,
		[MultiXactStatusForUpdate] = AccessExclusiveLock,
		[MultiXactStatusNoKeyUpdate] = ExclusiveLock,
		[MultiXactStatusUpdate] = AccessExclusiveLock,
	};
	static const LOCKMODE of_mode[] = {
		[LockTupleKeyShare] = AccessShareLock,
		[LockTupleShare] = RowShareLock,
		[LockTupleNoKeyExclusive] = ExclusiveLock,
		[LockTupleExclusive] = AccessExclusiveLock,
	};

	return DoLockModesConflict(of_status[held], of_mode[wanted]);
}

static bool
is_in_the_way(TransactionId xid, MultiXactStatus held, LockTupleMode wanted)
{
	return conflicts(held, wanted) &&
		!TransactionIdIsCurrentTransactionId(xid) &&
		TransactionIdIsInProgress(xid);
}

typedef enum Holders
{
	HOLDERS_NONE = 0,			/* somebody is merely queueing for it */
	HOLDERS_PREPARED,
	HOLDERS_GONE				/* those that are not prepared */
} Holders;

/* The row could not be locked at once: finds who holds it, and waits them out. */
static Holders
clear_row_holders(Relation rel, ItemPointer tid, LockTupleMode mode, mg_seqno seqno,
				  TransactionId *prepared)
{
	HeapTupleData tuple;
	Buffer		buffer;
	TransactionId xmax;
	uint16		infomask;
	uint16		infomask2;
	Holders		found = HOLDERS_NONE;

	if (rel->rd_tableam != GetHeapamTableAmRoutine())
		return HOLDERS_NONE;

	tuple.t_self = *tid;
	if (!heap_fetch(rel, SnapshotAny, &tuple, &buffer, false))
		return HOLDERS_NONE;
	LockBuffer(buffer, BUFFER_LOCK_SHARE);
	xmax = HeapTupleHeaderGetRawXmax(tuple.t_data);
	infomask = tuple.t_data->t_infomask;
	infomask2 = tuple.t_data->t_infomask2;
	UnlockReleaseBuffer(buffer);

	if ((infomask & HEAP_XMAX_INVALID) || !TransactionIdIsValid(xmax))
		return HOLDERS_NONE;

	if (infomask & HEAP_XMAX_IS_MULTI)
	{
		MultiXactMember *members;
		int			n = GetMultiXactIdMembers(xmax, &members, false,
											  HEAP_XMAX_IS_LOCKED_ONLY(infomask));

		/* All are asked before one is waited for: each may take its time. */
		for (int pass = 0; pass < 2; pass++)
		{
			for (int i = 0; i < n; i++)
			{
				if (!is_in_the_way(members[i].xid, members[i].status, mode))
					continue;
				if (mgrepl_prepared_is(members[i].xid))
				{
					*prepared = members[i].xid;
					found = Max(found, HOLDERS_PREPARED);
					continue;
				}
				if (pass == 0)
					(void) mgrepl_bfabort_xid(members[i].xid, seqno);
				else
					mgrepl_wait_out(members[i].xid, seqno, rel, *tid);
				found = HOLDERS_GONE;
			}
		}
		if (n > 0)
			pfree(members);
	}
	else if (is_in_the_way(xmax, mgrepl_single_xmax_status(infomask, infomask2), mode))
	{
		*prepared = xmax;
		if (mgrepl_prepared_is(xmax))
			return HOLDERS_PREPARED;
		mgrepl_wait_out(xmax, seqno, rel, *tid);
		found = HOLDERS_GONE;
	}
	return found;
}

/* If a prepared transaction has updated this row version, sets tid to the next one. */
static bool
follow_prepared_update(Relation rel, ItemPointer tid)
{
	HeapTupleData tuple = {.t_self = *tid};
	Buffer		buffer;
	TransactionId updater = InvalidTransactionId;

	if (rel->rd_tableam != GetHeapamTableAmRoutine() ||
		!heap_fetch(rel, SnapshotAny, &tuple, &buffer, false))
		return false;
	LockBuffer(buffer, BUFFER_LOCK_SHARE);
	if ((tuple.t_data->t_infomask & HEAP_XMAX_INVALID) == 0 &&
		!HEAP_XMAX_IS_LOCKED_ONLY(tuple.t_data->t_infomask) &&
		(tuple.t_data->t_infomask2 & HEAP_KEYS_UPDATED) == 0)
	{
		updater = HeapTupleHeaderGetUpdateXid(tuple.t_data);
		*tid = tuple.t_data->t_ctid;
	}
	UnlockReleaseBuffer(buffer);
	return mgrepl_prepared_is(updater);
}

/*
 * FOR KEY SHARE passes an update that keeps the keys, and then locks the newer versions.  There
 * PostgreSQL waits whatever the wait policy is, so a prepared holder must be found beforehand.
 */
static bool
has_prepared_newer_version(Relation rel, ItemPointerData tid, mg_seqno seqno,
						   TransactionId *prepared)
{
	while (follow_prepared_update(rel, &tid))
	{
		CHECK_FOR_INTERRUPTS();
		if (clear_row_holders(rel, &tid, LockTupleKeyShare, seqno, prepared) == HOLDERS_PREPARED)
			return true;
	}
	return false;
}

MgLockResult
mgrepl_lock_result(TM_Result result)
{
	switch (result)
	{
		case TM_Ok:
			return MG_LOCK_OK;
		case TM_Updated:
		case TM_Deleted:
			return MG_LOCK_CHANGED;
		case TM_SelfModified:
		case TM_Invisible:
			return MG_LOCK_OWN;
		case TM_BeingModified:
		case TM_WouldBlock:
			break;
	}
	elog(ERROR, "unexpected result %d of locking or changing a row", (int) result);
}

MgLockResult
mgrepl_lock_row(Relation rel, ItemPointerData tid, TupleTableSlot *scratch,
				LockTupleMode mode, uint8 flags, mg_seqno seqno)
{
	LockWaitPolicy policy = LockWaitSkip;
	bool		for_others = (flags & TUPLE_LOCK_FLAG_LOCK_UPDATE_IN_PROGRESS) != 0;	/* no change follows */

	for (;;)
	{
		TM_FailureData failure;
		TM_Result	result;
		TransactionId prepared = InvalidTransactionId;
		Holders		holders = HOLDERS_PREPARED;

		if (mode != LockTupleKeyShare || !has_prepared_newer_version(rel, tid, seqno, &prepared))
		{
			result = table_tuple_lock(rel, &tid, GetActiveSnapshot(), scratch,
									  GetCurrentCommandId(false), mode, policy, flags, &failure);
			ExecClearTuple(scratch);
			if (result != TM_WouldBlock)
				return mgrepl_lock_result(result);
			mgrepl_conflict_describe_row(&mgrepl_conflict_obstacle, rel, tid, InvalidOid);
			holders = clear_row_holders(rel, &tid, mode, seqno, &prepared);
		}
		switch (holders)
		{
			case HOLDERS_NONE:
				policy = LockWaitBlock;
				break;
			case HOLDERS_GONE:
				break;
			case HOLDERS_PREPARED:

				/* Until this is committed, that one keeps others from the row as well. */
				if (for_others && mgrepl_skipped_rely_on(prepared, seqno))
					return MG_LOCK_OK;
				raise_prepared(seqno, rel, tid);
		}
	}
}

/* ---- finding the row ---- */

/*
 * The access method keeps memory of its own in the scan when it first needs it:
 * that must live as long as the scan does.
 */
bool
mgrepl_next_in_index(IndexScanDesc scan, ScanKey keys, int n_keys, TupleTableSlot *slot)
{
	MemoryContext old = MemoryContextSwitchTo(mgrepl_trx.context);
	bool		found;

	scan->xs_snapshot = GetActiveSnapshot();
	index_rescan(scan, keys, n_keys, NULL, 0);
	found = index_getnext_slot(scan, ForwardScanDirection, slot);
	/* Gives back the pins, which would hold up VACUUM until we commit. */
	index_rescan(scan, NULL, n_keys, NULL, 0);
	MemoryContextSwitchTo(old);
	return found;
}

/* Of a key's value, so much that somebody who looks for the row finds it. */
#define KEY_TEXT_BYTES 60

static void
append_key(StringInfo to, MgOpenTable *t, const MgRow *key, AttrNumber attnum)
{
	Form_pg_attribute att = TupleDescAttr(RelationGetDescr(t->rel), attnum - 1);
	Oid			output;
	bool		varlena;
	char	   *text;

	appendStringInfo(to, "%s%s=", to->len > 0 ? ", " : "", NameStr(att->attname));
	if (key->isnull[attnum - 1])
	{
		appendStringInfoString(to, "null");
		return;
	}
	getTypeOutputInfo(att->atttypid, &output, &varlena);
	text = OidOutputFunctionCall(output, key->values[attnum - 1]);
	text[pg_mbcliplen(text, strlen(text), KEY_TEXT_BYTES)] = '\0';
	appendStringInfoString(to, text);
}

static void
report_missing(MgOpenTable *t, const MgRow *key, const MgApplyPoint *at)
{
	StringInfoData columns;

	initStringInfo(&columns);
	for (int i = 0; i < t->table->identity.n; i++)
		append_key(&columns, t, key, t->table->columns[t->table->identity.columns[i]].att + 1);
	ereport(ERROR,
			(errcode(ERRCODE_DATA_CORRUPTED),
			 errmsg("row of table \"%s.%s\" that %s changes does not exist (lookup by: %s)",
					t->table->name.schema, t->table->name.table,
					mgrepl_writeset_name(at->seqno), columns.len > 0 ? columns.data : "whole row"),
			 errtable(t->rel),
			 errhint("This node's data differs from the cluster's. The node needs a state transfer.")));
}

/*
 * A statement that changes many rows mostly goes through its table page by page, and the
 * rows mostly lie here as they do there.  So the place behind the last row is looked at
 * first, which takes a fifth of the time of a search.  One row has this identity: a visible
 * one with the same bytes in it is that row.  The first row of each page is searched for,
 * and that clears the page of old versions, as the origin's scan has.
 */
static bool
is_behind_last(MgOpenTable *t, const MgRow *key)
{
	TupleTableSlot *slot = t->local_slot;
	ItemPointerData tid;

	ItemPointerSet(&tid, ItemPointerGetBlockNumber(&t->last_found), ItemPointerGetOffsetNumber(&t->last_found) + 1);
	if (!table_tuple_fetch_row_version(t->rel, &tid, GetActiveSnapshot(), slot))
		return false;
	for (int i = 0; i < t->table->n_finder; i++)
	{
		AttrNumber	attno = t->table->finder_attnos[i];
		Form_pg_attribute att = TupleDescAttr(slot->tts_tupleDescriptor, attno - 1);
		bool		isnull;
		Datum		value = slot_getattr(slot, attno, &isnull);

		if (isnull || !datum_image_eq(value, key->values[attno - 1], att->attbyval, att->attlen))
			return false;
	}
	return true;
}

static bool
seek_by_identity(MgOpenTable *t, const MgRow *key)
{
	ItemPointer found = &t->local_slot->tts_tid;
	bool		in_a_row = t->in_a_row;

	t->in_a_row = false;
	if (!mgrepl_set_finder_keys(t, key))
		return false;
	if (!(in_a_row && is_behind_last(t, key)) &&
		!mgrepl_next_in_index(t->scan, t->table->finder_keys, t->table->n_finder, t->local_slot))
		return false;

	/* Only the heap answers for an address at which there is no row. */
	t->in_a_row = t->rel->rd_tableam == GetHeapamTableAmRoutine() && ItemPointerIsValid(&t->last_found) &&
		ItemPointerGetBlockNumber(found) == ItemPointerGetBlockNumber(&t->last_found) &&
		ItemPointerGetOffsetNumber(found) == ItemPointerGetOffsetNumber(&t->last_found) + 1;
	t->last_found = *found;
	return true;
}

bool
mgrepl_seek_row(MgOpenTable *t, const MgRow *key, bool only_locks, const MgApplyPoint *at)
{
	return t->table->finds_one ? seek_by_identity(t, key) : mgrepl_find_by_content(t, key, only_locks, at);
}

void
mgrepl_find_row(MgOpenTable *t, const MgRow *key, const MgApplyPoint *at)
{
	if (!mgrepl_seek_row(t, key, false, at) && !mgrepl_find_past_index(t, key))
		report_missing(t, key, at);
}
