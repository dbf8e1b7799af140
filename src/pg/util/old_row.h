/*
 * pg/util/old_row.h - the row version that a call of the heap replaces or deletes.
 *
 * Locking needs that row before the change, and capture after it.  It is fetched at most once, and
 * its buffer stays pinned in between.  So its header shows what the change has set.
 */
#ifndef MGREPL_UTIL_OLD_ROW_H
#define MGREPL_UTIL_OLD_ROW_H

#include "postgres.h"

#include "access/tableam.h"
#include "utils/snapmgr.h"

typedef struct MgOldRow
{
	Relation	rel;
	ItemPointerData tid;
	MemoryContext context;		/* holds the slot, so it must outlast the change */
	TupleTableSlot *slot;		/* NULL until the first fetch */
} MgOldRow;

static inline MgOldRow
mgrepl_old_row_at(Relation rel, ItemPointerData tid)
{
	return (MgOldRow) {.rel = rel,.tid = tid,.context = CurrentMemoryContext};
}

/* Returns NULL if there is no row at that address. */
static inline TupleTableSlot *
mgrepl_old_row_fetch(MgOldRow *old)
{
	if (old->slot == NULL)
	{
		MemoryContext caller = MemoryContextSwitchTo(old->context);

		old->slot = table_slot_create(old->rel, NULL);
		MemoryContextSwitchTo(caller);
		(void) table_tuple_fetch_row_version(old->rel, &old->tid, SnapshotAny, old->slot);
	}
	return TTS_EMPTY(old->slot) ? NULL : old->slot;
}

/* Not needed after an error. */
static inline void
mgrepl_old_row_release(MgOldRow *old)
{
	if (old->slot != NULL)
		ExecDropSingleTupleTableSlot(old->slot);
}

#endif							/* MGREPL_UTIL_OLD_ROW_H */
