/*
 * pg/groups/lookups.h - lets a join fetch only the matching rows of a shard.
 */
#ifndef MGREPL_GROUPS_LOOKUPS_H
#define MGREPL_GROUPS_LOOKUPS_H

#include "postgres.h"

#include "nodes/pathnodes.h"

/*
 * Adds a parameterized path for each join on the shard key or an indexed column.  The shard must
 * have its other paths.  If the scan locks rows, the costs ignore the round trips, so that the
 * planner prefers thousands of lookups to locking every row.
 */
extern void mgrepl_lookups_add_paths(PlannerInfo *root, RelOptInfo *shard, Oid relid, bool locks);

#endif							/* MGREPL_GROUPS_LOOKUPS_H */
