/*
 * cli/restore/copy.h - restores a backup into a new server that runs beside the cluster.
 */
#ifndef MG_CLI_RESTORE_COPY_H
#define MG_CLI_RESTORE_COPY_H

#include "cli/restore/plan.h"

/* Returns the exit code.  A failed attempt leaves only its server log, which the next replaces. */
extern int	cli_restore_copy(cli_restore *p);

#endif							/* MG_CLI_RESTORE_COPY_H */
