/*
 * test_voters.c - members that keep their votes, in cases that seeds rarely or never reach.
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

static void
a_needed_member_that_differs_keeps_no_joiner_out(void **state)
{
	world	   *w = three_members(seed_of_run());

	(void) state;
	settle(w, 3);
	feed(w, 0, &(mg_input) {.type = MG_IN_QUORUM,.flags = MG_QUORUM_VOTERS});
	run(w, 400, 0);
	differs(w, 1);
	differs(w, 2);
	for (int k = 0; k < 10; k++)
	{
		submit_now(w, 0);
		run(w, 200, 0);
	}
	assert_int_equal(mg_node_view(w->h[0].node)->n, 2);
	assert_true(w->h[0].committed >= w->h[2].committed + 10);

	/* The leader's log is damaged, and node 1 returns with a copy of the leader's data. */
	feed(w, 0, &(mg_input) {.type = MG_IN_LOG_FIRST,.seqno = w->h[2].committed + 5});
	w->h[1].hangs = false;
	node_start(w, 1, w->h[0].committed, true);
	join(w, 1, "host:100");
	run(w, 8000, 0);
	assert_int_equal(w->h[1].snapshots, 0);
	assert_int_equal(mg_node_get_state(w->h[1].node), MG_STATE_SYNCED);
	assert_int_equal(mg_node_get_state(w->h[2].node), MG_STATE_INCONSISTENT);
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

/* ---- a member loses its identity ---- */

#define LOST	1				/* the host that loses it */
#define LATE	2				/* the host that a majority then needs */

static uint32_t
total_votes(const world *w)
{
	const mg_view *view = &w->h[0].node->latest;
	uint32_t	total = 0;

	for (uint32_t m = 0; m < mg_view_size(view); m++)
		total += view->members[m].weight;
	return total;
}

/* Returns a cluster that keeps votes.  Host 0 leads. */
static world *
voters_with_weights(int n, const uint32_t *weights)
{
	world	   *w = world_new(n, seed_of_run());

	for (int i = 0; i < n; i++)
	{
		w->h[i].weight = weights[i];
		node_start(w, i, 0, true);
	}
	bootstrap(w, 0);
	for (int i = 1; i < n; i++)
		join_and_wait(w, i, 50, 0);
	feed(w, 0, &(mg_input) {.type = MG_IN_QUORUM,.flags = MG_QUORUM_VOTERS});
	run(w, 400, 0);
	return w;
}

/* Restarts LATE as an absent member that cannot catch up until "unflushed" is cleared. */
static void
begin_slow_return(world *w)
{
	w->h[LATE].cut = true;
	run(w, 20000, 0);
	assert_int_equal(mg_node_view(w->h[0].node)->n_absent, 1);
	w->h[LATE].cut = false;
	w->h[LATE].unflushed = true;
	restart(w, LATE);
}

/* Empties the log of LOST, and runs until the leader has had time to learn of it. */
static void
lose_identity(world *w)
{
	w->h[LOST].log_last = w->h[LOST].flushed = 0;
	node_start(w, LOST, w->h[LOST].committed, true);
	join(w, LOST, "host:100,host:102");
	run(w, 3000, 0);
}

static void
expect_recovery_with_votes(world *w, uint32_t votes)
{
	for (int k = 0; k < 40000 && !all_synced(w, w->n); k++)
	{
		assert_int_equal(total_votes(w), votes);
		world_step(w, 1000, 0);
	}
	assert_true(all_synced(w, w->n));
}

/* Without the lost member's votes, host 0 would commit alone with 2 of 5. */
static void
a_lost_identity_gives_no_minority_the_quorum(void **state)
{
	world	   *w = voters_with_weights(3, (uint32_t[]) {2, 2, 1});

	(void) state;
	begin_slow_return(w);
	lose_identity(w);
	w->h[LATE].unflushed = false;
	expect_recovery_with_votes(w, 5);
	world_free(w);
}

static void
half_of_the_votes_waits_for_a_returning_member(void **state)
{
	world	   *w = voters_with_weights(4, (uint32_t[]) {1, 1, 1, 1});
	mg_member_id lost = mg_node_self(w->h[LOST].node);

	(void) state;
	begin_slow_return(w);
	lose_identity(w);
	assert_true(mg_view_find(&w->h[0].node->latest, lost) >= 0);
	w->h[LATE].unflushed = false;
	expect_recovery_with_votes(w, 4);
	world_free(w);
}

static void
half_of_the_votes_waits_for_a_first_acknowledgement(void **state)
{
	world	   *w = voters_with_weights(4, (uint32_t[]) {1, 1, 1, 1});
	mg_member_id lost = mg_node_self(w->h[LOST].node);

	(void) state;
	w->h[LATE].deaf = true;
	restart(w, LATE);
	lose_identity(w);
	assert_true(mg_view_find(&w->h[0].node->latest, lost) >= 0);
	w->h[LATE].deaf = false;
	expect_recovery_with_votes(w, 4);
	world_free(w);
}

