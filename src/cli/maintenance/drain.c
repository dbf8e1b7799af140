/*
 * cli/maintenance/drain.c - drain, undrain and restart; see drain.h.
 *
 * A claim to the turn is a setting of the role mgrepl_admin whose value is a node's name.  All
 * nodes append such settings in the same order, and the first claim wins.  Each claim has a new
 * name, so removing an abandoned one never removes its successor.
 */
#include "cli/maintenance/drain.h"

#include <fcntl.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <unistd.h>

#include "cli/command.h"
#include "host/os/clock.h"

#define POLL_MS			100
#define TURN_POLL_MS	500
#define FINISH_S		10		/* open transactions get at least this long after the timeout */
#define RETRIES			20
#define NOW_MS()		(mg_clock_monotonic_us() / 1000)

#define SELF "current_setting('mgrepl.node_name')"
#define SERVES "condition IN ('ok', 'disk_full')"
#define CLAIMS \
	"(SELECT split_part(c, '=', 1) AS key, substr(c, strpos(c, '=') + 1) AS node, n" \
	" FROM pg_roles, unnest(rolconfig) WITH ORDINALITY u (c, n)" \
	" WHERE rolname = 'mgrepl_admin' AND starts_with(c, 'mgrepl_turn.')) c"
#define REMOVE_CLAIMS "SELECT format('ALTER ROLE mgrepl_admin RESET %I', key) FROM " CLAIMS
#define CLIENTS \
	" FROM pg_stat_activity WHERE backend_type = 'client backend' AND pid <> pg_backend_pid()" \
	" AND application_name !~ '^mgrepl' AND extract(epoch FROM backend_start) < $1"

/* A clean stop removes this node's weight from the total; a crash does not. */
#define OTHERS \
	"(SELECT 2 * coalesce(sum(weight) FILTER (WHERE condition NOT IN ('silent', 'joining')), 0)" \
	" AS votes, coalesce(sum(weight), 0) AS total, bool_or(h.role = 'data') AS exist," \
	" count(*) FILTER (WHERE h.role = 'data' AND " SERVES " AND weight > 0) AS serving" \
	" FROM mgrepl.member_health h LEFT JOIN mgrepl.members USING (name) WHERE name <> " SELF ") o"

static bool
pause_for(int ms)
{
	if (mg_wait(-1, 0, ms))
		return true;
	cli_error("interrupted");
	return false;
}

static bool
wait_for_balancers(PGconn *conn)
{
	char		ms[16];

	return cli_value(conn, "SELECT setting FROM pg_settings WHERE name = 'mgrepl.drain_grace'",
					 NULL, ms, sizeof(ms)) && pause_for((int) strtol(ms, NULL, 10));
}

/* Runs the statements that the query returns.  Other nodes change the same catalog row. */
static bool
change_claims(PGconn *conn, const char *query)
{
	PGresult   *rows = cli_query(conn, query, 0, NULL);
	bool		good = rows != NULL;

	for (int i = 0, failures = 0; good && i < PQntuples(rows);)
	{
		PGresult   *result = PQexec(conn, PQgetvalue(rows, i, 0));

		if (PQresultStatus(result) == PGRES_COMMAND_OK)
			i++;
		else if (++failures < RETRIES)
			good = pause_for(POLL_MS);
		else
			good = cli_execute(conn, PQgetvalue(rows, i++, 0));
		PQclear(result);
	}
	PQclear(rows);
	return good;
}

static bool
find_obstacle(PGconn *conn, char to[CLI_PATH_MAX])
{
	return cli_value(conn,
					 "SELECT coalesce((SELECT CASE WHEN node <> " SELF " THEN"
					 " format('node \"%s\" has the turn', node) END FROM " CLAIMS
					 " ORDER BY n LIMIT 1), (SELECT 'the cluster needs this node' FROM " OTHERS
					 " WHERE exist AND (serving = 0 OR votes <= total)), '')",
					 NULL, to, CLI_PATH_MAX);
}

