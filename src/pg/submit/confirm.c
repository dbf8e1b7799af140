/*
 * pg/submit/confirm.c - see confirm.h.
 */
#include "postgres.h"

#include "access/xact.h"
#include "access/xlog.h"
#include "mb/pg_wchar.h"
#include "miscadmin.h"
#include "storage/proc.h"
#include "utils/timestamp.h"

#include "core/buf.h"
#include "pg/conflict/trials.h"
#include "pg/node/counters.h"
#include "pg/node/final_error.h"
#include "pg/node/order.h"
#include "pg/node/position.h"
#include "pg/node/slot.h"
#include "pg/submit/confirm.h"
#include "pg/submit/stall_guard.h"
#include "pg/util/clock.h"
#include "pg/util/compat.h"
#include "pg/util/guc.h"
#include "pg/util/xact_state.h"
#include "pg/writeset/capture_event.h"
#include "pg/writeset/cost.h"
#include "pg/writeset/environment.h"
#include "pg/writeset/message_kinds.h"

/* Another node may take this many times as long as the origin. */
#define SLOWDOWN_MAX	10

/* A node that exceeds the limit at a seqno leaves the cluster, so that limit is more generous. */
#define ORDERED_LIMITS	3

/* A draft that has passed its trial cannot be withdrawn, and its verdict may never come. */
#define WITHDRAW_US		INT64CONST(1000000)

#define BASE_BYTES		(1 + 8)
#define BODY_BYTES		(BASE_BYTES + 4)
#define READERS_BYTES	4
#define WORK_BYTES		4
#define SQLSTATE_BYTES	5

static uint64 applying = 0;	/* the last confirmed writeset in this transaction */

/* Of the last draft of this session */
static uint32 readers_ms = 0;
static int64 withdrawn_us = 0;

/* PostgreSQL has stopped statement_timeout by now, but it would have limited the same wait. */
static uint32
reader_limit(void)
{
	const int	timeouts[] = {LockTimeout, StatementTimeout, mgrepl_ddl_wait_timeout_ms};
	MgSlot	   *slot = mgrepl_my_slot();
	int			limit = PG_INT32_MAX;

	if (!mgrepl_is_transparent() || pg_atomic_read_u64(&slot->reserved_at) == 0 ||
		!slot->for_statement)
		return 0;
	for (size_t i = 0; i < lengthof(timeouts); i++)
		if (timeouts[i] > 0)
			limit = Min(limit, timeouts[i]);
	return (uint32) limit;
}

/* Appends the limits of a confirmed writeset, and returns the time limit of its trial. */
static uint32
put_limits(mg_buf *body)
{
	int64		took_ms = TimestampDifferenceMilliseconds(GetCurrentTransactionStartTimestamp(),
														  GetCurrentTimestamp());
	uint32		work_ms = mgrepl_cost_limit();
	uint32		limit_ms;

	limit_ms = (uint32) Min(mgrepl_confirm_timeout_ms + SLOWDOWN_MAX * took_ms, PG_INT32_MAX);
	readers_ms = reader_limit();
	mg_buf_put_u32(body, limit_ms);
	if (readers_ms != 0 || work_ms != 0)
		mg_buf_put_u32(body, readers_ms);
	if (work_ms != 0)
		mg_buf_put_u32(body, work_ms);
	return Min(limit_ms + readers_ms, PG_INT32_MAX);
}

MgDraftTerms
mgrepl_confirm_capture(bool is_plain, bool is_streamed)
{
	static mg_buf body;			/* kept, so that an error leaks nothing */
	MgDraftTerms terms = {.cost_ms = mgrepl_cost_estimate()};
	bool		is_confirmed = mgrepl_confirm == MG_CONFIRM_ALWAYS ||
		(mgrepl_confirm == MG_CONFIRM_AUTO && (!is_plain || mgrepl_stall_guard_needs_trial()));

	if (!is_confirmed && !is_streamed && !mgrepl_cost_is_high(terms.cost_ms))
		return (MgDraftTerms) {0};
	readers_ms = 0;
	withdrawn_us = 0;
	mg_buf_reset(&body);
	mg_buf_put_u8(&body, is_confirmed ? MG_MESSAGE_CONFIRM : MG_MESSAGE_DRAFT);
	mg_buf_put_u64(&body, mgrepl_order_visible());
	if (is_confirmed)
	{
		terms.trial_ms = put_limits(&body);
		mgrepl_count(MG_COUNTER_LOCAL_CONFIRMED, 1);
	}
	mgrepl_capture_message(&body);
	return terms;
}

