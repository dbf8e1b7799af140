/*
 * core/group/peer.c - the other nodes this one knows, and the frames to them.
 *
 * How: a peer is a slot with an address; what came from it, when, and what it
 * has acknowledged in this epoch.  Members are told apart by their member id,
 * which they keep from life to life; strangers by the incarnation of their
 * process.  What is said during a round shares one frame per receiver.
 */
#include "core/group/group.h"

#include <stdio.h>

#define ALL_DATA	(-1)
#define FLOW_PART			8	/* of a limit of flow control, from which the leader is told sooner */
#define MERGED_BYTES_MAX	16384	/* above it, a copy costs more than a second frame */

/* One that cannot be right counts as not told. */
void
mg_read_sql_address(mg_reader *r, char *to, size_t cap)
{
	mg_read_text(r, to, cap);
	if (!mg_address_is_valid(to))
		to[0] = '\0';
}

/* What does not end where it should is no message, and counted. */
bool
mg_message_is_whole(mg_node *node, const mg_reader *r)
{
	if (mg_reader_done(r))
		return true;
	node->frames_damaged++;
	return false;
}

int
mg_peer_of_incarnation(const mg_node *node, uint64_t incarnation)
{
	for (int i = 0; i < node->n_peers; i++)
		if (node->peers[i].kind != MG_PEER_NONE && node->peers[i].incarnation == incarnation && incarnation != 0)
			return i;
	return -1;
}

int
mg_peer_of_member(const mg_node *node, mg_member_id id)
{
	for (int i = 0; i < node->n_peers; i++)
		if (node->peers[i].kind == MG_PEER_MEMBER && node->peers[i].member == id)
			return i;
	return -1;
}

int
mg_peer_of_address(const mg_node *node, const char *address)
{
	for (int i = 0; i < node->n_peers; i++)
		if (node->peers[i].kind != MG_PEER_NONE && strcmp(node->peers[i].address, address) == 0)
			return i;
	return -1;
}

static void
peer_connect(mg_node *node, int i, const char *address)
{
	size_t		at;
	mg_effect  *e;

	snprintf(node->peers[i].address, sizeof(node->peers[i].address), "%s", address);
	node->peers[i].link_lost = false;
	node->peers[i].link.up = node->peers[i].link.wrong_key = false;
	at = mg_fx_text(node, address);
	e = mg_fx_add(node, MG_FX_CONNECT);
	e->peer = i;
	e->at = at;
}

/* The member says where it is in this life, which a view may not know yet. */
void
mg_peer_moved(mg_node *node, int i, const char *address)
{
	node->peers[i].told_life = node->peers[i].life;
	if (strcmp(node->peers[i].address, address) == 0)
		return;
	for (int k = 0; k < node->n_peers; k++)
		if (node->peers[k].kind == MG_PEER_SEED && strcmp(node->peers[k].address, address) == 0)
			mg_peer_remove(node, k);	/* found */
	peer_connect(node, i, address);
}

/* Whom nobody needs: the one that is gone for longest; for a member, anybody who is none. */
static int
peer_to_forget(const mg_node *node, bool for_member)
{
	int			found = -1;

	for (int i = 0; i < node->n_peers; i++)
	{
		const mg_peer *p = &node->peers[i];

		if (p->kind == MG_PEER_GONE &&
			(found < 0 || node->peers[found].kind != MG_PEER_GONE || p->gone_us < node->peers[found].gone_us))
			found = i;
		else if (found < 0 && for_member && (p->kind == MG_PEER_LEARNER || p->kind == MG_PEER_SEED))
			found = i;
	}
	return found;
}

/* -1: there is no room.  There always is for a member. */
int
mg_peer_add(mg_node *node, mg_peer_kind kind, const char *address)
{
	int			i = 0;
	mg_peer    *p;

	while (i < MG_PEERS_MAX && node->peers[i].kind != MG_PEER_NONE)
		i++;
	if (i == MG_PEERS_MAX)
	{
		i = peer_to_forget(node, kind == MG_PEER_MEMBER);
		if (i < 0)
			return -1;
		mg_peer_remove(node, i);
	}
	p = &node->peers[i];
	MG_ASSERT(kind != MG_PEER_NONE && p->kind == MG_PEER_NONE);
	mg_buf_reset(&p->out);
	if (i >= node->n_peers)
		node->n_peers = i + 1;
	p->kind = kind;
	p->heard_us = p->progress_us = p->commit_us = node->now_us;
	peer_connect(node, i, address);
	return i;
}

