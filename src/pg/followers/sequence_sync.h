/*
 * pg/followers/sequence_sync.h - copies the publisher's sequence values to all nodes.
 *
 * From PostgreSQL 19 on, a subscription starts a worker that copies these values.  It would write
 * them into this node's sequences only, so this module does its work instead.
 */
#ifndef MGREPL_FOLLOWERS_SEQUENCE_SYNC_H
#define MGREPL_FOLLOWERS_SEQUENCE_SYNC_H

/* Call in that worker before it connects.  The worker exits instead of running its first query. */
extern void mgrepl_sequence_sync_take_over(void);

#endif							/* MGREPL_FOLLOWERS_SEQUENCE_SYNC_H */
