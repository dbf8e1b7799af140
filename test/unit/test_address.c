/*
 * test/unit/test_address.c - which texts are addresses, and what is said of
 * those that are none.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "core/address.h"
#include "core/text.h"

static void
expect(const char *text, mg_address_use use, const char *trouble)
{
	const char *said = mg_address_trouble(text, strlen(text), use);

	if (said != trouble && (said == NULL || trouble == NULL || strstr(said, trouble) == NULL))
		fail_msg("\"%s\": %s instead of %s", text, said != NULL ? said : "good", trouble != NULL ? trouble : "good");
}

static void
well_formed_addresses_are_taken(void **state)
{
	(void) state;
	expect("10.0.0.1:5701", MG_ADDRESS_CONNECT, NULL);
	expect("a:1", MG_ADDRESS_CONNECT, NULL);
	expect("node-1.example_net:65535", MG_ADDRESS_CONNECT, NULL);
	expect("[::1]:5701", MG_ADDRESS_CONNECT, NULL);
	expect("[2001:db8::1]:1", MG_ADDRESS_CONNECT, NULL);
	expect("*:5701", MG_ADDRESS_LISTEN, NULL);
	expect("*:0", MG_ADDRESS_LISTEN_ANYWHERE, NULL);
}

static void
what_is_wrong_is_said(void **state)
{
	char		lengthy[MG_ADDRESS_BYTES_MAX + 8];

	(void) state;
	expect("", MG_ADDRESS_CONNECT, "the port is missing");
	expect("host", MG_ADDRESS_CONNECT, "the port is missing");
	expect("host:", MG_ADDRESS_CONNECT, "the port is missing");
	expect(":5701", MG_ADDRESS_CONNECT, "the host is missing");
	expect("host:57a1", MG_ADDRESS_CONNECT, "the port is not a number");
	expect("host:-1", MG_ADDRESS_CONNECT, "the port is not a number");
	expect("host:0", MG_ADDRESS_CONNECT, "between 1 and 65535");
	expect("host:0", MG_ADDRESS_LISTEN, "between 1 and 65535");
	expect("host:65536", MG_ADDRESS_CONNECT, "between 1 and 65535");
	expect("host:99999999999999999999", MG_ADDRESS_CONNECT, "between 1 and 65535");
	expect("*:5701", MG_ADDRESS_CONNECT, "others can connect to");
	expect("::1:5701", MG_ADDRESS_CONNECT, "must be in brackets");
	expect("[::1:5701", MG_ADDRESS_CONNECT, "closing bracket");
	expect("[]:5701", MG_ADDRESS_CONNECT, "closing bracket");
	expect("[xyz]:5701", MG_ADDRESS_CONNECT, "the IPv6 address contains");
	expect("a b:5701", MG_ADDRESS_CONNECT, "the host contains");
	expect("h\xc3\xb6st:5701", MG_ADDRESS_CONNECT, "the host contains");
	memset(lengthy, 'x', sizeof(lengthy));
	strcpy(lengthy + sizeof(lengthy) - 3, ":1");
	expect(lengthy, MG_ADDRESS_CONNECT, "too long");
}

/* The text need not end where the address does, and may hold anything behind it. */
static void
only_the_given_bytes_count(void **state)
{
	(void) state;
	assert_null(mg_address_trouble("a:1,b", 3, MG_ADDRESS_CONNECT));
	assert_non_null(mg_address_trouble("a:1\0", 4, MG_ADDRESS_CONNECT));
}

static void
lists_are_taken_apart(void **state)
{
	char		list[64];
	const char *at;
	size_t		len;

	(void) state;
	assert_null(mg_address_list("gcomm://a:1,b:2?pc.weight=3", list, sizeof(list), &at, &len));
	assert_string_equal(list, "a:1,b:2");
	assert_null(mg_address_list("a:1", list, sizeof(list), &at, &len));
	assert_string_equal(list, "a:1");
	assert_null(mg_address_list("\xEF\xBB\xBF GCOMM://a, b:2;gcomm://[::1],,\r\n", list, sizeof(list), &at, &len));
	assert_string_equal(list, "a:5701,b:2,[::1]:5701");
}

