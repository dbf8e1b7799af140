/*
 * Writesets that cannot be applied, and what becomes of them.
 *
 * Some writesets are spoiled when they enter the history: from then on some
 * hosts cannot apply them, however often they try (one, most, all, the origin
 * alone).  Only a client that still holds its locks commits its own all the same,
 * and if a crash takes that back, nobody may be left who can apply it.
 * A host that cannot go on holds still there and tells its core.  When the order
 * says that the seqno is set aside, it is stepped over; a host that had applied
 * it differs, and so does everybody that an outcome names as lost.  Who differs
 * commits nothing more, leaves, and takes a snapshot.
 *
 * In some runs the failure is due to the host's own damaged files.  Such a host differs at once,
 * and its failure must never be the reason that a writeset is set aside.
 *
 * The oracle looks at the stores, not at what the members have told each other:
 * an outcome is wrong if more than half of the weight has certainly done
 * otherwise, so that a majority would have to leave.  After a change of members a
 * writeset may stand on one member.  An acknowledged confirmed writeset is never set
 * aside while a member has it.  No writeset is set aside while an absent voter has it, or while a
 * present one has it after a member's restart.
 *
 * What later writesets have read of one that is set aside is not there: nobody
 * who set it aside can apply these, and in the end each must be set aside, too.
 */
#include "sim/sim.h"

#include "core/voters.h"

#include <stdlib.h>

#define SPOILED_MAX		24		/* in one run */

/* --------------------------------------------------------------------- the store */

bool
apply_is_aside(const sim_store *s, mg_seqno seqno)
{
	return seqno < s->aside_cap && s->aside[seqno] != 0;
}

static void
mark_aside(sim_store *s, mg_seqno seqno)
{
	if (seqno >= s->aside_cap)
	{
		size_t		cap = s->aside_cap ? s->aside_cap : 1024;

		while (cap <= seqno)
			cap *= 2;
		s->aside = mg_realloc(s->aside, cap);
		memset(s->aside + s->aside_cap, 0, cap - s->aside_cap);
		s->aside_cap = cap;
	}
	s->aside[seqno] = 1;
}

/* Other data: what was known of the old one is void. */
void
apply_forget(sim_store *s)
{
	if (s->aside != NULL)
		memset(s->aside, 0, s->aside_cap);
	s->stuck = 0;
	s->differs = false;
}

/* All of its changes, or none. */
bool
apply_rows(sim_row *rows, const sim_op *ops, uint32_t n)
{
	for (uint32_t i = 0; i < n; i++)
	{
		const sim_row *row = &rows[ops[i].row];

		if (row->version != ops[i].version || (ops[i].kind != OP_REFER && row->value != ops[i].value))
			return false;
	}
	for (uint32_t i = 0; i < n; i++)
		(void) op_apply(rows, &ops[i]);
	return true;
}

/* Nobody but the outcome in the order can tell whether this entry counts. */
static bool
cannot_apply(const world *w, const sim_host *h, const sim_delivery *d)
{
	const sim_store *s = &h->store;
	sim_row		rows[ROWS_MAX];

	if (!d->passed || s->orphan || apply_is_aside(s, d->seqno) || d->seqno > w->n_history)
		return false;
	if (d->client >= 0 && h->clients[d->client].slot == MG_TRX_PASSED && h->clients[d->client].seqno == d->seqno)
		return false;
	if ((w->history[d->seqno].spoiled >> h->index & 1) != 0)
		return true;
	if ((w->history[d->seqno].spoiled_later >> h->index & 1) != 0 && h->started_us > w->history[d->seqno].spoiled_us)
		return true;
	memcpy(rows, s->rows, sizeof(rows));
	return w->n_aside > 0 && !apply_rows(rows, d->ops, d->n_ops);
}

