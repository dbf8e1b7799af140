/*
 * cli/maintenance/restart.c - restarts the server on this machine, a named node, or all nodes.
 *
 * The postmaster re-executes itself on a signal.  For a named node, a backend sends that signal.
 * Only the local form can start a server that is stopped or has not loaded mgrepl, restart a former
 * member without the library, or return a server to its systemd unit.
 *
 * The checksums command is a local restart with one more step, for which the server must stop.
 */
#include <fcntl.h>
#include <stdlib.h>
#include <sys/file.h>
#include <unistd.h>

#include "cli/checksums.h"
#include "cli/command.h"
#include "cli/maintenance/drain.h"
#include "cli/maintenance/next_start.h"
#include "cli/supervisor.h"
#include "cli/waits.h"

static int	drain_timeout_s = CLI_DRAIN_TIMEOUT_S;
static const char *pgdata;
static bool all;
static bool check_only;
static bool skip_start_checks;
static cli_server server = {.timeout_s = 3600,.may_stay_outside = true};

static const char unable_sql[] =
"SELECT 'a restart by name requires a superuser',"
" 'Use --username, or run mgreplctl restart without a name on the node''s machine.'"
" WHERE current_setting('is_superuser') = 'off'";

/* An interrupted restart blocks the others.  With the leader last, the leadership moves once. */
static const char order_sql[] =
"SELECT name, m.id IS NOT NULL FROM mgrepl.member_health h LEFT JOIN mgrepl.members m USING (name)"
" WHERE h.role = 'data' ORDER BY name <> $1, is_leader, name";

/* Returns true if the server would start with mgrepl.  Otherwise it reports why not. */
static bool
check_configuration(PGconn *conn)
{
	const char *complete = "SELECT 'SELECT mgrepl.check_configuration()'"
		" WHERE has_function_privilege(to_regprocedure('mgrepl.check_configuration()'), 'EXECUTE')";
	bool		loads_library;

	/* These also work for a role that may not run the complete check. */
	if (!cli_next_start_check_files(conn) || !cli_next_start_check_alter_system(conn) ||
		!cli_next_start_loads_library(conn, &loads_library))
		return false;
	if (loads_library)
		return cli_execute_rows(conn, cli_query(conn, complete, 0, NULL));
	cli_error("the server would start without mgrepl in shared_preload_libraries");
	cli_hint("Add mgrepl to that list. To remove mgrepl, first run mgreplctl leave, and then "
			 "restart the server without a node name. Nothing was changed.");
	return false;
}

/* Returns true if the node would pass the checks of its start.  Otherwise it reports why not. */
static bool
check_start(PGconn *conn)
{
	const char *problems = "SELECT format('node \"%s\" would not serve%s after a restart: %s', "
		CLI_SELF ", ' database \"' || database || '\"', error),"
		" concat_ws(' ', hint, 'To restart it nevertheless, use --skip-start-checks.')"
		" FROM mgrepl.check_start()";

	return cli_check_extension(conn) &&
		(skip_start_checks || cli_no_problem(cli_query(conn, problems, 0, NULL)));
}

/* The last step of --check */
static int
check_turn(PGconn *conn)
{
	if (!cli_check_restart(conn))
		return CLI_REFUSED;
	cli_say("node \"%s\" can be restarted", cli_member_name(conn));
	return CLI_DONE;
}

/* Another node can fail during the drain, so the turn is confirmed after it. */
static int
prepare_stop(PGconn *conn)
{
	if (!cli_take_turn(conn, "restart", server.timeout_s))
		return CLI_REFUSED;
	if (!cli_drain_node(conn, drain_timeout_s) || !cli_execute(conn, "CHECKPOINT"))
		return CLI_FAILED;
	if (!cli_take_turn(conn, "restart", server.timeout_s))
	{
		cli_hint("The node stays drained. Repeat the command, or run mgreplctl undrain.");
		return CLI_FAILED;
	}
	cli_say("restarting node \"%s\"", cli_member_name(conn));
	return CLI_DONE;
}

