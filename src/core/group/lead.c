/*
 * core/group/lead.c - the leader changes the view.
 *
 * How: one view at most is on its way at any time; a member that is dead, gone,
 * or new is taken out or in, one after the other.  A member whose appliers are far
 * behind only loses its weight until it has caught up, unless it claims to be SYNCED.
 */
#include "core/group/group.h"

#include <stdio.h>

/*
 * A member that commits nothing holds the floor, and with it the log and the certification index
 * of every node.  It is evicted beyond these limits.
 */
#define BEHIND_ENTRIES_MAX	((mg_seqno) MG_ENTRIES_MAX * 16)
#define BEHIND_BYTES_MAX	(UINT64_C(1) << 30)

static uint64_t
ordered_bytes(const mg_node *node)
{
	return node->flow[node->ordered & MG_ENTRY_MASK].bytes;
}

/* Does a client of another member than this one wait until all members have committed? */
static bool
is_awaited(const mg_node *node, const mg_peer *behind)
{
	MG_ASSERT(behind->kind == MG_PEER_MEMBER);
	for (const mg_peer *p = node->peers; p < node->peers + MG_PEERS_MAX; p++)
		if (p != behind && p->kind == MG_PEER_MEMBER && p->awaits_applied &&
			mg_member_is_heard(node, p->member))
			return true;
	return node->awaits_applied;
}

/*
 * Does its log stand still only because its appliers are behind, within the limits?  That is
 * expected of a member that is catching up or desynced, but not of a SYNCED one.  Durability
 * "applied" waits for every member, whatever its weight, so only an eviction ends such a wait.
 */
static bool
may_catch_up(const mg_node *node, const mg_peer *p)
{
	return mg_peer_is_far_behind(p) && p->flushed == p->held && mg_member_is_heard(node, p->member) &&
		(p->catching_up || p->desynced) && !is_awaited(node, p) &&
		node->ordered < p->committed + BEHIND_ENTRIES_MAX &&
		ordered_bytes(node) < p->behind_from + BEHIND_BYTES_MAX;
}

static bool
is_dead(const mg_node *node, const mg_peer *p)
{
	int64_t		silent = node->now_us - p->heard_us;

	if (silent >= mg_inactive_us(node, p) || (p->link_lost && silent >= mg_suspect_us(node, p)))
		return true;
	/* It speaks, but its log does not move: a full or hanging disk, or it cannot hear. */
	return node->now_us - p->progress_us >= mg_inactive_us(node, p);
}

static bool
take_out(mg_node *node, uint32_t m, mg_left_how how)
{
	mg_view		view = node->latest;

	MG_ASSERT(m < view.n && view.members[m].id != node->self);	/* a leader hands over before it goes */
	view.joined = 0;
	view.left = view.members[m].id;
	view.left_how = (uint8_t) how;
	memmove(&view.members[m], &view.members[m + 1], (view.n - 1 - m) * sizeof(mg_member));
	view.n--;
	view.members_id = 0;
	if (!mg_quorum_heard(node, &view))
		return false;			/* nobody could agree to it */
	mg_order_view(node, &view);
	return true;
}

/*
 * A member that cannot acknowledge must not count in quorums, so its weight becomes 0.  The quorums
 * are then those that an eviction would leave.  False if it has to be evicted after all.
 */
static bool
suspend_weight(mg_node *node, uint32_t m, bool calm)
{
	mg_view		view = node->latest;

	MG_ASSERT(node->leading && view.members[m].id != node->self && view.members[m].weight > 0);
	view.members[m].weight = 0;
	view.joined = view.left = 0;
	view.left_how = MG_LEFT_NOBODY;
	view.members_id = 0;
	if (!calm || !mg_quorum_heard(node, &view))
		return false;
	mg_fx_log(node, "group: node \"%s\" is too far behind to accept more writesets and has weight 0 until it has caught up",
			  view.members[m].name);
	mg_order_view(node, &view);
	return true;
}

/*
 * Until it has its view in its log, a new member does not know of it: if it asks
 * anew meanwhile, it will never speak as that member.  So it counts for nothing
 * at first, and gets its weight when it has spoken (adjust_weights).
 */
