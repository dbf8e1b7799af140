/*
 * pg/groups/rows.h - row locks and row security on shards.
 */
#ifndef MGREPL_GROUPS_ROWS_H
#define MGREPL_GROUPS_ROWS_H

#include "postgres.h"

#include "foreign/fdwapi.h"

/* Wraps the callbacks concerned.  Call it once in each process. */
extern void mgrepl_rows_wrap(FdwRoutine *routine);

#endif							/* MGREPL_GROUPS_ROWS_H */
