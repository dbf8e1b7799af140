/*
 * pg/submit/handover.c - see handover.h.
 *
 * The ways from state to state, and what the client hears, are the table of
 * core/trx.h.  From the hand-over on an error, of any kind and from any place, first
 * gives the transaction up: an error context callback does so, because it is called
 * before anything of the transaction is released, and puts the truth in the place of
 * the message, for the client and for the log.
 *
 * A wait ends with a cancel, the end of the session, mgrepl.commit_timeout or a
 * partition: the outcome is then unknown (08007), or known (08007 with the seqno) and
 * an applier takes over.
 */
#include "postgres.h"

#include "access/transam.h"
#include "access/xact.h"
#include "mb/pg_wchar.h"
#include "miscadmin.h"
#include "storage/ipc.h"
#include "storage/lmgr.h"
#include "storage/procarray.h"
#include "tcop/tcopprot.h"
#include "utils/memutils.h"

#include "core/guard/clocks.h"
#include "core/wire.h"
#include "pg/condition/gate.h"
#include "pg/condition/store.h"
#include "pg/conflict/bfabort.h"
#include "pg/conflict/conflict_log.h"
#include "pg/conflict/make_way.h"
#include "pg/conflict/trials.h"
#include "pg/node/ahead.h"
#include "pg/node/counters.h"
#include "pg/node/final_error.h"
#include "pg/node/order.h"
#include "pg/node/shmem.h"
#include "pg/node/slot.h"
#include "pg/patch/error_fields.h"
#include "pg/submit/confirm.h"
#include "pg/submit/handover.h"
#include "pg/submit/reserved.h"
#include "pg/submit/wait.h"
#include "pg/util/clock.h"
#include "pg/util/compat.h"
#include "pg/util/guc.h"
#include "pg/util/waits.h"
#include "pg/writeset/open_writeset.h"
#include "pg/writeset/ready.h"

/* Nothing signals the end of a doubt. */
#define DOUBT_POLL_MS	2

/* A rollback takes less, unless its session has to wait for its client to read. */
#define ROLLBACK_WAIT_MS	1000

/* A node and its waiting sessions need this long, beyond the suspect timeout, to see a partition. */
#define NOTICE_MS	300

/* How much of an error's message is quoted in the report of the outcome */
#define QUOTED_BYTES	512

static const MgFate *fate = NULL;	/* of what was handed over last */
static bool is_withheld = false;	/* it was given up at once, because the node is closed */

static void on_error_in_flight(void *arg);
static ErrorContextCallback in_flight = {.callback = on_error_in_flight};
static MemoryContext report_context = NULL;

static uint32 hold_limit_ms;	/* of the writeset that was submitted last */

#define REPLAYED_MESSAGE	"the transaction is %s by the cluster as seqno %llu, but this session could not finish it"
#define REPLAYED_HINT		"Do not repeat the transaction. It will become visible on this node in commit order."
#define UNKNOWN_MESSAGE		"the outcome of the transaction is not known: %s"
#define UNKNOWN_HINT		"Check whether the transaction took effect before you repeat it. If it called mgrepl.commit_token(), pass the token to mgrepl.commit_status() on any node."

static void
outcome_unknown(int elevel, const char *why)
{
	ereport(elevel,
			(errcode(ERRCODE_TRANSACTION_RESOLUTION_UNKNOWN),
			 errmsg(UNKNOWN_MESSAGE, why),
			 errdetail("%s", fate->open),
			 errhint(UNKNOWN_HINT)));
}

/* A confirmed writeset counts as committed only when a majority, with this node, has committed it. */
static bool
is_confirmed(uint64 seqno)
{
	return mgrepl_order_hold(seqno) != MG_ORDER_NOT_HELD;
}

static bool
has_lapsed(uint64 seqno)
{
	return mgrepl_order_hold(seqno) == MG_ORDER_LAPSED;
}

