/*
 * cli/inspect/status.c - the state of a node and the members that it sees; and a running
 * transfer until it ends.  All of it is what the views mgrepl.status,
 * mgrepl.members, mgrepl.member_health, mgrepl.backup_chains and mgrepl.transfer_progress
 * show.  group_status.h adds the node groups.
 */
#include "cli/command.h"

#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "fe_utils/mbprint.h"

#include "cli/inspect/group_status.h"

#define LOOK_MS				500
#define AWAY_S				60			/* a joiner's server restarts with its new data */
#define TRANSFERS_MAX		8

/* ---- status ---- */

/* Row -1 has the headings. */
static const char *
cell(const PGresult *rows, int row, int column)
{
	return row < 0 ? PQfname(rows, column) : PQgetvalue(rows, row, column);
}

static int
width_of(const char *text)
{
	return pg_wcswidth(text, strlen(text), pg_char_to_encoding("UTF8"));
}

/* printQuery() has no format with this documented layout. */
static void
print_table(PGresult *rows)
{
	int			n = PQnfields(rows);
	int		   *widths = pg_malloc0(n * sizeof(int));

	for (int r = -1; r < PQntuples(rows); r++)
		for (int c = 0; c < n; c++)
			widths[c] = Max(widths[c], width_of(cell(rows, r, c)));
	for (int r = -1; r < PQntuples(rows); r++)
	{
		for (int c = 0; c < n - 1; c++)
			printf("%s%*s", cell(rows, r, c), widths[c] - width_of(cell(rows, r, c)) + 2, "");
		puts(cell(rows, r, n - 1));
	}
	free(widths);
}

/* Prints nothing if no node is known to archive. */
static bool
print_chains(PGconn *conn)
{
	PGresult   *rows = cli_query(conn,
								 "SELECT node AS name, CASE WHEN state IN ('continuous', 'off') THEN state"
								 "  ELSE coalesce(pg_catalog.upper(state), 'unknown') END AS \"backup chain\","
								 " pg_catalog.date_trunc('second', last_backup) AS \"last base backup\","
								 " pg_catalog.date_trunc('second', last_archived) AS \"last archived\""
								 " FROM mgrepl.backup_chains"
								 " WHERE EXISTS (SELECT FROM mgrepl.backup_chains WHERE state <> 'off') ORDER BY 1", 0, NULL);

	if (PQntuples(rows) > 0)
	{
		putchar('\n');
		print_table(rows);
	}
	PQclear(rows);
	return rows != NULL;
}

static bool
print_json(PGconn *conn)
{
	PGresult   *groups = cli_groups_json(conn);
	const char *of_groups = groups != NULL ? PQgetvalue(groups, 0, 0) : NULL;
	PGresult   *rows = groups == NULL ? NULL : cli_query(conn,
								 "SELECT pg_catalog.jsonb_pretty($1::jsonb || pg_catalog.jsonb_build_object("
								 "'status', (SELECT pg_catalog.jsonb_object_agg(s.name, s.value) FROM mgrepl.status s),"
								 "'members', (SELECT coalesce(pg_catalog.jsonb_agg(pg_catalog.to_jsonb(m) ORDER BY m.id), '[]') FROM mgrepl.members m),"
								 "'health', (SELECT coalesce(pg_catalog.jsonb_agg(pg_catalog.to_jsonb(h) ORDER BY h.name), '[]') FROM mgrepl.member_health h),"
								 "'backup_chains', (SELECT coalesce(pg_catalog.jsonb_agg(pg_catalog.to_jsonb(b)), '[]') FROM mgrepl.backup_chains b),"
								 "'transfers', (SELECT coalesce(pg_catalog.jsonb_agg(pg_catalog.to_jsonb(t)), '[]') FROM mgrepl.transfer_progress t)))",
								 1, &of_groups);

	PQclear(groups);
	if (rows != NULL)
		puts(PQgetvalue(rows, 0, 0));
	PQclear(rows);
	return rows != NULL;
}

