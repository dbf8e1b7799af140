/*
 * bgworkers/provider/turn.c - see turn.h.
 */
#include "postgres.h"

#include "bgworkers/provider/provider_int.h"
#include "bgworkers/provider/turn.h"
#include "bgworkers/provider/volumes.h"
#include "host/os/clock.h"
#include "pg/admin/health.h"
#include "pg/commit/verify_shared.h"
#include "pg/condition/gate.h"
#include "pg/node/order.h"
#include "pg/node/turn.h"
#include "pg/util/guc.h"

#define ABANDONED_US	(5 * USECS_PER_MINUTE)
#define REPAIR_WAIT_US	(10 * USECS_PER_SEC)	/* for an answer; verification pauses meanwhile */

/* Distinguishes the numbers of automatic requests from those of sessions. */
#define AUTOMATIC		(UINT64CONST(1) << 63)

static int64 repair_asked_us;	/* 0: the verifier has no request */

static uint8
own_offers(void)
{
	int			n;
	MgMemberHealth *rows = mgrepl_health_members(&n);
	uint8		offers = mgrepl_leader_follows_writer ? MG_OFFERS_FOLLOWING : 0;

	for (const MgMemberHealth *row = rows; row < rows + n; row++)
	{
		const MgMemberInfo *member = &row->member;

		if (row->absent_since != 0 && member->role == MG_ROLE_DATA)
			offers |= MG_OFFERS_COVER;
		if (!member->self)
			continue;
		if (mgrepl_member_may(member, MG_SERVE_HEALTH_READ | MG_SERVE_HOST_LISTS) &&
			row->condition != MG_HEALTH_LAGGING)
			offers |= MG_OFFERS_CLIENTS;
		if (mgrepl_member_may(member, MG_SERVE_DONATING))
			offers |= MG_OFFERS_DONATING;
	}
	pfree(rows);
	return offers | (mgrepl_volumes_own()->is_ample ? MG_OFFERS_SPACE : 0);
}

static void
leave_for_repair(const char *reason)
{
	mgrepl_provider_permit_rebuild(reason);
	mgrepl_provider_mark_as_different(mgrepl_order_committed() + 1, reason);
	mgrepl_provider_tell_difference();
	mgrepl_me.replica.again = true;
}

/* The verifier's evidence holds only in "view_id".  It asks again if the cause remains. */
static void
answer_verifier(uint64 view_id, const MgTurnRequest *request, const MgTurnStatus *status)
{
	const char *reason = mgrepl_verify_shared->leave_reason;
	const char *obstacle;

	if (request->pid != 0)
		obstacle = "a command is running on it";
	else if (view_id != status->view_id)
		obstacle = "the members have changed";
	else if (status->answer.obstacle == MG_OBSTACLE_PENDING &&
			 mgrepl_me.now - repair_asked_us < REPAIR_WAIT_US)
		return;
	else
		obstacle = mgrepl_turn_explain(&status->answer).reason;

	pg_read_barrier();
	if (obstacle == NULL)
		leave_for_repair(reason);
	else
		ereport(LOG, (errmsg("mgrepl: this node stays in the cluster because %s, although %s",
							 obstacle, reason)));
	repair_asked_us = 0;
	pg_write_barrier();
	pg_atomic_write_u64(&mgrepl_verify_shared->leave_in_view, 0);
}

/* Logs at most once a minute why the node stays, and only if the reason has changed. */
static void
log_obstacle(const mg_step_aside *s)
{
	static mg_obstacle logged = MG_OBSTACLE_NONE;
	static int64 logged_us;
	mg_turn_answer answer = mg_node_turn_check(mgrepl_me.node, MG_TURN_SPACE);

	if (s->blocks_since_us == 0)
		logged = MG_OBSTACLE_NONE;
	if (s->blocks_since_us == 0 || mgrepl_me.now - s->blocks_since_us < MG_STEP_ASIDE_DELAY_US ||
		answer.obstacle <= MG_OBSTACLE_PENDING || answer.obstacle == logged ||
		(logged_us != 0 && mgrepl_me.now - logged_us < TELL_AGAIN_US))
		return;
	logged = answer.obstacle;
	logged_us = mgrepl_me.now;
	ereport(LOG, (errmsg("mgrepl: this node has a full disk, but stays in the cluster because %s",
						 mgrepl_turn_explain(&answer).reason)));
}

