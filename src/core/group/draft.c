/*
 * core/group/draft.c - what is expensive, or needs a trial, is shown to the others
 * before it is ordered.
 *
 * Everybody commits in one order, so all that is ordered behind a large writeset
 * waits while each node takes it into its log, judges and applies it.  Therefore
 * its origin first shows it, as a draft: the others take in its bytes, look them
 * through, and their owners apply them ahead, in a transaction that stays open.
 * Only when all are ready does it get its place; what is left to do at that place
 * does not depend on its size.  The exception is a member behind a slow link: once a
 * majority is ready, it keeps what it has received and gets the rest as a message.
 *
 * How: each lane of a member carries one draft at a time, in the order of their numbers.
 * The answers are judged in trial.c, or for a draft without a trial in core/draft/ready.c.
 *	 DRAFT, DRAFT_ACK	its pieces, as those of a message (chunk.c); MG_DRAFT_SEEN: its
 *						owner is through with it.  Who is not is asked again.
 *	 SHOWN, SUBMIT_GO	all whom the others would wait for are ready, and its client
 *						still waits: now it becomes the origin's next message
 *	 NAMED				which one that is: who has the draft has the message
 *
 * A draft can begin while its transaction still runs; see core/draft/open.h.
 *
 * Outside a trial, a draft decides nothing.  Who does not have it, has lost it, or has not applied
 * it ahead, gets the message and applies it as any other.
 *
 * Its origin's later transactions may be ordered before it.  They hold their locks
 * beside its own, so they do not conflict; that ends when its client gives up,
 * which is why the owner is asked at the last moment (core/trx.h: orphans).
 *
 * While it is shown it holds locks at its origin, and a writeset of another member
 * that needs them waits for its verdict.  So that is said as soon as it is known:
 * what has passed and conflicts will be in its way for ever.  And an origin that has
 * lost the others and found them again shows nothing before it is level with them:
 * what it has to commit for that may wait for just these locks.  Its draft goes at once.
 */
#include "core/draft/draft.h"
#include "core/draft/open.h"
#include "core/group/group.h"

#include <stdio.h>

#define REPEATED_BYTES_MAX	32768	/* a smaller draft is always sent again as a payload */

#define DRAFT_ASKS	4			/* times resend_us without a word: is it one still? */

static void watch_shown(mg_node *node, int i);

/* ------------------------------------------------------------- at its origin */

/* The draft is about to become this message. */
void
mg_put_named(mg_node *node, uint64_t msgno, const mg_upload *u)
{
	size_t		mark = mg_msg_all(node, MG_MSG_NAMED);

	MG_ASSERT(u->lane >= 0 && u->draft >> MG_LIFE_SHIFT == node->life);
	node->relay.named = u->draft;
	node->relay.named_us = node->now_us;

	/* What a member has of the draft is not sent again, unless this is lost. */
	for (int i = 0; i < node->n_peers && mg_is_large(node, u->a.len); i++)
	{
		mg_sending *s = &node->peers[i].sending;
		const mg_sending *showing = &node->peers[i].showing[u->lane];

		if (node->peers[i].kind != MG_PEER_MEMBER || showing->msgno != u->draft ||
			(showing->done >= u->draft && showing->acked < showing->len) ||
			(node->n_large > 0 && s->done < node->large[node->n_large - 1]))
			continue;
		mg_sending_begin(node, s, msgno, showing->len);
		s->sent = showing->sent;
		s->acked = showing->acked;
	}

	mg_buf_put_u64(&node->out_all, msgno);
	mg_buf_put_u8(&node->out_all, u->flags & MG_ENTRY_FLAGS_ALL);
	mg_buf_put_u64(&node->out_all, u->draft);
	mg_msg_end(&node->out_all, mark);
}

/* It will fail when it is ordered: its client, and who waits for its locks, need not wait for that. */
static void
has_lost(mg_node *node, mg_upload *u, mg_seqno against)
{
	mg_effect  *fx = mg_fx_add(node, MG_FX_VERDICT);

	MG_ASSERT(against != 0);
	fx->slot = u->slot;
	fx->verdict = MG_VERDICT_CONFLICT;
	fx->against = against;
	mg_upload_end(node, u);
}

