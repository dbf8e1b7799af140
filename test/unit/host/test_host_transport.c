/*
 * test_host_transport.c - two ends in one process, over real TCP on loopback: with
 * plain sockets, with ZeroMQ's, and one of each; without keys and with them.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include <arpa/inet.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include "core/buf.h"
#include "host/os/clock.h"
#include "host/net/curve.h"
#include "host/net/tcp.h"
#include "host/net/transport.h"
#include "carriers.h"
#include "ends.h"
#include "limit.h"
#include "name_server.h"

#define FRAME_BYTES_MAX		(1u << 20)
#define DEADLINE_US			limit_us(20000000)
#define PEER				5

static int	opened;				/* by this test */
static bool with_keys;
static mg_credentials keys = {.n = 2};	/* all ends have the second one, so the first is tried in vain */

static int
begin_test(void **state)
{
	(void) state;
	opened = 0;
	return 0;
}

static int	silence_ms;

/* To fill the queues can take seconds on a busy machine.  The kernel would end the link of a receiver that takes nothing for so long. */
static int
begin_patient_test(void **state)
{
	silence_ms = 600000;
	return begin_test(state);
}

static int
end_patient_test(void **state)
{
	(void) state;
	silence_ms = 0;
	return 0;
}

static void
make_keys(void)
{
	uint8_t		key[MG_KEY_BYTES];

	for (int i = 0; i < keys.n; i++)
	{
		MG_ASSERT(mg_random_bytes(keys.secret, MG_KEY_BYTES) == MG_OK && mg_curve_public_key(keys.secret, key));
		mg_key_format(key, keys.known[i].key);
	}
}

static mg_transport *
open_at(const char *listen, size_t frame_bytes_max)
{
	mg_transport_config config = {.listen = listen,.frame_bytes_max = frame_bytes_max,.look_up = look_up,.log = take_line,
	.silence_ms = silence_ms, .plain = is_plain(opened++), .credentials = with_keys ? &keys : NULL};
	mg_transport *t = NULL;
	char		reason[MG_REASON_BYTES_MAX];

	if (mg_transport_open(&config, &t, reason) != MG_OK)
		fail_msg("%s", reason);
	assert_string_equal(reason, "");
	assert_true(mg_transport_port(t) > 0);
	*end_of(NULL) = (end) {.t = t};
	return t;
}

static mg_transport *
open_any(void)
{
	return open_at("127.0.0.1:0", FRAME_BYTES_MAX);
}

static void
connect_to(mg_transport *from, int peer, const mg_transport *to)
{
	char		address[64];

	snprintf(address, sizeof(address), "127.0.0.1:%d", mg_transport_port(to));
	assert_int_equal(mg_transport_connect(from, peer, address), MG_OK);
}

/*
 * Waits at the descriptor, as the event loop does.  It is readable for frames,
 * too, which stay where they are: then it is looked at again after a moment.
 */
static void
wait_link(mg_transport *t, link_log *links, bool up)
{
	int64_t		deadline = mg_clock_monotonic_us() + DEADLINE_US;

	for (;;)
	{
		struct pollfd p = {.fd = mg_transport_fd(t),.events = POLLIN};
		int64_t		left = deadline - mg_clock_monotonic_us();
		int			events = links->ups + links->downs;

		take_links(t, links);
		if (links->up == up)
			return;
		assert_true(left > 0);
		if (poll(&p, 1, 1) > 0 && events == links->ups + links->downs)
			poll(NULL, 0, 1);
	}
}

/* The next frame, waiting for it at the descriptor as the event loop does. */
static void
wait_frame(mg_transport *t, const void **bytes, size_t *len)
{
	int64_t		deadline = mg_clock_monotonic_us() + DEADLINE_US;

	while (!mg_transport_receive(t, bytes, len))
	{
		struct pollfd p = {.fd = mg_transport_fd(t),.events = POLLIN};
		int64_t		left = deadline - mg_clock_monotonic_us();

		assert_true(left > 0);
		look_after_others(t);
		poll(&p, 1, 1);
	}
}

static void
expect_u64(mg_transport *t, uint64_t value)
{
	const void *bytes;
	size_t		len;

	wait_frame(t, &bytes, &len);
	assert_int_equal(len, 8);
	assert_int_equal(mg_load_u64(bytes), value);
}

