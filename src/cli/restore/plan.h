/*
 * cli/restore/plan.h - the options and the state of one run of mgreplctl restore.
 */
#ifndef MG_CLI_RESTORE_PLAN_H
#define MG_CLI_RESTORE_PLAN_H

#include "cli/effective.h"
#include "cli/restore/saved.h"

#define CLI_WAL_NAME_LENGTH		24
#define CLI_WAL_TIMELINE_DIGITS	8	/* at the start of the name */

typedef struct cli_wal_name
{
	char		text[CLI_WAL_NAME_LENGTH + 1];	/* "": unknown */
} cli_wal_name;

/* A directory outside the data directory, to which a tablespace or the WAL is copied */
typedef struct cli_linked_place
{
	char		link[64];		/* relative to the data directory */
	char		path[CLI_PATH_MAX];
	bool		is_beside_old;	/* `path` has the old data, and the copy needs a new directory */
	bool		existed;
	bool		is_filled;		/* by this command */
} cli_linked_place;

typedef struct cli_restore
{
	/* options */
	cli_setup	node;
	cli_target	target;			/* the login to the local server */
	const char *backup;			/* the data directory itself if another tool has filled it */
	const char *archive;
	const char *command;
	const char *mark;
	const char *time;
	const char *source;			/* connection string of the node that was backed up */
	const char *invite;
	bool		accepts_earlier_end;
	bool		in_place;
	bool		staging;

	/* from the backup and the archive */
	cli_saved	saved;
	cli_wal_name backup_start;
	cli_wal_name archive_end;

	conf		recovery;		/* the settings that recover the server and isolate it */
	bool		has_target;		/* otherwise recovery must reach archive_end */
	int			n_places;
	cli_linked_place places[MG_TABLESPACES_MAX + 1];
} cli_restore;

#endif							/* MG_CLI_RESTORE_PLAN_H */
