/*
 * pg/groups/schema/call.c - see call.h.
 */
#include "pg/groups/schema/call.h"

#include "catalog/pg_authid.h"
#include "executor/spi.h"
#include "executor/tstoreReceiver.h"
#include "funcapi.h"
#include "miscadmin.h"
#include "utils/guc.h"

#include "pg/groups/deparse.h"
#include "pg/groups/query.h"
#include "pg/util/as_owner.h"
#include "pg/util/extension.h"
#include "pg/util/run_as.h"

PG_FUNCTION_INFO_V1(mgrepl_query_as);
PG_FUNCTION_INFO_V1(mgrepl_convert_query);

/* Returns the rows in the form of mgrepl_group_query(). */
static List *
run(const char *sql)
{
	MemoryContext caller = CurrentMemoryContext;
	List	   *rows = NIL;

	SPI_connect();
	if (SPI_execute(sql, false, 0) < 0)
		elog(ERROR, "could not run \"%s\"", sql);
	MemoryContextSwitchTo(caller);
	for (uint64 i = 0; SPI_tuptable != NULL && i < SPI_tuptable->numvals; i++)
	{
		List	   *row = NIL;

		for (int j = 1; j <= SPI_tuptable->tupdesc->natts; j++)
			row = lappend(row, SPI_getvalue(SPI_tuptable->vals[i], SPI_tuptable->tupdesc, j));
		rows = lappend(rows, row);
	}
	SPI_finish();
	return rows;
}

char *
mgrepl_schema_run(const char *sql)
{
	List	   *rows = run(sql);
	List	   *first = rows != NIL ? linitial(rows) : NIL;

	return first != NIL && linitial(first) != NULL ? linitial(first) : pstrdup("");
}

char *
mgrepl_schema_call(const char *sql)
{
	char	   *result;

	mgrepl_extension_reject_outdated();
	MG_RUN_AS(BOOTSTRAP_SUPERUSERID, MG_RUN_DEFINER);
	{
		mgrepl_deparse_fix_settings();
		mgrepl_run_set("client_min_messages", "warning");
		mgrepl_run_set("mgrepl.forward_ddl", "off");
		result = mgrepl_schema_run(sql);
	}
	MG_END_RUN();
	return result;
}

/* The role's code must leave no settings or temporary objects to the superuser who continues. */
static List *
run_restricted(Oid role, const char *sql)
{
	List	   *rows;

	MG_RUN_AS(role, MG_RUN_RESTRICTED);
	{
		rows = run(sql);
	}
	MG_END_RUN();
	return rows;
}

static void
require_superuser(void)
{
	if (!superuser())
		ereport(ERROR,
				(errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
				 errmsg("must be superuser to convert or move tables")));
}

/* query_as(actor regrole, sql text) returns setof text[]; a null actor is the current user */
Datum
mgrepl_query_as(PG_FUNCTION_ARGS)
{
	const char *sql = PG_ARGISNULL(1) ? "" : text_to_cstring(PG_GETARG_TEXT_PP(1));

	require_superuser();
	return mgrepl_return_rows(fcinfo,
							  PG_ARGISNULL(0) ? run(sql) : run_restricted(PG_GETARG_OID(0), sql));
}

/*
 * convert_query(tbl regclass, sql text) returns table (k integer, r text)
 *
 * Runs a statement as the table's owner.  A SELECT uses the snapshot of the calling query.
 */
Datum
mgrepl_convert_query(PG_FUNCTION_ARGS)
{
	ReturnSetInfo *set = (ReturnSetInfo *) fcinfo->resultinfo;
	DestReceiver *dest = CreateDestReceiver(DestTuplestore);

	require_superuser();
	InitMaterializedSRF(fcinfo, 0);
	SetTuplestoreDestReceiverParams(dest, set->setResult, CurrentMemoryContext, false,
									set->setDesc, "the query must return an integer and a text");
	mgrepl_owner_execute(PG_GETARG_OID(0), text_to_cstring(PG_GETARG_TEXT_PP(1)), 0, NULL, dest);
	dest->rDestroy(dest);
	return (Datum) 0;
}
