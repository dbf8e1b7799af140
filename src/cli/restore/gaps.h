/*
 * cli/restore/gaps.h - checks that a base backup can be recovered to the end of a WAL archive.
 *
 * Without a target, PostgreSQL ends recovery at the first missing file and reports success.  A
 * state transfer has the same effect, because the node continues on an unrelated timeline.
 */
#ifndef MG_CLI_GAPS_H
#define MG_CLI_GAPS_H

#include "cli/restore/plan.h"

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
