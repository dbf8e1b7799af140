/*
 * core/release.c - which releases the other nodes run.
 *
 * A node's release is known from its last frame.  For a member that this process has never heard,
 * the leader's word counts: the leader hears a joiner before any view contains it.  So neither a
 * join nor a restart beside an unreachable member turns off the features of this release.
 *
 * Frames of releases before 1.3 are refused (group/receive.c): such a member is unreachable.
 */
#include "core/group/group.h"

#define OLD_MEMBER_US	INT64_C(10000000)

bool
mg_hears_old_member(const mg_node *node)
{
	return node->old_member_us != 0 && node->now_us - node->old_member_us < OLD_MEMBER_US;
}

bool
mg_peer_runs_1_4(const mg_node *node, const mg_peer *p)
{
	return p->spoke ? p->runs_1_4 : node->unheard_run_1_4;
}

static bool
all_run_1_4(const mg_node *node, bool with_learners)
{
	for (const mg_peer *p = node->peers; p < node->peers + MG_PEERS_MAX; p++)
		if ((p->kind == MG_PEER_MEMBER || (with_learners && p->kind == MG_PEER_LEARNER)) &&
			p->role == MG_ROLE_DATA && !mg_peer_runs_1_4(node, p))
			return false;
	return true;
}

bool
mg_node_all_run_1_4(const mg_node *node)
{
	return node->self != 0 && all_run_1_4(node, false);
}

uint32_t
mg_release_flags(const mg_node *node)
{
	return MG_FRAME_1_4 | (node->self != 0 && all_run_1_4(node, true) ? MG_FRAME_ALL_1_4 : 0);
}

void
mg_release_note(mg_node *node, mg_peer *p, const mg_frame_header *fh)
{
	bool		says_all = (fh->flags & MG_FRAME_ALL_1_4) != 0;

	p->runs_1_4 = (fh->flags & MG_FRAME_1_4) != 0;
	if (fh->member == 0 || fh->votes_only || fh->epoch != node->epoch)
		return;

	/* A leader relies on any follower that has the newest view. */
	if (fh->member == node->leader)
		node->unheard_run_1_4 = says_all;
	else if (node->leading && says_all && p->held >= node->latest.members_id)
		node->unheard_run_1_4 = true;
}
