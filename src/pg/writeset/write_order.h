/*
 * pg/writeset/write_order.h - numbers a transaction's changes in the order in which they were made.
 *
 * The rows of one statement reach the capture trigger in their order, but only when the statement
 * ends.  Statements of its triggers and functions overtake them.  Before such an inner statement
 * begins, the rows that the outer one has written so far therefore reserve their ordinals.
 *
 * The ordinals decide only what logical decoding shows on other nodes.  The resulting rows are the
 * same in any order (pg/capture/emit.c), so they do not depend on PostgreSQL's statistics.
 */
#ifndef MGREPL_WRITESET_WRITE_ORDER_H
#define MGREPL_WRITESET_WRITE_ORDER_H

#include "postgres.h"

/*
 * "depth" is the number of running statements that write and have their own queue of AFTER
 * triggers.  Call these before one more begins, and after its triggers have fired.
 */
extern void mgrepl_write_order_begin_statement(int depth);
extern void mgrepl_write_order_end_statement(int depth);

/* Return the ordinal of the row whose trigger fires, or of a message that is written now. */
extern uint32 mgrepl_write_order_of_row(int depth);
extern uint32 mgrepl_write_order_of_message(int depth);

/* Returns true if some ordinal was lower than one returned before. */
extern bool mgrepl_write_order_differs(void);

/* Call when the transaction ends.  Cannot fail. */
extern void mgrepl_write_order_reset(void);

#endif							/* MGREPL_WRITESET_WRITE_ORDER_H */
