/*
 * test_right_data.c - the last member with the right data loses its identity, while a member
 * whose data differs is still there.  Node 0 differs, node 1 is right, the others are arbitrators.
 */
#include "cluster.h"

#define SEEDS		"host:100"
#define CONFLICTS	(8 * MG_ENTRY_FAILED_MAX)

static void
run(world *w, int steps)
{
	for (int k = 0; k < steps; k++)
		world_step(w, 50, 0);
}

static world *
two_with_data(uint64_t seed, int arbitrators)
{
	world	   *w = world_new(2 + arbitrators, seed);

	bootstrap(w, 0);
	join_and_wait(w, 1, 50, 10);
	settle(w, 2);
	for (int i = 2; i < w->n; i++)
	{
		w->h[i].role = MG_ROLE_ARBITRATOR;
		node_start(w, i, 0, false);
		join_and_wait(w, i, 50, 0);
	}
	run(w, 400);
	assert_true(w->h[0].node->leading);
	return w;
}

/* It commits nothing from now on. */
static void
differs(world *w)
{
	w->h[0].hangs = true;
	feed(w, 0, &(mg_input) {.type = MG_IN_DIFFERS,.text = "a test"});
}

/* Node 1 keeps its data and nothing else.  Nobody hears it yet. */
static void
loses_its_identity(world *w)
{
	w->h[1].cut = true;
	w->h[1].log_last = w->h[1].flushed = 0;
	node_start(w, 1, w->h[1].committed, true);
	differs(w);
}

/* It asks again when it is refused, as its owner has it do. */
static void
asks_until(world *w, bool (*so) (world *w))
{
	w->h[1].cut = false;
	for (int k = 0; k < 40000 && !so(w); k++)
	{
		if (k % 200 == 0 && (mg_node_get_state(w->h[1].node) == MG_STATE_OPEN || w->h[1].node->over))
		{
			node_start(w, 1, w->h[1].committed, w->h[1].committed > 0);
			join(w, 1, SEEDS);
		}
		world_step(w, 50, 0);
	}
	assert_true(so(w));
}

static bool
is_being_taken_out(world *w)
{
	return mg_view_find_name(&w->h[0].node->latest, "n1") < 0;
}

static bool
is_taken_out(world *w)
{
	return mg_view_find_name(mg_node_view(w->h[0].node), "n1") < 0;
}

static bool
has_left(world *w)
{
	return mg_node_get_state(w->h[0].node) == MG_STATE_INCONSISTENT;
}

/* Node 1 has all that was delivered, node 0 is out, and a client commits. */
static void
goes_on(world *w)
{
	int			passed = w->h[1].passed;

	asks_until(w, has_left);
	run(w, 400);
	assert_int_equal(mg_node_get_state(w->h[1].node), MG_STATE_SYNCED);
	assert_true(mg_view_find_name(mg_node_view(w->h[1].node), "n0") < 0);
	submit_now(w, 1);
	run(w, 400);
	assert_int_equal(w->h[1].passed, passed + 1);
	assert_int_equal(w->h[1].committed, w->n_agreed);
	world_free(w);
}

static void
a_leader_that_differs_admits_the_right_data(void **state)
{
	(void) state;
	for (int arbitrators = 0; arbitrators <= 2; arbitrators++)
	{
		world	   *w = two_with_data(seed_of_run() + 31000, arbitrators);

		loses_its_identity(w);
		asks_until(w, is_taken_out);
		assert_int_equal(mg_node_view(w->h[0].node)->left_how, MG_LEFT_RESTARTED);	/* at once, not for its silence */
		goes_on(w);
	}
}

static void
the_right_data_comes_back_at_another_address(void **state)
{
	world	   *w = two_with_data(seed_of_run() + 31100, 2);

	(void) state;
	snprintf(w->h[1].address, sizeof(w->h[1].address), "host:201");
	loses_its_identity(w);
	goes_on(w);
}

static void
it_waits_with_its_whole_log_also_after_a_restart(void **state)
{
	world	   *w = two_with_data(seed_of_run() + 31200, 2);

	(void) state;
	loses_its_identity(w);
	w->h[0].unflushed = true;	/* the view is not delivered for a while */
	asks_until(w, is_being_taken_out);
	run(w, 200);
	assert_false(is_taken_out(w) || has_left(w));
	w->h[0].unflushed = false;
	asks_until(w, is_taken_out);
	w->h[1].cut = true;
	for (int life = 0; life < 2; life++)
	{
		run(w, 10000);
		assert_true(w->h[0].node->leading);
		assert_int_equal(mg_node_get_state(w->h[0].node), MG_STATE_NON_PRIMARY);
		assert_int_equal(mg_node_log_needed(w->h[0].node), 0);
		restart(w, 0);
		differs(w);
	}
	goes_on(w);
}

/* More writesets have failed than the views on the joiner's way can name. */
static void
the_joiner_gets_all_verdicts_though_nobody_writes(void **state)
{
	world	   *w = two_with_data(seed_of_run() + 31300, 2);

	(void) state;
	w->h[1].deaf = true;
	submit_bare(w, 0, 0, 100000, 7);
	run(w, 20);
	for (int k = 1; k <= CONFLICTS; k++)
		submit_bare(w, 1, 0, 100000 + (uint64_t) k, 7);
	run(w, 20);
	assert_int_equal(w->h[0].node->ordered, w->h[0].delivered + 1 + CONFLICTS);
	w->h[1].deaf = false;
	loses_its_identity(w);
	goes_on(w);
}

/* No node has the right data: that is for an operator, who is to see it. */
static void
it_waits_for_no_node_that_has_lost_its_data(void **state)
{
	world	   *w = two_with_data(seed_of_run() + 31400, 2);

	(void) state;
	w->h[1].committed = 0;
	loses_its_identity(w);
	asks_until(w, has_left);
	assert_true(w->h[1].snapshots > 0);
	world_free(w);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_leader_that_differs_admits_the_right_data),
		cmocka_unit_test(the_right_data_comes_back_at_another_address),
		cmocka_unit_test(it_waits_with_its_whole_log_also_after_a_restart),
		cmocka_unit_test(the_joiner_gets_all_verdicts_though_nobody_writes),
		cmocka_unit_test(it_waits_for_no_node_that_has_lost_its_data),
	};

	cmocka_set_test_filter(getenv("MG_TEST"));	/* one alone, by its name */
	return cmocka_run_group_tests(tests, NULL, NULL);
}
