/*
 * pg/commit/group_commits.h - the two-phase commits that a member of a node group has last ended.
 *
 * A query node must know whether a group's snapshot contains a transaction that its own snapshot
 * lacks (pg/groups/reads/agree.h).  It needs only the last commits for that.  If a transaction was
 * committed here before another one began, its query cluster has also decided it earlier, so a
 * snapshot there that has the second has the first.  The record keeps only the commits that no
 * such second one follows.  They all overlapped in time, so there are few.
 */
#ifndef MGREPL_COMMIT_GROUP_COMMITS_H
#define MGREPL_COMMIT_GROUP_COMMITS_H

#include "postgres.h"

#include "nodes/pg_list.h"

extern Size mgrepl_group_commits_shmem_size(void);
extern void mgrepl_group_commits_shmem_init(void);

/* Returns a copy of the commit token in a gid, or NULL unless a query cluster has chosen it. */
extern char *mgrepl_group_commits_token(const char *gid);

/* Applier, in its turn: call these before COMMIT PREPARED, and after either kind of end. */
extern void mgrepl_group_commits_note(const char *gid);
extern void mgrepl_group_commits_wake(void);

/*
 * Returns the tokens (C strings) of this database's last commits.  The record is complete only for
 * the last *complete_us microseconds, because a restart or an overflow loses commits.
 */
extern List *mgrepl_group_commits_read(int64 *complete_us);

/* Waits until a prepared transaction has ended.  Returns false at the deadline.  Cancelable. */
extern bool mgrepl_group_commits_await(TransactionId xid, int64 deadline_us);

#endif							/* MGREPL_COMMIT_GROUP_COMMITS_H */
