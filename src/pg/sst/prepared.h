/*
 * pg/sst/prepared.h - applies the options of "mgreplctl join" to the state transfer of a server
 * that it has prepared (sst/join_request.h).
 *
 * Such a server has no data to replace, so its directories go exactly where the user wants them.
 * It loads a dump if no donor has its major version, and otherwise takes a base backup.
 */
#ifndef MGREPL_SST_PREPARED_H
#define MGREPL_SST_PREPARED_H

#include "postgres.h"

#include "host/os/program.h"
#include "pg/node/transfer.h"
#include "pg/sst/swap.h"
#include "sst/donor.h"

/* ---- only on a prepared server ---- */

/* Chooses the method by the donor that will be tried first. */
extern void mgrepl_prepared_choose_method(const mg_choice *donor);

/* Creates the directory for a tablespace of the donor, or accepts an empty one. */
extern bool mgrepl_prepared_place_tablespace(const char *location, MgSwapPlace *place,
											 mg_trouble *trouble);

/* The same for the directory in MG_JOIN_WAL_DIRECTORY */
extern bool mgrepl_prepared_place_wal(const char *path, MgSwapPlace *place, mg_trouble *trouble);

/* ---- on any server; without a request, these change nothing ---- */

/* The method of this server's transfers, which is otherwise mgrepl.sst_method */
extern const char *mgrepl_prepared_method(void);

/* Replaces the donors by the only permitted one, if there is one. */
extern void mgrepl_prepared_limit_donors(MgDonor donors[MG_MEMBERS_MAX], uint32 *n);

/* If mgreplctl has only asked for the donors, stores their addresses and returns true. */
extern bool mgrepl_prepared_answer(const MgDonor *donors, uint32 n);

/* Adds the user's arguments of pg_basebackup.  Returns true if one of them concerns a manifest. */
extern bool mgrepl_prepared_add_arguments(mg_program *program);

/* Must the server stop with the new data, instead of restarting? */
extern bool mgrepl_prepared_stops(void);

#endif							/* MGREPL_SST_PREPARED_H */
