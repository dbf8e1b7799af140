/*
 * cli/init/obstacles.h - finds what would make init fail, before it changes anything.
 *
 * Functions that return false have reported why.
 */
#ifndef MG_CLI_INIT_OBSTACLES_H
#define MG_CLI_INIT_OBSTACLES_H

#include "cli/init/plan.h"

/* May a stopped server be started for init?  This reads only its files. */
extern bool init_check_stopped_server(const cli_server *server);

/* Can this session convert the server at all? */
extern bool init_check_server(PGconn *conn);

/*
 * Reports all obstacles to a complete plan, in the server and in the databases that will be
 * replicated.  It also warns of objects that will work differently; those do not make it fail.
 */
extern bool init_check_plan(const init_plan *p, PGconn *conn);

#endif							/* MG_CLI_INIT_OBSTACLES_H */
