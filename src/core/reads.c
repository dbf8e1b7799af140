/*
 * core/reads.c - see reads.h.
 *
 * Read index.  The reader's node asks the data members directly.  It needs the leader's last
 * seqno, and answers in the same epoch and view from members that could deliver an entry together.
 * These intersect every election, so no later leader existed when the ticket was taken.  This is
 * Raft's ReadIndex (Ongaro 2014, section 6.4), except that the reader collects the quorum.
 *
 * Lease.  The same request asks each data member for a grant (read_grants.c).  The holder counts
 * its lease from before the request, and the grantor from after it.  The holder confirms a seqno by
 * raising its lease index to it.  That is safe at any time, but its readers then wait for the
 * entry, so it confirms as late as the origin can afford.  A lease ends with its view, because a
 * new leader may have dropped confirmed entries.
 */
#include "core/reads.h"

#include "core/group/group.h"
#include "core/keytable.h"

#define ASK_OVERLAP_US	2000	/* new tickets wait this long for the request in flight */
#define ASK_AGAIN_US	20000
#define PATIENCE_MIN_US	2000	/* a holder's slow disk delays commits by this much at most */
#define RENEWALS		3		/* in the time of one lease */
#define RENEWAL_SLACK_US 15000	/* a busy node's renewal waits this long for a broadcast */
#define RENEWAL_BATCHES	4		/* a renewal joins the batches while so many intervals are left */
#define RECENT_LEASES	8		/* readers and answers are recent for so many lease times */

_Static_assert(MG_PEERS_MAX <= 32 && MG_MEMBERS_MAX <= 32, "sets of peers and members are words");

typedef enum read_offer
{
	OFFER_NONE = 0,
	OFFER_WILLING,
	OFFER_GRANTED
} read_offer;

/* The last byte of MG_READ_ASK. */
typedef enum read_wish
{
	WISH_INDEX = 0,
	WISH_LEASE,
	WISH_RENEWAL				/* no reader waits, so the answer may travel with a batch */
} read_wish;

static bool
takes_reads(const mg_node *node, int i)
{
	return i >= 0 && node->peers[i].kind == MG_PEER_MEMBER &&
		node->peers[i].role == MG_ROLE_DATA && node->peers[i].spoke;
}

static void
on_ask(mg_node *node, int i, mg_reader *r)
{
	uint64_t	holder = node->peers[i].incarnation;
	uint64_t	ticket = mg_read_u64(r);
	uint64_t	asked_us = mg_read_u64(r);
	mg_seqno	view_id = mg_read_u64(r);
	bool		at_any_distance = mg_read_u64(r) != 0;
	uint8_t		wish = mg_read_u8(r);
	mg_seqno	floor = mg_max_seqno(node->delivered, node->judging.seqno);
	uint64_t	words[] = {holder, ticket, asked_us, node->latest.id, node->ordered, floor};
	read_offer	offer = OFFER_NONE;

	if (!mg_message_is_whole(node, r))
		return;
	if (view_id == node->latest.id && mg_grants_is_willing(node, i, at_any_distance))
		offer = wish != WISH_INDEX ? OFFER_GRANTED : OFFER_WILLING;
	mg_reads_put(node, i, wish == WISH_RENEWAL, MG_READ_ANSWER, words,
				 sizeof(words) / sizeof(words[0]), (uint8_t) offer,
				 offer == OFFER_GRANTED ? mg_grants_give(node, i, floor) : 0);
}

/* ---- as a reader ---- */

/* Answers count only while the newest view is delivered and belongs to the current epoch. */
static bool
view_is_settled(const mg_node *node)
{
	return mg_state_is_synced(node->state) && mg_active(node) && !mg_grants_are_unknown(node) &&
		node->view.id == node->latest.id && node->view.epoch == node->epoch &&
		mg_view_find(&node->view, node->self) >= 0 && mg_view_find(&node->view, node->leader) >= 0;
}

static void
follow_view(mg_node *node)
{
	mg_reads   *reads = &node->reads;
	int			self;

	if (reads->view_id == node->view.id)
		return;
	reads->view_id = node->view.id;
	memset(reads->answers, 0, sizeof(reads->answers));
	reads->asked = 0;

	/* This covers the commits of former members and of earlier generations. */
	reads->status.lease_index = reads->known = node->view.id;
	reads->status.lease_until_us = 0;

	self = mg_view_find(&node->view, node->self);
	reads->segment = 0;
	reads->has_other_segments = false;
	for (uint32_t m = 0; self >= 0 && m < node->view.n; m++)
		if (node->view.members[m].segment == node->view.members[self].segment)
			reads->segment |= UINT32_C(1) << m;
		else if (node->view.members[m].role == MG_ROLE_DATA)
			reads->has_other_segments = true;
}

