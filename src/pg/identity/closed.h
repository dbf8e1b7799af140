/*
 * pg/identity/closed.h - closes a member whose cluster is about to be restored in place.
 *
 * The restored cluster starts from older data, so a commit on a former member would be lost.  A
 * closed node has the condition "closed", which refuses clients.  It stays a member, and keeps
 * applying.  mgrepl.reopen() ends that state, and so does a state transfer, which replaces the
 * directory that holds MG_CLOSED_FILE.
 */
#ifndef MGREPL_IDENTITY_CLOSED_H
#define MGREPL_IDENTITY_CLOSED_H

#include "postgres.h"

/* At the start of the server, once conditions can be raised: closes the node if it was closed. */
extern void mgrepl_closed_at_start(void);

#endif							/* MGREPL_IDENTITY_CLOSED_H */
