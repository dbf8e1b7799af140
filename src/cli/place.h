/*
 * cli/place.h - the data directory of a server that "join" creates, and how that is undone.
 *
 * Debian's package creates and starts an empty server.  The new one can take the place of such an
 * unused server, so that the node has the usual port and starts at boot.  The data directory may be
 * a mount point, so the old files and the output of initdb are kept in subdirectories of it.
 *
 * The node's key is never moved or removed, because a used token is valid only for the same key.  A
 * directory with nothing else counts as empty.  Functions that return false have reported why.
 */
#ifndef MG_CLI_PLACE_H
#define MG_CLI_PLACE_H

#include "cli/server.h"

/* A file or directory outside the data directory that the new server may change */
typedef struct cli_outside
{
	struct cli_outside *next;
	char	   *path;
	char	   *text;			/* the previous content of a file; NULL for a directory */
	bool		existed;
} cli_outside;

typedef struct cli_place
{
	cli_server *server;
	bool		existed;		/* the data directory was there before this command */
	bool		has_unused;		/* it holds an unused server, which is running or was moved */
	bool		is_open;		/* it holds no other files than those of the new server */
	cli_outside *outside;
} cli_place;

/* The major version of the server programs in `bindir`, which can be NULL.  0: reported. */
extern int	cli_place_major(const char *bindir);

/* Does the directory hold a server that "join" has created, and that has no data yet? */
extern bool cli_place_is_unfinished(const cli_server *server);

/* Can a new server go there?  With `takes_unused`, it may replace an unused one. */
extern bool cli_place_check_directory(cli_place *place, bool takes_unused);

/* Makes this command the only "join" that uses the directory, which need not exist. */
extern bool cli_place_lock(const cli_place *place);

/* Takes over an unfinished server as if this command had created it. */
extern void cli_place_adopt(cli_place *place);

/* Moves an unused server out of the way.  Returns the directory for initdb, or NULL. */
extern const char *cli_place_open(cli_place *place);

/* Makes the files of initdb those of the data directory. */
extern bool cli_place_install(const cli_place *place);

/* These note the present state for cli_place_clear().  A directory counts only if it is empty. */
extern bool cli_place_save_file(cli_place *place, const char *path);
extern void cli_place_save_directory(cli_place *place, const char *path);

/*
 * Stops and removes the new server, and restores what was saved.  Another one can follow.  If the
 * server has the cluster's data by now, it stays, and the result is false without a message.
 */
extern bool cli_place_clear(cli_place *place);

/* After that: puts an unused server back and starts it, or removes a directory that is new. */
extern void cli_place_restore(cli_place *place);

/* When the server has the cluster's data: says where an unused server is now. */
extern void cli_place_report(const cli_place *place);

#endif							/* MG_CLI_PLACE_H */
