/*
 * pg/lock/on_conflict.h - lets INSERT ... ON CONFLICT decide only after it has waited for other
 * nodes.
 *
 * PostgreSQL looks for the existing row before it calls the heap, where unique values are locked.
 * Another node may be freeing the value that it finds, or adding one that it does not find.  In
 * both cases this module makes it look again after the wait (decision 0080).
 */
#ifndef MGREPL_LOCK_ON_CONFLICT_H
#define MGREPL_LOCK_ON_CONFLICT_H

#include "postgres.h"

#include "access/tableam.h"
#include "executor/execdesc.h"

/* Call after ExecutorStart().  The functions below act only in such queries. */
extern void mgrepl_on_conflict_watch(QueryDesc *query);

/* Calls the heap's index_fetch_tuple. */
extern bool mgrepl_on_conflict_fetch(struct IndexFetchTableData *scan, ItemPointer tid,
									 Snapshot snapshot, TupleTableSlot *row, bool *call_again,
									 bool *all_dead);

/* Is the heap asked to lock a row into this slot by DO SELECT FOR UPDATE, or a similar clause? */
extern bool mgrepl_on_conflict_selects(Relation rel, const TupleTableSlot *row);

/* Call when a speculative insertion has locked its values, and when it is complete. */
extern void mgrepl_on_conflict_before_insert(Relation rel, TupleTableSlot *row);
extern void mgrepl_on_conflict_after_insert(const TupleTableSlot *row, bool succeeded);

#endif							/* MGREPL_LOCK_ON_CONFLICT_H */
