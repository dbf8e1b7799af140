/*
 * pg/hooks/stored_xids.h - refuses a query that compares stored transaction IDs with a snapshot.
 *
 * Each node numbers its own transactions, so the reader of an outbox would silently miss the rows
 * that other nodes have written.  mgrepl.single_node_xids declares that there are none.  Storing,
 * showing and sorting IDs or snapshots is always allowed.
 *
 * A comparison is found if one query has both the column and the snapshot's function, in any
 * subquery or view.  For a column of type xid8, the bound may also be the result of a user's
 * function, or any value once the transaction has taken a snapshot apart.
 */
#ifndef MGREPL_HOOKS_STORED_XIDS_H
#define MGREPL_HOOKS_STORED_XIDS_H

#include "postgres.h"

#include "nodes/parsenodes.h"

/* From the planner hook.  Raises 0A000 for such a query, and does not modify it. */
extern void mgrepl_stored_xids_before_plan(Query *query);

/* From the object access hook, for each function that is about to be executed. */
extern void mgrepl_stored_xids_note_function(Oid function);

#endif							/* MGREPL_HOOKS_STORED_XIDS_H */
