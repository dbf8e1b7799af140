/*
 * core/group/receive.c - what comes in from others: frames, and entries of the
 * own log that others have asked for.
 *
 * How: a frame is checked as a whole, its sender recognised, then its messages
 * are handled one by one.  What concerns the order is taken only from members
 * of the same epoch as this node; votes, LEAD and admission are talked about
 * across epochs.  Bytes from outside are refused and counted, never asserted.
 */
#include "core/group/group.h"

#include <stdarg.h>
#include <stdio.h>

#include "core/line/direct.h"

#define REFUSED_LINE_US	INT64_C(1000000)

static void
on_payload(mg_node *node, int i, mg_reader *r)
{
	const mg_peer *from = &node->peers[i];
	uint64_t	msgno = mg_read_u64(r);
	uint8_t		flags = mg_read_u8(r);
	size_t		len = mg_reader_left(r);
	const uint8_t *bytes = mg_read_bytes(r, len);
	uint8_t    *copy;
	mg_origin  *o;
	mg_pending *p;

	if (r->bad || bytes == NULL || len > MG_WRITESET_BYTES_MAX || (flags & ~(MG_ENTRY_FLAGS_ALL | MG_SUBMIT_ORDINARY)) != 0 ||
		from->kind != MG_PEER_MEMBER || from->role != MG_ROLE_DATA || msgno >> MG_LIFE_SHIFT != from->life ||
		msgno >= UINT64_MAX / 4)
	{
		node->frames_damaged++;
		return;
	}
	if (node->entries == NULL || (o = mg_origin_get(node, from->member)) == NULL)
		return;
	mg_origin_in_life(node, o, from->life);
	if (msgno < o->next_msgno)
	{
		/* Ordered before it came: the entry may still be missing it. */
		mg_entry   *e = mg_entry_at(node, o->ring[msgno & MG_PENDING_MASK].missed_at);

		if (e->seqno > node->appended && !e->have && e->h.type == MG_ENTRY_WRITESET &&
			e->h.origin == from->member && e->h.msgno == msgno && (copy = mg_payload_copy(node, bytes, len, false)) != NULL)
		{
			mg_payload_free(node, e->payload, e->len);
			e->payload = copy;
			e->len = len;
			e->have = true;
			mg_append_ready(node);
		}
		return;
	}
	p = &o->ring[msgno & MG_PENDING_MASK];
	if ((o->next_msgno != 0 && msgno - o->next_msgno >= MG_PENDING_MAX) || p->msgno >= msgno)
		return;					/* known, or no room: it comes again */
	if (node->payload_bytes + len > MG_PAYLOAD_BYTES_MAX && msgno != o->next_msgno)
		return;					/* the next one always fits */
	if ((copy = mg_payload_copy(node, bytes, len, false)) == NULL)
		return;
	mg_pending_renew(node, p);	/* one that an advance jumped over */
	p->msgno = msgno;
	p->bytes = copy;
	p->len = p->got = len;
	p->flags = flags & MG_ENTRY_FLAGS_ALL;
	p->is_forwarded = (flags & MG_SUBMIT_ORDINARY) != 0 && len <= MG_FORWARD_BYTES_MAX;
	p->slot = -1;
}

/* An entry as it comes from others: in the order of epochs, and of no epoch to come. */
static bool
entry_is_sane(const mg_node *node, const mg_entry_header *h, mg_seqno seqno)
{
	return h->cert_upto < seqno && h->epoch <= node->epoch && h->epoch > 0;
}

/*
 * When it starts again it has to take in at once all that its log holds behind its data.
 * One that holds still needs more than that to hear what is decided.
 */
static bool
could_start_with_more(const mg_node *node)
{
	return node->ordered < node->committed + MG_LOG_BEHIND_DATA_MAX || node->stuck != 0 || node->differs;
}

static bool
has_room(const mg_node *node)
{
	return node->ordered == node->delivered ||
		(node->ordered - node->delivered < MG_ENTRIES_MAX - MG_ELECT_ROOM && could_start_with_more(node) &&
		 node->payload_bytes <= MG_PAYLOAD_BYTES_MAX);
}

static void
on_order(mg_node *node, const mg_frame_header *fh, mg_reader *r)
{
	mg_seqno	first = mg_read_u64(r);
	uint32_t	n = mg_read_u32(r);

	if (fh->member != node->leader || node->leading || node->entries == NULL || node->view.id == 0)
		return;
	for (uint32_t k = 0; k < n; k++)
	{
		mg_entry_header h;
		uint32_t	len;
		const uint8_t *bytes = NULL;
		uint8_t    *payload = NULL;

		if (mg_entry_decode(r, &h) != MG_OK || !entry_is_sane(node, &h, first + k) || h.epoch != fh->epoch)
		{
			node->frames_damaged++;
			return;
		}
		len = mg_read_u32(r);
		if (len > 0)
			bytes = mg_read_bytes(r, len);
		if (r->bad || (h.type != MG_ENTRY_WRITESET) != (len > 0))
		{
			node->frames_damaged++;
			return;
		}
		if (first + k <= node->ordered)
			continue;			/* known */
		if (first + k != node->ordered + 1)
		{
			mg_fetch_missing(node);	/* an order was lost on the way */
			break;
		}
		if (!has_room(node))
			break;				/* fetched later */
		if (h.type != MG_ENTRY_WRITESET)
			payload = mg_payload_copy(node, bytes, len, true);	/* short */
		mg_entry_add(node, &h, payload, len);
	}
	mg_append_ready(node);
}

