/*
 * core/lock/channel.c - see channel.h.
 */
#include "core/lock/channel.h"

#define WINDOW				16384
#define ACK_EVERY			(WINDOW / 8)
#define REPEAT_HEARTBEATS	3	/* an acknowledgement can wait for one */

static uint64_t
queued(const mg_lock_channel *c)
{
	MG_ASSERT(c->head <= c->out.n);
	return c->acked + (c->out.n - c->head);
}

static uint64_t
window_end(const mg_lock_channel *c)
{
	if (c->is_held)
		return c->sent;
	return queued(c) < c->acked + WINDOW ? queued(c) : c->acked + WINDOW;
}

void
mg_lock_channel_reset(mg_lock_channel *c, uint64_t session)
{
	mg_lock_ops_free(&c->out);
	*c = (mg_lock_channel) {.session = session,.due = session != 0};
}

void
mg_lock_channel_put(mg_lock_channel *c, const mg_lock_op *op)
{
	if (c->out.n - c->head >= MG_LOCK_QUEUE_MAX + c->n_claims)
		c->overflown = true;
	if (c->session != 0 && !c->overflown)
		mg_lock_ops_add(&c->out, op);
}

bool
mg_lock_channel_has_unsent(const mg_lock_channel *c)
{
	return c->sent < window_end(c);
}

bool
mg_lock_channel_is_due(mg_lock_channel *c, int64_t now_us, int64_t heartbeat_us)
{
	if (c->sent > c->acked && now_us - c->moved_us >= REPEAT_HEARTBEATS * heartbeat_us)
		c->sent = c->acked;
	return c->due || mg_lock_channel_has_unsent(c) ||
		c->received - c->received_told >= ACK_EVERY || now_us - c->sent_us >= heartbeat_us;
}

bool
mg_lock_channel_can_wait(const mg_lock_channel *c)
{
	if (c->is_held || queued(c) - c->sent >= ACK_EVERY)
		return false;
	for (uint64_t i = c->sent; i < queued(c); i++)
	{
		uint8_t		type = c->out.at[c->head + (i - c->acked)].type;

		if (type != MG_LOCK_CLAIM && type != MG_LOCK_RELEASE && type != MG_LOCK_KEEP &&
			type != MG_LOCK_FILL && type != MG_LOCK_NOTICE_END)
			return false;
	}
	return !c->due && c->sent < queued(c) && c->received - c->received_told < ACK_EVERY;
}

void
mg_lock_channel_write(mg_lock_channel *c, const mg_lock_header *h, mg_buf *to)
{
	const uint64_t words[] = {h->incarnation, h->session, h->time_us, h->echo_us, h->lease_us,
	h->overflown, c->received, c->sent};

	MG_ASSERT(c->acked <= c->sent && c->sent <= window_end(c));
	for (size_t i = 0; i < sizeof(words) / sizeof(words[0]); i++)
		mg_buf_put_u64(to, words[i]);
	c->due = false;
	c->sent_us = (int64_t) h->time_us;
	c->received_told = c->received;
	if (c->sent == c->acked)
		c->moved_us = c->sent_us;
	for (uint64_t end = window_end(c); c->sent < end; c->sent++)
		mg_lock_op_encode(to, &c->out.at[c->head + (c->sent - c->acked)]);
}

bool
mg_lock_header_read(mg_reader *r, mg_lock_header *h)
{
	h->incarnation = mg_read_u64(r);
	h->session = mg_read_u64(r);
	h->time_us = mg_read_u64(r);
	h->echo_us = mg_read_u64(r);
	h->lease_us = mg_read_u64(r);
	h->overflown = mg_read_u64(r);
	if ((h->time_us | h->echo_us | h->lease_us) > INT64_MAX / 4)
		r->bad = true;
	return !r->bad;
}

static void
take_ack(mg_lock_channel *c, uint64_t acked, int64_t now_us)
{
	MG_ASSERT(acked > c->acked && acked <= queued(c));
	c->head += (uint32_t) (acked - c->acked);
	c->acked = acked;
	c->moved_us = now_us;
	if (c->sent < acked)
		c->sent = acked;
	if (c->head < c->out.n / 2)
		return;
	memmove(c->out.at, c->out.at + c->head, (c->out.n - c->head) * sizeof(mg_lock_op));
	mg_lock_ops_cut(&c->out, c->out.n - c->head);
	c->head = 0;
}

void
mg_lock_channel_open(mg_lock_channel *c, mg_reader *r, int64_t now_us)
{
	uint64_t	acked = mg_read_u64(r);
	uint64_t	first = mg_read_u64(r);
	uint64_t	n = mg_reader_left(r) / MG_LOCK_OP_BYTES;

	if (acked > queued(c) || mg_reader_left(r) % MG_LOCK_OP_BYTES != 0)
		r->bad = true;
	if (r->bad)
		return;
	if (acked > c->acked)
		take_ack(c, acked, now_us);

	/* Skip what is known, and everything after a gap. */
	if (first <= c->received && c->received - first < n)
		n = c->received - first;
	if (n > 0)
		(void) mg_read_bytes(r, n * MG_LOCK_OP_BYTES);
}

bool
mg_lock_channel_next(mg_lock_channel *c, mg_reader *r, mg_lock_op *op)
{
	if (r->bad || mg_reader_left(r) == 0 || !mg_lock_op_decode(r, op))
		return false;
	c->received++;
	return true;
}