/* ---- the server on this machine ---- */

/* Starts a stopped server with the options of its last run. */
static bool
start_local(void)
{
	char		path[CLI_PATH_MAX];

	server.was_stopped = access(cli_server_path(&server, "postmaster.opts", path), F_OK) == 0;
	return cli_server_start(&server);
}

/*
 * A shutdown cannot be cancelled.  So after an interruption, this completes it and returns the node
 * to service before it fails.  A second interruption ends that too.
 */
static bool
stop_drained(const cli_target *target)
{
	bool		was_interrupted;

	if (cli_server_stop(&server))
		return true;
	was_interrupted = cli_interrupted != 0;
	cli_interrupted = 0;
	if (was_interrupted && cli_server_is_running(&server))
		(void) cli_server_stop(&server);
	if (!cli_server_is_running(&server) && start_local())
		(void) cli_resume_node(&server, target);
	else
		cli_hint("The node is not serving. Repeat the command, or run mgreplctl restart.");
	return false;
}

static int
restart_in_turn(PGconn *conn, const cli_target *target, bool is_loaded)
{
	bool		by_unit;
	int			code;

	if (!check_configuration(conn))
		return CLI_REFUSED;

	/* Without the library, a server has no vote and no clients, and cannot restart in place. */
	if (!is_loaded)
		return check_only || (cli_server_stop(&server) && cli_server_start(&server)) ?
			CLI_DONE : CLI_FAILED;
	if (!check_start(conn))
		return CLI_REFUSED;
	if (check_only)
		return check_turn(conn);
	by_unit = cli_supervisor_uses_unit(&server) &&
		cli_supervisor_has_lost(&server, cli_server_pid(&server));
	code = prepare_stop(conn);
	if (code != CLI_DONE)
		return code;
	if (by_unit)
		return stop_drained(target) && cli_server_start(&server) ? CLI_DONE : CLI_FAILED;
	return cli_server_restart(&server, conn) ? CLI_DONE : CLI_FAILED;
}

/* A step of the removal of mgrepl.  Outside a cluster there is no turn, and nothing to undrain. */
static int
restart_without_library(PGconn *conn)
{
	if (!cli_next_start_check_files(conn) || !cli_next_start_check_without_library(conn) ||
		!check_start(conn))
		return CLI_REFUSED;
	cli_say(check_only ? "the server can be restarted without mgrepl" :
			"restarting the server without mgrepl");
	return check_only || cli_server_restart(&server, conn) ? CLI_DONE : CLI_FAILED;
}

static int
restart_running(PGconn *conn, const cli_target *target)
{
	bool		is_loaded;
	bool		stays_loaded;
	bool		is_removal = false;
	int			code;

	if (!cli_member_test(conn, "SELECT count(*) > 0 FROM pg_settings"
						 " WHERE name = 'mgrepl.database'", &is_loaded) ||
		!cli_next_start_loads_library(conn, &stays_loaded))
		return CLI_REFUSED;
	if (is_loaded && !stays_loaded &&
		!cli_member_test(conn, "SELECT value = 'OPEN' FROM mgrepl.status WHERE name = 'node_state'",
						 &is_removal))
		return CLI_REFUSED;
	if (is_removal)
		return restart_without_library(conn);
	code = restart_in_turn(conn, target, is_loaded);
	return code != CLI_DONE || check_only || cli_resume_node(&server, target) ? code : CLI_FAILED;
}

/* The lock lasts until the program ends. */
static int
lock_local(void)
{
	char		path[CLI_PATH_MAX];
	int			lock;

	if (!cli_server_locate(&server, pgdata))
		return CLI_USAGE;
	lock = open(cli_server_path(&server, "PG_VERSION", path), O_RDWR | O_CLOEXEC);
	if (lock < 0 || (!check_only && flock(lock, LOCK_EX | LOCK_NB) != 0))
	{
		cli_error("could not lock \"%s\": %m", path);
		cli_hint("Run one restart at a time, as the owner of the data directory.");
		return CLI_REFUSED;
	}
	cli_catch_signals();
	return CLI_DONE;
}

