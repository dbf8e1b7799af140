/*
 * pg/submit/read_index.c - see read_index.h.
 *
 * The provider renews the lease for as long as readers keep setting "wants_lease".
 */
#include "postgres.h"

#include "core/reads.h"
#include "host/os/clock.h"
#include "pg/condition/gate.h"
#include "pg/node/order.h"
#include "pg/node/shmem.h"
#include "pg/submit/guard.h"
#include "pg/submit/handover.h"
#include "pg/submit/read_index.h"
#include "pg/submit/wait.h"
#include "pg/util/guc.h"
#include "pg/writeset/ready.h"

#define CHECK_MS		20		/* nobody wakes a reader for a change of the node's state */
#define DELIVERY_MS		1		/* nor for a delivery that is not committed yet */
#define ASK_AGAIN_US	100000
#define RECENT_US		(MG_ENFORCE_US / 2)

/* How current this session knows its node to be */
static struct
{
	int64		current_us;		/* the node has committed a read index of this time; or 0 */
	uint64		next_index;		/* a later read index, which it may have yet to commit ... */
	int64		next_us;		/* ... and the time of that */
}			known;

static void
follow_commits(void)
{
	if (mgrepl_order_committed() >= known.next_index)
		known.current_us = known.next_us;
}

/* A recent uncommitted index is kept, or a node that lags a little would never reach one. */
static void
note_index(uint64 index, int64 at_us)
{
	follow_commits();
	if (known.current_us != known.next_us && at_us < known.next_us + RECENT_US &&
		mgrepl_order_committed() < index)
		return;
	known.next_index = index;
	known.next_us = at_us;
}

static uint64
take_ticket(bool may_lease)
{
	MgReads    *shared = &mgrepl_shared->reads;
	uint64		ticket;

	if (may_lease)
		pg_atomic_write_u32(&shared->wants_lease, 1);
	ticket = pg_atomic_add_fetch_u64(&shared->tickets, 1);
	mgrepl_handover_wake_provider();
	return ticket;
}

uint64
mgrepl_read_index_of_lease(void)
{
	MgReads    *shared = &mgrepl_shared->reads;
	int64		now_us = mg_clock_monotonic_us();
	uint64		index;

	if (!mgrepl_guard_use_lease(&shared->lease_until))
		return MG_NO_INDEX;
	if (pg_atomic_read_u32(&shared->wants_lease) == 0)
		pg_atomic_write_u32(&shared->wants_lease, 1);
	pg_read_barrier();
	index = pg_atomic_read_u64(&shared->lease_index);
	note_index(index, now_us);
	return index;
}

static bool
has_reached(MgReached what, uint64 value)
{
	return pg_atomic_read_u64(&mgrepl_shared->reached[what]) >= value;
}

uint64
mgrepl_read_index_request(void)
{
	return take_ticket(false);
}

uint64
mgrepl_read_index_of_ticket(uint64 ticket)
{
	if (ticket == 0 || !has_reached(MG_REACHED_TICKET, ticket))
		return MG_NO_INDEX;
	pg_read_barrier();
	return pg_atomic_read_u64(&mgrepl_shared->reads.index);
}

/* The failure of another node delays an answer until its eviction at most, and an election. */
static int
failover_ms(void)
{
	return Max(mgrepl_inactive_timeout_ms, mgrepl_wan_inactive_timeout_ms) +
		Max(mgrepl_suspect_timeout_ms, mgrepl_wan_suspect_timeout_ms);
}

static bool
is_over(int limit_ms, int64 waited_us, bool has_index)
{
	if (limit_ms == MG_READ_NO_LIMIT)
		return false;
	if (limit_ms > 0 && waited_us >= limit_ms * INT64CONST(1000))
		return true;
	return has_index ? mgrepl_node_stands_still() :
		waited_us >= failover_ms() * INT64CONST(1000);
}

