/*
 * core/lock/leader.c - see leader.h.
 *
 * The leader keeps a session with each data member that it hears.  It grants a fenced lock only if
 * it knows all others that may still be valid:
 *
 *	 - A member's fenced locks are known once it has claimed them in a session.
 *	 - They are void one fence (fence.h) after the last heartbeat that this leader accepted, or
 *	   after the start of its epoch.  They are void at once if the member resigns its lease.
 *	 - An earlier leader's lease counts from a moment at which a quorum still followed that leader.
 *	   It has therefore ended one fence after the election.
 *	 - A former member's lease has ended one fence after the view without it was seen.  A leader
 *	   that hands over can say that no former member holds a lock.
 *
 * The owner reads its clock before the frames.  A time that must not precede the arrival of a
 * message is therefore taken in a later round.
 *
 * The table limits its work in each round (table.h), so that heartbeats and commits never wait
 * long.  While it is busy with a member, that member's operations wait in order, in a backlog.
 */
#include "core/lock/leader.h"

#include "core/group/group.h"
#include "core/keytable.h"
#include "core/lock/fence.h"
#include "core/lock/table.h"

/* The owner can report a lost link before the member's last frames.  They get this long. */
#define LAST_FRAMES_US	5000

/* The pause after a search of the graph, for each of its steps.  It is far longer than a step. */
#define SEARCH_PAUSE_US	1

typedef struct session
{
	mg_member_id id;			/* 0: unused */
	uint64_t	incarnation;
	mg_lock_channel channel;
	mg_lock_ops backlog;		/* received operations that have had to wait */
	uint32_t	n_taken;		/* number of those that the table has taken since */
	bool		known;			/* the table has all its fenced locks */
	bool		is_unaccounted; /* it may have other locks that the table lacks, and has no veto */
	uint64_t	synced;			/* the number of its last session with complete claims */
	int64_t		awaited_until_us;	/* other locks wait this long for its first claims */
	int64_t		unheard_us;		/* since then it is open although its member is not heard; or 0 */

	bool		renews;			/* "ping_us" is not accepted yet ... */
	int64_t		renews_us;		/* ... and arrived in the round with this time */
	uint64_t	ping_us;		/* by the member's clock */
	uint64_t	accepted_us;
	int64_t		renewed_us;		/* its fence began then; 0: it has no lease */
	uint64_t	last_ping_us;	/* of this process, in any session */
	uint64_t	resigned_until_us;	/* it is leaving, so earlier pings renew nothing; or 0 */
	int64_t		echoed_us;		/* the member followed this leader at or after this time */
} session;

struct mg_lock_leader
{
	uint64_t	epoch;
	uint64_t	last_session;
	int64_t		confirmed_us;	/* no later leader existed then */
	int64_t		fence_us;		/* the longest of any member */
	mg_seqno	last_ddl;		/* no later writeset has a statement */
	mg_lock_table *table;		/* NULL: dormant */
	int64_t		search_us;		/* the earliest time for the next search of the graph */
	session		sessions[MG_LOCK_MEMBERS];
};

static bool
is_in_fence(const mg_node *node, int64_t since_us)
{
	return since_us != 0 && node->now_us - since_us < node->locks.leader->fence_us;
}

/* ---- sessions ---- */

static session *
find_session(struct mg_lock_leader *leader, mg_member_id id)
{
	for (session *s = leader->sessions; s < leader->sessions + MG_LOCK_MEMBERS; s++)
		if (s->id == id)
			return s;
	return NULL;
}

static int
number_of(const mg_node *node, const session *s)
{
	MG_ASSERT(s->id != 0);
	return (int) (s - node->locks.leader->sessions);
}

static void
add_sessions(mg_node *node, bool is_election)
{
	for (uint32_t m = 0; m < node->latest.n; m++)
	{
		const mg_member *member = &node->latest.members[m];
		session    *s;

		if (member->role == MG_ROLE_DATA && find_session(node->locks.leader, member->id) == NULL &&
			(s = find_session(node->locks.leader, 0)) != NULL)
			*s = (session) {
				.id = member->id,.renews = is_election,.renews_us = node->now_us,
				.is_unaccounted = is_election,
				.awaited_until_us = node->now_us + node->config.suspect_us
			};
	}
}

