/*
 * core/node.c - a node's life: inputs, the round, the clock, status.
 *
 * How: mg_node_step hands each input to the part that it concerns
 * (core/group/group.h has the list); at the end of a round everything that has
 * become possible is done once, and what was said leaves in one frame per
 * receiver.
 *
 * Rejected: a separate state for each in-flight entry with its own timers
 * (more states than one can hold in mind), and acknowledging single entries
 * instead of a position (quadratic traffic, no batching).
 */
#include "core/draft/open.h"
#include "core/group/group.h"

#include <stdio.h>

#include "core/copy.h"
#include "core/line/direct.h"
#include "core/lock/leader.h"
#include "core/renew.h"
#include "core/writeset.h"

#define NO_ROOM "there is not enough disk space for the writeset in the log directory"

static uint64_t
hash_text(const char *text)
{
	uint64_t	h = UINT64_C(0x9e3779b97f4a7c15);

	for (; *text; text++)
		h = mg_mix64(h ^ (uint8_t) *text);
	return h;
}

static void
refuse(mg_node *node, int32_t slot, const char *why)
{
	size_t		at = mg_fx_text(node, why);
	mg_effect  *fx = mg_fx_add(node, MG_FX_REFUSED);

	fx->slot = slot;
	fx->at = at;
}

/* Why what this node has taken cannot be sent now, or NULL. */
static const char *
why_not_send(mg_node *node)
{
	if (node->self == 0 || mg_origin_find(node, node->self) == NULL)
		return "this node is not in a primary component";
	if (node->leave_asked)
		return "this node is leaving the cluster";
	if (node->stop_us != 0)
		return "this node is shutting down";	/* the others may stop as soon as it is idle */
	if (node->next_msgno - node->own_undelivered >= MG_PENDING_MAX - 1)
		return "too many transactions are waiting for a seqno";
	return NULL;
}

/* Why nothing more is taken, or NULL. */
static const char *
why_not_take(mg_node *node)
{
	return mg_state_is_synced(node->state) ? why_not_send(node) : "this node is not in a primary component";
}

static const char *
why_not_reserve(const mg_node *node, const uint8_t *bytes, size_t len)
{
	if (len >= MG_WRITESET_HEADER_BYTES && (mg_load_u16(bytes + 6) & MG_WS_RESERVE) != 0 &&
		node->n_reservations >= MG_RESERVATIONS_MAX / 2)
		return "too many transactions hold cluster-wide locks";
	return NULL;
}

/* The message gets its number; takes over `bytes`.  The peers in `omitted` need no copy of a small one. */
static void
send_own(mg_node *node, const mg_input *in, uint8_t *bytes, uint64_t len, mg_seqno last_seen, uint8_t flags,
		 uint32_t omitted)
{
	mg_origin  *own = mg_origin_find(node, node->self);
	mg_pending *p = &own->ring[node->next_msgno & MG_PENDING_MASK];

	MG_ASSERT(node->stop_us == 0);
	MG_ASSERT(bytes != NULL && node->next_msgno - node->own_undelivered < MG_PENDING_MAX - 1);
	mg_pending_renew(node, p);
	p->msgno = node->next_msgno++;
	node->own_seen[p->msgno & MG_PENDING_MASK] = last_seen;
	node->own_leased[p->msgno & MG_PENDING_MASK] = (flags & MG_SUBMIT_LEASED) != 0;
	mg_renew_note_sent(node, bytes, len);
	p->bytes = bytes;
	p->len = p->got = len;
	p->flags = flags & MG_ENTRY_FLAGS_ALL;
	p->slot = in->slot;
	p->sent_us = node->now_us;
	if (mg_is_large(node, len))
	{
		p->checked = true;
		mg_large_add(node, p->msgno);
	}
	else if (mg_active(node) && omitted != 0)
		mg_put_payload_except(node, omitted, p);
	else if (mg_active(node) && ((flags & MG_SUBMIT_ORDINARY) == 0 || !mg_forward_submit(node, p)))
		mg_put_payload(node, p);
}

static void
renew_reservations(mg_node *node)
{
	static const mg_input no_client = {.slot = -1};

	for (uint32_t i = 0; i < node->n_reservations && why_not_take(node) == NULL; i++)
	{
		uint64_t	len;
		uint8_t    *bytes = mg_renew_reservation(node, &node->reservations[i], &len);

		if (bytes == NULL)
			continue;
		send_own(node, &no_client, bytes, len, node->committed, MG_ENTRY_MAJORITY, 0);
		node->more_to_deliver = true;	/* a leader orders it in the next round */
	}
}

