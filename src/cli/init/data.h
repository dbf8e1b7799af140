/*
 * cli/init/data.h - predicts what mgrepl.bootstrap() finds in the data (pg/admin/adopt.h).
 *
 * The server need not have loaded mgrepl.  It must run on this machine, whose files are examined.
 * "conn" is in a database that will be replicated, and has pg_catalog as its search path.
 */
#ifndef MG_CLI_INIT_DATA_H
#define MG_CLI_INIT_DATA_H

#include "cli/init/plan.h"

/*
 * Runs the checks of a node's start.  Returns false after reporting an obstacle.  A missing file
 * is only a warning, as it is at a start.
 */
extern bool init_check_data(PGconn *conn, bool is_main);

/* Can this machine open that database at all?  Here "conn" may be in any database. */
extern bool init_check_locale(PGconn *conn, const char *database);

/* For --dry-run: prints the unlogged tables and sequences that will become logged. */
extern bool init_print_unlogged(PGconn *conn);

#endif							/* MG_CLI_INIT_DATA_H */
