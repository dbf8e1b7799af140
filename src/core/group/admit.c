/*
 * core/group/admit.c - who comes in, and from where on.
 *
 * How: whoever is asked says why not, or whom to ask; the leader compares the data
 * that the joiner has with its own log, and names the place to start from.  In the
 * place of a member that is not heard nobody comes in before it is shown that it
 * will not speak again.
 */
#include "core/group/group.h"

#include <stdio.h>

#define REBUILD_HINT "Start the node from a base backup (pg_basebackup) of a member."

/* Earlier releases accept no such field.  They get this far only on the initial branch. */
static void
put_branch(const mg_node *node, mg_buf *b)
{
	if (node->branches.own.id != 0)
		mg_branch_encode(b, &node->branches.own);
}

/* Whoever can be helped by a snapshot is told who could give one. */
void
mg_put_refuse(mg_node *node, int i, mg_refusal kind, const char *text, const char *hint)
{
	size_t		mark = mg_msg_peer(node, i, MG_MSG_REFUSE);

	mg_buf_put_text(&node->peers[i].out, node->config.address);
	mg_buf_put_text(&node->peers[i].out, text);
	mg_buf_put_text(&node->peers[i].out, hint);
	mg_buf_put_u8(&node->peers[i].out, (uint8_t) kind);
	mg_buf_put_u64(&node->peers[i].out, node->peers[i].incarnation);
	if (kind == MG_REFUSED_TOO_OLD || kind == MG_REFUSED_UNVERIFIED || kind == MG_REFUSED_DIFFERS)
	{
		mg_view_encode(&node->peers[i].out, &node->latest);
		if (kind == MG_REFUSED_DIFFERS)
		{
			/* From these the joiner can tell which of its transactions the cluster lacks. */
			mg_put_epochs(node, &node->peers[i].out);
			mg_buf_put_u64(&node->peers[i].out, node->appended);
			mg_history_encode(&node->peers[i].out, &node->history);
		}
		put_branch(node, &node->peers[i].out);
		mg_missed_forget(node, node->peers[i].name);	/* it brings no data to go on with */
	}
	mg_msg_end(&node->peers[i].out, mark);
	if (node->peers[i].kind == MG_PEER_LEARNER)
	{
		/* Known just long enough to hear it. */
		node->peers[i].kind = MG_PEER_GONE;
		node->peers[i].gone_us = node->now_us;
	}
}

typedef struct request
{
	char		cluster[MG_NAME_BYTES_MAX];
	char		name[MG_NAME_BYTES_MAX];
	char		address[MG_ADDRESS_BYTES_MAX];
	char		sql_address[MG_ADDRESS_BYTES_MAX];
	bool		wants_snapshot;
	mg_uuid		uuid;
	mg_seqno	position;
	uint64_t	epoch;			/* of the entry there, 0: its log does not tell, but ... */
	uint64_t	limit;			/* ... not above this */
	uint64_t	led_by;			/* the process that has led `epoch`, 0: not known */
	uint64_t	seen;			/* an epoch whose entries have come out there, 0: not known */
	uint8_t		role;
	uint8_t		segment;
	uint32_t	weight;
	mg_member_id was;			/* as which member its disk has spoken last, 0: as none ... */
	uint32_t	life;			/* ... and in which life */
} request;

/* An epoch of which entries have been delivered is in every log, as far as that reaches back. */
static bool
never_was(const mg_node *node, uint64_t epoch)
{
	if (epoch == 0 || node->n_epochs == 0 || epoch < node->epochs[0].epoch)
		return false;
	for (uint32_t i = 0; i < node->n_epochs; i++)
		if (node->epochs[i].epoch == epoch)
			return false;
	return true;
}

/* The joiner's last entry is of an epoch before all that the log knows. */
static bool
cannot_tell(const mg_node *node, const request *q, uint64_t here)
{
	return here == 0 && q->position > 0 && q->seen != 0 && node->n_epochs > 0 && q->seen < node->epochs[0].epoch;
}