/*
 * Is this process known, or may it get to be?  Each answer to a new one takes a connection,
 * and who asks can be another one each time: there is an end to how many are answered in
 * a second.  One that is passed over asks again.
 */
bool
mg_may_meet(mg_node *node, uint64_t incarnation)
{
	if (mg_peer_of_incarnation(node, incarnation) >= 0)
		return true;
	if (node->now_us - node->met_since_us >= MG_MEET_US)
	{
		node->met_since_us = node->now_us;
		node->met = 0;
	}
	return node->met++ < MG_PEERS_MAX;
}

/*
 * A link for answering a process that is not known as a member under the id that it uses; -1 if
 * there is none.  The first answer on a new link is lost, so the link is reused for the next
 * request.  The same process can also be a member here, under an earlier id.
 */
int
mg_peer_for_answer(mg_node *node, uint64_t incarnation, const char *address)
{
	int			i = MG_PEERS_MAX - 1;

	MG_ASSERT(mg_address_is_valid(address));
	while (i >= 0 &&
		   (node->peers[i].kind != MG_PEER_GONE || node->peers[i].incarnation != incarnation))
		i--;
	if (i < 0 && mg_may_meet(node, incarnation))
		i = mg_peer_add(node, MG_PEER_GONE, address);
	if (i < 0)
		return -1;
	node->peers[i].incarnation = incarnation;
	node->peers[i].gone_us = node->now_us;
	return i;
}

/* A link for telling the node at that address something unasked; -1 if there is none. */
int
mg_peer_for_notice(mg_node *node, const char *address)
{
	int			i = 0;

	while (i < MG_PEERS_MAX && (node->peers[i].kind != MG_PEER_GONE || strcmp(node->peers[i].address, address) != 0))
		i++;
	if (i == MG_PEERS_MAX)
		i = mg_peer_add(node, MG_PEER_GONE, address);
	if (i >= 0)
		node->peers[i].gone_us = node->now_us;
	return i;
}

void
mg_peer_remove(mg_node *node, int i)
{
	mg_buf		out = node->peers[i].out;

	MG_ASSERT(i >= 0 && i < MG_PEERS_MAX);
	if (node->peers[i].kind == MG_PEER_NONE)
		return;
	mg_shown_drop(node, i);
	mg_buf_reset(&out);
	mg_buf_free(&node->peers[i].batch.frame);
	memset(&node->peers[i], 0, sizeof(mg_peer));
	node->peers[i].out = out;
	mg_fx_add(node, MG_FX_DISCONNECT)->peer = i;
}

/* Its acknowledgements were of another epoch, or of another life. */
void
mg_peer_forget_acks(mg_peer *p)
{
	p->acked = false;
	p->held = p->flushed = 0;
	p->min_seen = 0;
	p->lead_us = 0;
	memset(&p->sending, 0, sizeof(p->sending));
	memset(p->showing, 0, sizeof(p->showing));
	p->part_seqno = 0;
	p->route.via = 0;
}

/*
 * It has started again, or is heard of for the first time.  What it said in an earlier life
 * it may have lost since, and nobody ends a draft of that life.
 */
void
mg_peer_begins_life(mg_node *node, int i, uint64_t incarnation, uint32_t life)
{
	mg_peer    *p = &node->peers[i];
	mg_origin  *o = mg_origin_find(node, p->member);

	p->incarnation = incarnation;
	p->life = life;
	p->progress_us = node->now_us;	/* a stall of the earlier life does not count against this one */
	if (o != NULL && o->ring != NULL)
		mg_origin_begins_life(node, o, life);
	mg_peer_forget_acks(p);
	mg_shown_drop(node, i);
	p->delivered = p->committed = p->stored = p->stuck = p->settled = 0;
	p->failed_at = p->stored_known = p->stored_next = p->stored_next_at = 0;
	p->vote_epoch = 0;
	p->line.takes_marks = p->line.takes_compressed = p->route.takes_relays = false;
	p->opted_out_us = 0;
	p->leaving = p->resigns = p->replaced = p->claimed = p->differs = false;
	p->replaced_probe = 0;
}

