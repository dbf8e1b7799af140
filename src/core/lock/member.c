/*
 * core/lock/member.c - a member's side of the lock service; see locks.h.
 *
 * The leader's own sessions use the same channel as any other member's, without the network.
 */
#include "core/group/group.h"
#include "core/lock/fence.h"
#include "core/lock/leader.h"

/* ---- from the owner ---- */

static mg_own_locks *
own_locks(mg_locks *locks, uint32_t slot)
{
	if (slot >= locks->n_own)
	{
		uint32_t	n = 2 * slot + 1;

		locks->own = mg_realloc(locks->own, n * sizeof(mg_own_locks));
		memset(locks->own + locks->n_own, 0, (n - locks->n_own) * sizeof(mg_own_locks));
		locks->n_own = n;
	}
	return &locks->own[slot];
}

static void
drop_request(mg_locks *locks, mg_own_locks *own)
{
	MG_ASSERT(own->n_granted <= own->ops.n && own->ops.n <= locks->n_locks);
	locks->n_locks -= own->ops.n - own->n_granted;
	own->ops.n = own->n_granted;
}

/* An incomplete request is sent when its last lock arrives. */
static void
send_locks(mg_locks *locks, const mg_own_locks *own, uint32_t from)
{
	bool		is_complete = own->ops.n > own->n_granted &&
		(own->ops.at[own->ops.n - 1].flags & MG_LOCK_LAST) != 0;

	if (locks->channel.n_claims < locks->n_locks)
		locks->channel.n_claims = locks->n_locks;
	for (uint32_t i = from; i < (is_complete ? own->ops.n : own->n_granted); i++)
	{
		mg_lock_op	op = own->ops.at[i];

		if (i < own->n_granted)
			op.type = MG_LOCK_CLAIM;
		mg_lock_channel_put(&locks->channel, &op);
	}
}

static uint32_t
limit_for(const mg_lock_op *op)
{
	return MG_LOCKS_MAX - (op->kind == MG_LOCK_ROW ? MG_LOCKS_RESERVE : 0);
}

static void
acquire(mg_locks *locks, mg_own_locks *own, const mg_lock_op *op)
{
	mg_lock_op	denial = {.type = MG_LOCK_DENY,.slot = op->slot,.tag = op->tag,
	.value = MG_LOCK_FULL};

	mg_lock_ops_add(&own->ops, op);
	locks->n_locks++;
	if ((op->flags & MG_LOCK_LAST) == 0)
		return;
	if (locks->n_locks <= limit_for(op))
		send_locks(locks, own, own->n_granted);
	else
	{
		drop_request(locks, own);
		mg_lock_op_encode(&locks->to_owner, &denial);
	}
}

/* A claim that does not fit leaves its row to certification. */
static void
claim(mg_locks *locks, mg_own_locks *own, const mg_lock_op *op)
{
	if (locks->n_locks >= limit_for(op) || own->ops.n > own->n_granted)
		return;
	mg_lock_ops_add(&own->ops, op);
	locks->n_locks++;
	send_locks(locks, own, own->n_granted++);
}

static void
release(mg_locks *locks, mg_own_locks *own, const mg_lock_op *op)
{
	uint32_t	kept = own->n_granted;

	drop_request(locks, own);
	while (kept > 0 && mg_lock_op_reaches(op, &own->ops.at[kept - 1],
										  kept < own->ops.n ? &own->ops.at[kept] : NULL))
		kept--;
	for (uint32_t i = kept; i < own->ops.n; i++)
		if (!mg_lock_op_ends(op, &own->ops.at[i]))
			own->ops.at[kept++] = own->ops.at[i];
	locks->n_locks -= own->ops.n - kept;
	own->n_granted = kept;
	mg_lock_ops_cut(&own->ops, kept);
	mg_lock_channel_put(&locks->channel, op);
}