bool
mgrepl_confirm_withdraws(MgSlot *slot)
{
	mg_trx_state state = mgrepl_slot_state(slot);

	if (state != MG_TRX_SENT || slot->cost_ms == 0 ||
		(readers_ms == 0 && slot->cost_ms < MG_LONG_WORK_MS))
		return false;
	if (withdrawn_us == 0)
		withdrawn_us = mgrepl_now_us();
	mgrepl_trials_yield(slot, slot->trx_id);
	return mgrepl_now_us() - withdrawn_us < WITHDRAW_US;
}

/* The voter's SQLSTATE, unless a client would take it for success, doubt or a reason to retry. */
static int
sqlstate_of(const char *reason)
{
	int			code;

	if (strspn(reason, "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZ") < SQLSTATE_BYTES)
		return ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE;
	code = MAKE_SQLSTATE(reason[0], reason[1], reason[2], reason[3], reason[4]);
	switch (ERRCODE_TO_CATEGORY(code))
	{
		case ERRCODE_SUCCESSFUL_COMPLETION:
		case ERRCODE_WARNING:
		case ERRCODE_NO_DATA:
		case ERRCODE_CONNECTION_EXCEPTION:
		case ERRCODE_TRANSACTION_ROLLBACK:
		case ERRCODE_OPERATOR_INTERVENTION:
			return ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE;
		default:
			return code;
	}
}

static const char *
hint_for_refusal(const char *node, const char *message)
{
	const char *hint;

	if (strstr(message, MG_OTHER_RULES) != NULL)
		return "Install the same time zone data on all nodes, restart each server that has run "
			"since before its update, and reconnect. mgreplctl doctor names those servers.";
	hint = mgrepl_stall_guard_hint(node);
	return hint != NULL ? hint : "See the server log of that node. Look for functions that are "
		"not truly immutable, and for differences in mgrepl.drift.";
}

static void
raise_no(const char *node, const char *reason)
{
	const char *message = reason + strnlen(reason, SQLSTATE_BYTES);
	int			bytes = (int) strlen(message);
	int			len = pg_encoding_verifymbstr(GetDatabaseEncoding(), message, bytes);
	const char *hint = hint_for_refusal(node, message);

	/* An applier retries after any other error with one of these two SQLSTATEs. */
	if (strncmp(reason, unpack_sql_state(ERRCODE_QUERY_CANCELED), SQLSTATE_BYTES) == 0)
		ereport(ERROR,
				(errcode(ERRCODE_QUERY_CANCELED),
				 errmsg("canceling statement due to statement timeout on node \"%s\"", node),
				 errdetail("The transaction was rolled back on all nodes."),
				 errhint("Increase statement_timeout, or check the load of that node.")));
	if (sqlstate_of(reason) == ERRCODE_LOCK_NOT_AVAILABLE)
		ereport(ERROR,
				(errcode(ERRCODE_LOCK_NOT_AVAILABLE),
				 errmsg("canceling statement due to lock timeout on node \"%s\"", node),
				 errdetail("A relation is still being read by %.*s on that node. The transaction "
						   "was rolled back on all nodes.", len, message),
				 errhint("Retry when that transaction has ended, or increase lock_timeout and "
						 "mgrepl.ddl_wait_timeout.")));
	ereport(ERROR,
			(errcode(sqlstate_of(reason)),
			 errmsg("node \"%s\" cannot apply the transaction: %.*s", node, len, message),
			 errdetail("The transaction was rolled back on all nodes."),
			 errhint("%s", hint)));
}