/* The process that can take a session, or 0 */
static uint64_t
process_of(const mg_node *node, const session *s)
{
	int			i = mg_peer_of_member(node, s->id);

	if (mg_view_find(&node->latest, s->id) < 0)
		return 0;
	if (s->id == node->self)
		return node->config.incarnation;
	return i >= 0 && node->peers[i].spoke && mg_member_is_heard(node, s->id) ?
		node->peers[i].incarnation : 0;
}

static bool
may_hold_fenced(const mg_node *node, const session *s)
{
	return s->renews || is_in_fence(node, s->renewed_us);
}

/* The session of a former member remains only while it may hold fenced locks. */
static bool
has_former_holder(const mg_node *node)
{
	const session *sessions = node->locks.leader->sessions;

	for (const session *s = sessions; s < sessions + MG_LOCK_MEMBERS; s++)
		if (s->id != 0 && mg_view_find(&node->latest, s->id) < 0)
			return true;
	return false;
}

static void
clear_backlog(session *s)
{
	mg_lock_ops_free(&s->backlog);
	s->n_taken = 0;
}

static bool
is_busy(const mg_node *node, const session *s)
{
	return mg_lock_table_is_busy(node->locks.leader->table, number_of(node, s));
}

/* Drops a member's locks.  Later grants cover the whole log, which may end with its commits. */
static void
close_session(mg_node *node, session *s, bool keep_fenced)
{
	mg_lock_table_drop(node->locks.leader->table, number_of(node, s), keep_fenced, node->ordered);
	s->is_unaccounted = s->is_unaccounted || s->channel.session != 0;
	mg_lock_channel_reset(&s->channel, 0);
	clear_backlog(s);
	s->unheard_us = 0;
	s->known = s->known && keep_fenced;
}

/* If the locks of the last session take several rounds to end, a later call opens this one. */
static void
open_session(mg_node *node, session *s, uint64_t incarnation)
{
	struct mg_lock_leader *leader = node->locks.leader;

	MG_ASSERT(s->channel.session == 0 && incarnation != 0);
	close_session(node, s, false);
	if (is_busy(node, s))
		return;
	if (s->incarnation == 0)
		s->awaited_until_us = node->now_us + node->config.suspect_us;
	else if (s->incarnation != incarnation)
		s->last_ping_us = 0;
	s->resigned_until_us = 0;
	s->incarnation = incarnation;
	s->ping_us = s->accepted_us = 0;
	mg_lock_channel_reset(&s->channel, ++leader->last_session);
	mg_lock_table_admit(leader->table, number_of(node, s), s->id);
}

static bool
awaits_last_frames(const mg_node *node, const session *s)
{
	return s->unheard_us != 0 && node->now_us - s->unheard_us < LAST_FRAMES_US;
}

static bool
has_unordered_writeset(mg_node *node, const session *s)
{
	const mg_origin *origin = mg_origin_find(node, s->id);

	return origin != NULL && mg_origin_next_to_order(node, origin) != NULL;
}

/*
 * Returns whether an open session stays open.  That of a member which is no longer heard stays
 * until its last writesets are ordered, because the next holders of their rows must wait for them.
 */
static bool
stays_open(mg_node *node, session *s, uint64_t process)
{
	if (process != 0 || mg_view_find(&node->latest, s->id) < 0)
	{
		s->unheard_us = 0;
		return process == s->incarnation;
	}
	if (s->unheard_us == 0)
		s->unheard_us = node->now_us;
	return awaits_last_frames(node, s) || has_unordered_writeset(node, s);
}

