/*
 * cli/maintenance/drain.c - drain and undrain; see drain.h.
 */
#include "cli/maintenance/drain.h"

#include <stdlib.h>
#include <string.h>

#include "cli/command.h"

#define FINISH_S		10		/* open transactions get at least this long after the timeout */
#define IDLE_S			5		/* idle sessions are closed for this long before any refusal */

#define CLIENTS \
	" FROM pg_stat_activity WHERE backend_type = 'client backend' AND pid <> pg_backend_pid()" \
	" AND application_name !~ '^mgrepl' AND extract(epoch FROM backend_start) < $1"

#define LIST_CLIENTS(action) \
	"SELECT format('pid %s, user %I, database %I, application \"%s\", from %s, %s', pid," \
	" coalesce(usename, ''), coalesce(datname, ''), application_name," \
	" coalesce(host(client_addr), 'local'), state), " action CLIENTS " ORDER BY 1"

/* One way to get rid of sessions */
typedef struct drain_phase
{
	const char *sql;			/* lists the remaining sessions, and may end some */
	const char *doing;
} drain_phase;

static const drain_phase waiting = {LIST_CLIENTS("NULL"), "waiting for these sessions"};

/*
 * A pool notices the end of an idle connection before it uses it again.  A session that has only
 * just become idle is probably between two statements of one request.
 */
static const drain_phase closing_idle = {
	LIST_CLIENTS("CASE WHEN state = 'idle' AND state_change < clock_timestamp() - interval '20 ms'"
				 " THEN mgrepl.close_idle_session(pid) END"),
	"closing these sessions when they are idle"
};

/* With "close", a session that was seen idle cannot be in a COMMIT when it is terminated. */
static const drain_phase refusing = {
	LIST_CLIENTS("CASE WHEN state = 'idle' THEN pg_terminate_backend(pid) END"),
	"closing these sessions between transactions"
};

static bool
wait_for_balancers(PGconn *conn)
{
	char		ms[16];

	return cli_value(conn, "SELECT setting FROM pg_settings WHERE name = 'mgrepl.drain_grace'",
					 NULL, ms, sizeof(ms)) && cli_pause((int) strtol(ms, NULL, 10));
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
	for (int i = 0; i < FINISH_S * 1000 / CLI_POLL_MS; i++)
	{
		if (!cli_pause(CLI_POLL_MS) ||
			!cli_value(conn, "SHOW mgrepl.drain", NULL, text, sizeof(text)))
			return false;
		if (strcmp(text, value) == 0)
			return true;
	}
	cli_error("mgrepl.drain is still \"%s\" on node \"%s\"", text, cli_member_name(conn));
	cli_hint("Check pg_file_settings and the server's command line for errors and other values.");
	return false;
}

/* Returns the number of sessions that began before `since` and remain, or -1 after an error. */
static int
wait_for_clients(PGconn *conn, const char *since, int timeout_s, const drain_phase *phase)
{
	int64_t		end = CLI_NOW_MS() + timeout_s * INT64_C(1000);
	int64_t		show_at = 0;

	do
	{
		PGresult   *rows = cli_query(conn, phase->sql, 1, &since);
		int			n = rows != NULL ? PQntuples(rows) : -1;

		if (n > 0 && CLI_NOW_MS() >= show_at)
		{
			cli_say("node \"%s\": %s:", cli_member_name(conn), phase->doing);
			for (int i = 0; i < n; i++)
				cli_say("  %s", PQgetvalue(rows, i, 0));
			show_at = CLI_NOW_MS() + FINISH_S * INT64_C(1000);
		}
		PQclear(rows);
		if (n <= 0 || CLI_NOW_MS() >= end)
			return n;
	} while (cli_pause(CLI_POLL_MS));
	return -1;
}

static bool
can_close_idle(PGconn *conn)
{
	char		found[2];

	return cli_value(conn, "SELECT 1 WHERE has_function_privilege("
					 "to_regprocedure('mgrepl.close_idle_session(integer)'), 'EXECUTE')", NULL,
					 found, sizeof(found));
}

bool
cli_drain_node(PGconn *conn, int timeout_s)
{
	char		text[CLI_PATH_MAX];
	const char *name = cli_member_name(conn);
	int			n = -1;

	if (!cli_warn_of_stop(conn) || !set_drain(conn, "on"))
		return false;
	cli_say("draining node \"%s\": waiting for load balancers", name);
	if (wait_for_balancers(conn) &&
		cli_value(conn, "SELECT extract(epoch FROM now())", NULL, text, sizeof(text)))
		n = wait_for_clients(conn, text, timeout_s, &waiting);
	if (n > 0 && can_close_idle(conn))
		n = wait_for_clients(conn, text, IDLE_S, &closing_idle);
	if (n > 0 && set_drain(conn, "close"))
	{
		n = wait_for_clients(conn, text, timeout_s > FINISH_S ? timeout_s : FINISH_S, &refusing);
		if (n > 0)
			cli_error("sessions of node \"%s\" that are still in a transaction: %d", name, n);
		if (!set_drain(conn, "on"))
			n = -1;
	}
	if (n == 0)
		cli_say("node \"%s\" is drained", name);
	else
		cli_hint("Node \"%s\" stays drained. Repeat the command, or run mgreplctl undrain.", name);
	return n == 0;
}

bool
cli_is_drained(PGconn *conn, bool *result)
{
	return cli_member_test(conn, "SELECT current_setting('mgrepl.drain') <> 'off'", result);
}

