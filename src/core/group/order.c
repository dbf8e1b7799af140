/*
 * core/group/order.c - the leader gives places in the order: to messages (flow.c says
 * how many), views and outcomes.
 *
 * How: at the end of a round every waiting message gets the next seqno, round robin
 * over the origins, and all orders of the round travel in one message.  An origin gets
 * several seqnos in its turn, because an applier's group ends at each local writeset.
 * On a fast network, messages that arrive during the leader's flush wait for its end
 * (decision 0022).
 */
#include "core/group/group.h"

/* Below it no last_seen can arrive any more. */
mg_seqno
mg_cluster_floor(mg_node *node)
{
	mg_seqno	low = mg_min_seen(node);

	for (uint32_t m = 0; m < node->latest.n; m++)
	{
		int			i = mg_peer_of_member(node, node->latest.members[m].id);

		if (node->latest.members[m].id == node->self || node->latest.members[m].role != MG_ROLE_DATA)
			continue;
		/* The reservations of an earlier life hold until the view names the later one. */
		if (i < 0 || !node->peers[i].acked || node->peers[i].life != node->latest.members[m].life)
			low = 0;
		else if (node->peers[i].min_seen < low)
			low = node->peers[i].min_seen;
	}
	if (low < mg_cert_floor(node->cert))
		low = mg_cert_floor(node->cert);
	if (low < node->tail_floor)
		low = node->tail_floor;
	if (low > node->last_floor)
		node->last_floor = low;
	return node->last_floor;
}

static void
stamp(mg_node *node, mg_entry_header *h, mg_seqno floor)
{
	const mg_seqno_queue *q = &node->own_failed;

	MG_ASSERT(node->leading);
	h->epoch = node->epoch;
	h->view_id = node->view.id;
	h->floor = floor;
	h->cert_upto = node->delivered > node->tail_cert_upto ? node->delivered : node->tail_cert_upto;
	h->n_failed = 0;
	/* Those below are named by an entry on its way. */
	for (uint32_t i = mg_queue_above(q, node->tail_cert_upto); i != q->tail; i++)
	{
		mg_seqno	s = q->ring[i & (MG_FAILED_CAP - 1)];

		if (h->n_failed == MG_ENTRY_FAILED_MAX)
		{
			h->cert_upto = s - 1;
			break;
		}
		h->failed[h->n_failed++] = s;
	}
	MG_ASSERT(h->cert_upto >= node->tail_cert_upto);	/* verdicts are named once, in order */
}

static void
put_order_record(mg_node *node, const mg_entry_header *h, const uint8_t *payload, uint32_t len)
{
	mg_entry_encode(&node->out_all, h);
	mg_buf_put_u32(&node->out_all, h->type != MG_ENTRY_WRITESET ? len : 0);
	if (h->type != MG_ENTRY_WRITESET)
		mg_buf_put(&node->out_all, payload, len);
}

/* The ORDER message that is being built. */
typedef struct order_message
{
	size_t		mark;
	size_t		n_at;
	uint32_t	n;				/* 0: none is open */
} order_message;

static void
order_message_add(mg_node *node, order_message *m, const mg_entry_header *h)
{
	if (m->n++ == 0)
	{
		m->mark = mg_msg_all(node, MG_MSG_ORDER);
		mg_buf_put_u64(&node->out_all, node->ordered + 1);
		m->n_at = node->out_all.len;
		mg_buf_put_u32(&node->out_all, 0);
	}
	put_order_record(node, h, NULL, 0);
}

static void
order_message_end(mg_node *node, order_message *m)
{
	if (m->n == 0)
		return;
	mg_buf_set_u32(&node->out_all, m->n_at, m->n);
	mg_msg_end(&node->out_all, m->mark);
	m->n = 0;
}

static void
next_origin(mg_node *node)
{
	node->order_turn++;
	node->order_run = 0;
}

/* sole_writer.c evaluates and resets these counts. */
static void
count_writeset(mg_node *node, mg_member_id origin)
{
	int			i = origin != node->self ? mg_peer_of_member(node, origin) : -1;

	MG_ASSERT(node->leading);
	node->sole_writer.total++;
	if (i >= 0)
		node->sole_writer.of_peer[i]++;
}

/* Has this origin committed the writeset that a majority could not apply?  See outcome.c. */
static bool
awaits_vote(const mg_node *node, mg_member_id origin, mg_seqno disputed)
{
	int			i;

	if (disputed == 0)
		return false;
	if (origin == node->self)
		return node->committed >= disputed;
	i = mg_peer_of_member(node, origin);
	return i >= 0 && node->peers[i].committed >= disputed;
}

