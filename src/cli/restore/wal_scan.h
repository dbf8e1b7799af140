/*
 * cli/restore/wal_scan.h - finds the marks and commits in one file of a WAL archive.
 *
 * Each file can be read without its predecessors, so a caller can search from the archive's end.
 */
#ifndef MG_CLI_RESTORE_WAL_SCAN_H
#define MG_CLI_RESTORE_WAL_SCAN_H

#include "cli/restore/gaps.h"

#define CLI_MARK_BYTES	64		/* with the terminator */

typedef enum cli_wal_kind
{
	CLI_WAL_COMMIT = 0,
	CLI_WAL_MARK,
	CLI_WAL_BACKUP_END
} cli_wal_kind;

typedef struct cli_wal_record
{
	cli_wal_kind kind;
	int64_t		time_us;		/* of a commit or mark, since 1970 */
	const char *name;			/* of a mark; valid during the call */
	uint64_t	backup_start;	/* the position at which the ended backup began */
} cli_wal_record;

typedef struct cli_wal_scan
{
	const cli_wal_range *range;
	int64_t		identifier;		/* the system identifier that the files must have */
	void		(*visit) (void *arg, const cli_wal_record *record);
	void	   *arg;
	bool		ends_early;		/* set if the last file of the range is damaged */
	bool		last_is_unused; /* also set if it has no WAL at all, like a recycled file */
} cli_wal_scan;

/*
 * Visits the records that begin in this file of the range, in their order.  False: a file is
 * unreadable, damaged or another node's, and that has been reported.
 */
extern bool cli_wal_scan_file(cli_wal_scan *scan, cli_wal_name name);

#endif							/* MG_CLI_RESTORE_WAL_SCAN_H */