/* The peer in slot i is this member of a view. */
void
mg_peer_is_member(mg_node *node, int i, const mg_member *member)
{
	mg_peer    *p = &node->peers[i];

	MG_ASSERT(member->id != 0 && member->id != node->self);
	if (p->kind != MG_PEER_MEMBER || p->member != member->id)
	{
		p->heard_us = p->progress_us = p->commit_us = node->now_us;
		p->link.unanswered_us = 0;
		p->pinned = 0;
		p->desynced = p->drained = false;
		p->joined_at = 0;
		p->told_life = p->sql_told_life = p->segment_told_life = 0;
		p->knows_self = false;
		p->incarnation = 0;		/* what was known is of somebody before it */
	}
	p->kind = MG_PEER_MEMBER;
	p->member = member->id;
	p->role = member->role;
	p->segment = member->segment;
	if (member->life > p->life || p->incarnation == 0)
		mg_peer_begins_life(node, i, member->incarnation, member->life);
	snprintf(p->name, sizeof(p->name), "%s", member->name);
	if (member->life >= p->life && member->life > p->sql_told_life)
		snprintf(p->sql_address, sizeof(p->sql_address), "%s", member->sql_address);
	if (member->life > p->told_life && strcmp(p->address, member->address) != 0)
		peer_connect(node, i, member->address);
}

/*
 * A peer for every other member of the view; with `drop_others`, none for a
 * member of no view that counts.
 */
void
mg_peers_follow(mg_node *node, const mg_view *view, bool drop_others)
{
	for (uint32_t m = 0; m < mg_view_size(view); m++)
	{
		const mg_member *member = &view->members[m];
		int			i;

		if (member->id == node->self || member->incarnation == node->config.incarnation)
			continue;
		if (m >= view->n && strcmp(member->name, node->config.name) == 0)
			continue;			/* this node replaces it */
		i = mg_peer_of_member(node, member->id);
		if (i < 0)
		{
			i = mg_peer_of_incarnation(node, member->incarnation);
			if (i >= 0 && node->peers[i].kind == MG_PEER_MEMBER)
				i = -1;
		}
		for (int k = 0; k < node->n_peers && i < 0; k++)
			if (node->peers[k].kind == MG_PEER_SEED && strcmp(node->peers[k].address, member->address) == 0)
				i = k;
		if (i < 0)
			i = mg_peer_add(node, MG_PEER_MEMBER, member->address);
		if (i >= 0)
			mg_peer_is_member(node, i, member);
	}
	for (int i = 0; i < node->n_peers && drop_others; i++)
	{
		mg_peer    *p = &node->peers[i];

		if (p->kind == MG_PEER_MEMBER && p->member != node->leader && mg_view_find_voter(view, p->member) < 0 &&
			mg_view_find_voter(&node->latest, p->member) < 0 &&
			(!mg_is_joint(node) || mg_view_find_voter(&node->old, p->member) < 0))
		{
			mg_shown_drop(node, i);
			p->kind = MG_PEER_GONE;
			p->gone_us = node->now_us;
		}
	}
}

bool
mg_member_is_heard(const mg_node *node, mg_member_id id)
{
	int			i;

	if (id == node->self)
		return true;
	i = mg_peer_of_member(node, id);
	return i >= 0 && !node->peers[i].link_lost &&
		node->now_us - node->peers[i].heard_us < mg_suspect_us(node, &node->peers[i]);
}

/* Is this peer an absent member that is not running, or not reachable?  It gets no traffic. */
bool
mg_peer_is_away(const mg_node *node, int i)
{
	const mg_peer *p = &node->peers[i];

	return p->kind == MG_PEER_MEMBER && mg_is_absent(node, p->member) &&
		!(p->spoke && mg_member_is_heard(node, p->member));
}

/* ------------------------------------------------------------------- sending */

