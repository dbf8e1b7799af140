/*
 * pg/groups/history.h - keeps a copy of a query cluster away from the original's groups.
 *
 * A copy lacks later decisions, so its resolver would roll back committed transactions.  The
 * VERSION of a group's foreign server has two words: the histories of the query database and of
 * the group at the last mgrepl.attach_group().  A history names a cluster, a branch and a database.
 */
#ifndef MGREPL_GROUPS_HISTORY_H
#define MGREPL_GROUPS_HISTORY_H

#include "postgres.h"

#include "foreign/foreign.h"

/* Call before a group is contacted.  Raises an error if this server may be a copy. */
extern void mgrepl_history_check(const ForeignServer *group);

#endif							/* MGREPL_GROUPS_HISTORY_H */
