/*
 * core/turn.c - keeps the turn on all data members; see turn.h.
 *
 * The turn is a register that only the leader writes.  Each report carries its sender's copy, and
 * the receiver keeps the later version.  The holder acts only when a quorum, and every member that
 * it hears, has reported that version.  A new leader writes only after it has the reports of such
 * a set, so it knows every turn that was acted on.
 *
 * Rejected: an entry in the log.  That needs a new format on disk, and a node whose appliers are
 * blocked or whose disk is full could not take the turn to be restarted.
 */
#include "core/turn.h"

#include <stdio.h>

#include "core/group/group.h"

#define TICK_US		10000
#define REPEAT_US	500000

/* An expelled member is silent by then, unless the transaction was rolled back. */
#define EXPEL_US	INT64_C(10000000)

const mg_turn *
mg_node_turn(const mg_node *node)
{
	return &node->turns.own.turn;
}

static bool
is_later(const mg_turn *a, const mg_turn *b)
{
	return a->epoch != b->epoch ? a->epoch > b->epoch : a->version > b->version;
}

/* Have enough members reported in this epoch, with at least the version "turn" unless NULL? */
static bool
is_reported(const mg_node *node, const mg_turn *turn)
{
	uint32_t	members = 0;

	for (uint32_t m = 0; m < node->view.n; m++)
	{
		const mg_member *member = &node->view.members[m];
		const mg_turn_report *report = mg_turn_report_of(node, member->id);

		if (member->role != MG_ROLE_DATA || !mg_member_is_heard(node, member->id))
			continue;
		if (report == NULL || (turn != NULL && is_later(turn, &report->turn)))
			return false;
		members |= MG_VOTER_BIT(m);
	}
	return mg_quorum_delivers(node, members);
}

mg_turn_answer
mg_node_turn_answer(const mg_node *node)
{
	const mg_turn_report *own = &node->turns.own;
	mg_turn_answer answer = mg_turn_judge(node, node->self, &own->request);
	bool		is_granted = own->turn.request.ticket == own->request.ticket &&
		is_reported(node, &own->turn);

	if (answer.obstacle == MG_OBSTACLE_NONE && (own->request.kind == MG_TURN_NONE || !is_granted))
		answer.obstacle = MG_OBSTACLE_PENDING;
	return answer;
}

/* ---- the leader ---- */

static void
adopt(mg_node *node, const mg_turn *turn)
{
	mg_turns   *turns = &node->turns;

	MG_ASSERT(is_later(turn, &turns->own.turn));
	if (turn->request.ticket != turns->own.turn.request.ticket)
		turns->requested_us = node->now_us;
	turns->own.turn = *turn;
}

static void
write_turn(mg_node *node, mg_turn turn)
{
	const mg_turn *last = mg_node_turn(node);

	MG_ASSERT(node->leading);
	turn.epoch = node->epoch;
	turn.version = last->epoch == node->epoch ? last->version + 1 : 1;
	adopt(node, &turn);
}

/* NULL if the holder is away or silent. */
static const mg_turn_report *
holder_report(const mg_node *node)
{
	int			m = mg_view_find_name(&node->view, mg_node_turn(node)->holder);

	if (m < 0 || !mg_member_is_heard(node, node->view.members[m].id))
		return NULL;
	return mg_turn_report_of(node, node->view.members[m].id);
}

/* Is the purpose of the turn fulfilled or given up? */
static bool
is_over(const mg_node *node)
{
	const mg_turn *turn = mg_node_turn(node);
	const mg_turn_report *holder = holder_report(node);
	mg_turn_kind kind = turn->request.kind;
	bool		drains = kind == MG_TURN_RESTART || kind == MG_TURN_REBUILD;
	int64_t		idle_us = node->now_us - node->turns.requested_us;

	MG_ASSERT(kind != MG_TURN_NONE && idle_us >= 0);
	if (holder != NULL && holder->request.ticket == turn->request.ticket)
		return false;

	/* That request stays until the holder stops, and the holder need not be SYNCED. */
	if (holder != NULL && kind == MG_TURN_SPACE)
		return true;
	if (idle_us > (kind == MG_TURN_EXPEL ? EXPEL_US : node->turns.abandoned_us))
		return true;
	if (mg_view_find_name(&node->view, turn->request.subject) < 0)
		return !(drains || kind == MG_TURN_REPAIR) ||
			(turn->keeps_vote && mg_view_find_voter_name(&node->view, turn->holder) < 0);
	return kind != MG_TURN_EXPEL && holder != NULL && holder->is_settled &&
		!(drains && holder->is_drained);
}

