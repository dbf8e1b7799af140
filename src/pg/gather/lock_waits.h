/*
 * pg/gather/lock_waits.h - the rows of mgrepl.lock_waits: the lock waits of all nodes, each with
 * the processes that block it.
 */
#ifndef MGREPL_GATHER_LOCK_WAITS_H
#define MGREPL_GATHER_LOCK_WAITS_H

#include "postgres.h"

#include "pg/submit/role_call.h"

/* The MgCallServer for MG_REQUEST_LOCK_WAITS */
extern MgDirectKind mgrepl_lock_waits_serve(const MgDirectMessage *request, StringInfo body,
											StringInfo reply);

#endif							/* MGREPL_GATHER_LOCK_WAITS_H */
