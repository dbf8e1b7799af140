/*
 * core/partner/batch.c - what waits for a batch, and when it stops waiting.
 *
 * The origin is the first to know that a batched entry is agreed.  It tells the leader within one
 * interval, and the leader tells the others within another.  Two messages shorten this.  A node
 * with a waiting session sends WANT to those that will know first.  An origin whose commit has
 * waited for one interval sends LATE to all members, which then treat the entry as any other.
 *
 * Both may be lost, because every member also flushes and acknowledges by its own timers.
 */
#include "core/partner/partner.h"

#include "core/group/group.h"
#include "core/keytable.h"

#define FLUSH_SAMPLES	8		/* a sample moves the mean by this part of the difference */
#define REPORT_US		100000
#define CONTENDED_US	100000
#define RECENT_BATCHES	4		/* intervals for which a batched entry counts as recent */
#define SEARCHED_MAX	64		/* entries whose origins are asked on behalf of a session */

/* "i" is a peer, or -1 for all data members. */
static void
put_message(mg_node *node, int i, mg_batch_message kind, uint64_t value, uint16_t members)
{
	size_t		mark = i < 0 ? mg_msg_all(node, MG_MSG_BATCH) : mg_msg_peer(node, i, MG_MSG_BATCH);
	mg_buf	   *frame = i < 0 ? &node->out_all : &node->peers[i].out;

	mg_buf_put_u8(frame, (uint8_t) kind);
	mg_buf_put_u64(frame, value);
	mg_buf_put_u16(frame, members);
	mg_msg_end(frame, mark);
}

bool
mg_batch_is_recent(const mg_node *node)
{
	return node->partners.batched != 0 &&
		node->now_us - node->partners.batched_us < RECENT_BATCHES * node->config.batch_us;
}

/* A new leader can reuse seqnos.  Its first entry is not batched, and takes earlier ones along. */
static void
follow_epoch(mg_node *node)
{
	mg_partners *s = &node->partners;

	if (s->epoch == node->epoch)
		return;
	s->epoch = node->epoch;
	s->batched = s->hurried = s->watched = s->timed = 0;
}

void
mg_batch_note_ordered(mg_node *node, uint16_t partners)
{
	mg_flow    *flow = &node->flow[node->ordered & MG_ENTRY_MASK];
	int			self = mg_view_find(&node->latest, node->self);

	MG_ASSERT(node->ordered > node->appended && flow->partners == 0);
	if (partners == 0)
		return;
	follow_epoch(node);
	flow->partners = partners;
	flow->is_partner = self >= 0 && (partners >> self & 1) != 0;
	node->partners.batched = node->ordered;
	node->partners.batched_us = node->now_us;
	if (flow->origin != node->self)
		return;
	node->partners.own_us = node->now_us;
	node->partners.counts.commits++;
}

/* ---- flushes ---- */

static void
note_flush_request(mg_node *node, mg_seqno seqno)
{
	mg_partners *s = &node->partners;

	s->flushing = seqno;
	s->flush_due_us = 0;
	if (s->timed != 0 && s->timed < seqno)
		return;
	s->timed = seqno;
	s->timed_us = node->now_us;
}

static void
flush_now(mg_node *node)
{
	if (node->partners.flush_due_us == 0)
		return;
	node->partners.flush_due_us = 0;
	if (node->flushed == node->appended)
		return;
	note_flush_request(node, node->appended);
	mg_fx_add(node, MG_FX_FLUSH);
}

bool
mg_batch_note_appended(mg_node *node, mg_seqno seqno)
{
	MG_ASSERT(seqno == node->appended + 1);
	if (!mg_is_batched(node, seqno))
		node->partners.unbatched = seqno;
	if (mg_is_partner(node, seqno))
	{
		note_flush_request(node, seqno);
		return false;
	}
	if (node->partners.flush_due_us == 0)
		node->partners.flush_due_us = node->now_us + node->config.batch_us;
	return true;
}

