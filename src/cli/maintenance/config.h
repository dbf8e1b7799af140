/*
 * cli/maintenance/config.h - reports the state of a cluster setting on each node.
 */
#ifndef MG_CLI_CONFIG_H
#define MG_CLI_CONFIG_H

#include "cli/cli.h"

/*
 * Prints the states of one setting, or of all if the name is empty, and returns the exit code.
 * After a change, it first waits up to 30 seconds for the members that respond.
 */
extern int	cli_config_show(PGconn *conn, const char *name, bool changed, bool with_values);

#endif							/* MG_CLI_CONFIG_H */
