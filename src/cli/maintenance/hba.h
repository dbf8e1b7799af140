/*
 * cli/maintenance/hba.h - "mgreplctl hba add" as a step of other commands.
 */
#ifndef MG_CLI_HBA_H
#define MG_CLI_HBA_H

#include "cli/cli.h"

/*
 * Adds these lines of pg_hba.conf to the cluster's rules, and waits until the members have applied
 * them.  The session is a superuser's, from member.h.  Overwrites the text.  Returns an exit code.
 */
extern int	cli_hba_add(PGconn *conn, char *records);

#endif							/* MG_CLI_HBA_H */