/* A seqno together with its payload (core/partner/forward.c). */
static void
on_forward(mg_node *node, const mg_frame_header *fh, mg_reader *r)
{
	mg_seqno	seqno = mg_read_u64(r);
	uint16_t	partners = mg_read_u16(r);
	mg_entry_header h;
	uint8_t    *payload;
	size_t		len;

	if (fh->member != node->leader || node->leading || node->entries == NULL || node->view.id == 0)
		return;
	if (mg_entry_decode(r, &h) != MG_OK || !entry_is_sane(node, &h, seqno) || h.epoch != fh->epoch ||
		h.type != MG_ENTRY_WRITESET)
	{
		node->frames_damaged++;
		return;
	}
	if (seqno > node->ordered + 1)
		mg_fetch_missing(node);
	if (seqno != node->ordered + 1 || !has_room(node))
		return;
	len = mg_reader_left(r);
	payload = len > 0 ? mg_payload_copy(node, mg_read_bytes(r, len), len, false) : NULL;
	mg_entry_add(node, &h, payload, payload != NULL ? len : 0);
	mg_batch_note_ordered(node, partners);
	mg_append_ready(node);
}

/*
 * A peer says that it has delivered so far.  Beyond the own log only the leader's
 * word counts: another member may have delivered from memory what its leader's
 * log has lost, and what comes in that place is agreed anew.
 */
static void
hear_delivered(mg_node *node, const mg_peer *p, mg_seqno delivered)
{
	if (delivered > node->appended && (node->leading || p->member != node->leader))
		delivered = node->appended;
	if (delivered > node->heard_delivered)
		node->heard_delivered = delivered;
}

static void
on_ack(mg_node *node, int i, mg_reader *r)
{
	mg_peer    *p = &node->peers[i];
	mg_seqno	held = mg_read_u64(r);
	mg_seqno	flushed = mg_read_u64(r);
	mg_seqno	delivered = mg_read_u64(r);
	mg_seqno	committed = mg_read_u64(r);
	mg_seqno	seen = mg_read_u64(r);
	uint64_t	own_next = mg_read_u64(r);
	uint8_t		ack_flags = mg_read_u8(r);
	mg_seqno	pinned = mg_read_u64(r);
	uint32_t	weight = mg_read_u32(r);
	mg_seqno	stuck = mg_read_u64(r);
	uint8_t		stuck_why = mg_read_u8(r);
	mg_seqno	settled = mg_read_u64(r);
	mg_seqno	stored = mg_read_u64(r);
	mg_origin  *o;

	if (!mg_message_is_whole(node, r) || flushed > held || stuck_why >= MG_FAILURE_COUNT || p->kind != MG_PEER_MEMBER)
		return;
	/* Frames of one link keep their order, but nothing here depends on that. */
	p->acked = true;
	p->desynced = (ack_flags & MG_ACK_DESYNCED) != 0;
	p->drained = (ack_flags & MG_ACK_DRAINED) != 0;
	p->catching_up = (ack_flags & MG_ACK_CATCHING_UP) != 0;
	p->differs = (ack_flags & MG_ACK_DIFFERS) != 0;
	p->stopping_life = (ack_flags & MG_ACK_STOPPING) != 0 ? p->life : 0;
	if ((ack_flags & MG_ACK_AWAITS) != 0 && !p->awaits_applied && node->ack_idle_us != 0)
		node->ack_due = true;	/* it may wait for just what is to be told */
	p->awaits_applied = (ack_flags & MG_ACK_AWAITS) != 0;
	p->stored = stored;
	p->stuck = stuck;
	p->stuck_why = stuck_why;
	p->stuck_late = (ack_flags & MG_ACK_LATE) != 0;
	p->settled = settled;
	p->pinned = p->role == MG_ROLE_DATA ? pinned : 0;
	p->weight = weight > MG_WEIGHT_MAX ? MG_WEIGHT_MAX : weight;
	if (held > p->held)
		p->held = held;
	if (flushed > p->flushed || (p->role == MG_ROLE_ARBITRATOR ? held >= node->latest.id : flushed >= node->appended))
		p->progress_us = node->now_us;
	if (flushed > p->flushed)
		p->flushed = flushed;
	if (delivered > p->delivered)
		p->delivered = delivered;
	if (committed > p->committed || committed >= node->delivered)
		p->commit_us = node->now_us;
	if (committed > p->committed)
		p->committed = committed;
	if (seen > p->min_seen)
		p->min_seen = seen;
	if (p->role == MG_ROLE_ARBITRATOR)
		return;
	mg_hold_note_ack(node, p);
	if ((ack_flags & MG_ACK_KNOWS_LEASES) != 0)
		mg_grants_on_ack(node, i, delivered);
	hear_delivered(node, p, delivered);
	if (p->member == node->leader && node->sync_at == UINT64_MAX)
		node->sync_at = delivered > node->lead_start ? delivered : node->lead_start;
	if (node->leading && held >= node->lead_start && own_next != 0 && own_next >> MG_LIFE_SHIFT == p->life &&
		own_next < UINT64_MAX / 4 && (o = mg_origin_get(node, p->member)) != NULL && !o->open)
		mg_origin_expect(node, o, own_next);
}

