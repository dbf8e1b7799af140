/*
 * core/group/lead.c - the leader changes the view.
 *
 * How: one view at most is on its way at any time; a member that is dead, gone,
 * or new is taken out or in, one after the other.  A member whose appliers are far
 * behind only loses its weight until it has caught up, unless it claims to be SYNCED.
 * In a view that keeps votes (core/voters.h), a member that is taken out becomes absent, and
 * only the operator lowers the total weight.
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
	for (const mg_peer *p = node->peers; p < node->peers + node->n_peers; p++)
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

/* The newest view, as the start of a change of members. */
static mg_view
next_view(const mg_node *node)
{
	mg_view		view = node->latest;

	view.joined = view.left = 0;
	view.left_how = MG_LEFT_NOBODY;
	view.members_id = 0;
	return view;
}

/* Orders a change of members, unless nobody could agree to it. */
static bool
order_change(mg_node *node, mg_view *view)
{
	if (!mg_quorum_heard(node, view))
		return false;
	mg_order_view(node, view);
	return true;
}

/* Records in a view the generation and the addresses that the member has told. */
static void
name_generation(mg_member *member, const mg_peer *p)
{
	member->life = p->life;
	member->incarnation = p->incarnation;
	snprintf(member->address, sizeof(member->address), "%s", p->address);
	snprintf(member->sql_address, sizeof(member->sql_address), "%s", p->sql_address);
}

/*
 * Returns true if the members that respond have exactly half of the weight.  A member counts even
 * if it is still absent or has not acknowledged in this epoch, because it will soon be part of a
 * majority.  It no longer counts when its log stalls, so the wait for it ends.
 */
static bool
only_half_responds(const mg_node *node)
{
	uint64_t	total = 0;
	uint64_t	responding = 0;

	for (uint32_t m = 0; m < mg_view_size(&node->latest); m++)
	{
		const mg_member *member = &node->latest.members[m];
		int			i = mg_peer_of_member(node, member->id);

		total += member->weight;
		if (member->id == node->self ||
			(mg_member_is_heard(node, member->id) && !mg_peer_is_away(node, i) &&
			 !is_dead(node, &node->peers[i])))
			responding += member->weight;
	}
	return responding * 2 == total;
}

/*
 * A member loses its vote only if it resigns, or if its disk is of no use and no majority could
 * exist without it: its data differs and it has half of the weight, or it has lost its identity
 * and only half of the weight is left to agree.
 */
static bool
take_out(mg_node *node, uint32_t m, const mg_peer *p, mg_left_how how)
{
	mg_view		view = next_view(node);

	MG_ASSERT(m < view.n && view.members[m].id != node->self);	/* a leader hands over before it goes */
	view.left = view.members[m].id;
	view.left_how = (uint8_t) how;
	if (mg_view_keeps_vote_of(&view, m) && !(how == MG_LEFT_GRACEFULLY && p->resigns) &&
		!(how == MG_LEFT_GRACEFULLY && p->differs && mg_view_depends_on(&view, m)))
	{
		mg_view		kept = view;
		mg_member  *member = mg_view_make_absent(&kept, m);

		if (how == MG_LEFT_GRACEFULLY)
			name_generation(member, p);	/* the one that has asked must not come back */
		if (order_change(node, &kept))
			return true;
		if (how != MG_LEFT_RESTARTED || !only_half_responds(node))
			return false;
	}
	mg_view_remove(&view, m);
	return order_change(node, &view);
}

/*
 * A member that cannot acknowledge must not count in quorums, so its weight becomes 0.  The quorums
 * are then those that an eviction would leave.  False if it has to be evicted after all.
 */
static bool
suspend_weight(mg_node *node, uint32_t m, bool calm)
{
	mg_view		view = next_view(node);

	MG_ASSERT(node->leading && view.members[m].id != node->self && view.members[m].weight > 0);
	view.members[m].weight = 0;
	if (view.keeps_votes || !calm || !mg_quorum_heard(node, &view))
		return false;
	mg_fx_log(node, "group: node \"%s\" is too far behind to accept more writesets and has weight 0 until it has caught up",
			  view.members[m].name);
	mg_order_view(node, &view);
	return true;
}

/* Can the members that are heard deliver entries without the one at position "m"? */
static bool
others_deliver(const mg_node *node, uint32_t m)
{
	uint32_t	members = 0;

	if (node->view.id != node->latest.id)
		return false;
	for (uint32_t o = 0; o < node->view.n; o++)
		if (o != m && mg_member_is_heard(node, node->view.members[o].id))
			members |= UINT32_C(1) << o;
	return mg_quorum_delivers(node, members);
}

/*
 * Until it has its view in its log, a new member does not know of it: if it asks
 * anew meanwhile, it will never speak as that member.  So it counts for nothing
 * at first, and gets its weight when it has spoken (adjust_weights).  An absent member
 * of its name already counts without speaking, so the new one takes over that weight at once.
 */