static uint32_t
log_reach(const mg_node *node)
{
	mg_seqno	n = node->appended + 1 - node->log_first;

	return n < UINT32_MAX ? (uint32_t) n : UINT32_MAX;
}

/* Begins the frame if it is empty: for peer i, or with ALL_DATA for any data member. */
static void
frame_begin(mg_node *node, mg_buf *frame, int i)
{
	if (frame->len == 0)
	{
		mg_frame_header h = {
			.incarnation = node->config.incarnation,
			.cluster_hash = node->cluster_hash,
			.epoch = node->epoch,
			.life = node->life,
			.flags = mg_release_flags(MG_RELEASE, mg_node_upgrade_stage(node)) |
			MG_FRAME_MARKS | MG_FRAME_RELAYS | (node->config.compress ? MG_FRAME_COMPRESSED : 0) |
			(node->leading ? MG_FRAME_LEADING : 0),
			.member = node->self,
			.reach = log_reach(node),
			.was = node->was
		};

		h.flags |= i == ALL_DATA ? MG_FRAME_TO_DATA : mg_link_begin_frame(node, i);
		mg_frame_begin(frame, &h);
	}
}

static void
frame_open(mg_node *node, int i)
{
	frame_begin(node, i == ALL_DATA ? &node->out_all : &node->peers[i].out, i);
}

size_t
mg_msg_all(mg_node *node, mg_msg_type type)
{
	frame_open(node, ALL_DATA);
	return mg_msg_begin(&node->out_all, type);
}

size_t
mg_msg_peer(mg_node *node, int i, mg_msg_type type)
{
	MG_ASSERT(i >= 0 && i < MG_PEERS_MAX && node->peers[i].kind != MG_PEER_NONE);
	frame_open(node, i);
	mg_link_note_message(node, i, type);
	return mg_msg_begin(&node->peers[i].out, type);
}

size_t
mg_msg_deferred(mg_node *node, int i, mg_msg_type type)
{
	mg_peer_batch *batch = &node->peers[i].batch;

	MG_ASSERT(node->peers[i].kind == MG_PEER_MEMBER && mg_active(node));
	if (batch->epoch != node->epoch)
		mg_buf_reset(&batch->frame);
	batch->epoch = node->epoch;
	frame_begin(node, &batch->frame, ALL_DATA);
	node->partners.deferring |= UINT32_C(1) << i;
	return mg_msg_begin(&batch->frame, type);
}

/* Even an empty frame carries a receipt. */
void
mg_peers_tick(mg_node *node)
{
	for (uint32_t due = mg_links_tick(node); due != 0; due &= due - 1)
		frame_open(node, __builtin_ctz(due));
}

static void
frame_send(mg_node *node, mg_buf *frame, uint32_t mask, bool has_data)
{
	if (frame->len == 0)
		return;
	for (int i = 0; i < node->n_peers && node->now_us < node->duplicate.asks_until_us; i++)
		if (strcmp(node->peers[i].address, node->duplicate.address) != 0)
			mask &= ~(UINT32_C(1) << i);	/* it may be a copy: see core/duplicate.h */
	if (mask != 0)
	{
		size_t		at = node->fx->bytes.len;
		mg_effect  *e;

		mg_frame_end(frame);
		MG_ASSERT(frame->len <= MG_FRAME_BYTES_MAX);	/* who gets it would refuse it */
		mg_buf_put(&node->fx->bytes, frame->data, frame->len);
		e = mg_fx_add(node, MG_FX_SEND);
		e->peers = mask;
		e->ok = has_data;
		for (int i = 0; i < node->n_peers && node->config.compress && frame->len >= MG_COMPRESS_BYTES_MIN; i++)
			if (node->peers[i].line.takes_compressed && node->peers[i].segment != node->config.segment)
				e->compress |= mask & UINT32_C(1) << i;
		e->at = at;
		e->len = frame->len;
	}
	mg_buf_reset(frame);
	if (frame->cap > MG_FRAME_KEPT_BYTES)
		mg_buf_free(frame);		/* a peak must not keep its memory for ever */
}

/*
 * Those of "mask" that get a frame of their own in this round get the messages for all in it, too.
 * Returns the others.
 */
