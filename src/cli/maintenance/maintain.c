/*
 * cli/maintenance/maintain.c - runs VACUUM FULL, CLUSTER or REINDEX on one node after the other.
 *
 * Each node is drained, so that it has no clients to block.  It is also desynced, so that its
 * appliers wait for the command, and the other nodes do not wait for them.  One session holds the
 * node's turn and reports progress.  A second one runs the command in the user's database.
 */
#include <ctype.h>
#include <stdlib.h>
#include <string.h>

#include "cli/command.h"
#include "cli/maintenance/drain.h"
#include "cli/waits.h"

#define PROGRESS_MS		500
#define CURRENT_MS		500		/* a node is current if its backlog takes no longer */
#define RECONNECT_S		10

typedef struct member
{
	PGconn	   *control;		/* a session of member.h; NULL if the node is absent */
	bool		was_drained;
	bool		was_desynced;
} member;

static int	drain_timeout_s = CLI_DRAIN_TIMEOUT_S;
static int	timeout_s = 3600;
static const char *only_node;

/* The command that is running, for show_progress() */
static struct
{
	PGconn	   *control;
	char		pid[16];
	char		step[256];		/* the title of "progress" */
	cli_progress progress;
	int64_t		ask_ms;			/* when the server is asked next */
}			running;

/* With the leader last, the leadership moves once. */
static const char nodes_sql[] =
"SELECT name, m.id IS NOT NULL FROM mgrepl.member_health h LEFT JOIN mgrepl.members m USING (name)"
" WHERE h.role = 'data' AND name = coalesce($1, name) ORDER BY is_leader, name";

/* VACUUM skips the tables of other roles with only a warning. */
static const char unable_sql[] =
"SELECT 'maintain requires a superuser', 'Use --username.'"
" WHERE current_setting('is_superuser') = 'off'"
" UNION ALL SELECT format('node \"%s\" is %s', " CLI_SELF ", value),"
" 'Repeat the command when it is SYNCED, or name another node with --node.'"
" FROM mgrepl.status WHERE name = 'node_state' AND value NOT IN ('SYNCED', 'DONOR')";

/*
 * The command must find its table as it would in psql.  CLUSTER ... USING replicates its choice of
 * index, which needs the clients' mode so as not to abort their transactions.  The notice that the
 * command has run on one node only would be misleading here.
 */
static const char session_sql[] =
"SET mgrepl.replicate = on; SET mgrepl.osu_method = 'TOI'; SET client_min_messages = warning;"
" RESET mgrepl.mode; RESET search_path";

/* A command that rebuilds indexes after a table has a row in both of the first two views. */
static const char progress_sql[] =
"SELECT phase, done, total FROM ("
" SELECT 1, pid, phase, blocks_done, blocks_total FROM pg_stat_progress_create_index UNION ALL"
" SELECT 2, pid, phase, heap_blks_scanned, heap_blks_total FROM pg_stat_progress_cluster UNION ALL"
" SELECT 3, pid, phase, heap_blks_scanned, heap_blks_total FROM pg_stat_progress_vacuum"
") p (n, pid, phase, done, total) WHERE pid = $1 ORDER BY n LIMIT 1";

/* ---- the command ---- */

static bool
is_maintenance(const char *sql)
{
	static const char *const verbs[] = {"VACUUM", "CLUSTER", "REINDEX", "REPACK"};
	size_t		len = 0;

	sql += strspn(sql, " \t\r\n");
	while (isalnum((unsigned char) sql[len]) || sql[len] == '_')
		len++;
	for (size_t i = 0; i < lengthof(verbs); i++)
		if (len == strlen(verbs[i]) && pg_strncasecmp(sql, verbs[i], len) == 0)
			return true;
	return false;
}

static PGconn *
connect_database(PGconn *control)
{
	const char *database = cli_named_database[0] != '\0' ? cli_named_database : PQdb(control);
	PGconn	   *conn = cli_connect_database(control, database, "mgreplctl");
	PGresult   *result = conn != NULL ? cli_check_result(conn, cli_exec(conn, session_sql)) : NULL;
	bool		good = result != NULL;

	PQclear(result);
	if (good)
		return conn;
	PQfinish(conn);
	return NULL;
}

static void
end_step(bool well)
{
	if (running.step[0] != '\0')
		cli_progress_end(&running.progress, well);
	running.step[0] = '\0';
}

static void
show_row(const PGresult *row)
{
	char		step[sizeof(running.step)];

	snprintf(step, sizeof(step), "node \"%s\": %s", cli_member_name(running.control),
			 PQgetvalue(row, 0, 0));
	if (strcmp(step, running.step) != 0)
	{
		end_step(true);
		strlcpy(running.step, step, sizeof(running.step));
		cli_progress_step(&running.progress, running.step, "blocks");
	}
	cli_progress_show(&running.progress, strtoull(PQgetvalue(row, 0, 1), NULL, 10),
					  strtoull(PQgetvalue(row, 0, 2), NULL, 10));
}

