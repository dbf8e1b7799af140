/*
 * pg/groups/schema/steps.h - lets an SQL function run work that takes many transactions.
 *
 * A function cannot commit, so convert_run_steps() passes its work to a worker, and waits.
 * A step is a query with a transaction of its own.  It returns the next step, or null at the end.
 * An error ends the work and is raised in the caller.  A cancel of the caller ends the worker.
 */
#ifndef MGREPL_GROUPS_SCHEMA_STEPS_H
#define MGREPL_GROUPS_SCHEMA_STEPS_H

#include "postgres.h"

extern PGDLLEXPORT void mgrepl_steps_main(void);

#endif							/* MGREPL_GROUPS_SCHEMA_STEPS_H */
