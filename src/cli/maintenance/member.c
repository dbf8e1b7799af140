/*
 * cli/maintenance/member.c - see member.h.
 *
 * An address can lead to another node than expected, so each new session is asked for its name.
 */
#include "cli/maintenance/member.h"

#include <libpq-events.h>
#include <pwd.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define RECONNECT_MS	500

/* The keepalives end the session, and with it its turn, if this machine vanishes. */
static const char session_sql[] =
"SELECT pg_catalog.set_config(n, v, false) FROM (VALUES"
" ('search_path', 'pg_catalog'), ('application_name', 'mgreplctl'),"
" ('tcp_keepalives_idle', '60'), ('tcp_keepalives_interval', '10'),"
" ('mgrepl.replicate', 'on'), ('mgrepl.osu_method', 'TOI')) s (n, v)"
" WHERE pg_catalog.current_setting('is_superuser')::pg_catalog.bool"
" OR NOT pg_catalog.starts_with(n, 'mgrepl.')";

/* Only the host of a former member is known.  Its port is probably the same as this server's. */
static const char address_sql[] =
"SELECT btrim(a[1], '[]'), a[2] FROM mgrepl.member_health h LEFT JOIN mgrepl.members m"
" USING (name), regexp_match(coalesce(nullif(m.sql_address, ''),"
"  rtrim(h.address, '0123456789') || current_setting('port')), '(.*):(.*)') a"
" WHERE name = $1 AND h.role = 'data' AND a IS NOT NULL";

bool
cli_pause(int ms)
{
	if (mg_wait(-1, 0, ms))
		return true;
	cli_error("interrupted");
	return false;
}

/* libpq keeps the node's name with the connection, under the address of this function. */
static int
name_owner(PGEventId event, void *info, void *name)
{
	if (event == PGEVT_CONNDESTROY)
		free(name);
	return true;
}

const char *
cli_member_name(const PGconn *conn)
{
	return PQinstanceData(conn, name_owner);
}

bool
cli_member_is_local(const PGconn *conn)
{
	return PQhost(conn)[0] == '/' || PQhost(conn)[0] == '@';
}

bool
cli_member_test(PGconn *conn, const char *sql, bool *result)
{
	char		value[2] = "";
	bool		good = cli_value(conn, sql, NULL, value, sizeof(value));

	*result = value[0] == 't';
	return good;
}

bool
cli_member_is_active(PGconn *conn, bool *result)
{
	return cli_member_test(conn, "SELECT value IN ('SYNCED', 'DONOR') FROM mgrepl.status"
						   " WHERE name = 'node_state'", result);
}

/* Sets up a new session, or closes it and returns NULL.  Both arguments can be NULL. */
static PGconn *
prepare(PGconn *conn, const char *expected)
{
	char		name[CLI_PATH_MAX];
	char	   *copy = NULL;

	if (conn != NULL && cli_execute(conn, session_sql) &&
		cli_value(conn, "SELECT concat(current_setting('mgrepl.node_name', true))", NULL, name,
				  sizeof(name)))
	{
		if (expected != NULL && strcmp(name, expected) != 0)
		{
			cli_error("host %s, port %s leads to node \"%s\" instead of \"%s\"", PQhost(conn),
					  PQport(conn), name, expected);
			cli_hint("Connect directly to that node with --host and --port.");
		}
		else if ((copy = strdup(name)) == NULL ||
				 !PQregisterEventProc(conn, name_owner, "node name", copy))
			cli_error("out of memory");
		else
		{
			(void) PQsetInstanceData(conn, name_owner, copy);
			return conn;
		}
	}
	free(copy);
	PQfinish(conn);
	return NULL;
}

PGconn *
cli_node_connect(const cli_server *server, const cli_target *target)
{
	unsetenv("PGDATABASE");
	return prepare(cli_server_connect(server, target), NULL);
}