/* Grants the first request that has no obstacle. */
static void
grant(mg_node *node)
{
	for (uint32_t m = 0; m < node->view.n; m++)
	{
		const mg_member *member = &node->view.members[m];
		const mg_turn_report *report = mg_turn_report_of(node, member->id);
		mg_turn		turn = {0};

		if (report == NULL || report->request.kind == MG_TURN_NONE ||
			report->request.ticket == mg_node_turn(node)->request.ticket ||
			!mg_member_is_heard(node, member->id) ||
			mg_turn_judge(node, member->id, &report->request).obstacle != MG_OBSTACLE_NONE)
			continue;
		turn.request = report->request;
		turn.keeps_vote = mg_view_keeps_vote_of(&node->view, m);
		snprintf(turn.holder, sizeof(turn.holder), "%s", member->name);
		write_turn(node, turn);
		return;
	}
}

static void
lead(mg_node *node)
{
	const mg_turn *turn = mg_node_turn(node);

	MG_ASSERT(turn->epoch <= node->epoch);
	if (node->view.id != node->latest.id || !is_reported(node, NULL))
		return;
	if (turn->epoch != node->epoch)
		write_turn(node, *turn);

	/* The holder's next request comes first, so that it keeps the turn between two steps. */
	grant(node);
	if (turn->request.kind != MG_TURN_NONE && is_over(node))
		write_turn(node, (mg_turn) {0});
}

/* ---- reports ---- */

/*
 * Release 1.6 ignores a whole report that has an unknown kind.  So MG_TURN_SPACE is sent as a
 * repair with an even ticket, which that release keeps and passes on.  Other tickets are odd.
 */
static void
put_request(mg_buf *to, const mg_turn_request *request)
{
	mg_buf_put_u8(to, request->kind == MG_TURN_SPACE ? MG_TURN_REPAIR : request->kind);
	mg_buf_put_u64(to, request->ticket);
	mg_buf_put_text(to, request->subject);
}

static void
read_request(mg_reader *r, mg_turn_request *request)
{
	request->kind = mg_read_u8(r);
	request->ticket = mg_read_u64(r);
	mg_read_text(r, request->subject, sizeof(request->subject));
	r->bad = r->bad || request->kind >= MG_TURN_SPACE;
	if (request->kind == MG_TURN_REPAIR && request->ticket % 2 == 0)
		request->kind = MG_TURN_SPACE;
}

static void
put_report(mg_buf *to, const mg_turn_report *report)
{
	mg_buf_put_u64(to, report->epoch);
	mg_buf_put_u64(to, report->view_id);
	mg_buf_put_u32(to, report->working);
	mg_buf_put_u8(to, report->offers);
	mg_buf_put_u8(to, report->is_drained);
	mg_buf_put_u8(to, report->is_settled);
	put_request(to, &report->request);
	mg_buf_put_u64(to, report->turn.epoch);
	mg_buf_put_u64(to, report->turn.version);
	put_request(to, &report->turn.request);
	mg_buf_put_text(to, report->turn.holder);
	mg_buf_put_u8(to, report->turn.keeps_vote);
}

static void
read_report(mg_reader *r, mg_turn_report *report)
{
	report->epoch = mg_read_u64(r);
	report->view_id = mg_read_u64(r);
	report->working = mg_read_u32(r);
	report->offers = mg_read_u8(r);
	report->is_drained = mg_read_u8(r) != 0;
	report->is_settled = mg_read_u8(r) != 0;
	read_request(r, &report->request);
	report->turn.epoch = mg_read_u64(r);
	report->turn.version = mg_read_u64(r);
	read_request(r, &report->turn.request);
	mg_read_text(r, report->turn.holder, sizeof(report->turn.holder));
	report->turn.keeps_vote = mg_read_u8(r) != 0;
}

