/*
 * core/group/elect.c - epochs: who leads, and how the others come into step.
 *
 * How: a member that misses the leader first asks whether the others would vote
 * for it (nothing is promised by that, so a node that merely cannot hear
 * disturbs nobody), then for their votes.  A vote is a promise, durable before
 * it is spoken: nothing of an older epoch is acknowledged any more.  It is given
 * to one candidate per epoch, whose log is at least as advanced as the voter's.
 * The winner's log is what counts: LEAD tells where each epoch begins in it, and
 * from that a follower knows where its own log stops being the same.
 *
 * Source: Raft (Ongaro and Ousterhout 2014; pre-vote and leadership transfer in
 * Ongaro's thesis, 2014), viewstamped replication (Liskov and Cowling 2012);
 * the table of epoch beginnings as in Kafka's KIP-101 and KIP-279.
 */
#include "core/group/group.h"

#include <stdio.h>

static uint64_t
chance(mg_node *node, uint64_t n)
{
	node->random += UINT64_C(0x9e3779b97f4a7c15);
	return mg_mix64(node->random) % n;
}

/* Of the member ids of an epoch; 0 if the epochs have outgrown the ids. */
mg_member_id
mg_first_id(uint64_t epoch)
{
	return epoch < UINT32_MAX / MG_IDS_PER_EPOCH ? (mg_member_id) (epoch * MG_IDS_PER_EPOCH) : 0;
}

/* Nobody counts that far ahead: bytes that would use the epochs up. */
bool
mg_epoch_is_absurd(const mg_node *node, uint64_t epoch)
{
	uint64_t	own = node->seen_epoch > node->promised ? node->seen_epoch : node->promised;

	return epoch > own + MG_EPOCH_LEAP_MAX;
}

/* ------------------------------------------------------------------ leading */

/* Where each epoch begins in the own log. */
void
mg_put_epochs(const mg_node *node, mg_buf *b)
{
	mg_buf_put_u32(b, node->n_epochs);
	for (uint32_t k = 0; k < node->n_epochs; k++)
	{
		mg_buf_put_u64(b, node->epochs[k].epoch);
		mg_buf_put_u64(b, node->epochs[k].first);
	}
}

/* Returns how many; at most MG_EPOCHS_MAX. */
uint32_t
mg_read_epochs(mg_reader *r, mg_epoch_start *table)
{
	uint32_t	n = mg_read_u32(r);

	if (n > MG_EPOCHS_MAX)
		r->bad = true;
	for (uint32_t k = 0; k < n && !r->bad; k++)
	{
		table[k].epoch = mg_read_u64(r);
		table[k].first = mg_read_u64(r);
		if (k > 0 && (table[k].epoch <= table[k - 1].epoch || table[k].first <= table[k - 1].first))
			r->bad = true;
	}
	return r->bad ? 0 : n;
}

static bool
is_in(const mg_node *node)
{
	return mg_view_find_voter(&node->latest, node->self) >= 0;
}

/*
 * Where those are that have answered in this epoch.  Members that have moved learn
 * it of each other by the next view; but one that is out makes none, and goes only
 * when they have agreed without it.
 */
static void
put_addresses(const mg_node *node, mg_buf *b)
{
	size_t		at = b->len;
	uint32_t	n = 0;

	mg_buf_put_u32(b, 0);
	for (int i = 0; i < node->n_peers; i++)
		if (node->peers[i].kind == MG_PEER_MEMBER && node->peers[i].acked)
		{
			mg_buf_put_u32(b, node->peers[i].member);
			mg_buf_put_text(b, node->peers[i].address);
			n++;
		}
	mg_buf_set_u32(b, at, n);
}

/* `believe`: whom this node has not heard in this epoch is there. */
void
mg_read_addresses(mg_node *node, mg_reader *r, bool believe)
{
	for (uint32_t n = mg_read_u32(r); n > 0 && !r->bad; n--)
	{
		int			i = mg_peer_of_member(node, mg_read_u32(r));
		char		address[MG_ADDRESS_BYTES_MAX];

		mg_read_text(r, address, sizeof(address));
		if (believe && i >= 0 && !node->peers[i].acked && mg_address_is_valid(address))
			mg_peer_moved(node, i, address);
	}
}

