/*
 * pg/groups/barrier.h - REPEATABLE READ snapshots and marks that contain whole transactions.
 *
 * Both briefly stop all commits with a token in this database, on every query node.
 */
#ifndef MGREPL_GROUPS_BARRIER_H
#define MGREPL_GROUPS_BARRIER_H

#include "postgres.h"

#include "nodes/nodes.h"
#include "nodes/pg_list.h"

/* Defines the setting, and extends mgrepl.mark() to the groups. */
extern void mgrepl_barrier_install(void);

/*
 * Call these before a statement reads anything.  The first call of a REPEATABLE READ transaction
 * takes a snapshot in each cluster.  A failure other than a cancel is not raised here, because the
 * transaction may never need the group.
 */
extern void mgrepl_barrier_before_query(void);
extern void mgrepl_barrier_before_utility(const Node *statement);

/* Call before a shard is read or written.  Raises that failure. */
extern void mgrepl_barrier_check(Oid server);

/*
 * Stops the commits until the transaction ends, and sets a mark in all groups at once.  The caller
 * passes mgrepl_map_groups(), and then sets the mark here.  Returns the groups' seqnos as strings.
 * Raises an error if one of two locks takes lock_ms, or if commits have been stopped for total_ms.
 */
extern List *mgrepl_barrier_mark_groups(const char *name, const List *groups, int lock_ms,
										int total_ms);

#endif							/* MGREPL_GROUPS_BARRIER_H */