bool
cli_check_undrain(PGconn *conn)
{
	return cli_check_drain(conn) && cli_check_no_command(conn);
}

bool
cli_undrain_node(PGconn *conn)
{
	bool		was_drained;
	bool		has_turn;

	if (!cli_is_drained(conn, &was_drained) || !cli_node_has_turn(conn, &has_turn) ||
		(has_turn && !cli_resume_turn(conn)) || !set_drain(conn, "off"))
		return false;
	cli_say("node \"%s\" %s drained", cli_member_name(conn),
			was_drained ? "is no longer" : "was not");

	/* Balancers must have this node back before the next one drains. */
	return (!has_turn || wait_for_balancers(conn)) && cli_end_turn(conn);
}

bool
cli_resume_node(const cli_server *server, const cli_target *target)
{
	PGconn	   *conn = cli_node_connect(server, target);
	bool		good = conn != NULL && cli_resume_turn(conn) &&
		cli_server_wait_synced(server, conn, cli_member_name(conn)) && cli_undrain_node(conn);

	PQfinish(conn);
	if (!good)
		cli_hint("When the node is SYNCED, run mgreplctl undrain.");
	return good;
}

/* ---- commands ---- */

static int	drain_timeout_s = CLI_DRAIN_TIMEOUT_S;
static int	wait_s = CLI_TURN_WAIT_S;
static bool force;
static bool for_stop;

/* A node that is not active serves no clients, so it needs no turn. */
static int
drain(PGconn *conn)
{
	bool		is_active;
	bool		is_drained;

	if (!cli_check_drain(conn))
		return CLI_REFUSED;
	if (!cli_member_is_active(conn, &is_active))
		return CLI_FAILED;
	if (!force && !(is_active ? cli_take_turn(conn, "drain", wait_s) : cli_check_no_command(conn)))
	{
		cli_hint("--force drains the node at once, even if that closes the whole cluster.");
		return CLI_REFUSED;
	}
	is_drained = cli_drain_node(conn, drain_timeout_s);
	return (force || !is_active || cli_end_turn(conn)) && is_drained ? CLI_DONE : CLI_FAILED;
}

/*
 * The drained node keeps the turn after this session.  Another node can fail during the drain, so
 * the turn is confirmed after it, even if transactions have remained open.
 */
static int
drain_for_stop(PGconn *conn)
{
	bool		is_drained;

	if (!cli_take_turn(conn, "restart", wait_s))
		return CLI_REFUSED;
	is_drained = cli_drain_node(conn, drain_timeout_s);
	if (!cli_take_turn(conn, "restart", wait_s))
	{
		cli_hint("The node stays drained. Repeat the command, or run mgreplctl undrain.");
		return CLI_REFUSED;
	}
	return is_drained ? CLI_DONE : CLI_FAILED;
}

static int
run_drain(cli_target *target, const char *const *args)
{
	PGconn	   *conn;
	int			code = cli_member_connect(target, args[0], &conn);

	cli_catch_signals();
	if (code == CLI_DONE)
		code = for_stop && !force ? drain_for_stop(conn) : drain(conn);
	PQfinish(conn);
	return code;
}

/* A load balancer never leads to the drained node, so its user must name that node. */
static int
run_undrain(cli_target *target, const char *const *args)
{
	const char *wrong_node =
		"SELECT format('node \"%s\" is not drained, but node \"%s\" is', " CLI_SELF ", name),"
		" format('Name the node: mgreplctl undrain %s', name) FROM mgrepl.member_health"
		" WHERE condition = 'drained' AND current_setting('mgrepl.drain') = 'off'"
		" AND name <> " CLI_SELF " ORDER BY name";
	PGconn	   *conn;
	int			code = cli_member_connect(target, args[0], &conn);

	if (code != CLI_DONE)
		return code;
	cli_catch_signals();
	if ((args[0] == NULL && !cli_member_is_local(conn) &&
		 !cli_no_problem(cli_query(conn, wrong_node, 0, NULL))) ||
		!cli_check_undrain(conn))
		code = CLI_REFUSED;
	else if (!cli_undrain_node(conn))
		code = CLI_FAILED;
	PQfinish(conn);
	return code;
}

const cli_command cli_drain_command = {
	"drain", "moves clients and the leadership to other nodes", "[OPTIONS] [CONNECTION] [NODE]",
	"The node fails /health, and refuses new application sessions after mgrepl.drain_grace. "
	"The command waits for the existing ones. The node stays drained after a restart. "
	"The default NODE is that of the connection.",
	.options = CLI_OPTIONS(
		{"timeout=S", 0, CLI_DRAIN_TIMEOUT_HELP,.number = &drain_timeout_s,.max = 86400},
		{"wait=S", 0, CLI_TURN_WAIT_HELP,.number = &wait_s,.max = 86400},
		{"stop", 0, "wait until the cluster can spare the node, and reserve its absence; stop the "
			"server afterwards",.flag = &for_stop},
		{"force", 0, "drain at once, even the last node that accepts clients",.flag = &force},
		{.include = cli_connection_options}),
	.takes_node = true,.run = run_drain
};

const cli_command cli_undrain_command = {
	"undrain", "lets a drained node accept clients again", "[CONNECTION] [NODE]",
	"The default NODE is that of the connection. Name it if you connect through a load balancer.",
	.options = cli_connection_options,.takes_node = true,.run = run_undrain
};