static void
put_lead_body(mg_node *node, mg_buf *b)
{
	MG_ASSERT(node->leading && node->lead_start != 0);
	mg_buf_put(b, node->uuid.bytes, sizeof(node->uuid.bytes));
	mg_buf_put_text(b, node->config.address);
	mg_buf_put_u64(b, node->lead_start);

	/* Arbitrators acknowledge to the leader alone.  One that is out delivers nothing before the others have. */
	mg_buf_put_u64(b, is_in(node) ? node->delivered : mg_agreed(node));
	mg_view_encode(b, &node->latest);
	mg_put_epochs(node, b);
	put_addresses(node, b);
	mg_history_encode(b, &node->history);
}

void
mg_put_lead(mg_node *node, int i)
{
	size_t		mark = mg_msg_peer(node, i, MG_MSG_LEAD);

	put_lead_body(node, &node->peers[i].out);
	mg_msg_end(&node->peers[i].out, mark);
	node->peers[i].lead_us = node->now_us;
}

/*
 * An arbitrator stands for a change of members from then on: so it hears of one
 * only when that is on this node's disk.
 */
void
mg_tell_arbitrators(mg_node *node, bool at_once)
{
	if (!node->leading || node->flushed < node->latest.id)
		return;
	for (int i = 0; i < node->n_peers; i++)
	{
		const mg_peer *p = &node->peers[i];

		if (p->kind == MG_PEER_MEMBER && p->role == MG_ROLE_ARBITRATOR && !mg_peer_is_away(node, i) &&
			(!p->acked || (mg_is_joint(node) ? p->flushed : p->held) < node->latest.id) &&
			(at_once || node->now_us - p->lead_us >= MG_LEAD_REPEAT_US))
			mg_put_lead(node, i);
	}
}

/* Nobody's word of an older epoch counts any more. */
void
mg_begin_epoch(mg_node *node, uint64_t epoch, mg_member_id leader)
{
	mg_send_frames(node);		/* what was said in the old one */
	MG_ASSERT(epoch != 0 && leader != 0);
	node->epoch = epoch;
	node->leader = leader;
	node->leading = leader == node->self;
	node->yields_to = 0;
	node->electing = MG_VOTE_NONE;
	node->wanted_epoch = 0;
	node->elect_at = 0;
	node->no_leader_us = 0;
	node->leader_us = node->now_us;
	if (epoch > node->seen_epoch)
		node->seen_epoch = epoch;
	for (int i = 0; i < node->n_peers; i++)
	{
		mg_peer_forget_acks(&node->peers[i]);
		node->peers[i].progress_us = node->peers[i].commit_us = node->now_us;
		node->peers[i].leaving = node->peers[i].resigns = false;	/* it asks again */
		node->peers[i].admitted = node->peers[i].near = false;
	}
	for (int i = 0; i <= MG_MEMBERS_MAX; i++)
		if (node->origins[i].id != 0 && node->origins[i].id != node->self)
		{
			node->origins[i].open = false;
			node->origins[i].next_msgno = 0;
		}
}

/* Elected, or alone by an operator's word. */
void
mg_become_leader(mg_node *node)
{
	mg_view		view;
	size_t		mark;
	uint64_t	epoch = node->elect_epoch;

	MG_ASSERT(node->promised == epoch && node->voted == node->self);	/* its own vote is on its disk */
	mg_unorder(node, node->appended);
	mg_begin_epoch(node, epoch, node->self);
	mg_history_note(node, epoch, node->config.incarnation);	/* LEAD goes out before the first view */
	if (node->heard_delivered > node->appended)
		node->heard_delivered = node->appended; /* of durability memory, and lost: what comes in its place is agreed anew */
	node->probe = 0;			/* votes are answers */
	node->last_floor = 0;
	node->lead_start = node->ordered + 1;
	node->deciding = 0;
	if (node->state == MG_STATE_NON_PRIMARY)
		node->sync_at = node->lead_start;
	mg_fx_log(node, "group: this node is the leader of epoch %llu, starting at seqno %llu",
			  (unsigned long long) epoch, (unsigned long long) node->lead_start);

	view = node->latest;
	view.joined = view.left = 0;
	view.left_how = MG_LEFT_NOBODY;

	/* The last leader may have given ids in a view that got lost: each epoch has ids of its own. */
	if (view.next_member_id < mg_first_id(epoch))
		view.next_member_id = mg_first_id(epoch);
	for (uint32_t m = 0; m < view.n; m++)
	{
		if (view.members[m].id != node->self)
			continue;

		/* An earlier leader may have named this life before it was told the addresses.  No other node can put them right now. */
		snprintf(view.members[m].address, sizeof(view.members[m].address), "%s", node->config.address);
		snprintf(view.members[m].sql_address, sizeof(view.members[m].sql_address), "%s", node->config.sql_address);
		view.members[m].segment = node->config.segment;
		if (view.members[m].life != node->life)
		{
			view.members[m].life = node->life;
			view.members[m].incarnation = node->config.incarnation;
			view.joined = node->self;
			view.left_how = MG_LEFT_RESTARTED;
		}
	}

	/* Where the epoch begins, then its first entry, in one frame. */
	for (int i = 0; i < node->n_peers; i++)
		node->peers[i].lead_us = node->now_us;
	mark = mg_msg_all(node, MG_MSG_LEAD);
	put_lead_body(node, &node->out_all);
	mg_msg_end(&node->out_all, mark);
	mg_order_view(node, &view);
	mg_fx_add(node, MG_FX_STATE);
}

