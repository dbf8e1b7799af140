/*
 * pg/capture/finish.c - see finish.h.
 *
 * A writeset that has pieces (stream.h) gets the streamed layout, and any other the ordinary one.
 */
#include "postgres.h"

#include "datatype/timestamp.h"
#include "utils/timestamp.h"

#include "core/writeset.h"
#include "pg/capture/emit.h"
#include "pg/capture/finish.h"
#include "pg/capture/icu_keys.h"
#include "pg/capture/stream.h"
#include "pg/node/error.h"
#include "pg/node/final_error.h"
#include "pg/submit/reserved.h"
#include "pg/util/compat.h"
#include "pg/writeset/capture_event.h"
#include "pg/writeset/footprint.h"
#include "pg/writeset/key_hash.h"
#include "pg/writeset/open_writeset.h"

/* Set when the writeset is closed; the memory is in mgrepl_writeset_cxt. */
static struct
{
	MgEmitPlan	rest;			/* the events that are in no piece */
	const mg_buf *footprint;	/* an event before those, or NULL */
	MgEventCount count;			/* of all events */
}			closed;

static uint64
total_bytes(void)
{
	return MG_WRITESET_HEADER_BYTES + (uint64) mgrepl_open.at.n_keys * sizeof(mg_key) +
		closed.count.bytes + (mgrepl_stream_end() != NULL ? MG_WRITESET_TRAILER_BYTES : 0);
}

static void
plan_events(void)
{
	const MgPosition *streamed = mgrepl_stream_end();

	closed.rest = mgrepl_emit_plan(streamed != NULL ? streamed : &(MgPosition) {0},
								   &mgrepl_open.at);
	closed.footprint = streamed != NULL ? NULL : mgrepl_footprint_encode();
	closed.count = (MgEventCount) {0};
	if (streamed != NULL)
		closed.count = mgrepl_stream_size();
	else if (closed.footprint != NULL)
		closed.count = (MgEventCount) {closed.footprint->len, 1};
	closed.count.bytes += closed.rest.count.bytes;
	closed.count.events += closed.rest.count.events;
}

uint64
mgrepl_capture_close(void)
{
	MG_ASSERT(mgrepl_open.open);
	if (mgrepl_open.closed)
		return total_bytes();
	if (mgrepl_open.at.lacks_row)
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("cannot replicate a row for which a function of an index has failed"),
				 errdetail("The function failed only when mgrepl called it."),
				 errhint("A function of an index must be immutable."),
				 mgrepl_errfinal()));
	if (mgrepl_open.unchecked)
		mgrepl_capture_check_unchecked();
	if (mgrepl_open.by_content)
		mgrepl_capture_key(mg_key_make(mgrepl_key_hash_by_content(), MG_KEY_KEY_SHARE));
	mgrepl_icu_keys_capture();
	mg_keys_normalize(mgrepl_open.keys, &mgrepl_open.at.n_keys);
	mgrepl_open.n_sorted_keys = mgrepl_open.at.n_keys;
	plan_events();
	mgrepl_refuse_if_too_big(total_bytes());
	mgrepl_open.closed = true;
	return total_bytes();
}

void
mgrepl_capture_wait_reserved(void)
{
	MG_ASSERT(mgrepl_open.closed);
	mgrepl_reserved_wait_keys(mgrepl_open.keys, mgrepl_open.at.n_keys);
}

/* ---- writing ---- */

static mg_writeset_header
header_for(const MgSlot *slot)
{
	return (mg_writeset_header) {
		.flags = slot->ws_flags | MG_WS_UPGRADED |
			(mgrepl_open.at.n_statements > 0 ? MG_WS_STATEMENT : 0) |
			(mgrepl_open.has_compressed ? MG_WS_COMPRESSED : 0),
			.database = mgrepl_database_number(),
			.last_seen = slot->last_seen,
			.trx_id = slot->trx_id,
			.time_us = GetCurrentTimestamp() +
			(POSTGRES_EPOCH_JDATE - UNIX_EPOCH_JDATE) * USECS_PER_DAY,
			.n_keys = mgrepl_open.at.n_keys,
			.n_events = closed.count.events,
			.events_len = closed.count.bytes
	};
}

static void
put_keys(MgSink *sink)
{
#ifdef WORDS_BIGENDIAN
	for (uint32 i = 0; i < mgrepl_open.at.n_keys; i++)
	{
		uint8		key[sizeof(mg_key)];

		mg_store_u64(key, mgrepl_open.keys[i]);
		mgrepl_sink_put(sink, key, sizeof(key));
	}
#else
	mgrepl_sink_put(sink, mgrepl_open.keys, (Size) mgrepl_open.at.n_keys * sizeof(mg_key));
#endif
}

static void
put_remaining_events(MgSink *sink)
{
	if (closed.footprint != NULL)
		mgrepl_sink_put_event(sink, closed.footprint->data, closed.footprint->len);
	mgrepl_emit_events(sink, &closed.rest);
	MG_ASSERT(sink->count.bytes == closed.count.bytes && sink->count.events == closed.count.events);
}

static void
emit_ordinary(MgSlot *slot, mg_writeset_header *header, const char *path)
{
	uint8		encoded[MG_WRITESET_HEADER_BYTES];
	MgSink		sink = {.to = slot->bytes + MG_WRITESET_HEADER_BYTES};

	if (slot->in_file)
		mgrepl_sink_create(&sink, path);
	sink.crc = mg_writeset_crc_begin(header);
	put_keys(&sink);
	put_remaining_events(&sink);
	mgrepl_sink_flush(&sink);
	mg_writeset_header_encode(header, sink.crc, slot->in_file ? encoded : (uint8 *) slot->bytes);
	if (!slot->in_file)
		return;
	mgrepl_sink_put_header(&sink, encoded);
	mgrepl_sink_close(&sink);
}

static void
emit_streamed(MgSlot *slot, mg_writeset_header *header, const char *path)
{
	uint8		trailer[MG_WRITESET_TRAILER_BYTES];
	MgSink		sink;

	slot->continues_stream = mgrepl_stream_continue(&sink, path);
	put_remaining_events(&sink);
	put_keys(&sink);
	mgrepl_sink_flush(&sink);
	mg_writeset_trailer_encode(header, sink.crc, trailer);
	mgrepl_sink_put(&sink, trailer, sizeof(trailer));
	mgrepl_sink_close(&sink);
}

void
mgrepl_capture_emit(MgSlot *slot)
{
	mg_writeset_header header = header_for(slot);
	bool		is_streamed = mgrepl_stream_end() != NULL;
	char		path[MAXPGPATH];

	MG_ASSERT(mgrepl_open.closed);
	slot->len = total_bytes();
	slot->in_file = is_streamed || slot->len > MGREPL_SLOT_BYTES;
	slot->continues_stream = false;
	if (slot->in_file)
		mgrepl_spool_path(path, sizeof(path), MgMyProcno());
	if (is_streamed)
		emit_streamed(slot, &header, path);
	else
		emit_ordinary(slot, &header, path);
}
