/*
 * bgworkers/provider/reads.c - see reads.h.
 *
 * Readers take no lock.  Each index is therefore written before the value that makes it valid, and
 * is left alone while the core has none: a new core starts at 0.
 */
#include "postgres.h"

#include "bgworkers/provider/provider_int.h"
#include "bgworkers/provider/reads.h"
#include "core/reads.h"
#include "pg/node/order.h"
#include "pg/util/guc.h"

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

void
mgrepl_provider_publish_reads(void)
{
	MgReads    *shared = &mgrepl_shared->reads;
	mg_reads_status status = mg_node_reads(mgrepl_me.node);

	if (status.lease_until_us != 0)
		publish(&shared->lease_index, status.lease_index);
	publish(&shared->lease_until, (uint64) status.lease_until_us);
	if (status.answered > pg_atomic_read_u64(&mgrepl_shared->reached[MG_REACHED_TICKET]))
	{
		publish(&shared->index, status.index);
		mgrepl_order_set_reached(MG_REACHED_TICKET, status.answered);
	}
	mgrepl_order_set_reached(MG_REACHED_ANNOUNCED, status.announced);
}
