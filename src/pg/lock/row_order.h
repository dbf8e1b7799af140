/*
 * pg/lock/row_order.h - lets a statement change or lock its rows in the same order on all nodes.
 *
 * The physical order of rows differs between nodes, so identical statements could deadlock.  Where
 * a plan would follow that order, UPDATE, DELETE, MERGE and SELECT FOR UPDATE follow the table's
 * key instead.  An order that comes from a unique index or a list of values is kept.  So is every
 * ORDER BY, and only its ties follow the key (order_by.h).
 *
 * A table without a key is not sorted if the statement may call nextval(), because the order in
 * which such rows were stored is all that can number them.
 */
#ifndef MGREPL_ROW_ORDER_H
#define MGREPL_ROW_ORDER_H

#include "postgres.h"

#include "executor/execdesc.h"

/* After ExecutorStart, and before mgrepl_lock_ahead_watch() */
extern void mgrepl_row_order_watch(QueryDesc *query);

#endif							/* MGREPL_ROW_ORDER_H */
