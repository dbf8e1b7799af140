/*
 * pg/followers/sender.c - see sender.h.
 *
 * Replicated commits do not flush WAL.  So the sender works in rounds: it flushes, and decodes up
 * to there.  That also saves a wake-up and a packet for each transaction.
 */
#include "postgres.h"

#include <poll.h>

#include "libpq/libpq.h"
#include "libpq/pqformat.h"
#include "miscadmin.h"
#include "postmaster/interrupt.h"
#include "replication/decode.h"
#include "replication/origin.h"
#include "replication/walsender.h"
#include "replication/walsender_private.h"
#include "storage/ipc.h"
#include "tcop/tcopprot.h"
#include "utils/guc.h"
#include "utils/timestamp.h"
#include "utils/wait_event.h"

#include "core/wire.h"
#include "pg/condition/gate.h"
#include "pg/followers/cluster_slot.h"
#include "pg/followers/progress.h"
#include "pg/followers/sender.h"
#include "pg/lock/lock_request.h"
#include "pg/node/order.h"
#include "pg/node/shmem.h"
#include "pg/util/clock.h"
#include "pg/util/compat.h"

#define ROUND_MS		50
#define ROUND_US		(ROUND_MS * INT64CONST(1000))
#define PING_US			USECS_PER_SEC
#define BATCH_BYTES		65536
#define BATCH_RECORDS	1024

typedef struct Sender
{
	OutputPluginCallbacks plugin;
	MgCopyLabel label;			/* as on disk; zero for a sync slot */
	uint64		sent;			/* the client needs no further transaction up to this seqno */
	uint64		told;			/* in the last keepalive */
	uint64		confirmed;
	uint64		current;		/* of the record being decoded, or 0 */
	uint64		settled;		/* no vote can skip a writeset up to here */
	XLogRecPtr	shown;			/* for the plugin's next output */
	uint64		mark;			/* once this seqno is confirmed, so is mark_lsn */
	XLogRecPtr	mark_lsn;
	int64		marked_us;
	int64		served_us;
	int64		pinged_us;
	int64		heard_us;
	int64		unflushed;		/* bytes */
	bool		is_done;
	StringInfoData message;
} Sender;

static Sender sender;

/* ---- the client ---- */

static void
hang_up(void)
{
	whereToSendOutput = DestNone;
	proc_exit(0);
}

static void
send_keepalive(bool wants_reply)
{
	resetStringInfo(&sender.message);
	pq_sendbyte(&sender.message, 'k');
	pq_sendint64(&sender.message, MgClusterLsn(sender.sent));
	pq_sendint64(&sender.message, GetCurrentTimestamp());
	pq_sendbyte(&sender.message, wants_reply);
	pq_putmessage_noblock('d', sender.message.data, sender.message.len);
	sender.told = sender.sent;
	if (wants_reply)
		sender.pinged_us = mgrepl_now_us();
}

static void
note_feedback(StringInfo message)
{
	XLogRecPtr	flushed;
	TimestampTz time;

	(void) pq_getmsgint64(message);
	flushed = pq_getmsgint64(message);
	(void) pq_getmsgint64(message);
	time = pq_getmsgint64(message);
	SpinLockAcquire(&MyWalSnd->mutex);
	MyWalSnd->replyTime = time;
	SpinLockRelease(&MyWalSnd->mutex);
	if (sender.label.id != 0 && MgIsClusterLsn(flushed) &&
		MgClusterSeqno(flushed) > sender.confirmed)
	{
		sender.confirmed = Min(MgClusterSeqno(flushed), Max(sender.sent, sender.current));
		mgrepl_progress_confirm(sender.label.id, sender.confirmed);
	}
	if (pq_getmsgbyte(message) != 0)
		send_keepalive(false);
}

/* A subscriber asks for the oldest running commit.  Without an answer, it keeps all dead rows. */
static void
refuse_status_request(void)
{
	ereport(ERROR,
			(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
			 errmsg("cannot use retain_dead_tuples with a cluster slot"),
			 errhint("Turn the option off in the subscription.")));
}