bool
cli_take_turn(PGconn *conn, int timeout_s)
{
	/* The node was expelled, or it serves clients and its command has gone. */
	const char *abandoned = REMOVE_CLAIMS " LEFT JOIN mgrepl.member_health h ON name = node"
		" WHERE CASE WHEN " SERVES " THEN (SELECT every(application_name !~ '^mgreplctl')"
		" FROM mgrepl.sessions s WHERE s.node = c.node) ELSE name IS NULL END";
	const char *claim = "SELECT format('ALTER ROLE mgrepl_admin SET mgrepl_turn.t%s = %L',"
		" md5(gen_random_uuid()::text), " SELF ")";
	int64_t		end = NOW_MS() + timeout_s * INT64_C(1000);
	char		obstacle[CLI_PATH_MAX];
	char		shown[CLI_PATH_MAX] = "";

	while (change_claims(conn, abandoned) && find_obstacle(conn, obstacle))
	{
		if (obstacle[0] == '\0')
		{
			if (!change_claims(conn, claim) || !find_obstacle(conn, obstacle))
				break;
			if (obstacle[0] == '\0')
				return true;
			if (!change_claims(conn, REMOVE_CLAIMS " WHERE node = " SELF))
				break;
		}
		if (NOW_MS() >= end)
		{
			cli_error("cannot stop this node now: %s", obstacle);
			cli_hint("See mgreplctl status. Start the nodes that are down. On a drained node, "
					 "repeat the interrupted command or run mgreplctl undrain.");
			break;
		}
		if (strcmp(obstacle, shown) != 0)
			cli_say("waiting: %s", obstacle);
		snprintf(shown, sizeof(shown), "%s", obstacle);
		if (!pause_for(TURN_POLL_MS))
			break;
	}
	return false;
}

/* Returns when the postmaster has passed the value on to the sessions. */
static bool
set_drain(PGconn *conn, const char *value)
{
	char		text[64] = "ALTER SYSTEM RESET mgrepl.drain";

	if (strcmp(value, "off") != 0)
		snprintf(text, sizeof(text), "ALTER SYSTEM SET mgrepl.drain = '%s'", value);
	if (!cli_execute(conn, text) || !cli_execute(conn, "SELECT pg_reload_conf()"))
		return false;
	for (int i = 0; i < FINISH_S * 1000 / POLL_MS; i++)
	{
		if (!pause_for(POLL_MS) || !cli_value(conn, "SHOW mgrepl.drain", NULL, text, sizeof(text)))
			return false;
		if (strcmp(text, value) == 0)
			return true;
	}
	cli_error("mgrepl.drain is still \"%s\"", text);
	cli_hint("Check pg_file_settings and the server's command line for errors and other values.");
	return false;
}

/* Returns the number of sessions that began before `since` and remain, or -1 after an error. */
static int
wait_for_clients(PGconn *conn, const char *since, int timeout_s, bool closes)
{
	const char *sql = "SELECT format('pid %s, user %I, database %I, application \"%s\", from %s,"
		" %s', pid, coalesce(usename, ''), coalesce(datname, ''), application_name,"
		" coalesce(host(client_addr), 'local'), state),"
		" CASE WHEN $2 AND state = 'idle' THEN pg_terminate_backend(pid) END" CLIENTS " ORDER BY 1";
	int64_t		end = NOW_MS() + timeout_s * INT64_C(1000);
	int64_t		show_at = 0;

	do
	{
		PGresult   *rows = cli_query(conn, sql, 2, (const char *[]) {since, closes ? "t" : "f"});
		int			n = rows != NULL ? PQntuples(rows) : -1;

		if (n > 0 && NOW_MS() >= show_at)
		{
			cli_say(closes ? "closing between transactions:" : "waiting for these sessions:");
			for (int i = 0; i < n; i++)
				cli_say("  %s", PQgetvalue(rows, i, 0));
			show_at = NOW_MS() + FINISH_S * INT64_C(1000);
		}
		PQclear(rows);
		if (n <= 0 || NOW_MS() >= end)
			return n;
	} while (pause_for(POLL_MS));
	return -1;
}

bool
cli_drain_node(PGconn *conn, int timeout_s)
{
	char		text[CLI_PATH_MAX];
	int			n = -1;

	if (!cli_value(conn, "SELECT CASE WHEN votes <= total"
				   " THEN 'stopping this node would cost the quorum'"
				   " WHEN serving = 0 THEN 'no other node is ready for its clients'"
				   " WHEN votes <= (SELECT sum(weight) FROM mgrepl.members)"
				   " THEN 'stopping this node would cost the quorum, unless it shuts down cleanly'"
				   " ELSE '' END FROM " OTHERS, NULL, text, sizeof(text)))
		return false;
	if (text[0] != '\0')
		cli_error("warning: %s", text);

	/* Unlike a fallback name, this one is certain to exempt the session from "close". */
	if (!cli_execute(conn, "SET application_name = 'mgreplctl drain'") || !set_drain(conn, "on"))
		return false;
	cli_say("draining: waiting for load balancers");
	if (wait_for_balancers(conn) &&
		cli_value(conn, "SELECT extract(epoch FROM now())", NULL, text, sizeof(text)))
		n = wait_for_clients(conn, text, timeout_s, false);

	/* With "close", a session that was seen idle cannot be in a COMMIT when it is terminated. */
	if (n > 0 && set_drain(conn, "close"))
	{
		n = wait_for_clients(conn, text, timeout_s > FINISH_S ? timeout_s : FINISH_S, true);
		if (n > 0)
			cli_error("sessions that are still in a transaction: %d", n);
		if (!set_drain(conn, "on"))
			n = -1;
	}
	if (n == 0)
		cli_say("the node is drained");
	else
		cli_hint("The node stays drained. Repeat the command, or run mgreplctl undrain.");
	return n == 0;
}