static void
take_in(mg_node *node, const mg_peer *p)
{
	mg_view		view = next_view(node);
	int			absent = mg_view_find_voter_name(&view, p->name);
	mg_member	member = {.id = view.next_member_id++,.role = p->role,.segment = p->segment};

	name_generation(&member, p);
	member.life = 1;
	snprintf(member.name, sizeof(member.name), "%s", p->name);
	if (absent >= 0)
	{
		MG_ASSERT((uint32_t) absent >= view.n);
		if (view.members[absent].role == p->role && p->weight > 0)
			member.weight = view.members[absent].weight;
		mg_view_remove(&view, (uint32_t) absent);
	}
	view.joined = mg_view_add(&view, &member)->id;
	mg_order_view(node, &view);
}

/* ---- absent members ---- */

/* Orders the view in which the absent member at position "m" is present.  "p" is NULL for this node. */
static bool
take_back(mg_node *node, uint32_t m, const mg_peer *p)
{
	mg_view		view = next_view(node);
	mg_member	member = view.members[m];

	if (p != NULL)
		name_generation(&member, p);
	else
	{
		member.life = node->life;
		member.incarnation = node->config.incarnation;
		member.segment = node->config.segment;
		snprintf(member.address, sizeof(member.address), "%s", node->config.address);
		snprintf(member.sql_address, sizeof(member.sql_address), "%s", node->config.sql_address);
	}
	mg_view_remove(&view, m);
	view.joined = mg_view_add(&view, &member)->id;
	view.left_how = MG_LEFT_RESTARTED;
	return order_change(node, &view);
}

/* Would this absent member keep up if it were present? */
static bool
has_caught_up(const mg_node *node, const mg_peer *p)
{
	if (!p->acked || node->now_us - p->progress_us >= mg_suspect_us(node, p))
		return false;
	if (p->role == MG_ROLE_ARBITRATOR)
		return p->held >= node->latest.id;
	return p->flushed >= node->latest.id && p->held + MG_JOIN_NEAR > node->ordered;
}

/* Do the others work together as a quorum without this absent member? */
static bool
is_dispensable(const mg_node *node, mg_member_id id)
{
	mg_view		view = next_view(node);

	view.left = id;
	return mg_quorum_heard(node, &view);
}

/*
 * Takes an absent member back, or tells it that its generation is over.  This does not wait for
 * earlier views, because they may need a later eviction, for which too few members are present.
 * Returns true if it has ordered a view.
 */
static bool
tend_absent(mg_node *node)
{
	int			self = mg_view_find_voter(&node->latest, node->self);

	if (mg_is_absent(node, node->self) && take_back(node, (uint32_t) self, NULL))
		return true;
	for (uint32_t m = node->latest.n; m < mg_view_size(&node->latest); m++)
	{
		const mg_member *member = &node->latest.members[m];
		int			i = mg_peer_of_member(node, member->id);
		mg_peer    *p = i >= 0 ? &node->peers[i] : NULL;

		if (p == NULL || mg_peer_is_away(node, i) || !p->acked)
			continue;
		if (p->role == MG_ROLE_DATA &&
			(p->life == member->life || (p->leaving && !p->resigns && is_dispensable(node, member->id))))
		{
			if (node->now_us - p->lead_us < MG_LEAD_REPEAT_US)
				continue;
			p->lead_us = node->now_us;
			mg_put_not_member(node, i, member->id, MG_NO_MEMBER_ABSENT, p->incarnation);
		}
		else if (has_caught_up(node, p) && take_back(node, m, p))
			return true;
	}
	return false;
}

/* May this node order a change of members now? */
static bool
may_change(const mg_node *node)
{
	/* A view counts from its place in the log on: the next one is made of it. */
	return node->appended == node->ordered && node->leading && mg_active(node) && node->state != MG_STATE_INCONSISTENT &&
		!mg_is_joint(node) && node->latest.id >= node->lead_start;
}

/* A follower passes the request on to its leader. */
void
mg_on_expel(mg_node *node, const char *name)
{
	int			m = mg_view_find_voter_name(&node->latest, name);
	int			leader = mg_active(node) ? mg_peer_of_member(node, node->leader) : -1;
	mg_view		view;

	if (m < (int) node->latest.n || node->latest.members[m].id == node->self)
		return;
	if (leader >= 0)
	{
		size_t		mark = mg_msg_peer(node, leader, MG_MSG_EXPEL);

		mg_buf_put_u32(&node->peers[leader].out, node->latest.members[m].id);
		mg_msg_end(&node->peers[leader].out, mark);
	}
	if (!may_change(node))
		return;
	view = next_view(node);
	view.left = view.members[m].id;
	view.left_how = MG_LEFT_GRACEFULLY;
	mg_view_remove(&view, (uint32_t) m);
	(void) order_change(node, &view);
}

