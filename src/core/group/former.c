/*
 * core/group/former.c - a node tells another that it is no member any more, or hears
 * that of itself.
 *
 * Only members with data are believed. The word of an arbitrator makes a node doubt,
 * and it does not vote until a member with data knows it.
 */
#include "core/group/group.h"

#include <stdio.h>

#define OTHER_HISTORY_TIMEOUTS	3	/* in units of the suspect timeout */

#define OLD_COPY "other members have seen a later restart of this member: this node was started from an old copy of its disk"
#define ROLLED_BACK "this node has lost what it acknowledged before its restart: its disk was rolled back"

/*
 * Out of the view for good, as far as this node knows: an arbitrator has its view
 * before that is agreed, and the word of who is taken out may still be needed.
 * After a crash a node can know of a view as agreed whose place it has not reached
 * again.
 */
bool
mg_member_is_over(const mg_node *node, mg_member_id id)
{
	if (mg_is_arbitrator(node) && node->view.members_id > node->heard_delivered)
		return false;
	return node->view.n > 0 && id < node->view.next_member_id && mg_view_find_voter(&node->latest, id) < 0 &&
		(mg_view_find_voter(&node->view, id) < 0 || !mg_is_joint(node)) && node->state != MG_STATE_OPEN;
}

void
mg_put_reply_head(mg_node *node, int i, uint8_t kind, const char *whom)
{
	MG_ASSERT(i >= 0 && i < MG_PEERS_MAX);
	mg_buf_put_text(&node->peers[i].out, node->config.address);
	mg_buf_put_u8(&node->peers[i].out, kind);
	mg_buf_put_text(&node->peers[i].out, whom);
}

/* Whom to ask instead. */
void
mg_put_redirect(mg_node *node, int i)
{
	int			l = mg_peer_of_member(node, node->leader);
	size_t		mark;

	if (l < 0 || !mg_active(node))
		return;					/* nobody leads: the asker tries again */
	mark = mg_msg_peer(node, i, MG_MSG_JOIN_REPLY);
	mg_put_reply_head(node, i, 1, node->peers[l].address);
	mg_msg_end(&node->peers[i].out, mark);
}

void
mg_put_not_member(mg_node *node, int i, mg_member_id whom, mg_no_member why, uint64_t incarnation)
{
	size_t		mark = mg_msg_peer(node, i, MG_MSG_NOT_MEMBER);
	mg_buf	   *b = &node->peers[i].out;

	mg_buf_put_u8(b, (uint8_t) why);
	mg_buf_put_u64(b, node->view.id);
	mg_buf_put_u32(b, whom);
	mg_buf_put_u64(b, incarnation);
	mg_msg_end(b, mark);
	if (mg_is_arbitrator(node))
		mg_put_redirect(node, i);	/* only members with data are believed */
}

static bool
takes_its_end(const mg_node *node)
{
	return node->self != 0 && !node->leading &&
		(mg_state_is_synced(node->state) || node->state == MG_STATE_NON_PRIMARY || node->state == MG_STATE_JOINED);
}

static void
is_no_member(mg_node *node, const char *why, bool old_copy)
{
	if (old_copy)
		memset(node->lives, 0, sizeof(node->lives));	/* it cannot speak for that member: mg_former_self */
	if (node->leave_asked)
	{
		/* The view without this node was made, its word of it got lost. */
		mg_own_submissions_unknown(node);
		mg_is_out(node);
	}
	else
		mg_give_up_membership(node, why);
}

void
mg_doubt_ends(mg_node *node, const char *why)
{
	if (node->doubted_by == 0)
		return;
	node->doubted_by = 0;
	mg_fx_log(node, "group: this node resumes voting: %s", why);
	if (node->state == MG_STATE_NON_PRIMARY)
		mg_node_shift(node, node->state, MG_REASON_SEARCHING);
}

/*
 * An arbitrator says that this node is no member any more.  It may be the only one left who
 * knows that this disk is an old copy, or its key is in wrong hands.  So its word takes
 * nobody out: a node that has just started gives no vote and leads nobody until members with
 * data have answered.  An arbitrator that had left before can know of nothing later.  A node
 * that has been in the primary component since it started is no old copy, and quorums see to
 * the rest.
 */
