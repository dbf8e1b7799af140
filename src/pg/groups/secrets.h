/*
 * pg/groups/secrets.h - keeps the catalogs from showing hidden rows and the groups' passwords.
 *
 * The hooks call these functions.  They do nothing in a database without groups.
 */
#ifndef MGREPL_GROUPS_SECRETS_H
#define MGREPL_GROUPS_SECRETS_H

#include "postgres.h"

#include "nodes/pathnodes.h"
#include "nodes/plannodes.h"

/*
 * For MG_RELATION_HOOK.  Hides the statistics of user mappings, and those of a shard from
 * roles that are subject to its table's row security.
 */
extern void mgrepl_secrets_filter(PlannerInfo *root, RelOptInfo *relation);

/* These deny pg_read_all_data the options of user mappings, and the values in pg_statistic. */
extern void mgrepl_secrets_check_plan(const PlannedStmt *plan);
extern void mgrepl_secrets_check_utility(const Node *stmt);

#endif							/* MGREPL_GROUPS_SECRETS_H */
