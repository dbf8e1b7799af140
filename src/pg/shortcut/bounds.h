/*
 * pg/shortcut/bounds.h - narrows the region of a table that a plan node reads.
 *
 * Only constants, the client's parameters, and sums and differences of such integers count as
 * values.  No function is called, and whatever is not recognized leaves the region unchanged.
 */
#ifndef MGREPL_SHORTCUT_BOUNDS_H
#define MGREPL_SHORTCUT_BOUNDS_H

#include "postgres.h"

#include "nodes/params.h"
#include "nodes/plannodes.h"
#include "utils/relcache.h"

#include "pg/writeset/region.h"

typedef struct MgBounds
{
	Relation	rel;
	ParamListInfo params;		/* or NULL */
	MgRegion   *region;
} MgBounds;

/* Returns the table column that an expression in the scan's clauses stands for, or 0. */
extern AttrNumber mgrepl_column_of_scan(const Scan *scan, const Node *expr);

/* Keeps the rows that can satisfy all these clauses of the scan. */
extern void mgrepl_bounds_of_clauses(const MgBounds *bounds, const Scan *scan, const List *clauses);

/* Keeps the rows that can equal a row of an INSERT's input in this plain unique index. */
extern void mgrepl_bounds_of_new_rows(const MgBounds *bounds, const Plan *input, Oid index_oid);

#endif							/* MGREPL_SHORTCUT_BOUNDS_H */