static void
send_veto(mg_node *node)
{
	static const mg_input no_client = {.slot = -1};
	uint64_t	len;
	uint8_t    *bytes = node->vetoes.n > 0 && why_not_take(node) == NULL ?
		mg_veto_next(node, &len) : NULL;

	if (bytes == NULL)
		return;
	send_own(node, &no_client, bytes, len, node->delivered, MG_ENTRY_MAJORITY, 0);
	node->more_to_deliver = true;	/* a leader orders it in the next round */
}

/* It is whole, and may go. */
static void
upload_send(mg_node *node, const mg_input *in, mg_upload *u)
{
	const char *why = why_not_send(node);

	MG_ASSERT(u->a.bytes != NULL && u->a.got == u->a.len);
	if (why == NULL)
		why = why_not_reserve(node, u->a.bytes, u->a.len);
	if (why != NULL)
		refuse(node, in->slot, why);
	else
	{
		uint64_t	msgno = node->next_msgno;
		mg_pending *p;

		/* Before a small payload, so that a member takes its draft for the message. */
		if (u->lane >= 0 && mg_active(node))
			mg_put_named(node, msgno, u);
		send_own(node, in, u->a.bytes, u->a.len, u->last_seen, u->flags, mg_draft_holders(node, u));
		u->a.bytes = NULL;
		p = &mg_origin_find(node, node->self)->ring[msgno & MG_PENDING_MASK];
		p->opened = u->looking.opened;
		p->run = u->looking.run;
		u->looking.run = NULL;
	}
	mg_upload_end(node, u);
}

/* The others are ready for a draft, and its client still waits for it. */
static void
on_submit_go(mg_node *node, const mg_input *in)
{
	mg_upload  *u = mg_upload_find(node, in->slot);

	if (u != NULL && in->up)
		u->is_urgent = true;
	else if (u != NULL && u->asked)
		upload_send(node, in, u);
}

/* Returns the upload that this first piece begins, or NULL if it was refused. */
static mg_upload *
begin_upload(mg_node *node, const mg_input *in)
{
	mg_upload  *open = in->up ? mg_open_draft_of_slot(node, in->slot) : NULL;
	mg_upload  *u = NULL;
	const char *why = in->total > MG_WRITESET_BYTES_MAX ? "the writeset is larger than the protocol allows" :
		node->payload_bytes > 0 && node->payload_bytes + mg_in_memory(node, in->total) > MG_PAYLOAD_BYTES_MAX ?
		"too many large transactions are being replicated" : why_not_take(node);

	if (why == NULL)
		u = open != NULL ? mg_open_draft_submit(node, open, in) : mg_upload_begin(node, in);
	if (u == NULL)
		refuse(node, in->slot, why != NULL ? why : NO_ROOM);
	return u;
}

/* A large one comes in pieces.  From the first on its last_seen counts. */
static void
on_submit_piece(mg_node *node, const mg_input *in)
{
	mg_upload  *u = mg_upload_find(node, in->slot);
	const char *why = NULL;

	if (in->offset == 0 || in->up)
	{
		if (u != NULL)
			mg_upload_end(node, u); /* the slot's next transaction */
		u = begin_upload(node, in);
	}
	if (u == NULL)
		return;					/* it has been refused */
	if (u->is_open && !mg_open_draft_extend(node, u, in))
		why = NO_ROOM;
	else if (!mg_upload_take(u, in))
		why = "the parts of the writeset arrived in the wrong order";
	else if (u->is_open || u->a.got < u->a.len)
		return;
	else if (!mg_upload_is_right(u))
		why = "the writeset has an incorrect checksum";
	else if (u->draft != 0)
		return;					/* it has been an open draft, and keeps its number */
	if (why != NULL)
	{
		refuse(node, in->slot, why);
		mg_upload_end(node, u);
	}
	else if (u->trial_ms != 0 || u->cost_ms != 0 || mg_is_draft(node, u->a.len))
		mg_draft_begin(node, u);
	else
		upload_send(node, in, u);
}

static void
on_submit(mg_node *node, const mg_input *in)
{
	const char *why = why_not_take(node);
	uint8_t    *copy;

	if (in->total != 0)
	{
		on_submit_piece(node, in);
		return;
	}
	if ((in->trial_ms != 0 || in->seqno != 0) && in->len > 0)
	{
		mg_input	whole = *in;

		whole.total = in->len;
		on_submit_piece(node, &whole);
		return;
	}
	if (why == NULL && in->len > MG_WRITESET_BYTES_MAX)
		why = "the writeset is larger than the protocol allows";
	if (why == NULL)
		why = why_not_reserve(node, in->bytes, in->len);
	if (why == NULL && mg_is_large(node, in->len) &&
		!mg_writeset_crc_is(in->bytes, in->len, mg_writeset_crc_more(0, 0, in->bytes, in->len)))
		why = "the writeset has an incorrect checksum";	/* in pieces it would never arrive */
	if (why != NULL)
	{
		refuse(node, in->slot, why);
		return;
	}
	copy = mg_payload_copy(node, in->bytes, in->len, false);
	if (copy != NULL)
		send_own(node, in, copy, in->len, in->last_seen, in->flags, 0);
	else
		refuse(node, in->slot, NO_ROOM);
}