bool
cli_member_hint_password(const PGconn *conn)
{
	const struct passwd *account = getpwuid(geteuid());

	if (PQstatus(conn) == CONNECTION_OK || !PQconnectionNeedsPassword(conn))
		return false;
	cli_hint("Add the line \"%s:%s:*:%s:PASSWORD\" to ~%s/.pgpass, which must have mode 0600. "
			 "If the role has no password, set one with \\password in psql.", PQhost(conn),
			 PQport(conn), PQuser(conn), account != NULL ? account->pw_name : "");
	return true;
}

/* Like prepare(), for a connection attempt whose failure has not been reported. */
static PGconn *
accept_attempt(PGconn *conn, const char *name)
{
	const char *error = PQerrorMessage(conn);

	if (PQstatus(conn) == CONNECTION_OK)
		return prepare(conn, name);
	cli_error("could not connect to node \"%s\": %.*s", name, (int) strcspn(error, "\n"), error);
	if (!cli_member_hint_password(conn))
		cli_hint("Its server must run and admit user \"%s\" from this machine; see mgreplctl hba. "
				 "Otherwise, run the command on the node's machine.", PQuser(conn));
	PQfinish(conn);
	return NULL;
}

PGconn *
cli_member_open(PGconn *first, const char *host, const char *port, const char *name)
{
	return accept_attempt(cli_connect_alike(first, host, port), name);
}

/*
 * Will the session's address still lead to its node when that is drained?  That is certain only if
 * the server has accepted the connection on the same address.
 */
static bool
is_direct(PGconn *conn)
{
	char		port[16];

	return cli_member_is_local(conn) ||
		(cli_value(conn, "SELECT concat(CASE host(inet_server_addr()) WHEN $1"
				   " THEN inet_server_port() END)", PQhostaddr(conn), port, sizeof(port)) &&
		 strcmp(port, PQport(conn)) == 0);
}

int
cli_member_reach(PGconn *entry, const char *name, PGconn **conn)
{
	bool		is_entry = strcmp(name, cli_member_name(entry)) == 0;
	PGresult   *row = cli_query(entry, address_sql, 1, &name);

	*conn = NULL;
	if (row == NULL)
		return CLI_FAILED;
	if (PQntuples(row) > 0 && !(is_entry && cli_member_is_local(entry)))
		*conn = cli_connect_alike(entry, PQgetvalue(row, 0, 0), PQgetvalue(row, 0, 1));
	PQclear(row);
	if (is_entry && PQstatus(*conn) != CONNECTION_OK && (*conn == NULL || is_direct(entry)))
	{
		PQfinish(*conn);
		*conn = cli_connect_alike(entry, PQhost(entry), PQport(entry));
	}
	if (*conn == NULL)
	{
		cli_error("node \"%s\" knows no data node \"%s\"", cli_member_name(entry), name);
		cli_hint("mgreplctl status lists the nodes.");
		return CLI_REFUSED;
	}
	*conn = accept_attempt(*conn, name);
	return *conn != NULL ? CLI_DONE : CLI_NO_SERVER;
}

int
cli_member_connect(const cli_target *target, const char *name, PGconn **conn)
{
	PGconn	   *entry = prepare(cli_connect(target), NULL);
	int			code;

	*conn = entry;
	if (entry == NULL)
		return CLI_NO_SERVER;
	if (name == NULL)
		return CLI_DONE;
	code = cli_member_reach(entry, name, conn);
	PQfinish(entry);
	return code;
}

bool
cli_member_reconnect(PGconn **conn, int timeout_s)
{
	int64_t		end = CLI_NOW_MS() + timeout_s * INT64_C(1000);
	PGconn	   *next = NULL;
	cli_progress progress;

	cli_progress_step(&progress, "server start", "attempts");
	do
	{
		PQfinish(next);
		next = cli_connect_alike(*conn, PQhost(*conn), PQport(*conn));
		cli_progress_show(&progress, progress.done + 1, 0);
	} while (PQstatus(next) != CONNECTION_OK && CLI_NOW_MS() < end && cli_pause(RECONNECT_MS));
	next = accept_attempt(next, cli_member_name(*conn));
	if (next == NULL)
		return false;
	PQfinish(*conn);
	*conn = next;
	return true;
}