/*
 * Does whoever asks come in the place of this member: at its address, or with its disk?  A
 * member has one disk.  One of a life before that which is known here is an old copy.
 */
static bool
comes_after(const mg_node *node, const mg_member *member, const request *q)
{
	int			k = mg_peer_of_member(node, member->id);

	return strcmp(member->address, q->address) == 0 ||
		(q->was == member->id && q->life >= member->life && (k < 0 || q->life >= node->peers[k].life));
}

static void
refuse_name(mg_node *node, int i, mg_refusal kind, const mg_member *has_it)
{
	char		text[MG_REASON_BYTES_MAX];

	snprintf(text, sizeof(text), "a member named \"%s\" is in the cluster already, at %.100s", has_it->name, has_it->address);
	mg_put_refuse(node, i, kind, text, "Set a unique mgrepl.node_name on every server.");
}

void
mg_refuse_name(mg_node *node, int i, const mg_member *has_it)
{
	refuse_name(node, i, MG_REFUSED, has_it);
}

/*
 * The position of the member that has this name, or -1.  An absent one can be replaced if it is
 * away or has asked to go, or if its data differs, because it then gives up its identity.
 */
int
mg_holder_of_name(const mg_node *node, const char *name)
{
	int			m = mg_view_find_voter_name(&node->latest, name);
	int			k = m >= 0 ? mg_peer_of_member(node, node->latest.members[m].id) : -1;

	if (k >= 0 && m >= (int) node->latest.n &&
		(mg_peer_is_away(node, k) || node->peers[k].differs || node->peers[k].leaving))
		return -1;
	return m;
}

bool
mg_has_room_for(const mg_node *node, const char *name)
{
	return mg_view_size(&node->latest) < MG_MEMBERS_MAX || mg_view_find_voter_name(&node->latest, name) >= (int) node->latest.n;
}

/*
 * Does a running member at another address have the name that peer i asks for?  That is certain
 * only when the member has spoken after the first request; until then the asker gets no answer.
 */
static bool
meets_original(mg_node *node, int i, const request *q)
{
	mg_peer    *asker = &node->peers[i];
	int			m = mg_view_find_voter_name(&node->latest, q->name);
	const mg_member *member = m >= 0 ? &node->latest.members[m] : NULL;
	int			k = m >= 0 ? mg_peer_of_member(node, member->id) : -1;

	if (m < 0 || k == i || member->incarnation == asker->incarnation || !mg_member_is_heard(node, member->id) ||
		(k >= 0 && !node->peers[k].spoke) || strcmp(k >= 0 ? node->peers[k].address : node->config.address, q->address) == 0)
		return false;
	if (asker->name_asked_us == 0)
		asker->name_asked_us = node->now_us;
	if (k < 0 || node->peers[k].heard_us > asker->name_asked_us + node->config.keepalive_us)
		refuse_name(node, i, MG_REFUSED_DUPLICATE, member);
	return true;
}

/*
 * Whoever would be refused for his name when he has got a snapshot is told before
 * he gives his data up for it.
 */
static bool
refused_by_name(mg_node *node, int i, const request *q)
{
	int			m = mg_view_find_name(&node->latest, q->name);
	const mg_member *member = m < 0 ? NULL : &node->latest.members[m];

	if (member == NULL ||
		(member->id != node->self && (comes_after(node, member, q) || !mg_member_is_heard(node, member->id))))
		return false;
	mg_refuse_name(node, i, member);
	return true;
}

static bool
could_take_over(const mg_node *node, const mg_peer *p)
{
	int			m = p->kind == MG_PEER_MEMBER ? mg_view_find(&node->latest, p->member) : -1;

	return m >= 0 && mg_may_lead(&node->latest.members[m]) && p->acked && !p->differs && !p->leaving &&
		mg_member_is_heard(node, p->member);
}

