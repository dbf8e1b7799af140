/*
 * pg/groups/upsert.h - INSERT ... ON CONFLICT for sharded tables.
 */
#ifndef MGREPL_GROUPS_UPSERT_H
#define MGREPL_GROUPS_UPSERT_H

#include "postgres.h"

#include "foreign/fdwapi.h"

/* Makes such a statement acceptable to the planner, in place, or refuses it. */
extern void mgrepl_upsert_before_plan(Query *query);

/* Wraps the callback that sends the clause.  Call it once in each process. */
extern void mgrepl_upsert_wrap(FdwRoutine *routine);

#endif							/* MGREPL_GROUPS_UPSERT_H */