static mg_status
send_u64(mg_transport *t, int peer, uint64_t value)
{
	uint8_t		bytes[8];

	mg_store_u64(bytes, value);
	return mg_transport_send(t, peer, bytes, sizeof(bytes));
}

static void
frames_arrive_in_order_both_ways(void **state)
{
	mg_transport *a = open_any();
	mg_transport *b = open_any();
	link_log	la = {0};
	link_log	lb = {0};
	mg_transport_stats linked;
	mg_transport_stats stats;

	(void) state;
	connect_to(a, PEER, b);
	connect_to(b, 0, a);
	wait_link(a, &la, true);
	wait_link(b, &lb, true);
	assert_int_equal(la.last_peer, PEER);

	/* On a busy machine a handshake can pass its time and be begun anew, which counts. */
	mg_transport_get_stats(a, &linked);
	for (uint64_t i = 0; i < 5000; i++)
	{
		assert_int_equal(send_u64(a, PEER, i), MG_OK);
		assert_int_equal(send_u64(b, 0, ~i), MG_OK);
	}
	for (uint64_t i = 0; i < 5000; i++)
	{
		expect_u64(b, i);
		expect_u64(a, ~i);
	}
	mg_transport_get_stats(a, &stats);
	assert_int_equal(stats.frames_sent, 5000);
	assert_int_equal(stats.frames_received, 5000);
	assert_int_equal(stats.bytes_sent, 40000);
	assert_int_equal(stats.bytes_received, 40000);
	assert_int_equal(stats.frames_refused + stats.frames_unlinked, 0);
	assert_int_equal(stats.frames_dropped, linked.frames_dropped);
	close_end(a);
	close_end(b);
}

static void
frames_of_all_sizes_arrive_whole(void **state)
{
	static const size_t sizes[] = {0, 1, 33, 34, 255, 256, 8192, 70000, FRAME_BYTES_MAX};
	mg_transport *a = open_any();
	mg_transport *b = open_any();
	uint8_t    *sent = malloc(FRAME_BYTES_MAX + 1);
	link_log	links = {0};

	(void) state;
	assert_int_equal(mg_random_bytes(sent, FRAME_BYTES_MAX), MG_OK);
	connect_to(a, PEER, b);
	wait_link(a, &links, true);
	for (size_t i = 0; i < sizeof(sizes) / sizeof(sizes[0]); i++)
		assert_int_equal(mg_transport_send(a, PEER, sent, sizes[i]), MG_OK);
	assert_int_equal(mg_transport_send(a, PEER, sent, FRAME_BYTES_MAX + 1), MG_E_TOO_BIG);
	for (size_t i = 0; i < sizeof(sizes) / sizeof(sizes[0]); i++)
	{
		const void *bytes;
		size_t		len;

		wait_frame(b, &bytes, &len);
		assert_int_equal(len, sizes[i]);
		assert_memory_equal(bytes, sent, len);
	}
	free(sent);
	close_end(a);
	close_end(b);
}

static void
send_many_reaches_those_named_and_connected(void **state)
{
	mg_transport *a = open_any();
	mg_transport *to[3];
	uint8_t		frame[1000];
	uint32_t	queued;

	(void) state;
	memset(frame, 7, sizeof(frame));
	for (int i = 0; i < 3; i++)
	{
		link_log	links = {0};

		to[i] = open_any();
		connect_to(a, i * 10, to[i]);
		while (!(links.up && links.last_peer == i * 10))
		{
			links.up = false;
			wait_link(a, &links, true);
		}
	}
	queued = mg_transport_send_many(a, 1u << 0 | 1u << 20 | 1u << 7, frame, sizeof(frame));
	assert_int_equal(queued, 1u << 0 | 1u << 20);
	assert_int_equal(send_u64(a, 10, 1), MG_OK);
	for (int i = 0; i < 3; i += 2)
	{
		const void *bytes;
		size_t		len;

		wait_frame(to[i], &bytes, &len);
		assert_int_equal(len, sizeof(frame));
		assert_memory_equal(bytes, frame, len);
	}
	expect_u64(to[1], 1);
	for (int i = 0; i < 3; i++)
		close_end(to[i]);
	close_end(a);
}

