/*
 * pg/lock/lock_request.h - a session's requests to the lock service (core/lock/locks.h).
 *
 * A wait ends with a cancel, lock_timeout (55P03), or an error if this node stops accepting writes.
 * After deadlock_timeout, and again after each such period, the leader looks for a deadlock.
 * A request that a session blocks is shown as a lock wait (pg/conflict/lock_watch.h).
 */
#ifndef MGREPL_LOCK_REQUEST_H
#define MGREPL_LOCK_REQUEST_H

#include "postgres.h"

#include "storage/lock.h"

#include "core/lock/op.h"
#include "pg/node/lock_slots.h"

#define MG_LOCK_REQUEST_MAX		1025	/* a table and 1,024 rows */
#define MG_LOCK_CANDIDATES_MAX	128

/*
 * With this flag, a weak table lock is taken only if that needs no request and no wait.  Rows are
 * assumed to be free: the leader is told, but not asked.  The flag itself is not sent.
 */
#define MG_LOCK_IF_FREE			MG_LOCK_GRANTED

typedef enum MgLockResult
{
	MG_LOCK_RESULT_GRANTED = 0,
	MG_LOCK_RESULT_BUSY,		/* with MG_LOCK_NOWAIT, MG_LOCK_IF_FREE or a provisional lock */
	MG_LOCK_RESULT_DEADLOCK,
	MG_LOCK_RESULT_TIMED_OUT,	/* of an escalation, for which lock_timeout is no error */
	MG_LOCK_RESULT_FULL			/* this node has too many locks */
} MgLockResult;

/*
 * Takes all of these locks, in order, or none.  The caller sets kind, mode, key, table and flags;
 * the tags are set here.  Row locks come last.  Before them is at most one other lock, or any
 * number of strong table locks.  When they are granted, the commits of their earlier holders are
 * visible.
 */
extern MgLockResult mgrepl_lock_request(mg_lock_op *locks, int n);

/*
 * Takes the first of these row locks that is free; see MG_LOCK_CHOOSE, also for "seen".  Sets
 * *position to the granted candidate, which gets its tag, or to the last busy one.
 */
extern MgLockResult mgrepl_lock_choose(mg_lock_op *candidates, int n, uint64 seen, int *position);

/* After MG_LOCK_RESULT_DEADLOCK: asks the leader for the cycle.  Returns false if it cannot. */
extern bool mgrepl_lock_explain_deadlock(MgLockExplanation *to, int timeout_ms);

/*
 * These serve a session that has a batch lock.  The first sends an MG_LOCK_VERIFY and returns the
 * answer, whose seqno is then committed; or all zeros if the request has been lost.  The second
 * waits as after a grant with this seqno, and returns false if the rows should be locked again.
 * The third waits briefly for the provider to empty the session's slots.
 */
extern mg_lock_op mgrepl_lock_verify(mg_lock_op *op);
extern bool mgrepl_lock_await_commit(uint64 seqno, uint8 flags);
extern void mgrepl_lock_await_provider(void);

/*
 * If not NULL, a local lock that was taken only for the request.  If giving it up resolves a
 * deadlock, the request ends as busy; the caller must then release that lock and start again.
 */
extern const LOCALLOCKTAG *mgrepl_lock_provisional;

/* If not 0, a limit for the wait that applies beside lock_timeout, in milliseconds */
extern int	mgrepl_lock_wait_limit_ms;

/*
 * Could this table lock have to wait for a strong one, or for the commit of its last holder?  The
 * first function says whether that is so for any table.
 */
extern bool mgrepl_lock_any_strong(void);
extern bool mgrepl_lock_meets_strong(uint64 table, mg_lock_mode mode);

/* Could a row lock in this table have to wait for an escalation? */
extern bool mgrepl_lock_meets_escalation(uint64 table);

/* MgLockShared.restarts before this session's last lock was granted */
extern uint32 mgrepl_lock_granted_in;

/* Counts the requests that this session has sent to the leader, and its verifications. */
extern uint64 mgrepl_lock_round_trips;

/*
 * Ends the transaction's locks from this tag on; 0 includes its batch locks.  "commit" is its seqno
 * if it has committed, and otherwise 0.  Neither waits nor fails.
 */
extern void mgrepl_lock_release_from(uint64 tag, uint64 commit);

/*
 * Call before a writeset with notifications is sent, and after the transaction's locks have ended.
 * In between, another node does not find this node's locks busy, but waits briefly for them.
 */
extern void mgrepl_lock_begin_notifying(void);
extern void mgrepl_lock_end_notifying(void);

/* Ends a lock that has the flag MG_LOCK_SESSION. */
extern void mgrepl_lock_release_session(const mg_lock_op *lock);

/* The session holds no fenced lock any longer.  Neither waits nor fails. */
extern void mgrepl_lock_fence_forget(void);

/* FATAL if the session's fenced locks have expired.  Costs nothing if it has none. */
extern void mgrepl_lock_fence_check(void);

/* From the emit_log hook: explains why a session with expired locks is terminated. */
extern void mgrepl_lock_fence_on_message(ErrorData *edata);

/*
 * The locks or waits of all nodes as MG_LOCK_ENTRY operations, in the current memory context.
 * *omitted counts those beyond MG_LOCK_LIST_MAX.
 */
extern mg_lock_op *mgrepl_lock_list(mg_lock_listing listing, uint32 *n, uint64 *omitted);

#endif							/* MGREPL_LOCK_REQUEST_H */
