/*
 * cli/restore/chain.c - see chain.h.
 *
 * A list has the lines of the backup's label, then the following ones.  Its last line shows that
 * the list is whole.
 *
 *	BACKUP: PATH
 *	ARCHIVE: PATH
 *	LAST COMMIT: TIME
 *	GAP: yes|no
 *	CHECKPOINT: NAME LATER_COMMITS TIME		the newest first
 *	OLDER CHECKPOINTS: omitted|none
 */
#include "cli/restore/chain.h"

#include <inttypes.h>
#include <search.h>
#include <stdlib.h>
#include <string.h>

#include "cli/restore/archive.h"
#include "cli/restore/archive_end.h"

#define CONFIRMATION_SUFFIX	"_ok"

/* What one WAL file has after the end of the backup */
typedef struct file_content
{
	const cli_chain *chain;
	cli_checkpoint *newest;		/* later_commits has the file's earlier commits at first */
	uint64_t	n_commits;
	int64_t		first_us;
	int64_t		last_commit_us;
	bool		has_backup_end;
} file_content;

/* ---- checkpoints ---- */

/* A checkpoint begins with its name, so a name can be the key of a search. */
static int
compare_names(const void *a, const void *b)
{
	return strcmp(a, b);
}

const cli_checkpoint *
cli_chain_find(const cli_chain *chain, const char *name)
{
	cli_checkpoint **found = tfind(name, &chain->by_name, compare_names);

	return found != NULL ? *found : NULL;
}

/* Any role that may set marks chooses their names, and those would reach the terminal. */
static bool
is_checkpoint_with(const char *name, const char *suffix)
{
	size_t		len = strlen(CLI_CHECKPOINT_PREFIX);

	return strncmp(name, CLI_CHECKPOINT_PREFIX, len) == 0 &&
		strlen(name) >= len + strlen(suffix) &&
		strspn(name + len, "0123456789_") >= strlen(name) - len - strlen(suffix) &&
		strcmp(name + strlen(name) - strlen(suffix), suffix) == 0;
}

static bool
is_checkpoint(const char *name)
{
	return is_checkpoint_with(name, "");
}

/* Takes over a checkpoint that is older than all others. */
static bool
append(cli_chain *chain, cli_checkpoint *checkpoint)
{
	if (checkpoint->time_us < chain->reached_us)
		chain->reached_us = checkpoint->time_us;
	if (checkpoint->time_us > chain->until_us)
	{
		free(checkpoint);
		return true;
	}
	checkpoint->older = NULL;
	checkpoint->rank = chain->n_checkpoints;
	*(chain->oldest != NULL ? &chain->oldest->older : &chain->newest) = checkpoint;
	chain->oldest = checkpoint;
	if (tsearch(checkpoint, &chain->by_name, compare_names) == NULL)
		mg_out_of_memory(0);
	if (++chain->n_checkpoints <= CLI_CHECKPOINTS_MAX)
		return true;
	cli_error("archive \"%s\" has too many checkpoints to search", chain->archive);
	cli_hint("Use --time to begin the search earlier.");
	return false;
}

/* Sets the fields that come from the label.  `origin` names it in messages. */
static bool
take_label(cli_chain *chain, char *label, const char *origin)
{
	char		uuid[37];
	const char *node = strstr(label, "\nNODE: ");
	size_t		len = 0;

	chain->label = label;
	if (sscanf(label, "GTID: %36[0-9a-f-]", uuid) != 1 || node == NULL ||
		sscanf(node, "\nNODE: %63[^\n]", chain->node) != 1)
	{
		cli_error("\"%s\" is neither a backup of mgreplctl backup nor a list of its checkpoints",
				  origin);
		return false;
	}
	for (const char *c = uuid; *c != '\0' && len < sizeof(chain->cluster) - 1; c++)
		if (*c != '-')
			chain->cluster[len++] = *c;
	return cli_sharding_parse(label, &chain->sharding);
}

/* ---- an archive ---- */

static char *
absolute_path(const char *path)
{
	char	   *real = realpath(path, NULL);

	if (real == NULL)
		cli_error("could not open directory \"%s\": %m", path);
	return real;
}

