/*
 * pg/conflict/local_waits.h - this node's part of a deadlock that leads through other nodes.
 */
#ifndef MGREPL_CONFLICT_LOCAL_WAITS_H
#define MGREPL_CONFLICT_LOCAL_WAITS_H

#include "postgres.h"

#include "datatype/timestamp.h"
#include "nodes/pg_list.h"
#include "storage/lock.h"

/*
 * The proc numbers of the sessions that wait for a heavyweight lock of this session, directly or
 * through others.  A place behind a conflicting request counts as a wait for that request.
 * The leader of a parallel query waits for its workers.  This process counts as not holding the
 * lock "ignored", which can be NULL.
 */
extern List *mgrepl_local_waiters(const LOCALLOCKTAG *ignored);

/*
 * The other direction, as a list of PIDs: the processes that "pid" waits for.  0 stands for a
 * prepared transaction.  The walk continues through those that follows() accepts, if it is given.
 */
extern List *mgrepl_local_blockers(int pid, bool (*follows) (int pid, int arg), int arg);

/*
 * Call this repeatedly while the session waits outside the lock service, for a reservation or
 * for a step of its own DDL on another node.
 * It tells the lock service once in each deadlock_timeout.  Never waits.
 */
extern void mgrepl_local_waits_for_ddl(TimestampTz since);

#endif							/* MGREPL_CONFLICT_LOCAL_WAITS_H */
