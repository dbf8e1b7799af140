/*
 * test_partner.c - what a commit costs when only a quorum takes part at once (core/partner).
 *
 * Frames take one step here, and a log is flushed only when its node asks for that.
 */
#include "cluster.h"
#include "seed.h"

#define STEP_US		INT64_C(100)
#define ZONES_US	INT64_C(750)	/* a step between availability zones */
#define BATCH_US	INT64_C(10000)
#define SECOND_US	INT64_C(1000000)
#define FAST_US		(10 * STEP_US)	/* a commit that waits for no timer */
#define COMMITS		200
#define KEYS		(UINT64_C(1) << 40)

static struct
{
	world	   *w;
	int64_t		step_us;
	bool		reads;			/* all nodes want leases */
	uint64_t	ticket;
	int			flushes;
	struct
	{
		int64_t		takes_us;
		int64_t		done_us;	/* of the flush in progress, or 0 */
		mg_seqno	seqno;
	}			disks[NODES];
}			t;

static void
run_disk(int i)
{
	host	   *h = &t.w->h[i];

	if (t.disks[i].done_us == 0 && h->flush_wanted > h->flushed)
	{
		t.disks[i].done_us = t.w->now + t.disks[i].takes_us;
		t.disks[i].seqno = h->log_last;
		t.flushes++;
	}
	if (t.disks[i].done_us == 0 || t.w->now < t.disks[i].done_us || h->unflushed)
		return;
	t.disks[i].done_us = 0;
	h->flushed = t.disks[i].seqno;
	feed(t.w, i,
		 &(mg_input) {.type = MG_IN_FLUSHED,.seqno = h->flushed,.generation = h->generation});
}

static void
step(void)
{
	world	   *w = t.w;

	w->now += t.step_us;
	for (const flying *f = w->frames; f < w->frames + w->n_frames; f++)
	{
		feed(w, f->to, &(mg_input) {.type = MG_IN_RECEIVE,.bytes = f->bytes,.len = f->len});
		free(f->bytes);
	}
	w->n_frames = 0;
	for (int i = 0; i < w->n; i++)
	{
		run_disk(i);
		w->h[i].committed = w->h[i].delivered;
		feed(w, i, &(mg_input) {.type = MG_IN_COMMITTED,.seqno = w->h[i].committed});
		if (t.reads)
			feed(w, i, &(mg_input) {.type = MG_IN_READ,.seqno = t.ticket,.up = true});
		feed(w, i, &(mg_input) {.type = MG_IN_TICK});
		feed(w, i, &(mg_input) {.type = MG_IN_ROUND_END});
		run_effects(w, i);
	}
}

static void
run_for(int64_t us)
{
	for (int64_t end_us = t.w->now + us; t.w->now < end_us;)
		step();
}

/* Returns how long the client waits. */
static int64_t
commit(int origin)
{
	int64_t		start_us = t.w->now;

	submit(t.w, origin, 0, KEYS);
	while (t.w->h[origin].busy[0])
	{
		step();
		assert_true(t.w->now - start_us < 100 * BATCH_US);
	}
	return t.w->now - start_us;
}

/* Returns how many of the commits were slow.  An origin of -1 stands for each node in turn. */
static int
commit_many(int origin)
{
	int			slow = 0;

	for (int k = 0; k < COMMITS; k++)
	{
		int64_t		us = commit(origin >= 0 ? origin : k % t.w->n);

		assert_in_range(us, 0, BATCH_US + 2 * FAST_US);
		slow += us > FAST_US;
	}
	return slow;
}