static void
put_tip(mg_node *node, int i)
{
	size_t		mark = mg_msg_peer(node, i, MG_MSG_ENTRIES);

	mg_buf_put_u64(&node->peers[i].out, node->appended);
	mg_buf_put_u64(&node->peers[i].out, node->delivered);
	mg_buf_put_u64(&node->peers[i].out, 0);
	mg_msg_end(&node->peers[i].out, mark);
}

/* Of the entry at `from` the asker has the record's first `offset` bytes. */
static void
on_fetch(mg_node *node, const mg_frame_header *fh, int i, mg_reader *r, bool part)
{
	mg_seqno	from = mg_read_u64(r);
	uint64_t	offset = part ? mg_read_size(r) : 0;
	mg_seqno	last = mg_reader_left(r) > 0 ? mg_read_u64(r) : 0;

	if (!mg_message_is_whole(node, r) || node->entries == NULL || node->self == 0)
		return;
	if (node->peers[i].kind == MG_PEER_LEARNER)
	{
		mg_peer    *p = &node->peers[i];

		if (!node->leading || !p->admitted || from > node->appended + 1)
			return;				/* silence: it will ask for admission again */
		p->asked_us = node->now_us;
		if (from < node->log_first && from <= p->held)
			return;				/* a late frame: it has more by now */
		if (from < node->log_first)
		{
			mg_put_refuse(node, i, MG_REFUSED_TOO_OLD, "the log no longer reaches back to what the joining node needs",
						  "Start the node from a newer base backup of a member.");
			return;
		}
		p->held = from - 1;
		if (fh->member == 0 && node->appended + 1 - from < MG_JOIN_NEAR)
			p->near = true;
	}
	if (from < node->log_first && from <= node->appended && node->peers[i].kind == MG_PEER_MEMBER && node->leading)
	{
		if (from <= node->peers[i].held)
			return;				/* a late frame: it has more by now */
		mg_put_not_member(node, i, node->peers[i].member, MG_NO_MEMBER_LOG, node->peers[i].incarnation);
		return;
	}
	if (from < node->log_first && node->leading && fh->member != 0 && mg_member_is_over(node, fh->member))
	{
		/* The entry that says so has left the log. */
		mg_put_not_member(node, i, fh->member, MG_NO_MEMBER_VIEW, fh->incarnation);
		return;
	}
	if (from > node->appended || from < node->log_first)
	{
		put_tip(node, i);		/* nothing to send, but the asker learns where the tip is */
		return;
	}

	/*
	 * One answer in a round.  A peer that got none for a while has asked again
	 * and again; to answer all of that at once makes the next round longer still.
	 */
	if ((node->work.answered >> i & 1) != 0)
		return;
	node->work.answered |= UINT32_C(1) << i;
	mg_fetch_note_progress(node, i, (mg_log_point) {from, offset});
	mg_fetch_answer(node, i, (mg_log_point) {from, offset}, last);
}

/* The host has read an entry of the log for a peer. */
void
mg_on_log_read(mg_node *node, const mg_input *in)
{
	mg_peer    *p;
	size_t		mark;

	if (in->peer < 0 || in->peer >= MG_PEERS_MAX || node->peers[in->peer].kind == MG_PEER_NONE ||
		in->generation != node->generation || in->seqno > node->appended || !mg_active(node))
		return;
	p = &node->peers[in->peer];
	mg_fetch_sent(node, in);
	if (in->total != 0 && in->total != in->len)
	{
		mg_put_entry_part(node, in);
		return;
	}
	mark = mg_msg_peer(node, in->peer, MG_MSG_ENTRIES);
	mg_buf_put_u64(&p->out, node->appended);
	mg_buf_put_u64(&p->out, node->delivered);
	mg_buf_put_u64(&p->out, in->seqno);
	mg_buf_put(&p->out, in->bytes, in->len);
	mg_msg_end(&p->out, mark);
}

/* What both kinds of answers begin with.  False: it brings nothing that is needed. */
static bool
entries_begin(mg_node *node, int i, mg_reader *r, mg_seqno *seqno)
{
	mg_seqno	tip = mg_read_u64(r);
	mg_seqno	delivered = mg_read_u64(r);

	*seqno = mg_read_u64(r);
	if (r->bad || node->peers[i].kind != MG_PEER_MEMBER || node->entries == NULL || delivered > tip)
		return false;
	node->last_entries_us = node->now_us;
	if (tip > node->peers[i].held)
		node->peers[i].held = tip;
	hear_delivered(node, &node->peers[i], delivered);
	return !node->leading && *seqno != 0 && *seqno > node->appended && *seqno <= node->ordered + 1;
}

