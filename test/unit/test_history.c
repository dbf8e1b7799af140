/*
 * test_history.c - the disks of a quorum are rolled back, and no host notices it.  The
 * quorum counts the same epochs again, and meets a node that has them from the first time.
 */
#include "cluster.h"

#define SLOW_LINK_US	10000	/* longer than any round trip of the other links */

typedef struct disk
{
	mg_seqno	seqno;
	uint8_t		saved[8192];
	size_t		saved_len;
} disk;

static void
run(world *w, int steps, int load_percent)
{
	for (int k = 0; k < steps; k++)
		world_step(w, 5000, load_percent);
}

static void
wait_synced(world *w, int n)
{
	for (int k = 0; k < 40000 && !all_synced(w, n); k++)
		run(w, 1, 0);
	assert_true(all_synced(w, n));
}

/* Of a settled node: its log only grows from here on. */
static void
take_copy(world *w, int i, disk *d)
{
	assert_true(w->h[i].saved_len <= sizeof(d->saved));
	d->seqno = w->h[i].log_last;
	d->saved_len = w->h[i].saved_len;
	memcpy(d->saved, w->h[i].saved, d->saved_len);
}

static void
roll_back(world *w, int i, const disk *d)
{
	host	   *h = &w->h[i];

	h->log_last = h->flushed = h->committed = w->n_agreed = d->seqno;
	h->saved = realloc(h->saved, d->saved_len);
	h->saved_len = d->saved_len;
	memcpy(h->saved, d->saved, d->saved_len);
	restart(w, i);
}

static void
write_past(world *w, int n, mg_seqno seqno)
{
	while (w->h[0].delivered <= seqno)
		run(w, 10, 5);
	settle(w, n);
}

/* The log of node 0 has lost the views of its epochs, as if it had been recycled. */
static void
restart_with_log_from(world *w, mg_seqno first)
{
	w->h[0].log_first = first;
	restart(w, 0);
	wait_synced(w, 1);
}

/* Node 1 joins node 0 in its second epoch, and leaves. */
static world *
one_has_left(uint64_t seed, disk *before)
{
	world	   *w = world_new(2, seed);

	bootstrap(w, 0);
	write_past(w, 1, 20);
	take_copy(w, 0, before);
	restart(w, 0);
	wait_synced(w, 1);
	join_and_wait(w, 1, 5000, 0);
	write_past(w, 2, before->seqno + 40);
	feed(w, 1, &(mg_input) {.type = MG_IN_LEAVE});
	run(w, 2000, 0);
	assert_int_equal(mg_node_get_state(w->h[1].node), MG_STATE_OPEN);
	return w;
}

static void
asks_to_join(world *w, int i)
{
	restart(w, i);
	join(w, i, "host:100");
	for (int k = 0; k < 20000 && w->h[i].snapshots == 0 && mg_node_get_state(w->h[i].node) != MG_STATE_SYNCED; k++)
		run(w, 1, 0);
}

static void
assert_data_differs(const host *h)
{
	assert_int_equal(h->snapshots, 1);
	assert_false(h->nothing_lost);
	assert_non_null(strstr(h->answer, "another transaction"));
}

static void
a_joiner_of_the_same_history_needs_no_snapshot(void **state)
{
	disk		before;
	world	   *w = one_has_left(seed_of_run() + 14000, &before);

	(void) state;
	write_past(w, 1, w->h[1].committed + 20);
	restart(w, 0);
	wait_synced(w, 1);
	asks_to_join(w, 1);
	assert_int_equal(w->h[1].snapshots, 0);
	settle(w, 2);
	world_free(w);
}