void
mg_no_leader(mg_node *node, const char *why)
{
	mg_send_frames(node);
	if (node->leading)
		mg_fx_log(node, "group: this node is no longer the leader: %s", why);
	node->leader = 0;
	node->leading = false;
	if (node->no_leader_us == 0)
		node->no_leader_us = node->now_us;
}

/* ------------------------------------------------------------------ elections */

typedef struct known_life
{
	mg_member_id member;		/* 0: not in the sender's view */
	uint32_t	life;
	uint64_t	incarnation;
} known_life;

/*
 * In which life the peer is a member of the newest view, so that an old copy of its disk
 * knows itself.  It is said only to a peer that has been heard.
 */
static void
put_known_life(const mg_node *node, int i, mg_buf *b)
{
	int			m = node->peers[i].kind == MG_PEER_MEMBER ? mg_view_find_voter(&node->latest, node->peers[i].member) : -1;

	if (!node->peers[i].spoke)
		return;
	mg_buf_put_u32(b, m >= 0 ? node->latest.members[m].id : 0);
	mg_buf_put_u32(b, m >= 0 ? node->latest.members[m].life : 0);
	mg_buf_put_u64(b, m >= 0 ? node->latest.members[m].incarnation : 0);
}

static known_life
read_known_life(mg_reader *r)
{
	known_life	k = {0};

	if (mg_reader_left(r) == 0)
		return k;
	k.member = mg_read_u32(r);
	k.life = mg_read_u32(r);
	k.incarnation = mg_read_u64(r);
	return k;
}

/* False: the sender says that this node is an old copy. */
static bool
is_own_life(mg_node *node, const mg_frame_header *fh, int i, const known_life *k)
{
	return k->member == 0 || k->member != node->self || mg_on_own_life(node, fh, i, k->life, k->incarnation);
}

static void
put_vote_request(mg_node *node, int i, uint64_t epoch, mg_vote_kind kind)
{
	size_t		mark = mg_msg_peer(node, i, MG_MSG_VOTE_REQUEST);
	mg_buf	   *b = &node->peers[i].out;

	MG_ASSERT(kind != MG_VOTE_NONE);
	mg_buf_put_u64(b, epoch);
	mg_buf_put_u8(b, (uint8_t) kind);
	mg_buf_put_u64(b, node->promised);
	mg_buf_put_u64(b, mg_epoch_of(node, node->appended));
	mg_buf_put_u64(b, node->appended);
	mg_buf_put_text(b, node->config.address);
	mg_buf_put_text(b, node->config.sql_address);
	put_known_life(node, i, b);
	mg_msg_end(b, mark);
}

static void
ask_for_votes(mg_node *node, mg_vote_kind kind)
{
	uint64_t	highest = node->promised > node->seen_epoch ? node->promised : node->seen_epoch;

	MG_ASSERT(node->self != 0 && highest < UINT64_MAX / 2);
	node->electing = kind;
	node->elect_epoch = highest + 1;
	if (kind != MG_VOTE_ASKING)
	{
		mg_no_leader(node, "this node started a new election");
		node->promised = node->elect_epoch;
		node->voted = node->self;
		node->wanted_epoch = node->elect_epoch;
		node->seen_epoch = node->elect_epoch;
		mg_state_save(node);
	}

	/* A vote that counts is asked of those alone that are known to take, or not to take, what tells old copies. */
	for (int i = 0; i < node->n_peers; i++)
		if (kind == MG_VOTE_ASKING ? node->peers[i].kind == MG_PEER_MEMBER || node->peers[i].kind == MG_PEER_SEED :
			node->peers[i].kind == MG_PEER_MEMBER && node->peers[i].spoke)
			put_vote_request(node, i, node->elect_epoch, kind);
}