/* The others may go on without this node: it is in the primary component again when it hears so from them. */
static void
leave_primary(mg_node *node, const char *why)
{
	node->sync_at = node->leading ? node->delivered : UINT64_MAX;
	mg_want_answer(node);
	mg_node_shift(node, MG_STATE_NON_PRIMARY, why);
}

/* Is there another member that could help to elect somebody else? */
bool
mg_node_others_count(const mg_node *node)
{
	for (uint32_t m = 0; m < mg_view_size(&node->latest); m++)
		if (node->latest.members[m].id != node->self && node->latest.members[m].weight > 0)
			return true;
	for (uint32_t m = 0; mg_is_joint(node) && m < mg_view_size(&node->old); m++)
		if (node->old.members[m].id != node->self && node->old.members[m].weight > 0)
			return true;
	return false;
}

/*
 * Did this process stand still itself?  That says nothing about the others.
 * Looked at before any input: what has come meanwhile must not be answered by
 * somebody who takes himself for the leader still.
 */
static void
notice_pause(mg_node *node)
{
	int64_t		pause = node->now_us - node->last_step_us;
	bool		first = node->last_step_us == 0;

	node->last_step_us = node->now_us;
	if (first || pause <= node->config.suspect_us / 2)
		return;
	node->resumed_us += pause;	/* nobody could answer meanwhile */
	for (int i = 0; i < node->n_peers; i++)
	{
		mg_peer    *p = &node->peers[i];

		p->heard_us = p->heard_us + pause < node->now_us ? p->heard_us + pause : node->now_us;
		p->progress_us = p->progress_us + pause < node->now_us ? p->progress_us + pause : node->now_us;
	}
	if (pause < node->config.suspect_us || node->self == 0 || !mg_node_others_count(node))
		return;
	mg_want_answer(node);
	node->electing = MG_VOTE_NONE;	/* votes that come now may be of that time, too */
	if (mg_state_is_synced(node->state))
	{
		leave_primary(node, "this process was stalled for longer than the other members wait for it");
		if (node->leading)
			mg_no_leader(node, "this process was stalled");
	}
}

static void
on_tick(mg_node *node)
{
	mg_join_tick(node);
	mg_awaited_tick(node);
	for (int i = 0; i < node->n_peers; i++)
		if ((node->peers[i].kind == MG_PEER_LEARNER &&
			 node->now_us - node->peers[i].heard_us > 4 * mg_suspect_us(node, &node->peers[i])) ||
			(node->peers[i].kind == MG_PEER_GONE && node->now_us - node->peers[i].gone_us > MG_GONE_US) ||
			(node->peers[i].kind == MG_PEER_SEED && node->self != 0 && mg_leader_is_there(node)))
			mg_peer_remove(node, i);
	mg_peers_tick(node);
	mg_release_tick(node);
	if (node->self == 0)
		return;

	mg_elect_tick(node);
	mg_opt_out_tick(node);
	mg_probe_tick(node);
	mg_leave_tick(node);
	mg_sites_tick(node);
	mg_slow_leader_tick(node);
	mg_yield_tick(node);
	if (node->self == 0)
		return;
	mg_turn_tick(node);
	mg_ack_tick(node);
	mg_fetch_tick(node);
	mg_resend_own(node, false);	/* they may have been lost on the way to the leader */
}

/*
 * Between writesets of one member its locks have decided (core/trx.h); those of
 * its earlier life are gone.  So all of that life's writesets must be committed here before
 * one of this life may come: the view that names this life is behind them.
 */
static bool
own_life_is_known(const mg_node *node)
{
	int			m = mg_view_find(&node->view, node->self);

	return !node->resumed ||
		(m >= 0 && node->view.members[m].life == node->life && node->committed >= node->view.id);
}

/*
 * An answer, or a won election, proves nothing once the leader has been out of reach.  A node that
 * does not serve yet must then ask again, as one does that leaves the primary component.
 */
