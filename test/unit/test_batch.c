/*
 * test_batch.c - how the core batches orders and frames (decisions 0022 and 0128).
 */
#include "cluster.h"
#include "seed.h"

/* The leader has measured this many of its links as slow. */
static void
set_slow_links(world *w, int slow)
{
	mg_node    *leader = w->h[0].node;

	for (int i = 0; i < leader->n_peers; i++)
		if (leader->peers[i].kind == MG_PEER_MEMBER)
			leader->peers[i].line.least_us = slow-- > 0 ? MG_LINE_SLOW_US : 1;
}

/* Three idle nodes, of which node 0 leads.  Time passes only where a test says so. */
static int
begin(void **state)
{
	world	   *w = three_members(test_random());

	settle(w, 3);
	for (int k = 0; k < 20; k++)
		world_step(w, 10, 0);
	set_slow_links(w, 0);
	*state = w;
	return 0;
}

static int
end(void **state)
{
	settle(*state, 3);
	world_free(*state);
	return 0;
}

static void
end_round(world *w, int i)
{
	feed(w, i, &(mg_input) {.type = MG_IN_ROUND_END});
	run_effects(w, i);
}

static void
flush_log(world *w, int i)
{
	host	   *h = &w->h[i];

	h->flushed = h->log_last;
	feed(w, i, &(mg_input) {.type = MG_IN_FLUSHED,.seqno = h->flushed,.generation = h->generation});
}

/*
 * The node gets all frames that are in flight to it, in order, and does not end its round.  It
 * reads them this long after its clock.
 */
static void
receive_after(world *w, int to, uint64_t late_us)
{
	for (;;)
	{
		int			first = -1;
		flying		f;

		for (int k = 0; k < w->n_frames; k++)
			if (w->frames[k].to == to && (first < 0 || w->frames[k].order < w->frames[first].order))
				first = k;
		if (first < 0)
			return;
		f = w->frames[first];
		w->frames[first] = w->frames[--w->n_frames];
		feed(w, to, &(mg_input) {
			.type = MG_IN_RECEIVE,.bytes = f.bytes,.len = f.len,.offset = late_us
		});
		free(f.bytes);
	}
}

static void
receive_all(world *w, int to)
{
	receive_after(w, to, 0);
}

/* The leader orders one writeset, and gets two more before its log is flushed. */
static mg_seqno
submit_during_flush(world *w)
{
	mg_seqno	before = mg_node_ordered(w->h[0].node);

	for (int slot = 0; slot < 3; slot++)
	{
		submit(w, 0, slot, 5000);
		end_round(w, 0);
		assert_int_equal(mg_node_ordered(w->h[0].node), before + 1);
	}
	return before;
}

static void
orders_wait_for_the_flush_of_the_leader(void **state)
{
	world	   *w = *state;
	mg_seqno	before = submit_during_flush(w);

	flush_log(w, 0);
	end_round(w, 0);
	assert_int_equal(mg_node_ordered(w->h[0].node), before + 3);
}

static void
one_slow_link_of_two_leaves_the_batches(void **state)
{
	set_slow_links(*state, 1);
	(void) submit_during_flush(*state);
}

static void
orders_do_not_wait_if_a_majority_needs_a_slow_link(void **state)
{
	world	   *w = *state;
	mg_seqno	before = mg_node_ordered(w->h[0].node);

	set_slow_links(w, 2);
	for (int slot = 0; slot < 3; slot++)
	{
		submit(w, 0, slot, 5000);
		end_round(w, 0);
		assert_int_equal(mg_node_ordered(w->h[0].node), before + slot + 1);
	}
	assert_int_equal(w->h[0].flushed, before);
}

static void
a_slow_flush_delays_orders_for_a_limited_time(void **state)
{
	world	   *w = *state;
	mg_seqno	before = submit_during_flush(w);

	assert_true(mg_node_wants_tick(w->h[0].node));
	w->now += MG_GATHER_US;
	end_round(w, 0);
	assert_int_equal(mg_node_ordered(w->h[0].node), before + 3);
}

static void
a_flush_that_the_majority_has_overtaken_delays_nothing(void **state)
{
	world	   *w = *state;
	mg_seqno	before = submit_during_flush(w);

	for (int i = 1; i < 3; i++)
	{
		receive_all(w, i);
		end_round(w, i);
		flush_log(w, i);
		end_round(w, i);
	}
	receive_all(w, 0);
	end_round(w, 0);
	assert_int_equal(mg_node_ordered(w->h[0].node), before + 3);
}

static void
the_writesets_of_an_origin_stay_together(void **state)
{
	world	   *w = *state;
	mg_node    *leader = w->h[0].node;
	mg_seqno	before = mg_node_ordered(leader);
	int			changes = 0;

	for (int i = 1; i < 3; i++)
	{
		for (int slot = 0; slot < 4; slot++)
			submit(w, i, slot, 5000);
		end_round(w, i);
	}
	receive_all(w, 0);
	end_round(w, 0);
	assert_int_equal(mg_node_ordered(leader), before + 8);
	for (mg_seqno s = before + 1; s < before + 8; s++)
		changes += mg_entry_at(leader, s)->h.origin != mg_entry_at(leader, s + 1)->h.origin;
	assert_int_equal(changes, 1);
}

