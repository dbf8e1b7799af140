/*
 * pg/start/check.c - see check.h.
 */
#include "postgres.h"

#include "access/xact.h"
#include "access/xlog.h"
#include "catalog/pg_database.h"
#include "funcapi.h"
#include "miscadmin.h"
#include "storage/lmgr.h"
#include "utils/builtins.h"
#include "utils/tuplestore.h"

#include "core/buf.h"
#include "pg/condition/store.h"
#include "pg/node/error.h"
#include "pg/start/check.h"
#include "pg/start/forecast.h"
#include "pg/submit/wait.h"
#include "pg/util/clock.h"
#include "pg/util/compat.h"
#include "pg/util/guc.h"
#include "pg/util/visit.h"

#define PERIOD_US		INT64CONST(3600000000)
#define RECHECK_US		INT64CONST(10000000)	/* while the condition holds */
#define CHECK_MS		600000L /* for all databases of this node */
#define EXIT_MS			10000L
#define MEMBERS_MS		60000	/* for all other members */
#define POLL_MS			50L
#define LOCK_SUBID		1		/* the self-test locks subid 0 of the same object */

PG_FUNCTION_INFO_V1(mgrepl_check_start);
PG_FUNCTION_INFO_V1(mgrepl_check_members);

static MgWorkKind worker = {
	.type = "mgrepl checker",.function = "mgrepl_start_check_main",.limit = 1,
	.what = "a background worker to check the next start"
};

/* The provider's state.  A ticket is the number of a check. */
static struct
{
	uint64		wanted;
	uint64		begun;
	uint64		ended;
	int64		ended_us;
}			checks;

/* ---- one check ---- */

void
mgrepl_start_check_here(void)
{
	ListCell   *cell;

	SetCurrentStatementStartTimestamp();
	StartTransactionCommand();
	foreach(cell, mgrepl_start_forecast())
		mgrepl_visit_send(mgrepl_visit_caller(), lfirst(cell), sizeof(MgFinding));
	AbortCurrentTransaction();
}

static const char *
remedy_of(const MgFinding *finding)
{
	return finding->remedy[0] != '\0' ? finding->remedy :
		mgrepl_condition_table[finding->condition].remedy;
}

static void
publish(const List *findings)
{
	StringInfo	detail = makeStringInfo();
	ListCell   *cell;

	foreach(cell, findings)
		appendStringInfo(detail, "%s%s", detail->len > 0 ? "; " : "",
						 ((const MgFinding *) lfirst(cell))->detail);
	mgrepl_condition_set(MG_COND_RESTART_UNSAFE, findings != NIL, (MgEvidence) {
		.detail = detail->data,
		.remedy = list_length(findings) == 1 ? remedy_of(linitial(findings)) : NULL
	});
}

/* Returns the findings.  One check runs at a time, so callers cannot use up the workers. */
static List *
run_check(void)
{
	List	   *findings = NIL;
	const MgFinding *message;
	const ErrorData *error;
	MgVisit    *visit;

	LockSharedObject(DatabaseRelationId, InvalidOid, LOCK_SUBID, ExclusiveLock);
	visit = mgrepl_visit_begin(MyDatabaseId, "mgrepl_start_check_here", "", 0);
	while ((message = mgrepl_visit_receive(visit, NULL, CHECK_MS)) != NULL)
		findings = lappend(findings, memcpy(palloc(sizeof(MgFinding)), message, sizeof(MgFinding)));
	error = mgrepl_visit_end(visit, EXIT_MS);
	if (error != NULL)
	{
		findings = lappend(findings, palloc(sizeof(MgFinding)));
		mgrepl_finding_make(llast(findings), MG_COND_RESTART_UNSAFE, (MgEvidence) {
			.detail = psprintf("could not check the next start: %s", error->message),
			.remedy = error->hint
		});
	}
	publish(findings);
	UnlockSharedObject(DatabaseRelationId, InvalidOid, LOCK_SUBID, ExclusiveLock);
	return findings;
}

void
mgrepl_start_check_main(const MgWork *work)
{
	StartTransactionCommand();
	(void) run_check();
	AbortCurrentTransaction();
}

/* ---- the provider ---- */

