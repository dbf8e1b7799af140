/*
 * core/group/upload.c - a large submission, while the owner hands it over in pieces.
 *
 * It becomes a message, with a number, only when it is whole (chunk.c). A very large
 * one is a draft in between (draft.c); the peers hear when that ends.
 */
#include "core/draft/open.h"
#include "core/group/group.h"

void
mg_put_void(mg_node *node, int i, uint64_t draft)
{
	mg_buf	   *out = &node->peers[i].out;
	size_t		mark = mg_msg_peer(node, i, MG_MSG_DRAFT);

	mg_buf_put_u64(out, draft);
	mg_buf_put_u8(out, 0);
	mg_buf_put_size(out, 0);
	mg_buf_put_size(out, 0);
	mg_msg_end(out, mark);
}

/* It is none any longer: it has become a message, or nothing. */
void
mg_draft_end(mg_node *node, const mg_upload *u)
{
	if (u->lane < 0 || u->a.bytes == NULL || node->fx == NULL)
		return;
	for (int i = 0; i < node->n_peers; i++)
		if (node->peers[i].kind == MG_PEER_MEMBER && node->peers[i].showing[u->lane].msgno == u->draft)
			mg_put_void(node, i, u->draft);
}

mg_upload *
mg_upload_find(mg_node *node, int32_t slot)
{
	for (uint32_t i = 0; i < node->n_uploads; i++)
		if (node->uploads[i].slot == slot)
			return &node->uploads[i];
	return NULL;
}

/* Adds a submission that has no bytes yet. */
mg_upload *
mg_upload_add(mg_node *node, const mg_input *in)
{
	mg_upload  *u;

	if (node->n_uploads == node->cap_uploads)
	{
		node->cap_uploads = node->cap_uploads ? node->cap_uploads * 2 : 8;
		node->uploads = mg_realloc(node->uploads, node->cap_uploads * sizeof(mg_upload));
	}
	MG_ASSERT(mg_upload_find(node, in->slot) == NULL && in->total > 0);
	u = &node->uploads[node->n_uploads++];
	memset(u, 0, sizeof(*u));
	u->slot = in->slot;
	u->flags = in->flags & MG_ENTRY_FLAGS_ALL;
	u->last_seen = in->last_seen;
	u->trial_ms = in->trial_ms;
	u->cost_ms = (uint32_t) in->seqno;
	u->lane = -1;
	return u;
}

/* NULL: there is no room for it. */
mg_upload *
mg_upload_begin(mg_node *node, const mg_input *in)
{
	mg_upload  *u = mg_upload_add(node, in);

	if (!mg_assembly_begin(node, &u->a, in->total))
	{
		node->n_uploads--;
		return NULL;
	}
	if (mg_is_draft(node, in->total))
		mg_body_begin(node, &u->a);
	return u;
}

/* Forgets it; its bytes, if they are still its own, with it. */
void
mg_upload_end(mg_node *node, mg_upload *u)
{
	MG_ASSERT(node->n_uploads > 0 && u >= node->uploads && u < node->uploads + node->n_uploads);
	mg_draft_end(node, u);
	mg_assembly_free(node, &u->a);
	mg_cert_forget(u->looking.run);
	*u = node->uploads[--node->n_uploads];
}

void
mg_open_draft_end(mg_node *node, mg_upload *u)
{
	MG_ASSERT(u >= node->open_drafts && u < node->open_drafts + node->n_open_drafts);
	mg_draft_end(node, u);
	mg_assembly_free(node, &u->a);
	*u = node->open_drafts[--node->n_open_drafts];
}

void
mg_open_drafts_end(mg_node *node)
{
	while (node->n_open_drafts > 0)
		mg_open_draft_end(node, &node->open_drafts[0]);
}

/* Tells the owner that it was not sent, and forgets it. */
void
mg_upload_refuse(mg_node *node, mg_upload *u, mg_unsent kind, mg_member_id by, const char *why)
{
	size_t		at = mg_fx_text(node, why);
	mg_effect  *fx = mg_fx_add(node, MG_FX_REFUSED);

	fx->slot = u->slot;
	fx->at = at;
	fx->unsent = kind;
	fx->member = by;
	mg_upload_end(node, u);
}

/* False: the pieces do not follow each other. */
bool
mg_upload_take(mg_upload *u, const mg_input *in)
{
	return (u->is_open ? in->total > u->a.len : in->total == u->a.len) && in->offset == u->a.got &&
		in->len <= u->a.len - u->a.got && mg_assembly_take(&u->a, in->offset, in->bytes, (uint32_t) in->len);
}

bool
mg_upload_is_right(const mg_upload *u)
{
	return mg_writeset_crc_is(u->a.bytes, u->a.len, u->a.crc);
}