static void
take_in(mg_node *node, const mg_peer *p)
{
	mg_view		view = node->latest;
	mg_member  *member = &view.members[view.n++];

	MG_ASSERT(view.n <= MG_MEMBERS_MAX && mg_view_find(&node->latest, view.next_member_id) < 0);
	memset(member, 0, sizeof(*member));
	member->id = view.next_member_id++;
	member->role = p->role;
	member->segment = p->segment;
	member->life = 1;
	member->weight = 0;
	member->incarnation = p->incarnation;
	snprintf(member->name, sizeof(member->name), "%s", p->name);
	snprintf(member->address, sizeof(member->address), "%s", p->address);
	snprintf(member->sql_address, sizeof(member->sql_address), "%s", p->sql_address);
	view.joined = member->id;
	view.left = 0;
	view.left_how = MG_LEFT_NOBODY;
	view.members_id = 0;
	mg_order_view(node, &view);
}

/*
 * An arbitrator says itself how much it counts, and its machine is guarded less than
 * those with data.  It never counts as much as all of these together (one alone counts
 * as much as it does): when it goes, they can still take it out and go on.
 */
static uint32_t
arbitrator_weight(const mg_view *view, uint32_t weight)
{
	uint32_t	data = 0;
	uint32_t	most;

	for (uint32_t m = 0; m < view->n; m++)
		if (view->members[m].role == MG_ROLE_DATA)
			data += view->members[m].weight;
	most = data > 2 ? data - 1 : 1;
	return weight < most ? weight : most;
}

/* Members that have spoken as such get the weight that they have in their configuration: new ones, and those where it was changed. */
static bool
adjust_weights(mg_node *node)
{
	for (uint32_t m = 0; m < node->latest.n; m++)
	{
		const mg_member *member = &node->latest.members[m];
		int			i = mg_peer_of_member(node, member->id);
		uint32_t	weight = member->weight;
		mg_view		view;

		if (member->id == node->self)
			weight = node->config.weight > 0 ? node->config.weight : weight;	/* who leads has one */
		else if (i >= 0 && node->peers[i].acked)
			weight = node->peers[i].weight;
		if (member->role == MG_ROLE_ARBITRATOR)
			weight = arbitrator_weight(&node->latest, weight);
		if (weight == member->weight)
			continue;

		/* A new member that loses its view in a power failure never speaks again, and must not count. */
		if (member->weight == 0 && member->role == MG_ROLE_DATA && i >= 0 && node->peers[i].flushed < node->latest.members_id)
			continue;

		/* After suspend_weight(), wait until the member can acknowledge new entries again. */
		if (member->weight == 0 && member->role == MG_ROLE_DATA && i >= 0 &&
			node->peers[i].flushed + MG_UNCOMMITTED_MAX / 2 < node->delivered)
			continue;
		view = node->latest;
		view.members[m].weight = weight;
		view.joined = view.left = 0;
		view.left_how = MG_LEFT_NOBODY;
		view.members_id = 0;
		if (!mg_quorum_heard(node, &view))
			continue;
		mg_order_view(node, &view);
		return true;
	}
	return false;
}

/* Has the member, in the life that the view names, told other addresses than the view has? */
static bool
has_told_otherwise(const mg_peer *p, const mg_member *member)
{
	if (p->told_life == 0 || p->told_life != member->life)
		return false;
	return strcmp(p->address, member->address) != 0 ||
		(p->sql_told_life == member->life && strcmp(p->sql_address, member->sql_address) != 0);
}

/*
 * A joiner takes earlier verdicts from stamps, and an entry names only a few failures.  A
 * leader whose data differs orders no writesets that would name the rest, so a view does.
 * Else the joiner could neither catch up nor take the lead over.  False: all are named.
 */
static bool
name_failures(mg_node *node)
{
	mg_view		view = node->latest;

	if (mg_queue_above(&node->own_failed, node->tail_cert_upto) == node->own_failed.tail)
		return false;
	view.joined = view.left = 0;
	view.left_how = MG_LEFT_NOBODY;
	view.members_id = 0;		/* agreed as the joiner's own view will be: arbitrators count */
	mg_order_view(node, &view);
	return true;
}

/*
 * At most one change of members is on its way at any time.  To take somebody out
 * need not wait for other views, which may need the very one who is to go.
 */
