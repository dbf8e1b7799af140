/*
 * core/group/out.c - a node stops taking part: it is no member any more, or its data
 * differs.
 *
 * Each client that still waits gets an answer: refused if its transaction has not left
 * the node, unknown otherwise.
 */
#include "core/draft/open.h"
#include "core/group/group.h"

void
mg_own_submissions_unknown(mg_node *node)
{
	mg_origin  *own = node->self != 0 ? mg_origin_find(node, node->self) : NULL;

	if (own != NULL && own->next_msgno != 0)
		for (uint64_t n = own->next_msgno; n < node->next_msgno; n++)
		{
			mg_pending *p = &own->ring[n & MG_PENDING_MASK];

			if (p->msgno == n && p->slot >= 0)
			{
				mg_fx_add(node, MG_FX_UNKNOWN)->slot = p->slot;
				p->slot = -1;
			}
		}
	mg_open_drafts_end(node);
	while (node->n_uploads > 0)
		mg_upload_refuse(node, &node->uploads[0], MG_UNSENT_NOT_READY, 0,
						 "this node left the primary component before the transaction was sent");
	if (node->entries == NULL)
		return;
	for (mg_seqno s = node->delivered + 1; s <= node->ordered; s++)
		if (mg_entry_at(node, s)->slot >= 0)
		{
			mg_fx_add(node, MG_FX_UNKNOWN)->slot = mg_entry_at(node, s)->slot;
			mg_entry_at(node, s)->slot = -1;
		}
}

void
mg_inconsistent(mg_node *node, const char *why)
{
	mg_own_submissions_unknown(node);
	node->leading = false;
	node->leader = 0;
	mg_node_shift(node, MG_STATE_INCONSISTENT, why);
	mg_fx_answer(node, false, why, MG_REBUILD_HINT);
}

/* This node is no member any more and knows it: the owner makes a new one, which joins. */
void
mg_give_up_membership(mg_node *node, const char *why)
{
	mg_own_submissions_unknown(node);
	mg_node_shift(node, MG_STATE_NON_PRIMARY, why);
	node->identity_loss = why;
	node->self = 0;
	node->leading = false;
	node->leader = 0;
	mg_state_save(node);
	mg_fx_add(node, MG_FX_EVICTED);
	node->over = true;
}
