/*
 * Planned absences (core/turn.h).
 *
 * While the faults last, hosts request and drop turns without using them.  Afterwards, a scene lets
 * all hosts ask at once and go when they may, while leaders crash.  The checks use what the hosts
 * really do and the ledger of voters.c, not the reports of the core.
 */
#include "sim/sim.h"

#define ABANDONED_US	(40 * SECOND)
#define GRANT_US		(30 * SECOND)

void
turns_tell(world *w, sim_host *h)
{
	mg_input	in = {.type = MG_IN_TURN,.peer = -1,.slot = -1,.total = ABANDONED_US};

	in.flags = (uint8_t) h->turn;
	in.seqno = h->n_turns;
	in.offset = MG_OFFERS_CLIENTS | (h->refuses_donating ? 0 : MG_OFFERS_DONATING);
	if (w->follows_writer && !h->refuses_following)
		in.offset |= MG_OFFERS_FOLLOWING;
	if (w->counts_space && h->role == MG_ROLE_DATA)
		space_complete_turn(w, h, &in);
	if ((w->takes_turns || w->follows_writer || w->counts_space) && h->role == MG_ROLE_DATA)
		host_feed(w, h, &in);
}

static void
request(world *w, sim_host *h, mg_turn_kind kind)
{
	h->turn = kind;
	h->n_turns++;
	if (host_works(h) && !h->paused)
		turns_tell(w, h);
	host_desync(w, h);
}

/* Repeats itself while the faults last, in one seed of five. */
void
turns_act(world *w, int a, int b)
{
	(void) a;
	(void) b;
	w->takes_turns = mg_mix64(w->seed ^ UINT64_C(0x7475726e73)) % 5 == 0;
	if (!w->takes_turns)
		return;
	for (int i = 0; i < w->n; i++)
		request(w, &w->hosts[i], w->faults ? (mg_turn_kind) rnd(w, MG_TURN_EXPEL) : MG_TURN_NONE);
	if (w->faults)
		world_call(w, between(w, 100 * MS, SECOND), turns_act, 0, 0);
}

/* Do the hosts that run have a majority, and a data node with a vote, without this one? */
static bool
others_serve(const world *w, const sim_host *away)
{
	uint32_t	total = 0;
	uint32_t	working = 0;
	bool		has_data = false;

	for (const sim_host *h = w->hosts; h < w->hosts + w->n; h++)
	{
		total += h->votes;
		if (h == away || !h->running || h->votes == 0)
			continue;
		working += h->votes;
		has_data = has_data || h->role == MG_ROLE_DATA;
	}
	return has_data && working * 2 > total;
}

static bool
has_donor(const world *w, const sim_host *joiner)
{
	for (const sim_host *h = w->hosts; h < w->hosts + w->n; h++)
		if (h != joiner && h->running && !h->out && h->role == MG_ROLE_DATA &&
			!h->refuses_donating)
			return true;
	return false;
}

static bool
may_go(const world *w, const sim_host *h)
{
	return others_serve(w, h) && (h->turn != MG_TURN_REBUILD || has_donor(w, h));
}

/* Notes a new grant, and checks I15.  Returns true if some host has the turn. */
static bool
is_granted(world *w)
{
	for (sim_host *h = w->hosts; h < w->hosts + w->n; h++)
	{
		if (h == w->turn_holder || h->turn == MG_TURN_NONE || !host_works(h) ||
			mg_node_turn_answer(h->node).obstacle != MG_OBSTACLE_NONE)
			continue;
		if (w->turn_holder != NULL)
			sim_fail(w, "%s gets the turn while %s has it", h->name, w->turn_holder->name);
		if (!may_go(w, h))
			sim_fail(w, "%s gets the turn although the cluster needs it", h->name);
		TRACE(w, h->index, "has the turn");
		w->sum.turns++;
		w->turn_holder = h;
	}
	return w->turn_holder != NULL;
}

static bool
keeps_watching(world *w)
{
	(void) is_granted(w);
	return false;
}

static bool
all_are_back(world *w)
{
	(void) is_granted(w);
	for (const sim_host *h = w->hosts; h < w->hosts + w->n; h++)
		if (!h->out && !h->gone && !host_works(h))
			return false;
	return true;
}

static bool
holder_has_left(world *w)
{
	return is_granted(w) && !w->turn_holder->leaving;
}