/*
 * Looks through what is whole, and has its keys compared with all that passes before
 * it, so that nobody waits for that when it is ordered.  In steps, until l->done.
 */
static mg_status
look_on(mg_node *node, mg_looking *l, const mg_assembly *a, mg_member_id origin)
{
	mg_status	status = MG_OK;

	if (l->done)
		return MG_OK;
	MG_ASSERT(a->bytes != NULL && a->got == a->len);
	if (l->opening.bytes == NULL)
		status = mg_writeset_open_begin(&l->opening, a->bytes, a->len, true);
	if (status == MG_OK && !l->opened)
		status = mg_writeset_open_more(&l->opening, &node->work.bytes, &l->opened);
	if (l->opened && l->run == NULL)
		l->run = mg_cert_expect(node->cert, origin, l->opening.ws.header.n_keys);
	l->done = status != MG_OK || (l->opened && mg_cert_prepare(node->cert, l->run, &l->opening.ws, &node->work.keys));
	node->more_to_deliver = node->more_to_deliver || !l->done;
	return status;
}

/* False: it is gone. */
static bool
look_at_own(mg_node *node, mg_upload *u)
{
	if (look_on(node, &u->looking, &u->a, node->self) != MG_OK)
	{
		mg_upload_refuse(node, u, MG_UNSENT_NOT_READY, 0, "the data is not a valid writeset");
		return false;
	}
	/* One that gives a reservation back does so by its place in the order, whether it fails there or not. */
	if (u->looking.run != NULL && (u->looking.opening.ws.header.flags & MG_WS_RELEASE) == 0 &&
		mg_cert_run_against(u->looking.run) > u->looking.opening.ws.header.last_seen)
	{
		has_lost(node, u, mg_cert_run_against(u->looking.run));
		return false;
	}
	return true;
}

static bool
is_gone(const mg_node *node, const mg_peer *p)
{
	return node->now_us - p->heard_us >= mg_inactive_us(node, p);
}

static void
show_to(mg_node *node, int i, const mg_upload *u)
{
	mg_sending *s = &node->peers[i].showing[u->lane];
	uint8_t		flags = (uint8_t) (u->flags | u->lane << MG_LANE_SHIFT);

	if (s->done >= u->draft)
		return;
	mg_sending_begin(node, s, u->draft, u->a.len);
	if (s->acked < s->len)
	{
		if (u->lane > 0 || !mg_relay_carries(node, i, s))
			mg_put_pieces(node, i, s, MG_MSG_DRAFT, flags, u->a.bytes);
	}
	else if (node->now_us - s->moved_us >= node->config.resend_us)
	{
		/* It has everything, and applies it: a piece of nothing asks for news. */
		mg_buf	   *out = &node->peers[i].out;
		size_t		mark = mg_msg_peer(node, i, MG_MSG_DRAFT);

		mg_buf_put_u64(out, s->msgno);
		mg_buf_put_u8(out, flags);
		mg_buf_put_size(out, s->len);
		mg_buf_put_size(out, s->len);
		mg_msg_end(out, mark);
		s->moved_us = node->now_us;
	}
}

/* Shows a draft without a trial.  True: nobody is awaited any longer. */
static bool
show_plain(mg_node *node, mg_upload *u)
{
	if (u->lane >= 0 && mg_active(node) && mg_state_is_synced(node->state))
		for (int i = 0; i < node->n_peers; i++)
			if (mg_draft_concerns(node, &node->peers[i]) && !node->peers[i].link_lost)
				show_to(node, i, u);
	return mg_draft_is_ready(node, u);
}

/* Shows a draft for its trial.  True: it has passed.  False can also mean that the upload is gone. */
static bool
show_trial(mg_node *node, mg_upload *u)
{
	if (u->asked)
		return true;
	for (int i = 0; i < node->n_peers && u->lane > 0 && mg_active(node); i++)
		if (mg_trial_asks(node, &node->peers[i]) && !node->peers[i].link_lost)
			show_to(node, i, u);
	return mg_trial_judge(node, u) == MG_TRIAL_PASSED;
}

