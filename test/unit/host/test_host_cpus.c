/*
 * The CPU quota in the layouts of control groups, and the affinity mask.
 */
#include <ftw.h>
#include <limits.h>
#include <sched.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cmocka.h>

#include "host/os/cpus.h"

static char directory[] = "/tmp/mgrepl-cpus.XXXXXX";

static void
put(const char *path, const char *text)
{
	FILE	   *file = fopen(path, "we");

	assert_non_null(file);
	assert_true(fputs(text, file) >= 0);
	assert_int_equal(fclose(file), 0);
}

static int
quota(const char *groups)
{
	put("groups", groups);
	return mg_cpus_quota("groups", directory);
}

static void
version_2(void **state)
{
	(void) state;
	assert_int_equal(mkdir("pod", 0700), 0);
	assert_int_equal(mkdir("pod/a:b", 0700), 0);
	put("pod/a:b/cpu.max", "max 100000\n");
	assert_int_equal(quota("0::/pod/a:b\n"), INT_MAX);
	put("pod/a:b/cpu.max", "400000 100000\n");
	assert_int_equal(quota("0::/pod/a:b\n"), 4);
	put("pod/cpu.max", "800000 100000\n");
	assert_int_equal(quota("0::/pod/a:b\n"), 4);
	put("pod/cpu.max", "125000 50000\n");
	assert_int_equal(quota("0::/pod/a:b\n"), 3);
	put("cpu.max", "1000 100000\n");
	assert_int_equal(quota("0::/\n"), 1);
}

static void
version_1(void **state)
{
	(void) state;
	assert_int_equal(mkdir("cpu", 0700), 0);
	put("cpu/cpu.cfs_period_us", "100000\n");
	put("cpu/cpu.cfs_quota_us", "-1\n");
	assert_int_equal(quota("1:cpu:/\n"), INT_MAX);
	put("cpu/cpu.cfs_quota_us", "200000\n");
	assert_int_equal(quota("3:cpuset:/\n2:cpuacct,cpu:/docker/not-mounted\n"), 2);
	assert_int_equal(quota("3:cpuset:/\n"), INT_MAX);
}

static void
unusable_files_set_no_limit(void **state)
{
	static const char *const texts[] = {"", "5", "5 0", "x y", "99999999999999999999 1"};

	(void) state;
	for (size_t i = 0; i < sizeof(texts) / sizeof(texts[0]); i++)
	{
		put("cpu.max", texts[i]);
		assert_int_equal(quota("\n0\n0:\n0::/\n"), INT_MAX);
	}
	assert_int_equal(mg_cpus_quota("missing", directory), INT_MAX);
}

static void
affinity(void **state)
{
	cpu_set_t	mask;

	(void) state;
	CPU_ZERO(&mask);
	CPU_SET(sched_getcpu(), &mask);
	assert_int_equal(sched_setaffinity(0, sizeof(mask), &mask), 0);
	assert_int_equal(mg_cpus_available(), 1);
}

static int
enter_directory(void **state)
{
	(void) state;
	return mkdtemp(directory) != NULL ? chdir(directory) : -1;
}

static int
remove_entry(const char *path, const struct stat *st, int type, struct FTW *walk)
{
	(void) st;
	(void) type;
	(void) walk;
	return remove(path);
}

static int
remove_directory(void **state)
{
	(void) state;
	return nftw(directory, remove_entry, 4, FTW_DEPTH | FTW_PHYS);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(version_2),
		cmocka_unit_test(version_1),
		cmocka_unit_test(unusable_files_set_no_limit),
		cmocka_unit_test(affinity),
	};

	return cmocka_run_group_tests(tests, enter_directory, remove_directory);
}
