/*
 * cli/join/new_server.h - creates the empty server that joins a cluster.
 *
 * The server refuses clients from its first start (sst/join_request.h).  It gets only the node's
 * own settings, and takes the others from its donor.  After a failure, which has been reported, the
 * caller removes it with cli_place_clear().
 */
#ifndef MG_CLI_JOIN_NEW_SERVER_H
#define MG_CLI_JOIN_NEW_SERVER_H

#include "cli/join/plan.h"

/* Creates and starts a server that suits p->member, and opens p->own in its main database. */
extern bool join_server_create(join_plan *p);

/*
 * For --cluster, which names only replication addresses: has a temporary server ask the cluster
 * for the members' SQL addresses, and removes that server again.
 */
extern bool join_server_find_members(join_plan *p, SimpleStringList *addresses);

#endif							/* MG_CLI_JOIN_NEW_SERVER_H */