static uint32_t
merge_frames(mg_node *node, uint32_t mask)
{
	const mg_buf *all = &node->out_all;

	for (uint32_t left = all->len > 0 ? mask : 0; left != 0; left &= left - 1)
	{
		int			i = __builtin_ctz(left);
		mg_peer    *p = &node->peers[i];

		if (p->out.len == 0 || all->len + p->out.len > MERGED_BYTES_MAX ||
			!mg_frame_prepend(&p->out, all, MG_FRAME_TO_DATA | MG_FRAME_RECEIPT))
			continue;
		p->link.out_has_data = true;
		mask &= ~(UINT32_C(1) << i);
	}
	return mask;
}

/*
 * Returns the peers whose deferred messages must be sent now, because another frame follows, and
 * opens their frames.  Drops the messages of earlier epochs, and those for peers outside "members".
 */
static uint32_t
take_deferred(mg_node *node, uint32_t members)
{
	uint32_t	taken = 0;

	for (uint32_t left = node->partners.deferring; left != 0; left &= left - 1)
	{
		int			i = __builtin_ctz(left);
		mg_peer    *p = &node->peers[i];

		if ((members >> i & 1) == 0 || p->batch.epoch != node->epoch || !mg_active(node))
			mg_buf_reset(&p->batch.frame);
		else if (p->out.len == 0 && node->out_all.len == 0)
			continue;
		node->partners.deferring &= ~(UINT32_C(1) << i);
		if (p->batch.frame.len == 0)
			continue;
		frame_open(node, i);
		taken |= UINT32_C(1) << i;
	}
	return taken;
}

/* The deferred messages share the peer's own frame, unless the frame for all comes in between. */
static void
send_deferred(mg_node *node, int i, bool may_merge)
{
	mg_peer    *p = &node->peers[i];
	bool		is_merged = may_merge && p->batch.frame.len <= MG_FRAME_KEPT_BYTES &&
		mg_frame_prepend(&p->out, &p->batch.frame, MG_FRAME_TO_DATA | MG_FRAME_RECEIPT);

	p->link.out_has_data = p->link.out_has_data || is_merged;
	frame_send(node, &p->batch.frame, is_merged ? 0 : UINT32_C(1) << i, true);
}

/* Calls up to mg_relay_clients: the routes decide who gets a frame with payloads. */
/* Calls up to mg_relay_strip: the others get the same frame without them. */
void
mg_send_frames(mg_node *node)
{
	uint32_t	mask = 0;
	uint32_t	deferred;
	uint32_t	clients = node->out_all.len > 0 ? mg_relay_clients(node) : 0;

	for (int i = 0; i < node->n_peers; i++)
		if (node->peers[i].kind == MG_PEER_MEMBER && node->peers[i].role == MG_ROLE_DATA &&
			((clients >> i & 1) != 0 || !mg_peer_is_away(node, i)))
			mask |= UINT32_C(1) << i;

	MG_ASSERT((clients & ~mask) == 0);
	if (clients != 0)
		mg_relay_strip(&node->out_all, &node->out_clients);

	/* Payloads and orders first: answers to single peers may refer to them. */
	deferred = take_deferred(node, mask);
	mask = merge_frames(node, mask & ~clients);
	for (; deferred != 0; deferred &= deferred - 1)
		send_deferred(node, __builtin_ctz(deferred), node->out_all.len == 0 || ((mask | clients) & deferred & -deferred) == 0);
	frame_send(node, &node->out_all, mask, true);
	if (node->out_clients.len == MG_FRAME_HEADER_BYTES)
		clients = 0;			/* nothing is left for them */
	frame_send(node, &node->out_clients, clients, true);
	for (int i = 0; i < node->n_peers; i++)
		if (node->peers[i].kind != MG_PEER_NONE)
			frame_send(node, &node->peers[i].out, UINT32_C(1) << i, node->peers[i].link.out_has_data);
}

