/*
 * cli/tls.h - makes the connections of mgreplctl verify a member (sst/tls.h).
 *
 * These functions never weaken an option.  They may replace target->conninfo with a string that
 * lasts until the program ends.
 */
#ifndef MG_CLI_TLS_H
#define MG_CLI_TLS_H

#include "cli/cli.h"
#include "sst/tls.h"

/* Add MG_TLS_BOUND_OPTIONS to the target. */
extern void cli_tls_require_binding(cli_target *target);

/*
 * Like cli_connect(), but verifies the member at least as strictly as its own mgrepl.sst_conninfo
 * verifies other members.  Connections by a Unix-domain socket are exempt.
 */
extern PGconn *cli_tls_connect(cli_target *target);

#endif							/* MG_CLI_TLS_H */
