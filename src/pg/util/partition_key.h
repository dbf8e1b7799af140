/*
 * pg/util/partition_key.h - tells whether a plan can move rows between partitions.
 */
#ifndef MGREPL_UTIL_PARTITION_KEY_H
#define MGREPL_UTIL_PARTITION_KEY_H

#include "postgres.h"

#include "nodes/plannodes.h"

/*
 * Returns true if "modify", a node of "plan", is an UPDATE or MERGE that assigns to a partition key
 * of its target, or of a partition that the planner has not pruned.  The caller must hold the
 * plan's locks.
 */
extern bool mgrepl_updates_partition_key(const PlannedStmt *plan, const ModifyTable *modify);

#endif							/* MGREPL_UTIL_PARTITION_KEY_H */
