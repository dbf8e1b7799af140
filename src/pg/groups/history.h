/*
 * pg/groups/history.h - keeps a query database and a group apart if either has gone back in time.
 *
 * A copy of the query cluster lacks later decisions, so its resolver would roll back committed
 * transactions.  A restored group lacks its parts of them.  mgrepl.attach_group() ends both
 * refusals.  If commits may be lost, it fails with a description of the loss; with force => true,
 * it gives that description as a warning and accepts the loss.  It needs no force if both clusters
 * have recovered to the same mark.  It reads that from their timeline history files, so a restore
 * must name the mark or global checkpoint (checkpoint.h) in recovery_target_name.  A restored
 * group also records which copy of the query database has attached it, and any other needs force.
 *
 * The VERSION of a group's foreign server describes the last attachment in four words:
 *
 *	1. the history of the query database, which names a cluster, a database and a branch;
 *	2. the history of the group;
 *	3. the LSN at which the query cluster had last ended an archive recovery;
 *	4. a number that identifies the attachment.
 *
 * Release 1.6 wrote only two words, and used a group regardless of the second.  So a group's
 * history is not checked until mgrepl.checkpoints_upgrade() has added the others.
 *
 * A copy of a group that has kept its branch is recognized if it lacks the last global checkpoint.
 * The worker publishes that position in shared memory, for up to 256 groups of all databases.
 */
#ifndef MGREPL_GROUPS_HISTORY_H
#define MGREPL_GROUPS_HISTORY_H

#include "postgres.h"

#include "foreign/foreign.h"
#include "libpq-fe.h"
#include "nodes/pg_list.h"

/* What a group must show */
typedef struct MgAttachment
{
	Oid			server;
	int64		number;			/* 0: the group is not checked */
	char		history[80];
	uint64		seqno;			/* only for mgrepl_history_publish() */
} MgAttachment;

extern Size mgrepl_history_shmem_size(void);
extern void mgrepl_history_shmem_init(void);

/* Call before a group is contacted.  Raises an error if this server may be a copy. */
extern void mgrepl_history_check(const ForeignServer *group);

/* Updates *attachment.  Returns false if a connection that was admitted earlier must be closed. */
extern bool mgrepl_history_expect(const ForeignServer *group, MgAttachment *attachment);

/*
 * The first returns the query that checks a member, in a static buffer, or NULL if none is needed.
 * The second returns NULL if the answer admits the member, or else a sentence that says why not.
 * It records the result for the other processes.  Neither reads a catalog or raises an error.
 */
extern const char *mgrepl_history_question(const MgAttachment *attachment);
extern const char *mgrepl_history_refusal(const MgAttachment *attachment, const PGresult *answer);

/* Worker: replaces the published attachments of this database. */
extern void mgrepl_history_publish(const List *attachments);

/* Was the group refused at its last check on this node? */
extern bool mgrepl_history_is_refused(const MgAttachment *attachment);

#endif							/* MGREPL_GROUPS_HISTORY_H */
