/*
 * cli/restore/password.h - the transfer role's password in a backup and in a restored server.
 *
 * A backup can have the SQL objects of any release, so this uses none of them.
 */
#ifndef MG_CLI_RESTORE_PASSWORD_H
#define MG_CLI_RESTORE_PASSWORD_H

#include "cli/server.h"
#include "sst/login.h"

/* Reads the role's password file in a data directory.  False if it has no generated password. */
extern bool cli_password_read(const char *directory, mg_login *to);

/*
 * Gives the role and its file the `known` password, or with NULL a new one.  Creates the role if
 * necessary.  False: the error has been reported.
 */
extern bool cli_password_set(const cli_server *server, PGconn *conn, const mg_login *known);

#endif							/* MG_CLI_RESTORE_PASSWORD_H */
