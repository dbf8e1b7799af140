/*
 * pg/groups/plan/plan.h - plans statements in a database that has node groups.
 */
#ifndef MGREPL_GROUPS_PLAN_H
#define MGREPL_GROUPS_PLAN_H

#include "postgres.h"

#include "optimizer/planner.h"

#include "pg/util/compat.h"

/* Plans with "next".  A statement that needs one shard of each table is sent to their group. */
extern PlannedStmt *mgrepl_groups_plan(MgNextPlanner next, Query *query, const char *text,
									   int options, ParamListInfo params);

/*
 * Call when a plan starts to run.  Invalidates the cached plans that may read a group's copy of a
 * reference table.  Their next use could be in a trigger, which must read the original.
 */
extern void mgrepl_groups_expire_plans(void);

#endif							/* MGREPL_GROUPS_PLAN_H */