void
mg_put_payload(mg_node *node, const mg_pending *p)
{
	size_t		mark;

	MG_ASSERT(p->bytes != NULL && p->got == p->len);
	if (node->out_all.len > 0 && node->out_all.len + p->len > 8 * MG_FETCH_BYTES)
		mg_send_frames(node);	/* frames have a limit */
	mark = mg_msg_all(node, MG_MSG_PAYLOAD);
	mg_buf_put_u64(&node->out_all, p->msgno);
	mg_buf_put_u8(&node->out_all, p->flags);
	mg_buf_put(&node->out_all, p->bytes, p->len);
	mg_msg_end(&node->out_all, mark);
}

void
mg_put_payload_for(mg_node *node, int i, const mg_pending *p)
{
	mg_buf	   *out = &node->peers[i].out;
	size_t		mark = mg_msg_peer(node, i, MG_MSG_PAYLOAD);

	MG_ASSERT(p->bytes != NULL && (!p->is_forwarded || node->peers[i].member == node->leader));
	mg_buf_put_u64(out, p->msgno);
	mg_buf_put_u8(out, p->flags | (p->is_forwarded ? MG_SUBMIT_ORDINARY : 0));
	mg_buf_put(out, p->bytes, p->len);
	mg_msg_end(out, mark);
}

/* A relay forwards it to its clients.  The frames leave at once, so that they precede the ORDER. */
void
mg_put_payload_except(mg_node *node, uint32_t omitted, const mg_pending *p)
{
	omitted |= mg_relay_clients(node);
	for (int i = 0; i < node->n_peers; i++)
		if (node->peers[i].kind == MG_PEER_MEMBER && node->peers[i].role == MG_ROLE_DATA &&
			(omitted >> i & 1) == 0 && !mg_peer_is_away(node, i))
			mg_put_payload_for(node, i, p);
	mg_send_frames(node);
}

/*
 * The lowest last_seen that this node may still send.
 *
 * A member whose data differs commits nothing and takes no new submission, but stays while its
 * vote is needed.  It must not hold the floor at its data: the joiner that would relieve it needs
 * the leader's log from the floor on, even after a state transfer.
 */
mg_seqno
mg_min_seen(mg_node *node)
{
	mg_seqno	low = node->committed;

	if (node->differs && node->delivered > low)
		low = node->delivered;
	if (node->seen_to_come < low)
		low = node->seen_to_come;
	for (uint32_t i = 0; i < node->n_uploads; i++)
		if (node->uploads[i].last_seen < low)
			low = node->uploads[i].last_seen;
	for (uint64_t n = node->own_undelivered; n < node->next_msgno; n++)
		if (node->own_seen[n & MG_PENDING_MASK] < low)
			low = node->own_seen[n & MG_PENDING_MASK];
	for (uint32_t i = 0; i < node->n_reservations; i++)
		if (node->reservations[i].seqno - 1 < low)
			low = node->reservations[i].seqno - 1;
	return low;
}

/*
 * Positions, and where the own stream of messages stands: after a change of
 * leader that is what the new one goes on from.
 */
static void
put_ack_body(mg_node *node, mg_buf *frame)
{
	mg_origin  *own = node->self != 0 ? mg_origin_find(node, node->self) : NULL;
	mg_seqno	held = node->appended;
	mg_seqno	flushed = node->flushed < node->appended ? node->flushed : node->appended;
	bool		knows_leases = node->reads.member == node->self && node->view.id != 0 &&
		node->reads.cleared_view == node->view.id;

	if (mg_is_arbitrator(node))
	{
		/* Which view it knows from this leader, and which change of members it stands for. */
		flushed = node->arbitrated_epoch == node->epoch ? node->arbitrated : 0;
		held = node->told_epoch == node->epoch && node->latest.id > flushed ? node->latest.id : flushed;
	}
	MG_ASSERT(flushed <= held);
	mg_buf_put_u64(frame, held);
	mg_buf_put_u64(frame, flushed);
	mg_buf_put_u64(frame, node->delivered);
	mg_buf_put_u64(frame, node->committed);
	mg_buf_put_u64(frame, mg_is_arbitrator(node) ? UINT64_MAX : mg_min_seen(node));
	mg_buf_put_u64(frame, own != NULL ? own->next_msgno : 0);
	mg_buf_put_u8(frame, (uint8_t) ((node->desynced ? MG_ACK_DESYNCED : 0) | (node->differs ? MG_ACK_DIFFERS : 0) |
									(node->stuck < node->member_since ? MG_ACK_LATE : 0) |
									(mg_is_stopping(node) ? MG_ACK_STOPPING | MG_ACK_DESYNCED : 0) |
									(mg_state_is_synced(node->state) ? 0 : MG_ACK_CATCHING_UP) |
									(node->drained ? MG_ACK_DRAINED : 0) |
									(node->awaits_applied ? MG_ACK_AWAITS : 0) |
									(knows_leases ? MG_ACK_KNOWS_LEASES : 0)));
	mg_buf_put_u64(frame, node->pinned);
	mg_buf_put_u32(frame, node->config.weight);
	mg_buf_put_u64(frame, node->stuck);
	mg_buf_put_u8(frame, node->stuck_why);
	mg_buf_put_u64(frame, mg_settled(node));
	mg_buf_put_u64(frame, node->stored);
}