/* Node 0 leads, and the cluster is busy. */
static void
begin(int n)
{
	memset(&t, 0, sizeof(t));
	t.step_us = STEP_US;
	t.w = world_new(n, test_random());
	t.w->batch_us = BATCH_US;
	for (int i = 0; i < n; i++)
	{
		node_start(t.w, i, 0, true);
		t.w->h[i].ws_flags = MG_WS_UPGRADED;	/* as in every writeset of a transaction */
	}
	bootstrap(t.w, 0);
	for (int i = 1; i < n; i++)
		join_and_wait(t.w, i, KEYS, 0);
	run_for(120 * BATCH_US);	/* each link is measured again */
	(void) commit_many(-1);
	(void) commit_many(-1);
	t.flushes = 0;
}

static void
end(void)
{
	for (int i = 0; i < t.w->n; i++)
	{
		assert_int_equal(mg_node_damaged(t.w->h[i].node), 0);
		t.w->h[i].cut = t.w->h[i].unflushed = false;
	}
	settle(t.w, t.w->n);
	world_free(t.w);
}

/* Three frames between the origin and the leader, two for each further partner, and the batches. */
static void
only_a_majority_takes_part_at_once(void **state)
{
	(void) state;
	for (int n = 3; n <= NODES; n++)
		for (int origin = -1; origin <= 1; origin++)
		{
			int			majority = n / 2 + 1;
			uint64_t	frames;

			begin(n);
			frames = t.w->orders;
			assert_int_equal(commit_many(origin), 0);
			assert_in_range(t.flushes, majority * COMMITS, majority * COMMITS + COMMITS / 4);
			assert_in_range(t.w->orders - frames, 0, 2 * majority * COMMITS);
			end();
		}
}

static void
the_others_follow_within_two_intervals(void **state)
{
	(void) state;
	begin(NODES);
	(void) commit_many(1);
	run_for(2 * BATCH_US + FAST_US);
	for (int i = 0; i < NODES; i++)
	{
		assert_int_equal(t.w->h[i].delivered, t.w->h[1].delivered);
		assert_int_equal(t.w->h[i].flushed, t.w->h[1].delivered);
	}
	end();
}

static void
an_isolated_commit_reaches_all_nodes_at_once(void **state)
{
	(void) state;
	begin(3);
	run_for(BATCH_US);
	(void) commit(1);
	assert_int_equal(t.w->h[2].flushed, t.w->h[1].delivered);
	end();
}

static void
a_waiting_session_does_not_wait_for_the_batch(void **state)
{
	(void) state;
	begin(3);
	for (int k = 0; k < COMMITS; k++)
	{
		int			origin = k % 3;
		int			reader = (origin + 1 + k % 2) % 3;

		for (int more = k % 40; more >= 0; more--)
			(void) commit(origin);
		feed(t.w, reader, &(mg_input) {.type = MG_IN_AWAITED,.seqno = t.w->h[origin].delivered});
		run_for(FAST_US);
		assert_int_equal(t.w->h[reader].delivered, t.w->h[origin].delivered);
	}
	end();
}

static void
holders_of_leases_confirm_without_a_flush(void **state)
{
	(void) state;
	begin(NODES);
	t.reads = true;
	t.ticket = 1;
	run_for(10 * BATCH_US);
	t.flushes = 0;
	assert_int_equal(commit_many(1), 0);
	assert_in_range(t.flushes, 3 * COMMITS, 3 * COMMITS + COMMITS / 4);
	for (int i = 2; i < NODES; i++)
	{
		assert_true(mg_node_reads(t.w->h[i].node).lease_until_us > t.w->now);
		assert_int_equal(mg_node_reads(t.w->h[i].node).lease_index, t.w->h[1].delivered);
	}
	end();
}

/* Four frames for each commit, at a rate at which renewals would add another half. */
static void
renewals_of_leases_share_the_frames_of_commits(void **state)
{
	uint64_t	frames;

	(void) state;
	begin(3);
	t.reads = true;
	t.ticket = 1;
	run_for(10 * BATCH_US);
	frames = t.w->orders;
	for (int k = 0; k < COMMITS; k++)
	{
		(void) commit(k % 3);
		run_for(BATCH_US / 5);
		assert_true(mg_node_reads(t.w->h[k % 3].node).lease_until_us > t.w->now);
	}
	assert_in_range(t.w->orders - frames, 0, 4 * COMMITS + COMMITS / 2);
	end();
}

