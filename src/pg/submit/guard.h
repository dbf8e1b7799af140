/*
 * pg/submit/guard.h - a backend's side of core/guard: fails a transaction that has relied on a read
 * lease, a privilege or a sequence block that the cluster had ended.
 *
 * pg/lock/held_locks.c does the same for locks.  What a transaction notes here lasts until its end,
 * even if a savepoint is rolled back.  All errors are final, with SQLSTATE 40001.
 */
#ifndef MGREPL_SUBMIT_GUARD_H
#define MGREPL_SUBMIT_GUARD_H

#include "postgres.h"

#include "port/atomics.h"

#include "core/guard/veto.h"

/* Copies of mg_veto_status and mg_clocks_status.  Only the provider writes them.  [atomic] */
typedef struct MgGuards
{
	pg_atomic_uint32 member;	/* this node's member id */
	pg_atomic_uint32 generation;	/* grows when the node starts to join again */
	pg_atomic_uint64 vetoed[MG_GUARD_COUNT];
	pg_atomic_uint64 due[MG_GUARD_COUNT];
	pg_atomic_uint64 enforced[MG_GUARD_COUNT];
	pg_atomic_uint64 verified_us;
	pg_atomic_uint64 stopped_after_us;	/* written before "stops" */
	pg_atomic_uint32 stops;
	pg_atomic_uint64 wall_offset_us;	/* wall clock minus monotonic clock, before the lease */
} MgGuards;

extern MgGuards *mgrepl_guards;

extern Size mgrepl_guard_shmem_size(void);
extern void mgrepl_guard_shmem_init(void);

/* ---- relying on a protection; none of these waits or fails ---- */

/* The transaction uses privileges or a sequence block now, without a wait for current data. */
extern void mgrepl_guard_rely(mg_guard guard);

/* Returns the seqno of the last veto of either kind against this node. */
extern uint64 mgrepl_guard_last_veto(void);

/*
 * Returns true if a lease that ends at *until_us is valid by both of this node's clocks, and then
 * notes that the transaction reads under it.
 */
extern bool mgrepl_guard_use_lease(pg_atomic_uint64 *until_us);

/* Has the transaction read under a lease that no comparison of clocks has verified yet? */
extern bool mgrepl_guard_lease_is_unverified(void);

/* ---- at COMMIT ---- */

/* Returns the key that a writeset shares if it relies on this guard. */
extern mg_key mgrepl_guard_key(mg_guard guard);

extern bool mgrepl_guard_is_relied_on(mg_guard guard);

/* Raises an error if a protection is lost.  Call it after a writeset has its last_seen. */
extern void mgrepl_guard_check(void);

/* Raises the error for a lease that was, or may have been, expired. */
extern void mgrepl_guard_raise_lease(void);

/* ---- enforcing a change ---- */

/* The transaction withdraws a privilege, or restarts a sequence, when it commits. */
extern void mgrepl_guard_note_change(mg_guard guard);
extern bool mgrepl_guard_has_change(mg_guard guard);

/*
 * Call after a writeset with mg_guard_enforce_key() is committed here.  Waits until no other node
 * can commit against it.  A cancel or the loss of the cluster ends the wait with a WARNING.  The
 * cancel then raises its error, unless interrupts are held as in a commit.
 */
extern void mgrepl_guard_await_enforced(mg_guard guard);

/* Does that for the changes of a transaction that has committed, and forgets them in any case. */
extern void mgrepl_guard_xact_end(bool is_commit);

#endif							/* MGREPL_SUBMIT_GUARD_H */
