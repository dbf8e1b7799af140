/*
 * bgworkers/provider/reads.c - see reads.h.
 *
 * Readers take no lock.  Each index is therefore written before the value that makes it valid, and
 * is left alone while the core has none: a new core starts at 0.
 */
#include "postgres.h"

#include "bgworkers/provider/provider_int.h"
#include "bgworkers/provider/reads.h"
#include "core/guard/clocks.h"
#include "core/reads.h"
#include "host/os/clock.h"
#include "pg/node/order.h"
#include "pg/submit/guard.h"
#include "pg/util/guc.h"

#define WALL_SLACK_US	2000	/* a smaller step of the wall clock only shortens leases */

static uint32 stops = 0;		/* of the present node, as far as sessions know */
static int64 leased_until_us = 0;	/* the end of the lease in the last round */
static int64 withheld_until_us = 0; /* a lease that began before a step has ended by then */

void
mgrepl_provider_take_tickets(void)
{
	MgReads    *shared = &mgrepl_shared->reads;
	uint64		ticket = pg_atomic_read_u64(&shared->tickets);
	mg_input	in;

	if (pg_atomic_read_u32(&shared->wants_lease) == 0 &&
		ticket == mg_node_reads(mgrepl_me.node).wanted)
		return;
	in = mgrepl_provider_input(MG_IN_READ);
	in.seqno = ticket;
	in.up = pg_atomic_exchange_u32(&shared->wants_lease, 0) != 0;
	in.flags = mgrepl_wan_local_reads;
	mgrepl_provider_step(&in);
}

/* Each statement reads these cache lines, so they are written only for a change. */
static void
publish(pg_atomic_uint64 *field, uint64 value)
{
	if (pg_atomic_read_u64(field) != value)
		(void) pg_atomic_exchange_u64(field, value);
}

/*
 * A machine may correct only its wall clock after a pause, so a lease must hold by that clock too.
 * After a step forward, the leases that were requested before it are withheld from sessions.
 */
static void
follow_wall_clock(void)
{
	int64		offset_us = (int64) pg_atomic_read_u64(&mgrepl_guards->wall_offset_us);
	int64		before_us = mg_clock_monotonic_us();
	int64		wall_us = mg_clock_wall_us();
	int64		after_us = mg_clock_monotonic_us();
	bool		has_stepped = wall_us - after_us > offset_us + WALL_SLACK_US;

	if (has_stepped && offset_us != 0)
	{
		withheld_until_us = after_us + MG_LEASE_MAX_US;
		publish(&mgrepl_shared->reads.lease_until, 0);
	}
	if (has_stepped || wall_us - before_us < offset_us - WALL_SLACK_US)
		publish(&mgrepl_guards->wall_offset_us, (uint64) (wall_us - before_us));
}

static void
count_stop(int64 after_us, uint32 n)
{
	publish(&mgrepl_guards->stopped_after_us, (uint64) after_us);
	(void) pg_atomic_fetch_add_u32(&mgrepl_guards->stops, n);
}

static void
publish_guards(void)
{
	mg_clocks_status clocks = mg_node_clocks(mgrepl_me.node);

	if (clocks.stops != stops)
		count_stop(clocks.stopped_after_us, clocks.stops - stops);
	stops = clocks.stops;
	if (clocks.verified_us > (int64) pg_atomic_read_u64(&mgrepl_guards->verified_us))
		publish(&mgrepl_guards->verified_us, (uint64) clocks.verified_us);
	if (pg_atomic_read_u32(&mgrepl_guards->member) != mg_node_self(mgrepl_me.node))
		(void) pg_atomic_exchange_u32(&mgrepl_guards->member, mg_node_self(mgrepl_me.node));
	for (mg_guard guard = MG_GUARD_PRIVILEGES; guard < MG_GUARD_COUNT; guard++)
	{
		mg_veto_status status = mg_node_vetoes(mgrepl_me.node, guard);

		publish(&mgrepl_guards->vetoed[guard], status.vetoed);
		publish(&mgrepl_guards->due[guard], status.due);
		publish(&mgrepl_guards->enforced[guard], status.enforced);
	}
}

/* The new node cannot verify the reads under its predecessor's lease, so they count as stale. */
void
mgrepl_provider_forget_reads(void)
{
	publish(&mgrepl_shared->reads.lease_until, 0);
	count_stop((int64) pg_atomic_read_u64(&mgrepl_guards->verified_us), 1);
	publish(&mgrepl_guards->verified_us, (uint64) mg_clock_monotonic_us());
	(void) pg_atomic_fetch_add_u32(&mgrepl_guards->generation, 1);
	stops = 0;
}

void
mgrepl_provider_publish_reads(void)
{
	MgReads    *shared = &mgrepl_shared->reads;
	mg_reads_status status = mg_node_reads(mgrepl_me.node);

	if (status.lease_until_us != leased_until_us)
		follow_wall_clock();
	leased_until_us = status.lease_until_us;
	if (mgrepl_me.now < withheld_until_us)
		status.lease_until_us = 0;
	if (status.lease_until_us != 0)
		publish(&shared->lease_index, status.lease_index);
	publish(&shared->lease_until, (uint64) status.lease_until_us);
	publish_guards();
	if (status.answered > pg_atomic_read_u64(&mgrepl_shared->reached[MG_REACHED_TICKET]))
	{
		publish(&shared->index, status.index);
		mgrepl_order_set_reached(MG_REACHED_TICKET, status.answered);
	}
	mgrepl_order_set_reached(MG_REACHED_ANNOUNCED, status.announced);
}