/* This must not block, because its caller watches for Ctrl-C.  Its failures are not reported. */
static void
show_progress(void)
{
	PGconn	   *conn = running.control;
	const char *pid = running.pid;
	PGresult   *row;

	if (!PQconsumeInput(conn))
		return;
	while (!PQisBusy(conn) && (row = PQgetResult(conn)) != NULL)
	{
		if (PQntuples(row) > 0)
			show_row(row);
		PQclear(row);
	}
	if (PQtransactionStatus(conn) == PQTRANS_IDLE && CLI_NOW_MS() >= running.ask_ms)
	{
		running.ask_ms = CLI_NOW_MS() + PROGRESS_MS;
		(void) PQsendQueryParams(conn, progress_sql, 1, NULL, &pid, NULL, NULL, 0);
	}
}

/* The extended query protocol refuses a text with several statements. */
static bool
run_command(PGconn *control, const char *sql)
{
	PGconn	   *conn = connect_database(control);
	cli_statement statement = {
		.conns = &conn,.n_conns = 1,.sql = sql,.show_progress = show_progress
	};
	int64_t		began_us = mg_clock_monotonic_us();
	PGresult   *result;
	bool		good;

	if (conn == NULL)
		return false;
	cli_say("node \"%s\": running %s", cli_member_name(control), sql);
	running.control = control;
	snprintf(running.pid, sizeof(running.pid), "%d", PQbackendPID(conn));
	cli_exec_all(&statement, &result);
	end_step(PQresultStatus(result) == PGRES_COMMAND_OK);
	result = cli_check_result(conn, result);
	good = result != NULL;
	if (good)
		cli_say("node \"%s\": done after %.1f s", cli_member_name(control),
				(double) (mg_clock_monotonic_us() - began_us) / 1e6);
	PQclear(result);
	PQfinish(conn);
	return good;
}

/* ---- one node ---- */

static bool
is_desynced(PGconn *conn, bool *result)
{
	return cli_member_test(conn, "SELECT coalesce(value ~ 'mgrepl[.]desync', false)"
						   " FROM mgrepl.status WHERE name = 'desynced'", result);
}

/* Waits until the node is active, and quickly commits everything that has been delivered. */
static bool
wait_until_current(PGconn *conn)
{
	const char *sql = "SELECT mgrepl.wait_for_seqno(value::bigint, " CppAsString2(CURRENT_MS) ")"
		" FROM mgrepl.status WHERE name = 'delivered'";
	int64_t		end = CLI_NOW_MS() + timeout_s * INT64_C(1000);
	int64_t		mention_us = 0;

	do
	{
		bool		is_active;
		bool		is_current = false;

		if (!cli_member_is_active(conn, &is_active) ||
			(is_active && !cli_member_test(conn, sql, &is_current)))
			return false;
		if (is_current)
			return true;
		cli_waits_mention(&mention_us, "node \"%s\" to catch up", cli_member_name(conn));
	} while (CLI_NOW_MS() < end && cli_pause(CLI_POLL_MS));
	cli_error("node \"%s\" has not caught up", cli_member_name(conn));
	return false;
}

/* Undoes only what this command has changed.  Each step can be repeated. */
static bool
try_to_restore(member *node)
{
	cli_interrupted = 0;
	PQclear(cli_exec(node->control, "SELECT")); /* reveals a lost connection */
	return (PQstatus(node->control) == CONNECTION_OK ||
			cli_member_reconnect(&node->control, RECONNECT_S)) &&
		(node->was_desynced || cli_execute(node->control, "SELECT mgrepl.desync(false)")) &&
		wait_until_current(node->control) &&
		(node->was_drained ? cli_end_turn(node->control) : cli_undrain_node(node->control));
}

/*
 * The first interruption can come before or during these steps, and only the second one ends them.
 * Returns false after any interruption, so that no further node is maintained.
 */
static bool
restore(member *node)
{
	bool		is_restored = !cli_interrupted && try_to_restore(node);
	bool		was_interrupted = cli_interrupted != 0;

	if (was_interrupted && !is_restored)
	{
		cli_say("node \"%s\": restoring its state; interrupt again to skip that",
				cli_member_name(node->control));
		is_restored = try_to_restore(node);
	}
	if (!is_restored)
		cli_hint("Node \"%s\" may still be desynced and drained. Run mgreplctl desync off on it, "
				 "and mgreplctl undrain when it has caught up.", cli_member_name(node->control));
	return is_restored && !was_interrupted;
}

