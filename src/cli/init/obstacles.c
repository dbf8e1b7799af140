/*
 * cli/init/obstacles.c - see obstacles.h.
 *
 * The server makes the binding checks itself, in CREATE EXTENSION and mgrepl.bootstrap().  Those
 * need the restart, so this file predicts them from the catalogs.
 */
#include "cli/init/obstacles.h"

#include <ctype.h>
#include <dirent.h>
#include <string.h>
#include <unistd.h>

#include "cli/init/data.h"
#include "cli/maintenance/next_start.h"
#include "sst/unsupported.h"

/* ---- a stopped server ---- */

/* Does the file contain the name of a node's replication origin?  See init_check_server(). */
static bool
names_origin(const char *path)
{
	static const char pattern[] = "mgrepl_########-####-####-####-############";
	FILE	   *file = fopen(path, "re");
	size_t		n = 0;
	int			c;

	if (file == NULL)
		return false;
	while (pattern[n] != '\0' && (c = getc(file)) != EOF)
	{
		if (pattern[n] == '#' ? isxdigit(c) != 0 : c == pattern[n])
			n++;
		else
			n = c == pattern[0] ? 1 : 0;
	}
	fclose(file);
	return pattern[n] == '\0';
}

/* pg_replication_origin is one of the shared catalogs, whose files are named by numbers. */
static bool
has_origin(const cli_server *server)
{
	char		path[CLI_PATH_MAX];
	DIR		   *dir = opendir(cli_server_path(server, "global", path));
	bool		found = false;

	if (dir == NULL)
		return false;			/* the server will not start */
	for (const struct dirent *entry; !found && (entry = readdir(dir)) != NULL;)
		found = isdigit((unsigned char) entry->d_name[0]) &&
			snprintf(path, sizeof(path), "%s/global/%s", server->pgdata,
					 entry->d_name) < (int) sizeof(path) && names_origin(path);
	closedir(dir);
	return found;
}

bool
init_check_stopped_server(const cli_server *server)
{
	if (has_origin(server))
	{
		cli_error("this server already belongs to a cluster");
		cli_hint("To add a node, run mgreplctl invite NAME on a member. If mgrepl was removed from "
				 "this server, start it and repeat this command.");
	}
	else if (cli_server_has_file(server, "standby.signal"))
	{
		cli_error("the server is a standby");
		cli_hint("Run init on the primary.");
	}
	else if (cli_server_has_file(server, "backup_label") ||
		cli_server_has_file(server, "recovery.signal"))
	{
		cli_error("\"%s\" is a base backup that has not been recovered", server->pgdata);
		cli_hint("Make sure that it does not write to the original's WAL archive. Then start it "
				 "and repeat this command.");
	}
	else
		return true;
	return false;
}

/* ---- a running server ---- */

/*
 * A node's position is a replication origin named after its cluster.  Unlike mgrepl.gtid(), that is
 * visible as soon as the server has started, in any database, and without the library.
 */
bool
init_check_server(PGconn *conn)
{
	PGresult   *rows;

	rows = cli_query(conn,
					 "SELECT problem, hint FROM (VALUES"
					 " (current_setting('is_superuser') = 'off', 'init requires a superuser',"
					 "  'Specify one with --username.'),"
					 " (pg_is_in_recovery(), 'the server is a standby',"
					 "  'Run init on the primary.'),"
					 " (EXISTS (SELECT FROM pg_replication_origin"
					 "          WHERE roname ~ '^mgrepl_[0-9a-f-]{36}$'),"
					 "  'this server already belongs to a cluster',"
					 "  'To add a node, run mgreplctl invite NAME.'),"
					 " (NOT EXISTS (SELECT FROM pg_available_extensions WHERE name = 'mgrepl'),"
					 "  'mgrepl is not installed for this server',"
					 "  'Install the extension for this version of PostgreSQL.')"
					 ") v (applies, problem, hint) WHERE applies", 0, NULL);
	return cli_no_problem(rows);
}

static bool
check_no_prepared(PGconn *conn)
{
	return cli_no_problem(cli_query(conn, "SELECT 'the server has prepared transactions',"
									" 'Finish those in pg_prepared_xacts, and repeat this command.'"
									" FROM pg_prepared_xacts LIMIT 1", 0, NULL));
}

/* A server that has loaded mgrepl, as after a failed run, may hold the port itself. */
static bool
check_listen_address(const init_plan *p, PGconn *conn)
{
	char		current[CLI_TEXT_MAX];

	return init_show(conn, "mgrepl.listen_address", current) &&
		cli_setup_try_address(&p->node, current[0] != '\0');
}

/*
 * Has the server's own program parse the new settings.  It loads no library for that, so only the
 * restart tests mgrepl's settings.  A program that cannot be run from here is no obstacle.
 */
static bool
check_settings(const init_plan *p, PGconn *conn)
{
	const conf *settings = &p->node.settings;
	char		path[CLI_PATH_MAX];
	char		config_file[CLI_TEXT_MAX];
	mg_program	program = {.path = path};

	if (!cli_value(conn, "SELECT setting || '/postgres' FROM pg_config WHERE name = 'BINDIR'", NULL,
				   path, sizeof(path)) || !init_show(conn, "config_file", config_file))
		return false;
	if (access(path, X_OK) != 0)
		return true;
	cli_program_add(&program, (const char *const[]) {"-C", "port", "-D", p->node.server.pgdata,
					NULL});
	mg_program_add(&program, "--config-file=%s", config_file);
	for (int i = 0; i < settings->n && program.n_args < MG_PROGRAM_ARGS_MAX; i++)
		if (settings->list[i].value != NULL)
			mg_program_add(&program, "--%s=%s", settings->list[i].name, settings->list[i].value);
	if (mg_program_run(&program) == 0)
		return true;
	(void) mg_program_last_line(&program);
	if (!cli_interrupted)
		cli_error("the server would not start with the new settings: %s", program.said);
	return false;
}