static void
tend_session(mg_node *node, session *s)
{
	uint64_t	process = process_of(node, s);

	if (s->renews && node->now_us > s->renews_us)
	{
		MG_ASSERT(s->ping_us >= s->accepted_us);
		s->renews = false;
		s->renewed_us = node->now_us;
		s->channel.due = s->channel.due || s->accepted_us == 0;
		s->accepted_us = s->ping_us;
	}
	if (node->locks.leader->table != NULL)
	{
		bool		is_open = s->channel.session != 0;

		if (s->known && !may_hold_fenced(node, s) && !(is_open && s->resigned_until_us != 0))
			close_session(node, s, false);
		else if (is_open && (!stays_open(node, s, process) || s->channel.overflown))
			close_session(node, s, true);
		if (s->channel.session == 0 && process != 0 && !is_busy(node, s))
			open_session(node, s, process);

		/* A fenced lock that a crashed member received would block the others for a fence. */
		mg_lock_table_suspend(node->locks.leader->table, number_of(node, s), s->unheard_us != 0);
	}
	if (mg_view_find(&node->latest, s->id) < 0 &&
		(!may_hold_fenced(node, s) ||
		 (s->known && !mg_lock_table_has_locks(node->locks.leader->table, number_of(node, s)))))
	{
		if (node->locks.leader->table != NULL)
			close_session(node, s, false);
		if (node->locks.leader->table != NULL && s->is_unaccounted)
			mg_veto_locks(node, s->id, 0);
		s->id = 0;
	}
}

/* ---- the role ---- */

void
mg_lock_leader_free(mg_node *node)
{
	struct mg_lock_leader *leader = node->locks.leader;

	if (leader == NULL)
		return;
	if (leader->table != NULL)
		mg_lock_table_free(leader->table);
	for (int i = 0; i < MG_LOCK_MEMBERS; i++)
	{
		mg_lock_channel_reset(&leader->sessions[i].channel, 0);
		clear_backlog(&leader->sessions[i]);
	}
	mg_free(leader);
	node->locks.leader = NULL;
}

void
mg_lock_leader_follow(mg_node *node)
{
	mg_locks   *locks = &node->locks;
	bool		leads = node->leading && mg_active(node);
	bool		is_election;

	if (locks->leader != NULL && (!leads || locks->leader->epoch != node->epoch))
	{
		if (has_former_holder(node))
			locks->members_changed_us = node->now_us;
		mg_lock_leader_free(node);
	}
	mg_fence_follow(node);
	if (!leads)
		return;
	is_election = locks->leader == NULL;
	if (is_election)
	{
		locks->leader = mg_alloc(sizeof(struct mg_lock_leader));
		locks->leader->epoch = node->epoch;
		locks->leader->last_ddl = node->ordered;
	}
	if (locks->fence_us > locks->leader->fence_us)
		locks->leader->fence_us = locks->fence_us;
	add_sessions(node, is_election);
}

/* The role follows the node's only at the end of a round. */
static bool
is_current(const mg_node *node)
{
	return node->leading && node->locks.leader != NULL && node->locks.leader->epoch == node->epoch;
}

uint8_t
mg_locks_check_order(mg_node *node, mg_member_id origin, uint8_t flags, const uint8_t *bytes,
					 size_t len)
{
	struct mg_lock_leader *leader = node->locks.leader;
	const session *s = is_current(node) ? find_session(leader, origin) : NULL;
	mg_writeset_opening o;
	bool		is_valid = mg_writeset_open_begin(&o, bytes, len, true) == MG_OK;

	if (is_current(node) && is_valid && (o.ws.header.flags & MG_WS_STATEMENT) != 0)
		leader->last_ddl = node->ordered + 1;
	if ((flags & MG_ENTRY_UNLOCKED) == 0)
		return flags;

	/* A dormant service does not know the locks that an earlier leader has granted. */
	if (s != NULL && leader->table != NULL && is_valid &&
		o.ws.header.last_seen >= leader->last_ddl &&
		mg_lock_table_pass(leader->table, number_of(node, s), &o.ws, node->ordered + 1))
		return flags;
	return flags | MG_ENTRY_REFUSED;
}

/* Is it certain that no former member holds a fenced lock? */
static bool
needs_no_fence(const mg_node *node)
{
	return is_current(node) && !has_former_holder(node) &&
		!is_in_fence(node, node->locks.members_changed_us);
}

bool
mg_locks_can_move(const mg_node *node)
{
	const struct mg_lock_leader *leader = node->locks.leader;
	mg_seqno	applied = node->committed;

	for (const mg_peer *p = node->peers; p < node->peers + MG_PEERS_MAX; p++)
		if (p->kind == MG_PEER_MEMBER && p->role == MG_ROLE_DATA && p->committed < applied)
			applied = p->committed;
	return needs_no_fence(node) &&
		(leader->table == NULL || mg_lock_table_can_move(leader->table, applied));
}

