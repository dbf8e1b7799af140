/*
 * pg/groups/barrier.h - stops decisions, so that marks contain whole transactions.
 *
 * The barrier stops all commits with a token in this database, on every query node.  Snapshots use
 * it only as a last resort (pg/groups/reads/agree.h).
 */
#ifndef MGREPL_GROUPS_BARRIER_H
#define MGREPL_GROUPS_BARRIER_H

#include "postgres.h"

#include "nodes/pg_list.h"

/* Extends mgrepl.mark() to the groups. */
extern void mgrepl_barrier_install(void);

/*
 * Stops the commits until the (sub)transaction ends.  Takes two locks, each within wait_ms.  The
 * caller must catch up at the end, which fails if a commit has passed the barrier.
 */
extern void mgrepl_barrier_stop_decisions(int wait_ms);

/*
 * Stops the commits until the transaction ends, and sets a mark in all groups at once.  The caller
 * passes mgrepl_map_groups(), and then sets the mark here.  Returns the groups' seqnos as strings.
 * Raises an error if one of two locks takes lock_ms, or if commits have been stopped for total_ms.
 */
extern List *mgrepl_barrier_mark_groups(const char *name, const List *groups, int lock_ms,
										int total_ms);

#endif							/* MGREPL_GROUPS_BARRIER_H */
