/*
 * cli/restore/files.h - copies a base backup, with its tablespaces and its WAL.
 *
 * The backup is never modified, so it can be used again.  Functions that return false have reported
 * why.
 */
#ifndef MG_CLI_RESTORE_FILES_H
#define MG_CLI_RESTORE_FILES_H

#include "cli/restore/plan.h"

/* Is p->backup a base backup in plain format?  Reads p->saved. */
extern bool cli_files_check_backup(cli_restore *p);

/*
 * Chooses p->places, and changes nothing.  Without --tablespace-mapping, a restore in place uses
 * the disk on which the data directory has that tablespace now, or else its original disk.  The
 * same holds for its WAL.  Any other tablespace goes into the data directory.
 */
extern bool cli_files_find_places(cli_restore *p);

/* Copies the backup into `directory` and p->places. */
extern bool cli_files_copy(cli_restore *p, const char *directory);

/* Adds the places of the tablespaces that the stopped server has created in its recovery. */
extern void cli_files_find_new_places(cli_restore *p);

/* Empties the places that cli_files_copy() or the recovery has filled. */
extern void cli_files_clear_places(const cli_restore *p);

/* Does the directory have files apart from the server's log?  Reports nothing. */
extern bool cli_files_has_data(const cli_server *server, const char *directory);

/* Removes all files but the server's log, and the directory too unless it `existed`. */
extern void cli_files_clear(const cli_server *server, const char *directory, bool existed);

/*
 * Configures a server that has only the backup's configuration.  It gets the settings that the
 * backup records, and p->node.settings.  See cli_saved_install() for `is_same_node`.
 */
extern bool cli_files_configure(cli_restore *p, bool is_same_node);

/* Writes a file of the data directory. */
extern bool cli_files_write(const cli_server *server, const char *name, const char *text);

#endif							/* MG_CLI_RESTORE_FILES_H */
