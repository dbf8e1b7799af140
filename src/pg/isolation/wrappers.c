/*
 * pg/isolation/wrappers.c - see wrappers.h.
 *
 * PostgreSQL gets all functions of a wrapper from its handler.  The handler is replaced instead of
 * refused, because information_schema and ANALYZE call it for each foreign table.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "catalog/namespace.h"
#include "catalog/pg_language.h"
#include "catalog/pg_proc.h"
#include "catalog/pg_type.h"
#include "foreign/fdwapi.h"
#include "foreign/foreign.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"
#include "utils/syscache.h"

#include "pg/isolation/marker.h"
#include "pg/isolation/wrappers.h"

/* This library has no handler.  Its functions use foreign servers directly. */
#define DBLINK	"dblink"

static char *
text_column(HeapTuple row, AttrNumber column)
{
	bool		is_null;

	return TextDatumGetCString(SysCacheGetAttr(PROCOID, row, column, &is_null));
}

/* Returns the library of a function that may not run, or NULL. */
static char *
refused_library(Oid function)
{
	HeapTuple	row = SearchSysCache1(PROCOID, ObjectIdGetDatum(function));
	Form_pg_proc proc;
	char	   *library = NULL;
	bool		connects = false;

	if (!HeapTupleIsValid(row))
		return NULL;
	proc = (Form_pg_proc) GETSTRUCT(row);

	/* A temporary function, such as the self-test's, has not come with the backup. */
	if (proc->prolang == ClanguageId && !isTempNamespace(proc->pronamespace))
	{
		library = mgrepl_isolation_library_name(text_column(row, Anum_pg_proc_probin));
		connects = proc->prorettype == FDW_HANDLEROID ||
			(strcmp(library, DBLINK) == 0 &&
			 strcmp(text_column(row, Anum_pg_proc_prosrc), "dblink_fdw_validator") != 0);
	}
	ReleaseSysCache(row);
	return connects && !mgrepl_isolation_allows(library) ? library : NULL;
}

static void
refuse(const char *library)
{
	ereport(ERROR,
			(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
			 errmsg("cannot use foreign servers in an isolated copy"),
			 errdetail("They may be those of the original."),
			 library != NULL ? errhint(MG_ISOLATION_HINT, library) : 0));
}

static void
refuse_scan(PlannerInfo *root, RelOptInfo *relation, Oid table)
{
	Oid			wrapper = GetForeignServer(GetForeignServerIdByRelId(table))->fdwid;

	refuse(refused_library(GetForeignDataWrapper(wrapper)->fdwhandler));
}

/* Every scan begins with this callback.  PostgreSQL refuses what needs one that is missing. */
static Datum
isolated_handler(PG_FUNCTION_ARGS)
{
	FdwRoutine *routine = makeNode(FdwRoutine);

	routine->GetForeignRelSize = refuse_scan;
	PG_RETURN_POINTER(routine);
}

bool
mgrepl_isolation_needs_fmgr(Oid function)
{
	return mgrepl_isolation_kind() != MG_ISOLATION_NONE && refused_library(function) != NULL;
}

void
mgrepl_isolation_around_function(FmgrHookEventType event, FmgrInfo *function)
{
	if (event != FHET_START || !mgrepl_isolation_needs_fmgr(function->fn_oid))
		return;
	if (get_func_rettype(function->fn_oid) != FDW_HANDLEROID)
		refuse(DBLINK);
	function->fn_addr = isolated_handler;
}
