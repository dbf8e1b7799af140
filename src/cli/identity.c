/*
 * cli/identity.c - see identity.h.
 *
 * One mgreplctl serves all PostgreSQL versions, so it leaves their file formats to the library
 * (pg/sst/identity.c).
 */
#include "cli/identity.h"

#include <dirent.h>
#include <errno.h>
#include <fnmatch.h>
#include <string.h>
#include <unistd.h>

#include "cli/setup.h"
#include "host/log/home.h"
#include "host/os/statefile.h"

bool
cli_identity_request(const cli_server *server)
{
	char		path[CLI_PATH_MAX];
	char		control[MG_IDENTITY_BYTES];
	FILE	   *file = fopen(cli_server_path(server, "global/pg_control", path), "re");
	bool		good = file != NULL && fread(control, sizeof(control), 1, file) == 1 &&
		mg_statefile_write(cli_server_path(server, MG_IDENTITY_FILE, path), control,
						   sizeof(control)) == MG_OK;

	if (!good)
		cli_error("could not access file \"%s\": %s", path, strerror(errno));
	if (file != NULL)
		fclose(file);
	return good;
}

static bool
refuse(const char *error, const char *hint)
{
	cli_error("%s", error);
	cli_hint("%s", hint);
	return false;
}

static bool
on_control_line(void *arg, char *line)
{
	if (fnmatch("Database cluster state:* shut down", line, 0) == 0)
		*(bool *) arg = true;
	return false;
}

static bool
check_shutdown(const cli_server *server)
{
	char		path[CLI_PATH_MAX];
	bool		is_clean = false;
	mg_program	program = {.path = path,.on_line = on_control_line,.arg = &is_clean};

	cli_find_program(server->bindir, "pg_controldata", path);
	mg_program_add(&program, "%s", server->pgdata);
	if (mg_program_run(&program) != 0)
	{
		cli_error("could not run \"%s\": %s", path, mg_program_last_line(&program));
		return false;
	}
	return is_clean || refuse("the server was not shut down cleanly",
							  "Start it, and stop it in fast mode.");
}

bool
cli_identity_has_unarchived_wal(const cli_server *server)
{
	char		path[CLI_PATH_MAX];
	DIR		   *dir = opendir(cli_server_path(server, "pg_wal/archive_status", path));
	const struct dirent *de;
	bool		waits = false;

	if (dir == NULL)
	{
		cli_error("could not open directory \"%s\": %s", path, strerror(errno));
		return true;
	}
	while (!waits && (de = readdir(dir)) != NULL)
		waits = fnmatch("*.ready", de->d_name, 0) == 0;
	closedir(dir);
	return waits;
}

/* The backups of the old identity need this WAL, which cannot be archived afterwards. */
static bool
check_archived(const cli_server *server)
{
	return !cli_identity_has_unarchived_wal(server) ||
		refuse("the server has WAL that is not archived yet",
			   "Start it, repair its archiving, and stop it again. If it no longer has an archive, "
			   "remove pg_wal/archive_status/*.ready.");
}

static bool
check_server(const cli_server *server)
{
	if (!cli_server_exists(server))
	{
		cli_error("\"%s\" is not a data directory", server->pgdata);
		return false;
	}
	if (cli_server_is_running(server))
		return refuse("the server is running", "Stop it first, one node at a time.");
	if (cli_server_has_file(server, "standby.signal") ||
		cli_server_has_file(server, "recovery.signal"))
		return refuse("the server is a standby or is set up for archive recovery",
					  "Promote it or let the recovery end, and then stop it.");
	if (cli_server_has_file(server, "pgsql_tmp.mgrepl_journal"))
		return refuse("a state transfer was interrupted",
					  "Start the server, wait until it is SYNCED, and stop it.");
	return cli_server_has_file(server, "backup_label") ||
		(check_shutdown(server) && check_archived(server));
}

static cli_server server;
static const char *pgdata;

static int
run_new_identity(cli_target *target, const char *const *args)
{
	if (pgdata != NULL && pgdata[0] == '\0')
	{
		cli_error("--pgdata must not be empty");
		return cli_usage();
	}
	if (!cli_server_locate(&server, pgdata))
		return CLI_USAGE;
	if (!check_server(&server))
		return CLI_REFUSED;
	if (!cli_identity_request(&server))
		return CLI_FAILED;
	cli_say("\"%s\" gets a new system identifier and timeline at its next start", server.pgdata);
	cli_say("then run pgbackrest stanza-upgrade if you use pgBackRest, take a full backup, "
			"and re-create this node's standbys");
	return CLI_DONE;
}

const cli_command cli_new_identity_command = {
	"new-identity", "gives a node its own system identifier and timeline",
	"[--pgdata=DIR]",
	"Run it on a server that was shut down cleanly, or on a base backup before its first start. "
	"The change takes effect at the next start. The node then needs a new full backup and new "
	"standbys. It keeps its data and its membership.",
	.options = CLI_OPTIONS(
		{"pgdata=DIR", 'D', "data directory (default: PGDATA, else that of the only Debian "
			"cluster)",.text = &pgdata},
		{"bindir=DIR", 0, CLI_BINDIR_HELP,.text = &server.bindir},
		{.include = cli_quiet_options}),
	.run = run_new_identity
};
