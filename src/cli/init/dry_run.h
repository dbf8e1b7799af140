/*
 * cli/init/dry_run.h - prints the changes that init would make.
 */
#ifndef MG_CLI_INIT_DRY_RUN_H
#define MG_CLI_INIT_DRY_RUN_H

#include "cli/init/plan.h"

/* For the running server of `conn`, and a complete plan.  False: the error has been reported. */
extern bool init_print_changes(const init_plan *p, PGconn *conn);

/* For a server that init would create.  The plan has only its own settings. */
extern void init_print_creation(const init_plan *p);

#endif							/* MG_CLI_INIT_DRY_RUN_H */
