/*
 * A cluster of cores in one process: the network delays, reorders between
 * links and drops frames; logs flush late; every choice comes from one seed.
 *
 * Checked at every delivery: one order (the same entry at the same seqno on
 * every node), the same verdict everywhere, no gap; and at the end that every
 * submission got its outcome and that all nodes stand at the same place.
 */
#include "cluster.h"

/* A migration that makes thousands of tables. */
static void
one_transaction_reserves_as_often_as_it_likes(void **state)
{
	world	   *w = world_new(1, seed_of_run());
	const int	n = 700;
	mg_seqno	before;

	(void) state;
	bootstrap(w, 0);
	settle(w, 1);
	before = w->h[0].delivered;
	for (int k = 1; k <= n; k++)
	{
		submit_bare(w, 0, MG_WS_RESERVE, 7, (uint64_t) k);
		settle(w, 1);
	}
	assert_int_equal(w->h[0].submitted, n);	/* none was refused */
	assert_int_equal(mg_cert_reserved_count(mg_node_cert(w->h[0].node)), n);
	assert_true(mg_cert_floor(mg_node_cert(w->h[0].node)) <= before);
	submit_bare(w, 0, MG_WS_RELEASE, 7, 0);
	settle(w, 1);
	assert_int_equal(mg_cert_reserved_count(mg_node_cert(w->h[0].node)), 0);
	for (int k = 0; k < 10; k++)
	{
		submit_bare(w, 0, 0, 8, 1);
		settle(w, 1);
	}
	assert_true(mg_cert_floor(mg_node_cert(w->h[0].node)) > before + (mg_seqno) n);
	world_free(w);
}

/* Nobody can have gone on without it. */
static void
a_lone_member_that_stood_still_takes_writes_at_once(void **state)
{
	world	   *w = world_new(1, seed_of_run());

	(void) state;
	bootstrap(w, 0);
	for (int k = 0; k < 5; k++)
	{
		w->now += 30000000;
		for (int i = 0; i < 20; i++)
		{
			world_step(w, 50, 30);
			assert_int_equal(mg_node_get_state(w->h[0].node), MG_STATE_SYNCED);
		}
	}
	settle(w, 1);
	assert_true(w->h[0].passed > 0);
	world_free(w);
}

static void
three_nodes_deliver_one_order_with_the_same_verdicts(void **state)
{
	uint64_t	seed = seed_of_run();

	(void) state;
	for (int run = 0; run < 8; run++)
	{
		world	   *w = world_new(3, seed + (uint64_t) run);
		int			passed = 0,
					failed = 0;

		bootstrap(w, 0);
		join_and_wait(w, 1, 50, 20);
		join_and_wait(w, 2, 50, 20);
		for (int k = 0; k < 600; k++)
			world_step(w, run % 2 ? 20 : 5000, 30);
		settle(w, 3);
		for (int i = 0; i < 3; i++)
		{
			assert_int_equal(w->h[i].passed + w->h[i].failed, w->h[i].submitted);
			passed += w->h[i].passed;
			failed += w->h[i].failed;
		}
		assert_true(passed > 500);
		if (run % 2)
			assert_true(failed > 10);
		world_free(w);
	}
}

static void
lost_frames_only_delay(void **state)
{
	uint64_t	seed = seed_of_run() + 1000;

	(void) state;
	for (int run = 0; run < 8; run++)
	{
		world	   *w = world_new(3, seed + (uint64_t) run);

		bootstrap(w, 0);
		w->drop_percent = 10;
		join_and_wait(w, 1, 50, 10);
		join_and_wait(w, 2, 50, 10);
		for (int k = 0; k < 800; k++)
			world_step(w, 30, 20);
		settle(w, 3);
		for (int i = 0; i < 3; i++)
			assert_int_equal(w->h[i].passed + w->h[i].failed, w->h[i].submitted);
		world_free(w);
	}
}

static void
a_late_joiner_reaches_the_same_verdicts(void **state)
{
	uint64_t	seed = seed_of_run() + 2000;

	(void) state;
	for (int run = 0; run < 8; run++)
	{
		world	   *w = world_new(4, seed + (uint64_t) run);

		bootstrap(w, 0);
		join_and_wait(w, 1, 20, 20);
		join_and_wait(w, 2, 20, 20);
		for (int k = 0; k < 300; k++)
			world_step(w, 20, 30);

		/* From a copy of node 1's data, taken in the middle of the load. */
		node_start(w, 3, w->h[1].committed, true);
		for (int k = 0; k < 100; k++)
			world_step(w, 20, 30);
		join_and_wait(w, 3, 20, 30);
		for (int k = 0; k < 300; k++)
			world_step(w, 20, 30);
		settle(w, 4);
		assert_true(w->h[3].passed > 10);
		world_free(w);
	}
}

