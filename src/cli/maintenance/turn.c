/*
 * cli/maintenance/turn.c - see turn.h.
 *
 * A claim to the turn is a setting of the role mgrepl_admin whose value is a node's name.  All
 * nodes append such settings in the same order, and the first claim wins.  Each claim has a new
 * name, so removing an abandoned one never removes its successor.  The name ends with the process
 * ID of the session, which distinguishes the commands on one node.  Release 1.4 omits that ID.
 */
#include "cli/maintenance/turn.h"

#include <string.h>

#define TURN_POLL_MS	500
#define RETRIES			20

#define SERVES "condition IN ('ok', 'disk_full')"
#define REMOVE_CLAIMS "SELECT format('ALTER ROLE mgrepl_admin RESET %I', key) FROM " CLI_CLAIMS

/* Returns a row if another session has the first of this node's claims whose commands still run. */
#define OTHER_COMMAND \
	"SELECT format('another command is running on node \"%s\"', node) FROM (SELECT node, pid" \
	" FROM " CLI_CLAIMS " JOIN pg_stat_activity USING (pid) WHERE node = " CLI_SELF \
	" AND application_name ~ '^mgreplctl' ORDER BY n LIMIT 1) f WHERE pid <> pg_backend_pid()" \
	" UNION SELECT format('another command is running on node \"%s\"', " CLI_SELF ")" \
	" FROM pg_stat_activity WHERE application_name = " CLI_RESUMED " AND pid <> pg_backend_pid()"

/* A clean stop removes this node's weight from the total, unless it is part of the votes in $1. */
static const char others_sql[] =
"SELECT exist, weights IS NOT NULL, weights > 0, votes > greatest(total, $1::int),"
" votes > greatest((SELECT sum(weight) FROM mgrepl.members), $1::int) FROM"
" (SELECT 2 * coalesce(sum(weight) FILTER (WHERE condition NOT IN ('silent', 'joining')), 0)"
"  AS votes, coalesce(sum(weight), 0) AS total, bool_or(h.role = 'data') AS exist,"
"  sum(weight) FILTER (WHERE h.role = 'data' AND " SERVES ") AS weights"
"  FROM mgrepl.member_health h LEFT JOIN mgrepl.members USING (name) WHERE name <> " CLI_SELF ") o";

/* Under the rule "voters", stopped nodes keep their votes, except in a cluster of two votes. */
static const char kept_votes_sql[] =
"SELECT CASE WHEN sum(weight) > 2 THEN sum(weight) ELSE 0 END FROM mgrepl.voters"
" WHERE (SELECT value FROM mgrepl.status WHERE name = 'quorum') = 'voters'";

bool
cli_inspect_others(PGconn *conn, cli_others *others)
{
	char		kept[16] = "0";
	bool		has_view;
	PGresult   *row;

	if (!cli_member_test(conn, "SELECT to_regclass('mgrepl.voters') IS NOT NULL", &has_view) ||
		(has_view && !cli_value(conn, kept_votes_sql, NULL, kept, sizeof(kept))))
		return false;
	row = cli_query(conn, others_sql, 1, (const char *[]) {kept});
	if (row == NULL)
		return false;
	others->exist = *PQgetvalue(row, 0, 0) == 't';
	others->serve = *PQgetvalue(row, 0, 1) == 't';
	others->can_lead = *PQgetvalue(row, 0, 2) == 't';
	others->survive_stop = *PQgetvalue(row, 0, 3) == 't';
	others->survive_crash = *PQgetvalue(row, 0, 4) == 't';
	PQclear(row);
	return true;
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
		const char *state = PQresultErrorField(result, PG_DIAG_SQLSTATE);
		bool		timed_out = state != NULL && strcmp(state, "57014") == 0;

		if (PQresultStatus(result) == PGRES_COMMAND_OK)
			i++;
		else if (++failures < RETRIES && !timed_out)
			good = cli_pause(CLI_POLL_MS);
		else
			good = cli_execute(conn, PQgetvalue(rows, i++, 0));
		PQclear(result);
	}
	PQclear(rows);
	return good;
}