static void
bind_error_has_a_reason(void **state)
{
	mg_transport *a = open_any();
	mg_transport *b;
	char		listen[64];
	char		reason[MG_REASON_BYTES_MAX];
	mg_transport_config config = {.listen = listen,.frame_bytes_max = FRAME_BYTES_MAX,.plain = is_plain(1)};

	(void) state;
	snprintf(listen, sizeof(listen), "127.0.0.1:%d", mg_transport_port(a));
	assert_int_equal(mg_transport_open(&config, &b, reason), MG_E_IO);
	assert_null(b);
	assert_non_null(strstr(reason, listen));
	assert_non_null(strstr(reason, "in use"));

	/* An address that this machine doesn't have (TEST-NET-1). */
	strcpy(listen, "192.0.2.1:0");
	assert_int_equal(mg_transport_open(&config, &b, reason), MG_E_IO);
	assert_null(b);
	assert_non_null(strstr(reason, "192.0.2.1"));
	close_end(a);
}

static void
bad_addresses_are_refused(void **state)
{
	static const char *const bad[] = {
		"", ":", "host", "host:", ":5000", "host:0", "host:65536", "host:-1", "host:5x", "::1:5000",
		"[::1]", "[]:5000", "*:5000", "a;b:5000", "tcp://host:5000", "host:123456", "a b:5000", "[*]:5000",
	};
	mg_transport *a = open_any();
	mg_transport *b;
	char		reason[MG_REASON_BYTES_MAX];
	mg_transport_config config = {.listen = "nonsense",.frame_bytes_max = FRAME_BYTES_MAX};

	(void) state;
	for (size_t i = 0; i < sizeof(bad) / sizeof(bad[0]); i++)
	{
		assert_int_equal(mg_transport_connect(a, 0, bad[i]), MG_E_FORMAT);
		assert_int_equal(mg_transport_send(a, 0, "x", 1), MG_E_NOT_FOUND);
	}
	assert_int_equal(mg_transport_open(&config, &b, reason), MG_E_FORMAT);
	assert_null(b);
	assert_non_null(strstr(reason, "nonsense"));
	close_end(a);
}

static void
names_and_ipv6_reach_too(void **state)
{
	static const char *const listens[] = {"localhost:0", "*:0", "[::1]:0", "*:0"};
	static const char *const hosts[] = {"localhost", "127.0.0.1", "[::1]", "[::1]"};
	int			ipv6 = socket(AF_INET6, SOCK_STREAM, 0);
	struct sockaddr_in6 loopback = {.sin6_family = AF_INET6,.sin6_addr = IN6ADDR_LOOPBACK_INIT};
	bool		have_ipv6 = ipv6 >= 0 && bind(ipv6, (struct sockaddr *) &loopback, sizeof(loopback)) == 0;

	(void) state;
	if (ipv6 >= 0)
		close(ipv6);
	for (int i = 0; i < (have_ipv6 ? 4 : 2); i++)
	{
		mg_transport *a = open_any();
		mg_transport *b = open_at(listens[i], FRAME_BYTES_MAX);
		link_log	links = {0};
		char		address[64];

		snprintf(address, sizeof(address), "%s:%d", hosts[i], mg_transport_port(b));
		assert_int_equal(mg_transport_connect(a, PEER, address), MG_OK);
		wait_link(a, &links, true);
		assert_int_equal(send_u64(a, PEER, 42), MG_OK);
		expect_u64(b, 42);
		close_end(a);
		close_end(b);
	}
}

/* The resolver's answers and the timer come through the descriptor too. */
static void
wait_lookups(mg_transport *t, link_log *links, int hanging)
{
	int64_t		deadline = mg_clock_monotonic_us() + DEADLINE_US;
	int			now;

	do
	{
		take_links(t, links);
		pthread_mutex_lock(&names.mutex);
		now = names.hanging;
		pthread_mutex_unlock(&names.mutex);
		assert_true(mg_clock_monotonic_us() < deadline);
		poll(NULL, 0, 1);
	} while (now != hanging);
}

