/*
 * pg/sst/rebuild.h - the automatic rebuild of a diverged node: its durable record, and the checks
 * that the joiner worker makes before it replaces the data.
 *
 * bgworkers/provider/rebuild.c decides when to try.  The record is a file in mgrepl.gcache_dir,
 * so it outlives the replaced data.  The joiner writes it during an automatic rebuild, and the
 * provider at all other times.
 */
#ifndef MGREPL_SST_REBUILD_H
#define MGREPL_SST_REBUILD_H

#include "postgres.h"

#include "datatype/timestamp.h"

#include "pg/sst/sst.h"

#define MGREPL_REBUILD_ATTEMPTS_MAX	3

typedef struct MgRebuildRecord
{
	uint64		cause;			/* hash of the inconsistency marker that it may repair; 0: none */
	uint64		epoch;			/* the last one in which this node was known to be right */
	uint32		majority;		/* number of data members that must confirm the cluster's data */
	uint32		attempts;		/* copies that were started */
	TimestampTz attempted_at;	/* start of the last one */
} MgRebuildRecord;

/* A missing or unreadable file gives an empty record, which permits nothing. */
extern void mgrepl_rebuild_read(MgRebuildRecord *record);

/* Durable on return.  False with errno. */
extern bool mgrepl_rebuild_write(const MgRebuildRecord *record);

/* At a new divergence: resets the count in *record if the last attempt is more than a day old. */
extern void mgrepl_rebuild_expire_attempts(MgRebuildRecord *record);

/* Do the method, the attempts and the kept copies allow another copy?  False: see "trouble". */
extern bool mgrepl_rebuild_is_possible(const MgRebuildRecord *record, mg_trouble *trouble);

/*
 * Joiner: obtains the consent of a majority, and removes the other members from "donors".
 * False: "trouble" has the reason.
 * A damaged node (pg/node/damage.h) needs the consent of one member only.  Unless the node is
 * otherwise known to be wrong, two of the members must be independent (pg/storage/history.h).
 */
extern bool mgrepl_rebuild_confirm(MgDonor *donors, uint32 *n_donors, mg_trouble *trouble);

/* Joiner: is this member in a primary component that continues this node's history? */
extern bool mgrepl_rebuild_check_member(PGconn *conn, const char *name, mg_trouble *trouble);

/* Joiner, before it copies: counts the attempt durably, once per process. */
extern bool mgrepl_rebuild_count_attempt(mg_trouble *trouble);

#endif							/* MGREPL_SST_REBUILD_H */
