/*
 * pg/sst/newcomer.h - records that this node copies a cluster in which it has no vote.
 *
 * Such a *newcomer* joins only when it can open all databases (bgworkers/provider/fit.c).  The
 * record is a file beside the writeset log, so it survives the replacement of the data.  For the
 * provider; "data" is the cluster to which this server's present data belongs.
 */
#ifndef MGREPL_SST_NEWCOMER_H
#define MGREPL_SST_NEWCOMER_H

#include "postgres.h"

#include "core/wire.h"

/* Call this before a state transfer from the cluster that has made the offer. */
extern void mgrepl_newcomer_note(const mg_uuid *data, const mg_view *offer);

/* Has a newcomer copied this data, and not yet passed its check? */
extern bool mgrepl_newcomer_has(const mg_uuid *data);

extern void mgrepl_newcomer_end(void);

#endif							/* MGREPL_SST_NEWCOMER_H */