static void
a_name_without_an_answer_costs_nobody_anything(void **state)
{
	mg_transport *a = open_any();
	mg_transport *b = open_any();
	link_log	links = {0};
	int64_t		closing;
	int			long_ones = 0;
	char		address[64];

	(void) state;
	names_are("127.0.0.1", NULL, false);
	connect_to(a, PEER, b);
	wait_link(a, &links, true);

	/* Strangers with names, over and over. */
	for (int i = 0; i < 200; i++)
	{
		int64_t		before = mg_clock_monotonic_us();

		snprintf(address, sizeof(address), "hang%d.test:5000", i);
		assert_int_equal(mg_transport_connect(a, PEER + 1 + i % 20, address), MG_OK);
		take_links(a, &links);
		long_ones += mg_clock_monotonic_us() - before > 100000;
		assert_int_equal(send_u64(a, PEER, (uint64_t) i), MG_OK);
		expect_u64(b, (uint64_t) i);
	}
	wait_lookups(a, &links, MG_RESOLVE_STRANGERS_MAX);
	assert_int_equal(names.most_hanging, MG_RESOLVE_STRANGERS_MAX);
	assert_true(long_ones < 100);	/* now and then it is the machine that takes long */
	assert_int_equal(links.downs, 0);

	/* It ends though they are under way. */
	closing = mg_clock_monotonic_us();
	close_end(a);
	assert_true(mg_clock_monotonic_us() - closing < limit_us(2000000));
	release_names();
	close_end(b);
}

static void
a_name_that_is_known_needs_no_name_server(void **state)
{
	mg_transport *a = open_any();
	mg_transport *b = open_any();
	link_log	links = {0};
	char		listen[64];
	char		address[64];

	(void) state;
	names_are("127.0.0.1", NULL, false);
	snprintf(listen, sizeof(listen), "127.0.0.1:%d", mg_transport_port(b));
	snprintf(address, sizeof(address), "b.test:%d", mg_transport_port(b));
	assert_int_equal(mg_transport_connect(a, PEER, address), MG_OK);
	wait_link(a, &links, true);

	/* From here on nobody answers, and strangers take what places they can get. */
	names_are(NULL, NULL, true);
	for (int i = 0; i < 10; i++)
	{
		char		other[64];

		snprintf(other, sizeof(other), "hang%d.test:5000", i);
		assert_int_equal(mg_transport_connect(a, PEER + 1 + i, other), MG_OK);
	}
	close_end(b);
	wait_link(a, &links, false);
	b = open_at(listen, FRAME_BYTES_MAX);
	wait_link(a, &links, true);
	assert_int_equal(send_u64(a, PEER, 1), MG_OK);
	expect_u64(b, 1);
	wait_lookups(a, &links, MG_RESOLVE_STRANGERS_MAX + 1);	/* the name known has had its turn */

	/* Another slot, as after a change of roles. */
	mg_transport_disconnect(a, PEER);
	links.up = false;
	assert_int_equal(mg_transport_connect(a, PEER - 1, address), MG_OK);
	wait_link(a, &links, true);
	assert_int_equal(send_u64(a, PEER - 1, 2), MG_OK);
	expect_u64(b, 2);
	close_end(a);
	release_names();
	close_end(b);
}

static void
a_name_is_followed_to_its_new_address(void **state)
{
	mg_transport *a = open_any();
	mg_transport *b = open_any();
	link_log	links = {0};
	char		listen[64];
	char		address[64];

	(void) state;
	names_are("127.0.0.1", NULL, false);
	snprintf(listen, sizeof(listen), "127.0.0.2:%d", mg_transport_port(b));
	snprintf(address, sizeof(address), "b.test:%d", mg_transport_port(b));
	assert_int_equal(mg_transport_connect(a, PEER, address), MG_OK);
	wait_link(a, &links, true);
	close_end(b);
	wait_link(a, &links, false);
	b = open_at(listen, FRAME_BYTES_MAX);
	names_are("127.0.0.2", NULL, false);
	wait_link(a, &links, true);
	assert_int_equal(send_u64(a, PEER, 1), MG_OK);
	expect_u64(b, 1);
	assert_non_null(strstr(last_line, "127.0.0.2"));
	close_end(a);
	release_names();
	close_end(b);
}

