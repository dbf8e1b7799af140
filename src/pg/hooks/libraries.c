/*
 * pg/hooks/libraries.c - what libraries that are loaded with the server do in C.
 *
 * C code can allocate sequence values without the replaced built-in function, and delete rows
 * without firing triggers.  pg_cron does both for its jobs.
 */
#include "postgres.h"

#include <dlfcn.h>

#include "access/heapam.h"
#include "catalog/pg_type.h"
#include "executor/spi.h"
#include "miscadmin.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"

#include "pg/capture/install.h"
#include "pg/hooks/libraries.h"
#include "pg/nontable/sequence.h"
#include "pg/patch/library_calls.h"
#include "pg/util/run_as.h"

/* In the place of simple_heap_delete: where rows are captured, this one is. */
static void
delete_row(Relation rel, ItemPointer tid)
{
	Oid			type = TIDOID;
	Datum		value = PointerGetDatum(tid);
	char	   *sql;

	if (!mgrepl_capture_is_installed(rel))
	{
		simple_heap_delete(rel, tid);
		return;
	}
	sql = psprintf("DELETE FROM ONLY %s WHERE ctid OPERATOR(pg_catalog.=) $1",
				   quote_qualified_identifier(get_namespace_name(RelationGetNamespace(rel)), RelationGetRelationName(rel)));
	MG_RUN_AS(rel->rd_rel->relowner, MG_RUN_DEFINER);
	{
		SPI_connect();
		if (SPI_execute_with_args(sql, 1, &type, &value, NULL, false, 0) != SPI_OK_DELETE || SPI_processed != 1)
			elog(ERROR, "tuple concurrently updated");	/* as there */
		SPI_finish();
	}
	MG_END_RUN();
	pfree(sql);
}

static const MgRedirection redirections[] = {
	{(pg_funcptr_t) nextval_oid, (pg_funcptr_t) mgrepl_sequence_nextval},
	{(pg_funcptr_t) simple_heap_delete, (pg_funcptr_t) delete_row},
};

void
mgrepl_libraries_redirect(void)
{
	pg_funcptr_t in_cron = (pg_funcptr_t) dlsym(RTLD_DEFAULT, "cron_schedule");

	/* pg_cron is known to make both calls, and its tables would diverge. */
	for (size_t i = 0; in_cron != NULL && i < lengthof(redirections); i++)
		if (mgrepl_library_calls_redirect_in(in_cron, &redirections[i], 1) == 0)
			ereport(FATAL,
					(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
					 errmsg("mgrepl does not support this build of pg_cron"),
					 errdetail("Patch \"library_calls\" could not redirect its calls to the server."),
					 errhint("Remove pg_cron from \"shared_preload_libraries\", or use another build.")));
	mgrepl_library_calls_redirect(redirections, lengthof(redirections));
}
