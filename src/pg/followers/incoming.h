/*
 * pg/followers/incoming.h - the messages of a publisher that PostgreSQL's worker must not apply.
 */
#ifndef MGREPL_FOLLOWERS_INCOMING_H
#define MGREPL_FOLLOWERS_INCOMING_H

#include "postgres.h"

/* The schemas that describe the publisher's own cluster, as a list of SQL literals. */
extern char *mgrepl_incoming_ignored_schemas(void);

/*
 * Call in a subscription's worker for each message, with streaming off.  Returns true if it has
 * dealt with the message, which may have started the transaction that the worker will commit.
 */
extern bool mgrepl_incoming_consume(char *message, int len);

#endif							/* MGREPL_FOLLOWERS_INCOMING_H */
