/*
 * core/group/payload.c - the memory of payloads, whole or put together from pieces.
 *
 * Every payload is counted here, so that a node can refuse what it has no room for.
 */
#include "core/group/group.h"

/* NULL: it is long, and there is no room for it now; not with `must`. */
uint8_t *
mg_payload_alloc(mg_node *node, uint64_t len, bool must)
{
	uint8_t    *bytes = len > node->config.long_bytes ? mg_long.alloc(len, must) : mg_realloc(NULL, len);

	MG_ASSERT(len <= MG_ENTRY_BYTES_MAX && (bytes != NULL || !must));
	if (bytes != NULL)
		node->payload_bytes += mg_in_memory(node, len);
	return bytes;
}

void
mg_payload_free(mg_node *node, uint8_t *bytes, uint64_t len)
{
	if (bytes == NULL)
		return;
	MG_ASSERT(node->payload_bytes >= mg_in_memory(node, len));
	node->payload_bytes -= mg_in_memory(node, len);
	mg_body_end(node, bytes);
	if (len > (uint64_t) node->config.round_bytes * MG_FREED_PER_ROUND && node->n_dying < MG_DYING_MAX)
	{
		node->dying[node->n_dying].bytes = bytes;
		node->dying[node->n_dying].is_long = len > node->config.long_bytes;
		node->dying[node->n_dying++].len = len;
	}
	else if (len > node->config.long_bytes)
		(void) mg_long.cut(bytes, len, 0);
	else
		mg_free(bytes);
}

/* What is large goes back to the system page by page, which takes its time: a part in each round. */
void
mg_payloads_tidy(mg_node *node, bool all)
{
	size_t		step = (size_t) node->config.round_bytes * MG_FREED_PER_ROUND;

	while (node->n_dying > 0)
	{
		uint8_t   **bytes = &node->dying[node->n_dying - 1].bytes;
		uint64_t   *len = &node->dying[node->n_dying - 1].len;
		uint64_t	left = all || *len <= step ? 0 : *len - step;

		if (node->dying[node->n_dying - 1].is_long)
			*bytes = mg_long.cut(*bytes, *len, left);
		else if (left > 0)
			*bytes = mg_realloc(*bytes, left);
		else
			mg_free(*bytes);
		*len = left;
		if (left == 0)
			node->n_dying--;
		if (!all)
			break;
	}
	node->more_to_deliver = node->more_to_deliver || node->n_dying > 0;
}

/* As above. */
uint8_t *
mg_payload_copy(mg_node *node, const void *bytes, size_t len, bool must)
{
	uint8_t    *copy = mg_payload_alloc(node, len, must);

	if (copy != NULL)
		memcpy(copy, bytes, len);
	return copy;
}

/* An assembly of `len` bytes; the memory is touched as they come.  False: there is no room now. */
bool
mg_assembly_begin(mg_node *node, mg_assembly *a, uint64_t len)
{
	memset(a, 0, sizeof(*a));
	MG_ASSERT(len > 0);
	a->bytes = mg_payload_alloc(node, len, false);
	a->len = a->bytes != NULL ? len : 0;
	return a->bytes != NULL;
}

/* Lengthens an assembly, which can move.  Returns false, and changes nothing, if there is no room. */
bool
mg_assembly_grow(mg_node *node, mg_assembly *a, uint64_t len)
{
	uint8_t    *bytes;

	MG_ASSERT(a->bytes != NULL && len > a->len && len <= MG_ENTRY_BYTES_MAX);
	if (len <= node->config.long_bytes)
		bytes = mg_realloc(a->bytes, len);
	else if (a->len > node->config.long_bytes)
		bytes = mg_long.grow(a->bytes, a->len, len);
	else if ((bytes = mg_long.alloc(len, false)) != NULL)
	{
		memcpy(bytes, a->bytes, a->got);
		mg_free(a->bytes);
	}
	if (bytes == NULL)
		return false;
	node->payload_bytes = node->payload_bytes - mg_in_memory(node, a->len) + mg_in_memory(node, len);
	a->bytes = bytes;
	a->len = len;
	return true;
}

void
mg_assembly_free(mg_node *node, mg_assembly *a)
{
	mg_payload_free(node, a->bytes, a->len);
	memset(a, 0, sizeof(*a));
}

/* The next bytes; those that are known are passed over.  False: there is a gap before them. */
bool
mg_assembly_take(mg_assembly *a, uint64_t offset, const uint8_t *bytes, uint32_t n)
{
	uint64_t	skip;

	MG_ASSERT(offset <= a->len && n <= a->len - offset);
	if (offset > a->got)
		return false;
	skip = a->got - offset;
	if (skip >= n)
		return true;
	memcpy(a->bytes + a->got, bytes + skip, n - skip);
	a->crc = mg_writeset_crc_more(a->crc, a->got, bytes + skip, n - skip);
	a->got += n - skip;
	return true;
}

/* Whole, and what its sender has made; one that is not begins anew. */
bool
mg_assembly_is_done(mg_node *node, mg_assembly *a, mg_member_id from)
{
	if (a->got < a->len)
		return false;
	if (mg_writeset_crc_is(a->bytes, a->len, a->crc))
		return true;
	node->frames_damaged++;
	mg_fx_log(node, "transport: writeset of %llu bytes from %s has an incorrect checksum, requesting it again",
			  (unsigned long long) a->len, mg_member_label(node, NULL, from).text);
	a->got = a->crc = 0;
	return false;
}