static void
count_votes(mg_node *node)
{
	if (node->electing == MG_VOTE_ASKING && mg_quorum_votes(node))
		ask_for_votes(node, MG_VOTE_REAL);
	if (node->electing > MG_VOTE_ASKING && mg_quorum_votes(node))
		mg_become_leader(node);
}

/*
 * The timeout between segments allows for a slow link.  If the leader's own segment misses it too,
 * the link is not the cause, so the shorter timeout applies until the leader is heard again.
 */
static int64_t
leader_timeout_us(const mg_node *node, const mg_peer *leader)
{
	int64_t		us = mg_suspect_us(node, leader);

	MG_ASSERT(leader->member == node->leader);
	return node->leader_missed_us > node->leader_us && node->config.suspect_us < us ?
		node->config.suspect_us : us;
}

static void
note_who_misses_leader(mg_node *node, const mg_peer *p)
{
	int			l = mg_peer_of_member(node, node->leader);

	if (l >= 0 && p->kind == MG_PEER_MEMBER && p->segment == node->peers[l].segment)
		node->leader_missed_us = node->now_us;
}

/* Does this node do without a new leader? */
bool
mg_leader_is_there(const mg_node *node)
{
	int			l;

	if (!mg_active(node))
		return false;
	if (node->leading)
		return mg_quorum_heard(node, NULL);
	l = mg_peer_of_member(node, node->leader);
	return l >= 0 && !node->peers[l].link_lost &&
		node->now_us - node->leader_us < leader_timeout_us(node, &node->peers[l]);
}

/* A number that nobody can have answered before. */
uint64_t
mg_new_probe(mg_node *node)
{
	return chance(node, UINT64_MAX - 1) + 1;
}

/*
 * What comes from the leader may have waited in a queue while this process stood
 * still, or while it was cut off: it is no sign that the leader counts this node
 * in.  An answer to something that is asked from now on is.
 */
void
mg_want_answer(mg_node *node)
{
	node->probe = mg_new_probe(node);
	node->probe_us = node->probe_first_us = 0;
}

void
mg_put_probe(mg_node *node, int i, uint64_t number, bool answer)
{
	size_t		mark = mg_msg_peer(node, i, MG_MSG_PROBE);

	mg_buf_put_u64(&node->peers[i].out, number);
	mg_buf_put_u8(&node->peers[i].out, answer);
	mg_msg_end(&node->peers[i].out, mark);
}

static bool
view_has_old_sql_address(const mg_node *node)
{
	int			m = mg_view_find(&node->latest, node->self);

	return m >= 0 && strcmp(node->latest.members[m].sql_address, node->config.sql_address) != 0 &&
		mg_address_is_valid(node->config.sql_address);
}

/*
 * Only a request for votes carries a member's SQL address, and a restarted member may follow its
 * leader before it has sent one.  It then asks for the promised epoch, which no leader grants.
 */
void
mg_probe_tick(mg_node *node)
{
	int			l = mg_peer_of_member(node, node->leader);

	if (node->leading || l < 0 || !mg_active(node) ||
		(node->probe_us != 0 && node->now_us - node->probe_us < MG_LEAD_REPEAT_US))
		return;
	node->probe_us = node->now_us;
	if (node->probe != 0)
	{
		if (node->probe_first_us == 0)
			node->probe_first_us = node->now_us;
		mg_put_probe(node, l, node->probe, false);
	}
	if (view_has_old_sql_address(node))
		put_vote_request(node, l, node->promised, MG_VOTE_ASKING);
}

/*
 * Arbitrators do not lead, nor do members of weight 0: with arbitrators' votes
 * one could, without the acknowledgements of those that count as having the data.
 */
bool
mg_may_lead(const mg_member *member)
{
	return member->role == MG_ROLE_DATA && member->weight > 0;
}

static bool
has_room_to_lead(const mg_node *node)
{
	return node->appended - node->delivered < MG_ENTRIES_MAX;	/* for the entry that an epoch begins with */
}

/*
 * Somebody who has just come in, and does not find in its log the verdicts that
 * it cannot reach itself, would wait as a leader for its own word.
 */
static bool
can_judge(const mg_node *node)
{
	mg_seqno	judged = node->stamped_upto > node->delivered ? node->stamped_upto : node->delivered;

	if (node->known_upto > node->appended && node->known_upto > judged)
		return false;
	for (mg_seqno s = judged + 1; s <= node->known_upto; s++)
		if (mg_entry_at(node, s)->h.type == MG_ENTRY_WRITESET)
			return false;
	return true;
}