static void
expire_answer(mg_node *node)
{
	if (node->self != 0 && node->probe == 0 &&
		(node->state == MG_STATE_NON_PRIMARY || node->state == MG_STATE_JOINED) &&
		!mg_leader_is_there(node))
		mg_want_answer(node);
}

/* Is the primary component there, and this node level with it? */
static void
watch_primary(mg_node *node)
{
	bool		there;

	if (node->self == 0 || (!mg_state_is_synced(node->state) && node->state != MG_STATE_NON_PRIMARY))
		return;
	there = mg_leader_is_there(node);
	if (mg_state_is_synced(node->state) && !there)
	{
		/* Electing takes a moment; until then writes wait.  Voters in other segments miss the leader later. */
		if (!node->leading && mg_quorum_heard(node, NULL) &&
			(node->no_leader_us == 0 || node->now_us - node->no_leader_us < node->config.suspect_us + node->config.wan_suspect_us))
			return;
		leave_primary(node, mg_quorum_heard(node, NULL) ? "no leader could be elected" : MG_REASON_NO_MAJORITY);
	}
	else if (node->state == MG_STATE_NON_PRIMARY && there && !node->differs &&
			 (mg_is_arbitrator(node) ? node->told_epoch == node->epoch :
			  node->committed >= node->sync_at && node->delivered >= node->lead_start && own_life_is_known(node)) &&
			 (node->leading || node->probe == 0) && !mg_copy_still_searches(node))
	{
		node->sync_at = 0;
		node->resumed = false;
		node->doubted_by = 0;	/* the leader counts it */
		mg_node_shift_synced(node, "in the primary component and caught up");
	}
}

static void
join_is_done(mg_node *node)
{
	int			m;

	if (node->state != MG_STATE_JOINED || node->self == 0 || !mg_active(node) || (node->probe != 0 && !node->leading))
		return;
	m = mg_view_find(&node->view, node->self);
	if (m < 0 || (node->view.members[m].weight == 0 && node->config.weight > 0))
		return;					/* it does not count yet */
	if (mg_is_arbitrator(node) ? node->told_epoch != node->epoch :
		node->sync_at == 0 || node->committed < node->sync_at || node->delivered < node->sync_at)
		return;
	if (mg_copy_still_searches(node))
		return;
	node->sync_at = 0;
	mg_node_shift_synced(node, "in the primary component and caught up");
	if (!node->leave_asked)
		mg_fx_answer(node, true, "synced", node->loss);
	node->loss[0] = '\0';
}

static void
round_work(mg_node *node)
{
	node->more_to_deliver = false;
	mg_forward_follow(node);

	/* One that asks for admission delivers nothing: what its log holds is fetched again, or of no use. */
	if (node->state == MG_STATE_OPEN || node->state == MG_STATE_PRIMARY || node->state == MG_STATE_INCONSISTENT)
	{
		mg_send_frames(node);
		return;
	}
	mg_append_ready(node);		/* what the last round left */
	mg_deliver_ready(node, MG_DELIVER_BATCH_MAX);
	mg_cert_tidy(node);
	mg_payloads_tidy(node, false);
	mg_order_pending(node, mg_failed_on_majority(node));
	mg_lead_membership(node);
	mg_decide_outcome(node);
	mg_deliver_ready(node, MG_DELIVER_BATCH_MAX);	/* alone, an order may be delivered at once */
	if (node->committed >= node->delivered)
		node->commit_us = node->now_us;

	expire_answer(node);
	join_is_done(node);
	watch_primary(node);

	mg_fetch_round(node);
	mg_batch_round(node);
	if (node->self != 0)
	{
		mg_show_drafts(node);
		mg_renew_drafts(node);
		renew_reservations(node);
		mg_put_chunks(node);
		mg_reads_round(node);
		mg_locks_round(node);
		mg_veto_round(node);
		send_veto(node);
		mg_batch_fill_frames(node);
		mg_put_acks(node);
		mg_reads_confirm(node);
		mg_relay_round(node);
	}
	mg_lines_round(node);
	mg_send_frames(node);
}

/* What a round may do is counted from the end of the one before. */
static void
round_end(mg_node *node)
{
	round_work(node);
	mg_work_refill(node);
}

static void
on_link(mg_node *node, int i, bool up, const char *name)
{
	mg_peer    *p;

	if (i < 0 || i >= MG_PEERS_MAX || node->peers[i].kind == MG_PEER_NONE)
		return;
	p = &node->peers[i];
	p->link_lost = !up;
	mg_link_changed(node, i, up, name);
	if (!up)
		return;
	p->lead_us = 0;
	if (node->state == MG_STATE_PRIMARY && p->kind == MG_PEER_SEED)
		mg_put_join_request(node, i);
}

