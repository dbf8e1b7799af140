/*
 * bgworkers/pieces.c - see pieces.h.
 *
 * An ordered writeset or a complete draft that needs one of this process's locks has it cancelled
 * by the resolver.  Sessions do not call the resolver, so this process looks for them itself.  It
 * aborts nobody (pg/conflict/trials.h).
 */
#include "postgres.h"

#include "miscadmin.h"
#include "utils/snapmgr.h"

#include "bgworkers/applying.h"
#include "bgworkers/pieces.h"
#include "pg/conflict/awaited.h"
#include "pg/node/ahead.h"
#include "pg/node/order.h"
#include "pg/util/clock.h"
#include "pg/writeset/piece.h"

#define CHECK_MS		10		/* between searches for waiters */
#define IDLE_US			INT64CONST(30000000)	/* the transaction holds back VACUUM meanwhile */

static void
abandon(const char *reason)
{
	ereport(ERROR, (errcode(ERRCODE_QUERY_CANCELED), errmsg_internal("%s", reason)));
}

/* The mapping covers the largest writeset, so that it need not move as the file grows. */
static const uint8 *
map_events(const MgAhead *ahead, MemoryContext context)
{
	MgLongBlock *block = mgrepl_applying_long_block(context, MG_WRITESET_BYTES_MAX);

	if (!mgrepl_applying_map_draft(block, ahead->file))
		abandon("could not read its file");
	return (const uint8 *) block->bytes + MG_WRITESET_HEADER_BYTES;
}

/* Each lock counts.  DDL and LOCK TABLE wait for the virtual transactions that hold their table. */
static LOCKMASK
blocking_modes(const LockInstanceData *held, int waiter_pid)
{
	return held->holdMask;
}

static void
require_out_of_the_way(int which)
{
	static int64 checked_us = 0;

	if (!mgrepl_ahead_works(which))
		abandon("it was withdrawn");
	if (mgrepl_now_us() - checked_us < CHECK_MS * INT64CONST(1000))
		return;
	checked_us = mgrepl_now_us();
	if (mgrepl_process_is_awaited(MyProcPid, blocking_modes))
		abandon("another process needs one of its locks");
}

/* Returns the end of the piece at "offset" if it can be applied now, and otherwise 0. */
static uint64
next_piece_end(int which, const uint8 *events, uint64 offset, uint64 received)
{
	MgPieceHeader header;
	uint64		available;

	if (received < MG_WRITESET_HEADER_BYTES + offset + MG_PIECE_HEADER_BYTES)
		return 0;
	available = received - MG_WRITESET_HEADER_BYTES - offset - MG_PIECE_HEADER_BYTES;
	header = mgrepl_piece_header_decode(events + offset);
	if (header.len == 0 || header.len > available ||
		mgrepl_order_must_wait(header.base, MG_MONITOR_AHEAD + which))
		return 0;
	if (!mg_events_are_whole(events + offset + MG_PIECE_HEADER_BYTES, header.len))
		abandon("a piece is damaged");
	return offset + MG_PIECE_HEADER_BYTES + header.len;
}

void
mgrepl_pieces_apply(int which, MemoryContext context)
{
	MgAhead    *ahead = &mgrepl_shared->ahead[which];
	mg_writeset so_far = {.events = map_events(ahead, context)};
	int64		moved_us = mgrepl_now_us();
	uint64		received;

	while ((received = pg_atomic_read_u64(&ahead->open_bytes)) != 0)
	{
		uint64		end;

		pg_read_barrier();
		require_out_of_the_way(which);
		end = next_piece_end(which, so_far.events, so_far.header.events_len, received);
		if (end != 0)
		{
			so_far.header.events_len = end;
			PushActiveSnapshot(GetTransactionSnapshot());
			mgrepl_applying_watch(CHECK_MS);
			mgrepl_applying_piece(&so_far);
			mgrepl_applying_unwatch();
			PopActiveSnapshot();
			InvalidateCatalogSnapshot();	/* or CREATE INDEX CONCURRENTLY would wait for it */
			moved_us = mgrepl_now_us();
		}
		else if (mgrepl_now_us() - moved_us >= IDLE_US)
			abandon("it has made no progress for 30 seconds");
		else
			mgrepl_applying_wait(CHECK_MS);
	}
	pg_read_barrier();
}
