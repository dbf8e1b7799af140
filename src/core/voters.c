/*
 * core/voters.c - see voters.h.
 *
 * Absent members are stored after the present ones, and mg_view.n does not count them.  Code that
 * loops over the members therefore treats them as evicted, and only quorums, elections and links
 * look further.  Without arbitrators, the quorums are the same whether a member is present or
 * absent, so the protocol is plain Raft over a fixed set of voters.
 *
 * A member returns only in a new generation.  That ends its reservations, locks and unordered
 * messages by the rules that a restart already has.
 *
 * Rejected: counting former members by name only, and admitting them again as new members.  A
 * joiner needs a leader, so two of three voters could not serve if one of them had been away.
 */
#include "core/voters.h"

#include "core/group/group.h"

/* A majority of two votes is both, so two nodes could never restart one at a time. */
#define SHRINKING_VOTES_MAX	2

static uint32_t
total_weight(const mg_view *view)
{
	uint32_t	weight = 0;

	for (uint32_t m = 0; m < mg_view_size(view); m++)
		weight += view->members[m].weight;
	return weight;
}

void
mg_view_remove(mg_view *view, uint32_t m)
{
	MG_ASSERT(m < mg_view_size(view));
	memmove(&view->members[m], &view->members[m + 1],
			(mg_view_size(view) - 1 - m) * sizeof(mg_member));
	if (m < view->n)
		view->n--;
	else
		view->n_absent--;
}

mg_member *
mg_view_add(mg_view *view, const mg_member *member)
{
	mg_member  *place = &view->members[view->n];

	MG_ASSERT(mg_view_size(view) < MG_MEMBERS_MAX && mg_view_find_voter(view, member->id) < 0);
	memmove(place + 1, place, view->n_absent * sizeof(mg_member));
	*place = *member;
	view->n++;
	return place;
}

mg_member *
mg_view_make_absent(mg_view *view, uint32_t m)
{
	mg_member	member = view->members[m];
	mg_member  *place = &view->members[mg_view_size(view) - 1];

	MG_ASSERT(view->keeps_votes && m < view->n);
	MG_ASSERT(member.weight > 0);
	mg_view_remove(view, m);
	*place = member;
	view->n_absent++;
	return place;
}

bool
mg_view_keeps_vote_of(const mg_view *view, uint32_t m)
{
	MG_ASSERT(m < view->n);
	return view->keeps_votes && view->members[m].weight > 0 &&
		total_weight(view) > SHRINKING_VOTES_MAX;
}

bool
mg_view_depends_on(const mg_view *view, uint32_t m)
{
	MG_ASSERT(m < view->n);
	return view->members[m].weight * 2 >= total_weight(view);
}

bool
mg_view_is_majority(const mg_view *view, uint32_t members, uint32_t removed)
{
	uint32_t	total = total_weight(view);
	uint32_t	weight = 0;
	bool		has_data = false;

	MG_ASSERT((members & removed) == 0);
	for (uint32_t m = 0; m < view->n; m++)
	{
		const mg_member *member = &view->members[m];

		if ((removed & MG_VOTER_BIT(m)) != 0)
			total -= member->weight;
		if ((members & MG_VOTER_BIT(m)) == 0)
			continue;
		weight += member->weight;
		has_data = has_data || (member->role == MG_ROLE_DATA && member->weight > 0);
	}
	MG_ASSERT(weight <= total);
	return has_data && weight * 2 > total;
}

bool
mg_view_survives_stop(const mg_view *view, uint32_t others, uint32_t m)
{
	return mg_view_is_majority(view, others, mg_view_keeps_vote_of(view, m) ? 0 : MG_VOTER_BIT(m));
}

bool
mg_view_can_serve(const mg_view *view)
{
	return view->n_absent == 0 || mg_view_is_majority(view, UINT32_MAX, 0);
}

bool
mg_is_absent(const mg_node *node, mg_member_id id)
{
	return mg_view_is_absent(&node->latest, id);
}

bool
mg_resigns(const mg_node *node)
{
	return node->leave_asked && !node->differs && !node->shuts_down && !node->rebuilds;
}

bool
mg_is_indispensable(const mg_node *node)
{
	int			m = mg_view_find(&node->latest, node->self);
	mg_view		view;

	if (!node->latest.keeps_votes || m < 0)
		return false;
	view = node->latest;
	if ((node->shuts_down || node->rebuilds) && mg_view_keeps_vote_of(&view, (uint32_t) m))
		(void) mg_view_make_absent(&view, (uint32_t) m);
	else
		mg_view_remove(&view, (uint32_t) m);
	return !mg_view_can_serve(&view);
}

/* An arbitrator submits nothing, so it can return in the same generation. */
bool
mg_generation_is_over(const mg_node *node, const mg_view *view)
{
	return !mg_is_arbitrator(node) && mg_view_is_absent(view, node->self) &&
		view->members[mg_view_find_voter(view, node->self)].life == node->life;
}