/* Must the next commit wait, maybe for ever? */
bool
apply_holds(world *w, sim_host *h)
{
	sim_store  *s = &h->store;
	const sim_delivery *d = &s->pending[s->head];

	if (s->differs || s->stuck == d->seqno)
		return true;
	if (!cannot_apply(w, h, d))
		return false;
	if (w->now < w->history[d->seqno].fails_at_us)
	{
		s->commit_us = w->now + 20 * MS;
		return true;
	}
	TRACE(w, h->index, "cannot apply seqno %llu, holds still", (unsigned long long) d->seqno);
	w->sum.apply_failures++;
	s->stuck = d->seqno;
	return true;
}

static bool
is_damaged(const world *w, const sim_host *h)
{
	mg_seqno	stuck = h->store.stuck;

	return stuck != 0 && stuck <= w->n_history && (w->history[stuck].damaged >> h->index & 1) != 0;
}

/* Has the core delivered an outcome that names this host, and is that effect still queued? */
static bool
has_loss_queued(const sim_host *h)
{
	for (size_t i = 0; i < h->replica.fx.n; i++)
	{
		const mg_effect *e = &h->replica.fx.list[i];

		if (e->type == MG_FX_DELIVER && e->kind == MG_DELIVER_OUTCOME && e->lost)
			return true;
	}
	return false;
}

/* The core says that it differs: because of damage, or of a seqno that stands and that its owner cannot apply. */
static void
follow_core(world *w, sim_host *h)
{
	sim_store  *s = &h->store;

	if (s->differs || !mg_node_differs(h->node))
		return;
	if (has_loss_queued(h))
		return;					/* from recovery; apply_outcome() follows in this round */
	if (is_damaged(w, h))
		w->sum.damaged_members++;
	else if (s->stuck == 0 || s->stuck > w->n_history || !w->history[s->stuck].decided || w->history[s->stuck].aside)
		sim_fail(w, "%s differs (%s), holding still at seqno %llu", h->name, mg_node_differs_why(h->node),
				 (unsigned long long) s->stuck);
	s->differs = true;
	w->sum.differ++;
}

/* What the owner of a core says of it in each round. */
void
apply_tell(world *w, sim_host *h)
{
	mg_input	in = {.type = MG_IN_STUCK,.peer = -1,.slot = -1,.seqno = h->store.stuck};

	in.flags = (uint8_t) (h->store.stuck == 0 ? MG_FAILURE_NONE : 1 + h->store.stuck % MG_FAILURE_OTHER);
	if (is_damaged(w, h))
		in.flags = MG_FAILURE_DAMAGED;
	if (in.seqno != 0 && in.seqno <= w->n_history)
		w->history[in.seqno].reported |= UINT32_C(1) << h->index;
	host_feed(w, h, &in);
	follow_core(w, h);
}

void
apply_tell_differs(world *w, sim_host *h)
{
	mg_input	in = {.type = MG_IN_DIFFERS,.peer = -1,.slot = -1,.text = "its owner says so"};

	if (h->store.differs)
		host_feed(w, h, &in);
}

static void
carry_out_outcome(world *w, sim_host *h, const mg_effect *e)
{
	sim_store  *s = &h->store;
	mg_input	in = {.type = MG_IN_SETTLED,.peer = -1,.slot = -1,.seqno = e->seqno};

	if (e->lost || (e->aside && e->about <= s->committed && !apply_is_aside(s, e->about) && !s->orphan))
	{
		if (!s->differs)
			w->sum.differ++;
		s->differs = true;
		TRACE(w, h->index, "differs from the others at seqno %llu", (unsigned long long) e->about);
		apply_tell_differs(w, h);
	}
	else if (e->aside)
	{
		mark_aside(s, e->about);
		if (s->stuck == e->about)
			s->stuck = 0;
	}
	host_feed(w, h, &in);
	h->replica.again = true;
}

/* An outcome comes out of the order.  Whoever works on that seqno has to be stopped first, which takes a while. */
void
apply_outcome(world *w, sim_host *h, const mg_effect *e)
{
	if (e->lost && !h->store.differs)
	{
		h->store.differs = true;	/* the core says so, whatever its data holds */
		w->sum.differ++;
	}
	if (h->n_outcomes == h->cap_outcomes)
	{
		h->cap_outcomes = h->cap_outcomes ? h->cap_outcomes * 2 : 64;	/* who catches up gets many at once */
		h->outcomes = mg_realloc(h->outcomes, h->cap_outcomes * sizeof(*h->outcomes));
	}
	h->outcomes[h->n_outcomes].e = *e;
	h->outcomes[h->n_outcomes++].at_us = w->now + (percent(w, 50) ? 0 : spread(w, MS, 300 * MS));
}

