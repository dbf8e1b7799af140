/*
 * pg/ddl/concurrent/steps.h - CONCURRENTLY: statements that take several transactions, each a
 * step that all nodes run at its place in the order.  pg/ddl/origin.c runs them like any
 * other statement; pg/ddl/run.c does so on other nodes.
 */
#ifndef MGREPL_DDL_STEPS_H
#define MGREPL_DDL_STEPS_H

#include "postgres.h"

#include "nodes/parsenodes.h"
#include "nodes/plannodes.h"
#include "storage/lockdefs.h"

extern bool mgrepl_ddl_is_concurrent(Node *parsetree);
extern PlannedStmt *mgrepl_ddl_without_concurrency(PlannedStmt *pstmt);

/* ERROR 25001, as on one server. */
extern void mgrepl_ddl_refuse_concurrency_in_block(Node *parsetree, bool top_level);

/* Is this a step?  False of one that says CONCURRENTLY: it is run without.  ERROR where one server refuses the word. */
extern bool mgrepl_ddl_takes_steps(Node *parsetree);

/* On every node: the next step of such a statement.  Takes no lock that is in the way of writers or readers of the table. */
extern void mgrepl_ddl_run_step(Node *parsetree, const char *sql);

/* The first step has been run in this transaction: commits it, and runs the others. */
extern void mgrepl_ddl_finish_steps(Node *parsetree);

/* Event triggers hear of its end behind this step. */
extern bool mgrepl_ddl_is_last_step(Node *parsetree);

#endif							/* MGREPL_DDL_STEPS_H */
