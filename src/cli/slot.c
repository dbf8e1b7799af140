/*
 * cli/slot.c - moves the ordinary logical slots of a database to the node that it connects to.
 */
#include "cli/cli.h"

#include <getopt.h>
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

int
cli_slot(int argc, char **argv)
{
	static const struct option options[] = {
		CLI_COMMON_LONG, {"force", no_argument, NULL, 1}, {NULL, 0, NULL, 0}
	};
	cli_target	target = {
		.database = "postgres",.application = "mgreplctl slot",.scope = CLI_AS_NAMED
	};
	const char *force = "false";
	PGconn	   *conn;
	int			option;
	int			code;

	while ((option = getopt_long(argc, argv, CLI_COMMON_SHORT, options, NULL)) != -1)
	{
		if (option == 1)
			force = "true";
		else if (!cli_common_option(&target, option, optarg))
			return cli_usage("slot");
	}
	if (argc - optind != 1 || strcmp(argv[optind], "move") != 0)
	{
		cli_error("slot needs the one argument \"move\"");
		return cli_usage("slot");
	}
	conn = cli_connect(&target);
	if (conn == NULL)
		return CLI_NO_SERVER;
	code = move(conn, force);
	PQfinish(conn);
	return code;
}
