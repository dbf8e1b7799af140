/*
 * test_host_credentials.c - keys: their files, and who gets through the door of a
 * transport that asks for them.  Several ends in one process, over TCP on loopback: with
 * plain sockets, with ZeroMQ's, and with both.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include "core/buf.h"
#include "host/os/clock.h"
#include "host/net/credentials.h"
#include "host/net/curve.h"
#include "host/net/tcp.h"
#include "host/net/transport.h"
#include "host/net/zmtp.h"
#include "carriers.h"
#include "limit.h"

#define ENDS		5
#define DEADLINE_US	limit_us(20000000)

/* ---- files ---- */

static char dir[] = "/tmp/mgrepl-unit-keys.XXXXXX";

static const char *
path_of(const char *name)
{
	static char path[256];

	snprintf(path, sizeof(path), "%s/%s", dir, name);
	return path;
}

static const char *
file_of(const char *text)
{
	const char *path = path_of("file");
	FILE	   *f = fopen(path, "w");

	assert_non_null(f);
	assert_true(fputs(text, f) >= 0);
	assert_int_equal(fclose(f), 0);
	return path;
}

#define KEY_A "00112233445566778899aabbccddeeff00112233445566778899aabbccddeeff"
#define KEY_B "ffeeddccbbaa99887766554433221100ffeeddccbbaa99887766554433221100"
#define KEY_C "1111111111111111111111111111111111111111111111111111111111111111"
#define KEY_D "2222222222222222222222222222222222222222222222222222222222222222"

static void
the_list_of_peers_is_read(void **state)
{
	mg_credentials c = {.n = 0};
	char		reason[MG_REASON_BYTES_MAX];

	(void) state;
	assert_int_equal(mg_credentials_read_known(&c, file_of("# ours\n\n" KEY_A " node Upper case, and blanks \r\n"
														   "FFEEDDCCBBAA99887766554433221100ffeeddccbbaa99887766554433221100 arbitrator x"), reason), MG_OK);
	assert_int_equal(c.n, 2);
	assert_string_equal(mg_credentials_find(&c, KEY_A)->name, "Upper case, and blanks");
	assert_int_equal(mg_credentials_find(&c, KEY_A)->role, MG_ROLE_DATA);
	assert_int_equal(mg_credentials_find(&c, KEY_B)->role, MG_ROLE_ARBITRATOR);
	assert_null(mg_credentials_find(&c, ""));
}

static void
a_key_is_known_until_its_end(void **state)
{
	mg_credentials c = {.n = 0};
	mg_known_peer gone;
	char		reason[MG_REASON_BYTES_MAX];
	char		until[MG_UNTIL_BYTES];
	int64_t		end;

	(void) state;
	assert_int_equal(mg_credentials_read_known(&c, file_of(KEY_A " until=2001-02-28T23:59:59Z node old\n"
														   KEY_B " until=2999-12-31T23:59:59Z arbitrator until=then"), reason), MG_OK);
	assert_int_equal(c.n, 2);
	assert_true(mg_credentials_expire(&c, mg_clock_wall_us(), &gone));
	assert_string_equal(gone.name, "old");
	assert_int_equal(c.n, 1);
	assert_null(mg_credentials_find(&c, KEY_A));
	assert_string_equal(mg_credentials_find(&c, KEY_B)->name, "until=then");
	assert_int_equal(mg_credentials_find(&c, KEY_B)->role, MG_ROLE_ARBITRATOR);

	end = c.known[0].until_us;
	assert_true(mg_until_format(end, until));
	assert_string_equal(until, "until=2999-12-31T23:59:59Z");
	assert_false(mg_credentials_expire(&c, end - 1, &gone));
	assert_true(mg_credentials_expire(&c, end, &gone));
	assert_string_equal(gone.key, KEY_B);
	assert_int_equal(c.n, 0);
}