/* A piece of a large entry's record; the first one begins with the entry's header. */
static void
on_entry_part(mg_node *node, int i, mg_reader *r)
{
	mg_seqno	seqno;
	mg_entry_header h;
	uint64_t	total;
	uint64_t	offset;
	mg_entry   *e;

	if (!entries_begin(node, i, r, &seqno))
		return;
	total = mg_read_size(r);
	offset = mg_read_size(r);
	if (r->bad)
		return;
	if (offset == 0 && (mg_entry_decode(r, &h) != MG_OK || !entry_is_sane(node, &h, seqno) ||
						h.epoch < mg_epoch_of(node, node->appended) || h.type != MG_ENTRY_WRITESET))
	{
		node->frames_damaged++;
		return;
	}
	if (seqno == node->ordered + 1)
	{
		if (offset != 0 || !has_room(node))
			return;
		mg_entry_add(node, &h, NULL, 0);
	}
	e = mg_take_entry_part(node, i, seqno, offset == 0 ? &h : NULL, total, offset, r);
	if (e == NULL)
	{
		mg_append_ready(node);	/* it may have been among the messages that wait */
		return;
	}
	if (e->have)
		mg_append_ready(node);
	node->next_fetch_us = node->now_us;	/* ask on at the end of the round */
}

static void
on_entries(mg_node *node, int i, mg_reader *r)
{
	mg_seqno	seqno;
	mg_entry_header h;
	size_t		len;
	const uint8_t *bytes;
	uint8_t    *copy;
	mg_entry   *e;

	if (!entries_begin(node, i, r, &seqno))
		return;
	if (mg_entry_decode(r, &h) != MG_OK || !entry_is_sane(node, &h, seqno) ||
		h.epoch < mg_epoch_of(node, node->appended))
	{
		node->frames_damaged++;
		return;
	}
	len = mg_reader_left(r);
	bytes = mg_read_bytes(r, len);
	if (r->bad || len > MG_WRITESET_BYTES_MAX)
		return;
	if (seqno <= node->ordered)
	{
		e = mg_entry_at(node, seqno);
		if (e->have)
			return;
		if (e->h.origin != h.origin || e->h.msgno != h.msgno || e->h.epoch != h.epoch || e->h.type != h.type)
		{
			node->frames_damaged++;
			return;
		}
		if ((copy = mg_payload_copy(node, bytes, len, false)) == NULL)
			return;
		mg_payload_free(node, e->payload, e->len);
		e->payload = copy;
		e->len = len;
		e->have = true;
	}
	else
	{
		if (!has_room(node) || (copy = mg_payload_copy(node, bytes, len, false)) == NULL)
			return;
		mg_entry_add(node, &h, copy, len);
	}
	mg_append_ready(node);
	node->next_fetch_us = node->now_us;	/* there may be more: ask on at the end of the round */
}

/* A seed's first word: it is known by its address, or because no other is left. */
static int
seed_that_answers(const mg_node *node, const char *from)
{
	int			found = mg_peer_of_address(node, from);

	if (node->state != MG_STATE_PRIMARY)
		return -1;
	if (found >= 0)
		return node->peers[found].incarnation == 0 ? found : -1;
	for (int s = 0; s < node->n_peers; s++)
		if (node->peers[s].kind == MG_PEER_SEED && node->peers[s].incarnation == 0)
		{
			if (found >= 0)
				return -1;
			found = s;
		}
	return found;
}

/*
 * Between versions only admission is talked about: the frame header, a join
 * request's first three texts and a refusal keep their layout for ever.
 */
static void
refuse_joiner(mg_node *node, const mg_frame_header *fh, mg_reader body, const char *text)
{
	char		skip[MG_REASON_BYTES_MAX];
	char		address[MG_ADDRESS_BYTES_MAX];
	int			i;

	if (node->self == 0)
		return;
	mg_read_text(&body, skip, sizeof(skip));
	mg_read_text(&body, skip, sizeof(skip));
	mg_read_text(&body, address, sizeof(address));
	if (body.bad || !mg_address_is_valid(address))
		return;

	/* Every request is answered: the first answer is lost, because its link is not up yet. */
	i = mg_peer_of_incarnation(node, fh->incarnation);
	if (i < 0 && mg_may_meet(node, fh->incarnation))
		i = mg_peer_add(node, MG_PEER_GONE, address);
	if (i < 0 || node->peers[i].kind != MG_PEER_GONE)
		return;
	node->peers[i].incarnation = fh->incarnation;
	node->peers[i].gone_us = node->now_us;
	mg_put_refuse(node, i, MG_REFUSED, text, "Install the same version of mgrepl on every node.");
}

