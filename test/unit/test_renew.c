/*
 * test_renew.c - when the floor may pass a draft or a reservation, and when it must not.
 */
#include "cluster.h"
#include "seed.h"

#include "core/group/group.h"

#define ORIGIN		1
#define DRAFT_SLOT	1
#define DRAFT_BYTES	1000
#define ROW			UINT64_C(1000000)	/* no other writeset has it */
#define TRX_ID		UINT64_C(1000000)

static world *
start_cluster(void)
{
	world	   *w = world_new(2, test_random());

	w->draft_bytes = DRAFT_BYTES / 2;
	w->holds_drafts = true;
	for (int i = 0; i < w->n; i++)
		node_start(w, i, 0, true);
	bootstrap(w, 0);
	join_and_wait(w, ORIGIN, 1, 0);
	settle(w, 2);
	w->h[ORIGIN].node->config.renew_bytes = 200;
	feed(w, ORIGIN, &(mg_input) {.type = MG_IN_SEEN,.last_seen = UINT64_MAX});
	return w;
}

static void
run_steps(world *w)
{
	for (int k = 0; k < 100; k++)
		world_step(w, 1, 0);
}

/* Orders unrelated writesets, and returns the floor. */
static mg_seqno
order_others(world *w)
{
	for (int k = 0; k < 30; k++)
	{
		if (!w->h[0].busy[0])
			submit_now(w, 0);
		run_steps(w);
	}
	return mg_cert_floor(w->h[ORIGIN].node->cert);
}

static void
begin_draft(world *w, uint16_t flags, mg_seqno last_seen)
{
	uint8_t		bytes[DRAFT_BYTES] = {0};
	uint8_t    *body = bytes + MG_WRITESET_HEADER_BYTES;
	uint32_t	body_len = DRAFT_BYTES - MG_WRITESET_HEADER_BYTES;
	mg_writeset_header header = {
		.flags = flags,.last_seen = last_seen,.trx_id = TRX_ID,.n_keys = 1,.n_events = 1,
		.events_len = body_len - sizeof(mg_key)
	};
	mg_input	in = {
		.type = MG_IN_SUBMIT,.slot = DRAFT_SLOT,.last_seen = last_seen,.bytes = bytes,
		.len = DRAFT_BYTES,.total = DRAFT_BYTES
	};
	uint32_t	crc = mg_writeset_crc_begin(&header);

	mg_store_u64(body, mg_key_make(mg_mix64(ROW) << 2, MG_KEY_UPDATE));
	body[sizeof(mg_key)] = MG_EVENT_MESSAGE;
	mg_store_u32(body + sizeof(mg_key) + 1, (uint32_t) header.events_len - MG_EVENT_HEADER_BYTES);
	mg_writeset_header_encode(&header, mg_crc32c(crc, body, body_len), bytes);
	w->h[ORIGIN].busy[DRAFT_SLOT] = true;
	feed(w, ORIGIN, &in);
	run_steps(w);
}

/* Orders the draft.  Returns true if it passes. */
static bool
finish_draft(world *w)
{
	feed(w, ORIGIN, &(mg_input) {.type = MG_IN_SUBMIT_GO,.slot = DRAFT_SLOT});
	run_steps(w);
	assert_false(w->h[ORIGIN].busy[DRAFT_SLOT]);
	return w->h[ORIGIN].passed == 1;
}

static void
the_floor_passes_long_work(void **state)
{
	world	   *w = start_cluster();
	const host *h = &w->h[ORIGIN];
	mg_seqno	start;

	(void) state;
	submit_bare(w, ORIGIN, MG_WS_RESERVE, TRX_ID, ROW);
	run_steps(w);
	start = h->committed;
	begin_draft(w, MG_WS_RELEASE, start);
	assert_true(order_others(w) > start);
	assert_int_equal(mg_cert_reserved_count(h->node->cert), 1);
	assert_true(finish_draft(w));
	assert_int_equal(mg_cert_reserved_count(h->node->cert), 0);
	assert_int_equal(mg_load_u16(h->log[h->log_last].bytes), 4);
	world_free(w);
}

/* A draft that releases a reservation is ordered even if its origin knows of a conflict. */
static void
a_conflict_is_not_forgotten(void **state)
{
	(void) state;
	for (int writer = 0; writer <= ORIGIN; writer++)
	{
		world	   *w = start_cluster();
		uint16_t	strict = writer == ORIGIN ? MG_WS_STRICT : 0;

		begin_draft(w, MG_WS_RELEASE | strict, w->h[ORIGIN].committed);
		(void) order_others(w);
		submit_bare(w, writer, 0, TRX_ID + 1, ROW);
		(void) order_others(w);
		assert_false(finish_draft(w));
		world_free(w);
	}
}

static void
a_draft_that_begins_below_the_floor_fails(void **state)
{
	world	   *w = start_cluster();

	(void) state;
	begin_draft(w, 0, order_others(w) - 1);
	(void) order_others(w);
	assert_false(finish_draft(w));
	world_free(w);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(the_floor_passes_long_work),
		cmocka_unit_test(a_conflict_is_not_forgotten),
		cmocka_unit_test(a_draft_that_begins_below_the_floor_fails),
	};

	test_seed("test_renew");
	return cmocka_run_group_tests(tests, NULL, NULL);
}