void
mgrepl_confirm_raise_unsent(mg_unsent kind, const char *node, const char *reason)
{
	if (kind == MG_UNSENT_YIELDED && withdrawn_us != 0)
		CHECK_FOR_INTERRUPTS();
	if (kind != MG_UNSENT_NOT_READY && kind != MG_UNSENT_YIELDED)
		mgrepl_count(MG_COUNTER_LOCAL_REFUSED, 1);
	switch (kind)
	{
		case MG_UNSENT_NOT_READY:
			ereport(ERROR,
					(errcode(ERRCODE_CANNOT_CONNECT_NOW),
					 errmsg("the transaction was not sent to the cluster: %s", reason),
					 errhint("Nothing was committed. Retry later or on another node."),
					 mgrepl_errfinal()));
			break;
		case MG_UNSENT_BY_VOTE:
			raise_no(node, reason);
			break;
		case MG_UNSENT_TOO_SLOW:
			ereport(ERROR,
					(errcode(ERRCODE_QUERY_CANCELED),
					 errmsg("node \"%s\" did not finish applying the transaction in time", node),
					 errdetail("The transaction was rolled back on all nodes."),
					 errhint("Look for a function that does not return on that node, or increase "
							 "mgrepl.confirm_timeout.")));
			break;
		case MG_UNSENT_NO_ANSWER:
			mgrepl_xact()->confirm_timed_out = true;
			ereport(ERROR,
					(errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
					 node[0] != '\0' ?
					 errmsg("node \"%s\" was too busy to confirm the transaction in time", node) :
					 errmsg("too few members confirmed the transaction in time"),
					 errdetail("The transaction was rolled back on all nodes."),
					 errhint("Retry the transaction. Look for a member that lags or waits for a "
							 "lock, or increase mgrepl.confirm_timeout."),
					 mgrepl_errfinal()));
			break;
		case MG_UNSENT_YIELDED:
			mgrepl_count(MG_COUNTER_LOCAL_BF_ABORTS, 1);
			ereport(ERROR,
					(errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
					 errmsg("could not serialize access: rolled back due to a conflict with a "
							"transaction of another node"),
					 errhint("Retry the transaction."),
					 mgrepl_errfinal()));
			break;
	}
}

bool
mgrepl_confirm_timed_out(void)
{
	return mgrepl_xact()->confirm_timed_out;
}

/* The body of the message if it has at least this length, or NULL. */
static const uint8 *
find_message(const mg_writeset *ws, uint32 len)
{
	uint64		at = 0;
	mg_event	event;

	while (mg_writeset_next_event(ws, &at, &event))
		if (event.type == MG_EVENT_MESSAGE && event.len >= len &&
			(event.body[0] == MG_MESSAGE_CONFIRM ||
			 (event.body[0] == MG_MESSAGE_DRAFT && len == BASE_BYTES)))
			return event.body;
	return NULL;
}

MgDraftInfo
mgrepl_confirm_draft_info(const mg_writeset *ws)
{
	const uint8 *body = find_message(ws, BASE_BYTES);
	MgDraftInfo info = {.base = ws->header.last_seen};

	if (body != NULL)
	{
		info.base = Max(info.base, mg_load_u64(body + 1));
		info.knows_base = true;
		info.is_confirmed = body[0] == MG_MESSAGE_CONFIRM;
	}
	return info;
}

uint32
mgrepl_confirm_work_limit(const mg_writeset *ws)
{
	const uint8 *body = find_message(ws, BODY_BYTES + READERS_BYTES + WORK_BYTES);

	return body != NULL ? mg_load_u32(body + BODY_BYTES + READERS_BYTES) : 0;
}

int64
mgrepl_confirm_apply_limit(const mg_writeset *ws)
{
	const uint8 *body = find_message(ws, BODY_BYTES);

	if (body == NULL)
		return 0;
	return ORDERED_LIMITS * Max((int64) mg_load_u32(body + 1 + 8), mgrepl_confirm_timeout_ms);
}

uint32
mgrepl_confirm_reader_limit(const mg_writeset *ws)
{
	const uint8 *body = find_message(ws, BODY_BYTES + READERS_BYTES);

	return body != NULL ? mg_load_u32(body + BODY_BYTES) : 0;
}

void
mgrepl_confirm_note(uint64 seqno)
{
	applying = seqno;
}

void
mgrepl_confirm_enter(uint64 first, uint64 last)
{
	if (applying < first)
		applying = 0;			/* of a transaction that was rolled back */
	else
		pg_atomic_write_u64(&mgrepl_shared->confirmed_last, Min(applying, last));
}

void
mgrepl_confirm_applied(uint64 seqno)
{
	if (applying == 0)
		return;
	applying = 0;

	/* Commit records are in seqno order, so this covers all earlier writesets. */
	XLogFlush(mgrepl_position_wal_end());
	for (uint64 seen = pg_atomic_read_u64(&mgrepl_shared->confirmed_stored); seen < seqno;)
		if (pg_atomic_compare_exchange_u64(&mgrepl_shared->confirmed_stored, &seen, seqno))
			break;
	mgrepl_wake(*(volatile int *) &mgrepl_shared->provider_procno);
}