static uint32_t
member_bit(const mg_node *node, mg_member_id id)
{
	int			position = mg_view_find(&node->view, id);

	MG_ASSERT(position >= 0);
	return UINT32_C(1) << position;
}

/* "members" has one bit for each position in the view. */
static bool
can_answer(const mg_node *node, uint32_t members)
{
	return (members & member_bit(node, node->leader)) != 0 && mg_quorum_delivers(node, members);
}

static void
count_answers(mg_node *node)
{
	mg_reads   *reads = &node->reads;
	int64_t		until_us = INT64_MAX;

	for (uint32_t m = 0; m < node->view.n; m++)
	{
		const mg_read_answer *a = &reads->answers[m];
		uint32_t	members = 0;

		if (node->view.members[m].role != MG_ROLE_DATA)
			continue;
		if (a->lease_until_us < until_us)
			until_us = a->lease_until_us;
		if (a->ticket <= reads->status.answered)
			continue;
		for (uint32_t o = 0; o < node->view.n; o++)
			if (reads->answers[o].ticket >= a->ticket)
				members |= UINT32_C(1) << o;
		if (can_answer(node, members))
		{
			reads->status.answered = a->ticket;
			reads->status.index = reads->leader_index;
		}
	}
	if (until_us != INT64_MAX && until_us > reads->status.lease_until_us)
		reads->status.lease_until_us = until_us;
}

static void
take_answer(mg_node *node, mg_member_id from, uint64_t ticket, mg_seqno ordered, bool is_willing,
			int64_t lease_until_us)
{
	int			position = mg_view_find(&node->view, from);
	mg_read_answer *a;

	MG_ASSERT(position >= 0 && node->reads.view_id == node->view.id);
	MG_ASSERT(ticket <= node->reads.status.wanted);
	a = &node->reads.answers[position];
	if (ticket > a->ticket && from == node->leader)
		node->reads.leader_index = ordered;
	if (ticket > a->ticket)
		a->ticket = ticket;
	a->willing_until_us = is_willing ? node->now_us + RECENT_LEASES * node->reads.lease_us : 0;
	if (lease_until_us > a->lease_until_us)
		a->lease_until_us = lease_until_us;
	count_answers(node);
}

static void
on_answer(mg_node *node, int i, mg_reader *r)
{
	mg_reads_status *status = &node->reads.status;
	mg_member_id from = node->peers[i].member;
	uint64_t	asker = mg_read_u64(r);
	uint64_t	ticket = mg_read_u64(r);
	uint64_t	asked_us = mg_read_u64(r);
	mg_seqno	view_id = mg_read_u64(r);
	mg_seqno	ordered = mg_read_u64(r);
	mg_seqno	floor = mg_read_u64(r);
	uint8_t		offer = mg_read_u8(r);
	uint64_t	lease_us = offer == OFFER_GRANTED ? mg_read_u64(r) : 0;

	if (offer > OFFER_GRANTED || lease_us > MG_LEASE_MAX_US)
		r->bad = true;
	if (!mg_message_is_whole(node, r) || asker != node->config.incarnation ||
		ticket > status->wanted || asked_us > (uint64_t) node->now_us || !view_is_settled(node) ||
		view_id != node->view.id || from == node->self || mg_view_find(&node->view, from) < 0)
		return;
	follow_view(node);
	if (offer == OFFER_GRANTED)
		status->lease_index = mg_max_seqno(status->lease_index, floor);
	node->reads.known = mg_max_seqno(node->reads.known, status->lease_index);
	take_answer(node, from, ticket, ordered, offer != OFFER_NONE,
				lease_us != 0 ? (int64_t) (asked_us + lease_us) : 0);
}

/*
 * Grants slow their grantors down, so they are requested only if all are likely to be given.  A
 * node that is about to leave, or whose log lags, could not confirm, and would stall all commits.
 */
static bool
lease_is_promising(const mg_node *node)
{
	for (uint32_t m = 0; m < node->view.n; m++)
		if (node->view.members[m].role == MG_ROLE_DATA &&
			node->now_us >= node->reads.answers[m].willing_until_us)
			return false;
	return !node->leave_asked && node->stop_us == 0 && !node->clocks.is_barred &&
		node->ordered >= node->reads.leader_index;
}

