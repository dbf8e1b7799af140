/*
 * cli/restore/archive.h - makes a running node archive the WAL that a recovery of its backup needs.
 */
#ifndef MG_CLI_ARCHIVE_H
#define MG_CLI_ARCHIVE_H

#include "cli/restore/plan.h"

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
 * Waits until the node has archived all marks and commits up to now, and sets the last file.  Each
 * wait lasts at most `timeout_s`.  False: the error has been reported.
 */
extern bool cli_archive_current_wal(PGconn *conn, int timeout_s, cli_wal_name *last);

#endif							/* MG_CLI_ARCHIVE_H */
