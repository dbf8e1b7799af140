/*
 * pg/node/batch_slots.h - the shared memory through which a batch passes its rows to the provider
 * (core/lock/batches.h).
 *
 * The mutex of the session's lock slot (lock_slots.h) protects its batch slot too.  The provider
 * passes on the rows before that slot's operations.  A session leaves its rows alone at the end of
 * its transaction, so that they stay locked until the provider has taken the release.
 */
#ifndef MGREPL_BATCH_SLOTS_H
#define MGREPL_BATCH_SLOTS_H

#include "postgres.h"

#include "core/lock/notice_filter.h"

#define MG_BATCH_SLOT_ROWS	4096
#define MG_BATCH_SLOT_WAKE	1024	/* with so many rows, a session wakes the provider */

typedef struct MgBatchSlot
{
	uint32		first;			/* position of rows[0] in the batch */
	uint32		n;				/* rows that the provider has not taken */
	bool		is_cut;			/* the provider has taken rows from "first" on, which have ended */
	uint64		memory_bytes;	/* mgrepl.lock_memory of the session */
	mg_batch_row rows[MG_BATCH_SLOT_ROWS];
} MgBatchSlot;

extern MgBatchSlot *mgrepl_batch_slots; /* by proc number */
extern mg_notice_filter *mgrepl_notice_filter;

extern Size mgrepl_batch_slots_shmem_size(void);
extern void mgrepl_batch_slots_shmem_init(void);

#endif							/* MGREPL_BATCH_SLOTS_H */
