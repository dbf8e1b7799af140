/*
 * sst/settings.c - see settings.h.
 */
#include "sst/settings.h"

#include <string.h>

#define SETTINGS_SQL \
	"SELECT coalesce(c.name, e[1]), c.value, c.source, e[2] FROM mgrepl.configured() c" \
	" FULL JOIN (SELECT e FROM pg_catalog.pg_roles, pg_catalog.unnest(rolconfig) item," \
	"  pg_catalog.regexp_match(item, '^" MG_ENTRY_PREFIX "([^=]+)=(.*)$') e" \
	"  WHERE rolname = '" MG_ENTRY_ROLE "' AND e IS NOT NULL) entries" \
	" ON e[1] = pg_catalog.lower(c.name COLLATE \"C\") ORDER BY 1"

bool
mg_value_is_sealed(const char *value)
{
	return value != NULL && strncmp(value, MG_SEAL_PREFIX, strlen(MG_SEAL_PREFIX)) == 0;
}

bool
mg_entry_is_sealed(const char *entry)
{
	return mg_value_is_sealed(mg_entry_value(entry));
}

const char *
mg_entry_value(const char *entry)
{
	const char *space = entry != NULL ? strchr(entry, ' ') : NULL;

	return space != NULL ? space + 1 : NULL;
}

PGresult *
mg_donor_settings(PGconn *conn, mg_trouble *trouble)
{
	return mg_donor_query(conn, SETTINGS_SQL, NULL,
						  "See the donor's server log. After an upgrade, run "
						  "ALTER EXTENSION mgrepl UPDATE there.", trouble);
}

mg_donor_setting
mg_donor_setting_at(const PGresult *rows, int row)
{
	mg_donor_setting setting = {
		.name = PQgetvalue(rows, row, 0),
		.value = PQgetisnull(rows, row, 1) ? NULL : PQgetvalue(rows, row, 1),
		.source = PQgetvalue(rows, row, 2),
		.entry = PQgetisnull(rows, row, 3) ? NULL : PQgetvalue(rows, row, 3)
	};

	return setting;
}
