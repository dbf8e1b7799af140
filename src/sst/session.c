/*
 * sst/session.c - see session.h.
 *
 * Start-up options cannot do this job: poolers refuse them, and so does a server that does not
 * know one of the names.  The query must not depend on search_path or on the syntax of literals.
 */
#include "sst/session.h"

#include <stdio.h>

#include "core/base.h"

#define LIST_BYTES	1024

static const char *const settings[][2] = {
	MG_SESSION_WAITS,
	MG_SESSION_TRANSACTIONS,
	{"mgrepl.sync_wait", "off"},
	{"mgrepl.cluster_locks", "off"},

	/* A database's owner could otherwise replace the operators and functions of our queries. */
	{"search_path", "pg_catalog,pg_temp"},

	/* Otherwise a statement that waits for a lock outlives a program that was interrupted. */
	{"client_connection_check_interval", "1s"},
};

const char *
mg_session_sql(int backend_pid)
{
	static char sql[2 * LIST_BYTES];
	char		list[LIST_BYTES];
	size_t		len = 0;

	for (size_t i = 0; i < sizeof(settings) / sizeof(settings[0]); i++)
	{
		len += (size_t) snprintf(list + len, sizeof(list) - len, "%s('%s', '%s')",
								 i > 0 ? ", " : "", settings[i][0], settings[i][1]);
		MG_ASSERT(len < sizeof(list));
	}
	(void) snprintf(sql, sizeof(sql),
					"SET LOCAL statement_timeout = 0;"
					" SET LOCAL transaction_isolation = 'read committed';"
					" SET LOCAL search_path = pg_catalog, pg_temp;"
					" SELECT string_agg(format('-c %%s=%%s', n,"
					" replace(set_config(n, v, false), ' ', E'\\\\ ')), ' ')"
					" FROM (VALUES %s) s (n, v)"
					" WHERE current_setting(n, true) IS NOT NULL AND %d IN (%d, pg_backend_pid())",
					list, backend_pid, MG_SESSION_ANY_BACKEND);
	return sql;
}
