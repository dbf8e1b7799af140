/*
 * pg/lock/first_free.h - lets SKIP LOCKED request the first free row of several.
 *
 * The head of a busy queue moves faster than a follower can ask for one row after another.  So a
 * session that has requested a row in vain reads ahead in the plan, and sends its next rows as
 * candidates.  The leader grants the first free one (core/lock/choice.c).  The number of candidates
 * follows the number of rows that the session has had to skip, and falls to one without conflicts.
 *
 * This requires transparent mode, READ COMMITTED, one locked table, and a plan whose further rows
 * have no effects and raise no errors.  Otherwise pg/lock/row_locks.h requests each row by itself.
 */
#ifndef MGREPL_LOCK_FIRST_FREE_H
#define MGREPL_LOCK_FIRST_FREE_H

#include "postgres.h"

#include "nodes/execnodes.h"

/* The search for one output row of a LockRows node.  Its fields are private. */
typedef struct MgFirstFree
{
	LockRowsState *locks;
	PlanState  *source;
	uint64		round_trips;	/* of the session, before its last request */
	uint64		seen;			/* see MG_LOCK_CHOOSE */
} MgFirstFree;

extern void mgrepl_first_free_begin(MgFirstFree *search, LockRowsState *locks);

/*
 * "row" is the latest row of the node's input.  Returns the row that the node must lock next, which
 * is this one or a later one.  Returns NULL if it has only skipped rows.  In both cases, the input
 * continues with the first row that has been neither skipped nor returned.
 */
extern TupleTableSlot *mgrepl_first_free_choose(MgFirstFree *search, TupleTableSlot *row);

#endif							/* MGREPL_LOCK_FIRST_FREE_H */
