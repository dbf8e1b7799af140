/*
 * core/group/shown.c - what a node holds of a draft (draft.c), and how it lets go of
 * that.
 *
 * The owner may have applied a draft ahead, so the owner hears of each one that ends.
 */
#include "core/draft/draft.h"
#include "core/group/group.h"

void
mg_look_end(mg_looking *l)
{
	mg_cert_forget(l->run);
	memset(l, 0, sizeof(*l));
}

/* The index begins anew. */
void
mg_drafts_look_anew(mg_node *node)
{
	for (uint32_t i = 0; i < node->n_uploads; i++)
		mg_look_end(&node->uploads[i].looking);
	for (int i = 0; i < node->n_peers; i++)
		for (int lane = 0; lane < MG_LANES; lane++)
			mg_look_end(&node->peers[i].shown[lane].looking);
}

/* It had a name, and will not be delivered as that draft: it comes again as a message, or not at all. */
void
mg_named_drop(mg_node *node, mg_member_id member, uint64_t draft)
{
	mg_effect  *fx;

	if (draft == 0 || node->fx == NULL || !node->config.ahead)
		return;
	fx = mg_fx_add(node, MG_FX_AHEAD);
	fx->member = member;
	fx->seqno = draft;
}

void
mg_shown_tell(mg_node *node, int i, int lane, const void *bytes, uint64_t offset, size_t len, uint64_t total)
{
	size_t		at = node->fx->bytes.len;
	mg_effect  *fx;

	MG_ASSERT(i >= 0 && i < MG_PEERS_MAX);
	if (!node->config.ahead)
		return;
	mg_buf_put(&node->fx->bytes, bytes, len);
	fx = mg_fx_add(node, MG_FX_AHEAD);
	fx->peer = i;
	fx->member = node->peers[i].member;
	fx->seqno = node->peers[i].shown[lane].number;
	fx->ok = mg_lane_is_short(lane);
	fx->is_open = node->peers[i].shown[lane].is_open;
	fx->offset = offset;
	fx->total = total;
	fx->at = at;
	fx->len = len;
}

/* The lane of the peer's draft with this number, or -1. */
int
mg_shown_lane(const mg_node *node, int i, uint64_t number)
{
	for (int lane = 0; lane < MG_LANES && number != 0; lane++)
		if (node->peers[i].shown[lane].number == number)
			return lane;
	return -1;
}

/* The draft is void, also one that has a name and no place yet. */
void
mg_shown_drop_lane(mg_node *node, int i, int lane)
{
	mg_shown   *s = &node->peers[i].shown[lane];

	if (s->number == 0)
		return;
	if (node->fx != NULL)
		mg_shown_tell(node, i, lane, NULL, 0, 0, 0);
	mg_assembly_free(node, &s->a);
	mg_look_end(&s->looking);
	memset(s, 0, sizeof(*s));
}

/* All drafts of the peer: it is gone, or in another life. */
void
mg_shown_drop(mg_node *node, int i)
{
	for (int lane = 0; lane < MG_LANES; lane++)
		mg_shown_drop_lane(node, i, lane);
	node->peers[i].lanes = 0;
}

/*
 * A transaction was delivered without its NAMED message.  Its draft must be rolled back first,
 * because PostgreSQL avoids the object names that an open transaction has taken.
 */
void
mg_shown_drop_ordered(mg_node *node, int i, uint64_t trx_id)
{
	for (int lane = 0; i >= 0 && lane < MG_LANES; lane++)
	{
		const mg_shown *s = &node->peers[i].shown[lane];

		if (s->a.bytes != NULL && s->looking.opened && s->looking.opening.ws.header.trx_id == trx_id)
			mg_shown_drop_lane(node, i, lane);
	}
}
