/*
 * pg/groups/schema/steps.h - lets an SQL function run work that takes many transactions.
 *
 * A function cannot commit, and a procedure cannot catch the failure of a commit.  So
 * convert_run_steps() and move_run_steps() pass their work to a worker, and wait.
 * A step is a query with a transaction of its own.  It returns the next step, or null at the end.
 *
 * A step is repeated if it has run out of time (pause.h), and for half a minute if a group is
 * unavailable.  Any other error ends the work and is raised in the caller.  A cancel of the caller
 * ends the worker.
 */
#ifndef MGREPL_GROUPS_SCHEMA_STEPS_H
#define MGREPL_GROUPS_SCHEMA_STEPS_H

#include "postgres.h"

extern PGDLLEXPORT void mgrepl_steps_main(void);

#endif							/* MGREPL_GROUPS_SCHEMA_STEPS_H */
