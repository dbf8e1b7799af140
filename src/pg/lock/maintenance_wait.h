/*
 * pg/lock/maintenance_wait.h - VACUUM, ANALYZE, CLUSTER and REINDEX in transparent mode.
 *
 * These commands work on one node, and keep no cluster-wide lock.  They first wait for LOCK TABLE
 * and DDL on other nodes, whose commit would cancel them.  SKIP_LOCKED skips such tables.
 */
#ifndef MGREPL_MAINTENANCE_WAIT_H
#define MGREPL_MAINTENANCE_WAIT_H

#include "postgres.h"

#include "nodes/parsenodes.h"
#include "nodes/plannodes.h"
#include "storage/lockdefs.h"

/* Call this before any utility statement.  Returns the statement to run in its place. */
extern PlannedStmt *mgrepl_maintenance_wait(PlannedStmt *statement);

/*
 * Call this before and after REINDEX CONCURRENTLY.  As PostgreSQL does between its phases, it waits
 * for the transactions whose table locks conflict with "mode", but for those on other nodes.
 */
extern void mgrepl_maintenance_wait_for_users(const ReindexStmt *stmt, LOCKMODE mode);

#endif							/* MGREPL_MAINTENANCE_WAIT_H */
