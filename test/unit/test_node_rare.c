/*
 * test_node_rare.c - what a cluster of cores (cluster.h) meets so seldom that thousands of seeds
 * of the simulator do not show it.
 */
#include "cluster.h"

/* -------------------------------------------------- what thousands of seeds do not meet */

/*
 * Slips in the core that only these find: test/sim/mutations.txt names the tests.
 * Nodes 0 and 3 have data, 1 and 2 are arbitrators, and outweigh either.
 */
static world *
two_and_two_arbitrators(uint64_t seed, uint32_t weight)
{
	world	   *w = world_new(4, seed);

	w->h[1].role = w->h[2].role = MG_ROLE_ARBITRATOR;
	w->h[3].weight = weight;
	node_start(w, 1, 0, false);
	node_start(w, 2, 0, false);
	node_start(w, 3, 0, true);
	bootstrap(w, 0);
	join_and_wait(w, 3, 50, 0);
	join(w, 1, "host:100");
	join(w, 2, "host:100");
	for (int k = 0; k < 20000 && !all_synced(w, 4); k++)
		world_step(w, 50, 0);
	assert_true(all_synced(w, 4));
	for (int k = 0; k < 400; k++)
		world_step(w, 50, 0);
	assert_true(w->h[0].node->leading);
	return w;
}

/* Node 3 hears that it is taken out, for nobody hears it; returns the seqno of that view. */
static mg_seqno
take_out_who_hears_it(world *w)
{
	mg_node    *out = w->h[3].node;

	w->h[3].muted = true;
	for (int k = 0; k < 20000 && mg_view_find(&out->latest, out->self) >= 0; k++)
		world_step(w, 50, 0);
	assert_true(mg_view_find(&out->latest, out->self) < 0 && out->self != 0);
	return out->latest.members_id;
}

/* All data members of the new view have what was delivered in it: it must not go on without them. */
static void
who_is_taken_out_does_not_lead_with_arbitrators_alone(void **state)
{
	world	   *w = two_and_two_arbitrators(seed_of_run() + 16000, 1);

	(void) state;
	(void) take_out_who_hears_it(w);
	w->h[0].cut = true;
	w->h[3].muted = false;
	for (int k = 0; k < 8000; k++)
	{
		world_step(w, 50, 0);
		assert_false(w->h[3].node->leading);
	}
	w->h[0].cut = false;
	for (int k = 0; k < 40000 && !all_synced(w, 4); k++)
	{
		world_step(w, 50, 0);
		revive_evicted(w);
	}
	assert_true(all_synced(w, 4));
	world_free(w);
}

/*
 * The data of node 0 have fallen behind the view that takes node 3 out, but it had
 * delivered that view.  Node 3 has not heard so, and asks for votes.
 */
static void
who_knows_that_a_member_is_out_does_not_vote_for_it(void **state)
{
	world	   *w = two_and_two_arbitrators(seed_of_run() + 22000, 1);
	mg_seqno	view = take_out_who_hears_it(w);

	(void) state;
	w->h[3].deaf = true;
	for (int k = 0; k < 3000; k++)
		world_step(w, 50, 0);
	assert_true(w->h[0].delivered >= view && w->h[3].delivered < view);
	w->h[0].committed = view - 1;
	for (int i = 0; i < 3; i++)
		restart(w, i);
	w->h[0].node->elect_at += 2000000;	/* the other one is faster */
	w->h[3].deaf = w->h[3].muted = false;
	for (int k = 0; k < 40000 && !all_synced(w, 4); k++)
	{
		world_step(w, 50, 0);
		assert_false(w->h[3].node->leading);
		revive_evicted(w);
	}
	assert_true(all_synced(w, 4));
	world_free(w);
}

/*
 * Node 3 is taken out, node 0 alone knows that this is agreed.  Node 3 leads all the
 * same, for a moment, and the arbitrator, without whom nobody can lead, stands for
 * what only node 3 has then.
 */
static world *
led_since_it_was_taken_out(void)
{
	world	   *w = world_new(4, seed_of_run() + 24000);
	mg_seqno	view;

	w->h[1].role = MG_ROLE_ARBITRATOR;
	w->h[1].weight = 3;
	node_start(w, 1, 0, false);
	bootstrap(w, 0);
	join_and_wait(w, 2, 50, 0);
	join_and_wait(w, 3, 50, 0);
	join(w, 1, "host:100");
	for (int k = 0; k < 20000 && !all_synced(w, 4); k++)
		world_step(w, 50, 0);
	for (int k = 0; k < 400; k++)
		world_step(w, 50, 0);
	w->h[0].unflushed = true;	/* nobody hears that node 0 has it before they are deaf */
	view = take_out_who_hears_it(w);
	for (int k = 0; k < 20; k++)
		world_step(w, 50, 0);
	w->h[2].deaf = w->h[3].deaf = true;
	w->h[0].unflushed = false;
	for (int k = 0; k < 400; k++)
	{
		w->h[1].deaf = w->h[1].deaf || mg_node_stands_for(w->h[1].node) == view;
		world_step(w, 50, 0);
	}
	assert_true(w->h[0].delivered >= view && w->h[2].delivered < view && w->h[2].log_last == view && w->h[3].delivered < view);

	w->h[0].cut = true;
	w->h[1].deaf = w->h[2].deaf = w->h[3].deaf = w->h[3].muted = false;
	for (int k = 0; k < 8000 && !w->h[3].node->leading; k++)
	{
		w->h[2].node->elect_at = w->now + 1000000;	/* the other one is faster */
		world_step(w, 50, 0);
	}
	assert_true(w->h[3].node->leading);
	w->h[2].cut = true;
	for (int k = 0; k < 400; k++)
		world_step(w, 50, 0);
	assert_true(mg_node_stands_for(w->h[1].node) > view);

	w->h[2].log_last = w->h[2].flushed = view;	/* what came last goes with its power */
	return w;
}

