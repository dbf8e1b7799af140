/*
 * core/group/check.c - what always holds of a node's state, between any two steps.
 *
 * How: mg_node_check compares a handful of fields and is run at the end of every
 * step, in every build.  mg_node_check_all walks the queue, the peers and the
 * views as well; the simulator runs it after each round.  A violation is a bug
 * of this node, whatever it was sent: the process ends before it can spread it.
 */
#include "core/group/group.h"

/* Places in rings are found by masks, peers are bits of a word. */
_Static_assert((MG_ENTRIES_MAX & MG_ENTRY_MASK) == 0 && (MG_PENDING_MAX & MG_PENDING_MASK) == 0, "powers of two");
_Static_assert((MG_FAILED_CAP & (MG_FAILED_CAP - 1)) == 0, "a power of two");
_Static_assert(MG_PEERS_MAX <= 32, "a bit for each peer");
_Static_assert(MG_PEERS_MAX >= 2 * MG_MEMBERS_MAX, "members of two views, and whoever joins");
_Static_assert(MG_UNCOMMITTED_MAX + MG_ELECT_ROOM < MG_ENTRIES_MAX, "an election finds room while appliers are behind");
_Static_assert(MG_IDS_PER_EPOCH > 2 * MG_MEMBERS_MAX, "an epoch can take in all members anew");

static void
check_positions(const mg_node *node)
{
	mg_seqno	known = node->delivered > node->position ? node->delivered : node->position;

	MG_ASSERT(node->delivered <= node->appended);
	MG_ASSERT(node->appended <= node->ordered);
	MG_ASSERT(node->flushed <= node->appended);
	MG_ASSERT(node->ordered - node->delivered <= MG_ENTRIES_MAX);
	MG_ASSERT(node->committed <= known);
	MG_ASSERT(node->base <= node->delivered);
	MG_ASSERT(node->entries != NULL || node->ordered == node->delivered);
	MG_ASSERT(node->append_at == 0 || node->appended < node->ordered);
	MG_ASSERT(node->judging.seqno == 0 || (node->judging.seqno == node->delivered + 1 && node->judging.seqno <= node->appended));
}

static void
check_stamps_and_floors(const mg_node *node)
{
	MG_ASSERT(node->delivered_cert_upto <= node->delivered);
	MG_ASSERT(mg_cert_floor(node->cert) <= node->delivered);
	MG_ASSERT(node->own_failed.tail - node->own_failed.head <= MG_FAILED_CAP);
	MG_ASSERT(node->stamped_failed.tail - node->stamped_failed.head <= MG_FAILED_CAP);
	MG_ASSERT(node->n_reservations <= MG_RESERVATIONS_MAX);
	MG_ASSERT(node->n_epochs <= MG_EPOCHS_MAX);
}

static void
check_lists(const mg_node *node)
{
	MG_ASSERT(node->n_uploads <= node->cap_uploads);
	MG_ASSERT(node->n_large <= node->cap_large);
	MG_ASSERT(node->n_peers <= MG_PEERS_MAX);
	MG_ASSERT(node->n_dying <= MG_DYING_MAX);
	MG_ASSERT(node->mark_by == 0 || node->mark_at != 0);
}

static void
check_epoch(const mg_node *node)
{
	MG_ASSERT(node->promised >= node->epoch);
	MG_ASSERT(node->leader == 0 || node->epoch != 0);
	MG_ASSERT(node->doubted_by == 0 || (!node->leading && !mg_state_is_synced(node->state)));
	MG_ASSERT(node->electing == MG_VOTE_NONE || node->elect_epoch != 0);
	MG_ASSERT(node->wanted_epoch <= node->seen_epoch);
	if (!node->leading)
		return;
	MG_ASSERT(node->self != 0 && node->leader == node->self);
	MG_ASSERT(!mg_is_arbitrator(node));
	MG_ASSERT(node->electing == MG_VOTE_NONE);
	MG_ASSERT(node->lead_start <= node->ordered);
}

static void
check_membership(const mg_node *node)
{
	if (mg_state_is_synced(node->state))
		MG_ASSERT(node->self != 0 && (mg_is_arbitrator(node) || mg_view_find(&node->view, node->self) >= 0));
	MG_ASSERT(node->state < MG_STATE_COUNT);
	MG_ASSERT(node->latest.n <= MG_MEMBERS_MAX && node->view.n <= MG_MEMBERS_MAX && node->old.n <= MG_MEMBERS_MAX);
	if (node->self == 0)
		return;					/* a joiner that waits for the view that takes it in knows that view by a lower number */
	MG_ASSERT(node->latest.members_id <= node->latest.id);
	MG_ASSERT(node->life != 0 || node->state == MG_STATE_OPEN);
	if (node->state == MG_STATE_OPEN)
		return;					/* its stream has not begun, or has ended */
	MG_ASSERT(node->next_msgno >= node->own_undelivered);
	MG_ASSERT(node->next_msgno - node->own_undelivered < MG_PENDING_MAX);
}

static void
check_outcomes(const mg_node *node)
{
	MG_ASSERT(node->stuck == 0 || node->stuck > node->committed);
	MG_ASSERT(node->unsettled <= node->last_outcome);
	MG_ASSERT(node->last_outcome <= node->delivered);
	MG_ASSERT(node->deciding <= node->ordered || !node->leading);
	MG_ASSERT(!node->differs || node->leave_asked || node->self == 0 || node->state == MG_STATE_INCONSISTENT);
}

