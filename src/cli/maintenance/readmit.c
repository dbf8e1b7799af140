/*
 * cli/maintenance/readmit.c - makes the voters accept the new key of a node that has lost its key.
 *
 * A superuser's login on each voter authorizes the change.  The key is only sent to the voters.
 * None is fetched from them, because libpq does not always authenticate a server.
 */
#include <string.h>

#include "cli/command.h"
#include "cli/maintenance/readmit.h"
#include "cli/waits.h"
#include "core/wire.h"

#define JOIN_WAIT_MS	8000

typedef struct readmission
{
	PGconn	   *own;
	char		key[CLI_TEXT_MAX];
	PGconn	   *voters[MG_MEMBERS_MAX];
	int			n_voters;
	int			n_missing;
} readmission;

static const char key_sql[] = "SELECT concat(min(key)) FROM mgrepl.known_keys() WHERE own";
static const char cluster_sql[] = "SELECT mgrepl.admission_cluster()";

/* This includes the node's own previous address, where its original may be running. */
static const char voters_sql[] =
"SELECT name, btrim(a[1], '[]'), a[2]"
" FROM mgrepl.last_view_rows(), regexp_match(sql_address, '(.*):(.*)') a";

static bool
has_value(PGconn *conn, const char *sql, const char *expected)
{
	char		value[CLI_TEXT_MAX];

	return cli_value(conn, sql, NULL, value, sizeof(value)) && strcmp(value, expected) == 0;
}

static void
connect_to_voter(readmission *r, const char *cluster, const PGresult *voters, int row)
{
	const char *name = PQgetvalue(voters, row, 0);
	PGconn	   *conn = cli_connect_alike(r->own, PQgetvalue(voters, row, 1),
										 PQgetvalue(voters, row, 2));
	bool		is_connected = PQstatus(conn) == CONNECTION_OK;

	if (is_connected && cli_execute(conn, "SET search_path = pg_catalog") &&
		has_value(conn, cluster_sql, cluster) && !has_value(conn, key_sql, r->key))
	{
		r->voters[r->n_voters++] = conn;
		return;
	}
	if (strcmp(name, cli_member_name(r->own)) != 0)
	{
		const char *error = is_connected ? "another server answers" : PQerrorMessage(conn);

		cli_error("could not reach node \"%s\": %.*s", name, (int) strcspn(error, "\n"), error);
		r->n_missing++;
	}
	PQfinish(conn);
}

static bool
connect_to_voters(readmission *r)
{
	char		cluster[CLI_TEXT_MAX];
	PGresult   *voters;

	if (!cli_value(r->own, cluster_sql, NULL, cluster, sizeof(cluster)) ||
		!cli_value(r->own, key_sql, NULL, r->key, sizeof(r->key)) ||
		(voters = cli_query(r->own, voters_sql, 0, NULL)) == NULL)
		return false;
	for (int i = 0; i < PQntuples(voters) && i < MG_MEMBERS_MAX; i++)
		connect_to_voter(r, cluster, voters, i);
	if (PQntuples(voters) == 0)
	{
		cli_error("node \"%s\" does not know the voters", cli_member_name(r->own));
		r->n_missing++;
	}
	PQclear(voters);
	return true;
}

static bool
send_key(const readmission *r, PGconn *conn, bool check_only)
{
	const char *values[] = {cli_member_name(r->own), r->key, check_only ? "t" : "f"};
	PGresult   *result = cli_query(conn, "SELECT mgrepl.readmit($1, $2, $3)", 3, values);
	bool		good = result != NULL;

	PQclear(result);
	return good;
}

static bool
send_key_to_voters(const readmission *r, bool check_only)
{
	for (int i = 0; i < r->n_voters; i++)
		if (!send_key(r, r->voters[i], check_only))
			return false;
	return true;
}

static bool
becomes_active(PGconn *conn)
{
	int64_t		end = CLI_NOW_MS() + JOIN_WAIT_MS;
	int64_t		mention_us = 0;
	bool		is_active = false;

	while (cli_member_is_active(conn, &is_active) && !is_active && CLI_NOW_MS() < end)
	{
		cli_waits_mention(&mention_us, "node \"%s\" to join", cli_member_name(conn));
		if (!cli_pause(CLI_POLL_MS))
			break;
	}
	return is_active;
}

static void
advise_manual_step(const readmission *r)
{
	const char *name = cli_member_name(r->own);
	char	   *literal = PQescapeLiteral(r->own, name, strlen(name));

	cli_hint("Start the other nodes, and repeat the command. If they do not admit a superuser from "
			 "this machine, first run this on each: SELECT mgrepl.readmit(%s, '%s')",
			 literal != NULL ? literal : "NAME", r->key);
	PQfreemem(literal);
}

static bool
check_voters(readmission *r)
{
	return connect_to_voters(r) && send_key(r, r->own, true) && send_key_to_voters(r, true);
}

static void
close_voters(readmission *r)
{
	for (int i = 0; i < r->n_voters; i++)
		PQfinish(r->voters[i]);
}

/* If no voter can be reached, none learns the key, and the command fails. */
bool
cli_check_readmit(PGconn *conn)
{
	readmission r = {.own = conn};
	bool		good = check_voters(&r);

	if (good && r.n_voters == 0 && r.n_missing > 0)
	{
		advise_manual_step(&r);
		good = false;
	}
	close_voters(&r);
	return good;
}

static int
readmit(readmission *r)
{
	bool		is_active;

	if (!check_voters(r))
		return CLI_REFUSED;
	if (!send_key_to_voters(r, false))
		return CLI_FAILED;
	is_active = becomes_active(r->own);
	if (!is_active && r->n_missing > 0)
	{
		advise_manual_step(r);
		return CLI_NO_SERVER;
	}

	/* The node's own list comes last, because that ends the condition which names this command. */
	if (!send_key(r, r->own, false) ||
		(is_active && !cli_execute(r->own, "SELECT mgrepl.admission_list()")))
		return CLI_FAILED;
	cli_say("the key of node \"%s\" is admitted", cli_member_name(r->own));
	if (!is_active)
		cli_say("the node is not SYNCED yet: run mgreplctl doctor on each node");
	return CLI_DONE;
}

static int
run_readmit(cli_target *target, const char *const *args)
{
	readmission r = {0};
	int			code = cli_member_connect(target, NULL, &r.own);

	if (code == CLI_DONE)
		code = readmit(&r);
	close_voters(&r);
	PQfinish(r.own);
	return code;
}

const cli_command cli_readmit_command = {
	"readmit", "admits the new key of a node that has lost its key", "[CONNECTION]",
	"Connect to that node as a superuser who can also log in to the other nodes. The cluster "
	"needs no majority.",
	.options = CLI_OPTIONS({.include = cli_connection_options}),
	.scope = CLI_MAIN_ONLY,.run = run_readmit
};
