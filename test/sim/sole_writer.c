/*
 * sim/sole_writer.c - the leadership follows a sole writer (core/sole_writer.h).
 *
 * In one seed of eight, only one host writes while the faults last.  Afterwards, a scene checks
 * when the leader changes, how long commits pause for that, and that the changes stop.
 */
#include "sim/sim.h"

#include "core/group/group.h"

#define FIRST_WAIT_US	(2 * SECOND)
#define NOTICE_US		(3 * SECOND)	/* the leader finds the writer within this time */
#define BUSY_RATE		70		/* entries in a second that certainly count as a load */
#define PAUSE_MAX_US	(100 * MS)
#define STINT_US		(6 * SECOND)	/* longer than the second wait, shorter than the third */
#define STINTS			4

static void
set_writer(world *w, const sim_host *writer)
{
	for (sim_host *h = w->hosts; h < w->hosts + w->n; h++)
	{
		h->only_reads = writer != NULL && h != writer;
		host_wake(w, h, 1);
	}
}

static void
tell_offers(world *w)
{
	for (sim_host *h = w->hosts; h < w->hosts + w->n; h++)
		host_desync(w, h);
}

static sim_host *
leader_of(world *w)
{
	for (sim_host *h = w->hosts; h < w->hosts + w->n; h++)
		if (host_leads(h))
			return h;
	return NULL;
}

/* Returns a follower that may lead, in the leader's segment or outside it; or NULL. */
static sim_host *
pick_follower(world *w, bool is_near)
{
	const sim_host *leader = leader_of(w);
	int			first = (int) rnd(w, (uint64_t) w->n);

	for (int k = 0; leader != NULL && k < w->n; k++)
	{
		sim_host   *h = &w->hosts[(first + k) % w->n];

		if (h != leader && host_works(h) && h->role == MG_ROLE_DATA && h->weight > 0 &&
			(h->segment == leader->segment) == is_near)
			return h;
	}
	return NULL;
}

static void
load_heavily(world *w)
{
	w->load = true;
	w->work_us = MS;
	w->think_us = 5 * MS * w->n_clients;
}

/* The writer starts early, so that the first faults can meet the transfer. */
void
sole_writer_begin(world *w)
{
	if (mg_mix64(w->seed ^ UINT64_C(0x777269746572)) % 8 != 0)
		return;
	w->follows_writer = true;
	tell_offers(w);
	set_writer(w, pick_follower(w, true));
	load_heavily(w);
	fault_run_for(w, between(w, SECOND, 4 * SECOND));
}

void
sole_writer_end(world *w)
{
	if (w->follows_writer)
		set_writer(w, NULL);
}

/* ---- the scene ---- */

/* Returns the time within which the leader would start a transfer. */
static int64_t
patience_us(const sim_host *leader)
{
	return NOTICE_US + (FIRST_WAIT_US << leader->node->sole_writer.doublings);
}

static void
expect_stay(world *w, const char *although)
{
	sim_host   *leader = leader_of(w);
	uint64_t	transfers = mg_node_writer_transfers(leader->node);

	fault_run_for(w, patience_us(leader));
	if (mg_node_writer_transfers(leader->node) != transfers)
		sim_fail(w, "%s transfers the leadership, although %s", leader->name, although);
}

static void
check_an_obstacle(world *w, sim_host *writer)
{
	sim_host   *other = pick_follower(w, true);
	sim_host   *remote = pick_follower(w, false);

	set_writer(w, writer);
	if (remote != NULL)
	{
		set_writer(w, remote);
		expect_stay(w, "the writer is in another segment");
	}
	else if (other == writer)
	{
		set_writer(w, NULL);
		expect_stay(w, "all hosts write");
	}
	else if (percent(w, 50) && leader_of(w)->node->sole_writer.member == 0)
	{
		/* A leader that had already found the writer could act before any host notices this. */
		w->cut[other->index][writer->index] = true;
		expect_stay(w, "the writer does not hear all members");
		w->cut[other->index][writer->index] = false;
	}
	else
	{
		(percent(w, 50) ? writer : leader_of(w))->refuses_following = true;
		tell_offers(w);
		expect_stay(w, "that is turned off");
	}
}

/* Does nothing in this seed justify a leader that stays, or a slow transfer? */
static bool
is_ideal(world *w)
{
	const sim_host *leader = leader_of(w);

	if (leader == NULL || w->locks != NULL || w->jitter_us > MS || w->damaging > 0 ||
		!links_are_right(w))
		return false;
	for (const sim_host *h = w->hosts; h < w->hosts + w->n; h++)
		if (h->segment != leader->segment)
			return false;
	return mg_view_size(&leader->node->latest) == leader->node->latest.n &&
		mg_node_turn(leader->node)->request.kind == MG_TURN_NONE &&
		leader->node->sole_writer.pinned_until_us == 0 && leader->node->slow_leader.transfers == 0;
}

static void
check_transfer(world *w, sim_host *writer)
{
	sim_host   *old = leader_of(w);
	uint64_t	transfers = mg_node_writer_transfers(old->node);
	int64_t		limit_us = patience_us(old) + old->node->locks.fence_us;
	int64_t		end_us = w->now + limit_us;
	uint64_t	drafts = writer->node->n_drafts;
	mg_seqno	busy_seqno = w->n_history + BUSY_RATE * (uint64_t) (limit_us / SECOND);

	set_writer(w, writer);
	while (mg_node_writer_transfers(old->node) == transfers)
	{
		if (w->now >= end_us && (w->n_history < busy_seqno || writer->node->n_drafts != drafts))
			return;
		if (w->now >= end_us)
			sim_stuck(w, "%s is the sole writer, and does not get to lead", writer->name);
		fault_run_for(w, 5 * MS);
	}
	fault_run_for(w, PAUSE_MAX_US);
	if (!host_leads(writer) || mg_node_delivered(writer->node) < writer->node->lead_start)
		sim_fail(w, "the transfer to the sole writer %s takes too long", writer->name);
	w->sum.writers_followed++;
}

static uint64_t
all_transfers(const world *w)
{
	uint64_t	n = 0;

	for (const sim_host *h = w->hosts; h < w->hosts + w->n; h++)
		n += h->running ? mg_node_writer_transfers(h->node) : 0;
	return n;
}

/* The writer keeps moving to a follower.  Only the first two waits are short enough for it. */
static void
check_flapping(world *w, uint64_t transfers_before)
{
	sim_host   *last = NULL;

	for (int stint = 0; stint < STINTS; stint++)
	{
		sim_host   *writer = pick_follower(w, true);

		last = writer != last ? writer : leader_of(w);
		set_writer(w, last);
		fault_run_for(w, STINT_US);
	}
	if (all_transfers(w) > transfers_before + 2)
		sim_fail(w, "the leadership keeps following a writer that alternates between hosts");
}

/* Returns false if this seed has no such scene. */
bool
sole_writer_scene(world *w)
{
	sim_host   *writer = w->follows_writer ? pick_follower(w, true) : NULL;
	uint64_t	transfers = all_transfers(w);

	if (writer == NULL)
		return false;
	w->reserve_percent = 0;
	tell_offers(w);
	load_heavily(w);
	if (percent(w, 30))
		check_an_obstacle(w, writer);
	else
	{
		if (is_ideal(w))
			check_transfer(w, writer);
		check_flapping(w, transfers);
	}
	set_writer(w, NULL);
	return true;
}
