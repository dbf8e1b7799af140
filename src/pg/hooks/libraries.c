/*
 * pg/hooks/libraries.c - see libraries.h.
 *
 * C code can allocate sequence values without the replaced built-in function, and delete rows
 * without firing triggers.  pg_cron does both for its jobs.  C code can also read a custom setting,
 * which DDL must then send to the other nodes, notify, or start a worker in an isolated server.
 *
 * No hook reports that a session has loaded a library, so the server's own call of dlopen() is
 * redirected, too.  Only common_calls are redirected in such a library.
 */
#include "postgres.h"

#include <dlfcn.h>

#include "access/heapam.h"
#include "catalog/namespace.h"
#include "catalog/pg_type.h"
#include "commands/async.h"
#include "commands/sequence.h"
#include "executor/spi.h"
#include "miscadmin.h"
#include "utils/builtins.h"
#include "utils/guc.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/varlena.h"

#include "pg/capture/install.h"
#include "pg/hooks/libraries.h"
#include "pg/isolation/isolation.h"
#include "pg/nontable/notify.h"
#include "pg/nontable/sequence.h"
#include "pg/patch/library_calls.h"
#include "pg/util/run_as.h"
#include "pg/writeset/custom_settings.h"

/* The result of mgrepl_libraries_loaded_later() */
static int	n_loaded_later = 0;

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

/* Replaces nextval(), which takes the sequence's name as text. */
static Datum
nextval_by_name(PG_FUNCTION_ARGS)
{
	RangeVar   *name = makeRangeVarFromNameList(textToQualifiedNameList(PG_GETARG_TEXT_PP(0)));

	return Int64GetDatum(mgrepl_sequence_draw(RangeVarGetRelid(name, NoLock, false), true));
}

/* Replaces GetConfigOption(). */
static const char *
read_option(const char *name, bool missing_ok, bool restrict_privileged)
{
	mgrepl_custom_settings_note_read(name);
	return GetConfigOption(name, missing_ok, restrict_privileged);
}

/* Replaces GetConfigOptionByName(). */
static char *
read_option_by_name(const char *name, const char **canonical_name, bool missing_ok)
{
	mgrepl_custom_settings_note_read(name);
	return GetConfigOptionByName(name, canonical_name, missing_ok);
}

/* The calls that are redirected in every library */
static const MgRedirection common_calls[] = {
	{(pg_funcptr_t) Async_Notify, (pg_funcptr_t) mgrepl_notify_from_library},
	{(pg_funcptr_t) GetConfigOption, (pg_funcptr_t) read_option},
	{(pg_funcptr_t) GetConfigOptionByName, (pg_funcptr_t) read_option_by_name},
	{(pg_funcptr_t) show_config_by_name, (pg_funcptr_t) mgrepl_custom_settings_read},
	{(pg_funcptr_t) show_config_by_name_missing_ok, (pg_funcptr_t) mgrepl_custom_settings_read},
	{(pg_funcptr_t) nextval, (pg_funcptr_t) nextval_by_name},
	{(pg_funcptr_t) nextval_oid, (pg_funcptr_t) mgrepl_sequence_nextval},
	{(pg_funcptr_t) nextval_internal, (pg_funcptr_t) mgrepl_sequence_draw},
	{(pg_funcptr_t) setval_oid, (pg_funcptr_t) mgrepl_sequence_setval},
	{(pg_funcptr_t) setval3_oid, (pg_funcptr_t) mgrepl_sequence_setval3},
	{(pg_funcptr_t) currval_oid, (pg_funcptr_t) mgrepl_sequence_currval},
	{(pg_funcptr_t) lastval, (pg_funcptr_t) mgrepl_sequence_lastval},
	{(pg_funcptr_t) RegisterDynamicBackgroundWorker,
	(pg_funcptr_t) mgrepl_isolation_register_worker},
};

/* Replaces dlopen() in the server, which then calls the library's _PG_init(). */
static void *
open_library(const char *path, int mode)
{
	void	   *library = dlopen(path, mode);
	void	   *magic = library != NULL ? dlsym(library, PG_MAGIC_FUNCTION_NAME_STRING) : NULL;

	if (magic != NULL)
	{
		(void) mgrepl_library_calls_redirect_in((pg_funcptr_t) magic, common_calls,
												lengthof(common_calls));
		n_loaded_later++;
	}
	return library;
}

int
mgrepl_libraries_loaded_later(void)
{
	return n_loaded_later;
}

static const MgRedirection cron_calls[] = {
	{(pg_funcptr_t) nextval_oid, (pg_funcptr_t) mgrepl_sequence_nextval},
	{(pg_funcptr_t) simple_heap_delete, (pg_funcptr_t) delete_row},
};

void
mgrepl_libraries_redirect(void)
{
	const MgRedirection loading = {(pg_funcptr_t) dlopen, (pg_funcptr_t) open_library};
	pg_funcptr_t in_cron = (pg_funcptr_t) dlsym(RTLD_DEFAULT, "cron_schedule");

	/* pg_cron is known to make both calls, and its tables would diverge. */
	for (size_t i = 0; in_cron != NULL && i < lengthof(cron_calls); i++)
		if (mgrepl_library_calls_redirect_in(in_cron, &cron_calls[i], 1) == 0)
			ereport(FATAL,
					(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
					 errmsg("mgrepl does not support this build of pg_cron"),
					 errdetail("Patch \"library_calls\" could not redirect its calls to the server."),
					 errhint("Remove pg_cron from \"shared_preload_libraries\", or use another build.")));
	mgrepl_library_calls_redirect(cron_calls, lengthof(cron_calls));
	mgrepl_library_calls_redirect(common_calls, lengthof(common_calls));
	(void) mgrepl_library_calls_redirect_in((pg_funcptr_t) load_file, &loading, 1);
}