static void
leads_once_more(world *w)
{
	for (int k = 0; k < 40000 && !all_synced(w, 4); k++)
	{
		world_step(w, 50, 0);
		revive_evicted(w);
	}
	assert_true(all_synced(w, 4));
	world_free(w);
}

static void
who_has_led_since_it_was_taken_out_leads_once_more(void **state)
{
	world	   *w = led_since_it_was_taken_out();

	(void) state;
	for (int i = 0; i < 4; i++)
	{
		w->h[i].cut = false;
		restart(w, i);
	}
	leads_once_more(w);
}

/* It hears that it is out before anybody can vote for it, and no view tells its new address. */
static void
who_has_led_since_and_hears_that_it_is_out_leads_once_more(void **state)
{
	world	   *w = led_since_it_was_taken_out();
	const mg_node *out;

	(void) state;
	w->h[1].cut = w->h[2].cut = true;
	w->h[0].cut = w->h[3].cut = false;
	restart(w, 0);
	restart_at(w, 3, "host:303");
	out = w->h[3].node;
	for (int k = 0; k < 20000 && out->heard_delivered < out->latest.members_id; k++)
		world_step(w, 50, 0);
	assert_true(out->heard_delivered >= out->latest.members_id && mg_view_find(&out->latest, out->self) < 0);
	w->h[1].cut = w->h[2].cut = false;
	restart(w, 1);
	restart(w, 2);
	for (int k = 0; k < 20000 && !out->leading; k++)
		world_step(w, 50, 0);
	assert_true(out->leading);
	w->h[0].cut = w->h[2].cut = true;
	for (int k = 0; k < 20; k++)	/* a vote request on its way would tell the new address */
		world_step(w, 50, 0);
	w->h[2].cut = false;
	restart(w, 2);				/* it has forgotten who has asked for its vote */
	for (int k = 0; k < 4000; k++)
	{
		world_step(w, 50, 0);
		assert_true(out->leading);	/* node 2 answers without a new election */
	}
	for (int k = 0; k < 20000 && mg_node_get_state(w->h[2].node) != MG_STATE_SYNCED; k++)
		world_step(w, 50, 0);
	assert_int_equal(mg_node_get_state(w->h[2].node), MG_STATE_SYNCED);
	w->h[0].cut = false;
	leads_once_more(w);
}

/* The others have moved, all at once, and hear of each other only from it. */
static void
who_leads_once_more_tells_the_others_where_they_are(void **state)
{
	world	   *w = led_since_it_was_taken_out();

	(void) state;
	for (int i = 0; i < 4; i++)
		w->h[i].cut = false;
	restart_at(w, 0, "host:200");
	restart_at(w, 2, "host:202");
	restart(w, 1);
	restart(w, 3);
	feed(w, 3, &(mg_input) {.type = MG_IN_ADDRESSES,.text = "host:200,host:202"});
	for (int k = 0; k < 20000 && !w->h[3].node->leading; k++)
		world_step(w, 50, 0);
	assert_true(w->h[3].node->leading);
	leads_once_more(w);
}

/*
 * The one that is taken out leads, with the vote of the other one, whose log has
 * lost its end.  What is below the view that takes it out must get to that one
 * before it is delivered.
 */
static bool
leads_and_waits_for_data(uint64_t seed)
{
	world	   *w = two_and_two_arbitrators(seed, 1);
	mg_seqno	before = w->h[0].log_last;
	mg_seqno	view;
	bool		leads;

	w->h[3].muted = w->h[0].unflushed = true;
	submit_now(w, 0);
	view = take_out_who_hears_it(w);
	w->h[0].cut = true;
	w->h[3].muted = w->h[0].unflushed = false;
	for (int k = 0; k < 2000; k++)
		world_step(w, 50, 0);
	w->h[0].log_last = w->h[0].flushed = before;
	restart(w, 0);
	w->h[0].cut = false;
	w->h[3].node->peers[mg_peer_of_address(w->h[3].node, "host:100")].vouched.epoch = 0;	/* its first vote counts */
	for (int k = 0; k < 20000 && !w->h[3].node->leading && !w->h[0].node->leading; k++)
		world_step(w, 50, 0);
	leads = w->h[3].node->leading;
	if (leads)
	{
		w->h[0].cut = true;
		for (int k = 0; k < 1000; k++)
			world_step(w, 50, 0);
		assert_int_equal(w->h[3].delivered, before);
		w->h[0].cut = false;
		for (int k = 0; k < 40000 && w->h[0].delivered <= view; k++)
			world_step(w, 50, 0);
		assert_true(w->h[0].delivered > view);
	}
	world_free(w);
	return leads;
}

static void
arbitrators_do_not_agree_to_members_without_data(void **state)
{
	uint64_t	seed = seed_of_run() + 17000;
	int			met = 0;

	(void) state;
	for (int run = 0; run < 20 && met < 2; run++)
		met += leads_and_waits_for_data(seed + (uint64_t) run);
	assert_int_equal(met, 2);
}