static void
on_other_version(mg_node *node, const mg_frame_header *fh, mg_reader *r, uint16_t version)
{
	mg_reader	body;
	mg_msg_type type;
	char		text[MG_REASON_BYTES_MAX];

	if (!mg_msg_next(r, &type, &body))
		return;
	if (type == MG_MSG_REFUSE)
	{
		mg_read_text(&body, text, sizeof(text));
		if (!body.bad)
			mg_on_refuse(node, fh, &body, false);
	}
	else if (type == MG_MSG_JOIN_REQUEST)
	{
		snprintf(text, sizeof(text), "the cluster speaks protocol version %d, the joining node version %u",
				 MG_PROTOCOL_VERSION, version);
		refuse_joiner(node, fh, body, text);
	}
}

/*
 * Releases from 1.1 on have this protocol version, and may admit this node.  Only their leader
 * ends a join: any other member may be one that the upgraded cluster has left behind.
 */
static void
on_old_release(mg_node *node, const mg_frame_header *fh, mg_reader *r)
{
	mg_reader	body;
	mg_msg_type type;

	mg_release_note_old_frame(node, fh);
	if (!mg_msg_next(r, &type, &body))
		return;
	if (type == MG_MSG_JOIN_REQUEST)
		refuse_joiner(node, fh, body, "the joining node " MG_OLD_RELEASE);
	else if ((type == MG_MSG_JOIN_REPLY || type == MG_MSG_REFUSE) && (fh->flags & MG_FRAME_LEADING) != 0 &&
			 node->state == MG_STATE_PRIMARY && node->self == 0)
		mg_join_failed(node, "a member " MG_OLD_RELEASE, MG_OLD_RELEASE_HINT);
}

#define STRANGER	-1
#define STALE		-2

/*
 * Whose frame is it?  A member speaks by its id and the number of its life: a
 * new life is recognised, an old one, or an earlier membership of the same
 * process, is not listened to again.  Others are told apart by their process.
 */
static int
sender(mg_node *node, const mg_frame_header *fh)
{
	int			i;
	mg_peer    *p;
	mg_origin  *o;

	if (fh->member == 0 || fh->cluster_hash != node->cluster_hash)
	{
		/* A member that was bootstrapped by force is the same process, but is no longer heard. */
		i = mg_peer_of_incarnation(node, fh->incarnation);
		return i >= 0 && fh->member != 0 && node->peers[i].kind == MG_PEER_MEMBER ? STRANGER : i;
	}
	if (fh->member == node->self)
		return STALE;
	i = mg_peer_of_member(node, fh->member);
	if (i < 0)
	{
		i = mg_peer_of_incarnation(node, fh->incarnation);
		if (i < 0 || node->peers[i].kind != MG_PEER_MEMBER)
			return i;
		return fh->member < node->peers[i].member ? STALE : STRANGER;	/* ids grow: a later membership is news */
	}
	p = &node->peers[i];
	if (p->incarnation == fh->incarnation && p->life == fh->life)
		return i;
	if (fh->life <= p->life && p->incarnation != 0)
		return STALE;
	mg_peer_begins_life(node, i, fh->incarnation, fh->life);
	if ((o = mg_origin_find(node, fh->member)) != NULL)
		mg_origin_clear(node, o);
	return i;
}

/* Admission is talked about with strangers too. */
static int
on_admission(mg_node *node, const mg_frame_header *fh, int i, mg_msg_type type, mg_reader *body)
{
	char		from[MG_ADDRESS_BYTES_MAX];

	if (type == MG_MSG_JOIN_REQUEST)
	{
		mg_on_join_request(node, fh, body);
		return mg_peer_of_incarnation(node, fh->incarnation);
	}
	mg_read_text(body, from, sizeof(from));
	if (body->bad)
		return i;
	if (type == MG_MSG_JOIN_REPLY && node->state == MG_STATE_NON_PRIMARY)
	{
		mg_on_redirect(node, body);
		return i;
	}
	if (i < 0)
		i = seed_that_answers(node, from);
	if (i < 0)
		return i;
	if (type == MG_MSG_REFUSE)
	{
		mg_on_refuse(node, fh, body, true);
		return node->peers[i].kind == MG_PEER_NONE ? -1 : i;
	}
	if (node->peers[i].incarnation == 0)
	{
		node->peers[i].incarnation = fh->incarnation;
		node->peers[i].life = fh->life;
		node->peers[i].heard_us = node->now_us;
	}
	mg_on_join_reply(node, fh, body);
	return mg_peer_of_incarnation(node, fh->incarnation);
}

/*
 * Earlier releases force a bootstrap without starting a branch.
 * What is left of an earlier forced bootstrap can have a higher epoch than a later one, and know
 * this address.  To obey it would undo what the operator has forced.  If the stranger is of this
 * history after all, this node loses its quorum, and listens then.
 */
static bool
may_be_of_abandoned_history(const mg_node *node, const mg_frame_header *fh, int i)
{
	return fh->epoch > node->epoch && node->leading && (i < 0 || node->peers[i].kind != MG_PEER_MEMBER) && mg_history_came_by_force(node);
}

