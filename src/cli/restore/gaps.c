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

#define HEX_DIGITS	"0123456789ABCDEF"

uint64_t
cli_gaps_position(cli_wal_name name, off_t file_size)
{
	uint64_t	lower = strtoull(name.text + 16, NULL, 16);

	name.text[16] = '\0';
	return (strtoull(name.text + 8, NULL, 16) << 32) + lower * (uint64_t) file_size;
}

cli_wal_name
cli_gaps_neighbor(cli_wal_name name, int step, off_t file_size)
{
	uint64_t	per_4gb = (UINT64_C(1) << 32) / (uint64_t) file_size;
	uint64_t	number = cli_gaps_position(name, file_size) / (uint64_t) file_size;

	number += (uint64_t) step;
	snprintf(name.text + 8, sizeof(name.text) - 8, "%08" PRIX32 "%08" PRIX32,
			 (uint32_t) (number / per_4gb), (uint32_t) (number % per_4gb));
	return name;
}

/* Returns 0 if the file does not exist. */
static off_t
size_in(const char *directory, cli_wal_name name)
{
	char		path[CLI_PATH_MAX + sizeof(name.text)];
	struct stat st;

	snprintf(path, sizeof(path), "%s/%s", directory, name.text);
	return stat(path, &st) == 0 ? st.st_size : 0;
}

/* Reads the name of the file in which recovery begins. */
static bool
read_first(const char *backup, cli_wal_name *first)
{
	char		path[CLI_PATH_MAX];
	char	   *label;
	bool		found;

	snprintf(path, sizeof(path), "%s/backup_label", backup);
	label = cli_read_file(path);
	found = label != NULL &&
		sscanf(label, "START WAL LOCATION: %*s (file %24[0-9A-F]", first->text) == 1 &&
		strlen(first->text) == CLI_WAL_NAME_LENGTH;
	if (label != NULL && !found)
		cli_error("file \"%s\" does not name the backup's first WAL file", path);
	free(label);
	return found;
}

/* ---- the end of the archive ---- */

static void
raise_to(cli_wal_name *last, const char *name)
{
	if (strspn(name, HEX_DIGITS) == CLI_WAL_NAME_LENGTH && name[CLI_WAL_NAME_LENGTH] == '\0' &&
		strcmp(name, last->text) > 0)
		memcpy(last->text, name, sizeof(last->text));
}

bool
cli_gaps_find_last(const char *directory, cli_wal_name *last)
{
	DIR		   *dir = opendir(directory);

	if (dir == NULL)
		return false;
	for (const struct dirent *entry; (entry = readdir(dir)) != NULL;)
		raise_to(last, entry->d_name);
	closedir(dir);
	return true;
}

const char *
cli_gaps_path(const cli_wal_range *range, cli_wal_name name, char path[CLI_WAL_PATH_BYTES])
{
	if (size_in(range->archive, name) > 0)
		snprintf(path, CLI_WAL_PATH_BYTES, "%s/%s", range->archive, name.text);
	else
		snprintf(path, CLI_WAL_PATH_BYTES, "%s/pg_wal/%s", range->backup, name.text);
	return path;
}

/* Returns the size of the file that recovery would read, or 0. */
static off_t
size_in_range(const cli_wal_range *range, cli_wal_name name)
{
	char		path[CLI_WAL_PATH_BYTES];
	struct stat st;

	return stat(cli_gaps_path(range, name, path), &st) == 0 ? st.st_size : 0;
}

/* Recovery refuses a file of another size, which a failure can leave at the end of an archive. */
bool
cli_gaps_find_range(const char *backup, const char *archive, cli_wal_range *range)
{
	cli_wal_name end = {""};
	off_t		size;

	*range = (cli_wal_range) {.backup = backup,.archive = archive};
	if (!read_first(backup, &range->first))
		return false;
	if (!cli_gaps_find_last(archive, &end))
	{
		cli_error("could not open archive \"%s\": %m", archive);
		return false;
	}
	range->file_size = size = size_in_range(range, range->first);
	if (size == 0 || size > UINT32_MAX || (size & (size - 1)) != 0)
	{
		cli_error("the first WAL file of backup \"%s\", %s, is missing or incomplete", backup,
				  range->first.text);
		return false;
	}
	range->last = range->first;
	while (size_in_range(range, cli_gaps_neighbor(range->last, 1, size)) == size)
		range->last = cli_gaps_neighbor(range->last, 1, size);
	range->has_gap = strcmp(end.text, range->last.text) > 0;
	return true;
}

/* Each system identifier of a stanza has a line "wal archive min/max (15): FIRST/LAST". */
static bool
on_info_line(void *last, char *line)
{
	if (strstr(line, "wal archive min/max") == NULL)
		return false;
	raise_to(last, strrchr(line, '/') + 1);
	return true;
}