void
mg_put_ack(mg_node *node)
{
	if (mg_active(node))
	{
		if (mg_is_arbitrator(node))
		{
			/*
			 * Only whoever leads needs its word.  The others get a frame without one: they
			 * count whom they hear, and take no writes without a majority.
			 */
			for (int i = 0; i < node->n_peers; i++)
				if (node->peers[i].kind == MG_PEER_MEMBER && node->peers[i].member == node->leader)
				{
					size_t		mark = mg_msg_peer(node, i, MG_MSG_ACK);

					put_ack_body(node, &node->peers[i].out);
					mg_msg_end(&node->peers[i].out, mark);
				}
				else if (node->peers[i].kind == MG_PEER_MEMBER && node->peers[i].role == MG_ROLE_DATA)
					frame_open(node, i);
		}
		else
		{
			size_t		mark = mg_msg_all(node, MG_MSG_ACK);

			put_ack_body(node, &node->out_all);
			mg_msg_end(&node->out_all, mark);
			for (int i = 0; i < node->n_peers; i++)
				if (node->peers[i].kind == MG_PEER_MEMBER && node->peers[i].role == MG_ROLE_ARBITRATOR)
				{
					mark = mg_msg_peer(node, i, MG_MSG_ACK);
					put_ack_body(node, &node->peers[i].out);
					mg_msg_end(&node->peers[i].out, mark);
				}
		}
	}
	node->ack_due = false;
	node->ack_urgent = 0;
	node->ack_lazy_us = node->ack_idle_us = node->ack_leader_us = 0;
	node->ack_committed = node->committed;
	node->last_ack_us = node->now_us;
}

/*
 * Sends the acknowledgements that are due.  Only the origin of an entry has a client that waits
 * for one, so it is told at once, and so are direct holders of leases (read_grants.c).  The others
 * learn from the origin, after MG_ACK_LAZY_US, that the entry is agreed.  The leader needs all
 * positions for flow control, and takes the place of an origin that fails.  Followers need each
 * other's positions only rarely, so the number of frames grows with the number of members, and not
 * with its square.
 */
void
mg_put_acks(mg_node *node)
{
	int			leader = node->ack_leader_us != 0 ? mg_peer_of_member(node, node->leader) : -1;

	if (!mg_active(node))
		return;
	if (node->ack_due || ((node->ack_lazy_us != 0 || node->ack_idle_us != 0) && node->out_all.len > 0))
	{
		mg_put_ack(node);
		return;
	}
	if (leader >= 0 && (node->now_us >= node->ack_leader_us || node->peers[leader].out.len > 0))
		node->ack_urgent |= UINT32_C(1) << leader;
	if (leader >= 0 && (node->ack_urgent >> leader & 1) != 0)
	{
		node->ack_leader_us = 0;
		node->ack_committed = node->committed;
	}
	for (int i = 0; i < node->n_peers; i++)
		if ((node->ack_urgent & (UINT32_C(1) << i)) != 0 && node->peers[i].kind == MG_PEER_MEMBER)
		{
			size_t		mark = mg_msg_peer(node, i, MG_MSG_ACK);

			put_ack_body(node, &node->peers[i].out);
			mg_msg_end(&node->peers[i].out, mark);
		}
	node->ack_urgent = 0;
}

