/*
 * pg/isolation/tablespaces.h - where an isolated recovery creates tablespaces.
 *
 * The WAL names the directory of the original server, which may be using it.
 */
#ifndef MGREPL_ISOLATION_TABLESPACES_H
#define MGREPL_ISOLATION_TABLESPACES_H

#include "postgres.h"

/*
 * Startup process: returns an existing directory that only this server uses, palloc'd.  That is
 * the first of these: the tablespace's present directory, the one of --tablespace-mapping, a new
 * one beside the original in a restore in place, or a new one in the data directory.
 */
extern char *mgrepl_isolation_place_tablespace(Oid tablespace, const char *original);

#endif							/* MGREPL_ISOLATION_TABLESPACES_H */
