/*
 * test_host_visitors.c - connections that say nothing, more than a process has room
 * for, at the port of one end; another end connects all the same.  One that goes on
 * and on is interrupted.  An end that is restricted to a user has no link with any other.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include <arpa/inet.h>
#include <errno.h>
#include <poll.h>
#include <stdio.h>
#include <sys/socket.h>
#include <unistd.h>

#include "core/buf.h"
#include "host/os/clock.h"
#include "host/net/transport.h"
#include "host/net/visitors.h"
#include "ends.h"
#include "limit.h"

#define CROWD		400
#define FRAME_BYTES_MAX	100000
#define DEADLINE_US	limit_us(20000000)

static bool plain;
static char logged[4096];

static void
note_line(const char *line)
{
	size_t		len = strlen(logged);

	snprintf(logged + len, sizeof(logged) - len, "%s\n", line);
}

static mg_transport *
open_for(const uid_t *only_user)
{
	mg_transport_config config = {.listen = "127.0.0.1:0",.frame_bytes_max = FRAME_BYTES_MAX,.plain = plain,
	.only_user = only_user,.log = note_line};
	mg_transport *t;
	char		reason[MG_REASON_BYTES_MAX];

	if (mg_transport_open(&config, &t, reason) != MG_OK)
		fail_msg("%s", reason);
	*end_of(NULL) = (end) {.t = t,.reads = true};
	return t;
}

static mg_transport *
open_any(void)
{
	return open_for(NULL);
}

/* Greets as a member would (ZMTP), so that no limit for the beginning ends it, and is silent from then on. */
static int
visit(int port, uint32_t number)
{
	struct sockaddr_in to = {.sin_family = AF_INET,.sin_port = htons((uint16_t) port)};
	uint8_t		hello[64 + 2 + 54] = "\xff\0\0\0\0\0\0\0\1\x7f\3\0NULL";
	uint8_t    *ready = hello + 64;
	int			fd = socket(AF_INET, SOCK_STREAM, 0);

	assert_true(fd >= 0);
	to.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
	assert_int_equal(connect(fd, (struct sockaddr *) &to, sizeof(to)), 0);
	memcpy(ready, "\4\66\5READY\13Socket-Type\0\0\0\6DEALER\10Identity\0\0\0\15M", 44);
	mg_store_u64(ready + 44, 7);
	mg_store_u32(ready + 52, number);
	assert_int_equal(send(fd, hello, sizeof(hello), MSG_NOSIGNAL), sizeof(hello));
	return fd;
}

static int
still_open(int *crowd)
{
	int			n = 0;

	for (int i = 0; i < CROWD; i++)
	{
		char		sink[512];

		while (crowd[i] >= 0)
		{
			ssize_t		got = recv(crowd[i], sink, sizeof(sink), MSG_DONTWAIT);

			if (got > 0)
				continue;
			if (got < 0 && (errno == EAGAIN || errno == EWOULDBLOCK))
				break;
			close(crowd[i]);
			crowd[i] = -1;
		}
		n += crowd[i] >= 0;
	}
	return n;
}

static void
expect_frame(mg_transport *t)
{
	int64_t		deadline = mg_clock_monotonic_us() + DEADLINE_US;
	const void *bytes;
	size_t		len;

	while (!mg_transport_receive(t, &bytes, &len))
	{
		assert_true(mg_clock_monotonic_us() < deadline);
		look_after_others(t);
		mg_transport_links(t, keep_link, end_of(t));
		poll(NULL, 0, 1);
	}
	assert_int_equal(len, 1);
}

static void
a_silent_crowd_keeps_nobody_out(void **state)
{
	mg_transport *member = open_any();
	mg_transport *late = open_any();
	mg_transport *crowded = open_any();
	int64_t		deadline = mg_clock_monotonic_us() + DEADLINE_US;
	link_log	links = {0};
	link_log	late_links = {0};
	char		address[64];
	int			crowd[CROWD];

	(void) state;
	snprintf(address, sizeof(address), "127.0.0.1:%d", mg_transport_port(crowded));
	assert_int_equal(mg_transport_connect(member, 0, address), MG_OK);
	for (; !links.up; poll(NULL, 0, 1))
	{
		assert_true(mg_clock_monotonic_us() < deadline);
		take_links(member, &links);
	}
	assert_int_equal(mg_transport_send(member, 0, "x", 1), MG_OK);
	expect_frame(crowded);

	for (int i = 0; i < CROWD; i++)
	{
		crowd[i] = visit(mg_transport_port(crowded), (uint32_t) i);
		look_after_others(NULL);
	}
	for (deadline = mg_clock_monotonic_us() + DEADLINE_US; still_open(crowd) > MG_VISITORS_SILENT_MAX; poll(NULL, 0, 1))
	{
		assert_true(mg_clock_monotonic_us() < deadline);
		look_after_others(NULL);
	}

	/* Who comes now gets in, and who has spoken before was not touched. */
	assert_int_equal(mg_transport_connect(late, 0, address), MG_OK);
	for (deadline = mg_clock_monotonic_us() + DEADLINE_US; !late_links.up; poll(NULL, 0, 1))
	{
		assert_true(mg_clock_monotonic_us() < deadline);
		take_links(late, &late_links);
	}
	assert_int_equal(mg_transport_send(late, 0, "y", 1), MG_OK);
	expect_frame(crowded);
	take_links(member, &links);
	assert_int_equal(links.downs, 0);
	assert_int_equal(mg_transport_send(member, 0, "z", 1), MG_OK);
	expect_frame(crowded);

	assert_true(still_open(crowd) > 0);
	for (int i = 0; i < CROWD; i++)
		if (crowd[i] >= 0)
			close(crowd[i]);
	close_end(member);
	close_end(late);
	close_end(crowded);
}

