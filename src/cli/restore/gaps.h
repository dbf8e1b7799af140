/*
 * cli/restore/gaps.h - checks that a base backup can be recovered to the end of a WAL archive.
 *
 * Without a target, PostgreSQL ends recovery at the first missing file and reports success.  A
 * state transfer has the same effect, because the node continues on an unrelated timeline.
 */
#ifndef MG_CLI_GAPS_H
#define MG_CLI_GAPS_H

#include <stdbool.h>

/*
 * Returns false if the directory `archive` has WAL files that a recovery of the directory `backup`
 * would not reach, or cannot be read.  The error has then been reported.
 */
extern bool cli_gaps_check(const char *backup, const char *archive);

#endif							/* MG_CLI_GAPS_H */