/* Has the writeset been held for its time limit, without an earlier one in its way? */
static bool
is_held_too_long(uint64 seqno, int64 *since)
{
	if (mgrepl_order_hold(seqno) != MG_ORDER_HELD || mgrepl_order_committed() != seqno - 1)
		return false;
	if (*since == 0)
		*since = mgrepl_now_us();
	return mgrepl_now_us() - *since >= hold_limit_ms * INT64CONST(1000);
}

static const char unconfirmed[] = "a majority of the members has not confirmed it yet";

static void
outcome_replayed(int elevel, uint64 seqno)
{
	if (is_confirmed(seqno) || mgrepl_order_is_in_doubt(seqno))
		outcome_unknown(elevel, unconfirmed);
	ereport(elevel,
			(errcode(ERRCODE_TRANSACTION_RESOLUTION_UNKNOWN),
			 errmsg(REPLAYED_MESSAGE, fate->done, (unsigned long long) seqno),
			 pg_atomic_read_u64(&mgrepl_shared->apply_failed) != 0 ?
			 errhint("Do not repeat the transaction. This node cannot apply an earlier transaction, so check the data on another node.") :
			 errhint(REPLAYED_HINT)));
}

/* Nothing happened, so a cancel is a cancel. */
static void
outcome_not_sent(const char *why)
{
	CHECK_FOR_INTERRUPTS();
	ereport(ERROR,
			(errcode(ERRCODE_CANNOT_CONNECT_NOW),
			 errmsg("the transaction was not sent to the cluster: %s", why),
			 errhint("Nothing was committed. Retry later or on another node."),
			 mgrepl_errfinal()));
}

const mg_trx_edge *
mgrepl_handover_give_up(MgSlot *slot)
{
	uint64		seqno;
	const mg_trx_edge *edge = mgrepl_slot_shift(slot, MG_TRX_GIVE_UP);

	if (edge == NULL || edge->to != MG_TRX_REPLAY)
		return edge;
	seqno = slot->seqno;
	mgrepl_count(MG_COUNTER_LOCAL_REPLAYS, 1);
	mgrepl_order_replay(seqno);
	(void) mgrepl_slot_shift(slot, MG_TRX_END);
	return edge;
}

/* What ends the wait ends the session, too. */
static bool
session_ends(void)
{
	return ProcDiePending || MgTimedOut();
}

/* Gives up because of `why`, and raises what that means; returns if there is an outcome after all. */
static void
stop_waiting(MgSlot *slot, const char *why)
{
	int			elevel = session_ends() ? FATAL : ERROR;
	const mg_trx_edge *edge = mgrepl_handover_give_up(slot);

	if (edge == NULL)
		return;
	if (fate == NULL)
	{
		/* Nothing of the transaction is on its way: what has come in between is the truth. */
		mgrepl_bfabort_check();
		CHECK_FOR_INTERRUPTS();
		mgrepl_commit_require_ready();
		ereport(ERROR,
				(errcode(ERRCODE_QUERY_CANCELED),
				 errmsg("stopped waiting for the cluster: %s", why),
				 errhint("Nothing was committed. Retry the transaction.")));
	}
	switch (edge->told)
	{
		case MG_TOLD_NOT_SENT:
			outcome_not_sent(why);
			break;
		case MG_TOLD_UNKNOWN:
			QueryCancelPending = false;
			outcome_unknown(elevel, why);
			break;
		case MG_TOLD_REPLAYED:
			QueryCancelPending = false;
			outcome_replayed(elevel, slot->seqno);
			break;
		case MG_TOLD_NOTHING:
		case MG_TOLD_COMMITTED:
		case MG_TOLD_ROLLED_BACK:
			break;
	}
	elog(PANIC, "mgrepl: no outcome is defined for abandoning a transaction in state %s", mg_trx_state_name(edge->from));
}

/*
 * Returns the message of the error that is being raised, or NULL for a lesser report.
 *
 * The error may be a lack of memory, so the copy goes into a context that has its block already.
 * If the copy does not fit, the resulting short error comes here in its place.
 */