static void
on_message(mg_node *node, const mg_frame_header *fh, int i, mg_msg_type type, mg_reader *body)
{
	if (may_be_of_abandoned_history(node, fh, i) || mg_may_be_rolled_back(node, fh, i, type, *body))
		return;

	/* Across epochs. */
	switch (type)
	{
		case MG_MSG_VOTE_REQUEST:
			mg_on_vote_request(node, fh, i, body);
			return;
		case MG_MSG_LEAD:
			mg_on_lead(node, fh, i, body);
			return;
		case MG_MSG_VOTE_REPLY:
			if (i >= 0)
				mg_on_vote_reply(node, fh, i, body);
			return;
		case MG_MSG_DIRECT:
			mg_direct_receive(node, i, body);
			return;
		case MG_MSG_NOT_MEMBER:
			mg_on_not_member(node, fh, body);	/* whoever led when this node was away may be new to it */
			return;
		default:
			break;
	}
	if (i < 0 || fh->epoch != node->epoch || !mg_active(node))
		return;

	if (type != MG_MSG_RELAYED)
		mg_relay_forward(node, i, type, *body);
	else if ((i = mg_relay_unwrap(node, i, body, &type)) < 0)
		return;

	/* An evicted member goes on sending writesets until it learns of the eviction. */
	if ((node->peers[i].kind != MG_PEER_MEMBER || mg_is_absent(node, node->peers[i].member)) &&
		(type == MG_MSG_PAYLOAD || type == MG_MSG_CHUNK || type == MG_MSG_DRAFT || type == MG_MSG_NAMED ||
		 type == MG_MSG_OPEN_DRAFT))
		return;
	switch (type)
	{
		case MG_MSG_PAYLOAD:
			on_payload(node, i, body);
			break;
		case MG_MSG_ORDER:
			on_order(node, fh, body);
			break;
		case MG_MSG_FORWARD:
			on_forward(node, fh, body);
			break;
		case MG_MSG_BATCH:
			mg_batch_receive(node, i, body);
			break;
		case MG_MSG_ACK:
			on_ack(node, i, body);
			break;
		case MG_MSG_FETCH:
			on_fetch(node, fh, i, body, false);
			break;
		case MG_MSG_FETCH_PART:
			on_fetch(node, fh, i, body, true);
			break;
		case MG_MSG_ENTRIES:
			on_entries(node, i, body);
			break;
		case MG_MSG_ENTRY_PART:
			on_entry_part(node, i, body);
			break;
		case MG_MSG_CHUNK:
			mg_on_chunk(node, i, body);
			break;
		case MG_MSG_CHUNK_ACK:
			mg_on_chunk_ack(node, i, body);
			break;
		case MG_MSG_DRAFT:
		case MG_MSG_OPEN_DRAFT:
			mg_on_draft(node, i, body, type == MG_MSG_OPEN_DRAFT);
			break;
		case MG_MSG_DRAFT_ACK:
			mg_on_draft_ack(node, i, body);
			break;
		case MG_MSG_NAMED:
			mg_on_named(node, i, body);
			break;
		case MG_MSG_MARK:
			mg_line_receive(node, i, body);
			break;
		case MG_MSG_ROUTE:
			mg_relay_on_route(node, i, body);
			break;
		case MG_MSG_READS:
			mg_reads_receive(node, i, body);
			break;
		case MG_MSG_LOCKS:
			mg_locks_receive(node, i, body);
			break;
		case MG_MSG_TIMING:
			if (!mg_sites_receive(node, i, *body))
				mg_slow_leader_receive(node, i, body);
			break;
		case MG_MSG_LEAVE_REQUEST:
			if (node->leading && node->peers[i].kind == MG_PEER_MEMBER)
				node->peers[i].leaving = true;
			mg_locks_on_leave_request(node, i, body);
			break;
		case MG_MSG_RESIGN:
			node->peers[i].resigns = node->leading && node->peers[i].kind == MG_PEER_MEMBER;
			break;
		case MG_MSG_EXPEL:
			mg_on_expel_request(node, i, body);
			break;
		case MG_MSG_TURN:
			mg_turn_receive(node, i, body);
			break;
		case MG_MSG_OPT_OUT:
			node->peers[i].opted_out_us = node->now_us;
			break;
		case MG_MSG_HANDOVER:
			mg_locks_on_handover(node, i, body);
			mg_on_handover(node, i);
			break;
		case MG_MSG_PROBE:
			mg_on_probe(node, fh, i, body);
			break;
		default:
			break;
	}
}

static void log_refused(mg_node *node, const char *format, ...) __attribute__((format(printf, 2, 3)));

/* Any process that reaches the port can send such frames as fast as it likes: a line a second is enough. */
static void
log_refused(mg_node *node, const char *format, ...)
{
	char		what[256];
	char		more[64] = "";
	va_list		args;

	node->refused_untold++;
	if (node->refused_told_us != 0 && node->now_us - node->refused_told_us < REFUSED_LINE_US)
		return;
	va_start(args, format);
	vsnprintf(what, sizeof(what), format, args);
	va_end(args);
	if (node->refused_untold > 1)
		snprintf(more, sizeof(more), " (%llu similar messages suppressed)", (unsigned long long) node->refused_untold - 1);
	mg_fx_log(node, "transport: %s%s", what, more);
	node->refused_told_us = node->now_us;
	node->refused_untold = 0;
}