/* It takes the leader for one of the past at first, for longer than a join waits for an answer. */
static void
a_joiner_of_a_higher_epoch_hears_that_it_differs(void **state)
{
	disk		before;
	world	   *w = one_has_left(seed_of_run() + 14005, &before);

	(void) state;
	restart(w, 0);
	wait_synced(w, 1);
	join_and_wait(w, 1, 5000, 0);
	write_past(w, 2, w->h[0].delivered + 20);
	w->h[1].data_epoch = mg_node_epoch(w->h[1].node);
	feed(w, 1, &(mg_input) {.type = MG_IN_LEAVE});
	run(w, 2000, 0);
	roll_back(w, 0, &before);
	wait_synced(w, 1);
	write_past(w, 1, w->h[1].committed + 20);
	w->suspect_us = 15000000;
	asks_to_join(w, 1);
	for (int64_t until = w->now + 2 * w->suspect_us; w->now < until && w->h[1].snapshots == 0;)
		run(w, 1, 0);
	assert_data_differs(&w->h[1]);
	world_free(w);
}

static void
begins_by_force(world *w)
{
	feed(w, 0, &(mg_input) {.type = MG_IN_LEAVE});
	run(w, 200, 0);
	feed(w, 0, &(mg_input) {.type = MG_IN_BOOTSTRAP,.up = true,.uuid = w->uuid});
	wait_synced(w, 1);
}

/* A backup from before an earlier forced bootstrap is restored.  What is left of that one elects a leader. */
static void
a_forced_leader_obeys_no_stranger_of_a_higher_epoch(void **state)
{
	world	   *left = world_new(3, seed_of_run() + 14006);
	world	   *restored = world_new(1, seed_of_run() + 14007);
	uint64_t	epoch;

	(void) state;
	bootstrap(restored, 0);
	begins_by_force(restored);
	write_past(restored, 1, 20);
	epoch = mg_node_epoch(restored->h[0].node);
	bootstrap(left, 0);
	while (mg_node_epoch(left->h[0].node) <= epoch)
		begins_by_force(left);
	for (int i = 1; i < left->n; i++)
	{
		/* The seed decides how many branches lie between the initial one and the leader's. */
		left->h[i].branch = left->h[0].branch;
		node_start(left, i, 0, true);
		join_and_wait(left, i, 5000, 0);
	}
	epoch = mg_node_epoch(left->h[1].node);
	left->h[0].muted = true;
	for (int k = 0; k < 10000; k++)
	{
		run(left, 1, 0);
		for (flying *f = left->frames; f < left->frames + left->n_frames; f++)
			if (f->to == 0)
				feed(restored, 0, &(mg_input) {.type = MG_IN_RECEIVE,.bytes = f->bytes,.len = f->len});
		run(restored, 1, 0);
		assert_int_equal(mg_node_get_state(restored->h[0].node), MG_STATE_SYNCED);
	}
	assert_true(mg_node_epoch(left->h[1].node) > epoch);
	world_free(left);
	world_free(restored);
}

static void
a_joiner_from_before_the_rollback_is_refused(void **state)
{
	(void) state;
	for (int recycled = 0; recycled < 2; recycled++)
	{
		disk		before;
		world	   *w = one_has_left(seed_of_run() + 14010, &before);
		uint64_t	epoch = mg_node_epoch(w->h[0].node);

		roll_back(w, 0, &before);
		wait_synced(w, 1);
		assert_int_equal(mg_node_epoch(w->h[0].node), epoch);
		write_past(w, 1, w->h[1].committed + 20);
		for (int k = 0; k < 2 * recycled; k++)
			restart_with_log_from(w, before.seqno + 10);
		asks_to_join(w, 1);
		assert_data_differs(&w->h[1]);
		world_free(w);
	}
}