static void
on_desync(mg_node *node, bool desynced, mg_seqno pinned)
{
	if (node->desynced == desynced && node->pinned == pinned)
		return;
	node->desynced = desynced;
	node->pinned = pinned;
	node->ack_due = true;
	if (mg_state_is_synced(node->state))
		mg_node_shift_synced(node, desynced ? "desynced, flow control does not wait for this node" : "in the primary component and caught up");
}

void
mg_node_step(mg_node *node, const mg_input *in, mg_effects *out)
{
	MG_ASSERT(node->fx == NULL);	/* steps follow one another */
	node->fx = out;
	if (in->now_us > node->now_us)
		node->now_us = in->now_us;
	/* The cluster went on without this node: it must not speak as the member it was. */
	if (node->over && in->type != MG_IN_SUBMIT && in->type != MG_IN_SUBMIT_VOID && in->type != MG_IN_LEAVE && in->type != MG_IN_COMMITTED &&
		in->type != MG_IN_KEPT && (in->type != MG_IN_DIRECT || in->seqno != 0))
	{
		if (in->type == MG_IN_RECEIVE)
			mg_on_receive(node, in);	/* takes only addressed messages */
		node->fx = NULL;
		return;
	}
	notice_pause(node);
	switch (in->type)
	{
		case MG_IN_NONE:
			break;
		case MG_IN_TICK:
			on_tick(node);
			break;
		case MG_IN_ROUND_END:
			round_end(node);
			break;
		case MG_IN_RECEIVE:
			mg_on_receive(node, in);
			break;
		case MG_IN_LINK:
			if ((in->flags & MG_LINK_REFUSED_BY_PRIMARY) != 0)
				mg_copy_on_refusal(node, in->peer);
			else
				on_link(node, in->peer, in->up, in->text);
			break;
		case MG_IN_SUBMIT:
			on_submit(node, in);
			break;
		case MG_IN_SUBMIT_VOID:
			if (mg_upload_find(node, in->slot) == NULL)
				break;
			mg_upload_refuse(node, mg_upload_find(node, in->slot), in->up ? MG_UNSENT_YIELDED : MG_UNSENT_NOT_READY, 0,
							 in->text != NULL ? in->text : "the client abandoned the commit");
			break;
		case MG_IN_OPEN_DRAFT:
			mg_on_open_input(node, in, why_not_take(node) == NULL);
			break;
		case MG_IN_SUBMIT_GO:
			on_submit_go(node, in);
			break;
		case MG_IN_AHEAD:
			mg_on_ahead(node, in);
			break;
		case MG_IN_COMMITTED:
			if (in->up && !node->awaits_applied)
				node->ack_due = true;	/* the others are to hurry with theirs */
			node->awaits_applied = in->up;
			/* What came for the node before one that takes a snapshot is committed still, and goes with the old data. */
			if (in->seqno > node->committed && !node->wants_snapshot)
			{
				node->committed = in->seqno;
				if (node->stuck <= node->committed)
					node->stuck = 0;
				node->commit_us = node->now_us;
				mg_ack_committed(node);
			}
			break;
		case MG_IN_STORED:
			if (in->seqno > node->stored)
				node->stored = in->seqno;
			node->ack_due = node->ack_due || in->up;
			break;
		case MG_IN_READ:
			mg_reads_want(node, in);
			break;
		case MG_IN_AWAITED:
			node->partners.awaited = in->seqno;
			break;
		case MG_IN_LOCKS:
			mg_locks_input(node, in->bytes, in->len);
			break;
		case MG_IN_DIRECT:
			if (in->seqno == 0 && in->text != NULL)
				mg_addressed_input(node, in->text, in->bytes, in->len);
			else
				mg_direct_input(node, (mg_member_id) in->seqno, in->bytes, in->len);
			break;
		case MG_IN_SEEN:
			node->seen_to_come = in->last_seen;
			mg_release_on_report(node, in->up, in->flags != 0);
			break;
		case MG_IN_FLUSHED:
			if (in->seqno > node->flushed && in->generation == node->generation && in->seqno <= node->appended)
			{
				bool		view = node->flushed < node->latest.id && in->seqno >= node->latest.id;

				for (mg_seqno s = node->flushed + 1; s <= in->seqno; s++)
					if (mg_is_partner(node, s))
						mg_ack_wanted(node, s);
				mg_ack_all(node, false);
				node->flushed = in->seqno;
				mg_batch_note_flushed(node);
				if (view)
					mg_tell_arbitrators(node, true);
				mg_mark_floor(node);
			}
			break;
		case MG_IN_BODY:
			mg_on_body(node, in->seqno, in->up);
			break;
		case MG_IN_LOG_FIRST:
			if (in->seqno > node->log_first)
				node->log_first = in->seqno;
			break;
		case MG_IN_RESTORE:
			mg_state_restore(node, in->bytes, in->len);
			break;
		case MG_IN_RECOVER:
			mg_state_recover(node, in);
			break;
		case MG_IN_START:
			mg_state_start(node, in->up);
			break;
		case MG_IN_LOG_READ:
			mg_on_log_read(node, in);
			break;
		case MG_IN_BOOTSTRAP:
			mg_on_bootstrap(node, in);
			break;
		case MG_IN_JOIN:
			mg_on_join(node, in->text, in->up, in->flags != 0);
			break;
		case MG_IN_ADDRESSES:
			mg_on_addresses(node, in->text, (in->flags & MG_ADDRESSES_OF_PARENT) != 0);
			break;
		case MG_IN_QUORUM:
			node->config.quorum = in->flags;
			break;
		case MG_IN_TURN:
			mg_turn_input(node, in);
			break;
		case MG_IN_EXPEL:
			mg_on_expel(node, in->text);
			break;
		case MG_IN_KEPT:
			mg_on_kept(node, in->text, in->offset, in->total);
			break;
		case MG_IN_LEAVE:
			node->rebuilds = in->flags != 0;
			node->abandons = in->flags == 2;
			node->shuts_down = node->shuts_down || in->up || in->seqno != 0;
			if (in->seqno != 0)
				mg_on_shutdown(node, in->seqno);
			else
				mg_on_leave(node);
			break;
		case MG_IN_STUCK:
			mg_on_stuck(node, in->seqno, in->flags);
			break;
		case MG_IN_SETTLED:
			mg_on_settled(node, in->seqno);
			break;
		case MG_IN_DIFFERS:
			mg_lose(node, in->text);
			break;
		case MG_IN_DESYNC:
			node->ack_due |= node->drained != (in->flags != 0);
			node->drained = in->flags != 0;
			on_desync(node, in->up, in->seqno);
			break;
	}
	node->fx = NULL;
	mg_node_check(node);
}

