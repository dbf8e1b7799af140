/*
 * pg/groups/analyze.h - repeats a client's ANALYZE of a sharded table in the groups.
 */
#ifndef MGREPL_GROUPS_ANALYZE_H
#define MGREPL_GROUPS_ANALYZE_H

#include "postgres.h"

#include "foreign/fdwapi.h"

/* Replaces a callback by one that calls the previous one. */
extern void mgrepl_group_analyze_wrap(FdwRoutine *routine);

/* Before each VACUUM or ANALYZE statement. */
extern void mgrepl_group_analyze_reset(void);

#endif							/* MGREPL_GROUPS_ANALYZE_H */