void
mg_locks_put_handover(mg_node *node, int i)
{
	size_t		mark = mg_msg_peer(node, i, MG_MSG_HANDOVER);

	if (needs_no_fence(node))
		mg_buf_put_u64(&node->peers[i].out, node->locks.members);
	mg_msg_end(&node->peers[i].out, mark);
}

void
mg_locks_on_handover(mg_node *node, int i, mg_reader *r)
{
	if (node->peers[i].member == node->leader && mg_reader_left(r) >= sizeof(uint64_t))
		node->locks.members_cleared = mg_read_u64(r);
}

/* A leave can be called off, so a delayed request must not end a later lease. */
void
mg_locks_on_leave_request(mg_node *node, int i, mg_reader *r)
{
	const mg_peer *p = &node->peers[i];
	session    *s = is_current(node) && p->kind == MG_PEER_MEMBER ?
		find_session(node->locks.leader, p->member) : NULL;
	uint64_t	time_us = mg_reader_left(r) >= sizeof(uint64_t) ? mg_read_u64(r) : 0;

	if (s == NULL || time_us == 0 || time_us < s->last_ping_us ||
		(s->incarnation != 0 && s->incarnation != p->incarnation))
		return;
	s->renews = false;
	s->renewed_us = 0;
	s->resigned_until_us = time_us + (uint64_t) node->config.suspect_us;
}

static void
send_op(void *arg, int member, const mg_lock_op *op)
{
	struct mg_lock_leader *leader = arg;

	mg_lock_channel_put(&leader->sessions[member].channel, op);
}

/* Returns false if the member must not send this operation. */
static bool
take_op(mg_node *node, session *s, const mg_lock_op *op)
{
	if (op->type == MG_LOCK_SYNCED)
	{
		s->known = true;
		s->is_unaccounted = false;
		s->synced = s->channel.session;
	}
	return mg_lock_table_take(node->locks.leader->table, number_of(node, s), op);
}

static void
take_backlog(mg_node *node, session *s)
{
	while (s->n_taken < s->backlog.n && !is_busy(node, s))
		if (!take_op(node, s, &s->backlog.at[s->n_taken++]))
		{
			s->channel.overflown = true;
			s->n_taken = s->backlog.n;
		}
	if (s->n_taken > 0 && s->n_taken >= s->backlog.n / 2)
	{
		memmove(s->backlog.at, s->backlog.at + s->n_taken,
				(s->backlog.n - s->n_taken) * sizeof(mg_lock_op));
		mg_lock_ops_cut(&s->backlog, s->backlog.n - s->n_taken);
		s->n_taken = 0;
	}
}

/* Operations beyond a full backlog are not acknowledged, so the member sends them again. */
void
mg_lock_leader_receive(mg_node *node, mg_member_id from, mg_reader *r)
{
	struct mg_lock_leader *leader = node->locks.leader;
	session    *s = is_current(node) ? find_session(leader, from) : NULL;
	mg_lock_header h;
	mg_lock_op	op;

	if (s == NULL || !mg_lock_header_read(r, &h))
		return;
	if (leader->table == NULL)
		leader->table = mg_lock_table_new(mg_mix64(node->config.incarnation), send_op, leader);
	if (h.session == 0 || h.session != s->channel.session || h.incarnation != s->incarnation)
		return;
	if ((int64_t) h.echo_us > s->echoed_us && (int64_t) h.echo_us <= node->now_us)
		s->echoed_us = (int64_t) h.echo_us;
	if ((int64_t) h.lease_us > leader->fence_us)
		leader->fence_us = (int64_t) h.lease_us;
	mg_lock_channel_open(&s->channel, r, node->now_us);
	while (s->backlog.n - s->n_taken < MG_LOCK_QUEUE_MAX &&
		   mg_lock_channel_next(&s->channel, r, &op))
	{
		if (s->backlog.n > 0 || is_busy(node, s))
		{
			mg_lock_ops_add(&s->backlog, &op);
			continue;
		}
		if (s->channel.received % MG_LOCK_PREFETCH_OPS == 0)
			mg_lock_table_prefetch(leader->table, *r);
		r->bad = !take_op(node, s, &op);
	}
	s->channel.overflown = s->channel.overflown || r->bad || h.overflown != 0;
	if (s->known && h.time_us > s->ping_us && h.time_us > s->resigned_until_us)
	{
		s->renews = true;
		s->renews_us = node->now_us;
		s->ping_us = s->last_ping_us = h.time_us;
		s->resigned_until_us = 0;
	}
}