/* A standby writes no record at the end of a backup, so that point could not be found. */
static bool
read_backup_start(cli_chain *chain)
{
	cli_backup_label label;

	if (!cli_archive_read_label(chain->backup, &label))
		return false;
	chain->backup_start = label.start;
	chain->first = label.first;
	if (label.is_from_standby)
		cli_error("\"%s\" is not a base backup of a member", chain->backup);
	return !label.is_from_standby;
}

static bool
refuse_file(const cli_chain *chain, cli_wal_state state)
{
	if (state == CLI_WAL_FOREIGN)
		cli_error("archive \"%s\" does not belong to the node of backup \"%s\": %s", chain->archive,
				  chain->backup, chain->wal.last.problem);
	else if (state != CLI_WAL_FAILED)
	{
		cli_error("cannot read archive \"%s\": %s", chain->archive, state == CLI_WAL_OPEN_END ?
				  "a partial WAL file is not its last one" : chain->wal.last.problem);
		cli_hint("Use another node's backup and archive. To give up all later commits, move the "
				 "file out of the archive.");
	}
	return false;
}

/* Finds the consecutive files by their names, and whether the archive has later ones. */
static bool
find_range(cli_chain *chain)
{
	static cli_archive_list list;
	const cli_wal_file *file;
	cli_wal_name later;

	chain->wal = (cli_wal_source) {.archive = chain->archive,.backup = chain->backup,
	.identifier = cli_archive_identifier(chain->backup)};
	if (!cli_archive_make_list(&chain->wal, &list))
		return false;
	file = cli_wal_read(&chain->wal, chain->first);
	if (file->state != CLI_WAL_READ || file->archived == CLI_WAL_FOREIGN)
		return refuse_file(chain, file->archived);
	chain->file_bytes = file->first.file_bytes;
	chain->last = chain->first;
	while (cli_wal_exists(&chain->wal, cli_wal_neighbor(chain->last, 1, chain->file_bytes)))
		chain->last = cli_wal_neighbor(chain->last, 1, chain->file_bytes);
	if (!cli_archive_find_later(&chain->wal, &list, chain->last, chain->file_bytes, &later))
		return false;
	chain->next = chain->last;
	chain->has_gap = later.text[0] != '\0' || list.unknown[0] != '\0' ||
		strcmp(cli_archive_last_of(&list, chain->last).text, chain->last.text) > 0;
	cli_wal_forget(&chain->wal);
	return true;
}

bool
cli_chain_open(cli_chain *chain, const char *backup, const char *archive, int64_t until_us)
{
	char	   *label;

	*chain = (cli_chain) {.until_us = until_us,.reached_us = INT64_MAX};
	return (chain->backup = absolute_path(backup)) != NULL &&
		(chain->archive = absolute_path(archive)) != NULL && read_backup_start(chain) &&
		(label = cli_sharding_read_label(backup)) != NULL && take_label(chain, label, backup) &&
		find_range(chain);
}

static void
visit_record(void *arg, const cli_wal_record *record)
{
	file_content *content = arg;
	cli_checkpoint *checkpoint;

	if ((record->kind == CLI_WAL_COMMIT || record->kind == CLI_WAL_MARK) &&
		record->time_us < content->first_us)
		content->first_us = record->time_us;
	switch (record->kind)
	{
		case CLI_WAL_ABORT:
		case CLI_WAL_CHECKPOINT:
			break;
		case CLI_WAL_COMMIT:
			content->n_commits++;
			content->last_commit_us = record->time_us;
			break;
		case CLI_WAL_MARK:
			if (!is_checkpoint(record->name) &&
				!is_checkpoint_with(record->name, CONFIRMATION_SUFFIX))
				break;
			checkpoint = mg_alloc(sizeof(*checkpoint));
			*checkpoint = (cli_checkpoint) {.time_us = record->time_us,
				.later_commits = content->n_commits,.older = content->newest};
			snprintf(checkpoint->name, sizeof(checkpoint->name), "%s", record->name);
			content->newest = checkpoint;
			break;
		case CLI_WAL_BACKUP_END:
			if (record->backup_start != content->chain->backup_start)
				break;
			content->has_backup_end = true;
			while ((checkpoint = content->newest) != NULL)
			{
				content->newest = checkpoint->older;
				free(checkpoint);
			}
			break;
	}
}

/*
 * Does the range reach the end of the backup?  If not, all its checkpoints precede that point, and
 * a search that stops early would not notice.  pg_basebackup records the point in its manifest.
 */
