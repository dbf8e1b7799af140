/*
 * pg/util/zones.c - see zones.h.
 */
#include "postgres.h"

#include <dirent.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "core/buf.h"
#include "core/wire.h"
#include "pg/util/zones.h"

#define YEAR_1800	INT64CONST(-5364662400)
#define YEAR_2100	INT64CONST(4102444800)
#define DEPTH_MAX	4

/* Only this function knows the directory of the zones.  Its header, pgtz.h, is not installed. */
extern int	pg_open_tzfile(const char *name, char *canonname);

static uint32
add_number(uint32 hash, int64 number)
{
	uint8		bytes[8];

	mg_store_u64(bytes, (uint64) number);
	return mg_crc32c(hash, bytes, sizeof(bytes));
}

uint32
mgrepl_zone_hash(const pg_tz *zone)
{
	pg_time_t	at = YEAR_1800;
	pg_time_t	next;
	long		before = 0;
	long		after;
	int			is_dst;
	uint32		hash = 0;

	while (pg_next_dst_boundary(&at, &before, &is_dst, &next, &after, &is_dst, zone) == 1 &&
		   next > at && next < YEAR_2100)
	{
		if (before != after)
			hash = add_number(add_number(hash, before), next);
		at = next;
	}
	return add_number(hash, before);
}

/* pg_tzset() alone would accept, and cache, any word that reads as a POSIX rule. */
pg_tz *
mgrepl_zone_find(const char *name)
{
	int			fd = pg_open_tzfile(name, NULL);

	if (fd < 0)
		return NULL;
	close(fd);
	return pg_tzset(name);
}

char *
mgrepl_zones_release(void)
{
	int			fd = pg_open_tzfile("tzdata.zi", NULL);
	char		line[32] = "";
	char		release[16] = "unknown";

	if (fd >= 0)
	{
		if (read(fd, line, sizeof(line) - 1) > 0)
			(void) sscanf(line, "# version %15[0-9a-z]", release);
		close(fd);
	}
	return pstrdup(release);
}

/* These are copies of the whole database, or name the machine's own zone. */
static bool
is_ignored(const char *name)
{
	return name[0] == '.' || strncmp(name, "posix", 5) == 0 || strncmp(name, "right", 5) == 0 ||
		strcmp(name, "localtime") == 0;
}

static void
note_file(MgZoneFiles *files, const struct stat *st)
{
	files->stamp += st->st_ino + st->st_ctim.tv_sec + st->st_ctim.tv_nsec;
	files->changed_at = Max(files->changed_at, st->st_ctim.tv_sec);
}

/* Notes all files below this directory, and closes the descriptor. */
static void
inspect_directory(MgZoneFiles *files, int fd, int depth)
{
	DIR		   *directory = fd >= 0 ? fdopendir(fd) : NULL;
	const struct dirent *entry;
	struct stat st;

	if (directory == NULL)
	{
		if (fd >= 0)
			close(fd);
		return;
	}
	while ((entry = readdir(directory)) != NULL)
	{
		if (is_ignored(entry->d_name) || fstatat(fd, entry->d_name, &st, 0) != 0)
			continue;
		note_file(files, &st);
		if (S_ISDIR(st.st_mode) && depth < DEPTH_MAX)
			inspect_directory(files, openat(fd, entry->d_name, O_RDONLY | O_CLOEXEC), depth + 1);
	}
	closedir(directory);
}

MgZoneFiles
mgrepl_zones_inspect_files(void)
{
	MgZoneFiles files = {.stamp = 1};

	inspect_directory(&files, pg_open_tzfile(".", NULL), 0);
	return files;
}

/* The enumeration reads each file, while pg_tzset() prefers the zones that are already loaded. */
static char *
summarize(bool in_use)
{
	pg_tzenum  *zones = pg_tzenumerate_start();
	pg_tz	   *zone;
	char	   *outdated = NULL;
	uint32		sum = 0;
	int			count = 0;
	char	   *summary;

	while ((zone = pg_tzenumerate_next(zones)) != NULL)
	{
		const char *name = pg_get_timezone_name(zone);
		const pg_tz *loaded;
		uint32		of_file;
		uint32		hash;

		if (is_ignored(name))
			continue;
		of_file = mgrepl_zone_hash(zone);
		loaded = in_use ? pg_tzset(name) : NULL;
		hash = loaded != NULL ? mgrepl_zone_hash(loaded) : of_file;

		/* The order of the enumeration depends on the file system. */
		if (hash != of_file && (outdated == NULL || strcmp(name, outdated) < 0))
			outdated = pstrdup(name);
		sum += mg_crc32c(hash, name, strlen(name));
		count++;
	}
	pg_tzenumerate_end(zones);
	summary = psprintf("%d zones, hash %08x", count, sum);
	return outdated == NULL ? summary :
		psprintf("%s (needs a restart for the installed rules of %s)", summary, outdated);
}

char *
mgrepl_zones_summary(void)
{
	return summarize(false);
}

char *
mgrepl_zones_summary_in_use(void)
{
	return summarize(true);
}
