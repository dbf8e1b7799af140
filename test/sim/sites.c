/*
 * sim/sites.c - with --sites, a cluster of 2+1 or 3+2 hosts with the manual's timeouts for several
 * sites.  Scenes replace the faults, and check where the leader is and how often it changes.
 * Readers hold leases throughout, as in any other run.
 */
#include "sim/sim.h"

#include "core/group/group.h"

#define MAIN			1		/* the segments */
#define REMOTE			2
#define FAILOVER_US		(2500 * MS) /* half of the timeout between sites */
#define RETURN_US		(60 * SECOND)
#define STEADY_US		(12 * SECOND)	/* more than two waits for a return */

void
sites_scenario(world *w)
{
	int64_t		way_us = between(w, 2 * MS, 40 * MS);
	int			shift = (int) rnd(w, 5);

	rules_begin(w);
	w->now = SECOND;
	w->n = percent(w, 70) ? 3 : 5;
	memset(w->uuid.bytes, 7, sizeof(w->uuid.bytes));
	w->n_rows = ROWS_MAX;
	w->n_clients = 1;
	w->think_us = 300 * MS;
	w->work_us = w->flush_us = MS;
	w->apply_us = w->jitter_us = 200;
	w->tick_us = 4 * MS;
	w->suspect_us = SECOND;
	w->inactive_us = 5 * SECOND;
	w->fc_limit = 4096;
	w->has_voters = true;
	for (int i = 0; i < w->n; i++)
	{
		host_init(w, i);
		w->hosts[i].role = MG_ROLE_DATA;
		w->hosts[i].weight = 1;
		w->hosts[i].quorum = MG_QUORUM_VOTERS;
		w->hosts[i].segment = (i + shift) % w->n <= w->n / 2 ? MAIN : REMOTE;
	}
	for (int i = 0; i < w->n; i++)
		for (int j = 0; j < w->n; j++)
			w->latency[i][j] = w->hosts[i].segment != w->hosts[j].segment ? way_us : 200;
	reads_begin(w);
}

void
sites_configure(const world *w, mg_node_config *c)
{
	if (!w->opt.sites)
		return;
	c->wan_suspect_us = 5 * SECOND;
	c->wan_inactive_us = 15 * SECOND;
}

static sim_host *
leader_of(world *w)
{
	for (sim_host *h = w->hosts; h < w->hosts + w->n; h++)
		if (!h->gone && host_leads(h))
			return h;
	return NULL;
}

static bool
has_leader(world *w)
{
	return leader_of(w) != NULL;
}

static bool
remote_site_leads(world *w)
{
	return has_leader(w) && leader_of(w)->segment == REMOTE;
}

static bool
is_settled(world *w)
{
	for (int i = 0; i < w->n; i++)
		if (!host_works(&w->hosts[i]))
			return false;
	return has_leader(w) && leader_of(w)->segment == MAIN;
}

static sim_host *
settle(world *w)
{
	fault_run_for(w, SECOND);
	if (!fault_run_until(w, RETURN_US, is_settled))
		sim_stuck(w, "the leadership does not return to the main site");
	fault_run_for(w, SECOND);
	if (!is_settled(w))
		sim_fail(w, "the leadership does not stay at the main site");
	return leader_of(w);
}

static void
expect_no_election(world *w, int64_t for_us, const char *scene)
{
	sim_host   *leader = leader_of(w);
	uint64_t	epoch = mg_node_epoch(leader->node);

	fault_run_for(w, for_us);
	if (!host_leads(leader) || mg_node_epoch(leader->node) != epoch)
		sim_fail(w, "%s loses the leadership %s", leader->name, scene);
}

/* Under load, a remote member can have the longest log, and must then win. */
static void
leader_falls_silent(world *w)
{
	sim_host   *old;

	w->load = percent(w, 50);
	old = settle(w);
	old->gone = true;
	fault_pause(w, old, 0);
	if (!fault_run_until(w, FAILOVER_US, has_leader))
		sim_fail(w, "the failure of %s is not detected as fast as within one site", old->name);
	if (!w->load && remote_site_leads(w))
		sim_fail(w, "the remote site has won the election");
	w->load = true;
	fault_run_for(w, between(w, 0, 3 * SECOND));
	old->gone = false;
	fault_resume(w, old->index, 0);
}

static void
set_drained(world *w, sim_host *h, bool drained)
{
	h->drained = drained;
	host_desync(w, h);
}

static void
main_site_is_drained(world *w)
{
	sim_host   *old = settle(w);

	set_drained(w, old, true);
	fault_run_for(w, 3 * SECOND);
	if (!is_settled(w) || host_leads(old))
		sim_fail(w, "%s is drained, and has not handed over within its site", old->name);
	for (sim_host *h = w->hosts; h < w->hosts + w->n; h++)
		set_drained(w, h, h->segment == MAIN);
	if (!fault_run_until(w, RETURN_US, remote_site_leads))
		sim_stuck(w, "a drained site keeps the leadership");
	expect_no_election(w, STEADY_US, "to a drained site");

	/* The only member of the main site that is not drained answers slowly. */
	if (w->latency[old->index][leader_of(w)->index] < 15 * MS)
	{
		availability_starve(w, old, STEADY_US);
		set_drained(w, old, false);
		expect_no_election(w, STEADY_US, "to a starved member");
	}
	for (sim_host *h = w->hosts; h < w->hosts + w->n; h++)
		set_drained(w, h, false);
}

/* The remote site still hears the leader, so it does not believe the leader's neighbor. */
static void
neighbor_is_cut_from_leader(world *w)
{
	sim_host   *leader = settle(w);
	sim_host   *h = w->hosts;

	while (h == leader || h->segment != MAIN)
		h++;
	w->cut[leader->index][h->index] = true;
	expect_no_election(w, 3 * SECOND, "although only one member misses it");
	w->cut[leader->index][h->index] = false;
}

static void
member_changes_segment(world *w)
{
	sim_host   *leader = settle(w);
	sim_host   *h = w->hosts;
	const mg_view *view;

	while (h->segment != REMOTE)
		h++;
	host_crash(w, h, CRASH_KILL, -1);
	h->segment = REMOTE + 1;
	host_start(w, h);
	(void) settle(w);
	view = mg_node_view(leader->node);
	if (view->members[mg_view_find_name(view, h->name)].segment != h->segment)
		sim_fail(w, "the view still has the old segment of %s", h->name);
}

void
sites_run(world *w)
{
	leader_falls_silent(w);
	main_site_is_drained(w);
	neighbor_is_cut_from_leader(w);
	if (w->n == 3)				/* with a relay, thin.c would object until the view is right */
		member_changes_segment(w);
	(void) settle(w);
	expect_no_election(w, STEADY_US, "in a healthy cluster");
}
