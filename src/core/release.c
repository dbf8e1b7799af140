/*
 * core/release.c - see release.h.
 *
 * A member's release and stage are known from its last frame.  A member whose frames are refused
 * (group/receive.c) is unreachable.
 */
#include "core/release.h"

#include "core/group/group.h"

#define OLD_MEMBER_US	INT64_C(10000000)

/* The first release whose frames have a stage.  Release 1.7 uses those bits differently. */
#define FIRST_WITH_STAGE	2

#define RELEASE_MAX		((int) (MG_FRAME_RELEASE >> MG_FRAME_RELEASE_SHIFT) + 1)

_Static_assert(MG_RELEASE <= RELEASE_MAX, "the release fits into MG_FRAME_RELEASE");

/* ---- frames ---- */

uint32_t
mg_release_flags(int release, mg_upgrade_stage stage)
{
	MG_ASSERT(release >= 1 && release <= RELEASE_MAX);
	return MG_FRAME_SUPPORTED | (uint32_t) (RELEASE_MAX - release) << MG_FRAME_RELEASE_SHIFT |
		(uint32_t) stage << MG_FRAME_STAGE_SHIFT |
		(stage == MG_UPGRADE_ADMITS ? MG_FRAME_ADMITS_PREVIOUS : 0);
}

int
mg_release_of_flags(uint32_t flags)
{
	if ((flags & (MG_FRAME_SUPPORTED | MG_FRAME_OUTDATED)) != MG_FRAME_SUPPORTED)
		return 0;
	return RELEASE_MAX - (int) ((flags & MG_FRAME_RELEASE) >> MG_FRAME_RELEASE_SHIFT);
}

mg_upgrade_stage
mg_stage_of_flags(uint32_t flags)
{
	if ((flags & MG_FRAME_ADMITS_PREVIOUS) != 0)
		return MG_UPGRADE_ADMITS;
	if (mg_release_of_flags(flags) < FIRST_WITH_STAGE)
		return MG_UPGRADE_REFUSES;
	return (mg_upgrade_stage) ((flags & MG_FRAME_STAGE) >> MG_FRAME_STAGE_SHIFT);
}

/* ---- refused frames ---- */

static bool
is_recent(const mg_node *node, int64_t time_us)
{
	return time_us != 0 && node->now_us - time_us < OLD_MEMBER_US;
}

/* Does the newest view name the sender's generation? */
static bool
is_in_view(const mg_node *node, const mg_frame_header *fh)
{
	int			m = mg_view_find(&node->latest, fh->member);

	return fh->cluster_hash == node->cluster_hash && m >= 0 &&
		node->latest.members[m].life == fh->life;
}

bool
mg_hears_old_member(const mg_node *node)
{
	return is_recent(node, node->upgrade.old_member_us);
}

/*
 * Only a leader admits nodes and orders their writesets.  So a leader of the previous release is
 * refused if it would admit an earlier one, or has inherited a member that runs one.
 */
bool
mg_is_old_release(const mg_node *node, const mg_frame_header *fh)
{
	int			release = mg_release_of_flags(fh->flags);

	if (release != MG_PREVIOUS_RELEASE || (fh->flags & MG_FRAME_LEADING) == 0)
		return release < MG_PREVIOUS_RELEASE;
	return mg_stage_of_flags(fh->flags) == MG_UPGRADE_ADMITS ||
		is_recent(node, node->upgrade.old_in_view_us);
}

void
mg_release_note_old_frame(mg_node *node, const mg_frame_header *fh)
{
	if (fh->member != 0 && (node->self == 0 || fh->cluster_hash == node->cluster_hash))
		node->upgrade.old_member_us = node->now_us;
	if (mg_release_of_flags(fh->flags) < MG_PREVIOUS_RELEASE && is_in_view(node, fh))
		node->upgrade.old_in_view_us = node->now_us;
}

/*
 * Returns true if the frame must be refused because the previous release is no longer admitted.
 *
 * If the view names the sender's generation, its writesets are ordered whatever this node does.
 * Members of other branches are heard, so that those can be reported.
 */
