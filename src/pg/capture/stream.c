/*
 * pg/capture/stream.c - see stream.h.
 *
 * The callbacks note only addresses, which costs a small transaction next to nothing.  A full
 * batch is read back and encoded when the next row arrives.  By then its rows have their index
 * entries, so every wait for another transaction is over, and the base covers that transaction.
 */
#include "postgres.h"

#include <fcntl.h>
#include <unistd.h>

#include "access/tableam.h"
#include "commands/trigger.h"
#include "miscadmin.h"
#include "storage/fd.h"
#include "utils/memutils.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

#include "core/base.h"
#include "pg/capture/capture.h"
#include "pg/capture/install.h"
#include "pg/capture/stream.h"
#include "pg/node/ahead.h"
#include "pg/node/error.h"
#include "pg/node/order.h"
#include "pg/util/compat.h"
#include "pg/util/guc.h"
#include "pg/writeset/open_writeset.h"
#include "pg/writeset/ready.h"

#define FIRST_BATCH_ROWS	16384
#define BATCH_ROWS			4096
#define CALL_ROWS_MAX		1024	/* COPY inserts 1,000 at a time */
#define WRITE_BYTES			65536

static struct
{
	bool		is_over;		/* no further row is predicted */
	Oid			relid;			/* InvalidOid: no row has been changed */
	Oid			file;
	mg_event_type type;
	int			n_rows;
	uint64		number;			/* 0: this session does not own mgrepl_shared->stream */
	int			fd;
	uint64		len;
}			stream;

static struct
{
	ItemPointerData old;
	ItemPointerData new;
}			rows[FIRST_BATCH_ROWS + CALL_ROWS_MAX];

static void
end_stream(void)
{
	MgStream   *shared = &mgrepl_shared->stream;
	char		path[MAXPGPATH];

	stream.is_over = true;
	if (stream.number == 0)
		return;
	mgrepl_stream_path(path, sizeof(path), stream.number);
	if (stream.fd >= 0)
	{
		close(stream.fd);
		(void) unlink(path);
	}
	stream.number = 0;
	pg_atomic_write_u64(&shared->len, 0);
	pg_atomic_write_u64(&shared->trx_id, 0);
	pg_write_barrier();
	pg_atomic_write_u64(&shared->number, 0);
	mgrepl_wake(*(volatile int *) &mgrepl_shared->provider_procno);
}

/* A smaller writeset is not sent as a draft, so no node would use the stream. */
static bool
is_published(void)
{
	return stream.number != 0 && stream.len > MG_LIMITS_DRAFT_BYTES;
}

static void
stop_predicting(void)
{
	stream.is_over = true;
	if (!is_published())
		end_stream();
}

/* What a user's trigger writes would come between the rows. */
static bool
has_user_triggers(Relation rel)
{
	for (int i = 0; i < rel->trigdesc->numtriggers; i++)
		if (!rel->trigdesc->triggers[i].tgisinternal)
			return true;
	return false;
}

static bool
begin_stream(Relation rel)
{
	MgStream   *shared = &mgrepl_shared->stream;
	char		path[MAXPGPATH];
	uint64		none = 0;
	uint64		number;

	if (!mgrepl_streaming || !mgrepl_replicate || !mgrepl_in_database() ||
		!mgrepl_node_takes_work() || mgrepl_shared->n_members < 2 ||
		!mgrepl_capture_is_installed(rel) || has_user_triggers(rel))
		return false;
	number = pg_atomic_fetch_add_u64(&mgrepl_shared->next_trx_id, 1);
	mgrepl_stream_path(path, sizeof(path), number);
	if (!pg_atomic_compare_exchange_u64(&shared->number, &none, number))
		return false;
	stream.number = number;
	stream.fd = -1;
	shared->database = mgrepl_database_number();
	stream.fd = BasicOpenFile(path, O_CREAT | O_TRUNC | O_WRONLY | O_CLOEXEC | PG_BINARY);
	return stream.fd >= 0;
}

static bool
write_out(StringInfo out)
{
	bool		written = out->len <= MG_STREAM_BATCH_BYTES &&
		stream.len + out->len <= mgrepl_writeset_bytes_max() &&
		write(stream.fd, out->data, out->len) == out->len;

	stream.len += out->len;
	resetStringInfo(out);
	return written;
}

static TupleTableSlot *
fetch(Relation rel, ItemPointer tid, TupleTableSlot *slot)
{
	if (!table_tuple_fetch_row_version(rel, tid, SnapshotAny, slot))
		elog(ERROR, "could not fetch a row that this transaction has changed");
	slot_getallattrs(slot);
	return slot;
}

