/*
 * pg/hooks/reads.h - outside the primary component a node refuses reads, too.
 */
#ifndef MGREPL_READS_H
#define MGREPL_READS_H

#include "postgres.h"

#include "executor/execdesc.h"
#include "nodes/parsenodes.h"

/* The following functions walk the relations of a plan for the ExecutorStart hook. */

/* Records writes to catalogs and foreign tables, and waits for DDL on the other targets. */
extern void mgrepl_reads_check_results(const PlannedStmt *plan);

/* Raises an error if a table was refilled after the query's snapshot was taken. */
extern void mgrepl_reads_check_refilled(const QueryDesc *query);

/* Updates the sequences that the plan reads as tables. */
extern void mgrepl_reads_settle_sequences(const PlannedStmt *plan);

/* Raises an error if the plan uses a replicated table that this node cannot serve now. */
extern void mgrepl_reads_check_available(const PlannedStmt *plan);

/* After ExecutorFinish: mgrepl_reads_check_refilled() for the partitions that ON CONFLICT read. */
extern void mgrepl_reads_check_routed(const QueryDesc *query);

/* Returns true if this session must report in_hot_standby as "on". */
extern bool mgrepl_reads_reports_standby(void);

/* COPY reads a table without the executor: the same check; called by pg/hooks/utility.c. */
extern void mgrepl_reads_check_copy(const CopyStmt *stmt);

/* A statement without a plan may begin the reading of a transaction: mgrepl.sync_wait. */
extern void mgrepl_reads_before_utility(const Node *parsetree);

/*
 * Before a query or utility statement.  Raises an error if it could use a replicated table, but
 * this session's table locks do not reach the cluster.  Dirty reads are allowed.
 */
extern void mgrepl_reads_check_table_locks(const PlannedStmt *plan);

#endif							/* MGREPL_READS_H */
