/*
 * test_voters.c - members that keep their votes, in cases that take too many entries for a seed.
 */
#include "cluster.h"

static void
run(world *w, int steps, int load_percent)
{
	for (int k = 0; k < steps; k++)
		world_step(w, 1000, load_percent);
}

static void
differs(world *w, int i)
{
	w->h[i].hangs = true;
	feed(w, i, &(mg_input) {.type = MG_IN_DIFFERS,.text = "a test"});
	run(w, 2000, 0);
}

/* The last seqno that the leader would order if it had delivered this many more entries. */
static mg_seqno
limit_after(const world *w, mg_seqno more)
{
	mg_node    *leader = w->h[0].node;
	mg_flow_limit limit;

	leader->delivered += more;
	leader->now_us += 2 * MG_FC_PATIENCE_US;	/* flow control waits for no other member */
	limit = mg_flow_judge(leader);
	leader->delivered -= more;
	leader->now_us -= 2 * MG_FC_PATIENCE_US;
	return limit.seqno;
}

static void
a_needed_member_that_differs_keeps_room_for_views(void **state)
{
	world	   *w = three_members(seed_of_run());

	(void) state;
	settle(w, 3);
	feed(w, 0, &(mg_input) {.type = MG_IN_QUORUM,.flags = MG_QUORUM_VOTERS});
	run(w, 400, 0);
	differs(w, 1);
	assert_int_equal(mg_node_view(w->h[0].node)->n_absent, 1);
	assert_true(limit_after(w, MG_UNCOMMITTED_HELD_MAX) > MG_UNCOMMITTED_HELD_MAX);

	differs(w, 2);
	assert_int_equal(mg_node_view(w->h[0].node)->n, 2);
	assert_true(limit_after(w, 0) > w->h[0].node->ordered);
	assert_true(limit_after(w, MG_UNCOMMITTED_HELD_MAX) <
				w->h[2].committed + MG_UNCOMMITTED_HELD_MAX);
	world_free(w);
}

/* As after a restart with a recycled log. */
static void
forget_earlier_epochs(mg_node *node)
{
	node->epochs[0] = node->epochs[node->n_epochs - 1];
	node->n_epochs = 1;
	node->log_first = node->epochs[0].first;
}

static void
data_that_no_log_can_verify_is_kept(void **state)
{
	world	   *w = three_members(seed_of_run());

	(void) state;
	settle(w, 3);
	w->h[0].cut = true;
	run(w, 20000, 5);
	assert_int_equal(mg_node_view(w->h[1].node)->n, 2);
	forget_earlier_epochs(w->h[1].node);
	forget_earlier_epochs(w->h[2].node);

	w->h[0].data_epoch = w->h[0].node->latest.epoch;
	w->h[0].log_last = w->h[0].flushed = 0;
	node_start(w, 0, w->h[0].committed, true);
	w->h[0].cut = false;
	join(w, 0, "host:101,host:102");
	for (int k = 0; k < 4000 && w->h[0].snapshots == 0; k++)
		world_step(w, 1000, 0);
	assert_int_equal(w->h[0].snapshots, 1);
	assert_true(w->h[0].nothing_lost);
	assert_true(mg_node_offer_drops_commits(w->h[0].node));
	world_free(w);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_needed_member_that_differs_keeps_room_for_views),
		cmocka_unit_test(data_that_no_log_can_verify_is_kept),
	};

	cmocka_set_test_filter(getenv("MG_TEST"));
	return cmocka_run_group_tests(tests, NULL, NULL);
}