/* ------------------------------------------------------------------ life, status */

mg_node *
mg_node_new(const mg_node_config *config, const mg_gtid *position, int64_t now_us)
{
	mg_node    *node = mg_alloc(sizeof(mg_node));

	MG_ASSERT(config->incarnation != 0 && config->weight <= MG_WEIGHT_MAX);
	MG_ASSERT(config->uncommitted <= position->seqno);
	node->config = *config;
	if (config->chunk_bytes == 0)
		node->config.chunk_bytes = MG_LIMITS_CHUNK_BYTES;
	if (config->window_bytes == 0)
		node->config.window_bytes = MG_LIMITS_WINDOW_BYTES;
	if (config->round_bytes == 0)
		node->config.round_bytes = MG_LIMITS_ROUND_BYTES;
	if (config->round_keys == 0)
		node->config.round_keys = MG_LIMITS_ROUND_KEYS;
	if (config->draft_bytes == 0)
		node->config.draft_bytes = MG_LIMITS_DRAFT_BYTES;
	if (node->config.long_bytes == 0)
		node->config.long_bytes = MG_LONG_BYTES;
	if (node->config.renew_bytes == 0)
		node->config.renew_bytes = MG_LIMITS_RENEW_BYTES;
	if (node->config.recover_bytes == 0)
		node->config.recover_bytes = MG_LIMITS_RECOVER_BYTES;
	mg_work_refill(node);
	node->name_hash = hash_text(config->cluster_name);
	node->now_us = now_us;
	node->random = config->incarnation;
	node->uuid = position->uuid;
	node->branches.own = config->branch;
	node->branches.sought = config->branch.id;
	node->branches.superseded_by = config->superseded_by;
	node->position = position->seqno;
	node->committed = position->seqno - config->uncommitted;
	node->recovered = UINT64_MAX;
	node->seen_to_come = UINT64_MAX;
	if (config->role == MG_ROLE_DATA)
	{
		node->entries = mg_alloc(MG_ENTRIES_MAX * sizeof(mg_entry));
		node->flow = mg_alloc(MG_ENTRIES_MAX * sizeof(mg_flow));
	}
	node->cert = mg_cert_new(position->seqno);
	node->delivered = node->appended = node->ordered = node->flushed = position->seqno;
	node->log_first = position->seqno + 1;
	node->base = position->seqno;
	node->tail_floor = node->delivered_floor = node->safe_floor = position->seqno;
	mg_state_rehash(node);
	snprintf(node->reason, sizeof(node->reason), "started");
	return node;
}