/*
 * Where keys are in use, nobody speaks in another one's name.  A member of whom this
 * node does not know yet is taken at its word: its key is known, and what it
 * may do as a stranger is little.
 */
static bool
is_own_name(const mg_node *node, const mg_frame_header *fh, const mg_input *in)
{
	const mg_view *views[] = {&node->latest, &node->old};
	int			i = mg_peer_of_incarnation(node, fh->incarnation);

	if (in->text == NULL)
		return true;
	if (i >= 0 && node->peers[i].name[0] != '\0' &&
		(strcmp(node->peers[i].name, in->text) != 0 ||
		 (node->peers[i].kind == MG_PEER_MEMBER && (node->peers[i].role == MG_ROLE_ARBITRATOR) != in->up)))
		return false;			/* who names no member is known by its process: everybody hears of its number */
	if (fh->member == 0 || fh->cluster_hash != node->cluster_hash)
		return true;
	for (int v = 0; v < 2; v++)
	{
		int			m = mg_view_find_voter(views[v], fh->member);

		if (m >= 0)
			return strcmp(views[v]->members[m].name, in->text) == 0 &&
				(views[v]->members[m].role == MG_ROLE_ARBITRATOR) == in->up;
	}
	return true;
}

/*
 * An arbitrator votes.  Whoever has its key must not get at the data with it, lead, or say
 * where a joiner gets its data.
 */
static bool
may_say(const mg_input *in, mg_msg_type type, mg_reader body)
{
	char		skip[MG_REASON_BYTES_MAX];

	if (in->text == NULL)
		return true;
	if (type == MG_MSG_JOIN_REQUEST)
		return mg_join_request_is_of(body, in->text, in->up);
	if (!in->up)
		return true;
	switch (type)
	{
		case MG_MSG_JOIN_REPLY:
			mg_read_text(&body, skip, sizeof(skip));
			return mg_read_u8(&body) != 0;	/* it admits nobody, but knows where the leader is */
		case MG_MSG_REFUSE:
			for (int k = 0; k < 3; k++)
				mg_read_text(&body, skip, sizeof(skip));
			return mg_read_u8(&body) == MG_REFUSED;
		case MG_MSG_VOTE_REQUEST:
			(void) mg_read_u64(&body);
			return mg_read_u8(&body) == MG_VOTE_ASKING;
		case MG_MSG_VOTE_REPLY:
		case MG_MSG_NOT_MEMBER:
		case MG_MSG_ACK:
		case MG_MSG_PROBE:
		case MG_MSG_LEAVE_REQUEST:
		case MG_MSG_RESIGN:
			return true;
		default:
			return false;
	}
}

/* Is it the process of the arbitrator that says that this node's disk is an old copy? */
static bool
is_doubter(const mg_node *node, const mg_frame_header *fh, const char *name)
{
	int			m = mg_view_find_voter(&node->latest, node->doubted_by);

	return fh->was == node->doubted_by || (m >= 0 && name != NULL && strcmp(node->latest.members[m].name, name) == 0);
}

/* A report of kept transactions is the only message of its frame.  True if this frame is one. */
static bool
takes_report(mg_node *node, const mg_input *in, mg_reader r)
{
	mg_msg_type type;
	mg_reader	body;

	if (!mg_msg_next(&r, &type, &body) || type != MG_MSG_KEPT || !may_say(in, type, body))
		return false;
	mg_kept_receive(node, in->text, &body);
	return true;
}