static bool
print_text(PGconn *conn)
{
	PGresult   *status = cli_query(conn,
								   "SELECT v.label, s.value FROM mgrepl.status s JOIN (VALUES"
								   " (1, 'node', 'node_name'), (2, 'state', 'node_state'), (3, 'reason', 'node_state_reason'),"
								   " (4, 'cluster', 'cluster_name'), (5, 'GTID', 'gtid'), (6, 'members', 'cluster_size'),"
								   " (7, 'leader', 'leader'), (8, 'epoch', 'epoch'), (9, 'branch', 'branch'), (10, 'quorum', 'quorum'),"
								   " (11, 'MISSING', 'missing_transactions')) AS v (n, label, name) ON s.name = v.name"
								   " WHERE s.value IS NOT NULL ORDER BY v.n", 0, NULL);
	PGresult   *members = status == NULL ? NULL :
		cli_query(conn,
						  "SELECT coalesce(m.name, h.name) || CASE WHEN m.is_self THEN ' *' ELSE '' END AS name,"
						  " coalesce(m.address, h.address) AS address,"
						  " CASE WHEN m.is_leader THEN 'leader' WHEN m.role = 'data' THEN 'follower' ELSE coalesce(m.role, h.role) END AS role,"
						  " CASE WHEN m.synced THEN 'yes' ELSE 'no' END AS synced, m.weight, m.segment,"
						  " CASE WHEN m.role = 'data' THEN m.committed::text ELSE '' END AS committed,"
						  " CASE WHEN m.is_self THEN '' ELSE m.silent_ms::text || ' ms' END AS silent,"
						  " CASE WHEN h.condition = 'ok' THEN 'ok' ELSE pg_catalog.upper(h.condition) END || CASE"
						  "  WHEN h.condition = 'lagging' THEN pg_catalog.format(' by %s writesets, %s s', h.behind, h.behind_seconds::bigint)"
						  "  ELSE coalesce(' since ' || pg_catalog.date_trunc('second', h.absent_since), '') END AS condition"
						  " FROM mgrepl.members m FULL JOIN mgrepl.member_health h ON h.name = m.name AND h.address = m.address"
						  " ORDER BY m.id, h.name", 0, NULL);

	for (int r = 0; status != NULL && r < PQntuples(status); r++)
		printf("%-8s %s\n", PQgetvalue(status, r, 0), PQgetvalue(status, r, 1));
	if (members != NULL && PQntuples(members) > 0)
	{
		putchar('\n');
		print_table(members);
	}
	PQclear(status);
	PQclear(members);
	return members != NULL && print_chains(conn) && cli_groups_print(conn, print_table);
}

/* Once; the exit code. */
static int
show(const cli_target *target, bool json)
{
	PGconn	   *conn = cli_connect(target);
	char		primary[16] = "";
	int			code = CLI_FAILED;

	if (conn == NULL)
		return CLI_NO_SERVER;
	if (!cli_check_extension(conn))
		code = PQstatus(conn) == CONNECTION_OK ? CLI_REFUSED : CLI_FAILED;
	else if (json ? print_json(conn) : print_text(conn))
	{
		(void) cli_value(conn, "SELECT value FROM mgrepl.status WHERE name = 'primary'", NULL, primary, sizeof(primary));
		code = strcmp(primary, "on") == 0 ? CLI_DONE : CLI_NO_PRIMARY;
	}
	PQfinish(conn);
	return code;
}

static bool as_json;
static double pause_s;

static bool
take_pause(const char *name, const char *value)
{
	pause_s = value != NULL ? atof(value) : 1;
	if (pause_s > 0 && pause_s <= 86400)
		return true;
	cli_error("--%s: \"%s\" is not a number of seconds", name, value);
	return false;
}

static int
run_status(cli_target *target, const char *const *args)
{
	int			code;

	if (pause_s > 0)
		cli_catch_signals();
	for (;;)
	{
		/* A terminal shows the present state alone. */
		if (pause_s > 0 && isatty(STDOUT_FILENO))
			printf("\033[H\033[J");
		code = show(target, as_json);
		if (pause_s > 0)
			putchar('\n');
		(void) fflush(stdout);
		if (pause_s <= 0 || cli_interrupted || ferror(stdout))
			return code;
		(void) poll(NULL, 0, (int) (pause_s * 1000));
		if (cli_interrupted)
			return code;
	}
}

const cli_command cli_status_command = {
	"status", "shows the state of a node and the members it sees",
	"[--json] [--watch[=SECONDS]] [CONNECTION]",
	.options = CLI_OPTIONS(
		{"json", 'j', "print the full contents of the views as JSON",.flag = &as_json},
		{"watch[=S]", 'w', "repeat every S seconds (default: 1) until interrupted",
			.take = take_pause},
		{.include = cli_connection_options}),
	.run = run_status
};

/* ---- progress ---- */

typedef struct watched
{
	char		name[256];		/* role, peer and phase */
	bool		seen;
	cli_progress progress;
} watched;

static watched transfers[TRANSFERS_MAX];
static int	n_transfers = 0;