/* Returns the number of the request for MG_TURN_SPACE, or 0. */
static uint64
request_for_space(bool may_ask)
{
	bool		blocks_writes = may_ask && !mgrepl_provider_shutdown_asked &&
		mgrepl_volumes_block_writes();

	return mg_step_aside_request(mgrepl_turn_step_aside(), mgrepl_me.node, blocks_writes);
}

static void
report_single_copy(const mg_step_aside *s)
{
	const char *other = mg_step_aside_other(s, mgrepl_me.node);
	char		detail[MG_REASON_BYTES_MAX];
	MgEvidence	evidence = {0};

	if (other != NULL)
	{
		snprintf(detail, sizeof(detail), "node \"%s\" has stepped aside with a full disk", other);
		evidence.detail = detail;
		evidence.remedy = mgrepl_condition_table[MG_COND_STEPPED_ASIDE].remedy;
	}
	mgrepl_condition_set(MG_COND_SINGLE_COPY, mg_node_is_only_copy(mgrepl_me.node), evidence);
}

static void
step_aside_if_granted(void)
{
	mg_step_aside *s = mgrepl_turn_step_aside();

	if (!s->is_aside)
		log_obstacle(s);
	if (!mg_step_aside_begin(s, mgrepl_me.node))
		return;
	ereport(LOG,
			(errmsg("mgrepl: this node steps aside because its disk is full"),
			 errdetail("The other members have space, and accept writes without it."),
			 errhint("%s", mgrepl_condition_table[MG_COND_STEPPED_ASIDE].remedy)));
	mgrepl_provider_shutdown_asked = true;
}

static void
tell_core(const MgTurnRequest *request)
{
	mg_input	in = mgrepl_provider_input(MG_IN_TURN);
	uint64		aside = request_for_space(request->pid == 0 && repair_asked_us == 0);

	in.offset = own_offers();
	in.total = ABANDONED_US;
	if (request->pid != 0)
	{
		in.flags = (uint8) request->kind;
		in.seqno = request->number;
		in.text = request->subject;
	}
	else if (repair_asked_us != 0)
	{
		in.flags = MG_TURN_REPAIR;
		in.seqno = AUTOMATIC | (uint64) repair_asked_us;
	}
	else if (aside != 0)
	{
		in.flags = MG_TURN_SPACE;
		in.seqno = AUTOMATIC | aside;
	}
	mgrepl_provider_step(&in);
}

void
mgrepl_provider_tend_turn(void)
{
	const mg_node *node = mgrepl_me.node;
	uint64		repair_view = pg_atomic_read_u64(&mgrepl_verify_shared->leave_in_view);
	MgTurnRequest request = mgrepl_turn_get_request();
	MgTurnStatus status = {.published_us = mgrepl_me.now,.answered = request.number};

	if (repair_view != 0 && repair_asked_us == 0)
		repair_asked_us = mgrepl_me.now;
	tell_core(&request);

	status.is_member = mg_node_self(node) != 0 && mg_node_get_state(node) != MG_STATE_OPEN &&
		mg_node_get_state(node) != MG_STATE_INCONSISTENT;
	status.view_id = mg_node_view(node)->id;
	status.turn = *mg_node_turn(node);
	status.answer = mg_node_turn_answer(node);
	for (mg_turn_kind kind = MG_TURN_WORK; kind < MG_TURN_KIND_COUNT; kind++)
		status.checks[kind] = mg_node_turn_check(node, kind);
	mgrepl_turn_publish(&status);
	if (repair_view != 0)
		answer_verifier(repair_view, &request, &status);
	step_aside_if_granted();
	report_single_copy(mgrepl_turn_step_aside());
}

void
mgrepl_provider_waive_turn(void)
{
	MgTurnStatus status = {.published_us = mg_clock_monotonic_us(),.is_member = false};

	status.answered = mgrepl_turn_get_request().number;
	mgrepl_turn_publish(&status);
}
