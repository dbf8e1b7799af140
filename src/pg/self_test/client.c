/*
 * pg/self_test/client.c - probes for what a client sends and receives.
 *
 * The visitor has no client, so a probe records the protocol messages instead.
 */
#include "postgres.h"

#include <signal.h>
#include <unistd.h>

#include "access/printtup.h"
#include "access/transam.h"
#include "access/xact.h"
#include "executor/executor.h"
#include "libpq/libpq.h"
#include "miscadmin.h"
#include "port/pg_bswap.h"
#include "tcop/pquery.h"
#include "tcop/tcopprot.h"
#include "utils/guc.h"
#include "utils/memutils.h"
#include "utils/snapmgr.h"

#include "pg/admin/cancel.h"
#include "pg/patch/error_fields.h"
#include "pg/patch/guc_records.h"
#include "pg/patch/portal.h"
#include "pg/patch/process.h"
#include "pg/self_test/probe.h"
#include "pg/submit/wait.h"
#include "pg/util/compat.h"
#include "pg/util/own_server.h"
#include "pg/util/waits.h"

#define XID_QUERY	"SELECT pg_current_xact_id()::xid"

static struct
{
	char		types[16];		/* of the messages */
	char		last[256];		/* the start of the last message's body */
	size_t		last_len;

	TransactionId first_attempt;
	bool		has_logged;
	volatile sig_atomic_t ignores_cancel;
}			client;

/* ---- output ---- */

static int
record_message(char type, const char *body, size_t len)
{
	size_t		n = strlen(client.types);

	if (n + 1 < sizeof(client.types))
		client.types[n] = type;
	client.last_len = Min(len, sizeof(client.last));
	memcpy(client.last, body, client.last_len);
	return 0;
}

static int
drop_message(char type, const char *body, size_t len)
{
	return 0;
}

static int
flush_nothing(void)
{
	return 0;
}

static const PQcommMethods recorder = {.flush = flush_nothing, .putmessage = record_message};
static const PQcommMethods sink = {.flush = flush_nothing, .putmessage = drop_message};

static void
start_output(const PQcommMethods *methods)
{
	memset(client.types, 0, sizeof(client.types));
	client.last_len = 0;
	PqCommMethods = methods;
}

static List *
plan_query(void)
{
	List	   *plans;

	PushActiveSnapshot(GetTransactionSnapshot());
	plans = list_make1(mgrepl_probe_plan(XID_QUERY));
	PopActiveSnapshot();
	return plans;
}

/* Runs a query in a portal, as the simple query protocol does. */
static void
run_for_client(void)
{
	Portal		portal = CreateNewPortal();
	DestReceiver *receiver;
	QueryCompletion completion;

	MemoryContextSwitchTo(MessageContext);
	PortalDefineQuery(portal, NULL, XID_QUERY, CMDTAG_SELECT, plan_query(), NULL);
	PortalStart(portal, NULL, 0, InvalidSnapshot);
	PortalSetResultFormat(portal, 0, NULL);
	receiver = CreateDestReceiver(DestRemote);
	SetRemoteDestReceiverParams(receiver, portal);
	(void) MgPortalRun(portal, receiver, &completion);
	PortalDrop(portal, false);
	EndCommand(&completion, DestRemote, false);
}

void
mgrepl_probe_client_output(void)
{
	start_output(&sink);
	MG_PROBE_EXPECT(mgrepl_process_divert_output(&recorder) == &sink,
					"the previous output methods were not returned");
	run_for_client();
	MG_PROBE_EXPECT(strcmp(client.types, "TDC") == 0, "the result of a query was not intercepted");
}

static void
run_twice(MG_RUN_PARAMETERS)
{
	Portal		portal = ActivePortal;

	standard_ExecutorRun(MG_RUN_ARGUMENTS);
	client.first_attempt = GetTopTransactionId();
	mgrepl_portal_replace_transaction(portal, NULL);
	MG_PROBE_EXPECT(TransactionIdDidAbort(client.first_attempt),
					"the transaction of a running portal was not rolled back");
	MG_PROBE_EXPECT(mgrepl_portal_restart_query(portal, query, plan_query()),
					"a portal could not be restarted");
	standard_ExecutorRun(MG_RUN_ARGUMENTS);
}

static void
check_ready_portals(void)
{
	Portal		portal = CreateNewPortal();

	PortalDefineQuery(portal, NULL, "", CMDTAG_UNKNOWN, NIL, NULL);
	MG_PROBE_EXPECT(!mgrepl_portal_any_ready(), "a portal was ready before its start");
	PortalStart(portal, NULL, 0, InvalidSnapshot);
	MG_PROBE_EXPECT(mgrepl_portal_any_ready(), "a ready portal was not found");
	PortalDrop(portal, false);
}