void
mg_node_free(mg_node *node)
{
	if (node == NULL)
		return;
	for (mg_seqno s = node->delivered + 1; s <= node->ordered; s++)
		mg_entry_drop(node, s);
	for (int i = 0; i <= MG_MEMBERS_MAX; i++)
		mg_origin_clear(node, &node->origins[i]);
	for (int i = 0; i < node->n_peers; i++)
	{
		mg_shown_drop(node, i);
		mg_buf_free(&node->peers[i].out);
		mg_buf_free(&node->peers[i].batch.frame);
	}
	mg_open_drafts_end(node);
	while (node->n_uploads > 0)
		mg_upload_end(node, &node->uploads[0]);
	mg_payloads_tidy(node, true);
	mg_free(node->uploads);
	mg_free(node->large);
	mg_locks_free(node);
	mg_cert_free(node->cert);
	mg_buf_free(&node->out_all);
	mg_buf_free(&node->out_clients);
	mg_buf_free(&node->scratch);
	mg_free(node->entries);
	mg_free(node->flow);
	mg_free(node->offer);
	mg_free(node);
}

bool
mg_node_takes_submissions(mg_node *node)
{
	return why_not_take(node) == NULL;
}

bool
mg_node_has_more(const mg_node *node)
{
	return (node->more_to_deliver || mg_lock_leader_has_more(node)) && !node->over;
}

bool
mg_node_wants_tick(const mg_node *node)
{
	return (mg_state_is_joining(node->state) && !node->over) || node->ack_lazy_us != 0 || node->appended < node->ordered ||
		node->no_leader_us != 0 || node->leave_asked || node->more_to_deliver || node->n_large > 0 || node->n_uploads > 0 ||
		mg_slow_leader_wants_tick(node) || (node->leading && node->order_gathers) ||
		mg_open_drafts_are_in_transit(node) ||
		(node->probe != 0 && mg_active(node)) || mg_reads_wants_tick(node) || mg_lock_leader_wants_tick(node);
}

int64_t
mg_node_patience_us(const mg_node *node, int64_t most_us)
{
	int64_t		at_us = node->now_us + most_us;

	if (node->over || node->state == MG_STATE_OPEN || node->state == MG_STATE_INCONSISTENT)
		return most_us;
	at_us = mg_earlier(at_us, mg_batch_deadline(node));
	at_us = mg_earlier(at_us, mg_grants_deadline(node));
	if (node->now_us < node->locks.release_us)
		at_us = mg_earlier(at_us, node->locks.release_us);
	return at_us > node->now_us ? at_us - node->now_us : 0;
}

mg_node_state
mg_node_get_state(const mg_node *node)
{
	return node->state;
}

const char *
mg_node_reason(const mg_node *node)
{
	if ((node->state == MG_STATE_NON_PRIMARY || node->state == MG_STATE_PRIMARY) && mg_hears_old_member(node))
		return "a member " MG_OLD_RELEASE ". " MG_OLD_RELEASE_HINT;
	return node->reason;
}

const mg_view *
mg_node_view(const mg_node *node)
{
	return &node->view;
}

uint32_t
mg_node_life(const mg_node *node)
{
	return node->life;
}

mg_member_id
mg_node_self(const mg_node *node)
{
	return node->self;
}

const mg_view *
mg_node_offer(const mg_node *node)
{
	static const mg_view none;

	return node->offer != NULL ? node->offer : &none;
}

mg_seqno
mg_node_delivered(const mg_node *node)
{
	return node->delivered;
}

mg_seqno
mg_node_stands_for(const mg_node *node)
{
	return node->arbitrated;
}

mg_seqno
mg_node_held(const mg_node *node)
{
	return node->appended;
}

uint64_t
mg_node_held_back_us(const mg_node *node)
{
	return node->held_back_us;
}

mg_seqno
mg_node_ordered(const mg_node *node)
{
	return node->ordered;
}

uint64_t
mg_node_unordered(const mg_node *node)
{
	for (int i = 0; i <= MG_MEMBERS_MAX; i++)
		if (node->self != 0 && node->origins[i].id == node->self && node->origins[i].next_msgno != 0)
			return node->next_msgno - node->origins[i].next_msgno;
	return 0;
}

uint64_t
mg_node_undelivered(const mg_node *node)
{
	return node->next_msgno - node->own_undelivered;
}

bool
mg_node_awaits_flush(const mg_node *node)
{
	return mg_awaits_flush(node);
}

uint64_t
mg_node_damaged(const mg_node *node)
{
	return node->frames_damaged;
}

const mg_cert *
mg_node_cert(const mg_node *node)
{
	return node->cert;
}