/* Returns the next holder, or NULL if no request can be granted. */
static sim_host *
await_grant(world *w, int64_t limit_us)
{
	bool		is_due = false;

	w->turn_holder = NULL;
	for (const sim_host *h = w->hosts; h < w->hosts + w->n; h++)
		is_due = is_due || (h->turn != MG_TURN_NONE && host_works(h) && may_go(w, h));
	if (!fault_run_until(w, is_due ? limit_us : SECOND, is_granted) && is_due)
		sim_stuck(w, "no host gets the turn");
	return w->turn_holder;
}

/* The holder leaves for a rebuild.  The ledger of voters.c still counts its votes. */
static void
step_out(world *w, sim_host *h)
{
	mg_input	in = {.type = MG_IN_LEAVE,.peer = -1,.slot = -1,.flags = 1};

	h->leaving = true;
	h->may_go = false;
	host_feed(w, h, &in);
	host_wake(w, h, 1);

	/* fault_run_until() would expel it. */
	for (int64_t until = w->now + GRANT_US; !holder_has_left(w) && w->now < until;)
		fault_run_for(w, 20 * MS);
	if (!h->out)
		return;
	if (h->votes > 0 && mg_view_find_voter_name(w->history[w->last_view].e.view, h->name) < 0)
		sim_fail(w, "%s has lost its vote by a rebuild", h->name);
	w->sum.rebuilds++;
	check_destroyed(w, h);
	h->out = false;
	h->evicted = h->wants_snapshot = true;
	h->join_us = 0;
	host_wake(w, h, 1);
}

/* Uses the turn as mgreplctl does: the holder stays drained until it is back. */
static void
use_turn(world *w, sim_host *h)
{
	mg_turn_kind kind = h->turn;
	int64_t		until;

	h->drained = true;
	host_desync(w, h);
	(void) fault_run_until(w, 300 * MS, keeps_watching);
	for (sim_host *leader = w->hosts; leader < w->hosts + w->n; leader++)
		if (leader != h && host_works(leader) && host_leads(leader) && percent(w, 50))
			host_crash(w, leader, CRASH_KILL, between(w, 100 * MS, SECOND));
	(void) fault_run_until(w, GRANT_US, all_are_back);
	(void) fault_run_until(w, SECOND, keeps_watching);
	until = w->now + ABANDONED_US / 2;
	request(w, h, MG_TURN_NONE);
	if (kind == MG_TURN_REBUILD && host_works(h))
		step_out(w, h);
	else
		host_crash(w, h, CRASH_KILL, between(w, 100 * MS, 2 * SECOND));
	(void) fault_run_until(w, until - w->now, all_are_back);
	(void) fault_run_until(w, 300 * MS, keeps_watching);
}

/* Needs a healthy cluster.  Returns false if it does not apply; otherwise hosts may be down. */
bool
turns_scene(world *w)
{
	const mg_view *view = w->history[w->last_view].e.view;
	sim_host   *down = &w->hosts[rnd(w, (uint64_t) w->n)];
	sim_host   *holder;
	uint32_t	voters = 0;

	for (int i = 0; i < w->n; i++)
		voters += w->hosts[i].votes > 0 && w->hosts[i].role == MG_ROLE_DATA;
	if (!view->keeps_votes || w->changes_rule || view->n_absent > 0 || voters < 3 ||
		w->volatile_percent > 0)
		return false;
	w->load = false;
	if (percent(w, 40) && !down->out && others_serve(w, down))
	{
		down->gone = true;
		host_crash(w, down, CRASH_KILL, -1);
	}
	for (int i = 0; i < w->n; i++)
	{
		w->hosts[i].refuses_donating = percent(w, 50);
		request(w, &w->hosts[i], MG_TURN_NONE);
	}
	fault_run_for(w, 3 * SECOND);
	for (sim_host *h = w->hosts; h < w->hosts + w->n; h++)
		if (h->role == MG_ROLE_DATA && host_works(h))
			request(w, h, percent(w, 50) ? MG_TURN_RESTART : MG_TURN_REBUILD);
	holder = await_grant(w, ABANDONED_US + GRANT_US);
	if (holder != NULL)
	{
		use_turn(w, holder);
		holder->drained = percent(w, 15);	/* its command was killed */
		w->sum.turns_abandoned += holder->drained;
		host_desync(w, holder);
		(void) await_grant(w, GRANT_US + (holder->drained ? ABANDONED_US : 0));
		holder->drained = false;
	}
	for (int i = 0; i < w->n; i++)
		request(w, &w->hosts[i], MG_TURN_NONE);
	return true;
}
