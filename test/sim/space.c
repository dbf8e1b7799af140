/*
 * Members with full disks step aside, and return (core/step_aside.h).
 *
 * A scene gives each host some room, which only its reports reflect: writes still succeed.  The
 * checks use the true room and the ledger of voters.c.
 */
#include "sim/sim.h"

#define FULL		0
#define TIGHT		1			/* too little to take over, or to return */
#define AMPLE		1000

#define TICK_US		(100 * MS)
#define SETTLE_US	(90 * SECOND)	/* an abandoned turn of the faults can last 40 seconds */

static bool
is_data(const sim_host *h)
{
	return h->role == MG_ROLE_DATA && !h->out;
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
	return h->room == FULL && h->votes > 0 && margin <= 0;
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

		margin += counts ? o->votes : -(int64_t) o->votes;
		has_data = has_data || (counts && o->role == MG_ROLE_DATA && o->votes > 0);
	}
	return has_data && margin > 0;
}

/* ---- what a provider does ---- */

void
space_complete_turn(world *w, sim_host *h, mg_input *in)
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

/* ---- the scene ---- */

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
	for (const sim_host *h = w->hosts; h < w->hosts + w->n; h++)
	{
		if (!is_data(h) || (h->aside.is_aside && !h->shuts_down && h->room < AMPLE))
			continue;
		if (h->aside.is_aside || !host_works(h) || h->n_acked == 0 ||
			(blocks_writes(w, h) && others_are_majority(w, h, AMPLE)))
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
		margin += is_data(&w->hosts[i]) ? w->hosts[i].votes : 0;
	for (int k = 0; k < w->n; k++)
	{
		sim_host   *h = &w->hosts[(first + k) % w->n];

		h->room = margin > 0 || percent(w, 15) ? FULL : percent(w, 15) ? TIGHT : AMPLE;
		margin -= is_data(h) ? 2 * (int64_t) h->votes : 0;
	}
	(void) run_until(w, MG_STEP_ASIDE_DELAY_US + between(w, 0, 400 * MS), NULL);
	for (sim_host *h = w->hosts; h < w->hosts + w->n; h++)
		if (host_leads(h) && !h->aside.is_aside && percent(w, 40))
			host_crash(w, h, CRASH_KILL, between(w, 100 * MS, 2 * SECOND));
	settle(w, "their disks have filled");
	for (const sim_host *h = w->hosts; h < w->hosts + w->n; h++)
		w->sum.stayed_full += is_data(h) && host_works(h) && blocks_writes(w, h);
}

/* The data hosts must then serve if they are a majority, however full they are. */
static void
lose_arbitrators(world *w)
{
	int64_t		margin = 0;

	for (const sim_host *h = w->hosts; h < w->hosts + w->n; h++)
		margin += is_data(h) ? h->votes : -(int64_t) h->votes;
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
		has_arbitrator |= w->hosts[i].role == MG_ROLE_ARBITRATOR && w->hosts[i].votes > 0;
	if (!has_arbitrator || !view->keeps_votes || w->changes_rule || view->n_absent > 0 ||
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
