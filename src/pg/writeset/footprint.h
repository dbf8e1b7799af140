/*
 * pg/writeset/footprint.h - the regions (region.h) in which a writeset changes or locks rows.
 *
 * A footprint promises that the writeset has no other effect that a filtered statement could
 * notice (pg/shortcut/backlog.h).  A writeset without one may do anything, so statements wait for
 * it.  A rollback to a savepoint leaves the footprint larger than necessary.
 */
#ifndef MGREPL_WRITESET_FOOTPRINT_H
#define MGREPL_WRITESET_FOOTPRINT_H

#include "postgres.h"

#include "executor/tuptable.h"
#include "utils/relcache.h"

#include "core/writeset.h"
#include "pg/writeset/table_info.h"

#define MG_FOOTPRINT_REGIONS_MAX	64

/* Chooses info->ranged.  The table's identity and columns must have been described. */
extern void mgrepl_footprint_describe(MgRelInfo *info, Relation rel);

/* The open writeset will get no footprint, so its further rows need not be examined. */
extern void mgrepl_footprint_omit(void);

/* Call for each event of the open writeset. */
extern void mgrepl_footprint_add_event(mg_event_type type, const uint8 *body);

/*
 * Call for each event of a row, with all columns of its versions.  A missing version is NULL.  For
 * a lock, the columns of the identity suffice.
 */
extern void mgrepl_footprint_add_change(const MgRelInfo *info, uint64 table_key, mg_event_type type,
										TupleTableSlot *old, TupleTableSlot *new);

/*
 * Returns the open writeset's first event with its header, or NULL if it gets no footprint.  The
 * result is valid until the next call.
 */
extern const mg_buf *mgrepl_footprint_encode(void);

/*
 * Returns false if the writeset has no footprint.  Otherwise points the reader to the encoded
 * regions.  Only the writeset's header must have been checked.
 */
extern bool mgrepl_footprint_find(const mg_writeset *ws, mg_reader *regions);

#endif							/* MGREPL_WRITESET_FOOTPRINT_H */
