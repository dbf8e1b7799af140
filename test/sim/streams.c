/*
 * sim/streams.c - hosts that send streams, and the checks of core/line/stream.h.
 *
 * A quarter of the seeds have them.  A stream decides nothing, so the other checks must hold as
 * they are, although it shares the links' windows with the writesets.  Its bytes are a function of
 * its number, which also names its host.
 */
#include "sim/sim.h"

#include "core/line/stream.h"

#define PIECE_BYTES_MAX		256
#define STREAM_BYTES		2048

static uint8_t
byte_at(uint64_t number, uint64_t offset)
{
	return (uint8_t) mg_mix64(number * STREAM_BYTES + offset);
}

static void
feed(world *w, sim_host *h, const mg_stream_piece *piece)
{
	mg_input	in = {.type = MG_IN_STREAM,.peer = -1,.slot = -1};
	mg_buf		encoded = {0};

	mg_stream_encode(&encoded, piece);
	in.bytes = encoded.data;
	in.len = encoded.len;
	h->stream_out.sent += piece->len;
	host_feed(w, h, &in);
	mg_buf_free(&encoded);
}

/* Acts as bgworkers/provider/stream.c does, but sometimes does not wait for a slow peer. */
void
streams_send(world *w, sim_host *h)
{
	uint8_t		bytes[PIECE_BYTES_MAX];
	mg_stream_piece piece = {.bytes = bytes};
	mg_stream_room room;

	if (mg_mix64(w->seed ^ UINT64_C(0x73747265616d)) % 4 != 0 || h->role != MG_ROLE_DATA ||
		w->now < h->stream_out.next_us)
		return;
	if (h->stream_out.number == 0)
	{
		h->stream_out.number = ++w->sum.streams * HOSTS_MAX + (uint64_t) h->index;
		h->stream_out.sent = 0;
	}
	piece.number = h->stream_out.number;
	piece.offset = h->stream_out.sent;
	room = mg_node_stream_room(h->node, piece.number, piece.offset);
	if (room == MG_STREAM_UNWANTED || piece.offset >= STREAM_BYTES)
	{
		piece.is_void = true;
		h->stream_out.number = 0;
		h->stream_out.next_us = w->now + between(w, 0, 2 * SECOND);
	}
	else if (room == MG_STREAM_READY || between(w, 0, 20) == 0)
		piece.len = (size_t) between(w, 1, PIECE_BYTES_MAX);
	for (size_t i = 0; i < piece.len; i++)
		bytes[i] = byte_at(piece.number, piece.offset + i);
	feed(w, h, &piece);
}

void
streams_receive(world *w, sim_host *h, const mg_effect *e, const void *bytes)
{
	mg_stream_piece piece;
	const sim_host *from;

	if (!mg_stream_decode(bytes, e->len, &piece))
		sim_fail(w, "%s is given a piece of a stream that cannot be decoded", h->name);
	from = &w->hosts[piece.number % HOSTS_MAX];
	if (h->role != MG_ROLE_DATA || from == h)
		sim_fail(w, "%s is given a stream of %s", h->name, from->name);
	for (size_t i = 0; i < piece.len; i++)
		if (piece.bytes[i] != byte_at(piece.number, piece.offset + i))
			sim_fail(w, "%s is given other bytes than %s has streamed", h->name, from->name);
	w->sum.stream_pieces += piece.len > 0;
	w->sum.streams_cut_off += piece.is_void && piece.offset < STREAM_BYTES;
}
