/*
 * cli/access.h - how the nodes of a cluster made by "mgreplctl init" log in to each other.
 *
 * Members use the role ACCESS_ROLE for state transfers.  Its password and its lines for pg_hba.conf
 * are files in the data directory, so a new node receives them with the data.  To get that data,
 * the new node logs in with the temporary role of its token (see mg_token_login()).
 *
 * Functions that return false have reported why.
 */
#ifndef MG_CLI_ACCESS_H
#define MG_CLI_ACCESS_H

#include "cli/server.h"
#include "sst/invitation.h"

#define ACCESS_ROLE		"mgrepl_transfer"
#define ACCESS_CONNINFO "user=" ACCESS_ROLE " passfile=" MG_TRANSFER_PASSFILE

/* Check a list of networks such as "10.0.0.0/24, samenet". */
extern bool cli_access_check_networks(const char *networks);

/* Create the role, or give it a new password, and write both files.  They require TLS if `tls`. */
extern bool cli_access_create(const cli_server *server, PGconn *conn, const char *networks,
							  bool tls);

/* Read the role's password file in a data directory.  False if there is no generated password. */
extern bool cli_access_read_password(const char *directory, mg_login *to);

/* Give the role and its file the `known` password, or with NULL a new one.  Creates the role. */
extern bool cli_access_set_password(const cli_server *server, PGconn *conn, const mg_login *known);

/*
 * Put the role's lines at the top of `hba_file`, as "hostssl" if that file has rules for TLS.
 * Does nothing if the data has no such lines.
 */
extern bool cli_access_install(const cli_server *server, const char *hba_file);

/*
 * Put the records of a value of mgrepl.hba_rules at the end of `hba_file`.  A failure is only
 * reported, because the server repeats this when it has joined.
 */
extern void cli_access_install_rules(const char *hba_file, const char *rules);

/* Create the temporary role of a new token.  Does nothing in a cluster without ACCESS_ROLE. */
extern bool cli_access_invite(PGconn *conn, const char *token);

/*
 * Drop the temporary roles whose nodes have joined, or whose tokens have expired or were replaced.
 * Does nothing unless the session is a superuser's.  A failure is only reported.
 */
extern void cli_access_clean(PGconn *conn);

#endif							/* MG_CLI_ACCESS_H */
