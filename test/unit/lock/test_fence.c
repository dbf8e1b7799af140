/*
 * test_fence.c - the limits of the shortcuts for fenced locks.
 */
#include "lock_owner.h"

static bool
acquire(world *w, int i, uint8_t flags)
{
	send_op(w, i, (mg_lock_op) {
		.type = MG_LOCK_ACQUIRE,.kind = MG_LOCK_ADVISORY,.mode = MG_LOCK_EXCLUSIVE,
			.flags = MG_LOCK_LAST | flags,.tag = (uint64_t) w->now
	});
	serve(w, SECOND / 2);
	return holds(w, i);
}

static void
leave(world *w, int i)
{
	feed(w, i, &(mg_input) {.type = MG_IN_LEAVE});
	run_effects(w, i);
	for (int k = 0; k < 30 && mg_node_self(w->h[i].node) != 0; k++)
		serve(w, SECOND / 10);
	assert_int_equal(mg_node_self(w->h[i].node), 0);
}

static int64_t
lease_left_us(const world *w, int i)
{
	return mg_node_locks(w->h[i].node).fenced_until_us - w->now;
}

static void
a_holder_that_outlasts_its_leave_is_fenced_after_a_handover(void **state)
{
	world	   *w = three_members(seed_of_run());

	(void) state;
	assert_true(acquire(w, 2, 0));
	leave(w, 2);
	assert_true(lease_left_us(w, 2) < 0);
	leave(w, 0);
	assert_false(acquire(w, 1, MG_LOCK_NOWAIT));
	assert_int_equal(w->h[1].node->locks.n_locks, 0);	/* denied, not waiting */
	assert_false(acquire(w, 1, 0));
	serve(w, 5 * SECOND);
	assert_true(holds(w, 1));
	world_free(w);
}

static void
a_delayed_resignation_does_not_end_a_later_lease(void **state)
{
	world	   *w = three_members(seed_of_run());
	mg_node    *leader = w->h[0].node;
	uint8_t		body[sizeof(uint64_t)];
	mg_reader	r;

	(void) state;
	mg_store_u64(body, (uint64_t) w->now);
	assert_true(acquire(w, 2, 0));
	w->h[2].cut = true;
	serve(w, SECOND / 10);
	mg_reader_init(&r, body, sizeof(body));
	mg_locks_on_leave_request(leader, mg_peer_of_member(leader, w->h[2].node->self), &r);
	serve(w, 2 * SECOND);
	assert_false(acquire(w, 1, 0));
	world_free(w);
}

static void
a_lease_follows_the_timeouts_between_segments(void **state)
{
	world	   *w = world_new(3, seed_of_run());

	(void) state;
	for (int i = 0; i < w->n; i++)
		w->h[i].node->config.wan_inactive_us = 15 * SECOND;
	bootstrap(w, 0);
	join_and_wait(w, 1, 1, 0);
	assert_true(acquire(w, 1, 0));
	assert_true(lease_left_us(w, 1) > 10 * SECOND);
	world_free(w);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_holder_that_outlasts_its_leave_is_fenced_after_a_handover),
		cmocka_unit_test(a_delayed_resignation_does_not_end_a_later_lease),
		cmocka_unit_test(a_lease_follows_the_timeouts_between_segments),
	};

	cmocka_set_test_filter(getenv("MG_TEST"));
	return cmocka_run_group_tests(tests, NULL, NULL);
}
