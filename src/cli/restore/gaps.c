/*
 * cli/restore/gaps.c - see gaps.h.
 *
 * The name of a WAL file has three hexadecimal numbers of eight digits: the timeline, the upper
 * half of its position, and its number within those 4 GB.
 */
#include "cli/restore/gaps.h"

#include <dirent.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "cli/cli.h"

#define NAME_LENGTH	24
#define HEX_DIGITS	"0123456789ABCDEF"

typedef struct wal_name
{
	char		text[NAME_LENGTH + 1];
} wal_name;

/* Returns the name of the next file if `step` is 1, and of the previous one if it is -1. */
static wal_name
neighbor(wal_name name, int step, off_t file_size)
{
	uint64_t	per_4gb = (UINT64_C(1) << 32) / (uint64_t) file_size;
	uint64_t	lower = strtoull(name.text + 16, NULL, 16);
	uint64_t	number;

	name.text[16] = '\0';
	number = strtoull(name.text + 8, NULL, 16) * per_4gb + lower + (uint64_t) step;
	snprintf(name.text + 8, sizeof(name.text) - 8, "%08" PRIX32 "%08" PRIX32,
			 (uint32_t) (number / per_4gb), (uint32_t) (number % per_4gb));
	return name;
}

/* Returns 0 if the file does not exist. */
static off_t
size_in(const char *directory, wal_name name)
{
	char		path[CLI_PATH_MAX + sizeof(name.text)];
	struct stat st;

	snprintf(path, sizeof(path), "%s/%s", directory, name.text);
	return stat(path, &st) == 0 ? st.st_size : 0;
}

/* Reads the name of the file in which recovery begins. */
static bool
read_first(const char *backup, wal_name *first)
{
	char		path[CLI_PATH_MAX];
	char	   *label;
	bool		found;

	snprintf(path, sizeof(path), "%s/backup_label", backup);
	label = cli_read_file(path);
	found = label != NULL &&
		sscanf(label, "START WAL LOCATION: %*s (file %24[0-9A-F]", first->text) == 1 &&
		strlen(first->text) == NAME_LENGTH;
	if (label != NULL && !found)
		cli_error("file \"%s\" does not name the backup's first WAL file", path);
	free(label);
	return found;
}

/* Finds the last file of the latest timeline.  The name is empty if there is none. */
static bool
find_last(const char *archive, wal_name *last)
{
	DIR		   *dir = opendir(archive);

	if (dir == NULL)
	{
		cli_error("could not open archive \"%s\": %m", archive);
		return false;
	}
	last->text[0] = '\0';
	for (const struct dirent *entry; (entry = readdir(dir)) != NULL;)
		if (strspn(entry->d_name, HEX_DIGITS) == NAME_LENGTH &&
			entry->d_name[NAME_LENGTH] == '\0' && strcmp(entry->d_name, last->text) > 0)
			memcpy(last->text, entry->d_name, sizeof(last->text));
	closedir(dir);
	return true;
}

/* The last file is determined first, so that an active archiver cannot cause an apparent gap. */
bool
cli_gaps_check(const char *backup, const char *archive)
{
	char		own_wal[CLI_PATH_MAX];
	wal_name	next;
	wal_name	last;
	off_t		size;

	snprintf(own_wal, sizeof(own_wal), "%s/pg_wal", backup);
	if (!read_first(backup, &next) || !find_last(archive, &last))
		return false;
	size = size_in(own_wal, next) > 0 ? size_in(own_wal, next) : size_in(archive, next);
	if (size == 0 || size > UINT32_MAX)
		return true;			/* PostgreSQL refuses to recover without a valid first file */
	while (size_in(archive, next) > 0 || size_in(own_wal, next) > 0)
		next = neighbor(next, 1, size);
	if (strcmp(last.text, next.text) < 0)
		return true;
	cli_error("recovery of this backup cannot reach the end of the archive: WAL file %s is "
			  "missing, but the archive continues to %s", next.text, last.text);
	while (size_in(archive, neighbor(last, -1, size)) > 0)
		last = neighbor(last, -1, size);
	cli_hint("Files were lost, or the node was rebuilt after the backup. Use a backup whose "
			 "backup_label names %s or a later file. To accept the loss of all later commits, add "
			 "--earlier-end.", last.text);
	return false;
}
