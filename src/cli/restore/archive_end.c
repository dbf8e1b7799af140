/*
 * cli/restore/archive_end.c - see archive_end.h.
 *
 * Timelines grow under one system identifier.  A replaced node has another identifier and any
 * timeline, so only the times in its WAL tell whether it came before or after the backup's node.
 */
#include "cli/restore/archive_end.h"

#include <dirent.h>
#include <stdlib.h>
#include <sys/stat.h>

#define NOTE_BYTES_MAX	65536
#define US_PER_S		INT64_C(1000000)

/* The latest times in the files that have been read */
typedef struct latest
{
	int64_t		commit_us;
	int64_t		any_us;			/* of any record */
	int64_t		identifier;		/* of the last file that has one; 0: none has */
} latest;

/* ---- the list ---- */

/* Returns the first WAL name within a text, or NULL. */
static const char *
find_name(const char *text)
{
	for (; *text != '\0'; text++)
		if (strspn(text, CLI_WAL_DIGITS) >= CLI_WAL_NAME_LENGTH)
			return text;
	return NULL;
}

static cli_wal_name
name_at(const char *text)
{
	cli_wal_name name;

	strlcpy(name.text, text, sizeof(name.text));
	return name;
}

bool
cli_archive_find_last(const char *directory, cli_wal_name *last)
{
	DIR		   *dir = opendir(directory);

	if (dir == NULL)
		return false;
	for (const struct dirent *entry; (entry = readdir(dir)) != NULL;)
		if (strlen(entry->d_name) == CLI_WAL_NAME_LENGTH && find_name(entry->d_name) != NULL &&
			strcmp(entry->d_name, last->text) > 0)
			*last = name_at(entry->d_name);
	closedir(dir);
	return true;
}

static void
add_name(cli_archive_list *list, cli_wal_name name)
{
	int			i = 0;

	while (i < list->n_timelines && !cli_wal_same_timeline(list->last[i], name))
		i++;
	if (strcmp(name.text, list->highest.text) > 0)
		list->highest = name;
	if (i == CLI_TIMELINES_MAX)
		strlcpy(list->unknown, name.text, sizeof(list->unknown));
	else if (strcmp(name.text, list->last[i].text) > 0)
	{
		list->last[i] = name;
		list->n_timelines = Max(list->n_timelines, i + 1);
	}
}

/* Is it an empty directory, or a short text such as a note or a timeline's history? */
static bool
holds_no_wal(const char *directory, const char *name)
{
	static unsigned char text[NOTE_BYTES_MAX];
	char		path[2 * CLI_PATH_MAX];
	struct stat st;
	FILE	   *file;
	size_t		len;
	bool		is_text;

	snprintf(path, sizeof(path), "%s/%s", directory, name);
	if (stat(path, &st) != 0)
		return false;
	if (S_ISDIR(st.st_mode))
		return strcmp(name, "lost+found") == 0 || pg_check_dir(path) == 1;
	if (!S_ISREG(st.st_mode) || (file = fopen(path, "re")) == NULL)
		return false;
	len = fread(text, 1, sizeof(text), file);
	is_text = feof(file);
	fclose(file);
	for (size_t i = 0; is_text && i < len; i++)
		is_text = text[i] >= ' ' || text[i] == '\n' || text[i] == '\r' || text[i] == '\t';
	return is_text;
}

/* Is it the history of a timeline, "TIMELINE.history", or of a backup, "FILE.OFFSET.backup"? */
static bool
is_history(const char *name)
{
	int			len = 0;

	(void) sscanf(name, "%*8[0-9A-F].history%n", &len);
	if (len == 0)
		(void) sscanf(name, "%*24[0-9A-F].%*8[0-9A-F].backup%n", &len);
	return len > 0;
}

static void
add_entry(cli_archive_list *list, const char *directory, const char *entry)
{
	const char *name = find_name(entry);

	if (strcmp(entry, ".") == 0 || strcmp(entry, "..") == 0 || is_history(entry))
		return;
	if (name == NULL)
	{
		if (list->unknown[0] == '\0' && !holds_no_wal(directory, entry))
			strlcpy(list->unknown, entry, sizeof(list->unknown));
		return;
	}
	add_name(list, name_at(name));
	if ((name != entry || !cli_wal_is_suffix(name + CLI_WAL_NAME_LENGTH)) &&
		(list->unread[0] == '\0' || strcmp(name, find_name(list->unread)) > 0))
		strlcpy(list->unread, entry, sizeof(list->unread));
}

static bool
list_directory(const char *directory, cli_archive_list *list)
{
	DIR		   *dir = opendir(directory);
	const struct dirent *entry;

	while (dir != NULL && (errno = 0, entry = readdir(dir)) != NULL)
		add_entry(list, directory, entry->d_name);
	list->is_known = dir != NULL && errno == 0;
	if (!list->is_known)
		cli_error("could not read archive \"%s\": %m", directory);
	if (dir != NULL)
		closedir(dir);
	return list->is_known;
}

