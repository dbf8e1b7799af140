/*
 * cli/transfer.h - follows the state transfer to a server.
 */
#ifndef MG_CLI_TRANSFER_H
#define MG_CLI_TRANSFER_H

#include "cli/cli.h"

/*
 * Shows the transfer to the node of `conn` until its server restarts or stops, which ends the
 * session.  `timeout_s` limits the time without progress.  For a new node it is 0: there is no
 * limit, and each donor and the end of the copy are reported.  False: the error has been reported,
 * except for an interruption.
 */
extern bool cli_await_transfer(PGconn *conn, const char *name, int timeout_s);

#endif							/* MG_CLI_TRANSFER_H */
