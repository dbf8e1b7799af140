/*
 * core/reads.c - see reads.h.
 *
 * Read index.  The reader's node asks the data members directly.  It needs the leader's last
 * seqno, and answers in the same epoch and view from members that could deliver an entry together.
 * These intersect every election, so no later leader existed when the ticket was taken.  This is
 * Raft's ReadIndex (Ongaro 2014, section 6.4), except that the reader collects the quorum.
 *
 * Lease.  Any data member can be an origin, so a lease needs a grant from each of them.  A grant
 * names the grantor's last commit.  Until the grant expires, the grantor announces each later
 * commit, and the holder confirms it from memory.  The holder's disk and appliers therefore delay
 * nobody.  The holder counts its lease from before its request, and the grantor from after it.
 *
 * A new or restarted member does not know which leases exist.  They were all granted before the
 * view that names it was agreed, because a member grants only for its newest view.  It therefore
 * begins with a grant to an unknown holder, which confirms nothing.
 */
#include "core/reads.h"

#include "core/group/group.h"
#include "core/keytable.h"

#define ASK_OVERLAP_US	2000	/* new tickets wait this long for the request in flight */
#define ASK_AGAIN_US	20000
#define NEAR_US			2000	/* a lease adds a round trip to commits, so it must be short ... */
#define NEAR_FOR_US		2000000 /* ... at least once in this time */

_Static_assert(MG_LEASE_US < MG_GRANT_US, "a lease ends before its grants");
_Static_assert(MG_PEERS_MAX <= 32 && MG_MEMBERS_MAX <= 32, "sets of peers and members are words");

typedef enum read_message
{
	READ_ASK = 1,				/* ticket, time, view id, lease index, u8 wants a lease */
	READ_ANSWER,				/* the asker's incarnation, ticket and time; view id, ordered,
								 * own last commit, u8 read_offer */
	READ_ANNOUNCE,				/* own last commit */
	READ_CONFIRM				/* lease index */
} read_message;

typedef enum read_offer
{
	OFFER_NONE = 0,
	OFFER_WILLING,
	OFFER_GRANTED
} read_offer;

static void
put_message(mg_node *node, int i, read_message kind, const uint64_t *words, size_t n, uint8_t last)
{
	size_t		mark = mg_msg_peer(node, i, MG_MSG_READS);
	mg_buf	   *b = &node->peers[i].out;

	mg_buf_put_u8(b, (uint8_t) kind);
	for (size_t k = 0; k < n; k++)
		mg_buf_put_u64(b, words[k]);
	if (kind == READ_ASK || kind == READ_ANSWER)
		mg_buf_put_u8(b, last);
	mg_msg_end(b, mark);
}

static bool
takes_reads(const mg_node *node, int i)
{
	return i >= 0 && node->peers[i].kind == MG_PEER_MEMBER &&
		node->peers[i].role == MG_ROLE_DATA && node->peers[i].spoke;
}

/* ---- as an origin ---- */

static mg_read_grant *
find_grant(mg_reads *reads, uint64_t incarnation)
{
	for (uint32_t g = 0; g < reads->n_grants; g++)
		if (reads->grants[g].incarnation == incarnation)
			return &reads->grants[g];
	return NULL;
}

/* Starts or extends a grant.  "known" is what a new holder learns together with it. */
static bool
grant(mg_node *node, uint64_t incarnation, mg_seqno known)
{
	mg_reads   *reads = &node->reads;
	mg_read_grant *g = find_grant(reads, incarnation);

	if (g == NULL)
	{
		if (incarnation != 0 && reads->n_grants >= MG_PEERS_MAX)
			return false;
		MG_ASSERT(reads->n_grants <= MG_PEERS_MAX); /* the last place is for the unknown holder */
		g = &reads->grants[reads->n_grants++];
		*g = (mg_read_grant) {.incarnation = incarnation,.told = known,.heard = known};
	}
	g->granted_us = node->now_us;
	g->until_us = 0;
	return true;
}

static void
holder_has_heard(mg_node *node, int i, mg_seqno seqno)
{
	mg_read_grant *g = find_grant(&node->reads, node->peers[i].incarnation);

	if (g != NULL && g->incarnation != 0)
		g->heard = mg_max_seqno(g->heard, seqno);
}