static const char *
current_error_message(void)
{
	MemoryContext caller;
	ErrorData  *error;

	MemoryContextReset(report_context);
	caller = MemoryContextSwitchTo(report_context);
	error = CopyErrorData();
	MemoryContextSwitchTo(caller);
	if (error->elevel < ERROR)
		return NULL;
	if (error->message == NULL)
		return "";

	/* The new report must fit into the block that ErrorContext keeps. */
	error->message[pg_mbcliplen(error->message, (int) strlen(error->message), QUOTED_BYTES)] = '\0';
	return error->message;
}

/* Replaces the error that is being raised by the outcome of a transaction that was given up. */
static void
report_outcome(bool is_replayed, uint64 seqno, const char *message)
{
	errcode(ERRCODE_TRANSACTION_RESOLUTION_UNKNOWN);
	if (is_replayed && !is_confirmed(seqno))
	{
		errmsg(REPLAYED_MESSAGE, fate->done, (unsigned long long) seqno);
		errdetail("The following error occurred after certification: \"%s\".", message);
		errhint(REPLAYED_HINT);
	}
	else
	{
		errmsg(UNKNOWN_MESSAGE, "the session failed while the transaction was in flight");
		errdetail("%s The session failed with: \"%s\".", fate->open, message);
		errhint(UNKNOWN_HINT);
	}
}

/*
 * Called for every message of this process between the hand-over and the end of
 * the transaction, before an error of it unwinds anything.
 */
static void
on_error_in_flight(void *arg)
{
	MgSlot	   *slot = mgrepl_my_slot();
	const mg_trx_edge *edge;
	const char *message;

	if (!mg_trx_holds_locks(mgrepl_slot_state(slot)))
		return;					/* it has been given up, and this is what its client is told */
	if ((message = current_error_message()) == NULL)
		return;
	edge = mgrepl_handover_give_up(slot);
	if (fate == NULL || edge == NULL)
		return;					/* the error is the truth */
	if (edge->told == MG_TOLD_REPLAYED || edge->told == MG_TOLD_UNKNOWN)
		report_outcome(edge->told == MG_TOLD_REPLAYED, slot->seqno, message);
}

/* While the slot has the transaction, on_error_in_flight() runs next and reports the outcome. */
static void
on_error_after_pass(void *arg)
{
	const char *message;

	if (!mg_trx_holds_locks(mgrepl_slot_state(mgrepl_my_slot())) &&
		(message = current_error_message()) != NULL)
		report_outcome(true, *(const uint64 *) arg, message);
}

void
mgrepl_handover_finish_passed(void (*finish) (void))
{
	uint64		seqno = mgrepl_my_slot()->seqno;
	ErrorContextCallback callback = {error_context_stack, on_error_after_pass, &seqno};

	error_context_stack = &callback;
	finish();
	error_context_stack = callback.previous;
}

/*
 * PostgreSQL logs an error, with its statement, before it sends it.  If that fails for lack of
 * memory, the client receives only the second error.
 */
void
mgrepl_handover_on_message(ErrorData *edata)
{
	static TimestampTz unknown_in = 0;	/* the start of the last statement that got 08007 */

	if (edata->elevel < ERROR || whereToSendOutput != DestRemote)
		return;
	if (edata->sqlerrcode == ERRCODE_TRANSACTION_RESOLUTION_UNKNOWN)
		unknown_in = GetCurrentStatementStartTimestamp();
	else if (edata->sqlerrcode == ERRCODE_OUT_OF_MEMORY && unknown_in != 0 &&
			 unknown_in == GetCurrentStatementStartTimestamp())
	{
		edata->hide_stmt = true;
		mgrepl_error_replace(edata, ERRCODE_TRANSACTION_RESOLUTION_UNKNOWN,
							 "the outcome of the transaction is not known: out of memory",
							 NULL, UNKNOWN_HINT);
	}
}

void
mgrepl_handover_watch(void)
{
	if (report_context == NULL)
		report_context = AllocSetContextCreate(TopMemoryContext, "mgrepl outcome",
											   ALLOCSET_DEFAULT_SIZES);
	in_flight.previous = error_context_stack;
	error_context_stack = &in_flight;
}

