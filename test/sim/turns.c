/*
 * Planned absences (core/turn.h).
 *
 * While the faults last, hosts request and drop turns without using them.  Afterwards, a scene lets
 * all hosts ask at once and go when they may, while leaders crash.  The checks use what the hosts
 * really do and the ledger of voters.c, not the reports of the core.
 *
 * In a second scene, hosts with full disks step aside and return (core/step_aside.h).  Only their
 * reports reflect their room: writes still succeed.
 */
#include "sim/sim.h"

#define ABANDONED_US	(40 * SECOND)
#define GRANT_US		(30 * SECOND)

/* The room on a disk */
#define FULL		0
#define TIGHT		1			/* too little to take over, or to return */
#define AMPLE		1000

#define TICK_US		(100 * MS)
#define SETTLE_US	(90 * SECOND)	/* an abandoned turn of the faults can last 40 seconds */

static void request_space(world *w, sim_host *h, mg_input *in);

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
		request_space(w, h, &in);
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

/* ---- full disks ---- */

static bool
is_data(const sim_host *h)
{
	return h->role == MG_ROLE_DATA && !h->out;
}

/* Under the quorum rule "members", only the present members have votes. */
static uint32_t
votes_of(const world *w, const sim_host *h)
{
	const mg_view *view = w->history[w->last_view].e.view;
	int			m = mg_view_find_name(view, h->name);

	if (view->keeps_votes)
		return h->votes;
	return m >= 0 ? view->members[m].weight : 0;
}

/* As the host sees it: is it full, and does no majority of the present data have room? */
static bool
blocks_writes(const world *w, const sim_host *h)
{
	const mg_view *view = mg_node_view(h->node);
	int64_t		margin = 0;

	for (const mg_member *m = view->members; m < view->members + view->n; m++)
	{
		int			i = world_host_of(w, m->address);

		if (m->role == MG_ROLE_DATA)
			margin += i >= 0 && w->hosts[i].room == FULL ? -(int64_t) m->weight : m->weight;
	}
	return h->room == FULL && votes_of(w, h) > 0 && margin <= 0;
}

/* Are the hosts other than "h" that are not aside a majority, if each needs so much room? */
static bool
others_are_majority(const world *w, const sim_host *h, int64_t room)
{
	int64_t		margin = 0;
	bool		has_data = false;

	for (const sim_host *o = w->hosts; o < w->hosts + w->n; o++)
	{
		bool		counts = o != h && !o->out && !o->gone && !o->aside.is_aside &&
			(o->role != MG_ROLE_DATA || o->room >= room);

		margin += counts ? votes_of(w, o) : -(int64_t) votes_of(w, o);
		has_data = has_data || (counts && o->role == MG_ROLE_DATA && votes_of(w, o) > 0);
	}
	return has_data && margin > 0;
}

/* ---- what a provider does about them ---- */

static void
request_space(world *w, sim_host *h, mg_input *in)
{
	in->seqno = mg_step_aside_request(&h->aside, h->node, blocks_writes(w, h));
	in->flags = in->seqno != 0 ? MG_TURN_SPACE : MG_TURN_NONE;
	if (h->room >= AMPLE)
		in->offset |= MG_OFFERS_SPACE;
}

static void
send_to(world *w, sim_host *h, const char *address, const mg_buf *message)
{
	mg_input	in = {.type = MG_IN_DIRECT,.peer = -1,.slot = -1,.text = address};

	in.bytes = message->data;
	in.len = message->len;
	host_feed(w, h, &in);
}

void
space_receive(world *w, sim_host *h, const void *bytes, size_t len)
{
	char		address[MG_ADDRESS_BYTES_MAX];
	mg_buf		reply = {0};

	if (w->counts_space && !percent(w, 20) &&
		mg_step_aside_receive(&h->aside, h->node, bytes, len, h->room, &reply, address))
		send_to(w, h, address, &reply);
	mg_buf_free(&reply);
}

static void
come_back(world *w, sim_host *h)
{
	mg_step_aside_end(&h->aside, h->node);
	host_crash(w, h, CRASH_PROVIDER, MS);
}

static void
ask_members(world *w, sim_host *h)
{
	mg_buf		question = {0};

	if (mg_step_aside_ask(&h->aside, h->node, &question))
		for (int i = 0; i < w->n; i++)
			if (i != h->index)
				send_to(w, h, w->hosts[i].address, &question);
	mg_buf_free(&question);
}