/*
 * The own log begins behind what a joiner needs, since this node came in by a snapshot not
 * long ago, say.  A member whose log reaches further back should lead: otherwise the joiner
 * would need a copy of all data.  False: there is none, or it does not get to lead.
 */
static bool
yields(mg_node *node, int i, mg_seqno needed)
{
	mg_peer    *joiner = &node->peers[i];

	if (joiner->passed_on_us != 0 && node->now_us - joiner->passed_on_us > 2 * MG_YIELD_US)
		return false;
	for (int k = 0; k < node->n_peers; k++)
	{
		const mg_peer *p = &node->peers[k];

		if (!could_take_over(node, p) || p->held + 1 > needed + p->reach || p->held + MG_JOIN_NEAR < node->ordered)
			continue;
		if (joiner->passed_on_us == 0)
		{
			joiner->passed_on_us = node->now_us;
			mg_fx_log(node, "join: transferring leadership to node \"%s\", whose log has the writesets that joining node \"%s\" needs",
					  p->name, joiner->name);
		}
		node->yields_to = p->member;
		node->yields_us = node->now_us + MG_YIELD_US;
		return true;
	}
	return false;
}

/*
 * Starts a leadership transfer to a member that has asked for it, if that is possible now.
 * Nothing is ordered for up to for_us, so failed attempts must be far apart.
 */
bool
mg_yield_to(mg_node *node, const mg_peer *p, int64_t for_us)
{
	if (!node->leading || node->yields_to != 0 || node->leave_asked || !could_take_over(node, p) ||
		node->now_us < node->yields_us + 10 * MG_YIELD_US)
		return false;
	MG_ASSERT(p->member != node->self && for_us > 0);
	node->yields_to = p->member;
	node->yields_us = node->now_us + for_us;
	return true;
}

/*
 * A leader delivers only so far beyond what it has committed, and orders only so far beyond that.
 * If its appliers stand still, it would stop all members.  So one that is far ahead is to lead.
 * Each try holds the order up for a moment, so they are far apart.
 */
static void
yield_if_behind(mg_node *node)
{
	mg_seqno	most = node->committed + MG_UNCOMMITTED_MAX / 2;
	int			best = -1;

	if (!node->leading || node->yields_to != 0 || node->differs || node->stuck != 0 || node->appended <= most ||
		node->now_us < node->yields_us + 10 * MG_YIELD_US)
		return;
	for (int k = 0; k < node->n_peers; k++)
		if (could_take_over(node, &node->peers[k]) && node->peers[k].committed > most)
		{
			best = k;
			most = node->peers[k].committed;
		}
	if (best < 0)
		return;
	MG_ASSERT(most > node->committed && node->peers[best].member != node->self);
	mg_fx_log(node, "group: this node is %llu seqnos behind node \"%s\", transferring leadership to that node",
			  (unsigned long long) (most - node->committed), node->peers[best].name);
	node->yields_to = node->peers[best].member;
	node->yields_us = node->now_us + MG_YIELD_US;
}

/* Could this member take over, without a reason to hand over again? */
bool
mg_is_good_successor(const mg_node *node, const mg_peer *p)
{
	return could_take_over(node, p) && !p->drained && !p->desynced && !p->catching_up && p->stuck == 0 &&
		p->committed + MG_UNCOMMITTED_MAX / 4 > node->committed;
}

static bool
is_better_successor(const mg_node *node, const mg_peer *p, const mg_peer *other)
{
	uint64_t	rank = mg_site_rank(node, p->member);
	uint64_t	other_rank = mg_site_rank(node, other->member);

	return rank != other_rank ? rank > other_rank : p->held > other->held;
}

