/*
 * pg/followers/spare.h - lets an ordinary slot continue on another node.
 *
 * The spare of an ordinary slot is a cluster slot without a consumer, which the home keeps at or
 * behind that slot's confirmed position.  mgrepl.move_slots() copies it on the new home.  A spare
 * starts later than its slot, so it is usable only once the consumer has passed its start.
 */
#ifndef MGREPL_FOLLOWERS_SPARE_H
#define MGREPL_FOLLOWERS_SPARE_H

#include "postgres.h"

#include "pg/followers/home.h"

/* In the notifier, outside a transaction: advances the spares of this node's slots. */
extern void mgrepl_spare_watch(void);

/* Why this slot could not be moved to this node, or NULL.  Needs a transaction. */
extern const char *mgrepl_spare_obstacle(Oid database, const char *slot);

#endif							/* MGREPL_FOLLOWERS_SPARE_H */
