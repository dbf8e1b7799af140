/*
 * cli/restore/includes.h - the files outside a data directory that its postgresql.conf includes.
 *
 * A base backup lacks them, but it has their settings in MG_CONFIGURATION_FILE.
 */
#ifndef MG_CLI_RESTORE_INCLUDES_H
#define MG_CLI_RESTORE_INCLUDES_H

#include "cli/server.h"

/*
 * Follows the include lines of the data directory's files, and turns those into comments whose
 * target this machine lacks.  Sets `*leads_outside` if any target is missing or outside the data
 * directory.  False: the error has been reported.
 */
extern bool cli_includes_repair(const cli_server *server, bool *leads_outside);

#endif							/* MG_CLI_RESTORE_INCLUDES_H */
