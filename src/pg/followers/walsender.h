/*
 * pg/followers/walsender.h - gives replication commands their meaning for cluster slots.
 *
 * PostgreSQL has no hook for these commands, so we act when it sends their results.
 */
#ifndef MGREPL_FOLLOWERS_WALSENDER_H
#define MGREPL_FOLLOWERS_WALSENDER_H

#include "postgres.h"

#include "libpq/libpq-be.h"

/*
 * After a successful authentication.  A logical walsender gets FATAL 57P03 if another member should
 * serve it, which makes libpq try its next host.
 */
extern void mgrepl_walsender_start_session(const Port *port);

#endif							/* MGREPL_FOLLOWERS_WALSENDER_H */
