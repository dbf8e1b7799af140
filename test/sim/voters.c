/*
 * Members that keep their votes (core/voters.h): clean stops, expulsions, changes of the rule,
 * and the invariant that no minority of disks holds the only copies of a delivered writeset.
 *
 * The invariant does not trust the views.  It keeps its own ledger of who has a vote, and removes
 * a vote only for a cause that the operator knows of.  A core that lets the quorum shrink
 * therefore fails, although each of its views is agreed correctly.
 */
#include "sim/sim.h"

#define STOP_PATIENCE_US	(4 * SECOND)	/* then the process ends without an answer */
#define STOP_POLL_US		(10 * MS)
#define SERVE_US			(30 * SECOND)

/* Two seeds of three keep votes.  One in four of those changes the rule while it runs. */
void
voters_scenario(world *w)
{
	uint64_t	r = mg_mix64(w->seed ^ UINT64_C(0x766f74657273));

	w->has_voters = r % 3 != 0;
	w->changes_rule = w->has_voters && (r >> 8) % 4 == 0;
	w->stops = w->has_voters && (r >> 16) % 4 != 0;
	for (int i = 0; i < w->n; i++)
		if (w->has_voters && w->hosts[i].role == MG_ROLE_DATA &&
			!(w->changes_rule && (r >> 24) % 2 == 0))
			w->hosts[i].quorum = MG_QUORUM_VOTERS;
}

static const mg_view *
last_view(const world *w)
{
	return w->history[w->last_view].e.view;
}

bool
voters_are_arbitrated(const mg_view *view)
{
	for (uint32_t m = 0; m < view->n && view->n_absent > 0; m++)
		if (view->members[m].role == MG_ROLE_ARBITRATOR && view->members[m].weight > 0)
			return true;
	return false;
}

/* ---- the ledger ---- */

static uint32_t
ledger_total(const world *w)
{
	uint32_t	total = 0;

	for (int i = 0; i < w->n; i++)
		total += w->hosts[i].votes;
	return total;
}

/* May a view that no longer has this host take its vote away? */
static bool
may_lose_vote(const world *w, const sim_host *h, const mg_view *view)
{
	uint32_t	total = ledger_total(w);

	return h->may_go || total <= 2 ||
		(view->left_how == MG_LEFT_RESTARTED && total % 2 == 0) ||
		(w->sum.differ > 0 && h->votes * 2 >= total);
}

void
voters_follow_view(world *w, const mg_view *view)
{
	bool		is_bootstrap = mg_view_size(view) == 1 && view->joined == view->leader &&
		view->left_how == MG_LEFT_NOBODY;

	w->sum.absences += mg_view_is_absent(view, view->left);
	w->sum.returns += view->left_how == MG_LEFT_RESTARTED && view->joined != 0 &&
		view->members_id == view->id;
	for (int i = 0; i < w->n; i++)
	{
		sim_host   *h = &w->hosts[i];
		int			m = mg_view_find_voter_name(view, h->name);

		if (m >= 0 && view->keeps_votes && view->members[m].weight > 0)
			h->votes = view->members[m].weight;
		else if (!view->keeps_votes || is_bootstrap || (m < 0 && may_lose_vote(w, h, view)))
			h->votes = 0;
	}
}

static bool
has_on_disk(sim_host *h, mg_seqno seqno, uint64_t hash)
{
	if (log_has(&h->log, seqno))
		return seqno <= h->log.flushed && log_at(&h->log, seqno)->hash == hash;
	return seqno < h->log.first && h->log.first > 1;	/* recycled */
}

/* Can a disk have acknowledged the entry before it was destroyed?  Absent members do so, too. */
static bool
had_on_disk(const world *w, const sim_host *h, mg_seqno seqno)
{
	int			m = mg_view_find_voter_name(last_view(w), h->name);

	return h->destroyed && m >= 0 && (m < (int) last_view(w)->n || seqno <= h->destroyed_flushed);
}

/*
 * A writeset is delivered for the first time.  Loses the disks of each minority in turn, and looks
 * for the writeset on the others.  A present arbitrator stands for the disk of an absent member.
 */
