/*
 * pg/self_test/probe.c - see probe.h.
 */
#include "postgres.h"

#include "access/xact.h"
#include "executor/spi.h"
#include "tcop/tcopprot.h"
#include "utils/snapmgr.h"

#include "pg/self_test/probe.h"
#include "pg/util/compat.h"

void
mgrepl_probe_skip(const char *reason)
{
	ereport(ERROR, (errcode(MG_ERRCODE_SKIPPED), errmsg("%s", reason)));
}

void
mgrepl_probe_postpone(const char *reason)
{
	ereport(ERROR, (errcode(MG_ERRCODE_POSTPONED), errmsg("%s", reason)));
}

void
mgrepl_probe_give_up(const char *what)
{
	ereport(ERROR, (errcode(ERRCODE_QUERY_CANCELED), errmsg("%s did not answer", what)));
}

void
mgrepl_probe_trap(void)
{
	ereport(ERROR, (errcode(MG_ERRCODE_TRAPPED), errmsg("a replaced function was called")));
}

int64
mgrepl_probe_sql(const char *sql)
{
	int64		value = 0;
	bool		is_null = false;

	PushActiveSnapshot(GetTransactionSnapshot());
	if (SPI_connect() != SPI_OK_CONNECT || SPI_execute(sql, false, 0) < 0)
		elog(ERROR, "could not execute \"%s\"", sql);
	if (SPI_tuptable != NULL && SPI_tuptable->numvals > 0)
	{
		Datum		first = SPI_getbinval(SPI_tuptable->vals[0], SPI_tuptable->tupdesc, 1,
										  &is_null);

		value = is_null ? 0 : DatumGetInt64(first);
	}
	SPI_finish();
	PopActiveSnapshot();
	return value;
}

bool
mgrepl_probe_is_transient(const ErrorData *error)
{
	int			category = ERRCODE_TO_CATEGORY(error->sqlerrcode);

	return category == ERRCODE_INSUFFICIENT_RESOURCES ||
		category == ERRCODE_OPERATOR_INTERVENTION || category == ERRCODE_TRANSACTION_ROLLBACK ||
		error->sqlerrcode == ERRCODE_LOCK_NOT_AVAILABLE ||
		error->sqlerrcode == ERRCODE_PROGRAM_LIMIT_EXCEEDED ||
		error->sqlerrcode == ERRCODE_IO_ERROR || error->sqlerrcode == ERRCODE_DATA_CORRUPTED ||
		error->sqlerrcode == ERRCODE_INDEX_CORRUPTED;
}

ErrorData *
mgrepl_probe_error(const char *sql)
{
	MemoryContext caller = CurrentMemoryContext;
	ResourceOwner owner = CurrentResourceOwner;
	ErrorData  *volatile error = NULL;

	BeginInternalSubTransaction(NULL);
	PG_TRY();
	{
		(void) mgrepl_probe_sql(sql);
	}
	PG_CATCH();
	{
		MemoryContextSwitchTo(caller);
		error = CopyErrorData();
		FlushErrorState();
	}
	PG_END_TRY();
	RollbackAndReleaseCurrentSubTransaction();
	MemoryContextSwitchTo(caller);
	CurrentResourceOwner = owner;
	if (error != NULL && mgrepl_probe_is_transient(error))
		ReThrowError(error);
	return error;
}

bool
mgrepl_probe_is_trapped(const char *sql)
{
	const ErrorData *error = mgrepl_probe_error(sql);

	return error != NULL && error->sqlerrcode == MG_ERRCODE_TRAPPED;
}

Node *
mgrepl_probe_parse(const char *sql)
{
	return linitial_node(RawStmt, pg_parse_query(sql))->stmt;
}

PlannedStmt *
mgrepl_probe_plan(const char *sql)
{
	RawStmt    *raw = linitial_node(RawStmt, pg_parse_query(sql));
	List	   *queries = pg_analyze_and_rewrite_fixedparams(raw, sql, NULL, 0, NULL);

	return MgPlanQuery(linitial_node(Query, queries), sql, 0, NULL);
}

Oid
mgrepl_probe_table(void)
{
	return (Oid) mgrepl_probe_sql("CREATE TEMP TABLE t (a int PRIMARY KEY DEFAULT 100, b int);"
								  "INSERT INTO t VALUES (1, 1), (2, 2), (3, 3);"
								  "SELECT 'pg_temp.t'::regclass::oid::int8");
}

const void *
mgrepl_probe_receive(MgVisit *visit)
{
	const void *message = mgrepl_visit_receive(visit, NULL, MG_PROBE_WAIT_MS);
	const ErrorData *error;

	if (message != NULL)
		return message;
	error = mgrepl_visit_end(visit, MG_PROBE_WAIT_MS);
	if (error != NULL)
		ereport(ERROR, (errcode(error->sqlerrcode), errmsg("%s", error->message)));
	mgrepl_probe_give_up("a second process");
	return NULL;
}
