/*
 * test_cert_runs.c - the keys of large writesets stay out of the certification table.
 */
#include "cluster.h"
#include "seed.h"

#include "core/group/group.h"

#define KEYS			100
#define KEY_BYTES		(KEYS * sizeof(mg_key))
#define WRITESET_BYTES	(MG_WRITESET_HEADER_BYTES + KEY_BYTES + MG_EVENT_HEADER_BYTES)

static void
encode(uint8_t bytes[WRITESET_BYTES], uint64_t trx_id, mg_seqno last_seen)
{
	uint8_t    *body = bytes + MG_WRITESET_HEADER_BYTES;
	mg_writeset_header header = {
		.last_seen = last_seen,.trx_id = trx_id,.n_keys = KEYS,.n_events = 1,
		.events_len = MG_EVENT_HEADER_BYTES
	};
	uint32_t	crc = mg_writeset_crc_begin(&header);

	for (uint64_t i = 0; i < KEYS; i++)
		mg_store_u64(body + i * sizeof(mg_key),
					 mg_key_make((trx_id * KEYS + i) << 2, MG_KEY_UPDATE));
	body[KEY_BYTES] = MG_EVENT_MESSAGE;
	mg_store_u32(body + KEY_BYTES + 1, 0);
	mg_writeset_header_encode(&header, mg_crc32c(crc, body, KEY_BYTES + MG_EVENT_HEADER_BYTES),
							  bytes);
}

static void
a_restart_makes_runs_from_the_log(void **state)
{
	world	   *w = world_new(1, test_random());
	host	   *h = &w->h[0];
	uint8_t		bytes[WRITESET_BYTES];
	mg_input	in = {
		.type = MG_IN_SUBMIT,.bytes = bytes,.len = sizeof(bytes),.total = sizeof(bytes)
	};

	(void) state;
	w->draft_bytes = 500;
	node_start(w, 0, 0, true);
	bootstrap(w, 0);
	settle(w, 1);
	in.last_seen = h->committed;
	encode(bytes, ++h->next_trx, h->committed);
	h->busy[0] = true;
	h->submitted++;
	feed(w, 0, &in);
	for (int k = 0; k < 1000 && h->committed == in.last_seen; k++)
		world_step(w, 1, 0);
	assert_int_equal(h->passed, 1);

	restart(w, 0);
	assert_true(mg_cert_floor(h->node->cert) < h->committed);
	assert_true(mg_cert_last(h->node->cert) >= h->committed);
	assert_int_equal(mg_cert_key_count(h->node->cert), 0);
	world_free(w);
}

static void
runs_below_the_floor_make_room_without_a_purge(void **state)
{
	mg_cert    *cert = mg_cert_new(0);

	(void) state;
	for (mg_seqno seqno = 1; seqno <= 100; seqno++)
	{
		uint8_t		bytes[WRITESET_BYTES];
		uint64_t	budget = UINT64_MAX;
		mg_cert_run *run = mg_cert_expect(cert, 1, KEYS);
		mg_cert_result result;
		mg_writeset ws;

		encode(bytes, seqno, seqno - 1);
		assert_int_equal(mg_writeset_open(bytes, sizeof(bytes), &ws), MG_OK);
		assert_true(mg_cert_prepare(cert, run, &ws, &budget));
		mg_cert_begin(cert, seqno, (mg_cert_origin) {1, 1}, &ws, MG_CERT_JUDGE);
		mg_cert_use(cert, run);
		assert_true(mg_cert_work(cert, &budget, &result));
		assert_int_equal(mg_cert_key_count(cert), 0);
		mg_cert_raise_floor(cert, seqno - 1);
	}
	mg_cert_free(cert);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_restart_makes_runs_from_the_log),
		cmocka_unit_test(runs_below_the_floor_make_room_without_a_purge),
	};

	test_seed("test_cert_runs");
	return cmocka_run_group_tests(tests, NULL, NULL);
}
