/* What somebody can do who has an arbitrator's key: vote, and nothing else. */
#include "cluster.h"
#include "seed.h"

/* Nodes 0 and 1 with data, 2 an arbitrator. */
static world *
two_and_an_arbitrator(uint64_t seed)
{
	world	   *w = world_new(3, seed_of_run() + seed);

	w->h[2].role = MG_ROLE_ARBITRATOR;
	node_start(w, 2, 0, false);
	bootstrap(w, 0);
	join_and_wait(w, 1, 50, 10);
	join_and_wait(w, 2, 50, 10);
	for (int k = 0; k < 4000; k++)
		world_step(w, 50, 10);
	for (int i = 0; i < 3; i++)
		assert_int_equal(mg_node_get_state(w->h[i].node), MG_STATE_SYNCED);
	return w;
}

/* In the name of node `as`, with the arbitrator's key. */
static void
say(world *w, int to, int as, mg_msg_type type, const mg_buf *body)
{
	const mg_node *from = w->h[as].node;
	mg_buf		frame = {0};
	mg_frame_header h = {.flags = mg_release_flags(MG_RELEASE, MG_UPGRADE_ADMITS),.incarnation = from->config.incarnation,.cluster_hash = from->cluster_hash,.epoch = w->h[to].node->epoch};
	size_t		mark;

	if (as == 2)
	{
		h.member = from->self;
		h.life = from->life;
	}
	mg_frame_begin(&frame, &h);
	mark = mg_msg_begin(&frame, type);
	mg_buf_put(&frame, body->data, body->len);
	mg_msg_end(&frame, mark);
	mg_frame_end(&frame);
	feed(w, to, &(mg_input) {.type = MG_IN_RECEIVE,.text = "n2",.up = true,.bytes = frame.data,.len = frame.len});
	run_effects(w, to);
	mg_buf_free(&frame);
}

static void
say_not_member(world *w, int to, mg_no_member why)
{
	mg_buf		b = {0};

	mg_buf_put_u8(&b, (uint8_t) why);
	mg_buf_put_u64(&b, 1000000);
	mg_buf_put_u32(&b, w->h[to].node->self);
	mg_buf_put_u64(&b, w->h[to].node->config.incarnation);
	say(w, to, 2, MG_MSG_NOT_MEMBER, &b);
	mg_buf_free(&b);
}

static void
nobody_who_works_is_taken_out_by_it(void **state)
{
	world	   *w = two_and_an_arbitrator(41000);

	(void) state;
	for (int k = 0; k < 200; k++)
	{
		say_not_member(w, k % 2, (mg_no_member) (k / 2 % 3));
		world_step(w, 50, 10);
		assert_int_equal(mg_node_get_state(w->h[k % 2].node), MG_STATE_SYNCED);
	}
	assert_false(w->h[0].evicted || w->h[1].evicted);
	world_free(w);
}

/* It says so all the time; the other member with data comes back late. */
static void
who_has_just_started_waits_for_a_member_with_data(void **state)
{
	world	   *w = two_and_an_arbitrator(42000);
	mg_member_id ids[2] = {mg_node_self(w->h[0].node), mg_node_self(w->h[1].node)};

	(void) state;
	w->h[1].cut = true;
	restart(w, 0);
	for (int k = 0; k < 6000; k++)
	{
		if (k % 10 == 0)
			say_not_member(w, 0, (mg_no_member) (k / 10 % 3));
		world_step(w, 50, 0);
		assert_int_equal(mg_node_get_state(w->h[0].node), MG_STATE_NON_PRIMARY);
	}
	assert_non_null(strstr(mg_node_reason(w->h[0].node), "arbitrator \"n2\" reports"));
	assert_non_null(strstr(mg_node_reason(w->h[0].node), "mgrepl.bootstrap(force => true)"));

	w->h[1].cut = false;
	for (int k = 0; k < 40000 && !all_synced(w, 3); k++)
	{
		if (k % 10 == 0)
			say_not_member(w, k / 10 % 2, (mg_no_member) (k / 20 % 3));
		world_step(w, 50, 0);
	}
	assert_true(all_synced(w, 3));
	assert_int_equal(mg_node_self(w->h[0].node), ids[0]);
	assert_int_equal(mg_node_self(w->h[1].node), ids[1]);
	world_free(w);
}

