/*
 * pg/ddl/reconcile/old_rows.h - old versions of rows, when another node's statement builds an
 * index.
 */
#ifndef MGREPL_DDL_RECONCILE_OLD_ROWS_H
#define MGREPL_DDL_RECONCILE_OLD_ROWS_H

#include "postgres.h"

#include "access/tableam.h"

#include "pg/ddl/reconcile/remedy.h"
#include "pg/util/compat.h"

/* These call the heap's tuple_insert and index_build_range_scan. */
extern void mgrepl_ddl_old_rows_insert(Relation table, TupleTableSlot *row, CommandId command,
									   MgInsertOptions options, struct BulkInsertStateData *bulk);
extern double mgrepl_ddl_old_rows_scan(Relation table, Relation index, struct IndexInfo *info,
									   bool allow_sync, bool anyvisible, bool progress,
									   BlockNumber start, BlockNumber blocks,
									   IndexBuildCallback callback, void *state,
									   TableScanDesc scan);

/* Remedy: the next attempt builds indexes without deleted rows. */
extern bool mgrepl_ddl_try_without_old_rows(MgFailure *failure);
extern bool mgrepl_ddl_is_without_old_rows(void);

#endif							/* MGREPL_DDL_RECONCILE_OLD_ROWS_H */
