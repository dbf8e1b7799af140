/*
 * pg/lock/row_locks.h - in transparent mode, locks each row in the cluster before the heap inserts,
 * changes or locks it.
 *
 * All statements reach rows through these few callbacks: MERGE, ON CONFLICT, COPY, foreign key
 * checks and triggers included.  When a lock is granted, its earlier holders are committed on this
 * node, so PostgreSQL finds the newest row version or the duplicate key by itself.
 */
#ifndef MGREPL_ROW_LOCKS_H
#define MGREPL_ROW_LOCKS_H

#include "postgres.h"

#include "executor/tuptable.h"
#include "nodes/nodes.h"
#include "utils/relcache.h"

/* From _PG_init */
extern void mgrepl_row_locks_install(void);

/*
 * True while ON CONFLICT DO NOTHING processes a row.  It then waits for another node's deletion of
 * the existing row.  A wrong value costs only that wait, or a round trip.
 */
extern bool mgrepl_row_locks_skips_conflicts;

/* Are the rows of this table locked in the cluster now? */
extern bool mgrepl_row_locks_apply(Relation rel);

/*
 * Locks what an INSERT, UPDATE or DELETE of these rows will need in any case, with few requests.
 * They are new rows for an INSERT, and otherwise the existing ones.
 */
extern void mgrepl_row_locks_prefetch(Relation rel, CmdType command, TupleTableSlot **rows, int n);

#endif							/* MGREPL_ROW_LOCKS_H */
