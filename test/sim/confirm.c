/*
 * Confirmed transactions: trials before ordering, and held commits.
 *
 * In a third of the seeds, some transactions are confirmed, and in some of these seeds a few hosts
 * run a release without trials.  With the fault "apply", a transaction can fail, hang or give
 * another digest on some hosts.  apply.c adds failures that occur only at the seqno.
 *
 * The checks use the votes as they are sent, and not what the origin has counted:
 *
 * - A YES is sent only after the host has applied the draft.
 * - A writeset takes effect only if a majority has voted YES, each in the generation that the
 *	 origin knows, and every member that the origin hears has answered and not refused.
 * - A conflict is not reported as a refusal.
 * - An acknowledged writeset is not set aside (apply.c), and a refused one is in no log (check.c).
 */
#include "core/group/group.h"
#include "sim/rules.h"

#define FAULTY_OF		25		/* one in so many confirmed transactions */
#define UNABLE_OF	3			/* one in so many failures is due to the host's machine */
#define STALLS_OF		8		/* one in so many finds a host that is behind stalled */
#define TRIAL_MS		1500
#define TRX_ID_AT		24		/* in a writeset */

/* The last byte of a DRAFT_ACK. */
#define REPLY_YES		2
#define REPLY_NO		4
#define REPLY_ABSTAIN	5
#define REPLY_STALLED	6

/* Choices that do not use world.rng, so that the other seeds run as if there were no trials. */
static uint64_t
choice(const world *w, uint64_t salt)
{
	return mg_mix64(mg_mix64(w->seed ^ UINT64_C(0x636f6e6669726d)) + salt);
}

static int
confirm_percent(const world *w)
{
	static const int percents[] = {0, 0, 0, 0, 0, 0, 5, 20, 60};

	return percents[choice(w, 0) % (sizeof(percents) / sizeof(percents[0]))];
}

void
confirm_configure(const world *w, const sim_host *h, mg_node_config *c)
{
	if (confirm_percent(w) > 0)
		c->ahead = h->role == MG_ROLE_DATA;
}

void
confirm_choose(world *w, uint64_t trx)
{
	sim_trx    *t = &w->trx[trx];
	uint8_t		hosts;

	if (confirm_percent(w) == 0 || !percent(w, confirm_percent(w)))
		return;
	t->trial.on = true;
	t->flags = MG_ENTRY_MAJORITY;
	if (!w->spoils || !w->faults || rnd(w, FAULTY_OF) != 0)
		return;
	hosts = (uint8_t) (percent(w, 50) ? 1U << rnd(w, (uint64_t) w->n) : rnd(w, 1U << w->n));
	hosts &= (uint8_t) ~(1U << t->host);
	if (percent(w, 15))
		t->trial.hangs = hosts;
	else if (percent(w, 20))
		t->trial.differs = hosts;
	else
		t->trial.fails = hosts;
}

uint32_t
confirm_submit(world *w, sim_host *h, uint64_t trx, uint16_t flags, mg_seqno last_seen)
{
	sim_trial  *trial = &w->trx[trx].trial;

	if (!trial->on || (flags & MG_WS_RESERVE) != 0)
		return 0;
	w->sum.trials++;
	*trial = (sim_trial) {
		.on = true,.fails = trial->fails,.hangs = trial->hangs,.differs = trial->differs,
		.rank = {(flags & MG_WS_RELEASE) != 0, last_seen, mg_node_self(h->node)}
	};
	return TRIAL_MS;
}

static bool
rows_overlap(const sim_trx *a, const sim_trx *b)
{
	for (int i = 0; i < a->n; i++)
		for (int k = 0; k < b->n; k++)
			if (a->ops[i].row == b->ops[k].row &&
				mg_key_strengths_conflict(op_strength(a->ops[i].kind), op_strength(b->ops[k].kind)))
				return true;
	return false;
}

/* Does a session that is in COMMIT have a lock that the trial needs?  Its own trial may yield. */
static bool
is_blocked(world *w, sim_host *h, const sim_trx *t)
{
	bool		blocked = false;

	for (int i = 0; i < w->n_clients; i++)
	{
		const sim_client *c = &h->clients[i];
		const sim_trx *holder = &w->trx[c->trx];
		mg_input	in = {.type = MG_IN_SUBMIT_VOID,.slot = i,.peer = -1,.up = true};

		if (c->phase != CLIENT_COMMITTING || !mg_trx_holds_locks(c->slot) ||
			!rows_overlap(t, holder))
			continue;
		blocked = true;
		if (c->slot == MG_TRX_SENT && !holder->trial.on)
			host_feed(w, h, &(mg_input) {.type = MG_IN_SUBMIT_GO,.slot = i,.peer = -1,.up = true});
		if (c->slot != MG_TRX_SENT || !holder->trial.on ||
			!mg_trial_outranks(&t->trial.rank, &holder->trial.rank))
			continue;
		upload_drop(h, i);
		host_feed(w, h, &in);
	}
	return blocked;
}

