/*
 * sst/isolated_file.h - the file with which mgreplctl restore isolates a server.
 *
 * pg/isolation/isolation.h describes its effect.  It is a state file (host/os/statefile.h) with
 * items that each end in a zero byte.  The first item is the kind of the server.
 */
#ifndef MG_SST_ISOLATED_FILE_H
#define MG_SST_ISOLATED_FILE_H

/* The file leaves with the data when that is replaced, and base backups omit it. */
#define MG_ISOLATED_FILE		"pg_logical/pgsql_tmp.mgrepl_isolated"

/* The kinds */
#define MG_ISOLATED_COPY		"copy"
#define MG_ISOLATED_IN_PLACE	"in place"
#define MG_ISOLATED_STAGING		"staging"

/* The prefix of the name of a setting that was chosen for this server, and so is not inherited */
#define MG_ISOLATED_SETTING		"setting "

/* The prefix of OLDDIR=NEWDIR, for a tablespace that recovery creates */
#define MG_ISOLATED_MAPPING		"tablespace "

#endif							/* MG_SST_ISOLATED_FILE_H */