/* The third member is in the view still.  No node is started again before the rollback, so their lives tell nothing. */
static void
a_member_from_before_the_rollback_follows_no_leader(void **state)
{
	(void) state;
	for (int later = 0; later < 2; later++)
	{
		world	   *w = three_members(seed_of_run() + 14020);
		disk		before[2];
		uint64_t	epoch;

		settle(w, 3);
		for (int i = 0; i < 2; i++)
			take_copy(w, i, &before[i]);
		epoch = mg_node_epoch(w->h[0].node) + 1;
		w->h[0].cut = true;
		for (int k = 0; k < 20000 && mg_node_epoch(w->h[2].node) < epoch; k++)
			run(w, 1, 0);
		w->h[0].cut = false;
		wait_synced(w, 3);
		write_past(w, 3, before[0].seqno + 20);
		assert_int_equal(mg_node_epoch(w->h[2].node), epoch);

		w->h[1].cut = w->h[2].cut = true;
		while (w->n_frames > 0)
			free(w->frames[--w->n_frames].bytes);
		roll_back(w, 0, &before[0]);
		run(w, 1000, 0);		/* so that one of the two alone asks for votes */
		roll_back(w, 1, &before[1]);
		w->h[1].cut = false;
		wait_synced(w, 2);
		assert_int_equal(mg_node_epoch(w->h[0].node), epoch);
		write_past(w, 2, w->h[2].committed + 20);
		for (int i = 0; i < 2 * later; i++)
			restart(w, i);
		wait_synced(w, 2);

		assert_int_equal(mg_node_view(w->h[0].node)->n, 3);
		restart(w, 2);
		w->h[2].cut = false;
		for (int k = 0; k < 20000 && !w->h[2].evicted; k++)
		{
			run(w, 1, 0);
			assert_false(mg_state_is_synced(mg_node_get_state(w->h[2].node)));
		}
		assert_true(w->h[2].evicted);
		asks_to_join(w, 2);
		assert_data_differs(&w->h[2]);
		world_free(w);
	}
}

/*
 * Nodes 0 and 1 restart several times, are rolled back, and elect a leader.  Node 2 then starts
 * with a newer snapshot.  Its data has lost the last commits in a crash, and its log has not.
 * Sets *common to the last seqno that all three share.
 */
static world *
newer_snapshot_returns(int restarts, mg_seqno *common)
{
	world	   *w = three_members(seed_of_run() + 14030);
	host	   *newest = &w->h[2];
	disk		before[2];
	mg_seqno	applied;

	settle(w, 3);
	for (int i = 0; i < 2; i++)
		take_copy(w, i, &before[i]);
	for (int k = 0; k < 2 * restarts; k++)
	{
		restart(w, k % 2);
		wait_synced(w, 3);
		settle(w, 3);
	}
	applied = newest->committed;
	write_past(w, 3, applied + 20);
	newest->cut = true;
	while (w->n_frames > 0)
		free(w->frames[--w->n_frames].bytes);
	for (int i = 0; i < 2; i++)
		roll_back(w, i, &before[i]);
	wait_synced(w, 2);

	newest->committed = applied;
	newest->has_own_history = true;
	restart(w, 2);
	newest->cut = false;
	*common = before[0].seqno;
	return w;
}

/*
 * The third member knows later generations of the two others, so it takes their frames for delayed
 * ones.  If it has promised a higher epoch, the leader starts an election.  The follower's vote
 * arrives before the third member's NOT_MEMBER here, so the leader stays.
 */
static void
a_member_with_a_newer_snapshot_reports_its_commits(void **state)
{
	(void) state;
	for (int restarts = 1; restarts <= 3; restarts++)
	{
		mg_seqno	common;
		world	   *w = newer_snapshot_returns(restarts, &common);
		host	   *newest = &w->h[2];
		mg_seqno	applied = newest->committed;
		mg_kept		kept;

		newest->lag_us = SLOW_LINK_US;
		for (int64_t until = w->now + 30000000; w->now < until && !newest->evicted;)
			run(w, 1, 0);
		assert_non_null(mg_node_identity_loss(newest->node));
		assert_true(newest->delivered > applied);
		newest->committed = newest->delivered;
		asks_to_join(w, 2);
		assert_true(mg_node_own_kept(newest->node, &kept));
		assert_true(kept.first <= common + 1 && kept.last > applied);
		world_free(w);
	}
}

/*
 * In the opposite order, the two others learn that their disks are old copies.  No majority is left
 * then, and the third member keeps its identity and its log for mgrepl.resume().
 */