/* The power of all others went, and with it what was in their memory only. */
static void
what_was_heard_of_and_lost_is_not_taken_for_agreed(void **state)
{
	world	   *w = three_members(seed_of_run() + 18000);
	mg_node    *hears = w->h[2].node;
	uint64_t	epoch;

	(void) state;
	settle(w, 3);
	epoch = mg_node_epoch(hears);
	hears->heard_delivered = w->h[2].log_last + 50;
	w->h[2].cut = true;
	restart(w, 0);
	restart(w, 1);
	for (int k = 0; k < 20000 && !all_synced(w, 2); k++)
		world_step(w, 50, 0);
	w->h[2].cut = false;
	for (int k = 0; k < 20000 && mg_node_epoch(hears) == epoch; k++)
		world_step(w, 50, 0);
	for (int k = 0; k < 2000; k++)
	{
		assert_true(hears->heard_delivered <= w->n_agreed);
		world_step(w, 50, 0);
	}
	assert_true(all_synced(w, 3));
	world_free(w);
}

/* Node 2 has heard from itself where it is, then it moves once more, which only the view says. */
static void
a_member_that_moves_twice_is_found(void **state)
{
	world	   *w = three_members(seed_of_run() + 23000);
	mg_node    *looks = w->h[1].node;
	mg_member_id id = mg_node_self(w->h[2].node);
	const mg_peer *p = &looks->peers[mg_peer_of_member(looks, id)];

	(void) state;
	restart_at(w, 2, "host:202");
	for (int k = 0; k < 4000 && p->told_life != 2; k++)
		world_step(w, 50, 0);
	assert_int_equal(p->told_life, 2);
	w->h[1].deaf = true;
	restart_at(w, 2, "host:302");
	assert_true(mg_node_view(w->h[0].node)->members[mg_view_find(mg_node_view(w->h[0].node), id)].life < 2);
	for (int k = 0; k < 1500 && mg_node_view(w->h[0].node)->members[mg_view_find(mg_node_view(w->h[0].node), id)].life < 3; k++)
		world_step(w, 50, 0);
	w->h[1].deaf = false;
	for (int k = 0; k < 20000 && (!all_synced(w, 3) || strcmp(p->address, "host:302") != 0); k++)
		world_step(w, 50, 0);
	assert_true(all_synced(w, 3));
	assert_string_equal(p->address, "host:302");
	settle(w, 3);
	world_free(w);
}

/* Node 2 in the view that node i has delivered. */
static const mg_member *
third_as_seen_by(world *w, int i)
{
	const mg_view *view = mg_node_view(w->h[i].node);

	return &view->members[mg_view_find_name(view, "n2")];
}

/*
 * Node 2 starts with other addresses while a leader is elected.  What is sent to the old one
 * still reaches it, and it follows before any of its requests for votes has got through.
 */
static void
third_moves_untold(world *w, const char *address)
{
	restart(w, 0);
	w->h[2].muted = true;
	snprintf(w->h[2].address, sizeof(w->h[2].address), "%s", address);
	restart(w, 2);
	for (int k = 0; k < 20000 && !mg_leader_is_there(w->h[2].node); k++)
		world_step(w, 50, 0);
	w->h[2].muted = false;
	for (int k = 0; k < 20000 && !all_synced(w, 3); k++)
		world_step(w, 50, 0);
	settle(w, 3);
	assert_int_equal(third_as_seen_by(w, 0)->life, 2);
	assert_string_equal(third_as_seen_by(w, 0)->address, "host:102");
	assert_string_equal(third_as_seen_by(w, 0)->sql_address, "sql:3");
	snprintf(w->h[2].node->config.sql_address, MG_ADDRESS_BYTES_MAX, "sql:33");
}

/* False if the old leader hears of the address first: its view then overtakes the handover. */
static bool
third_gets_to_lead(world *w)
{
	mg_node    *leader = w->h[w->h[0].node->leading ? 0 : 1].node;

	w->h[2].node->probe_us = INT64_MAX / 2; /* it does not report its address as a follower */
	leader->yields_to = mg_node_self(w->h[2].node);
	leader->yields_us = w->now + MG_YIELD_US;
	for (int k = 0; k < 1000 && !w->h[2].node->leading; k++)
		world_step(w, 50, 0);
	settle(w, 3);
	return w->h[2].node->leading;
}

static void
a_leader_puts_its_own_addresses_right(void **state)
{
	uint64_t	seed = seed_of_run() + 23100;
	world	   *w;

	(void) state;
	for (int run = 0;; run++)
	{
		assert_true(run < 200);
		w = three_members_of(4, seed + (uint64_t) run);
		third_moves_untold(w, "host:202");
		if (third_gets_to_lead(w))
			break;
		world_free(w);
	}
	assert_string_equal(third_as_seen_by(w, 0)->address, "host:202");
	assert_string_equal(third_as_seen_by(w, 0)->sql_address, "sql:33");
	join_and_wait(w, 3, 50, 0);
	world_free(w);
}