/* Waits until the index is committed here, or with "only_delivered" until it is delivered. */
static MgReadResult
wait_for_index(uint64 index, bool may_lease, int limit_ms, bool only_delivered)
{
	int64		start_us = mg_clock_monotonic_us();
	int64		asked_us = start_us;
	bool		is_new = index == MG_NO_INDEX;
	uint64		ticket = is_new ? take_ticket(may_lease) : 0;

	for (;;)
	{
		int64		now_us = mg_clock_monotonic_us();
		uint64		answer = mgrepl_read_index_of_ticket(ticket);

		if (answer != MG_NO_INDEX)
		{
			index = Min(index, answer);
			ticket = 0;
		}
		if ((only_delivered ? mgrepl_order_published() : mgrepl_order_committed()) >= index)
		{
			if (is_new)
				note_index(index, start_us);
			return MG_READ_CURRENT;
		}
		if (!mgrepl_session_may(MG_SERVE_CURRENT_READS))
			return MG_READ_CLOSED;
		if (is_over(limit_ms, now_us - start_us, index != MG_NO_INDEX))
			return MG_READ_BEHIND;

		/* A new leader may have dropped the entry that the index names. */
		if (ticket == 0 && index > mgrepl_order_published() && now_us - asked_us >= ASK_AGAIN_US)
		{
			ticket = take_ticket(false);
			asked_us = now_us;
		}
		(void) mgrepl_wait(index == MG_NO_INDEX ? MG_REACHED_TICKET : MG_REACHED_COMMITTED_HERE,
						   index == MG_NO_INDEX ? ticket : index,
						   mgrepl_deadline(only_delivered ? DELIVERY_MS : CHECK_MS),
						   MG_WAIT_CATCH_UP, MG_WAIT_ONCE | MG_WAIT_YIELDS);
	}
}

MgReadResult
mgrepl_read_index_wait_for(uint64 index, bool may_lease, int limit_ms)
{
	return wait_for_index(index, may_lease, limit_ms, false);
}

MgReadResult
mgrepl_read_index_await_vetoes(bool may_lease)
{
	uint64		index = may_lease ? mgrepl_read_index_of_lease() : MG_NO_INDEX;

	return wait_for_index(index, may_lease, MG_READ_UNTIL_STALLED, true);
}

/* Contact is not enough: a delivered REVOKE can have waited for this node's appliers all along. */
bool
mgrepl_read_index_is_recent(void)
{
	follow_commits();
	return mg_clock_monotonic_us() < known.current_us + RECENT_US;
}

void
mgrepl_read_index_begin_verifying(void)
{
	if (mgrepl_guard_lease_is_unverified())
		(void) pg_atomic_add_fetch_u64(&mgrepl_shared->reads.tickets, 1);
}

/* Each request causes a comparison, but a slow one may prove nothing. */
void
mgrepl_read_index_verify_lease(void)
{
	int64		deadline_us = mgrepl_deadline(failover_ms());

	while (mgrepl_guard_lease_is_unverified())
	{
		uint64		ticket = take_ticket(false);
		int			flags = MG_WAIT_YIELDS | MG_WAIT_NEEDS_WRITES;

		if (mgrepl_deadline_passed(deadline_us))
			mgrepl_guard_raise_lease();
		(void) mgrepl_wait(MG_REACHED_TICKET, ticket, mgrepl_deadline(CHECK_MS), MG_WAIT_CATCH_UP,
						   flags);
		if (mgrepl_guard_lease_is_unverified())
			mgrepl_wait_latch(mgrepl_deadline(DELIVERY_MS), MG_WAIT_CATCH_UP, flags);
	}
	mgrepl_guard_check();
}

MgReadResult
mgrepl_read_index_wait(bool may_lease, int limit_ms)
{
	uint64		index = may_lease ? mgrepl_read_index_of_lease() : MG_NO_INDEX;

	return mgrepl_read_index_wait_for(index, may_lease, limit_ms);
}

/* By the deadline, all earlier leases have ended, and later grants include this commit. */
void
mgrepl_read_index_announce(uint64 seqno)
{
	if (!has_reached(MG_REACHED_ANNOUNCED, seqno))
		(void) mgrepl_wait(MG_REACHED_ANNOUNCED, seqno, mg_clock_monotonic_us() + MG_GRANT_MAX_US,
						   MG_WAIT_DURABILITY, MG_WAIT_COMMITTED);
}