/* Its vote for the other one takes longer than that one waits before it asks again. */
static void
a_leader_that_leaves_is_followed_though_its_disk_is_slow(void **state)
{
	world	   *w = world_new(2, seed_of_run() + 500);
	int64_t		since;

	(void) state;
	bootstrap(w, 0);
	join_and_wait(w, 1, 50, 10);
	settle(w, 2);
	assert_true(w->h[0].node->leading);
	w->h[0].lag_us = 400000;
	since = w->now;
	feed(w, 0, &(mg_input) {.type = MG_IN_LEAVE});
	while (!w->h[1].node->leading)
	{
		world_step(w, 50, 0);
		assert_true(w->now - since < 950000);	/* the word to go on, and the vote */
		assert_int_equal(mg_node_get_state(w->h[1].node), MG_STATE_SYNCED);
	}
	world_free(w);
}

static void
leave_and_join_again_keeps_one_order(void **state)
{
	world	   *w = world_new(3, seed_of_run() + 3000);

	(void) state;
	bootstrap(w, 0);
	join_and_wait(w, 1, 50, 10);
	join_and_wait(w, 2, 50, 10);
	for (int leaver = 0; leaver < 3; leaver++)
	{
		for (int k = 0; k < 200; k++)
			world_step(w, 50, 20);
		feed(w, leaver, &(mg_input) {.type = MG_IN_LEAVE});
		for (int k = 0; k < 20000 && mg_node_get_state(w->h[leaver].node) != MG_STATE_OPEN; k++)
			world_step(w, 50, 20);
		assert_int_equal(mg_node_get_state(w->h[leaver].node), MG_STATE_OPEN);
		for (int k = 0; k < 200; k++)
			world_step(w, 50, 20);
		node_start(w, leaver, w->h[leaver].delivered, true);
		join_and_wait(w, leaver, 50, 20);
	}
	settle(w, 3);
	world_free(w);
}

static void
a_silent_follower_is_removed_and_comes_back(void **state)
{
	world	   *w = world_new(3, seed_of_run() + 4000);
	mg_seqno	before;

	(void) state;
	bootstrap(w, 0);
	join_and_wait(w, 1, 50, 10);
	join_and_wait(w, 2, 50, 10);
	for (int k = 0; k < 200; k++)
		world_step(w, 50, 20);
	w->h[2].cut = true;
	for (int k = 0; k < 14000; k++)
		world_step(w, 50, 5);
	assert_int_equal(mg_node_get_state(w->h[2].node), MG_STATE_NON_PRIMARY);
	before = w->h[0].delivered;
	for (int k = 0; k < 100; k++)
		world_step(w, 50, 20);
	assert_true(w->h[0].delivered > before);
	w->h[2].cut = false;
	for (int k = 0; k < 4000 && !w->h[2].evicted; k++)
		world_step(w, 50, 5);
	assert_true(w->h[2].evicted);
	node_start(w, 2, w->h[2].delivered, true);
	join_and_wait(w, 2, 50, 10);
	settle(w, 3);
	world_free(w);
}

static void
minority_delivers_nothing(void **state)
{
	world	   *w = world_new(3, seed_of_run() + 5000);
	mg_seqno	before;

	(void) state;
	bootstrap(w, 0);
	join_and_wait(w, 1, 50, 10);
	join_and_wait(w, 2, 50, 10);
	settle(w, 3);
	w->h[1].cut = w->h[2].cut = true;
	before = w->h[0].delivered;
	for (int k = 0; k < 5000; k++)
		world_step(w, 50, 20);
	assert_int_equal(w->h[0].delivered, before);
	assert_int_equal(mg_node_get_state(w->h[0].node), MG_STATE_NON_PRIMARY);
	assert_int_equal(mg_node_view(w->h[0].node)->n, 3);
	w->h[1].cut = w->h[2].cut = false;
	for (int k = 0; k < 20000 && !all_synced(w, 3); k++)
	{
		world_step(w, 50, 5);
		revive_evicted(w);
	}
	assert_true(all_synced(w, 3));
	settle(w, 3);
	world_free(w);
}

/* However much it weighs: others have built on that since. */
static void
who_comes_in_and_cannot_apply_what_was_there_leaves_again(void **state)
{
	world	   *w = world_new(2, seed_of_run() + 15000);

	(void) state;
	bootstrap(w, 0);
	for (int k = 0; k < 200; k++)
		world_step(w, 50, 20);
	w->h[1].weight = 3;
	w->h[1].refuses = true;
	node_start(w, 1, 0, true);
	join(w, 1, "host:100");
	for (int k = 0; k < 20000 && mg_node_get_state(w->h[1].node) != MG_STATE_INCONSISTENT; k++)
	{
		world_step(w, 50, 10);
		assert_int_equal(mg_node_get_state(w->h[0].node), MG_STATE_SYNCED);
	}
	assert_int_equal(mg_node_get_state(w->h[1].node), MG_STATE_INCONSISTENT);
	assert_int_equal(w->h[0].aside, 0);
	assert_int_equal(w->h[1].answers_ok, 0);
	assert_int_equal(w->h[1].answers_failed, 1);
	assert_true(w->h[1].stuck != 0 && w->h[0].stands == w->h[1].stuck);
	assert_int_equal(mg_node_view(w->h[0].node)->n, 1);
	world_free(w);
}

