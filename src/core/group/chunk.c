/*
 * core/group/chunk.c - large payloads, in pieces.
 *
 * How: what is larger than chunk_bytes is put together piece by piece, and
 * nothing that is done for it in one round depends on its size:
 *	 from the owner		uploads: MG_IN_SUBMIT in pieces; a message, with a number, when whole
 *	 to the others		CHUNK from the origin to each peer by itself, CHUNK_ACK back: how
 *						much is there.  The link's window (core/line/line.h) limits what is
 *						in flight, so that small writesets can pass.  After a loss, sending
 *						resumes at the peer's offset.
 *	 from the log		FETCH_PART and ENTRY_PART (core/line/fetch.h)
 * Only what is whole is ordered: by the leader when it has it; its own when a
 * majority of the data members has it, else the order of all would wait for its
 * transport.  Whoever hears of the place first goes on with the pieces in the
 * entry, or fetches the rest from the leader's log when the origin is silent.
 *
 * Pieces are checked by the writeset's own checksum when the last one is there;
 * a message that arrived in pieces and is no writeset is never ordered.
 *
 * Rejected: to send the pieces of a payload to all peers at the pace of the
 * slowest (one member that is away would hold up the others).
 */
#include "core/group/group.h"

#include <stdio.h>

/* -------------------------------------------------------------- to the others */

/* An own large message has its number: it is sent until it is delivered. */
void
mg_large_add(mg_node *node, uint64_t msgno)
{
	if (node->n_large == node->cap_large)
	{
		node->cap_large = node->cap_large ? node->cap_large * 2 : 8;
		node->large = mg_realloc(node->large, node->cap_large * sizeof(uint64_t));
	}
	MG_ASSERT(node->n_large == 0 || node->large[node->n_large - 1] < msgno);
	node->large[node->n_large++] = msgno;
}

static void
large_forget_delivered(mg_node *node)
{
	uint32_t	gone = 0;

	while (gone < node->n_large && node->large[gone] < node->own_undelivered)
		gone++;
	node->n_large -= gone;
	memmove(node->large, node->large + gone, node->n_large * sizeof(uint64_t));
}

/* The bytes of an own message that waits for its place or its delivery. */
static const uint8_t *
large_bytes(mg_node *node, uint64_t msgno, uint64_t *len, uint8_t *flags)
{
	mg_origin  *own = mg_origin_find(node, node->self);
	const mg_pending *p = own != NULL ? &own->ring[msgno & MG_PENDING_MASK] : NULL;
	const mg_entry *e;

	if (p == NULL)
		return NULL;
	if (p->msgno == msgno && p->bytes != NULL)
	{
		*len = p->len;
		*flags = p->flags;
		return p->bytes;
	}
	e = mg_entry_at(node, p->missed_at);
	if (p->missed_at == 0 || e->seqno != p->missed_at || !e->have || e->h.type != MG_ENTRY_WRITESET ||
		e->h.origin != node->self || e->h.msgno != msgno)
		return NULL;
	*len = e->len;
	*flags = e->h.flags;
	return e->payload;
}

/* Nothing, if it is under way already. */
void
mg_sending_begin(mg_node *node, mg_sending *s, uint64_t number, uint64_t len)
{
	uint64_t	done = s->done;

	MG_ASSERT(number > s->done && len > 0);
	if (s->msgno == number)
		return;
	memset(s, 0, sizeof(*s));
	s->done = done;
	s->msgno = number;
	s->len = len;
	s->moved_us = s->acked_us = node->now_us;
}

/* The next message for the peer; NULL: there is none. */
static const uint8_t *
next_for_peer(mg_node *node, mg_peer *p, uint8_t *flags)
{
	mg_sending *s = &p->sending;

	for (uint32_t i = 0; i < node->n_large; i++)
	{
		uint64_t	msgno = node->large[i];
		const uint8_t *bytes;
		uint64_t	len;

		if (msgno <= s->done)
			continue;
		bytes = large_bytes(node, msgno, &len, flags);
		if (bytes == NULL)
		{
			s->done = msgno;	/* it is fetched from a log */
			continue;
		}
		mg_sending_begin(node, s, msgno, len);
		return bytes;
	}
	return NULL;
}

/* Is a reply to what was sent at this time missing, and no longer in flight? */
static bool
is_overdue(mg_node *node, int i, int64_t sent_us)
{
	return node->now_us - sent_us >= node->config.resend_us && mg_line_has_passed(node, i, sent_us);
}

/*
 * What comes next of `bytes`, as far as the window and this round allow.  One piece may always be
 * in flight, so that the transfers on a link cannot starve each other.
 */