static void
old_copies_yield_to_a_newer_snapshot_during_an_election(void **state)
{
	mg_seqno	common;
	world	   *w = newer_snapshot_returns(3, &common);
	host	   *newest = &w->h[2];
	mg_seqno	last = newest->log_last;

	(void) state;
	w->h[0].lag_us = w->h[1].lag_us = SLOW_LINK_US;
	for (int64_t until = w->now + 10000000; w->now < until;)
	{
		run(w, 1, 0);
		assert_int_equal(mg_node_get_state(newest->node), MG_STATE_NON_PRIMARY);
	}
	for (int i = 0; i < 2; i++)
	{
		assert_non_null(mg_node_identity_loss(w->h[i].node));
		assert_non_null(strstr(mg_node_identity_loss(w->h[i].node), "old copy"));
	}
	assert_false(newest->evicted);
	assert_int_equal(newest->log_last, last);
	world_free(w);
}

/*
 * Nodes 0 and 1 commit without node 2, and node 1 is rolled back within its last generation.  It
 * reaches node 2 at once, and node 0 a little later.
 */
static void
a_rolled_back_disk_gives_no_vote_before_its_witness_answers(void **state)
{
	world	   *w = three_members(seed_of_run() + 14035);
	mg_seqno	committed;
	disk		before;

	(void) state;
	settle(w, 3);
	take_copy(w, 1, &before);
	w->h[2].cut = true;
	write_past(w, 2, before.seqno + 20);
	run(w, 4000, 0);
	committed = w->h[0].committed;

	w->h[0].cut = true;
	w->h[2].cut = false;
	roll_back(w, 1, &before);
	w->n_agreed = committed;
	run(w, 1400, 0);
	assert_false(w->h[1].node->leading || w->h[2].node->leading);

	w->h[0].cut = false;
	run(w, 4000, 0);
	assert_non_null(strstr(mg_node_identity_loss(w->h[1].node), "rolled back"));
	assert_int_equal(mg_node_get_state(w->h[0].node), MG_STATE_SYNCED);
	assert_true(w->h[2].committed >= committed);
	world_free(w);
}

/* Nodes 1 and 2 hold the entries that node 0 holds.  Node 1 comes back by a snapshot, and is the last member. */
static void
data_that_differed_is_joined_by_snapshots_alone(void **state)
{
	world	   *w = three_members(seed_of_run() + 14040);
	mg_input	in = {.type = MG_IN_BOOTSTRAP,.uuid = w->uuid,.up = true,.flags = 1};
	mg_seqno	before;

	(void) state;
	settle(w, 3);
	before = w->h[0].committed;
	w->h[1].cut = w->h[2].cut = true;
	restart(w, 0);
	feed(w, 0, &in);
	wait_synced(w, 1);
	restart(w, 0);
	wait_synced(w, 1);

	for (int i = 1; i < 3; i++)
	{
		char		donor[32];

		snprintf(donor, sizeof(donor), "host:%d", 100 + i - 1);
		w->h[i].cut = false;
		for (int copied = 0; copied < 2; copied++)
		{
			/* A snapshot stands at the last writeset, and has seen the donor's epoch. */
			w->h[i].branch = w->h[0].branch;	/* the operator has consented */
			node_start(w, i, before, true);
			w->h[i].node->config.data_epoch = copied ? mg_node_epoch(w->h[i - 1].node) : mg_epoch_of(w->h[0].node, before);
			join(w, i, donor);
			run(w, 2000, 0);
			assert_int_equal(w->h[i].snapshots, 1);
			assert_true(copied || strstr(w->h[i].answer, "differed from the others") != NULL);
		}
		assert_int_equal(mg_node_get_state(w->h[i].node), MG_STATE_SYNCED);
		feed(w, i - 1, &(mg_input) {.type = MG_IN_LEAVE});
		run(w, 2000, 0);
		assert_int_equal(mg_node_view(w->h[i].node)->n, 1);
	}
	world_free(w);
}