/* A sample is limited, so that one stall does not hide a fast disk for long. */
void
mg_batch_note_flushed(mg_node *node)
{
	mg_partners *s = &node->partners;
	int64_t		us = node->now_us - s->timed_us;

	if (node->flushed == node->appended)
		s->flush_due_us = 0;
	if (s->timed == 0 || node->flushed < s->timed)
		return;
	MG_ASSERT(us >= 0);
	if (us > 2 * s->record.flush_us + MG_ACK_LAZY_US)
		us = 2 * s->record.flush_us + MG_ACK_LAZY_US;
	s->record.flush_us += (us - s->record.flush_us) / FLUSH_SAMPLES;
	s->timed = 0;
}

/* ---- acknowledgements ---- */

bool
mg_batch_expects_frame(const mg_node *node, int i)
{
	return (node->partners.peers >> i & 1) != 0 && mg_batch_is_recent(node);
}

void
mg_batch_owe(mg_node *node, int i)
{
	mg_peer_batch *batch = &node->peers[i].batch;

	MG_ASSERT(i >= 0 && i < MG_PEERS_MAX);
	if (batch->due_us == 0)
		batch->due_us = node->now_us + node->config.batch_us;
}

void
mg_batch_note_delivered(mg_node *node, const mg_entry *e)
{
	bool		is_own = e->h.origin == node->self;

	MG_ASSERT(mg_is_batched(node, e->seqno));
	if (!is_own && !node->leading)
		return;
	mg_ack_all(node, is_own && node->partners.peers == 0);
	for (uint32_t left = node->partners.peers; left != 0; left &= left - 1)
	{
		int			i = __builtin_ctz(left);
		const mg_peer *p = &node->peers[i];

		if (p->delivered >= e->seqno)
			continue;
		if (is_own && node->now_us < p->batch.wants_until)
			node->ack_urgent |= UINT32_C(1) << i;
		else if (node->leading || p->member == node->leader)
			mg_batch_owe(node, i);
	}
}

/* ---- deliveries and locks ---- */

/* Does a client of any node wait until all members have committed something? */
static bool
is_commit_awaited(const mg_node *node)
{
	for (uint32_t left = node->partners.peers; left != 0; left &= left - 1)
		if (node->peers[__builtin_ctz(left)].awaits_applied)
			return true;
	return node->awaits_applied;
}

/* Until when a follower without readers and writers of its own collects entries, or 0. */
static int64_t
collects_until(const mg_node *node)
{
	const mg_partners *s = &node->partners;
	mg_seqno	next = node->delivered + 1;

	if (node->leading || s->peers == 0 || next > node->appended || !mg_is_batched(node, next) ||
		s->unbatched >= next || s->awaited >= next || node->own_undelivered < node->next_msgno ||
		node->now_us - s->own_us < RECENT_BATCHES * node->config.batch_us ||
		node->now_us < node->reads.read_until_us || is_commit_awaited(node))
		return 0;
	MG_ASSERT(mg_entry_at(node, next)->seqno == next);
	return mg_entry_at(node, next)->since_us + node->config.batch_us;
}

bool
mg_batch_delays_delivery(const mg_node *node)
{
	return node->now_us < collects_until(node);
}

bool
mg_batch_delays_releases(const mg_node *node)
{
	return node->partners.peers != 0 && mg_batch_is_recent(node) &&
		node->now_us >= node->partners.contended_until;
}

void
mg_batch_note_contention(mg_node *node)
{
	mg_partners *s = &node->partners;

	MG_ASSERT(node->leading);
	if (s->peers == 0 || !mg_batch_is_recent(node) ||
		s->contended_until - node->now_us > CONTENDED_US / 2)
		return;
	s->contended_until = node->now_us + CONTENDED_US;
	put_message(node, -1, MG_BATCH_CONTENDED, 0, 0);
}

/* ---- ending the wait ---- */

/* The acknowledgement takes the waiting frames along. */
static void
hurry(mg_node *node, mg_seqno seqno)
{
	node->partners.hurried = mg_max_seqno(node->partners.hurried, seqno);
	node->ack_due = true;
	flush_now(node);
}