void
mg_show_drafts(mg_node *node)
{
	for (int i = 0; i < node->n_peers; i++)
		if (node->peers[i].lanes != 0)
			watch_shown(node, i);
	for (uint32_t k = 0; k < node->n_open_drafts; k++)
		mg_open_draft_show(node, &node->open_drafts[k]);
	if (node->n_uploads == 0)
		return;
	for (uint32_t k = node->n_uploads; k-- > 0;)
	{
		mg_body_grow(node, &node->uploads[k].a);
		if (node->uploads[k].is_open)
			mg_open_draft_show(node, &node->uploads[k]);
		else if (node->uploads[k].draft != 0)
			(void) look_at_own(node, &node->uploads[k]);
	}
	mg_lanes_assign(node);
	for (uint32_t k = node->n_uploads; k-- > 0;)
	{
		mg_upload  *u = &node->uploads[k];

		if (u->draft == 0 || u->is_open || !(u->trial_ms != 0 ? show_trial(node, u) : show_plain(node, u)) ||
			u->asked || !mg_body_is_settled(node, u->a.bytes))
			continue;
		u->asked = true;
		mg_fx_add(node, MG_FX_SHOWN)->slot = u->slot;
	}
}

static mg_upload *
upload_of_draft(mg_node *node, uint64_t draft)
{
	for (uint32_t k = 0; k < node->n_uploads; k++)
		if (node->uploads[k].draft == draft && node->uploads[k].lane >= 0)
			return &node->uploads[k];
	return mg_open_draft_by_number(node, draft);
}

/*
 * Does this reply withdraw the member's answer?  It has then lost the applied draft, or has caught
 * up since it abstained.  If the reply is merely old, the member is asked again and repeats itself.
 */
static bool
withdraws_answer(const mg_sending *s, uint64_t upto, uint8_t reply)
{
	if (s->vote == MG_TRIAL_YES)
		return reply == MG_DRAFT_PENDING && upto == s->len;
	return s->vote == MG_TRIAL_ABSTAIN && reply == MG_DRAFT_GAP && upto == 0;
}

void
mg_on_draft_ack(mg_node *node, int i, mg_reader *r)
{
	static const uint8_t votes[] = {
		[MG_DRAFT_PENDING] = MG_TRIAL_BUSY,[MG_DRAFT_GAP] = MG_TRIAL_BUSY,[MG_DRAFT_SEEN] = MG_TRIAL_YES,
		[MG_DRAFT_RUNNING] = MG_TRIAL_RUNNING,[MG_DRAFT_NO] = MG_TRIAL_NO,[MG_DRAFT_ABSTAIN] = MG_TRIAL_ABSTAIN,
		[MG_DRAFT_STALLED] = MG_TRIAL_STALLED,[MG_DRAFT_LATER] = MG_TRIAL_ABSTAIN
	};
	mg_peer    *p = &node->peers[i];
	uint64_t	draft = mg_read_u64(r);
	uint64_t	upto = mg_read_size(r);
	uint8_t		how = mg_read_u8(r);
	mg_seqno	voted_at = how == MG_DRAFT_NO ? mg_read_u64(r) : 0;
	char		reason[MG_REASON_BYTES_MAX] = "";
	mg_upload  *u = upload_of_draft(node, draft);
	mg_sending *s;

	if (how == MG_DRAFT_NO)
		mg_read_text(r, reason, sizeof(reason));
	if (!mg_message_is_whole(node, r) || p->kind != MG_PEER_MEMBER)
		return;
	if (draft >> MG_LIFE_SHIFT != node->life)
		return;					/* of an earlier life: whoever asks drops it when it hears of this one */
	if (u == NULL)
	{
		/* This would overtake NAMED and discard the draft.  The peer asks again. */
		if (!mg_relay_is_naming(node, i, draft))
			mg_put_void(node, i, draft);
		return;
	}
	if (how == MG_DRAFT_LATER && !u->is_open)
		return;					/* it is outdated, and the member has been asked again */
	s = &p->showing[u->lane];
	if (s->done == draft && mg_draft_is_long(node, u) && withdraws_answer(s, upto, how))
	{
		MG_ASSERT(s->msgno == draft);
		s->done = draft - 1;
		s->acked_us = node->now_us;
	}
	if (s->msgno != draft || s->done >= draft || upto > s->len)
		return;
	if (upto > s->acked && mg_is_large(node, s->len))
		u->moved_us = node->now_us; /* the time limit does not include the transfer */
	s->vote = how <= MG_DRAFT_LATER ? votes[how] : MG_TRIAL_BUSY;
	if (how == MG_DRAFT_NO && voted_at == 0)
		s->vote = MG_TRIAL_UNABLE;
	if (s->vote < MG_TRIAL_YES)
	{
		mg_sending_acked(node, i, s, upto, how == MG_DRAFT_GAP);
		return;
	}
	s->done = draft;
	if (upto == s->len)
		s->sent = s->acked = upto;
	p->progress_us = node->now_us;
	if (s->vote == MG_TRIAL_UNABLE && u->refused_by == 0)
	{
		u->unable = p->member;
		memcpy(u->refusal, reason, sizeof(reason));
	}
	if (s->vote == MG_TRIAL_NO && u->refused_by == 0)
	{
		u->refused_by = p->member;
		u->refused_at = voted_at;
		memcpy(u->refusal, reason, sizeof(reason));
	}
}

