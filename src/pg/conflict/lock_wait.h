/*
 * pg/conflict/lock_wait.h - shows a wait for a session of another node as PostgreSQL shows its own.
 *
 * While a process shows a wait, its wait event has the type Lock, pg_locks has a row for it, and
 * the metrics count it.  PostgreSQL's lock manager still knows nothing of it.  A process shows one
 * wait at a time, in its lock slot (MgLockWait in pg/node/lock_slots.h).
 */
#ifndef MGREPL_CONFLICT_LOCK_WAIT_H
#define MGREPL_CONFLICT_LOCK_WAIT_H

#include "postgres.h"

#include "nodes/pg_list.h"

#include "core/cert.h"
#include "pg/node/lock_slots.h"
#include "pg/util/waits.h"

/* A shorter wait is not shown, so that it needs neither a question to the leader nor a lookup. */
#define MG_LOCK_WAIT_SHOWN_MS	100

/* ---- the process that waits ---- */

/*
 * These describe the lock of an MG_LOCK_PARTY, and another node's reservation, in this node's OIDs.
 * They read the catalogs, and so can accept invalidations.  The caller sets "since".
 */
extern MgLockWait mgrepl_lock_wait_of_party(const mg_lock_op *party);
extern MgLockWait mgrepl_lock_wait_of_reservation(const mg_cert_reserved *reserved);

/* The second function must follow, also after an error.  It cannot fail, and can be repeated. */
extern void mgrepl_lock_wait_show(const MgLockWait *wait);
extern void mgrepl_lock_wait_hide(void);

/* Returns the event for the shown wait, or "otherwise" if none is shown. */
extern MgWait mgrepl_lock_wait_event(MgWait otherwise);

/*
 * The messages of log_lock_waits.  "parties" are the holders and waiters of MG_LOCK_CAUSE_BLOCKED,
 * and are not needed for a reservation.
 */
extern void mgrepl_lock_wait_log_waiting(const MgLockWait *wait, const mg_lock_op *parties, int n);
extern void mgrepl_lock_wait_log_acquired(const MgLockWait *wait);

/* These return palloc'd parts of messages.  The last returns NULL if the table is unknown. */
extern char *mgrepl_lock_wait_text(const MgLockWait *wait); /* MODE on OBJECT */
extern char *mgrepl_lock_party_text(const mg_lock_op *party);	/* PID on node "NAME" */
extern char *mgrepl_lock_wait_context(const MgLockWait *wait);

/* ---- any process; no transaction is needed ---- */

/* Returns copies of the waits that are shown on this node. */
extern List *mgrepl_lock_waits_shown(void);

/* This node's processes that wait for a local lock or show a wait */
typedef struct MgLockWaiters
{
	int			n;				/* number of these processes */
	int64		longest_us;		/* duration of the oldest wait, or 0 */
} MgLockWaiters;

extern MgLockWaiters mgrepl_lock_waiters(void);

/* Returns the name of the member that a lock belongs to, or NULL for a former member. */
extern char *mgrepl_lock_node_name(uint32 member);

#endif							/* MGREPL_CONFLICT_LOCK_WAIT_H */