void
mgrepl_handover_unwatch(void)
{
	for (ErrorContextCallback **at = &error_context_stack; *at != NULL; at = &(*at)->previous)
		if (*at == &in_flight)
		{
			*at = in_flight.previous;
			return;
		}
}

void
mgrepl_handover_wait_for_slot(MgSlot *slot)
{
	while (pg_atomic_read_u32(&slot->keeps_keys) != MG_KEEPS_ALL ||
		   mgrepl_slot_state(slot) != MG_TRX_EXECUTING)
		mgrepl_wait_latch(mgrepl_deadline(10), MG_WAIT_SESSION, MG_WAIT_NEEDS_WRITES);
}

void
mgrepl_handover_wake_provider(void)
{
	int			procno = *(volatile int *) &mgrepl_shared->provider_procno;

	mgrepl_wake(procno);
}

void
mgrepl_handover_keys(MgSlot *slot, mg_key *keys, uint32 n, uint16 flags, uint64 trx_id, uint64 seen)
{
	mg_writeset_header h;
	uint32		crc;

	memset(&h, 0, sizeof(h));
	mg_keys_normalize(keys, &n);
	h.flags = flags;
	h.last_seen = Min(seen, mgrepl_seen_take(MgMyProcno()));
	h.trx_id = trx_id;
	h.n_keys = n;
	h.total_len = MG_WRITESET_HEADER_BYTES + n * 8;
	MG_ASSERT(h.total_len <= MGREPL_SLOT_BYTES);
	for (uint32 i = 0; i < n; i++)
		mg_store_u64((uint8 *) slot->bytes + MG_WRITESET_HEADER_BYTES + i * 8, keys[i]);
	crc = mg_writeset_crc_begin(&h);
	crc = mg_crc32c(crc, slot->bytes + MG_WRITESET_HEADER_BYTES, n * 8);
	mg_writeset_header_encode(&h, crc, (uint8 *) slot->bytes);
	slot->len = h.total_len;
	slot->ws_flags = flags;
	slot->trx_id = trx_id;
	slot->last_seen = h.last_seen;
	slot->in_file = false;
	slot->cost_ms = slot->trial_ms = 0;
	slot->durability = MG_ENTRY_MAJORITY;
}

/*
 * Returns true if the node is closed for this process.  The slot must already be marked as
 * submitted, so that mgrepl.close_for_restore() waits for each commit that passes this test.
 */
static bool
is_closed(void)
{
	return unlikely(mgrepl_condition_is_raised(MG_COND_CLOSED)) &&
		(mgrepl_node_obstacles(MG_SERVE_FURTHER_WRITES) & MG_COND_BIT(MG_COND_CLOSED)) != 0;
}

void
mgrepl_handover_submit(MgSlot *slot, const MgFate *decides)
{
	fate = decides;
	hold_limit_ms = slot->trial_ms;
	slot->submitted_us = mgrepl_now_us();
	slot->picked = false;
	slot->unsent = MG_UNSENT_NOT_READY;
	slot->seqno = 0;
	slot->xid = decides != NULL && mgrepl_open.closed ? U64FromFullTransactionId(GetTopFullTransactionIdIfAny()) : 0;
	pg_write_barrier();
	if (!mgrepl_slot_shift_from(slot, MG_TRX_EXECUTING, MG_TRX_SUBMIT))
		elog(PANIC, "mgrepl: unexpected slot state %s of a submitted transaction", mg_trx_state_name(mgrepl_slot_state(slot)));
	is_withheld = decides != NULL && is_closed();
	if (is_withheld)
		(void) mgrepl_handover_give_up(slot);
	mgrepl_submit_push(MgMyProcno());
	mgrepl_bfabort_submitted(decides != NULL);
}

bool
mgrepl_handover_doubts_lease(const MgSlot *slot)
{
	return (slot->durability & MG_SUBMIT_LEASED) != 0 && slot->verdict == MG_VERDICT_CONFLICT &&
		slot->against == 0;
}

