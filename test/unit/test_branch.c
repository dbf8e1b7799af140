/*
 * test_branch.c - forced bootstraps start branches, which nodes change only with the operator's
 * consent, and of which the higher closes the lower; and members whose disks were rolled back do
 * not count.
 */
#include "cluster.h"

#include "core/copy.h"

#define SECONDS(n)		((n) * 2000)	/* steps */

static void
run(world *w, int steps)
{
	for (int k = 0; k < steps; k++)
		world_step(w, 5000, 0);
}

static uint64_t
branch_of(const world *w, int i)
{
	return mg_node_branch(w->h[i].node)->id;
}

static void
assert_state(const world *w, int i, mg_node_state state)
{
	assert_string_equal(mg_node_state_name(mg_node_get_state(w->h[i].node)),
						mg_node_state_name(state));
}

static void
assert_told_how(const world *w, int i, int other)
{
	const char *reason = mg_node_reason(w->h[i].node);

	assert_non_null(strstr(reason, mg_branch_name_of(branch_of(w, i)).text));
	assert_non_null(strstr(reason, mg_branch_name_of(branch_of(w, other)).text));
	assert_non_null(strstr(reason, "mgrepl.join('gcomm://host:"));
}

static void
force(world *w, int i)
{
	/* From here on, two nodes can deliver different entries at one seqno. */
	memset(w->agreed, 0, sizeof(w->agreed));
	w->n_agreed = SEQNOS_MAX;
	feed(w, i, &(mg_input) {.type = MG_IN_BOOTSTRAP,.up = true,.uuid = w->uuid});
	run(w, 100);
	assert_state(w, i, MG_STATE_SYNCED);
}

/* A new core, as the provider makes one for each attempt. */
static void
join_at(world *w, int i, const char *addresses, bool ordered, bool rebuild)
{
	host	   *h = &w->h[i];

	node_start(w, i, h->committed, true);
	feed(w, i, &(mg_input) {.type = MG_IN_RESTORE,.bytes = h->saved,.len = h->saved_len});
	feed(w, i, &(mg_input) {.type = MG_IN_JOIN,.text = addresses,.flags = ordered,.up = rebuild});
	run(w, SECONDS(2));
}

static void
write_some(world *w, int i)
{
	for (int k = 0; k < 5; k++)
	{
		submit_now(w, i);
		run(w, 200);
	}
}

static world *
settled(int n, uint64_t seed)
{
	world	   *w = world_new(n, seed_of_run() + seed);

	bootstrap(w, 0);
	for (int i = 1; i < n; i++)
		join_and_wait(w, i, 50, 10);
	settle(w, n);
	return w;
}

/* Node 2 is cut off and bootstrapped, while the other two go on. */
static world *
two_branches(uint64_t seed)
{
	world	   *w = settled(3, seed);

	w->h[2].cut = true;
	run(w, SECONDS(2));
	force(w, 2);
	return w;
}

static void
a_forced_bootstrap_starts_a_branch_that_survives_a_restart(void **state)
{
	world	   *w = two_branches(15000);
	mg_branch	first = *mg_node_branch(w->h[2].node);

	(void) state;
	assert_int_equal(branch_of(w, 0), 0);
	assert_int_not_equal(first.id, 0);
	assert_int_equal(first.parent, 0);
	assert_int_equal(first.seqno + 1, mg_node_view(w->h[2].node)->id);
	restart(w, 2);
	run(w, SECONDS(2));
	assert_state(w, 2, MG_STATE_SYNCED);
	assert_int_equal(branch_of(w, 2), first.id);

	feed(w, 2, &(mg_input) {.type = MG_IN_LEAVE});
	force(w, 2);
	assert_int_not_equal(branch_of(w, 2), first.id);
	assert_int_equal(mg_node_branch(w->h[2].node)->parent, first.id);
	world_free(w);
}

static void
running_branches_notice_each_other_and_keep_their_leaders(void **state)
{
	world	   *w = two_branches(15010);
	uint64_t	epoch = mg_node_epoch(w->h[0].node);

	(void) state;
	w->h[2].cut = false;
	for (int k = 0; k < 8; k++)
	{
		feed(w, 2, &(mg_input) {.type = MG_IN_ADDRESSES,.text = "host:100,host:101"});
		run(w, SECONDS(1));
	}
	assert_true(all_synced(w, 3));
	assert_int_equal(mg_node_epoch(w->h[0].node), epoch);
	assert_int_equal(mg_node_view(w->h[0].node)->n, 2);
	assert_int_equal(mg_node_other_branch(w->h[0].node)->branch.id, branch_of(w, 2));
	assert_int_equal(mg_node_other_branch(w->h[2].node)->branch.id, 0);

	/* Its parent does not hold a forced node back. */
	restart(w, 2);
	feed(w, 2, &(mg_input) {.type = MG_IN_ADDRESSES,.text = "host:100,host:101"});
	run(w, SECONDS(2));
	assert_state(w, 2, MG_STATE_SYNCED);
	run(w, SECONDS(11));
	assert_null(mg_node_other_branch(w->h[0].node));
	world_free(w);
}

