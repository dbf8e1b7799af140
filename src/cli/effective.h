/*
 * cli/effective.h - the settings with which a server would start, as "postgres -C" reports them.
 */
#ifndef MG_CLI_EFFECTIVE_H
#define MG_CLI_EFFECTIVE_H

#include "cli/server.h"

/* The path of the server's postgresql.conf. */
extern const char *cli_effective_file(const cli_server *server, char to[CLI_PATH_MAX]);

/* The value of a setting that PostgreSQL or the server's files know.  False: reported. */
extern bool cli_effective_value(const cli_server *server, const char *name, char to[CLI_PATH_MAX]);

#endif							/* MG_CLI_EFFECTIVE_H */
