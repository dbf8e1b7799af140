/*
 * core/guard/clocks.c - see clocks.h.
 *
 * A question and its answer give an upper and a lower bound for the offset between two clocks.  The
 * holder remembers the least upper bound.  A later lower bound above it proves a stop, and a later
 * upper bound near it excludes one.  A slow exchange may do neither, so delays cause no errors.
 *
 * The owner reads its clock before the frames.  A time that must not precede the arrival of a
 * message is therefore taken in a later round.
 */
#include "core/guard/clocks.h"

#include "core/group/group.h"

#define SLACK_US		12000	/* half of the time by which a grant outlasts its lease */
#define DRIFT_PART		64		/* an offset may grow by this part of the elapsed time */
#define ASK_AGAIN_US	50000	/* if no request for a read index has caused a question */
#define BAR_US			1000000 /* for sessions that were about to submit when a stop was found */

#define ALL_VERIFIED	0x01	/* in a question: no earlier lease can have unverified reads */
#define MAY_HOLD		0x02
#define NO_ECHO			(-1)

_Static_assert(BAR_US > MG_LEASE_MAX_US, "the leases from before a stop end during the bar");

static bool
compares_clocks(const mg_node *node, int i)
{
	const mg_peer *p = &node->peers[i];

	return p->kind == MG_PEER_MEMBER && p->role == MG_ROLE_DATA && p->spoke &&
		p->release >= MG_RELEASE;
}

static mg_clock_peer *
peer_at(mg_node *node, int i)
{
	mg_clock_peer *p = &node->clocks.peers[i];

	if (p->incarnation != node->peers[i].incarnation)
		*p = (mg_clock_peer) {.incarnation = node->peers[i].incarnation};
	return p;
}

/* Returns NULL unless this process has taken part in a comparison.  "i" can be -1. */
static const mg_clock_peer *
known_peer(const mg_node *node, int i)
{
	return i >= 0 && node->clocks.peers[i].incarnation == node->peers[i].incarnation ?
		&node->clocks.peers[i] : NULL;
}

/* ---- as the holder ---- */

static bool
is_all_verified(const mg_clocks *clocks)
{
	return clocks->status.verified_us >= clocks->lease_end_us && !clocks->is_barred;
}

static void
put_questions(mg_node *node, bool lease, bool can_wait)
{
	mg_clocks  *clocks = &node->clocks;
	bool		has_ended = !lease && is_all_verified(clocks);
	uint8_t		state = (is_all_verified(clocks) ? ALL_VERIFIED : 0) | (has_ended ? 0 : MAY_HOLD);

	if (lease)
		clocks->lease_end_us = node->now_us + MG_LEASE_MAX_US;
	if (!has_ended || clocks->ended_us == 0)
		clocks->ended_us = has_ended ? node->now_us : 0;
	clocks->asked_us = node->now_us;
	for (int i = 0; i < node->n_peers; i++)
	{
		mg_clock_peer *p = compares_clocks(node, i) ? peer_at(node, i) : NULL;

		if (p == NULL || (has_ended && !p->awaits_end))
			continue;
		p->awaits_end = true;
		mg_reads_put(node, i, can_wait, MG_READ_CLOCK_QUESTION, (uint64_t[]) {
			(uint64_t) node->now_us, (uint64_t) (clocks->is_barred ? NO_ECHO : p->echo_us),
			(uint64_t) node->reads.lease_us
		}, 3, state, 0);
	}
}

void
mg_clocks_ask(mg_node *node, bool lease, bool can_wait)
{
	if (lease || !is_all_verified(&node->clocks))
		put_questions(node, lease, can_wait);
}

void
mg_clocks_on_answer(mg_node *node, int i, mg_reader *r)
{
	mg_clocks  *clocks = &node->clocks;
	mg_clock_peer *p = peer_at(node, i);
	uint64_t	asker = mg_read_u64(r);
	int64_t		asked_us = (int64_t) mg_read_u64(r);
	uint64_t	answer_us = mg_read_u64(r);

	r->bad = mg_read_u8(r) != 0 || answer_us > INT64_MAX / 2 || r->bad;
	if (!mg_message_is_whole(node, r) || asker != node->config.incarnation ||
		asked_us <= p->answered_us || asked_us <= clocks->stopped_us || asked_us > clocks->asked_us)
		return;
	p->answered_us = asked_us;
	p->answer_us = (int64_t) answer_us;
	p->arrived_us = node->now_us;
	if (clocks->ended_us != 0 && asked_us >= clocks->ended_us)
		p->awaits_end = false;
}

static void
note_stop(mg_node *node, int i, int64_t length_us)
{
	mg_clocks  *clocks = &node->clocks;

	mg_fx_log(node, "reads: this node's clock has fallen behind that of %s by %lld ms; "
			  "transactions that have read under its lease meanwhile cannot write",
			  mg_member_label(node, NULL, node->peers[i].member).text,
			  (long long) (length_us / 1000));
	clocks->status.stops++;
	clocks->status.stopped_after_us = clocks->status.verified_us;
	clocks->status.verified_us = clocks->stopped_us = node->now_us;
	clocks->is_barred = true;
	for (mg_clock_peer *p = clocks->peers; p < clocks->peers + MG_PEERS_MAX; p++)
		p->offset_at_us = p->arrived_us = 0;
}

