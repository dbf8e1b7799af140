/*
 * core/line/stream.c - see stream.h.
 */
#include "core/line/stream.h"

#include "core/group/group.h"

void
mg_stream_encode(mg_buf *to, const mg_stream_piece *piece)
{
	MG_ASSERT(piece->number != 0 && (piece->len == 0 || !piece->is_void));
	mg_buf_put_u64(to, piece->number);
	mg_buf_put_u64(to, piece->offset);
	mg_buf_put_u64(to, piece->base);
	mg_buf_put_u64(to, piece->trx_id);
	mg_buf_put_u32(to, piece->database);
	mg_buf_put_u8(to, piece->is_void);
	mg_buf_put(to, piece->bytes, piece->len);
}

bool
mg_stream_decode(const void *bytes, size_t len, mg_stream_piece *piece)
{
	mg_reader	r;

	mg_reader_init(&r, bytes, len);
	piece->number = mg_read_u64(&r);
	piece->offset = mg_read_u64(&r);
	piece->base = mg_read_u64(&r);
	piece->trx_id = mg_read_u64(&r);
	piece->database = mg_read_u32(&r);
	piece->is_void = mg_read_u8(&r) != 0;
	piece->len = mg_reader_left(&r);
	piece->bytes = r.p;
	return !r.bad && piece->number != 0 && piece->offset <= MG_WRITESET_BYTES_MAX &&
		piece->len <= MG_WRITESET_BYTES_MAX - piece->offset;
}

static bool
is_data_member(const mg_peer *p)
{
	return p->kind == MG_PEER_MEMBER && p->role == MG_ROLE_DATA;
}

/* The rows cross a link twice, which is too costly between segments. */
static bool
gets_piece(const mg_node *node, const mg_peer *p, uint64_t number, uint64_t offset)
{
	if (!mg_active(node) || !is_data_member(p) || !p->stream.takes_streams)
		return false;
	if (p->stream.number == number)
		return p->stream.sent == offset;
	return offset == 0 && p->segment == node->config.segment && !p->desynced &&
		mg_member_is_heard(node, p->member);
}

mg_stream_room
mg_node_stream_room(const mg_node *node, uint64_t number, uint64_t offset)
{
	mg_stream_room room = MG_STREAM_UNWANTED;

	for (int i = 0; i < MG_PEERS_MAX; i++)
	{
		const mg_peer *p = &node->peers[i];

		if (!gets_piece(node, p, number, offset))
			continue;
		if (!mg_line_has_room(node, i) && node->now_us - p->stream.sent_us < MG_STREAM_PATIENCE_US)
			return MG_STREAM_WAIT;
		room = MG_STREAM_READY;
	}
	return room;
}

static void
put_piece(mg_node *node, int i, const mg_stream_piece *piece)
{
	mg_peer    *p = &node->peers[i];
	size_t		start = mg_msg_peer(node, i, MG_MSG_STREAM);

	MG_ASSERT(p->stream.takes_streams); /* an earlier release would count the frame as damaged */
	mg_stream_encode(&p->out, piece);
	mg_msg_end(&p->out, start);
	p->stream.number = piece->is_void ? 0 : piece->number;
	p->stream.sent = piece->offset + piece->len;
	if (piece->len == 0)
		return;
	p->stream.sent_us = node->now_us;
	mg_line_count(node, i, piece->len);
}

void
mg_stream_input(mg_node *node, const void *bytes, size_t len)
{
	mg_stream_piece piece;
	mg_stream_piece end;
	bool		is_piece = mg_stream_decode(bytes, len, &piece);

	MG_ASSERT(is_piece);
	end = (mg_stream_piece) {.number = piece.number,.offset = piece.offset,.is_void = true};
	for (int i = 0; i < MG_PEERS_MAX; i++)
		if (gets_piece(node, &node->peers[i], piece.number, piece.offset))
			put_piece(node, i, piece.len == 0 || mg_line_has_room(node, i) ? &piece : &end);
}

void
mg_stream_receive(mg_node *node, int i, mg_reader *r)
{
	size_t		len = mg_reader_left(r);
	const uint8_t *bytes = mg_read_bytes(r, len);
	size_t		at = node->fx->bytes.len;
	mg_stream_piece piece;
	mg_effect  *fx;

	if (!mg_stream_decode(bytes, len, &piece))
	{
		node->frames_damaged++;
		return;
	}
	if (!is_data_member(&node->peers[i]) || !node->config.ahead || !mg_state_is_synced(node->state))
		return;
	mg_buf_put(&node->fx->bytes, bytes, len);
	fx = mg_fx_add(node, MG_FX_STREAM);
	fx->member = node->peers[i].member;
	fx->at = at;
	fx->len = len;
}
