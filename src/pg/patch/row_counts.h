/*
 * pg/patch/row_counts.h - reaches the current transaction's counters for pg_stat_all_tables.
 *
 * The pgstat_count_*() functions can only add.  The callers must also take counts back, so they
 * modify these structures.
 *
 * Probe: table_counts.
 */
#ifndef MGREPL_PATCH_ROW_COUNTS_H
#define MGREPL_PATCH_ROW_COUNTS_H

#include "postgres.h"

#include "pgstat.h"

/* Returns the first entry of this nesting level, or NULL.  The field "next" leads to the others. */
extern PgStat_TableXactStatus *mgrepl_row_counts_first(int nest_level);

/* Returns a table's entry, which is created if need be.  Call this outside subtransactions. */
extern PgStat_TableXactStatus *mgrepl_row_counts_of(Oid relid);

#endif							/* MGREPL_PATCH_ROW_COUNTS_H */
