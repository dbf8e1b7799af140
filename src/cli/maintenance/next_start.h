/*
 * cli/maintenance/next_start.h - checks a server's configuration files before it is stopped.
 *
 * The checks need neither the library nor the extension.  Functions that return false have
 * reported why.
 */
#ifndef MG_CLI_NEXT_START_H
#define MG_CLI_NEXT_START_H

#include "cli/cli.h"

/* Are the settings and pg_hba.conf valid? */
extern bool cli_next_start_check_files(PGconn *conn);

/* Sets *result to whether shared_preload_libraries will include mgrepl. */
extern bool cli_next_start_loads_library(PGconn *conn, bool *result);

/* Would the server start without the settings that the library raises? */
extern bool cli_next_start_check_without_library(PGconn *conn);

/* Will ALTER SYSTEM work after the next reload?  A drain is undone with it. */
extern bool cli_next_start_check_alter_system(PGconn *conn);

#endif							/* MG_CLI_NEXT_START_H */
