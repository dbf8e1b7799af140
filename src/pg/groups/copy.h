/*
 * pg/groups/copy.h - sends the rows of COPY FROM to the shards in batches.
 */
#ifndef MGREPL_GROUPS_COPY_H
#define MGREPL_GROUPS_COPY_H

#include "postgres.h"

#include "foreign/fdwapi.h"

/* Replaces callbacks by ones that call the previous ones for all other statements. */
extern void mgrepl_copy_wrap(FdwRoutine *routine);

#endif							/* MGREPL_GROUPS_COPY_H */
