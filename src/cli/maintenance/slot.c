/*
 * cli/maintenance/slot.c - moves the logical replication slots of a database to a node.
 */
#include "cli/command.h"

#include <string.h>

static const char missing_sql[] =
"SELECT 'this database has no function mgrepl.move_slots()',"
" 'Run CREATE EXTENSION mgrepl or ALTER EXTENSION mgrepl UPDATE in it.'"
" WHERE pg_catalog.to_regprocedure('mgrepl.move_slots(boolean)') IS NULL";

static int
move(PGconn *conn, const char *force)
{
	PGresult   *moved;

	if (!cli_execute(conn, "SET client_min_messages = warning"))
		return CLI_FAILED;
	if (!cli_no_problem(cli_query(conn, missing_sql, 0, NULL)))
		return CLI_REFUSED;
	moved = cli_query(conn, "SELECT * FROM mgrepl.move_slots($1)", 1, &force);
	if (moved == NULL)
		return CLI_FAILED;
	for (int i = 0; i < PQntuples(moved); i++)
		cli_say("moved slot %s", PQgetvalue(moved, i, 0));
	if (PQntuples(moved) == 0)
		cli_say("no slot of database \"%s\" was moved", PQdb(conn));
	else
		cli_say("Clear each consumer's stored position, and drop the slots on the former node.");
	PQclear(moved);
	return CLI_DONE;
}

static bool force;

static int
run_slot(cli_target *target, const char *const *args)
{
	PGconn	   *conn;
	int			code;

	if (strcmp(args[0], "move") != 0)
	{
		cli_error("slot needs the one argument \"move\"");
		return cli_usage();
	}
	conn = cli_connect(target);
	if (conn == NULL)
		return CLI_NO_SERVER;
	code = move(conn, force ? "true" : "false");
	PQfinish(conn);
	return code;
}

const cli_command cli_slot_command = {
	"slot", "moves the logical replication slots of a database to a node",
	"[--force] [CONNECTION] move",
	"Connect to the database on the node that should get its ordinary slots. The former node may "
	"be down. Each slot NAME needs a spare, which is a slot named cluster_for_NAME. Stop the "
	"consumers first, and clear their stored positions. Transactions can be repeated, but none "
	"is skipped. Requires the REPLICATION attribute.",
	.options = CLI_OPTIONS(
		{"force", 0, "abandon the slots that cannot be moved",.flag = &force},
		{.include = cli_connection_options}),
	.scope = CLI_AS_NAMED,.argument = "the one argument \"move\"",.run = run_slot
};
