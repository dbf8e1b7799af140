/*
 * pg/nontable/sequence_queue.h - the nodes that wait for values of a sequence (decision 0081).
 *
 * A node whose allocation has failed certification sends a request, which no allocation conflicts
 * with.  Every node queues it, and names the waiting node as a holder in its next allocation.  So
 * the loser gets values whichever node wins.
 *
 * The queue is in shared memory and need not be equal on all nodes, because only a certified
 * allocation gives out values.  A request is dropped after MG_SEQUENCE_REQUEST_US, or if
 * MG_SEQUENCE_REQUESTS_MAX are queued.  The queue has its own spinlock; callers must hold no other.
 */
#ifndef MGREPL_NONTABLE_SEQUENCE_QUEUE_H
#define MGREPL_NONTABLE_SEQUENCE_QUEUE_H

#include "postgres.h"

#include "core/buf.h"
#include "pg/nontable/sequence_share.h"

#define MG_SEQUENCE_REQUESTS_MAX	256
#define MG_SEQUENCE_REQUEST_US		INT64CONST(5000000)

extern Size mgrepl_sequence_queue_shmem_size(void);
extern void mgrepl_sequence_queue_shmem_init(void);

/*
 * Sequencer, in a transaction: requests "count" values for the holder with this token.  Calls
 * on_queued() in the request's turn, unless the request conflicts with DDL.
 */
extern void mgrepl_sequence_queue_join(Relation rel, uint64 token, uint64 count,
									   void (*on_queued) (void));

/* Applier: takes MG_MESSAGE_SEQUENCE_REQUEST, after the kind of the message. */
extern void mgrepl_sequence_queue_apply(mg_reader *message, uint64 seqno);

/* Adds the waiting nodes as holders, oldest first.  Returns the largest requested count, or 0. */
extern uint64 mgrepl_sequence_queue_add_holders(Oid relid, MgAllocation *allocation);

/* In the turn of an allocation: removes the earlier requests of its holders.  Cannot fail. */
extern void mgrepl_sequence_queue_remove(const MgAllocation *allocation, uint64 seqno);

/*
 * Removes the requests that preceded a RESTART, or all if "current_file" is InvalidOid.  A request
 * that is no longer needed would otherwise take the first values after the reset.  Cannot fail.
 */
extern void mgrepl_sequence_queue_discard(Oid relid, Oid current_file);

#endif							/* MGREPL_NONTABLE_SEQUENCE_QUEUE_H */