static void
each_address_of_a_name_is_tried(void **state)
{
	mg_transport *a = open_any();
	mg_transport *b = open_any();
	link_log	links = {0};
	char		address[64];

	(void) state;
	names_are("127.0.0.3", "127.0.0.1", false);
	snprintf(address, sizeof(address), "b.test:%d", mg_transport_port(b));
	assert_int_equal(mg_transport_connect(a, PEER, address), MG_OK);
	wait_link(a, &links, true);
	assert_int_equal(send_u64(a, PEER, 1), MG_OK);
	expect_u64(b, 1);
	close_end(a);
	release_names();
	close_end(b);
}

static void
a_name_that_comes_late_is_reached(void **state)
{
	mg_transport *a = open_any();
	mg_transport *b = open_any();
	link_log	links = {0};
	char		address[64];

	(void) state;
	names_are(NULL, NULL, false);
	snprintf(address, sizeof(address), "late.test:%d", mg_transport_port(b));
	assert_int_equal(mg_transport_connect(a, PEER, address), MG_OK);
	while (last_line[0] == '\0')
		take_links(a, &links);
	assert_non_null(strstr(last_line, "no such name"));
	assert_int_equal(send_u64(a, PEER, 1), MG_E_NOT_FOUND);
	names_are("127.0.0.1", NULL, false);
	wait_link(a, &links, true);
	close_end(a);
	release_names();
	close_end(b);
}

static void
nothing_is_queued_for_a_peer_that_is_away(void **state)
{
	mg_transport *a = open_any();
	mg_transport *b = open_any();
	link_log	links = {0};
	mg_transport_stats stats;
	char		address[64];

	(void) state;
	snprintf(address, sizeof(address), "127.0.0.1:%d", mg_transport_port(b));
	close_end(b);
	assert_int_equal(mg_transport_connect(a, PEER, address), MG_OK);
	for (uint64_t i = 0; i < 100; i++)
		assert_int_equal(send_u64(a, PEER, i), MG_E_NOT_FOUND);
	mg_transport_get_stats(a, &stats);
	assert_int_equal(stats.frames_unlinked, 100);
	assert_int_equal(stats.frames_sent, 0);

	/* When it comes, it gets new frames only. */
	b = open_at(address, FRAME_BYTES_MAX);
	wait_link(a, &links, true);
	assert_int_equal(send_u64(a, PEER, 1000), MG_OK);
	expect_u64(b, 1000);
	close_end(a);
	close_end(b);
}

static void
full_queue_is_refused_counted_and_keeps_order(void **state)
{
	mg_transport *a = open_any();
	mg_transport *b = open_any();
	static uint8_t frame[4096];
	link_log	links = {0};
	mg_transport_stats stats;
	uint64_t	sent = 0;
	mg_status	status;

	(void) state;
	connect_to(a, PEER, b);
	wait_link(a, &links, true);

	/* Both queues and what the kernel buffers. */
	do
	{
		mg_store_u64(frame, sent);
		status = mg_transport_send(a, PEER, frame, sizeof(frame));
		sent += status == MG_OK;
		assert_true(sent < 10 * MG_TRANSPORT_QUEUE_MAX);
	} while (status == MG_OK);
	assert_int_equal(status, MG_E_FULL);
	assert_true(sent >= MG_TRANSPORT_QUEUE_MAX);
	mg_transport_get_stats(a, &stats);
	assert_int_equal(stats.frames_refused, 1);
	assert_int_equal(stats.frames_sent, sent);
	while (mg_transport_send_many(a, 1u << PEER, frame, sizeof(frame)) == 1u << PEER)
		mg_store_u64(frame, ++sent);	/* the kernel has taken some meanwhile */
	mg_transport_get_stats(a, &stats);
	assert_int_equal(stats.frames_refused, 2);
	assert_int_equal(stats.frames_sent, sent);

	/* Nothing of what was taken is lost. */
	for (uint64_t i = 0; i < sent; i++)
	{
		const void *bytes;
		size_t		len;

		wait_frame(b, &bytes, &len);
		assert_int_equal(len, sizeof(frame));
		assert_int_equal(mg_load_u64(bytes), i);
	}

	/* And there is room again. */
	assert_int_equal(send_u64(a, PEER, 77), MG_OK);
	expect_u64(b, 77);
	close_end(a);
	close_end(b);
}