static void
what_is_wrong_in_the_list_is_named_with_its_line(void **state)
{
	static const char *const wrong[] = {
		"\n" KEY_A "\n",
		"\n" KEY_A " node\n",
		"\n" KEY_A " node \n",
		"\n" KEY_A " member a\n",
		"\n" KEY_A " until=2999-12-31T23:59:59Z\n",
		"\n" KEY_A " until= node a\n",
		"\n" KEY_A " until=2999-12-31 node a\n",
		"\n" KEY_A " until=2999-02-31T23:59:59Z node a\n",
		"\n" KEY_A " until=2999-12-31T23:59:59+01 node a\n",
		"\n" KEY_A " until=1970-01-01T00:00:00Z node a\n",
		"\n" KEY_A "0 node a\n",
		"\nx0112233445566778899aabbccddeeff00112233445566778899aabbccddeeff node a\n",
		KEY_A " node a\n" KEY_A " node b\n",
		"\n" KEY_A " node 1234567890123456789012345678901234567890123456789012345678901234\n",
	};
	mg_credentials c = {.n = 1,.known = {{.name = "kept"}}};
	char		reason[MG_REASON_BYTES_MAX];

	(void) state;
	for (size_t i = 0; i < sizeof(wrong) / sizeof(wrong[0]); i++)
	{
		assert_int_not_equal(mg_credentials_read_known(&c, file_of(wrong[i]), reason), MG_OK);
		assert_non_null(strstr(reason, "line 2"));
		assert_int_equal(c.n, 1);
		assert_string_equal(c.known[0].name, "kept");
	}
	assert_int_equal(mg_credentials_read_known(&c, path_of("absent"), reason), MG_E_IO);
	assert_non_null(strstr(reason, "absent"));
}

/* Who stands on the list that the nodes share is known by that line alone. */
static void
the_shared_list_counts_more_than_the_operators(void **state)
{
	mg_credentials c = {.n = 0};
	char		own[256];
	char		shared[256];
	char		reason[MG_REASON_BYTES_MAX];
	FILE	   *f;

	(void) state;
	strcpy(own, file_of(KEY_A " node a\n" KEY_B " node b\n"));
	strcpy(shared, path_of("shared"));
	assert_int_equal(mg_credentials_read_lists(&c, own, shared, reason), MG_OK);
	assert_int_equal(c.n, 2);	/* it is not there yet */

	f = fopen(shared, "w");
	assert_non_null(f);
	assert_true(fputs("expelled a\n" KEY_C " arbitrator b\n" KEY_D " node d\n", f) >= 0);
	assert_int_equal(fclose(f), 0);
	assert_int_equal(mg_credentials_read_lists(&c, own, shared, reason), MG_OK);
	assert_int_equal(c.n, 2);
	assert_null(mg_credentials_find(&c, KEY_A));
	assert_null(mg_credentials_find(&c, KEY_B));
	assert_string_equal(mg_credentials_find(&c, KEY_C)->name, "b");
	assert_int_equal(mg_credentials_find(&c, KEY_C)->role, MG_ROLE_ARBITRATOR);
	assert_string_equal(mg_credentials_find(&c, KEY_D)->name, "d");
	assert_int_equal(mg_credentials_read_lists(&c, "", shared, reason), MG_OK);
	assert_int_equal(c.n, 2);	/* an operator's is not needed */

	/* An operator's list says nothing of the kind. */
	assert_int_equal(mg_credentials_read_known(&c, shared, reason), MG_E_FORMAT);
	f = fopen(shared, "w");
	assert_non_null(f);
	assert_true(fputs("expelled\n", f) >= 0);
	assert_int_equal(fclose(f), 0);
	assert_int_equal(mg_credentials_read_lists(&c, own, shared, reason), MG_E_FORMAT);
	assert_int_equal(unlink(shared), 0);
}

static void
a_secret_is_its_owners_alone(void **state)
{
	mg_credentials c = {.n = 0};
	uint8_t		secret[MG_KEY_BYTES];
	char		path[256];
	char		reason[MG_REASON_BYTES_MAX];

	(void) state;
	strcpy(path, path_of("secret"));
	assert_int_equal(mg_credentials_make_secret(secret, path), MG_OK);
	assert_int_equal(mg_credentials_make_secret(secret, path), MG_E_IO);	/* never written over */
	assert_int_equal(mg_credentials_read_secret(&c, path, reason), MG_OK);
	assert_int_equal(chmod(path, 0640), 0);
	assert_int_equal(mg_credentials_read_secret(&c, path, reason), MG_E_STATE);
	assert_non_null(strstr(reason, "chmod 600"));
	assert_int_equal(unlink(path), 0);
}

/* ---- the door ---- */

typedef struct end
{
	mg_transport *t;
	mg_credentials own;
	char		key[MG_KEY_TEXT_BYTES];
	uint32_t	up;
} end;

static end	ends[ENDS];

