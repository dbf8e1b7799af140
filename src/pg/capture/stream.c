/*
 * pg/capture/stream.c - see stream.h.
 *
 * The captured events stay in the open writeset too.  A commit that is submitted again, or whose
 * file a restarted provider has removed, writes the same pieces once more.
 */
#include "postgres.h"

#include <fcntl.h>
#include <unistd.h>

#include "utils/memutils.h"

#include "core/writeset.h"
#include "pg/capture/stream.h"
#include "pg/node/ahead.h"
#include "pg/node/error.h"
#include "pg/node/order.h"
#include "pg/node/slot.h"
#include "pg/node/upgrade.h"
#include "pg/util/compat.h"
#include "pg/writeset/cost.h"
#include "pg/writeset/footprint.h"
#include "pg/writeset/piece.h"

#define PIECE_BYTES		(256 * 1024)

/* A smaller transaction is applied in commit order faster than as a draft. */
#define FIRST_PIECE_TIMES	2

typedef struct Piece
{
	MgPosition	end;
	MgPieceHeader header;		/* without the length */
} Piece;

/* The memory is in mgrepl_writeset_cxt. */
static struct
{
	Piece	   *pieces;
	uint32		n_pieces;
	uint32		capacity;
	bool		is_halted;		/* no further piece will be written */
	bool		has_file;		/* whether this transaction has created the stream's file */
	MgSink		written;		/* the state of that file after the last piece */
	bool		has_references; /* a piece has a row of a table with a foreign key */
}			stream;

/* The replicated statement that is running */
static struct
{
	bool		is_running;
	uint64		scanned_bytes;
}			statement;

static const MgPosition beginning = {0};

/* Tests set this variable of the server's environment, so that small transactions have pieces. */
static uint64
piece_bytes(void)
{
	static uint64 bytes = 0;

	if (unlikely(bytes == 0))
	{
		const char *text = getenv("MGREPL_TEST_PIECE_BYTES");

		bytes = text != NULL ? Max(strtoull(text, NULL, 10), 1) : PIECE_BYTES;
	}
	return bytes;
}

const MgPosition *
mgrepl_stream_end(void)
{
	return stream.n_pieces > 0 ? &stream.pieces[stream.n_pieces - 1].end : NULL;
}

static const MgPosition *
start_of_piece(uint32 i)
{
	return i > 0 ? &stream.pieces[i - 1].end : &beginning;
}

MgEventCount
mgrepl_stream_size(void)
{
	return (MgEventCount) {
		stream.written.count.bytes + MG_PIECE_HEADER_BYTES, stream.written.count.events + 1
	};
}

/* ---- the file ---- */

static void
put_leader(MgSink *sink)
{
	uint8		leader[MG_WRITESET_HEADER_BYTES];

	sink->crc = mg_writeset_leader_encode(mgrepl_database_number(), leader);
	mgrepl_sink_put_header(sink, leader);
}

static void
put_piece_header(MgSink *sink, MgPieceHeader header)
{
	uint8		event[MG_PIECE_HEADER_BYTES];

	mgrepl_piece_header_encode(header, event);
	mgrepl_sink_put_event(sink, event, sizeof(event));
}

static void
put_piece(MgSink *sink, const MgPosition *from, const Piece *piece)
{
	MgEmitPlan	plan = mgrepl_emit_plan(from, &piece->end);
	MgPieceHeader header = piece->header;

	header.len = plan.count.bytes;
	put_piece_header(sink, header);
	mgrepl_emit_events(sink, &plan);
	mgrepl_emit_free(&plan);
}

static void
announce_change(void)
{
	pg_write_barrier();
	pg_atomic_write_u32(&mgrepl_shared->streams_changed, 1);
	mgrepl_wake(*(volatile int *) &mgrepl_shared->provider_procno);
}

/* The ID goes first, so that the provider never takes the next transaction's file for this one. */
static void
withdraw_file(void)
{
	MgSlot	   *slot = mgrepl_my_slot();
	char		path[MAXPGPATH];

	pg_atomic_write_u64(&slot->stream_id, 0);
	announce_change();
	mgrepl_stream_path(path, sizeof(path), MgMyProcno());
	if (stream.has_file)
		(void) unlink(path);	/* a file that remains is replaced by the slot's next stream */
	stream.has_file = false;
}

/* An error leaves the pieces as they were. */
static void
append_piece(const MgPosition *end)
{
	MgSlot	   *slot = mgrepl_my_slot();
	Piece		piece = {
		.end = *end,
		.header = {
			.base = mgrepl_order_visible(),
			.has_statement = end->n_statements > start_of_piece(stream.n_pieces)->n_statements,
			.work_ms = mgrepl_cost_limit()
		}
	};
	MgSink		sink = stream.written;
	char		path[MAXPGPATH];

	if (stream.pieces == NULL)
	{
		stream.pieces = MemoryContextAlloc(mgrepl_writeset_cxt, sizeof(Piece));
		stream.capacity = 1;
	}
	mgrepl_open_make_room((void **) &stream.pieces, stream.n_pieces, &stream.capacity,
						  sizeof(Piece));
	mgrepl_stream_path(path, sizeof(path), MgMyProcno());
	if (stream.n_pieces == 0)
	{
		mgrepl_footprint_omit();	/* a streamed writeset cannot have one */
		stream.has_file = true;
		mgrepl_sink_create(&sink, path);
		put_leader(&sink);
	}
	else if (!mgrepl_sink_reopen(&sink, path))
	{
		stream.is_halted = true;	/* a restarted provider has removed the file */
		return;
	}
	put_piece(&sink, start_of_piece(stream.n_pieces), &piece);
	mgrepl_sink_close(&sink);
	stream.written = sink;
	stream.pieces[stream.n_pieces++] = piece;

	pg_atomic_write_u64(&slot->stream_bytes, sink.file_bytes);
	pg_write_barrier();
	if (stream.n_pieces == 1)
		pg_atomic_write_u64(&slot->stream_id,
							pg_atomic_fetch_add_u64(&mgrepl_shared->next_trx_id, 1) + 1);
	announce_change();
}