static void
admission_is_refused_with_a_reason(void **state)
{
	world	   *w = world_new(4, seed_of_run() + 6000);

	(void) state;
	bootstrap(w, 0);
	join_and_wait(w, 1, 50, 10);

	/* No address of anybody. */
	join(w, 2, "nonsense");
	assert_int_equal(w->h[2].answers_failed, 1);

	/* Data of no cluster. */
	node_start(w, 2, 0, false);
	join(w, 2, "host:100");
	for (int k = 0; k < 5000 && w->h[2].snapshots < 1; k++)
		world_step(w, 10, 0);
	assert_non_null(strstr(w->h[2].answer, "does not belong to any cluster"));
	assert_true(w->h[2].nothing_lost);
	assert_int_equal(mg_node_get_state(w->h[2].node), MG_STATE_JOINER);
	assert_int_equal(mg_node_offer(w->h[2].node)->n, 2);
	assert_string_equal(mg_node_offer(w->h[2].node)->members[0].sql_address, "sql:1");
	assert_string_equal(mg_node_offer(w->h[2].node)->members[1].sql_address, "sql:2");

	/* Ahead of the cluster. */
	node_start(w, 2, 15000, true);
	join(w, 2, "host:101");
	for (int k = 0; k < 5000 && w->h[2].snapshots < 2; k++)
		world_step(w, 10, 0);
	assert_non_null(strstr(w->h[2].answer, "ahead of the cluster"));
	assert_false(w->h[2].nothing_lost);

	/* What it has would do, but it wants a snapshot. */
	node_start(w, 2, 0, true);
	feed(w, 2, &(mg_input) {.type = MG_IN_JOIN,.text = "host:101",.up = true});
	for (int k = 0; k < 5000 && w->h[2].snapshots < 3; k++)
		world_step(w, 10, 0);
	assert_int_equal(w->h[2].snapshots, 3);
	assert_true(w->h[2].nothing_lost);

	/* Until it is told otherwise it is silent. */
	feed(w, 2, &(mg_input) {.type = MG_IN_LEAVE});
	run_effects(w, 2);
	assert_int_equal(mg_node_get_state(w->h[2].node), MG_STATE_OPEN);

	/* Nobody there. */
	node_start(w, 2, 0, true);
	join(w, 2, "host:999");
	for (int k = 0; k < 60000 && w->h[2].answers_failed < 3; k++)
		world_step(w, 10, 0);
	assert_non_null(strstr(w->h[2].answer, "no member"));
	assert_int_equal(mg_node_view(w->h[0].node)->n, 2);
	world_free(w);
}

static void
damaged_frames_are_refused_and_counted(void **state)
{
	world	   *w = world_new(1, seed_of_run() + 7000);
	uint8_t		garbage[300];
	mg_buf		frame = {0};
	mg_frame_header fh = {.flags = mg_release_flags(MG_RELEASE, MG_UPGRADE_ADMITS),.incarnation = 99};
	uint64_t	damaged;

	(void) state;
	bootstrap(w, 0);
	for (int k = 0; k < 2000; k++)
	{
		mg_input	in = {.type = MG_IN_RECEIVE};

		for (size_t b = 0; b < sizeof(garbage); b++)
			garbage[b] = (uint8_t) chance(w, 256);
		if (k % 2)
			mg_store_u32(garbage, MG_FRAME_MAGIC);
		in.bytes = garbage;
		in.len = chance(w, sizeof(garbage));
		feed(w, 0, &in);
	}
	run_effects(w, 0);
	assert_int_equal(mg_node_damaged(w->h[0].node), 2000);

	/* A frame that is whole, with every kind of message made of noise. */
	for (int k = 0; k < 20000; k++)
	{
		mg_input	in = {.type = MG_IN_RECEIVE};
		size_t		mark;
		size_t		len = chance(w, 200);

		mg_buf_reset(&frame);
		mg_frame_begin(&frame, &fh);
		mark = mg_msg_begin(&frame, (mg_msg_type) (1 + chance(w, MG_MSG_TYPE_COUNT - 1)));
		for (size_t b = 0; b < len; b++)
			mg_buf_put_u8(&frame, (uint8_t) chance(w, 256));
		mg_msg_end(&frame, mark);
		mg_frame_end(&frame);
		in.bytes = frame.data;
		in.len = frame.len;
		feed(w, 0, &in);
	}
	run_effects(w, 0);
	damaged = mg_node_damaged(w->h[0].node);
	assert_true(damaged > 2000);
	assert_int_equal(mg_node_get_state(w->h[0].node), MG_STATE_SYNCED);
	mg_buf_free(&frame);
	world_free(w);
}