/* ----------------------------------------------------------------- elsewhere */

static mg_draft_reply
reply_to(mg_node *node, const mg_shown *s, bool may_be_trial)
{
	if (s->is_open && s->vote >= MG_TRIAL_YES)
		return MG_DRAFT_LATER;
	if (s->vote == MG_TRIAL_NO || s->vote == MG_TRIAL_UNABLE)
		return MG_DRAFT_NO;

	/* Without a trial, the transfer continues, because the message needs the same bytes. */
	if (s->vote == MG_TRIAL_ABSTAIN && (may_be_trial || s->a.bytes == NULL))
		return MG_DRAFT_ABSTAIN;
	if (s->seen && (s->a.bytes == NULL || (s->looking.done && mg_body_is_settled(node, s->a.bytes))))
		return MG_DRAFT_SEEN;
	if (s->a.got == 0)
		return MG_DRAFT_GAP;
	if (s->vote == MG_TRIAL_STALLED)
		return MG_DRAFT_STALLED;
	return s->vote == MG_TRIAL_BUSY ? MG_DRAFT_PENDING : MG_DRAFT_RUNNING;
}

/* How far it is. */
static void
put_seen(mg_node *node, int i, const mg_shown *s)
{
	mg_buf	   *out = &node->peers[i].out;
	mg_draft_reply reply = reply_to(node, s, s != &node->peers[i].shown[0]);
	size_t		mark = mg_msg_peer(node, i, MG_MSG_DRAFT_ACK);

	mg_buf_put_u64(out, s->number);
	mg_buf_put_size(out, s->a.got);
	mg_buf_put_u8(out, (uint8_t) reply);
	if (reply == MG_DRAFT_NO)
	{
		mg_buf_put_u64(out, s->voted_at);
		mg_buf_put_text(out, s->reason);
	}
	mg_msg_end(out, mark);
}

/* This node will not apply it ahead, which is never a YES. */
static void
decline(mg_shown *s)
{
	s->seen = true;
	if (s->vote < MG_TRIAL_YES)
		s->vote = MG_TRIAL_ABSTAIN;
}

static void
look_at_shown(mg_node *node, int i, mg_shown *s)
{
	if (s->is_open || s->a.got < s->a.len || s->looking.done)
		return;
	(void) look_on(node, &s->looking, &s->a, node->peers[i].member);	/* what is no writeset fails when it is ordered */
	if (s->looking.done && s->seen && mg_active(node))
		put_seen(node, i, s);
}

/* Once in each round, for a peer that has shown drafts. */
static void
watch_shown(mg_node *node, int i)
{
	mg_peer    *p = &node->peers[i];

	if (is_gone(node, p))
		mg_shown_drop(node, i); /* what is applied ahead holds locks */
	for (int lane = 0; p->lanes >> lane != 0; lane++)
	{
		mg_shown   *s = &p->shown[lane];

		if (s->postponed && mg_state_is_synced(node->state) && mg_active(node))
		{
			MG_ASSERT(s->a.bytes == NULL);
			mg_put_pieces_ack(node, i, MG_MSG_DRAFT_ACK, s->number, 0, MG_DRAFT_GAP);
			memset(s, 0, sizeof(*s));
		}
		if (s->number == 0)
			p->lanes &= ~(UINT32_C(1) << lane);
		if (s->a.bytes == NULL)
			continue;
		look_at_shown(node, i, s);
		mg_body_grow(node, &s->a);
		if (node->now_us - s->heard_us >= DRAFT_ASKS * node->config.resend_us && mg_active(node))
		{
			s->heard_us = node->now_us;
			put_seen(node, i, s);	/* if it is none any more, its origin says so */
		}
	}
}

