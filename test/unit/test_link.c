/*
 * test_link.c - links that are up, but do not reach the intended node (core/link.h).
 */
#include "cluster.h"
#include "seed.h"

#include "core/release.h"

#define SECOND_US	1000000

static void
run_for(world *w, int64_t us, int load_percent)
{
	for (int64_t until = w->now + us; w->now < until;)
		world_step(w, 1000, load_percent);
}

static int
slot_of(world *w, int from, int to)
{
	return mg_peer_of_member(w->h[from].node, mg_node_self(w->h[to].node));
}

static void
report_up(world *w, int from, int to, const char *key)
{
	feed(w, from, &(mg_input) {.type = MG_IN_LINK,.peer = slot_of(w, from, to),
		 .up = true,.text = key});
}

/* Three nodes, of which node 0 leads. */
static int
begin(void **state)
{
	world	   *w = world_new(3, test_random());

	bootstrap(w, 0);
	join_and_wait(w, 1, 10, 0);
	join_and_wait(w, 2, 10, 0);
	run_for(w, SECOND_US / 10, 0);
	for (int i = 0; i < w->n; i++)
	{
		w->h[i].dialed = 0;
		report_up(w, i, (i + 1) % w->n, NULL);
		report_up(w, i, (i + 2) % w->n, NULL);
	}
	*state = w;
	return 0;
}

static int
end(void **state)
{
	world_free(*state);
	return 0;
}

static void
healthy_links_are_left_alone(void **state)
{
	world	   *w = *state;

	run_for(w, 8 * SECOND_US, 0);
	assert_int_equal(w->h[0].dialed + w->h[1].dialed + w->h[2].dialed, 0);
}

static void
a_dead_link_is_replaced_before_an_eviction(void **state)
{
	world	   *w = *state;
	uint64_t	view = mg_node_view(w->h[0].node)->id;

	w->h[2].connected[slot_of(w, 2, 0)] = -1;
	run_for(w, 8 * SECOND_US, 0);
	assert_int_equal(w->h[2].connected[slot_of(w, 2, 0)], 0);
	assert_int_equal(w->h[2].dialed, 1);
	assert_int_equal(mg_node_view(w->h[0].node)->id, view);
}

/* Both peers still get every frame that is for all members. */
static void
crossed_links_are_replaced(void **state)
{
	world	   *w = *state;

	w->h[1].connected[slot_of(w, 1, 0)] = 2;
	w->h[1].connected[slot_of(w, 1, 2)] = 0;
	run_for(w, 4 * SECOND_US, 0);
	assert_int_equal(w->h[1].connected[slot_of(w, 1, 0)], 0);
	assert_int_equal(w->h[1].connected[slot_of(w, 1, 2)], 2);
}

static void
a_wrong_key_shortens_the_wait(void **state)
{
	world	   *w = *state;

	report_up(w, 1, 0, "n0");
	report_up(w, 1, 2, "n0");
	run_for(w, 3 * SECOND_US / 2, 0);
	assert_int_equal(w->h[1].dialed, 1);
}

/* The leader asks node 1 to take over, on a link that reaches the given node. */
static void
hand_over(world *w, int reaches)
{
	mg_node    *leader = w->h[0].node;
	int			i = slot_of(w, 0, 1);

	w->h[0].connected[i] = reaches;
	mg_msg_end(&leader->peers[i].out, mg_msg_peer(leader, i, MG_MSG_HANDOVER));
	world_step(w, 10, 0);
	w->h[0].connected[i] = 1;
	run_for(w, SECOND_US / 2, 0);
}

static void
a_message_for_another_node_is_ignored(void **state)
{
	world	   *w = *state;

	hand_over(w, 2);
	assert_int_equal(mg_node_leader(w->h[2].node), mg_node_self(w->h[0].node));
	hand_over(w, 1);
	assert_int_equal(mg_node_leader(w->h[2].node), mg_node_self(w->h[1].node));
}

/* Flipped, these make a host's frames those of the previous release, or of an earlier one. */
#define AS_PREVIOUS	(mg_release_flags(MG_RELEASE, 0) ^ mg_release_flags(MG_PREVIOUS_RELEASE, 0))
#define AS_OUTDATED	MG_FRAME_OUTDATED

static mg_upgrade_stage
stage_of(const world *w, int i)
{
	return mg_node_upgrade_stage(w->h[i].node);
}