/* The process ends and starts again: log and saved state are still there. */
/* Whatever it does with another one's key, in its own name or in that one's: it gets nowhere. */
static void
nobody_speaks_with_the_key_of_another(void **state)
{
	(void) state;
	for (int round = 0; round < 4; round++)
	{
		world	   *w = three_members_of(round < 2 ? 3 : 4, seed_of_run() + 7500 + (uint64_t) round);
		uint64_t	damaged = mg_node_damaged(w->h[0].node);

		assert_int_equal(damaged, 0);
		if (round < 2)			/* a member */
		{
			w->h[2].stolen_key = round == 0 ? "n1" : NULL;
			w->h[2].votes_only = round == 1;
		}
		else					/* one that wants to be */
		{
			w->h[3].stolen_key = round == 2 ? "n1" : NULL;
			w->h[3].votes_only = round == 3;
			join(w, 3, "host:100,host:101");
		}
		for (int k = 0; k < 3000 || (round < 2 && k < 40000 && mg_node_view(w->h[0].node)->n > 2); k++)
			world_step(w, 50, 5);
		assert_true(mg_node_damaged(w->h[0].node) > damaged);
		assert_int_equal(mg_node_get_state(w->h[0].node), MG_STATE_SYNCED);
		assert_int_equal(mg_node_view(w->h[0].node)->n, round < 2 ? 2 : 3);
		world_free(w);
	}
}

/* The table of states as a picture: what changes it must change this test too. */
static void
states_change_only_as_the_table_says(void **state)
{
	/* to:           OPEN PRIMARY JOINER JOINED SYNCED DONOR NON_PRIMARY INCONSISTENT */
	static const char *const table[MG_STATE_COUNT] = {
		[MG_STATE_OPEN] = ".x.x..xx",
		[MG_STATE_PRIMARY] = "x.xx....",
		[MG_STATE_JOINER] = "xx.x...x",
		[MG_STATE_JOINED] = "x...xxxx",
		[MG_STATE_SYNCED] = "x....xxx",
		[MG_STATE_DONOR] = "x...x.xx",
		[MG_STATE_NON_PRIMARY] = "x..xxx.x",
		[MG_STATE_INCONSISTENT] = "x.......",
	};
	static const char *const names[MG_STATE_COUNT] = {
		"OPEN", "PRIMARY", "JOINER", "JOINED", "SYNCED", "DONOR", "NON_PRIMARY", "INCONSISTENT"
	};

	(void) state;
	for (int from = 0; from < MG_STATE_COUNT; from++)
	{
		assert_string_equal(mg_node_state_name(from), names[from]);
		for (int to = 0; to < MG_STATE_COUNT; to++)
			assert_int_equal(mg_node_may_shift(from, to), table[from][to] == 'x');
	}
}

static void
flow_control_waits_for_a_slow_member_but_not_for_a_desynced_one(void **state)
{
	world	   *w = world_new(3, seed_of_run() + 12000);
	mg_seqno	behind = 0;
	mg_seqno	ordered;

	(void) state;
	w->fc_limit = 32;
	for (int i = 0; i < 3; i++)
		node_start(w, i, 0, true);
	bootstrap(w, 0);
	join_and_wait(w, 1, 50, 0);
	join_and_wait(w, 2, 50, 0);
	w->h[2].slow = true;
	for (int k = 0; k < 1000; k++)
	{
		world_step(w, 1000000, 20);
		if (w->h[0].delivered > w->h[2].committed + behind)
			behind = w->h[0].delivered - w->h[2].committed;
	}
	assert_in_range(behind, 8, 34);
	assert_true(mg_node_held_back_us(w->h[0].node) > 0);
	feed(w, 2, &(mg_input) {.type = MG_IN_DESYNC,.up = true});
	assert_int_equal(mg_node_get_state(w->h[2].node), MG_STATE_DONOR);
	for (int k = 0; k < 1000; k++)
		world_step(w, 1000000, 20);

	/* It gives somebody its data: all keep what that one will ask for. */
	assert_true(mg_node_log_needed(w->h[0].node) > 7);
	feed(w, 2, &(mg_input) {.type = MG_IN_DESYNC,.up = true,.seqno = 7});
	for (int k = 0; k < 100; k++)
		world_step(w, 1000000, 20);
	for (int i = 0; i < 3; i++)
		assert_int_equal(mg_node_log_needed(w->h[i].node), 7);
	feed(w, 2, &(mg_input) {.type = MG_IN_DESYNC,.up = true});
	for (int k = 0; k < 100; k++)
		world_step(w, 1000000, 20);
	assert_true(mg_node_log_needed(w->h[0].node) > 7);
	assert_true(w->h[0].delivered > w->h[2].committed + 100);
	assert_int_equal(mg_node_get_state(w->h[2].node), MG_STATE_DONOR);
	feed(w, 2, &(mg_input) {.type = MG_IN_DESYNC,.up = false});
	assert_int_equal(mg_node_get_state(w->h[2].node), MG_STATE_SYNCED);

	/* Back in the flow, and far behind: the others slow down and do not stop, and it comes nearer. */
	for (int k = 0; k < 100; k++)
		world_step(w, 1000000, 20);
	ordered = mg_node_ordered(w->h[0].node);
	behind = ordered - w->h[2].committed;
	assert_true(behind > 3 * w->fc_limit);
	for (int k = 0; k < 1000; k++)
		world_step(w, 1000000, 20);
	assert_true(mg_node_ordered(w->h[0].node) > ordered + 5);
	assert_true(mg_node_ordered(w->h[0].node) - w->h[2].committed < behind);
	w->h[2].slow = false;
	settle(w, 3);
	world_free(w);
}

