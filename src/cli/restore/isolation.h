/*
 * cli/restore/isolation.h - starts and ends the isolation of a restored server.
 *
 * The library enforces it (pg/isolation/isolation.h).  Functions that return false have reported
 * why.
 */
#ifndef MG_CLI_RESTORE_ISOLATION_H
#define MG_CLI_RESTORE_ISOLATION_H

#include "cli/restore/plan.h"

/* Before the first start, when the configuration is complete.  Fails if that lacks the library. */
extern bool cli_isolation_begin(const cli_restore *p);

/* The stopped copy is to stay isolated when it becomes a cluster. */
extern bool cli_isolation_keep_for_staging(const cli_server *server);

/* The stopped server has been restored in place. */
extern bool cli_isolation_end(const cli_server *server);

#endif							/* MG_CLI_RESTORE_ISOLATION_H */