/* Node "from" announces its branch to the first three addresses for some seconds. */
static void
announce(world *w, int from)
{
	for (int k = 0; k < 3; k++)
	{
		feed(w, from, &(mg_input) {.type = MG_IN_ADDRESSES,.text = "host:100,host:101,host:102"});
		run(w, SECONDS(1));
	}
}

static bool
is_closed(const world *w, int i)
{
	return mg_node_superseded_by(w->h[i].node) != NULL;
}

/* Forces a bootstrap on a new core, as the provider does for a node that is not NON_PRIMARY. */
static void
force_new_core(world *w, int i, bool has_identity, uint8_t flags, uint64_t replaced)
{
	host	   *h = &w->h[i];

	node_start(w, i, h->committed, true);
	if (has_identity)
		feed(w, i, &(mg_input) {.type = MG_IN_RESTORE,.bytes = h->saved,.len = h->saved_len});
	feed(w, i, &(mg_input) {.type = MG_IN_BOOTSTRAP,.up = true,.uuid = w->uuid,.flags = flags,
		 .total = replaced});
	run(w, 100);
	assert_state(w, i, MG_STATE_SYNCED);
}

static void
the_rank_follows_from_the_kind_of_bootstrap(void **state)
{
	const uint64_t of_1_6 = UINT64_MAX;
	uint64_t	line = of_1_6;
	uint64_t	copy = mg_branch_new_id(MG_BRANCH_COPY, 0, 1);

	(void) state;
	assert_false(mg_branch_outranks(of_1_6, 0) || mg_branch_outranks(0, of_1_6));
	for (uint64_t n = 0; n < 10000; n++)
	{
		uint64_t	random = mg_mix64(n);
		uint64_t	next = mg_branch_new_id(MG_BRANCH_SUCCESSOR, line, random);
		uint64_t	resumed = mg_branch_new_id(MG_BRANCH_CONTINUATION, next, random);

		assert_true(mg_branch_outranks(next, resumed) && mg_branch_outranks(resumed, line));
		assert_true(mg_branch_outranks(0, mg_branch_new_id(MG_BRANCH_COPY, next, random)));
		assert_true(mg_branch_outranks(copy, mg_branch_new_id(MG_BRANCH_COPY, copy, random)));
		line = resumed;
	}
	for (uint64_t n = 0; n < 2 * UINT16_MAX; n++)
	{
		copy = mg_branch_new_id(MG_BRANCH_SUCCESSOR, copy, mg_mix64(n));
		assert_true(mg_branch_outranks(0, copy));
	}
}

static void
a_closed_member_that_is_forced_closes_the_other_branch(void **state)
{
	world	   *w = two_branches(15070);

	(void) state;
	w->h[2].cut = false;
	announce(w, 2);
	assert_true(is_closed(w, 0) && is_closed(w, 1) && !is_closed(w, 2));
	assert_false(mg_node_other_branch(w->h[2].node)->primary);

	/* mgrepl.resume() opens nothing. */
	force_new_core(w, 1, true, MG_BOOTSTRAP_RESUMES, 0);
	assert_true(is_closed(w, 1));

	force_new_core(w, 0, true, 0, 0);
	announce(w, 0);
	assert_true(!is_closed(w, 0) && is_closed(w, 2));
	assert_int_equal(mg_node_superseded_by(w->h[1].node)->branch.id, branch_of(w, 0));

	/* A copy opens, but cannot rise above the cluster, even if it is forced again as a member. */
	for (int has_identity = 0; has_identity < 2; has_identity++)
	{
		force_new_core(w, 1, has_identity, 0, 0);
		assert_false(is_closed(w, 1));
		announce(w, 1);
		assert_true(!is_closed(w, 0) && is_closed(w, 1));
	}

	force_new_core(w, 1, false, MG_BOOTSTRAP_REPLACES, branch_of(w, 0));
	announce(w, 1);
	assert_true(is_closed(w, 0) && !is_closed(w, 1));
	world_free(w);
}

