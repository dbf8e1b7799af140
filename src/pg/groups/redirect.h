/*
 * pg/groups/redirect.h - passes the SQL that postgres_fdw sends to a node group on to its link.
 *
 * For a group, postgres_fdw gets a PGconn that is connected to nothing, and its calls of libpq are
 * answered here.  Its connections to other servers are not affected.
 */
#ifndef MGREPL_GROUPS_REDIRECT_H
#define MGREPL_GROUPS_REDIRECT_H

#include "postgres.h"

#include "foreign/fdwapi.h"

/* Once in a process.  Returns false if postgres_fdw is then unusable, as some calls were missed. */
extern bool mgrepl_redirect_install(void);

/* Calls postgres_fdw's "begin", and makes the scan use this group instead of its table's. */
extern void mgrepl_redirect_begin_scan(Oid server, BeginForeignScan_function begin,
									   ForeignScanState *state, int flags);

#endif							/* MGREPL_GROUPS_REDIRECT_H */