static void
ask(mg_node *node)
{
	mg_reads   *reads = &node->reads;
	uint64_t	ticket = reads->status.wanted;
	uint64_t	words[] = {ticket, (uint64_t) node->now_us, node->view.id, reads->at_any_distance};
	bool		lease = node->now_us < reads->renew_until_us && lease_is_promising(node);
	bool		leader_only = node->now_us >= reads->read_until_us &&
		can_answer(node, member_bit(node, node->self) | member_bit(node, node->leader));
	bool		can_wait = lease && reads->status.answered == ticket &&
		reads->status.lease_until_us - node->now_us > RENEWAL_BATCHES * node->config.batch_us;
	uint8_t		wish = can_wait ? WISH_RENEWAL : lease ? WISH_LEASE : WISH_INDEX;

	reads->lease_us = MG_LEASE_MAX_US;
	for (uint32_t m = 0; m < node->view.n; m++)
	{
		mg_member_id id = node->view.members[m].id;
		int			i = mg_peer_of_member(node, id);

		if (!takes_reads(node, i))
			continue;
		if (mg_grants_lease_us(node, i) < reads->lease_us)
			reads->lease_us = mg_grants_lease_us(node, i);
		if (!leader_only || id == node->leader)
			mg_reads_put(node, i, can_wait, MG_READ_ASK, words, sizeof(words) / sizeof(words[0]),
						 wish, 0);
	}
	mg_clocks_ask(node, lease, can_wait);
	if (lease)
	{
		reads->confirm_until_us = node->now_us + 2 * MG_GRANT_MAX_US;
		reads->patience_us = mg_grants_commit_us(node) / 2;
		if (reads->patience_us < PATIENCE_MIN_US)
			reads->patience_us = PATIENCE_MIN_US;
	}
	reads->asked = ticket;
	reads->asked_us = node->now_us;
	take_answer(node, node->self, ticket, node->ordered, true,
				lease ? node->now_us + MG_LEASE_MAX_US : 0);
}

static bool
is_time_to_ask(const mg_node *node)
{
	const mg_reads *reads = &node->reads;
	int64_t		since_us = node->now_us - reads->asked_us;
	bool		expects_broadcast = node->out_all.len == 0 && !node->ack_due &&
		node->now_us - node->last_ack_us < RENEWAL_SLACK_US && !mg_batch_is_recent(node);

	if (reads->status.answered == reads->status.wanted)
		return node->now_us < reads->renew_until_us &&
			since_us >= reads->lease_us / RENEWALS + (expects_broadcast ? RENEWAL_SLACK_US : 0);
	MG_ASSERT(reads->status.answered < reads->status.wanted);
	return reads->status.answered >= reads->asked ||
		since_us >= (reads->status.wanted > reads->asked ? ASK_OVERLAP_US : ASK_AGAIN_US);
}

/* ---- as a holder ---- */

static bool
confirms(const mg_node *node)
{
	return node->now_us < node->reads.confirm_until_us && mg_active(node);
}

/* The confirmation travels with an acknowledgement, and goes to all if there are other segments. */
static void
confirm_entry(mg_node *node, mg_seqno seqno)
{
	node->reads.known = seqno;
	mg_ack_wanted(node, seqno);
	node->ack_due = node->ack_due || node->reads.has_other_segments;
}

/*
 * Is this node's flush of the entry no reason to delay the confirmation?  That is so if the node is
 * no partner.  It is also so for a follower's entry on a follower with direct holders: the flushes
 * of the leader and the origin can make a quorum before this node's could be reported.
 */
static bool
confirms_on_arrival(const mg_node *node, const mg_entry *e)
{
	MG_ASSERT(e->seqno <= node->appended);
	return !mg_is_partner(node, e->seqno) ||
		(node->reads.direct != 0 && !node->leading && e->h.origin != node->leader);
}

/*
 * An entry is confirmed when it is agreed.  Another node's entry is confirmed earlier in two cases.
 * If this segment is a quorum, agreement follows the flush at once, so the flush's acknowledgement
 * serves.  And after half a round trip, the origin would begin to wait for this node alone.
 * Direct holders need the origin's confirmation too, so it then treats its own entries alike.
 */
