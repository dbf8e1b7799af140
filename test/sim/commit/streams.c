/*
 * Open drafts (core/draft/open.h).  While there are faults, the slots of some seeds stream padding
 * that belongs to no transaction yet.  The slot's next writeset begins with it, and continues the
 * open draft if the core still has that.  Other streams are rolled back.
 */
#include "sim/sim.h"

#define APPENDS_OF		40		/* one in so many rounds */
#define VOIDS_OF		12		/* one in so many of those rolls back instead */
#define PADDING_MAX		900

static void
feed(world *w, sim_host *h, int slot, uint64_t offset, size_t len)
{
	mg_input	in = {
		.type = MG_IN_OPEN_DRAFT,.slot = slot,.peer = -1,.offset = offset,
		.bytes = h->streams[slot].bytes + offset,.len = len
	};

	host_feed(w, h, &in);
	h->replica.again = true;
}

static void
append_padding(world *w, sim_stream *s)
{
	uint32_t	len = (uint32_t) rnd(w, PADDING_MAX);

	if (s->len == 0)
	{
		(void) mg_writeset_leader_encode(0, s->bytes);
		s->len = MG_WRITESET_HEADER_BYTES;
	}
	if (s->len + MG_EVENT_HEADER_BYTES + len > sizeof(s->bytes))
		return;
	s->bytes[s->len] = MG_EVENT_MESSAGE;
	mg_store_u32(s->bytes + s->len + 1, len);
	s->len += MG_EVENT_HEADER_BYTES;
	for (uint32_t i = 0; i < len; i++)
		s->bytes[s->len++] = (uint8_t) (w->now + i / 3);
	s->n_events++;
}

void
streams_advance(world *w, sim_host *h)
{
	int			slot;
	sim_stream *s;
	uint64_t	taken;

	if (mg_mix64(w->seed) % 3 != 0 || h->role != MG_ROLE_DATA || w->n_clients == 0)
		return;
	for (slot = 0; !w->faults && slot < w->n_clients; slot++)
		if (h->streams[slot].len > 0)
		{
			h->streams[slot].len = h->streams[slot].n_events = 0;
			feed(w, h, slot, 0, 0);
		}
	if (!w->faults || rnd(w, APPENDS_OF) != 0)
		return;
	slot = (int) rnd(w, (uint64_t) w->n_clients);
	s = &h->streams[slot];
	taken = s->len > 0 ? mg_node_open_bytes(h->node, slot) : 0;
	if (taken > 0 && rnd(w, VOIDS_OF) == 0)
	{
		w->sum.streams_voided++;
		s->len = s->n_events = 0;
		feed(w, h, slot, 0, 0);
		return;
	}
	append_padding(w, s);
	if (taken < s->len)
		feed(w, h, slot, taken, s->len - taken);
}

size_t
streams_convert(sim_host *h, int slot, mg_writeset_header *header, uint8_t *bytes)
{
	sim_stream *s = &h->streams[slot];
	size_t		keys_len = (size_t) header->n_keys * sizeof(mg_key);
	size_t		events_len = (size_t) header->events_len;
	size_t		len = s->len + events_len + keys_len;
	uint8_t		keys[KEYS_MAX * sizeof(mg_key)];

	memcpy(keys, bytes + MG_WRITESET_HEADER_BYTES, keys_len);
	memmove(bytes + s->len, bytes + MG_WRITESET_HEADER_BYTES + keys_len, events_len);
	memcpy(bytes + s->len + events_len, keys, keys_len);
	memcpy(bytes, s->bytes, s->len);
	header->n_events += s->n_events;
	header->events_len += s->len - MG_WRITESET_HEADER_BYTES;
	mg_writeset_trailer_encode(header, mg_writeset_crc_more(0, 0, bytes, len), bytes + len);
	s->len = s->n_events = 0;
	return len + MG_WRITESET_TRAILER_BYTES;
}
