/*
 * pg/groups/query.c - see query.h.
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/pg_type.h"
#include "foreign/foreign.h"
#include "funcapi.h"
#include "utils/array.h"
#include "utils/builtins.h"
#include "utils/tuplestore.h"

#include "pg/commit/token.h"
#include "pg/groups/atomic.h"
#include "pg/groups/link.h"
#include "pg/groups/query.h"
#include "pg/shortcut/unlocked.h"
#include "pg/submit/retry_effects.h"

#define APART_MS	30000

PG_FUNCTION_INFO_V1(mgrepl_group_query_sql);
PG_FUNCTION_INFO_V1(mgrepl_group_query_apart_sql);
PG_FUNCTION_INFO_V1(mgrepl_group_command);
PG_FUNCTION_INFO_V1(mgrepl_group_send);

bool
mgrepl_is_group(Oid server)
{
	return GetForeignServer(server)->fdwid == get_foreign_data_wrapper_oid(MG_GROUPS_FDW, true);
}

static Oid
server_of(const char *group)
{
	Oid			server = get_foreign_server_oid(group, true);

	if (!OidIsValid(server) || !mgrepl_is_group(server))
		ereport(ERROR,
				(errcode(ERRCODE_UNDEFINED_OBJECT),
				 errmsg("node group \"%s\" does not exist", group)));
	return server;
}

static List *
take_rows(PGresult **result)
{
	List	   *rows = NIL;

	for (int i = 0; i < PQntuples(*result); i++)
	{
		List	   *row = NIL;

		for (int j = 0; j < PQnfields(*result); j++)
			row = lappend(row, PQgetisnull(*result, i, j) ? NULL :
						  pstrdup(PQgetvalue(*result, i, j)));
		rows = lappend(rows, row);
	}
	PQclear(*result);
	*result = NULL;
	return rows;
}

List *
mgrepl_group_query(const char *group, const char *sql, bool writes)
{
	static PGresult *result = NULL;
	MgLink	   *link = mgrepl_link(server_of(group));

	mgrepl_atomic_install();
	mgrepl_link_enter(link, GetCurrentTransactionNestLevel());
	mgrepl_link_send(link, NULL, sql, writes, &result);
	mgrepl_link_require_open(link);
	return take_rows(&result);
}

/* Returns false if the member was lost. */
static bool
run_apart(MgRemote *remote, const char *sql, int timeout_ms, List **rows)
{
	mgrepl_atomic_install();	/* its callback also closes idle connections */
	mgrepl_remote_send(remote, sql);
	PG_TRY();
	{
		if (mgrepl_remote_wait(remote, timeout_ms) != NULL)
			mgrepl_remote_check(remote);
	}
	PG_CATCH();
	{
		if (PQtransactionStatus(remote->conn) != PQTRANS_IDLE)
			mgrepl_remote_close(remote, "");
		PG_RE_THROW();
	}
	PG_END_TRY();
	*rows = list_concat(*rows, take_rows(&remote->result));
	return remote->conn != NULL;
}

List *
mgrepl_group_query_apart(const char *group, const char *sql, bool all_members)
{
	MgRemote   *any = mgrepl_remote(server_of(group), MG_REMOTE_APART);
	List	   *rows = NIL;
	bool		answered = false;

	mgrepl_unlocked_stop();
	mgrepl_retry_outlives();
	mgrepl_remote_configure(any);
	for (int i = 0; all_members && any->n_members > 1 && i < any->n_members; i++)
	{
		MgRemote   *member = mgrepl_remote(any->server, i);

		mgrepl_remote_configure(member);
		if (mgrepl_remote_connect(member, 0) && run_apart(member, sql, APART_MS, &rows))
			answered = true;
	}
	if (answered)
		return rows;
	mgrepl_remote_require(any, 0);
	if (!run_apart(any, sql, APART_MS, &rows))
		mgrepl_remote_check(any);
	return rows;
}

Datum
mgrepl_return_rows(FunctionCallInfo fcinfo, List *rows)
{
	ReturnSetInfo *set = (ReturnSetInfo *) fcinfo->resultinfo;
	ListCell   *row;
	ListCell   *cell;

	InitMaterializedSRF(fcinfo, MAT_SRF_USE_EXPECTED_DESC);
	foreach(row, rows)
	{
		ArrayBuildState *values = initArrayResult(TEXTOID, CurrentMemoryContext, true);
		bool		isnull = false;
		Datum		array;

		foreach(cell, (List *) lfirst(row))
			(void) accumArrayResult(values, lfirst(cell) ? CStringGetTextDatum(lfirst(cell)) : 0,
									lfirst(cell) == NULL, TEXTOID, CurrentMemoryContext);
		array = makeArrayResult(values, CurrentMemoryContext);
		tuplestore_putvalues(set->setResult, set->setDesc, &array, &isnull);
	}
	return (Datum) 0;
}

static Datum
return_rows(FunctionCallInfo fcinfo, List *(*query) (const char *, const char *, bool))
{
	return mgrepl_return_rows(fcinfo, query(text_to_cstring(PG_GETARG_TEXT_PP(0)),
											text_to_cstring(PG_GETARG_TEXT_PP(1)),
											PG_GETARG_BOOL(2)));
}

/* group_query(group_name text, sql text, writes boolean) returns setof text[] */
Datum
mgrepl_group_query_sql(PG_FUNCTION_ARGS)
{
	return return_rows(fcinfo, mgrepl_group_query);
}

/* group_send(group_name text, sql text) returns void: the group's next use awaits the result */
Datum
mgrepl_group_send(PG_FUNCTION_ARGS)
{
	static PGresult *ignored = NULL;
	MgLink	   *link = mgrepl_link(server_of(text_to_cstring(PG_GETARG_TEXT_PP(0))));

	mgrepl_atomic_install();
	mgrepl_link_enter(link, GetCurrentTransactionNestLevel());
	mgrepl_link_send(link, NULL, text_to_cstring(PG_GETARG_TEXT_PP(1)), true, &ignored);
	PG_RETURN_VOID();
}

/* group_query_apart(group_name text, sql text, all_members boolean) returns setof text[] */
Datum
mgrepl_group_query_apart_sql(PG_FUNCTION_ARGS)
{
	return return_rows(fcinfo, mgrepl_group_query_apart);
}

/* group_command(group_name text, sql text) returns void: lasts as long as the member answers */
Datum
mgrepl_group_command(PG_FUNCTION_ARGS)
{
	MgRemote   *any = mgrepl_remote(server_of(text_to_cstring(PG_GETARG_TEXT_PP(0))),
									MG_REMOTE_APART);
	List	   *rows = NIL;

	mgrepl_retry_outlives();
	mgrepl_remote_configure(any);
	mgrepl_remote_require(any, 0);
	if (!run_apart(any, text_to_cstring(PG_GETARG_TEXT_PP(1)), 0, &rows))
		mgrepl_remote_check(any);
	PG_RETURN_VOID();
}
