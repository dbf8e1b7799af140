/*
 * pg/storage/stamp.c - see stamp.h.
 *
 * A stamp is an empty directory, whose name has the volume's ID, the previous token and the current
 * one.  A file would make DROP TABLESPACE fail, also on a standby or without the library.
 */
#include "postgres.h"

#include <dirent.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/relpath.h"
#include "common/string.h"
#include "storage/fd.h"

#include "core/base.h"
#include "host/os/statefile.h"
#include "pg/storage/stamp.h"

#define STAMP_PREFIX	"pgsql_tmp.mgrepl_stamp."
#define RECORD_DIR		"pg_logical"
#define RECORD_PREFIX	"pgsql_tmp.mgrepl_volume_" PG_MAJORVERSION "."
#define LOG_RECORD		RECORD_PREFIX "log"

/* The fields of a stamp's name */
typedef struct Stamp
{
	uint64		id;
	uint64		previous;
	uint64		token;
} Stamp;

static bool
has_prefix(const char *name, const char *prefix)
{
	return strncmp(name, prefix, strlen(prefix)) == 0;
}

/* ---- records ---- */

const char *
mgrepl_stamp_record_path(Oid tablespace)
{
	static char path[MAXPGPATH];

	if (tablespace == MG_STAMP_OF_LOG)
		return RECORD_DIR "/" LOG_RECORD;
	snprintf(path, sizeof(path), RECORD_DIR "/" RECORD_PREFIX "%u", tablespace);
	return path;
}

static bool
read_record(Oid tablespace, MgStampRecord *record)
{
	size_t		len;
	mg_status	status;

	memset(record, 0, sizeof(*record));
	status = mg_statefile_read(mgrepl_stamp_record_path(tablespace), record, sizeof(*record), &len);
	return status == MG_E_NOT_FOUND || (status == MG_OK && len == sizeof(*record));
}

bool
mgrepl_stamp_save_record(const MgStampedVolume *volume)
{
	return mg_statefile_write(mgrepl_stamp_record_path(volume->tablespace), &volume->record,
							  sizeof(volume->record)) == MG_OK;
}

void
mgrepl_stamp_remove_records(bool all)
{
	DIR		   *dir = AllocateDir(RECORD_DIR);
	const struct dirent *entry;

	while ((entry = ReadDirExtended(dir, RECORD_DIR, DEBUG1)) != NULL)
	{
		char		path[MAXPGPATH];
		struct stat st;

		if (!has_prefix(entry->d_name, RECORD_PREFIX) ||
			(!all && strcmp(entry->d_name, LOG_RECORD) == 0))
			continue;
		join_path_components(path, "pg_tblspc", entry->d_name + strlen(RECORD_PREFIX));
		if (!all && (lstat(path, &st) == 0 || errno != ENOENT))
			continue;
		join_path_components(path, RECORD_DIR, entry->d_name);
		(void) durable_unlink(path, LOG);
	}
	FreeDir(dir);
}

/* ---- inspection ---- */

/* The files of temporary relations begin with a letter.  In doubt, a directory has data. */
static bool
has_relation_files(const char *path)
{
	DIR		   *dir = AllocateDir(path);
	const struct dirent *entry;
	bool		found = dir == NULL;

	while (!found && (entry = ReadDirExtended(dir, path, DEBUG1)) != NULL)
		found = isdigit((unsigned char) entry->d_name[0]);
	FreeDir(dir);
	return found;
}

/* Is this entry of the volume's directory, at "path", part of a database or of a log? */
static bool
is_data(const MgStampedVolume *volume, const char *name, const char *path)
{
	if (volume->tablespace == MG_STAMP_OF_LOG)
		return pg_str_endswith(name, ".seg") || strcmp(name, "node.state") == 0;
	return isdigit((unsigned char) name[0]) && has_relation_files(path);
}

/*
 * Finds the stamp and the data; false with errno.  Files that were copied over others leave several
 * stamps, and the one that arrived last describes them.
 */
static bool
read_directory(MgStampedVolume *volume)
{
	DIR		   *dir;
	const struct dirent *entry;
	struct stat st;
	int64		latest_ns = 0;
	int			error;

	if (stat(volume->directory, &st) != 0 || (dir = AllocateDir(volume->directory)) == NULL)
		return false;
	volume->device = st.st_dev;
	volume->inode = st.st_ino;
	for (errno = 0; (entry = readdir(dir)) != NULL; errno = 0)
	{
		char		path[MAXPGPATH];
		int64		changed_ns;

		join_path_components(path, volume->directory, entry->d_name);
		if (!volume->has_data)
			volume->has_data = is_data(volume, entry->d_name, path);
		if (!has_prefix(entry->d_name, STAMP_PREFIX))
			continue;
		if (stat(path, &st) != 0)
			break;
		changed_ns = st.st_ctim.tv_sec * INT64CONST(1000000000) + st.st_ctim.tv_nsec;
		if (changed_ns >= latest_ns)
			strlcpy(volume->stamp, path, sizeof(volume->stamp));
		latest_ns = Max(latest_ns, changed_ns);
	}
	error = errno;
	FreeDir(dir);
	errno = error;
	return error == 0;
}