/*
 * Gives the waiting messages their places, round robin over the origins.  "disputed" is the result
 * of mg_failed_on_majority().
 */
void
mg_order_pending(mg_node *node, mg_seqno disputed)
{
	order_message message = {0};
	uint32_t	n = 0;
	mg_seqno	floor = 0;
	uint32_t	idle = 0;
	bool		held_back = false;
	bool		gathers = mg_awaits_flush(node) && node->now_us - node->ordered_us < MG_GATHER_US &&
		!mg_node_has_slow_quorum(node);
	bool		is_busy = node->now_us - node->ordered_us < node->config.batch_us;
	mg_flow_limit limit = {0};

	MG_ASSERT(disputed == 0 || node->leading);
	node->order_gathers = false;
	if (node->leading)
		limit = mg_flow_judge(node);
	while (limit.seqno != 0 && idle <= MG_MEMBERS_MAX && n < MG_ORDER_BATCH_MAX)
	{
		mg_origin  *o = &node->origins[node->order_turn % (MG_MEMBERS_MAX + 1)];
		mg_pending *p = mg_origin_next_to_order(node, o);
		mg_entry_header h;

		if (p == NULL || awaits_vote(node, o->id, disputed) ||
			(o->id == node->self && mg_is_large(node, p->len) && !mg_large_is_spread(node, p->msgno)))
		{
			idle++;
			next_origin(node);
			continue;
		}
		if (!mg_flow_has_room(node, &limit))
		{
			held_back = true;
			break;				/* it is the first in the next round */
		}
		if (gathers)
		{
			node->order_gathers = true;
			break;
		}
		MG_ASSERT(p->bytes != NULL);
		idle = 0;
		if (n == 0)
			floor = mg_cluster_floor(node);
		memset(&h, 0, sizeof(h));
		h.type = MG_ENTRY_WRITESET;
		h.flags = mg_clocks_check_order(node, o->id, p->flags);
		h.flags = mg_locks_check_order(node, o->id, h.flags, p->bytes, p->len);
		h.origin = o->id;
		h.msgno = p->msgno;
		stamp(node, &h, floor);
		if (p->is_forwarded && node->partners.peers != 0)
		{
			order_message_end(node, &message);
			mg_forward_order(node, &h, is_busy);
		}
		else
		{
			order_message_add(node, &message, &h);
			mg_entry_add(node, &h, NULL, 0);
		}
		n++;
		node->ordered_us = node->now_us;
		count_writeset(node, o->id);
		if (++node->order_run == MG_ORDER_RUN_MAX)
			next_origin(node);
	}
	mg_flow_count(node, held_back);
	if (held_back)
		mg_partners_pause(node);	/* batches would add to the lag */
	order_message_end(node, &message);
	if (n > 0)
		mg_append_ready(node);
}

/* An entry of the leader's own: its content, which is in `scratch`, travels with its place. */
static void
order_own(mg_node *node, mg_entry_type type, uint8_t flags)
{
	mg_entry_header h;
	uint8_t    *payload = mg_payload_copy(node, node->scratch.data, node->scratch.len, true);
	uint32_t	len = (uint32_t) node->scratch.len;
	size_t		mark;

	memset(&h, 0, sizeof(h));
	h.type = (uint8_t) type;
	h.flags = flags;
	h.origin = node->self;
	stamp(node, &h, mg_cluster_floor(node));
	mark = mg_msg_all(node, MG_MSG_ORDER);
	mg_buf_put_u64(&node->out_all, node->ordered + 1);
	mg_buf_put_u32(&node->out_all, 1);
	put_order_record(node, &h, payload, len);
	mg_msg_end(&node->out_all, mark);
	mg_entry_add(node, &h, payload, len);
	mg_append_ready(node);
}

void
mg_order_outcome(mg_node *node, const mg_outcome *outcome)
{
	mg_buf_reset(&node->scratch);
	mg_outcome_encode(&node->scratch, outcome);
	order_own(node, MG_ENTRY_OUTCOME, 0);
}

/* With members_id 0 the view changes who counts. */
void
mg_order_view(mg_node *node, mg_view *view)
{
	MG_ASSERT(view->n > 0 && mg_view_can_serve(view));
	view->id = node->ordered + 1;
	if (view->members_id == 0)
		view->members_id = view->id;
	view->epoch = node->epoch;
	view->leader = node->self;
	mg_buf_reset(&node->scratch);
	mg_view_encode(&node->scratch, view);
	order_own(node, MG_ENTRY_VIEW, view->keeps_votes ? MG_ENTRY_VOTERS : 0);
}