static void
flow_control_limits_bytes_and_age_as_well(void **state)
{
	mg_seqno	most[3] = {0};
	uint64_t	most_bytes[3] = {0};
	int64_t		most_us[3] = {0};

	(void) state;
	for (int limit = 0; limit < 3; limit++)
	{
		world	   *w = world_new(3, seed_of_run() + 12500);
		mg_peer_info info;
		mg_seqno	before;

		w->fc_limit = 12000;
		w->fc_bytes = limit == 1 ? 4000 : 0;
		w->fc_age_us = limit == 2 ? 50000 : 0;
		for (int i = 0; i < 3; i++)
			node_start(w, i, 0, true);
		bootstrap(w, 0);
		join_and_wait(w, 1, 50, 0);
		join_and_wait(w, 2, 50, 0);
		w->h[2].slow = true;
		for (int k = 0; k < 1000; k++)
		{
			world_step(w, 1000000, 20);
			if (w->h[0].delivered > w->h[2].committed + most[limit])
				most[limit] = w->h[0].delivered - w->h[2].committed;
			assert_true(mg_node_peer_info(w->h[0].node, mg_node_self(w->h[2].node), &info));
			if (info.lag_bytes > most_bytes[limit])
				most_bytes[limit] = info.lag_bytes;
			if (info.lag_us > most_us[limit])
				most_us[limit] = info.lag_us;
		}
		assert_int_equal(mg_node_held_back_us(w->h[0].node) > 0, limit != 0);

		/* Who commits nothing is not waited for. */
		w->h[2].hangs = true;
		before = w->h[0].delivered;
		for (int k = 0; k < 2000; k++)
			world_step(w, 1000000, 20);
		assert_true(w->h[0].delivered > before + 200);
		w->h[2].hangs = w->h[2].slow = false;
		settle(w, 3);

		/* Followers tell each other their positions within 100 ms. */
		for (int64_t until_us = w->now + 120000; w->now < until_us;)
			world_step(w, 10, 0);
		for (int i = 0; i < 9; i++)
		{
			assert_true(mg_node_peer_info(w->h[i / 3].node, mg_node_self(w->h[i % 3].node), &info));
			assert_int_equal(info.lag_bytes, 0);
			assert_int_equal(info.lag_us, 0);
		}
		world_free(w);
	}

	/* What status says of that member is what the limits are about. */
	assert_in_range(most_bytes[1], 3000, 4500);
	assert_in_range(most_us[2], 50000, 500000);
	assert_in_range(most[1], 10, 4000 / MG_WRITESET_HEADER_BYTES);
	assert_true(most[0] > 2 * most[1] && most[0] > 2 * most[2]);
}

/* An ORDER may arrive before what it orders: that is taken when it comes, without asking anybody. */
static void
payloads_that_come_after_their_order_find_their_entries(void **state)
{
	world	   *w = world_new(3, seed_of_run() + 13000);
	mg_seqno	held;

	(void) state;
	w->fetch_us = 100000000;
	for (int i = 0; i < 3; i++)
		node_start(w, i, 0, true);
	bootstrap(w, 0);
	join_and_wait(w, 1, 50, 0);
	join_and_wait(w, 2, 50, 0);
	settle(w, 3);
	held = mg_node_held(w->h[2].node);
	for (int k = 0; k < 600; k++)
	{
		/* What node 1 says to node 2 stays on its way. */
		for (int f = 0; f < w->n_frames; f++)
			if (w->frames[f].from == 1 && w->frames[f].to == 2)
				w->frames[f].at_us += 500;
		world_step(w, 1000000, 50);
	}
	assert_true(mg_node_ordered(w->h[2].node) > mg_node_held(w->h[2].node) + 100);
	assert_in_range(mg_node_held(w->h[2].node), held, held + SLOTS * 3);
	settle(w, 3);
	for (int i = 0; i < 3; i++)
		assert_int_equal(w->h[i].passed + w->h[i].failed, w->h[i].submitted);
	world_free(w);
}

/* A node without a world: its effects are looked at by the test itself. */
typedef struct solo
{
	mg_node    *node;
	mg_effects	fx;
	mg_buf		saved;
	mg_buf		first;			/* the first entry that it appended */
	int64_t		now;
	int			snapshots;
} solo;

