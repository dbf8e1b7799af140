/*
 * pg/patch/postgres_fdw.c - see postgres_fdw.h.
 */
#include "postgres.h"

#include "nodes/value.h"

#include "pg/patch/patches.h"
#include "pg/patch/postgres_fdw.h"

PGFunction
mgrepl_fdw_load(void)
{
	return (PGFunction) load_external_function(MG_FDW_LIBRARY, "postgres_fdw_handler", true, NULL);
}

int
mgrepl_fdw_redirect(const MgRedirection *list, int n)
{
	if (mgrepl_patch_is_disabled(MG_PATCH_POSTGRES_FDW))
		return 0;
	return mgrepl_library_calls_redirect_in((pg_funcptr_t) mgrepl_fdw_load(), list, n);
}

/* enum FdwScanPrivateIndex */
List *
mgrepl_fdw_scan_list(char *sql, List *columns, int fetch_size)
{
	if (mgrepl_patch_is_disabled(MG_PATCH_FDW_PLANS))
		return NIL;
	return list_make3(makeString(sql), columns, makeInteger(fetch_size));
}

/* enum FdwDirectModifyPrivateIndex */
List *
mgrepl_fdw_change_list(char *sql, bool returns, List *returned, bool sets_count)
{
	return list_make4(makeString(sql), makeBoolean(returns), returned, makeBoolean(sets_count));
}

/* enum FdwModifyPrivateIndex */
List *
mgrepl_fdw_insert_list(char *sql, List *columns, int values_end, bool returns, List *returned)
{
	return list_make5(makeString(sql), columns, makeInteger(values_end), makeBoolean(returns),
					  returned);
}

String *
mgrepl_fdw_scan_sql(const ForeignScan *scan)
{
	return linitial_node(String, scan->fdw_private);
}

Integer *
mgrepl_fdw_scan_fetch_size(const ForeignScan *scan)
{
	return lthird_node(Integer, scan->fdw_private);
}