static void
take_own(mg_node *node, mg_lock_op *op, mg_reader *r)
{
	mg_locks   *locks = &node->locks;

	switch (op->type)
	{
		case MG_LOCK_CHOOSE:
		case MG_LOCK_ACQUIRE:
			mg_batches_take_lock(node, op);
			acquire(locks, own_locks(locks, op->slot), op);
			break;
		case MG_LOCK_CLAIM:
			claim(locks, own_locks(locks, op->slot), op);
			break;
		case MG_LOCK_RELEASE:
		case MG_LOCK_UNLOCK:
			op->value = node->delivered;
			mg_batches_take_release(node, op);
			release(locks, own_locks(locks, op->slot), op);
			break;
		case MG_LOCK_ROWS:
			mg_batches_take_rows(node, op, r);
			break;
		case MG_LOCK_VERIFY:
			mg_batches_verify(node, op);
			break;
		case MG_LOCK_NOTED:
			if (!locks->synced)
				break;
			mg_batches_report(node, op);
			mg_lock_channel_put(&locks->channel, op);
			break;
		case MG_LOCK_SYNCED:
			if (locks->synced || op->tag != mg_mix64(locks->epoch) + locks->channel.session)
				break;
			locks->synced = true;
			op->value = node->delivered;
			mg_lock_channel_put(&locks->channel, op);
			break;
		case MG_LOCK_RETURN:
		case MG_LOCK_OPENED:
		case MG_LOCK_PROBED:
			op->value = node->delivered;
			if (locks->synced)	/* otherwise it answers an earlier session */
				mg_lock_channel_put(&locks->channel, op);
			break;
		default:
			mg_lock_channel_put(&locks->channel, op);
			break;
	}
}

void
mg_locks_input(mg_node *node, const void *bytes, size_t len)
{
	mg_reader	r;
	mg_lock_op	op;

	node->locks.awake = true;
	mg_reader_init(&r, bytes, len);
	while (mg_reader_left(&r) > 0 && mg_lock_op_decode(&r, &op))
		take_own(node, &op, &r);
	MG_ASSERT(mg_reader_done(&r));
}

/* ---- from the leader ---- */

static void
follow_epoch(mg_node *node)
{
	mg_locks   *locks = &node->locks;

	if (locks->epoch == node->epoch)
		return;
	MG_ASSERT(node->self != 0);
	locks->epoch = node->epoch;
	mg_lock_channel_reset(&locks->channel, 0);
	locks->synced = false;
	locks->leader_time_us = 0;
}

static void
begin_session(mg_node *node, uint64_t session)
{
	mg_locks   *locks = &node->locks;
	mg_lock_op	reset = {.type = MG_LOCK_RESET,.tag = mg_mix64(locks->epoch) + session};

	MG_ASSERT(session > locks->channel.session);
	locks->awake = true;
	locks->synced = false;
	mg_lock_channel_reset(&locks->channel, session);
	mg_batches_forget_notices(node);
	for (uint32_t slot = 0; slot < locks->n_own; slot++)
		send_locks(locks, &locks->own[slot], 0);
	mg_lock_op_encode(&locks->to_owner, &reset);
}

/* Reduces an open choice to the row that the answer names.  Returns false if it has no such row. */
static bool
keep_chosen(mg_locks *locks, mg_own_locks *own, const mg_lock_op *answer)
{
	mg_lock_op *request = &own->ops.at[own->n_granted];
	uint32_t	n_candidates = own->ops.n - own->n_granted - 1;

	MG_ASSERT(request->type == MG_LOCK_CHOOSE);
	if (answer->pid >= n_candidates)
		return false;
	request[0] = request[1 + answer->pid];
	request[0].tag = answer->tag;
	request[0].flags |= MG_LOCK_LAST;
	own->ops.n -= n_candidates;
	locks->n_locks -= n_candidates;
	return true;
}