/* What it has said once, it takes back. */
static void
who_has_no_doubts_any_more_can_say_so(void **state)
{
	world	   *w = two_and_an_arbitrator(43000);

	(void) state;
	w->h[1].cut = true;
	restart(w, 0);
	say_not_member(w, 0, MG_NO_MEMBER_EARLIER_LIFE);
	assert_int_not_equal(w->h[0].node->doubted_by, 0);
	for (int k = 0; k < 40000 && mg_node_get_state(w->h[0].node) != MG_STATE_SYNCED; k++)
		world_step(w, 50, 0);
	assert_int_equal(mg_node_get_state(w->h[0].node), MG_STATE_SYNCED);
	world_free(w);
}

/* It follows a leader already, which had no need to ask it for anything. */
static void
who_is_in_the_primary_component_votes(void **state)
{
	world	   *w = two_and_an_arbitrator(43500);
	mg_node    *node;

	(void) state;
	restart(w, 1);				/* node 0 leads */
	node = w->h[1].node;
	for (int k = 0; k < 40000 && !mg_active(node); k++)
		world_step(w, 50, 0);
	assert_int_equal(mg_node_get_state(node), MG_STATE_NON_PRIMARY);
	for (int i = 0; i < MG_PEERS_MAX; i++)
		node->peers[i].knows_self = false;
	say_not_member(w, 1, MG_NO_MEMBER_EARLIER_LIFE);
	assert_int_not_equal(node->doubted_by, 0);
	for (int k = 0; k < 40000 && mg_node_get_state(node) != MG_STATE_SYNCED; k++)
		world_step(w, 50, 0);
	assert_int_equal(mg_node_get_state(node), MG_STATE_SYNCED);
	assert_int_equal(node->doubted_by, 0);
	world_free(w);
}

/* The node follows a leader, so it has no reason of its own to ask the members whether they know it. */
static void
a_doubted_node_that_does_not_catch_up_still_takes_the_lead_over(void **state)
{
	world	   *w = two_and_an_arbitrator(43700);
	mg_node    *node;

	(void) state;
	restart(w, 1);				/* node 0 leads */
	w->h[1].hangs = true;
	node = w->h[1].node;
	for (int k = 0; k < 4000; k++)
		world_step(w, 50, 0);
	assert_true(mg_active(node));
	for (int i = 0; i < MG_PEERS_MAX; i++)
		node->peers[i].knows_self = false;
	say_not_member(w, 1, MG_NO_MEMBER_EARLIER_LIFE);
	assert_int_not_equal(node->doubted_by, 0);
	feed(w, 0, &(mg_input) {.type = MG_IN_LEAVE});
	run_effects(w, 0);
	for (int k = 0; k < 40000 && !node->leading; k++)
		world_step(w, 50, 0);
	assert_true(node->leading);
	world_free(w);
}

/* An old copy of node 0's disk, which its host takes for the disk itself, beside the arbitrator alone. */
static void
an_old_copy_does_not_lead_with_the_arbitrator(void **state)
{
	world	   *w = two_and_an_arbitrator(44000);
	host	   *h = &w->h[0];
	size_t		saved_len;
	uint8_t	   *saved;
	mg_seqno	last;

	(void) state;
	settle(w, 2);
	last = h->log_last;
	saved_len = h->saved_len;
	saved = malloc(saved_len);
	memcpy(saved, h->saved, saved_len);
	for (int life = 0; life < 2; life++)
	{
		restart(w, 0);
		for (int k = 0; k < 40000 && !all_synced(w, 3); k++)
			world_step(w, 50, 10);
		assert_true(all_synced(w, 3));
	}
	settle(w, 2);

	w->h[1].cut = true;
	free(h->saved);
	h->saved = saved;
	h->saved_len = saved_len;
	h->log_last = h->flushed = h->committed = last;
	for (int life = 0; life < 4; life++)
	{
		restart(w, 0);
		for (int k = 0; k < 6000; k++)
		{
			world_step(w, 50, 0);
			assert_int_equal(mg_node_get_state(h->node), MG_STATE_NON_PRIMARY);
		}
		assert_false(h->evicted);
	}
	w->h[1].cut = false;
	for (int k = 0; k < 40000 && !h->evicted; k++)
		world_step(w, 50, 0);
	assert_true(h->evicted);
	world_free(w);
}