/*
 * From now on, frames take this long, and all nodes have readers.  The measured delay rises slowly,
 * but falls with the next measurement.
 */
static void
read_with_delay(int64_t step_us)
{
	int64_t		settles_us = step_us > t.step_us ? 25 * SECOND_US : 2 * SECOND_US;

	t.step_us = step_us;
	t.reads = true;
	t.ticket = 1;
	run_for(settles_us);
}

/*
 * Returns how often a follower delivered a commit later than its origin.  The leader may take one
 * more step, because a follower's flush has yet to be reported to it.
 */
static int
count_late_holders(void)
{
	int			late = 0;

	for (int k = 0; k < COMMITS; k++)
	{
		int			origin = k % t.w->n;

		(void) commit(origin);
		for (int i = 1; i < t.w->n; i++)
			late += t.w->h[i].delivered < t.w->h[origin].delivered;
		step();
		late += t.w->h[0].delivered < t.w->h[origin].delivered;
	}
	return late;
}

static void
distant_holders_do_not_wait_for_the_origin(void **state)
{
	(void) state;
	for (int n = 3; n <= NODES; n++)
	{
		begin(n);
		read_with_delay(ZONES_US);
		assert_int_equal(count_late_holders(), 0);

		/* On a fast network, they learn of it later, which saves frames. */
		read_with_delay(STEP_US);
		assert_in_range(count_late_holders(), COMMITS / 2, n * COMMITS);
		end();
	}
}

/* Either commit needs one round trip and one flush, although all nodes must confirm it. */
static void
a_distant_follower_commits_as_fast_as_the_leader(void **state)
{
	int64_t		leader_us;

	(void) state;
	begin(3);
	read_with_delay(ZONES_US);
	for (int i = 0; i < 3; i++)
		t.disks[i].takes_us = 2 * ZONES_US;
	leader_us = commit(0);
	run_for(BATCH_US);
	assert_int_equal(commit(1), leader_us);
	end();
}

/* Busy processors delay frames too, and more frames would then make matters worse. */
static void
a_few_slow_round_trips_make_no_holder_direct(void **state)
{
	(void) state;
	begin(3);
	read_with_delay(STEP_US);
	t.step_us = 4 * ZONES_US;
	run_for(500 * BATCH_US);
	for (int i = 0; i < 3; i++)
	{
		assert_int_equal(t.w->h[i].node->reads.n_grants, 2);
		assert_int_equal(t.w->h[i].node->reads.direct, 0);
	}
	end();
}

static void
an_idle_partner_delivers_once_per_interval(void **state)
{
	int			deliveries = 0;
	int64_t		start_us;

	(void) state;
	begin(3);
	(void) commit(1);
	run_for(10 * BATCH_US);
	start_us = t.w->now;
	for (int k = 0; k < COMMITS; k++)
	{
		mg_seqno	before = t.w->h[1].delivered;

		(void) commit(0);
		assert_int_equal(t.w->h[1].flushed, t.w->h[0].delivered);
		deliveries += t.w->h[1].delivered > before;
	}
	assert_in_range(deliveries, 2, (t.w->now - start_us) / BATCH_US + 3);
	end();
}

static void
send_lock_op(int i, mg_lock_op_type type, uint64_t tag)
{
	mg_lock_op	op = {.type = (uint8_t) type,.tag = tag};
	mg_buf		bytes = {0};

	if (type == MG_LOCK_ACQUIRE)
	{
		op.kind = MG_LOCK_ROW;
		op.mode = MG_LOCK_ACCESS_EXCLUSIVE;
		op.flags = MG_LOCK_LAST;
		op.key = 4;
	}
	mg_lock_op_encode(&bytes, &op);
	feed(t.w, i, &(mg_input) {.type = MG_IN_LOCKS,.bytes = bytes.data,.len = bytes.len});
	mg_buf_free(&bytes);
}