/* Returns false if the stream cannot go on. */
static bool
encode_batch(Relation rel)
{
	TupleTableSlot *old = table_slot_create(rel, NULL);
	TupleTableSlot *new = table_slot_create(rel, NULL);
	MemoryContext row_context = AllocSetContextCreate(CurrentMemoryContext, "mgrepl stream row",
													  ALLOCSET_DEFAULT_SIZES);
	StringInfoData out;
	bool		ok;

	initStringInfo(&out);
	ok = stream.len > 0 || mgrepl_capture_predict_table(rel, &out);
	MemoryContextSwitchTo(row_context);
	for (int i = 0; ok && i < stream.n_rows; i++)
	{
		CHECK_FOR_INTERRUPTS();
		ok = mgrepl_capture_predict_row(rel, stream.type == MG_EVENT_INSERT ? NULL :
										fetch(rel, &rows[i].old, old),
										stream.type == MG_EVENT_DELETE ? NULL :
										fetch(rel, &rows[i].new, new), &out) &&
			(out.len < WRITE_BYTES || write_out(&out));
		MemoryContextReset(row_context);
	}
	ExecDropSingleTupleTableSlot(old);
	ExecDropSingleTupleTableSlot(new);
	return ok && write_out(&out);
}

static void
send_batch(Relation rel)
{
	MgStream   *shared = &mgrepl_shared->stream;
	MemoryContext context = AllocSetContextCreate(CurrentMemoryContext, "mgrepl stream",
												  ALLOCSET_DEFAULT_SIZES);
	MemoryContext caller = MemoryContextSwitchTo(context);
	bool		ok = (!mgrepl_open.open || !mgrepl_open.chained) && ActiveSnapshotSet() &&
		(stream.number != 0 || begin_stream(rel)) &&
		pg_atomic_read_u64(&shared->unwanted) != stream.number && encode_batch(rel);

	MemoryContextSwitchTo(caller);
	MemoryContextDelete(context);
	stream.n_rows = 0;
	if (!ok)
		end_stream();
	if (!is_published())
		return;
	pg_atomic_write_u64(&shared->base, mgrepl_order_visible());
	pg_write_barrier();
	pg_atomic_write_u64(&shared->len, stream.len);
	mgrepl_wake(*(volatile int *) &mgrepl_shared->provider_procno);
}

/* Is the change of these rows, which has just been made, to be noted? */
static bool
is_predicted(Relation rel, mg_event_type type, int n)
{
	if (stream.is_over || mgrepl_is_applier || !RelationIsPermanent(rel) ||
		RelationGetRelid(rel) < FirstNormalObjectId)
		return false;
	if (!OidIsValid(stream.relid))
	{
		stream.relid = RelationGetRelid(rel);
		stream.file = rel->rd_rel->relfilenode;
		stream.type = type;
		stream.is_over = mgrepl_open.open && mgrepl_open.at.n_events > 0;
	}
	if (stream.relid != RelationGetRelid(rel) || stream.file != rel->rd_rel->relfilenode ||
		stream.type != type || n > CALL_ROWS_MAX)
		stop_predicting();
	else if (stream.n_rows >= (stream.number == 0 ? FIRST_BATCH_ROWS : BATCH_ROWS))
		send_batch(rel);
	return !stream.is_over;
}

/* ---- the heap's callbacks ---- */

void
mgrepl_stream_note_inserts(Relation rel, TupleTableSlot **slots, int n)
{
	if (is_predicted(rel, MG_EVENT_INSERT, n))
		for (int i = 0; i < n; i++)
			rows[stream.n_rows++].new = slots[i]->tts_tid;
}

/* ON CONFLICT mixes insertions with updates and row locks. */
void
mgrepl_stream_note_upsert(Relation rel)
{
	if (RelationIsPermanent(rel) && !stream.is_over)
		stop_predicting();
}

void
mgrepl_stream_note_change(Relation rel, const ItemPointerData *old, const TupleTableSlot *new)
{
	if (!is_predicted(rel, new != NULL ? MG_EVENT_UPDATE : MG_EVENT_DELETE, 1))
		return;
	if (new != NULL)
		rows[stream.n_rows].new = new->tts_tid;
	rows[stream.n_rows++].old = *old;
}

/* ---- the end ---- */

void
mgrepl_stream_close(uint64 trx_id, uint64 len)
{
	MgStream   *shared = &mgrepl_shared->stream;

	stream.is_over = true;
	if (len < stream.len || !is_published() || pg_atomic_read_u64(&shared->trx_id) != 0)
		end_stream();
	else
		pg_atomic_write_u64(&shared->trx_id, trx_id);
}

/* The noted rows may be among those that are rolled back, and can then be pruned. */
void
mgrepl_stream_subxact_abort(void)
{
	if (OidIsValid(stream.relid))
		end_stream();
}

void
mgrepl_stream_xact_end(void)
{
	end_stream();
	memset(&stream, 0, sizeof(stream));
}
