/*
 * core/draft/open.c - the origin's side of open drafts; see open.h.
 *
 * An open draft's assembly is exactly as long as its bytes, and is resized for each piece.  No
 * other module knows its address until it is closed.  The members' side is in core/group/draft.c.
 */
#include "core/draft/open.h"

#include "core/draft/draft.h"

mg_upload *
mg_open_draft_of_slot(mg_node *node, int32_t slot)
{
	for (uint32_t k = 0; k < node->n_open_drafts; k++)
		if (node->open_drafts[k].slot == slot)
			return &node->open_drafts[k];
	return NULL;
}

mg_upload *
mg_open_draft_by_number(mg_node *node, uint64_t number)
{
	for (uint32_t k = 0; k < node->n_open_drafts; k++)
		if (node->open_drafts[k].draft == number)
			return &node->open_drafts[k];
	return NULL;
}

uint64_t
mg_node_open_bytes(mg_node *node, int32_t slot)
{
	const mg_upload *u = mg_open_draft_of_slot(node, slot);

	return u != NULL ? u->a.got : 0;
}

/* ---- growing ---- */

/* Returns the transfer of this draft to a peer, or NULL if none has begun. */
static mg_sending *
transfer_to(mg_node *node, int i, const mg_upload *u)
{
	mg_sending *s = &node->peers[i].showing[u->lane];

	return node->peers[i].kind == MG_PEER_MEMBER && s->msgno == u->draft ? s : NULL;
}

static bool
grow(mg_node *node, mg_upload *u, uint64_t len)
{
	MG_ASSERT(u->is_open && u->a.got == u->a.len);
	if (len > MG_WRITESET_BYTES_MAX || !mg_assembly_grow(node, &u->a, len))
		return false;
	for (int i = 0; i < node->n_peers; i++)
		if (transfer_to(node, i, u) != NULL)
			transfer_to(node, i, u)->len = len;
	return true;
}

static void
begin(mg_node *node, const mg_input *in)
{
	int			lane = node->n_open_drafts < MG_OPEN_DRAFTS_MAX ? mg_lane_for_open(node) : -1;
	mg_upload  *u;

	if (lane < 0)
		return;
	u = &node->open_drafts[node->n_open_drafts];
	*u = (mg_upload) {.slot = in->slot,.lane = lane,.is_open = true};
	if (!mg_assembly_begin(node, &u->a, in->len))
		return;
	node->n_open_drafts++;
	(void) mg_assembly_take(&u->a, 0, in->bytes, (uint32_t) in->len);
	mg_draft_begin(node, u);
}

void
mg_on_open_input(mg_node *node, const mg_input *in, bool may_begin)
{
	mg_upload  *u = mg_open_draft_of_slot(node, in->slot);

	if (u != NULL && in->len > 0 && in->offset == u->a.got && grow(node, u, u->a.got + in->len))
	{
		(void) mg_assembly_take(&u->a, in->offset, in->bytes, (uint32_t) in->len);
		return;
	}
	if (u != NULL)
		mg_open_draft_end(node, u);
	if (in->offset == 0 && in->len > 0 && may_begin)
		begin(node, in);
}

/* ---- closing ---- */

mg_upload *
mg_open_draft_submit(mg_node *node, mg_upload *open, const mg_input *in)
{
	mg_upload  *u = mg_upload_add(node, in);

	u->a = open->a;
	u->draft = open->draft;
	u->lane = open->lane;
	u->is_open = true;
	open->a.bytes = NULL;		/* so the members are told nothing */
	mg_open_draft_end(node, open);
	return u;
}

/* The time limits begin now.  A member that has declined the open draft is asked again. */
static void
close_draft(mg_node *node, mg_upload *u)
{
	u->is_open = false;
	u->moved_us = node->now_us;
	if (mg_is_draft(node, u->a.len))
		mg_body_begin(node, &u->a);
	for (int i = 0; i < node->n_peers; i++)
	{
		mg_sending *s = transfer_to(node, i, u);

		if (s == NULL)
			continue;
		if (s->done >= u->draft)
			*s = (mg_sending) {.done = u->draft - 1};
		else
			s->acked_us = node->now_us;
	}
}

bool
mg_open_draft_extend(mg_node *node, mg_upload *u, const mg_input *in)
{
	if (in->len == 0 || !grow(node, u, u->a.got + in->len))
		return false;
	if (u->a.len == in->total)
		close_draft(node, u);
	return true;
}

/* ---- sending ---- */

static bool
lacks_bytes(const mg_node *node, int i, const mg_upload *u)
{
	const mg_peer *p = &node->peers[i];
	const mg_sending *s = &p->showing[u->lane];

	return mg_active(node) && mg_state_is_synced(node->state) && mg_draft_concerns(node, p) &&
		!p->link_lost && s->done < u->draft && (s->msgno != u->draft || s->acked < s->len);
}

void
mg_open_draft_show(mg_node *node, const mg_upload *u)
{
	MG_ASSERT(u->is_open && u->a.got == u->a.len);
	for (int i = 0; i < node->n_peers; i++)
	{
		mg_sending *s = &node->peers[i].showing[u->lane];

		if (!lacks_bytes(node, i, u))
			continue;
		mg_sending_begin(node, s, u->draft, u->a.len);
		mg_put_pieces(node, i, s, MG_MSG_OPEN_DRAFT, (uint8_t) (u->lane << MG_LANE_SHIFT),
					  u->a.bytes);
	}
}

bool
mg_open_drafts_are_in_transit(const mg_node *node)
{
	for (uint32_t k = 0; k < node->n_open_drafts; k++)
		for (int i = 0; i < node->n_peers; i++)
			if (lacks_bytes(node, i, &node->open_drafts[k]))
				return true;
	return false;
}
