/*
 * cli/maintenance/turn.c - see turn.h.
 *
 * A refusal is a row with the columns of mgrepl.request_turn(): a code, the reason and a hint.
 */
#include "cli/maintenance/turn.h"

#include <string.h>

#define TURN_POLL_MS	300

bool
cli_check_drain(PGconn *conn)
{
	const char *sql = "SELECT format('cannot drain or undrain node \"%s\", because"
		" allow_alter_system is off', " CLI_SELF "), 'Turn that setting on, and reload the server.'"
		" WHERE current_setting('allow_alter_system', true) = 'off'";

	return cli_no_problem(cli_query(conn, sql, 0, NULL));
}

static PGresult *
check_turn(PGconn *conn, const char *purpose)
{
	return cli_query(conn, "SELECT * FROM mgrepl.check_turn($1)", 1, &purpose);
}

static bool
has_code(const PGresult *refusal, const char *code)
{
	return PQntuples(refusal) > 0 && strcmp(PQgetvalue(refusal, 0, 0), code) == 0;
}

/* Reports a refusal, if there is one, and frees the result. */
static bool
is_granted(PGconn *conn, const char *purpose, PGresult *refusal)
{
	bool		granted = refusal != NULL && PQntuples(refusal) == 0;
	const char *verb = strcmp(purpose, "work") == 0 ? "work on" :
		strcmp(purpose, "restart") == 0 ? "stop" : purpose;

	if (PQntuples(refusal) > 0)
	{
		cli_error("cannot %s node \"%s\" now: %s", verb, cli_member_name(conn),
				  PQgetvalue(refusal, 0, 1));
		cli_hint("%s", PQgetvalue(refusal, 0, 2));
	}
	PQclear(refusal);
	return granted;
}

bool
cli_take_turn(PGconn *conn, const char *purpose, int timeout_s)
{
	int64_t		end = CLI_NOW_MS() + timeout_s * INT64_C(1000);
	char		shown[CLI_PATH_MAX] = "";

	if (!cli_check_extension(conn) || (strcmp(purpose, "work") != 0 && !cli_check_drain(conn)))
		return false;
	do
	{
		PGresult   *refusal = cli_query(conn, "SELECT * FROM mgrepl.request_turn($1)", 1, &purpose);

		/* A drain does not wait for the operator to open another node. */
		if (PQntuples(refusal) == 0 || CLI_NOW_MS() >= end ||
			(strcmp(purpose, "drain") == 0 && has_code(refusal, "last_open")))
			return is_granted(conn, purpose, refusal);
		if (strcmp(PQgetvalue(refusal, 0, 1), shown) != 0)
			cli_say("waiting: %s", PQgetvalue(refusal, 0, 1));
		snprintf(shown, sizeof(shown), "%s", PQgetvalue(refusal, 0, 1));
		PQclear(refusal);
	} while (cli_pause(TURN_POLL_MS));
	return false;
}

bool
cli_check_restart(PGconn *conn)
{
	return cli_check_drain(conn) && is_granted(conn, "restart", check_turn(conn, "restart"));
}

/* For the majority, an expulsion is the same as a crash. */
bool
cli_warn_of_stop(PGconn *conn)
{
	PGresult   *crash = check_turn(conn, "expel");
	bool		good = crash != NULL;

	if (has_code(crash, "no_majority"))
	{
		PGresult   *stop = check_turn(conn, "restart");

		cli_error("warning: stopping node \"%s\" would cost the quorum%s", cli_member_name(conn),
				  has_code(stop, "no_majority") ? "" : ", unless it shuts down cleanly");
		PQclear(stop);
	}
	PQclear(crash);
	return good;
}

bool
cli_turn_holder(PGconn *conn, char name[CLI_PATH_MAX])
{
	name[0] = '\0';
	return cli_value(conn, "SELECT concat(node) FROM mgrepl.turn", NULL, name, CLI_PATH_MAX);
}

bool
cli_node_has_turn(PGconn *conn, bool *result)
{
	char		holder[CLI_PATH_MAX];
	bool		good = cli_turn_holder(conn, holder);

	*result = good && strcmp(holder, cli_member_name(conn)) == 0;
	return good;
}

/* The request stays after a refusal, and is granted when the node is SYNCED. */
bool
cli_resume_turn(PGconn *conn)
{
	return cli_execute(conn, "SELECT mgrepl.request_turn('work')");
}

bool
cli_end_turn(PGconn *conn)
{
	return cli_execute(conn, "SELECT mgrepl.end_turn()");
}

bool
cli_check_no_command(PGconn *conn)
{
	const char *sql = "SELECT format('another command is running on node \"%s\"', " CLI_SELF "),"
		" 'Wait for it, or interrupt it.' FROM mgrepl.turn WHERE local_pid <> pg_backend_pid()";

	return cli_no_problem(cli_query(conn, sql, 0, NULL));
}
