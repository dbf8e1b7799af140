/*
 * pg/lock/deadlock_report.c - see deadlock_report.h.
 *
 * The victim keeps its locks while it asks, so the other sessions still run the same statements.
 * These are read without regard to privileges, and must therefore appear only in errdetail_log().
 *
 *	 request   for each party: u32 pid
 *	 reply     for each party: string, the statement of the process with that PID on this node
 */
#include "postgres.h"

#include "libpq/pqformat.h"
#include "pgstat.h"

#include "pg/conflict/lock_wait.h"
#include "pg/lock/deadlock_report.h"
#include "pg/lock/lock_request.h"
#include "pg/util/guc.h"
#include "pg/util/recode.h"

#define ANSWER_MS	2000

static uint32
member_of(const mg_lock_op *party)
{
	return (uint32) party->value;
}

/* ---- statements ---- */

MgDirectKind
mgrepl_deadlock_serve(const MgDirectMessage *request, StringInfo body, StringInfo reply)
{
	for (int i = 0; i < MG_LOCK_PARTIES_MAX && body->cursor < body->len; i++)
	{
		int			pid = (int) pq_getmsgint(body, 4);

		mgrepl_call_put_string(reply, pgstat_get_backend_current_activity(pid, false));
	}
	return MG_REPLY_DONE;
}

/* Asks the other members that have a party, and returns their number. */
static int
ask_for_statements(const MgLockExplanation *cycle, MgDirectCall *calls)
{
	int			n_members = mgrepl_call_members(calls);
	int			n = 0;
	StringInfo	pids = makeStringInfo();

	for (int k = 0; k < n_members; k++)
		for (uint32 i = 0; i < cycle->n; i++)
			if (member_of(&cycle->parties[i]) == calls[k].member)
			{
				calls[n++] = calls[k];
				break;
			}
	for (uint32 i = 0; i < cycle->n; i++)
		pq_sendint32(pids, cycle->parties[i].pid);
	mgrepl_call_as_caller(calls, n, MG_REQUEST_STATEMENTS, pids, ANSWER_MS);
	return n;
}

/* The first party is the victim, and so tells which member this node is. */
static void
append_statements(StringInfo to, const MgLockExplanation *cycle)
{
	MgDirectCall calls[MG_MEMBERS_MAX];
	int			n = ask_for_statements(cycle, calls);

	for (const mg_lock_op *party = cycle->parties; party < cycle->parties + cycle->n; party++)
	{
		const char *statement = member_of(party) == member_of(cycle->parties) ?
			pgstat_get_backend_current_activity((int) party->pid, false) :
			"<backend information not available>";

		for (MgDirectCall *call = calls; call < calls + n; call++)
		{
			const char *text = call->result == MG_REPLY_DONE ?
				pq_getmsgrawstring(&call->reply) : NULL;

			if (text != NULL && call->member == member_of(party))
				statement = text;
		}
		appendStringInfo(to, "\nProcess %s: %s", mgrepl_lock_party_text(party),
						 mgrepl_recode(statement, InvalidOid));
	}
}

/* ---- the cycle ---- */

static void
append_wait(StringInfo to, const mg_lock_op *party, const mg_lock_op *blocker)
{
	const char *object = "a lock on that node";

	if (party->mode != 0)
	{
		MgLockWait	wait = mgrepl_lock_wait_of_party(party);

		object = mgrepl_lock_wait_text(&wait);
	}
	appendStringInfo(to, "%sProcess %s waits for %s; blocked by process %s.",
					 to->len > 0 ? "\n" : "", mgrepl_lock_party_text(party), object,
					 mgrepl_lock_party_text(blocker));
}

static void
append_waits(StringInfo to, const MgLockExplanation *cycle)
{
	const mg_lock_op *last = &cycle->parties[cycle->n - 1];

	for (const mg_lock_op *party = cycle->parties; party < last; party++)
		append_wait(to, party, party + 1);
	if (cycle->cause == MG_LOCK_CAUSE_CYCLE)
		append_wait(to, last, cycle->parties);
	else if (cycle->cause == MG_LOCK_CAUSE_LONG_CYCLE)
		appendStringInfoString(to, "\nFurther processes of the deadlock are not shown.");
	else
		appendStringInfo(to, "\nProcess %s waits, directly or through others, for a schema change "
						 "that this transaction delays.", mgrepl_lock_party_text(last));
}

void
mgrepl_deadlock_report(void)
{
	MgLockExplanation cycle;
	StringInfo	for_client = makeStringInfo();
	StringInfo	for_log = makeStringInfo();
	const char *context = NULL;

	pgstat_report_deadlock();
	if (mgrepl_lock_explain_deadlock(&cycle, ANSWER_MS) && cycle.n > 1)
	{
		MgLockWait	own = mgrepl_lock_wait_of_party(&cycle.parties[0]);

		context = mgrepl_lock_wait_context(&own);
		append_waits(for_client, &cycle);
		appendStringInfoString(for_log, for_client->data);
		append_statements(for_log, &cycle);
	}
	else
		appendStringInfoString(for_client, "The deadlock involves transactions on other nodes.");
	ereport(ERROR,
			(errcode(ERRCODE_T_R_DEADLOCK_DETECTED),
			 errmsg("deadlock detected"),
			 errdetail_internal("%s", for_client->data),
			 for_log->len > 0 ? errdetail_log("%s", for_log->data) : 0,
			 for_log->len > 0 ?
			 errhint("See the server log of node \"%s\" for query details.", mgrepl_node_name) : 0,
			 context != NULL ? errcontext("%s", context) : 0));
}