static void
solo_make(solo *s, mg_seqno position)
{
	mg_node_config c;
	mg_gtid		p = {.seqno = position};

	memset(&c, 0, sizeof(c));
	snprintf(c.name, sizeof(c.name), "solo");
	snprintf(c.cluster_name, sizeof(c.cluster_name), "test");
	snprintf(c.address, sizeof(c.address), "host:1");
	c.incarnation = 77;
	c.weight = 1;
	c.keepalive_us = 100000;
	c.suspect_us = 1000000;
	c.inactive_us = 5000000;
	c.resend_us = 100000;
	c.fetch_us = 10000;
	c.fc_limit = 4096;
	memset(p.uuid.bytes, 7, 16);
	mg_node_free(s->node);
	s->now += 1000000;
	s->node = mg_node_new(&c, &p, s->now);
}

static void
solo_step(solo *s, mg_input in)
{
	in.now_us = s->now;
	mg_node_step(s->node, &in, &s->fx);
	for (size_t k = 0; k < s->fx.n; k++)
	{
		const mg_effect *e = &s->fx.list[k];
		mg_buf	   *to = e->type == MG_FX_SAVE ? &s->saved : e->type == MG_FX_APPEND && s->first.len == 0 ? &s->first : NULL;

		s->snapshots += e->type == MG_FX_SNAPSHOT;
		if (to == NULL)
			continue;
		mg_buf_reset(to);
		mg_buf_put(to, s->fx.bytes.data + e->at, e->len);
	}
	mg_effects_reset(&s->fx);
}

static void
solo_free(solo *s)
{
	mg_node_free(s->node);
	mg_effects_free(&s->fx);
	mg_buf_free(&s->saved);
	mg_buf_free(&s->first);
}

static void
solo_recover(solo *s, mg_seqno seqno, uint64_t msgno, mg_seqno cert_upto)
{
	mg_entry_header h = {.type = MG_ENTRY_WRITESET,.origin = 1,.msgno = msgno,.epoch = 1,.cert_upto = cert_upto};
	mg_buf		entry = {0};

	mg_entry_encode(&entry, &h);
	mg_buf_put_u8(&entry, 0);	/* no writeset: fails everywhere */
	solo_step(s, (mg_input) {.type = MG_IN_RECOVER,.seqno = seqno,.bytes = entry.data,.len = entry.len});
	mg_buf_free(&entry);
}

static void
solo_frame(solo *s, mg_buf *frame)
{
	mg_frame_end(frame);
	solo_step(s, (mg_input) {.type = MG_IN_RECEIVE,.bytes = frame->data,.len = frame->len});
	solo_step(s, (mg_input) {.type = MG_IN_ROUND_END});
}

static void
a_bootstrap_delivers_a_long_log_at_once(void **state)
{
	solo		s = {0};
	mg_seqno	last = MG_UNCOMMITTED_MAX + 10;

	(void) state;
	solo_make(&s, 0);
	for (mg_seqno seqno = 1; seqno <= last; seqno++)
		solo_recover(&s, seqno, (UINT64_C(1) << MG_LIFE_SHIFT) + seqno, 0);
	solo_step(&s, (mg_input) {.type = MG_IN_BOOTSTRAP,.uuid = s.node->uuid,.up = true});
	assert_int_equal(mg_node_get_state(s.node), MG_STATE_JOINED);
	assert_int_equal(mg_node_delivered(s.node), last);
	solo_free(&s);
}

/* Who asks for admission takes nothing from a log that contradicts itself. */
static void
a_joiner_does_not_stumble_over_its_own_log(void **state)
{
	solo		s = {0};

	(void) state;
	solo_make(&s, 2);
	solo_recover(&s, 1, (UINT64_C(1) << MG_LIFE_SHIFT) + 1, 0);
	solo_recover(&s, 2, (UINT64_C(1) << MG_LIFE_SHIFT) + 2, 1);	/* says that 1 has passed */
	solo_step(&s, (mg_input) {.type = MG_IN_START});
	solo_step(&s, (mg_input) {.type = MG_IN_JOIN,.text = "host:2"});
	for (int k = 0; k < 300; k++)
	{
		s.now += 1000;
		solo_step(&s, (mg_input) {.type = MG_IN_TICK});
		solo_step(&s, (mg_input) {.type = MG_IN_ROUND_END});
	}
	assert_int_equal(mg_node_get_state(s.node), MG_STATE_PRIMARY);
	solo_free(&s);
}