static void
a_server_address_that_is_told_late_gets_into_the_view(void **state)
{
	world	   *w = three_members(seed_of_run() + 23200);

	(void) state;
	third_moves_untold(w, "host:102");
	for (int k = 0; k < 6000 && strcmp(third_as_seen_by(w, 0)->sql_address, "sql:33") != 0; k++)
		world_step(w, 50, 0);
	assert_string_equal(third_as_seen_by(w, 0)->sql_address, "sql:33");
	world_free(w);
}

static void
the_log_is_kept_for_who_is_coming_in(void **state)
{
	world	   *w = world_new(2, seed_of_run() + 19000);
	int			met = 0;

	(void) state;
	bootstrap(w, 0);
	for (int k = 0; k < 1000; k++)
		world_step(w, 50, 30);
	join(w, 1, "host:100");
	for (int k = 0; k < 20000 && mg_node_get_state(w->h[1].node) != MG_STATE_SYNCED; k++)
	{
		world_step(w, 50, 5);
		if (mg_node_get_state(w->h[1].node) != MG_STATE_JOINER)
			continue;
		assert_true(mg_node_log_needed(w->h[0].node) <= mg_node_held(w->h[1].node));
		met += mg_node_held(w->h[1].node) + 100 < w->h[0].committed;
	}
	assert_true(met > 10);
	assert_int_equal(mg_node_get_state(w->h[1].node), MG_STATE_SYNCED);
	world_free(w);
}

/* A learner loses its leader, and another one admits it: it goes on where it was. */
static void
a_learner_keeps_what_it_has_got_over_a_change_of_leader(void **state)
{
	world	   *w = world_new(4, seed_of_run() + 25000);
	mg_seqno	got;

	(void) state;
	bootstrap(w, 0);
	join_and_wait(w, 1, 50, 0);
	join_and_wait(w, 2, 50, 0);
	for (int k = 0; k < 2000; k++)
		world_step(w, 50, 30);
	join(w, 3, "host:100");
	for (int k = 0; k < 20000 && mg_node_held(w->h[3].node) < 500; k++)
		world_step(w, 50, 0);
	got = mg_node_held(w->h[3].node);
	assert_int_equal(mg_node_get_state(w->h[3].node), MG_STATE_JOINER);
	w->h[0].cut = true;
	for (int k = 0; k < 20000 && mg_node_get_state(w->h[3].node) != MG_STATE_SYNCED; k++)
	{
		world_step(w, 50, 2);
		assert_true(mg_node_held(w->h[3].node) >= got);
	}
	assert_int_equal(mg_node_get_state(w->h[3].node), MG_STATE_SYNCED);
	assert_int_equal(w->h[3].emptied, 1);
	assert_false(w->h[3].evicted);
	w->h[0].cut = false;
	settle(w, 4);
	world_free(w);
}

/* Entries that conflict, and leaders that end before, while and after they admit it: verdicts are compared in agree(). */
static void
a_learner_that_has_had_several_leaders_judges_as_all_do(void **state)
{
	uint64_t	seed = seed_of_run() + 26000;
	int			kept = 0;

	(void) state;
	for (int run = 0; run < 12; run++)
	{
		world	   *w = world_new(4, seed + (uint64_t) run);
		int			cut = -1;

		bootstrap(w, 0);
		join_and_wait(w, 1, 15, 10);
		join_and_wait(w, 2, 15, 10);
		for (int k = 0; k < 1500; k++)
			world_step(w, 15, 15);
		join(w, 3, "host:100,host:101,host:102");
		for (int k = 0; k < 60000 && mg_node_get_state(w->h[3].node) != MG_STATE_SYNCED; k++)
		{
			world_step(w, 15, 8);
			revive_evicted(w);
			if (chance(w, 400) == 0 && cut >= 0 && mg_node_get_state(w->h[cut].node) != MG_STATE_SYNCED)
			{
				w->h[cut].cut = false;
				cut = -1;
			}
			for (int i = 0; i < 3 && cut < 0 && all_synced(w, 3); i++)
				if (w->h[i].node->leading && chance(w, 300) == 0)
					w->h[cut = i].cut = true;
			kept += w->h[3].node->again && mg_node_get_state(w->h[3].node) == MG_STATE_JOINED;
		}
		if (cut >= 0)
			w->h[cut].cut = false;
		assert_int_equal(mg_node_get_state(w->h[3].node), MG_STATE_SYNCED);
		settle(w, 4);
		world_free(w);
	}
	assert_true(kept > 0);
}

/* It has ordered that what it has applied is set aside, and hears the other one no more. */
static void
a_leader_that_will_differ_takes_out_nobody(void **state)
{
	world	   *w = two_and_two_arbitrators(seed_of_run() + 20000, 2);
	mg_node    *leader = w->h[0].node;
	mg_member_id right = mg_node_self(w->h[3].node);

	(void) state;
	w->h[3].refuses = true;
	submit_now(w, 0);
	for (int k = 0; k < 2000 && leader->ordered_outcome == 0; k++)
		world_step(w, 50, 0);
	assert_true(leader->ordered_outcome > leader->delivered);
	w->h[3].cut = true;
	for (int k = 0; k < 16000; k++)
	{
		world_step(w, 50, 0);
		assert_true(mg_view_find(&leader->latest, right) >= 0);
	}
	w->h[3].cut = false;
	for (int k = 0; k < 20000 && mg_node_get_state(leader) != MG_STATE_INCONSISTENT; k++)
		world_step(w, 50, 0);
	assert_int_equal(mg_node_get_state(leader), MG_STATE_INCONSISTENT);
	for (int k = 0; k < 20000 && mg_node_get_state(w->h[3].node) != MG_STATE_SYNCED; k++)
		world_step(w, 50, 0);
	assert_int_equal(mg_node_get_state(w->h[3].node), MG_STATE_SYNCED);
	world_free(w);
}