void
voters_check_durable(world *w, const sim_host *by, mg_seqno seqno, uint64_t hash)
{
	uint32_t	total = ledger_total(w);
	uint32_t	holders = 0;

	for (int i = 0; i < w->n; i++)
	{
		sim_host   *h = &w->hosts[i];

		if (h->role == MG_ROLE_ARBITRATOR || has_on_disk(h, seqno, hash) ||
			had_on_disk(w, h, seqno))
			holders |= UINT32_C(1) << i;
	}
	for (uint32_t lost = 0; lost < UINT32_C(1) << w->n; lost++)
	{
		uint32_t	weight = 0;

		if ((holders & ~lost) != 0)
			continue;
		for (int i = 0; i < w->n; i++)
			weight += (lost >> i & 1) * w->hosts[i].votes;
		if (weight * 2 < total)
			sim_fail(w, "%s delivers seqno %llu, which is lost with the disks of a minority"
					 " (hosts %x, with %u of %u votes)",
					 by->name, (unsigned long long) seqno, lost, weight, total);
	}
}

/* ---- clean stops ---- */

/* As a provider does it: the process ends when its node has stopped, or cannot ask anybody. */
static void
stop_call(world *w, int a, int life)
{
	sim_host   *h = &w->hosts[a];

	if (!h->running || (int) h->life != life)
		return;
	if ((host_works(h) || host_is(h, MG_STATE_JOINED) || h->replica.fx.n > 0) &&
		w->now < h->stops_until)
	{
		world_call(w, STOP_POLL_US, stop_call, a, life);
		return;
	}
	host_crash(w, h, CRASH_KILL, h->restart_in_us);
}

void
voters_stop_cleanly(world *w, sim_host *h, int64_t restart_in_us)
{
	mg_input	in = {.type = MG_IN_LEAVE,.peer = -1,.slot = -1,.up = true};

	if (!host_works(h) || h->paused || h->leaving || h->shuts_down || h->wait_bootstrap)
		return;
	TRACE(w, h->index, "stops cleanly");
	w->sum.clean_stops++;
	in.seqno = percent(w, 70) ? MG_LEAVE_DELAY_MS : 0;
	h->shuts_down = true;
	h->stops_until = w->now + STOP_PATIENCE_US;
	h->crash_after = -1;
	h->restart_in_us = restart_in_us;
	host_feed(w, h, &in);
	host_wake(w, h, 1);
	world_call(w, STOP_POLL_US, stop_call, h->index, (int) h->life);
}

/* ---- the operator ---- */

static void
feed_operator(world *w, sim_host *h, mg_input *in)
{
	if (!h->running || h->paused)
		return;
	host_feed(w, h, in);
	host_wake(w, h, 1);
}

static void
expel(world *w, sim_host *h)
{
	mg_input	in = {.type = MG_IN_EXPEL,.peer = -1,.slot = -1,.text = h->name};

	if (h->running || mg_view_find_voter_name(last_view(w), h->name) < (int) last_view(w)->n)
		return;
	for (int i = 0; i < w->n; i++)
		if (w->hosts[i].destroyed)
			return;				/* the others might not be a majority of the new view */
	TRACE(w, h->index, "is expelled");
	w->sum.expulsions++;
	h->may_go = true;
	for (int i = 0; i < w->n; i++)
		if (w->hosts[i].role == MG_ROLE_DATA && percent(w, 60))
			feed_operator(w, &w->hosts[i], &in);
}

/* A node that called leave() while its data differed has kept its vote. */
void
voters_expel_departed(world *w)
{
	if (w->faults || w->n_history == 0)
		return;
	for (int i = 0; i < w->n; i++)
	{
		sim_host   *h = &w->hosts[i];
		mg_input	in = {.type = MG_IN_EXPEL,.peer = -1,.slot = -1,.text = h->name};

		if (!h->out || mg_view_find_voter_name(last_view(w), h->name) < (int) last_view(w)->n)
			continue;
		h->may_go = true;
		for (int k = 0; k < w->n; k++)
			if (w->hosts[k].role == MG_ROLE_DATA)
				feed_operator(w, &w->hosts[k], &in);
	}
}

/*
 * A delayed request to return can make a member of a node that has been rebuilt since.  An absent
 * voter that has been rebuilt has a new ID, which votes only when a view with it is agreed.
 */
static bool
has_lost_identity(const sim_host *h, const mg_view *view, uint32_t m)
{
	bool		is_other = h->running && mg_node_self(h->node) != view->members[m].id;

	if (m >= view->n)
		return h->store.differs || (is_other && mg_node_self(h->node) != 0);
	return is_other;
}

