/*
 * pg/ddl/repack.h - support for pg_repack, which swaps the files of a table and its copy from C.
 *
 * The copy is replicated, but the swap is local, as VACUUM FULL is.  pg_repack prepares it on one
 * connection and executes it on another.  Both must reach the same node, because they exchange the
 * OIDs of indexes, and of tables that can be older than equal OIDs.
 */
#ifndef MGREPL_DDL_REPACK_H
#define MGREPL_DDL_REPACK_H

#include "postgres.h"

#include "nodes/parsenodes.h"

/* Call before CREATE INDEX.  Raises ERROR 0A000 for pg_repack's copy of an outdated index. */
extern void mgrepl_repack_before_index(const IndexStmt *stmt);

/* Call before any function is executed.  Raises ERROR 0A000 for a swap on the wrong node. */
extern void mgrepl_repack_before_function(Oid function);

/* Returns true in the transaction of a swap, which gives the copy the owner of the table. */
extern bool mgrepl_repack_is_swapping(void);

#endif							/* MGREPL_DDL_REPACK_H */
