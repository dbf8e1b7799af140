/*
 * pg/lock/prospect.h - tells whether a LockRows node still wants a row of its input.
 *
 * READ COMMITTED checks a changed row again when it has locked it.  The same check before any lock
 * saves a request to the cluster for each row that other transactions have finished with.
 */
#ifndef MGREPL_LOCK_PROSPECT_H
#define MGREPL_LOCK_PROSPECT_H

#include "postgres.h"

#include "nodes/execnodes.h"

typedef enum MgProspect
{
	MG_ROW_MAY_BE_WANTED = 0,
	MG_ROW_IS_UNWANTED,			/* its newest version does not meet the query's conditions */
	MG_ROW_IS_CHANGED,			/* it has a newer version, which was not checked */
	MG_ROW_IS_GONE				/* PostgreSQL skips it, or reports that it has left its partition */
} MgProspect;

/* Evaluates the query's conditions for a changed row only if "may_recheck". */
extern MgProspect mgrepl_row_prospect(LockRowsState *state, TupleTableSlot *slot, bool may_recheck);

/*
 * Finds the row of the mark's table from which "slot" was made.  Returns false if there is none, as
 * with another partition or an outer join.
 */
extern bool mgrepl_marked_row(const ExecAuxRowMark *aux, TupleTableSlot *slot, ItemPointer tid);

/* Fetches the newest version of a changed row.  Returns false if there is no newer one. */
extern bool mgrepl_fetch_successor(Relation relation, ItemPointer tid, TupleTableSlot *row);

#endif							/* MGREPL_LOCK_PROSPECT_H */
