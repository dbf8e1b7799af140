/*
 * test_host_user_files.c - which home directory and client certificate libpq is left with.
 * A link to itself stands for an inaccessible file, because it also stops root.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include <pwd.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "host/os/user_files.h"

static void
a_foreign_home_is_replaced(void **state)
{
	const struct passwd *account;

	(void) state;
	setenv("HOME", "/nonexistent/other", 1);
	mg_user_files_choose();
	account = getpwuid(geteuid());
	assert_string_equal(getenv("HOME"), account != NULL ? account->pw_dir : "/nonexistent");
}

static void
only_an_inaccessible_default_certificate_is_skipped(void **state)
{
	char		home[] = "/tmp/mgrepl-home-XXXXXX";
	char		path[64];

	(void) state;
	assert_non_null(mkdtemp(home));
	snprintf(path, sizeof(path), "%s/.postgresql", home);
	assert_int_equal(symlink(path, path), 0);
	setenv("HOME", home, 1);

	setenv("PGSSLCERT", "chosen.crt", 1);
	mg_user_files_choose();
	assert_string_equal(getenv("PGSSLCERT"), "chosen.crt");

	unsetenv("PGSSLCERT");
	mg_user_files_choose();
	assert_non_null(getenv("PGSSLCERT"));

	assert_int_equal(unlink(path), 0);
	mg_user_files_choose();
	assert_null(getenv("PGSSLCERT"));
	assert_string_equal(getenv("HOME"), home);
	assert_int_equal(rmdir(home), 0);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_foreign_home_is_replaced),
		cmocka_unit_test(only_an_inaccessible_default_certificate_is_skipped),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
