/*
 * pg/groups/reads/held.h - the snapshots that a member of a group holds for a query node.
 *
 * protocol.h describes the tags that these functions obey.
 */
#ifndef MGREPL_GROUPS_HELD_H
#define MGREPL_GROUPS_HELD_H

#include "postgres.h"

#include "executor/execdesc.h"

/* Returns true if the query has a tag, so that its snapshot may also serve other queries. */
extern bool mgrepl_held_is_tagged(const QueryDesc *query);

/*
 * Call before ExecutorStart().  May wait for prepared transactions, and may replace the query's
 * snapshot, the active one and the plan.
 */
extern void mgrepl_held_obey_tag(QueryDesc *query);

/* Call after ExecutorStart(): the query recognizes rows that its statement has already changed. */
extern void mgrepl_held_continue_statement(QueryDesc *query);

#endif							/* MGREPL_GROUPS_HELD_H */
