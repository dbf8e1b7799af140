/*
 * test_unknown_format.c - formats of other releases in the core.
 */
#include "cluster.h"

#define AT_WRITESET_VERSION 4
#define AT_FRAME_VERSION	4

static void
run(world *w, int steps)
{
	for (int k = 0; k < steps; k++)
		world_step(w, 50, 0);
}

/* A later release may certify it, so failing it here would make the nodes diverge. */
static void
a_writeset_of_a_later_release_gets_no_result(void **state)
{
	world	   *w = three_members(seed_of_run() + 51000);
	uint8_t		bytes[MG_WRITESET_HEADER_BYTES];
	mg_writeset_header header = {.trx_id = 1};
	mg_input	in = {.type = MG_IN_SUBMIT,.bytes = bytes,.len = sizeof(bytes)};
	mg_seqno	before;

	(void) state;
	settle(w, 3);
	before = w->h[0].delivered;
	header.last_seen = in.last_seen = before;
	mg_writeset_header_encode(&header, mg_writeset_crc_begin(&header), bytes);
	mg_store_u16(bytes + AT_WRITESET_VERSION, MG_WRITESET_VERSION + 1);
	w->h[1].busy[0] = true;
	feed(w, 1, &in);
	run(w, 400);
	for (int i = 0; i < 3; i++)
	{
		assert_int_equal(mg_node_unknown_format(w->h[i].node), before + 1);
		assert_int_equal(w->h[i].delivered, before);
		assert_false(mg_node_differs(w->h[i].node));
	}
	world_free(w);
}

/* The first refusal is sent before its link is up, so the transport drops it. */
static void
every_join_request_of_another_protocol_is_refused(void **state)
{
	world	   *w = three_members(seed_of_run() + 51100);
	mg_frame_header header = {
		.flags = mg_release_flags(MG_RELEASE, MG_UPGRADE_ADMITS),.incarnation = 12345
	};
	mg_buf		frame = {0};
	size_t		mark;

	(void) state;
	settle(w, 3);
	mg_frame_begin(&frame, &header);
	mark = mg_msg_begin(&frame, MG_MSG_JOIN_REQUEST);
	mg_buf_put_text(&frame, "cluster");
	mg_buf_put_text(&frame, "joiner");
	mg_buf_put_text(&frame, "host:999");
	mg_msg_end(&frame, mark);
	mg_frame_end(&frame);
	mg_store_u16(frame.data + AT_FRAME_VERSION, MG_PROTOCOL_VERSION + 1);
	for (int request = 0; request < 3; request++)
	{
		const mg_buf *sent = &w->h[0].fx.bytes;
		static const char text[] = "the cluster speaks protocol version";

		feed(w, 0, &(mg_input) {.type = MG_IN_RECEIVE,.bytes = frame.data,.len = frame.len});
		feed(w, 0, &(mg_input) {.type = MG_IN_ROUND_END});
		assert_non_null(memmem(sent->data, sent->len, text, strlen(text)));
		run_effects(w, 0);
	}
	mg_buf_free(&frame);
	world_free(w);
}

static mg_event_format
format_of(mg_event_type type, const char *body, uint32_t len)
{
	uint8_t		event[MG_EVENT_HEADER_BYTES + 16] = {type};
	mg_writeset ws = {.header = {.n_events = 1,.events_len = MG_EVENT_HEADER_BYTES + len}};

	mg_store_u32(event + 1, len);
	memcpy(event + MG_EVENT_HEADER_BYTES, body, len);
	ws.events = event;
	return mg_writeset_event_format(&ws);
}

static void
the_events_of_release_1_0_are_recognized(void **state)
{
	(void) state;
	assert_int_equal(format_of(MG_EVENT_RELATION, "oid.\1\0s", 7), MG_EVENT_FORMAT_1_0);
	assert_int_equal(format_of(MG_EVENT_RELATION, "oid.\0\1\0s", 8), MG_EVENT_FORMAT_CURRENT);
	assert_int_equal(format_of(MG_EVENT_RELATION, "oid.\1\1\0s", 8), MG_EVENT_FORMAT_CURRENT);
	assert_int_equal(format_of(MG_EVENT_STATEMENT, "\1", 1), MG_EVENT_FORMAT_1_0);
	assert_int_equal(format_of(MG_EVENT_STATEMENT, "\2", 1), MG_EVENT_FORMAT_CURRENT);
	assert_int_equal(format_of(MG_EVENT_MESSAGE, "\1", 1), MG_EVENT_FORMAT_CURRENT);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_writeset_of_a_later_release_gets_no_result),
		cmocka_unit_test(every_join_request_of_another_protocol_is_refused),
		cmocka_unit_test(the_events_of_release_1_0_are_recognized),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
