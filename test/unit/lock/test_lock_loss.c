/*
 * test_lock_loss.c - a lock's holder or waiter crashes.
 *
 * The next grant must name a commit that was under way.  Otherwise the next holder would fail
 * certification.
 */
#include "lock_owner.h"

#include "core/lock/table.h"

enum
{
	LEADER, WAITER, HOLDER
};

static void
request(world *w, int i, uint8_t kind)
{
	send_op(w, i, (mg_lock_op) {
		.type = MG_LOCK_ACQUIRE,.kind = kind,.mode = MG_LOCK_EXCLUSIVE,
			.flags = MG_LOCK_LAST,.table = 4,.key = 8,.tag = 1
	});
	serve(w, SECOND / 2);
}

static world *
holder_and_waiter(uint8_t kind)
{
	world	   *w = three_members(seed_of_run());

	settle(w, w->n);
	request(w, HOLDER, kind);
	request(w, WAITER, kind);
	assert_true(holds(w, HOLDER));
	assert_false(holds(w, WAITER));
	return w;
}

static void
report_link(world *w, int i, bool is_up)
{
	int			peer = mg_peer_of_member(w->h[LEADER].node, w->h[i].node->self);

	feed(w, LEADER, &(mg_input) {.type = MG_IN_LINK,.peer = peer,.up = is_up});
	feed(w, LEADER, &(mg_input) {.type = MG_IN_ROUND_END});
	run_effects(w, LEADER);
}

/* The holder sends a writeset and crashes.  The leader sees the lost link after "delay_us". */
static void
crash_in_commit(world *w, int64_t delay_us)
{
	submit_now(w, HOLDER);
	w->h[HOLDER].cut = true;
	run(w, delay_us);
	report_link(w, HOLDER, false);
	run(w, SECOND / 20);
}

/* The holder's writeset has this seqno.  The veto of its locks follows, and precedes the grant. */
static void
assert_granted_after(const world *w, mg_seqno seqno)
{
	const mg_node *leader = w->h[LEADER].node;

	assert_int_equal(mg_node_ordered(leader), seqno + 1);
	assert_int_equal(leader->vetoes.last[mg_peer_of_member(leader, w->h[HOLDER].node->self)],
					 seqno + 1);
	assert_true(holds(w, WAITER));
	assert_int_equal(w->h[WAITER].granted_after, seqno);
}

static void
a_grant_covers_a_writeset_without_a_quorum(void **state)
{
	world	   *w = holder_and_waiter(MG_LOCK_ROW);
	mg_seqno	before = w->h[LEADER].delivered;

	(void) state;
	w->h[WAITER].muted = true;
	crash_in_commit(w, SECOND / 100);
	assert_int_equal(w->h[LEADER].delivered, before);
	assert_false(holds(w, WAITER));

	w->h[WAITER].muted = false;
	run(w, SECOND / 2);
	assert_granted_after(w, before + 1);
	world_free(w);
}

static void
a_grant_covers_a_writeset_that_is_read_after_the_loss_of_the_link(void **state)
{
	world	   *w = holder_and_waiter(MG_LOCK_ROW);
	mg_seqno	before = w->h[LEADER].delivered;

	(void) state;
	crash_in_commit(w, 0);
	assert_granted_after(w, before + 1);
	world_free(w);
}

static void
a_grant_covers_a_writeset_that_flow_control_delays(void **state)
{
	world	   *w = holder_and_waiter(MG_LOCK_ROW);
	mg_node    *leader = w->h[LEADER].node;
	mg_seqno	before = w->h[LEADER].delivered;

	(void) state;
	leader->config.fc_limit = 1;
	w->h[WAITER].hangs = true;
	submit_now(w, LEADER);
	crash_in_commit(w, SECOND / 100);
	assert_int_equal(mg_node_ordered(leader), before + 1);

	leader->config.fc_limit = w->fc_limit;
	run(w, SECOND / 20);
	assert_granted_after(w, before + 2);
	world_free(w);
}

/* A member that learns of the end of a strong table lock takes weak ones without a request. */
static void
no_member_learns_of_a_dropped_lock_before_its_veto(void **state)
{
	world	   *w = three_members(seed_of_run());
	const mg_lock_channel *channel = &w->h[WAITER].node->locks.channel;
	uint64_t	received;

	(void) state;
	settle(w, w->n);
	send_op(w, HOLDER, (mg_lock_op) {
		.type = MG_LOCK_ACQUIRE,.kind = MG_LOCK_TABLE,.mode = MG_LOCK_EXCLUSIVE,
			.flags = MG_LOCK_LAST,.table = 4,.key = 4,.tag = 1
	});
	serve(w, SECOND / 2);
	received = channel->received;

	w->h[WAITER].muted = true;
	crash_in_commit(w, SECOND / 100);
	assert_int_equal(channel->received, received);

	w->h[WAITER].muted = false;
	run(w, SECOND / 2);
	assert_true(channel->received > received);
	world_free(w);
}