/* The request names an ID, so a late one cannot affect a later member of the same name. */
void
mg_on_expel_request(mg_node *node, int i, mg_reader *r)
{
	int			m = mg_view_find_voter(&node->latest, mg_read_u32(r));

	if (mg_message_is_whole(node, r) && node->leading && m >= 0 && mg_view_find(&node->latest, node->peers[i].member) >= 0)
		mg_on_expel(node, node->latest.members[m].name);
}

/* Is each data member configured not to keep votes? */
static bool
all_opt_out(const mg_node *node)
{
	for (const mg_peer *p = node->peers; p < node->peers + node->n_peers; p++)
		if (p->kind == MG_PEER_MEMBER && p->role == MG_ROLE_DATA &&
			(p->opted_out_us == 0 || node->now_us - p->opted_out_us > 2 * MG_OPT_OUT_US))
			return false;
	return node->config.quorum == MG_QUORUM_MEMBERS;
}

/*
 * The leader's configuration is enough to begin keeping votes, but all must agree to end that.  One
 * node with a wrong setting thus cannot weaken the guarantee when it is elected.
 */
static bool
adjust_rule(mg_node *node)
{
	mg_view		view;

	if (node->latest.keeps_votes ? node->latest.n_absent > 0 || !all_opt_out(node) :
		node->config.quorum != MG_QUORUM_VOTERS)
		return false;
	view = next_view(node);
	view.keeps_votes = !view.keeps_votes;
	if (!order_change(node, &view))
		return false;
	mg_fx_log(node, view.keeps_votes ? "group: members that stop or are evicted keep their votes from now on" :
			  "group: members that stop or are evicted lose their votes from now on");
	return true;
}

/* ---- weights ---- */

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

	for (uint32_t m = 0; m < mg_view_size(view); m++)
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
		view = next_view(node);
		view.members[m].weight = weight;
		if (order_change(node, &view))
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

/* Records the segment that a restarted member has reported.  True if it has ordered a view. */
static bool
adjust_segment(mg_node *node, uint32_t m, const mg_peer *p)
{
	mg_view		view;

	if (p->segment_told_life == 0 || p->segment_told_life != node->latest.members[m].life ||
		p->told_segment == node->latest.members[m].segment)
		return false;
	view = node->latest;
	view.members[m].segment = p->told_segment;
	view.joined = view.left = 0;
	view.left_how = MG_LEFT_NOBODY;
	mg_order_view(node, &view);
	return true;
}

/*
 * A joiner takes earlier verdicts from stamps, and an entry names only a few failures.  A
 * leader that differs or is paused may order no writesets that name the rest, so a view does.
 * Else the joiner could neither catch up nor take the lead over.  False: all are named.
 */
static bool
name_failures(mg_node *node)
{
	mg_view		view;

	if (mg_queue_above(&node->own_failed, node->tail_cert_upto) == node->own_failed.tail)
		return false;
	view = next_view(node);		/* agreed as the joiner's own view will be: arbitrators count */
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

	if (!may_change(node) || tend_absent(node))
		return;

	for (uint32_t m = 0; m < node->latest.n; m++)
	{
		const mg_member *member = &node->latest.members[m];
		int			i = mg_peer_of_member(node, member->id);

		if (i < 0)
			continue;
		if (node->peers[i].leaving && (evicts || node->peers[i].differs) && take_out(node, m, &node->peers[i], MG_LEFT_GRACEFULLY))
			return;
		if (node->peers[i].replaced && !mg_member_is_heard(node, member->id) && take_out(node, m, &node->peers[i], MG_LEFT_RESTARTED))
			return;
		if (!mg_peer_is_far_behind(&node->peers[i]))
			node->peers[i].behind_from = ordered_bytes(node);
		else if (evicts && may_catch_up(node, &node->peers[i]))
		{
			/* When its appliers resume, it needs time to move its log again. */
			if (member->weight == 0 || (node->latest.keeps_votes && others_deliver(node, m)))
				node->peers[i].progress_us = node->now_us;
			else if (is_dead(node, &node->peers[i]) && suspend_weight(node, m, calm))
				return;
		}
		if ((evicts || node->peers[i].claimed) && is_dead(node, &node->peers[i]) && take_out(node, m, &node->peers[i], MG_LEFT_SUSPECTED))
			return;
		if (calm && adjust_segment(node, m, &node->peers[i]))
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

			name_generation(&view.members[m], &node->peers[i]);
			view.joined = member->id;
			view.left = 0;
			view.left_how = MG_LEFT_RESTARTED;
			mg_order_view(node, &view);
			return;
		}
	}
	if (!calm || adjust_rule(node) || adjust_weights(node))
		return;
	for (int i = 0; i < node->n_peers; i++)
	{
		mg_peer    *p = &node->peers[i];

		if (p->kind == MG_PEER_LEARNER && p->near && node->delivered >= p->wait_delivered &&
			node->now_us - p->heard_us < mg_suspect_us(node, p) && !p->link_lost &&
			mg_has_room_for(node, p->name) && mg_quorum_heard(node, NULL))
		{
			int			m = mg_holder_of_name(node, p->name);

			if ((node->differs || node->stuck != 0) && name_failures(node))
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