static void
evaluate_answer(mg_node *node, int i, mg_clock_peer *p)
{
	int64_t		most_us = p->answer_us - p->answered_us;
	int64_t		least_us = p->answer_us - node->now_us;
	int64_t		known_us = p->offset_us + (p->answered_us - p->offset_at_us) / DRIFT_PART;
	bool		is_first = p->offset_at_us == 0;

	p->arrived_us = 0;
	if (!is_first && least_us > known_us + SLACK_US)
	{
		note_stop(node, i, least_us - known_us);
		return;
	}
	if (!is_first && most_us <= known_us + SLACK_US)
	{
		p->echo_us = p->answer_us;
		if (p->answered_us > node->clocks.status.verified_us)
			node->clocks.status.verified_us = p->answered_us;
	}
	if (is_first || most_us < known_us)
	{
		p->offset_us = most_us;
		p->offset_at_us = p->answered_us;
	}
}

static void
follow_bar(mg_node *node)
{
	mg_clocks  *clocks = &node->clocks;

	if (node->now_us - clocks->stopped_us < BAR_US)
		clocks->barred_msgno = node->next_msgno;
	else if (node->own_undelivered >= clocks->barred_msgno)
		clocks->is_barred = false;
}

/* ---- as the peer of a holder ---- */

void
mg_clocks_on_question(mg_node *node, int i, mg_reader *r)
{
	mg_clock_peer *p = peer_at(node, i);
	int64_t		question_us = (int64_t) mg_read_u64(r);
	int64_t		echo_us = (int64_t) mg_read_u64(r);
	uint64_t	lease_us = mg_read_u64(r);
	uint8_t		state = mg_read_u8(r);

	r->bad = r->bad || lease_us > MG_LEASE_MAX_US || state > (ALL_VERIFIED | MAY_HOLD);
	if (!mg_message_is_whole(node, r) || question_us <= p->question_us)
		return;
	if ((state & ALL_VERIFIED) != 0)
		p->lapsed_us = 0;
	else if (node->now_us > p->trusted_until_us)
		p->lapsed_us = node->now_us;
	p->is_trusted = (state & ALL_VERIFIED) != 0 || echo_us >= p->lapsed_us;
	p->may_hold = (state & MAY_HOLD) != 0;
	p->trusted_until_us = node->now_us + MG_GRANT_US((int64_t) lease_us) - SLACK_US;
	p->question_us = question_us;
	p->owed_us = node->now_us;
}

static void
put_answer(mg_node *node, int i, mg_clock_peer *p)
{
	p->owed_us = 0;
	mg_reads_put(node, i, true, MG_READ_CLOCK_ANSWER, (uint64_t[]) {
		p->incarnation, (uint64_t) p->question_us, (uint64_t) node->now_us
	}, 3, 0, 0);
}

uint8_t
mg_clocks_check_order(const mg_node *node, mg_member_id origin, uint8_t flags)
{
	const mg_clock_peer *p;
	bool		is_trusted;

	if ((flags & MG_SUBMIT_LEASED) == 0)
		return flags;
	p = known_peer(node, mg_peer_of_member(node, origin));
	if (origin == node->self)
		is_trusted = !node->clocks.is_barred;
	else
		is_trusted = p != NULL && p->is_trusted &&
			(!p->may_hold || node->now_us <= p->trusted_until_us);
	return is_trusted ? flags & ~MG_SUBMIT_LEASED : flags | MG_ENTRY_REFUSED;
}

/* ---- a round ---- */

static bool
is_sole_data_member(const mg_node *node)
{
	for (const mg_member *m = node->view.members; m < node->view.members + node->view.n; m++)
		if (m->role == MG_ROLE_DATA && m->id != node->self)
			return false;
	return true;
}

void
mg_clocks_round(mg_node *node)
{
	mg_clocks  *clocks = &node->clocks;
	bool		has_question = false;

	for (int i = 0; i < node->n_peers; i++)
	{
		mg_clock_peer *p = peer_at(node, i);

		if (p->arrived_us != 0 && node->now_us > p->arrived_us)
			evaluate_answer(node, i, p);
		if (!compares_clocks(node, i))
			p->owed_us = 0;
		else if (p->owed_us != 0 && node->now_us > p->owed_us)
			put_answer(node, i, p);
		has_question = has_question || (p->awaits_end && compares_clocks(node, i) &&
										mg_member_is_heard(node, node->peers[i].member));
	}
	if (clocks->is_barred)
		follow_bar(node);
	if (is_sole_data_member(node))
		clocks->status.verified_us = node->now_us;
	if (has_question && node->now_us - clocks->asked_us >= ASK_AGAIN_US)
		put_questions(node, false, false);
}

bool
mg_clocks_wants_tick(const mg_node *node)
{
	for (int i = 0; i < node->n_peers && mg_active(node); i++)
		if (node->clocks.peers[i].owed_us != 0 || node->clocks.peers[i].arrived_us != 0)
			return true;
	return false;
}

mg_clocks_status
mg_node_clocks(const mg_node *node)
{
	return node->clocks.status;
}