/* Sets *has_run if the command has succeeded, even if the node could not be restored. */
static int
maintain_node(member *node, const char *sql, bool *has_run)
{
	PGconn	   *conn = node->control;

	if (!cli_take_turn(conn, "drain", timeout_s) || !cli_is_drained(conn, &node->was_drained) ||
		!is_desynced(conn, &node->was_desynced))
		return CLI_REFUSED;
	*has_run = cli_drain_node(conn, drain_timeout_s) &&
		cli_execute(conn, "SELECT mgrepl.desync(true)") && !cli_interrupted &&
		run_command(conn, sql);
	return restore(node) && *has_run ? CLI_DONE : CLI_FAILED;
}

/* ---- all nodes ---- */

static int
reach_and_check(PGconn *entry, const char *name, member *node)
{
	int			code = cli_member_reach(entry, name, &node->control);
	PGconn	   *conn;

	if (code != CLI_DONE)
		return code;
	if (!cli_check_extension(node->control) || !cli_check_drain(node->control) ||
		!cli_no_problem(cli_query(node->control, unable_sql, 0, NULL)))
		return CLI_REFUSED;
	conn = connect_database(node->control);
	code = conn != NULL ? CLI_DONE : CLI_REFUSED;
	PQfinish(conn);
	return code;
}

/* No node is drained unless all have passed their checks.  The first failure ends the command. */
static int
maintain_all(PGconn *entry, const PGresult *names, const char *sql)
{
	int			n = PQntuples(names);
	member	   *nodes = pg_malloc0(n * sizeof(member));
	char		omitted[CLI_TEXT_MAX] = "";
	int			code = CLI_DONE;
	int			n_done = 0;

	for (int i = 0; i < n && code == CLI_DONE; i++)
		if (*PQgetvalue(names, i, 1) == 't')
			code = reach_and_check(entry, PQgetvalue(names, i, 0), &nodes[i]);
		else
			cli_error("warning: skipping node \"%s\", which is absent", PQgetvalue(names, i, 0));
	for (int i = 0; i < n; i++)
	{
		bool		has_run = false;

		if (code == CLI_DONE && nodes[i].control != NULL)
			code = maintain_node(&nodes[i], sql, &has_run);
		if (has_run)
			n_done++;
		else
			(void) cli_append(omitted, sizeof(omitted), " %s", PQgetvalue(names, i, 0));
		PQfinish(nodes[i].control);
	}
	free(nodes);
	cli_say("maintained %d of %d nodes", n_done, n);
	if (n_done > 0 && n_done < n)
		cli_hint("To continue, repeat the command with --node for each of:%s", omitted);

	/* The exit codes of a refusal promise that nothing has changed. */
	if (code != CLI_DONE && n_done == 0)
		return code;
	return code == CLI_DONE && n_done == n ? CLI_DONE : CLI_FAILED;
}

static int
run_maintain(cli_target *target, const char *const *args)
{
	PGconn	   *entry;
	PGresult   *names;
	int			code;

	if (!is_maintenance(args[0]))
	{
		cli_error("the command must begin with VACUUM, CLUSTER, REINDEX or REPACK");
		return cli_usage();
	}
	code = cli_member_connect(target, NULL, &entry);
	if (code != CLI_DONE)
		return code;
	cli_catch_signals();
	names = cli_query(entry, nodes_sql, 1, &only_node);
	if (PQntuples(names) > 0)
		code = maintain_all(entry, names, args[0]);
	else if (names == NULL)
		code = CLI_FAILED;
	else if (only_node != NULL)
	{
		cli_error("node \"%s\" knows no data node \"%s\"", cli_member_name(entry), only_node);
		cli_hint("mgreplctl status lists the nodes.");
		code = CLI_REFUSED;
	}
	else
	{
		cli_error("node \"%s\" is not a member of a cluster", cli_member_name(entry));
		code = CLI_NO_PRIMARY;
	}
	PQclear(names);
	PQfinish(entry);
	return code;
}

const cli_command cli_maintain_command = {
	"maintain", "runs VACUUM FULL, CLUSTER or REINDEX on each node in turn",
	"[OPTIONS] [CONNECTION] COMMAND",
	"Drains and desyncs a node, runs COMMAND in the database of --dbname, waits until the node has "
	"caught up, and undrains it. Clients keep working on the other nodes. After an error or an "
	"interruption, the node returns to its previous state, and the remaining nodes are skipped.",
	.options = CLI_OPTIONS(
		{"node=NAME", 0, "maintain only this node",.text = &only_node},
		{"drain-timeout=S", 0, CLI_DRAIN_TIMEOUT_HELP,.number = &drain_timeout_s,.max = 86400},
		{"timeout=S", 0, "seconds to wait for the maintenance lock or a node (default: 3600)",
			.number = &timeout_s,.min = 1,.max = 86400},
		{.include = cli_connection_options}),
	.scope = CLI_MAIN_ONLY,.argument = "an SQL command, in quotes",.run = run_maintain
};