void
mg_lead_membership(mg_node *node)
{
	bool		calm = node->latest.id <= node->delivered && node->delivered >= node->lead_start;

	/*
	 * A member whose data differs is on its way out.  It may lead, if its log is
	 * the longest, but it takes out nobody who does not differ, also if that one
	 * wants to leave: it may be the last member that holds the right data.  A
	 * silent member under whose name a node asks to join is taken out all the
	 * same: that node can bring the data back only as a new member.
	 */
	bool		evicts = !node->differs && !mg_will_differ(node);

	/* A view counts from its place in the log on: the next one is made of it. */
	if (node->appended < node->ordered)
		return;
	if (!node->leading || !mg_active(node) || node->state == MG_STATE_INCONSISTENT || mg_is_joint(node) ||
		node->latest.id < node->lead_start)
		return;

	for (uint32_t m = 0; m < node->latest.n; m++)
	{
		const mg_member *member = &node->latest.members[m];
		int			i = mg_peer_of_member(node, member->id);

		if (i < 0)
			continue;
		if (node->peers[i].leaving && (evicts || node->peers[i].differs) && take_out(node, m, MG_LEFT_GRACEFULLY))
			return;
		if (node->peers[i].replaced && !mg_member_is_heard(node, member->id) && take_out(node, m, MG_LEFT_RESTARTED))
			return;
		if (!mg_peer_is_far_behind(&node->peers[i]))
			node->peers[i].behind_from = ordered_bytes(node);
		else if (evicts && may_catch_up(node, &node->peers[i]))
		{
			/* When its appliers resume, it needs time to move its log again. */
			if (member->weight == 0)
				node->peers[i].progress_us = node->now_us;
			else if (is_dead(node, &node->peers[i]) && suspend_weight(node, m, calm))
				return;
		}
		if ((evicts || node->peers[i].claimed) && is_dead(node, &node->peers[i]) && take_out(node, m, MG_LEFT_SUSPECTED))
			return;
		if (calm && has_told_otherwise(&node->peers[i], member))
		{
			/* It has moved, and was heard before it could say so: who joins finds it by the view. */
			mg_view		view = node->latest;

			snprintf(view.members[m].address, sizeof(view.members[m].address), "%s", node->peers[i].address);
			snprintf(view.members[m].sql_address, sizeof(view.members[m].sql_address), "%s", node->peers[i].sql_address);
			view.joined = view.left = 0;
			view.left_how = MG_LEFT_NOBODY;
			mg_order_view(node, &view);
			return;
		}
		if (calm && node->peers[i].life > member->life && node->peers[i].acked)
		{
			/* The same member in a new life: its messages of this one may come. */
			mg_view		view = node->latest;

			view.members[m].life = node->peers[i].life;
			view.members[m].incarnation = node->peers[i].incarnation;
			snprintf(view.members[m].address, sizeof(view.members[m].address), "%s", node->peers[i].address);
			snprintf(view.members[m].sql_address, sizeof(view.members[m].sql_address), "%s", node->peers[i].sql_address);
			view.joined = member->id;
			view.left = 0;
			view.left_how = MG_LEFT_RESTARTED;
			mg_order_view(node, &view);
			return;
		}
	}
	if (!calm || adjust_weights(node))
		return;
	for (int i = 0; i < MG_PEERS_MAX; i++)
	{
		mg_peer    *p = &node->peers[i];

		if (p->kind == MG_PEER_LEARNER && p->near && node->delivered >= p->wait_delivered &&
			node->now_us - p->heard_us < mg_suspect_us(node, p) && !p->link_lost &&
			node->latest.n < MG_MEMBERS_MAX && mg_quorum_heard(node, NULL))
		{
			int			m = mg_view_find_name(&node->latest, p->name);

			if (node->differs && name_failures(node))
				return;
			if (m >= 0)
				mg_refuse_name(node, i, &node->latest.members[m]);	/* it has come in while this one caught up */
			else if (mg_first_id(node->epoch + 1) == 0 || node->latest.next_member_id < mg_first_id(node->epoch + 1))
				take_in(node, p);
			else
				node->seen_epoch = node->epoch + 1;	/* out of ids: on to the next epoch */
			return;
		}
	}
}