/*
 * A writer shares the keys of its tables, which DDL takes even if its locks admit writers.  The key
 * is unknown for some large or confirmed writesets.
 */
static bool
loss_returns(const MgSlot *slot, MgOnLoss on_loss)
{
	mg_key		key = mgrepl_conflict_key();

	if (slot->verdict == MG_VERDICT_RESERVED)
		return on_loss != MG_LOSS_RAISES;
	if (mgrepl_handover_doubts_lease(slot))
		return true;
	if (slot->verdict == MG_VERDICT_CONFLICT && on_loss == MG_OVERTAKEN_RETURNS)
		return slot->against != 0 && (key == 0 || mg_key_get_strength(key) == MG_KEY_KEY_SHARE);
	return on_loss == MG_LOSS_RETURNS;
}

static void
lost_certification(MgSlot *slot)
{
	mg_verdict	verdict = slot->verdict;
	uint64		against = slot->against;
	MgConflictSubject subject = {0};
	const char *detail = "The transaction is older than the certification index (too old).";

	if (verdict != MG_VERDICT_TOO_OLD && fate != NULL && fate->explain != NULL)
		fate->explain(mgrepl_conflict_key(), &subject);
	if (verdict != MG_VERDICT_TOO_OLD)
		detail = mgrepl_conflict_record_failure(against, &subject);
	(void) mgrepl_slot_shift(slot, MG_TRX_END);
	mgrepl_count(MG_COUNTER_LOCAL_CERT_FAILURES, 1);
	if (verdict == MG_VERDICT_RESERVED)
		ereport(ERROR,
				(errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
				 errmsg("could not serialize access: another node is changing the definition of an object that this transaction used"),
				 errdetail("%s", detail),
				 errhint("Retry the transaction."),
				 mgrepl_errfinal()));
	ereport(ERROR,
			(errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
			 errmsg("could not serialize access due to a concurrent transaction on another node"),
			 errdetail("%s", detail),
			 errhint("Retry the transaction."),
			 mgrepl_errfinal()));
}

static void
was_refused(MgSlot *slot)
{
	char		reason[MG_REASON_BYTES_MAX];
	char		node[MG_NAME_BYTES_MAX];
	mg_unsent	kind = slot->unsent;

	strlcpy(reason, slot->reason, sizeof(reason));
	strlcpy(node, slot->refused_by, sizeof(node));
	(void) mgrepl_slot_shift(slot, MG_TRX_END);
	mgrepl_confirm_raise_unsent(kind, node, reason);
}

/* Why a certified transaction does not wait for its turn any longer, unless its session does. */
static const char makes_way[] = "an earlier transaction of the cluster needs one of its locks";

/*
 * Returns how long a session waits after its node has left the primary component.  The node has
 * noticed the partition after the suspect timeout, and the wait must end within the inactive
 * timeout.  Until then, the node can return as the same member, and the client sees no error.
 */
static int
cut_off_limit_ms(void)
{
	int			inactive_ms = Max(mgrepl_inactive_timeout_ms, mgrepl_wan_inactive_timeout_ms);
	int			suspect_ms = Max(mgrepl_suspect_timeout_ms, mgrepl_wan_suspect_timeout_ms);

	return Max(inactive_ms - suspect_ms - NOTICE_MS, inactive_ms / 4);
}

/* An election does not count, because a node stays in the primary component meanwhile. */
static bool
is_cut_off(int64 *deadline)
{
	if (mgrepl_node_takes_work())
		*deadline = MG_NO_DEADLINE;
	else if (*deadline == MG_NO_DEADLINE)
		*deadline = mgrepl_deadline(cut_off_limit_ms());
	return mgrepl_deadline_passed(*deadline);
}