static void
link_down_and_up_again_are_reported(void **state)
{
	mg_transport *a = open_any();
	mg_transport *b = open_any();
	link_log	links = {0};
	char		address[64];

	(void) state;
	snprintf(address, sizeof(address), "127.0.0.1:%d", mg_transport_port(b));
	assert_int_equal(mg_transport_connect(a, PEER, address), MG_OK);
	for (int round = 1; round <= 3; round++)
	{
		wait_link(a, &links, true);
		assert_int_equal(links.ups, round);
		assert_int_equal(send_u64(a, PEER, 1), MG_OK);
		expect_u64(b, 1);
		close_end(b);
		wait_link(a, &links, false);
		assert_int_equal(links.downs, round);
		assert_int_equal(send_u64(a, PEER, 2), MG_E_NOT_FOUND);
		b = open_at(address, FRAME_BYTES_MAX);
	}
	close_end(a);
	close_end(b);
}

static void
slot_can_be_closed_and_replaced(void **state)
{
	mg_transport *a = open_any();
	mg_transport *b = open_any();
	mg_transport *c = open_any();
	link_log	links = {0};

	(void) state;
	connect_to(a, PEER, b);
	wait_link(a, &links, true);
	assert_int_equal(send_u64(a, PEER, 1), MG_OK);
	expect_u64(b, 1);
	connect_to(a, PEER, c);
	links.up = false;
	wait_link(a, &links, true);
	assert_int_equal(send_u64(a, PEER, 2), MG_OK);
	expect_u64(c, 2);
	mg_transport_disconnect(a, PEER);
	mg_transport_disconnect(a, PEER);
	assert_int_equal(send_u64(a, PEER, 3), MG_E_NOT_FOUND);

	/* The same process under the same identity, anew: the ROUTER hands the id over. */
	connect_to(a, PEER, b);
	links.up = false;
	wait_link(a, &links, true);
	assert_int_equal(send_u64(a, PEER, 4), MG_OK);
	expect_u64(b, 4);
	close_end(a);
	close_end(b);
	close_end(c);
}

/* A node that is known under two roles for a moment has two slots for one address. */
static void
two_slots_to_one_peer_do_not_disturb_each_other(void **state)
{
	mg_transport *a = open_any();
	mg_transport *b = open_any();
	link_log	links = {0};

	(void) state;
	connect_to(a, 0, b);
	wait_link(a, &links, true);
	connect_to(a, 1, b);
	links.up = false;
	wait_link(a, &links, true);
	for (uint64_t i = 0; i < 100; i++)
	{
		assert_int_equal(send_u64(a, (int) (i % 2), i), MG_OK);
		expect_u64(b, i);
	}
	mg_transport_disconnect(a, 1);
	assert_int_equal(send_u64(a, 0, 100), MG_OK);
	expect_u64(b, 100);
	take_links(a, &links);
	assert_int_equal(links.ups, 2);
	assert_int_equal(links.downs, 0);
	close_end(a);
	close_end(b);
}

static void
oversize_frame_breaks_the_link_and_nothing_else(void **state)
{
	mg_transport *a = open_any();
	mg_transport *b = open_at("127.0.0.1:0", 1000);
	static uint8_t frame[5000];
	link_log	links = {0};

	(void) state;
	connect_to(a, PEER, b);
	wait_link(a, &links, true);
	assert_int_equal(mg_transport_send(a, PEER, frame, sizeof(frame)), MG_OK);
	end_of(b)->reads = true;
	wait_link(a, &links, false);
	wait_link(a, &links, true);
	end_of(b)->reads = false;
	assert_int_equal(send_u64(a, PEER, 9), MG_OK);
	expect_u64(b, 9);
	close_end(a);
	close_end(b);
}

/* A peer in a process of its own: takes every frame, answers nothing.  Its port comes through the pipe. */
static pid_t
start_peer(char address[64])
{
	int			pipe_ends[2];
	int			port;
	pid_t		child;

	assert_int_equal(pipe(pipe_ends), 0);
	child = fork();
	assert_true(child >= 0);
	if (child == 0)
	{
		mg_transport *t = open_any();

		port = mg_transport_port(t);
		if (write(pipe_ends[1], &port, sizeof(port)) != sizeof(port))
			_exit(1);
		for (;;)
		{
			struct pollfd p = {.fd = mg_transport_fd(t),.events = POLLIN};
			const void *bytes;
			size_t		len;

			poll(&p, 1, -1);
			while (mg_transport_receive(t, &bytes, &len))
				;
		}
	}
	close(pipe_ends[1]);
	assert_int_equal(read(pipe_ends[0], &port, sizeof(port)), sizeof(port));
	close(pipe_ends[0]);
	snprintf(address, 64, "127.0.0.1:%d", port);
	return child;
}

