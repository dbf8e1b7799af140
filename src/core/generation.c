/*
 * core/generation.c - see generation.h.
 */
#include "core/generation.h"

#include "core/group/group.h"

/* The links stay open for the last acknowledgement. */
void
mg_stop_as_member(mg_node *node, const char *why)
{
	MG_ASSERT(node->shuts_down || node->stop_us != 0 || node->rebuilds);
	mg_put_ack(node);
	mg_own_submissions_unknown(node);
	mg_send_frames(node);
	node->self = node->leader = 0;
	node->leading = false;
	node->electing = MG_VOTE_NONE;
	node->stop_us = 0;
	mg_node_shift(node, MG_STATE_OPEN, why);
	mg_fx_answer(node, node->rebuilds, node->rebuilds ? why : "the server is shutting down", "");
}

void
mg_end_generation(mg_node *node, bool is_agreed)
{
	MG_ASSERT(node->self != 0);
	if (node->differs && is_agreed)
	{
		mg_own_submissions_unknown(node);
		mg_is_out(node);
		return;
	}
	if (node->shuts_down)
	{
		mg_stop_as_member(node, "stopped, and keeps its vote");
		return;
	}
	if (node->rebuilds && node->leave_asked && is_agreed)
	{
		mg_stop_as_member(node, "left to be rebuilt, and keeps its vote");
		return;
	}
	mg_own_submissions_unknown(node);
	mg_node_shift(node, MG_STATE_NON_PRIMARY, "the cluster evicted this node");
	if (node->leave_asked && !node->differs)
		mg_fx_answer(node, false, "this node was evicted before it could leave",
					 "Wait until this node is SYNCED again, and repeat the call.");
	mg_send_frames(node);
	node->self = node->leader = 0;	/* not saved: the next generation resumes the identity */
	node->leading = false;
	node->electing = MG_VOTE_NONE;
	mg_fx_add(node, MG_FX_EVICTED)->ok = true;
	node->over = true;
}
