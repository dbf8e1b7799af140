/*
 * pg/lock/order_by.h - finds the rows that ORDER BY leaves tied in the input of a plan node.
 *
 * The clause can belong to the statement, or to a subquery, view or CTE.  It makes no difference
 * whether a sort or an index provides the order.  Where the plan does not show whether two rows are
 * tied, they count as not tied, so that their order is kept.
 *
 * A join can lose the order of a subquery.  Then all rows count as tied, and each has a rank.
 *
 * All memory is the query's, and the caller's memory context must be that.
 */
#ifndef MGREPL_ORDER_BY_H
#define MGREPL_ORDER_BY_H

#include "postgres.h"

#include "nodes/execnodes.h"

typedef struct MgOrderBy MgOrderBy;

/* Returns NULL if no ORDER BY affects the input of this ModifyTable or LockRows node. */
extern MgOrderBy *mgrepl_order_by_find(PlanState *consumer);

/* Begins to follow the rows.  Call this once, before the plan runs. */
extern void mgrepl_order_by_watch(MgOrderBy *order_by);

/* Call this once after each row of the input.  Returns true if it is tied with the previous row. */
extern bool mgrepl_order_by_is_tied(MgOrderBy *order_by);

/* Returns the rank of a row of the input in a lost order, or 0.  "order_by" may be NULL. */
extern int32 mgrepl_order_by_rank(const MgOrderBy *order_by, TupleTableSlot *row);

/* Returns true if rows can have different ranks.  "order_by" may be NULL. */
extern bool mgrepl_order_by_has_ranks(const MgOrderBy *order_by);

#endif							/* MGREPL_ORDER_BY_H */