/* The leader's data differs, and the other one is asked to leave: it is the last that has the right data. */
static void
whose_data_differs_leaves_first(void **state)
{
	world	   *w = two_and_two_arbitrators(seed_of_run() + 27000, 2);
	mg_node    *leader = w->h[0].node;
	mg_node    *right = w->h[3].node;

	(void) state;
	feed(w, 3, &(mg_input) {.type = MG_IN_LEAVE});
	feed(w, 0, &(mg_input) {.type = MG_IN_DIFFERS,.text = "a test"});
	for (int k = 0; k < 20000 && (mg_node_self(leader) != 0 || mg_node_self(right) != 0); k++)
	{
		world_step(w, 50, 0);
		assert_true(mg_node_self(right) != 0 || mg_node_self(leader) == 0);
	}
	assert_int_equal(mg_node_get_state(leader), MG_STATE_INCONSISTENT);
	assert_int_equal(mg_node_get_state(right), MG_STATE_OPEN);
	assert_true(mg_view_find(&right->latest, mg_node_self(leader)) < 0);

	restart(w, 3);				/* it left as the last: the cluster is where it is */
	for (int k = 0; k < 20000 && mg_node_get_state(w->h[3].node) != MG_STATE_SYNCED; k++)
		world_step(w, 50, 0);
	assert_int_equal(mg_node_get_state(w->h[3].node), MG_STATE_SYNCED);
	world_free(w);
}

/* It has started again and heard the leader alone. */
static void
a_leader_hands_over_to_who_has_just_started_again(void **state)
{
	world	   *w = two_and_two_arbitrators(seed_of_run() + 27500, 1);

	(void) state;
	for (int i = 0; i < MG_PEERS_MAX; i++)
		if (w->h[3].node->peers[i].role == MG_ROLE_ARBITRATOR)
			w->h[3].node->peers[i].spoke = false;
	feed(w, 0, &(mg_input) {.type = MG_IN_LEAVE});
	for (int k = 0; k < 20000 && mg_node_self(w->h[0].node) != 0; k++)
		world_step(w, 50, 0);
	assert_int_equal(mg_node_get_state(w->h[0].node), MG_STATE_OPEN);
	assert_true(w->h[3].node->leading);
	world_free(w);
}

/*
 * Two members, and a view that takes one out: both must agree.  That one's data has
 * fallen behind a view from before its time, which does not name it either.
 */
static void
a_view_from_before_its_time_takes_nobody_out(void **state)
{
	world	   *w = world_new(2, seed_of_run() + 28000);
	mg_node    *out = w->h[1].node;
	mg_seqno	view;

	(void) state;
	bootstrap(w, 0);
	join_and_wait(w, 1, 50, 10);
	settle(w, 2);
	feed(w, 1, &(mg_input) {.type = MG_IN_LEAVE});
	for (int k = 0; k < 4000 && mg_view_find(&out->latest, out->self) >= 0; k++)
	{
		world_step(w, 50, 0);
		w->h[1].muted = w->h[1].muted || w->h[0].node->latest.n == 1;
	}
	view = out->latest.members_id;
	assert_true(out->self != 0 && mg_view_find(&out->latest, out->self) < 0 && w->h[0].delivered < view);
	assert_int_equal(w->h[1].log_first, 1);

	w->h[1].committed = 0;
	w->h[1].muted = false;
	restart(w, 0);
	restart(w, 1);
	for (int k = 0; k < 20000 && w->h[0].delivered < view; k++)
		world_step(w, 50, 0);
	assert_true(w->h[0].delivered >= view);
	world_free(w);
}

static void
what_a_crash_can_take_back_is_not_given_for_applied(void **state)
{
	world	   *w = world_new(2, seed_of_run() + 21000);

	(void) state;
	w->h[0].weight = 2;
	node_start(w, 0, 0, true);
	bootstrap(w, 0);
	join_and_wait(w, 1, 50, 0);
	for (int k = 0; k < 400; k++)
		world_step(w, 50, 0);
	w->h[0].unstored = w->h[1].refuses = true;
	submit_now(w, 0);
	for (int k = 0; k < 2000; k++)
		world_step(w, 50, 0);
	assert_true(w->h[1].stuck != 0 && w->h[0].committed >= w->h[1].stuck);
	assert_int_equal(w->h[0].aside + w->h[0].stands, 0);
	w->h[0].unstored = false;
	for (int k = 0; k < 2000 && w->h[0].stands == 0; k++)
		world_step(w, 50, 0);
	assert_int_equal(w->h[0].stands, w->h[1].stuck);
	world_free(w);
}

/* Of the effects that wait to be carried out. */
static int
refusals(const host *h)
{
	int			n = 0;

	for (size_t k = 0; k < h->fx.n; k++)
		n += h->fx.list[k].type == MG_FX_REFUSED;
	return n;
}