/* The successor is not drained itself, so the leadership stays where it is if all nodes are. */
static void
yield_if_drained(mg_node *node)
{
	const mg_peer *best = NULL;

	if (!node->drained || !node->leading || !mg_active(node) || node->differs)
		return;
	for (const mg_peer *p = node->peers; p < node->peers + node->n_peers; p++)
		if (mg_is_good_successor(node, p) && (best == NULL || is_better_successor(node, p, best)))
			best = p;
	if (best != NULL && mg_yield_to(node, best, 2 * MG_YIELD_US))
		mg_fx_log(node, "group: this node is drained, transferring leadership to node \"%s\"", best->name);
}

/* Until then nothing is ordered: it can lead only when its log is as long as this one. */
void
mg_yield_tick(mg_node *node)
{
	int			i;

	yield_if_behind(node);
	yield_if_drained(node);
	i = node->yields_to != 0 ? mg_peer_of_member(node, node->yields_to) : -1;
	if (i < 0 || !node->leading || node->now_us >= node->yields_us)
		node->yields_to = 0;
	else if (node->peers[i].held >= node->ordered && node->now_us - node->handover_us >= MG_LEAD_REPEAT_US / 2)
	{
		node->handover_us = node->now_us;
		mg_locks_put_handover(node, i);
	}
}

/* By the leader: with a reason, or a place to start from. */
static void
admit(mg_node *node, int i, const request *q)
{
	mg_peer    *p = &node->peers[i];
	bool		again = mg_view_find_incarnation(&node->latest, p->incarnation) >= 0;	/* has not got its view yet */
	int			m = again ? -1 : mg_holder_of_name(node, q->name);
	char		text[MG_REASON_BYTES_MAX];
	size_t		mark;
	mg_seqno	start;
	bool		data = q->role == MG_ROLE_DATA;
	uint64_t	here = mg_epoch_of(node, q->position);	/* same seqno and epoch: same entry; 0: the log does not tell */

	if (data && q->position > node->appended)
	{
		snprintf(text, sizeof(text), "the joining node (seqno %llu) is ahead of the cluster (seqno %llu)",
				 (unsigned long long) q->position, (unsigned long long) node->appended);
		mg_put_refuse(node, i, MG_REFUSED_DIFFERS, text, "Bootstrap the cluster from the most advanced node, or start this one from a base backup of a member.");
		return;
	}
	if (data && ((q->epoch != 0 ? here != 0 && here != q->epoch : here > q->limit) || never_was(node, q->seen) ||
				 mg_history_differs(node, q->epoch, q->led_by)))
	{
		snprintf(text, sizeof(text), "the joining node has another transaction at seqno %llu than the cluster",
				 (unsigned long long) q->position);
		mg_put_refuse(node, i, MG_REFUSED_DIFFERS, text,
					  "Its data has diverged, for example through a forced bootstrap elsewhere, a disk rollback, or a power outage that lost data. " REBUILD_HINT);
		return;
	}
	if (data && q->seen < node->history.broken_at)
	{
		mg_put_refuse(node, i, MG_REFUSED_DIFFERS, "the cluster was bootstrapped by force using a node whose data differed from the others", REBUILD_HINT);
		return;
	}
	if (data && !mg_has_room_for(node, q->name))
	{
		mg_put_refuse(node, i, MG_REFUSED, "the cluster is already at its membership limit", "Let a member leave first.");
		return;
	}
	if (m >= 0)
	{
		if (node->latest.members[m].id == node->self || !comes_after(node, &node->latest.members[m], q))
		{
			mg_refuse_name(node, i, &node->latest.members[m]);
			return;
		}
		return;					/* asked again when the old one is out of the view */
	}
	if (data && cannot_tell(node, q, here))
	{
		if (yields(node, i, q->position))
			return;
		snprintf(text, sizeof(text), "the log does not reach back to seqno %llu: cannot verify that the joining node has committed the same transaction",
				 (unsigned long long) q->position);
		mg_put_refuse(node, i, MG_REFUSED_UNVERIFIED, text,
					  "Start the node from a newer base backup of a member.");
		return;
	}
	MG_ASSERT(node->leading);	/* nobody else knows the floor */
	start = mg_cluster_floor(node);
	if (q->position < start)
		start = q->position;
	if (data && start + 1 < node->log_first)
	{
		if (yields(node, i, start + 1))
			return;
		snprintf(text, sizeof(text), "the writesets from seqno %llu on are no longer in the log (it begins at %llu)",
				 (unsigned long long) start + 1, (unsigned long long) node->log_first);
		mg_put_refuse(node, i, MG_REFUSED_TOO_OLD, text, "Start the node from a newer base backup of a member.");
		return;
	}
	MG_ASSERT(!data || start <= node->appended);
	if (!again)
		p->kind = MG_PEER_LEARNER;
	p->wait_delivered = node->ordered;
	p->near = !data;			/* an arbitrator has nothing to fetch */
	p->admitted = true;
	p->asked_us = 0;
	if (!again)
	{
		mg_peer_forget_acks(p);	/* of the member that this process was, if it has just left */
		p->held = start;
	}
	p->min_seen = 0;
	p->role = q->role;
	p->segment = q->segment;
	p->weight = q->weight > MG_WEIGHT_MAX ? MG_WEIGHT_MAX : q->weight;
	snprintf(p->name, sizeof(p->name), "%s", q->name);
	snprintf(p->sql_address, sizeof(p->sql_address), "%s", q->sql_address);

	mark = mg_msg_peer(node, i, MG_MSG_JOIN_REPLY);
	mg_put_reply_head(node, i, 0, "");
	mg_buf_put_u64(&p->out, start);
	mg_buf_put_u64(&p->out, node->ordered);		/* verdicts up to here come from stamps */
	mg_buf_put_u64(&p->out, node->lead_start);
	mg_put_epochs(node, &p->out);
	mg_view_encode(&p->out, &node->view);
	mg_history_encode(&p->out, &node->history);
	put_branch(node, &p->out);
	mg_msg_end(&p->out, mark);
	mg_branch_relay_superseder(node, i);
}