static void
on_ask(mg_node *node, int i, mg_reader *r)
{
	uint64_t	holder = node->peers[i].incarnation;
	uint64_t	ticket = mg_read_u64(r);
	uint64_t	asked_us = mg_read_u64(r);
	mg_seqno	view_id = mg_read_u64(r);
	mg_seqno	heard = mg_read_u64(r);
	bool		wants_lease = mg_read_u8(r) != 0;
	mg_seqno	own_last = node->reads.own_last;
	uint64_t	words[] = {holder, ticket, asked_us, node->latest.id, node->ordered, own_last};
	read_offer	offer = OFFER_NONE;

	if (!mg_message_is_whole(node, r))
		return;
	holder_has_heard(node, i, heard);

	/* Once this node is synced, the commits of its earlier generations precede the view. */
	if (mg_state_is_synced(node->state) && view_id == node->latest.id)
		offer = wants_lease && grant(node, holder, own_last) ? OFFER_GRANTED : OFFER_WILLING;
	put_message(node, i, READ_ANSWER, words, sizeof(words) / sizeof(words[0]), (uint8_t) offer);
}

static void
tend_grants(mg_node *node)
{
	mg_reads   *reads = &node->reads;

	if (reads->member != node->self && mg_state_is_synced(node->state))
	{
		reads->member = node->self;
		(void) grant(node, 0, 0);
	}
	for (uint32_t k = reads->n_grants; k-- > 0;)
	{
		mg_read_grant *g = &reads->grants[k];
		int			i;

		/* The owner reads its clock before the frames, so only a later reading is safe. */
		if (g->until_us == 0 && node->now_us > g->granted_us)
			g->until_us = node->now_us + MG_GRANT_US;
		if (g->until_us != 0 && node->now_us >= g->until_us)
		{
			*g = reads->grants[--reads->n_grants];
			continue;
		}
		if (g->incarnation == 0 || g->told >= reads->own_last)
			continue;
		i = mg_peer_of_incarnation(node, g->incarnation);
		if (!takes_reads(node, i) || !mg_active(node))
			continue;
		g->told = reads->own_last;
		put_message(node, i, READ_ANNOUNCE, &g->told, 1, 0);
		node->ack_urgent |= UINT32_C(1) << i;	/* its readers now wait for the delivery */
	}
}

static mg_seqno
announced(const mg_node *node)
{
	const mg_reads *reads = &node->reads;
	mg_seqno	low = UINT64_MAX;

	if (node->self == 0 || reads->member != node->self)
		return 0;
	for (uint32_t g = 0; g < reads->n_grants; g++)
		if (reads->grants[g].heard < reads->own_last && reads->grants[g].heard < low)
			low = reads->grants[g].heard;
	return low;
}

/* ---- as a reader ---- */

/* Answers count only while the newest view is delivered and belongs to the current epoch. */
static bool
view_is_settled(const mg_node *node)
{
	return mg_state_is_synced(node->state) && mg_active(node) && !mg_is_arbitrator(node) &&
		node->view.id == node->latest.id && node->view.epoch == node->epoch &&
		mg_view_find(&node->view, node->self) >= 0 && mg_view_find(&node->view, node->leader) >= 0;
}

static void
follow_view(mg_node *node)
{
	mg_reads   *reads = &node->reads;

	if (reads->view_id == node->view.id)
		return;
	reads->view_id = node->view.id;
	memset(reads->answers, 0, sizeof(reads->answers));
	reads->asked = 0;

	/* This covers the commits of former members and of earlier generations. */
	reads->status.lease_index = mg_max_seqno(reads->status.lease_index, node->view.id);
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
take_answer(mg_node *node, mg_member_id from, uint64_t ticket, int64_t asked_us, mg_seqno ordered,
			read_offer offer)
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
	if (node->now_us - asked_us <= NEAR_US)
		a->near_us = node->now_us;
	if (offer != OFFER_NONE && asked_us > a->willing_us)
		a->willing_us = asked_us;
	if (offer == OFFER_GRANTED && asked_us + MG_LEASE_US > a->lease_until_us)
		a->lease_until_us = asked_us + MG_LEASE_US;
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
	mg_seqno	own_last = mg_read_u64(r);
	uint8_t		offer = mg_read_u8(r);

	if (offer > OFFER_GRANTED)
		r->bad = true;
	if (!mg_message_is_whole(node, r) || asker != node->config.incarnation ||
		ticket > status->wanted || asked_us > (uint64_t) node->now_us || !view_is_settled(node) ||
		view_id != node->view.id || from == node->self || mg_view_find(&node->view, from) < 0)
		return;
	follow_view(node);
	if (offer == OFFER_GRANTED)
		status->lease_index = mg_max_seqno(status->lease_index, own_last);
	take_answer(node, from, ticket, (int64_t) asked_us, ordered, (read_offer) offer);
}

