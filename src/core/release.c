/*
 * core/release.c - which releases the other members run.
 *
 * A member's release is known from its last frame.  Frames of releases before 1.6 are refused
 * (group/receive.c), so such a member is unreachable.  After the upgrade, so are those of 1.6.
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

/* The state is saved before any frame reports the change. */
static void
refuse_1_6(mg_node *node)
{
	MG_ASSERT(!node->refuses_1_6);
	node->refuses_1_6 = true;
	if (node->self != 0)
		mg_state_save(node);

	/* A joiner that was admitted earlier must not enter a view. */
	for (mg_peer *p = node->peers; p < node->peers + node->n_peers; p++)
		if (p->kind == MG_PEER_LEARNER && !p->runs_1_7)
			p->admitted = p->near = false;
}

/* Records the release of peer i, and adopts a member's refusal of release 1.6. */
void
mg_release_note_frame(mg_node *node, int i, const mg_frame_header *fh)
{
	mg_peer    *p = &node->peers[i];

	MG_ASSERT(i >= 0 && i < node->n_peers);
	p->runs_1_7 = (fh->flags & MG_FRAME_BEFORE_1_7) == 0;
	p->refuses_1_6 = p->runs_1_7 && (fh->flags & MG_FRAME_ADMITS_1_6) == 0 &&
		fh->member != 0 && fh->cluster_hash == node->cluster_hash;
	if (p->refuses_1_6 && !node->refuses_1_6 && !mg_node_hears_1_6(node))
		refuse_1_6(node);
}

/*
 * Returns true if the frame must be refused because it is of release 1.6.
 *
 * If the view names the sender's generation, its writesets are ordered whatever this node does, and
 * the host must learn of it.  Members of other branches are heard, so that those can be reported.
 */
bool
mg_is_late_release(const mg_node *node, const mg_frame_header *fh)
{
	int			m;

	if (!node->refuses_1_6 || (fh->flags & MG_FRAME_BEFORE_1_7) == 0)
		return false;
	if (fh->member == 0)
		return true;
	if (fh->cluster_hash != node->cluster_hash)
		return false;
	m = mg_view_find(&node->latest, fh->member);
	return m < 0 || node->latest.members[m].life != fh->life;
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

static bool
all_refuse_1_6(const mg_node *node)
{
	for (const mg_peer *p = node->peers; p < node->peers + node->n_peers; p++)
		if (p->kind == MG_PEER_MEMBER && !p->refuses_1_6)
			return false;
	return node->refuses_1_6 && all_run_1_7(node);
}

void
mg_release_on_updated(mg_node *node)
{
	if (!node->refuses_1_6 && !node->over && all_run_1_7(node))
		refuse_1_6(node);
}

void
mg_release_tick(mg_node *node)
{
	if (!all_refuse_1_6(node))
		node->all_1_7_from = 0;
	else if (node->all_1_7_from == 0)
		node->all_1_7_from = node->delivered + 1;
}

/*
 * A writeset that has not seen the floor fails, and an applier waits for all up to the floor.
 *
 * The floor passes all_1_7_from only after this node has acknowledged it.  So this node has then
 * delivered every view that a leader ordered while it still admitted release 1.6.
 */
bool
mg_node_is_past_1_6(const mg_node *node)
{
	return node->all_1_7_from != 0 && node->delivered_floor >= node->all_1_7_from &&
		all_refuse_1_6(node);
}
