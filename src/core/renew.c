/*
 * core/renew.c - see renew.h.
 *
 * A reservation is renewed only while no other message of its transaction is in flight.  After a
 * release, the renewal would reserve the keys forever.  After a further reservation, it would lack
 * the new keys, and let the floor pass them.
 */
#include "core/renew.h"

/* mg_flow_lag() knows only the last MG_ENTRIES_MAX entries. */
#define RENEW_ENTRIES		(MG_ENTRIES_MAX / 2)

/* More than a renewal needs for a key, so renewals alone never make further ones due. */
#define BYTES_PER_KEY		(2 * MG_WRITESET_HEADER_BYTES)

/* Returns true if the log has more than "limit" bytes, or very many entries, after "seqno". */
static bool
is_far_back(const mg_node *node, mg_seqno seqno, uint64_t limit)
{
	uint64_t	bytes;
	int64_t		us;

	mg_flow_lag(node, seqno, &bytes, &us);
	return bytes > limit || node->appended > seqno + RENEW_ENTRIES;
}

/* ---- reservations ---- */

static mg_reservation *
find_reservation(mg_node *node, uint64_t trx_id)
{
	for (uint32_t i = 0; i < node->n_reservations; i++)
		if (node->reservations[i].trx_id == trx_id)
			return &node->reservations[i];
	return NULL;
}

void
mg_renew_note_sent(mg_node *node, const uint8_t *bytes, uint64_t len)
{
	mg_writeset_opening o;
	mg_reservation *r;

	if (node->n_reservations == 0 || mg_writeset_open_begin(&o, bytes, len, true) != MG_OK ||
		(o.ws.header.flags & (MG_WS_RESERVE | MG_WS_RELEASE)) == 0)
		return;
	r = find_reservation(node, o.ws.header.trx_id);
	if (r != NULL)
		r->last_msgno = node->next_msgno - 1;
}

void
mg_renew_note_delivered(mg_node *node, const mg_entry *e, const mg_writeset *ws, bool passed)
{
	bool		releases = (ws->header.flags & MG_WS_RELEASE) != 0;
	bool		reserves = (ws->header.flags & MG_WS_RESERVE) != 0 && passed;
	mg_reservation *r = releases || reserves ? find_reservation(node, ws->header.trx_id) : NULL;

	MG_ASSERT(e->h.origin == node->self);
	if (r != NULL && releases)
		*r = node->reservations[--node->n_reservations];
	else if (r != NULL && r->renewal == e->h.msgno)
	{
		MG_ASSERT(r->seqno < e->seqno);
		r->seqno = e->seqno;
	}
	else if (r == NULL && reserves && node->n_reservations < MG_RESERVATIONS_MAX)
	{
		/* Any message that is in flight now may be the release. */
		node->reservations[node->n_reservations++] = (mg_reservation) {
			.trx_id = ws->header.trx_id,.seqno = e->seqno,.last_msgno = node->next_msgno - 1
		};
	}
}

uint8_t *
mg_payload_of_keys(mg_node *node, mg_writeset_header *header, const mg_key *keys)
{
	uint32_t	crc = mg_writeset_crc_begin(header);
	uint8_t    *bytes = mg_payload_alloc(node, header->total_len, false);

	MG_ASSERT(header->n_events == 0);
	if (bytes == NULL)
		return NULL;
	for (uint32_t i = 0; i < header->n_keys; i++)
		mg_store_u64(bytes + MG_WRITESET_HEADER_BYTES + i * sizeof(mg_key), keys[i]);
	crc = mg_crc32c(crc, bytes + MG_WRITESET_HEADER_BYTES, header->n_keys * sizeof(mg_key));
	mg_writeset_header_encode(header, crc, bytes);
	return bytes;
}

uint8_t *
mg_renew_reservation(mg_node *node, mg_reservation *r, uint64_t *len)
{
	size_t		n_reserved = mg_cert_reserved_count(node->cert);
	mg_cert_origin self = {node->self, node->life};
	mg_writeset_header header = {
		.flags = MG_WS_RESERVE,.trx_id = r->trx_id,.last_seen = node->committed
	};
	mg_key	   *keys;
	uint8_t    *bytes;

	MG_ASSERT(r->renewal <= r->last_msgno);
	if (r->last_msgno >= node->own_undelivered || n_reserved == 0 ||
		!is_far_back(node, r->seqno, node->config.renew_bytes + n_reserved * BYTES_PER_KEY))
		return NULL;
	keys = mg_realloc(NULL, n_reserved * sizeof(mg_key));
	header.n_keys = mg_cert_reserved_keys(node->cert, self, r->trx_id, keys);
	bytes = header.n_keys > 0 ? mg_payload_of_keys(node, &header, keys) : NULL;
	mg_free(keys);
	if (bytes != NULL)
		r->renewal = node->next_msgno;
	*len = header.total_len;
	return bytes;
}

/* ---- drafts ---- */

/* Returns true if no writeset that is committed here can make this draft fail certification. */
static bool
has_no_conflict(const mg_node *node, const mg_upload *u)
{
	return u->looking.done && u->looking.run != NULL && node->committed <= node->delivered &&
		mg_cert_run_against(u->looking.run) <= u->looking.opening.ws.header.last_seen;
}

/*
 * The floor may have passed a last_seen before its submission, as for an old serializable
 * transaction.  The index then lacked keys for the comparison, so that draft must fail.
 */
void
mg_renew_drafts(mg_node *node)
{
	for (uint32_t k = 0; k < node->n_uploads; k++)
	{
		mg_upload  *u = &node->uploads[k];

		if (u->last_seen < mg_cert_floor(node->cert))
			u->flags &= (uint8_t) ~MG_ENTRY_RENEWED;
		else if (u->last_seen < node->committed && has_no_conflict(node, u) &&
				 is_far_back(node, u->last_seen, node->config.renew_bytes))
		{
			MG_ASSERT(u->draft != 0);
			u->last_seen = node->committed;
			u->flags |= MG_ENTRY_RENEWED;
		}
	}
}
