/* test/unit/host/test_host_memory.c - long blocks in files. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include <dirent.h>
#include <errno.h>
#include <stdlib.h>
#include <unistd.h>

#include "host/os/memory.h"

#define BYTES	(5 * 1000 * 1000 + 7)
#define MANY_BYTES	(64 * 1024 * 1024 + 1)

static uint8_t
byte_at(size_t i)
{
	return (uint8_t) (mg_mix64(i) >> 8);
}

static int
files_in(const char *path)
{
	DIR		   *dir = opendir(path);
	int			n = 0;

	assert_non_null(dir);
	while (readdir(dir) != NULL)
		n++;
	closedir(dir);
	return n - 2;
}

static void
a_long_block_keeps_what_it_has_while_it_is_cut(void **state)
{
	char		dir[] = "/tmp/mgrepl-unit.XXXXXX";
	uint8_t    *block;

	(void) state;
	assert_non_null(mkdtemp(dir));
	mg_memory_in_files(dir);
	block = mg_long.alloc(BYTES, false);
	assert_non_null(block);
	assert_int_equal(files_in(dir), 0);	/* no name: nothing is left when the process dies */
	for (size_t i = 0; i < BYTES; i++)
		block[i] = byte_at(i);
	for (size_t len = BYTES, to; len > 0; len = to)
	{
		for (size_t i = 0; i < len; i += 997)
			assert_int_equal(block[i], byte_at(i));
		assert_int_equal(block[len - 1], byte_at(len - 1));
		to = len > 1234567 ? len - 1234567 : 0;
		assert_ptr_equal(mg_long.cut(block, len, to), to > 0 ? block : NULL);
	}
	assert_int_equal(rmdir(dir), 0);
}

static void
without_room_there_is_no_long_block_unless_there_must_be_one(void **state)
{
	uint8_t    *block;

	(void) state;
	mg_memory_in_files("/tmp/mgrepl-unit.there-is-none");
	assert_null(mg_long.alloc(MANY_BYTES, false));
	assert_int_equal(errno, ENOENT);
	block = mg_long.alloc(MANY_BYTES, true);
	assert_non_null(block);
	block[MANY_BYTES - 1] = 1;
	assert_null(mg_long.cut(block, MANY_BYTES, 0));

	/* A smaller block may always be in memory. */
	block = mg_long.alloc(BYTES, false);
	assert_non_null(block);
	block[BYTES - 1] = 1;
	assert_null(mg_long.cut(block, BYTES, 0));
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_long_block_keeps_what_it_has_while_it_is_cut),
		cmocka_unit_test(without_room_there_is_no_long_block_unless_there_must_be_one)
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