/*
 * Who asks to join has no identity.  If a member has its name, and its address or its
 * disk, that member has lost it, and will not speak again.  But the request may be late,
 * of a process that ended before that member came in: so peer i, who asks, has to answer
 * something that is asked now.  Returns true if that is awaited.
 */
static bool
ask_if_replaced(mg_node *node, const mg_view *view, const request *q, int i)
{
	uint64_t	incarnation = node->peers[i].incarnation;
	int			m = mg_view_find_name(view, q->name);
	int			k;
	size_t		mark;

	if (m < 0 || view->members[m].id == node->self || !comes_after(node, &view->members[m], q) ||
		view->members[m].incarnation == incarnation || mg_member_is_heard(node, view->members[m].id))
		return false;
	k = mg_peer_of_member(node, view->members[m].id);
	if (k < 0 || node->peers[k].incarnation == incarnation || node->peers[k].replaced)
		return false;
	if (node->peers[k].replaced_probe == 0)
		node->peers[k].replaced_probe = mg_new_probe(node);
	mark = mg_msg_peer(node, i, MG_MSG_JOIN_REPLY);
	mg_put_reply_head(node, i, 2, "");
	mg_buf_put_u64(&node->peers[i].out, incarnation);
	mg_buf_put_u64(&node->peers[i].out, node->peers[k].replaced_probe);
	mg_msg_end(&node->peers[i].out, mark);
	return true;
}

/* It does: the member in whose place it asks is gone. */
void
mg_on_joiner_lives(mg_node *node, const mg_frame_header *fh, mg_reader *r)
{
	uint64_t	number = mg_read_u64(r);
	bool		answer = mg_read_u8(r) != 0;

	if (!mg_message_is_whole(node, r) || !answer || number == 0)
		return;
	for (int k = 0; k < node->n_peers; k++)
	{
		mg_peer    *p = &node->peers[k];

		if (p->kind == MG_PEER_MEMBER && p->replaced_probe == number && p->incarnation != fh->incarnation &&
			!mg_member_is_heard(node, p->member))
		{
			p->replaced = true;
			p->replaced_probe = 0;
		}
	}
}