/* Returns false if the request has been canceled. */
static bool
take_answer(mg_locks *locks, mg_lock_op *op)
{
	mg_own_locks *own = op->slot < locks->n_own ? &locks->own[op->slot] : NULL;

	if (own == NULL || own->ops.n == own->n_granted || own->ops.at[own->ops.n - 1].tag != op->tag)
		return false;
	if (own->ops.at[own->n_granted].type == MG_LOCK_CHOOSE && !keep_chosen(locks, own, op))
		return false;
	if (locks->leaving_us != 0 && mg_lock_is_fenced(own->ops.at[own->ops.n - 1].kind))
	{
		op->type = MG_LOCK_DENY;
		op->value = MG_LOCK_BUSY;
	}
	if (op->type == MG_LOCK_GRANT)
		own->n_granted = own->ops.n;
	drop_request(locks, own);
	return true;
}

/* Returns false if a leader must not send this operation. */
static bool
take_from_leader(mg_node *node, mg_lock_op *op)
{
	if (op->type == MG_LOCK_NOTICE || op->type == MG_LOCK_NOTICE_END)
	{
		if (!mg_batches_take_notice(node, op))
			return false;
	}
	else if (op->type < MG_LOCK_GRANT || op->type == MG_LOCK_RESET ||
			 (op->type >= MG_LOCK_OPENED && op->type != MG_LOCK_PARTY &&
			  op->type != MG_LOCK_EXPLAINED))
		return false;
	if ((op->type != MG_LOCK_GRANT && op->type != MG_LOCK_DENY) || take_answer(&node->locks, op))
		mg_lock_op_encode(&node->locks.to_owner, op);
	return true;
}

static void
receive_from_leader(mg_node *node, mg_reader *r)
{
	mg_locks   *locks = &node->locks;
	int64_t		lease_us = mg_fence_lease_us(node);
	mg_lock_header h;
	mg_lock_op	op;

	follow_epoch(node);
	if (!mg_lock_header_read(r, &h) || h.incarnation != node->config.incarnation ||
		h.session == 0 || h.session < locks->channel.session)
		return;
	if (h.session > locks->channel.session)
		begin_session(node, h.session);
	if (h.time_us > locks->leader_time_us)
		locks->leader_time_us = h.time_us;
	if ((int64_t) h.lease_us < lease_us)
		lease_us = (int64_t) h.lease_us;
	if ((int64_t) h.echo_us > locks->resigned_us && (int64_t) h.echo_us <= node->now_us &&
		(int64_t) h.echo_us + lease_us > locks->fenced_until_us)
		locks->fenced_until_us = (int64_t) h.echo_us + lease_us;

	mg_lock_channel_open(&locks->channel, r, node->now_us);
	while (mg_lock_channel_next(&locks->channel, r, &op))
		r->bad = !take_from_leader(node, &op);
	locks->channel.overflown = locks->channel.overflown || r->bad;
}

void
mg_locks_receive(mg_node *node, int i, mg_reader *r)
{
	const mg_peer *p = &node->peers[i];

	if (p->kind != MG_PEER_MEMBER || p->role != MG_ROLE_DATA || node->self == 0 ||
		mg_is_arbitrator(node) || mg_batches_receive(node, i, r))
		return;
	if (node->leading)
		mg_lock_leader_receive(node, p->member, r);
	else if (p->member == node->leader)
		receive_from_leader(node, r);
}

/* ---- leaving ---- */

/* A leaving member gives up its lease, so that the owner ends the holders at once. */
static void
follow_leave(mg_node *node)
{
	mg_locks   *locks = &node->locks;

	if (!node->leave_asked)
	{
		locks->leaving_us = 0;
		return;
	}
	if (locks->leaving_us == 0)
		locks->leaving_us = node->now_us;
	locks->resigned_us = node->now_us;
	locks->fenced_until_us = 0;
}

static bool
holds_fenced(const mg_locks *locks)
{
	for (uint32_t slot = 0; slot < locks->n_own; slot++)
		for (uint32_t i = 0; i < locks->own[slot].n_granted; i++)
			if (mg_lock_is_fenced(locks->own[slot].ops.at[i].kind))
				return true;
	return false;
}