mg_trial_vote
confirm_try(world *w, sim_host *h, uint64_t trx)
{
	sim_trx    *t = &w->trx[trx];
	unsigned	bit = 1U << h->index;
	sim_row		rows[ROWS_MAX];

	if (h->store.committed < t->trial.rank.last_seen)
		return h->store.stuck != 0 || trx % STALLS_OF == 0 ? MG_TRIAL_STALLED : MG_TRIAL_BUSY;
	if (is_blocked(w, h, t))
		return MG_TRIAL_BUSY;
	if ((t->trial.hangs & bit) != 0)
		return MG_TRIAL_RUNNING;
	if ((t->trial.fails & bit) != 0 && trx % UNABLE_OF == 0)
		return MG_TRIAL_UNABLE;
	memcpy(rows, h->store.rows, sizeof(rows));
	if (((t->trial.fails | t->trial.differs) & bit) != 0 || !apply_rows(rows, t->ops, t->n))
		return MG_TRIAL_NO;
	t->trial.tried |= (uint8_t) bit;
	return MG_TRIAL_YES;
}

/* The transaction of this host that is shown as this draft, or NULL. */
static sim_trial *
trial_of_draft(world *w, const sim_host *origin, uint64_t draft)
{
	for (int i = 0; i < w->n_clients; i++)
	{
		sim_trial  *trial = &w->trx[origin->clients[i].trx].trial;

		if (origin->clients[i].phase != CLIENT_IDLE && trial->on && trial->draft == draft)
			return trial;
	}
	return NULL;
}

static void
on_draft(world *w, const sim_host *h, mg_reader body)
{
	uint64_t	draft = mg_read_u64(&body);
	bool		is_trial = mg_read_u8(&body) > MG_ENTRY_FLAGS_ALL;
	uint64_t	total = mg_read_size(&body);

	if (is_trial && total > 0 && mg_read_size(&body) == 0)
		w->trx[mg_load_u64(body.p + TRX_ID_AT)].trial.draft = draft;

	/* A streamed writeset has its header at the end. */
	for (uint32_t k = 0; h->node != NULL && k < h->node->n_uploads; k++)
	{
		const mg_upload *u = &h->node->uploads[k];

		if (u->draft == draft && u->trial_ms != 0 && !u->is_open)
			w->trx[h->clients[u->slot].trx].trial.draft = draft;
	}
}

void
confirm_message(world *w, sim_host *h, uint32_t life, mg_msg_type type, mg_reader body, int to)
{
	sim_trial  *trial;
	uint8_t		reply;

	if (to >= 0 && type == MG_MSG_DRAFT)
		on_draft(w, h, body);
	if (to < 0 || type != MG_MSG_DRAFT_ACK || confirm_percent(w) == 0)
		return;
	trial = trial_of_draft(w, &w->hosts[to], mg_read_u64(&body));
	(void) mg_read_size(&body);
	reply = mg_read_u8(&body);
	if (trial != NULL && reply == REPLY_YES && (trial->tried >> h->index & 1) != 0)
		trial->yes_life[h->index] = life;

	/* UNABLE is a NO at seqno 0.  As for a stalled member, the origin need not wait for it. */
	if (trial != NULL && (reply == REPLY_STALLED || (reply == REPLY_NO && mg_read_u64(&body) == 0)))
		trial->stalled |= (uint8_t) (1U << h->index);
	if (trial != NULL && reply == REPLY_ABSTAIN)
		trial->abstained |= (uint8_t) (1U << h->index);
}

/* Is it certain that the origin had to wait for this member? */
static bool
must_be_awaited(const world *w, const sim_host *h, const mg_member *member, int host)
{
	const sim_host *other = &w->hosts[host];
	mg_peer_info info;
	int			p = mg_peer_of_member(h->node, member->id);
	bool		linked = p >= 0 && h->conn[p].to == host && h->conn[p].up && !h->conn[p].moved;

	return linked && other->running && mg_node_self(other->node) == member->id &&
		!mg_node_differs(other->node) && mg_node_peer_info(h->node, member->id, &info) &&
		!info.desynced && info.stuck == 0 && host_time(w, h) - info.heard_us < w->suspect_us / 2;
}

static bool
is_known_to_differ(const sim_host *h, const mg_member *member)
{
	int			i = mg_peer_of_member(h->node, member->id);

	return i >= 0 && h->node->peers[i].differs;
}

void
confirm_shown(world *w, sim_host *h, int slot)
{
	sim_trial  *trial = &w->trx[h->clients[slot].trx].trial;
	const mg_view *view = mg_node_view(h->node);
	uint64_t	all = 0;
	uint64_t	yes = 0;
	uint64_t	abstained = 0;
	bool		complete = true;

	for (uint32_t m = 0; trial->on && m < view->n; m++)
	{
		const mg_member *member = &view->members[m];
		int			host = (int) (member->name[1] - '0');
		bool		has_yes = host == h->index || trial->yes_life[host] >= member->life;
		bool		abstains = (trial->abstained >> host & 1) != 0;

		if (member->role != MG_ROLE_DATA || is_known_to_differ(h, member))
			continue;
		all += member->weight;
		yes += has_yes ? member->weight : 0;
		abstained += abstains ? member->weight : 0;
		if (!has_yes && !abstains && (trial->stalled >> host & 1) == 0 &&
			must_be_awaited(w, h, member, host))
			complete = false;
	}
	trial->justified = complete && (yes * 2 > all || abstained * 2 >= all);
}