/*
 * A learner that fetches has been admitted, and asks no more: its request is an
 * old one, which crossed the answer.  To begin again for that would cost it what
 * it has got, if the log no longer reaches back to where it began.
 */
static bool
is_at_work(const mg_node *node, const mg_peer *p)
{
	return node->leading && p->kind == MG_PEER_LEARNER && p->admitted && p->asked_us != 0 &&
		node->now_us - p->asked_us < mg_suspect_us(node, p);
}

/* A node that has lost its identity and has moved can show nothing but the name. */
static void
note_claim(mg_node *node, const request *q)
{
	int			m = mg_view_find_name(&node->latest, q->name);
	int			k = m >= 0 ? mg_peer_of_member(node, node->latest.members[m].id) : -1;

	if (k >= 0)
		node->peers[k].claimed = true;
}

/*
 * Can the leader's inconsistency vote wait for the absent member of that name?  Then a follower
 * must not refuse its node, because only the leader's refusal ends the wait.
 */
static bool
leader_may_await(const mg_node *node, const char *name)
{
	return node->stuck != 0 && !node->leading && mg_leader_is_there(node) &&
		mg_view_find_voter_name(&node->latest, name) >= (int) node->latest.n;
}

static void
read_request(mg_reader *r, request *q)
{
	mg_read_text(r, q->cluster, sizeof(q->cluster));
	mg_read_text(r, q->name, sizeof(q->name));
	mg_read_text(r, q->address, sizeof(q->address));
	mg_read_sql_address(r, q->sql_address, sizeof(q->sql_address));
	q->wants_snapshot = mg_read_u8(r) != 0;
	mg_read_copy(r, q->uuid.bytes, sizeof(q->uuid.bytes));
	q->position = mg_read_u64(r);
	q->epoch = mg_read_u64(r);
	q->limit = mg_read_u64(r);
	q->seen = mg_read_u64(r);
	q->role = mg_read_u8(r);
	q->segment = mg_read_u8(r);
	q->weight = mg_read_u32(r);
}

bool
mg_join_request_is_of(mg_reader r, const char *name, bool arbitrator)
{
	request		q;

	read_request(&r, &q);
	return r.bad || (strcmp(q.name, name) == 0 && (q.role == MG_ROLE_ARBITRATOR) == arbitrator);
}

