/*
 * pg/submit/guard.c - see guard.h.
 */
#include "postgres.h"

#include "miscadmin.h"
#include "storage/proc.h"
#include "storage/shmem.h"
#include "tcop/tcopprot.h"

#include "host/os/clock.h"
#include "pg/node/final_error.h"
#include "pg/node/order.h"
#include "pg/node/shmem.h"
#include "pg/node/upgrade.h"
#include "pg/submit/guard.h"
#include "pg/submit/wait.h"
#include "pg/util/compat.h"
#include "pg/util/guc.h"

#define CHECK_MS	2			/* nobody wakes a session when a veto has passed */

MgGuards   *mgrepl_guards = NULL;

/* What a transaction relies on */
typedef struct Reliance
{
	LocalTransactionId lxid;
	uint32		generation;		/* of the node, when the transaction first relied on a guard */
	bool		relies[MG_GUARD_COUNT];
	uint64		since[MG_GUARD_COUNT];	/* what the node had committed at the first use */
	int64		leased_us;		/* the time of its last read under a lease, or 0 */
	uint32		stops;			/* the node's count before that read */
	bool		is_stale;		/* an earlier read may have been under an expired lease */
} Reliance;

static bool changes[MG_GUARD_COUNT];	/* see mgrepl_guard_note_change() */

Size
mgrepl_guard_shmem_size(void)
{
	return sizeof(MgGuards);
}

void
mgrepl_guard_shmem_init(void)
{
	bool		found;

	mgrepl_guards = ShmemInitStruct("mgrepl guards", mgrepl_guard_shmem_size(), &found);
	if (found)
		return;
	pg_atomic_init_u32(&mgrepl_guards->member, 0);
	pg_atomic_init_u32(&mgrepl_guards->generation, 0);
	for (int guard = 0; guard < MG_GUARD_COUNT; guard++)
	{
		pg_atomic_init_u64(&mgrepl_guards->vetoed[guard], 0);
		pg_atomic_init_u64(&mgrepl_guards->due[guard], 0);
		pg_atomic_init_u64(&mgrepl_guards->enforced[guard], 0);
	}
	pg_atomic_init_u64(&mgrepl_guards->verified_us, 0);
	pg_atomic_init_u64(&mgrepl_guards->stopped_after_us, 0);
	pg_atomic_init_u32(&mgrepl_guards->stops, 0);
	pg_atomic_init_u64(&mgrepl_guards->wall_offset_us, 0);
}

static Reliance *
reliance(void)
{
	static Reliance current;

	if (current.lxid != MgProcLxid(MyProc))
		current = (Reliance) {.lxid = MgProcLxid(MyProc)};
	return &current;
}

/* ---- privileges and sequences ---- */

void
mgrepl_guard_rely(mg_guard guard)
{
	Reliance   *r;

	if (mgrepl_guards == NULL || (r = reliance())->relies[guard])
		return;
	if (!r->relies[MG_GUARD_PRIVILEGES] && !r->relies[MG_GUARD_SEQUENCES])
		r->generation = pg_atomic_read_u32(&mgrepl_guards->generation);
	r->relies[guard] = true;
	r->since[guard] = mgrepl_order_committed();
}

bool
mgrepl_guard_is_relied_on(mg_guard guard)
{
	return reliance()->relies[guard];
}

uint64
mgrepl_guard_last_veto(void)
{
	uint64		privileges = pg_atomic_read_u64(&mgrepl_guards->vetoed[MG_GUARD_PRIVILEGES]);
	uint64		sequences = pg_atomic_read_u64(&mgrepl_guards->vetoed[MG_GUARD_SEQUENCES]);

	return Max(privileges, sequences);
}

mg_key
mgrepl_guard_key(mg_guard guard)
{
	return mg_guard_key(guard, pg_atomic_read_u32(&mgrepl_guards->member));
}

/* A node gets no veto while it is no member.  Only DDL can have withdrawn a privilege then. */
static bool
is_lost(const Reliance *r, mg_guard guard)
{
	if (!r->relies[guard])
		return false;
	if (r->generation != pg_atomic_read_u32(&mgrepl_guards->generation) &&
		(guard == MG_GUARD_SEQUENCES ||
		 r->since[guard] < pg_atomic_read_u64(&mgrepl_shared->statement_at)))
		return true;
	return r->since[guard] < pg_atomic_read_u64(&mgrepl_guards->vetoed[guard]);
}

/* ---- leases ---- */

static void
follow_stops(Reliance *r)
{
	uint32		stops = pg_atomic_read_u32(&mgrepl_guards->stops);

	pg_read_barrier();
	if (stops != r->stops && r->leased_us != 0 &&
		(stops != r->stops + 1 ||
		 r->leased_us > (int64) pg_atomic_read_u64(&mgrepl_guards->stopped_after_us)))
		r->is_stale = true;
	r->stops = stops;
}

