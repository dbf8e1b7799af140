/*
 * test_host_redial.c - a link that has reached the wrong node: redialing, and whose key answered.
 * The two servers listen on the same port of different loopback addresses.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include <poll.h>
#include <stdio.h>

#include "host/net/curve.h"
#include "host/net/transport.h"
#include "host/os/clock.h"
#include "carriers.h"
#include "ends.h"
#include "limit.h"
#include "name_server.h"

#define PEER	3

enum
{
	CLIENT, WRONG, RIGHT, N_ENDS
};

static const char *const hosts[N_ENDS] = {"127.0.0.1", "127.0.0.2", "127.0.0.3"};
static const char *const key_names[N_ENDS] = {"client", "wrong", "right"};
static mg_credentials keys;
static link_log links;

/* The wrong node is an arbitrator. */
static int
open_ends(void **state)
{
	uint8_t		secrets[N_ENDS][MG_KEY_BYTES];

	(void) state;
	keys = (mg_credentials) {.n = N_ENDS};
	keys.known[WRONG].role = MG_ROLE_ARBITRATOR;
	for (int i = 0; i < N_ENDS; i++)
	{
		uint8_t		key[MG_KEY_BYTES];

		assert_int_equal(mg_random_bytes(secrets[i], MG_KEY_BYTES), MG_OK);
		assert_true(mg_curve_public_key(secrets[i], key));
		mg_key_format(key, keys.known[i].key);
		snprintf(keys.known[i].name, sizeof(keys.known[i].name), "%s", key_names[i]);
	}
	for (int i = 0; i < N_ENDS; i++)
	{
		char		listen[64];
		char		reason[MG_REASON_BYTES_MAX];
		mg_transport_config config = {.listen = listen,.frame_bytes_max = 1000,.look_up = look_up,
		.credentials = &keys,.plain = is_plain(i),.log = take_line};

		memcpy(keys.secret, secrets[i], MG_KEY_BYTES);
		snprintf(listen, sizeof(listen), "%s:%d", hosts[i],
				 i == RIGHT ? mg_transport_port(ends[WRONG].t) : 0);
		ends[i] = (end) {0};
		if (mg_transport_open(&config, &ends[i].t, reason) != MG_OK)
			fail_msg("%s", reason);
	}
	links = (link_log) {0};
	return 0;
}

static int
close_ends(void **state)
{
	(void) state;
	for (int i = 0; i < N_ENDS; i++)
		close_end(ends[i].t);
	release_names();
	return 0;
}

static void
wait_for_answerer(int which)
{
	int64_t		deadline = mg_clock_monotonic_us() + limit_us(20000000);

	for (;;)
	{
		const mg_known_peer *answerer;

		take_links(ends[CLIENT].t, &links);
		answerer = mg_transport_answerer(ends[CLIENT].t, PEER);
		if (answerer != NULL && strcmp(answerer->name, key_names[which]) == 0)
			return;
		assert_true(mg_clock_monotonic_us() < deadline);
		(void) poll(NULL, 0, 1);
	}
}

static void
reach_wrong_node(void)
{
	char		address[64];

	snprintf(address, sizeof(address), "pod.test:%d", mg_transport_port(ends[WRONG].t));
	assert_int_equal(mg_transport_connect(ends[CLIENT].t, PEER, address), MG_OK);
	wait_for_answerer(WRONG);
	assert_int_equal(mg_transport_arbitrators(ends[CLIENT].t), 1 << PEER);
}

static void
a_late_answer_about_the_name_moves_the_link(void **state)
{
	(void) state;
	names_are(hosts[WRONG], NULL, false);
	reach_wrong_node();

	/* The old address answers again before the name server does. */
	names_are(hosts[RIGHT], NULL, true);
	mg_transport_redial(ends[CLIENT].t, PEER);
	assert_null(mg_transport_answerer(ends[CLIENT].t, PEER));
	wait_for_answerer(WRONG);
	names_are(hosts[RIGHT], NULL, false);
	wait_for_answerer(RIGHT);
	assert_int_equal(links.downs, 1);
	assert_int_equal(mg_transport_arbitrators(ends[CLIENT].t), 0);
}

static void
a_redial_takes_the_next_address(void **state)
{
	(void) state;
	names_are(hosts[WRONG], hosts[RIGHT], false);
	reach_wrong_node();
	mg_transport_redial(ends[CLIENT].t, PEER);
	wait_for_answerer(RIGHT);

	/* A new list can change the role of a key that is in use. */
	keys.known[RIGHT].role = MG_ROLE_ARBITRATOR;
	mg_transport_know(ends[CLIENT].t, &keys);
	assert_int_equal(mg_transport_arbitrators(ends[CLIENT].t), 1 << PEER);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(a_late_answer_about_the_name_moves_the_link,
										open_ends, close_ends),
		cmocka_unit_test_setup_teardown(a_redial_takes_the_next_address, open_ends, close_ends),
	};
	int			failed = 0;

	for (carriers = ALL_PLAIN; carriers <= ALL_ZEROMQ; carriers++)
		failed += cmocka_run_group_tests_name(carriers_name(true), tests, NULL, NULL);
	return failed;
}