static void
hurry_all(mg_node *node, mg_batch_message kind, uint16_t late)
{
	MG_ASSERT(node->partners.batched > node->partners.hurried);
	put_message(node, -1, kind, node->ordered, late);
	hurry(node, node->ordered);
}

static uint16_t
late_partners(const mg_node *node, mg_seqno seqno)
{
	uint16_t	late = node->flow[seqno & MG_ENTRY_MASK].partners;

	for (uint32_t m = 0; m < node->latest.n; m++)
	{
		int			i = mg_peer_of_member(node, node->latest.members[m].id);

		if ((i >= 0 ? node->peers[i].flushed : node->flushed) >= seqno)
			late &= (uint16_t) ~(1u << m);
	}
	return late;
}

/* When the oldest own commit will have waited for one interval, or INT64_MAX. */
static int64_t
late_at(const mg_node *node)
{
	mg_seqno	seqno = node->partners.watched;

	if (seqno <= node->delivered || seqno > node->ordered || !mg_is_batched(node, seqno))
		return INT64_MAX;
	return mg_entry_at(node, seqno)->since_us + node->config.batch_us;
}

static void
watch_own_commits(mg_node *node)
{
	mg_partners *s = &node->partners;
	uint16_t	late;

	s->watched = mg_max_seqno(s->watched, node->delivered + 1);
	while (s->watched <= s->batched && s->watched <= node->ordered &&
		   (mg_entry_at(node, s->watched)->h.origin != node->self ||
			!mg_is_batched(node, s->watched)))
		s->watched++;
	if (node->now_us < late_at(node))
		return;
	late = late_partners(node, s->watched);
	s->counts.late++;
	if (node->leading)
		mg_partners_avoid(node, late);
	hurry_all(node, MG_BATCH_LATE, late);
}

/* A request holds for one interval, so it is repeated after half of that. */
static void
want_from(mg_node *node, mg_member_id member)
{
	int			i = member != node->self ? mg_peer_of_member(node, member) : -1;

	if (i < 0 || !node->peers[i].spoke ||
		node->now_us - node->peers[i].batch.asked_us < node->config.batch_us / 2)
		return;
	node->peers[i].batch.asked_us = node->now_us;
	put_message(node, i, MG_BATCH_WANT, 0, 0);
}

static void
ask_for_awaited(mg_node *node)
{
	mg_seqno	seqno = node->partners.awaited;

	if (seqno > node->ordered)
	{
		if (node->partners.peers != 0)
			want_from(node, node->leader);
		seqno = node->ordered;
	}
	for (int n = 0; seqno > node->delivered && n < SEARCHED_MAX; seqno--, n++)
		if (mg_is_batched(node, seqno))
			want_from(node, mg_entry_at(node, seqno)->h.origin);
}

void
mg_batch_receive(mg_node *node, int i, mg_reader *r)
{
	mg_peer    *p = &node->peers[i];
	uint8_t		kind = mg_read_u8(r);
	uint64_t	value = mg_read_u64(r);
	uint16_t	members = mg_read_u16(r);

	if (!mg_message_is_whole(node, r) || p->kind != MG_PEER_MEMBER || node->self == 0 ||
		mg_is_arbitrator(node))
		return;
	follow_epoch(node);
	switch (kind)
	{
		case MG_BATCH_WANT:
			p->batch.wants_until = node->now_us + node->config.batch_us;
			if (p->batch.frame.len > 0 || p->delivered < node->delivered)
				node->ack_urgent |= UINT32_C(1) << i;
			break;
		case MG_BATCH_LATE:
			if (node->leading)
				mg_partners_avoid(node, members);
			hurry(node, value);
			break;
		case MG_BATCH_HURRY:
			hurry(node, value);
			break;
		case MG_BATCH_CONTENDED:
			if (mg_batch_delays_releases(node))
				node->ack_urgent |= UINT32_C(1) << i;	/* the releases share its frame */
			node->partners.contended_until = node->now_us + CONTENDED_US;
			break;
		case MG_BATCH_FLUSH_TIME:
			p->batch.record.flush_us = value < INT32_MAX ? (int64_t) value : INT32_MAX;
			break;
		default:
			break;				/* of a later release */
	}
}

