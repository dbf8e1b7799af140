/*
 * pg/lock/read_ahead.h - decides whether the rows of a plan node may be read before they are used.
 *
 * They may if they depend only on the statement's snapshot.  A volatile function would see the
 * rows that the statement has changed so far, or would have its effects too early.
 */
#ifndef MGREPL_READ_AHEAD_H
#define MGREPL_READ_AHEAD_H

#include "postgres.h"

#include "nodes/execnodes.h"

/* With "allow_nextval", the caller knows that nothing observes the sequence between two rows. */
extern bool mgrepl_may_read_ahead(PlanState *node, bool allow_nextval);

/* The same for an expression or a list of them.  Subplans are not examined. */
extern bool mgrepl_may_evaluate_ahead(const void *expression, bool allow_nextval);

#endif							/* MGREPL_READ_AHEAD_H */