/* The second answer would be another transaction's, which has the slot by then. */
static void
who_gives_up_half_way_gets_one_answer(void **state)
{
	world	   *w = world_new(1, seed_of_run() + 29000);
	const char	piece[100] = "";
	mg_input	begin = {.type = MG_IN_SUBMIT,.bytes = piece,.len = sizeof(piece),.total = 1000};

	(void) state;
	bootstrap(w, 0);
	for (int leaves = 0; leaves < 2; leaves++)
	{
		feed(w, 0, &begin);
		assert_int_equal(refusals(&w->h[0]), 0);
		if (leaves)
			feed(w, 0, &(mg_input) {.type = MG_IN_LEAVE});
		feed(w, 0, &(mg_input) {.type = MG_IN_SUBMIT_VOID});
		feed(w, 0, &(mg_input) {.type = MG_IN_SUBMIT_VOID});
		assert_int_equal(refusals(&w->h[0]), 1);
		run_effects(w, 0);
	}
	world_free(w);
}

/* What nobody waits for would be lost with a refusal. */
static void
a_node_says_when_it_takes_no_more(void **state)
{
	world	   *w = world_new(1, seed_of_run() + 30000);
	int			n = 0;

	(void) state;
	assert_false(mg_node_takes_submissions(w->h[0].node));
	bootstrap(w, 0);
	for (; mg_node_takes_submissions(w->h[0].node); n++)
		submit_bare(w, 0, MG_WS_RELEASE, 7, 0);
	assert_true(n > 1000);
	assert_int_equal(refusals(&w->h[0]), 0);
	submit_bare(w, 0, MG_WS_RELEASE, 7, 0);
	assert_int_equal(refusals(&w->h[0]), 1);
	world_free(w);
}

/* One that is still behind counts for the majority: it has to be taken out before it falls silent. */
static void
who_leaves_while_it_catches_up_stops_nobody(void **state)
{
	world	   *w = world_new(2, seed_of_run() + 31000);
	mg_node    *leaver = w->h[1].node;

	(void) state;
	bootstrap(w, 0);
	for (int k = 0; k < 400; k++)
		world_step(w, 50, 20);
	w->h[1].slow = true;
	join(w, 1, "host:100");
	for (int k = 0; k < 20000 && (leaver->self == 0 || leaver->view.n < 2 || leaver->view.members[1].weight == 0); k++)
		world_step(w, 50, 5);
	assert_int_equal(mg_node_get_state(leaver), MG_STATE_JOINED);
	feed(w, 1, &(mg_input) {.type = MG_IN_LEAVE});
	for (int k = 0; k < 8000; k++)
	{
		world_step(w, 50, 5);
		assert_int_equal(mg_node_get_state(w->h[0].node), MG_STATE_SYNCED);
	}
	assert_int_equal(mg_node_get_state(leaver), MG_STATE_OPEN);
	assert_int_equal(w->h[1].answers_ok, 1);
	assert_int_equal(mg_node_view(w->h[0].node)->n, 1);
	world_free(w);
}

/* They may never come back: an operator who is not told would wait for ever. */
static void
who_is_to_leave_and_loses_the_others_says_so(void **state)
{
	(void) state;
	for (int leaver = 0; leaver < 2; leaver++)
	{
		world	   *w = world_new(2, seed_of_run() + 32000);
		int			answers;

		bootstrap(w, 0);
		join_and_wait(w, 1, 50, 10);
		settle(w, 2);
		answers = w->h[leaver].answers_ok;
		w->h[1 - leaver].cut = true;
		feed(w, leaver, &(mg_input) {.type = MG_IN_LEAVE});
		for (int k = 0; k < 8000; k++)
			world_step(w, 50, 0);
		assert_int_equal(mg_node_get_state(w->h[leaver].node), MG_STATE_NON_PRIMARY);
		assert_int_equal(w->h[leaver].answers_failed, 1);

		feed(w, leaver, &(mg_input) {.type = MG_IN_LEAVE});
		run_effects(w, leaver);
		assert_int_equal(mg_node_get_state(w->h[leaver].node), MG_STATE_OPEN);
		assert_int_equal(w->h[leaver].answers_ok, answers + 1);
		world_free(w);
	}
}

/* One that is shown to the others before it is ordered. */
static void
submit_draft(world *w, int i, int slot, uint32_t event)
{
	host	   *h = &w->h[i];
	size_t		len = MG_WRITESET_HEADER_BYTES + event;
	uint8_t    *bytes = mg_alloc(len);
	mg_writeset_header hd = {.last_seen = h->committed,.trx_id = ++h->next_trx,.n_events = 1,.events_len = event};
	mg_input	in = {.type = MG_IN_SUBMIT,.slot = slot,.bytes = bytes,.len = len,.total = len,.last_seen = h->committed};

	bytes[MG_WRITESET_HEADER_BYTES] = MG_EVENT_MESSAGE;
	mg_store_u32(bytes + MG_WRITESET_HEADER_BYTES + 1, event - MG_EVENT_HEADER_BYTES);
	mg_writeset_header_encode(&hd, mg_crc32c(mg_writeset_crc_begin(&hd), bytes + MG_WRITESET_HEADER_BYTES, event), bytes);
	h->busy[slot] = true;
	h->submitted++;
	feed(w, i, &in);
	mg_free(bytes);
}