void
mg_put_pieces(mg_node *node, int i, mg_sending *s, mg_msg_type type, uint8_t flags, const uint8_t *bytes)
{
	mg_peer    *p = &node->peers[i];
	uint32_t	piece = mg_line_piece_bytes(node, i);

	MG_ASSERT(bytes != NULL && s->acked <= s->sent && s->sent <= s->len);
	if (piece == 0 || piece > node->config.chunk_bytes || !mg_is_large(node, s->len))
		piece = node->config.chunk_bytes;
	if (s->acked == s->len && is_overdue(node, i, s->moved_us))
		s->sent = s->acked = 0;	/* it should have got it as a draft, and does not say so */
	if (s->sent > s->acked && is_overdue(node, i, s->moved_us))
	{
		s->sent = s->acked;
		s->moved_us = node->now_us;
	}
	while (s->sent < s->len && s->sent - s->acked < node->config.window_bytes && node->work.send > 0 &&
		   (s->sent == s->acked || mg_line_has_room(node, i)))
	{
		uint32_t	n = s->len - s->sent < piece ? (uint32_t) (s->len - s->sent) : piece;
		size_t		mark = mg_msg_peer(node, i, type);

		mg_buf_put_u64(&p->out, s->msgno);
		mg_buf_put_u8(&p->out, flags);
		mg_buf_put_size(&p->out, s->len);
		mg_buf_put_size(&p->out, s->sent);
		mg_buf_put(&p->out, bytes + s->sent, n);
		mg_msg_end(&p->out, mark);
		if (s->sent == s->acked)
			s->moved_us = node->now_us;	/* from here on an answer is due */
		s->sent += n;
		node->work.send -= n < node->work.send ? n : node->work.send;
		mg_line_count(node, i, n);
		if (s->sent < s->len)
			mg_line_flush(node, i); /* the peer acknowledges only whole frames */
	}
}

static void
put_chunks(mg_node *node, int i)
{
	uint8_t		flags;
	const uint8_t *bytes = next_for_peer(node, &node->peers[i], &flags);

	if (bytes != NULL && !mg_relay_carries(node, i, &node->peers[i].sending))
		mg_put_pieces(node, i, &node->peers[i].sending, MG_MSG_CHUNK, flags, bytes);
}

/* Each peer gets what it lacks, in turn. */
void
mg_put_chunks(mg_node *node)
{
	if (node->n_large == 0)
		return;
	large_forget_delivered(node);
	if (!mg_active(node))
		return;
	node->send_turn++;
	for (uint32_t k = 0; k < MG_PEERS_MAX; k++)
	{
		int			i = (int) ((node->send_turn + k) % MG_PEERS_MAX);
		const mg_peer *p = &node->peers[i];

		if (p->kind == MG_PEER_MEMBER && p->role == MG_ROLE_DATA && !p->link_lost && !mg_peer_is_away(node, i))
			put_chunks(node, i);
	}
}

static bool
has_all(const mg_sending *s, uint64_t msgno)
{
	return s->done >= msgno || (s->msgno == msgno && s->acked == s->len);
}

/*
 * Has a majority of the data members all of this own message?  Or does nobody take
 * it in any more: then nothing is gained by waiting, those who lack it fetch it.
 */
bool
mg_large_is_spread(const mg_node *node, uint64_t msgno)
{
	uint64_t	all = 0;
	uint64_t	yes = 0;
	bool		moves = false;

	for (uint32_t m = 0; m < node->latest.n; m++)
	{
		const mg_member *member = &node->latest.members[m];
		int			i = mg_peer_of_member(node, member->id);

		if (member->role != MG_ROLE_DATA)
			continue;
		all += member->weight;
		if (member->id == node->self || (i >= 0 && has_all(&node->peers[i].sending, msgno)))
			yes += member->weight;
		else if (i >= 0 && mg_member_is_heard(node, member->id) &&
				 (node->peers[i].sending.msgno < msgno ||
				  node->now_us - node->peers[i].sending.acked_us < MG_SPREAD_PATIENCE * node->config.resend_us))
			moves = true;
	}
	return yes * 2 > all || !moves;
}

/* So much is there; or (`gap`) something behind it came before what lies between. */
void
mg_sending_acked(mg_node *node, int i, mg_sending *s, uint64_t upto, bool gap)
{
	mg_peer    *p = &node->peers[i];

	MG_ASSERT(upto <= s->len);

	/* What a relay forwards can be ahead of what goes directly, which shows no loss. */
	if (upto == s->acked && p->route.via != 0 && s->direct && p->segment != node->config.segment)
		return;
	if (upto > s->acked)
	{
		s->acked = upto;
		if (s->sent < upto)
			s->sent = upto;
		s->moved_us = s->acked_us = p->progress_us = node->now_us;
	}
	else if (gap && (upto != s->again_at || s->again_us == 0 || is_overdue(node, i, s->again_us)))
	{
		/* It lacks something before what it got, or began anew: once for each such place. */
		s->acked = s->sent = s->again_at = upto;
		s->again_us = s->moved_us = node->now_us;
	}
}

