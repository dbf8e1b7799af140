/*
 * core/read_grants.c - what a member owes to the holders of read leases (see reads.h).
 *
 * A grant names the grantor's last delivered seqno.  Until it expires, the grantor needs the
 * holder's confirmation of each later writeset:
 *
 * - before delivery, if the holder is in the same segment or the writeset may notify or veto;
 * - otherwise before acknowledging it, if it is the grantor's own.
 *
 * A lease needs a grant from every data member of a view, so each of them alone knows when all
 * leases have ended.  A new or restarted member does not.  The leases that lack its grant were
 * requested before it became a member, because members grant only for their newest view.  It
 * therefore begins with a grant to an unknown holder.  Until that ends, it acknowledges no commit,
 * delivers no notification and answers none of its readers.
 *
 * A holder's readers wait for the entries that it has confirmed.  It can learn from an entry's
 * origin that the entry is agreed, which needs few frames but takes two more one-way delays.  Where
 * the network is slow enough for that to matter, a holder is "direct": it gets all acknowledgements
 * and confirmations itself (decision 0128).  This changes only the timing.
 */
#include "core/group/group.h"
#include "core/keytable.h"

#define LEASE_MIN_US		100000
#define LEASE_ROUND_TRIPS	4	/* added to the minimum */
#define REFUSED_LEASES		10	/* a holder that was late gets no grant for so many lease times */
#define SAME_SEGMENT_US		10000	/* a round trip that is longer by less is never "far" */
#define OTHER_SEGMENT_US	2000
#define KEPT_GRANT_US		10000	/* an expired grant that must be kept is checked this often */
#define SEARCHED_BYTES		262144	/* the budget for finding a notification in a writeset */

int64_t
mg_grants_lease_us(const mg_node *node, int i)
{
	int64_t		us = LEASE_MIN_US + LEASE_ROUND_TRIPS * node->peers[i].line.base_us;

	return us < MG_LEASE_MAX_US ? us : MG_LEASE_MAX_US;
}

static int64_t
round_trip_us(const mg_node *node, mg_member_id id)
{
	int			i = mg_peer_of_member(node, id);

	return i >= 0 ? node->peers[i].line.base_us : 0;
}

/* The round trip that a commit of this node needs anyway: to the leader and to a quorum. */
int64_t
mg_grants_commit_us(const mg_node *node)
{
	int64_t		least = MG_LEASE_MAX_US;

	for (uint32_t m = 0; m < node->view.n; m++)
	{
		int64_t		us = round_trip_us(node, node->view.members[m].id);
		uint32_t	within = 0;

		for (uint32_t o = 0; o < node->view.n; o++)
			if (round_trip_us(node, node->view.members[o].id) <= us)
				within |= UINT32_C(1) << o;
		if (us < least && us >= round_trip_us(node, node->leader) &&
			mg_quorum_delivers(node, within))
			least = us;
	}
	return least;
}

/* The view decides, not the configuration, so that all members agree. */
static bool
shares_segment(const mg_node *node, int i)
{
	int			self = mg_view_find(&node->latest, node->self);
	int			other = mg_view_find(&node->latest, node->peers[i].member);

	return self >= 0 && other >= 0 &&
		node->latest.members[self].segment == node->latest.members[other].segment;
}

static mg_read_grant *
find_grant(mg_node *node, int i)
{
	for (uint32_t k = 0; k < node->reads.n_grants; k++)
		if (node->reads.grants[k].incarnation == node->peers[i].incarnation)
			return &node->reads.grants[k];
	return NULL;
}

bool
mg_grants_has_holder(const mg_node *node, int i)
{
	for (uint32_t k = 0; k < node->reads.n_grants; k++)
		if (node->reads.grants[k].incarnation == node->peers[i].incarnation)
			return true;
	return false;
}

/* When the first grant ends that may delay a delivery, or INT64_MAX. */
int64_t
mg_grants_deadline(const mg_node *node)
{
	const mg_reads *reads = &node->reads;
	int64_t		at_us = INT64_MAX;

	if (!reads->delays || node->self == 0)
		return at_us;
	if (mg_grants_are_unknown(node))
		return node->now_us;
	for (const mg_read_grant *g = reads->grants; g < reads->grants + reads->n_grants; g++)
		at_us = mg_earlier(at_us, g->starting_us != 0 ? node->now_us : g->until_us);
	return at_us;
}

bool
mg_grants_is_willing(const mg_node *node, int i, bool at_any_distance)
{
	int64_t		margin_us = shares_segment(node, i) ? SAME_SEGMENT_US : OTHER_SEGMENT_US;

	return mg_state_is_synced(node->state) && node->reads.n_grants < MG_PEERS_MAX &&
		node->now_us >= node->reads.refused_until_us[i] &&
		(at_any_distance ||
		 node->peers[i].line.base_us <= 2 * mg_grants_commit_us(node) + margin_us);
}