/* A node that saved such a break would refuse every joiner when it leads.  An arbitrator is admitted whatever it has seen. */
static void
a_break_in_an_epoch_to_come_is_not_believed(void **state)
{
	world	   *w = world_new(2, seed_of_run() + 14050);

	(void) state;
	bootstrap(w, 0);
	w->h[1].role = MG_ROLE_ARBITRATOR;
	node_start(w, 1, 0, false);
	w->h[0].node->history.broken_at = mg_node_epoch(w->h[0].node) + 1;
	join(w, 1, "host:100");
	run(w, 100, 0);
	assert_int_equal(w->h[1].node->history.broken_at, 0);

	w->h[0].node->history.broken_at--;
	run(w, 400, 0);
	assert_int_equal(w->h[1].node->history.broken_at, mg_node_epoch(w->h[0].node));
	world_free(w);
}

static void
the_newest_epochs_are_remembered(void **state)
{
	world	   *w = world_new(1, seed_of_run() + 14030);
	mg_node    *node = w->h[0].node;

	(void) state;
	for (uint64_t epoch = 1; epoch <= MG_EPOCHS_MAX + 10; epoch++)
		mg_history_note(node, epoch, 1000 + epoch);
	for (uint64_t epoch = 1; epoch <= MG_EPOCHS_MAX + 10; epoch++)
		assert_int_equal(mg_history_leader(node, epoch), epoch > 10 ? 1000 + epoch : 0);
	mg_history_adopt(node, 20, &(mg_history) {0});
	for (uint64_t epoch = 11; epoch <= MG_EPOCHS_MAX + 10; epoch++)
		assert_int_equal(mg_history_leader(node, epoch), epoch <= 20 ? 1000 + epoch : 0);
	world_free(w);
}

/* The leader cannot apply a writeset, and is cut off as soon as it has ordered the outcome. */
static void
a_bootstrap_that_voids_an_outcome_breaks_the_history(void **state)
{
	world	   *w = three_members(seed_of_run() + 14060);
	host	   *h = &w->h[0];
	mg_input	in = {.type = MG_IN_BOOTSTRAP,.uuid = w->uuid,.up = true};

	(void) state;
	settle(w, 3);
	h->refuses = true;
	for (int k = 0; k < 400000 && h->node->deciding == 0; k++)
		world_step(w, 20, h->stuck == 0 ? 1 : 0);
	w->h[1].cut = w->h[2].cut = true;
	assert_true(h->node->deciding > h->node->delivered);
	for (int k = 0; k < 40000 && mg_node_get_state(h->node) != MG_STATE_NON_PRIMARY; k++)
		run(w, 1, 0);
	assert_false(mg_node_differs(h->node));
	feed(w, 0, &in);
	assert_int_equal(h->node->history.broken_at, mg_node_epoch(h->node));
	world_free(w);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_joiner_of_the_same_history_needs_no_snapshot),
		cmocka_unit_test(a_joiner_of_a_higher_epoch_hears_that_it_differs),
		cmocka_unit_test(a_forced_leader_obeys_no_stranger_of_a_higher_epoch),
		cmocka_unit_test(a_joiner_from_before_the_rollback_is_refused),
		cmocka_unit_test(a_member_with_a_newer_snapshot_reports_its_commits),
		cmocka_unit_test(old_copies_yield_to_a_newer_snapshot_during_an_election),
		cmocka_unit_test(a_rolled_back_disk_gives_no_vote_before_its_witness_answers),
		cmocka_unit_test(a_member_from_before_the_rollback_follows_no_leader),
		cmocka_unit_test(data_that_differed_is_joined_by_snapshots_alone),
		cmocka_unit_test(a_bootstrap_that_voids_an_outcome_breaks_the_history),
		cmocka_unit_test(a_break_in_an_epoch_to_come_is_not_believed),
		cmocka_unit_test(the_newest_epochs_are_remembered),
	};

	cmocka_set_test_filter(getenv("MG_TEST"));	/* one alone, by its name */
	return cmocka_run_group_tests(tests, NULL, NULL);
}