void
apply_outcomes(world *w, sim_host *h)
{
	while (h->n_outcomes > 0 && h->outcomes[0].at_us <= w->now)
	{
		mg_effect	e = h->outcomes[0].e;

		memmove(&h->outcomes[0], &h->outcomes[1], --h->n_outcomes * sizeof(h->outcomes[0]));
		carry_out_outcome(w, h, &e);
	}
}

/*
 * A node that is no member any more will never hear what becomes of the seqno at
 * which it holds still: what was delivered behind it is given up, and comes again.
 */
void
apply_give_up(world *w, sim_host *h)
{
	sim_store  *s = &h->store;

	if (s->stuck == 0 && !s->differs)
		return;
	for (int i = 0; i < w->n_clients; i++)
		client_give_up(w, h, i);
	for (uint32_t k = (uint32_t) s->n_published; k < (uint32_t) s->n_pending; k++)
		if (s->pending[s->head + k].client >= 0)
			client_unknown(w, h, s->pending[s->head + k].client);	/* it has not heard that it passed */
	s->stuck = 0;
	h->n_outcomes = 0;
	store_drop_pending(s);
}

/*
 * An operator says that this node's data counts, though it differs from that of others:
 * what its log holds behind the data is decided anew, and the others are rebuilt from it.
 */
void
apply_counts(world *w, sim_host *h)
{
	sim_store  *s = &h->store;

	if (!s->differs)
		return;
	TRACE(w, h->index, "its data counts from now on");
	apply_give_up(w, h);
	s->differs = false;
	for (mg_seqno at = s->committed + 1; at <= w->n_history; at++)
	{
		const sim_entry *e = &w->history[at].e;
		sim_history *x = e->is_outcome ? &w->history[e->outcome.seqno] : NULL;

		if (x == NULL || x->decided != at)
			continue;
		x->decided = 0;
		x->aside = false;
	}
	check_replay(w, w->n_history);
	for (int i = 0; i < w->n; i++)
		if (&w->hosts[i] != h && w->hosts[i].role == MG_ROLE_DATA)
		{
			w->hosts[i].wants_snapshot = true;
			host_crash(w, &w->hosts[i], CRASH_KILL, between(w, 0, 2 * SECOND));
		}
}

/* ------------------------------------------------------------------- the history */

static uint32_t
some_hosts(world *w, uint32_t data, int n)
{
	uint32_t	mask = 0;

	for (int tries = 0; tries < 50 && n > 0; tries++)
	{
		uint32_t	bit = UINT32_C(1) << rnd(w, (uint64_t) w->n);

		if ((data & bit) == 0 || (mask & bit) != 0)
			continue;
		mask |= bit;
		n--;
	}
	return mask;
}

static void
origin_falls(world *w, int origin, int b)
{
	(void) b;
	if (w->faults)
		host_crash(w, &w->hosts[origin], CRASH_KILL, between(w, w->suspect_us, 3 * w->inactive_us));
}