/* ---- while the transaction runs ---- */

/* A piece ends before a recent savepoint, so that a handler for each row does not void it. */
static const MgPosition *
choose_end(void)
{
	const MgPosition *end = &mgrepl_open.at;

	for (uint32 i = mgrepl_open.n_savepoints; i > 0; i--)
	{
		const MgPosition *start = &mgrepl_open.savepoints[i - 1].start;

		if (mgrepl_open.at.bytes - start->bytes >= piece_bytes())
			break;
		end = start;
	}
	return end;
}

/* Writes the events up to "end" as a piece, or else halts the stream. */
static void
send_until(const MgPosition *end)
{
	if (mgrepl_upgrade_is_complete() &&
		mgrepl_emit_can_go_early(start_of_piece(stream.n_pieces), end, &stream.has_references))
		append_piece(end);
	else
		stream.is_halted = true;
}

static void
send_rows_if_due(void)
{
	uint64		due = start_of_piece(stream.n_pieces)->bytes +
		piece_bytes() * (stream.n_pieces == 0 ? FIRST_PIECE_TIMES : 1);
	const MgPosition *end;

	if (likely(mgrepl_open.at.bytes < due) || stream.is_halted)
		return;
	end = choose_end();
	if (end->bytes >= due)
		send_until(end);
}

void
mgrepl_stream_advance(void)
{
	if (!statement.is_running)
		send_rows_if_due();
}

void
mgrepl_stream_halt(void)
{
	stream.is_halted = true;
}

void
mgrepl_stream_cut_back(const MgPosition *to)
{
	if (to->bytes >= start_of_piece(stream.n_pieces)->bytes)
		return;
	withdraw_file();
	stream.n_pieces = 0;
	stream.is_halted = true;	/* each attempt leaves dead rows on the other nodes */
}

/* ---- statements ---- */

bool
mgrepl_stream_enter_statement(bool may_go_early)
{
	bool		is_nested = statement.is_running;

	if (is_nested || !may_go_early)
		mgrepl_stream_halt();
	statement.is_running = true;
	statement.scanned_bytes = 0;
	return is_nested;
}

void
mgrepl_stream_leave_statement(bool is_nested)
{
	statement.is_running = is_nested;
}

void
mgrepl_stream_note_ddl(void)
{
	if (!statement.is_running)
		mgrepl_stream_halt();
}

void
mgrepl_stream_advance_contents(void)
{
	if (statement.is_running)
		send_rows_if_due();
}

static uint32
unsent_statements(void)
{
	if (stream.is_halted)
		return 0;
	return mgrepl_open.at.n_statements - start_of_piece(stream.n_pieces)->n_statements;
}

bool
mgrepl_stream_has_unsent_statement(void)
{
	return unsent_statements() > 0;
}

void
mgrepl_stream_advance_statement(uint64 scanned_bytes)
{
	statement.scanned_bytes += scanned_bytes;
	if (statement.is_running && mgrepl_stream_has_unsent_statement() &&
		statement.scanned_bytes >= piece_bytes() * FIRST_PIECE_TIMES)
		send_until(&mgrepl_open.at);
}

void
mgrepl_stream_advance_statements(uint32 at_least)
{
	if (!statement.is_running && unsent_statements() >= at_least)
		send_until(&mgrepl_open.at);
}

/* ---- its end ---- */

bool
mgrepl_stream_continue(MgSink *sink, const char *path)
{
	char		from[MAXPGPATH];
	bool		is_moved;

	mgrepl_stream_path(from, sizeof(from), MgMyProcno());
	is_moved = stream.has_file && rename(from, path) == 0;
	if (is_moved)
		stream.has_file = false;
	*sink = stream.written;
	is_moved = is_moved && mgrepl_sink_reopen(sink, path);
	if (!is_moved)
	{
		mgrepl_sink_create(sink, path);
		put_leader(sink);
		for (uint32 i = 0; i < stream.n_pieces; i++)
			put_piece(sink, start_of_piece(i), &stream.pieces[i]);
	}
	put_piece_header(sink, (MgPieceHeader) {0});
	return is_moved;
}

void
mgrepl_stream_reset(void)
{
	if (stream.has_file || stream.n_pieces > 0)
		withdraw_file();
	if (stream.pieces != NULL || stream.is_halted)
		memset(&stream, 0, sizeof(stream));
}
