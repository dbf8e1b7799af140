/*
 * pg/groups/plan/one_key.h - the parts of a generic plan that serves every value of a shard key.
 *
 * PostgreSQL's own generic plan locks all shards, and leaves joins and aggregates to this node.  A
 * custom plan avoids that, but making one costs about a fifth of a short transaction's CPU time.
 * So plan.c makes a plan for the first shard, and the scan's route (pg/groups/route.h) corrects it.
 */
#ifndef MGREPL_GROUPS_ONE_KEY_H
#define MGREPL_GROUPS_ONE_KEY_H

#include "postgres.h"

#include "optimizer/planner.h"

#include "pg/groups/route.h"
#include "pg/util/compat.h"

/* In the SQL of such a plan, the alias of each sharded table must begin with this. */
#define MG_ONE_KEY_ALIAS	"mgrepl_"

/* Returns true if all rows that the statement needs have one key, which its parameters supply. */
extern bool mgrepl_one_key_find(Query *query, MgRouteKey *key);

/*
 * Returns true if the query has a test of parameters, such as $2 <> 0, that may protect one of the
 * values, such as 1 / $2.  A scan computes all its values first; a custom plan omits unneeded ones.
 */
extern bool mgrepl_one_key_bypasses_guard(Query *query, const List *values);

/* Plans the query, and keeps one shard of each table.  The caller must replace the scans. */
extern PlannedStmt *mgrepl_one_key_plan(MgNextPlanner next, Query *query, const char *text,
										int options);

/* Gives the sharded tables of these queries such an alias.  Returns an OID for each use. */
extern List *mgrepl_one_key_mark_tables(const List *queries);

/* Makes a route of the scan's SQL.  Returns false unless the SQL has just these uses of tables. */
extern bool mgrepl_one_key_route(ForeignScan *scan, const MgRouteKey *key, const List *uses);

#endif							/* MGREPL_GROUPS_ONE_KEY_H */