static bool
check_backup_end(const cli_chain *chain)
{
	char		path[CLI_PATH_MAX];
	char		tail[1024] = "";
	const char *field;
	uint32_t	high;
	uint32_t	low;
	FILE	   *file;

	snprintf(path, sizeof(path), "%s/backup_manifest", chain->backup);
	file = fopen(path, "re");
	if (file == NULL)
		return true;
	(void) fseek(file, 1 - (long) sizeof(tail), SEEK_END);
	tail[fread(tail, 1, sizeof(tail) - 1, file)] = '\0';
	fclose(file);
	field = strstr(tail, "\"End-LSN\"");
	if (field == NULL || sscanf(field, "\"End-LSN\": \"%" SCNx32 "/%" SCNx32, &high, &low) != 2 ||
		((uint64_t) high << 32 | low) <=
		cli_wal_position(chain->last, chain->file_bytes) + chain->file_bytes)
		return true;
	cli_error("archive \"%s\" lacks WAL that was written during backup \"%s\"", chain->archive,
			  chain->backup);
	return false;
}

/* Takes over a checkpoint or confirmation that is older than all others. */
static bool
take_mark(cli_chain *chain, cli_checkpoint *mark)
{
	cli_checkpoint **found;
	cli_checkpoint *confirmation;

	if (!is_checkpoint(mark->name))
	{
		mark->name[strlen(mark->name) - strlen(CONFIRMATION_SUFFIX)] = '\0';
		if ((found = tsearch(mark, &chain->confirmations, compare_names)) == NULL)
			mg_out_of_memory(0);
		else if (*found != mark)
			free(mark);
		return true;
	}
	if ((found = tfind(mark, &chain->confirmations, compare_names)) != NULL)
	{
		confirmation = *found;
		(void) tdelete(mark, &chain->confirmations, compare_names);
		free(confirmation);
	}
	else if (chain->sharding.n_groups > 0)
	{
		free(mark);
		return true;
	}
	return append(chain, mark);
}

/* The last file can be damaged, or hold no WAL at all, as a recycled one does. */
static bool
scan_next_file(cli_chain *chain, file_content *content)
{
	cli_wal_scan scan = {.source = &chain->wal,.visit = visit_record,.arg = content};
	cli_wal_state state = cli_wal_scan_file(&scan, chain->next);
	const cli_wal_file *file = &chain->wal.last;
	int			order = strcmp(file->name.text, chain->last.text);
	bool		good = state == CLI_WAL_READ ||
		(state != CLI_WAL_FAILED && state != CLI_WAL_FOREIGN && order >= 0) ||
		refuse_file(chain, state);

	if (state == CLI_WAL_DAMAGED && order == 0)
		chain->has_gap = true;
	if (file->state != CLI_WAL_READ && order == 0)
		chain->last = cli_wal_neighbor(chain->last, -1, chain->file_bytes);

	/* An installation has many chains, so none keeps its file in memory. */
	cli_wal_forget(&chain->wal);
	return good;
}

bool
cli_chain_read(cli_chain *chain)
{
	file_content content = {.chain = chain,.first_us = chain->reached_us};

	if (chain->is_read)
		return true;
	if ((strcmp(chain->next.text, chain->last.text) == 0 && !check_backup_end(chain)) ||
		!scan_next_file(chain, &content))
		return false;
	if (chain->n_commits == 0)
		chain->last_commit_us = content.last_commit_us;
	chain->n_commits += content.n_commits;
	chain->reached_us = content.first_us;
	for (cli_checkpoint *checkpoint; (checkpoint = content.newest) != NULL;)
	{
		content.newest = checkpoint->older;
		checkpoint->later_commits = chain->n_commits - checkpoint->later_commits;
		if (!take_mark(chain, checkpoint))
			return false;
	}
	chain->is_read = content.has_backup_end;
	if (!chain->is_read && strcmp(chain->next.text, chain->first.text) == 0)
	{
		cli_error("archive \"%s\" does not reach the end of backup \"%s\"", chain->archive,
				  chain->backup);
		return false;
	}
	chain->next = cli_wal_neighbor(chain->next, -1, chain->file_bytes);
	return true;
}

/* ---- a list ---- */