static void
read_replies(void)
{
	struct pollfd client = {.fd = MyProcPort->sock, .events = POLLIN};

	while (!sender.is_done && (MgClientHasBufferedData() || poll(&client, 1, 0) > 0))
	{
		int			kind;

		pq_startmsgread();
		if (pq_peekbyte() != 'd')
		{
			pq_endmsgread();
			sender.is_done = true;
			return;
		}
		(void) pq_getbyte();
		if (pq_getmessage(&sender.message, PQ_SMALL_MESSAGE_LIMIT) != 0)
			hang_up();
		sender.heard_us = mgrepl_now_us();
		kind = pq_getmsgbyte(&sender.message);
		if (kind == 'r')
			note_feedback(&sender.message);
		else if (kind == 'p')
			refuse_status_request();
	}
}

static void
require_synced(void)
{
	CommandDest client = whereToSendOutput;

	if (pq_is_send_pending())
		whereToSendOutput = DestNone;
	mgrepl_lock_fence_check();
	if (!mgrepl_node_serves() || mgrepl_apply_is_over())
		ereport(FATAL,
				(errcode(ERRCODE_CANNOT_CONNECT_NOW),
				 errmsg("terminating the stream of a cluster slot because this node is not synced"),
				 errhint("Connect to another node.")));
	whereToSendOutput = client;
}

/* Clients report every ten seconds by default, and a failover should know more than that. */
static void
watch_silence(int64 now)
{
	int64		timeout_us = wal_sender_timeout * INT64CONST(1000);
	bool		is_behind = sender.confirmed < sender.sent && now - sender.pinged_us >= PING_US;
	bool		is_silent = timeout_us > 0 && now - sender.heard_us >= timeout_us / 2;

	if (is_silent && now - sender.heard_us >= timeout_us)
	{
		ereport(COMMERROR, (errmsg("terminating walsender process due to replication timeout")));
		hang_up();
	}
	if ((is_behind || is_silent) && sender.pinged_us <= sender.heard_us)
		send_keepalive(true);
}

static void
wait_for_client(uint32 wait_event)
{
	uint32		events = WL_SOCKET_READABLE | (pq_is_send_pending() ? WL_SOCKET_WRITEABLE : 0);
	WaitEvent	event;

	ModifyWaitEvent(FeBeWaitSet, FeBeWaitSetSocketPos, events, NULL);
	if (WaitEventSetWait(FeBeWaitSet, ROUND_MS, &event, 1, wait_event) == 1 &&
		(event.events & WL_POSTMASTER_DEATH) != 0)
		proc_exit(1);
	ResetLatch(MyLatch);
}

/* Returns when all output has left, or the client has ended the stream. */
static void
serve_client(void)
{
	for (;;)
	{
		/* Sending the FATAL message to a client that does not read would block. */
		if (ProcDiePending && pq_is_send_pending())
			whereToSendOutput = DestNone;
		CHECK_FOR_INTERRUPTS();
		if (ConfigReloadPending)
		{
			ConfigReloadPending = false;
			ProcessConfigFile(PGC_SIGHUP);
		}
		sender.served_us = mgrepl_now_us();
		read_replies();
		if (sender.is_done)
			return;
		watch_silence(sender.served_us);
		if (pq_flush_if_writable() != 0)
			hang_up();
		require_synced();
		if (!pq_is_send_pending())
			break;
		wait_for_client(WAIT_EVENT_WAL_SENDER_WRITE_DATA);
	}
	sender.unflushed = 0;
}

/* ---- the plugin's output ---- */

static void
prepare_write(LogicalDecodingContext *ctx, XLogRecPtr lsn, TransactionId xid, bool is_last)
{
	resetStringInfo(ctx->out);
	pq_sendbyte(ctx->out, 'w');
	pq_sendint64(ctx->out, is_last ? sender.shown : InvalidXLogRecPtr);
	pq_sendint64(ctx->out, is_last ? sender.shown : InvalidXLogRecPtr);
	pq_sendint64(ctx->out, GetCurrentTimestamp());
}

static void
write_data(LogicalDecodingContext *ctx, XLogRecPtr lsn, TransactionId xid, bool is_last)
{
	if (sender.is_done)
		return;
	pq_putmessage_noblock('d', ctx->out->data, ctx->out->len);
	sender.unflushed += ctx->out->len;
	if (sender.unflushed >= BATCH_BYTES)
		serve_client();
}

