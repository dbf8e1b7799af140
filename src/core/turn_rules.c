/*
 * core/turn_rules.c - whether a request for the turn can be granted; see turn.h.
 *
 * Every data member has the reports of all others, and the leader's opinion of who is working.
 * A follower therefore computes the leader's answer without asking for it.
 */
#include "core/turn.h"

#include <stdio.h>

#include "core/group/group.h"

const mg_turn_report *
mg_turn_report_of(const mg_node *node, mg_member_id id)
{
	int			i = mg_peer_of_member(node, id);

	if (id == node->self)
		return &node->turns.own;
	if (i < 0 || node->turns.of_peer[i].incarnation != node->peers[i].incarnation ||
		node->turns.of_peer[i].epoch != node->epoch)
		return NULL;
	return &node->turns.of_peer[i];
}

/* NULL for this node itself, and for a member that it no longer knows. */
static const mg_peer *
peer_at(const mg_node *node, uint32_t m)
{
	int			i;

	MG_ASSERT(m < node->view.n);
	i = mg_peer_of_member(node, node->view.members[m].id);
	return i >= 0 ? &node->peers[i] : NULL;
}

static bool
is_working(const mg_node *node, uint32_t m)
{
	mg_member_id id = node->view.members[m].id;
	const mg_peer *p = peer_at(node, m);

	if (id == node->self)
		return node->turns.own.is_settled && node->stuck == 0;
	if (p == NULL || !p->spoke || !mg_member_is_heard(node, id) ||
		mg_view_find(&node->latest, id) < 0 || (node->leading && (p->leaving || !p->acked)))
		return false;
	return p->role == MG_ROLE_ARBITRATOR ||
		(p->acked && !p->catching_up && !p->differs && p->stuck == 0 &&
		 p->stopping_life != p->life && !mg_peer_is_far_behind(p));
}

uint32_t
mg_turn_working(const mg_node *node)
{
	uint32_t	working = 0;

	for (uint32_t m = 0; m < node->view.n; m++)
		if (is_working(node, m))
			working |= MG_VOTER_BIT(m);
	return working;
}

static bool
is_drained(const mg_node *node, uint32_t m)
{
	const mg_peer *p = peer_at(node, m);

	return p != NULL ? p->drained : node->drained;
}

static bool
offers(const mg_node *node, uint32_t m, uint8_t service)
{
	const mg_turn_report *report = mg_turn_report_of(node, node->view.members[m].id);

	if (node->view.members[m].role != MG_ROLE_DATA ||
		(service == MG_OFFERS_CLIENTS && is_drained(node, m)))
		return false;
	return report != NULL && (report->offers & service) != 0;
}

static bool
any_offers(const mg_node *node, uint32_t members, uint8_t service)
{
	for (uint32_t m = 0; m < node->view.n; m++)
		if ((members & MG_VOTER_BIT(m)) != 0 && offers(node, m, service))
			return true;
	return false;
}

static bool
is_only_data_node(const mg_view *view, uint32_t m, uint32_t weight_min)
{
	MG_ASSERT(m < view->n);
	for (uint32_t o = 0; o < mg_view_size(view); o++)
		if (o != m && view->members[o].role == MG_ROLE_DATA &&
			view->members[o].weight >= weight_min)
			return false;
	return true;
}

static mg_turn_answer
answer(mg_obstacle obstacle, const char *name)
{
	mg_turn_answer result = {.obstacle = obstacle};

	snprintf(result.name, sizeof(result.name), "%s", name);
	return result;
}

static bool
is_automatic(mg_turn_kind kind)
{
	return kind == MG_TURN_REPAIR || kind == MG_TURN_SPACE;
}

