/*
 * pg/commit/mark.c - see mark.h.
 *
 * A mark is a writeset without keys and with one MESSAGE event: it conflicts
 * with nothing and waits for nobody but its turn, so writers go on.
 *
 * Rejected: to let it travel as a statement whose commit carries the position.
 * The restore point would lie before or behind that commit record; behind it a
 * crash in between loses the mark on that node for good, before it the position
 * is that of the last transaction that changed something, which differs between
 * nodes where one had nothing to do.
 *
 * Event body: u8 MG_MESSAGE_MARK, text name.
 */
#include "postgres.h"

#include "access/xact.h"
#include "access/xlog.h"
#include "access/xlog_internal.h"
#include "access/xloginsert.h"
#include "catalog/pg_control.h"
#include "fmgr.h"
#include "miscadmin.h"
#include "utils/builtins.h"
#include "utils/timestamp.h"

#include "core/buf.h"
#include "pg/commit/mark.h"
#include "pg/commit/verify_shared.h"
#include "pg/node/error.h"
#include "pg/node/order.h"
#include "pg/node/position.h"
#include "pg/node/shmem.h"
#include "pg/submit/ask.h"
#include "pg/submit/handover.h"
#include "pg/submit/message.h"
#include "pg/writeset/message_kinds.h"

PG_FUNCTION_INFO_V1(mgrepl_mark);
PG_FUNCTION_INFO_V1(mgrepl_last_write_seqno);

void		(*mgrepl_before_mark) (const char *name) = NULL;

/* Of the transaction that is open; empty: none. */
static char noted[MAXFNAMELEN];

static XLogRecPtr written_at = InvalidXLogRecPtr;

bool
mgrepl_mark_is(const mg_writeset *ws)
{
	uint64		at = 0;
	mg_event	event;

	return ws->header.n_events == 1 && mg_writeset_next_event(ws, &at, &event) &&
		(event.type == MG_EVENT_MESSAGE || event.type == MG_EVENT_SEQUENCE || event.type == MG_EVENT_PREPARED);
}

void
mgrepl_mark_note(mg_reader *r)
{
	mg_read_text(r, noted, sizeof(noted));
	if (!mg_reader_done(r) || noted[0] == '\0')
	{
		noted[0] = '\0';
		ereport(ERROR,
				(errcode(ERRCODE_DATA_CORRUPTED),
				 errmsg("could not decode a mark")));
	}
}

void
mgrepl_mark_forget(void)
{
	mgrepl_ask_forget();
	mgrepl_verify_forget();
	noted[0] = '\0';
}

void
mgrepl_mark_note_checkpoint(mg_seqno seqno)
{
	LWLockAcquire(mgrepl_shared->status_lock, LW_EXCLUSIVE);
	if (seqno != mgrepl_shared->last_of_checkpoints + 1)
		mgrepl_shared->before_checkpoints = seqno - 1;
	mgrepl_shared->last_of_checkpoints = seqno;
	LWLockRelease(mgrepl_shared->status_lock);
}

/*
 * last_write_seqno() returns bigint.  Several databases can take checkpoints in one cluster.  If
 * those counted as writes, they would cause each other forever.
 */
Datum
mgrepl_last_write_seqno(PG_FUNCTION_ARGS)
{
	uint64		seqno;

	mgrepl_require_loaded();
	seqno = mgrepl_order_committed();
	LWLockAcquire(mgrepl_shared->status_lock, LW_SHARED);
	if (seqno == mgrepl_shared->last_of_checkpoints)
		seqno = mgrepl_shared->before_checkpoints;
	LWLockRelease(mgrepl_shared->status_lock);
	PG_RETURN_INT64((int64) seqno);
}

/* XLogRestorePoint(), without its line in the server log */
static XLogRecPtr
write_restore_point_silently(const char *name)
{
	xl_restore_point record = {.rp_time = GetCurrentTimestamp()};

	strlcpy(record.rp_name, name, sizeof(record.rp_name));
	XLogBeginInsert();
	XLogRegisterData((char *) &record, sizeof(record));
	return XLogInsert(RM_XLOG_ID, XLOG_RESTORE_POINT);
}