static void
update_progress(LogicalDecodingContext *ctx, XLogRecPtr lsn, TransactionId xid, bool skipped)
{
	if (mgrepl_now_us() - sender.served_us >= ROUND_US)
		serve_client();
}

/* ---- the plugin's input ---- */

typedef struct LocalPlace
{
	XLogRecPtr	final_lsn;
	XLogRecPtr	end_lsn;
} LocalPlace;

/* A client that resumes at the LSN of a change gets its whole transaction again. */
static LocalPlace
translate(ReorderBufferTXN *txn)
{
	LocalPlace	local = {txn->final_lsn, txn->end_lsn};

	txn->end_lsn = MgClusterLsn(sender.current);
	txn->final_lsn = txn->end_lsn - 1;
	sender.shown = MgClusterLsn(sender.current - 1) + 1;
	return local;
}

static void
restore(ReorderBufferTXN *txn, LocalPlace local)
{
	txn->final_lsn = local.final_lsn;
	txn->end_lsn = local.end_lsn;
}

static void
on_begin(LogicalDecodingContext *ctx, ReorderBufferTXN *txn)
{
	LocalPlace	local = translate(txn);

	sender.plugin.begin_cb(ctx, txn);
	restore(txn, local);
}

static void
on_change(LogicalDecodingContext *ctx, ReorderBufferTXN *txn, Relation rel,
		  ReorderBufferChange *change)
{
	LocalPlace	local = translate(txn);

	sender.plugin.change_cb(ctx, txn, rel, change);
	restore(txn, local);
}

static void
on_truncate(LogicalDecodingContext *ctx, ReorderBufferTXN *txn, int n, Relation *rels,
			ReorderBufferChange *change)
{
	LocalPlace	local = translate(txn);

	if (sender.plugin.truncate_cb != NULL)
		sender.plugin.truncate_cb(ctx, txn, n, rels, change);
	restore(txn, local);
}

static void
on_message(LogicalDecodingContext *ctx, ReorderBufferTXN *txn, XLogRecPtr lsn, bool transactional,
		   const char *prefix, Size len, const char *content)
{
	LocalPlace	local;

	if (!transactional || sender.plugin.message_cb == NULL)
		return;
	local = translate(txn);
	sender.plugin.message_cb(ctx, txn, sender.shown, true, prefix, len, content);
	restore(txn, local);
}

static void
on_commit(LogicalDecodingContext *ctx, ReorderBufferTXN *txn, XLogRecPtr lsn)
{
	LocalPlace	local = translate(txn);

	sender.shown = txn->end_lsn;
	sender.plugin.commit_cb(ctx, txn, txn->final_lsn);
	restore(txn, local);
}

/* PostgreSQL skips a transaction whose commit record is filtered, but runs its invalidations. */
static bool
is_filtered(LogicalDecodingContext *ctx, RepOriginId origin)
{
	return XLogRecGetRmid(ctx->reader) == RM_XACT_ID && sender.current <= sender.sent;
}

void
mgrepl_sender_prepare(LogicalDecodingContext *ctx)
{
	OutputPluginCallbacks *callbacks = &ctx->callbacks;

	if (callbacks->filter_by_origin_cb != NULL &&
		callbacks->filter_by_origin_cb(ctx, pg_atomic_read_u32(&mgrepl_shared->origin_id)))
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("cannot filter a cluster slot by origin"),
				 errdetail("Every replicated transaction has an origin, so none would be sent."),
				 errhint("Use origin = any.")));
	sender = (Sender) {.plugin = *callbacks};
	initStringInfo(&sender.message);
	callbacks->begin_cb = on_begin;
	callbacks->change_cb = on_change;
	callbacks->truncate_cb = on_truncate;
	callbacks->message_cb = on_message;
	callbacks->commit_cb = on_commit;
	callbacks->filter_by_origin_cb = is_filtered;
	ctx->prepare_write = prepare_write;
	ctx->write = write_data;
	ctx->update_progress = update_progress;
	ctx->reader->routine = *MG_LOCAL_WAL_READER;
	ctx->streaming = false;		/* a transaction has no seqno before it commits */
}

/* ---- the loop ---- */

