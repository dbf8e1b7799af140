/*
 * pg/groups/schema/steps.c - see steps.h.
 */
#include "pg/groups/schema/steps.h"

#include "access/xact.h"
#include "executor/spi.h"
#include "fmgr.h"
#include "miscadmin.h"
#include "pgstat.h"
#include "tcop/pquery.h"
#include "utils/builtins.h"
#include "utils/guc.h"
#include "utils/memutils.h"
#include "utils/snapmgr.h"

#include "pg/groups/schema/call.h"
#include "pg/groups/schema/pause.h"
#include "pg/groups/worker.h"
#include "pg/node/final_error.h"
#include "pg/submit/retry_effects.h"
#include "pg/util/clock.h"
#include "pg/util/extension.h"
#include "pg/util/visit.h"
#include "pg/util/waits.h"

#define PATIENCE_MS		30000	/* for a group's failover */
#define REST_MAX_MS		4000

PG_FUNCTION_INFO_V1(mgrepl_is_alone_in_transaction);
PG_FUNCTION_INFO_V1(mgrepl_run_steps);
PG_FUNCTION_INFO_V1(mgrepl_run_steps_in_procedure);

static MgWorkKind worker = {
	.type = MG_GROUPS_WORKER_TYPE " conversion", .function = "mgrepl_visitor_main"
};

/* Returns the next step, or "". */
static char *
run_step(const char *sql)
{
	char	   *next;

	SetCurrentStatementStartTimestamp();
	StartTransactionCommand();
	pgstat_report_activity(STATE_RUNNING, sql);
	PushActiveSnapshot(GetTransactionSnapshot());
	next = MemoryContextStrdup(TopMemoryContext, mgrepl_schema_call(sql));
	PopActiveSnapshot();
	CommitTransactionCommand();
	(void) pgstat_report_stat(false);
	return next;
}

static void
sleep_ms(int64 duration_ms)
{
	int64		until_us = mgrepl_now_us() + duration_ms * 1000;

	for (int64 now = mgrepl_now_us(); now < until_us; now = mgrepl_now_us())
		mgrepl_sleep((long) ((until_us - now) / 1000 + 1), MG_WAIT_MAIN);
}

/* Returns null, and the error, if the step has failed for a reason that can pass. */
static char *
try_step(const char *sql, ErrorData **error)
{
	char	   *volatile next = NULL;

	PG_TRY();
	{
		next = run_step(sql);
	}
	PG_CATCH();
	{
		int			category = ERRCODE_TO_CATEGORY(mgrepl_final_error_code());

		if (category != ERRCODE_CONNECTION_EXCEPTION && category != ERRCODE_TRANSACTION_ROLLBACK &&
			mgrepl_final_error_code() != ERRCODE_LOCK_NOT_AVAILABLE)
			PG_RE_THROW();
		HOLD_INTERRUPTS();
		MemoryContextSwitchTo(TopMemoryContext);
		*error = mgrepl_catch_error();
		AbortOutOfAnyTransaction();
		RESUME_INTERRUPTS();
	}
	PG_END_TRY();
	return next;
}

/* Records the failure in the step's move, and waits.  Returns false if the step must fail. */
static bool
back_off(const char *sql, const ErrorData *failure, bool has_paused)
{
	ErrorData  *error = NULL;
	char	   *query;
	char	   *seconds;

	StartTransactionCommand();
	query = MemoryContextStrdup(TopMemoryContext,
								psprintf("SELECT mgrepl.move_failed(%s, %s, %s)",
										 quote_literal_cstr(sql),
										 quote_literal_cstr(failure->message),
										 has_paused ? "true" : "false"));
	CommitTransactionCommand();
	seconds = try_step(query, &error);
	pfree(query);
	if (error != NULL)
	{
		FreeErrorData(error);
		seconds = MemoryContextStrdup(TopMemoryContext, "1");
	}
	if (seconds == NULL || seconds[0] == '\0')
		return false;
	sleep_ms(pg_strtoint32(seconds) * INT64CONST(1000));
	pfree(seconds);
	return true;
}