/* The node that only carries messages must leave the member's log and saved state alone. */
static void
check_effects(world *w, const sim_host *h)
{
	const mg_effects *fx = &h->replica.fx;

	for (const mg_effect *e = fx->list; e < fx->list + fx->n; e++)
		if (e->type != MG_FX_CONNECT && e->type != MG_FX_DISCONNECT && e->type != MG_FX_SEND &&
			e->type != MG_FX_DIRECT && e->type != MG_FX_LOG)
			sim_fail(w, "%s is aside, and its node has an effect of type %d", h->name, e->type);
}

/* Replaces the round of a host that has stepped aside.  Returns false for any other host. */
bool
space_round(world *w, sim_host *h)
{
	mg_return_cause cause;

	if (!h->aside.is_aside || h->shuts_down)
		return false;
	mg_replica_begin(&h->replica, host_time(w, h));
	mg_replica_take_frames(&h->replica);
	(void) mg_replica_tick(&h->replica);
	ask_members(w, h);
	mg_replica_end(&h->replica);
	check_effects(w, h);
	if (!mg_replica_carry_out(&h->replica))
		sim_fail(w, "%s: %s fails", h->name, h->replica.trouble);
	cause = mg_step_aside_judge(&h->aside, h->node, AMPLE - h->room);
	if (cause == MG_RETURN_UNANSWERED || (cause == MG_RETURN_HAS_SPACE && h->room < AMPLE))
		sim_fail(w, "%s returns without a reason", h->name);
	w->sum.returned_needed += cause == MG_RETURN_NEEDED;
	w->sum.returned_with_space += cause == MG_RETURN_HAS_SPACE || cause == MG_RETURN_DATA_SHRANK;
	if (cause == MG_RETURN_NOT_YET)
		host_wake(w, h, TICK_US);
	else
		come_back(w, h);
	return true;
}

static void
step_aside(world *w, sim_host *h)
{
	const mg_view *view = w->history[w->last_view].e.view;

	TRACE(w, h->index, "steps aside");
	w->sum.stepped_aside++;
	if (!others_are_majority(w, h, AMPLE))
		sim_fail(w, "%s steps aside, although the hosts with space are no majority", h->name);
	if (!view->keeps_votes)
		sim_fail(w, "%s steps aside, although it loses its vote", h->name);
	for (const sim_host *o = w->hosts; o < w->hosts + w->n; o++)
		if (o != h && o->aside.is_aside && mg_view_find_name(view, o->name) >= 0)
			sim_fail(w, "%s steps aside while %s is leaving", h->name, o->name);
	if (host_works(h))
		voters_stop_cleanly(w, h, between(w, 100 * MS, SECOND));
	else
		host_crash(w, h, CRASH_PROVIDER, SECOND);
}

/* Runs until "so" holds, and returns false if it does not in time.  "so" can be NULL. */
static bool
run_until(world *w, int64_t us, bool (*so) (const world *w))
{
	for (int64_t until = w->now + us; w->now < until; fault_run_for(w, TICK_US))
	{
		for (sim_host *h = w->hosts; h < w->hosts + w->n; h++)
		{
			if (!is_data(h) || !h->running || h->aside.is_aside)
				continue;
			turns_tell(w, h);
			if (mg_step_aside_begin(&h->aside, h->node))
				step_aside(w, h);
		}
		if (so != NULL && so(w))
			return true;
	}
	return false;
}

/* ---- the scene of full disks ---- */

static int
count_aside(const world *w)
{
	int			n = 0;

	for (int i = 0; i < w->n; i++)
		n += w->hosts[i].aside.is_aside;
	return n;
}

/* Do the hosts that are not aside commit, and has each one gone that should? */
static bool
is_settled(const world *w)
{
	bool		keeps_votes = w->history[w->last_view].e.view->keeps_votes;

	for (const sim_host *h = w->hosts; h < w->hosts + w->n; h++)
	{
		if (!is_data(h) || (h->aside.is_aside && !h->shuts_down && h->room < AMPLE))
			continue;
		if (h->aside.is_aside || !host_works(h) || h->n_acked == 0 ||
			(keeps_votes && blocks_writes(w, h) && others_are_majority(w, h, AMPLE)))
			return false;
	}
	return true;
}

static void
settle(world *w, const char *after)
{
	for (int i = 0; i < w->n; i++)
		w->hosts[i].n_acked = 0;
	w->load = true;
	if (!run_until(w, SETTLE_US, is_settled))
		sim_stuck(w, "the hosts do not settle after %s", after);
	w->load = false;
}