void
mg_node_check(const mg_node *node)
{
	check_positions(node);
	check_stamps_and_floors(node);
	check_lists(node);
	check_epoch(node);
	check_membership(node);
	check_outcomes(node);
}

static void
check_view(const mg_view *view)
{
	MG_ASSERT(mg_view_size(view) <= MG_MEMBERS_MAX && mg_view_can_serve(view));
	for (uint32_t a = 0; a < mg_view_size(view); a++)
	{
		MG_ASSERT(view->members[a].id != 0 && view->members[a].id < view->next_member_id);
		MG_ASSERT(view->members[a].weight <= MG_WEIGHT_MAX);
		for (uint32_t b = 0; b < a; b++)
			MG_ASSERT(view->members[a].id != view->members[b].id);
	}
}

static void
check_queue(const mg_node *node)
{
	mg_seqno	cert_upto = node->delivered_cert_upto;
	mg_seqno	floor = node->delivered_floor;
	uint64_t	bytes = 0;

	for (mg_seqno s = node->delivered + 1; s <= node->ordered; s++)
	{
		const mg_entry *e = mg_entry_at(node, s);

		MG_ASSERT(e->seqno == s);
		MG_ASSERT(e->have || s > node->appended);
		MG_ASSERT(e->have ? e->payload != NULL : e->payload == NULL || e->got < e->len);	/* some of it: it comes in pieces */
		MG_ASSERT(e->h.cert_upto < s && e->h.epoch != 0);
		MG_ASSERT(e->h.type == MG_ENTRY_WRITESET || e->slot == -1);
		cert_upto = e->h.cert_upto;
		floor = e->h.floor;
		bytes += mg_in_memory(node, e->len);
	}
	MG_ASSERT(node->ordered == node->delivered || (node->tail_cert_upto == cert_upto && node->tail_floor == floor));

	/* Only here: it takes a leader whose floors rise.  A joiner begins at one of its own, above those that follow. */
	MG_ASSERT(node->delivered_floor <= (node->tail_floor > node->base ? node->tail_floor : node->base));
	MG_ASSERT(bytes <= node->payload_bytes);
}

static void
check_sending(const mg_sending *s)
{
	MG_ASSERT(s->acked <= s->sent);
	MG_ASSERT(s->sent <= s->len);
}

/* Messages that wait for a place. */
static void
check_origins(const mg_node *node)
{
	for (int i = 0; i <= MG_MEMBERS_MAX; i++)
	{
		const mg_origin *o = &node->origins[i];

		MG_ASSERT((o->id != 0) == (o->ring != NULL));
		MG_ASSERT(o->id == 0 || o->id != node->self || node->state == MG_STATE_OPEN || o->next_msgno <= node->next_msgno);
		for (int k = 0; k < i && o->id != 0; k++)
			MG_ASSERT(node->origins[k].id != o->id);
		if (o->ring != NULL)
		{
			const mg_pending *p = &o->ring[o->next_msgno & MG_PENDING_MASK];	/* all would take too long */

			MG_ASSERT(p->got <= p->len);
			MG_ASSERT(p->bytes == NULL || p->msgno != 0);
		}
	}
}

static void
check_line(const mg_node *node, const mg_peer *p)
{
	const mg_line *line = &p->line;

	MG_ASSERT(line->passed <= line->marked && line->marked <= line->sent);
	MG_ASSERT(line->passed_us <= line->marked_us && line->marked_us <= node->now_us);
	MG_ASSERT(line->window <= node->config.window_bytes);
	MG_ASSERT(line->base_us >= 0 && line->base_us <= line->rtt_us);
	MG_ASSERT(line->least_us >= 0 && line->least_us <= line->base_us);
	MG_ASSERT(p->serving.check_at <= p->serving.next_at && p->serving.next_at <= line->sent);
	MG_ASSERT(p->link.unanswered_us >= 0 && p->link.redialed_us <= node->now_us);
}

static void
check_peers(const mg_node *node)
{
	for (int i = 0; i < MG_PEERS_MAX; i++)
	{
		const mg_peer *p = &node->peers[i];

		if (p->kind == MG_PEER_NONE)
			continue;
		MG_ASSERT(p->kind != MG_PEER_MEMBER || (p->member != 0 && p->member != node->self));
		MG_ASSERT(!p->acked || p->flushed <= p->held);
		MG_ASSERT(p->address[0] != '\0');
		check_sending(&p->sending);
		check_line(node, p);
		for (int lane = 0; lane < MG_LANES; lane++)
		{
			MG_ASSERT(p->shown[lane].a.got <= p->shown[lane].a.len);
			MG_ASSERT(p->shown[lane].a.bytes == NULL || (p->lanes >> lane & 1) != 0);
			check_sending(&p->showing[lane]);
		}
		for (int k = 0; k < i; k++)
			MG_ASSERT(p->kind != MG_PEER_MEMBER || node->peers[k].kind != MG_PEER_MEMBER || node->peers[k].member != p->member);
	}
}

void
mg_node_check_all(const mg_node *node)
{
	mg_node_check(node);
	check_view(&node->view);
	check_view(&node->latest);
	check_view(&node->old);
	if (node->entries != NULL)
		check_queue(node);
	check_origins(node);
	check_peers(node);
	MG_ASSERT(node->slow_leader.lost_us >= 0);
	MG_ASSERT(node->slow_leader.sent_us <= node->now_us);
	for (uint32_t i = 1; i < node->n_epochs; i++)
		MG_ASSERT(node->epochs[i].epoch > node->epochs[i - 1].epoch && node->epochs[i].first > node->epochs[i - 1].first);
}