/* Perhaps some hosts will not be able to apply it. */
void
apply_spoil(world *w, sim_history *x)
{
	uint32_t	data = 0;
	uint32_t	origin = 0;
	int			n = 0;

	confirm_history(w, x);
	if (!w->spoils || !w->faults || w->n_spoiled >= SPOILED_MAX || x->spoiled != 0 || rnd(w, 60) != 0)
		return;
	for (int i = 0; i < w->n; i++)
		if (w->hosts[i].role == MG_ROLE_DATA)
		{
			data |= UINT32_C(1) << i;
			n++;
			if (w->hosts[i].identity == x->e.h.origin)
				origin = UINT32_C(1) << i;
		}
	switch (rnd(w, 6))
	{
		case 0:
		case 1:
			x->spoiled = some_hosts(w, data, 1);
			break;
		case 2:
			x->spoiled = some_hosts(w, data, n / 2 + 1);
			break;
		case 3:
			x->spoiled = data;
			break;
		case 4:
			x->spoiled = origin;
			break;
		default:
			x->spoiled = some_hosts(w, data, 1 + (int) rnd(w, (uint64_t) n));
			break;
	}
	if (w->has_voters && percent(w, 30))
		x->damaged = x->spoiled & ~some_hosts(w, data, 1);	/* one at least can be a donor */
	if (x->damaged != 0 && percent(w, 70))
		x->spoiled = x->damaged;

	/* Only the origin can apply it, and has failed or is absent when the others get to it. */
	if (w->has_voters && origin != 0 && n > 2 && percent(w, 15))
	{
		x->spoiled = data & ~origin;
		x->damaged = 0;
		x->fails_at_us = w->now + between(w, 0, 2 * w->inactive_us);
		world_call(w, spread(w, MS, 300 * MS), origin_falls, __builtin_ctz(origin), 0);
	}
	w->n_spoiled++;
	TRACE(w, -1, "hosts %x cannot apply seqno %llu", x->spoiled, (unsigned long long) (x - w->history));
}

/* Was the writeset there before this member came in? */
static bool
came_later(const world *w, mg_member_id id, mg_seqno seqno)
{
	for (mg_seqno s = seqno; s <= w->n_history; s++)
	{
		const mg_view *view = w->history[s].e.view;

		if (view != NULL && view->joined == id && view->members_id == s)
			return true;
	}
	return false;
}

/* Does an earlier outcome say that this member has done otherwise?  It may have ended before it could hear so. */
static bool
is_sent_away(const world *w, mg_seqno at, mg_member_id id)
{
	for (mg_seqno s = 1; s < at; s++)
	{
		const sim_entry *e = &w->history[s].e;

		for (uint32_t i = 0; e->is_outcome && w->history[e->outcome.seqno].decided == s && i < e->outcome.n_lost; i++)
			if (e->outcome.lost[i] == id)
				return true;
	}
	return false;
}

/* Has a view after that seqno named a new generation of a data member? */
static bool
restarted_since(const world *w, mg_seqno seqno)
{
	for (mg_seqno s = seqno; s <= w->n_history; s++)
	{
		const mg_view *view = w->history[s].e.view;
		int			m = view != NULL ? mg_view_find(view, view->joined) : -1;

		if (m >= 0 && view->left_how == MG_LEFT_RESTARTED && view->members[m].role == MG_ROLE_DATA)
			return true;
	}
	return false;
}

/* Has a view after that seqno made this member absent? */
static bool
left_since(const world *w, mg_member_id id, mg_seqno seqno)
{
	for (mg_seqno s = seqno; s <= w->n_history; s++)
		if (w->history[s].e.view != NULL && w->history[s].e.view->left == id)
			return true;
	return false;
}

/* The outcome at "at" skips a writeset.  No voter whose success would let it stand may have it. */
static void
oracle_skip(world *w, mg_seqno at, const mg_view *view, mg_seqno seqno)
{
	const sim_entry *entry = &w->history[seqno].e;

	for (uint32_t m = 0; m < mg_view_size(view); m++)
	{
		const mg_member *member = &view->members[m];
		int			i = world_host_of(w, member->address);
		const sim_host *h = i >= 0 ? &w->hosts[i] : NULL;

		if (h == NULL || h->identity != member->id || h->destroyed || member->weight == 0 ||
			member->role != MG_ROLE_DATA || h->store.differs ||
			h->store.orphan || is_damaged(w, h) || apply_is_aside(&h->store, seqno) ||
			(w->history[seqno].reported >> i & 1) != 0 || is_sent_away(w, at, member->id))
			continue;

		/* An absent origin that has acknowledged it may apply it again from its log. */
		if (h->store.durable < seqno && !(m >= view->n && member->id == entry->h.origin &&
										  w->trx[entry->trx_id].state == TRX_ACKED))
			continue;
		if (m < view->n ? restarted_since(w, seqno) : left_since(w, member->id, seqno))
			sim_fail(w, "seqno %llu is set aside, although %s, which is %s, has applied it",
					 (unsigned long long) seqno, h->name, m < view->n ? "present" : "absent");
	}
}