static void
begin_shown(mg_node *node, int i, int lane, uint64_t number, uint64_t total, bool is_open)
{
	mg_shown   *s = &node->peers[i].shown[lane];

	if (s->a.bytes != NULL)
		mg_shown_drop_lane(node, i, lane);
	memset(s, 0, sizeof(*s));	/* the one before has its name */
	s->number = number;
	s->is_open = is_open;
	node->peers[i].lanes |= UINT32_C(1) << lane;
	s->postponed = !mg_state_is_synced(node->state);
	if (s->postponed || node->payload_bytes + mg_in_memory(node, total) > MG_PAYLOAD_BYTES_MAX ||
		!mg_assembly_begin(node, &s->a, total))
		decline(s);		/* there is no room for it, or other things come first */
	else if (!is_open)
		mg_body_begin(node, &s->a);
}

/*
 * An open draft has become longer, or has got its final length.  A member that had no room for it,
 * or was not synced, decides again at the end.
 */
static void
extend_shown(mg_node *node, int i, int lane, uint64_t total, bool is_open)
{
	mg_shown   *s = &node->peers[i].shown[lane];

	MG_ASSERT(s->is_open && total > s->a.len);
	if (s->a.bytes == NULL && is_open)
		return;
	if (s->a.bytes == NULL || !mg_assembly_grow(node, &s->a, total))
	{
		begin_shown(node, i, lane, s->number, total, is_open);
		return;
	}
	s->is_open = is_open;
	if (!is_open)
		mg_body_begin(node, &s->a);
}

void
mg_on_draft(mg_node *node, int i, mg_reader *r, bool is_open)
{
	const mg_peer *from = &node->peers[i];
	uint64_t	number = mg_read_u64(r);
	uint8_t		flags = mg_read_u8(r);
	uint64_t	total = mg_read_size(r);
	uint64_t	offset = mg_read_size(r);
	uint32_t	n = (uint32_t) mg_reader_left(r);
	const uint8_t *bytes = mg_read_bytes(r, n);
	int			lane = flags >> MG_LANE_SHIFT;
	mg_shown   *s;
	uint64_t	before;
	bool		gap;

	/* A joiner at the address of an evicted member can answer a question about that member's draft. */
	if (!r->bad && total == 0 && n == 0 && number >> MG_LIFE_SHIFT != from->life)
		return;
	if (r->bad || total > MG_WRITESET_BYTES_MAX || offset > total || n > total - offset || lane >= MG_LANES ||
		((flags ^ lane << MG_LANE_SHIFT) & ~MG_ENTRY_FLAGS_ALL) != 0 ||
		from->kind != MG_PEER_MEMBER || from->role != MG_ROLE_DATA || number >> MG_LIFE_SHIFT != from->life)
	{
		node->frames_damaged++;
		return;
	}
	if (node->entries == NULL || number == 0)
		return;
	if (total == 0)
	{
		lane = mg_shown_lane(node, i, number);
		if (lane >= 0 && from->shown[lane].a.bytes != NULL) /* else it has become a message, and this answers an old question */
			mg_shown_drop_lane(node, i, lane);
		return;
	}
	s = &node->peers[i].shown[lane];
	if (number < s->number)
		return;
	if (number > s->number)
		begin_shown(node, i, lane, number, total, is_open);
	else if (s->is_open && total > s->a.len)
		extend_shown(node, i, lane, total, is_open);
	s->heard_us = node->now_us;
	if (s->a.bytes == NULL)
	{
		decline(s);
		put_seen(node, i, s);
		return;
	}

	/* An OPEN_DRAFT that was delayed names an earlier length. */
	if (is_open ? total > s->a.len : s->is_open || total != s->a.len)
	{
		node->frames_damaged++;
		return;
	}
	before = s->a.got;
	gap = !mg_assembly_take(&s->a, offset, bytes, n);
	if (!s->is_open && before < s->a.len && mg_assembly_is_done(node, &s->a, from->member) && !node->config.ahead)
		decline(s);
	if (s->a.got > before)
		mg_shown_tell(node, i, lane, s->a.bytes + before, before, s->a.got - before, s->a.len);
	if (gap)
		mg_put_pieces_ack(node, i, MG_MSG_DRAFT_ACK, number, s->a.got, MG_DRAFT_GAP);
	else
		put_seen(node, i, s);
}