static void
an_outdated_release_is_refused(void **state)
{
	world	   *w = *state;

	w->h[2].flipped_flags = AS_OUTDATED;
	run_for(w, 8 * SECOND_US, 0);
	assert_int_equal(mg_node_view(w->h[0].node)->n, 2);
	node_start(w, 2, 0, false);
	join(w, 2, w->h[0].address);
	run_for(w, SECOND_US, 0);
	assert_non_null(strstr(w->h[2].answer, "the joining node " MG_OLD_RELEASE));
	assert_int_equal(w->h[2].snapshots, 0);
}

static void
a_previous_leader_must_have_ended_its_own_upgrade(void **state)
{
	world	   *w = *state;

	w->h[0].flipped_flags = AS_PREVIOUS | MG_FRAME_ADMITS_PREVIOUS;
	run_for(w, 3 * SECOND_US, 10);
	assert_false(mg_hears_old_member(w->h[1].node));
	w->h[0].flipped_flags = AS_PREVIOUS;
	run_for(w, SECOND_US, 0);
	assert_true(mg_hears_old_member(w->h[1].node));
}

/* The leader would order the writesets of the outdated member. */
static void
a_previous_leader_must_have_no_outdated_member(void **state)
{
	world	   *w = *state;

	w->h[0].flipped_flags = AS_PREVIOUS | MG_FRAME_ADMITS_PREVIOUS;
	w->h[2].flipped_flags = AS_OUTDATED;
	run_for(w, SECOND_US, 0);
	assert_true(w->h[1].node->now_us - w->h[1].node->leader_us > SECOND_US / 4);
}

/* Tells the nodes in that set that their extensions are updated, for a second without load. */
static void
report_updates(world *w, uint32_t nodes)
{
	for (int k = 0; k < 4; k++)
	{
		for (int i = 0; i < w->n; i++)
		{
			if ((nodes & 1 << i) == 0)
				continue;
			feed(w, i, &(mg_input) {.type = MG_IN_SEEN,.last_seen = w->h[i].node->seen_to_come,
				 .up = true});
			run_effects(w, i);
		}
		run_for(w, SECOND_US / 4, 0);
	}
}

static void
the_upgrade_waits_for_each_member_and_extension(void **state)
{
	world	   *w = *state;

	w->h[2].flipped_flags = AS_PREVIOUS;
	run_for(w, SECOND_US, 10);
	report_updates(w, 0x3);
	assert_int_equal(stage_of(w, 0), MG_UPGRADE_ADMITS);

	w->h[2].flipped_flags = 0;
	report_updates(w, 0x3);
	assert_int_equal(stage_of(w, 0), MG_UPGRADE_READY);
	assert_int_equal(stage_of(w, 2), MG_UPGRADE_REFUSES);

	report_updates(w, 0x4);
	for (int i = 0; i < w->n; i++)
		assert_int_equal(stage_of(w, i), MG_UPGRADE_COMPLETE);

	/* A node learns of it from the others, without an updated extension. */
	restart(w, 1);
	run_for(w, 3 * SECOND_US, 0);
	assert_int_equal(stage_of(w, 1), MG_UPGRADE_COMPLETE);
}

static void
return_to_previous(world *w)
{
	w->h[2].flipped_flags = AS_PREVIOUS;
	restart(w, 2);
	run_for(w, 8 * SECOND_US, 0);
}

/* Only a follower's extension is updated, and the leader restarts. */
static void
the_previous_release_is_refused_after_an_update(void **state)
{
	world	   *w = *state;

	run_for(w, SECOND_US, 0);
	assert_int_equal(mg_load_u16(w->h[0].saved), 2 + MG_PREVIOUS_RELEASE);
	report_updates(w, 0x2);
	for (int i = 0; i < w->n; i++)
		assert_int_equal(mg_load_u16(w->h[i].saved), 2 + MG_RELEASE);
	restart(w, 0);
	assert_int_equal(stage_of(w, 0), MG_UPGRADE_REFUSES);
	run_for(w, 3 * SECOND_US, 0);

	return_to_previous(w);
	assert_int_equal(mg_node_view(w->h[0].node)->n, 2);

	node_start(w, 2, 0, false);
	join(w, 2, w->h[0].address);
	run_for(w, SECOND_US, 0);
	assert_non_null(strstr(w->h[2].answer, "the joining node " MG_LATE_RELEASE));
	assert_int_equal(w->h[2].snapshots, 0);
}

