/*
 * pg/groups/filters.h - sends the conditions of a scan to the shard's group.
 *
 * A group locks the rows that it returns, so a condition that stays on the query node makes a
 * statement lock rows that do not qualify.  Under a row security policy, nothing is sent whose
 * errors could reveal a hidden row.
 */
#ifndef MGREPL_GROUPS_FILTERS_H
#define MGREPL_GROUPS_FILTERS_H

#include "postgres.h"

#include "foreign/fdwapi.h"

/* Wraps the callbacks concerned.  Call it once in each process. */
extern void mgrepl_filters_wrap(FdwRoutine *routine);

#endif							/* MGREPL_GROUPS_FILTERS_H */