void
mg_on_ahead(mg_node *node, const mg_input *in)
{
	int			i = in->peer;
	int			lane = i >= 0 && i < MG_PEERS_MAX && node->peers[i].kind == MG_PEER_MEMBER ? mg_shown_lane(node, i, in->seqno) : -1;
	mg_shown   *s;
	bool		is_lost;

	if (lane < 0)
		return;
	s = &node->peers[i].shown[lane];
	is_lost = s->vote == MG_TRIAL_YES && in->flags == MG_TRIAL_BUSY && s->a.bytes != NULL;
	if ((s->vote >= MG_TRIAL_YES && !is_lost) || in->flags > MG_TRIAL_UNABLE)
		return;
	s->vote = in->flags;
	s->seen = s->vote >= MG_TRIAL_YES;
	if (s->vote < MG_TRIAL_STALLED && !is_lost)
		return;					/* the origin asks for this now and then */

	/* UNABLE is sent as a NO at seqno 0. */
	s->voted_at = s->vote == MG_TRIAL_UNABLE ? 0 : node->delivered;
	snprintf(s->reason, sizeof(s->reason), "%s", in->text != NULL ? in->text : "");
	if (mg_active(node))
		put_seen(node, i, s);
}

/* The log has this body, or will not have it, which may be all that a draft has waited for. */
void
mg_on_body(mg_node *node, uint64_t number, bool taken)
{
	const uint8_t *bytes = mg_body_settle(node, number, taken);

	if (bytes == NULL)
		return;
	MG_ASSERT(mg_body_is_settled(node, bytes));
	for (int i = 0; i < node->n_peers; i++)
		for (int lane = 0; node->peers[i].lanes >> lane != 0; lane++)
			if (node->peers[i].shown[lane].a.bytes == bytes && mg_active(node))
				put_seen(node, i, &node->peers[i].shown[lane]);
}

/*
 * An incomplete draft has become a message.  It is not applied ahead, but its bytes become the
 * beginning of that message.  The rest comes in chunks, or is fetched when the message is ordered.
 */
static void
keep_beginning(mg_node *node, int i, int lane, mg_origin *o, uint64_t msgno, uint8_t flags)
{
	mg_assembly a = node->peers[i].shown[lane].a;
	mg_pending *p = &o->ring[msgno & MG_PENDING_MASK];
	mg_entry   *e = msgno < o->next_msgno ? mg_entry_that_waits(node, o, o->id, msgno) : NULL;
	bool		unordered = o->next_msgno == 0 || msgno - o->next_msgno < MG_PENDING_MAX;

	node->peers[i].shown[lane].a.bytes = NULL;
	mg_shown_drop_lane(node, i, lane);
	mg_body_end(node, a.bytes);
	if (mg_is_large(node, a.len) && e != NULL && e->got < a.got)
	{
		mg_payload_free(node, e->payload, e->len);
		e->payload = a.bytes;
		e->len = a.len;
		e->got = a.got;
		e->crc = a.crc;
		e->since_us = node->now_us;
	}
	else if (mg_is_large(node, a.len) && unordered && p->msgno < msgno)
	{
		mg_pending_renew(node, p);
		p->msgno = msgno;
		p->bytes = a.bytes;
		p->len = a.len;
		p->got = a.got;
		p->crc = a.crc;
		p->flags = flags;
		p->slot = -1;
	}
	else
	{
		mg_assembly_free(node, &a);
		return;
	}
	mg_put_pieces_ack(node, i, MG_MSG_CHUNK_ACK, msgno, a.got, false);
}