void
mg_on_chunk_ack(mg_node *node, int i, mg_reader *r)
{
	mg_peer    *p = &node->peers[i];
	mg_sending *s = &p->sending;
	uint64_t	msgno = mg_read_u64(r);
	uint64_t	upto = mg_read_size(r);
	bool		gap = mg_read_u8(r) != 0;

	if (!mg_message_is_whole(node, r) || p->kind != MG_PEER_MEMBER || msgno != s->msgno || msgno <= s->done)
		return;
	if (upto >= s->len)
	{
		uint8_t		flags;

		s->done = msgno;
		p->progress_us = node->now_us;

		/* Its relay may have the next message already, and this frame the acknowledgement. */
		if (!s->direct && p->route.via != 0)
			(void) next_for_peer(node, p, &flags);
		return;
	}
	mg_sending_acked(node, i, s, upto, gap);
}

/* ------------------------------------------------------------ from the origin */

void
mg_put_pieces_ack(mg_node *node, int i, mg_msg_type type, uint64_t number, uint64_t upto, uint8_t how)
{
	size_t		mark = mg_msg_peer(node, i, type);

	mg_buf_put_u64(&node->peers[i].out, number);
	mg_buf_put_size(&node->peers[i].out, upto);
	mg_buf_put_u8(&node->peers[i].out, how);
	mg_msg_end(&node->peers[i].out, mark);
}

static void
put_chunk_ack(mg_node *node, int i, uint64_t msgno, uint64_t upto, bool gap)
{
	mg_put_pieces_ack(node, i, MG_MSG_CHUNK_ACK, msgno, upto, gap);
}

typedef struct chunk
{
	uint64_t	msgno;
	uint8_t		flags;
	uint64_t	total;
	uint64_t	offset;
	uint32_t	n;
	const uint8_t *bytes;
} chunk;

/* What an entry lacks that is ordered already, unless there is no room for it now.  False: its total is another. */
static bool
entry_take(mg_node *node, mg_entry *e, uint64_t total, uint64_t offset, const uint8_t *bytes, uint32_t n,
		   mg_member_id from, bool *gap)
{
	mg_assembly a = {e->payload, e->len, e->got, e->crc};

	MG_ASSERT(!e->have);
	*gap = false;
	if (a.bytes == NULL && !mg_assembly_begin(node, &a, total))
		return true;			/* it comes again */
	if (a.len != total)
		return false;
	*gap = !mg_assembly_take(&a, offset, bytes, n);
	e->have = e->checked = mg_assembly_is_done(node, &a, from);
	e->payload = a.bytes;
	e->len = a.len;
	e->got = a.got;
	e->crc = a.crc;
	if (!*gap)
		e->since_us = node->now_us;
	return true;
}

/* The entry that waits for this message, or NULL. */
mg_entry *
mg_entry_that_waits(mg_node *node, const mg_origin *o, mg_member_id member, uint64_t msgno)
{
	mg_entry   *e = mg_entry_at(node, o->ring[msgno & MG_PENDING_MASK].missed_at);

	return e->seqno > node->appended && !e->have && e->h.type == MG_ENTRY_WRITESET &&
		e->h.origin == member && e->h.msgno == msgno ? e : NULL;
}

static void
chunk_of_ordered(mg_node *node, int i, const mg_origin *o, const chunk *c)
{
	mg_entry   *e = mg_entry_that_waits(node, o, node->peers[i].member, c->msgno);
	bool		gap;

	if (e == NULL)
	{
		put_chunk_ack(node, i, c->msgno, UINT64_MAX, false);	/* nothing more is needed */
		return;
	}
	if (!entry_take(node, e, c->total, c->offset, c->bytes, c->n, node->peers[i].member, &gap))
	{
		node->frames_damaged++;
		return;
	}
	put_chunk_ack(node, i, c->msgno, e->have || e->fetched ? UINT64_MAX : e->got, gap || e->got == 0);
	if (e->have)
		mg_append_ready(node);
}

