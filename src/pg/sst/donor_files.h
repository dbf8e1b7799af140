/*
 * pg/sst/donor_files.h - gives a server that mgreplctl has created the donor's access files.
 *
 * Such a server has only the files of initdb.  If the donor has them in its data directory or an
 * immediate subdirectory, the server takes pg_hba.conf, pg_ident.conf, the files that these two
 * include, and the TLS files that mgrepl has not generated.  Settings are not files; see pg/config.
 *
 * The joiner calls the last two functions.  They raise an error if they fail, and do nothing unless
 * the files are requested.
 */
#ifndef MGREPL_SST_DONOR_FILES_H
#define MGREPL_SST_DONOR_FILES_H

#include "postgres.h"

#include "sst/donor.h"

/* Does this server have a request with MG_JOIN_TAKES_FILES? */
extern bool mgrepl_donor_files_are_requested(void);

/* Takes the files from the complete copy in the staging directory. */
extern void mgrepl_donor_files_take(void);

/* The same before a dump, which has no files: reads them with mgrepl.transfer_files(). */
extern void mgrepl_donor_files_fetch(PGconn *donor);

#endif							/* MGREPL_SST_DONOR_FILES_H */
