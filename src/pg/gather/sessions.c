/*
 * pg/gather/sessions.c - see sessions.h.
 *
 * Each node uses PostgreSQL's own view and functions as the caller's role, so PostgreSQL's
 * privilege rules apply.  Bodies are in the format of libpq/pqformat.h:
 *
 *	 request   u32 pid
 *	 sessions  for each value: u8 not null, then a u64 timestamp or the value as a string
 *	 signal    u8 result
 */
#include "postgres.h"

#include "catalog/pg_type.h"
#include "commands/dbcommands.h"
#include "executor/spi.h"
#include "funcapi.h"
#include "libpq/pqformat.h"
#include "miscadmin.h"
#include "pgstat.h"
#include "utils/acl.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/lsyscache.h"
#include "utils/timestamp.h"
#include "utils/tuplestore.h"

#include "pg/gather/sessions.h"
#include "pg/util/compat.h"
#include "pg/util/guc.h"
#include "pg/util/recode.h"

/* The columns of mgrepl.session_list() after the first */
#define SESSIONS_QUERY \
	"SELECT pid, datname, usename, application_name, client_addr, client_port, backend_start, " \
	"xact_start, query_start, state_change, wait_event_type, wait_event, state, query, " \
	"backend_type, leader_pid, CASE WHEN wait_event_type OPERATOR(pg_catalog.=) 'Lock' " \
	"THEN pg_catalog.pg_blocking_pids(pid) END FROM pg_catalog.pg_stat_activity"

enum
{
	COLUMN_NODE = 0, COLUMN_DATABASE = 2, COLUMN_QUERY = 14, COLUMN_COUNT = 18
};

/* ---- on the node that has the sessions ---- */

static void
encode_sessions(StringInfo to)
{
	pgstat_clear_backend_activity_snapshot();	/* as current as the rows of other nodes */
	if (SPI_connect() != SPI_OK_CONNECT || SPI_execute(SESSIONS_QUERY, true, 0) != SPI_OK_SELECT)
		elog(ERROR, "could not read pg_stat_activity");
	for (uint64 i = 0; i < SPI_processed; i++)
		for (int column = 1; column < COLUMN_COUNT; column++)
		{
			TupleDesc	desc = SPI_tuptable->tupdesc;
			bool		is_null;
			Datum		value = SPI_getbinval(SPI_tuptable->vals[i], desc, column, &is_null);

			pq_sendbyte(to, !is_null);
			if (is_null)
				continue;
			if (SPI_gettypeid(desc, column) == TIMESTAMPTZOID)
				pq_sendint64(to, DatumGetTimestampTz(value));
			else
				mgrepl_call_put_string(to, SPI_getvalue(SPI_tuptable->vals[i], desc, column));
		}
	SPI_finish();
}

static bool
signal_here(MgDirectKind kind, int pid)
{
	if (kind == MG_REQUEST_CANCEL)
		return DatumGetBool(DirectFunctionCall1(pg_cancel_backend, Int32GetDatum(pid)));
	return DatumGetBool(DirectFunctionCall2(pg_terminate_backend, Int32GetDatum(pid),
											Int64GetDatum(0)));
}

MgDirectKind
mgrepl_sessions_serve(const MgDirectMessage *request, StringInfo body, StringInfo reply)
{
	if (request->kind == MG_REQUEST_SESSIONS)
		encode_sessions(reply);
	else
		pq_sendbyte(reply, signal_here((MgDirectKind) request->kind, (int) pq_getmsgint(body, 4)));
	return MG_REPLY_DONE;
}

/* ---- on the caller's node ---- */

static void
call_members(MgDirectCall *calls, int n, MgDirectKind kind, int pid)
{
	StringInfo	body = makeStringInfo();

	pq_sendint32(body, pid);
	mgrepl_call_as_caller(calls, n, kind, body, MG_DIRECT_TIMEOUT_MS);
}

