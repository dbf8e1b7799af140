/*
 * cli/restore/staging.h - turns a recovered copy into an independent cluster of one node.
 */
#ifndef MG_CLI_RESTORE_STAGING_H
#define MG_CLI_RESTORE_STAGING_H

#include "cli/restore/plan.h"

/*
 * `conn` is a session on the isolated copy, which is restarted and then accepts writes.  It has no
 * key or password of the original's nodes, and no working address of a publisher or of a foreign
 * PostgreSQL server.  False: the error has been reported, and the copy must be removed.
 */
extern bool cli_staging_convert(cli_restore *p, PGconn *conn);

#endif							/* MG_CLI_RESTORE_STAGING_H */