/*
 * Each system identifier of a stanza has a line "wal archive min/max (15): FIRST/LAST", the oldest
 * first.  So the last line has the latest WAL.
 */
static bool
on_info_line(void *last, char *line)
{
	const char *name = strstr(line, "wal archive min/max") != NULL ?
		find_name(strrchr(line, '/')) : NULL;

	if (name != NULL)
		*(cli_wal_name *) last = name_at(name);
	return true;
}

/* Asks pgBackRest if it is the restore_command.  Its "info" accepts only some of those options. */
static void
list_pgbackrest(const char *command, cli_archive_list *list)
{
	static const char *const options[] = {"--config", "--no-config", "--stanza=", "--repo"};
	char		words[CLI_TEXT_MAX];
	char	   *rest = NULL;
	cli_wal_name last = {""};
	mg_program	program = {.on_line = on_info_line,.arg = &last};

	/* Without the stanza, the answer would cover other nodes. */
	snprintf(words, sizeof(words), "%s", command);
	program.path = strtok_r(words, " ", &rest);
	if (program.path == NULL || strcmp(basename(program.path), "pgbackrest") != 0 ||
		strstr(command, " --stanza=") == NULL)
		return;
	for (const char *word; (word = strtok_r(NULL, " ", &rest)) != NULL;)
		for (size_t i = 0; i < lengthof(options); i++)
			if (strncmp(word, options[i], strlen(options[i])) == 0)
				mg_program_add(&program, "%s", word);
	mg_program_add(&program, "info");
	list->is_known = mg_program_run(&program) == 0 && last.text[0] != '\0';
	list->has_only_latest = true;
	if (list->is_known)
		add_name(list, last);
}

bool
cli_archive_make_list(const cli_wal_source *source, cli_archive_list *list)
{
	memset(list, 0, sizeof(*list));
	if (source->archive != NULL)
		return list_directory(source->archive, list);
	list_pgbackrest(source->command, list);
	return true;
}

cli_wal_name
cli_archive_last_of(const cli_archive_list *list, cli_wal_name name)
{
	for (int i = 0; i < list->n_timelines; i++)
		if (cli_wal_same_timeline(list->last[i], name))
			return list->last[i];
	return (cli_wal_name) {""};
}

/* ---- other timelines ---- */

static void
note_time(void *arg, const cli_wal_record *record)
{
	latest	   *times = arg;
	int64_t		time_us = record->time_us;

	if (record->kind == CLI_WAL_CHECKPOINT && time_us != 0)
		time_us += US_PER_S;
	if (record->kind == CLI_WAL_COMMIT)
		times->commit_us = Max(times->commit_us, time_us);
	times->any_us = Max(times->any_us, time_us);
}

/*
 * Reads backwards from a file until it has found a commit.  With a `file_bytes` other than 0, it
 * also passes files that have no valid beginning, as the last one of a lost machine may.
 */
static bool
find_latest(cli_wal_source *source, cli_wal_name name, uint32_t file_bytes, latest *times)
{
	*times = (latest) {0};
	while (times->commit_us == 0)
	{
		cli_wal_scan scan = {.source = source,.visit = note_time,.arg = times,.is_lenient = true};
		const cli_wal_file *file = cli_wal_read(source, name);

		if (file->first.file_bytes > 0)
			file_bytes = file->first.file_bytes;
		if (times->identifier == 0)
			times->identifier = file->first.identifier;
		if (file->state == CLI_WAL_FAILED || file->state == CLI_WAL_ABSENT || file_bytes == 0)
			return file->state != CLI_WAL_FAILED;
		if (cli_wal_scan_file(&scan, name) == CLI_WAL_FAILED)
			return false;
		name = cli_wal_neighbor(name, -1, file_bytes);
	}
	return true;
}

bool
cli_archive_last_commit(cli_wal_source *source, cli_wal_name name, int64_t *time_us)
{
	latest		times;
	bool		good = find_latest(source, name, 0, &times);

	*time_us = times.commit_us;
	return good;
}

/* A timeline without a readable time may be the later one. */
static bool
is_later(const latest *other, const latest *own)
{
	if (other->commit_us != 0)
		return other->commit_us > own->any_us;
	return other->any_us == 0 || other->any_us > own->any_us;
}

bool
cli_archive_find_later(cli_wal_source *source, const cli_archive_list *list, cli_wal_name end,
					   uint32_t file_bytes, cli_wal_name *later)
{
	latest		own = {0};

	*later = (cli_wal_name) {""};
	for (int i = 0; i < list->n_timelines && later->text[0] == '\0'; i++)
	{
		cli_wal_name last = list->last[i];
		latest		other;

		if (cli_wal_same_timeline(last, end))
			continue;
		if (list->has_only_latest)
		{
			*later = last;
			break;
		}
		if ((own.identifier == 0 && !find_latest(source, end, file_bytes, &own)) ||
			!find_latest(source, last, file_bytes, &other))
			return false;
		if (other.identifier == source->identifier ? strcmp(last.text, end.text) > 0 :
			is_later(&other, &own))
			*later = last;
	}
	return true;
}
