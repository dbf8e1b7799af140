/*
 * pg/capture/contents.c - rows that no trigger tells of, because a statement has computed
 * them (pg/ddl/contents.c).
 *
 * Mostly all rows of a table are new, and replace those of the other nodes.  REFRESH
 * MATERIALIZED VIEW CONCURRENTLY changes only those that differ, so that whoever reads the
 * view goes on and sees it as it was.  To keep that promise on every node the same rows
 * change there: those that this statement has deleted or inserted here.
 */
#include "postgres.h"

#include "access/detoast.h"
#include "access/heapam.h"
#include "access/htup_details.h"
#include "access/tableam.h"
#include "access/toast_internals.h"
#include "access/xact.h"
#include "executor/tuptable.h"
#include "miscadmin.h"
#include "utils/guc.h"
#include "utils/memutils.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

#include "core/buf.h"
#include "pg/capture/capture.h"
#include "pg/capture/contents.h"
#include "pg/capture/stream.h"
#include "pg/util/compat.h"
#include "pg/util/run_as.h"
#include "pg/writeset/capture_event.h"
#include "pg/writeset/message_kinds.h"
#include "pg/writeset/write_counts.h"

/* By this transaction, in the command `since` or a later one? */
static bool
was_made(HeapTupleHeader row, CommandId since)
{
	return TransactionIdIsCurrentTransactionId(HeapTupleHeaderGetXmin(row)) && HeapTupleHeaderGetCmin(row) >= since;
}

static bool
was_deleted(HeapTupleHeader row, CommandId since)
{
	return (row->t_infomask & HEAP_XMAX_INVALID) == 0 && !HEAP_XMAX_IS_LOCKED_ONLY(row->t_infomask) &&
		TransactionIdIsCurrentTransactionId(HeapTupleHeaderGetUpdateXid(row)) && HeapTupleHeaderGetCmax(row) >= since;
}

/*
 * Where a value that begins behind `bytes` ends in a row that is too long.  PostgreSQL moves none out that is hardly
 * longer than a pointer to it, also when it is compressed.  Without `closely` nothing is compressed, and the worst is assumed.
 */
static Size
end_of_value(Size bytes, Form_pg_attribute column, Datum value, bool closely)
{
	Size		stays = MAXALIGN(TOAST_POINTER_SIZE);
	Size		size = toast_raw_datum_size(value) - VARHDRSZ + VARHDRSZ_SHORT;
	Pointer		compressed;

	if (size <= stays)
		return bytes + size;
	if (size >= BLCKSZ || column->attstorage == TYPSTORAGE_EXTERNAL)
		return bytes + TOAST_POINTER_SIZE;
	if (!closely)
		return att_align_nominal(bytes, column->attalign) + stays;
	compressed = DatumGetPointer(toast_compress_datum(PointerGetDatum(PG_DETOAST_DATUM(value)), column->attcompression));
	if (compressed == NULL || VARSIZE(compressed) > stays)
		return bytes + TOAST_POINTER_SIZE;
	return att_align_nominal(bytes, column->attalign) + VARSIZE(compressed);
}

static bool
fits(TupleTableSlot *row, bool closely)
{
	TupleDesc	columns = row->tts_tupleDescriptor;
	Size		bytes = 0;
	bool		has_null = false;

	slot_getallattrs(row);
	for (int i = 0; i < columns->natts; i++)
	{
		Form_pg_attribute column = TupleDescAttr(columns, i);

		if (row->tts_isnull[i] || column->attisdropped)
			has_null = true;
		else if (column->attlen > 0)
			bytes = att_align_nominal(bytes, column->attalign) + column->attlen;
		else if (column->attlen == -1 && column->attstorage == TYPSTORAGE_PLAIN)
			bytes = att_align_datum(bytes, column->attalign, -1, row->tts_values[i]) + toast_datum_size(row->tts_values[i]);
		else
			bytes = end_of_value(bytes, column, row->tts_values[i], closely);
	}
	return bytes + MAXALIGN(SizeofHeapTupleHeader + (has_null ? BITMAPLEN(columns->natts) : 0)) <= MaxHeapTupleSize;
}

/*
 * Other nodes write the row anew.  Here it may lie as it did before the statement, smaller than it could
 * be written now: without the columns that were added since, or with a value out of line whose column is PLAIN by now.
 */
static void
require_room(Relation rel, TupleTableSlot *row)
{
	if (!fits(row, false) && !fits(row, true))
		ereport(ERROR,
				(errcode(ERRCODE_PROGRAM_LIMIT_EXCEEDED),
				 errmsg("a row of table \"%s\" is too big to be rewritten on other nodes", RelationGetRelationName(rel)),
				 errhint("Use a storage mode other than PLAIN for long columns, or give new columns a constant default.")));
}

/*
 * Captures the rows that were deleted ("gone") or inserted from the command "since" on, or all rows
 * if that is InvalidCommandId.
 */
static void
capture_rows(Relation rel, Snapshot snapshot, CommandId since, bool gone)
{
	MemoryContext row_context = AllocSetContextCreate(CurrentMemoryContext, "mgrepl contents", ALLOCSET_DEFAULT_SIZES);
	TupleTableSlot *slot = table_slot_create(rel, NULL);
	TableScanDesc scan = MgBeginScan(rel, snapshot, 0, NULL);

	while (table_scan_getnextslot(scan, ForwardScanDirection, slot))
	{
		MemoryContext caller;

		CHECK_FOR_INTERRUPTS();
		if (since != InvalidCommandId)
		{
			HeapTupleHeader row = ExecFetchSlotHeapTuple(slot, false, NULL)->t_data;

			if (gone != was_deleted(row, since) || gone == was_made(row, since))
				continue;
		}
		caller = MemoryContextSwitchTo(row_context);
		if (!gone)
			require_room(rel, slot);
		mgrepl_capture_untold(rel, slot, gone);
		mgrepl_stream_advance_contents();
		MemoryContextSwitchTo(caller);
		MemoryContextReset(row_context);
	}
	table_endscan(scan);
	ExecDropSingleTupleTableSlot(slot);
	MemoryContextDelete(row_context);
}

/* The same event empties a table before its ALTER TABLE.  Where no row follows, other nodes could not tell the two apart. */
static void
capture_end_of_rows(void)
{
	static mg_buf body;			/* kept, so that an error leaks nothing */

	mg_buf_reset(&body);
	mg_buf_put_u8(&body, MG_MESSAGE_REFILLED);
	mgrepl_capture_message(&body);
}

/* Functions of indexes are called as by REFRESH and REINDEX: with the rights of the owner, whoever says the statement. */
void
mgrepl_capture_contents(Relation rel, CommandId since)
{
	CommandCounterIncrement();	/* what the statement has just written is to be seen */
	MG_RUN_AS(rel->rd_rel->relowner, MG_RUN_RESTRICTED);
	{
		if (since != InvalidCommandId && rel->rd_tableam == GetHeapamTableAmRoutine())
		{
			/* PostgreSQL deletes first, and a logical consumer with a key depends on that order. */
			capture_rows(rel, SnapshotAny, since, true);
			capture_rows(rel, SnapshotAny, since, false);
		}
		else
		{
			mgrepl_capture_contents_begin(rel);
			PushActiveSnapshot(GetLatestSnapshot());
			capture_rows(rel, GetActiveSnapshot(), InvalidCommandId, false);
			PopActiveSnapshot();
			capture_end_of_rows();
			mgrepl_write_counts_settle(RelationGetRelid(rel));
		}
	}
	MG_END_RUN();
}