bool
cli_undrain_node(PGconn *conn)
{
	char		has_turn[2];

	if (!set_drain(conn, "off") ||
		!cli_value(conn, "SELECT count(*) > 0 FROM " CLAIMS " WHERE node = " SELF, NULL,
				   has_turn, sizeof(has_turn)))
		return false;
	cli_say("the node is no longer drained");

	/* Balancers must have this node back before the next one drains. */
	return has_turn[0] == 'f' ||
		(wait_for_balancers(conn) && change_claims(conn, REMOVE_CLAIMS " WHERE node = " SELF));
}

PGconn *
cli_node_connect(const cli_server *server, const cli_target *target)
{
	PGconn	   *conn;

	unsetenv("PGDATABASE");
	conn = cli_server_connect(server, target);
	if (conn == NULL ||
		cli_execute(conn, "SELECT pg_catalog.set_config(n, v, false) FROM (VALUES"
					" ('search_path', 'pg_catalog'), ('application_name', 'mgreplctl'),"
					" ('mgrepl.replicate', 'on'), ('mgrepl.osu_method', 'TOI')) s (n, v)"))
		return conn;
	PQfinish(conn);
	return NULL;
}

bool
cli_resume_node(const cli_server *server, const cli_target *target)
{
	PGconn	   *conn = cli_node_connect(server, target);
	char		name[CLI_PATH_MAX];
	bool		good = conn != NULL && cli_value(conn, "SELECT " SELF, NULL, name, sizeof(name)) &&
		cli_server_wait_synced(server, conn, name) && cli_undrain_node(conn);

	PQfinish(conn);
	if (!good)
		cli_hint("When the node is SYNCED, run mgreplctl undrain.");
	return good;
}

/* ---- commands ---- */

static int	drain_timeout_s = CLI_DRAIN_TIMEOUT_S;
static const char *pgdata;
static cli_server local = {.timeout_s = 3600};

static int
drain_or_undrain(cli_target *target, const char *const *args)
{
	PGconn	   *conn = cli_connect(target);
	bool		undrains = strcmp(target->application, "mgreplctl undrain") == 0;
	bool		good;

	if (conn == NULL)
		return CLI_NO_SERVER;
	cli_catch_signals();
	good = cli_execute(conn, "SET search_path = pg_catalog") &&
		(undrains ? cli_undrain_node(conn) : cli_drain_node(conn, drain_timeout_s));
	PQfinish(conn);
	return good ? CLI_DONE : CLI_FAILED;
}

/* Returns true if the server would start with mgrepl.  Otherwise it reports why not. */
static bool
check_configuration(PGconn *conn)
{
	/* pg_file_settings also reports a valid value that needs a restart as an error. */
	const char *errors = "SELECT format('the server would not start: %s, line %s: %s', f, n, e),"
		" 'Correct the file. Nothing was changed.' FROM (SELECT sourcefile, sourceline, error"
		" FROM pg_file_settings f WHERE NOT EXISTS (SELECT FROM pg_settings s"
		" WHERE s.name = lower(f.name) AND pending_restart) AND sourcefile IS NOT NULL"
		" UNION ALL SELECT 'pg_hba.conf', line_number, error FROM pg_hba_file_rules) x (f, n, e)"
		" WHERE e IS NOT NULL";

	/* This works with release 1.4 too, which lacks the function for the complete check. */
	const char *library = "SELECT 'the server would start without mgrepl in ' || s.name,"
		" 'Add mgrepl to that list. Nothing was changed.' FROM pg_settings s"
		" WHERE s.name = 'shared_preload_libraries' AND NOT EXISTS (SELECT FROM regexp_matches("
		" CASE WHEN s.source = 'command line' THEN s.setting ELSE (SELECT f.setting"
		" FROM pg_file_settings f WHERE lower(f.name) = s.name ORDER BY seqno DESC LIMIT 1) END,"
		" '\"[^\"]*\"|[^,[:space:]]+', 'g') m WHERE btrim(m[1], '\"') ~ '(^|/)mgrepl([.]so)?$')";
	const char *complete = "SELECT 'SELECT mgrepl.check_configuration()'"
		" WHERE has_function_privilege(to_regprocedure('mgrepl.check_configuration()'), 'EXECUTE')";

	return cli_execute(conn, "TABLE pg_file_settings") &&	/* sets pending_restart */
		cli_no_problem(cli_query(conn, errors, 0, NULL)) &&
		cli_no_problem(cli_query(conn, library, 0, NULL)) &&
		cli_execute_rows(conn, cli_query(conn, complete, 0, NULL));
}