static int
restart_local(const cli_target *target)
{
	int			code = lock_local();

	if (code != CLI_DONE)
		return code;
	if (cli_server_is_running(&server))
	{
		PGconn	   *conn = cli_node_connect(&server, target);

		code = conn != NULL ? restart_running(conn, target) : CLI_NO_SERVER;
		PQfinish(conn);
		return code;
	}
	if (check_only)
	{
		cli_error("the server is not running");
		return CLI_NO_SERVER;
	}
	return start_local() && cli_resume_node(&server, target) ? CLI_DONE : CLI_FAILED;
}

/* ---- data checksums ---- */

/* During a state transfer, the files can be a mixture of two nodes'. */
static const char inactive_sql[] =
"SELECT format('node \"%s\" is %s', " CLI_SELF ", value), 'Repeat the command when it is SYNCED.'"
" FROM mgrepl.status WHERE name = 'node_state' AND value NOT IN ('SYNCED', 'DONOR')";

/* Only the entrypoint of the container image uses this variable. */
static bool
check_no_container(void)
{
	if (getenv("MGREPL_PEERS") == NULL)
		return true;
	cli_error("cannot enable data checksums in a container, which ends when its server stops");
	cli_hint("Stop the container, and run pg_checksums --enable on its volume.");
	return false;
}

/* The node also returns to service if pg_checksums fails or is interrupted. */
static int
restart_with_checksums(PGconn *conn, const cli_target *target)
{
	bool		enabled;
	int			code;

	if (!check_no_container() || !cli_checksums_check_program(&server) ||
		!cli_no_problem(cli_query(conn, inactive_sql, 0, NULL)) || !check_configuration(conn) ||
		!check_start(conn) || !cli_supervisor_check_stop(&server, cli_server_pid(&server)))
		return CLI_REFUSED;
	code = prepare_stop(conn);
	if (code != CLI_DONE)
		return code;
	if (!stop_drained(target))
		return CLI_FAILED;
	enabled = cli_checksums_enable(&server);
	cli_interrupted = 0;
	if (!(cli_server_is_running(&server) ? cli_server_wait_ready(&server, true) : start_local()))
	{
		cli_hint("The node is not serving. Run mgreplctl restart.");
		return CLI_FAILED;
	}
	if (!cli_resume_node(&server, target) || !enabled)
		return CLI_FAILED;
	cli_say("node \"%s\" now has data checksums", cli_member_name(conn));
	return CLI_DONE;
}

/* An earlier run may have ended before its last step.  An administrator's drain is kept. */
static bool
complete_checksums(PGconn *conn, const cli_target *target, bool was_running)
{
	bool		is_drained;
	bool		has_turn;

	cli_say("node \"%s\" already has data checksums", cli_member_name(conn));
	if (!cli_is_drained(conn, &is_drained) || !cli_node_has_turn(conn, &has_turn))
		return false;
	if (is_drained && (has_turn || !was_running))
		return cli_check_no_command(conn) && cli_resume_node(&server, target);
	if (is_drained)
		cli_hint("The node is drained. To admit clients, run mgreplctl undrain.");
	return true;
}

/* A stopped server is started first, because it may have to recover or complete a transfer. */
static int
run_checksums(cli_target *target, const char *const *args)
{
	int			code = lock_local();
	bool		was_running;
	bool		are_on;
	PGconn	   *conn;

	if (code != CLI_DONE)
		return code;
	was_running = cli_server_is_running(&server);
	if (!was_running && !start_local())
		return CLI_FAILED;
	conn = cli_node_connect(&server, target);
	if (conn == NULL)
		return CLI_NO_SERVER;
	if ((!was_running && !cli_server_wait_synced(&server, conn, cli_member_name(conn))) ||
		!cli_member_test(conn, "SELECT current_setting('data_checksums') = 'on'", &are_on))
		code = CLI_FAILED;
	else if (are_on)
		code = complete_checksums(conn, target, was_running) ? CLI_DONE : CLI_FAILED;
	else
		code = restart_with_checksums(conn, target);
	PQfinish(conn);
	return code;
}

