/*
 * Scenes in a healthy cluster that check how soon it recovers: a starved leader, and a shutdown
 * of all nodes at once.  Starvation is also an ordinary fault, which meets all others.
 */
#include "sim/sim.h"

#include "core/group/group.h"

#define HANDOVER_US		(5 * SECOND)
#define SLICE_US		(5 * MS)	/* a starved host runs for at least this long */
#define DELAY_US		(MG_LEAVE_DELAY_MS * MS)
#define NOTICE_US		(30 * MS)	/* an announcement reaches all members within this time */

/* One period of a starved host.  It runs for a tenth of the time, which is less than a pause. */
static void
starve_call(world *w, int a, int period_us)
{
	sim_host   *h = &w->hosts[a];
	int64_t		runs_us = period_us / 10 + SLICE_US;

	if (w->now >= h->starved_until)
		return;
	fault_pause(w, h, period_us - runs_us);
	world_call(w, period_us + between(w, 0, SLICE_US), starve_call, a, period_us);
}

void
availability_starve(world *w, sim_host *h, int64_t for_us)
{
	if (w->now < h->starved_until)
		return;
	TRACE(w, h->index, "is starved for %lld ms", (long long) (for_us / MS));
	w->sum.starved++;
	h->starved_until = w->now + for_us;
	starve_call(w, h->index, (int) between(w, w->suspect_us / 4, w->suspect_us * 2 / 5));
}

static sim_host *
leader_of(world *w)
{
	for (int i = 0; i < w->n; i++)
		if (host_leads(&w->hosts[i]))
			return &w->hosts[i];
	return NULL;
}

static const mg_view *
last_view(const world *w)
{
	return w->history[w->last_view].e.view;
}

/* Could the other data members deliver entries without this host? */
static bool
is_dispensable(const world *w, const sim_host *h)
{
	const mg_view *view = last_view(w);
	uint64_t	all = 0;
	uint64_t	others = 0;

	for (uint32_t m = 0; m < mg_view_size(view); m++)
	{
		all += view->members[m].weight;
		if (m < view->n && view->members[m].role == MG_ROLE_DATA &&
			view->members[m].id != h->identity)
			others += view->members[m].weight;
	}
	return others * 2 > all;
}

/* Does each host reach the others quickly?  A dead link between followers outlasts the faults. */
static bool
is_well_connected(const world *w)
{
	for (int i = 0; i < w->n; i++)
		for (int j = 0; j < w->n; j++)
			if (w->latency[i][j] + w->jitter_us > 5 * MS)
				return false;
	return links_are_right(w);
}

static void
end_starvation(world *w)
{
	for (int i = 0; i < w->n; i++)
		w->hosts[i].starved_until = 0;
	fault_run_for(w, w->suspect_us);
}

/* The leader stays if every host is starved alike, and is replaced once if it alone is. */
void
availability_slow_leader(world *w)
{
	sim_host   *old = leader_of(w);
	uint64_t	epoch;

	if (old == NULL || w->suspect_us < SECOND || !is_well_connected(w) ||
		!is_dispensable(w, old))
		return;
	epoch = mg_node_epoch(old->node);
	w->load = true;
	if (percent(w, 30))
	{
		int			period_us = (int) between(w, 50 * MS, 300 * MS);

		w->sum.all_starved++;
		for (int i = 0; i < w->n; i++)
		{
			w->hosts[i].starved_until = w->now + 2 * HANDOVER_US;
			world_call(w, between(w, 1, period_us), starve_call, i, period_us);
		}
		fault_run_for(w, 2 * HANDOVER_US);
		if (!host_leads(old) || mg_node_epoch(old->node) != epoch)
			sim_fail(w, "%s is replaced, although all hosts are equally slow", old->name);
	}
	else if (w->sum.starved == 0)	/* earlier transfers raise the threshold */
	{
		availability_starve(w, old, 2 * HANDOVER_US);
		fault_run_for(w, HANDOVER_US);
		if (leader_of(w) == NULL || leader_of(w) == old)
			sim_stuck(w, "%s is starved, and no other member has taken over", old->name);
		w->sum.leaders_relieved++;
		epoch = mg_node_epoch(leader_of(w)->node);
		fault_run_for(w, HANDOVER_US / 2);
		if (leader_of(w) == NULL || mg_node_epoch(leader_of(w)->node) != epoch)
			sim_fail(w, "the successor of %s has lost the leadership", old->name);
	}
	end_starvation(w);
}

/*
 * Large packets to the leader are lost, or from it, or both.  Only one of its connections has a
 * large frame to carry.  The leader must be replaced, and must not evict that follower.
 */
