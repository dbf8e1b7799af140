/*
 * core/group/body.c - what is very large is in the log before it has a place there.
 *
 * All that is ordered behind a writeset waits until its record is written and
 * flushed.  The bytes of a draft (draft.c) are known before it has a place: the
 * log takes them as they come, as a body, and makes them durable.  A draft is not
 * ready before that, so at its place nothing is left to write but what the order
 * adds in front of it.
 *
 * How: a body belongs to a payload, by its address, and so goes with it from draft
 * to message to entry.  It ends when the payload is freed, or when it has become a
 * record.
 *
 * One that the log does not take, or that is ordered too early, costs time and
 * nothing else: its record is written as any other.
 */
#include "core/group/group.h"

static mg_body *
body_of(mg_node *node, const uint8_t *bytes)
{
	for (uint32_t i = 0; i < node->n_bodies; i++)
		if (node->bodies[i].bytes == bytes)
			return &node->bodies[i];
	return NULL;
}

static void
forget(mg_node *node, mg_body *b)
{
	MG_ASSERT(b >= node->bodies && b < node->bodies + node->n_bodies);
	*b = node->bodies[--node->n_bodies];
}

/* The bytes begin to come. */
void
mg_body_begin(mg_node *node, const mg_assembly *a)
{
	mg_body    *b;

	if (node->config.body_bytes == 0 || a->len <= node->config.body_bytes || node->n_bodies == MG_BODIES_MAX)
		return;
	MG_ASSERT(a->bytes != NULL && body_of(node, a->bytes) == NULL);
	b = &node->bodies[node->n_bodies++];
	memset(b, 0, sizeof(*b));
	b->bytes = a->bytes;
	b->len = a->len;
	b->number = ++node->last_body;
}

/* Hands over what has come since, as far as this round allows. */
void
mg_body_grow(mg_node *node, const mg_assembly *a)
{
	mg_body    *b = a->bytes != NULL ? body_of(node, a->bytes) : NULL;
	uint64_t	n;
	mg_effect  *fx;

	if (b == NULL || b->settled)
		return;
	MG_ASSERT(b->len == a->len && a->got <= a->len);
	if (b->told > a->got)
		b->told = 0;			/* they were damaged, and come anew */
	n = a->got - b->told;
	if (n > node->work.log_bytes)
	{
		n = node->work.log_bytes;
		node->more_to_deliver = true;
	}
	if (n == 0)
		return;
	fx = mg_fx_add(node, MG_FX_BODY);
	fx->at = node->fx->bytes.len;
	mg_buf_put(&node->fx->bytes, a->bytes + b->told, (size_t) n);
	fx->body = b->number;
	fx->offset = b->told;
	fx->total = b->len;
	fx->len = (size_t) n;
	b->told += n;
	node->work.log_bytes -= n;
}

/* Is there nothing that the log is still to do before these bytes have a place? */
bool
mg_body_is_settled(mg_node *node, const uint8_t *bytes)
{
	const mg_body *b = body_of(node, bytes);

	return b == NULL || b->settled;
}

/* The log has all of it, or will not have it.  Returns its payload; NULL: the body has ended. */
const uint8_t *
mg_body_settle(mg_node *node, uint64_t number, bool taken)
{
	for (uint32_t i = 0; i < node->n_bodies; i++)
	{
		mg_body    *b = &node->bodies[i];
		const uint8_t *bytes = b->bytes;

		if (b->number != number)
			continue;
		MG_ASSERT(!taken || b->told == b->len);
		if (taken)
			b->settled = true;
		else
			forget(node, b);
		return bytes;
	}
	return NULL;
}

/* These bytes are about to be freed. */
void
mg_body_end(mg_node *node, const uint8_t *bytes)
{
	mg_body    *b = body_of(node, bytes);

	if (b == NULL)
		return;
	if (node->fx != NULL && b->told > 0)
		mg_fx_add(node, MG_FX_BODY)->body = b->number;
	forget(node, b);
}

/* They have a place.  Returns the body that becomes the record, 0: there is none, or not enough of it. */
uint32_t
mg_body_use(mg_node *node, const uint8_t *bytes)
{
	mg_body    *b = body_of(node, bytes);
	uint32_t	number;

	if (b == NULL)
		return 0;
	if (!b->settled)
	{
		mg_body_end(node, bytes);
		return 0;
	}
	number = b->number;
	forget(node, b);
	return number;
}