/* Sets `to` to the reason for waiting, or to an empty string. */
static bool
find_obstacle(PGconn *conn, bool stops, char to[CLI_PATH_MAX])
{
	cli_others	others = {0};

	if (!cli_value(conn, "SELECT coalesce((SELECT CASE WHEN node <> " CLI_SELF " THEN"
				   " format('node \"%s\" has the turn', node) END FROM " CLI_CLAIMS
				   " ORDER BY n LIMIT 1), (" OTHER_COMMAND "), '')", NULL, to, CLI_PATH_MAX) ||
		(stops && to[0] == '\0' && !cli_inspect_others(conn, &others)))
		return false;
	if (others.exist && !(others.can_lead && others.survive_stop))
		snprintf(to, CLI_PATH_MAX, "the cluster needs node \"%s\"", cli_member_name(conn));
	return true;
}

/* A claim that turns out not to be the first is withdrawn, so a waiting command blocks nobody. */
static bool
take_turn(PGconn *conn, bool stops, int timeout_s)
{
	/* The node was expelled, or it serves clients and its command has gone. */
	const char *abandoned = REMOVE_CLAIMS " LEFT JOIN mgrepl.member_health h ON name = node"
		" WHERE CASE WHEN " SERVES " THEN (SELECT every(application_name !~ '^mgreplctl')"
		" FROM mgrepl.sessions s WHERE s.node = c.node) ELSE name IS NULL END";
	const char *claim = "SELECT format('ALTER ROLE mgrepl_admin SET mgrepl_turn.t%s_%s = %L',"
		" md5(gen_random_uuid()::text), pg_backend_pid(), " CLI_SELF ")";
	int64_t		end = CLI_NOW_MS() + timeout_s * INT64_C(1000);
	char		obstacle[CLI_PATH_MAX];
	char		shown[CLI_PATH_MAX] = "";

	while (change_claims(conn, abandoned) && find_obstacle(conn, stops, obstacle))
	{
		if (obstacle[0] == '\0')
		{
			if (!change_claims(conn, claim) || !find_obstacle(conn, stops, obstacle))
				break;
			if (obstacle[0] == '\0')
				return true;
			if (!cli_end_turn(conn))
				break;
		}
		if (CLI_NOW_MS() >= end)
		{
			cli_error("cannot %s node \"%s\" now: %s", stops ? "stop" : "work on",
					  cli_member_name(conn), obstacle);
			cli_hint("See mgreplctl status. Start the nodes that are down. On a drained node, "
					 "repeat the interrupted command or run mgreplctl undrain.");
			break;
		}
		if (strcmp(obstacle, shown) != 0)
			cli_say("waiting: %s", obstacle);
		snprintf(shown, sizeof(shown), "%s", obstacle);
		if (!cli_pause(TURN_POLL_MS))
			break;
	}
	return false;
}

bool
cli_take_turn(PGconn *conn, int timeout_s)
{
	return take_turn(conn, false, timeout_s);
}

bool
cli_take_turn_to_stop(PGconn *conn, int timeout_s)
{
	return take_turn(conn, true, timeout_s);
}

bool
cli_end_turn(PGconn *conn)
{
	return change_claims(conn, REMOVE_CLAIMS " WHERE pid = pg_backend_pid() AND node = " CLI_SELF);
}

bool
cli_node_has_turn(PGconn *conn, bool *result)
{
	return cli_member_test(conn, "SELECT count(*) > 0 FROM " CLI_CLAIMS " WHERE node = " CLI_SELF,
						   result);
}

bool
cli_end_node_turn(PGconn *conn)
{
	return change_claims(conn, REMOVE_CLAIMS " WHERE node = " CLI_SELF " AND NOT EXISTS (SELECT"
						 " FROM pg_stat_activity a WHERE a.pid = c.pid"
						 " AND a.pid <> pg_backend_pid() AND application_name ~ '^mgreplctl')");
}

bool
cli_check_no_command(PGconn *conn)
{
	return cli_no_problem(cli_query(conn, "SELECT *, 'Wait for it, or interrupt it.'"
									" FROM (" OTHER_COMMAND ") o", 0, NULL));
}