void
availability_large_packets(world *w)
{
	sim_host   *old = leader_of(w);
	bool		inbound = percent(w, 66);
	bool		outbound = !inbound || percent(w, 50);
	sim_host   *follower = &w->hosts[rnd(w, (uint64_t) w->n)];
	mg_member_id member = follower->identity;
	int64_t		end_us = w->now + w->inactive_us + HANDOVER_US;

	if (old == NULL || w->suspect_us < SECOND || w->inactive_us < 5 * w->suspect_us ||
		!is_well_connected(w) || !is_dispensable(w, old) || follower == old ||
		!host_works(follower) || follower->role != MG_ROLE_DATA)
		return;
	w->sum.large_packets_lost++;
	w->load = percent(w, 50);
	for (int i = 0; i < w->n; i++)
	{
		w->drops_large[i][old->index] = inbound;
		w->drops_large[old->index][i] = outbound;
	}
	while (host_leads(old) || leader_of(w) == NULL)
	{
		if (w->now >= end_us)
			sim_stuck(w, "%s loses large packets, and no other member has taken over", old->name);
		links_send_large(w, inbound ? follower->index : old->index,
						 inbound ? old->index : follower->index);
		fault_run_for(w, 50 * MS);
	}
	if (mg_view_find(last_view(w), member) < 0)
		sim_fail(w, "%s is evicted because its leader loses large packets", follower->name);
	memset(w->drops_large, 0, sizeof(w->drops_large));
}

static void
set_drained(world *w, sim_host *h, bool drained)
{
	h->drained = drained;
	if (h->running)
		host_desync(w, h);
}

/* A drained leader stays while all others are drained too, and hands over when they are not. */
void
availability_drain(world *w)
{
	sim_host   *old = leader_of(w);
	uint64_t	epoch;

	if (old == NULL || w->suspect_us < SECOND || !is_well_connected(w) || !is_dispensable(w, old))
		return;
	epoch = mg_node_epoch(old->node);
	for (int i = 0; i < w->n; i++)
		set_drained(w, &w->hosts[i], i != old->index);
	fault_run_for(w, SECOND);
	set_drained(w, old, true);
	fault_run_for(w, SECOND);
	if (mg_node_epoch(old->node) != epoch)
		sim_fail(w, "%s is replaced, although all hosts are drained", old->name);
	for (int i = 0; i < w->n; i++)
		set_drained(w, &w->hosts[i], i == old->index);
	fault_run_for(w, HANDOVER_US);
	if (leader_of(w) == NULL || leader_of(w) == old)
		sim_stuck(w, "%s is drained, and no other member has taken over", old->name);
	set_drained(w, old, false);
}

static void
shutdown_call(world *w, int a, int b)
{
	sim_host   *h = &w->hosts[a];
	mg_input	in = {.type = MG_IN_LEAVE,.peer = -1,.slot = -1,.seqno = MG_LEAVE_DELAY_MS};

	(void) b;
	TRACE(w, a, "shuts down");
	h->shuts_down = true;
	host_feed(w, h, &in);
	host_wake(w, h, 1);
}

/* A member announces its shutdown only when its own writesets are delivered. */
static bool
any_sends_large_writeset(const world *w)
{
	for (int i = 0; i < w->n; i++)
		if (w->hosts[i].running && !w->hosts[i].out && w->hosts[i].node->n_large > 0)
			return true;
	return false;
}

/*
 * All members shut down at about the same time.  None may leave, unless the transfer of a large
 * writeset outlasts the delay.  All are down afterwards.  False if the cluster has too few data
 * members for that.
 */
bool
availability_stop_all(world *w)
{
	const mg_view *view = last_view(w);
	uint32_t	members = view->n;
	int			leaders = 0;
	bool		is_late;

	for (uint32_t m = 0; m < view->n; m++)
		leaders += view->members[m].role == MG_ROLE_DATA && view->members[m].weight > 0;
	if (leaders < 2 || !is_well_connected(w))
		return false;
	w->sum.all_shut_down++;
	w->load = true;
	fault_run_for(w, between(w, 0, 300 * MS));
	w->load = false;
	for (int i = 0; i < w->n; i++)
		if (!w->hosts[i].out)
			world_call(w, between(w, 1, DELAY_US / 2), shutdown_call, i, 0);
	fault_run_for(w, DELAY_US - NOTICE_US);
	is_late = any_sends_large_writeset(w);
	fault_run_for(w, DELAY_US + NOTICE_US);
	for (int i = 0; i < w->n; i++)
	{
		sim_host   *h = &w->hosts[i];

		if (h->out)
			continue;
		if (!is_late && (!host_is(h, MG_STATE_OPEN) || last_view(w)->n != members))
			sim_fail(w, "%s has not stopped together with the others", h->name);
		host_crash(w, h, percent(w, 50) ? CRASH_KILL : CRASH_POWER, -1);
	}
	return true;
}
