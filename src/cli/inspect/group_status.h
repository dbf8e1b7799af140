/*
 * cli/inspect/group_status.h - the node groups of all databases, in "status" and "doctor".
 *
 * The session is in a query node's main database.  Nothing is reported from a view that its role
 * may not read, or that the extension's version lacks.  False or NULL: the error has been reported.
 */
#ifndef MG_CLI_GROUP_STATUS_H
#define MG_CLI_GROUP_STATUS_H

#include "cli/cli.h"

/* The tables of "status", which never wait for a group.  `print` gets those that have rows. */
extern bool cli_groups_print(PGconn *conn, void (*print) (PGresult *rows));

/* The same for "status --json", as one JSON object */
extern PGresult *cli_groups_json(PGconn *conn);

/* Passes the findings of "doctor" to `tell`, and prints its notes.  Contacts the groups. */
typedef void (*cli_finding_receiver) (const char *subject, const char *finding, const char *why,
									  const char *remedy);
extern bool cli_groups_examine(PGconn *conn, cli_finding_receiver tell);

#endif							/* MG_CLI_GROUP_STATUS_H */
