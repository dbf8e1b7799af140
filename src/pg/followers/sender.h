/*
 * pg/followers/sender.h - streams a cluster slot, in place of PostgreSQL's walsender loop.
 *
 * The output plugin is unchanged, but it and the client see cluster LSNs (cluster_slot.h).
 * Transactions without a seqno and non-transactional messages belong to one node, and are left out.
 */
#ifndef MGREPL_FOLLOWERS_SENDER_H
#define MGREPL_FOLLOWERS_SENDER_H

#include "postgres.h"

#include "replication/logical.h"

/* Redirects a context that has not read anything, or rejects its options. */
extern void mgrepl_sender_prepare(LogicalDecodingContext *ctx);

/*
 * Sends the transactions after seqno "start" from the acquired slot.  "id" is 0 for a sync slot.
 * Returns when the client's next message ends the stream, and leaves that message unread.  Ends the
 * process if the node stops serving clients.
 */
extern void mgrepl_sender_run(LogicalDecodingContext *ctx, uint64 id, uint64 start);

#endif							/* MGREPL_FOLLOWERS_SENDER_H */