static void
end_peer(pid_t child)
{
	kill(child, SIGKILL);
	assert_int_equal(waitpid(child, NULL, 0), child);
}

static void
killed_process_is_noticed_at_once(void **state)
{
	char		address[64];
	pid_t		child = start_peer(address);
	mg_transport *a = open_any();
	link_log	links = {0};
	int64_t		since;

	(void) state;
	assert_int_equal(mg_transport_connect(a, PEER, address), MG_OK);
	wait_link(a, &links, true);
	since = mg_clock_monotonic_us();
	end_peer(child);
	wait_link(a, &links, false);
	since = mg_clock_monotonic_us() - since;
	print_message("noticed after %d us\n", (int) since);
	assert_true(since < limit_us(500000));
	close_end(a);
}

static void
paused_process_never_blocks_the_sender(void **state)
{
	static uint8_t frame[4096];
	char		address[64];
	pid_t		child = start_peer(address);
	mg_transport *a = open_any();
	link_log	links = {0};
	mg_status	status = MG_OK;
	int			calls = 0;
	int			long_ones = 0;

	(void) state;
	assert_int_equal(mg_transport_connect(a, PEER, address), MG_OK);
	wait_link(a, &links, true);
	assert_int_equal(kill(child, SIGSTOP), 0);
	while (status == MG_OK && calls++ < 10 * MG_TRANSPORT_QUEUE_MAX)
		status = mg_transport_send(a, PEER, frame, sizeof(frame));
	assert_int_equal(status, MG_E_FULL);

	/* Who waits for the other process does so each time; who waits for a processor does not. */
	for (calls = 0; calls < 10; calls++)
	{
		int64_t		before = mg_clock_monotonic_us();

		status = mg_transport_send(a, PEER, frame, sizeof(frame));
		long_ones += mg_clock_monotonic_us() - before > 100000;
	}
	assert_true(long_ones < calls);

	/* Silent for too long it counts as gone; awake again, it is there again, and hears what is new. */
	wait_link(a, &links, false);
	assert_int_equal(mg_transport_send(a, PEER, frame, sizeof(frame)), MG_E_NOT_FOUND);
	assert_int_equal(kill(child, SIGCONT), 0);
	wait_link(a, &links, true);
	assert_int_equal(mg_transport_send(a, PEER, frame, sizeof(frame)), MG_OK);
	end_peer(child);
	close_end(a);
}

/* Sends bytes from a plain socket and waits until the other side closes, or has had enough time to read. */
static void
send_garbage(int port, const void *bytes, size_t len)
{
	struct sockaddr_in to = {.sin_family = AF_INET,.sin_port = htons((uint16_t) port)};
	int			fd = socket(AF_INET, SOCK_STREAM, 0);
	struct pollfd p = {.fd = fd,.events = POLLIN};

	assert_true(fd >= 0);
	to.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
	assert_int_equal(connect(fd, (struct sockaddr *) &to, sizeof(to)), 0);
	(void) send(fd, bytes, len, MSG_NOSIGNAL);
	shutdown(fd, SHUT_WR);
	for (int ms = 0; ms < 2000; ms++)
	{
		char		sink[512];

		look_after_others(NULL);
		if (poll(&p, 1, 1) > 0 && recv(fd, sink, sizeof(sink), 0) <= 0)
			break;
	}
	close(fd);
}

