/*
 * cli/restore/archive_end.h - what an archive has beyond the files that a recovery can read.
 *
 * Without a target, PostgreSQL ends recovery at the first missing file and reports success.  A
 * state transfer has the same effect, because the node continues on an unrelated timeline.  So
 * each entry of an archive counts as later WAL, unless it is shown to be something else.
 */
#ifndef MG_CLI_RESTORE_ARCHIVE_END_H
#define MG_CLI_RESTORE_ARCHIVE_END_H

#include <limits.h>

#include "cli/restore/wal_scan.h"

#define CLI_TIMELINES_MAX	1024

typedef struct cli_archive_list
{
	bool		is_known;		/* false for a command that cannot list its archive */
	bool		has_only_latest;	/* the list has only the timeline that was archived last */
	int			n_timelines;
	cli_wal_name last[CLI_TIMELINES_MAX];	/* the last file of each timeline */
	cli_wal_name highest;		/* the greatest of those names */
	char		unknown[NAME_MAX + 1];	/* an entry that may hold any WAL, or "" */
	char		unread[NAME_MAX + 1];	/* the last one that names a WAL file in another way */
} cli_archive_list;

/* Raises `last` to the greatest name of a plain WAL file.  False: errno has the reason. */
extern bool cli_archive_find_last(const char *directory, cli_wal_name *last);

/* Lists a directory, or a repository of pgBackRest.  False: the error has been reported. */
extern bool cli_archive_make_list(const cli_wal_source *source, cli_archive_list *list);

/* Returns the last listed file on the timeline of `name`, or an empty name. */
extern cli_wal_name cli_archive_last_of(const cli_archive_list *list, cli_wal_name name);

/*
 * Finds a timeline that may have later commits than the backup's, whose last intact file is `end`.
 * Sets `later` to its last file, or to an empty name.  False: the error has been reported.
 */
extern bool cli_archive_find_later(cli_wal_source *source, const cli_archive_list *list,
								   cli_wal_name end, uint32_t file_bytes, cli_wal_name *later);

/*
 * Sets `*time_us` to the time of the last commit up to the end of file `name`, or to 0 if the
 * consecutive files before it have none.  False: the error has been reported.
 */
extern bool cli_archive_last_commit(cli_wal_source *source, cli_wal_name name, int64_t *time_us);

#endif							/* MG_CLI_RESTORE_ARCHIVE_END_H */
