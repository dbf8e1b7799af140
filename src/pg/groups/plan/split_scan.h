/*
 * pg/groups/plan/split_scan.h - plans the subqueries of split.h as one scan for each shard.
 */
#ifndef MGREPL_GROUPS_SPLIT_SCAN_H
#define MGREPL_GROUPS_SPLIT_SCAN_H

#include "postgres.h"

#include "optimizer/planner.h"

#include "pg/util/compat.h"

/* Splits a SELECT or INSERT where that pays, and plans it with "next".  Modifies the query. */
extern PlannedStmt *mgrepl_split_plan(MgNextPlanner next, Query *query, const char *text,
									  int options, ParamListInfo params);

/* From the create_upper_paths hook, for the final relation of any query. */
extern void mgrepl_split_set_paths(PlannerInfo *root, RelOptInfo *final);

#endif							/* MGREPL_GROUPS_SPLIT_SCAN_H */
