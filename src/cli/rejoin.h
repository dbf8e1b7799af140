/*
 * cli/rejoin.h - "mgreplctl join" on a data directory that already holds a node.
 */
#ifndef MG_CLI_REJOIN_H
#define MG_CLI_REJOIN_H

#include "cli/server.h"
#include "sst/invitation.h"

/* Does the directory hold the data of a present or former member? */
extern bool cli_rejoin_finds_node(const cli_server *server);

/* Reports that the directory holds a node whose data only --replace would replace. */
extern int	cli_rejoin_refuse(const cli_server *server);

/*
 * Makes the node a member of the token's cluster, and returns an exit code.  If an earlier run with
 * this token has installed the data, the node is only started.  Otherwise its data is replaced and
 * kept, which requires `may_replace`.  `target` has the user's options for the login at a member.
 */
extern int	cli_rejoin(const cli_server *server, const cli_target *target, const mg_token *token,
					   bool may_replace);

/*
 * Shows the state transfer to the node of `conn` until its server restarts, which ends the session.
 * `timeout_s` limits the time without progress.  False: the error has been reported.
 */
extern bool cli_await_transfer(PGconn *conn, const char *name, int timeout_s);

#endif							/* MG_CLI_REJOIN_H */
