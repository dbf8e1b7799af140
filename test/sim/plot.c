/*
 * Plots: accidents that hurt only when they meet in one order.
 *
 * Faults that come each by itself rarely meet like that, so a plot arranges the
 * first ones and leaves the rest to chance: how long, in which way, and what else
 * the seed does meanwhile.
 */
#include "sim/sim.h"

/* ------------------------------------------------- those who are ahead get hurt */

/* The leader falls, the victim has lost the end of its log. */
static void
lagging_ends(world *w, int lagging, int victim)
{
	sim_host   *v = &w->hosts[victim];
	int64_t		long_us = between(w, w->suspect_us, 2 * w->inactive_us);

	if (!w->faults)
		return;
	for (int i = 0; i < w->n; i++)
		if (i != lagging && i != victim && host_leads(&w->hosts[i]))
			host_crash(w, &w->hosts[i], (crash_kind) rnd(w, 3), long_us);
	if (v->running && percent(w, 70) && v->log.last >= v->log.first && !v->destroyed && check_may_miss(w, v))
	{
		mg_seqno	back = rnd(w, 4);

		fault_spoil(w, v, v->log.last - back >= v->log.first ? v->log.last - back : v->log.last);
	}
	host_crash(w, v, percent(w, 50) ? CRASH_POWER : (crash_kind) rnd(w, 2), between(w, 5 * MS, 300 * MS));
	if (w->hosts[lagging].paused)
		fault_resume(w, lagging, 0);
	else
		fault_mend_network(w, w->partition, 0);
}

static void
cut_off(world *w, int a, bool to, bool from)
{
	for (int i = 0; i < w->n; i++)
	{
		w->cut[i][a] = w->cut[i][a] || (to && i != a);
		w->cut[a][i] = w->cut[a][i] || (from && i != a);
	}
	w->stirred_us = w->now;
}

/* Somebody falls behind, and must not win when those who are ahead fall. */
static void
lagging(world *w, int lags, int victim)
{
	TRACE(w, -1, "a plot: n%d falls behind, n%d is the victim", lags, victim);
	if (percent(w, 50))
		fault_pause(w, &w->hosts[lags], 0);
	else
	{
		cut_off(w, lags, true, true);
		w->partition++;
	}
	world_call(w, between(w, 5 * MS, 800 * MS), lagging_ends, lags, victim);
}

/* --------------------------------------------------- long and old, short and new */

static void
tail_ends(world *w, int old, int paused)
{
	if (!w->faults)
		return;
	for (int i = 0; i < w->n; i++)
		if (i != old && host_leads(&w->hosts[i]) && percent(w, 80))
			host_crash(w, &w->hosts[i], (crash_kind) rnd(w, 3), between(w, w->suspect_us, 2 * w->inactive_us));
	fault_mend_network(w, w->partition, 0);
	if (paused >= 0)
		world_call(w, between(w, 1, 3 * w->suspect_us), fault_resume, paused, 0);
}

static void
tail_pauses(world *w, int a, int b)
{
	(void) b;
	if (w->faults)
		fault_pause(w, &w->hosts[a], 0);
}

/*
 * The leader goes on writing where few hear it, the others elect one, who has
 * written little when it falls: a long log of an old epoch meets a short one of a
 * new epoch.  One of the few stands still with what it has not flushed yet.
 */
static void
tail(world *w, int old)
{
	bool		few[HOSTS_MAX] = {false};
	int			with = (int) rnd(w, (uint64_t) ((w->n + 1) / 2));
	int			paused = -1;

	few[old] = true;
	for (int k = 0; k < with; k++)
	{
		int			i = (int) rnd(w, (uint64_t) w->n);

		few[i] = true;
		if (i != old && percent(w, 50))
			paused = i;
	}
	TRACE(w, -1, "a plot: n%d goes on with few", old);
	for (int i = 0; i < w->n; i++)
		for (int j = 0; j < w->n; j++)
			if (few[i] != few[j])
				w->cut[i][j] = true;
	w->stirred_us = w->now;
	w->partition++;
	if (paused >= 0)
		world_call(w, between(w, 1, 60 * MS), tail_pauses, paused, 0);
	world_call(w, w->suspect_us + between(w, 50 * MS, 700 * MS), tail_ends, old, paused);
}

/* ------------------------------------------------------------ what memory has lost */

static void
memory_ends(world *w, int keeps, int b)
{
	(void) b;
	if (!w->faults)
		return;
	for (int i = 0; i < w->n; i++)
		if (i != keeps)
			host_crash(w, &w->hosts[i], CRASH_POWER, between(w, 5 * MS, 400 * MS));
	fault_mend_network(w, w->partition, 0);
}

static void
memory_comes_back(world *w, int keeps, int b)
{
	(void) b;
	if (!w->faults)
		return;
	fault_mend_network(w, w->partition, 0);
	world_call(w, spread(w, 100, 30 * MS), memory_ends, keeps, 0);
}

/*
 * One hears that entries were delivered, and does not get them: from its peers,
 * cut off from the leader, or from the leader, as it has just come back.  Then the
 * power of all others goes, and what was in their memory only.
 */