/* The other nodes would wait for its fence. */
static void
a_crashed_waiter_gets_no_advisory_lock(void **state)
{
	world	   *w = holder_and_waiter(MG_LOCK_ADVISORY);

	(void) state;
	request(w, LEADER, MG_LOCK_ADVISORY);
	w->h[WAITER].cut = true;
	report_link(w, WAITER, false);
	send_op(w, HOLDER, (mg_lock_op) {.type = MG_LOCK_RELEASE,.tag = 1});
	run(w, SECOND / 20);
	assert_true(holds(w, LEADER));
	world_free(w);
}

static void
a_waiter_gets_its_lock_if_the_link_returns_at_once(void **state)
{
	world	   *w = holder_and_waiter(MG_LOCK_ROW);

	(void) state;
	report_link(w, WAITER, false);
	send_op(w, HOLDER, (mg_lock_op) {.type = MG_LOCK_RELEASE,.tag = 1});
	run(w, 4500);
	assert_false(holds(w, WAITER));
	report_link(w, WAITER, true);
	run(w, SECOND / 20);
	assert_true(holds(w, WAITER));
	world_free(w);
}

/* Sends the locks on these rows, which are a request or a part of one. */
static void
request_rows(world *w, int i, uint32_t first, uint32_t last, bool is_complete)
{
	mg_buf		bytes = {0};

	for (uint64_t row = first; row <= last; row++)
		mg_lock_op_encode(&bytes, &(mg_lock_op) {
			.type = MG_LOCK_ACQUIRE,.kind = MG_LOCK_ROW,.mode = MG_LOCK_EXCLUSIVE,
				.flags = row == last && is_complete ? MG_LOCK_LAST : 0,
				.table = 4,.key = 4 + 4 * row,.tag = row
		});
	feed(w, i, &(mg_input) {.type = MG_IN_LOCKS,.bytes = bytes.data,.len = bytes.len});
	run_effects(w, i);
	mg_buf_free(&bytes);
}

/* The member's session begins between the two parts. */
static void
a_request_in_parts_is_sent_once(void **state)
{
	world	   *w = three_members(seed_of_run());
	const mg_lock_channel *channel = &w->h[HOLDER].node->locks.channel;

	(void) state;
	settle(w, w->n);
	request_rows(w, HOLDER, 1, 100, false);
	serve(w, SECOND / 2);
	assert_false(holds(w, HOLDER));
	request_rows(w, HOLDER, 101, 200, true);
	serve(w, SECOND / 2);
	assert_true(holds(w, HOLDER));
	assert_int_equal(channel->sent, 200 + 1);	/* and SYNCED */
	world_free(w);
}

static void
the_memory_of_many_locks_is_freed(void **state)
{
	const uint32_t n_rows = 1 << 18;
	world	   *w = three_members(seed_of_run());

	(void) state;
	settle(w, w->n);
	request(w, HOLDER, MG_LOCK_ROW);
	request_rows(w, HOLDER, 2, n_rows, true);
	assert_int_equal(w->h[HOLDER].node->locks.n_locks, n_rows);
	send_op(w, HOLDER, (mg_lock_op) {.type = MG_LOCK_RELEASE,.tag = 2});
	assert_in_range(w->h[HOLDER].node->locks.own[0].ops.cap, 1, 1024);
	world_free(w);
}

/* The leader needs several rounds for the release, and the member's next request waits for them. */
static void
a_request_follows_a_long_release(void **state)
{
	world	   *w = holder_and_waiter(MG_LOCK_ROW);
	mg_lock_op	row = {.type = MG_LOCK_CLAIM,.mode = MG_LOCK_EXCLUSIVE,.table = 4};
	bool		had_more = false;

	(void) state;
	for (row.tag = 2; row.tag < MG_LOCK_ROUND_STEPS; row.tag++)
	{
		row.key = 8 * row.tag;
		send_op(w, HOLDER, row);
	}
	serve(w, SECOND / 2);
	send_op(w, HOLDER, (mg_lock_op) {.type = MG_LOCK_RELEASE});
	row.type = MG_LOCK_ACQUIRE;
	row.flags = MG_LOCK_LAST;
	send_op(w, HOLDER, row);
	for (int i = 0; i < 1000 && !holds(w, HOLDER); i++)
	{
		world_step(w, 1, 0);
		had_more = had_more || mg_node_has_more(w->h[LEADER].node);
	}
	serve(w, SECOND / 10);
	assert_true(had_more && holds(w, HOLDER) && holds(w, WAITER));
	assert_false(mg_node_has_more(w->h[LEADER].node));
	world_free(w);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_grant_covers_a_writeset_without_a_quorum),
		cmocka_unit_test(a_grant_covers_a_writeset_that_is_read_after_the_loss_of_the_link),
		cmocka_unit_test(a_grant_covers_a_writeset_that_flow_control_delays),
		cmocka_unit_test(no_member_learns_of_a_dropped_lock_before_its_veto),
		cmocka_unit_test(a_crashed_waiter_gets_no_advisory_lock),
		cmocka_unit_test(a_waiter_gets_its_lock_if_the_link_returns_at_once),
		cmocka_unit_test(a_request_in_parts_is_sent_once),
		cmocka_unit_test(the_memory_of_many_locks_is_freed),
		cmocka_unit_test(a_request_follows_a_long_release),
	};

	cmocka_set_test_filter(getenv("MG_TEST"));
	return cmocka_run_group_tests(tests, NULL, NULL);
}