/* The real caller discards the first row. */
void
mgrepl_probe_portal(void)
{
	check_ready_portals();
	start_output(&recorder);
	ExecutorRun_hook = run_twice;
	run_for_client();
	MG_PROBE_EXPECT(strcmp(client.types, "TDDC") == 0 && strcmp(client.last, "SELECT 1") == 0 &&
					TransactionIdFollows(GetTopTransactionIdIfAny(), client.first_attempt),
					"a restarted statement has a wrong result");
}

/* ---- errors and parameters ---- */

static void
replace_error(ErrorData *edata)
{
	client.has_logged = true;
	edata->output_to_server = false;
	mgrepl_error_replace(edata, ERRCODE_T_R_SERIALIZATION_FAILURE, "replaced", NULL, NULL);
}

/* Reports an error as the main loop of a backend does. */
static void
report_error(void)
{
	MemoryContext caller = CurrentMemoryContext;

	client.has_logged = false;
	emit_log_hook = replace_error;
	PG_TRY();
	{
		mgrepl_probe_trap();
	}
	PG_CATCH();
	{
		EmitErrorReport();
		MemoryContextSwitchTo(caller);
		FlushErrorState();
	}
	PG_END_TRY();
}

static bool
last_has_field(const char *field)
{
	return memmem(client.last, client.last_len, field, strlen(field) + 1) != NULL;
}

void
mgrepl_probe_error_fields(void)
{
	start_output(&recorder);
	whereToSendOutput = DestRemote;
	report_error();
	MG_PROBE_EXPECT(last_has_field("C40001") && last_has_field("Mreplaced"),
					"the client did not receive a changed error");
}

static bool
is_always_so(void)
{
	return true;
}

void
mgrepl_probe_guc_records(void)
{
	mgrepl_guc_report_standby(is_always_so);
	MG_PROBE_EXPECT(mgrepl_probe_sql("SELECT count(*) WHERE current_setting('in_hot_standby')::bool"
									 " AND current_setting('transaction_read_only')::bool") == 1,
					"the server could not be shown as read-only");
	MG_PROBE_EXPECT(mgrepl_probe_sql("SET LOCAL log_min_messages = panic; SELECT count(*)"
									 " WHERE current_setting('log_min_messages') = 'panic'") == 1,
					"log_min_messages does not show its value");
	report_error();
	MG_PROBE_EXPECT(client.has_logged, "log_min_messages hides errors from mgrepl");
}

/* ---- cancel requests ---- */

static bool
ignores_cancel(void)
{
	return client.ignores_cancel;
}

void
mgrepl_probe_cancel_signal(void)
{
	bool		was_ignored;
	bool		was_passed_on;

	mgrepl_process_filter_cancel(ignores_cancel);
	client.ignores_cancel = true;
	(void) raise(SIGINT);
	was_ignored = !QueryCancelPending;
	client.ignores_cancel = false;
	(void) raise(SIGINT);
	was_passed_on = QueryCancelPending;

	/* The statement fails unless this discards the request. */
	QueryCancelPending = false;
	MG_PROBE_EXPECT(was_ignored && was_passed_on, "a cancel request was not filtered");
	(void) mgrepl_probe_sql("SELECT 1::int8");
}

static bool
wait_for_socket(int fd, int event)
{
	int64		deadline_us = mgrepl_deadline(MG_PROBE_WAIT_MS);

	while (!mgrepl_deadline_passed(deadline_us) && !ProcDiePending)
	{
		if (WaitLatchOrSocket(MyLatch, WL_LATCH_SET | WL_TIMEOUT | WL_EXIT_ON_PM_DEATH | event, fd,
							  MG_PROBE_WAIT_MS, MgWaitEvent(ANSWER)) & event)
			return true;
		ResetLatch(MyLatch);
	}
	return false;
}

/* A cancel request needs no login.  The server closes the connection after it has processed one. */
void
mgrepl_probe_cancel_packet(void)
{
	uint32		packet[] = {
		pg_hton32(4 * sizeof(uint32)), pg_hton32(CANCEL_REQUEST_CODE),
		pg_hton32(MG_CANCEL_PROBE_PID), 0
	};
	uint32		before = mgrepl_cancel_probes_seen();
	int			fd = mgrepl_own_server_connect();
	bool		is_sent;
	bool		is_closed;
	char		reply;

	is_sent = fd >= 0 && wait_for_socket(fd, WL_SOCKET_WRITEABLE) &&
		send(fd, packet, sizeof(packet), MSG_NOSIGNAL) == sizeof(packet);
	is_closed = is_sent && wait_for_socket(fd, WL_SOCKET_READABLE) && recv(fd, &reply, 1, 0) == 0;
	if (fd >= 0)
		(void) close(fd);
	if (!is_sent)
		mgrepl_probe_postpone("the server cannot be reached from its own processes");
	if (!is_closed)
		mgrepl_probe_give_up("the postmaster");
	MG_PROBE_EXPECT(mgrepl_cancel_probes_seen() != before,
					"the key of a cancel request was not captured");
}