/* NULL, or why the session does not wait for its outcome or its turn any longer. */
static const char *
wait_is_over(MgSlot *slot, mg_trx_state state, int64 deadline)
{
	if (ProcDiePending)
		return "the connection is being terminated";
	if (MgTimedOut())
		return "transaction_timeout has expired";
	if (QueryCancelPending && !mgrepl_confirm_withdraws(slot))
		return "the wait was canceled";
	if (mgrepl_deadline_passed(deadline))
		return "mgrepl.commit_timeout has expired";
	if (state == MG_TRX_SUBMITTED && *(volatile int *) &mgrepl_shared->provider_procno < 0)
		return "the provider process has ended";
	if (state == MG_TRX_PASSED && mgrepl_bfabort_doomed())
		return makes_way;
	if (state == MG_TRX_PASSED && mgrepl_apply_is_over())
		return "this node cannot apply an earlier transaction";
	return NULL;
}

/* Most members could not apply it: no member does. */
static void
raise_set_aside(uint64 seqno)
{
	ereport(ERROR,
			(errcode(ERRCODE_TRANSACTION_ROLLBACK),
			 errmsg("the transaction was rolled back: most members of the cluster could not apply it"),
			 errdetail("Its writeset, seqno %llu, was skipped on all members.", (unsigned long long) seqno),
			 errhint("See the server logs of the other members for the cause.")));
}

void
mgrepl_handover_was_set_aside(MgSlot *slot)
{
	uint64		seqno = slot->seqno;

	(void) mgrepl_handover_give_up(slot);		/* an applier steps over it */
	raise_set_aside(seqno);
}

uint64
mgrepl_handover_wait(MgSlot *slot, MgUntil until, MgOnLoss on_loss)
{
	int64		deadline = mgrepl_deadline(mgrepl_commit_timeout_ms);
	int64		cut_off_deadline = MG_NO_DEADLINE;
	int64		held_since = 0;
	bool		met_reservation = false;

	if (is_withheld)
		outcome_not_sent("this node was closed because its cluster is being restored");
	for (;;)
	{
		mg_trx_state state = mgrepl_slot_state(slot);
		int64		wake_at = deadline;
		const char *why;

		switch (state)
		{
			case MG_TRX_PASSED:
				if (until == MG_UNTIL_VERDICT)
					return slot->seqno;
				if (mgrepl_order_is_aside(slot->seqno))
					mgrepl_handover_was_set_aside(slot);
				if (is_held_too_long(slot->seqno, &held_since))
					stop_waiting(slot, unconfirmed);
				if (!mgrepl_order_is_turn(slot->seqno, MgMyProcno()))
					break;
				if (has_lapsed(slot->seqno) && !mgrepl_order_is_aside(slot->seqno))
					stop_waiting(slot, unconfirmed);
				if (mgrepl_order_is_in_doubt(slot->seqno))
				{
					wake_at = mgrepl_deadline(1);	/* nobody wakes this process for that */
					break;
				}
				(void) mgrepl_slot_shift(slot, MG_TRX_ENTER);
				return slot->seqno;
			case MG_TRX_FAILED:
				if (loss_returns(slot, on_loss))
				{
					(void) mgrepl_slot_shift(slot, MG_TRX_END);
					return 0;
				}
				lost_certification(slot);
				break;
			case MG_TRX_REFUSED:
				if (met_reservation && slot->unsent == MG_UNSENT_YIELDED &&
					(on_loss == MG_OVERTAKEN_RETURNS || slot->trial_ms == 0))
				{
					(void) mgrepl_slot_shift(slot, MG_TRX_END);
					slot->verdict = MG_VERDICT_NONE;
					return 0;
				}
				was_refused(slot);
				break;
			case MG_TRX_UNKNOWN:
				(void) mgrepl_slot_shift(slot, MG_TRX_END);
				if (fate == NULL)
					outcome_not_sent("this node lost contact with the cluster");
				outcome_unknown(ERROR, "this node lost contact with the cluster while the transaction was in flight");
				break;
			case MG_TRX_SUBMITTED:
			case MG_TRX_SENT:
				/* The draft waits for the holder of that reservation, which may wait for our locks. */
				if (slot->cost_ms != 0 && (on_loss == MG_RESERVED_RETURNS || on_loss == MG_OVERTAKEN_RETURNS) &&
					mgrepl_reserved_by_others(mgrepl_open.keys, mgrepl_open.at.n_keys))
				{
					met_reservation = true;
					mgrepl_trials_yield(slot, slot->trx_id);
				}
				break;
			case MG_TRX_EXECUTING:
			case MG_TRX_TURN:
			case MG_TRX_COMMITTED:
			case MG_TRX_ABANDONED:
			case MG_TRX_REPLAY:
			case MG_TRX_STATE_COUNT:
				elog(PANIC, "mgrepl: unexpected slot state %s of a waiting transaction", mg_trx_state_name(state));
		}
		why = wait_is_over(slot, state, deadline);
		if (why == NULL && is_cut_off(&cut_off_deadline))
			why = "this node is cut off from the cluster";
		if (why != NULL)
		{
			if (why == makes_way && until == MG_UNTIL_TURN_OR_WAY && mgrepl_make_way_is_possible())
				return MG_MAKES_WAY;
			stop_waiting(slot, why);
			continue;
		}
		mgrepl_wait_latch(wake_at, MG_WAIT_COMMIT, MG_WAIT_IN_FLIGHT);
	}
}

