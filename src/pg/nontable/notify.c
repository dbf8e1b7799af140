/*
 * pg/nontable/notify.c - NOTIFY reaches the listeners of every node.
 *
 * PostgreSQL has one queue of notifications for all databases of a server.  A
 * transaction that notifies has a lock on it from shortly before its commit until it
 * is committed, so that the queue is in the order of the commits.  Here that order is
 * the cluster's: the lock is taken in the turn.  Those who had it before have
 * committed then; only a transaction of another database can be in the way, and that
 * for as long as a standby is away.  So a session waits for all of these before it
 * hands its writeset over, where it can be cancelled and holds up nobody.  In the
 * turn the wait is short: a session that does not get the lock leaves its transaction
 * to an applier, an applier drops the notifications.
 *
 * The queue can be full, too, when a session listens and sits in a transaction while
 * 8 GB are notified.  On one server whoever notifies gets an error then.  Here the
 * session gets it if the queue of its own node is full; on another node the
 * transaction is committed without its notifications.
 *
 * Rejected: a process that notifies behind the commits, in transactions of its own.
 * It could wait, but the sessions' own notifications would overtake it.
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/pg_database.h"
#include "commands/async.h"
#include "fmgr.h"
#include "miscadmin.h"
#include "pgstat.h"
#include "portability/instr_time.h"
#include "storage/lmgr.h"
#include "storage/lock.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/fmgrprotos.h"

#include "core/buf.h"
#include "pg/node/counters.h"
#include "pg/nontable/notify.h"
#include "pg/patch/builtins.h"
#include "pg/util/compat.h"
#include "pg/util/waits.h"
#include "pg/util/xact_state.h"
#include "pg/writeset/capture_event.h"
#include "pg/writeset/open_writeset.h"
#include "pg/writeset/ready.h"
#include "pg/writeset/value.h"

/* Who commits before this one in the order has the lock for some microseconds. */
#define TURN_WAIT_US		200000
#define TURN_PAUSE_MAX_US	1000

/* Of the queue; a little is left for those who are in their turn already. */
#define QUEUE_FULL			0.99

/* ---- what sessions say ---- */

static void
capture(const char *channel, const char *payload)
{
	static mg_buf body;			/* kept, so that an error leaks nothing */

	if (!mgrepl_ddl_is_replicated_here())
		return;

	/* No transaction id yet: the leader of a parallel query may notify, and could not take one. */
	mg_buf_reset(&body);
	mg_buf_put_text(&body, channel);
	mg_buf_put_text(&body, payload);
	mgrepl_capture_notify(&body);
}

static Datum
shared_notify(PG_FUNCTION_ARGS)
{
	(void) pg_notify(fcinfo);
	capture(PG_ARGISNULL(0) ? "" : text_to_cstring(PG_GETARG_TEXT_PP(0)),
			PG_ARGISNULL(1) ? "" : text_to_cstring(PG_GETARG_TEXT_PP(1)));
	PG_RETURN_VOID();
}

void
mgrepl_notify_from_library(const char *channel, const char *payload)
{
	Async_Notify(channel, payload);
	capture(channel, payload != NULL ? payload : "");
}

void
mgrepl_notify_said(const Node *stmt)
{
	const NotifyStmt *notify = (const NotifyStmt *) stmt;

	if (IsA(stmt, NotifyStmt))
		capture(notify->conditionname, notify->payload != NULL ? notify->payload : "");
	else
		mgrepl_xact()->listens = true;
}

bool
mgrepl_notify_travels(void)
{
	return mgrepl_capture_notifies() && !mgrepl_xact()->listens;
}

void
mgrepl_notify_install(void)
{
	static const MgReplacement replacement = {F_PG_NOTIFY, shared_notify};

	mgrepl_builtins_replace(&replacement, 1);
}

/* ---- the queue ---- */