/*
 * Grants slow their grantors down.  They are requested only if all members have just answered,
 * and are near.  A single read, a distant node, or one that receives no answers gets no lease.
 */
static bool
lease_is_promising(const mg_node *node)
{
	for (uint32_t m = 0; m < node->view.n; m++)
	{
		const mg_read_answer *a = &node->reads.answers[m];

		if (node->view.members[m].role == MG_ROLE_DATA &&
			(a->willing_us == 0 || node->now_us - a->willing_us >= MG_LEASE_US ||
			 a->near_us == 0 || node->now_us - a->near_us >= NEAR_FOR_US))
			return false;
	}
	return true;
}

static void
ask(mg_node *node)
{
	mg_reads   *reads = &node->reads;
	uint64_t	ticket = reads->status.wanted;
	uint64_t	words[] = {ticket, (uint64_t) node->now_us, node->view.id,
	reads->status.lease_index};
	bool		lease = reads->wants_lease && lease_is_promising(node);
	bool		leader_only = !reads->wants_lease &&
		can_answer(node, member_bit(node, node->self) | member_bit(node, node->leader));

	for (uint32_t m = 0; m < node->view.n; m++)
	{
		mg_member_id id = node->view.members[m].id;
		int			i = mg_peer_of_member(node, id);

		if (takes_reads(node, i) && (!leader_only || id == node->leader))
			put_message(node, i, READ_ASK, words, sizeof(words) / sizeof(words[0]), lease);
	}
	reads->wants_lease = false;
	reads->asked = ticket;
	reads->asked_us = node->now_us;
	take_answer(node, node->self, ticket, node->now_us, node->ordered,
				lease ? OFFER_GRANTED : OFFER_WILLING);
}

static void
tend_tickets(mg_node *node)
{
	mg_reads   *reads = &node->reads;
	int64_t		since_us = node->now_us - reads->asked_us;

	if (reads->status.answered == reads->status.wanted || !view_is_settled(node))
		return;
	MG_ASSERT(reads->status.answered < reads->status.wanted);
	follow_view(node);
	if (reads->status.answered >= reads->asked ||
		since_us >= (reads->status.wanted > reads->asked ? ASK_OVERLAP_US : ASK_AGAIN_US))
		ask(node);
}

/* ---- entry points ---- */

void
mg_reads_want(mg_node *node, uint64_t ticket, bool lease)
{
	if (ticket > node->reads.status.wanted)
		node->reads.status.wanted = ticket;
	node->reads.wants_lease = node->reads.wants_lease || lease;
}

void
mg_reads_receive(mg_node *node, int i, mg_reader *r)
{
	mg_reads   *reads = &node->reads;
	uint8_t		kind = mg_read_u8(r);
	mg_seqno	seqno;

	if (!takes_reads(node, i) || node->self == 0 || mg_is_arbitrator(node))
		return;
	switch (kind)
	{
		case READ_ASK:
			on_ask(node, i, r);
			break;
		case READ_ANSWER:
			on_answer(node, i, r);
			break;
		case READ_ANNOUNCE:
			seqno = mg_read_u64(r);
			if (!mg_message_is_whole(node, r))
				break;
			reads->status.lease_index = mg_max_seqno(reads->status.lease_index, seqno);
			reads->confirm_to |= UINT32_C(1) << i;
			break;
		case READ_CONFIRM:
			seqno = mg_read_u64(r);
			if (mg_message_is_whole(node, r))
				holder_has_heard(node, i, seqno);
			break;
		default:
			r->bad = true;
			break;
	}
}

void
mg_reads_round(mg_node *node)
{
	mg_reads   *reads = &node->reads;

	for (int i = 0; reads->confirm_to != 0; i++, reads->confirm_to >>= 1)
		if ((reads->confirm_to & 1) != 0 && takes_reads(node, i))
			put_message(node, i, READ_CONFIRM, &reads->status.lease_index, 1, 0);
	tend_grants(node);
	tend_tickets(node);
}

bool
mg_reads_wants_tick(const mg_node *node)
{
	const mg_reads_status *status = &node->reads.status;

	return status->answered < status->wanted && view_is_settled(node);
}

mg_reads_status
mg_node_reads(const mg_node *node)
{
	mg_reads_status status = node->reads.status;

	/* With durability "memory", the cluster may have lost that entry. */
	if (status.lease_index > node->ordered)
		status.lease_until_us = 0;
	status.announced = announced(node);
	return status;
}