/* Does the current turn exclude this request of the named node? */
static bool
is_taken(const mg_node *node, const char *name, const mg_turn_request *request)
{
	const mg_turn *turn = &node->turns.own.turn;

	if (turn->request.kind == MG_TURN_NONE)
		return false;

	/* The votes already account for a node that is away, and a removal may be the remedy. */
	if ((request->kind == MG_TURN_LEAVE || request->kind == MG_TURN_EXPEL) &&
		mg_view_find_name(&node->view, turn->request.subject) < 0)
		return false;

	/* A node's own maintenance must not prevent its expulsion.  Still only that node goes. */
	if (request->kind == MG_TURN_EXPEL && strcmp(request->subject, turn->holder) == 0 &&
		strcmp(request->subject, turn->request.subject) == 0)
		return false;

	/* An automatic absence must not interrupt the operator's command on the same node. */
	if (is_automatic(request->kind) && turn->request.kind != request->kind)
		return true;
	return strcmp(turn->holder, name) != 0 || strcmp(turn->request.subject, request->subject) != 0;
}

/* Do "others" have a majority when the member at position "m" goes in this way? */
static bool
keeps_majority(const mg_node *node, uint32_t others, uint32_t m, mg_turn_kind kind)
{
	const mg_view *view = &node->view;

	MG_ASSERT((others & MG_VOTER_BIT(m)) == 0);

	/* A drained member may be about to be stopped by hand, without a turn. */
	if (is_automatic(kind))
		for (uint32_t o = 0; o < view->n; o++)
			if (is_drained(node, o))
				others &= ~MG_VOTER_BIT(o);
	switch (kind)
	{
		case MG_TURN_RESTART:
		case MG_TURN_REBUILD:
			return mg_view_survives_stop(view, others, m);
		case MG_TURN_LEAVE:
			return is_only_data_node(view, m, 1) ||
				mg_view_is_majority(view, others, MG_VOTER_BIT(m));
		case MG_TURN_REPAIR:
		case MG_TURN_EXPEL:
		case MG_TURN_SPACE:
			return mg_view_is_majority(view, others, 0);
		case MG_TURN_NONE:
		case MG_TURN_WORK:
		case MG_TURN_DRAIN:
		case MG_TURN_KIND_COUNT:
			break;
	}
	return true;
}

/*
 * A full member goes only if those with ample space can serve by themselves, and take clients.
 * It must also keep its vote, or its return could not make up for the failure of another member.
 */
static mg_obstacle
find_need_of_space(const mg_node *node, uint32_t others, uint32_t m)
{
	for (uint32_t o = 0; o < node->view.n; o++)
		if (node->view.members[o].role == MG_ROLE_DATA && !offers(node, o, MG_OFFERS_SPACE))
			others &= ~MG_VOTER_BIT(o);
	if (!keeps_majority(node, others, m, MG_TURN_SPACE))
		return MG_OBSTACLE_SPACE;
	if (!mg_view_keeps_vote_of(&node->view, m))
		return MG_OBSTACLE_VOTE;
	return any_offers(node, others, MG_OFFERS_CLIENTS) ? MG_OBSTACLE_NONE : MG_OBSTACLE_CLIENTS;
}

/* What would the cluster lack without the member at position "m"? */
static mg_obstacle
find_need(const mg_node *node, uint32_t working, uint32_t m, mg_turn_kind kind)
{
	uint32_t	others = working & ~MG_VOTER_BIT(m);

	/* A cluster of one node restarts like one server. */
	if (kind == MG_TURN_RESTART && is_only_data_node(&node->view, m, 0) &&
		!offers(node, m, MG_OFFERS_COVER))
		return MG_OBSTACLE_NONE;
	if ((kind == MG_TURN_REBUILD || kind == MG_TURN_REPAIR) &&
		!any_offers(node, others, MG_OFFERS_DONATING))
		return MG_OBSTACLE_DONOR;
	if (!keeps_majority(node, others, m, kind))
		return MG_OBSTACLE_MAJORITY;
	if (kind == MG_TURN_SPACE)
		return find_need_of_space(node, others, m);
	if (kind == MG_TURN_WORK || kind == MG_TURN_LEAVE || kind == MG_TURN_EXPEL ||
		any_offers(node, others, MG_OFFERS_CLIENTS))
		return MG_OBSTACLE_NONE;

	/* If no member is fit for clients, a restart or a rebuild may be the remedy. */
	if (kind == MG_TURN_DRAIN ? is_drained(node, m) : !offers(node, m, MG_OFFERS_CLIENTS))
		return MG_OBSTACLE_NONE;
	return MG_OBSTACLE_CLIENTS;
}

