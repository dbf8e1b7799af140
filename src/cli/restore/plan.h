/*
 * cli/restore/plan.h - the options and the state of one run of mgreplctl restore.
 */
#ifndef MG_CLI_RESTORE_PLAN_H
#define MG_CLI_RESTORE_PLAN_H

#include "cli/effective.h"
#include "cli/restore/saved.h"
#include "cli/restore/wal_file.h"

/* The prefix of a directory in the data directory for a tablespace that has no other place */
#define CLI_INSIDE_PLACE	"mgrepl_tablespace_"

typedef enum cli_place_kind
{
	CLI_PLACE_AT_PATH = 0,		/* `path` is absent or empty */
	CLI_PLACE_BESIDE_OLD,		/* `path` has old data, so the copy gets a directory beside it */
	CLI_PLACE_INSIDE			/* the copy gets a directory in the data directory */
} cli_place_kind;

/* A directory to which a tablespace or the WAL is copied, and the link to it */
typedef struct cli_linked_place
{
	char		link[64];		/* relative to the data directory */
	char		path[CLI_PATH_MAX];
	char		old[CLI_PATH_MAX];	/* the directory with the old data, or "" */
	cli_place_kind kind;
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
	cli_wal_source wal;
	int64_t		time_us;		/* `time`, since 1970 */
	cli_wal_name source_end;	/* the last file that the backed-up node has just archived */
	cli_wal_name archive_end;	/* the greatest name of a file that the archive is known to have */

	conf		recovery;		/* the settings that recover the server and isolate it */
	bool		has_target;		/* otherwise recovery must reach the archive's end */
	int			n_places;
	cli_linked_place places[MG_TABLESPACES_MAX + 1];
} cli_restore;

#endif							/* MG_CLI_RESTORE_PLAN_H */