/* ---- by name ---- */

static int
check_member(PGconn *conn)
{
	if (cli_no_problem(cli_query(conn, unable_sql, 0, NULL)) && check_configuration(conn) &&
		check_start(conn))
		return check_only ? check_turn(conn) : CLI_DONE;
	cli_error("cannot restart node \"%s\"", cli_member_name(conn));
	return CLI_REFUSED;
}

/* The shutdown can end the session before the function's result has arrived. */
static bool
shut_down(PGconn *conn)
{
	int64_t		end = CLI_NOW_MS() + server.timeout_s * INT64_C(1000);
	int64_t		mention_us = 0;
	PGresult   *result = cli_exec(conn, "SELECT mgrepl.restart_server()");
	bool		sent = PQresultStatus(result) == PGRES_TUPLES_OK || PQstatus(conn) != CONNECTION_OK;

	PQclear(result);
	while (sent && CLI_NOW_MS() < end && cli_pause(CLI_POLL_MS))
	{
		if (!PQconsumeInput(conn))
			return true;
		cli_waits_mention(&mention_us, "node \"%s\" to shut down", cli_member_name(conn));
	}
	cli_error("node \"%s\" has not shut down%s%s", cli_member_name(conn), sent ? "" : ": ",
			  PQerrorMessage(conn));
	return false;
}

/* Replaces *conn.  With --all, a node that its administrator has drained stays drained. */
static int
restart_member(PGconn **conn)
{
	bool		was_drained;
	bool		had_turn;
	int			code = check_member(*conn);

	if (code != CLI_DONE || check_only)
		return code;
	if (!cli_is_drained(*conn, &was_drained) || !cli_node_has_turn(*conn, &had_turn))
		return CLI_FAILED;
	code = prepare_stop(*conn);
	if (code != CLI_DONE)
		return code;
	if (shut_down(*conn) && cli_member_reconnect(conn, server.timeout_s) &&
		cli_resume_turn(*conn) && cli_server_wait_synced(&server, *conn, cli_member_name(*conn)) &&
		(all && was_drained && !had_turn ? cli_resume_turn(*conn) && cli_end_turn(*conn) :
		 cli_undrain_node(*conn)))
		return CLI_DONE;
	cli_hint("Node \"%s\" stays drained. Repeat the command, or run mgreplctl restart on its "
			 "machine if the server is down.", cli_member_name(*conn));
	return CLI_FAILED;
}

/* Logs in to the nodes of order_sql and checks them.  An absent node gets no session. */
static int
check_all(PGconn *entry, const PGresult *nodes, PGconn **sessions)
{
	int			code = CLI_DONE;

	for (int i = 0; code == CLI_DONE && i < PQntuples(nodes); i++)
	{
		if (*PQgetvalue(nodes, i, 1) == 'f')
		{
			cli_error("warning: skipping node \"%s\", which is absent", PQgetvalue(nodes, i, 0));
			continue;
		}
		code = cli_member_reach(entry, PQgetvalue(nodes, i, 0), &sessions[i]);
		if (code == CLI_DONE)
			code = check_member(sessions[i]);
	}
	return code;
}

