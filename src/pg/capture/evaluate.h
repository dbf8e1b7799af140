/*
 * pg/capture/evaluate.h - what an index with expressions or a predicate holds of a row.
 *
 * The origin evaluates it, in the session that wrote the row, and the values
 * travel with the row: an applier has another role, search_path, time zone and
 * clock, and what is declared immutable may depend on any of them.
 */
#ifndef MGREPL_EVALUATE_H
#define MGREPL_EVALUATE_H

#include "postgres.h"
#include "executor/tuptable.h"
#include "nodes/execnodes.h"
#include "utils/relcache.h"

#include "pg/writeset/value.h"

typedef struct MgEvaluated
{
	Oid			indexoid;
	char	   *name;
	uint64		signature;		/* equal on two nodes if the values of the one fit the other's index */
	uint64		digest;			/* and if both compute the same, as far as mgrepl_evaluated_digest() can tell */
	bool		has_predicate;
	bool		is_own;			/* each node has other values in it, and evaluates them */
	bool		can_fail;		/* it passes a column to a function that is not leakproof */
	int			n_expressions;
	int		   *places;			/* of the expressions, among the index's columns */
	Oid		   *types;			/* of each expression */
	MgCodec   **codecs;

	/* For evaluation here: set up once per writeset. */
	uint64		prepared_in;	/* its number; 0 none */
	IndexInfo  *index;
	EState	   *estate;

	/* The row that was evaluated last. */
	uint64		row;			/* the caller's number for it; 0 none */
	bool		busy;			/* is being evaluated */
	bool		was_reentered;	/* a function of it has written to its table, which is refused */
	bool		holds;			/* the predicate is true, or there is none */
	Datum		values[INDEX_MAX_KEYS];
	bool		isnull[INDEX_MAX_KEYS];
} MgEvaluated;

/* Has it expressions or a predicate?  The index is open. */
extern bool mgrepl_index_is_evaluated(Relation index);

/* A hash of its expressions and its predicate that is the same on all nodes (evaluate_digest.c). */
extern uint64 mgrepl_evaluated_digest(Relation index);

/* Fills in what does not change from row to row, in the current memory context. */
extern void mgrepl_evaluated_describe(MgEvaluated *e, Relation index);

/* Makes the signature anew, and returns it.  A type or its schema gets another name without a change to the index. */
extern uint64 mgrepl_evaluated_sign(MgEvaluated *e);

/*
 * Evaluates for the row in the slot; the result is good until the next call.
 * `row` is a number that tells rows apart within a writeset, never 0: the same
 * number again gives the same result without another evaluation.  The client hears
 * errors, and nothing else.  ERROR if a function that it calls writes to the same table.
 */
extern bool mgrepl_evaluate(MgEvaluated *e, TupleTableSlot *slot, uint64 row);

/*
 * Call this first for a row that PostgreSQL has not evaluated.  Returns false if a function fails.
 * That must not stop a deletion, and for a new row PostgreSQL reports the error itself, after the
 * function's notices and the errors of earlier indexes.  Raises errors that a retry may avoid.
 */
extern bool mgrepl_try_evaluate(MgEvaluated *e, TupleTableSlot *slot, uint64 row);

#endif							/* MGREPL_EVALUATE_H */
