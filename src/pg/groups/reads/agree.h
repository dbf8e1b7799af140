/*
 * pg/groups/reads/agree.h - makes the snapshots of several clusters contain the same transactions.
 *
 * A transaction over several clusters is decided by its commit token, so the local snapshot defines
 * which of them are visible.  Each was prepared in its groups before that snapshot was taken.  A
 * group's later snapshot therefore contains it, or lists it as pending and can add it.
 *
 * The group's snapshot is invalid only if it contains a transaction that the local one lacks.  That
 * transaction must be decided and committed in the short time between the two snapshots.  All
 * snapshots are then taken again.  Writers wait for nothing, unless that fails repeatedly or a
 * member has release 1.7: then the barrier (pg/groups/barrier.h) stops them for one attempt.
 */
#ifndef MGREPL_GROUPS_AGREE_H
#define MGREPL_GROUPS_AGREE_H

#include "postgres.h"

#include "pg/groups/link.h"
#include "pg/groups/reads/snapshot.h"

/*
 * Gives each part of a snapshot that is not in use its request.  May replace the local snapshot.
 * An optional group gets only a short time, and its failure is stored in the part.
 */
extern void mgrepl_agree(MgSnapshot *snapshot);

/* The same for one part of a snapshot that is in use.  Raises 40001 if the group has moved on. */
extern void mgrepl_agree_late(MgSnapshot *snapshot, MgSnapshotPart *part);

/* Returns the "with" request for the transactions in a member's answer that the snapshot sees. */
extern char *mgrepl_agree_on_pending(const char *answer, Snapshot local);

/* Returns the last answer of the link's member, or NULL if that is not known to give any. */
extern const char *mgrepl_agree_last_answer(const MgLink *link);

/* For such a member: waits until it has committed the transactions that are decided by now. */
extern void mgrepl_agree_await_old_member(MgLink *link);

#endif							/* MGREPL_GROUPS_AGREE_H */