void
mgrepl_start_check_tend(void)
{
	bool		is_unsafe = mgrepl_condition_find(MG_COND_RESTART_UNSAFE, InvalidOid, NULL);
	int64		now_us = mgrepl_now_us();

	if (checks.ended < checks.begun || checks.ended_us == 0)
	{
		if (mgrepl_work_is_running(&worker))
			return;
		checks.ended = checks.begun;
		checks.ended_us = now_us;
	}
	if (checks.wanted <= checks.begun &&
		now_us - checks.ended_us < (is_unsafe ? RECHECK_US : PERIOD_US))
		return;
	if (mgrepl_work_start((MgWork) {.kind = &worker,.database = MyDatabaseId}, NULL) ==
		MG_WORK_STARTED)
		checks.begun++;
}

bool
mgrepl_start_check_serve(MgDirectMessage *message)
{
	uint8	   *body = (uint8 *) message->body;
	uint64		ticket = message->len >= sizeof(uint64) ? mg_load_u64(body) : 0;

	/* A running check may have missed a change.  An unknown ticket is from an earlier provider. */
	if (ticket == 0 || ticket > checks.wanted)
		ticket = checks.wanted = checks.begun + 1;
	mgrepl_start_check_tend();
	mg_store_u64(body, ticket <= checks.ended ? 0 : ticket);
	message->kind = MG_REPLY_DONE;
	message->len = sizeof(uint64);
	return ticket <= checks.ended;
}

/* ---- SQL ---- */

static ReturnSetInfo *
begin_function(FunctionCallInfo fcinfo)
{
	mgrepl_require_loaded();
	PreventCommandDuringRecovery("the checks of the next start");
	InitMaterializedSRF(fcinfo, 0);
	return (ReturnSetInfo *) fcinfo->resultinfo;
}

/* check_start(OUT condition text, OUT database text, OUT error text, OUT hint text) */
Datum
mgrepl_check_start(PG_FUNCTION_ARGS)
{
	const ReturnSetInfo *result = begin_function(fcinfo);
	ListCell   *cell;

	foreach(cell, run_check())
	{
		const MgFinding *finding = lfirst(cell);
		Datum		values[] = {
			CStringGetTextDatum(mgrepl_condition_table[finding->condition].code),
			CStringGetTextDatum(finding->database_name),
			CStringGetTextDatum(finding->detail),
			CStringGetTextDatum(remedy_of(finding))
		};
		bool		nulls[] = {false, finding->database_name[0] == '\0', false, false};

		tuplestore_putvalues(result->setResult, result->setDesc, values, nulls);
	}
	return (Datum) 0;
}

static void
ask_members(MgDirectCall *calls, int n, uint64 ticket)
{
	uint8		body[sizeof(uint64)];

	mg_store_u64(body, ticket);
	mgrepl_direct_call(MG_BOX_BACKEND(MgMyProcno()), calls, n, MG_REQUEST_CHECK_START,
					   (const char *) body, sizeof(body));
}

/* Returns false if the member does not answer, or takes too long. */
static bool
await_member(MgDirectCall *call, int64 deadline_us)
{
	while (call->result == MG_REPLY_DONE && call->reply.len >= (int) sizeof(uint64))
	{
		uint64		ticket = mg_load_u64((const uint8 *) call->reply.data);

		if (ticket == 0 || mgrepl_deadline_passed(deadline_us))
			return ticket == 0;
		mgrepl_sleep(POLL_MS, MG_WAIT_ANSWER);
		ask_members(call, 1, ticket);
	}
	return false;
}

static void
put_member(const ReturnSetInfo *result, const char *name, bool is_checked)
{
	Datum		values[] = {CStringGetTextDatum(name), BoolGetDatum(is_checked)};
	bool		nulls[] = {false, false};

	tuplestore_putvalues(result->setResult, result->setDesc, values, nulls);
}

/* check_members(OUT node text, OUT checked boolean) */
Datum
mgrepl_check_members(PG_FUNCTION_ARGS)
{
	const ReturnSetInfo *result = begin_function(fcinfo);
	MgDirectCall calls[MG_MEMBERS_MAX];
	int64		deadline_us;
	int			n;

	LWLockAcquire(mgrepl_shared->status_lock, LW_SHARED);
	n = mgrepl_direct_members(calls);
	LWLockRelease(mgrepl_shared->status_lock);
	ask_members(calls, n, 0);
	(void) run_check();
	put_member(result, mgrepl_node_name, true);
	deadline_us = mgrepl_deadline(MEMBERS_MS);
	for (int i = 0; i < n; i++)
		put_member(result, calls[i].name, await_member(&calls[i], deadline_us));
	return (Datum) 0;
}
