/*
 * pg/conflict/table_hash.h - finds the table that a cluster-wide lock names by a hash.
 *
 * A table is known by the hash of its own key, and by that of its writers' key.  These functions
 * read the catalogs of the current database, and lock no table.
 */
#ifndef MGREPL_CONFLICT_TABLE_HASH_H
#define MGREPL_CONFLICT_TABLE_HASH_H

#include "postgres.h"

#include "utils/hsearch.h"

/* The first function scans pg_class.  The second returns InvalidOid if no table has the hash. */
extern HTAB *mgrepl_table_hashes(void);
extern Oid	mgrepl_table_hashes_find(HTAB *hashes, uint64 hash);

/* Finds one table.  It scans pg_class, unless "guess" is that table. */
extern Oid	mgrepl_table_by_hash(uint64 hash, Oid guess);

#endif							/* MGREPL_CONFLICT_TABLE_HASH_H */