static bool
self_may_lead(const mg_node *node)
{
	int			m = mg_view_find_voter(&node->latest, node->self);
	bool		has_led = m < 0 && node->latest.leader == node->self && node->latest.id > node->latest.members_id;	/* since: has_more */
	int			o = mg_is_joint(node) || has_led ? mg_view_find_voter(&node->old, node->self) : -1;

	return node->doubted_by == 0 && node->appended >= node->position && has_room_to_lead(node) && can_judge(node) &&
		!mg_generation_is_over(node, &node->latest) &&
		((m >= 0 && mg_may_lead(&node->latest.members[m])) || (o >= 0 && mg_may_lead(&node->old.members[o])));
}

/*
 * Members of a higher rank are preferred as leaders.  The rank grows with the votes of the member's
 * segment, and the last leader's segment wins a tie.  Absent members count, so that a failure does
 * not change the order.  Returns 0 for an unknown member.
 */
uint64_t
mg_site_rank(const mg_node *node, mg_member_id id)
{
	const mg_view *view = &node->latest;
	int			own = mg_view_find_voter(view, id);
	uint64_t	rank = 0;

	for (uint32_t m = 0; own >= 0 && m < mg_view_size(view); m++)
		if (view->members[m].segment == view->members[own].segment)
			rank += 2 * (uint64_t) view->members[m].weight + (view->members[m].id == view->leader);
	return rank;
}

/* How long this node waits before it first stands: enough for two attempts of a preferred member. */
static int64_t
deference_us(const mg_node *node)
{
	for (uint32_t m = 0; m < node->latest.n; m++)
	{
		const mg_member *member = &node->latest.members[m];
		int			i = mg_peer_of_member(node, member->id);

		if (i >= 0 && member->id != node->leader && mg_may_lead(member) && node->peers[i].spoke &&
			node->peers[i].segment != node->config.segment && mg_member_is_heard(node, member->id) &&
			mg_site_rank(node, member->id) > mg_site_rank(node, node->self))
		{
			int64_t		us = 3 * MG_ELECT_RETRY_US + 2 * node->peers[i].line.base_us;
			int64_t		limit_us = mg_suspect_us(node, &node->peers[i]) / 2;

			return us < limit_us ? us : limit_us;	/* beyond the timeout, clients are refused */
		}
	}
	return 0;
}

/* Data members before this one begin earlier, so that mostly one alone asks. */
static int64_t
turn(mg_node *node)
{
	int64_t		rank = 0;

	for (uint32_t m = 0; m < node->latest.n; m++)
		if (mg_may_lead(&node->latest.members[m]) &&
			(node->latest.members[m].id < node->self || mg_is_absent(node, node->self)) &&
			mg_member_is_heard(node, node->latest.members[m].id))
			rank++;
	return rank * MG_ELECT_STEP_US + (int64_t) chance(node, MG_ELECT_STEP_US / 2);
}

/*
 * A member that has just started may be on a disk that was rolled back, and only a member that
 * remembers its acknowledgements can tell (former.c).  That member does so instead of answering a
 * request for votes.  Until all have answered, or count as silent, this node's vote could elect a
 * leader that lacks commits, so it neither votes nor stands.
 */
static bool
awaits_witness(const mg_node *node)
{
	for (int i = 0; node->resumed && i < node->n_peers; i++)
	{
		const mg_peer *p = &node->peers[i];

		if (p->kind == MG_PEER_MEMBER && !p->has_answered &&
			node->now_us - node->resumed_us < mg_suspect_us(node, p))
			return true;
	}
	return false;
}

/*
 * The cluster can have gone on without a member that starts again, though this one
 * needs nobody's vote, or no more than it gets: by a forced bootstrap, of a restored
 * backup say.  Whoever knows of that says so when it is asked (branches.c, or NOT_MEMBER
 * behind the bootstrap of an earlier release).  So the first to be heard are all whose
 * address is known, as long as one may just be silent.
 *
 * Both may have started at the same time: then neither can say so yet.  The one whose
 * history has the higher epoch goes on first, and says it then.
 */