bool
mg_node_differs(const mg_node *node)
{
	return node->differs;
}

const char *
mg_node_differs_why(const mg_node *node)
{
	return node->differs_why;
}

mg_seqno
mg_node_unknown_format(const mg_node *node)
{
	return node->unknown_format;
}

/* What is not committed, and what certification is built from after a crash. */
mg_seqno
mg_node_log_needed_here(const mg_node *node)
{
	return node->committed < node->safe_floor ? node->committed : node->safe_floor;
}

mg_seqno
mg_node_log_needed(const mg_node *node)
{
	mg_seqno	low = mg_node_log_needed_here(node);

	if (node->differs && node->self != 0)
		return 0;				/* it gives no snapshot: a node with the right data may have no other way in */

	/* It waits for admission, and has read only its log's end.  A forced bootstrap needs more. */
	if (node->self == 0 && node->state == MG_STATE_PRIMARY)
		return 0;
	if (node->pinned != 0 && node->pinned < low)
		low = node->pinned;
	for (int i = 0; i < node->n_peers; i++)
	{
		const mg_peer *p = &node->peers[i];

		/* What a member holds in memory only, it may ask for again. */
		if (p->kind == MG_PEER_MEMBER && mg_is_absent(node, p->member) && (!p->acked || mg_peer_is_away(node, i)))
			continue;
		if (p->kind == MG_PEER_MEMBER && p->role == MG_ROLE_DATA && p->flushed < low)
			low = p->flushed;
		if (p->kind == MG_PEER_LEARNER && p->admitted && p->held < low)
			low = p->held;
		if (p->kind == MG_PEER_MEMBER && p->pinned != 0 && p->pinned < low)
			low = p->pinned;
	}
	return low;
}

bool
mg_node_peer_info(const mg_node *node, mg_member_id member, mg_peer_info *info)
{
	int			i;

	if (member == node->self && member != 0)
	{
		info->held = node->appended;
		info->flushed = node->flushed;
		info->committed = node->committed;
		info->joined_at = 0;
		info->heard_us = node->now_us;
		info->desynced = node->desynced;
		info->drained = node->drained;
		info->stuck = node->stuck;
		info->pinned = node->pinned;
		mg_flow_lag(node, info->committed, &info->lag_bytes, &info->lag_us);
		return true;
	}
	i = mg_peer_of_member(node, member);
	if (i < 0)
		return false;
	info->held = node->peers[i].held;
	info->flushed = node->peers[i].flushed;
	info->committed = node->peers[i].committed;
	info->joined_at = node->peers[i].joined_at;
	info->heard_us = node->peers[i].heard_us;
	info->desynced = node->peers[i].desynced;
	info->drained = node->peers[i].drained;
	info->stuck = node->peers[i].stuck;
	info->pinned = node->peers[i].pinned;
	mg_flow_lag(node, info->committed, &info->lag_bytes, &info->lag_us);
	return true;
}

uint64_t
mg_node_epoch(const mg_node *node)
{
	return node->epoch;
}

mg_member_id
mg_node_leader(const mg_node *node)
{
	return mg_active(node) ? node->leader : 0;
}

mg_seqno
mg_node_applied(const mg_node *node)
{
	mg_seqno	low = mg_quorum_heard(node, NULL) ? node->committed : 0;

	for (uint32_t m = 0; m < node->view.n; m++)
	{
		int			i = mg_peer_of_member(node, node->view.members[m].id);

		if (i >= 0 && node->peers[i].role == MG_ROLE_DATA && node->peers[i].committed < low &&
			mg_member_is_heard(node, node->view.members[m].id))
			low = node->peers[i].committed;
	}
	return low;
}

/* A member that may catch up without being evicted (group/lead.c) cannot log anything meanwhile. */
static bool
is_excused_from_flush(const mg_node *node, uint32_t m, const mg_peer *p)
{
	return mg_peer_is_far_behind(p) &&
		(node->view.members[m].weight == 0 || (node->view.keeps_votes && (p->catching_up || p->desynced)));
}

mg_seqno
mg_node_flushed_everywhere(const mg_node *node)
{
	mg_seqno	low = mg_quorum_heard(node, NULL) ? node->flushed : 0;

	for (uint32_t m = 0; m < node->view.n; m++)
	{
		int			i = mg_peer_of_member(node, node->view.members[m].id);

		if (i >= 0 && node->peers[i].role == MG_ROLE_DATA && node->peers[i].flushed < low &&
			!is_excused_from_flush(node, m, &node->peers[i]) &&
			mg_member_is_heard(node, node->view.members[m].id))
			low = node->peers[i].flushed;
	}
	return low;
}