/*
 * More than half of those that count must not have done otherwise.  Who counts:
 * the data members that do not differ already, nor by an earlier outcome, but not
 * one that cannot apply what was there before it came in.  One whose process has
 * ended since it was asked counts still: the leader has decided with its word.
 */
static void
oracle_outcome(world *w, mg_seqno at, const mg_outcome *o)
{
	const sim_history *x = &w->history[at];
	const mg_view *view = x->view_before != 0 ? w->history[x->view_before].e.view : NULL;
	uint64_t	all = 0,
				otherwise = 0;
	bool		changed = (view != NULL && view->members_id > o->seqno) || restarted_since(w, o->seqno);
	const sim_trx *t = &w->trx[w->history[o->seqno].e.trx_id];

	if (view != NULL && o->aside)
		oracle_skip(w, at, view, o->seqno);
	for (uint32_t m = 0; view != NULL && m < view->n; m++)
	{
		int			i = world_host_of(w, view->members[m].address);
		const sim_host *h = i >= 0 ? &w->hosts[i] : NULL;
		bool		applied;
		bool		fails;

		if (view->members[m].role != MG_ROLE_DATA)
			continue;

		/* The leader can hear a new generation before a view names it. */
		if (h != NULL && (!h->running || mg_node_life(h->node) != view->members[m].life))
			changed = true;
		if (h == NULL || h->identity != view->members[m].id)
		{
			all += view->members[m].weight;
			changed = changed || is_sent_away(w, at, view->members[m].id) || w->sum.differ > 0;
			continue;
		}
		applied = h->store.committed >= o->seqno && !apply_is_aside(&h->store, o->seqno);
		fails = h->store.stuck == o->seqno;

		/* It may have voted for this writeset before a later one met its damaged files. */
		if (!o->aside && applied && is_damaged(w, h) && !is_sent_away(w, at, view->members[m].id))
		{
			all += view->members[m].weight;
			changed = true;
			continue;
		}
		if (h->store.differs || is_sent_away(w, at, view->members[m].id) || (fails && came_later(w, view->members[m].id, o->seqno)))
		{
			changed = true;
			continue;
		}
		if (o->aside && applied && h->store.durable >= o->seqno && view->members[m].weight > 0 && t->trial.on &&
			(t->state == TRX_ACKED || w->history[o->seqno].built_on))
			sim_fail(w, "seqno %llu was confirmed and acknowledged or built on, and is set aside though %s has it", (unsigned long long) o->seqno, h->name);
		all += view->members[m].weight;
		if (o->aside ? applied : fails)
			otherwise += view->members[m].weight;
	}
	if (otherwise * 2 > all && otherwise < all && changed && !o->aside)
		w->sum.stood_after_change++;
	else if (otherwise * 2 > all)
		sim_fail(w, "seqno %llu %s though %llu of %llu have done otherwise: a majority must leave", (unsigned long long) o->seqno,
				 o->aside ? "is set aside" : "stands", (unsigned long long) otherwise, (unsigned long long) all);
}

/* An outcome enters the history. */
void
apply_history_outcome(world *w, mg_seqno at)
{
	const mg_outcome *o = &w->history[at].e.outcome;
	sim_history *x;

	if (o->seqno == 0 || o->seqno >= at || !w->history[o->seqno].passed)
		sim_fail(w, "seqno %llu is the outcome of seqno %llu, where nothing is to apply", (unsigned long long) at,
				 (unsigned long long) o->seqno);
	x = &w->history[o->seqno];
	if (x->decided != 0)
		return;					/* of a leader that did not know the first one */
	x->decided = at;
	w->sum.outcomes++;
	oracle_outcome(w, at, o);
	if (!o->aside)
		return;
	if (x->damaged != 0 && x->spoiled == x->damaged && !x->broken && w->n_aside == 0 && !w->trx[x->e.trx_id].trial.on)
		sim_fail(w, "seqno %llu is set aside, although only damaged members cannot apply it", (unsigned long long) o->seqno);
	x->aside = true;
	w->sum.set_aside++;
	w->n_aside++;
	check_replay(w, at);
}

