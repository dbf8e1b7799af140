/*
 * pg/lock/row_locks.h - in transparent mode, locks each row in the cluster before the heap inserts,
 * changes or locks it.
 *
 * All statements reach rows through these few callbacks: MERGE, ON CONFLICT, COPY, foreign key
 * checks and triggers included.  When a lock is granted, its earlier holders are committed on this
 * node, so PostgreSQL finds the newest row version or the duplicate key by itself.
 */
#ifndef MGREPL_ROW_LOCKS_H
#define MGREPL_ROW_LOCKS_H

#include "postgres.h"

#include "access/tableam.h"
#include "executor/tuptable.h"
#include "nodes/nodes.h"
#include "utils/relcache.h"

#include "pg/capture/keys.h"
#include "pg/util/old_row.h"

/* The state of one call of the heap.  Its fields are private. */
typedef struct MgRowLocks
{
	Relation	rel;
	MgRelKeys  *keys;
	MgKeyList	list;
	MgKeyList	drawn;			/* those of "list" that have a drawn value */
	MgKeyList	referenced;		/* see mgrepl_keys_referenced() */
	bool		by_content;		/* the first key names an existing row by its content */
	ItemPointerData newest;		/* the version from which a locked row has its name */
	uint32		mark;			/* the transaction's locks before the call */
	MemoryContext context;		/* of the keys; NULL if the rows get no locks */
	MemoryContext caller;
} MgRowLocks;

/* Around a write to the heap (pg/hooks/heap.c).  "new_row" is NULL for a deletion. */
extern void mgrepl_row_locks_before_insert(MgRowLocks *work, Relation rel, TupleTableSlot **rows,
										   int n, bool is_speculative);
extern void mgrepl_row_locks_before_change(MgRowLocks *work, MgOldRow *old,
										   TupleTableSlot *new_row);
extern void mgrepl_row_locks_after_write(MgRowLocks *work, TM_Result result);

/* The speculative insertion of this row has found a conflicting one. */
extern void mgrepl_row_locks_after_conflict(const TupleTableSlot *row);

/* Calls the heap's tuple_lock. */
extern TM_Result mgrepl_row_locks_lock(Relation rel, ItemPointer tid, Snapshot snapshot,
									   TupleTableSlot *row, CommandId command, LockTupleMode mode,
									   LockWaitPolicy policy, uint8 flags, TM_FailureData *failure);

/*
 * Finds the name that the function above would lock.  Returns false unless there is exactly one,
 * and it does not depend on the row's whole content.
 */
extern bool mgrepl_row_locks_name(Relation rel, ItemPointer tid, mg_key_strength strength,
								  mg_row_key *name);

/*
 * The caller has locked this name since "mark", for the next call of mgrepl_row_locks_lock().  That
 * call releases it if the row is gone, renamed or busy.  Nothing may fail before that call.
 */
extern void mgrepl_row_locks_adopt(mg_key name, uint32 mark);

/*
 * Waits for the transactions of other nodes that free this existing row's value in one of the
 * arbiter indexes.  Returns false if the table's rows get no locks.  Otherwise the caller must read
 * the row again.
 */
extern bool mgrepl_row_locks_await_values(Relation rel, TupleTableSlot *row, const List *arbiters);

/*
 * True while a statement processes what is probably its last row.  Only then does an UPDATE or
 * ON CONFLICT lock referenced rows early, so that it does not hold them while it waits for others.
 */
extern bool mgrepl_row_locks_at_last_row;

/* The client's statement may still write the rows that it references: do not lock them early. */
extern void mgrepl_row_locks_defer_references(void);

/* Are the rows of this table locked in the cluster now? */
extern bool mgrepl_row_locks_apply(Relation rel);

/*
 * Locks what an INSERT, UPDATE or DELETE of these rows will need in any case, with few requests.
 * They are new rows for an INSERT, and otherwise the existing ones.
 */
extern void mgrepl_row_locks_prefetch(Relation rel, CmdType command, TupleTableSlot **rows, int n);

#endif							/* MGREPL_ROW_LOCKS_H */