static void
refuse(solo *s, uint64_t whom)
{
	mg_frame_header fh = {.flags = mg_release_flags(MG_RELEASE, MG_UPGRADE_ADMITS),.incarnation = 5,.member = 1,.epoch = 1};
	mg_buf		frame = {0};
	mg_view		view = {.id = 1,.epoch = 1,.n = 1};
	size_t		mark;

	view.members[0].id = 1;
	mg_frame_begin(&frame, &fh);
	mark = mg_msg_begin(&frame, MG_MSG_REFUSE);
	mg_buf_put_text(&frame, "host:2");
	mg_buf_put_text(&frame, "too old");
	mg_buf_put_text(&frame, "rebuild it");
	mg_buf_put_u8(&frame, MG_REFUSED_TOO_OLD);
	mg_buf_put_u64(&frame, whom);
	mg_view_encode(&frame, &view);
	mg_msg_end(&frame, mark);
	solo_frame(s, &frame);
	mg_buf_free(&frame);
}

/* What was said to an earlier attempt, with other data, may arrive late. */
static void
a_refusal_of_an_earlier_attempt_is_not_taken(void **state)
{
	solo		s = {0};

	(void) state;
	solo_make(&s, 2);
	solo_step(&s, (mg_input) {.type = MG_IN_JOIN,.text = "host:2"});
	refuse(&s, 76);
	assert_int_equal(mg_node_get_state(s.node), MG_STATE_PRIMARY);
	assert_int_equal(s.snapshots, 0);
	refuse(&s, 77);
	assert_int_equal(mg_node_get_state(s.node), MG_STATE_JOINER);
	assert_int_equal(s.snapshots, 1);
	assert_non_null(strstr(mg_node_reason(s.node), "state transfer"));
	assert_int_equal(mg_node_offer(s.node)->n, 1);

	/* Over: nothing more is said or done. */
	refuse(&s, 77);
	assert_int_equal(s.snapshots, 1);
	solo_free(&s);
}

static void
solo_wait(solo *s, int64_t us)
{
	for (int64_t end = s->now + us; s->now < end; s->now += 10000)
	{
		solo_step(s, (mg_input) {.type = MG_IN_TICK});
		solo_step(s, (mg_input) {.type = MG_IN_ROUND_END});
	}
}

/* A queue that is full to the last place: no epoch begins that has no room, and rounds stay short. */
static void
a_full_queue_is_worked_off_in_short_rounds(void **state)
{
	solo		s = {0};
	mg_seqno	seqno = 1;
	uint64_t	epoch;
	mg_seqno	before;
	mg_uuid		uuid;

	(void) state;
	solo_make(&s, 0);
	uuid = s.node->uuid;
	memset(&s.node->uuid, 0, sizeof(uuid));
	solo_step(&s, (mg_input) {.type = MG_IN_BOOTSTRAP,.uuid = uuid});
	solo_step(&s, (mg_input) {.type = MG_IN_ROUND_END});
	assert_int_equal(mg_node_self(s.node), 1);

	solo_make(&s, 0);
	solo_step(&s, (mg_input) {.type = MG_IN_RESTORE,.bytes = s.saved.data,.len = s.saved.len});
	solo_step(&s, (mg_input) {.type = MG_IN_RECOVER,.seqno = 1,.bytes = s.first.data,.len = s.first.len});
	while (seqno < MG_ENTRIES_MAX - 1)
	{
		seqno++;
		solo_recover(&s, seqno, (UINT64_C(1) << MG_LIFE_SHIFT) + seqno, 0);
	}
	solo_step(&s, (mg_input) {.type = MG_IN_START,.up = true});
	assert_int_equal(mg_node_get_state(s.node), MG_STATE_NON_PRIMARY);
	solo_wait(&s, 1000000);
	epoch = mg_node_epoch(s.node);
	assert_true(epoch > 1);
	assert_int_equal(mg_node_delivered(s.node), 0);
	assert_int_equal(mg_node_held(s.node), MG_ENTRIES_MAX);

	s.node->seen_epoch = epoch + 5;	/* a member has promised it */
	solo_wait(&s, 1000000);
	assert_int_equal(mg_node_epoch(s.node), epoch);

	/* What it leads with is on its disk: everything comes out, piece by piece. */
	solo_step(&s, (mg_input) {.type = MG_IN_FLUSHED,.seqno = MG_ENTRIES_MAX});
	for (int k = 0; k < 1000 && mg_node_delivered(s.node) < MG_ENTRIES_MAX; k++)
	{
		before = mg_node_delivered(s.node);
		solo_step(&s, (mg_input) {.type = MG_IN_COMMITTED,.seqno = before});
		solo_step(&s, (mg_input) {.type = MG_IN_ROUND_END});
		assert_in_range(mg_node_delivered(s.node), before + 1, before + 2 * MG_DELIVER_BATCH_MAX);
		assert_true(mg_node_delivered(s.node) == MG_ENTRIES_MAX || mg_node_wants_tick(s.node));
	}
	assert_int_equal(mg_node_delivered(s.node), MG_ENTRIES_MAX);
	solo_wait(&s, 1000000);
	assert_true(mg_node_epoch(s.node) > epoch + 5);
	solo_free(&s);
}