/* Does its store hold what the history says?  One that has applied what is set aside, and does not know it yet, does not. */
bool
apply_is_clean(const world *w, const sim_host *h)
{
	if (h->store.differs)
		return false;
	for (mg_seqno s = 1; w->n_aside > 0 && s <= h->store.committed && s <= w->n_history; s++)
		if ((w->history[s].aside || w->history[s].broken) && !apply_is_aside(&h->store, s))
			return false;
	return true;
}

/* Is this host too far behind to catch up from any host that differs?  Those are no donors. */
static bool
is_behind_all_logs(const world *w, const sim_host *h)
{
	mg_seqno	end = h->log.last > h->store.committed ? h->log.last : h->store.committed;

	for (int i = 0; i < w->n; i++)
		if (w->hosts[i].store.differs && w->hosts[i].log.first <= end + 1)
			return false;
	return true;
}

/* Will this host find its files damaged while it catches up? */
static bool
has_damage_ahead(const world *w, const sim_host *h)
{
	for (mg_seqno s = h->store.committed + 1; s <= w->n_history; s++)
		if ((w->history[s].damaged >> h->index & 1) != 0 && !w->history[s].aside)
			return true;
	return false;
}

/* Is this host paused before a writeset that stands?  That one depends on what it cannot apply. */
static bool
is_stuck_before_standing(const world *w, const sim_host *h)
{
	if (h->store.stuck == 0 || h->store.stuck > w->n_history || w->history[h->store.stuck].aside)
		return false;
	for (mg_seqno s = h->store.stuck + 1; s <= w->n_history; s++)
		if (w->history[s].decided != 0 && !w->history[s].aside)
			return true;
	return false;
}

/*
 * A writeset stands, and every member that could apply it is away, has lost its data, is too far
 * behind or is on another branch.  The others must not take writes: they lack a commit.
 */
bool
apply_right_data_is_away(const world *w)
{
	bool		any_differs = false;

	for (int i = 0; i < w->n; i++)
	{
		const sim_host *h = &w->hosts[i];

		if (h->role != MG_ROLE_DATA || h->out || h->gone || h->store.empty ||
			h->store.orphan != 0 || !branch_is_main(w, h))
			continue;
		if (h->weight == 0 && h->store.stuck != 0 && !h->store.differs)
			continue;			/* it can neither lead the vote on that writeset nor be a donor */
		if (h->store.differs)
			any_differs = true;
		else if (!is_behind_all_logs(w, h) && !has_damage_ahead(w, h) &&
				 !is_stuck_before_standing(w, h))
			return false;
	}
	return any_differs;
}

/* Does a vote wait for this host, as its leader reports?  The host must have been present then. */
bool
apply_vote_awaits(const world *w, const sim_host *away)
{
	const mg_view *view = w->history[w->last_view].e.view;
	int			m = mg_view_find_voter_name(view, away->name);

	for (int i = 0; i < w->n && m >= (int) view->n; i++)
	{
		const sim_host *h = &w->hosts[i];
		mg_seqno	seqno;
		const char *name = host_leads(h) ? mg_node_vote_awaits(h->node, &seqno) : NULL;

		if (name != NULL && strcmp(name, away->name) == 0)
			return left_since(w, view->members[m].id, seqno);
	}
	return false;
}

/* What was built on something that is set aside must have been set aside, too. */
void
apply_check_end(world *w)
{
	for (mg_seqno s = 1; s <= w->n_history; s++)
		if (w->history[s].broken && !w->history[s].aside)
			sim_fail(w, "lost update: seqno %llu has read what is not there, and was applied", (unsigned long long) s);
}
