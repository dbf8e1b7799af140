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

void
mgrepl_fdw_replace_sql(ForeignScan *scan, char *sql)
{
	linitial(scan->fdw_private) = makeString(sql);
}

void
mgrepl_fdw_add_extra(ForeignScan *scan, List *extra)
{
	scan->fdw_private = lappend(scan->fdw_private, extra);
}

/* The library's own lists never end with a list. */
List *
mgrepl_fdw_extra(const ForeignScan *scan)
{
	if (scan->fdw_private == NIL || !IsA(llast(scan->fdw_private), List))
		return NIL;
	return llast(scan->fdw_private);
}

void
mgrepl_fdw_remove_extra(ForeignScan *scan)
{
	scan->fdw_private = list_delete_last(list_copy(scan->fdw_private));
}

Integer *
mgrepl_fdw_scan_fetch_size(const ForeignScan *scan)
{
	return lthird_node(Integer, scan->fdw_private);
}

static bool
begins(const char *sql, const char *prefix)
{
	return strncmp(sql, prefix, strlen(prefix)) == 0;
}

/*
 * The SQL is SELECT ... FROM table [WHERE (condition) AND ...] [ORDER BY ...] [FOR ...].  It has no
 * subquery, and doubles the quotes in names and literals.
 */
void
mgrepl_fdw_scan_add_condition(ForeignScan *scan, const char *condition)
{
	String	   *sql = mgrepl_fdw_scan_sql(scan);
	const char *keyword = "WHERE";
	const char *rest;
	char		quote = '\0';

	for (rest = sql->sval; *rest != '\0'; rest++)
	{
		if (quote != '\0')
		{
			if (*rest == quote)
				quote = '\0';
		}
		else if (*rest == '\'' || *rest == '"')
			quote = *rest;
		else if (begins(rest, " WHERE "))
			keyword = "AND";
		else if (begins(rest, " ORDER BY ") || strcmp(rest, " FOR UPDATE") == 0 ||
				 strcmp(rest, " FOR SHARE") == 0)
			break;
	}
	sql->sval = psprintf("%.*s %s %s%s", (int) (rest - sql->sval), sql->sval, keyword, condition,
						 rest);
}
