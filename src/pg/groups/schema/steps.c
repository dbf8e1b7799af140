/*
 * pg/groups/schema/steps.c - see steps.h.
 */
#include "pg/groups/schema/steps.h"

#include "access/xact.h"
#include "fmgr.h"
#include "miscadmin.h"
#include "pgstat.h"
#include "tcop/pquery.h"
#include "utils/memutils.h"
#include "utils/snapmgr.h"

#include "pg/groups/schema/call.h"
#include "pg/groups/worker.h"
#include "pg/submit/retry_effects.h"
#include "pg/util/visit.h"

PG_FUNCTION_INFO_V1(mgrepl_is_alone_in_transaction);
PG_FUNCTION_INFO_V1(mgrepl_run_steps);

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
run_all(const char *first)
{
	char	   *sql = run_step(first);

	while (sql[0] != '\0')
	{
		char	   *next = run_step(sql);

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

/* convert_run_steps(first text) returns void */
Datum
mgrepl_run_steps(PG_FUNCTION_ARGS)
{
	const char *first = text_to_cstring(PG_GETARG_TEXT_PP(0));
	ErrorData	report = {.elevel = ERROR};
	const ErrorData *error;
	MgVisit    *visit;

	if (!superuser())
		ereport(ERROR,
				(errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
				 errmsg("must be superuser to convert or move tables")));
	mgrepl_retry_outlives();
	visit = mgrepl_visit_begin_as(&worker, MyDatabaseId, "mgrepl_steps_main", first,
								  strlen(first) + 1);
	report.message = receive_text(visit);
	report.detail = receive_text(visit);
	report.hint = receive_text(visit);
	error = mgrepl_visit_end(visit, MG_VISIT_NO_TIMEOUT);
	if (error == NULL)
		PG_RETURN_VOID();
	if (report.message == NULL)
		mgrepl_visit_raise(MyDatabaseId, error);
	report.sqlerrcode = error->sqlerrcode;
	ThrowErrorData(&report);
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
