/*
 * core/partner/forward.c - sends small writesets through the leader.
 *
 * A member needs both the payload and the seqno, so the detour costs no time.  In return, one frame
 * from the leader brings a member up to date, whichever origins it has missed.  A payload that the
 * leader fails to forward is fetched like a lost one.
 */
#include "core/partner/partner.h"

#include "core/group/group.h"

#define BATCH_BYTES	65536	/* a fuller batch does not wait */

/* Returns the other data members, or 0 if one of them is distant or has not been heard. */
static uint32_t
close_peers(const mg_node *node)
{
	const mg_view *view = &node->latest;
	uint32_t	peers = 0;

	for (uint32_t m = 0; m < mg_view_size(view); m++)
	{
		const mg_peer *p;
		int			i;

		if (view->members[m].id == node->self || view->members[m].role != MG_ROLE_DATA)
			continue;
		i = mg_peer_of_member(node, view->members[m].id);
		if (i < 0 || (m >= view->n && mg_peer_is_away(node, i)))
			continue;
		p = &node->peers[i];
		if (!p->spoke || p->segment != node->config.segment ||
			p->line.base_us >= node->config.batch_us / 2)
			return 0;
		peers |= UINT32_C(1) << i;
	}
	return peers;
}

/* A leaving member is not in the newest view, but still receives the frames for all members. */
void
mg_forward_follow(mg_node *node)
{
	bool		takes_part = node->config.batch_us != 0 && node->self != 0 && mg_active(node) &&
		!mg_is_arbitrator(node);

	node->partners.peers = takes_part ? close_peers(node) : 0;
}

/* Other nodes wait for DDL, reservations and prepared transactions, which all have flags. */
static bool
is_small_and_plain(const mg_pending *p)
{
	return p->len >= MG_WRITESET_HEADER_BYTES && p->len <= MG_FORWARD_BYTES_MAX &&
		(mg_load_u16(p->bytes + 6) & ~MG_WS_FLAGS_OF_FORMAT) == 0 &&
		(p->flags & MG_ENTRY_MEMORY) == 0;
}

bool
mg_forward_submit(mg_node *node, mg_pending *p)
{
	int			leader = node->leading ? -1 : mg_peer_of_member(node, node->leader);

	MG_ASSERT(mg_active(node) && !mg_is_large(node, p->len));
	if (node->partners.peers == 0 || !is_small_and_plain(p) || (!node->leading && leader < 0))
		return false;
	p->is_forwarded = true;
	if (node->leading)
		return true;
	if (node->peers[leader].out.len > MG_FETCH_BYTES)
		mg_send_frames(node);
	mg_put_payload_for(node, leader, p);
	return true;
}

static void
put_entry(mg_buf *frame, size_t mark, const mg_entry *e, uint16_t partners, bool with_payload)
{
	mg_buf_put_u64(frame, e->seqno);
	mg_buf_put_u16(frame, partners);
	mg_entry_encode(frame, &e->h);
	if (with_payload)
		mg_buf_put(frame, e->payload, e->len);
	mg_msg_end(frame, mark);
}

/* Does a client wait until peer i has this entry? */
static bool
is_needed_at_once(const mg_node *node, int i, const mg_entry *e, uint16_t partners)
{
	const mg_peer *p = &node->peers[i];
	int			m = mg_view_find(&node->latest, p->member);

	return p->member == e->h.origin || (m >= 0 && (partners >> m & 1) != 0) ||
		mg_grants_has_holder(node, i) || node->now_us < p->batch.wants_until;
}

/* An open frame for all members follows the batches, so it must carry all later seqnos too. */
void
mg_forward_order(mg_node *node, const mg_entry_header *h, bool is_busy)
{
	bool		may_batch = is_busy && node->out_all.len == 0;
	uint16_t	partners = may_batch ? mg_partners_choose(node, h->origin) : 0;
	const mg_entry *e = mg_entry_at(node, node->ordered + 1);

	MG_ASSERT(node->leading && node->partners.peers != 0);
	mg_entry_add(node, h, NULL, 0);
	mg_batch_note_ordered(node, partners);
	MG_ASSERT(e->have);
	if (partners == 0)
	{
		if (node->out_all.len > MG_FETCH_BYTES)
			mg_send_frames(node);
		put_entry(&node->out_all, mg_msg_all(node, MG_MSG_FORWARD), e, 0, true);
		return;
	}
	for (uint32_t left = node->partners.peers; left != 0; left &= left - 1)
	{
		int			i = __builtin_ctz(left);
		mg_peer    *p = &node->peers[i];

		if (p->kind != MG_PEER_MEMBER)
			continue;			/* a view of this round has removed it */
		put_entry(&p->batch.frame, mg_msg_deferred(node, i, MG_MSG_FORWARD), e, partners,
				  p->member != h->origin);
		mg_batch_owe(node, i);
		if (is_needed_at_once(node, i, e, partners) || p->batch.frame.len >= BATCH_BYTES)
			node->ack_urgent |= UINT32_C(1) << i;
	}
}
