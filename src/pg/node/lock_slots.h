/*
 * pg/node/lock_slots.h - the shared memory between sessions and the provider's lock service
 * (core/lock/locks.h).
 *
 * Each session appends operations to its slot, and the provider takes them in order.  A lock that
 * needs no request (core/lock/table.h) stays there as a claim, without waking the provider.  If the
 * transaction ends before the provider has taken the claim, no other process ever sees it.
 */
#ifndef MGREPL_LOCK_SLOTS_H
#define MGREPL_LOCK_SLOTS_H

#include "postgres.h"

#include "datatype/timestamp.h"
#include "port/atomics.h"
#include "storage/lock.h"
#include "storage/spin.h"

#include "core/lock/keeper.h"

#define MG_HOT_SLOTS			16384
#define MG_LOCK_SLOT_OPS		320
#define MG_LOCK_SLOT_PIECE		156 /* the most that a session appends at once; with so many in its
									 * slot, it wakes the provider */
#define MG_LOCK_SLOT_RESERVE	4	/* for RELEASE, which cannot wait */

/* A wait for a session of another node, in PostgreSQL's terms (pg/conflict/lock_wait.h) */
typedef struct MgLockWait
{
	TimestampTz since;			/* 0: the wait has ended */
	int			procno;
	int			pid;
	int			leader_pid;		/* of its parallel query, or the same as "pid" */
	LOCKTAG		tag;			/* a tuple's tag has no position */
	LOCKMODE	mode;
	uint64		table;			/* the hash by which the lock names its table, or 0 ... */
	Oid			relid;			/* ... and that table, if it was found */
	uint32		reserver;		/* the member whose reservation is awaited, or 0 ... */
	uint64		reserved_at;	/* ... and MgSlot.reserved_at of its session */
} MgLockWait;

/* The leader's answer to an MG_LOCK_EXPLAIN */
typedef struct MgLockExplanation
{
	uint64		tag;			/* of the session's last question */
	bool		is_complete;
	mg_lock_cause cause;
	uint32		n;
	mg_lock_op	parties[MG_LOCK_PARTIES_MAX];
} MgLockExplanation;

typedef struct MgLockSlot
{
	TimestampTz waits_since;	/* for a lock, with a reservation; or 0.  Written by the session */
	uint64		released_seqno; /* the provider's: the last commit whose locks it has ended */
	pg_atomic_uint64 notifies_us;	/* since then it commits a notification; or 0 */

	slock_t		mutex;			/* protects the remaining fields */
	uint64		last_tag;		/* outlives the session */
	uint64		taken_tag;		/* the provider has taken no lock with a higher tag */

	mg_lock_op	answer;			/* the last GRANT or DENY ... */
	uint64		answer_generation;	/* ... and the generation in which it came */

	int			fenced_pid;		/* this process holds fenced locks; 0: none does ... */
	uint64		fenced_generation;	/* ... since this generation */

	uint32		n;
	mg_lock_op	ops[MG_LOCK_SLOT_OPS];

	/* Only a long wait uses these. */
	MgLockWait	wait;
	MgLockExplanation explanation;
} MgLockSlot;

/* From MG_LOCK_STRONG, for all tables with this index */
typedef struct MgStrongLocks
{
	pg_atomic_uint32 strong_modes;
	pg_atomic_uint64 strong_after;	/* written first */
} MgStrongLocks;

/* Only the provider writes the atomic fields, except "used", "n_locks" and "due". */
typedef struct MgLockShared
{
	pg_atomic_uint32 used;		/* a session has used its slot */
	pg_atomic_uint32 n_locks;	/* of large transactions (lock_budget.h) */
	pg_atomic_uint32 polls;		/* the provider will read "due" within a millisecond */
	pg_atomic_uint32 restarts;	/* when it changes, open requests are lost */
	pg_atomic_uint32 n_strong;	/* entries of "tables" with strong modes */
	pg_atomic_uint64 strong_after;	/* the highest in "tables" */
	pg_atomic_uint64 fenced_until_us;
	pg_atomic_uint64 generation;	/* grows whenever fenced locks have expired */
	MgStrongLocks tables[MG_TABLE_STATES];

	/* Any process writes these, for pg/shortcut/unlocked.c. */
	pg_atomic_uint64 hot_since[MG_HOT_SLOTS];	/* by key or mark, or by the OID of a table */

	/* The answer to one LIST at a time */
	slock_t		list_mutex;
	uint64		list_tag;		/* set by the session; 0: the request is lost */
	int			list_procno;
	bool		list_complete;
	uint64		list_omitted;
	uint32		list_n;
	mg_lock_op	list[MG_LOCK_LIST_MAX];

	pg_atomic_uint32 due[FLEXIBLE_ARRAY_MEMBER];	/* one bit for each slot that must be read */
} MgLockShared;

extern MgLockShared *mgrepl_lock_shared;
extern MgLockSlot *mgrepl_lock_slots;	/* by proc number */
extern mg_keeper *mgrepl_keeper;

/* One bit for each slot that may have claims on kept rows.  It changes under the slot's mutex. */
extern pg_atomic_uint32 *mgrepl_lock_claimants;

static inline pg_atomic_uint64 *
mgrepl_lock_hot_since(uint64 name)
{
	return &mgrepl_lock_shared->hot_since[mg_mix64(name) % MG_HOT_SLOTS];
}

static inline int
mgrepl_lock_due_words(int n_slots)
{
	return (n_slots + 31) / 32;
}

extern Size mgrepl_lock_slots_shmem_size(void);
extern void mgrepl_lock_slots_shmem_init(void);

/* Lets the provider read this process's slot.  The second does not wake it while it polls. */
extern void mgrepl_lock_slot_notify(void);
extern void mgrepl_lock_slot_notify_soon(void);

/* Before the provider sleeps.  Returns true if it must poll, which it does if it "wants" to. */
extern bool mgrepl_lock_slots_poll(bool wants);

/*
 * Does this node keep the row lock?  If so, raises *after to the seqno that must be committed
 * first, and sets *level to that of the kept scope.  The caller must hold its slot's mutex until it
 * has appended the claim.
 */
extern bool mgrepl_lock_is_kept(const mg_lock_op *row, uint64 *after, mg_scope_level *level);

/* Do fenced locks that were granted in this generation still hold? */
extern bool mgrepl_lock_fence_holds(uint64 generation);

/* Terminates the sessions whose fenced locks have expired. */
extern void mgrepl_lock_end_expired(void);

#endif							/* MGREPL_LOCK_SLOTS_H */
