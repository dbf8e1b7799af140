/*
 * cli/tls.c - see tls.h.
 */
#include "cli/tls.h"

#include <stdlib.h>
#include <string.h>

#include "sst/donor.h"

/* The options of --dbname, which may be a plain name, as a connection string to be freed. */
static char *
options_of(const cli_target *target)
{
	const char *given = target->conninfo != NULL ? target->conninfo : "";

	if (given[0] == '\0' || strchr(given, '=') != NULL || strstr(given, "://") != NULL)
		return pg_strdup(given);
	return mg_conninfo((const char *const[]) {"dbname", given, NULL});
}

/* Adds the `stricter` options to the target's `own`, and frees both.  True if there were any. */
static bool
tighten(cli_target *target, char *own, char *stricter)
{
	bool		changes = stricter[0] != '\0';

	if (changes)
		target->conninfo = mg_options_join(own, stricter);
	free(own);
	free(stricter);
	return changes;
}

void
cli_tls_require_binding(cli_target *target)
{
	char	   *own = options_of(target);

	(void) tighten(target, own, mg_tls_binding(own));
}

/* Reads a member's mgrepl.sst_conninfo, which is "" if the role may not see it. */
static bool
read_member_options(PGconn *conn, char to[CLI_TEXT_MAX])
{
	if (cli_value(conn, MG_TLS_MEMBER_OPTIONS_SQL, NULL, to, CLI_TEXT_MAX))
		return true;
	cli_error("could not read mgrepl.sst_conninfo of the member at %s", PQhost(conn));
	return false;
}

/* Connect without the role that ALTER ROLE ... SET ROLE may have chosen, which hides settings. */
static PGconn *
connect_as_user(const cli_target *target)
{
	PGconn	   *conn = cli_connect(target);
	mg_trouble	trouble;

	if (conn == NULL || mg_donor_as_user(conn, &trouble))
		return conn;
	cli_error("%s", trouble.error);
	PQfinish(conn);
	return NULL;
}

PGconn *
cli_tls_connect(cli_target *target)
{
	PGconn	   *conn = connect_as_user(target);
	char		wanted[CLI_TEXT_MAX];
	PQconninfoOption *used;
	char	   *own;
	bool		changed;

	if (conn == NULL || PQhostaddr(conn)[0] == '\0')
		return conn;
	if (!read_member_options(conn, wanted))
	{
		PQfinish(conn);
		return NULL;
	}
	used = PQconninfo(conn);
	own = options_of(target);
	changed = tighten(target, own, mg_tls_stricter(own, used, wanted));
	PQconninfoFree(used);
	if (!changed)
		return conn;
	PQfinish(conn);
	conn = connect_as_user(target);
	if (conn == NULL)
		cli_hint("The TLS options in the member's mgrepl.sst_conninfo also apply to this command. "
				 "If the root certificate has another path on this machine, set PGSSLROOTCERT.");
	return conn;
}