bool
mg_is_late_release(const mg_node *node, const mg_frame_header *fh)
{
	if (mg_release_of_flags(fh->flags) >= node->upgrade.oldest_release)
		return false;
	return fh->member == 0 || (fh->cluster_hash == node->cluster_hash && !is_in_view(node, fh));
}

/* ---- stages ---- */

mg_upgrade_stage
mg_node_upgrade_stage(const mg_node *node)
{
	if (node->upgrade.oldest_release < MG_RELEASE)
		return MG_UPGRADE_ADMITS;
	if (node->upgrade.is_complete)
		return MG_UPGRADE_COMPLETE;
	return node->upgrade.is_ready ? MG_UPGRADE_READY : MG_UPGRADE_REFUSES;
}

/* Refuses all releases before this one for good.  The state is saved before a frame reports it. */
static void
require_release(mg_node *node, int release)
{
	if (node->upgrade.oldest_release >= release || node->over)
		return;
	node->upgrade.oldest_release = release;
	if (node->self != 0)
		mg_state_save(node);

	/* A joiner that was admitted earlier must not enter a view. */
	for (mg_peer *p = node->peers; p < node->peers + node->n_peers; p++)
		if (p->kind == MG_PEER_LEARNER && p->release < release)
			p->admitted = p->near = false;
}

static void
complete_upgrade(mg_node *node)
{
	require_release(node, MG_RELEASE);
	node->upgrade.is_complete = true;
}

static bool
hears_previous_release(const mg_node *node)
{
	for (const mg_peer *p = node->peers; p < node->peers + node->n_peers; p++)
		if (p->kind == MG_PEER_MEMBER && p->spoke && p->release < MG_RELEASE)
			return true;
	return false;
}

/* Records the release and stage of peer i, and adopts a member's progress. */
void
mg_release_note_frame(mg_node *node, int i, const mg_frame_header *fh)
{
	mg_peer    *p = &node->peers[i];

	MG_ASSERT(i >= 0 && i < node->n_peers);
	p->release = mg_release_of_flags(fh->flags);
	p->stage = MG_UPGRADE_ADMITS;
	if (p->release != MG_RELEASE || fh->member == 0 || fh->cluster_hash != node->cluster_hash)
		return;
	p->stage = mg_stage_of_flags(fh->flags);
	if (p->stage == MG_UPGRADE_COMPLETE)
		complete_upgrade(node);
	else if (p->stage != MG_UPGRADE_ADMITS && !hears_previous_release(node))
		require_release(node, MG_RELEASE);
}

/* The writesets of a member's earlier generation can be ordered until a view names the new one. */
static bool
all_run_this_release(const mg_node *node)
{
	for (const mg_peer *p = node->peers; p < node->peers + node->n_peers; p++)
	{
		int			m;

		if (p->kind != MG_PEER_MEMBER)
			continue;
		m = mg_view_find(&node->view, p->member);
		if (p->release < MG_RELEASE || m < 0 || node->view.members[m].life != p->life)
			return false;
	}
	return mg_state_is_synced(node->state);
}

static bool
all_are_ready(const mg_node *node)
{
	for (const mg_peer *p = node->peers; p < node->peers + node->n_peers; p++)
		if (p->kind == MG_PEER_MEMBER && p->stage < MG_UPGRADE_READY)
			return false;
	return node->upgrade.is_ready;
}

void
mg_release_on_report(mg_node *node, bool is_updated, bool is_complete)
{
	if (is_complete)
		complete_upgrade(node);
	if (node->upgrade.is_complete)
		return;
	node->upgrade.is_ready = is_updated && all_run_this_release(node);
	if (node->upgrade.is_ready)
		require_release(node, MG_RELEASE);
	if (all_are_ready(node))
		complete_upgrade(node);
}

void
mg_release_tick(mg_node *node)
{
	if (mg_is_arbitrator(node))
		node->upgrade.is_ready = true;

	/* Releases before the previous one cannot apply the writesets that this node now sends. */
	else if (mg_state_is_synced(node->state))
		require_release(node, MG_PREVIOUS_RELEASE);
}
