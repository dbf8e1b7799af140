/*
 * cli/maintenance/rebuild.h - restarts a cluster whose nodes are all INCONSISTENT.
 *
 * The node of the session keeps its data and starts a branch.  All others are rebuilt from it.
 */
#ifndef MG_CLI_REBUILD_H
#define MG_CLI_REBUILD_H

#include "cli/maintenance/member.h"

/* Makes all checks in a session of member.h, and changes nothing.  False: it has reported why. */
extern bool cli_check_rebuild_others(PGconn *conn);

/* Runs mgreplctl bootstrap --force --rebuild-others, and returns the exit code. */
extern int	cli_rebuild_others(const cli_target *target);

#endif							/* MG_CLI_REBUILD_H */