static void
watch_row(PGresult *rows, int r, bool alone)
{
	char		name[sizeof(transfers[0].name)] = "";
	bool		donor = strcmp(PQgetvalue(rows, r, 0), "donor") == 0;
	watched    *w = NULL;

	(void) cli_append(name, sizeof(name), "%s %.100s, %.60s", donor ? "to" : "from",
					  PQgetisnull(rows, r, 1) ? "?" : PQgetvalue(rows, r, 1), PQgetvalue(rows, r, 2));
	for (int i = 0; i < n_transfers && w == NULL; i++)
		if (strcmp(transfers[i].name, name) == 0)
			w = &transfers[i];
	if (w == NULL)
	{
		if (n_transfers == TRANSFERS_MAX)
			n_transfers = 0;
		w = &transfers[n_transfers++];
		memcpy(w->name, name, sizeof(w->name));
		cli_progress_begin(&w->progress, w->name);
		if (w->progress.terminal)
			printf("\r\033[K%s\n", name);
	}
	w->progress.terminal = w->progress.terminal && alone;
	cli_progress_show(&w->progress, strtoull(PQgetvalue(rows, r, 3), NULL, 10), strtoull(PQgetvalue(rows, r, 4), NULL, 10));
}

/* How many transfers run; -1: the connection is lost; -2: it cannot be told (said).  The error of one that failed, in `error`. */
static int
look(PGconn *conn, char *error, size_t cap)
{
	static const char *sql =
		"SELECT role, peer, phase, coalesce(bytes_done, 0), coalesce(bytes_total, 0), error, phase IN ('failed', 'none')"
		" FROM mgrepl.transfer_progress ORDER BY 1, 2";
	PGresult   *rows = cli_exec(conn, sql);
	int			running = 0;

	if (PQresultStatus(rows) != PGRES_TUPLES_OK)
	{
		PQclear(rows);
		if (PQstatus(conn) != CONNECTION_OK)
			return -1;
		PQclear(cli_query(conn, sql, 0, NULL));	/* says why */
		return -2;
	}
	error[0] = '\0';
	for (int r = 0; r < PQntuples(rows); r++)
	{
		if (PQgetvalue(rows, r, 6)[0] == 't')
		{
			if (strcmp(PQgetvalue(rows, r, 2), "failed") == 0)
				(void) cli_append(error, cap, "%s", PQgetisnull(rows, r, 5) ? "the transfer failed" : PQgetvalue(rows, r, 5));
			continue;
		}
		running++;
		watch_row(rows, r, PQntuples(rows) == 1);
	}
	PQclear(rows);
	return running;
}

static PGconn *
connect_again(const cli_target *target)
{
	cli_target	quiet = *target;
	time_t		until = time(NULL) + AWAY_S;

	quiet.quiet = true;
	cli_say("the server is unreachable; it may be restarting with its new data");
	while (!cli_interrupted && time(NULL) < until)
	{
		PGconn	   *conn = cli_connect(&quiet);

		if (conn != NULL)
			return conn;
		(void) poll(NULL, 0, LOOK_MS);
	}
	return cli_connect(target);	/* says why not */
}

static int
watch(PGconn **conn, const cli_target *target, bool once)
{
	char		error[CLI_TEXT_MAX];
	bool		any = false;

	for (;;)
	{
		int			running = look(*conn, error, sizeof(error));

		if (running == -2)
			return CLI_FAILED;
		if (running == -1)
		{
			PQfinish(*conn);
			*conn = any ? connect_again(target) : NULL;
			if (*conn == NULL)
				return CLI_NO_SERVER;
			continue;
		}
		any = any || running > 0;
		if (running == 0 || once)
			break;
		(void) poll(NULL, 0, LOOK_MS);
		if (cli_interrupted)
			return CLI_FAILED;
	}
	for (int i = 0; i < n_transfers; i++)
		if (transfers[i].progress.terminal)
			putchar('\n');
	if (error[0] != '\0')
	{
		cli_error("the last transfer failed: %s", error);
		return CLI_FAILED;
	}
	if (!once)
		cli_say(any ? "no transfer is running any more" : "no transfer is running");
	return CLI_DONE;
}

static bool once;

static int
run_progress(cli_target *target, const char *const *args)
{
	PGconn	   *conn = cli_connect(target);
	int			code;

	if (conn == NULL)
		return CLI_NO_SERVER;
	cli_catch_signals();
	code = watch(&conn, target, once);
	PQfinish(conn);
	return code;
}

const cli_command cli_progress_command = {
	"progress", "watches the state transfers of a node until they end",
	"[--once] [CONNECTION]",
	.options = CLI_OPTIONS(
		{"once", '1', "print the current state and exit",.flag = &once},
		{.include = cli_connection_options}),
	.run = run_progress
};
