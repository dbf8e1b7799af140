/*
 * pg/groups/snapshot.h - gives each statement one snapshot in each group.
 *
 * postgres_fdw sends one statement for each shard.  The query node starts each with a comment, the
 * tag, and the group runs all that name the same local snapshot with one snapshot of its own.
 */
#ifndef MGREPL_GROUPS_SNAPSHOT_H
#define MGREPL_GROUPS_SNAPSHOT_H

#include "postgres.h"

#include "executor/execdesc.h"

/* With this tag, the member catches up and replaces the snapshot of the whole transaction. */
#define MG_SNAPSHOT_RENEW	"/*snapshot renew*/ "

/* On a query node, during or after ExecutorStart().  The snapshot is open until the query ends. */
extern void mgrepl_snapshot_open(EState *estate);

/*
 * Returns the tag, valid until the next call.  "reads" is false for a statement
 * that needs the group's latest snapshot, as a change by ctid does.
 */
extern char *mgrepl_snapshot_tag(bool reads);

/* In a group, before ExecutorStart().  May replace the query's snapshot and the active one. */
extern void mgrepl_snapshot_obey_tag(QueryDesc *query);

/* After the start of a query that locks: it skips rows that its statement has already changed. */
extern void mgrepl_snapshot_skip_changed_rows(QueryDesc *query);

#endif							/* MGREPL_GROUPS_SNAPSHOT_H */
