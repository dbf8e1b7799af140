/*
 * pg/lock/deferrable.h - finds a snapshot that is safe from the SERIALIZABLE writers of all nodes.
 *
 * A read-only transaction with such a snapshot needs no certification (decision 0121).  The backend
 * polls the provider of each data member, including its own, which consults open_writers.h.
 */
#ifndef MGREPL_LOCK_DEFERRABLE_H
#define MGREPL_LOCK_DEFERRABLE_H

#include "postgres.h"

#include "pg/submit/direct.h"

/* Stores a seqno up to which the transaction's snapshot has everything, or returns false. */
typedef bool (*MgFindSeen) (uint64 *seen);

/* Did the transaction begin as SERIALIZABLE READ ONLY DEFERRABLE?  It must have its snapshot. */
extern bool mgrepl_deferrable_is_requested(void);

/*
 * Waits until the transaction's snapshot is safe, and replaces it as often as necessary.  Nothing
 * may have been read with it.  Returns true and sets "*seen" on success.
 *
 * Returns false at once if the cluster cannot be asked; the transaction must then be certified.
 * Raises an error after mgrepl.deferrable_timeout, or if the node ceases to be current.  The wait
 * can be canceled.
 */
extern bool mgrepl_deferrable_wait(MgFindSeen find_seen, uint64 *seen);

/* What the provider knows about its node */
typedef struct MgDeferrableNode
{
	uint32		member;
	uint32		life;
	uint64		view_id;
	bool		knows_writers;	/* no submission of this generation has an unknown result */
} MgDeferrableNode;

/* Turns a request of kind MG_REQUEST_SAFE_SNAPSHOT into its reply. */
extern void mgrepl_deferrable_serve(MgDirectMessage *message, const MgDeferrableNode *node);

#endif							/* MGREPL_LOCK_DEFERRABLE_H */
