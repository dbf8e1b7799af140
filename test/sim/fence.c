/*
 * sim/fence.c - a scene that checks the availability of fenced locks.  With --locks, it replaces
 * the faults in every fourth seed.  Its sessions are in locks.c.
 *
 * Members leave and return in quick succession, and no request may stall.  Then one member falls
 * silent, and the others must keep their locks.
 */
#include "sim/sim.h"

#define CHANGES		5
#define STALL_US	(1500 * MS) /* less than any fence */
#define CHANGE_US	(30 * SECOND)

bool
fence_is_scene(const world *w)
{
	return w->opt.locks && !w->opt.thin && w->seed % 4 == 0;
}

/* The defaults, the manual's values for several sites, or the shortest inactive timeout */
void
fence_configure(const world *w, mg_node_config *c)
{
	if (!fence_is_scene(w))
		return;
	c->suspect_us = SECOND;
	c->inactive_us = w->seed / 4 % 3 == 2 ? SECOND : 5 * SECOND;
	if (w->seed / 4 % 3 == 1)
	{
		c->wan_suspect_us = 5 * SECOND;
		c->wan_inactive_us = 15 * SECOND;
	}
}

static sim_host *
choose_host(world *w)
{
	for (int i = 0; i < w->n; i++)
		if (host_leads(&w->hosts[i]) && percent(w, 60))
			return &w->hosts[i];
	return &w->hosts[rnd(w, (uint64_t) w->n)];
}

static bool
watch(world *w)
{
	locks_check_waits(w, STALL_US);
	return false;
}

static bool
is_settled(world *w)
{
	(void) watch(w);
	for (int i = 0; i < w->n; i++)
		if (!w->hosts[i].out && (!host_works(&w->hosts[i]) || w->hosts[i].leaving))
			return false;
	return true;
}

static void
restart(world *w, sim_host *h)
{
	fault_leave(w, h);
	if (!h->leaving)
		return;
	if (!fault_run_until(w, CHANGE_US, is_settled) || !h->out)
		sim_stuck(w, "%s does not leave", h->name);
	(void) fault_run_until(w, between(w, 0, 500 * MS), watch);
	host_crash(w, h, CRASH_KILL, -1);
	h->out = false;
	h->join_us = 0;
	host_start(w, h);
	if (!fault_run_until(w, CHANGE_US, is_settled))
		sim_stuck(w, "%s does not return", h->name);
	w->sum.clean_changes++;
}

static void
silence(world *w, sim_host *h)
{
	uint32_t	others = 0;
	bool		can_lead = false;

	for (const sim_host *o = w->hosts; o < w->hosts + w->n; o++)
		if (o != h && !o->out)
		{
			others += o->weight;
			can_lead = can_lead || (o->role == MG_ROLE_DATA && o->weight > 0);
		}
	if (h->out || others <= h->weight || !can_lead)
		return;
	h->gone = true;
	fault_pause(w, h, 0);
	w->load = false;
	fault_run_for(w, w->seed / 4 % 3 == 1 ? 36 * SECOND : 13 * SECOND);
	locks_check_waits(w, STALL_US);
	w->sum.silences_survived++;
}

void
fence_run(world *w)
{
	int			first_use = percent(w, 30) ? CHANGES - 1 : 0;	/* dormant until then */

	w->lies = false;
	w->load = true;
	for (int i = 0; i < CHANGES; i++)
	{
		if (i == first_use)
			locks_start(w);
		restart(w, choose_host(w));
	}
	(void) fault_run_until(w, STALL_US + 100 * MS, watch);
	silence(w, choose_host(w));
}