static void
memory(world *w, int keeps, int leader)
{
	if (percent(w, 50))
	{
		TRACE(w, -1, "a plot: n%d is cut off, and comes back when the power of the others goes", keeps);
		cut_off(w, keeps, true, true);
		w->partition++;
		world_call(w, between(w, 5 * MS, w->suspect_us), memory_comes_back, keeps, 0);
		return;
	}
	TRACE(w, -1, "a plot: n%d does not hear the leader, then the power of the others goes", keeps);
	w->cut[leader][keeps] = true;
	w->stirred_us = w->now;
	w->partition++;
	world_call(w, between(w, 2 * MS, 250 * MS), memory_ends, keeps, 0);
}

/* ------------------------------------------------------- taken out, and it knows it */

static void
unheard_ends(world *w, int victim, int b)
{
	(void) b;
	if (!w->faults)
		return;
	for (int i = 0; i < w->n; i++)
		if (i != victim && host_leads(&w->hosts[i]))
			host_crash(w, &w->hosts[i], (crash_kind) rnd(w, 3), between(w, w->suspect_us, 2 * w->inactive_us));
	fault_mend_network(w, w->partition, 0);
}

/* One that hears all and is heard by nobody is taken out of the view; then the leader falls. */
static void
unheard(world *w, int victim)
{
	TRACE(w, -1, "a plot: n%d is not heard, until it is taken out", victim);
	cut_off(w, victim, false, true);
	w->partition++;
	world_call(w, w->inactive_us + between(w, 0, 600 * MS), unheard_ends, victim, 0);
}

/*
 * A leader delivers the view that takes a silent member out, and is alone from
 * that moment on: it may go on until it notices.  The one that it has taken out is
 * heard again by the others.
 */
void
plot_taken_out(world *w, sim_host *h)
{
	if (!w->faults || w->unlucky == 0 || !percent(w, 60))
		return;
	TRACE(w, h->index, "is cut off when it has taken a member out");
	memset(w->cut, 0, sizeof(w->cut));
	cut_off(w, h->index, true, true);
	world_call(w, between(w, w->suspect_us, 4 * w->suspect_us), fault_mend_network, ++w->partition, 0);
}

/* Somebody leads whom the newest view takes out: those who are in it fall now. */
void
plot_taken_out_leads(world *w, const sim_host *h)
{
	if (!w->faults || !percent(w, 60))
		return;
	for (int i = 0; i < w->n; i++)
		if (i != h->index && w->hosts[i].role == MG_ROLE_DATA)
			host_crash(w, &w->hosts[i], (crash_kind) rnd(w, 3), between(w, w->suspect_us, 2 * w->inactive_us));
}

void
plot_begin(world *w)
{
	int			leader = -1;
	int			one = (int) rnd(w, (uint64_t) w->n);
	int			victim = (one + 1 + (int) rnd(w, (uint64_t) w->n - 1)) % w->n;

	for (int i = 0; i < w->n; i++)
		if (host_leads(&w->hosts[i]))
			leader = i;
	for (int i = 0; i < w->n; i++)
		if (w->hosts[one].role == MG_ROLE_ARBITRATOR && i != leader && w->hosts[i].role == MG_ROLE_DATA && percent(w, 60))
			one = i;			/* who holds data is missed more */
	if (leader < 0 || one == leader || one == victim || !w->hosts[one].running || w->hosts[one].paused)
		return;
	w->sum.plots++;
	switch (rnd(w, w->volatile_percent > 0 ? 6 : 4))
	{
		case 0:
			if (victim != leader)
				lagging(w, one, victim);
			break;
		case 1:
		case 2:
			tail(w, leader);
			break;
		case 3:
			unheard(w, one);
			break;
		case 4:
		case 5:
			memory(w, one, leader);
			break;
	}
}

/* A view that takes a node in is in its log, or in its leader's: either may end there. */
void
plot_taken_in(world *w, sim_host *h)
{
	if (!w->faults || !percent(w, w->unlucky) || h->crash_after >= 0)
		return;
	h->crash_after = (int) rnd(w, 20);
	h->crash_how = (crash_kind) rnd(w, 3);
	h->restart_in_us = spread(w, 20 * MS, 3 * SECOND);
}

/* A copy of a member's data has gone on elsewhere, by an operator's word, and comes back. */
void
plot_from_elsewhere(world *w, sim_host *h)
{
	const sim_host *from = &w->hosts[rnd(w, (uint64_t) w->n)];

	if (h->running || !h->store.empty || from == h || from->role != MG_ROLE_DATA || from->store.orphan ||
		from->store.durable == 0 || w->n_history == 0 || !percent(w, 50))
		return;

	/* A bootstrap leaves out 1,024 epochs, so that the cluster's next elections do not count up to its own. */
	store_set(&h->store, from->store.durable_rows, from->store.durable,
			  w->history[w->n_history].e.h.epoch + 1024 + rnd(w, 40000));
	h->store.orphan = 1;
	TRACE(w, h->index, "gets data that have gone another way, at seqno %llu", (unsigned long long) h->store.committed);
}
