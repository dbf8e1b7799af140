/*
 * cli/place.h - where on this machine the copy of a member's data comes to lie, and whether
 * it can: the directories, the server that will run there, its libraries and locales.
 *
 * Debian's package creates and starts an empty server.  The copy can take the place of such an
 * unused server, so that the node has the usual port and starts at boot.  The data directory may be
 * a mount point, so the old files and the incomplete copy stay in subdirectories of it.
 */
#ifndef MG_CLI_PLACE_H
#define MG_CLI_PLACE_H

#include "cli/conf.h"
#include "cli/server.h"
#include "sst/donor.h"

#define CLI_PLACE_FILES_MAX	2

typedef struct cli_place
{
	cli_server *server;
	const char *pgdata;
	const char *bindir;			/* of the server that will run there, NULL: on PATH */
	const conf *settings;		/* that were specified for that server */
	int			major;			/* these two are of that server */
	int			block_size;
	int			n_mappings;
	const char *mappings[MG_TABLESPACES_MAX];	/* of tablespaces: OLDDIR=NEWDIR */
	bool		existed;		/* the directory, before */
	bool		spaces_existed[MG_TABLESPACES_MAX];	/* and those of the donor's tablespaces */
	bool		has_unused;		/* the directory holds an unused server */
	bool		is_vacated;		/* that server was stopped for the copy */
	char		copy[CLI_PATH_MAX];	/* the empty directory that receives the copy */
	int			n_files;
	struct
	{
		char	   *path;
		char	   *text;
	}			files[CLI_PLACE_FILES_MAX];	/* see cli_place_save_file() */
} cli_place;

/* Can the data go there?  With `takes_unused`, it may replace an unused server.  False: reported. */
extern bool cli_place_check_directory(cli_place *place, bool takes_unused);

/* Sets `major` and `block_size`.  False: the error has been reported. */
extern bool cli_place_ask_server(cli_place *place);

/* Says what does not fit; sets the places of the tablespaces.  Nothing on the disk is changed. */
extern bool cli_place_fits(PGconn *donor, mg_donation *donation, cli_place *place);

/* Before the copy: moves an unused server out of the way, and sets `copy`.  False: reported. */
extern bool cli_place_open(cli_place *place);

/* Makes the contents of `copy` those of the data directory.  False: reported. */
extern bool cli_place_install(const cli_place *place);

/* Notes the content of a configuration file that is about to be edited.  False: reported. */
extern bool cli_place_save_file(cli_place *place, const char *path);

/* Removes the copy, and restores the saved files.  Another copy can follow. */
extern void cli_place_clear(cli_place *place, const mg_donation *donation);

/* At the end: says where an unused server is now, or without a complete copy starts it again. */
extern void cli_place_close(cli_place *place, bool has_copy);

/* Of a donor: its data cannot be had, because of this. */
extern void cli_trouble(PGconn *donor, const mg_trouble *trouble);

#endif							/* MG_CLI_PLACE_H */