void
mg_on_receive(mg_node *node, const mg_input *in)
{
	mg_frame_header fh;
	mg_reader	r,
				body;
	mg_msg_type type;
	mg_msg_type bad_type = MG_MSG_NONE;
	uint16_t	version;
	mg_status	status = mg_frame_open(in->bytes, in->len, &fh, &r, &version);
	bool		is_mine;
	int			i;

	node->received_us = node->now_us + (int64_t) in->offset;
	if ((status == MG_OK && mg_addressed_receive(node, in, r)) || node->over)
		return;
	if (status == MG_E_VERSION)
	{
		node->frames_damaged++;
		log_refused(node, "frame of protocol version %u refused: this node uses protocol version %d",
					version, MG_PROTOCOL_VERSION);
		if (!r.bad)
			on_other_version(node, &fh, &r, version);
		return;
	}
	if (status != MG_OK)
	{
		node->frames_damaged++;
		log_refused(node, "frame of %zu bytes refused: %s", in->len, mg_status_name(status));
		return;
	}
	if (fh.incarnation == node->config.incarnation)
		return;					/* its own voice */
	if (!is_own_name(node, &fh, in))
	{
		node->frames_damaged++;
		log_refused(node, "frame from %s refused: it came with the key of \"%s\"",
					mg_member_label(node, NULL, fh.member).text, in->text);
		return;
	}
	if (mg_is_old_release(node, &fh))
	{
		node->frames_damaged++;
		log_refused(node, "frame from %s refused: it " MG_OLD_RELEASE ". " MG_OLD_RELEASE_HINT,
					fh.member != 0 ? mg_member_label(node, NULL, fh.member).text : "a joining node");
		on_old_release(node, &fh, &r);
		return;
	}
	if (takes_report(node, in, r))
		return;
	if (mg_is_late_release(node, &fh))
	{
		node->frames_damaged++;
		log_refused(node, "frame from %s refused: it " MG_LATE_RELEASE ". Upgrade that node.",
					fh.member != 0 ? mg_member_label(node, NULL, fh.member).text : "a joining node");
		if (mg_msg_next(&r, &type, &body) && type == MG_MSG_JOIN_REQUEST)
			refuse_joiner(node, &fh, body, "the joining node " MG_LATE_RELEASE);
		return;
	}
	i = sender(node, &fh);
	fh.votes_only = in->text != NULL ? in->up :
		i >= 0 && node->peers[i].kind == MG_PEER_MEMBER && node->peers[i].role == MG_ROLE_ARBITRATOR;
	if (node->doubted_by != 0 && fh.member == 0 && is_doubter(node, &fh, in->text))
		mg_doubt_ends(node, "the arbitrator that disputed its membership is no longer a member");
	if (mg_meets_other_history(node, &fh, i == STALE))
		return;
	if (i == STALE)
	{
		while (mg_msg_next(&r, &type, &body))
			if (fh.member == node->self && node->self != 0)
				mg_duplicate_receive(node, &fh, type, &body);
			else if (type == MG_MSG_VOTE_REQUEST && node->self != 0)
				mg_on_earlier_life(node, &fh, &body);
		return;
	}
	is_mine = mg_link_receive(node, i, &fh);
	if (i >= 0)
	{
		/* Away for a while: its log could not move. */
		if (node->now_us - node->peers[i].heard_us > mg_suspect_us(node, &node->peers[i]))
			node->peers[i].progress_us = node->now_us;
		node->peers[i].heard_us = node->now_us;
		node->peers[i].spoke = true;
		node->peers[i].line.takes_marks = (fh.flags & MG_FRAME_MARKS) != 0;
		node->peers[i].line.takes_compressed = (fh.flags & MG_FRAME_COMPRESSED) != 0;
		node->peers[i].route.takes_relays = (fh.flags & MG_FRAME_RELAYS) != 0;
		node->peers[i].reach = fh.reach;
		mg_release_note_frame(node, i, &fh);
		if (fh.member != 0)
		{
			node->peers[i].replaced = false;	/* it does speak as a member */
			node->peers[i].claimed = false;
			node->peers[i].replaced_probe = 0;
		}
		if (fh.member == node->leader && fh.member != 0 && fh.epoch == node->epoch &&
			(fh.flags & MG_FRAME_LEADING) != 0)
			node->leader_us = node->now_us;
		/* Its new leader may not get through to this node. */
		if (node->leading && node->peers[i].kind == MG_PEER_MEMBER && fh.member == node->peers[i].member &&
			fh.cluster_hash == node->cluster_hash && fh.epoch > node->epoch && !mg_epoch_is_absurd(node, fh.epoch))
		{
			mg_no_leader(node, "a later epoch has begun");
			if (fh.epoch > node->seen_epoch)
				node->seen_epoch = fh.epoch;
		}
	}
	while (mg_msg_next(&r, &type, &body))
	{
		uint64_t	before = node->frames_damaged;

		if (!may_say(in, type, body))
		{
			node->frames_damaged++;
			log_refused(node, "message of type %u refused: it came with the key of %s \"%s\"", type,
						in->up ? "the arbitrator" : "node", in->text);
			continue;
		}
		if (mg_branch_takes(node, &fh, type, body))
			continue;

		/* Another node's vote or acknowledgement must not count here.  Any node may answer a search. */
		if (!is_mine && type != MG_MSG_VOTE_REQUEST && type != MG_MSG_JOIN_REQUEST && type != MG_MSG_JOIN_REPLY && type != MG_MSG_REFUSE)
			continue;
		if (type == MG_MSG_JOIN_REQUEST || type == MG_MSG_JOIN_REPLY || type == MG_MSG_REFUSE)
			i = on_admission(node, &fh, i, type, &body);
		else if (type == MG_MSG_PROBE && fh.member == 0)
			mg_on_joiner_lives(node, &fh, &body);	/* its data may be of no cluster */
		else if (fh.cluster_hash == node->cluster_hash && node->state != MG_STATE_INCONSISTENT)
			on_message(node, &fh, i, type, &body);
		if (i < 0 || node->peers[i].incarnation != fh.incarnation)
			i = mg_peer_of_incarnation(node, fh.incarnation);	/* the message began or ended the acquaintance */
		if (body.bad && node->frames_damaged == before)
			node->frames_damaged++;
		if (node->frames_damaged != before)
			bad_type = type;
	}
	if (bad_type != MG_MSG_NONE)	/* one line for a frame, which may hold a great many */
		log_refused(node, "invalid message of type %u in a frame from %s", bad_type,
					mg_member_label(node, NULL, fh.member).text);
	if (r.bad)
	{
		node->frames_damaged++;
		log_refused(node, "frame from %s contains data that is not a valid message",
					mg_member_label(node, NULL, fh.member).text);
	}
}