/* PostgreSQL tells only by refusing to prepare such a transaction. */
static bool
is_pending(void)
{
	MemoryContext caller = CurrentMemoryContext;
	volatile bool pending = false;

	PG_TRY();
	{
		AtPrepare_Notify();
	}
	PG_CATCH();
	{
		MemoryContextSwitchTo(caller);
		if (geterrcode() != ERRCODE_FEATURE_NOT_SUPPORTED)
			PG_RE_THROW();
		FlushErrorState();
		pending = true;
	}
	PG_END_TRY();
	return pending;
}

static bool
queue_is_full(void)
{
	return DatumGetFloat8(DirectFunctionCall1(pg_notification_queue_usage, (Datum) 0)) > QUEUE_FULL;
}

/* As PreCommit_Notify takes it. */
static void
set_tag(LOCKTAG *tag)
{
	SET_LOCKTAG_OBJECT(*tag, InvalidOid, DatabaseRelationId, InvalidOid, 0);
}

bool
mgrepl_notify_before_send(void)
{
	LOCKTAG		tag;

	if (!is_pending())
		return false;
	set_tag(&tag);
	WaitForLockers(tag, AccessExclusiveLock, false);
	if (queue_is_full())
		ereport(ERROR,
				(errcode(ERRCODE_PROGRAM_LIMIT_EXCEEDED),
				 errmsg("too many notifications in the NOTIFY queue")));
	return true;
}

static bool
lock_queue(void)
{
	LOCKTAG		tag;
	instr_time	start;
	long		pause_us = 20;

	set_tag(&tag);
	INSTR_TIME_SET_CURRENT(start);
	while (LockAcquire(&tag, AccessExclusiveLock, false, true) == LOCKACQUIRE_NOT_AVAIL)
	{
		instr_time	now;

		INSTR_TIME_SET_CURRENT(now);
		INSTR_TIME_SUBTRACT(now, start);
		if (INSTR_TIME_GET_MICROSEC(now) > TURN_WAIT_US)
			return false;
		pgstat_report_wait_start(MgWaitEvent(SESSION));
		pg_usleep(pause_us);
		pgstat_report_wait_end();
		pause_us = Min(2 * pause_us, TURN_PAUSE_MAX_US);
	}
	return true;
}

void
mgrepl_notify_at_turn(void)
{
	if (!lock_queue())
		ereport(ERROR,
				(errcode(ERRCODE_LOCK_NOT_AVAILABLE),
				 errmsg("the NOTIFY queue is locked by a transaction in another database")));
}

/* ---- in an applier ---- */

void
mgrepl_notify_apply(const mg_event *event)
{
	char		channel[NAMEDATALEN];
	char		payload[BLCKSZ];
	mg_reader	r;

	mg_reader_init(&r, event->body, event->len);
	mg_read_text(&r, channel, sizeof(channel));
	mg_read_text(&r, payload, sizeof(payload));
	if (!mg_reader_done(&r) || channel[0] == '\0')
		mgrepl_value_damaged("a notification");
	Async_Notify(channel, payload);
	mgrepl_xact()->applied_notify = true;
}

bool
mgrepl_notify_applied(void)
{
	return mgrepl_xact()->applied_notify;
}

bool
mgrepl_notify_at_applier_turn(uint64 seqno, bool statements)
{
	const char *why = NULL;

	/* A function that a statement calls may have notified, too. */
	if (!mgrepl_notify_applied() && !(statements && is_pending()))
		return false;
	if (!lock_queue())
		why = "the queue is locked by a transaction in another database";
	else if (queue_is_full())
		why = "the queue is full";
	if (why == NULL)
		return true;
	AtAbort_Notify();
	mgrepl_count(MG_COUNTER_NOTIFICATIONS_LOST, 1);
	ereport(LOG,
			(errmsg("mgrepl: could not deliver the notifications of writeset %llu to the listeners of this node: %s",
					(unsigned long long) seqno, why),
			 errhint("Check pg_notification_queue_usage(). A listening session that stays in a transaction prevents the queue from being emptied.")));
	return false;
}
