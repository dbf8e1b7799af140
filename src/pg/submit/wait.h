/*
 * pg/submit/wait.h - a backend's wait for the cluster.
 *
 * Any process with a slot may wait.  No registration outlasts the call, even after an error.
 */
#ifndef MGREPL_SUBMIT_WAIT_H
#define MGREPL_SUBMIT_WAIT_H

#include "postgres.h"

#include "pg/node/shmem.h"
#include "pg/util/waits.h"

/* Return after one sleep, because the caller has conditions of its own. */
#define MG_WAIT_ONCE			0x01

/* Errors, besides those of a cancel or termination */
#define MG_WAIT_YIELDS			0x02	/* 40001 if an applier needs the transaction's locks */
#define MG_WAIT_NEEDS_WRITES	0x04	/* if the node stops accepting writes */
#define MG_WAIT_NEEDS_PROGRESS	0x08	/* 57P03 if the node stalls (mgrepl.stall_timeout) */

/* Raise no error and leave interrupts pending: only the caller can report the true outcome. */
#define MG_WAIT_IN_FLIGHT		0x10

/*
 * The same after the commit record is written, when even an exit would cause a PANIC.  If the
 * postmaster dies, the wait returns false and the session later ends without a reply.
 */
#define MG_WAIT_COMMITTED		0x20

#define MG_NO_DEADLINE			PG_INT64_MAX

/* The time "timeout_ms" from now on mg_clock_monotonic_us(), or MG_NO_DEADLINE for 0 */
extern int64 mgrepl_deadline(int64 timeout_ms);
extern bool mgrepl_deadline_passed(int64 deadline_us);

/* Waits until "what" has reached "value" or the deadline has passed.  True in the first case. */
extern bool mgrepl_wait(MgReached what, uint64 value, int64 deadline_us, MgWait event, int flags);

/*
 * Ends the session at the next interrupt that is not held.  An immediate exit would cause a PANIC
 * after a local commit, and would skip the rest of a rollback.
 */
extern void mgrepl_wait_note_postmaster_death(void);

/* One sleep, until the latch is set or the deadline passes.  It may end earlier. */
static inline void
mgrepl_wait_latch(int64 deadline_us, MgWait event, int flags)
{
	(void) mgrepl_wait(MG_REACHED_COUNT, 0, deadline_us, event, flags | MG_WAIT_ONCE);
}

#endif							/* MGREPL_SUBMIT_WAIT_H */
