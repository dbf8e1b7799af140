/*
 * pg/groups/wrapper.c - see wrapper.h.
 */
#include "postgres.h"

#include "fmgr.h"

#include "pg/groups/analyze.h"
#include "pg/groups/atomic.h"
#include "pg/groups/copy.h"
#include "pg/groups/filters.h"
#include "pg/groups/parameters.h"
#include "pg/groups/redirect.h"
#include "pg/groups/route.h"
#include "pg/groups/rows.h"
#include "pg/groups/upsert.h"
#include "pg/groups/wrapper.h"
#include "pg/patch/postgres_fdw.h"

PG_FUNCTION_INFO_V1(mgrepl_group_handler);

FdwRoutine	mgrepl_postgres_fdw;

/* The origin alone truncates the groups' tables, after the statement; see schema/ddl.c. */
static void
skip_truncate(List *shards, DropBehavior behavior, bool restart)
{
}

/* group_handler() returns fdw_handler */
Datum
mgrepl_group_handler(PG_FUNCTION_ARGS)
{
	FdwRoutine *routine = makeNode(FdwRoutine);

	if (mgrepl_postgres_fdw.type != T_FdwRoutine)
	{
		mgrepl_postgres_fdw = *(FdwRoutine *) DatumGetPointer(mgrepl_fdw_load() (fcinfo));
		if (!mgrepl_redirect_install())
			ereport(FATAL,
					(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
					 errmsg("this build of postgres_fdw cannot be used for node groups"),
					 errdetail("Its calls of libpq could not be redirected.")));
		mgrepl_atomic_install();
		mgrepl_route_wrap(&mgrepl_postgres_fdw);
		mgrepl_filters_wrap(&mgrepl_postgres_fdw);
		mgrepl_rows_wrap(&mgrepl_postgres_fdw);
		mgrepl_upsert_wrap(&mgrepl_postgres_fdw);
		mgrepl_copy_wrap(&mgrepl_postgres_fdw);
		mgrepl_group_analyze_wrap(&mgrepl_postgres_fdw);
		mgrepl_parameters_wrap(&mgrepl_postgres_fdw);
	}
	*routine = mgrepl_postgres_fdw;
	routine->ExecForeignTruncate = skip_truncate;
	PG_RETURN_POINTER(routine);
}
