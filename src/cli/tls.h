/*
 * cli/tls.h - the libpq options with which mgreplctl verifies a donor.
 *
 * With channel binding, the server signs the hash of its certificate with a key that is derived
 * from the role's password.  The password of a token's login or of the transfer role therefore
 * identifies the certificate of every member, and no certificate authority is needed.
 *
 * These functions never weaken an option.  They may replace target->conninfo with a string that
 * lasts until the program ends.
 */
#ifndef MG_CLI_TLS_H
#define MG_CLI_TLS_H

#include "cli/cli.h"

/*
 * libpq treats sslmode=require as verify-ca if ~/.postgresql/root.crt exists, for whatever purpose.
 * That would refuse a self-signed certificate.  Only the name of a missing file prevents it.
 */
#define TLS_NO_ROOT		"/nonexistent"
#define TLS_BOUND_OPTIONS "sslmode=require channel_binding=require sslrootcert=" TLS_NO_ROOT

/* Does this connection string refuse a server without TLS?  False if it is invalid. */
extern bool cli_tls_is_required(const char *conninfo);

/* Add TLS_BOUND_OPTIONS to the target. */
extern void cli_tls_require_binding(cli_target *target);

/* Read a member's mgrepl.sst_conninfo; "" if the role may not.  False: the error was reported. */
extern bool cli_tls_member_options(PGconn *conn, char to[CLI_TEXT_MAX]);

/*
 * Like cli_connect(), but verifies the member at least as strictly as its own mgrepl.sst_conninfo
 * verifies other members.  Connections by a Unix-domain socket are exempt.
 */
extern PGconn *cli_tls_connect(cli_target *target);

#endif							/* MG_CLI_TLS_H */
