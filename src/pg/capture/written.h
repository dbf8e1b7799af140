/*
 * pg/capture/written.h - notices each row that a transaction writes, and has it captured.
 *
 * A heap table's row is captured in the heap's callback, so the events have the order of the WAL
 * (decision 0169).  The rows of other table access methods are captured by the table's internal
 * AFTER ROW trigger, when their statement ends (pg/writeset/late_rows.h).
 *
 * Heap tables have that trigger too.  It marks them as replicated, and refuses writes on a server
 * without the library.  With the library it does nothing, so its events need not be queued.
 */
#ifndef MGREPL_CAPTURE_WRITTEN_H
#define MGREPL_CAPTURE_WRITTEN_H

#include "postgres.h"

#include "executor/execdesc.h"
#include "executor/tuptable.h"
#include "fmgr.h"
#include "nodes/parsenodes.h"
#include "utils/relcache.h"

#include "pg/util/old_row.h"

/*
 * Call these from the heap's callbacks, after a successful write.  The slots must have their new
 * addresses.  "new" is NULL for a deletion.  They can run index expressions, and raise errors.
 */
extern void mgrepl_written_inserted(Relation rel, TupleTableSlot **rows, int n);
extern void mgrepl_written_replaced(MgOldRow *old, TupleTableSlot *new);

/* The capture trigger */
extern PGDLLEXPORT Datum mgrepl_capture_row(PG_FUNCTION_ARGS);

/* From _PG_init.  Makes the internal triggers that name MG_CAPTURE_STAND_IN call that function. */
extern void mgrepl_capture_install_stand_in(void);

/*
 * Call these before a statement opens its tables, to spare it the queue of capture triggers.  For
 * COPY and a large INSERT, that covers up to 128 partitions.  Another partition to which the
 * statement routes rows is spared from its next statement on.
 */
extern void mgrepl_written_before_query(const QueryDesc *query);
extern void mgrepl_written_before_copy(const CopyStmt *stmt);

/* Makes this process call "callback" for each captured row of a partition. */
extern void mgrepl_capture_watch_partitions(void (*callback) (Oid partition));

#endif							/* MGREPL_CAPTURE_WRITTEN_H */