/* ---- databases ---- */

/*
 * Returns whether each row is an obstacle, its problem, and a hint.  $1 is true in the main
 * database, and $2 lists the unsupported extensions.
 */
static const char database_sql[] =
"WITH tables AS (SELECT count(*) AS logged"
" FROM pg_class WHERE relkind = 'r' AND relpersistence <> 't' AND oid >= 16384)"
" SELECT extname <> '" MG_TOLERATED_EXTENSION "',"
"  format('has extension \"%s\", which mgrepl does not support', extname),"
"  'Drop the extension, or leave the database out with --database and --databases.'"
" FROM pg_extension WHERE extname = ANY (string_to_array($2, ' '))"
" UNION ALL SELECT true, 'has a schema \"mgrepl\" that does not belong to the extension',"
"  'Rename that schema, or choose another main database with --database.'"
" WHERE $1 AND to_regnamespace('mgrepl') IS NOT NULL"
" AND NOT EXISTS (SELECT FROM pg_extension WHERE extname = 'mgrepl')"
" UNION ALL SELECT true, 'has a schema \"mgrepl_admission\" that is not owned by a superuser',"
"  'Make a superuser the owner of the schema and its table, or drop the schema.'"
" WHERE $1 AND EXISTS (SELECT FROM pg_namespace n LEFT JOIN pg_class c ON c.relnamespace = n.oid"
"  JOIN pg_roles r ON r.oid IN (nspowner, relowner)"
"  WHERE nspname = 'mgrepl_admission' AND NOT rolsuper)"
" UNION ALL SELECT false, format('has %s tables, and init may be unable to lock all', logged),"
"  'Raise the limit with --set=max_locks_per_transaction=N.'"
" FROM tables WHERE logged > current_setting('max_locks_per_transaction')::bigint"
"  * current_setting('max_connections')::bigint"
" UNION ALL SELECT is_obstacle, problem, hint FROM " MG_UNSUPPORTED_SUBSCRIPTIONS
" WHERE datname = current_database()"
" UNION ALL SELECT false,"
"  format('has publication \"%s\", whose subscribers will need a table of mgrepl', pubname),"
"  'Choose another main database with --database. Or after init, load the output of"
" pg_dump --schema-only --no-owner -n mgrepl_admission into each subscriber.'"
" FROM pg_publication WHERE $1 AND puballtables";

static PGresult *
examine_database(PGconn *conn, bool is_main)
{
	static const char *const unsupported[] = {MG_UNSUPPORTED_EXTENSIONS};
	char		names[CLI_TEXT_MAX] = "";

	for (size_t i = 0; i < sizeof(unsupported) / sizeof(unsupported[0]); i++)
		(void) cli_append(names, sizeof(names), "%s ", unsupported[i]);
	return cli_query(conn, database_sql, 2, (const char *const[]) {is_main ? "t" : "f", names});
}

/* Only the main database must admit this session.  The server enters the others by itself. */
static bool
check_database(const init_plan *p, const char *name, bool is_main)
{
	PGconn	   *conn = init_connect(p, name, true);
	PGresult   *rows;
	bool		is_needed = strcmp(name, p->database) == 0;
	bool		good;

	if (conn == NULL)
	{
		cli_error("%scould not examine database \"%s\": %s", is_needed ? "" : "warning: ", name,
				  cli_connect_failure);
		return !is_needed;
	}
	rows = examine_database(conn, is_main);
	good = rows != NULL;
	for (int i = 0; i < PQntuples(rows); i++)
	{
		bool		is_obstacle = PQgetvalue(rows, i, 0)[0] == 't';

		cli_error("%sdatabase \"%s\" %s", is_obstacle ? "" : "warning: ", name,
				  PQgetvalue(rows, i, 1));
		cli_hint("%s", PQgetvalue(rows, i, 2));
		good = good && !is_obstacle;
	}
	PQclear(rows);
	good &= init_check_data(conn, is_main);
	PQfinish(conn);
	return good;
}

static bool
check_databases(const init_plan *p, PGconn *conn)
{
	PGresult   *databases = init_plan_databases(p, conn);
	bool		good = databases != NULL;

	for (int i = 0; i < PQntuples(databases) && !cli_interrupted; i++)
		good &= init_check_locale(conn, PQgetvalue(databases, i, 0)) &&
			check_database(p, PQgetvalue(databases, i, 0), *PQgetvalue(databases, i, 1) == 't');
	PQclear(databases);
	return good;
}

/* The present files must be valid too, because a failed restart returns to them. */
bool
init_check_plan(const init_plan *p, PGconn *conn)
{
	bool		good = cli_next_start_check_files(conn) && check_settings(p, conn);

	good &= check_no_prepared(conn);
	good &= check_listen_address(p, conn);
	good &= check_databases(p, conn);
	return good && !cli_interrupted;
}
