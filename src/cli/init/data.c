/*
 * cli/init/data.c - see data.h.
 *
 * The rules belong to sst/fit.h and sst/stale.h, which the server uses too.
 */
#include "cli/init/data.h"

#include <stdlib.h>

#include "sst/fit.h"
#include "sst/stale.h"

static const char machine_sql[] =
"SELECT current_setting('server_version_num')::int / 10000,"
" max(setting) FILTER (WHERE name = 'PKGLIBDIR'), max(setting) FILTER (WHERE name = 'SHAREDIR'),"
" current_setting('dynamic_library_path'),"
" nullif(current_setting('extension_control_path', true), ''),"
" nullif(current_setting('extension_destdir', true), ''),"
" max(setting) FILTER (WHERE name = 'CONFIGURE' AND setting ~ '--') FROM pg_config";

/* The relations that pg/catalog/unlogged.h will list, except those without storage */
static const char unlogged_sql[] =
"SELECT CASE relkind WHEN 'S' THEN 'sequence' ELSE 'table' END, c.oid::regclass,"
" pg_size_pretty(pg_total_relation_size(c.oid))"
" FROM pg_class c WHERE relpersistence = 'u' AND relkind IN ('r', 'S') AND NOT EXISTS"
" (SELECT FROM pg_depend WHERE classid = 'pg_class'::regclass AND deptype = 'e' AND objid IN"
"  (SELECT c.oid UNION SELECT refobjid FROM pg_depend WHERE c.relkind = 'S'"
"   AND classid = 'pg_class'::regclass AND objid = c.oid AND refclassid = classid))"
" ORDER BY 1 DESC, c.oid::regclass::text";

static const char *
text_or_null(const PGresult *row, int column)
{
	return PQgetisnull(row, 0, column) ? NULL : PQgetvalue(row, 0, column);
}

static void
warn_of_unmet_needs(const PGresult *machine, const PGresult *needs)
{
	const mg_here here = {
		.major = (int) strtol(PQgetvalue(machine, 0, 0), NULL, 10),
		.pkglibdir = text_or_null(machine, 1),
		.sharedir = text_or_null(machine, 2),
		.library_path = text_or_null(machine, 3),
		.extension_path = text_or_null(machine, 4),
		.destdir = text_or_null(machine, 5),
		.build_options = text_or_null(machine, 6),
	};
	mg_trouble	trouble;

	for (int i = 0; i < PQntuples(needs); i++)
	{
		if (mg_fit_meets(&here, PQgetvalue(needs, i, 0), PQgetvalue(needs, i, 1),
						 PQgetvalue(needs, i, 2), PQgetvalue(needs, i, 3), &trouble))
			continue;
		cli_error("warning: %s", trouble.error);
		cli_hint("%s " MG_FIT_OR_DROP, trouble.hint);
	}
}

bool
init_check_data(PGconn *conn, bool is_main)
{
	PGresult   *machine = cli_query(conn, machine_sql, 0, NULL);
	PGresult   *needs = machine ? cli_query(conn, mg_fit_needs_sql(is_main), 0, NULL) : NULL;
	bool		good = needs != NULL;

	if (good)
		warn_of_unmet_needs(machine, needs);
	PQclear(needs);
	PQclear(machine);
	return good && cli_no_problem(cli_query(conn, MG_STALE_OBSTACLE_SQL, 0, NULL));
}

bool
init_check_locale(PGconn *conn, const char *database)
{
	PGresult   *locales = cli_query(conn, "SELECT DISTINCT unnest(ARRAY[datcollate, datctype])"
									" FROM pg_database WHERE datname = $1", 1, &database);
	bool		good = locales != NULL;
	mg_trouble	trouble;

	for (int i = 0; good && i < PQntuples(locales); i++)
	{
		good = mg_fit_meets(&(mg_here) {0}, database, "locale", PQgetvalue(locales, i, 0), "",
							&trouble);
		if (good)
			continue;
		cli_error("%s", trouble.error);
		cli_hint("%s", trouble.hint);
	}
	PQclear(locales);
	return good;
}

bool
init_print_unlogged(PGconn *conn)
{
	PGresult   *rows = cli_query(conn, unlogged_sql, 0, NULL);
	bool		good = rows != NULL;

	for (int i = 0; i < PQntuples(rows); i++)
		cli_say("  rewrite unlogged %s %s (%s) of database \"%s\" as a logged one",
				PQgetvalue(rows, i, 0), PQgetvalue(rows, i, 1), PQgetvalue(rows, i, 2), PQdb(conn));
	PQclear(rows);
	return good;
}
