/*
 * cli/identity.h - requests a new system identifier and timeline for a stopped server.
 */
#ifndef MG_CLI_IDENTITY_H
#define MG_CLI_IDENTITY_H

#include "cli/server.h"

/* The server executes the request at its next start.  False: the error has been reported. */
extern bool cli_identity_request(const cli_server *server);

#endif							/* MG_CLI_IDENTITY_H */