/* An automatic repair waits while any member is catching up, desynced or silent. */
static const mg_member *
find_unsettled(const mg_node *node, uint32_t working)
{
	for (uint32_t m = 0; m < node->view.n; m++)
	{
		const mg_peer *p = peer_at(node, m);

		if ((working & MG_VOTER_BIT(m)) == 0 || (p != NULL ? p->desynced : node->desynced))
			return &node->view.members[m];
	}
	return NULL;
}

static bool
all_have_reported(const mg_node *node, uint32_t working)
{
	for (uint32_t m = 0; m < node->view.n; m++)
		if ((working & MG_VOTER_BIT(m)) != 0 && node->view.members[m].role == MG_ROLE_DATA &&
			mg_turn_report_of(node, node->view.members[m].id) == NULL)
			return false;
	return true;
}

mg_turn_answer
mg_turn_judge(const mg_node *node, mg_member_id id, const mg_turn_request *request)
{
	const mg_turn_report *leader = mg_turn_report_of(node, node->leader);
	const mg_turn_report *report = mg_turn_report_of(node, id);
	int			asker = mg_view_find(&node->view, id);
	int			m = request->kind == MG_TURN_EXPEL ?
		mg_view_find_name(&node->view, request->subject) : asker;
	uint32_t	working = mg_turn_working(node);

	MG_ASSERT(request->kind < MG_TURN_KIND_COUNT && report != NULL);

	/* A member can run out of space while it catches up, and then never becomes SYNCED. */
	if (asker < 0 || (!report->is_settled && request->kind != MG_TURN_SPACE))
		return answer(MG_OBSTACLE_NOT_SYNCED, node->config.name);
	if (!mg_leader_is_there(node) || node->view.id != node->latest.id)
		return answer(MG_OBSTACLE_PENDING, "");
	if (leader == NULL || leader->view_id != node->view.id ||
		node->turns.own.turn.epoch != node->epoch)
		return answer(MG_OBSTACLE_PENDING, "");
	if (is_taken(node, node->view.members[asker].name, request))
		return answer(MG_OBSTACLE_TAKEN, node->turns.own.turn.holder);
	if (!all_have_reported(node, working))
		return answer(MG_OBSTACLE_PENDING, "");
	working = leader->working;
	if (request->kind == MG_TURN_REPAIR)
	{
		const mg_member *unsettled = find_unsettled(node, working);

		if (unsettled != NULL)
			return answer(MG_OBSTACLE_NOT_SYNCED, unsettled->name);
	}
	if (m < 0)
		return answer(MG_OBSTACLE_NONE, "");	/* the member to expel has gone already */
	return answer(find_need(node, working, (uint32_t) m, request->kind), request->subject);
}

mg_turn_answer
mg_node_turn_check(const mg_node *node, mg_turn_kind kind)
{
	mg_turn_request request = {.kind = (uint8_t) kind};

	snprintf(request.subject, sizeof(request.subject), "%s", node->config.name);
	return mg_turn_judge(node, node->self, &request);
}

bool
mg_node_lacks_spare_vote(const mg_node *node)
{
	const mg_view *view = &node->view;
	uint32_t	heard = 0;
	bool		misses_voter = view->n_absent > 0;

	for (uint32_t m = 0; m < view->n; m++)
	{
		if (mg_member_is_heard(node, view->members[m].id))
			heard |= MG_VOTER_BIT(m);
		else if (view->members[m].weight > 0)
			misses_voter = true;
	}
	if (!misses_voter || !mg_state_is_synced(node->state))
		return false;
	for (uint32_t m = 0; m < view->n; m++)
		if (!mg_view_is_majority(view, heard & ~MG_VOTER_BIT(m), 0))
			return true;
	return false;
}

bool
mg_node_is_only_copy(const mg_node *node)
{
	const mg_view *view = &node->view;
	bool		misses_data = !view->keeps_votes && view->n > 1;	/* absentees are not listed */

	for (uint32_t m = 0; m < mg_view_size(view); m++)
	{
		if (view->members[m].role != MG_ROLE_DATA || view->members[m].id == node->self)
			continue;
		if (m < view->n)
			return false;
		misses_data = true;
	}
	return misses_data && mg_state_is_synced(node->state);
}
