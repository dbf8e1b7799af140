/*
 * cli/restore/tablespaces.h - puts the tablespaces of a node inside its backup.
 *
 * Each becomes the directory pg_tblspc/OID, so the backup can be moved, and matches its manifest.
 * The backup's label records the original place as "TABLESPACE: OID PATH", with the words of
 * sharding.h.  Functions that return false or NULL have reported why, unless noted.
 */
#ifndef MG_CLI_RESTORE_TABLESPACES_H
#define MG_CLI_RESTORE_TABLESPACES_H

#include "cli/cli.h"

/* A backup with such directories has this setting, because a server would otherwise refuse them. */
#define CLI_INNER_TABLESPACES_SETTING	"allow_in_place_tablespaces"

/*
 * Adds the options for pg_basebackup, and returns the tablespaces.  Earlier mappings have
 * precedence.  `directory` is absolute.
 */
extern PGresult *cli_tablespaces_map(PGconn *conn, const char *directory, mg_program *program);

/* After the copy: moves them to their final place, and returns the label's lines, to be freed. */
extern char *cli_tablespaces_gather(PGconn *conn, const PGresult *tablespaces,
									const char *directory);

/* Reads a tablespace's original place from a label.  False: it has none, which is no error. */
extern bool cli_tablespaces_find(const char *label, const char *oid, char to[CLI_PATH_MAX]);

#endif							/* MG_CLI_RESTORE_TABLESPACES_H */
