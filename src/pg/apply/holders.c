/*
 * pg/apply/holders.c - reads from a row's header which transactions have locked it.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/multixact.h"
#include "access/xact.h"
#include "storage/bufmgr.h"

#include "pg/apply/apply_int.h"
#include "pg/commit/prepared.h"

MultiXactStatus
mgrepl_single_xmax_status(uint16 infomask, uint16 infomask2)
{
	bool		keys = (infomask2 & HEAP_KEYS_UPDATED) != 0;

	if (!HEAP_XMAX_IS_LOCKED_ONLY(infomask))
		return keys ? MultiXactStatusUpdate : MultiXactStatusNoKeyUpdate;
	if (HEAP_XMAX_IS_KEYSHR_LOCKED(infomask))
		return MultiXactStatusForKeyShare;
	if (HEAP_XMAX_IS_SHR_LOCKED(infomask))
		return MultiXactStatusForShare;
	return keys ? MultiXactStatusForUpdate : MultiXactStatusForNoKeyUpdate;
}

bool
mgrepl_row_is_free(TupleTableSlot *slot)
{
	return TTS_IS_BUFFERTUPLE(slot) &&
		(ExecFetchSlotHeapTuple(slot, false, NULL)->t_data->t_infomask & HEAP_XMAX_INVALID) != 0;
}

static int
holder_of(TransactionId xid, MultiXactStatus held)
{
	if (held == MultiXactStatusForKeyShare)
		return MG_HELD_BY_NONE;
	if (TransactionIdIsCurrentTransactionId(xid))
		return MG_HELD_BY_SELF;
	if (mgrepl_prepared_is(xid))
		return held == MultiXactStatusForShare ?
			MG_HELD_PREPARED_SHARE : MG_HELD_PREPARED_EXCLUSIVE;
	return MG_HELD_BY_NONE;
}

int
mgrepl_row_holders(TupleTableSlot *slot)
{
	BufferHeapTupleTableSlot *row = (BufferHeapTupleTableSlot *) slot;
	HeapTupleHeaderData header;
	TransactionId xmax;
	MultiXactMember *members;
	int			holders = MG_HELD_BY_NONE;
	int			n;

	if (!TTS_IS_BUFFERTUPLE(slot) || mgrepl_row_is_free(slot))
		return MG_HELD_BY_NONE;
	LockBuffer(row->buffer, BUFFER_LOCK_SHARE);
	memcpy(&header, row->base.tuple->t_data, SizeofHeapTupleHeader);
	LockBuffer(row->buffer, BUFFER_LOCK_UNLOCK);
	xmax = HeapTupleHeaderGetRawXmax(&header);
	if ((header.t_infomask & HEAP_XMAX_INVALID) != 0 || HEAP_LOCKED_UPGRADED(header.t_infomask))
		return MG_HELD_BY_NONE;
	if ((header.t_infomask & HEAP_XMAX_IS_MULTI) == 0)
		return holder_of(xmax, mgrepl_single_xmax_status(header.t_infomask, header.t_infomask2));

	n = GetMultiXactIdMembers(xmax, &members, false, HEAP_XMAX_IS_LOCKED_ONLY(header.t_infomask));
	for (int i = 0; i < n; i++)
		holders |= holder_of(members[i].xid, members[i].status);
	if (n > 0)
		pfree(members);
	return holders;
}
