/*
 * cli/place.h - where on this machine the copy of a member's data comes to lie, and whether
 * it can: the directories, the server that will run there, its libraries and locales.
 */
#ifndef MG_CLI_PLACE_H
#define MG_CLI_PLACE_H

#include "cli/cli.h"
#include "cli/conf.h"
#include "sst/donor.h"

typedef struct cli_place
{
	const char *pgdata;
	const char *bindir;			/* of the server that will run there, NULL: on PATH */
	const conf *settings;		/* that were specified for that server */
	int			major;			/* these two are of that server */
	int			block_size;
	int			n_mappings;
	const char *mappings[MG_TABLESPACES_MAX];	/* of tablespaces: OLDDIR=NEWDIR */
	bool		existed;		/* the directory, before */
	bool		spaces_existed[MG_TABLESPACES_MAX];	/* and those of the donor's tablespaces */
} cli_place;

/* Sets `major` and `block_size`.  False: the error has been reported. */
extern bool cli_place_ask_server(cli_place *place);

/* Says what does not fit; sets the places of the tablespaces.  Nothing on the disk is changed. */
extern bool cli_place_fits(PGconn *donor, mg_donation *donation, cli_place *place);

/* Removes the copy: as it was before. */
extern void cli_place_clear(const cli_place *place, const mg_donation *donation);

/* Of a donor: its data cannot be had, because of this. */
extern void cli_trouble(PGconn *donor, const mg_trouble *trouble);

#endif							/* MG_CLI_PLACE_H */