/* ---- a round ---- */

static int64_t
echo_of(const mg_node *node, uint32_t m)
{
	mg_member_id id = node->view.members[m].id;
	const session *s = find_session(node->locks.leader, id);

	if (id == node->self)
		return node->now_us;
	return s != NULL ? s->echoed_us : 0;
}

/* Members that could deliver an entry together intersect every election. */
static void
confirm_leadership(mg_node *node)
{
	struct mg_lock_leader *leader = node->locks.leader;
	int64_t		echoes[MG_MEMBERS_MAX];

	if (node->view.id != node->latest.id || node->view.epoch != node->epoch)
		return;
	for (uint32_t m = 0; m < node->view.n; m++)
		echoes[m] = echo_of(node, m);
	for (uint32_t m = 0; m < node->view.n; m++)
	{
		uint32_t	members = 0;

		if (echoes[m] <= leader->confirmed_us)
			continue;
		for (uint32_t o = 0; o < node->view.n; o++)
			members |= (uint32_t) (echoes[o] >= echoes[m]) << o;
		if (mg_quorum_delivers(node, members))
			leader->confirmed_us = echoes[m];
	}
}

static void
send_message(mg_node *node, session *s, mg_buf *to_self)
{
	int64_t		confirmed_us = node->locks.leader->confirmed_us;
	int64_t		left_us = mg_fence_lease_us(node) - (node->now_us - confirmed_us);
	mg_lock_header h = {s->incarnation, s->channel.session, (uint64_t) node->now_us,
	s->accepted_us, confirmed_us != 0 && left_us > 0 ? (uint64_t) left_us : 0, 0};

	MG_ASSERT(confirmed_us <= node->now_us && s->incarnation == process_of(node, s));
	if (s->id == node->self)
		mg_lock_channel_write(&s->channel, &h, to_self);
	else
	{
		int			i = mg_peer_of_member(node, s->id);
		size_t		mark = mg_msg_peer(node, i, MG_MSG_LOCKS);

		mg_lock_channel_write(&s->channel, &h, &node->peers[i].out);
		mg_msg_end(&node->peers[i].out, mark);
	}
}

/* Nobody waits for a KEEP or a FILL, so they travel with another frame or the next heartbeat. */
static bool
delays_message(const mg_node *node, const session *s)
{
	return s->id != node->self && node->out_all.len == 0 &&
		node->peers[mg_peer_of_member(node, s->id)].out.len == 0 &&
		node->now_us - s->channel.sent_us < mg_fence_heartbeat_us(node) &&
		mg_lock_channel_can_wait(&s->channel);
}

static bool
is_search_due(const mg_node *node)
{
	const struct mg_lock_leader *leader = node->locks.leader;

	return mg_lock_table_wants_search(leader->table) && node->now_us >= leader->search_us;
}

static void
search_graph(mg_node *node)
{
	struct mg_lock_leader *leader = node->locks.leader;
	uint64_t	steps = mg_lock_table_steps(leader->table);

	mg_lock_table_search(leader->table);
	steps = mg_lock_table_steps(leader->table) - steps;
	leader->search_us = node->now_us + (int64_t) steps * SEARCH_PAUSE_US;
}

/*
 * Vetoes the locks of a member that the table lacks, so that their holders cannot commit.  Returns
 * false instead while the member may still claim them from a new leader.
 */
static bool
account_for_locks(mg_node *node, session *s)
{
	if (!s->is_unaccounted || node->locks.leader->table == NULL)
		return true;
	if (s->synced == 0 && node->now_us < s->awaited_until_us && mg_member_is_heard(node, s->id))
		return false;
	s->is_unaccounted = false;
	mg_veto_locks(node, s->id, mg_mix64(node->epoch) + s->synced);
	return true;
}