static void
a_peer_gets_one_frame_in_a_round(void **state)
{
	world	   *w = *state;
	mg_node    *node = w->h[1].node;
	int			frames = w->n_frames;
	int			passed = w->h[1].passed + w->h[1].failed;

	/* A payload for all, and a mark for the leader alone. */
	node->peers[mg_peer_of_member(node, mg_node_leader(node))].line.wants_mark = true;
	submit_now(w, 1);
	assert_int_equal(w->n_frames, frames + 2);
	receive_all(w, 0);
	end_round(w, 0);
	assert_int_equal(mg_node_ordered(w->h[0].node), mg_node_delivered(w->h[0].node) + 1);
	settle(w, 3);
	assert_int_equal(w->h[1].passed + w->h[1].failed, passed + 1);
	assert_int_equal(mg_node_damaged(w->h[0].node), 0);
}

/* The leader's writeset is flushed everywhere.  Returns how many followers have delivered it. */
static int
delivered_without_delay(world *w, uint16_t flags)
{
	mg_seqno	seqno = mg_node_ordered(w->h[0].node) + 1;
	int			delivered = 0;

	submit_bare(w, 0, flags, ++w->h[0].next_trx, 1);
	for (int pass = 0; pass < 2; pass++)
		for (int i = 0; i < 3; i++)
		{
			receive_all(w, i);
			end_round(w, i);
			flush_log(w, i);
			end_round(w, i);
		}
	assert_int_equal(mg_node_delivered(w->h[0].node), seqno);
	for (int i = 1; i < 3; i++)
		delivered += mg_node_delivered(w->h[i].node) == seqno;
	return delivered;
}

static void
followers_learn_of_rows_with_a_later_frame(void **state)
{
	assert_int_equal(delivered_without_delay(*state, 0), 0);
}

static void
followers_learn_of_ddl_at_once(void **state)
{
	assert_int_equal(delivered_without_delay(*state, MG_WS_STATEMENT), 2);
}

/* Returns the leader's link to its first peer. */
static mg_line *
first_line(const world *w)
{
	mg_node    *leader = w->h[0].node;
	int			i = 0;

	while (leader->peers[i].kind != MG_PEER_MEMBER)
		i++;
	return &leader->peers[i].line;
}

/* Counts the marks on that link for a second, in which the links seem to have this delay. */
static int
marks_in_a_second(world *w, int n_slow, int load_percent)
{
	int64_t		end_us = w->now + 1000000;
	int			marks = 0;

	while (w->now < end_us)
	{
		int64_t		marked_us = first_line(w)->marked_us;

		set_slow_links(w, n_slow);
		world_step(w, 5000, load_percent);
		marks += first_line(w)->marked_us != marked_us;
	}
	return marks;
}

static void
only_a_busy_link_that_seems_slow_is_measured_often(void **state)
{
	assert_in_range(marks_in_a_second(*state, 2, 0), 0, 2);
	assert_in_range(marks_in_a_second(*state, 0, 2), 0, 10);
	assert_in_range(marks_in_a_second(*state, 2, 2), 30, 60);
}

/* Each frame is delayed by 5 ms, so no sample lowers the least time. */
static void
the_least_time_rises_once_a_second(void **state)
{
	world	   *w = *state;
	int64_t		end_us;

	for (int i = 0; i < 3; i++)
		w->h[i].lag_us = 5000;
	for (int k = 0; k < 20; k++)
		world_step(w, 5000, 0);
	end_us = w->now + 3000000;
	set_slow_links(w, 2);
	while (w->now < end_us)
		world_step(w, 5000, 2);
	assert_in_range(first_line(w)->least_us, MG_LINE_SLOW_US + 1, MG_LINE_SLOW_US * 4 / 3);
}

/* The leader's round has read its clock 3 ms before it reads the echo. */
static void
an_echo_is_timed_when_it_is_read(void **state)
{
	world	   *w = *state;

	for (int i = 0; i < 3; i++)
		receive_all(w, i);
	w->now += 1000;
	first_line(w)->wants_mark = true;
	end_round(w, 0);
	for (int i = 1; i < 3; i++)
	{
		receive_all(w, i);
		end_round(w, i);
	}
	receive_after(w, 0, 3000);
	assert_int_equal(first_line(w)->rtt_us, 3001);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(orders_wait_for_the_flush_of_the_leader, begin, end),
		cmocka_unit_test_setup_teardown(one_slow_link_of_two_leaves_the_batches, begin, end),
		cmocka_unit_test_setup_teardown(orders_do_not_wait_if_a_majority_needs_a_slow_link,
										begin, end),
		cmocka_unit_test_setup_teardown(a_slow_flush_delays_orders_for_a_limited_time, begin, end),
		cmocka_unit_test_setup_teardown(a_flush_that_the_majority_has_overtaken_delays_nothing,
										begin, end),
		cmocka_unit_test_setup_teardown(the_writesets_of_an_origin_stay_together, begin, end),
		cmocka_unit_test_setup_teardown(a_peer_gets_one_frame_in_a_round, begin, end),
		cmocka_unit_test_setup_teardown(followers_learn_of_rows_with_a_later_frame, begin, end),
		cmocka_unit_test_setup_teardown(followers_learn_of_ddl_at_once, begin, end),
		cmocka_unit_test_setup_teardown(only_a_busy_link_that_seems_slow_is_measured_often,
										begin, end),
		cmocka_unit_test_setup_teardown(the_least_time_rises_once_a_second, begin, end),
		cmocka_unit_test_setup_teardown(an_echo_is_timed_when_it_is_read, begin, end),
	};

	test_seed("test_batch");
	return cmocka_run_group_tests(tests, NULL, NULL);
}
