/*
 * cli/restore/old_data.h - replaces the contents of a data directory, and keeps the old ones.
 *
 * The directory itself stays, because it may be a mount point.  Its old entries move into a work
 * directory inside it.  "global" leaves first and arrives last, so no server can start on a
 * mixture.  Until cli_old_data_keep(), the replacement can be undone, also after a crash.
 *
 * The server must be stopped while entries move.  Functions that return false have reported why.
 */
#ifndef MG_CLI_RESTORE_OLD_DATA_H
#define MG_CLI_RESTORE_OLD_DATA_H

#include "cli/server.h"

/* Which entries are replaced.  The work directory records the value. */
typedef enum cli_replaced
{
	CLI_REPLACE_SETTINGS = 's', /* another tool has restored the data */
	CLI_REPLACE_DATA = 'd',		/* a node keeps its configuration files, certificate and key */
	CLI_REPLACE_ALL = 'a'
} cli_replaced;

/* Is there nothing that CLI_REPLACE_ALL would move?  Reports nothing. */
extern bool cli_old_data_is_absent(const cli_server *server);

/* Has an earlier command left a work directory?  Reports nothing. */
extern bool cli_old_data_is_pending(const cli_server *server);

/* Are the old entries in the data directory, so that a running server uses the old data? */
extern bool cli_old_data_is_in_place(const cli_server *server);

/* Creates the work directory, and in it `incoming`, which the caller fills with the new entries. */
extern bool cli_old_data_begin(const cli_server *server, char incoming[CLI_PATH_MAX]);

/* Moves the old entries out, and the new ones except "global" in. */
extern bool cli_old_data_replace(const cli_server *server, cli_replaced scope);

/* Moves "global" in.  Call it when the server's configuration is complete. */
extern bool cli_old_data_activate(const cli_server *server);

/* Makes the replacement final.  `kept` gets the path of the old data, or "" if there was none. */
extern bool cli_old_data_keep(const cli_server *server, char kept[CLI_PATH_MAX]);

/* Undoes the replacement.  With `keeps_new`, the new entries are kept like old data. */
extern bool cli_old_data_put_back(const cli_server *server, bool keeps_new);

#endif							/* MG_CLI_RESTORE_OLD_DATA_H */
