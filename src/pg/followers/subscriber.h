/*
 * pg/followers/subscriber.h - lets the workers of a subscription write to the cluster.
 *
 * Each transaction of the publisher is applied exactly once, even if several nodes have the
 * subscription.  See decision 0053.
 */
#ifndef MGREPL_FOLLOWERS_SUBSCRIBER_H
#define MGREPL_FOLLOWERS_SUBSCRIBER_H

/* Call after mgrepl_commit_install(): the callback that is registered last runs first. */
extern void mgrepl_subscriber_install(void);

/* Raises the error for a subscription with two_phase. */
extern void mgrepl_subscriber_refuse_two_phase(void);

#endif							/* MGREPL_FOLLOWERS_SUBSCRIBER_H */
