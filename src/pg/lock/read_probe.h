/*
 * pg/lock/read_probe.h - proves that a scan reads only rows with certain values of a key.
 *
 * The proof uses the scan's conditions, not its access method, so a sequential scan qualifies too.
 * A key is a unique key, or else one indexed column (pg/capture/value_keys.h).  Each of its columns
 * must be compared with "=" or "= ANY" to a value that is constant until the next rescan.  An OR
 * qualifies if all its arms do.  The result of such a scan can only change if a row with one of
 * those key values is inserted, updated or deleted.
 */
#ifndef MGREPL_LOCK_READ_PROBE_H
#define MGREPL_LOCK_READ_PROBE_H

#include "postgres.h"

#include "nodes/execnodes.h"

#include "pg/lock/read_set.h"

typedef struct MgProbes MgProbes;

/* Returns NULL if there is no proof.  Allocates in the current memory context. */
extern MgProbes *mgrepl_probes_build(ScanState *scan);

/*
 * Adds the current key values to the read set, or else the whole table.  Call it after the scan has
 * returned for the first time since it was started or rescanned.  It never runs a subquery that the
 * scan has not run.
 */
extern void mgrepl_probes_record(const MgProbes *probes, MgReadTable *table, MgReadWhen when);

#endif							/* MGREPL_LOCK_READ_PROBE_H */