/* Starts or extends a grant.  The holder learns "floor" with it.  Returns the lease's length. */
int64_t
mg_grants_give(mg_node *node, int i, mg_seqno floor)
{
	mg_read_grant *g = find_grant(node, i);
	int64_t		lease_us = mg_grants_lease_us(node, i);

	if (g == NULL)
	{
		MG_ASSERT(node->reads.n_grants < MG_PEERS_MAX);
		g = &node->reads.grants[node->reads.n_grants++];
		g->view_id = 0;
	}
	if (g->view_id != node->latest.id)
		*g = (mg_read_grant) {.incarnation = node->peers[i].incarnation,
			.view_id = node->latest.id,.epoch = node->latest.epoch,
			.same_segment = shares_segment(node, i),.heard = floor};
	g->granted_us = node->now_us;
	if (lease_us > g->starting_us)
		g->starting_us = lease_us;
	return lease_us;
}

void
mg_grants_on_confirm(mg_node *node, int i, mg_seqno view_id, mg_seqno index)
{
	mg_read_grant *g = find_grant(node, i);

	if (g != NULL && view_id == g->view_id && node->view.epoch <= g->epoch)
		g->heard = mg_max_seqno(g->heard, index);
	else if (g != NULL && view_id > g->view_id)
	{
		*g = node->reads.grants[--node->reads.n_grants];	/* a lease ends with its view */
		node->ack_due = true;	/* a new member may wait for MG_ACK_KNOWS_LEASES */
	}
}

/*
 * Call before a view is delivered.  A new leader reuses the seqnos of the entries that it has
 * dropped, so confirmations from earlier epochs must not count beyond its first view.
 */
void
mg_grants_on_view(mg_node *node, const mg_entry *e)
{
	MG_ASSERT(e->h.type == MG_ENTRY_VIEW);
	for (mg_read_grant *g = node->reads.grants; g < node->reads.grants + node->reads.n_grants; g++)
		if (g->epoch < e->h.epoch && g->heard > e->seqno)
			g->heard = e->seqno;
}

/*
 * The sender of MG_ACK_KNOWS_LEASES has waited for the other holders of its segment.  They thus
 * need to confirm only to the origin, to which they send an acknowledgement anyway.
 */
void
mg_grants_on_ack(mg_node *node, int i, mg_seqno delivered)
{
	mg_reads   *reads = &node->reads;

	if (reads->unknown_until_us != 0 && delivered >= node->latest.id &&
		node->latest.epoch == node->epoch &&
		mg_view_find_incarnation(&node->latest, node->config.incarnation) >= 0)
		reads->unknown_until_us = 0;
	for (mg_read_grant *g = reads->grants; g < reads->grants + reads->n_grants; g++)
		if (g->same_segment && g->incarnation != node->peers[i].incarnation &&
			shares_segment(node, i))
			g->heard = mg_max_seqno(g->heard, delivered);
}

/* An absent member is asked for no grant, so it becomes a new member when it returns. */
static mg_member_id
grantor(const mg_node *node)
{
	return !mg_state_is_synced(node->state) && mg_is_absent(node, node->self) ? 0 : node->self;
}

bool
mg_grants_are_unknown(const mg_node *node)
{
	return grantor(node) == 0 || node->reads.member != node->self ||
		node->reads.unknown_until_us != 0;
}

/*
 * Can the writeset have an effect elsewhere before its origin acknowledges it?  A notification and
 * a veto can.  DDL can notify without an event, and a large writeset is not searched.
 */
static bool
acts_at_delivery(const mg_entry *e)
{
	mg_writeset_opening opening;
	mg_event	event;
	uint64_t	budget = SEARCHED_BYTES;
	bool		done;

	if (mg_writeset_open_begin(&opening, e->payload, e->len, true) != MG_OK ||
		mg_writeset_open_more(&opening, &budget, &done) != MG_OK)
		return false;
	for (uint64_t at = 0; done && mg_writeset_next_event(&opening.ws, &at, &event);)
		if (event.type == MG_EVENT_NOTIFY)
			return true;
	return !done || (opening.ws.header.flags & MG_WS_STATEMENT) != 0 ||
		mg_writeset_is_veto(&opening.ws);
}

static void
await_holder(const mg_node *node, mg_read_grant *g, mg_seqno seqno)
{
	if (g->heard < g->due)
		return;
	g->due = seqno;
	g->due_since_us = node->now_us;
}