bool
mgrepl_guard_use_lease(pg_atomic_uint64 *until_us)
{
	Reliance   *r = reliance();
	int64		now_us = mg_clock_monotonic_us();
	int64		wall_us = mg_clock_wall_us() -
		(int64) pg_atomic_read_u64(&mgrepl_guards->wall_offset_us);

	/* The provider ends the lease before it changes the offset or counts a stop. */
	follow_stops(r);
	if ((int64) pg_atomic_read_u64(until_us) <= Max(now_us, wall_us))
		return false;
	r->leased_us = now_us;
	return true;
}

bool
mgrepl_guard_lease_is_unverified(void)
{
	bool		is_unverified =
		reliance()->leased_us > (int64) pg_atomic_read_u64(&mgrepl_guards->verified_us);

	pg_read_barrier();			/* a stop is counted before it raises that time */
	return is_unverified && mgrepl_upgrade_has_switched();
}

void
mgrepl_guard_raise_lease(void)
{
	ereport(ERROR,
			(errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
			 errmsg("could not serialize access: the transaction might have read stale data"),
			 errdetail("This node was paused or cut off while it held a read lease."),
			 errhint("Retry the transaction."),
			 mgrepl_errfinal()));
}

void
mgrepl_guard_check(void)
{
	Reliance   *r = reliance();

	follow_stops(r);
	if (r->is_stale)
		mgrepl_guard_raise_lease();
	if (is_lost(r, MG_GUARD_PRIVILEGES))
		ereport(ERROR,
				(errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
				 errmsg("could not serialize access due to a concurrent change of privileges"),
				 errdetail("This node had fallen behind when another node made the change."),
				 errhint("Retry the transaction."),
				 mgrepl_errfinal()));
	if (is_lost(r, MG_GUARD_SEQUENCES))
		ereport(ERROR,
				(errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
				 errmsg("could not serialize access: a sequence might have been set concurrently"),
				 errdetail("The transaction took sequence values while this node was behind."),
				 errhint("Retry the transaction."),
				 mgrepl_errfinal()));
}

/* ---- enforcing a change ---- */

void
mgrepl_guard_note_change(mg_guard guard)
{
	changes[guard] = true;
}

bool
mgrepl_guard_has_change(mg_guard guard)
{
	return changes[guard];
}

static bool
is_enforced(mg_guard guard, uint64 seqno)
{
	return pg_atomic_read_u64(&mgrepl_guards->enforced[guard]) >= seqno;
}

/* Another change can be ahead of this one, and each veto can meet a failover. */
static int64
enforce_deadline(void)
{
	return mgrepl_deadline(2 * (MG_ENFORCE_US / 1000 +
								Max(mgrepl_inactive_timeout_ms, mgrepl_wan_inactive_timeout_ms)));
}

void
mgrepl_guard_await_enforced(mg_guard guard)
{
	uint64		seqno = pg_atomic_read_u64(&mgrepl_guards->due[guard]);
	int64		deadline_us = enforce_deadline();

	while (!is_enforced(guard, seqno) && !ProcDiePending && !QueryCancelPending &&
		   !mgrepl_deadline_passed(deadline_us) && mgrepl_node_takes_work())
	{
		/* This wait makes the others report at once.  It ignores members that are not heard. */
		if (mgrepl_wait(MG_REACHED_APPLIED_EVERYWHERE, seqno, mgrepl_deadline(CHECK_MS),
						MG_WAIT_DURABILITY, MG_WAIT_COMMITTED) && !is_enforced(guard, seqno))
			mgrepl_wait_latch(mgrepl_deadline(CHECK_MS), MG_WAIT_DURABILITY, MG_WAIT_COMMITTED);
	}
	if (is_enforced(guard, seqno))
		return;
	ereport(WARNING,
			(errmsg("the change is committed, but might not be in effect on all nodes yet: %s",
					ProcDiePending ? "terminating the connection due to administrator command" :
					QueryCancelPending ? "canceling the wait due to user request" :
					"this node has lost contact with the cluster")));

	/* As with synchronous standbys, the session goes on, or ends without reporting success. */
	if (ProcDiePending)
		whereToSendOutput = DestNone;
	else
		QueryCancelPending = false;
}

void
mgrepl_guard_xact_end(bool is_commit)
{
	for (int guard = 0; guard < MG_GUARD_COUNT; guard++)
	{
		bool		awaits = changes[guard] && is_commit;

		changes[guard] = false;
		if (awaits)
			mgrepl_guard_await_enforced(guard);
	}
}