/* The flush is left to the WAL writer: whoever waits for it waits outside the turn. */
void
mgrepl_mark_at_turn(mg_seqno seqno)
{
	mgrepl_ask_at_turn();
	mgrepl_verify_at_turn(seqno);
	if (noted[0] == '\0')
		return;
	if (strncmp(noted, MG_CHECKPOINT_PREFIX, strlen(MG_CHECKPOINT_PREFIX)) == 0)
	{
		mgrepl_position_advance(seqno - 1);
		written_at = write_restore_point_silently(noted);
		XLogSetAsyncXactLSN(written_at);
		mgrepl_mark_note_checkpoint(seqno);
	}
	else if (!XLogIsNeeded())
		ereport(LOG,
				(errmsg("mgrepl: mark \"%s\" at seqno %llu is not in this node's WAL: wal_level is minimal",
						noted, (unsigned long long) seqno - 1)));
	else
	{
		mgrepl_position_advance(seqno - 1);
		written_at = XLogRestorePoint(noted);
		XLogSetAsyncXactLSN(written_at);
		ereport(LOG,
				(errmsg("mgrepl: mark \"%s\" is at seqno %llu", noted, (unsigned long long) seqno - 1)));
	}
	mgrepl_mark_forget();
}

static void
require_name(const char *name)
{
	if (name[0] == '\0' || strlen(name) >= MAXFNAMELEN)
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("mark name must have 1 to %d bytes", MAXFNAMELEN - 1),
				 errhint("The name is used as the value of recovery_target_name.")));
}

mg_seqno
mgrepl_mark_set(const char *name)
{
	static const MgFate fate = {"marked", "The mark may still be set."};
	mg_buf		body = {0};
	volatile mg_seqno seqno = 0;

	mg_buf_put_u8(&body, MG_MESSAGE_MARK);
	mg_buf_put_text(&body, name);
	strlcpy(noted, name, sizeof(noted));
	PG_TRY();
	{
		MgMessage	message = {.type = MG_EVENT_MESSAGE,.body = body.data,.len = (uint32) body.len,.at_turn = mgrepl_mark_at_turn,.fate = &fate};

		seqno = mgrepl_commit_message(&message);
	}
	PG_FINALLY();
	{
		mgrepl_mark_forget();
		mg_buf_free(&body);
	}
	PG_END_TRY();

	/* Its caller may go on to archive this segment. */
	XLogFlush(written_at);
	return seqno - 1;
}

/* mark(name text) returns text: the GTID at which a recovery to this mark ends */
Datum
mgrepl_mark(PG_FUNCTION_ARGS)
{
	char	   *name = text_to_cstring(PG_GETARG_TEXT_PP(0));

	mgrepl_require_database();
	require_name(name);
	if (RecoveryInProgress())
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("mgrepl.mark() cannot run during recovery"),
				 errhint("Call it on a member of the cluster.")));
	if (!mgrepl_clustered())
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("this node is not in a cluster"),
				 errhint("Use pg_create_restore_point().")));
	if (!XLogIsNeeded())
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("WAL level not sufficient for creating a mark"),
				 errhint("wal_level must be set to \"replica\" or \"logical\" at server start, on every node.")));
	if (IsTransactionBlock() || IsSubTransaction())
		ereport(ERROR,
				(errcode(ERRCODE_ACTIVE_SQL_TRANSACTION),
				 errmsg("mgrepl.mark() cannot run inside a transaction block"),
				 errhint("A mark takes effect immediately and cannot be rolled back. Call the function outside a transaction block.")));

	if (mgrepl_before_mark != NULL)
		mgrepl_before_mark(name);
	PG_RETURN_TEXT_P(cstring_to_text(mgrepl_position_text(mgrepl_mark_set(name))));
}