static bool
hears_others_first(const mg_node *node)
{
	int64_t		since = node->now_us - node->resumed_us;

	if (awaits_witness(node))
		return true;
	if (node->resumed && node->now_us < node->branches.held_until)
		return true;
	if (!node->resumed || since >= 3 * node->config.suspect_us)
		return false;
	for (int i = 0; i < node->n_peers; i++)
	{
		const mg_peer *p = &node->peers[i];

		if (since < node->config.suspect_us && p->kind == MG_PEER_SEED)
			return true;
		if ((p->kind == MG_PEER_SEED || p->kind == MG_PEER_GONE) && p->promised > node->promised)
			return true;
	}
	return false;
}

void
mg_elect_tick(mg_node *node)
{
	if (node->self == 0 || node->over || (!mg_state_is_synced(node->state) && node->state != MG_STATE_NON_PRIMARY &&
										  node->state != MG_STATE_JOINED))
		return;
	if (node->leading && !mg_quorum_heard(node, NULL))
		mg_no_leader(node, "a quorum of the members is not reachable");
	if (node->leading)
	{
		/*
		 * Somebody has promised a higher epoch and is deaf to this one: go above it.  But not
		 * before its own epoch is known: two that went above each other at once, each with the
		 * vote of a third, would do so for ever.
		 */
		if (node->seen_epoch > node->epoch && node->now_us >= node->elect_at &&
			node->now_us - node->leader_us >= MG_LEAD_REPEAT_US && has_room_to_lead(node))
		{
			node->elect_at = node->now_us + MG_ELECT_RETRY_US;
			ask_for_votes(node, MG_VOTE_REAL);
			count_votes(node);
			return;
		}
		for (int i = 0; i < node->n_peers; i++)
		{
			const mg_peer *p = &node->peers[i];

			if (p->kind == MG_PEER_MEMBER && p->role == MG_ROLE_DATA && (!p->acked || !is_in(node)) &&
				!mg_peer_is_away(node, i) && node->now_us - p->lead_us >= MG_LEAD_REPEAT_US)
				mg_put_lead(node, i);
		}
		mg_tell_arbitrators(node, false);
		return;
	}
	if (mg_leader_is_there(node))
	{
		node->elect_at = 0;
		node->no_leader_us = 0;
		node->electing = MG_VOTE_NONE;
		return;
	}
	if (mg_generation_is_over(node, &node->latest))
	{
		mg_end_generation(node, false);	/* its log may be the longest, and only the next generation can lead */
		return;
	}
	if (node->no_leader_us == 0)
		node->no_leader_us = node->now_us;
	if (node->elect_at == 0)
		node->elect_at = node->now_us + deference_us(node) + turn(node);
	if (node->now_us < node->elect_at)
		return;
	node->elect_at = node->now_us + MG_ELECT_RETRY_US + turn(node) + (int64_t) chance(node, MG_ELECT_RETRY_US);
	ask_for_votes(node, MG_VOTE_ASKING);
	/* Who may not lead wants no vote, only an answer: it tells where the others are. */
	if (!self_may_lead(node))
		node->electing = MG_VOTE_NONE;
	else if (hears_others_first(node))
	{
		node->electing = MG_VOTE_NONE;
		node->elect_at = node->now_us + MG_LEAD_REPEAT_US;
	}
	count_votes(node);
}

void
mg_put_vote_reply(mg_node *node, int i, uint64_t epoch, uint8_t kind, bool granted)
{
	size_t		mark = mg_msg_peer(node, i, MG_MSG_VOTE_REPLY);
	mg_buf	   *b = &node->peers[i].out;

	mg_buf_put_u64(b, epoch);
	mg_buf_put_u8(b, kind);
	mg_buf_put_u8(b, granted ? 1 : 0);
	mg_buf_put_u64(b, node->promised);
	mg_buf_put_u64(b, mg_epoch_of(node, node->delivered));
	mg_buf_put_u64(b, node->delivered);
	put_known_life(node, i, b);
	mg_msg_end(b, mark);
}

/*
 * One that is out can have led since, before it knew.  Then arbitrators may stand
 * for what its log alone holds: it must lead once more, until that is agreed.
 */
static bool
has_more(const mg_node *node, uint64_t epoch, mg_seqno seqno)
{
	uint64_t	own_epoch = mg_epoch_of(node, node->appended);

	if (mg_is_arbitrator(node))
		return node->arbitrated > node->latest.members_id &&
			(epoch > node->arbitrated_epoch || (epoch == node->arbitrated_epoch && seqno >= node->arbitrated));
	return epoch > own_epoch || (epoch == own_epoch && seqno > node->appended);
}

