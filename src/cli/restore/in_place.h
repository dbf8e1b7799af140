/*
 * cli/restore/in_place.h - restores a cluster, beginning with the node on this machine.
 */
#ifndef MG_CLI_RESTORE_IN_PLACE_H
#define MG_CLI_RESTORE_IN_PLACE_H

#include "cli/restore/plan.h"

/*
 * Returns the exit code.  Until recovery has reached its target, a failure or an interruption
 * returns the old data to its place and reopens the members.
 */
extern int	cli_restore_in_place(cli_restore *p);

#endif							/* MG_CLI_RESTORE_IN_PLACE_H */
