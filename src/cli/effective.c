/*
 * cli/effective.c - see effective.h.
 */
#include "cli/effective.h"

#include <stdlib.h>

const char *
cli_effective_file(const cli_server *server, char to[CLI_PATH_MAX])
{
	const char *root = getenv("PG_CLUSTER_CONF_ROOT");

	if (!cli_server_is_debian(server))
		return cli_server_path(server, "postgresql.conf", to);
	snprintf(to, CLI_PATH_MAX, "%s/%s/%s/postgresql.conf",
			 root != NULL ? root : "/etc/postgresql", server->debian.version, server->debian.name);
	return to;
}

bool
cli_effective_value(const cli_server *server, const char *name, char to[CLI_PATH_MAX])
{
	char		path[CLI_PATH_MAX];
	char		config[CLI_PATH_MAX];
	mg_program	program = {.path = path};

	cli_find_program(server->bindir, "postgres", path);
	cli_program_add(&program, (const char *const[]) {"-C", name, "-D", server->pgdata, NULL});
	mg_program_add(&program, "--config-file=%s", cli_effective_file(server, config));
	if (mg_program_run(&program) != 0)
	{
		cli_error("could not read the setting %s: %s", name, mg_program_last_line(&program));
		return false;
	}
	snprintf(to, CLI_PATH_MAX, "%s", mg_program_last_line(&program));
	return true;
}