/* Without this, an origin whose large message is not delivered soon starts to send it again. */
static void
confirm_whole(mg_node *node, int i, uint64_t msgno, uint64_t len)
{
	if (mg_is_large(node, len))
		mg_put_pieces_ack(node, i, MG_MSG_CHUNK_ACK, msgno, len, false);
}

/* The draft has become a message. */
void
mg_on_named(mg_node *node, int i, mg_reader *r)
{
	const mg_peer *from = &node->peers[i];
	uint64_t	msgno = mg_read_u64(r);
	uint8_t		flags = mg_read_u8(r);
	uint64_t	draft = mg_read_u64(r);
	int			lane = mg_shown_lane(node, i, draft);
	mg_shown   *s = lane >= 0 ? &node->peers[i].shown[lane] : NULL;
	mg_origin  *o;
	mg_pending *p;

	if (!mg_reader_done(r) || (flags & ~MG_ENTRY_FLAGS_ALL) != 0 || from->kind != MG_PEER_MEMBER || from->role != MG_ROLE_DATA ||
		msgno >> MG_LIFE_SHIFT != from->life || msgno >= UINT64_MAX / 4)
	{
		node->frames_damaged++;
		return;
	}
	if (s == NULL || s->a.bytes == NULL)
		return;
	if (s->is_open || node->entries == NULL || (o = mg_origin_get(node, from->member)) == NULL)
	{
		mg_shown_drop_lane(node, i, lane);
		return;
	}
	mg_origin_in_life(node, o, from->life);
	if (s->a.got < s->a.len)
	{
		keep_beginning(node, i, lane, o, msgno, flags);
		return;
	}
	p = &o->ring[msgno & MG_PENDING_MASK];
	if (msgno < o->next_msgno)
	{
		/* Ordered before it came: the entry may still be missing it. */
		mg_entry   *e = mg_entry_that_waits(node, o, from->member, msgno);

		if (e == NULL)
		{
			mg_shown_drop_lane(node, i, lane);
			return;
		}
		mg_payload_free(node, e->payload, e->len);
		e->payload = s->a.bytes;
		e->len = e->got = s->a.len;
		e->have = e->checked = true;
		e->opened = s->looking.opened;
		e->run = s->looking.run;
		s->looking.run = NULL;
		e->draft = draft;
		s->a.bytes = NULL;
		confirm_whole(node, i, msgno, e->len);
		mg_append_ready(node);
		return;
	}
	if ((o->next_msgno != 0 && msgno - o->next_msgno >= MG_PENDING_MAX) || p->msgno > msgno ||
		(p->msgno == msgno && p->got == p->len))
	{
		mg_shown_drop_lane(node, i, lane);
		return;
	}
	mg_pending_renew(node, p);
	p->msgno = msgno;
	p->bytes = s->a.bytes;
	p->len = p->got = s->a.len;
	p->checked = true;
	p->opened = s->looking.opened;
	p->run = s->looking.run;
	s->looking.run = NULL;
	p->draft = draft;
	p->shown_by = from->member;
	p->flags = flags;
	p->slot = -1;
	s->a.bytes = NULL;
	confirm_whole(node, i, msgno, p->len);
}

/*
 * Returns the peers that need no second copy of the draft as a payload.  These have confirmed all
 * of it.  For a peer in another segment it is enough that all was sent, because the origin does not
 * always wait for its answer.  If a peer has dropped the draft after all, it fetches the entry, or
 * as the leader gets the payload from mg_line_resend().
 */
uint32_t
mg_draft_holders(const mg_node *node, const mg_upload *u)
{
	uint32_t	peers = 0;

	if (u->lane < 0 || u->a.len <= REPEATED_BYTES_MAX)
		return 0;
	for (int i = 0; i < node->n_peers; i++)
	{
		const mg_peer *p = &node->peers[i];
		const mg_sending *s = &p->showing[u->lane];
		bool		is_unawaited = p->segment != node->config.segment && s->done < u->draft;

		if (p->kind == MG_PEER_MEMBER && s->msgno == u->draft &&
			(is_unawaited ? s->sent : s->acked) == u->a.len)
			peers |= UINT32_C(1) << i;
	}
	return peers;
}