static void
doubt(mg_node *node, const mg_frame_header *fh)
{
	int			i = mg_peer_of_member(node, fh->member);
	char		why[MG_REASON_BYTES_MAX];

	if (fh->member == 0 || !node->resumed || node->state != MG_STATE_NON_PRIMARY || node->doubted_by != 0 ||
		mg_member_is_over(node, fh->member) || mg_quorum_knows_self(node))
		return;
	MG_ASSERT(!node->leading);
	node->doubted_by = fh->member;
	node->electing = MG_VOTE_NONE;
	snprintf(why, sizeof(why), "%s%.64s%s reports that this disk is an old copy or that this node was evicted: waiting for a member with data (if none will ever answer, call mgrepl.bootstrap(force => true))",
			 i >= 0 ? "arbitrator \"" : "an arbitrator", i >= 0 ? node->peers[i].name : "", i >= 0 ? "\"" : "");
	mg_node_shift(node, node->state, why);
}

void
mg_on_not_member(mg_node *node, const mg_frame_header *fh, mg_reader *r)
{
	uint8_t		why = mg_read_u8(r);
	uint64_t	view_id = mg_read_u64(r);
	mg_member_id whom = mg_read_u32(r);
	uint64_t	incarnation = mg_read_u64(r);

	if (!mg_message_is_whole(node, r) || whom != node->self || !takes_its_end(node))
		return;
	if (why == MG_NO_MEMBER_VIEW && view_id <= node->view.id && fh->epoch <= node->promised)
		return;
	if (why >= MG_NO_MEMBER_EARLIER_LIFE && incarnation != node->config.incarnation)
		return;					/* said to a process before this one */
	if (why == MG_NO_MEMBER_ABSENT)
	{
		if (!fh->votes_only && !mg_is_arbitrator(node))
			mg_end_generation(node, true);
		return;
	}
	if (fh->votes_only)
	{
		doubt(node, fh);
		return;
	}
	is_no_member(node, why == MG_NO_MEMBER_VIEW ? "the cluster continued without this node" :
				 why == MG_NO_MEMBER_LOG ? "no member's log reaches back to what this node needs" :
				 why == MG_NO_MEMBER_ROLLED_BACK ? ROLLED_BACK : OLD_COPY, why >= MG_NO_MEMBER_EARLIER_LIFE);
}

/*
 * The newest view of peer i holds this member in that life.  False: that was no process of
 * this disk, which has so lost what was promised and held since then.  The node is no
 * member any more, if the peer has data.  That others hear an earlier life no longer
 * (mg_on_earlier_life) is not enough: an old copy counts its lives up, too.
 */
bool
mg_on_own_life(mg_node *node, const mg_frame_header *fh, int i, uint32_t life, uint64_t incarnation)
{
	bool		was_own = mg_life_was_own(node, life, incarnation);

	if (!takes_its_end(node))
		return true;
	if (fh->votes_only)
	{
		if (!was_own)
			doubt(node, fh);
		return was_own;
	}
	if (!was_own)
	{
		is_no_member(node, OLD_COPY, true);
		return false;
	}
	if (i >= 0)
		node->peers[i].knows_self = true;
	if (mg_quorum_knows_self(node))
		mg_doubt_ends(node, "members with data have confirmed its membership");
	return true;
}

/* The first word of a new life about its promise and its log must cover what the member has acknowledged. */
static void
compare_with_vouched(mg_node *node, const mg_frame_header *fh, mg_vouched *v, uint64_t promised, mg_seqno held)
{
	/* Only the leader of a later epoch can have truncated its log. */
	v->broken = promised < v->epoch || (promised == v->epoch && held < v->flushed);
	v->life = fh->life;
	if (v->broken)
		mg_fx_log(node, "group: the disk of %s was rolled back: it acknowledged seqno %llu in epoch %llu, and has restarted at seqno %llu in epoch %llu",
				  mg_member_label(node, NULL, fh->member).text, (unsigned long long) v->flushed,
				  (unsigned long long) v->epoch, (unsigned long long) held, (unsigned long long) promised);
}

/*
 * A disk that is rolled back to a moment of its last life counts its lives correctly.  Only
 * its acknowledgements, which this process remembers, give it away.  True if the message must
 * not count: the disk was rolled back, or it is a vote that precedes the comparison.  That vote
 * is only delayed, because a member without a leader keeps asking for votes itself.
 *
 * A transfer of the leadership must not wait for that.  Data members acknowledge to each other, so
 * the successor has compared them already.  An arbitrator acknowledges only to the leader, so its
 * promise is taken from its reply to the pre-vote that begins each transfer.
 */
