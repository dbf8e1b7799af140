/*
 * host/os/user_files.c - see user_files.h.
 */
#include "host/os/user_files.h"

#include <errno.h>
#include <limits.h>
#include <pwd.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define CERTIFICATE		".postgresql/postgresql.crt"
#define PRIVATE_KEY		".postgresql/postgresql.key"

/* Before version 16, only the name of a missing file keeps libpq from using the default one. */
#define NO_HOME			"/nonexistent"
#define NO_CERTIFICATE	NO_HOME "/mgrepl.crt"

static bool
is_readable(const char *home, const char *name)
{
	char		path[PATH_MAX];

	snprintf(path, sizeof(path), "%s/%s", home, name);
	return access(path, R_OK) == 0;
}

static bool
is_inaccessible(const char *home, const char *name)
{
	return !is_readable(home, name) && errno != ENOENT && errno != ENOTDIR;
}

static bool
is_meant_for_this_user(const char *home)
{
	struct stat st;

	return (stat(home, &st) == 0 && st.st_uid == geteuid()) ||
		is_readable(home, ".pgpass") || is_readable(home, ".pg_service.conf") ||
		is_readable(home, ".postgresql/root.crt") || is_readable(home, PRIVATE_KEY);
}

void
mg_user_files_choose(void)
{
	const char *home = getenv("HOME");
	const char *certificate = getenv("PGSSLCERT");

	if (home == NULL || home[0] == '\0' || !is_meant_for_this_user(home))
	{
		const struct passwd *account = getpwuid(geteuid());

		home = account != NULL && account->pw_dir[0] != '\0' ? account->pw_dir : NO_HOME;
		(void) setenv("HOME", home, 1);
	}
	if (certificate != NULL && certificate[0] != '\0' && strcmp(certificate, NO_CERTIFICATE) != 0)
		return;

	/* The permissions may have been corrected since an earlier call. */
	if (is_inaccessible(home, CERTIFICATE) ||
		(getenv("PGSSLKEY") == NULL && is_inaccessible(home, PRIVATE_KEY)))
		(void) setenv("PGSSLCERT", NO_CERTIFICATE, 1);
	else
		(void) unsetenv("PGSSLCERT");
}
