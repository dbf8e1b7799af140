/*
 * pg/patch/arbiters.h - makes all unique indexes arbiters for one speculative insertion.
 *
 * A duplicate in any of them then makes ON CONFLICT look for the existing row again, instead of
 * raising an error.  See docs/decisions/0080.
 *
 * Assumption: ExecInsert() uses the list ri_onConflictArbiterIndexes itself, and not a copy.  Each
 * partition has a list of its own.
 *
 * Probe: arbiters.
 * Test: test/t/transactions/311_differential_pairs.pl.
 */
#ifndef MGREPL_PATCH_ARBITERS_H
#define MGREPL_PATCH_ARBITERS_H

#include "postgres.h"

#include "nodes/execnodes.h"

/* Separates the node's arbiters from its plan, which can be cached.  Call this before it runs. */
extern void mgrepl_arbiters_copy(ModifyTableState *modify);

/*
 * Call the first function from tuple_insert_speculative, and the second with its result from
 * tuple_complete_speculative.  An error in between needs no cleanup.
 */
extern int	mgrepl_arbiters_widen(ResultRelInfo *target);
extern void mgrepl_arbiters_restore(ResultRelInfo *target, int n_arbiters);

#endif							/* MGREPL_PATCH_ARBITERS_H */
