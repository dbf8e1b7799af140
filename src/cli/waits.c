/*
 * cli/waits.c - see waits.h.
 */
#include "cli/waits.h"

#include <stdarg.h>

#include "host/os/clock.h"

/* A statement that waits for no lock is mentioned only after this long. */
#define SLOW_S	10

/* A visitor is a worker that acts for a statement in another database. */
static const char blockers_sql[] =
"SELECT DISTINCT CASE blocker WHEN 0 THEN 'a prepared transaction'"
" ELSE format('the transaction of pid %s, user %I, database %I', blocker,"
"  coalesce(b.usename, ''), coalesce(b.datname, '')) END"
" FROM pg_stat_activity own JOIN pg_stat_activity w ON w.pid = own.pid"
"  OR (w.backend_type = 'mgrepl visitor' AND w.backend_start >= own.query_start)"
" CROSS JOIN unnest(pg_blocking_pids(w.pid)) blocker"
" LEFT JOIN pg_stat_activity b ON b.pid = blocker WHERE own.pid = $1 LIMIT 5";

static const char activity_sql[] =
"SELECT format('the statement of pid %s, which %s', pid,"
" coalesce('has the wait event ' || wait_event_type || '/' || wait_event, 'is running'))"
" FROM pg_stat_activity WHERE pid = $1 AND state = 'active'";

/* Prints each row as something that the statement of `conn` waits for.  Returns their number. */
static int
print_rows(PGconn *conn, PGconn *observer, const char *sql)
{
	char		pid[16];
	PGresult   *rows;
	int			n;

	snprintf(pid, sizeof(pid), "%d", PQbackendPID(conn));
	rows = cli_exec_params(observer, sql, 1, (const char *const[]) {pid});
	n = PQntuples(rows);
	for (int i = 0; i < n; i++)
		cli_error("waiting for %s, on %s:%s", PQgetvalue(rows, i, 0), PQhost(conn), PQport(conn));
	PQclear(rows);
	return n;
}

static void
explain(PGconn *conn, bool is_slow)
{
	PGconn	   *observer = cli_connect_alike(conn, PQhost(conn), PQport(conn));

	/* A pooler would pass a session's setting on to an application. */
	PGresult   *begun = cli_exec(observer, "BEGIN; SET LOCAL search_path = pg_catalog, pg_temp");

	if (PQresultStatus(begun) == PGRES_COMMAND_OK &&
		print_rows(conn, observer, blockers_sql) == 0 && is_slow)
		(void) print_rows(conn, observer, activity_sql);
	PQclear(begun);
	cli_rollback(observer);
	PQfinish(observer);
}

void
cli_waits_explain(const cli_statement *statement, int seconds)
{
	for (int i = 0; !cli_quiet && i < statement->n_conns; i++)
		if (PQtransactionStatus(statement->conns[i]) == PQTRANS_ACTIVE)
			explain(statement->conns[i], seconds >= SLOW_S && statement->show_progress == NULL);
}

void
cli_waits_mention(int64_t *due_us, const char *format,...)
{
	int64_t		now_us = mg_clock_monotonic_us();
	char		what[CLI_TEXT_MAX];
	va_list		args;

	if (*due_us == 0)
		*due_us = now_us + CLI_FIRST_MENTION_US;
	if (cli_quiet || now_us < *due_us)
		return;
	*due_us = now_us + CLI_NEXT_MENTION_US;
	va_start(args, format);
	(void) vsnprintf(what, sizeof(what), format, args);
	va_end(args);
	cli_error("waiting for %s", what);
}
