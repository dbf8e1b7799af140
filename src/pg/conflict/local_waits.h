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
 * If the waiter wants a weak table lock, returns true, and grants the lock unless a holder
 * conflicts with it.
 */
extern bool mgrepl_local_overtake(const LockInstanceData *waiter);

/*
 * For a session that waits long for another node.  Sessions that hold one of its tables and are
 * queued for a further weak lock there get it.  The request ahead of them waits for this session,
 * so they can be part of a cycle that PostgreSQL would resolve by reordering the queue.
 */
extern void mgrepl_local_admit_upgrades(void);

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
