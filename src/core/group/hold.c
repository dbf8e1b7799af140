/*
 * core/group/hold.c - when the origin of a confirmed writeset may commit it.
 *
 * A writeset that most members cannot apply is skipped (outcome.c).  The origin therefore holds
 * its own commit until members with more than half of the data weight, itself included, have the
 * writeset on disk.  No vote can skip it after that.  If that majority is out of reach, the origin
 * reports the writeset as failed, so that the vote ends even with two data members.
 *
 * A member's "stored" position also passes a writeset that it has skipped, and a member can
 * succeed after the leader has counted its failure.  In both cases an OUTCOME entry is on its
 * way, so the origin accepts a position only under these conditions:
 *
 * - It has executed all outcomes that the member had delivered.
 * - The member has not reported this writeset as failed.
 * - It has delivered the view with the member's generation.  An outcome that counts a failure of
 *	 an earlier generation precedes that view.
 *
 * The other members cannot hold the writeset, since they must commit it to know that they can.  A
 * later commit of theirs can depend on it, so they apply the same test before they acknowledge one.
 */
#include "core/group/group.h"

/* Under load, the newest acknowledgement is always ahead of this node, so keep an older one. */
void
mg_hold_note_ack(const mg_node *node, mg_peer *p)
{
	MG_ASSERT(p->kind == MG_PEER_MEMBER);
	if (p->stuck != 0 && !p->differs)
		p->failed_at = p->stuck;
	if (p->stored_next_at > mg_settled(node))
		return;
	p->stored_known = p->stored_next;
	p->stored_next = p->stored;
	p->stored_next_at = p->delivered;
}

static mg_seqno
stored_by(const mg_node *node, const mg_peer *p)
{
	MG_ASSERT(p->kind == MG_PEER_MEMBER);
	if (p->delivered <= mg_settled(node))
		return p->stored;
	return p->stored_next_at <= mg_settled(node) ? p->stored_next : p->stored_known;
}

mg_hold
mg_node_hold(const mg_node *node, mg_seqno seqno)
{
	const mg_outcome *outcome = mg_outcome_of(node, seqno);
	uint64_t	all = 0;
	uint64_t	own = 0;
	uint64_t	applied = 0;
	uint64_t	failed = 0;

	if (!mg_state_is_synced(node->state) || node->differs || node->over)
		return MG_HOLD_LAPSE;
	MG_ASSERT(seqno <= node->delivered);
	if (outcome != NULL)
		return outcome->aside ? MG_HOLD_WAIT : MG_HOLD_RELEASE;
	if (node->stuck == seqno)
		return MG_HOLD_FAIL;

	for (uint32_t m = 0; m < node->view.n; m++)
	{
		const mg_member *member = &node->view.members[m];
		int			i = member->id != node->self ? mg_peer_of_member(node, member->id) : -1;
		const mg_peer *p = i >= 0 ? &node->peers[i] : NULL;

		/* A member whose data differs has no vote on the writeset (outcome.c). */
		if (member->role != MG_ROLE_DATA || (p != NULL && p->differs && p->failed_at != seqno))
			continue;
		all += member->weight;
		if (member->id == node->self)
			own = member->weight;
		else if (p != NULL && p->failed_at == seqno)
			failed += member->weight;
		else if (p != NULL && p->life == member->life && stored_by(node, p) >= seqno)
			applied += member->weight;
	}
	MG_ASSERT(own + applied + failed <= all);
	if ((own + applied) * 2 > all || own == all)
		return MG_HOLD_RELEASE;

	/* After a change of members, one success lets it stand, and a failure would evict this node. */
	if (mg_members_changed_since(node, seqno))
		return own + failed == all ? MG_HOLD_FAIL : MG_HOLD_WAIT;
	return failed * 2 >= all ? MG_HOLD_FAIL : MG_HOLD_WAIT;
}

/* The origin has applied its own writeset, so it counts even before it says so. */
bool
mg_node_decides_with_origin(const mg_node *node)
{
	uint64_t	all = 0;
	uint64_t	own = 0;
	uint64_t	least = UINT64_MAX;

	for (uint32_t m = 0; m < node->view.n; m++)
	{
		const mg_member *member = &node->view.members[m];

		if (member->role != MG_ROLE_DATA)
			continue;
		all += member->weight;
		if (member->id == node->self)
			own = member->weight;
		else if (member->weight > 0 && member->weight < least)
			least = member->weight;
	}
	MG_ASSERT(own <= all);
	return own == all || (own + least) * 2 > all;
}