static void
half_of_the_votes_continues_without_a_stalled_member(void **state)
{
	world	   *w = voters_with_weights(4, (uint32_t[]) {1, 1, 1, 1});

	(void) state;
	begin_slow_return(w);
	lose_identity(w);
	run(w, 20000, 0);
	assert_int_equal(mg_node_get_state(w->h[LOST].node), MG_STATE_SYNCED);
	submit_now(w, 0);
	settle(w, 2);
	assert_int_equal(w->h[0].passed, 1);
	world_free(w);
}

/* Only node 0 applies a writeset of its own.  The others have not tried yet.  Returns its seqno. */
static mg_seqno
one_of_three_applies(world *w)
{
	mg_seqno	writeset;

	settle(w, 3);
	feed(w, 0, &(mg_input) {.type = MG_IN_QUORUM,.flags = MG_QUORUM_VOTERS});
	run(w, 400, 0);
	writeset = w->n_agreed + 1;
	w->h[1].hangs = w->h[2].hangs = true;
	submit_now(w, 0);
	run(w, 400, 0);
	assert_true(w->h[0].committed >= writeset);
	return writeset;
}

static void
the_others_fail(world *w, mg_seqno writeset)
{
	w->h[1].stuck = w->h[2].stuck = writeset;
	w->h[1].hangs = w->h[2].hangs = false;
}

static void
assert_vote_awaits_node_0(world *w, mg_seqno writeset)
{
	run(w, 16000, 0);
	for (int i = 1; i < 3; i++)
	{
		mg_seqno	seqno = 0;

		assert_int_equal(w->h[i].aside + w->h[i].stands, 0);
		assert_string_equal(mg_node_vote_awaits(w->h[i].node, &seqno), "n0");
		assert_int_equal(seqno, writeset);
	}
}

static void
the_vote_waits_for_an_absent_member(void **state)
{
	(void) state;
	for (int is_evicted_first = 0; is_evicted_first < 2; is_evicted_first++)
	{
		world	   *w = three_members(seed_of_run());
		mg_seqno	writeset = one_of_three_applies(w);

		w->h[0].cut = true;
		run(w, is_evicted_first ? 16000 : 2200, 0);
		assert_int_equal(mg_node_view(w->h[1].node)->n_absent, is_evicted_first);
		the_others_fail(w, writeset);
		assert_vote_awaits_node_0(w, writeset);

		restart(w, 1);
		restart(w, 2);
		assert_vote_awaits_node_0(w, writeset);

		w->h[0].cut = false;
		restart(w, 0);
		run(w, 4000, 0);
		assert_int_equal(w->h[0].stands, writeset);
		assert_false(mg_node_differs(w->h[0].node));
		world_free(w);
	}
}

static void
an_expulsion_ends_the_wait_of_a_vote(void **state)
{
	world	   *w = three_members(seed_of_run());
	mg_seqno	writeset = one_of_three_applies(w);

	(void) state;
	feed(w, 0, &(mg_input) {.type = MG_IN_LEAVE,.up = true});	/* a clean stop */
	run(w, 2000, 0);
	w->h[0].cut = true;
	the_others_fail(w, writeset);
	assert_vote_awaits_node_0(w, writeset);
	feed(w, 2, &(mg_input) {.type = MG_IN_EXPEL,.text = "n0"});
	run(w, 2000, 0);
	assert_int_equal(w->h[1].aside, writeset);
	assert_int_equal(w->h[2].aside, writeset);
	world_free(w);
}

/* Nodes 1 and 2 restart during the wait, so neither is SYNCED.  Returns the follower. */
static int
vote_waits_after_restarts(world *w, mg_seqno writeset)
{
	w->h[0].cut = true;
	run(w, 16000, 0);
	the_others_fail(w, writeset);
	restart(w, 1);
	restart(w, 2);
	assert_vote_awaits_node_0(w, writeset);
	w->h[0].cut = false;
	return w->h[1].node->leading ? 2 : 1;
}

static void
a_state_transfer_ends_the_wait_of_a_vote(void **state)
{
	world	   *w = three_members(seed_of_run());
	mg_seqno	writeset = one_of_three_applies(w);
	int			follower = vote_waits_after_restarts(w, writeset);

	(void) state;
	node_start(w, 0, 0, false);
	join(w, 0, w->h[follower].address);
	run(w, 4000, 0);
	assert_int_equal(w->h[0].snapshots, 1);
	assert_int_equal(w->h[1].aside, writeset);
	assert_int_equal(w->h[2].aside, writeset);
	world_free(w);
}

static void
an_awaited_member_returns_without_its_identity(void **state)
{
	world	   *w = three_members(seed_of_run());
	mg_seqno	writeset = one_of_three_applies(w);
	int			follower = vote_waits_after_restarts(w, writeset);

	(void) state;
	node_start(w, 0, w->h[0].committed, true);
	join(w, 0, w->h[follower].address);
	run(w, 8000, 0);
	assert_int_equal(w->h[0].stands, writeset);
	assert_false(mg_node_differs(w->h[0].node));
	world_free(w);
}