static void
on_link(void *arg, int peer, bool up)
{
	uint32_t   *links = arg;

	*links = up ? *links | UINT32_C(1) << peer : *links & ~(UINT32_C(1) << peer);
}

static void
pump(void)
{
	for (int i = 0; i < ENDS; i++)
		if (ends[i].t != NULL)
			mg_transport_links(ends[i].t, on_link, &ends[i].up);
	poll(NULL, 0, 1);
}

/* What all ends have logged. */
static char lines[16384];

static void
take_line(const char *line)
{
	size_t		len = strlen(lines);

	snprintf(lines + len, sizeof(lines) - len, "%s\n", line);
}

static void
wait_line(const char *part)
{
	int64_t		deadline = mg_clock_monotonic_us() + DEADLINE_US;

	while (strstr(lines, part) == NULL)
	{
		if (mg_clock_monotonic_us() >= deadline)
			fail_msg("\"%s\" is not in:\n%s", part, lines);
		pump();
	}
}

static void
open_end(int i, const mg_credentials *credentials)
{
	mg_transport_config config = {.listen = "127.0.0.1:0",.frame_bytes_max = 1000,.credentials = credentials,
	.plain = is_plain(i),.log = take_line};
	char		reason[MG_REASON_BYTES_MAX];

	if (mg_transport_open(&config, &ends[i].t, reason) != MG_OK)
		fail_msg("%s", reason);
}

/* All know the first `known` of them; each is called by its number. */
static void
open_ends(int known)
{
	memset(ends, 0, sizeof(ends));
	lines[0] = '\0';
	for (int i = 0; i < ENDS; i++)
	{
		uint8_t		public_key[MG_KEY_BYTES];

		assert_int_equal(mg_random_bytes(ends[i].own.secret, MG_KEY_BYTES), MG_OK);
		assert_true(mg_curve_public_key(ends[i].own.secret, public_key));
		mg_key_format(public_key, ends[i].key);
	}
	for (int i = 0; i < ENDS; i++)
	{
		for (int k = 0; k < known; k++)
		{
			mg_known_peer *p = &ends[i].own.known[ends[i].own.n++];

			strcpy(p->key, ends[k].key);
			snprintf(p->name, sizeof(p->name), "%d", k);
		}
		open_end(i, &ends[i].own);
	}
}

static void
close_ends(void)
{
	for (int i = 0; i < ENDS; i++)
		mg_transport_close(ends[i].t);
}

static void
dial(int from, int to)
{
	char		address[64];

	snprintf(address, sizeof(address), "127.0.0.1:%d", mg_transport_port(ends[to].t));
	assert_int_equal(mg_transport_connect(ends[from].t, to, address), MG_OK);
}

static void
wait_link(int from, int to, bool up)
{
	int64_t		deadline = mg_clock_monotonic_us() + DEADLINE_US;

	while (((ends[from].up >> to & 1) != 0) != up)
	{
		assert_true(mg_clock_monotonic_us() < deadline);
		pump();
	}
}

static void
wait_frame(int to)
{
	int64_t		deadline = mg_clock_monotonic_us() + DEADLINE_US;
	const void *bytes;
	size_t		len;

	while (!mg_transport_receive(ends[to].t, &bytes, &len))
	{
		assert_true(mg_clock_monotonic_us() < deadline);
		pump();
	}
}

static void
those_who_know_each_other_talk_by_name(void **state)
{
	(void) state;
	open_ends(ENDS);
	for (int from = 0; from < ENDS; from++)
		for (int to = 0; to < ENDS; to++)
			if (from != to)
				dial(from, to);
	for (int from = 0; from < ENDS; from++)
		for (int to = 0; to < ENDS; to++)
			if (from != to)
			{
				char		name[16];

				wait_link(from, to, true);
				assert_int_equal(mg_transport_send(ends[from].t, to, "x", 1), MG_OK);
				wait_frame(to);
				snprintf(name, sizeof(name), "%d", from);
				assert_string_equal(mg_transport_sender(ends[to].t)->name, name);
			}
	close_ends();
}

static void
wait_strangers(int at, uint64_t n)
{
	int64_t		deadline = mg_clock_monotonic_us() + DEADLINE_US;
	mg_transport_stats stats;

	do
	{
		assert_true(mg_clock_monotonic_us() < deadline);
		pump();
		mg_transport_get_stats(ends[at].t, &stats);
	} while (stats.strangers < n);
}