static void
put_session(const ReturnSetInfo *result, AttInMetadata *input, const char *node, StringInfo from)
{
	Datum		values[COLUMN_COUNT] = {[COLUMN_NODE] = CStringGetTextDatum(node)};
	bool		nulls[COLUMN_COUNT] = {0};
	Oid			database = InvalidOid;

	for (int i = 1; i < COLUMN_COUNT; i++)
	{
		const char *string;

		nulls[i] = pq_getmsgbyte(from) == 0;
		if (nulls[i])
			continue;
		if (TupleDescAttr(result->setDesc, i)->atttypid == TIMESTAMPTZOID)
		{
			values[i] = TimestampTzGetDatum(pq_getmsgint64(from));
			continue;
		}
		string = pq_getmsgrawstring(from);
		if (i == COLUMN_DATABASE)
			database = get_database_oid(string, true);

		/* A text of this database is validated too: it was truncated in another encoding. */
		string = mgrepl_recode(string, i == COLUMN_QUERY && database != MyDatabaseId ?
							   database : InvalidOid);
		values[i] = InputFunctionCall(&input->attinfuncs[i], unconstify(char *, string),
									  input->attioparams[i], -1);
	}
	tuplestore_putvalues(result->setResult, result->setDesc, values, nulls);
}

static void
put_sessions(const ReturnSetInfo *result, const char *node, StringInfo from)
{
	AttInMetadata *input = TupleDescGetAttInMetadata(result->setDesc);

	while (from->cursor < from->len)
		put_session(result, input, node, from);
}

PG_FUNCTION_INFO_V1(mgrepl_session_rows);

Datum
mgrepl_session_rows(PG_FUNCTION_ARGS)
{
	const ReturnSetInfo *result = (ReturnSetInfo *) fcinfo->resultinfo;
	MgDirectCall calls[MG_MEMBERS_MAX];
	int			n = mgrepl_call_members(calls);
	StringInfo	local = makeStringInfo();

	InitMaterializedSRF(fcinfo, 0);
	encode_sessions(local);
	put_sessions(result, mgrepl_node_name, local);
	call_members(calls, n, MG_REQUEST_SESSIONS, 0);
	for (int i = 0; i < n; i++)
	{
		if (calls[i].result == MG_REPLY_DONE)
			put_sessions(result, calls[i].name, &calls[i].reply);
		else
			mgrepl_call_report_failure(&calls[i], WARNING, "list sessions");
	}
	return (Datum) 0;
}

static bool
signal_there(MgDirectCall *call, MgDirectKind kind, int pid)
{
	call_members(call, 1, MG_REQUEST_CLOCK, 0); /* so that the next request expires */
	if (call->result == MG_REPLY_DONE)
		call_members(call, 1, kind, pid);
	if (call->result != MG_REPLY_DONE)
		mgrepl_call_report_failure(call, ERROR, psprintf("signal process %d", pid));
	if (pq_getmsgbyte(&call->reply) != 0)
		return true;
	ereport(WARNING,
			(errmsg("PID %d is not a PostgreSQL backend process on node \"%s\"", pid, call->name)));
	return false;
}

/* A role from which PostgreSQL's function "builtin" was revoked cannot use this one either. */
static bool
signal_session(FunctionCallInfo fcinfo, MgDirectKind kind, Oid builtin)
{
	const char *node = text_to_cstring(PG_GETARG_TEXT_PP(0));
	MgDirectCall calls[MG_MEMBERS_MAX];
	int			n = mgrepl_call_members(calls);

	if (!DatumGetBool(DirectFunctionCall2(has_function_privilege_id, ObjectIdGetDatum(builtin),
										  CStringGetTextDatum("EXECUTE"))))
		aclcheck_error(ACLCHECK_NO_PRIV, OBJECT_FUNCTION, get_func_name(builtin));
	if (strcmp(node, mgrepl_node_name) == 0)
		return signal_here(kind, PG_GETARG_INT32(1));
	for (int i = 0; i < n; i++)
		if (strcmp(node, calls[i].name) == 0)
			return signal_there(&calls[i], kind, PG_GETARG_INT32(1));
	ereport(ERROR,
			(errcode(ERRCODE_UNDEFINED_OBJECT),
			 errmsg("node \"%s\" is not a data member of the cluster", node),
			 errhint("Use a node name from mgrepl.sessions.")));
}

PG_FUNCTION_INFO_V1(mgrepl_cancel_backend);

Datum
mgrepl_cancel_backend(PG_FUNCTION_ARGS)
{
	PG_RETURN_BOOL(signal_session(fcinfo, MG_REQUEST_CANCEL, F_PG_CANCEL_BACKEND));
}

PG_FUNCTION_INFO_V1(mgrepl_terminate_backend);

Datum
mgrepl_terminate_backend(PG_FUNCTION_ARGS)
{
	PG_RETURN_BOOL(signal_session(fcinfo, MG_REQUEST_TERMINATE, F_PG_TERMINATE_BACKEND));
}
