/*
 * cli/maintenance/readmit.h - the checks of mgreplctl readmit.
 */
#ifndef MG_CLI_READMIT_H
#define MG_CLI_READMIT_H

#include "cli/maintenance/member.h"

/* Would the voters accept the node's key?  Changes nothing.  False: it has reported why. */
extern bool cli_check_readmit(PGconn *conn);

#endif							/* MG_CLI_READMIT_H */
