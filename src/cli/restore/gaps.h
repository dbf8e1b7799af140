/*
 * cli/restore/gaps.h - checks that a base backup can be recovered to the end of a WAL archive.
 *
 * Without a target, PostgreSQL ends recovery at the first missing file and reports success.  A
 * state transfer has the same effect, because the node continues on an unrelated timeline.
 */
#ifndef MG_CLI_GAPS_H
#define MG_CLI_GAPS_H

#include "cli/restore/plan.h"

#define CLI_WAL_PATH_BYTES	(2 * CLI_PATH_MAX)

/* The consecutive WAL files that a recovery of a backup can read from an archive directory */
typedef struct cli_wal_range
{
	const char *backup;
	const char *archive;
	cli_wal_name first;
	cli_wal_name last;
	off_t		file_size;
	bool		has_gap;		/* the archive has later files, perhaps of another timeline */
} cli_wal_range;

/* Returns the name of the next file if `step` is 1, and of the previous one if it is -1. */
extern cli_wal_name cli_gaps_neighbor(cli_wal_name name, int step, off_t file_size);

/* Returns the WAL position at which a file begins. */
extern uint64_t cli_gaps_position(cli_wal_name name, off_t file_size);

/* Sets `range`, which refers to the two paths.  False: the error has been reported. */
extern bool cli_gaps_find_range(const char *backup, const char *archive, cli_wal_range *range);

/* Returns the path of a file of the range.  Like recovery, this prefers the archive. */
extern const char *cli_gaps_path(const cli_wal_range *range, cli_wal_name name,
								 char path[CLI_WAL_PATH_BYTES]);

/* Raises `last` to the latest WAL file in the directory.  False: errno has the reason. */
extern bool cli_gaps_find_last(const char *directory, cli_wal_name *last);

/*
 * The following functions report why they return false.  The first sets p->backup_start, and raises
 * p->archive_end if the archive is a directory or a repository of pgBackRest.
 */
extern bool cli_gaps_survey(cli_restore *p);

/* Do the names of the files show that a recovery could reach p->archive_end? */
extern bool cli_gaps_check(const cli_restore *p);

/* Has the recovery of this server reached p->archive_end, if it had no other target? */
extern bool cli_gaps_check_reached(const cli_restore *p, PGconn *conn);

#endif							/* MG_CLI_GAPS_H */
