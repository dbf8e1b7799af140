/*
 * pg/submit/role_call.c - see role_call.h.
 *
 * Bodies are in the format of libpq/pqformat.h:
 *
 *	 request   string role, u8 it is a superuser, and the body of its kind
 *	 error     u32 SQLSTATE, string message, string detail
 */
#include "postgres.h"

#include "access/xact.h"
#include "libpq/pqformat.h"
#include "miscadmin.h"
#include "utils/acl.h"
#include "utils/snapmgr.h"

#include "pg/node/error.h"
#include "pg/submit/role_call.h"
#include "pg/submit/wait.h"
#include "pg/util/compat.h"
#include "pg/util/recode.h"
#include "pg/util/run_as.h"

void
mgrepl_call_put_string(StringInfo to, const char *string)
{
	appendBinaryStringInfo(to, string, (int) strlen(string) + 1);
}

/* ---- the caller ---- */

int
mgrepl_call_members(MgDirectCall calls[MG_MEMBERS_MAX])
{
	int			n;

	mgrepl_require_loaded();
	LWLockAcquire(mgrepl_shared->status_lock, LW_SHARED);
	n = mgrepl_direct_members(calls);
	LWLockRelease(mgrepl_shared->status_lock);
	return n;
}

void
mgrepl_call_as_caller(MgDirectCall *calls, int n, MgDirectKind kind, const StringInfoData *body,
					  int timeout_ms)
{
	StringInfo	request = makeStringInfo();

	mgrepl_call_put_string(request, GetUserNameFromId(GetUserId(), false));
	pq_sendbyte(request, superuser());
	if (body != NULL)
		appendBinaryStringInfo(request, body->data, body->len);
	mgrepl_direct_call_within(MG_BOX_BACKEND(MgMyProcno()), calls, n, kind, request->data,
							  request->len, timeout_ms);
}

int
mgrepl_call_error_code(const MgDirectCall *call)
{
	StringInfoData error = call->reply;

	return call->result == MG_REPLY_FAILED ? (int) pq_getmsgint(&error, 4) :
		ERRCODE_CANNOT_CONNECT_NOW;
}

void
mgrepl_call_report_failure(const MgDirectCall *call, int elevel, const char *action)
{
	const char *reason = "the node did not answer in time";
	const char *detail = "";

	if (call->result == MG_REPLY_UNREACHABLE)
		reason = "the node is unreachable";
	else if (call->result == MG_REPLY_FAILED)
	{
		StringInfoData error = call->reply;

		(void) pq_getmsgint(&error, 4);
		reason = mgrepl_recode(pq_getmsgrawstring(&error), InvalidOid);
		detail = mgrepl_recode(pq_getmsgrawstring(&error), InvalidOid);
	}
	ereport(elevel,
			(errcode(elevel == ERROR ? mgrepl_call_error_code(call) : ERRCODE_WARNING),
			 errmsg("could not %s on node \"%s\": %s", action, call->name, reason),
			 detail[0] != '\0' ? errdetail_internal("%s", detail) : 0,
			 call->result != MG_REPLY_FAILED ? errhint("Connect to that node directly.") : 0));
}

/* ---- the member that is asked ---- */

/* Reads the beginning of a request's body, and returns this node's role of that name. */
static Oid
identify_caller(const MgDirectMessage *request, StringInfo body)
{
	Oid			role = get_role_oid(pq_getmsgrawstring(body), false);

	/* This node may lag, or have a role of its own with that name. */
	if (pq_getmsgbyte(body) == 0 && superuser_arg(role))
		ereport(ERROR,
				(errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
				 errmsg("role \"%s\" is not a superuser on the calling node",
						GetUserNameFromId(role, false))));
	if (mgrepl_deadline_passed(request->expires_us))
		ereport(ERROR, (errcode(ERRCODE_CANNOT_CONNECT_NOW), errmsg("request has expired")));
	return role;
}

static MgDirectKind
run_server(const MgDirectMessage *request, MgCallServer server, Oid role, StringInfo reply)
{
	StringInfo	body = makeStringInfo();
	volatile MgDirectKind result;

	appendBinaryStringInfo(body, request->body, (int) request->len);
	MG_RUN_AS(OidIsValid(role) ? role : identify_caller(request, body),
			  MG_RUN_DEFINER | MG_RUN_RESTRICTED);
	{
		result = server(request, body, reply);
	}
	MG_END_RUN();
	return result;
}

void
mgrepl_call_serve_as(int box, const MgDirectMessage *request, MgCallServer server, Oid role)
{
	MemoryContext caller = CurrentMemoryContext;
	StringInfo	reply = makeStringInfo();
	volatile MgDirectKind result = MG_REPLY_FAILED;

	SetCurrentStatementStartTimestamp();
	StartTransactionCommand();
	PG_TRY();
	{
		PushActiveSnapshot(GetTransactionSnapshot());
		result = run_server(request, server, role, reply);
	}
	PG_CATCH();
	{
		const ErrorData *error;

		MemoryContextSwitchTo(caller);
		error = CopyErrorData();
		FlushErrorState();
		resetStringInfo(reply);
		pq_sendint32(reply, error->sqlerrcode);
		mgrepl_call_put_string(reply, error->message);
		mgrepl_call_put_string(reply, error->detail != NULL ? error->detail : "");
	}
	PG_END_TRY();
	AbortCurrentTransaction();	/* nothing was written */
	MemoryContextSwitchTo(caller);
	mgrepl_direct_reply(box, request, result, reply);
}

void
mgrepl_call_serve(int box, const MgDirectMessage *request, MgCallServer server)
{
	mgrepl_call_serve_as(box, request, server, InvalidOid);
}
