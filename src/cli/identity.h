/*
 * cli/identity.h - requests a new system identifier and timeline for a stopped server.
 */
#ifndef MG_CLI_IDENTITY_H
#define MG_CLI_IDENTITY_H

#include "cli/server.h"

/* The server executes the request at its next start.  False: the error has been reported. */
extern bool cli_identity_request(const cli_server *server);

/* Does a WAL file wait for the archiver?  True also if that cannot be read, which is reported. */
extern bool cli_identity_has_unarchived_wal(const cli_server *server);

#endif							/* MG_CLI_IDENTITY_H */