static bool
takes_reports(const mg_node *node, int i)
{
	const mg_peer *p = &node->peers[i];

	return p->kind == MG_PEER_MEMBER && p->role == MG_ROLE_DATA && p->spoke &&
		!mg_is_absent(node, p->member);
}

void
mg_turn_receive(mg_node *node, int i, mg_reader *r)
{
	mg_turns   *turns = &node->turns;
	mg_turn_report report = {.incarnation = node->peers[i].incarnation};
	int64_t		made_us = (int64_t) mg_read_u64(r);

	MG_ASSERT(mg_active(node));
	read_report(r, &report);
	if (!mg_message_is_whole(node, r) || !takes_reports(node, i) || report.epoch != node->epoch ||
		report.turn.epoch > node->epoch)
		return;
	if (mg_turn_report_of(node, node->peers[i].member) == NULL)
		turns->sent_us = 0;		/* it has probably missed this node's report, too */
	else if (made_us <= turns->made_us[i])
		return;
	turns->of_peer[i] = report;
	turns->made_us[i] = made_us;

	/* The leader has written all versions of its own epoch. */
	if (is_later(&report.turn, &turns->own.turn) &&
		!(node->leading && report.turn.epoch == node->epoch))
		adopt(node, &report.turn);
}

static void
send_report(mg_node *node)
{
	mg_turns   *turns = &node->turns;
	uint32_t	crc;

	MG_ASSERT(turns->own.epoch == node->epoch);
	mg_buf_reset(&node->scratch);
	put_report(&node->scratch, &turns->own);
	crc = mg_crc32c(0, node->scratch.data, node->scratch.len);
	if (crc == turns->sent_crc && node->now_us - turns->sent_us < REPEAT_US)
		return;
	turns->sent_crc = crc;
	turns->sent_us = node->now_us;
	for (int i = 0; i < node->n_peers; i++)
	{
		size_t		mark;

		if (!takes_reports(node, i) || !mg_member_is_heard(node, node->peers[i].member))
			continue;
		mark = mg_msg_peer(node, i, MG_MSG_TURN);
		mg_buf_put_u64(&node->peers[i].out, (uint64_t) node->now_us);
		put_report(&node->peers[i].out, &turns->own);
		mg_msg_end(&node->peers[i].out, mark);
	}
}

static void
update_own_report(mg_node *node)
{
	mg_turn_report *own = &node->turns.own;

	own->epoch = node->epoch;
	own->view_id = node->view.id;
	own->is_drained = node->drained;
	own->is_settled = mg_state_is_synced(node->state) && !node->leave_asked && node->stop_us == 0;
	own->working = mg_turn_working(node);
}

void
mg_turn_input(mg_node *node, const mg_input *in)
{
	mg_turn_request *request = &node->turns.own.request;

	node->turns.own.offers = (uint8_t) in->offset;
	node->turns.abandoned_us = (int64_t) in->total;
	*request = (mg_turn_request) {0};
	if (in->flags != MG_TURN_NONE && in->flags < MG_TURN_KIND_COUNT)
	{
		request->kind = in->flags;
		request->ticket = mg_mix64(node->config.incarnation ^ mg_mix64(in->seqno)) | 1;
		if (in->flags == MG_TURN_SPACE)
			request->ticket = request->ticket << 1;
		snprintf(request->subject, sizeof(request->subject), "%s",
				 in->flags == MG_TURN_EXPEL && in->text != NULL ? in->text : node->config.name);
	}
	update_own_report(node);
}

/* A node takes part from its owner's first input on, because that sets the time limit. */
void
mg_turn_tick(mg_node *node)
{
	mg_turns   *turns = &node->turns;
	const mg_turn_report *holder;

	MG_ASSERT(node->self != 0);
	if (turns->abandoned_us == 0 || node->now_us - turns->tick_us < TICK_US)
		return;
	turns->tick_us = node->now_us;
	update_own_report(node);
	if (!mg_active(node) || mg_is_arbitrator(node))
		return;
	if (turns->own.turn.epoch > node->epoch)
		turns->own.turn = (mg_turn) {0};	/* it has joined another branch */
	holder = holder_report(node);
	if (holder != NULL && holder->request.ticket == turns->own.turn.request.ticket)
		turns->requested_us = node->now_us;
	if (node->leading)
		lead(node);
	send_report(node);
}
