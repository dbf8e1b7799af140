/*
 * core/draft/lanes.c - assigns numbers and lanes to drafts.
 *
 * A lane carries one draft at a time.  Lane 0 takes no trials, and is the only one that uses
 * relays.  The next lanes take only short drafts, so that these never wait for an index build.  A
 * receiver keeps processes for them likewise.
 */
#include "core/draft/draft.h"

#define SHORT_LANES		2
#define QUIET_RESENDS	3

_Static_assert(MG_LANES <= 1 << (8 - MG_LANE_SHIFT), "a lane fits into the flags of DRAFT");

/*
 * Returns the number from which a member counts its drafts in each generation.
 *
 * A vote names only the draft.  If a node joins again as a new member, a peer that has not seen
 * the new view still sends its votes on the former member's drafts to the same address.  They must
 * not match a new draft.  Half of the range remains for the count.
 */
uint64_t
mg_draft_base(mg_member_id member)
{
	return mg_mix64(member) >> (64 - MG_LIFE_SHIFT + 1);
}

/* Gives the draft a new number, and starts its time limits. */
void
mg_draft_begin(mg_node *node, mg_upload *u)
{
	MG_ASSERT(!u->asked && u->a.got == u->a.len);
	u->draft = ((uint64_t) node->life << MG_LIFE_SHIFT) + mg_draft_base(node->self) +
		++node->n_drafts;
	u->moved_us = node->now_us;
}

bool
mg_draft_is_long(const mg_node *node, const mg_upload *u)
{
	return u->cost_ms >= MG_LONG_WORK_MS || mg_is_draft(node, u->a.len);
}

bool
mg_draft_concerns(const mg_node *node, const mg_peer *p)
{
	return p->kind == MG_PEER_MEMBER && p->role == MG_ROLE_DATA && !mg_is_absent(node, p->member);
}

bool
mg_lane_is_short(int lane)
{
	MG_ASSERT(lane >= 0 && lane < MG_LANES);
	return lane > 0 && lane <= SHORT_LANES;
}

/* Is a large draft still being sent, or likely to free its lane soon? */
static bool
has_recent_transfer(const mg_node *node)
{
	for (const mg_upload *u = node->uploads; u < node->uploads + node->n_uploads; u++)
		if (u->lane >= 0 && (u->lane == 0 || mg_is_draft(node, u->a.len)) &&
			node->now_us - u->moved_us < QUIET_RESENDS * node->config.resend_us)
			return true;
	return false;
}

static bool
has_other_segment(const mg_node *node)
{
	for (const mg_peer *p = node->peers; p < node->peers + node->n_peers; p++)
		if (mg_draft_concerns(node, p) && p->segment != node->config.segment)
			return true;
	return false;
}

/* Concurrent transfers would only share the links, and would bypass the relays. */
static bool
prefers_lane_0(const mg_node *node, const mg_upload *u)
{
	return u->trial_ms == 0 &&
		(mg_is_draft(node, u->a.len) || (mg_is_large(node, u->a.len) && has_other_segment(node)));
}

static bool
fits_lane(const mg_node *node, const mg_upload *u, int lane)
{
	if (lane == 0)
		return u->trial_ms == 0;
	if (mg_lane_is_short(lane) && mg_draft_is_long(node, u))
		return false;
	return !prefers_lane_0(node, u) || !has_recent_transfer(node);
}

/* Returns the oldest waiting draft that fits the lane, or NULL. */
static mg_upload *
next_for_lane(const mg_node *node, int lane)
{
	mg_upload  *next = NULL;

	for (mg_upload *u = node->uploads; u < node->uploads + node->n_uploads; u++)
		if (u->draft != 0 && u->lane < 0 && !u->asked && fits_lane(node, u, lane) &&
			(next == NULL || u->draft < next->draft))
			next = u;
	return next;
}

/* Returns a bit for each lane that carries a draft. */
static uint32_t
used_lanes(const mg_node *node)
{
	uint32_t	used = 0;

	for (uint32_t k = 0; k < node->n_open_drafts; k++)
		used |= UINT32_C(1) << node->open_drafts[k].lane;
	for (uint32_t k = 0; k < node->n_uploads; k++)
	{
		int			lane = node->uploads[k].lane;

		if (lane < 0)
			continue;
		MG_ASSERT((used >> lane & 1) == 0);
		used |= UINT32_C(1) << lane;
	}
	return used;
}

/*
 * An open draft can come to need a trial, which excludes lane 0 and so the relays.  Without them it
 * would cross to another segment once for each member there.
 */
int
mg_lane_for_open(const mg_node *node)
{
	uint32_t	used = used_lanes(node);

	for (int lane = MG_LANES - 1; lane > SHORT_LANES && !has_other_segment(node); lane--)
		if ((used >> lane & 1) == 0)
			return lane;
	return -1;
}

void
mg_lanes_assign(mg_node *node)
{
	uint32_t	used = used_lanes(node);

	for (int lane = 0; lane < MG_LANES; lane++)
	{
		mg_upload  *u = (used >> lane & 1) == 0 ? next_for_lane(node, lane) : NULL;

		if (u == NULL)
			continue;
		u->lane = lane;
		mg_draft_begin(node, u);	/* a newer draft can have used this lane meanwhile */
	}
}
