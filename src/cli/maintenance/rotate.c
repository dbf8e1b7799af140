/*
 * cli/maintenance/rotate.c - replaces secrets.  They stay in the server; see sql/rotate.sql.
 */
#include "cli/command.h"
#include "cli/maintenance/turn.h"

static bool force;
static int	wait_s = CLI_TURN_WAIT_S;

/* Run each statement in its own transaction.  The last one confirms the result of the others. */
static int
rotate(cli_target *target, const char *const *steps, const char *done)
{
	PGconn	   *conn;
	char		value[CLI_TEXT_MAX];
	int			code = cli_member_connect(target, NULL, &conn);

	if (code != CLI_DONE)
		return code;
	if (!cli_no_problem(cli_query(conn, "SELECT 'this command requires a superuser',"
								  " 'Use --username.'"
								  " WHERE current_setting('is_superuser') = 'off'", 0, NULL)) ||
		!cli_take_turn(conn, "work", wait_s))
		code = CLI_REFUSED;
	for (; code == CLI_DONE && *steps != NULL; steps++)
		if (!cli_value(conn, *steps, steps[1] == NULL ? value : NULL, value, sizeof(value)))
			code = CLI_FAILED;
	if (code == CLI_DONE)
		cli_say("node \"%s\" %s", cli_member_name(conn), done);
	if (code != CLI_REFUSED && !cli_end_turn(conn))
		code = CLI_FAILED;
	PQfinish(conn);
	return code;
}

static int
run_rotate_key(cli_target *target, const char *const *args)
{
	const char *steps[] = {
		"SELECT mgrepl.rotate_key_step('announce', false)",
		force ? "SELECT mgrepl.rotate_key_step('activate', true)" :
		"SELECT mgrepl.rotate_key_step('activate', false)",
		"SELECT mgrepl.rotate_key_step('retire', false)",
		"SELECT mgrepl.await_fact('keys of ' || current_setting('mgrepl.node_name'), $1)", NULL
	};

	return rotate(target, steps, "has a new key, and all data members refuse the old one");
}

static int
run_rotate_password(cli_target *target, const char *const *args)
{
	const char *steps[] = {
		"SELECT mgrepl.rotate_password()", "SELECT mgrepl.await_fact('transfer password', $1)", NULL
	};

	return rotate(target, steps, "and all other data members have the new transfer password");
}

const cli_command cli_rotate_key_command = {
	"rotate-key", "replaces the key of a running node",
	"[--force] [--wait=S] [CONNECTION]",
	"Connect to the node as a superuser. It keeps serving. After an interruption, run it again.",
	.options = CLI_OPTIONS(
		{"force", 0, "continue despite arbitrators and absent nodes",.flag = &force},
		{"wait=S", 0, CLI_TURN_WAIT_HELP,.number = &wait_s,.max = 86400},
		{.include = cli_connection_options}),
	.scope = CLI_MAIN_ONLY,.run = run_rotate_key
};

const cli_command cli_rotate_password_command = {
	"rotate-password", "replaces the transfer password on all nodes",
	"[--wait=S] [CONNECTION]",
	"Run it as a superuser on any member. Absent nodes receive the password when they return.",
	.options = CLI_OPTIONS(
		{"wait=S", 0, CLI_TURN_WAIT_HELP,.number = &wait_s,.max = 86400},
		{.include = cli_connection_options}),
	.scope = CLI_MAIN_ONLY,.run = run_rotate_password
};