bool
mg_grants_allow(mg_node *node, const mg_entry *e)
{
	mg_reads   *reads = &node->reads;

	reads->delays = grantor(node) != 0 && mg_grants_are_unknown(node) && acts_at_delivery(e);
	for (mg_read_grant *g = reads->grants; g < reads->grants + reads->n_grants; g++)
		if (g->heard < e->seqno && (g->same_segment || acts_at_delivery(e)))
		{
			await_holder(node, g, e->seqno);
			reads->delays = true;
		}
	if (!reads->delays && reads->n_grants > 0 && e->h.origin == node->self &&
		!mg_is_batched(node, e->seqno))
		node->ack_due = true;	/* the holders' readers wait for this delivery */
	return !reads->delays;
}

mg_seqno
mg_grants_announced(const mg_node *node)
{
	const mg_reads *reads = &node->reads;
	mg_seqno	low = mg_grants_are_unknown(node) ? 0 : UINT64_MAX;

	for (const mg_read_grant *g = reads->grants; g < reads->grants + reads->n_grants; g++)
		if (g->heard < reads->own_last && g->heard < low)
			low = g->heard;
	return low;
}

/* Holders in other segments need no such rule, because they make every acknowledgement urgent. */
static uint32_t
direct_holders(const mg_node *node)
{
	uint32_t	peers = 0;

	for (int i = 0; i < node->n_peers && node->reads.n_grants > 0; i++)
	{
		const mg_peer *p = &node->peers[i];

		if (p->kind == MG_PEER_MEMBER && mg_line_is_slow(&p->line) &&
			p->segment == node->config.segment && mg_grants_has_holder(node, i))
			peers |= UINT32_C(1) << i;
	}
	return peers;
}

/*
 * Must this process keep its grant, although that has expired?  No other node examines the leader's
 * writesets, so its grant lasts until it reports the end of its lease or is no longer heard.
 */
static bool
keeps_grant(const mg_node *node, uint64_t incarnation)
{
	int			i = mg_peer_of_incarnation(node, incarnation);

	return i >= 0 && mg_clocks_peer_may_hold(&node->clocks, i, incarnation) &&
		node->peers[i].member == node->leader && mg_member_is_heard(node, node->leader);
}

void
mg_grants_round(mg_node *node)
{
	mg_reads   *reads = &node->reads;

	/* The owner reads its clock before the frames, so only a later reading can start a grant. */
	if (reads->member != grantor(node))
	{
		reads->member = grantor(node);
		reads->member_us = node->now_us;
		reads->unknown_until_us = node->latest.id > 1 ? INT64_MAX : 0;	/* 1: a new cluster */
	}
	else if (reads->unknown_until_us == INT64_MAX && node->now_us > reads->member_us)
		reads->unknown_until_us = node->now_us + MG_GRANT_MAX_US;
	else if (reads->unknown_until_us != 0 && node->now_us >= reads->unknown_until_us)
	{
		reads->unknown_until_us = 0;
		node->more_to_deliver = node->more_to_deliver || reads->delays;
	}
	reads->delays = reads->delays && node->delivered < node->appended && mg_active(node);
	reads->cleared_view = mg_grants_are_unknown(node) ? 0 : reads->view_id;

	for (uint32_t k = reads->n_grants; k-- > 0;)
	{
		mg_read_grant *g = &reads->grants[k];
		int			i = g->heard < g->due ? mg_peer_of_incarnation(node, g->incarnation) : -1;

		if (g->starting_us != 0 && node->now_us > g->granted_us)
		{
			int64_t		until_us = node->now_us + MG_GRANT_US(g->starting_us);

			g->until_us = until_us > g->until_us ? until_us : g->until_us;
			g->starting_us = 0;
		}
		if (i >= 0 && node->now_us - g->due_since_us > mg_grants_lease_us(node, i) * 2 / 3)
			reads->refused_until_us[i] =
				node->now_us + REFUSED_LEASES * mg_grants_lease_us(node, i);
		await_holder(node, g, reads->own_last);

		/* A holder in another segment confirms when it hears of a quorum. */
		if (!g->same_segment && (node->ack_urgent != 0 || node->ack_lazy_us != 0))
			node->ack_due = true;
		if (node->now_us >= g->until_us && keeps_grant(node, g->incarnation))
			g->until_us = node->now_us + KEPT_GRANT_US;
		if (g->starting_us == 0 && node->now_us >= g->until_us)
		{
			*g = reads->grants[--reads->n_grants];
			node->more_to_deliver = node->more_to_deliver || reads->delays;
		}
		else if (g->view_id < reads->view_id)
			reads->cleared_view = 0;
	}
	reads->direct = direct_holders(node);
}