/* Node 2 is cut off and forced with its saved identity.  The healthy majority must close it. */
static void
assert_majority_prevails(uint8_t flags, bool is_copy)
{
	world	   *w = settled(3, 15090);

	w->h[2].cut = true;
	run(w, SECONDS(2));
	memset(w->agreed, 0, sizeof(w->agreed));
	w->n_agreed = SEQNOS_MAX;
	if ((flags & MG_BOOTSTRAP_LEFT) != 0)
		feed(w, 2, &(mg_input) {.type = MG_IN_LEAVE});
	force_new_core(w, 2, true, flags, 0);
	assert_int_equal(mg_branch_is_copy(branch_of(w, 2)), is_copy);
	w->h[2].cut = false;
	announce(w, 2);
	assert_true(!is_closed(w, 0) && !is_closed(w, 1) && is_closed(w, 2));

	/* If a copy is forced again as a member, it still ranks lower. */
	force_new_core(w, 2, true, 0, 0);
	assert_int_equal(mg_branch_outranks(0, branch_of(w, 2)), is_copy);
	world_free(w);
}

static void
a_resumed_backup_is_a_copy(void **state)
{
	(void) state;
	assert_majority_prevails(MG_BOOTSTRAP_RESUMES | MG_BOOTSTRAP_RESTORED, true);
	assert_majority_prevails(MG_BOOTSTRAP_RESUMES, false);
}

static void
a_node_that_has_left_or_diverged_closes_no_majority(void **state)
{
	(void) state;
	assert_majority_prevails(MG_BOOTSTRAP_LEFT, true);
	assert_majority_prevails(MG_BOOTSTRAP_DIFFERED, false);
	assert_majority_prevails(MG_BOOTSTRAP_DIFFERED | MG_BOOTSTRAP_RESTORED, true);
}

/*
 * Runs the copy on node 2 as the provider does, with these seeds.  Returns true if it would have
 * served clients, and checks that it has searched before.
 */
static bool
copy_serves(world *w, const char *seeds)
{
	mg_input	parent = {.type = MG_IN_ADDRESSES,.text = "host:100,host:101",
	.flags = MG_ADDRESSES_OF_PARENT};
	int			steps_as_leader = 0;

	for (int k = 0; k < SECONDS(9); k++)
	{
		if (k % SECONDS(1) == 0)
		{
			feed(w, 2, &(mg_input) {.type = MG_IN_ADDRESSES,.text = seeds});
			feed(w, 2, &parent);
		}
		run(w, 1);
		steps_as_leader += w->h[2].node->leading;
		if (mg_state_is_synced(mg_node_get_state(w->h[2].node)) && !is_closed(w, 2))
		{
			assert_true(steps_as_leader > SECONDS(2));
			return true;
		}
	}
	assert_state(w, 2, MG_STATE_SYNCED);
	return false;
}

static void
a_copy_searches_for_its_original_before_it_serves(void **state)
{
	world	   *w = settled(3, 15110);
	mg_input	forced = {.type = MG_IN_BOOTSTRAP,.up = true,.uuid = w->uuid};

	(void) state;
	memset(w->agreed, 0, sizeof(w->agreed));
	w->n_agreed = SEQNOS_MAX;
	w->h[2].cut = true;
	run(w, SECONDS(8));
	node_start(w, 2, w->h[2].committed, true);
	feed(w, 2, &forced);
	assert_true(copy_serves(w, ""));

	/* mgrepl.cluster_address of a backup names the original's members. */
	restart(w, 2);
	assert_true(copy_serves(w, "host:100,host:101"));

	w->h[2].cut = false;
	restart(w, 2);
	assert_false(copy_serves(w, ""));

	node_start(w, 2, w->h[2].committed, true);
	feed(w, 2, &forced);
	assert_false(is_closed(w, 2));
	assert_false(copy_serves(w, ""));
	world_free(w);
}

static void
the_last_member_keeps_its_rank_when_it_leaves(void **state)
{
	world	   *w = settled(1, 15100);

	(void) state;
	feed(w, 0, &(mg_input) {.type = MG_IN_LEAVE});
	force_new_core(w, 0, true, MG_BOOTSTRAP_LEFT, 0);
	assert_true(mg_branch_outranks(branch_of(w, 0), 0));
	world_free(w);
}

static void
only_the_operator_moves_a_node(void **state)
{
	world	   *w = two_branches(15020);

	(void) state;
	w->h[2].cut = false;
	for (int rebuild = 0; rebuild < 2; rebuild++)
	{
		join_at(w, 2, "host:100", false, rebuild);
		assert_state(w, 2, MG_STATE_PRIMARY);
		assert_told_how(w, 2, 0);
		assert_int_equal(w->h[2].snapshots, 0);
	}
	join_at(w, 2, "host:100", true, true);
	assert_int_equal(w->h[2].snapshots, 1);
	assert_int_equal(mg_node_offer_branch(w->h[2].node)->id, 0);
	assert_true(mg_node_offer_drops_commits(w->h[2].node));

	/* The transfer has failed, and the consent still holds. */
	join_at(w, 2, "host:100", false, true);
	assert_int_equal(w->h[2].snapshots, 2);
	world_free(w);
}