static uint64
next_field(char **at)
{
	uint64		value = strtoull(*at, at, 16);

	*at += **at == '.';
	return value;
}

static Stamp
parse_stamp(MgStampedVolume *volume)
{
	char	   *at = strrchr(volume->stamp, '/') + 1 + strlen(STAMP_PREFIX);
	Stamp		stamp;

	stamp.id = next_field(&at);
	stamp.previous = next_field(&at);
	stamp.token = next_field(&at);
	return stamp;
}

static MgVolumeState
compare_stamp(MgStampedVolume *volume)
{
	Stamp		stamp = parse_stamp(volume);
	uint64		token = volume->record.token;

	if (stamp.id != volume->record.id)
		return MG_STAMP_FOREIGN;
	if (volume->tablespace == MG_STAMP_OF_LOG ? stamp.token < token :
		stamp.token != token && stamp.previous != token)
		return MG_STAMP_OTHER_TIME;
	return volume->record.is_incomplete ? MG_STAMP_INCOMPLETE : MG_STAMP_GOOD;
}

static MgVolumeState
find_state(MgStampedVolume *volume)
{
	const MgStampRecord *record = &volume->record;

	volume->stamp[0] = '\0';
	volume->has_data = false;
	volume->inode = 0;
	if (!read_record(volume->tablespace, &volume->record))
		return MG_STAMP_UNREADABLE;
	if (!read_directory(volume))
	{
		volume->inode = 0;
		if (record->dropper != 0)
			return MG_STAMP_GOOD;
		return errno == ENOENT ? MG_STAMP_MISSING : MG_STAMP_UNREADABLE;
	}

	/* A volume for temporary files can be emptied at each boot. */
	if (record->id == 0 || (!record->has_data && !volume->has_data))
		return MG_STAMP_GOOD;
	if (volume->stamp[0] != '\0')
		return compare_stamp(volume);
	return volume->has_data ? MG_STAMP_UNSTAMPED : MG_STAMP_MISSING;
}

/* A concurrent renewal or DROP TABLESPACE can spoil one attempt. */
void
mgrepl_stamp_inspect(MgStampedVolume *volume)
{
	volume->state = find_state(volume);
	if (volume->state != MG_STAMP_GOOD)
		volume->state = find_state(volume);
}

const char *
mgrepl_stamp_state_text(MgVolumeState state)
{
	static const char *const texts[] = {
		[MG_STAMP_UNREADABLE] = "or its record cannot be read",
		[MG_STAMP_MISSING] = "is missing",
		[MG_STAMP_UNSTAMPED] = "has files, but not this node's stamp",
		[MG_STAMP_FOREIGN] = "belongs to another node or tablespace",
		[MG_STAMP_OTHER_TIME] = "is older or newer than the data directory",
		[MG_STAMP_INCOMPLETE] = "may lack writes, because another volume was in its place",
	};

	MG_ASSERT(state != MG_STAMP_GOOD);
	return texts[state];
}

/* ---- renewal ---- */

/* A log keeps its ID and count when the data is replaced, so that kept data can still use it. */
static uint64
next_token_of_log(MgStampedVolume *volume)
{
	if (volume->stamp[0] != '\0')
	{
		Stamp		stamp = parse_stamp(volume);

		volume->record.id = stamp.id;
		volume->record.token = stamp.token;
	}
	return volume->record.token + 1;
}

static void
remove_other_stamps(const MgStampedVolume *volume)
{
	DIR		   *dir = AllocateDir(volume->directory);
	const struct dirent *entry;

	while ((entry = ReadDirExtended(dir, volume->directory, DEBUG1)) != NULL)
	{
		char		path[MAXPGPATH];

		join_path_components(path, volume->directory, entry->d_name);
		if (has_prefix(entry->d_name, STAMP_PREFIX) && strcmp(path, volume->stamp) != 0)
			(void) rmdir(path);
	}
	FreeDir(dir);
}

/* The rename fails if another volume has been mounted since the inspection. */
bool
mgrepl_stamp_renew(MgStampedVolume *volume)
{
	MgStampRecord *record = &volume->record;
	char		path[MAXPGPATH];
	uint64		token;

	if (!pg_strong_random(&token, sizeof(token)))
		return false;
	if (record->id == 0)
		record->id = token | 1;
	if (volume->tablespace == MG_STAMP_OF_LOG)
		token = next_token_of_log(volume);
	snprintf(path, sizeof(path), "%s/" STAMP_PREFIX "%llx.%llx.%llx", volume->directory,
			 (unsigned long long) record->id, (unsigned long long) record->token,
			 (unsigned long long) token);
	if ((volume->stamp[0] != '\0' ? rename(volume->stamp, path) : MakePGDirectory(path)) != 0)
		return false;
	strlcpy(volume->stamp, path, sizeof(volume->stamp));
	remove_other_stamps(volume);
	if (fsync_fname_ext(volume->directory, true, false, DEBUG1) != 0)
		return false;
	record->token = token;
	record->device = volume->device;
	record->inode = volume->inode;
	record->has_data = volume->has_data;
	record->dropper = 0;
	return mgrepl_stamp_save_record(volume);
}