static void
a_member_that_left_before_a_writeset_is_not_awaited(void **state)
{
	world	   *w = three_members(seed_of_run());
	mg_seqno	writeset;

	(void) state;
	settle(w, 3);
	feed(w, 0, &(mg_input) {.type = MG_IN_QUORUM,.flags = MG_QUORUM_VOTERS});
	run(w, 400, 0);
	w->h[0].cut = true;
	run(w, 16000, 0);
	writeset = w->n_agreed + 1;
	the_others_fail(w, writeset);
	submit_now(w, 1);
	run(w, 2000, 0);
	assert_int_equal(w->h[2].aside, writeset);
	world_free(w);
}

static void
one_success_suffices_after_a_restart(void **state)
{
	world	   *w = three_members(seed_of_run());
	mg_seqno	writeset = one_of_three_applies(w);

	(void) state;
	restart(w, 0);
	run(w, 4000, 0);
	assert_int_equal(mg_node_view(w->h[1].node)->members_id < writeset, true);
	the_others_fail(w, writeset);
	run(w, 2000, 0);
	assert_int_equal(w->h[0].stands, writeset);
	world_free(w);
}

/* Node 3 has no weight and has applied the writeset.  The vote waits for node 0. */
static world *
vote_waits_beside_weightless_member(mg_seqno *writeset)
{
	world	   *w = three_members_of(4, seed_of_run());

	w->h[3].node->config.weight = 0;
	join_and_wait(w, 3, 50, 0);
	*writeset = one_of_three_applies(w);
	w->h[0].cut = true;
	the_others_fail(w, *writeset);
	w->h[1].hangs = w->h[2].hangs = true;
	assert_vote_awaits_node_0(w, *writeset);
	assert_true(w->h[3].committed >= *writeset);
	return w;
}

static void
no_commit_builds_on_a_writeset_that_a_majority_failed(void **state)
{
	mg_seqno	writeset;
	world	   *w = vote_waits_beside_weightless_member(&writeset);

	(void) state;
	submit_now(w, 3);
	run(w, 2000, 0);
	assert_int_equal(mg_node_unordered(w->h[3].node), 1);

	/* Node 0 returns, but its vote is still unknown.  Only node 3 has to wait. */
	w->h[0].cut = false;
	w->h[0].hangs = true;
	w->h[0].committed = writeset - 1;
	restart(w, 0);
	run(w, 4000, 0);
	assert_int_equal(mg_node_view(w->h[1].node)->n_absent, 0);
	assert_int_equal(mg_node_unordered(w->h[3].node), 1);
	submit_now(w, 1);
	run(w, 400, 0);
	assert_int_equal(mg_node_unordered(w->h[1].node), 0);

	w->h[0].hangs = false;
	run(w, 8000, 0);
	assert_int_equal(w->h[3].stands, writeset);
	assert_int_equal(mg_node_unordered(w->h[3].node), 0);
	assert_false(mg_node_differs(w->h[3].node));
	world_free(w);
}

static void
an_open_vote_on_one_failure_delays_no_writeset(void **state)
{
	world	   *w = three_members(seed_of_run());
	mg_seqno	writeset = one_of_three_applies(w);

	(void) state;
	w->h[1].stuck = writeset;
	run(w, 2000, 0);
	assert_int_equal(w->h[0].node->n_outcomes, 0);
	assert_int_equal(w->h[1].node->stuck, writeset);
	submit_now(w, 0);
	run(w, 400, 0);
	assert_true(w->h[0].committed > writeset);
	world_free(w);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_needed_member_that_differs_keeps_room_for_views),
		cmocka_unit_test(a_needed_member_that_differs_keeps_no_joiner_out),
		cmocka_unit_test(data_that_no_log_can_verify_is_kept),
		cmocka_unit_test(a_lost_identity_gives_no_minority_the_quorum),
		cmocka_unit_test(half_of_the_votes_waits_for_a_returning_member),
		cmocka_unit_test(half_of_the_votes_waits_for_a_first_acknowledgement),
		cmocka_unit_test(half_of_the_votes_continues_without_a_stalled_member),
		cmocka_unit_test(the_vote_waits_for_an_absent_member),
		cmocka_unit_test(an_expulsion_ends_the_wait_of_a_vote),
		cmocka_unit_test(a_state_transfer_ends_the_wait_of_a_vote),
		cmocka_unit_test(an_awaited_member_returns_without_its_identity),
		cmocka_unit_test(a_member_that_left_before_a_writeset_is_not_awaited),
		cmocka_unit_test(one_success_suffices_after_a_restart),
		cmocka_unit_test(no_commit_builds_on_a_writeset_that_a_majority_failed),
		cmocka_unit_test(an_open_vote_on_one_failure_delays_no_writeset),
	};

	cmocka_set_test_filter(getenv("MG_TEST"));
	return cmocka_run_group_tests(tests, NULL, NULL);
}
