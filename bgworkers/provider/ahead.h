/*
 * bgworkers/provider/ahead.h - the provider's side of pg/node/ahead.h: a draft of another member
 * from its first piece to its place in the order.
 */
#ifndef MGREPL_AHEAD_WORK_H
#define MGREPL_AHEAD_WORK_H

#include "postgres.h"

#include "pg/node/shmem.h"

/* max_worker_processes has room for this many processes, plus one for each unused applier. */
#define MGREPL_AHEAD_MIN	4

/* In order.  One at offset 0 begins the draft, anew if need be; total 0: it is void. */
typedef struct MgDraftPiece
{
	mg_member_id member;
	int			peer;
	uint64		number;			/* of the draft */
	uint64		offset;
	uint64		total;
	bool		is_open;		/* the draft still grows, and "total" is not final */
	bool		is_short;		/* by its origin's estimate */
	const char *bytes;
	size_t		len;
} MgDraftPiece;

/* The core gets an answer for each draft, from here or from mgrepl_ahead_advance(). */
extern void mgrepl_ahead_take(const MgDraftPiece *piece);

/* Once in each round: hands drafts to processes, and tells the core how far they are. */
extern void mgrepl_ahead_advance(void);

/* Has a draft just begun to wait for a process?  The next round is then due in a millisecond. */
extern bool mgrepl_ahead_is_waiting(void);

/* It has this place in the order; 0: it has failed. */
extern void mgrepl_ahead_ordered(mg_member_id member, uint64 number, uint64 seqno);

/* Publishes the entry, as one that is applied already if it is.  False: there is no room now. */
extern bool mgrepl_ahead_publish(const MgOrderEntry *entry);

/* None of them will have a place, or all are applied as any other. */
extern void mgrepl_ahead_void_all(void);

#endif							/* MGREPL_AHEAD_WORK_H */