static void
strangers_stay_outside(void **state)
{
	mg_transport_config config = {.listen = "127.0.0.1:0",.frame_bytes_max = 1000,.plain = is_plain(1),.log = take_line};
	mg_transport *plain;
	char		address[64];
	char		reason[MG_REASON_BYTES_MAX];
	uint32_t	up = 0;
	const void *bytes;
	size_t		len;

	(void) state;
	open_ends(2);

	/* One that has a key, and knows the others, but they do not know it. */
	dial(4, 0);
	wait_strangers(0, 2);		/* it comes again after it was refused */
	assert_int_equal(ends[4].up, 0);
	wait_line("a connection from 127.0.0.1 was refused: its key is not in this node's list");
	wait_line("refuses this node: this node's key is not in its list");
	assert_int_equal(mg_transport_next_refusal(ends[4].t), -1);

	/* Only the refusal of a primary node is reported. */
	mg_transport_set_primary(ends[0].t, true);
	for (int64_t until = mg_clock_monotonic_us() + DEADLINE_US; mg_transport_next_refusal(ends[4].t) != 0; pump())
		assert_true(mg_clock_monotonic_us() < until);

	/* One that has none. */
	assert_int_equal(mg_transport_open(&config, &plain, reason), MG_OK);
	snprintf(address, sizeof(address), "127.0.0.1:%d", mg_transport_port(ends[0].t));
	assert_int_equal(mg_transport_connect(plain, 0, address), MG_OK);
	dial(1, 0);
	wait_link(1, 0, true);
	for (int i = 0; i < 200 || strstr(lines, "check that it is an mgrepl node and that, like this node, it uses no keys") == NULL; i++)
	{
		assert_true(i < DEADLINE_US / 1000);
		mg_transport_links(plain, on_link, &up);
		(void) !mg_transport_send(plain, 0, "x", 1);
		pump();
	}
	assert_int_equal(up, 0);
	assert_false(mg_transport_receive(ends[0].t, &bytes, &len));
	mg_transport_close(plain);
	close_ends();
}

/* Neither a server with a key that is not on the list gets a frame, nor one without keys. */
static void
a_server_proves_its_key_too(void **state)
{
	mg_transport_stats stats;

	(void) state;
	open_ends(2);
	mg_transport_close(ends[3].t);
	open_end(3, NULL);
	dial(0, 4);
	wait_line("is reachable but does not complete the handshake: check that it is an mgrepl node and that its key is in this node's list");
	lines[0] = '\0';
	mg_transport_disconnect(ends[0].t, 4);
	dial(1, 3);
	wait_line("is reachable but does not complete the handshake: check that it is an mgrepl node and that its key is in this node's list");
	assert_int_equal(ends[0].up | ends[1].up, 0);
	mg_transport_get_stats(ends[4].t, &stats);
	assert_int_equal(stats.strangers, 0);	/* it has not learnt the client's key */
	close_ends();
}

/* The test stands in for a server, and sees which key the first connection asks for. */
static void
the_key_of_an_address_is_remembered(void **state)
{
	int64_t		deadline = mg_clock_monotonic_us() + DEADLINE_US;
	mg_host_port at = {.host = "127.0.0.1"};
	char		address[64];
	mg_key_pair pair;
	mg_zmtp		server;
	mg_zmtp_words words;
	int			listener;
	int			fd;

	(void) state;
	open_ends(ENDS);
	dial(0, 3);
	wait_link(0, 3, true);
	at.port = mg_transport_port(ends[3].t);
	mg_transport_disconnect(ends[0].t, 3);
	mg_transport_close(ends[3].t);
	ends[3].t = NULL;

	listener = mg_tcp_listen(&at, &at.port);
	assert_true(listener >= 0);
	snprintf(address, sizeof(address), "127.0.0.1:%d", at.port);
	assert_int_equal(mg_transport_connect(ends[0].t, 7, address), MG_OK);
	for (; (fd = accept(listener, NULL, NULL)) < 0; pump())
		assert_true(mg_clock_monotonic_us() < deadline);
	assert_true(mg_box_key_pair(&pair, ends[3].own.secret));
	mg_zmtp_be_server(&server, &pair, &ends[3].own, &words);
	assert_int_equal(send(fd, words.bytes, words.len, MSG_NOSIGNAL), words.len);
	for (; server.state != MG_ZMTP_INITIATE; pump())
	{
		uint8_t    *to;
		size_t		want = mg_zmtp_wants(&server, &to);
		ssize_t		n = recv(fd, to, want, MSG_DONTWAIT);

		assert_true(mg_clock_monotonic_us() < deadline);
		if (n > 0)
			assert_int_equal(mg_zmtp_took(&server, (size_t) n, &words), MG_ZMTP_GOES_ON);
	}
	close(fd);
	close(listener);
	close_ends();
}