/* At least half of the disks fill at once.  The leader can crash around the grant. */
static void
fill_disks(world *w)
{
	int			first = (int) rnd(w, (uint64_t) w->n);
	int64_t		margin = 0;

	for (int i = 0; i < w->n; i++)
		margin += is_data(&w->hosts[i]) ? votes_of(w, &w->hosts[i]) : 0;
	for (int k = 0; k < w->n; k++)
	{
		sim_host   *h = &w->hosts[(first + k) % w->n];

		h->room = margin > 0 || percent(w, 15) ? FULL : percent(w, 15) ? TIGHT : AMPLE;
		margin -= is_data(h) ? 2 * (int64_t) votes_of(w, h) : 0;
	}
	(void) run_until(w, MG_STEP_ASIDE_DELAY_US + between(w, 0, 400 * MS), NULL);
	for (sim_host *h = w->hosts; h < w->hosts + w->n; h++)
		if (host_leads(h) && !h->aside.is_aside && percent(w, 40))
			host_crash(w, h, CRASH_KILL, between(w, 100 * MS, 2 * SECOND));
	settle(w, "their disks have filled");
	for (const sim_host *h = w->hosts; h < w->hosts + w->n; h++)
		w->sum.stayed_full += is_data(h) && host_works(h) && blocks_writes(w, h);
}

/* Does no working host's log have the entries that this one lacks? */
static bool
needs_snapshot(const world *w, const sim_host *absent)
{
	for (const sim_host *h = w->hosts; h < w->hosts + w->n; h++)
		if (is_data(h) && host_works(h) && h->log.first <= absent->log.last + 1)
			return false;
	return true;
}

/*
 * The data hosts must then serve if they are a majority, however full they are.  One that needs a
 * snapshot does not count, because no donor serves without a majority.
 */
static void
lose_arbitrators(world *w)
{
	int64_t		margin = 0;

	for (const sim_host *h = w->hosts; h < w->hosts + w->n; h++)
		margin += is_data(h) && !(h->aside.is_aside && needs_snapshot(w, h)) ?
			votes_of(w, h) : -(int64_t) votes_of(w, h);
	if (margin <= 0)
		return;
	for (sim_host *h = w->hosts; h < w->hosts + w->n; h++)
	{
		if (h->role != MG_ROLE_ARBITRATOR)
			continue;
		h->gone = true;
		host_crash(w, h, CRASH_KILL, -1);
	}
	(void) run_until(w, 5 * SECOND, NULL);
	settle(w, "the loss of the arbitrators");
}

/* Another program frees the disk of "h" for five seconds, again and again. */
static void
flap(world *w, sim_host *h)
{
	int			returns = 0;

	for (int round = 0; round < 6; round++)
	{
		bool		was_aside = h->aside.is_aside;

		h->room = AMPLE;
		(void) run_until(w, 5 * SECOND, NULL);
		returns += was_aside && !h->aside.is_aside;
		h->room = FULL;
		(void) run_until(w, 8 * SECOND, NULL);
	}
	if (returns > 1)
		sim_fail(w, "%s returns %d times to a disk that keeps filling", h->name, returns);
}

static bool
none_is_aside(const world *w)
{
	return count_aside(w) == 0;
}

/* The hosts with space free more of it, or all disks are enlarged. */
static void
free_space(world *w, bool drops)
{
	(void) run_until(w, 10 * SECOND, NULL);
	for (int i = 0; i < w->n; i++)
		if (!drops || !w->hosts[i].aside.is_aside)
			w->hosts[i].room += AMPLE;
	if (!run_until(w, MG_STEP_ASIDE_PAUSE_MAX_US, none_is_aside))
		sim_stuck(w, "a host stays aside after space was freed");
}

/* Needs a healthy cluster.  Returns false if it does not apply; otherwise hosts may be down. */
bool
space_scene(world *w)
{
	const mg_view *view = w->history[w->last_view].e.view;
	bool		has_arbitrator = false;
	sim_host   *aside = NULL;

	for (int i = 0; i < w->n; i++)
		has_arbitrator |= w->hosts[i].role == MG_ROLE_ARBITRATOR &&
			votes_of(w, &w->hosts[i]) > 0;
	if (!has_arbitrator || w->changes_rule || view->n_absent > 0 ||
		w->volatile_percent > 0 || w->has_liar ||
		mg_mix64(w->seed ^ UINT64_C(0x7370616365)) % 4 == 0)
		return false;
	w->counts_space = true;
	fill_disks(w);
	for (sim_host *h = w->hosts; h < w->hosts + w->n; h++)
		aside = h->aside.is_aside ? h : aside;
	if (aside != NULL && percent(w, 30))
		lose_arbitrators(w);
	else if (aside != NULL && percent(w, 40))
		flap(w, aside);
	free_space(w, count_aside(w) == 1 && percent(w, 50));
	w->counts_space = false;
	for (sim_host *h = w->hosts; h < w->hosts + w->n; h++)
		if (h->running)
			turns_tell(w, h);
	return true;
}
