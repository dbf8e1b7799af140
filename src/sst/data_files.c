/*
 * sst/data_files.c - see data_files.h.
 */
#include "sst/data_files.h"

#include <errno.h>
#include <libgen.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#define PLACE_MARK		".mgrepl_"
#define PLACE_ATTEMPTS	100

/* Each timeline uses at most this fraction of the remaining numbers: about a million at first. */
#define TIMELINE_SHARE	2048

const char *const mg_data_entries[MG_DATA_ENTRIES] = {
	"base", "global", "pg_commit_ts", "pg_dynshmem", "pg_logical", "pg_multixact", "pg_notify",
	"pg_replslot", "pg_serial", "pg_snapshots", "pg_stat", "pg_stat_tmp", "pg_subtrans",
	"pg_tblspc", "pg_twophase", "pg_wal", "pg_xact"
};

const char *
mg_data_kept_name(char to[MG_KEPT_NAME_BYTES])
{
	time_t		now = time(NULL);
	struct tm	tm;

	(void) strftime(to, MG_KEPT_NAME_BYTES, MG_KEPT_DIR ".%Y%m%dT%H%M%SZ", gmtime_r(&now, &tm));
	return to;
}

/* SQL and several tools treat a timeline as a signed integer. */
uint32_t
mg_timeline_after(uint32_t used, uint32_t random)
{
	uint32_t	remaining = used < INT32_MAX ? INT32_MAX - used : 0;

	return used + 2 + random % (remaining / TIMELINE_SHARE + 1);
}

void
mg_data_original_place(char *path)
{
	char	   *mark = NULL;

	for (char *at = strstr(path, PLACE_MARK); at != NULL; at = strstr(at + 1, PLACE_MARK))
		mark = at;
	if (mark != NULL && strchr(mark, '/') == NULL)
		*mark = '\0';
}

static bool
must_be_inside(const char *directory)
{
	char		buffer[PATH_MAX];
	const char *parent;
	struct stat own;
	struct stat above;

	snprintf(buffer, sizeof(buffer), "%s", directory);
	parent = dirname(buffer);
	return stat(directory, &own) == 0 && stat(parent, &above) == 0 && S_ISDIR(own.st_mode) &&
		(own.st_dev != above.st_dev || access(parent, W_OK | X_OK) != 0);
}

/* An existing directory is never used, because another server may have just created it. */
bool
mg_data_make_place(const char *used, mode_t mode, char *to, size_t cap)
{
	char		base[PATH_MAX];
	struct timespec now;
	unsigned long long ms;

	if (must_be_inside(used))
		snprintf(base, sizeof(base), "%s/data", used);
	else
	{
		snprintf(base, sizeof(base), "%s", used);
		mg_data_original_place(base);
	}
	(void) clock_gettime(CLOCK_REALTIME, &now);
	ms = (unsigned long long) now.tv_sec * 1000 + (unsigned long long) now.tv_nsec / 1000000;
	for (unsigned i = 0; i < PLACE_ATTEMPTS; i++)
	{
		snprintf(to, cap, "%s" PLACE_MARK "%llx", base, ms + i);
		if (mkdir(to, mode) == 0)
			return true;
		if (errno != EEXIST)
			break;
	}
	return false;
}