static void
a_member_that_the_leader_admits_is_heard(void **state)
{
	world	   *w = *state;

	/* The other nodes get no frame in which node 1 refuses the previous release. */
	feed(w, 1, &(mg_input) {.type = MG_IN_SEEN,.last_seen = w->h[1].node->seen_to_come,.up = true});
	w->h[1].flipped_flags = MG_FRAME_ADMITS_PREVIOUS;
	run_effects(w, 1);
	run_for(w, SECOND_US, 0);
	assert_int_equal(stage_of(w, 0), MG_UPGRADE_ADMITS);

	return_to_previous(w);
	assert_int_equal(mg_node_view(w->h[1].node)->n, 3);
	report_updates(w, 0x2);
	assert_int_equal(stage_of(w, 1), MG_UPGRADE_REFUSES);
}

static void
a_joiner_of_the_previous_release_loses_its_admission(void **state)
{
	world	   *w = three_members_of(4, test_random());
	mg_node    *leader = w->h[0].node;
	int			joiner = -1;

	(void) state;
	settle(w, 3);
	w->h[3].flipped_flags = AS_PREVIOUS;
	w->h[3].role = MG_ROLE_ARBITRATOR;
	node_start(w, 3, 0, false);
	join(w, 3, w->h[0].address);

	/* Under load, the joiner's view has to wait for the entries that were ordered before. */
	for (int k = 0; k < 2000 && joiner < 0; k++)
	{
		world_step(w, 1000, 100);
		joiner = mg_peer_of_incarnation(leader, w->h[3].node->config.incarnation);
		if (joiner >= 0 && !leader->peers[joiner].near)
			joiner = -1;
	}
	assert_true(joiner >= 0 && leader->peers[joiner].kind == MG_PEER_LEARNER);
	report_updates(w, 0x7);
	run_for(w, 3 * SECOND_US, 10);
	assert_int_equal(mg_view_size(mg_node_view(leader)), 3);
	assert_int_equal(stage_of(w, 0), MG_UPGRADE_COMPLETE);
	world_free(w);
}

/* The evicted node does not hear of its eviction, and its writesets are still on their way. */
static void
an_eviction_damages_no_frame(void **state)
{
	world	   *w = *state;

	w->h[2].deaf = true;
	submit(w, 2, 0, 1000);
	for (int k = 0; k < 40000 && mg_node_view(w->h[1].node)->n == 3; k++)
		world_step(w, 1000, k % 100 == 0 ? 10 : 0);
	assert_int_equal(mg_node_view(w->h[1].node)->n, 2);
	mg_put_payload(w->h[2].node, &(mg_pending) {.msgno = w->h[2].node->next_msgno,
				   .bytes = (uint8_t *) "x",.len = 1,.got = 1});
	run_for(w, SECOND_US / 2, 0);
	assert_int_equal(mg_node_damaged(w->h[0].node) + mg_node_damaged(w->h[1].node), 0);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(healthy_links_are_left_alone, begin, end),
		cmocka_unit_test_setup_teardown(a_dead_link_is_replaced_before_an_eviction, begin, end),
		cmocka_unit_test_setup_teardown(crossed_links_are_replaced, begin, end),
		cmocka_unit_test_setup_teardown(a_wrong_key_shortens_the_wait, begin, end),
		cmocka_unit_test_setup_teardown(a_message_for_another_node_is_ignored, begin, end),
		cmocka_unit_test_setup_teardown(an_outdated_release_is_refused, begin, end),
		cmocka_unit_test_setup_teardown(a_previous_leader_must_have_ended_its_own_upgrade, begin,
										end),
		cmocka_unit_test_setup_teardown(a_previous_leader_must_have_no_outdated_member, begin, end),
		cmocka_unit_test_setup_teardown(the_upgrade_waits_for_each_member_and_extension, begin,
										end),
		cmocka_unit_test_setup_teardown(the_previous_release_is_refused_after_an_update, begin,
										end),
		cmocka_unit_test_setup_teardown(a_member_that_the_leader_admits_is_heard, begin, end),
		cmocka_unit_test(a_joiner_of_the_previous_release_loses_its_admission),
		cmocka_unit_test_setup_teardown(an_eviction_damages_no_frame, begin, end),
	};

	test_seed("test_link");
	return cmocka_run_group_tests(tests, NULL, NULL);
}