bool
cli_chain_list(cli_chain *chain, int count)
{
	const cli_checkpoint *checkpoint;
	char		time[CLI_TIME_BYTES];

	while (!chain->is_read && chain->n_checkpoints < count)
		if (!cli_chain_read(chain))
			return false;
	printf("%sBACKUP:", chain->label);
	cli_sharding_put_word(stdout, chain->backup);
	printf("\nARCHIVE:");
	cli_sharding_put_word(stdout, chain->archive);
	printf("\nLAST COMMIT: %s\nGAP: %s\n", cli_time_text(chain->last_commit_us, time),
		   chain->has_gap ? "yes" : "no");
	for (checkpoint = chain->newest; checkpoint != NULL && count-- > 0;
		 checkpoint = checkpoint->older)
		printf("CHECKPOINT: %s %" PRIu64 " %s\n", checkpoint->name, checkpoint->later_commits,
			   cli_time_text(checkpoint->time_us, time));
	printf("OLDER CHECKPOINTS: %s\n", checkpoint == NULL && chain->is_read ? "none" : "omitted");
	if (fflush(stdout) == 0 && !ferror(stdout))
		return true;
	cli_error("could not write the list: %m");
	return false;
}

static bool
parse_checkpoint(cli_chain *chain, const char *words)
{
	cli_checkpoint *checkpoint = mg_alloc(sizeof(*checkpoint));
	int			len = 0;

	if (sscanf(words, " %63s %" SCNu64 " %n", checkpoint->name, &checkpoint->later_commits,
			   &len) == 2 && is_checkpoint(checkpoint->name) &&
		cli_time_parse(words + len, &checkpoint->time_us))
		return append(chain, checkpoint);
	free(checkpoint);
	return false;
}

static char *
copy_word(char *words)
{
	const char *word = cli_sharding_take_word(&words);

	return word != NULL ? strdup(word) : NULL;
}

/* Reads one line of a list.  Those before BACKUP are copied to `label`. */
static bool
parse_line(cli_chain *chain, char *line, FILE *label)
{
	char	   *value = line;
	const char *key = strsep(&value, ":");

	if (value == NULL || chain->is_read)
		return key[0] == '\0';
	if (strcmp(key, "BACKUP") == 0)
		return (chain->backup = copy_word(value)) != NULL;
	if (chain->backup == NULL)
		return fprintf(label, "%s:%s\n", key, value) > 0;
	if (strcmp(key, "ARCHIVE") == 0)
		return (chain->archive = copy_word(value)) != NULL;
	if (strcmp(key, "LAST COMMIT") == 0)
		return cli_time_parse(value, &chain->last_commit_us);
	if (strcmp(key, "CHECKPOINT") == 0)
		return chain->archive != NULL && parse_checkpoint(chain, value);
	if (strcmp(key, "GAP") == 0)
		chain->has_gap = strcmp(value, " no") != 0;
	else if (strcmp(key, "OLDER CHECKPOINTS") == 0)
	{
		chain->is_cut = strcmp(value, " none") != 0;
		chain->is_read = chain->archive != NULL;
	}
	return true;
}

bool
cli_chain_open_list(cli_chain *chain, const char *path, int64_t until_us)
{
	char		line[4 * CLI_TEXT_MAX];
	char	   *label = NULL;
	size_t		len;
	FILE	   *file = fopen(path, "re");
	FILE	   *copy;
	bool		good = true;

	*chain = (cli_chain) {.until_us = until_us,.reached_us = INT64_MAX};
	if (file == NULL)
	{
		cli_error("could not read file \"%s\": %m", path);
		return false;
	}
	if ((copy = open_memstream(&label, &len)) == NULL)
		mg_out_of_memory(0);
	while (good && fgets(line, sizeof(line), file) != NULL)
	{
		line[strcspn(line, "\r\n")] = '\0';
		good = parse_line(chain, line, copy);
	}
	fclose(file);
	if (fclose(copy) != 0)
		mg_out_of_memory(0);
	if (good && chain->is_read)
		return take_label(chain, label, path);
	cli_error("\"%s\" is not a whole list of checkpoints", path);
	cli_hint("Specify --cluster=BACKUP,ARCHIVE, or a file with the output of mgreplctl restore "
			 "--checkpoints.");
	free(label);
	return false;
}