static void
a_release_waits_only_until_another_node_wants_the_lock(void **state)
{
	const mg_locks *holder;

	(void) state;
	begin(3);
	holder = &t.w->h[1].node->locks;
	send_lock_op(1, MG_LOCK_ACQUIRE, 1);
	run_for(20 * BATCH_US);
	for (int i = 0; i < 3; i++)
	{
		const mg_locks *locks = &t.w->h[i].node->locks;

		send_lock_op(i, MG_LOCK_SYNCED, mg_mix64(locks->epoch) + locks->channel.session);
	}
	run_for(20 * BATCH_US);
	assert_int_equal(holder->own[0].n_granted, 1);
	(void) commit_many(-1);
	assert_true(mg_batch_delays_releases(t.w->h[1].node));
	send_lock_op(1, MG_LOCK_RELEASE, 1);
	send_lock_op(2, MG_LOCK_ACQUIRE, 1);
	run_for(FAST_US);
	assert_int_equal(t.w->h[2].node->locks.own[0].n_granted, 1);
	end();
}

/* The leader, the origin and another partner each have their turn. */
static void
a_partner_whose_disk_hangs_is_replaced(void **state)
{
	(void) state;
	for (int sick = 0; sick < 3; sick++)
	{
		begin(NODES);
		t.w->h[sick].unflushed = true;
		assert_in_range(commit_many(1), 1, 2);
		assert_in_range(t.flushes, 3 * COMMITS, 3 * COMMITS + COMMITS / 4);
		assert_in_range(mg_node_partner_counts(t.w->h[1].node).late, 1, 2);
		end();
	}
}

static void
a_dead_partner_is_tried_ever_more_rarely(void **state)
{
	int			slow = 0;

	(void) state;
	begin(3);
	(void) commit(1);
	t.w->h[1].cut = true;
	for (int64_t end_us = t.w->now + 80 * BATCH_US; t.w->now < end_us;)
		slow += commit_many(0);
	assert_in_range(slow, 1, 4);
	end();
}

static void
a_slow_disk_is_passed_over(void **state)
{
	(void) state;
	for (int sick = 0; sick < 2; sick++)
	{
		begin(3);
		t.disks[sick].takes_us = BATCH_US / 2;
		assert_in_range(commit_many(1), 1, COMMITS / 4);
		assert_int_equal(commit_many(1), 0);
		end();
	}
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(only_a_majority_takes_part_at_once),
		cmocka_unit_test(the_others_follow_within_two_intervals),
		cmocka_unit_test(an_isolated_commit_reaches_all_nodes_at_once),
		cmocka_unit_test(a_waiting_session_does_not_wait_for_the_batch),
		cmocka_unit_test(holders_of_leases_confirm_without_a_flush),
		cmocka_unit_test(renewals_of_leases_share_the_frames_of_commits),
		cmocka_unit_test(distant_holders_do_not_wait_for_the_origin),
		cmocka_unit_test(a_distant_follower_commits_as_fast_as_the_leader),
		cmocka_unit_test(a_few_slow_round_trips_make_no_holder_direct),
		cmocka_unit_test(an_idle_partner_delivers_once_per_interval),
		cmocka_unit_test(a_release_waits_only_until_another_node_wants_the_lock),
		cmocka_unit_test(a_partner_whose_disk_hangs_is_replaced),
		cmocka_unit_test(a_dead_partner_is_tried_ever_more_rarely),
		cmocka_unit_test(a_slow_disk_is_passed_over),
	};

	test_seed("test_partner");
	cmocka_set_test_filter(getenv("MG_TEST"));	/* one alone, by its name */
	return cmocka_run_group_tests(tests, NULL, NULL);
}
