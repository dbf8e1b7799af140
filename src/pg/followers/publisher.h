/*
 * pg/followers/publisher.h - queries a subscription's publisher.
 *
 * Both functions need a transaction, and a connection that is not streaming.
 */
#ifndef MGREPL_FOLLOWERS_PUBLISHER_H
#define MGREPL_FOLLOWERS_PUBLISHER_H

#include "postgres.h"

#include "replication/walreceiver.h"

/* Returns the first value, or NULL. */
extern char *mgrepl_publisher_ask(WalReceiverConn *conn, const char *sql);

/* Returns the value for the progress table's column "publisher".  "slot" may be NULL. */
extern char *mgrepl_publisher_identify(WalReceiverConn *conn, const char *slot);

#endif							/* MGREPL_FOLLOWERS_PUBLISHER_H */
