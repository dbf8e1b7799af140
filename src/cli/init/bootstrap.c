/*
 * cli/init/bootstrap.c - see bootstrap.h.
 *
 * A file in the data directory marks a run that has reached the bootstrap but not its end.  It has
 * the options of that run, followed by the name of the main database.  Backups and state transfers
 * omit it because of its name.
 */
#include "cli/init/bootstrap.h"

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cli/invite.h"
#include "host/os/clock.h"

#define UNFINISHED_FILE		"pgsql_tmp.mgrepl_init"

/* CREATE EXTENSION blocks writers while it waits for a lock, so each wait is limited. */
#define LOCK_TIMEOUT		"2s"
#define LOCK_PAUSE_MS		2000

/* ---- the extension ---- */

/* Names the writers that have been open for longer than one attempt to lock their tables. */
static void
report_blockers(PGconn *conn)
{
	PGresult   *rows = cli_query(conn,
		"SELECT DISTINCT CASE WHEN l.pid IS NULL THEN 'a prepared transaction'"
		" ELSE format('the transaction of pid %s, user %I', l.pid, coalesce(usename, '')) END"
		" FROM pg_locks l LEFT JOIN pg_stat_activity a USING (pid) WHERE locktype = 'relation'"
		" AND granted AND mode NOT IN ('AccessShareLock', 'RowShareLock')"
		" AND database = (SELECT oid FROM pg_database WHERE datname = current_database())"
		" AND (l.pid IS NULL OR xact_start < now() - interval '" LOCK_TIMEOUT "') LIMIT 5",
		0, NULL);

	for (int i = 0; i < PQntuples(rows); i++)
		cli_say("waiting for %s", PQgetvalue(rows, i, 0));
	if (PQntuples(rows) == 0)
		cli_say("waiting for a moment to lock all tables");
	PQclear(rows);
}

static bool
has_state(const PGresult *result, const char *sqlstate)
{
	const char *state = PQresultErrorField(result, PG_DIAG_SQLSTATE);

	return state != NULL && strcmp(state, sqlstate) == 0;
}

/* Returns the result of the last attempt.  An attempt ends at a lock timeout or a deadlock. */
static PGresult *
create_extension(PGconn *conn, int timeout_s)
{
	int64_t		end = mg_clock_monotonic_us() + timeout_s * INT64_C(1000000);

	for (;;)
	{
		PGresult   *result = cli_exec(conn, "SET LOCAL lock_timeout = '" LOCK_TIMEOUT "';"
									  " SET LOCAL client_min_messages = warning;"
									  " CREATE EXTENSION IF NOT EXISTS mgrepl");

		if (!has_state(result, "55P03") && !has_state(result, "40P01"))
			return result;
		report_blockers(conn);
		if (!mg_wait(-1, 0, LOCK_PAUSE_MS) || mg_clock_monotonic_us() > end)
			return result;
		PQclear(result);
	}
}

/* ---- an unfinished run ---- */

static bool
mark_unfinished(const init_plan *p)
{
	char		path[CLI_PATH_MAX];
	char		text[sizeof(p->options) + sizeof(p->database)];

	snprintf(text, sizeof(text), "%s%s", p->options, p->database);
	cli_server_path(&p->node.server, UNFINISHED_FILE, path);
	if (cli_write_file(path, text, strlen(text), 0600))
		return true;
	cli_error("could not write file \"%s\": %m", path);
	return false;
}

static bool
is_only_member(PGconn *conn)
{
	PGresult   *row = cli_exec(conn, "SELECT WHERE mgrepl.gtid() IS NOT NULL"
							   " AND (SELECT count(*) FROM mgrepl.voters) <= 1");
	bool		found = PQntuples(row) == 1;

	PQclear(row);
	return found;
}

PGconn *
init_find_unfinished(const init_plan *p)
{
	char		path[CLI_PATH_MAX];
	char	   *text = cli_read_file(cli_server_path(&p->node.server, UNFINISHED_FILE, path));
	const char *last_line = text != NULL ? strrchr(text, '\n') : NULL;
	size_t		len = strlen(p->options);
	PGconn	   *conn = NULL;

	if (last_line != NULL && (size_t) (last_line + 1 - text) == len &&
		memcmp(text, p->options, len) == 0)
		conn = init_connect(p, last_line + 1, true);
	free(text);
	if (conn != NULL && is_only_member(conn))
		return conn;
	PQfinish(conn);
	return NULL;
}

/* ---- the cluster ---- */

/* The timeout limits the wait for the open transactions of the further databases. */
static bool
create_cluster(const init_plan *p, PGconn *conn)
{
	char	   *timeout = psprintf("%ds", p->node.server.timeout_s);
	PGresult   *set = cli_query(conn, "SELECT set_config('statement_timeout', $1, false),"
								" set_config('mgrepl.transfer_networks', $2, false)", 2,
								(const char *const[]) {timeout, p->networks});
	bool		good = set != NULL && mark_unfinished(p) && !cli_interrupted &&
		cli_execute(conn, "SELECT mgrepl.bootstrap()");

	PQclear(set);
	free(timeout);
	return good;
}

static bool
print_databases(PGconn *conn)
{
	char		further[CLI_TEXT_MAX];

	if (!init_show(conn, "mgrepl.databases", further))
		return false;
	cli_say("database \"%s\" is replicated%s%s", PQdb(conn),
			further[0] != '\0' ? ", and so are further databases: " : "",
			strcmp(further, "*") == 0 ? "all" : further);
	return true;
}

static bool
print_join_command(const char *name, void *conn)
{
	return cli_print_join_command(conn, name, NULL);
}

bool
init_finish(const init_plan *p, PGconn *conn)
{
	char		path[CLI_PATH_MAX];

	if (print_databases(conn) && cli_server_wait_synced(&p->node.server, conn, p->node.name) &&
		init_plan_each_invited(p, print_join_command, conn))
	{
		(void) unlink(cli_server_path(&p->node.server, UNFINISHED_FILE, path));
		return true;
	}
	cli_hint("The cluster exists. Repeat this command to invite the other nodes; it will not "
			 "restart the server.");
	return false;
}

init_outcome
init_bootstrap(const init_plan *p)
{
	PGconn	   *conn = init_connect(p, p->database, false);
	PGresult   *created;
	init_outcome outcome;

	if (conn == NULL)
		return INIT_NOT_SERVING;
	created = create_extension(conn, p->node.server.timeout_s);

	/* While the provider cannot start, all statements on tables fail with this code. */
	outcome = has_state(created, "57P03") ? INIT_NOT_SERVING : INIT_SERVING;
	created = cli_check_result(conn, created);
	if (created != NULL && create_cluster(p, conn))
		outcome = init_finish(p, conn) ? INIT_DONE : INIT_SERVING;
	else if (outcome == INIT_SERVING)
		cli_hint("The server is running, but not in a cluster. Correct the cause and repeat "
				 "this command.");
	PQclear(created);
	PQfinish(conn);
	return outcome;
}
