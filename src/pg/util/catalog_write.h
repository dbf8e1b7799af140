/*
 * pg/util/catalog_write.h - writes rows of system catalogs, with or without an active snapshot.
 *
 * A write to a table that has a TOAST table needs an active or registered snapshot.  Which catalogs
 * have one depends on the server's version, and a server without assertions reports a missing
 * snapshot only for a long value.  There is none in a new transaction or in a commit callback.
 * These functions register one for the write, so test/lint forbids the server's own functions.
 *
 * A caller of other server functions that write catalogs must push a snapshot itself.
 */
#ifndef MGREPL_CATALOG_WRITE_H
#define MGREPL_CATALOG_WRITE_H

#include "postgres.h"

#include "access/htup.h"
#include "utils/relcache.h"
#include "utils/snapshot.h"

/* As CatalogTupleInsert(), CatalogTupleUpdate() and CatalogTupleDelete() */
extern void mgrepl_catalog_insert(Relation catalog, HeapTuple row);
extern void mgrepl_catalog_update(Relation catalog, ItemPointer old, HeapTuple row);
extern void mgrepl_catalog_delete(Relation catalog, ItemPointer old);

/* For another kind of write.  Call UnregisterSnapshot() after it. */
extern Snapshot mgrepl_catalog_register_snapshot(Relation catalog);

#endif							/* MGREPL_CATALOG_WRITE_H */
