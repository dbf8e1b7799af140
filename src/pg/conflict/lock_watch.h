/*
 * pg/conflict/lock_watch.h - finds out whether a session blocks a request to the lock service.
 *
 * A request that stays unanswered asks the leader (MG_LOCK_EXPLAIN).  Its wait is shown
 * (lock_wait.h) only if a session blocks it, and not while it waits for the network or a new
 * leader.  It asks again each second, because it can pass on to its next lock.  Nothing is asked
 * until the upgrade from 1.7 has switched.
 *
 * The requesting process calls these functions, and sends the questions that they return.
 */
#ifndef MGREPL_CONFLICT_LOCK_WATCH_H
#define MGREPL_CONFLICT_LOCK_WATCH_H

#include "postgres.h"

#include "pg/node/lock_slots.h"

/* Returns a question about the request with this last tag.  Earlier questions become void. */
extern mg_lock_op mgrepl_lock_question(uint64 request_tag, bool with_others);

/* Returns false if the answer to the last question has not arrived. */
extern bool mgrepl_lock_read_explanation(MgLockExplanation *to);

/* The caller sets the first two fields, and the others to zero. */
typedef struct MgLockWatch
{
	uint64		request_tag;	/* the last tag of the request */
	int64		start_us;		/* when the request was sent */

	int64		ask_us;			/* when the next question is due; 0 before the first */
	bool		is_asking;		/* a question is unanswered ... */
	bool		asks_for_log;	/* ... and was sent for the message of log_lock_waits */
	bool		has_logged;
	mg_lock_op	awaited;		/* the last blocked lock, or all zeros ... */
	MgLockWait	wait;			/* ... and its description */
} MgLockWatch;

/*
 * Call this whenever the process wakes without an answer to its request.  It shows or hides the
 * wait, logs it, and can read the catalogs.  Returns true if *question must be sent.
 */
extern bool mgrepl_lock_watch(MgLockWatch *watch, int64 now_us, mg_lock_op *question);

/* Call this when the request is answered.  Otherwise, mgrepl_lock_wait_hide() must follow. */
extern void mgrepl_lock_watch_end(const MgLockWatch *watch, bool is_granted);

#endif							/* MGREPL_CONFLICT_LOCK_WATCH_H */
