/*
 * pg/ddl/reconcile/entries.h - hashes the entries of a new index while PostgreSQL builds it.
 *
 * This concerns indexes that replicated DDL creates, and that call functions which are not built
 * in.  The hash covers the keys of all live rows, in any order.  If an operator class is not built
 * in, it also covers what the class computes for a sample of the keys.
 */
#ifndef MGREPL_DDL_RECONCILE_ENTRIES_H
#define MGREPL_DDL_RECONCILE_ENTRIES_H

#include "postgres.h"

#include "nodes/execnodes.h"

typedef struct MgEntries MgEntries;

extern Size mgrepl_entries_shmem_size(void);
extern void mgrepl_entries_shmem_init(void);

/*
 * Each process of a build calls this before it scans the table.  Returns NULL if the index is not
 * hashed.
 */
extern MgEntries *mgrepl_entries_begin(Relation table, Relation index, const IndexInfo *info);

/* Adds the entry of a live row.  Leaks into the current memory context. */
extern void mgrepl_entries_add(MgEntries *entries, const ItemPointerData *tid, const Datum *values,
							   const bool *isnull);

/*
 * Frees "entries" after the scan.  The leader waits until its parallel workers have scanned their
 * last blocks, and stores the hash in the record of changes (changes.h).
 */
extern void mgrepl_entries_end(MgEntries *entries);

#endif							/* MGREPL_DDL_RECONCILE_ENTRIES_H */