/* A restored backup goes on in an epoch apart from all that the history which it came from may have had. */
static void
data_of_a_cluster_never_begin_at_epoch_1_again(void **state)
{
	solo		s = {0};
	uint64_t	epoch;

	(void) state;
	for (mg_seqno position = 0; position < 10; position += 9)
	{
		solo_make(&s, position);
		solo_step(&s, (mg_input) {.type = MG_IN_BOOTSTRAP,.uuid = s.node->uuid,.up = true});
		assert_true(mg_node_epoch(s.node) >= 1024);
	}
	solo_make(&s, 0);
	solo_step(&s, (mg_input) {.type = MG_IN_BOOTSTRAP,.uuid = s.node->uuid});
	assert_true(mg_node_epoch(s.node) >= 1024);
	epoch = mg_node_epoch(s.node) + 100000;
	solo_make(&s, 9);
	s.node->config.data_epoch = epoch;
	solo_step(&s, (mg_input) {.type = MG_IN_BOOTSTRAP,.uuid = s.node->uuid,.up = true});
	assert_true(mg_node_epoch(s.node) >= epoch + 1024);
	solo_free(&s);
}

static void
data_of_a_cluster_without_its_members_is_not_bootstrapped_by_accident(void **state)
{
	solo		s = {0};

	(void) state;
	solo_make(&s, 9);
	solo_step(&s, (mg_input) {.type = MG_IN_BOOTSTRAP,.uuid = s.node->uuid});
	assert_int_equal(mg_node_get_state(s.node), MG_STATE_OPEN);
	solo_make(&s, 9);
	solo_step(&s, (mg_input) {.type = MG_IN_BOOTSTRAP,.uuid = s.node->uuid,.up = true});
	assert_int_not_equal(mg_node_get_state(s.node), MG_STATE_OPEN);
	solo_free(&s);
}

/* The state file is gone, the log is not: what it holds behind the data counts, and nothing comes in its place. */
static void
who_begins_a_cluster_without_its_identity_goes_on_behind_its_log(void **state)
{
	solo		s = {0};

	(void) state;
	solo_make(&s, 2);
	for (mg_seqno seqno = 1; seqno <= 5; seqno++)
		solo_recover(&s, seqno, (UINT64_C(1) << MG_LIFE_SHIFT) + seqno, 0);
	solo_step(&s, (mg_input) {.type = MG_IN_START,.up = true});
	assert_int_equal(mg_node_get_state(s.node), MG_STATE_OPEN);
	solo_step(&s, (mg_input) {.type = MG_IN_BOOTSTRAP,.uuid = s.node->uuid,.up = true});
	solo_step(&s, (mg_input) {.type = MG_IN_ROUND_END});
	assert_int_equal(mg_node_delivered(s.node), 5);
	assert_int_equal(mg_node_held(s.node), 6);
	assert_int_equal(s.node->generation, 0);	/* the log was neither cut nor emptied */
	solo_free(&s);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(one_transaction_reserves_as_often_as_it_likes),
		cmocka_unit_test(a_lone_member_that_stood_still_takes_writes_at_once),
		cmocka_unit_test(three_nodes_deliver_one_order_with_the_same_verdicts),
		cmocka_unit_test(lost_frames_only_delay),
		cmocka_unit_test(a_late_joiner_reaches_the_same_verdicts),
		cmocka_unit_test(a_leader_that_leaves_is_followed_though_its_disk_is_slow),
		cmocka_unit_test(leave_and_join_again_keeps_one_order),
		cmocka_unit_test(a_silent_follower_is_removed_and_comes_back),
		cmocka_unit_test(minority_delivers_nothing),
		cmocka_unit_test(who_comes_in_and_cannot_apply_what_was_there_leaves_again),
		cmocka_unit_test(admission_is_refused_with_a_reason),
		cmocka_unit_test(damaged_frames_are_refused_and_counted),
		cmocka_unit_test(nobody_speaks_with_the_key_of_another),
		cmocka_unit_test(states_change_only_as_the_table_says),
		cmocka_unit_test(flow_control_waits_for_a_slow_member_but_not_for_a_desynced_one),
		cmocka_unit_test(flow_control_limits_bytes_and_age_as_well),
		cmocka_unit_test(payloads_that_come_after_their_order_find_their_entries),
		cmocka_unit_test(a_bootstrap_delivers_a_long_log_at_once),
		cmocka_unit_test(a_joiner_does_not_stumble_over_its_own_log),
		cmocka_unit_test(a_refusal_of_an_earlier_attempt_is_not_taken),
		cmocka_unit_test(a_full_queue_is_worked_off_in_short_rounds),
		cmocka_unit_test(data_of_a_cluster_never_begin_at_epoch_1_again),
		cmocka_unit_test(data_of_a_cluster_without_its_members_is_not_bootstrapped_by_accident),
		cmocka_unit_test(who_begins_a_cluster_without_its_identity_goes_on_behind_its_log),
	};

	cmocka_set_test_filter(getenv("MG_TEST"));	/* one alone, by its name */
	return cmocka_run_group_tests(tests, NULL, NULL);
}