void
confirm_refused(world *w, sim_host *h, const mg_effect *e)
{
	const sim_client *c = e->slot >= 0 ? &h->clients[e->slot] : NULL;

	w->sum.trials_refused += e->unsent == MG_UNSENT_BY_VOTE;
	w->sum.trials_too_slow += e->unsent == MG_UNSENT_TOO_SLOW;
	w->sum.trials_unanswered += e->unsent == MG_UNSENT_NO_ANSWER;
	w->sum.trials_yielded += e->unsent == MG_UNSENT_YIELDED;
	if (c != NULL && e->unsent == MG_UNSENT_BY_VOTE && c->slot == MG_TRX_SENT && !w->spoils &&
		w->volatile_percent == 0 && (c->flags & MG_WS_STRICT) == 0)
		sim_fail(w, "%s: trx %llu is refused by a vote, but has only met a conflict", h->name,
				 (unsigned long long) c->trx);
}

/* A writeset has passed certification. */
void
confirm_history(world *w, sim_history *x)
{
	const sim_trial *trial = &w->trx[x->e.trx_id].trial;

	if (!trial->on || x->e.n_ops == 0)
		return;
	if (!trial->justified)
		sim_fail(w, "trx %llu was ordered without the votes that it needs",
				 (unsigned long long) x->e.trx_id);
	x->spoiled = trial->fails | trial->hangs;
	if (w->spoils && w->faults && x->spoiled == 0 && rnd(w, FAULTY_OF) == 0)
	{
		x->spoiled_later = (uint32_t) rnd(w, 1U << w->n);
		x->spoiled_us = w->now;
	}
}

/* Must the client at this delivery wait for a confirmed writeset that the host has applied? */
static bool
is_in_doubt(world *w, sim_host *h, sim_delivery *d)
{
	mg_hold		hold;

	if (h->in_doubt == 0 || h->in_doubt > h->store.committed || d->client < 0 ||
		h->clients[d->client].seqno != d->seqno || h->clients[d->client].slot != MG_TRX_PASSED)
		return false;
	if (!h->has_lapsed && mg_node_decides_with_origin(h->node))
	{
		h->in_doubt = 0;
		return false;
	}
	hold = mg_node_hold(h->node, h->in_doubt);
	if (hold == MG_HOLD_RELEASE)
	{
		w->history[h->in_doubt].built_on = true;
		w->sum.doubts_ended++;
		h->in_doubt = 0;
		h->has_lapsed = false;
		return false;
	}
	if (d->held_until == 0)
		d->held_until = w->now + TRIAL_MS * MS;
	if (hold == MG_HOLD_LAPSE || h->store.differs)
		client_give_up(w, h, d->client);
	return true;
}

/* As the provider and the session do it. */
bool
confirm_holds(world *w, sim_host *h)
{
	sim_store  *s = &h->store;
	sim_delivery *d = &s->pending[s->head];
	mg_hold		hold;

	if (apply_is_aside(s, d->seqno))
		return false;
	if (d->held_by == 0)
		return is_in_doubt(w, h, d);
	if (d->held_until == 0)
		d->held_until = w->now + TRIAL_MS * MS;
	hold = d->held_by == h->n_cores ? mg_node_hold(h->node, d->seqno) : MG_HOLD_LAPSE;
	if (w->now >= d->held_until && d->client >= 0 && h->clients[d->client].seqno == d->seqno)
	{
		client_give_up(w, h, d->client);
		d->client = -1;
	}
	if (hold == MG_HOLD_WAIT)
		return true;
	if (hold == MG_HOLD_FAIL)
	{
		TRACE(w, h->index, "reports its own seqno %llu as failed", (unsigned long long) d->seqno);
		w->sum.holds_failed++;
		s->stuck = d->seqno;
		return true;
	}
	d->held_by = 0;
	d->held_until = 0;
	w->sum.holds_released += hold == MG_HOLD_RELEASE;
	if (hold == MG_HOLD_RELEASE)
		return is_in_doubt(w, h, d);
	w->sum.holds_lapsed++;
	h->has_lapsed = true;
	if (d->client >= 0 && h->clients[d->client].seqno == d->seqno)
		client_give_up(w, h, d->client);
	return true;				/* an applier tries it in the next round */
}

void
confirm_committed(world *w, sim_host *h, const sim_delivery *d, bool acknowledged)
{
	if (!d->passed || !w->trx[d->trx_id].trial.on)
		return;
	if (acknowledged && d->seqno <= w->n_history && w->history[d->seqno].aside)
		sim_fail(w, "%s acknowledges seqno %llu, which is set aside", h->name,
				 (unsigned long long) d->seqno);
	if (!acknowledged && !apply_is_aside(&h->store, d->seqno))
		h->in_doubt = d->seqno;
	if (h->disk_full && !acknowledged)
		return;
	store_flush(w, h);
	h->stored_awaited = !acknowledged;
}