/* A member of the same epoch asks if it still counts here, or is told so. */
void
mg_on_probe(mg_node *node, const mg_frame_header *fh, int i, mg_reader *r)
{
	uint64_t	number = mg_read_u64(r);
	bool		answer = mg_read_u8(r) != 0;

	if (!mg_message_is_whole(node, r))
		return;
	if (answer)
	{
		if (node->probe == 0 || number != node->probe || fh->member != node->leader)
			return;

		/* The answer can have waited in a queue while the leader evicted this node. */
		if (node->now_us - node->probe_first_us >= mg_suspect_us(node, &node->peers[i]))
			mg_want_answer(node);
		else
			node->probe = 0;
	}
	else if (node->leading && mg_member_is_over(node, fh->member))
		mg_put_not_member(node, i, fh->member, MG_NO_MEMBER_VIEW, fh->incarnation);
	else if (node->leading ? mg_view_find(&node->latest, fh->member) >= 0 : fh->member == node->leader)
		mg_put_probe(node, i, number, true);	/* a leader asks to test the path (slow_leader.c) */
}

static bool
is_advanced(const mg_node *node, uint64_t epoch, mg_seqno seqno)
{
	uint64_t	own_epoch = mg_is_arbitrator(node) ? node->arbitrated_epoch : mg_epoch_of(node, node->appended);
	mg_seqno	own_seqno = mg_is_arbitrator(node) ? node->arbitrated : node->appended;

	/*
	 * The data is ahead of the own log (durability memory, and the power went):
	 * who lacks what it holds would only turn this node inconsistent.
	 */
	if (own_seqno < node->position && seqno < node->position)
		return false;
	return epoch > own_epoch || (epoch == own_epoch && seqno >= own_seqno);
}

void
mg_on_vote_request(mg_node *node, const mg_frame_header *fh, int i, mg_reader *r)
{
	uint64_t	epoch = mg_read_u64(r);
	uint8_t		kind = mg_read_u8(r);
	uint64_t	promised = mg_read_u64(r);
	uint64_t	last_epoch = mg_read_u64(r);
	mg_seqno	last_seqno = mg_read_u64(r);
	char		address[MG_ADDRESS_BYTES_MAX];
	char		sql_address[MG_ADDRESS_BYTES_MAX];
	known_life	known;
	bool		granted;

	mg_read_text(r, address, sizeof(address));
	mg_read_sql_address(r, sql_address, sizeof(sql_address));
	known = read_known_life(r);
	if (!mg_reader_done(r) || kind < MG_VOTE_ASKING || kind > MG_VOTE_HANDOVER || fh->member == 0 ||
		!mg_address_is_valid(address) || mg_epoch_is_absurd(node, epoch) || promised > epoch)
	{
		node->frames_damaged++;
		return;
	}
	if (node->self == 0 || node->state == MG_STATE_OPEN || node->state == MG_STATE_INCONSISTENT || !is_own_life(node, fh, i, &known))
		return;
	if (i < 0)
	{
		/* Not in the view (any more, or not here yet): known just long enough to be answered. */
		i = mg_peer_for_answer(node, fh->incarnation, address);
		if (i < 0)
			return;
	}
	else if (node->peers[i].kind == MG_PEER_MEMBER)
	{
		mg_peer_moved(node, i, address);
		node->peers[i].sql_told_life = node->peers[i].life;
	}
	node->peers[i].promised = node->peers[i].kind != MG_PEER_MEMBER ? promised : 0;
	snprintf(node->peers[i].sql_address, sizeof(node->peers[i].sql_address), "%s", sql_address);
	if (mg_member_is_over(node, fh->member) && !has_more(node, last_epoch, last_seqno))
	{
		mg_put_not_member(node, i, fh->member, MG_NO_MEMBER_VIEW, fh->incarnation);
		return;
	}
	if (promised > node->seen_epoch && node->peers[i].kind == MG_PEER_MEMBER)
		node->seen_epoch = promised;	/* a stranger may be of another history: no epoch must be in both */

	note_who_misses_leader(node, &node->peers[i]);
	granted = last_seqno > 0 && node->doubted_by == 0 && is_advanced(node, last_epoch, last_seqno) &&
		(epoch > node->promised ||
		 (kind != MG_VOTE_ASKING && epoch == node->promised && node->voted == fh->member));
	if (granted && kind != MG_VOTE_HANDOVER && mg_leader_is_there(node) && node->leader != fh->member)
		granted = false;
	if (granted && kind != MG_VOTE_HANDOVER && awaits_witness(node))
		granted = false;
	if (granted && epoch == node->epoch && node->leader == fh->member)
		return;					/* doubled on its way: it leads that epoch already */
	if (granted && kind != MG_VOTE_ASKING)
	{
		mg_no_leader(node, "this node voted for another member");
		node->electing = MG_VOTE_NONE;
		if (epoch > node->promised || node->voted != fh->member)
		{
			node->promised = epoch;
			node->voted = fh->member;
			if (epoch > node->seen_epoch)
				node->seen_epoch = epoch;
			mg_state_save(node);
		}
		node->elect_at = node->now_us + MG_ELECT_RETRY_US + turn(node);
	}
	mg_put_vote_reply(node, i, epoch, kind, granted);
	if (node->leading && !granted && node->peers[i].kind == MG_PEER_MEMBER && node->peers[i].role == MG_ROLE_DATA &&
		node->now_us - node->peers[i].lead_us >= MG_LEAD_REPEAT_US)
		mg_put_lead(node, i);	/* it does not know */
}