/* The seqno that half of the data members' weight has passed, and the end of the longest log */
static uint64
find_passed(uint64 *held)
{
	const MgMemberInfo *members = mgrepl_shared->members;
	uint64		passed = 0;

	*held = 0;
	LWLockAcquire(mgrepl_shared->status_lock, LW_SHARED);
	for (uint32 i = 0; i < mgrepl_shared->n_members; i++)
	{
		int64		balance = 0;

		for (uint32 j = 0; j < mgrepl_shared->n_members; j++)
		{
			int64		weight = members[j].role == MG_ROLE_DATA ? members[j].weight : 0;

			balance += members[j].committed >= members[i].committed ? weight : -weight;
		}
		*held = Max(*held, members[i].held);
		if (balance >= 0)
			passed = Max(passed, members[i].committed);
	}
	LWLockRelease(mgrepl_shared->status_lock);
	return passed;
}

/*
 * A writeset stands once half of the weight has applied it (decision 0009).  Members also pass one
 * by skipping it.  That result is then in their logs, and stops this node when it is delivered.
 */
static void
wait_until_settled(uint64 seqno)
{
	uint64		passed = 0;
	uint64		needed = 0;

	while (sender.settled < seqno && !sender.is_done)
	{
		uint64		held;
		uint64		latest = find_passed(&held);

		/* A new leader can shorten the logs. */
		if (passed < seqno || held < needed)
		{
			passed = latest;
			needed = held;
		}
		if (mgrepl_order_published() >= needed)
			sender.settled = passed;
		serve_client();
		if (sender.settled < seqno)
			wait_for_client(WAIT_EVENT_WAL_SENDER_MAIN);
	}
}

/* Moves the local slot, and shows local LSNs in pg_stat_replication. */
static void
note_decoded(XLogRecPtr lsn)
{
	if (sender.label.id != 0 && sender.confirmed >= sender.mark &&
		sender.served_us - sender.marked_us >= PING_US)
	{
		mgrepl_copy_advance(&sender.label, sender.mark, sender.mark_lsn);
		sender.mark = sender.sent;
		sender.mark_lsn = lsn;
		sender.marked_us = sender.served_us;
	}
	SpinLockAcquire(&MyWalSnd->mutex);
	MyWalSnd->sentPtr = lsn;
	MyWalSnd->write = MyWalSnd->flush = MyWalSnd->apply = MyReplicationSlot->data.confirmed_flush;
	SpinLockRelease(&MyWalSnd->mutex);
}

static void
send_round(LogicalDecodingContext *ctx)
{
	uint64		position;
	XLogRecPtr	end = mgrepl_copy_flush_wal(&position);

	for (uint64 n = 1; ctx->reader->EndRecPtr < end; n++)
	{
		uint64		seqno = mgrepl_copy_read_record(ctx->reader);

		wait_until_settled(seqno);
		sender.current = seqno;
		LogicalDecodingProcessRecord(ctx, ctx->reader);
		if (sender.is_done)
			return;
		sender.sent = Max(sender.sent, seqno);
		if (n % BATCH_RECORDS == 0)
		{
			serve_client();
			note_decoded(ctx->reader->EndRecPtr);
		}
	}
	sender.sent = Max(sender.sent, position);
	if (sender.told < sender.sent)
		send_keepalive(false);
	note_decoded(ctx->reader->EndRecPtr);
	WalSndSetState(WALSNDSTATE_STREAMING);
}

void
mgrepl_sender_run(LogicalDecodingContext *ctx, uint64 id, uint64 start)
{
	const MgCopy *copy = mgrepl_copy_find(NameStr(MyReplicationSlot->data.name));
	int64		next_round_us = 0;

	if (id != 0 && copy != NULL)
		sender.label = copy->label;
	sender.sent = start;
	sender.heard_us = mgrepl_now_us();
	XLogBeginRead(ctx->reader, MyReplicationSlot->data.restart_lsn);
	for (serve_client(); !sender.is_done; serve_client())
	{
		if (sender.served_us < next_round_us)
			wait_for_client(WAIT_EVENT_WAL_SENDER_MAIN);
		else
		{
			next_round_us = sender.served_us + ROUND_US;
			send_round(ctx);
		}
	}
}