static void
confirm_entries(mg_node *node)
{
	mg_reads   *reads = &node->reads;
	mg_seqno	flushed = mg_quorum_delivers(node, reads->segment) ? node->flushed : 0;

	reads->known = mg_max_seqno(reads->known, node->delivered);
	for (mg_seqno s = reads->known + 1; s <= node->ordered && !reads->ages; s++)
	{
		const mg_entry *e = mg_entry_at(node, s);
		bool		is_awaited = e->h.origin != node->self || reads->direct != 0;
		bool		is_done = s <= flushed || (s <= node->appended && confirms_on_arrival(node, e));

		if ((is_awaited && (is_done || node->now_us - e->since_us >= reads->patience_us)) ||
			(s <= node->appended && mg_quorum_has(node, e)))
			confirm_entry(node, s);
		else
			reads->ages = is_awaited;
	}
}

/* ---- entry points ---- */

void
mg_reads_want(mg_node *node, const mg_input *in)
{
	mg_reads   *reads = &node->reads;
	bool		is_repeated = node->now_us < reads->read_until_us;

	if (in->seqno > reads->status.wanted)
		reads->status.wanted = in->seqno;
	reads->at_any_distance = in->flags != 0;
	if (!in->up)
		return;
	reads->read_until_us = node->now_us +
		(reads->lease_us != 0 ? RECENT_LEASES * reads->lease_us : MG_LEASE_MAX_US);
	if (is_repeated)			/* an isolated read is not worth a lease */
		reads->renew_until_us = reads->read_until_us;
}

void
mg_reads_receive(mg_node *node, int i, mg_reader *r)
{
	uint8_t		kind = mg_read_u8(r);

	if (!takes_reads(node, i) || node->self == 0 || mg_is_arbitrator(node))
		return;
	if (kind == MG_READ_ASK)
		on_ask(node, i, r);
	else if (kind == MG_READ_ANSWER)
		on_answer(node, i, r);
	else if (kind == MG_READ_CONFIRM)
	{
		mg_seqno	view_id = mg_read_u64(r);
		mg_seqno	index = mg_read_u64(r);

		if (mg_message_is_whole(node, r))
			mg_grants_on_confirm(node, i, view_id, index);
	}
	else if (kind == MG_READ_CLOCK_QUESTION)
		mg_clocks_on_question(node, i, r);
	else if (kind == MG_READ_CLOCK_ANSWER)
		mg_clocks_on_answer(node, i, r);
	else
		r->bad = true;
}

bool
mg_reads_may_deliver(mg_node *node, const mg_entry *e)
{
	if (e->h.type == MG_ENTRY_VIEW)
		mg_grants_on_view(node, e);
	if (e->h.type != MG_ENTRY_WRITESET || e->seqno <= node->position)
		return true;
	if (confirms(node) && e->seqno > node->reads.known)
		confirm_entry(node, e->seqno);
	return mg_grants_allow(node, e);
}

void
mg_reads_round(mg_node *node)
{
	if (mg_is_arbitrator(node))
		return;
	follow_view(node);
	mg_grants_round(node);
	mg_clocks_round(node);
	if (is_time_to_ask(node) && view_is_settled(node))
		ask(node);
	node->reads.ages = false;
	if (confirms(node))
		confirm_entries(node);
}

void
mg_reads_confirm(mg_node *node)
{
	mg_reads   *reads = &node->reads;
	uint64_t	words[] = {reads->view_id, reads->known};
	bool		to_all = node->out_all.len > 0;

	if (!confirms(node) || node->self == 0)
		return;
	MG_ASSERT(reads->known >= reads->status.lease_index);
	for (int i = -1; i < (to_all ? 0 : node->n_peers); i++)
		if (to_all || (takes_reads(node, i) && node->peers[i].out.len > 0))
		{
			reads->status.lease_index = reads->known;
			mg_reads_put(node, i, false, MG_READ_CONFIRM, words, 2, 0, 0);
		}
}

bool
mg_reads_wants_tick(const mg_node *node)
{
	const mg_reads *reads = &node->reads;

	return node->self != 0 &&
		(reads->ages || mg_clocks_wants_tick(node) ||
		 (reads->status.answered < reads->status.wanted && view_is_settled(node)));
}

mg_reads_status
mg_node_reads(const mg_node *node)
{
	mg_reads_status status = node->reads.status;

	if (node->clocks.is_barred)
		status.lease_until_us = 0;
	status.announced = mg_grants_announced(node);
	return status;
}