/* The transaction with statements that this slot's session rolls back at this moment, or is about to; else 0. */
static TransactionId
rolled_back_now(MgSlot *slot)
{
	TransactionId xid = (TransactionId) slot->xid;

	if ((slot->ws_flags & MG_WS_RELEASE) == 0 || !TransactionIdIsNormal(xid) || mg_trx_holds_locks(mgrepl_slot_state(slot)) ||
		!TransactionIdIsInProgress(xid))
		return InvalidTransactionId;
	return xid;
}

void
mgrepl_handover_wait_for_rollbacks(void)
{
	for (uint32 i = 0; i < mgrepl_shared->n_slots; i++)
	{
		TransactionId xid;

		for (int waited_ms = 0; (xid = rolled_back_now(mgrepl_slot(i))) != InvalidTransactionId; waited_ms++)
			if (waited_ms < ROLLBACK_WAIT_MS)
				mgrepl_sleep(1, MG_WAIT_SESSION);
			else
				XactLockTableWait(xid, NULL, NULL, XLTW_None);	/* whoever holds up an applier by a lock is ended */
	}

	/* Its process has been cancelled. */
	for (int i = 0; i < MGREPL_AHEAD_MAX; i++)
		while (MG_MONITOR_AHEAD + i != mgrepl_applier && mgrepl_ahead_stage(i) == MG_AHEAD_VOID)
			mgrepl_sleep(1, MG_WAIT_SESSION);
}

void
mgrepl_handover_wait_for_applier(uint64 seqno)
{
	int64		deadline = mgrepl_deadline(mgrepl_commit_timeout_ms);
	int64		held_since = 0;

	while (mgrepl_order_committed() < seqno || mgrepl_order_is_in_doubt(seqno))
	{
		if (is_held_too_long(seqno, &held_since) || session_ends() || QueryCancelPending ||
			mgrepl_deadline_passed(deadline) || mgrepl_apply_is_over() || !mgrepl_node_takes_work())
		{
			QueryCancelPending = false;
			outcome_replayed(session_ends() ? FATAL : ERROR, seqno);
		}
		if (mgrepl_wait(MG_REACHED_COMMITTED_HERE, seqno, deadline, MG_WAIT_CATCH_UP, MG_WAIT_ONCE | MG_WAIT_IN_FLIGHT) &&
			mgrepl_order_is_in_doubt(seqno))
			mgrepl_wait_latch(mgrepl_deadline(DOUBT_POLL_MS), MG_WAIT_CATCH_UP, MG_WAIT_IN_FLIGHT);
	}
	if (mgrepl_order_is_aside(seqno))
		raise_set_aside(seqno);
	if (has_lapsed(seqno))
		outcome_unknown(ERROR, unconfirmed);
	if (mgrepl_order_published() - seqno >= MG_MONITOR_ENTRIES)
		outcome_unknown(ERROR, "this session stalled, and the result is no longer available");
}
