/*
 * bgworkers/pieces.c - see pieces.h.
 *
 * An ordered writeset or a complete draft that needs one of this process's locks has it cancelled
 * by the resolver.  Sessions do not call the resolver, so this process looks for them itself.  It
 * aborts nobody (pg/conflict/trials.h).
 *
 * The nodes need different times for a long statement, so this one can finish well before the
 * origin.  To discard that work at once would block the table's users a second time at COMMIT.  So
 * the idle limit is extended by the time that the statements have taken, and a waiter waits that
 * long.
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
#define BLOCKED_MS		2		/* until the resolver sees a wait for a lock */
#define IDLE_US			INT64CONST(30000000)	/* the transaction holds back VACUUM meanwhile */

/* Times of the work on one draft, as mgrepl_now_us() */
typedef struct Progress
{
	int64		moved_us;		/* the end of the last piece */
	int64		checked_us;		/* the last search for waiters */
	int64		awaited_us;		/* since when each search has found one; 0: the last has not */
	int64		statements_us;	/* the total duration of the pieces with statements */
} Progress;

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
require_out_of_the_way(int which, Progress *progress)
{
	int64		now_us = mgrepl_now_us();

	if (!mgrepl_ahead_works(which))
		abandon("it was withdrawn");
	if (now_us - progress->checked_us < CHECK_MS * INT64CONST(1000))
		return;
	progress->checked_us = now_us;
	if (!mgrepl_process_is_awaited(MyProcPid, blocking_modes))
		progress->awaited_us = 0;
	else if (progress->awaited_us == 0)
		progress->awaited_us = now_us;
	if (progress->awaited_us != 0 && now_us - progress->awaited_us >= progress->statements_us)
		abandon("another process needs one of its locks");
}

/* Returns the header of the piece at "offset" if it can be applied now, or else the length 0. */
static MgPieceHeader
next_piece(int which, const uint8 *events, uint64 offset, uint64 received)
{
	const MgPieceHeader none = {0};
	MgPieceHeader header;
	uint64		available;

	if (received < MG_WRITESET_HEADER_BYTES + offset + MG_PIECE_HEADER_BYTES)
		return none;
	available = received - MG_WRITESET_HEADER_BYTES - offset - MG_PIECE_HEADER_BYTES;
	header = mgrepl_piece_header_decode(events + offset);
	if (header.len == 0 || header.len > available ||
		mgrepl_order_must_wait(header.base, MG_MONITOR_AHEAD + which))
		return none;
	if (!mg_events_are_whole(events + offset + MG_PIECE_HEADER_BYTES, header.len))
		abandon("a piece is damaged");
	return header;
}

/* Adds the piece to "so_far", and applies it. */
static void
apply_piece(mg_writeset *so_far, MgPieceHeader piece, Progress *progress)
{
	int64		start_us = mgrepl_now_us();

	so_far->header.events_len += MG_PIECE_HEADER_BYTES + piece.len;
	if (piece.has_statement)
		so_far->header.flags |= MG_WS_STATEMENT;
	PushActiveSnapshot(GetTransactionSnapshot());
	mgrepl_applying_watch(BLOCKED_MS);
	mgrepl_applying_piece(so_far, piece.work_ms);
	mgrepl_applying_unwatch();
	PopActiveSnapshot();
	InvalidateCatalogSnapshot();	/* or CREATE INDEX CONCURRENTLY would wait for it */
	progress->moved_us = mgrepl_now_us();
	if (piece.has_statement)
		progress->statements_us += progress->moved_us - start_us;
}

void
mgrepl_pieces_apply(int which, MemoryContext context)
{
	MgAhead    *ahead = &mgrepl_shared->ahead[which];
	mg_writeset so_far = {.events = map_events(ahead, context)};
	Progress	progress = {.moved_us = mgrepl_now_us()};
	uint64		received;

	while ((received = pg_atomic_read_u64(&ahead->open_bytes)) != 0)
	{
		MgPieceHeader piece;

		pg_read_barrier();
		require_out_of_the_way(which, &progress);
		piece = next_piece(which, so_far.events, so_far.header.events_len, received);
		if (piece.len != 0)
			apply_piece(&so_far, piece, &progress);
		else if (mgrepl_now_us() - progress.moved_us >= IDLE_US + progress.statements_us)
			abandon("it has made no progress for 30 seconds");
		else
			mgrepl_applying_wait(CHECK_MS);
	}
	pg_read_barrier();
}