void
mg_locks_put_leave_request(mg_node *node, int i)
{
	bool		holds = holds_fenced(&node->locks);
	size_t		mark;

	MG_ASSERT(node->leave_asked);
	follow_leave(node);
	if (holds && !node->differs && node->now_us - node->locks.leaving_us < node->config.suspect_us)
		return;
	mark = mg_msg_peer(node, i, MG_MSG_LEAVE_REQUEST);
	if (!holds)
		mg_buf_put_u64(&node->peers[i].out, (uint64_t) node->locks.resigned_us);
	mg_msg_end(&node->peers[i].out, mark);
}

/* ---- a round ---- */

/* Claims and releases wait briefly for a frame that goes to the leader, peer i, in any case. */
static bool
delays_releases(mg_node *node, int i)
{
	if (node->leading || node->out_all.len > 0 || node->peers[i].out.len > 0 || node->ack_due ||
		(node->ack_urgent >> i & 1) != 0 ||
		!mg_lock_channel_can_wait(&node->locks.channel))
		return false;
	if (node->locks.release_us == 0)
		node->locks.release_us = node->now_us +
			(mg_batch_delays_releases(node) ? node->config.batch_us : MG_ACK_LAZY_US);
	return node->now_us < node->locks.release_us;
}

static void
send_to_leader(mg_node *node)
{
	mg_locks   *locks = &node->locks;
	mg_lock_channel *c = &locks->channel;
	mg_lock_header h = {node->config.incarnation, c->session, (uint64_t) node->now_us,
	locks->leader_time_us, (uint64_t) locks->fence_us, c->overflown};
	int			i = mg_peer_of_member(node, node->leader);
	mg_reader	r;

	if ((!node->leading && (i < 0 || !node->peers[i].spoke)) ||
		!mg_lock_channel_is_due(c, node->now_us, mg_fence_heartbeat_us(node)) ||
		delays_releases(node, i))
		return;
	locks->release_us = 0;
	if (node->leading)
	{
		mg_buf_reset(&node->scratch);
		mg_lock_channel_write(c, &h, &node->scratch);
		mg_reader_init(&r, node->scratch.data, node->scratch.len);
		mg_lock_leader_receive(node, node->self, &r);
	}
	else
	{
		size_t		mark = mg_msg_peer(node, i, MG_MSG_LOCKS);

		mg_lock_channel_write(c, &h, &node->peers[i].out);
		mg_msg_end(&node->peers[i].out, mark);
	}
}

void
mg_locks_round(mg_node *node)
{
	mg_locks   *locks = &node->locks;
	mg_reader	r;

	if (mg_is_arbitrator(node))
		return;
	mg_lock_leader_follow(node);
	follow_leave(node);
	follow_epoch(node);
	if (locks->awake && mg_active(node))
		send_to_leader(node);
	if (locks->leader != NULL)
	{
		mg_buf_reset(&node->scratch);
		mg_lock_leader_round(node, &node->scratch);
		mg_reader_init(&r, node->scratch.data, node->scratch.len);
		if (node->scratch.len > 0)
			receive_from_leader(node, &r);
	}
	mg_batches_round(node);
	if (locks->to_owner.len > 0)
	{
		size_t		at = node->fx->bytes.len;
		mg_effect  *fx;

		mg_buf_put(&node->fx->bytes, locks->to_owner.data, locks->to_owner.len);
		fx = mg_fx_add(node, MG_FX_LOCKS);
		fx->at = at;
		fx->len = locks->to_owner.len;
		mg_buf_reset(&locks->to_owner);
	}
}

mg_locks_status
mg_node_locks(const mg_node *node)
{
	return (mg_locks_status) {.fenced_until_us = node->locks.fenced_until_us};
}

void
mg_locks_free(mg_node *node)
{
	mg_locks   *locks = &node->locks;

	mg_lock_leader_free(node);
	mg_lock_channel_reset(&locks->channel, 0);
	for (uint32_t slot = 0; slot < locks->n_own; slot++)
		mg_lock_ops_free(&locks->own[slot].ops);
	mg_free(locks->own);
	mg_batches_free(node);
	mg_buf_free(&locks->to_owner);
}