/* Node 1 is in contact when node 0 is bootstrapped.  The others return later. */
static void
members_in_contact_follow_and_a_returning_majority_waits(void **state)
{
	world	   *w = settled(5, 15030);

	(void) state;
	w->h[2].cut = w->h[3].cut = w->h[4].cut = true;
	run(w, SECONDS(3));
	force(w, 0);
	run(w, SECONDS(1));
	assert_true(w->h[1].evicted);
	join_at(w, 1, "host:100", false, false);
	assert_state(w, 1, MG_STATE_SYNCED);
	assert_int_equal(branch_of(w, 1), branch_of(w, 0));

	for (int i = 2; i < 5; i++)
	{
		restart(w, i);
		w->h[i].cut = false;
	}
	run(w, SECONDS(8));
	for (int i = 2; i < 5; i++)
	{
		assert_state(w, i, MG_STATE_NON_PRIMARY);
		assert_false(w->h[i].evicted);
		assert_true(mg_node_awaits_consent(w->h[i].node));
		assert_told_how(w, i, 0);
	}
	join_at(w, 2, "host:100", true, false);
	assert_state(w, 2, MG_STATE_SYNCED);
	assert_int_equal(branch_of(w, 2), branch_of(w, 0));
	world_free(w);
}

static void
a_member_with_a_longer_log_does_not_follow(void **state)
{
	world	   *w = settled(5, 15040);

	(void) state;
	w->h[1].cut = true;
	write_some(w, 0);
	w->h[2].cut = w->h[3].cut = w->h[4].cut = true;
	run(w, SECONDS(3));
	w->h[1].cut = false;
	run(w, SECONDS(1));
	force(w, 1);
	run(w, SECONDS(2));
	assert_false(w->h[0].evicted);
	assert_told_how(w, 0, 1);
	assert_false(mg_member_is_heard(w->h[0].node, mg_node_view(w->h[0].node)->members[1].id));
	world_free(w);
}

/* Node 2 goes back to a moment of its last life, which its count of lives does not show. */
static void
a_member_that_lost_its_acknowledgements_gives_up_its_identity(void **state)
{
	(void) state;
	for (int has_leader = 0; has_leader < 2; has_leader++)
	{
		world	   *w = settled(3, 15050);
		host	   *h = &w->h[2];
		mg_seqno	before = h->log_last;

		write_some(w, 0);
		w->h[0].cut = h->cut = !has_leader;
		run(w, has_leader ? 0 : SECONDS(2));
		h->log_last = h->flushed = h->committed = before;
		restart(w, 2);
		h->node->elect_at = w->now + 1000000;	/* it is asked for its vote before it speaks */
		h->cut = false;
		for (int k = 0; k < SECONDS(3); k++)
		{
			run(w, 1);
			assert_true(has_leader || mg_node_leader(w->h[1].node) != mg_node_self(w->h[1].node));
		}
		assert_true(h->evicted);
		assert_non_null(strstr(mg_node_reason(h->node), "rolled back"));
		world_free(w);
	}
}

static void
a_saved_state_that_does_not_fit_the_data_gives_no_identity(void **state)
{
	world	   *w = settled(3, 15060);

	(void) state;
	w->h[1].data_epoch = mg_node_epoch(w->h[1].node) + 1;
	restart(w, 1);
	assert_int_equal(mg_node_self(w->h[1].node), 0);
	w->h[2].branch.id = 4711;
	restart(w, 2);
	assert_int_equal(mg_node_self(w->h[2].node), 0);
	assert_int_equal(branch_of(w, 2), 4711);
	world_free(w);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_forced_bootstrap_starts_a_branch_that_survives_a_restart),
		cmocka_unit_test(running_branches_notice_each_other_and_keep_their_leaders),
		cmocka_unit_test(the_rank_follows_from_the_kind_of_bootstrap),
		cmocka_unit_test(a_closed_member_that_is_forced_closes_the_other_branch),
		cmocka_unit_test(a_resumed_backup_is_a_copy),
		cmocka_unit_test(a_node_that_has_left_or_diverged_closes_no_majority),
		cmocka_unit_test(a_copy_searches_for_its_original_before_it_serves),
		cmocka_unit_test(the_last_member_keeps_its_rank_when_it_leaves),
		cmocka_unit_test(only_the_operator_moves_a_node),
		cmocka_unit_test(members_in_contact_follow_and_a_returning_majority_waits),
		cmocka_unit_test(a_member_with_a_longer_log_does_not_follow),
		cmocka_unit_test(a_member_that_lost_its_acknowledgements_gives_up_its_identity),
		cmocka_unit_test(a_saved_state_that_does_not_fit_the_data_gives_no_identity),
	};

	cmocka_set_test_filter(getenv("MG_TEST"));	/* one alone, by its name */
	return cmocka_run_group_tests(tests, NULL, NULL);
}