/* A node asks for admission.  It is told why not, or whom to ask, or where to start. */
void
mg_on_join_request(mg_node *node, const mg_frame_header *fh, mg_reader *r)
{
	request		q;
	int			i;
	char		text[MG_REASON_BYTES_MAX];

	read_request(r, &q);
	q.was = fh->was;
	q.life = fh->life;
	q.led_by = q.epoch != 0 ? q.limit : 0;	/* a known epoch needs no limit */
	if (!mg_reader_done(r) || fh->incarnation == 0 || !mg_address_is_valid(q.address) || q.role > MG_ROLE_ARBITRATOR)
	{
		node->frames_damaged++;
		return;
	}
	if (mg_uuid_equal(&q.uuid, &node->uuid))
		mg_awaited_note_joiner(node, q.name);
	if (node->self == 0 || node->state == MG_STATE_INCONSISTENT || fh->incarnation == node->config.incarnation)
		return;					/* nobody to admit anyone: silence, the asker times out */
	if (strcmp(q.cluster, node->config.cluster_name) == 0 && mg_branch_turns_away(node, fh, &q.uuid, q.address))
		return;
	if (!mg_may_meet(node, fh->incarnation))
		return;

	/* Whoever asked from there before is gone. */
	for (int k = 0; k < node->n_peers; k++)
		if ((node->peers[k].kind == MG_PEER_LEARNER || node->peers[k].kind == MG_PEER_GONE) && node->peers[k].incarnation != fh->incarnation &&
			strcmp(node->peers[k].address, q.address) == 0)
			mg_peer_remove(node, k);
	i = mg_peer_of_incarnation(node, fh->incarnation);
	if (i < 0)
	{
		i = mg_peer_add(node, MG_PEER_LEARNER, q.address);
		if (i < 0)
			return;
		node->peers[i].incarnation = fh->incarnation;
	}

	/* A peer has no name if it was only told of another branch.  A refusal ends a vote's wait by name. */
	if (node->peers[i].kind != MG_PEER_MEMBER)
		snprintf(node->peers[i].name, sizeof(node->peers[i].name), "%s", q.name);
	node->peers[i].heard_us = node->now_us;
	mg_release_note_frame(node, i, fh);
	if (is_at_work(node, &node->peers[i]))
		return;

	if (strcmp(q.cluster, node->config.cluster_name) != 0)
	{
		snprintf(text, sizeof(text), "this is cluster \"%s\", not \"%s\"", node->config.cluster_name, q.cluster);
		mg_put_refuse(node, i, MG_REFUSED, text, "Set mgrepl.cluster_name to the cluster's name, or correct the address.");
		return;
	}
	if (!mg_is_arbitrator(node) && meets_original(node, i, &q))
		return;
	note_claim(node, &q);

	/* A refusal would silence it before all members have its answer: it asks again in a moment. */
	if (ask_if_replaced(node, &node->latest, &q, i) || (mg_is_joint(node) && ask_if_replaced(node, &node->old, &q, i)))
		return;
	if (mg_is_arbitrator(node))
	{
		mg_put_redirect(node, i);	/* who may give a joiner its data is not for an arbitrator to say */
		return;
	}
	if ((mg_uuid_is_zero(&q.uuid) || q.wants_snapshot || !mg_uuid_equal(&q.uuid, &node->uuid)) && q.role == MG_ROLE_DATA &&
		refused_by_name(node, i, &q))
		return;
	if (leader_may_await(node, q.name))
	{
		mg_put_redirect(node, i);
		return;
	}
	if (mg_uuid_is_zero(&q.uuid) && q.role == MG_ROLE_DATA)
	{
		mg_put_refuse(node, i, MG_REFUSED_TOO_OLD, "the data of the joining node does not belong to any cluster", REBUILD_HINT);
		return;
	}
	if (q.wants_snapshot && q.role == MG_ROLE_DATA)
	{
		mg_put_refuse(node, i, MG_REFUSED_TOO_OLD, "the joining node asks for a snapshot", REBUILD_HINT);
		return;
	}
	if (!mg_uuid_equal(&q.uuid, &node->uuid) && !mg_uuid_is_zero(&q.uuid))
	{
		mg_put_refuse(node, i, MG_REFUSED_TOO_OLD, "the data of the joining node belongs to another cluster", REBUILD_HINT);
		return;
	}
	if (!node->leading)
	{
		mg_put_redirect(node, i);
		return;
	}
	if (node->peers[i].kind == MG_PEER_MEMBER && (node->peers[i].acked || fh->member != 0))
		return;					/* an old request: it is here */
	node->peers[i].admitted = node->peers[i].near = false;

	/*
	 * A leader whose data differs never catches up, and a paused one may need this joiner's vote
	 * for that.  Its log is right all the same, and a joiner gets nothing else.
	 */
	if (!mg_active(node) || node->delivered < node->lead_start ||
		(node->state == MG_STATE_NON_PRIMARY && !node->differs && node->stuck == 0) ||
		node->latest.id > node->delivered)
		return;					/* in a moment */
	admit(node, i, &q);
}