/* All parts of a message come to its reader at once, and these have no end. */
static void
a_message_without_an_end_ends_its_connection(void **state)
{
	mg_transport *member = open_any();
	mg_transport *told = open_any();
	int64_t		deadline = mg_clock_monotonic_us() + DEADLINE_US;
	link_log	links = {0};
	char		address[64];
	uint8_t		part[9 + 10000] = {3, 0, 0, 0, 0, 0, 0, 10000 / 256, 10000 % 256};	/* more follow, a long size */
	size_t		sent = 0;
	int			fd;

	(void) state;
	snprintf(address, sizeof(address), "127.0.0.1:%d", mg_transport_port(told));
	assert_int_equal(mg_transport_connect(member, 0, address), MG_OK);
	for (; !links.up; poll(NULL, 0, 1))
	{
		assert_true(mg_clock_monotonic_us() < deadline);
		take_links(member, &links);
	}
	assert_int_equal(mg_transport_send(member, 0, "x", 1), MG_OK);
	expect_frame(told);

	fd = visit(mg_transport_port(told), 1);
	for (;;)
	{
		ssize_t		n = send(fd, part + sent % sizeof(part), sizeof(part) - sent % sizeof(part), MSG_DONTWAIT | MSG_NOSIGNAL);

		if (n < 0 && errno != EAGAIN && errno != EWOULDBLOCK && errno != EINTR)
			break;
		if (n > 0)
			sent += (size_t) n;
		assert_true(mg_clock_monotonic_us() < deadline);
		look_after_others(NULL);
		poll(NULL, 0, n > 0 && sent < 4 * FRAME_BYTES_MAX ? 0 : 1);
	}
	close(fd);

	/* Others are heard as before. */
	take_links(member, &links);
	assert_int_equal(links.downs, 0);
	assert_int_equal(mg_transport_send(member, 0, "y", 1), MG_OK);
	expect_frame(told);
	close_end(member);
	close_end(told);
}

/* Connects the ends, and waits until the link is up or the log has this text.  True if it is up. */
static bool
links_or_logs(mg_transport *from, mg_transport *to, const char *text)
{
	int64_t		deadline = mg_clock_monotonic_us() + DEADLINE_US;
	link_log	links = {0};
	char		address[64];

	logged[0] = '\0';
	snprintf(address, sizeof(address), "127.0.0.1:%d", mg_transport_port(to));
	assert_int_equal(mg_transport_connect(from, 0, address), MG_OK);
	for (; !links.up && strstr(logged, text) == NULL; poll(NULL, 0, 1))
	{
		assert_true(mg_clock_monotonic_us() < deadline);
		take_links(from, &links);
	}
	return links.ups > 0;
}

static void
only_the_permitted_user_has_a_link(void **state)
{
	uid_t		own = geteuid();
	uid_t		other = own + 1;
	mg_transport *first = open_for(&own);
	mg_transport *second = open_for(&own);
	mg_transport *foreign = open_for(&other);

	(void) state;
	assert_true(links_or_logs(first, second, "without keys"));
	assert_int_equal(mg_transport_send(first, 0, "x", 1), MG_OK);
	expect_frame(second);

	assert_false(links_or_logs(foreign, first, "is not used: without keys"));
	assert_int_equal(mg_transport_send(foreign, 0, "x", 1), MG_E_NOT_FOUND);
	assert_false(links_or_logs(second, foreign, "was refused: without keys"));
	assert_int_equal(mg_transport_send(second, 0, "x", 1), MG_E_NOT_FOUND);
	close_end(first);
	close_end(second);
	close_end(foreign);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_silent_crowd_keeps_nobody_out),
		cmocka_unit_test(a_message_without_an_end_ends_its_connection),
		cmocka_unit_test(only_the_permitted_user_has_a_link),
	};
	int			failed = 0;

	for (int i = 0; i < 2; i++)
	{
		plain = i == 0;
		failed += cmocka_run_group_tests_name(plain ? "plain sockets" : "ZeroMQ's sockets", tests, NULL, NULL);
	}
	return failed;
}