static void
options_name_their_settings(void **state)
{
	char		advice[128];

	(void) state;
	assert_false(mg_address_options("gcomm://a:1?", true, advice, sizeof(advice)));
	assert_true(mg_address_options("a?PC.Weight=2&mgrepl.segment=1", true, advice, sizeof(advice)));
	assert_string_equal(advice, "Set mgrepl.weight instead of \"PC.Weight\". Set mgrepl.segment instead of \"mgrepl.segment\".");
	assert_true(mg_address_options("a?gcache.size=1G", false, advice, sizeof(advice)));
	assert_string_equal(advice, "Remove \"gcache.size\", which has no matching setting.");
	assert_true(mg_address_options("a?x=1&y=2", true, advice, 8));
	assert_string_equal(advice, "Remove ");
}

static void
names_become_utf8(void **state)
{
	static const char *const malformed[] = {"\xF6", "\x80", "\xC0\xAF", "\xE0\x80\xAF", "\xED\xA0\x80", "\xF4\x90\x80\x80", "\xE2\x82"};
	char		name[16];

	(void) state;
	assert_true(mg_text_is_utf8("k\xC3\xB6ln \xE2\x82\xAC \xF0\x9F\x90\x98"));
	for (size_t i = 0; i < sizeof(malformed) / sizeof(malformed[0]); i++)
	{
		assert_false(mg_text_is_utf8(malformed[i]));
		mg_text_to_utf8(malformed[i], name, sizeof(name));
		assert_true(mg_text_is_utf8(name));
	}
	mg_text_to_utf8("k\xF6ln", name, sizeof(name));
	assert_string_equal(name, "k\xC3\xB6ln");
	mg_text_to_utf8("k\xF6ln", name, 3);
	assert_string_equal(name, "k");
}

static void
wrong_lists_are_refused_at_their_place(void **state)
{
	static const struct
	{
		const char *text;
		const char *trouble;
		const char *at;
	}			cases[] = {
		{"gcomm://", "contains no address", ""},
		{"gcomm://?x=y", "contains no address", ""},
		{" , ", "contains no address", ""},
		{"a:1,5701", "the host is missing", "5701"},
		{"a:1,b:", "the port is missing", "b:"},
		{"gcomm://a:1,*:2", "others can connect to", "*:2"},
		{"http://a:1", "can begin only with", "http://a:1"},
	};
	char		list[64];
	char		many[MG_MEMBERS_MAX * 4 + 8] = "a:1";
	const char *at;
	size_t		len;

	(void) state;
	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++)
	{
		const char *trouble = mg_address_list(cases[i].text, list, sizeof(list), &at, &len);

		if (trouble == NULL || strstr(trouble, cases[i].trouble) == NULL || strlen(cases[i].at) != len ||
			strncmp(at, cases[i].at, len) != 0)
			fail_msg("\"%s\": %s at \"%.*s\"", cases[i].text, trouble != NULL ? trouble : "good", (int) len, at);
	}
	for (int i = 0; i < MG_MEMBERS_MAX; i++)
		strcat(many, ",a:1");
	assert_string_equal(mg_address_list(many, list, 8, &at, &len), "the list is too long");
	{
		char		to[sizeof(many)];

		assert_non_null(strstr(mg_address_list(many, to, sizeof(to), &at, &len), "more members"));
	}
}

static void
host_and_port_are_cut_apart(void **state)
{
	static const char *const cases[][3] = {{"10.0.0.4:5432", "10.0.0.4", "5432"}, {"[::1]:5432", "::1", "5432"}, {"/run/pg:1", "/run/pg", "1"}};
	const char *host;
	const char *port;
	char		address[32];

	(void) state;
	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++)
	{
		strcpy(address, cases[i][0]);
		assert_true(mg_address_split(address, &host, &port));
		assert_string_equal(host, cases[i][1]);
		assert_string_equal(port, cases[i][2]);
	}
	strcpy(address, ":5432");
	assert_false(mg_address_split(address, &host, &port));
	strcpy(address, "host");
	assert_false(mg_address_split(address, &host, &port));
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(well_formed_addresses_are_taken),
		cmocka_unit_test(what_is_wrong_is_said),
		cmocka_unit_test(only_the_given_bytes_count),
		cmocka_unit_test(lists_are_taken_apart),
		cmocka_unit_test(options_name_their_settings),
		cmocka_unit_test(names_become_utf8),
		cmocka_unit_test(wrong_lists_are_refused_at_their_place),
		cmocka_unit_test(host_and_port_are_cut_apart),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
