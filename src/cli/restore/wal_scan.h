/*
 * cli/restore/wal_scan.h - checks the records of one WAL file, and finds those that have a time.
 *
 * Each file can be read without its predecessors, so a caller can search from the archive's end.
 */
#ifndef MG_CLI_RESTORE_WAL_SCAN_H
#define MG_CLI_RESTORE_WAL_SCAN_H

#include "cli/restore/wal_file.h"

#define CLI_MARK_BYTES	64		/* with the terminator */

typedef enum cli_wal_kind
{
	CLI_WAL_COMMIT = 0,
	CLI_WAL_ABORT,
	CLI_WAL_MARK,
	CLI_WAL_CHECKPOINT,
	CLI_WAL_BACKUP_END
} cli_wal_kind;

typedef struct cli_wal_record
{
	cli_wal_kind kind;
	uint64_t	position;

	/* Since 1970.  A checkpoint has the start of its second, or 0 in another version's layout. */
	int64_t		time_us;
	const char *name;			/* of a mark; valid during the call */
	uint64_t	backup_start;	/* the position at which the ended backup began */
} cli_wal_record;

typedef struct cli_wal_scan
{
	cli_wal_source *source;
	void		(*visit) (void *arg, const cli_wal_record *record);	/* can be NULL */
	void	   *arg;
	bool		is_lenient;		/* also read foreign and incomplete files, as far as possible */

	/* The position of the last intact record, which the next one must name.  0: none. */
	uint64_t	last_record;
} cli_wal_scan;

/*
 * Visits the records that begin in this file, in their order.  CLI_WAL_READ: all were intact.  Any
 * other result concerns source->last, which is this file or one in which a record continues.
 */
extern cli_wal_state cli_wal_scan_file(cli_wal_scan *scan, cli_wal_name name);

#endif							/* MG_CLI_RESTORE_WAL_SCAN_H */
