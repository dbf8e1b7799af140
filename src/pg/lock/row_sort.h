/*
 * pg/lock/row_sort.h - sorts the input of a ModifyTable or LockRows node by the rows that it names.
 *
 * The order is by rank (order_by.h), by partition, then by the table's key.  A table without a key
 * is sorted by its first columns.  Equal rows keep their order.  A sort uses work_mem, and
 * temporary files beyond it.
 */
#ifndef MGREPL_ROW_SORT_H
#define MGREPL_ROW_SORT_H

#include "postgres.h"

#include "access/htup_details.h"
#include "nodes/execnodes.h"

#include "pg/lock/order_by.h"

/* The input may have so many columns. */
#define MG_ROW_SORT_COLUMNS_MAX		(MaxTupleAttributeNumber - INDEX_MAX_KEYS - 2)

typedef struct MgRowSort MgRowSort;

/* The caller's memory context must be the query's, in all of these functions. */
extern MgRowSort *mgrepl_row_sort_create(PlanState *consumer, const MgOrderBy *order_by);
extern void mgrepl_row_sort_put(MgRowSort *sort, TupleTableSlot *row);
extern void mgrepl_row_sort_perform(MgRowSort *sort);

/* Stores the next row, which is valid until the next call.  After the last, resets the sort. */
extern bool mgrepl_row_sort_get(MgRowSort *sort, TupleTableSlot *row);

/* Discards all rows.  Required before the query ends, except after an error. */
extern void mgrepl_row_sort_reset(MgRowSort *sort);

#endif							/* MGREPL_ROW_SORT_H */
