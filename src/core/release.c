/*
 * core/release.c - which releases the other members run.
 *
 * A member's release is known from its last frame.  Frames of releases before 1.6 are refused
 * (group/receive.c), so such a member is unreachable.
 */
#include "core/release.h"

#include "core/group/group.h"

#define OLD_MEMBER_US	INT64_C(10000000)

bool
mg_hears_old_member(const mg_node *node)
{
	return node->old_member_us != 0 && node->now_us - node->old_member_us < OLD_MEMBER_US;
}

bool
mg_node_hears_1_6(const mg_node *node)
{
	for (const mg_peer *p = node->peers; p < node->peers + node->n_peers; p++)
		if (p->kind == MG_PEER_MEMBER && p->spoke && !p->runs_1_7)
			return true;
	return false;
}

/* The writesets of a member's earlier generation can be ordered until a view names the new one. */
static bool
all_run_1_7(const mg_node *node)
{
	for (const mg_peer *p = node->peers; p < node->peers + node->n_peers; p++)
	{
		int			m;

		if (p->kind != MG_PEER_MEMBER)
			continue;
		m = mg_view_find(&node->view, p->member);
		if (!p->runs_1_7 || m < 0 || node->view.members[m].life != p->life)
			return false;
	}
	return mg_state_is_synced(node->state);
}

void
mg_release_tick(mg_node *node)
{
	if (!all_run_1_7(node))
		node->all_1_7_from = 0;
	else if (node->all_1_7_from == 0)
		node->all_1_7_from = node->delivered + 1;
}

/* A writeset that has not seen the floor fails, and an applier waits for all up to the floor. */
bool
mg_node_is_past_1_6(const mg_node *node)
{
	return node->all_1_7_from != 0 && node->delivered_floor >= node->all_1_7_from &&
		all_run_1_7(node);
}