/* Are so many voters away, or without their identity, that the rest is no majority? */
bool
voters_lack_majority(const world *w)
{
	const mg_view *view = last_view(w);
	uint32_t	all = 0;
	uint32_t	lost = 0;

	for (uint32_t m = 0; m < mg_view_size(view); m++)
	{
		int			i = world_host_of(w, view->members[m].address);

		all += view->members[m].weight;
		if (i >= 0 && (w->hosts[i].gone || has_lost_identity(&w->hosts[i], view, m)))
			lost += view->members[m].weight;
	}
	return view->n_absent > 0 && lost * 2 >= all;
}

static void
change_rule(world *w)
{
	mg_input	in = {.type = MG_IN_QUORUM,.peer = -1,.slot = -1};

	in.flags = last_view(w)->keeps_votes ? MG_QUORUM_MEMBERS : MG_QUORUM_VOTERS;
	TRACE(w, -1, "votes are %s from now on", in.flags == MG_QUORUM_VOTERS ? "kept" : "not kept");
	w->sum.rule_changes++;
	for (int i = 0; i < w->n; i++)
	{
		if (w->hosts[i].role != MG_ROLE_DATA)
			continue;
		w->hosts[i].quorum = in.flags;
		feed_operator(w, &w->hosts[i], &in);
	}
}

/* Repeats itself while the faults last. */
void
voters_act(world *w, int a, int b)
{
	sim_host   *h;

	(void) a;
	(void) b;
	if (!w->faults || !w->has_voters || w->last_view == 0)
		return;
	world_call(w, between(w, 100 * MS, 4 * SECOND), voters_act, 0, 0);
	h = &w->hosts[rnd(w, (uint64_t) w->n)];
	if (w->changes_rule && percent(w, 25))
		change_rule(w);
	else if (percent(w, 15))
		expel(w, h);
	else if (w->stops && last_view(w)->keeps_votes && !w->changes_rule)
		voters_stop_cleanly(w, h, between(w, 100 * MS, 8 * SECOND));
}

/* ---- any majority serves ---- */

static bool
has_stopped(world *w)
{
	for (int i = 0; i < w->n; i++)
		if (w->hosts[i].shuts_down)
			return false;
	return true;
}

static bool
started_ones_write(world *w)
{
	for (int i = 0; i < w->n; i++)
	{
		const sim_host *h = &w->hosts[i];

		if (h->running && !h->out &&
			(!host_works(h) || (h->role == MG_ROLE_DATA && h->n_acked == 0)))
			return false;
	}
	return true;
}

static void
shuffle(world *w, int *order)
{
	for (int i = 0; i < w->n; i++)
	{
		int			k = (int) rnd(w, (uint64_t) i + 1);

		order[i] = i;
		order[i] = order[k];
		order[k] = i;
	}
}

/*
 * In a healthy cluster under load, all nodes stop cleanly in one random order, and start in
 * another.  The first majority must serve.  Some nodes are down afterwards.  False if the scene
 * does not apply: a recycled log needs a state transfer, and an arbitrator has no data to offer.
 */
bool
voters_stop_and_start(world *w)
{
	uint32_t	total = ledger_total(w);
	uint32_t	started = 0;
	int			order[HOSTS_MAX] = {0};

	if (total <= 2 || w->changes_rule || w->ring_records > 0 || w->volatile_percent > 0 ||
		last_view(w)->n_absent > 0 || !percent(w, 50))
		return false;
	for (int i = 0; i < w->n; i++)
		if (w->hosts[i].role == MG_ROLE_ARBITRATOR)
			return false;
	w->sum.stop_scenes++;
	w->load = true;
	shuffle(w, order);
	for (int k = 0; k < w->n; k++)
	{
		sim_host   *h = &w->hosts[order[k]];

		if (h->out)
			continue;
		h->gone = true;
		voters_stop_cleanly(w, h, -1);
		(void) fault_run_until(w, 2 * STOP_PATIENCE_US, has_stopped);
		host_crash(w, h, CRASH_KILL, -1);	/* one without a majority just ends */
		fault_run_for(w, between(w, 0, SECOND));
	}
	shuffle(w, order);
	for (int k = 0; k < w->n && started * 2 <= total; k++)
	{
		sim_host   *h = &w->hosts[order[k]];

		if (h->out || h->votes == 0)
			continue;
		h->n_acked = 0;
		host_start(w, h);
		if (!h->log.damaged)	/* else it finds a flipped bit now, and gives up its vote */
			started += h->votes;
		fault_run_for(w, between(w, 0, SECOND));
	}
	if (!fault_run_until(w, SERVE_US, started_ones_write))
		sim_stuck(w, "%u of %u votes have started, and do not serve", started, total);
	return true;
}