/* What the node has to commit before it is level with the others may wait for the locks of what it was about to show them. */
static void
a_draft_gets_its_verdict_though_its_node_cannot_catch_up(void **state)
{
	(void) state;
	for (int i = 0; i < 3; i++)
	{
		world	   *w = world_new(3, seed_of_run() + 33000);
		host	   *h = &w->h[i];

		w->draft_bytes = 500;
		node_start(w, 0, 0, true);
		node_start(w, 1, 0, true);
		node_start(w, 2, 0, true);
		bootstrap(w, 0);
		join_and_wait(w, 1, 50, 0);
		join_and_wait(w, 2, 50, 0);
		settle(w, 3);
		h->hangs = true;
		submit_now(w, (i + 1) % 3);
		for (int k = 0; k < 200; k++)
			world_step(w, 50, 0);
		assert_true(h->committed < h->delivered);
		for (int k = 0; k < 3; k++)
			w->h[k].cut = true;
		submit_draft(w, i, 1, 1000);
		for (int k = 0; k < 8000; k++)
			world_step(w, 50, 0);
		assert_int_equal(mg_node_get_state(h->node), MG_STATE_NON_PRIMARY);
		assert_true(h->busy[1]);
		for (int k = 0; k < 3; k++)
			w->h[k].cut = false;
		for (int k = 0; k < 20000 && h->busy[1]; k++)
			world_step(w, 50, 0);
		assert_int_equal(h->passed, 1);
		assert_true(h->committed < h->delivered);
		world_free(w);
	}
}

/* A writeset of this size fits into one message, and outweighs all other frames of a test. */
#define MEDIUM_BYTES	100000

/* Node 0 leads.  Node 1 has sent no bytes yet. */
static world *
leader_and_origin(uint64_t seed, uint8_t segment, uint32_t draft_bytes)
{
	world	   *w = world_new(2, seed);

	w->draft_bytes = draft_bytes;
	w->h[1].segment = segment;
	node_start(w, 1, 0, true);
	bootstrap(w, 0);
	join_and_wait(w, 1, 50, 0);
	settle(w, 2);
	w->h[1].bytes_sent = 0;
	return w;
}

static void
a_draft_is_repeated_only_for_a_leader_that_has_dropped_it(void **state)
{
	(void) state;
	for (int variant = 0; variant < 4; variant++)
	{
		world	   *w = leader_and_origin(seed_of_run() + 34000, (uint8_t) (variant / 2), 500);
		host	   *h = &w->h[1];
		bool		is_dropped = variant % 2 != 0;

		w->holds_drafts = true;
		submit_draft(w, 1, 1, MEDIUM_BYTES);
		for (int k = 0; k < 1000 && !h->node->uploads[0].asked; k++)
			world_step(w, 50, 0);
		assert_true(h->node->uploads[0].asked && w->h[0].node->leading);
		if (is_dropped)
			mg_shown_drop(w->h[0].node, mg_peer_of_member(w->h[0].node, mg_node_self(h->node)));
		feed(w, 1, &(mg_input) {.type = MG_IN_SUBMIT_GO,.slot = 1});
		settle(w, 2);
		assert_int_equal(h->passed, 1);
		assert_int_equal(h->bytes_sent / MEDIUM_BYTES, is_dropped ? 2 : 1);
		world_free(w);
	}
}

/* An urgent draft becomes a message before the leader has answered. */
static void
an_urgent_draft_is_not_repeated_for_a_distant_leader(void **state)
{
	world	   *w = leader_and_origin(seed_of_run() + 34250, 1, 500);
	host	   *h = &w->h[1];

	(void) state;
	h->lag_us = 20000;
	submit_draft(w, 1, 1, MEDIUM_BYTES);
	world_step(w, 50, 0);
	assert_int_equal(h->bytes_sent / MEDIUM_BYTES, 1);
	feed(w, 1, &(mg_input) {.type = MG_IN_SUBMIT_GO,.slot = 1,.up = true});
	settle(w, 2);
	assert_int_equal(h->passed, 1);
	assert_int_equal(h->bytes_sent / MEDIUM_BYTES, 1);
	world_free(w);
}

/* The payload is in transit for longer than resend_us, and a mark queues up behind it. */
static void
a_payload_is_not_repeated_while_the_leader_delays_it(void **state)
{
	world	   *w = leader_and_origin(seed_of_run() + 34500, 1, 0);
	host	   *h = &w->h[1];
	mg_node    *leader = w->h[0].node;
	uint32_t	fc_limit = leader->config.fc_limit;
	const mg_origin *origin;

	(void) state;
	w->h[0].lag_us = 20000;
	h->lag_us = 2 * h->node->config.resend_us;
	submit_draft(w, 1, 1, MEDIUM_BYTES);
	world_step(w, 50, 0);
	h->lag_us = 0;
	leader->config.fc_limit = 1;	/* the next writeset holds back all others */
	w->h[0].unflushed = true;
	submit_now(w, 0);
	origin = mg_origin_find(leader, mg_node_self(h->node));
	for (int k = 0, waited = 0; k < 1000 && waited < 20; k++)
	{
		world_step(w, 50, 0);
		waited += mg_origin_next_to_order(leader, origin) != NULL;
	}
	assert_non_null(mg_origin_next_to_order(leader, origin));
	leader->config.fc_limit = fc_limit;
	w->h[0].unflushed = false;
	settle(w, 2);
	assert_int_equal(h->passed, 1);
	assert_int_equal(h->bytes_sent / MEDIUM_BYTES, 1);
	world_free(w);
}

