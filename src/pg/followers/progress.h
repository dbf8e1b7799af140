/*
 * pg/followers/progress.h - how far the consumer of each cluster slot has come.
 *
 * Members tell each other through messages in the order, and keep the highest position.  A lost
 * message can cause repeats or a refusal, but no gap.  Slots are known by MgSlotEntry.id.
 */
#ifndef MGREPL_FOLLOWERS_PROGRESS_H
#define MGREPL_FOLLOWERS_PROGRESS_H

#include "postgres.h"

#include "nodes/pg_list.h"

#include "core/buf.h"

extern Size mgrepl_progress_shmem_size(void);
extern void mgrepl_progress_shmem_init(void);

/* The consumer needs nothing up to this seqno.  0: not known yet. */
extern uint64 mgrepl_progress_confirmed(uint64 id);

/* Raises that position, from any process.  The notifier tells the others within a second. */
extern void mgrepl_progress_confirm(uint64 id, uint64 seqno);

/* Notes the bound of this node's copy (copy.h), and the database unless it has no consumer. */
#define MG_NO_COPY	PG_UINT64_MAX
extern void mgrepl_progress_note_copy(uint64 id, Oid database, uint64 bound);

/* Sends what the others do not know yet.  Needs a transaction, and raises errors as COMMIT does. */
extern void mgrepl_progress_announce(uint64 id);

/* Raises *bound to that of each synced member.  Returns the name of one without a copy, or NULL. */
extern char *mgrepl_progress_highest_bound(uint64 id, uint64 *bound);

/* Does the database have cluster slots for which a consumer should use another member? */
extern bool mgrepl_progress_is_served_elsewhere(Oid database);

/* Frees the memory of slots that are not among these entries, which were read after "seqno". */
extern void mgrepl_progress_retain(const List *entries, uint64 seqno);

/* In an applier, for MG_MESSAGE_SLOT */
extern void mgrepl_progress_apply(mg_reader *body, uint64 seqno);

#endif							/* MGREPL_FOLLOWERS_PROGRESS_H */