/* The third of three is taken off a list, or its key expires. */
static void
is_not_heard_again(bool expired)
{
	const void *bytes;
	size_t		len;
	mg_transport_stats stats;
	mg_credentials without;

	open_ends(3);
	dial(0, 1);
	dial(1, 0);
	dial(2, 0);
	dial(0, 2);
	wait_link(0, 1, true);
	wait_link(1, 0, true);
	wait_link(2, 0, true);
	wait_link(0, 2, true);

	without = ends[0].own;
	if (expired)
		without.known[2].until_us = mg_clock_wall_us() + 300000;
	else
		without.n = 2;
	mg_transport_know(ends[0].t, &without);
	mg_transport_know(ends[0].t, &without); /* read twice before any link is looked at */
	wait_link(0, 2, false);
	if (expired)
		wait_line("the key of \"2\" has expired");
	assert_int_equal(mg_transport_send(ends[2].t, 0, "x", 1), MG_OK);
	assert_int_equal(mg_transport_send(ends[1].t, 0, "x", 1), MG_OK);
	wait_frame(0);
	assert_string_equal(mg_transport_sender(ends[0].t)->name, "1");
	do
	{
		assert_false(mg_transport_receive(ends[0].t, &bytes, &len));
		pump();
		mg_transport_get_stats(ends[0].t, &stats);
	} while (stats.frames_dropped == 0);

	/* And heard when it is there again. */
	mg_transport_know(ends[0].t, &ends[0].own);
	wait_link(0, 2, true);
	assert_int_equal(mg_transport_send(ends[2].t, 0, "x", 1), MG_OK);
	wait_frame(0);
	assert_string_equal(mg_transport_sender(ends[0].t)->name, "2");
	close_ends();
}

static void
one_taken_off_the_list_is_not_heard_again(void **state)
{
	(void) state;
	is_not_heard_again(false);
}

static void
one_whose_key_expires_is_not_heard_again(void **state)
{
	(void) state;
	is_not_heard_again(true);
}

static void
one_whose_key_has_expired_is_a_stranger(void **state)
{
	mg_credentials late;

	(void) state;
	open_ends(3);
	late = ends[0].own;
	late.known[2].until_us = 1;
	mg_transport_know(ends[0].t, &late);
	dial(2, 0);
	wait_strangers(0, 1);
	assert_int_equal(ends[2].up, 0);

	/* Also for one that starts with that list. */
	mg_transport_close(ends[0].t);
	open_end(0, &late);
	dial(2, 0);
	wait_strangers(0, 1);
	assert_int_equal(ends[2].up, 0);
	close_ends();
}

static int
make_dir(void **state)
{
	(void) state;
	return mkdtemp(dir) == NULL;
}

static int
remove_dir(void **state)
{
	(void) state;
	(void) unlink(path_of("file"));
	return rmdir(dir);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(the_list_of_peers_is_read),
		cmocka_unit_test(a_key_is_known_until_its_end),
		cmocka_unit_test(what_is_wrong_in_the_list_is_named_with_its_line),
		cmocka_unit_test(the_shared_list_counts_more_than_the_operators),
		cmocka_unit_test(a_secret_is_its_owners_alone),
	};
	const struct CMUnitTest at_the_door[] = {
		cmocka_unit_test(those_who_know_each_other_talk_by_name),
		cmocka_unit_test(strangers_stay_outside),
		cmocka_unit_test(a_server_proves_its_key_too),
		cmocka_unit_test(the_key_of_an_address_is_remembered),
		cmocka_unit_test(one_taken_off_the_list_is_not_heard_again),
		cmocka_unit_test(one_whose_key_expires_is_not_heard_again),
		cmocka_unit_test(one_whose_key_has_expired_is_a_stranger),
	};
	int			failed = cmocka_run_group_tests(tests, make_dir, remove_dir);

	for (carriers = 0; carriers < CARRIERS; carriers++)
		failed += cmocka_run_group_tests_name(carriers_name(true), at_the_door, NULL, NULL);
	return failed;
}