/* Repeats a step until it commits, and returns the next one. */
static char *
complete_step(const char *sql)
{
	int64		give_up_us = PG_INT64_MAX;

	for (;;)
	{
		ErrorData  *error = NULL;
		char	   *next = try_step(sql, &error);
		int64		pause_ms = mgrepl_pause_take_ms();

		if (error != NULL)
		{
			give_up_us = pause_ms >= 0 ? PG_INT64_MAX :
				Min(give_up_us, mgrepl_now_us() + PATIENCE_MS * INT64CONST(1000));
			if (mgrepl_now_us() > give_up_us || !back_off(sql, error, pause_ms >= 0))
				ReThrowError(error);
			FreeErrorData(error);
		}

		/* Other sessions get at least two thirds of the time. */
		sleep_ms(Min(2 * pause_ms, REST_MAX_MS));
		if (next != NULL)
			return next;
	}
}

static void
run_all(const char *first)
{
	char	   *sql = complete_step(first);

	while (sql[0] != '\0')
	{
		char	   *next = complete_step(sql);

		pfree(sql);
		sql = next;
	}
}

static void
send_text(const char *text)
{
	if (text == NULL)
		text = "";
	mgrepl_visit_send(mgrepl_visit_caller(), text, strlen(text) + 1);
}

/* A visit's own report of an error has no detail, and only ASCII characters. */
void
mgrepl_steps_main(void)
{
	mgrepl_groups_worker_settings();
	PG_TRY();
	{
		run_all(mgrepl_visit_argument());
	}
	PG_CATCH();
	{
		const ErrorData *error;

		MemoryContextSwitchTo(TopMemoryContext);
		error = CopyErrorData();
		send_text(error->message);
		send_text(error->detail);
		send_text(error->hint);
		PG_RE_THROW();
	}
	PG_END_TRY();
}

static char *
receive_text(MgVisit *visit)
{
	const char *text = mgrepl_visit_receive(visit, NULL, MG_VISIT_NO_TIMEOUT);

	return text != NULL && text[0] != '\0' ? pstrdup(text) : NULL;
}

/*
 * Returns the first step, preceded by the caller's settings that the steps depend on.  They last
 * for the worker's session, and a repeated first step sets them again.
 */
static char *
with_settings(const text *first)
{
	if (!superuser())
		ereport(ERROR,
				(errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
				 errmsg("must be superuser to convert or move tables")));
	mgrepl_extension_reject_outdated();
	return psprintf("SET TimeZone = %s; SET mgrepl.max_move_pause = %s; %s",
					quote_literal_cstr(GetConfigOption("TimeZone", false, false)),
					GetConfigOption("mgrepl.max_move_pause", false, false),
					text_to_cstring(first));
}

static void
run_in_worker(const char *first)
{
	ErrorData	report = {.elevel = ERROR};
	const ErrorData *error;
	MgVisit    *visit;

	mgrepl_retry_outlives();
	visit = mgrepl_visit_begin_as(&worker, MyDatabaseId, "mgrepl_steps_main", first,
								  strlen(first) + 1);
	InvalidateCatalogSnapshot();
	report.message = receive_text(visit);
	report.detail = receive_text(visit);
	report.hint = receive_text(visit);
	error = mgrepl_visit_end(visit, MG_VISIT_NO_TIMEOUT);
	if (error == NULL)
		return;
	if (report.message == NULL)
		mgrepl_visit_raise(MyDatabaseId, error);
	report.sqlerrcode = error->sqlerrcode;
	ThrowErrorData(&report);
}

/* convert_run_steps(first text) returns void */
Datum
mgrepl_run_steps(PG_FUNCTION_ARGS)
{
	run_in_worker(with_settings(PG_GETARG_TEXT_PP(0)));
	PG_RETURN_VOID();
}

/* CALL move_run_steps(first text): commits first, so that the wait holds no lock or snapshot */
Datum
mgrepl_run_steps_in_procedure(PG_FUNCTION_ARGS)
{
	const char *first;

	if (PG_ARGISNULL(0))
		PG_RETURN_VOID();
	SPI_connect_ext(castNode(CallContext, fcinfo->context)->atomic ? 0 : SPI_OPT_NONATOMIC);
	first = with_settings(PG_GETARG_TEXT_PP(0));
	SPI_commit_and_chain();
	run_in_worker(first);
	SPI_finish();
	PG_RETURN_VOID();
}

/* convert_is_alone() returns boolean: a client's SELECT, outside a block and before any write */
Datum
mgrepl_is_alone_in_transaction(PG_FUNCTION_ARGS)
{
	PG_RETURN_BOOL(!IsTransactionBlock() && !IsSubTransaction() && !XactReadOnly &&
				   ActivePortal != NULL && ActivePortal->commandTag == CMDTAG_SELECT &&
				   ActivePortal->name[0] == '\0' &&
				   !TransactionIdIsValid(GetTopTransactionIdIfAny()));
}