/* Asks pgBackRest if it is the restore_command.  Its "info" accepts only some of those options. */
static void
ask_pgbackrest(const char *restore_command, cli_wal_name *last)
{
	static const char *const options[] = {"--config", "--no-config", "--stanza=", "--repo"};
	char		words[CLI_TEXT_MAX];
	char	   *rest = NULL;
	mg_program	program = {.on_line = on_info_line,.arg = last};

	snprintf(words, sizeof(words), "%s", restore_command);
	program.path = strtok_r(words, " ", &rest);
	if (program.path == NULL || strcmp(basename(program.path), "pgbackrest") != 0)
		return;
	for (const char *word; (word = strtok_r(NULL, " ", &rest)) != NULL;)
		for (size_t i = 0; i < sizeof(options) / sizeof(options[0]); i++)
			if (strncmp(word, options[i], strlen(options[i])) == 0)
				mg_program_add(&program, "%s", word);
	mg_program_add(&program, "info");
	(void) mg_program_run(&program);
}

/* ---- checks ---- */

/* The timelines that lead to another one cannot be told from the names of the files. */
static bool
is_checked(const cli_restore *p)
{
	return !p->accepts_earlier_end &&
		strcmp(conf_get(&p->recovery, "recovery_target_timeline"), "current") == 0;
}

static void
suggest_backup(const cli_restore *p, const char *which)
{
	cli_hint("Files were lost, or the node was rebuilt or restored after the backup. Use a backup "
			 "whose backup_label names %s, or another node's backup and archive. To accept the "
			 "loss of all later commits, %s --earlier-end.", which,
			 p->has_target ? "replace the target by" : "add");
}

/* The last file is known already, so an active archiver cannot cause an apparent gap. */
static bool
check_directory(const cli_restore *p, cli_wal_name next)
{
	char		own_wal[CLI_PATH_MAX];
	char		which[64];
	cli_wal_name last = p->archive_end;
	off_t		size;

	snprintf(own_wal, sizeof(own_wal), "%s/pg_wal", p->backup);
	size = size_in(own_wal, next) > 0 ? size_in(own_wal, next) : size_in(p->archive, next);
	if (size == 0 || size > UINT32_MAX)
		return true;			/* PostgreSQL refuses to recover without a valid first file */
	while (size_in(p->archive, next) > 0 || size_in(own_wal, next) > 0)
		next = cli_gaps_neighbor(next, 1, size);
	if (strcmp(last.text, next.text) < 0)
		return true;
	cli_error("recovery of this backup cannot reach the end of the archive: WAL file %s is "
			  "missing, but the archive continues to %s", next.text, last.text);
	while (size_in(p->archive, cli_gaps_neighbor(last, -1, size)) > 0)
		last = cli_gaps_neighbor(last, -1, size);
	snprintf(which, sizeof(which), "%s or a later file", last.text);
	suggest_backup(p, which);
	return false;
}

static bool
check_timeline(const cli_restore *p)
{
	char		which[64];

	if (strncmp(p->archive_end.text, p->backup_start.text, CLI_WAL_TIMELINE_DIGITS) <= 0)
		return true;
	cli_error("recovery of this backup cannot reach the end of the archive: the backup is on "
			  "timeline %.8s, but the archive continues to %s", p->backup_start.text,
			  p->archive_end.text);
	snprintf(which, sizeof(which), "a file that begins with %.8s", p->archive_end.text);
	suggest_backup(p, which);
	return false;
}

bool
cli_gaps_survey(cli_restore *p)
{
	if (!read_first(p->backup, &p->backup_start))
		return false;
	if (p->archive == NULL)
		ask_pgbackrest(conf_get(&p->recovery, "restore_command"), &p->archive_end);
	else if (!cli_gaps_find_last(p->archive, &p->archive_end))
	{
		cli_error("could not open archive \"%s\": %m", p->archive);
		return false;
	}
	return true;
}

bool
cli_gaps_check(const cli_restore *p)
{
	return !is_checked(p) ||
		(p->archive != NULL ? check_directory(p, p->backup_start) : check_timeline(p));
}

bool
cli_gaps_check_reached(const cli_restore *p, PGconn *conn)
{
	cli_wal_name reached;
	char		which[64];

	if (p->has_target || !is_checked(p))
		return true;
	if (p->archive_end.text[0] == '\0' && p->archive == NULL)
	{
		cli_error("warning: the archive cannot be listed, so recovery may have ended at a gap");
		cli_hint("Check the time of the last commit, or specify --source.");
	}
	if (strncmp(p->archive_end.text, p->backup_start.text, CLI_WAL_TIMELINE_DIGITS) != 0)
		return true;			/* nothing was archived since the backup */
	if (!cli_value(conn, "SELECT pg_catalog.pg_walfile_name(pg_catalog.pg_last_wal_replay_lsn()"
				   " OPERATOR(pg_catalog.-) 1)", NULL, reached.text, sizeof(reached.text)))
		return false;

	/* The function uses the timeline that has begun after the recovery. */
	memcpy(reached.text, p->backup_start.text, CLI_WAL_TIMELINE_DIGITS);
	if (strcmp(reached.text, p->archive_end.text) >= 0)
		return true;
	cli_error("recovery ended in WAL file %s, but the archive continues to %s", reached.text,
			  p->archive_end.text);
	snprintf(which, sizeof(which), "a file after the gap that follows %s", reached.text);
	suggest_backup(p, which);
	return false;
}
