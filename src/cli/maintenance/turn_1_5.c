/*
 * cli/maintenance/turn_1_5.c - see turn_1_5.h.
 *
 * A claim to the turn is a setting of the role mgrepl_admin whose value is a node's name.  All
 * nodes append such settings in the same order, and the first claim wins.
 */
#include "cli/maintenance/turn_1_5.h"

#include <stdlib.h>
#include <string.h>

#include "core/voters.h"

#define RETRIES		20

#define SERVES "condition IN ('ok', 'disk_full')"
#define REMOVE_CLAIMS "SELECT format('ALTER ROLE mgrepl_admin RESET %I', key) FROM " CLI_CLAIMS
#define OTHER_DATA "SELECT FROM mgrepl.member_health WHERE role = 'data' AND name <> " CLI_SELF

/* This node comes first.  Release 1.4 keeps no votes, and lacks mgrepl.voters. */
#define VOTERS(view) \
	"SELECT coalesce(weight, 0), h.role = 'data'," \
	" absent_since IS NULL AND condition NOT IN ('silent', 'joining')" \
	" FROM mgrepl.member_health h FULL JOIN " view " USING (name)" \
	" ORDER BY name <> " CLI_SELF ", 1 DESC"

static const char obstacle_sql[] =
"SELECT code, error, 'See mgreplctl status. Start or undrain the other nodes.'"
" FROM (" CLI_OLD_HOLDER ") h (holder), LATERAL (VALUES"
" (holder NOT IN ('', " CLI_SELF "), 'turn_taken', format('node \"%s\" has the turn', holder)),"
" ($1 NOT IN ('work', 'drain') AND NOT $2 AND EXISTS (" OTHER_DATA "), 'no_majority',"
"  format('the cluster needs node \"%s\"', " CLI_SELF ")),"
" ($1 <> 'work' AND current_setting('mgrepl.drain') = 'off'"
"  AND ($1 = 'drain' OR EXISTS (" OTHER_DATA ")) AND NOT EXISTS (" OTHER_DATA " AND " SERVES "),"
"  'last_open', 'no other node accepts clients')) o (applies, code, error) WHERE applies";

/* Gives the core's calculation the view that the server shows. */
static bool
survives_stop(PGconn *conn, bool *result)
{
	mg_view		view = {0};
	uint32_t	others = 0;
	PGresult   *rows;

	if (!cli_member_test(conn, "SELECT count(*) > 0 FROM mgrepl.status WHERE name = 'quorum'"
						 " AND value = 'voters' AND to_regclass('mgrepl.voters') IS NOT NULL",
						 &view.keeps_votes))
		return false;
	rows = cli_query(conn, view.keeps_votes ? VOTERS("mgrepl.voters") : VOTERS("mgrepl.members"),
					 0, NULL);
	if (rows == NULL)
		return false;
	for (int m = 0; m < PQntuples(rows) && m < MG_MEMBERS_MAX; m++)
	{
		mg_member  *member = &view.members[view.n++];

		member->weight = (uint32_t) strtoul(PQgetvalue(rows, m, 0), NULL, 10);
		member->role = *PQgetvalue(rows, m, 1) == 't' ? MG_ROLE_DATA : MG_ROLE_ARBITRATOR;
		if (m > 0 && *PQgetvalue(rows, m, 2) == 't')
			others |= MG_VOTER_BIT(m);
	}
	PQclear(rows);
	*result = view.n > 0 && mg_view_survives_stop(&view, others, 0);
	return true;
}

PGresult *
cli_old_check_turn(PGconn *conn, const char *purpose)
{
	bool		survives;

	if (!survives_stop(conn, &survives))
		return NULL;
	return cli_query(conn, obstacle_sql, 2, (const char *[]) {purpose, survives ? "t" : "f"});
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

/* A claim that turns out not to be the first is withdrawn, so a waiting command blocks nobody. */
static PGresult *
claim_turn(PGconn *conn, const char *purpose)
{
	/* The node was expelled, or it serves clients and its command has gone. */
	const char *abandoned = REMOVE_CLAIMS " LEFT JOIN mgrepl.member_health h ON name = node"
		" WHERE CASE WHEN " SERVES " THEN (SELECT every(application_name !~ '^mgreplctl')"
		" FROM mgrepl.sessions s WHERE s.node = c.node) ELSE name IS NULL END";
	const char *claim = "SELECT format('ALTER ROLE mgrepl_admin SET mgrepl_turn.t%s_%s = %L',"
		" md5(gen_random_uuid()::text), pg_backend_pid(), " CLI_SELF ")";
	PGresult   *refusal = change_claims(conn, abandoned) ? cli_old_check_turn(conn, purpose) : NULL;

	if (refusal == NULL || PQntuples(refusal) > 0)
		return refusal;
	PQclear(refusal);
	refusal = change_claims(conn, claim) ? cli_old_check_turn(conn, purpose) : NULL;
	if (PQntuples(refusal) > 0)
		(void) cli_old_end_turn(conn);
	return refusal;
}

/* A claim is a commit, which would wait for as long as this node's appliers are blocked. */
PGresult *
cli_old_request_turn(PGconn *conn, const char *purpose)
{
	PGresult   *refusal = cli_execute(conn, "SET statement_timeout = '1min'") ?
		claim_turn(conn, purpose) : NULL;

	(void) cli_execute(conn, "SET statement_timeout = 0");
	return refusal;
}

/* The claim of another command that is still running on this node stays. */
bool
cli_old_end_turn(PGconn *conn)
{
	return change_claims(conn, REMOVE_CLAIMS " WHERE node = " CLI_SELF " AND NOT EXISTS (SELECT"
						 " FROM pg_stat_activity a WHERE a.pid = c.pid"
						 " AND a.pid <> pg_backend_pid() AND application_name ~ '^mgreplctl')");
}