/* ---- a round ---- */

void
mg_batch_round(mg_node *node)
{
	mg_partners *s = &node->partners;

	if (node->now_us >= s->flush_due_us)
		flush_now(node);
	if (node->self == 0 || !mg_active(node) || mg_is_arbitrator(node))
		return;
	follow_epoch(node);

	/* A successor must report a complete log before the leader hands over. */
	if (node->leading && s->batched > s->hurried &&
		(s->peers == 0 || node->yields_to != 0 || node->leave_asked))
		hurry_all(node, MG_BATCH_HURRY, 0);
	watch_own_commits(node);
	ask_for_awaited(node);
	for (uint32_t left = s->peers; left != 0; left &= left - 1)
	{
		int64_t		due_us = node->peers[__builtin_ctz(left)].batch.due_us;

		if (due_us != 0 && node->now_us >= due_us)
			node->ack_urgent |= left & -left;
	}
}

/* The leader's periodic acknowledgement is needless while each follower gets others as often. */
static void
postpone_idle_ack(mg_node *node)
{
	int64_t		at_us = INT64_MAX;

	for (uint32_t left = node->partners.peers; left != 0; left &= left - 1)
		at_us = mg_earlier(at_us,
						   node->peers[__builtin_ctz(left)].batch.told_us + MG_ACK_LEADER_US);
	MG_ASSERT(at_us <= node->now_us + MG_ACK_LEADER_US);
	if (at_us > node->ack_idle_us)
		node->ack_idle_us = at_us;
}

void
mg_batch_fill_frames(mg_node *node)
{
	mg_partners *s = &node->partners;

	for (uint32_t left = mg_active(node) ? s->peers : 0; left != 0; left &= left - 1)
	{
		int			i = __builtin_ctz(left);
		mg_peer    *p = &node->peers[i];

		if (p->out.len == 0 && node->out_all.len == 0 && !node->ack_due &&
			(node->ack_urgent >> i & 1) == 0)
			continue;
		if (p->batch.due_us != 0 || mg_batch_is_recent(node))
		{
			node->ack_urgent |= UINT32_C(1) << i;
			p->batch.due_us = 0;
			p->batch.told_us = node->now_us;
		}
		if (p->kind == MG_PEER_MEMBER && p->member == node->leader &&
			s->reported_us < s->timed_us && node->now_us - s->reported_us >= REPORT_US)
		{
			MG_ASSERT(s->record.flush_us >= 0);
			put_message(node, i, MG_BATCH_FLUSH_TIME, (uint64_t) s->record.flush_us, 0);
			s->reported_us = node->now_us;
		}
	}
	if (node->leading && node->ack_idle_us != 0 && s->peers != 0)
		postpone_idle_ack(node);
}

int64_t
mg_batch_deadline(const mg_node *node)
{
	const mg_partners *s = &node->partners;
	int64_t		at_us = mg_earlier(INT64_MAX, s->flush_due_us);

	if (node->self == 0 || !mg_active(node))
		return at_us;
	for (uint32_t left = s->peers; left != 0; left &= left - 1)
		at_us = mg_earlier(at_us, node->peers[__builtin_ctz(left)].batch.due_us);
	if (mg_batch_delays_delivery(node))
		at_us = mg_earlier(at_us, collects_until(node));
	return mg_earlier(at_us, late_at(node));
}

bool
mg_node_is_batching(const mg_node *node)
{
	return node->partners.unbatched <= node->committed && mg_batch_delays_releases(node) &&
		!is_commit_awaited(node);
}

mg_partner_counts
mg_node_partner_counts(const mg_node *node)
{
	return node->partners.counts;
}