static int
restart_in_turn(PGconn *conn)
{
	char		is_loaded[2];

	if (conn == NULL)
		return CLI_NO_SERVER;
	if (!check_configuration(conn) ||
		!cli_value(conn, "SELECT count(*) FROM pg_settings WHERE name = 'mgrepl.database'", NULL,
				   is_loaded, sizeof(is_loaded)))
		return CLI_REFUSED;

	/* Without the library, a server has no vote and no clients, and cannot restart in place. */
	if (is_loaded[0] == '0')
		return cli_server_stop(&local) && cli_server_start(&local) ? CLI_DONE : CLI_FAILED;
	if (!cli_take_turn(conn, local.timeout_s))
		return CLI_REFUSED;
	return cli_drain_node(conn, drain_timeout_s) && cli_execute(conn, "CHECKPOINT") &&
		cli_server_restart(&local, conn) ? CLI_DONE : CLI_FAILED;
}

static int
run_restart(cli_target *target, const char *const *args)
{
	char		path[CLI_PATH_MAX];
	int			code;
	int			lock;

	if (!cli_server_locate(&local, pgdata))
		return CLI_USAGE;
	lock = open(cli_server_path(&local, "PG_VERSION", path), O_RDWR | O_CLOEXEC);
	if (lock < 0 || flock(lock, LOCK_EX | LOCK_NB) != 0)
	{
		cli_error("could not lock \"%s\": %m", path);
		cli_hint("Run one restart at a time, as the owner of the data directory.");
		return CLI_REFUSED;
	}
	cli_catch_signals();
	if (cli_server_is_running(&local))
	{
		PGconn	   *conn = cli_node_connect(&local, target);

		code = restart_in_turn(conn);
		PQfinish(conn);
	}
	else
	{
		local.was_stopped = access(cli_server_path(&local, "postmaster.opts", path), F_OK) == 0;
		code = cli_server_start(&local) ? CLI_DONE : CLI_FAILED;
	}
	return code != CLI_DONE || cli_resume_node(&local, target) ? code : CLI_FAILED;
}

#define TIMEOUT_HELP "seconds until sessions are closed between transactions (default: 30)"

const cli_command cli_drain_command = {
	"drain", "moves clients and the leadership to other nodes", "[--timeout=S] [CONNECTION]",
	"The node fails /health, and refuses new application sessions after mgrepl.drain_grace. "
	"The command waits for the existing ones. The node stays drained after a restart.",
	.options = CLI_OPTIONS(
		{"timeout=S", 0, TIMEOUT_HELP,.number = &drain_timeout_s,.max = 86400},
		{.include = cli_connection_options}),
	.run = drain_or_undrain
};

const cli_command cli_undrain_command = {
	"undrain", "lets a drained node accept clients again", "[CONNECTION]",
	.options = cli_connection_options,.run = drain_or_undrain
};

const cli_command cli_restart_command = {
	"restart", "restarts the server on this machine without client errors", "[OPTIONS]",
	"Drains the node, restarts it, waits until it is SYNCED, and undrains it. Commands on "
	"several nodes take turns. A configuration that drops mgrepl or would not start is refused. "
	"After an interruption, run it again.",
	.options = CLI_OPTIONS(
		{"pgdata=DIR", 'D', "data directory",.text = &pgdata},
		{"drain-timeout=S", 0, TIMEOUT_HELP,.number = &drain_timeout_s,.max = 86400},
		{"timeout=S", 0, "limit of each other wait (default: 3600)",
			.number = &local.timeout_s,.min = 1,.max = 86400},
		{"log=FILE", 0, "server log, if the server is not running",.text = &local.log},
		{"bindir=DIR", 0, CLI_BINDIR_HELP,.text = &local.bindir},
		{.include = cli_local_options}),
	.run = run_restart
};
