/*
 * pg/sst/sst.h - a snapshot of another node's data: from whom, whether it fits,
 * where it goes.
 *
 * Used by the joiner worker, but for the first of these functions.  Nothing here changes this node's data.  All
 * that waits can be interrupted (SIGTERM: FATAL; mgrepl_sst_check: ERROR 57014
 * when the provider has called the transfer off) and has a limit of time.
 *
 * The connection to a donor: libpq with the options of mgrepl.sst_conninfo, at
 * the member's sql_address, in the replicated database.  While its session
 * lives the donor is one (mgrepl.donate): closing the connection, or dying, ends
 * that.
 */
#ifndef MGREPL_SST_H
#define MGREPL_SST_H

#include "postgres.h"

#include "pg/node/transfer.h"
#include "pg/sst/swap.h"
#include "sst/donor.h"

#define MGREPL_SST_METHOD_BASEBACKUP "basebackup"
#define MGREPL_SST_METHOD_DUMP "dump"
#define MGREPL_SST_METHOD_NONE "none"

typedef struct MgSst
{
	mg_choice	choice;			/* comes first, for mg_choice_compare */
	MgDonor		donor;
	PGconn	   *conn;			/* NULL: not connected */

	mg_donation data;			/* with a dump the GTID is that of its snapshot */
	char		snapshot[64];	/* for a dump; "": none */
	uint64		epoch;			/* for a dump: no transaction in it is of a higher one */
	char		wal_place[MAXPGPATH];	/* where this node's WAL lies elsewhere; "": in the data directory */
} MgSst;

/* ERROR if the provider has called it off. */
extern void mgrepl_sst_check(void);

/* The joiner's mg_wait (host/os/program.h): under its latch; checks as mgrepl_sst_check does. */
extern bool mgrepl_sst_wait(int fd, short events, int ms);

/* A session at a member's server, made under mg_wait.  NULL: `trouble` says why. */
extern PGconn *mgrepl_sst_connect(const char *sql_address, bool replication, mg_trouble *trouble);

/* The same, with another connection string in place of mgrepl.sst_conninfo. */
extern PGconn *mgrepl_sst_connect_with(const char *conninfo, const char *sql_address, bool replication, mg_trouble *trouble);

/* Looks at it, for the choice.  False: it cannot be used, `trouble` says why. */
extern bool mgrepl_sst_probe(MgSst *sst, mg_trouble *trouble);

/* Is the method one that loads into the running server (pg/sst/dump.h), instead of copying files? */
extern bool mgrepl_sst_is_logical(void);

/* Is the connected donor on the branch that the transfer was ordered for? */
extern bool mgrepl_sst_is_on_branch(const MgSst *sst, mg_trouble *trouble);

/* Connects, calls donate() and compares what must be equal; for a dump has a snapshot exported. */
extern bool mgrepl_sst_donate(MgSst *sst, mg_trouble *trouble);

/*
 * Decides where tablespaces and WAL go, whether there is room, and makes the
 * directories.  Fills `places`, which has room for all tablespaces and one more.
 */
extern bool mgrepl_sst_find_places(MgSst *sst, MgSwapPlace *places, int *n, mg_trouble *trouble);

/* Would that function find room for this data?  Creates nothing. */
extern bool mgrepl_sst_would_have_room(const mg_donation *data, mg_trouble *trouble);

/* For a dump: is there room for it? */
extern bool mgrepl_sst_has_room(MgSst *sst, mg_trouble *trouble);

/* Undoes what mgrepl_sst_find_places has made, if nothing is in it. */
extern void mgrepl_sst_drop_places(const MgSwapPlace *places, int n);

/* The staged data has a control file like this server's own. */
extern bool mgrepl_sst_verify(mg_trouble *trouble);

extern void mgrepl_sst_close(MgSst *sst);

/* The value of one of the connection's options, "" if it is not set. */
extern const char *mgrepl_sst_option(MgSst *sst, const char *keyword);

/* What the dump is loaded into, and who may load it. */
typedef struct MgDumpHere
{
	char		encoding[NAMEDATALEN];
	char		collate[NAMEDATALEN];
	char		ctype[NAMEDATALEN];
	char		provider[16];
	char		superuser[NAMEDATALEN];
} MgDumpHere;

extern MgDumpHere mgrepl_dump_here;	/* mgrepl_dump_prepare finds it out */

/* May a state transfer replace this node's data, given the volumes of its tablespaces? */
extern bool mgrepl_sst_volumes_allow_copy(bool is_automatic, mg_trouble *trouble);

#endif							/* MGREPL_SST_H */