static void
garbage_bytes_do_no_harm(void **state)
{
	/* An old ZeroMQ without versions: identity "MgARBAGE!1234", then frames of one and of two parts. */
	static const char old_peer[] =
	"\x0e\x00" "MgARBAGE!1234" "\x03\x01" "ab" "\x02\x00" "c" "\x02\x00" "d";
	static const char stranger[] = "\x05\x00" "evil" "\x03\x00" "hi";
	static const char http[] = "GET / HTTP/1.1\r\nHost: x\r\n\r\n";
	mg_transport *a = open_any();
	mg_transport *b = open_any();
	link_log	links = {0};
	uint8_t		noise[4096];
	uint64_t	seed = 20240601;
	const void *bytes;
	size_t		len;
	mg_transport_stats stats;

	(void) state;
	connect_to(a, PEER, b);
	wait_link(a, &links, true);
	send_garbage(mg_transport_port(b), http, sizeof(http) - 1);
	for (int round = 0; round < 20; round++)
	{
		for (size_t i = 0; i < sizeof(noise); i++)
			noise[i] = (uint8_t) mg_mix64(++seed);
		if (round % 2 == 0)
			memcpy(noise, "\xff\0\0\0\0\0\0\0\x01\x7f\x03\0NULL", 16);
		send_garbage(mg_transport_port(b), noise, sizeof(noise));
	}
	send_garbage(mg_transport_port(b), stranger, sizeof(stranger) - 1);
	send_garbage(mg_transport_port(b), old_peer, sizeof(old_peer) - 1);

	/* The real link goes on; what came from others has no effect beyond a frame to be checked. */
	assert_int_equal(send_u64(a, PEER, 31), MG_OK);
	do
		wait_frame(b, &bytes, &len);
	while (len != 8);
	assert_int_equal(mg_load_u64(bytes), 31);
	while (mg_transport_receive(b, &bytes, &len))
		assert_int_not_equal(len, 8);
	take_links(a, &links);
	assert_int_equal(links.downs, 0);
	mg_transport_get_stats(b, &stats);
	if (with_keys)
		assert_int_equal(stats.frames_received, 1);
	if (!with_keys || is_plain(1))	/* ZeroMQ does not tell of a handshake that fails */
		assert_true(stats.frames_dropped >= 2);
	close_end(a);
	close_end(b);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup(frames_arrive_in_order_both_ways, begin_test),
		cmocka_unit_test_setup(frames_of_all_sizes_arrive_whole, begin_test),
		cmocka_unit_test_setup(send_many_reaches_those_named_and_connected, begin_test),
		cmocka_unit_test_setup(bind_error_has_a_reason, begin_test),
		cmocka_unit_test_setup(bad_addresses_are_refused, begin_test),
		cmocka_unit_test_setup(names_and_ipv6_reach_too, begin_test),
		cmocka_unit_test_setup(nothing_is_queued_for_a_peer_that_is_away, begin_test),
		cmocka_unit_test_setup_teardown(full_queue_is_refused_counted_and_keeps_order, begin_patient_test, end_patient_test),
		cmocka_unit_test_setup(link_down_and_up_again_are_reported, begin_test),
		cmocka_unit_test_setup(slot_can_be_closed_and_replaced, begin_test),
		cmocka_unit_test_setup(two_slots_to_one_peer_do_not_disturb_each_other, begin_test),
		cmocka_unit_test_setup(oversize_frame_breaks_the_link_and_nothing_else, begin_test),
		cmocka_unit_test_setup(killed_process_is_noticed_at_once, begin_test),
		cmocka_unit_test_setup(garbage_bytes_do_no_harm, begin_test),
	};
	const struct CMUnitTest that_wait[] = {
		cmocka_unit_test_setup(a_name_without_an_answer_costs_nobody_anything, begin_test),
		cmocka_unit_test_setup(a_name_that_is_known_needs_no_name_server, begin_test),
		cmocka_unit_test_setup(a_name_is_followed_to_its_new_address, begin_test),
		cmocka_unit_test_setup(each_address_of_a_name_is_tried, begin_test),
		cmocka_unit_test_setup(a_name_that_comes_late_is_reached, begin_test),
		cmocka_unit_test_setup(paused_process_never_blocks_the_sender, begin_test),
	};
	int			failed = 0;

	make_keys();
	for (int i = 0; i < 2 * CARRIERS; i++)
	{
		with_keys = i >= CARRIERS;
		carriers = i % CARRIERS;
		failed += cmocka_run_group_tests_name(carriers_name(with_keys), tests, NULL, NULL);
		if ((!with_keys && carriers != FIRST_ZEROMQ) || getenv("MGREPL_LONG") != NULL)
			failed += cmocka_run_group_tests_name(carriers_name(with_keys), that_wait, NULL, NULL);
	}
	return failed;
}