/* No node stops unless all have passed their checks.  The first failure ends the command. */
static int
restart_all(PGconn *entry)
{
	char		holder[CLI_PATH_MAX];
	PGresult   *nodes = cli_turn_holder(entry, holder) ?
		cli_query(entry, order_sql, 1, (const char *[]) {holder}) : NULL;
	PGconn	  **sessions = pg_malloc0(PQntuples(nodes) * sizeof(PGconn *));
	int			code = nodes != NULL ? check_all(entry, nodes, sessions) : CLI_FAILED;
	int			n_done = 0;

	for (int i = 0; i < PQntuples(nodes); i++)
	{
		if (code == CLI_DONE && sessions[i] != NULL)
		{
			if (!check_only)
				code = cli_member_reconnect(&sessions[i], server.timeout_s) ?
					restart_member(&sessions[i]) : CLI_NO_SERVER;
			n_done += code == CLI_DONE;
		}
		PQfinish(sessions[i]);
	}
	if (code == CLI_DONE && n_done == 0)
	{
		cli_error("node \"%s\" is not a member of a cluster", cli_member_name(entry));
		code = CLI_NO_PRIMARY;
	}
	else if (nodes != NULL && !check_only)
		cli_say("restarted %d of %d nodes", n_done, PQntuples(nodes));
	free(sessions);
	PQclear(nodes);
	return code != CLI_DONE && n_done > 0 ? CLI_FAILED : code;
}

static int
run_restart(cli_target *target, const char *const *args)
{
	bool		by_name = all || args[0] != NULL;
	PGconn	   *conn;
	int			code;

	if ((all && args[0] != NULL) || (by_name ? pgdata || server.log || server.bindir :
									 target->host || target->port || target->conninfo))
	{
		cli_error("restart needs either a connection with one of NODE and --all, or the options "
				  "of a local server");
		return cli_usage();
	}
	if (!by_name)
		return restart_local(target);
	code = cli_member_connect(target, args[0], &conn);
	cli_catch_signals();
	if (code == CLI_DONE)
		code = all ? restart_all(conn) : restart_member(&conn);
	PQfinish(conn);
	return code;
}

static const cli_option shared_options[] = {
	{"skip-start-checks", 0, "restart even if mgrepl.check_start() finds a problem",
		.flag = &skip_start_checks},
	{"pgdata=DIR", 'D', "data directory",.text = &pgdata},
	{"p=DIR",.text = &pgdata},
	{"drain-timeout=S", 0, CLI_DRAIN_TIMEOUT_HELP,.number = &drain_timeout_s,.max = 86400},
	{"d=S",.number = &drain_timeout_s,.max = 86400},
	{"timeout=S", 0, "limit of each other wait (default: 3600)",
		.number = &server.timeout_s,.min = 1,.max = 86400},
	{"log=FILE", 0, "server log, if the server is not running",.text = &server.log},
	{"bindir=DIR", 0, CLI_BINDIR_HELP,.text = &server.bindir},
	{0}
};

const cli_command cli_restart_command = {
	"restart", "drains and restarts one node, or all nodes in turn",
	"[OPTIONS]\n[OPTIONS] [CONNECTION] {NODE | --all}",
	"Drains the node, restarts it, waits until it is SYNCED, and undrains it. The default is the "
	"server on this machine. Commands take turns. A configuration that would not start is "
	"refused, and so is one that drops mgrepl from a member. Clients see no error if their pools "
	"renew each connection within the drain timeout. After an interruption, run it again.",
	.options = CLI_OPTIONS(
		{"all", 0, "restart all data members, one at a time",.flag = &all},
		{"check", 0, "change nothing; exit with 0 if a restart is safe now, and with 5 if not",
			.flag = &check_only},
		{.include = shared_options},
		{.include = cli_connection_options}),
	.scope = CLI_MAIN_ONLY,.takes_node = true,.run = run_restart
};

const cli_command cli_checksums_command = {
	"checksums", "enables data checksums on the node on this machine", "[OPTIONS]",
	"Drains and stops the node, runs pg_checksums, starts the node and undrains it. The node is "
	"down while all its data is rewritten. Run it on each machine; the commands take turns. After "
	"an interruption, run it again.",
	.options = CLI_OPTIONS({.include = shared_options}, {.include = cli_local_options}),
	.scope = CLI_MAIN_ONLY,.run = run_checksums
};
