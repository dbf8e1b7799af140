/*
 * cli/restore/archive.h - which WAL a backup needs, and how a running node is made to archive it.
 */
#ifndef MG_CLI_ARCHIVE_H
#define MG_CLI_ARCHIVE_H

#include "cli/restore/plan.h"

/* What PostgreSQL's backup_label says */
typedef struct cli_backup_label
{
	cli_wal_name first;			/* the file in which recovery begins */
	uint64_t	start;			/* the position at which it begins */
	uint64_t	checkpoint;		/* the position of the backup's checkpoint record */
	bool		is_from_standby;
} cli_backup_label;

/* False: the error has been reported. */
extern bool cli_archive_read_label(const char *backup, cli_backup_label *to);

/* The system identifier of a data directory or backup, as SQL shows it.  0: it cannot be read. */
extern int64_t cli_archive_identifier(const char *directory);

/*
 * The reasons why the node's archive does not continue the base backup in the directory `backup`,
 * for cli_no_problem().  NULL: the error has been reported.
 */
extern PGresult *cli_archive_problems(PGconn *conn, const char *backup);

/* Connects to --source, and refuses a node with such a problem.  Returns an exit code. */
extern int	cli_archive_connect(const char *conninfo, const char *backup, PGconn **conn);

/*
 * Waits until the node has archived all marks and commits up to now, and sets p->source_end.  Each
 * wait lasts at most the server's timeout.  False: the error has been reported.
 */
extern bool cli_archive_current_wal(cli_restore *p, PGconn *conn);

#endif							/* MG_CLI_ARCHIVE_H */