/* Neither asks for data, nor sends any, nor leads, nor says where a joiner gets them, nor speaks for a member. */
static void
it_gets_at_no_data(void **state)
{
	world	   *w = two_and_an_arbitrator(45000);
	mg_node    *node = w->h[0].node;
	uint64_t	damaged = mg_node_damaged(node);
	mg_seqno	heard = node->heard_delivered;
	mg_buf		b = {0};

	(void) state;
	for (int type = MG_MSG_PAYLOAD; type < MG_MSG_TYPE_COUNT; type++)
		if (type != MG_MSG_NOT_MEMBER && type != MG_MSG_ACK && type != MG_MSG_PROBE && type != MG_MSG_LEAVE_REQUEST &&
			type != MG_MSG_VOTE_REPLY && type != MG_MSG_JOIN_REQUEST && type != MG_MSG_RESIGN)
		{
			mg_buf_reset(&b);
			mg_buf_put_u64(&b, 1);
			say(w, 0, 2, (mg_msg_type) type, &b);
			assert_int_equal(mg_node_damaged(node), ++damaged);
		}

	mg_buf_reset(&b);			/* admitted */
	mg_buf_put_text(&b, "host:102");
	mg_buf_put_u8(&b, 0);
	say(w, 0, 2, MG_MSG_JOIN_REPLY, &b);
	assert_int_equal(mg_node_damaged(node), ++damaged);

	mg_buf_reset(&b);			/* take the data of those */
	for (int k = 0; k < 3; k++)
		mg_buf_put_text(&b, "host:102");
	mg_buf_put_u8(&b, MG_REFUSED_TOO_OLD);
	say(w, 0, 2, MG_MSG_REFUSE, &b);
	assert_int_equal(mg_node_damaged(node), ++damaged);

	mg_buf_reset(&b);			/* vote for me */
	mg_buf_put_u64(&b, node->promised + 1);
	mg_buf_put_u8(&b, MG_VOTE_REAL);
	say(w, 0, 2, MG_MSG_VOTE_REQUEST, &b);
	assert_int_equal(mg_node_damaged(node), ++damaged);

	say(w, 0, 1, MG_MSG_ACK, &b);	/* by its process' number another member is meant */
	assert_int_equal(mg_node_damaged(node), ++damaged);

	mg_buf_reset(&b);			/* no vote, but all is agreed */
	mg_buf_put_u64(&b, 0);
	mg_buf_put_u8(&b, MG_VOTE_ASKING);
	mg_buf_put_u8(&b, 0);
	mg_buf_put_u64(&b, node->promised);
	mg_buf_put_u64(&b, mg_epoch_of(node, node->appended));
	mg_buf_put_u64(&b, node->appended);
	node->heard_delivered = heard = 0;
	say(w, 0, 2, MG_MSG_VOTE_REPLY, &b);
	assert_int_equal(mg_node_damaged(node), damaged);
	assert_int_equal(node->heard_delivered, heard);
	mg_buf_free(&b);
	world_free(w);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(nobody_who_works_is_taken_out_by_it),
		cmocka_unit_test(who_has_just_started_waits_for_a_member_with_data),
		cmocka_unit_test(who_has_no_doubts_any_more_can_say_so),
		cmocka_unit_test(a_doubted_node_that_does_not_catch_up_still_takes_the_lead_over),
		cmocka_unit_test(who_is_in_the_primary_component_votes),
		cmocka_unit_test(an_old_copy_does_not_lead_with_the_arbitrator),
		cmocka_unit_test(it_gets_at_no_data),
	};

	cmocka_set_test_filter(getenv("MG_TEST"));	/* one alone, by its name */
	return cmocka_run_group_tests(tests, NULL, NULL);
}
