/*
 * pg/sst/dump_databases.h - a dump of several replicated databases (decision 0043).
 *
 * On the donor, the snapshot of mgrepl.export_snapshot() is valid in every database, so they are
 * dumped one after the other.  pg_dump reads definitions partly from the newest catalogs.  Each
 * import of the snapshot therefore locks the tables, and fails if a definition has changed.
 *
 * On the joiner, mgrepl-sst-dump loads each further database under a provisional name.  The
 * transaction that loads the main database and adopts the position also gives them their names.
 * The script declares the two functions for this in pg_temp.
 */
#ifndef MGREPL_DUMP_DATABASES_H
#define MGREPL_DUMP_DATABASES_H

#include "postgres.h"

/* Executes SET TRANSACTION SNAPSHOT for such a snapshot.  Returns false for any other. */
extern bool mgrepl_dump_import_snapshot(const char *name);

#endif							/* MGREPL_DUMP_DATABASES_H */