/*
 * Does an entry that is flushed here wait for the word of a distant origin?  The members then find
 * its quorum sooner by themselves.
 */
static bool
awaits_agreement(const mg_node *node)
{
	int			origin;

	if (mg_is_arbitrator(node) || node->delivered >= node->flushed)
		return false;
	origin = mg_peer_of_member(node, node->flow[node->flushed & MG_ENTRY_MASK].origin);
	return origin >= 0 && node->peers[origin].line.base_us >= 2 * (int64_t) MG_ACK_IDLE_US;
}

void
mg_ack_tick(mg_node *node)
{
	if (node->now_us - node->last_ack_us >= node->config.keepalive_us ||
		(node->ack_lazy_us != 0 && node->now_us >= node->ack_lazy_us) ||
		(node->ack_idle_us != 0 && node->now_us >= node->ack_idle_us) ||
		(node->ack_idle_us != 0 && node->now_us - node->last_ack_us >= MG_ACK_IDLE_US && awaits_agreement(node)))
		node->ack_due = true;
}

static void
schedule_ack(const mg_node *node, int64_t *deadline, int64_t delay_us)
{
	if (*deadline == 0 || *deadline > node->now_us + delay_us)
		*deadline = node->now_us + delay_us;
}

/* Could flow control soon hold the stream back, by the position that the leader has last heard? */
static bool
nears_flow_limit(const mg_node *node)
{
	uint64_t	bytes;
	int64_t		us;

	mg_flow_lag(node, node->ack_committed, &bytes, &us);
	return node->ordered >= node->ack_committed + node->config.fc_limit / FLOW_PART ||
		(node->config.fc_bytes != 0 && bytes >= node->config.fc_bytes / FLOW_PART);
}

/* All members are to hear how far this node is; `awaited`: a client of theirs, or what it has written, waits for it. */
void
mg_ack_all(mg_node *node, bool awaited)
{
	if (awaited)
		schedule_ack(node, &node->ack_lazy_us, MG_ACK_LAZY_US);
	else if (node->leading)
		schedule_ack(node, &node->ack_idle_us, MG_ACK_LEADER_US);
	else
	{
		schedule_ack(node, &node->ack_leader_us, nears_flow_limit(node) ? MG_ACK_IDLE_US : MG_ACK_LEADER_US);
		schedule_ack(node, &node->ack_idle_us, MG_ACK_PEERS_US);
	}
}

/* There is something to acknowledge about the entry at `seqno`. */
void
mg_ack_wanted(mg_node *node, mg_seqno seqno)
{
	const mg_entry *e = mg_entry_at(node, seqno);
	bool		there = e->seqno == seqno;	/* else it is delivered already */
	mg_member_id origin = there ? e->h.origin : node->flow[seqno & MG_ENTRY_MASK].origin;
	int			i = origin != 0 && origin != node->self && mg_member_is_heard(node, origin) ? mg_peer_of_member(node, origin) : -1;

	if (there && e->h.type == MG_ENTRY_VIEW)
		node->ack_due = true;
	else if (i >= 0 && (!mg_is_batched(node, seqno) || node->peers[i].delivered < seqno))
		node->ack_urgent |= UINT32_C(1) << i;
	if (there)
		node->ack_urgent |= node->reads.direct;

	/* The others learn from its origin that it is agreed, unless that is silent or far from them. */
	mg_ack_all(node, origin == node->self ? node->reads.has_other_segments : i < 0);
}

/*
 * More is committed here.  Only a client that waits for all members needs to know.  Its node is
 * told at once if no further commit could share the acknowledgement.
 */
void
mg_ack_committed(mg_node *node)
{
	bool		awaited = false;

	for (int i = 0; i < node->n_peers; i++)
	{
		if (node->peers[i].kind != MG_PEER_MEMBER || !node->peers[i].awaits_applied)
			continue;
		if (node->committed >= node->ordered)
			node->ack_urgent |= UINT32_C(1) << i;
		else
			awaited = true;
	}
	mg_ack_all(node, awaited);
}
