/*
 * cli/restore/archive.h - makes a running node archive the WAL that a recovery of its backup needs.
 */
#ifndef MG_CLI_ARCHIVE_H
#define MG_CLI_ARCHIVE_H

/*
 * Returns CLI_DONE when the node at `conninfo` has archived all marks and commits up to now.  Any
 * other exit code has been explained.  A node whose WAL does not continue the base backup in the
 * directory `backup` is refused.  Each wait lasts at most `timeout_s`.
 */
extern int	cli_archive_current_wal(const char *conninfo, const char *backup, int timeout_s);

#endif							/* MG_CLI_ARCHIVE_H */
