/*
 * pg/capture/unlogged_writes.h - finds the statements that use an unlogged table.
 *
 * Such a statement is refused if pg/catalog/unlogged_gate.h says so.  Otherwise a session that
 * writes gets one WARNING for each table.  It gets none if it replicates nothing.
 */
#ifndef MGREPL_CAPTURE_UNLOGGED_WRITES_H
#define MGREPL_CAPTURE_UNLOGGED_WRITES_H

#include "postgres.h"

#include "executor/execdesc.h"

/* Call before a plan runs. */
extern void mgrepl_unlogged_before_plan(const PlannedStmt *plan);

/* Call after ExecutorFinish, when the partitions that have received rows are known. */
extern void mgrepl_unlogged_after_finish(const QueryDesc *query);

/* Call before a utility statement.  Some clients overlook a warning that follows COPY's data. */
extern void mgrepl_unlogged_before_utility(const Node *parsetree);

/* Call after a utility statement has succeeded. */
extern void mgrepl_unlogged_after_utility(Node *parsetree);

#endif							/* MGREPL_CAPTURE_UNLOGGED_WRITES_H */