void
mg_on_vote_reply(mg_node *node, const mg_frame_header *fh, int i, mg_reader *r)
{
	uint64_t	epoch = mg_read_u64(r);
	uint8_t		kind = mg_read_u8(r);
	uint8_t		granted = mg_read_u8(r);
	uint64_t	promised = mg_read_u64(r);
	uint64_t	delivered_epoch = mg_read_u64(r);
	mg_seqno	delivered = mg_read_u64(r);
	known_life	known = read_known_life(r);
	mg_peer    *p = &node->peers[i];

	if (!mg_reader_done(r) || mg_epoch_is_absurd(node, promised))
	{
		node->frames_damaged++;
		return;
	}
	if (!is_own_life(node, fh, i, &known))
		return;
	p->has_answered = true;

	/* Who takes this node for none answers with that, and with no vote. */
	if (fh->member != 0 && fh->member == node->doubted_by)
		mg_doubt_ends(node, "the arbitrator that disputed its membership now accepts it as a member");

	/* Who has the same entry there has the same up to it: all of that is agreed, a change of members too. */
	if (!fh->votes_only && delivered_epoch != 0 && delivered > node->heard_delivered && delivered <= node->appended &&
		mg_epoch_of(node, delivered) == delivered_epoch)
		node->heard_delivered = delivered;
	if (promised > node->seen_epoch && p->kind == MG_PEER_MEMBER)
		node->seen_epoch = promised;

	/* A vote that took longer than the patience of this node, on a slow disk or a long way: it asks anew, but has the vote. */
	if (granted && kind > MG_VOTE_ASKING && node->electing == MG_VOTE_ASKING &&
		epoch == node->wanted_epoch && epoch == node->promised && node->voted == node->self)
	{
		node->electing = (mg_vote_kind) kind;
		node->elect_epoch = epoch;
	}
	if (node->self == 0 || !granted || node->electing == MG_VOTE_NONE || epoch != node->elect_epoch ||
		kind != (uint8_t) node->electing || p->kind != MG_PEER_MEMBER)
		return;

	/*
	 * The request reached this voter through another member's address.  A leader that depends on
	 * it would resign at once, and a series of such epochs would overflow the table of epochs.
	 */
	if (kind == MG_VOTE_ASKING && p->link_lost)
		return;
	p->vote_epoch = epoch;
	p->vote_kind = kind == MG_VOTE_ASKING ? MG_VOTE_ASKING : MG_VOTE_REAL;
	count_votes(node);
}

/* The leader wants to leave and has chosen this node to go on. */
void
mg_on_handover(mg_node *node, int i)
{
	if (node->self == 0 || mg_is_arbitrator(node) || !mg_active(node) || node->leading ||
		node->peers[i].member != node->leader || node->electing > MG_VOTE_ASKING ||
		(node->leave_asked && (node->differs || !node->peers[i].differs)) ||
		mg_view_find(&node->latest, node->self) < 0)
		return;
	if (!self_may_lead(node))
	{
		/* Only answers end an arbitrator's doubt, and a node that has a leader asks for none otherwise. */
		if (node->doubted_by != 0)
			ask_for_votes(node, MG_VOTE_ASKING);
		node->electing = MG_VOTE_NONE;
		return;
	}
	node->elect_at = node->now_us + MG_ELECT_RETRY_US + turn(node);

	/* Whom this process has not heard yet answers that, and gives its vote the next time. */
	ask_for_votes(node, MG_VOTE_ASKING);
	ask_for_votes(node, MG_VOTE_HANDOVER);
	count_votes(node);
}
