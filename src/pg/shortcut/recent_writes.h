/*
 * pg/shortcut/recent_writes.h - the footprints of the last entries in this node's log.
 *
 * The provider copies them to shared memory, and backends search them without a lock.  They can
 * belong to entries that fail certification or are dropped later, which only causes needless waits.
 */
#ifndef MGREPL_SHORTCUT_RECENT_WRITES_H
#define MGREPL_SHORTCUT_RECENT_WRITES_H

#include "postgres.h"

#include "pg/writeset/region.h"

/* The entries after "committed", up to and including "index" */
typedef struct MgBacklog
{
	uint64		committed;
	uint64		index;
} MgBacklog;

extern Size mgrepl_recent_writes_shmem_size(void);
extern void mgrepl_recent_writes_shmem_init(void);

/* In the provider, for each record that it appends.  The bytes may be only its beginning. */
extern void mgrepl_recent_writes_append(uint64 seqno, const void *record, size_t len);

/* Returns true if all these entries have arrived, and have footprints. */
extern bool mgrepl_recent_writes_cover(MgBacklog backlog);

/* Returns the last entry of a covered backlog that may overlap one of the regions, or 0. */
extern uint64 mgrepl_recent_writes_search(MgBacklog backlog, const MgRegion *regions, int n);

#endif							/* MGREPL_SHORTCUT_RECENT_WRITES_H */