/* Drains the leader until the other data member leads, and returns how long that took. */
static int64_t
transfer_leadership(world *w, int from, int to)
{
	int64_t		start_us;

	for (int k = 0; k < 5000; k++)	/* a leader leaves two seconds between its transfers */
		world_step(w, 50, 0);
	assert_true(w->h[from].node->leading);
	start_us = w->now;
	feed(w, from, &(mg_input) {.type = MG_IN_DESYNC,.flags = 1});
	for (int k = 0; k < 4000 && !w->h[to].node->leading; k++)
		world_step(w, 50, 0);
	assert_true(w->h[to].node->leading);
	feed(w, from, &(mg_input) {.type = MG_IN_DESYNC});
	return w->now - start_us;
}

/* Node 0 remembers acknowledgements of the arbitrators, and misses their restart. */
static void
restarted_arbitrators_do_not_delay_a_transfer(void **state)
{
	world	   *w = two_and_two_arbitrators(seed_of_run() + 35000, 1);

	(void) state;
	(void) transfer_leadership(w, 0, 3);
	for (int k = 0; k < 400; k++)
		world_step(w, 50, 0);
	w->h[0].deaf = true;
	restart(w, 1);
	restart(w, 2);
	for (int k = 0; k < 1500 && !all_synced(w, 4); k++)
		world_step(w, 50, 0);
	assert_true(all_synced(w, 4));
	w->h[0].deaf = false;
	assert_in_range(transfer_leadership(w, 3, 0), 0, MG_ELECT_RETRY_US / 2);
	world_free(w);
}

/* The arbitrator is asked for its vote before it asks for votes itself. */
static void
an_arbitrator_that_lost_its_promise_elects_nobody(void **state)
{
	world	   *w = two_and_two_arbitrators(seed_of_run() + 36000, 1);
	host	   *h = &w->h[1];
	size_t		old_len = h->saved_len;
	uint8_t    *old = memcpy(malloc(old_len), h->saved, old_len);
	uint64_t	epoch;

	(void) state;
	(void) transfer_leadership(w, 0, 3);
	(void) transfer_leadership(w, 3, 0);
	for (int k = 0; k < 400; k++)
		world_step(w, 50, 0);
	epoch = mg_node_epoch(w->h[0].node);
	h->cut = w->h[3].cut = true;
	for (int k = 0; k < 4000; k++)
		world_step(w, 50, 0);
	free(h->saved);
	h->saved = old;
	h->saved_len = old_len;
	restart(w, 1);
	h->node->elect_at = INT64_MAX;
	h->cut = false;
	for (int k = 0; k < 4000 && !h->evicted; k++)
		world_step(w, 50, 0);
	assert_non_null(strstr(mg_node_reason(h->node), "rolled back"));
	assert_int_equal(mg_node_epoch(w->h[0].node), epoch);
	world_free(w);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(who_is_taken_out_does_not_lead_with_arbitrators_alone),
		cmocka_unit_test(who_knows_that_a_member_is_out_does_not_vote_for_it),
		cmocka_unit_test(who_has_led_since_it_was_taken_out_leads_once_more),
		cmocka_unit_test(who_has_led_since_and_hears_that_it_is_out_leads_once_more),
		cmocka_unit_test(who_leads_once_more_tells_the_others_where_they_are),
		cmocka_unit_test(arbitrators_do_not_agree_to_members_without_data),
		cmocka_unit_test(what_was_heard_of_and_lost_is_not_taken_for_agreed),
		cmocka_unit_test(a_member_that_moves_twice_is_found),
		cmocka_unit_test(a_leader_puts_its_own_addresses_right),
		cmocka_unit_test(a_server_address_that_is_told_late_gets_into_the_view),
		cmocka_unit_test(the_log_is_kept_for_who_is_coming_in),
		cmocka_unit_test(a_learner_keeps_what_it_has_got_over_a_change_of_leader),
		cmocka_unit_test(a_learner_that_has_had_several_leaders_judges_as_all_do),
		cmocka_unit_test(a_leader_that_will_differ_takes_out_nobody),
		cmocka_unit_test(whose_data_differs_leaves_first),
		cmocka_unit_test(a_leader_hands_over_to_who_has_just_started_again),
		cmocka_unit_test(a_view_from_before_its_time_takes_nobody_out),
		cmocka_unit_test(what_a_crash_can_take_back_is_not_given_for_applied),
		cmocka_unit_test(who_gives_up_half_way_gets_one_answer),
		cmocka_unit_test(a_node_says_when_it_takes_no_more),
		cmocka_unit_test(who_leaves_while_it_catches_up_stops_nobody),
		cmocka_unit_test(who_is_to_leave_and_loses_the_others_says_so),
		cmocka_unit_test(a_draft_gets_its_verdict_though_its_node_cannot_catch_up),
		cmocka_unit_test(a_draft_is_repeated_only_for_a_leader_that_has_dropped_it),
		cmocka_unit_test(an_urgent_draft_is_not_repeated_for_a_distant_leader),
		cmocka_unit_test(a_payload_is_not_repeated_while_the_leader_delays_it),
		cmocka_unit_test(restarted_arbitrators_do_not_delay_a_transfer),
		cmocka_unit_test(an_arbitrator_that_lost_its_promise_elects_nobody),
	};

	cmocka_set_test_filter(getenv("MG_TEST"));	/* one alone, by its name */
	return cmocka_run_group_tests(tests, NULL, NULL);
}