/*
 * Until a veto is delivered, no member may learn that the table has dropped those locks.  It could
 * otherwise take them without a request, for example in a scope that it keeps.  Returns true if a
 * veto is pending.
 */
static bool
hold_for_vetoes(mg_node *node)
{
	bool		is_pending = mg_veto_is_pending(node, MG_GUARD_LOCKS);

	for (int i = 0; i < MG_LOCK_MEMBERS; i++)
		node->locks.leader->sessions[i].channel.is_held = is_pending;
	return is_pending;
}

/* A view without a member ends its locks only when delivered.  A new leader does not know them. */
static bool
awaits_departure(const mg_node *node)
{
	for (const mg_member *m = node->view.members; m < node->view.members + node->view.n; m++)
		if (m->role == MG_ROLE_DATA && mg_view_find(&node->latest, m->id) < 0)
			return true;
	return false;
}

void
mg_lock_leader_round(mg_node *node, mg_buf *to_self)
{
	struct mg_lock_leader *leader = node->locks.leader;
	bool		plain_open = node->yields_to == 0;	/* see mg_lock_table_can_move() */
	bool		fenced_open = !is_in_fence(node, node->locks.members_changed_us);
	bool		opens_soon = fenced_open;	/* only claims of live members are missing */

	MG_ASSERT(node->leading && leader->epoch == node->epoch);
	for (session *s = leader->sessions; s < leader->sessions + MG_LOCK_MEMBERS; s++)
	{
		take_backlog(node, s);
		if (s->id != 0)
			tend_session(node, s);
		if (s->id != 0 && !account_for_locks(node, s))
			plain_open = false;
		if (s->id == 0 || s->known)
			continue;
		if (s->channel.session != 0 && node->now_us < s->awaited_until_us)
			plain_open = false;
		if (may_hold_fenced(node, s))
		{
			fenced_open = false;
			opens_soon = opens_soon && mg_member_is_heard(node, s->id);
		}
	}
	if (leader->table == NULL)
		return;
	if (hold_for_vetoes(node) || awaits_departure(node))
		plain_open = false;
	confirm_leadership(node);
	if (!opens_soon)
		mg_lock_table_deny_fenced(leader->table);
	if (is_search_due(node))
		search_graph(node);
	mg_lock_table_run(leader->table, plain_open, fenced_open);
	if (mg_lock_table_has_waiters(leader->table))
		mg_batch_note_contention(node);
	for (session *s = leader->sessions; s < leader->sessions + MG_LOCK_MEMBERS; s++)
		if (s->channel.session != 0 && s->unheard_us == 0 &&
			mg_lock_channel_is_due(&s->channel, node->now_us, mg_fence_heartbeat_us(node)) &&
			!delays_message(node, s))
			send_message(node, s, to_self);
}

bool
mg_lock_leader_has_more(const mg_node *node)
{
	const struct mg_lock_leader *leader = node->locks.leader;

	if (!is_current(node) || !mg_active(node) || leader->table == NULL)
		return false;
	for (int i = 0; i < MG_LOCK_MEMBERS; i++)
		if (leader->sessions[i].backlog.n > 0)
			return true;
	return mg_lock_table_has_more(leader->table) || is_search_due(node);
}

/*
 * A new session should get its first lease without delay, and a lost one should end soon.  The
 * leader's own claims take one round for each window, and no frame starts the next.
 */
bool
mg_lock_leader_wants_tick(const mg_node *node)
{
	const struct mg_lock_leader *leader = node->locks.leader;

	for (int i = 0; leader != NULL && leader->table != NULL && i < MG_LOCK_MEMBERS; i++)
		if ((leader->sessions[i].renews && leader->sessions[i].accepted_us == 0) ||
			awaits_last_frames(node, &leader->sessions[i]))
			return true;
	if (leader != NULL && leader->table != NULL &&
		(mg_lock_table_wants_search(leader->table) || mg_lock_leader_has_more(node)))
		return true;
	return leader != NULL && mg_lock_channel_has_unsent(&node->locks.channel);
}
