/*
 * pg/sst/collations.h - adapts the current database to this machine's collation versions.
 *
 * A collation is *stale* if the version that the catalogs record is not the machine's.  Indexes
 * that use it can miss rows.  Everything here is local: nothing is replicated, and each node
 * records its own versions.  The caller is a background worker, outside a transaction.
 */
#ifndef MGREPL_SST_COLLATIONS_H
#define MGREPL_SST_COLLATIONS_H

#include "postgres.h"

/* Is the default collation stale, or any other?  Takes a few milliseconds. */
extern bool mgrepl_collations_are_stale(void);

/*
 * Raises an error, with the commands that repair it, if an index depends on a stale collation.
 * This is the rule for data that is about to found a cluster; see sst/stale.h.
 */
extern void mgrepl_collations_refuse_stale_indexes(void);

/* Called in a transaction, before index number "done" + 1 of "total" is rebuilt. */
typedef void (*MgReindexProgress) (Oid index, int done, int total);

/*
 * Rebuilds the affected indexes, beginning with "first" if it is among them, and records the new
 * versions.  Raises an error if an index cannot be built, a prepared transaction locks one, or a
 * row no longer belongs to its partition.  After an error or a crash, the collations are stale on
 * any machine if an index was rebuilt, and otherwise unchanged.
 */
extern void mgrepl_collations_refresh(Oid first, MgReindexProgress progress);

#endif							/* MGREPL_SST_COLLATIONS_H */