bool
mg_may_be_rolled_back(mg_node *node, const mg_frame_header *fh, int i, mg_msg_type type, mg_reader body)
{
	mg_vouched *v;
	bool		is_new;

	if ((type != MG_MSG_ACK && type != MG_MSG_VOTE_REQUEST && type != MG_MSG_VOTE_REPLY) || i < 0 ||
		node->self == 0 || node->peers[i].kind != MG_PEER_MEMBER || node->peers[i].member != fh->member)
		return false;
	v = &node->peers[i].vouched;

	/* If others have elected it, to ignore it would only cut this node off. */
	if (v->member != fh->member || ((fh->flags & MG_FRAME_LEADING) != 0 && (v->broken || fh->life > v->life)))
		*v = (mg_vouched) {.member = fh->member};
	is_new = v->epoch != 0 && fh->life > v->life && !v->broken;
	if (type == MG_MSG_ACK)
	{
		mg_seqno	held = mg_read_u64(&body);
		mg_seqno	flushed = mg_read_u64(&body);

		if (node->peers[i].role == MG_ROLE_ARBITRATOR)
			flushed = 0;		/* it has no log */
		if (is_new && !body.bad)
			compare_with_vouched(node, fh, v, fh->epoch, held);
		if (!v->broken && !body.bad && (fh->epoch > v->epoch || (fh->epoch == v->epoch && flushed > v->flushed)))
			*v = (mg_vouched) {.member = fh->member,.life = fh->life,.epoch = fh->epoch,.flushed = flushed};
	}
	else if (is_new)
	{
		uint64_t	promised;
		mg_seqno	held;
		uint8_t		kind;

		(void) mg_read_u64(&body);	/* the epoch of the vote */
		kind = mg_read_u8(&body);
		if (type == MG_MSG_VOTE_REPLY)
		{
			bool		granted = mg_read_u8(&body) != 0;

			/*
			 * A reply does not give the end of the log, so it suffices only for an arbitrator.  It
			 * must answer a pre-vote, because a real vote has already raised the promise.
			 */
			if (node->peers[i].role != MG_ROLE_ARBITRATOR || kind != MG_VOTE_ASKING)
				return granted;
		}
		promised = mg_read_u64(&body);
		(void) mg_read_u64(&body);
		held = mg_read_u64(&body);
		if (!body.bad)
			compare_with_vouched(node, fh, v, promised, held);
	}
	if (v->broken)
		mg_put_not_member(node, i, fh->member, MG_NO_MEMBER_ROLLED_BACK, fh->incarnation);
	return v->broken;
}

/*
 * Gives up the identity, because the cluster continues from older disks.  The request to join then
 * shows which of this node's transactions the cluster lacks.  It compares only the data, so the
 * agreed entries of the log are delivered first.  That can take several calls.
 */
void
mg_leave_history(mg_node *node, const char *why)
{
	MG_ASSERT(node->self != 0 && !mg_is_arbitrator(node));
	node->other_history.drains_log = true;
	mg_deliver_ready(node, UINT32_MAX);
	node->other_history.drains_log = false;
	if (node->self != 0 && node->state != MG_STATE_INCONSISTENT &&
		(node->delivered >= node->stamped_upto || node->committed >= node->delivered || node->stuck != 0))
		mg_give_up_membership(node, why);
}

/*
 * Detects a leader that a quorum of rolled-back disks has elected.  This node would ignore it
 * forever, because it knows a later generation of that member ("is_stale"), a later epoch, or
 * another leader of that epoch.  Delayed frames look the same, but do not keep arriving.
 *
 * Returns true if the frame needs no further handling.
 */
bool
mg_meets_other_history(mg_node *node, const mg_frame_header *fh, bool is_stale)
{
	int64_t		timeout_us = node->config.suspect_us;

	if (node->state != MG_STATE_NON_PRIMARY || node->self == 0 || mg_is_arbitrator(node) ||
		(fh->flags & MG_FRAME_LEADING) == 0 || fh->votes_only || fh->member == node->self ||
		fh->cluster_hash != node->cluster_hash || node->no_leader_us == 0)
		return false;
	if (!is_stale && fh->epoch >= mg_epoch_of(node, node->delivered) &&
		!mg_history_differs(node, fh->epoch, fh->incarnation))
		return false;
	if (node->config.wan_suspect_us > timeout_us)
		timeout_us = node->config.wan_suspect_us;
	if (timeout_us < 4 * MG_ELECT_RETRY_US)
		timeout_us = 4 * MG_ELECT_RETRY_US; /* that leader may only answer requests for votes */
	if (node->other_history.incarnation != fh->incarnation || node->now_us - node->other_history.heard_us > timeout_us)
		node->other_history.since_us = node->now_us;
	node->other_history.incarnation = fh->incarnation;
	node->other_history.heard_us = node->now_us;
	if (node->now_us - node->other_history.since_us < OTHER_HISTORY_TIMEOUTS * timeout_us)
		return false;
	mg_leave_history(node, "the other members continue from older copies of their disks");
	return true;
}

const char *
mg_node_identity_loss(const mg_node *node)
{
	return node->self == 0 ? node->identity_loss : NULL;
}
