/*
 * core/draft/ready.c - decides when a draft without a trial is ordered.
 *
 * A member that has not applied the draft by then does so at its seqno, and its queries wait.  The
 * origin therefore waits for the members, but no answer and no time limit makes the transaction
 * fail.  The waits are proportional to the draft's cost, so that a sick member delays a small batch
 * only briefly, while an hour's work is not ordered because a member lags by a second.
 */
#include "core/draft/draft.h"

#define START_RESENDS	3		/* a member reports its progress once per resend_us */
#define START_COSTS		10		/* times the draft's cost, for a member to start applying it */
#define FINISH_TIMES	4		/* times what half of the members needed, for it to finish */
#define BYTES_PER_US	10		/* the speed of a slow member; of two members, one is half */

/* Is the time over in which the draft may wait for a lane, or for a member that is busy? */
static bool
start_is_overdue(const mg_node *node, const mg_upload *u)
{
	return node->now_us - u->moved_us >= START_RESENDS * node->config.resend_us +
		(int64_t) u->cost_ms * 1000 * START_COSTS + (int64_t) (u->a.len / BYTES_PER_US);
}

/* Is this member far slower than half of the members?  It may be sick in a way that nobody sees. */
static bool
finish_is_overdue(const mg_node *node, const mg_peer *p, const mg_upload *u)
{
	int64_t		acked_us = p->showing[u->lane].acked_us;
	int64_t		since_us = acked_us > u->half_us ? acked_us : u->half_us;

	if (u->half_us == 0)
		return false;
	MG_ASSERT(u->half_us >= u->shown_us);
	return node->now_us - since_us >= (int64_t) (u->a.len / BYTES_PER_US) +
		FINISH_TIMES * (u->half_us - u->shown_us + mg_inactive_us(node, p));
}

/* Has more than half of the data weight received the draft and finished with it? */
static bool
majority_is_ready(const mg_node *node, const mg_upload *u)
{
	uint64_t	all = 0;
	uint64_t	ready = 0;

	for (uint32_t m = 0; m < node->view.n; m++)
	{
		const mg_member *member = &node->view.members[m];
		int			i = mg_peer_of_member(node, member->id);
		const mg_sending *s = i >= 0 ? &node->peers[i].showing[u->lane] : NULL;

		if (member->role != MG_ROLE_DATA)
			continue;
		all += member->weight;
		if (member->id == node->self || (s != NULL && s->done == u->draft && s->acked == s->len))
			ready += member->weight;
	}
	return ready * 2 > all;
}

/*
 * Is the draft still in transit to this peer, over a link between segments or a congested one?
 * This is never true for the leader, which can order only what it has received.
 */
static bool
is_behind_slow_link(const mg_node *node, const mg_peer *p, const mg_upload *u)
{
	uint64_t	acked = p->showing[u->lane].msgno == u->draft ? p->showing[u->lane].acked : 0;

	MG_ASSERT(acked <= u->a.len);
	return acked < u->a.len && p->member != node->leader &&
		(p->segment != node->config.segment || (acked > 0 && p->line.rtt_us >= MG_LINE_QUEUE_US));
}

/* A long draft outwaits a brief silence, but a short one does not wait for a suspected member. */
static bool
is_reachable(const mg_node *node, const mg_peer *p, const mg_upload *u)
{
	if (mg_draft_is_long(node, u))
		return node->now_us - p->heard_us < mg_inactive_us(node, p);
	return mg_member_is_heard(node, p->member);
}

/* Is the member receiving a large draft, or applying one? */
static bool
is_working(const mg_node *node, const mg_peer *p, const mg_upload *u)
{
	const mg_sending *s = &p->showing[u->lane];

	if (s->msgno != u->draft)
		return false;
	if (s->acked < s->len)
		return mg_is_draft(node, s->len);
	return s->vote == MG_TRIAL_RUNNING;
}

static bool
is_awaited(const mg_node *node, const mg_peer *p, const mg_upload *u)
{
	const mg_sending *s = &p->showing[u->lane];

	if (s->done >= u->draft || (s->msgno == u->draft && s->vote == MG_TRIAL_STALLED))
		return false;
	if (p->desynced || p->differs || p->stuck != 0 || !is_reachable(node, p, u))
		return false;
	if (is_behind_slow_link(node, p, u) && majority_is_ready(node, u))
		return false;
	return !start_is_overdue(node, u) || (is_working(node, p, u) && !finish_is_overdue(node, p, u));
}

bool
mg_draft_is_ready(const mg_node *node, mg_upload *u)
{
	uint32_t	ready = 1;
	uint32_t	awaited = 0;

	MG_ASSERT(u->draft != 0 && u->trial_ms == 0);
	if (!mg_active(node))
		return false;
	if (u->is_urgent)
		return u->looking.done;
	if (u->lane < 0)
		return u->looking.done && !mg_draft_is_long(node, u) && start_is_overdue(node, u);
	if (u->shown_us == 0)
		u->shown_us = node->now_us;

	/* An origin that has to catch up waits for nobody: its appliers can need the draft's locks. */
	for (int i = 0; i < node->n_peers && mg_state_is_synced(node->state); i++)
	{
		if (!mg_draft_concerns(node, &node->peers[i]))
			continue;
		if (is_awaited(node, &node->peers[i], u))
			awaited++;
		else
			ready++;
	}
	if (u->half_us == 0 && u->looking.done && ready >= awaited)
		u->half_us = node->now_us;
	return u->looking.done && awaited == 0;
}
