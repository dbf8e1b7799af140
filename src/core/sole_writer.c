/*
 * core/sole_writer.c - see sole_writer.h.
 *
 * The transfer only saves time, so any doubt postpones it.  A new leader grants no lock until all
 * members have claimed theirs, and drops the locks of a member that it does not hear.  Therefore
 * all members must answer promptly and hear each other, not just a quorum.
 *
 * Each transfer doubles the wait for the next one, which another leader will start.  So all members
 * are told the number of doublings.  It falls slowly, because each transfer takes one of the
 * MG_EPOCHS_MAX epochs by which a member can verify the data of a joiner.
 */
#include "core/sole_writer.h"

#include "core/group/group.h"

#define WINDOW_US		INT64_C(1000000)
#define WRITESETS_MIN	50		/* in a window */
#define SHARE_PERCENT	90
#define HEALTHY_CHECKS	5
#define WAIT_US			INT64_C(2000000)
#define DOUBLINGS_MAX	14
#define HALVING_US		(6 * INT64_C(3600000000))	/* without a transfer; halves the wait */
#define PINNED_US		INT64_C(600000000)

_Static_assert((WAIT_US << DOUBLINGS_MAX) > HALVING_US, "the halving limits the long-term rate");

/* ---- the writer ---- */

static bool
dominates_window(const mg_sole_writer *s, int i)
{
	MG_ASSERT(s->of_peer[i] <= s->total);
	return s->total > 0 && s->of_peer[i] * 100 >= s->total * SHARE_PERCENT;
}

static void
end_window(mg_node *node)
{
	mg_sole_writer *s = &node->sole_writer;

	s->member = 0;
	for (int i = 0; i < MG_PEERS_MAX; i++)
		if (s->of_peer[i] >= WRITESETS_MIN && dominates_window(s, i))
			s->member = node->peers[i].member;
	s->window_us = node->now_us;
	s->total = 0;
	memset(s->of_peer, 0, sizeof(s->of_peer));
}

static bool
offers(const mg_node *node, mg_member_id id, uint8_t services)
{
	const mg_turn_report *report = mg_turn_report_of(node, id);

	return report != NULL && (report->offers & services) == services;
}

/* Is the leadership due to return to another segment? */
static bool
is_outranked(const mg_node *node)
{
	for (uint32_t m = 0; m < node->latest.n; m++)
		if (mg_may_lead(&node->latest.members[m]) &&
			mg_site_rank(node, node->latest.members[m].id) > mg_site_rank(node, node->self))
			return true;
	return false;
}

bool
mg_sole_writer_is(const mg_node *node, const mg_peer *p)
{
	const mg_sole_writer *s = &node->sole_writer;

	MG_ASSERT(node->leading && p->member != 0);
	if (p->member != s->member || p->segment != node->config.segment || is_outranked(node))
		return false;

	/* Do not undo a recent transfer away from a drained or slow leader. */
	if (node->now_us < s->pinned_until_us || node->slow_leader.transfers > 0)
		return false;
	return offers(node, node->self, MG_OFFERS_FOLLOWING) &&
		offers(node, p->member, MG_OFFERS_FOLLOWING | MG_OFFERS_CLIENTS);
}

/* ---- the moment ---- */

static bool
is_healthy(const mg_node *node, mg_member_id id)
{
	const mg_turn_report *report = mg_turn_report_of(node, id);
	int			i = mg_peer_of_member(node, id);

	if (report == NULL || !report->is_settled || report->view_id != node->latest.id)
		return false;
	for (uint32_t m = 0; m < node->latest.n; m++)
		if ((report->working & MG_VOTER_BIT(m)) == 0)
			return false;
	return (i >= 0 ? node->peers[i].flushed : node->flushed) >= node->sole_writer.ordered;
}

static bool
all_are_healthy(const mg_node *node)
{
	const mg_view *view = &node->latest;

	if (mg_view_size(view) != view->n || mg_node_turn(node)->request.kind != MG_TURN_NONE)
		return false;
	for (uint32_t m = 0; m < view->n; m++)
		if (view->members[m].role == MG_ROLE_DATA && !is_healthy(node, view->members[m].id))
			return false;
	return true;
}

/* Is DDL open, or a draft or a large writeset under way? */
static bool
has_long_work(const mg_node *node)
{
	for (const mg_peer *p = node->peers; p < node->peers + MG_PEERS_MAX; p++)
		for (int lane = 0; p->lanes >> lane != 0; lane++)
			if (p->shown[lane].a.bytes != NULL)
				return true;
	return node->n_uploads > 0 || node->n_large > 0 || node->appended < node->ordered ||
		mg_cert_reserved_count(node->cert) > 0;
}

bool
mg_sole_writer_is_due(const mg_node *node, const mg_peer *p, int64_t observed_us)
{
	const mg_sole_writer *s = &node->sole_writer;

	MG_ASSERT(p->member == s->member && s->doublings <= DOUBLINGS_MAX);
	return observed_us >= WAIT_US << s->doublings && dominates_window(s, (int) (p - node->peers)) &&
		s->healthy_checks == HEALTHY_CHECKS && !has_long_work(node) && mg_locks_can_move(node);
}

void
mg_sole_writer_tick(mg_node *node)
{
	mg_sole_writer *s = &node->sole_writer;
	int			former;

	if (node->leader == 0 || node->leader == s->leader)
		return;
	former = mg_peer_of_member(node, s->leader);
	if (former >= 0 && node->peers[former].drained)
		s->pinned_until_us = node->now_us + PINNED_US;
	s->leader = node->leader;
}

void
mg_sole_writer_check(mg_node *node)
{
	mg_sole_writer *s = &node->sole_writer;

	if (node->now_us - s->window_us >= WINDOW_US)
		end_window(node);
	if (!node->leading || s->member == 0 || !all_are_healthy(node))
		s->healthy_checks = 0;
	else if (s->healthy_checks < HEALTHY_CHECKS)
		s->healthy_checks++;
	s->ordered = node->ordered;
	if (s->doublings > 0 && node->now_us - s->doublings_us >= HALVING_US)
	{
		s->doublings--;
		s->doublings_us = node->now_us;
	}
}

/* ---- the back-off ---- */

void
mg_sole_writer_back_off(mg_node *node, uint64_t doublings)
{
	mg_sole_writer *s = &node->sole_writer;

	if (doublings > s->doublings)
		s->doublings = doublings < DOUBLINGS_MAX ? (uint32_t) doublings : DOUBLINGS_MAX;
	s->doublings_us = node->now_us;
}

void
mg_sole_writer_note_transfer(mg_node *node)
{
	mg_sole_writer *s = &node->sole_writer;

	MG_ASSERT(node->leading && node->yields_to == s->member);
	s->transfers++;
	mg_sole_writer_back_off(node, s->doublings + 1);
	for (int i = 0; i < MG_PEERS_MAX; i++)
		if (node->peers[i].kind == MG_PEER_MEMBER && node->peers[i].role == MG_ROLE_DATA)
			mg_put_timing(node, i, MG_TIMING_BACK_OFF, s->doublings);
}

uint64_t
mg_node_writer_transfers(const mg_node *node)
{
	return node->sole_writer.transfers;
}