/* Room for it among the messages that wait for a place; false: not now, it comes again. */
static bool
pending_begin(mg_node *node, const mg_origin *o, mg_pending *p, const chunk *c)
{
	mg_assembly a;

	if ((o->next_msgno != 0 && c->msgno - o->next_msgno >= MG_PENDING_MAX) || p->msgno > c->msgno)
		return false;
	if (p->msgno == c->msgno && (p->len == c->total || p->got == p->len))
		return p->len == c->total;
	if (node->payload_bytes + mg_in_memory(node, c->total) > MG_PAYLOAD_BYTES_MAX && c->msgno != o->next_msgno)
		return false;
	mg_pending_renew(node, p);
	if (!mg_assembly_begin(node, &a, c->total))
	{
		p->msgno = 0;
		return false;
	}
	p->msgno = c->msgno;
	p->bytes = a.bytes;
	p->len = a.len;
	p->flags = c->flags;
	p->slot = -1;
	return true;
}

void
mg_on_chunk(mg_node *node, int i, mg_reader *r)
{
	const mg_peer *from = &node->peers[i];
	chunk		c;
	mg_origin  *o;
	mg_pending *p;
	bool		gap = false;

	c.msgno = mg_read_u64(r);
	c.flags = mg_read_u8(r);
	c.total = mg_read_size(r);
	c.offset = mg_read_size(r);
	c.n = (uint32_t) mg_reader_left(r);
	c.bytes = mg_read_bytes(r, c.n);
	if (r->bad || c.bytes == NULL || c.n == 0 || c.total > MG_WRITESET_BYTES_MAX || c.offset > c.total ||
		c.n > c.total - c.offset || (c.flags & ~MG_ENTRY_FLAGS_ALL) != 0 ||
		from->kind != MG_PEER_MEMBER || from->role != MG_ROLE_DATA || c.msgno >> MG_LIFE_SHIFT != from->life ||
		c.msgno >= UINT64_MAX / 4)
	{
		node->frames_damaged++;
		return;
	}
	if (node->entries == NULL || (o = mg_origin_get(node, from->member)) == NULL)
		return;
	mg_origin_in_life(node, o, from->life);
	if (c.msgno < o->next_msgno)
	{
		chunk_of_ordered(node, i, o, &c);
		return;
	}
	p = &o->ring[c.msgno & MG_PENDING_MASK];
	if (!pending_begin(node, o, p, &c))
		return;
	if (p->got < p->len)
	{
		mg_assembly a = {p->bytes, p->len, p->got, p->crc};

		gap = !mg_assembly_take(&a, c.offset, c.bytes, c.n);
		p->checked = mg_assembly_is_done(node, &a, from->member);
		p->got = a.got;
		p->crc = a.crc;
	}
	put_chunk_ack(node, i, c.msgno, p->got, gap || p->got == 0);
}

/* --------------------------------------------------------------- from the log */

void
mg_put_entry_part(mg_node *node, const mg_input *in)
{
	mg_peer    *p = &node->peers[in->peer];
	size_t		mark = mg_msg_peer(node, in->peer, MG_MSG_ENTRY_PART);

	mg_buf_put_u64(&p->out, node->appended);
	mg_buf_put_u64(&p->out, node->delivered);
	mg_buf_put_u64(&p->out, in->seqno);
	mg_buf_put_size(&p->out, in->total);
	mg_buf_put_size(&p->out, in->offset);
	mg_buf_put(&p->out, in->bytes, in->len);
	mg_msg_end(&p->out, mark);
}

/*
 * A piece of an entry's log record.  `r` stands at its bytes.  Returns the entry
 * if the piece was taken; NULL: it is damaged, known, or of no use.
 */
mg_entry *
mg_take_entry_part(mg_node *node, int i, mg_seqno seqno, const mg_entry_header *h, uint64_t total, uint64_t offset,
				   mg_reader *r)
{
	mg_entry   *e = mg_entry_at(node, seqno);
	uint32_t	header = mg_entry_header_bytes(&e->h);
	uint32_t	n = (uint32_t) mg_reader_left(r);
	const uint8_t *bytes = mg_read_bytes(r, n);
	bool		gap;

	if (e->seqno != seqno || e->have)
		return NULL;
	if (e->h.type != MG_ENTRY_WRITESET || r->bad || total <= header || total - header > MG_WRITESET_BYTES_MAX ||
		(h != NULL && (e->h.origin != h->origin || e->h.msgno != h->msgno || e->h.epoch != h->epoch || h->type != e->h.type)) ||
		(offset != 0 && offset < header))
	{
		node->frames_damaged++;
		return NULL;
	}
	offset = offset > 0 ? offset - header : 0;
	if (offset > total - header || n > total - header - offset ||
		!entry_take(node, e, total - header, offset, bytes, n, node->peers[i].member, &gap))
	{
		node->frames_damaged++;
		return NULL;
	}
	e->fetched = e->payload != NULL;
	return e->payload != NULL ? e : NULL;	/* without room for it there is no hurry to ask on */
}
