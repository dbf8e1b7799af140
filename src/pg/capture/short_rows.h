/*
 * pg/capture/short_rows.h - completes row values before they are stored.
 *
 * A row that is older than ALTER TABLE ... ADD COLUMN ... DEFAULT lacks that column, whose value is
 * then in the catalog.  A trigger can store such a row in another table, as the value OLD.  Other
 * nodes receive all of its columns, but the origin would lose the default at the next rewrite of
 * the first table.  So the origin stores all columns, too.
 */
#ifndef MGREPL_CAPTURE_SHORT_ROWS_H
#define MGREPL_CAPTURE_SHORT_ROWS_H

#include "postgres.h"

#include "executor/tuptable.h"
#include "utils/relcache.h"

/*
 * Call before "row" is written to "rel".  Replaces the slot's contents by equal ones if they have a
 * short row value, also within an array or another row.  One within a range is an error.
 */
extern void mgrepl_short_rows_complete(Relation rel, TupleTableSlot *row);

#endif							/* MGREPL_CAPTURE_SHORT_ROWS_H */
