/*
 * pg/groups/reads/footprint.h - finds the clusters that a query reads with its snapshot.
 *
 * A plan shows its own scans.  Those of a STABLE function can only be predicted, from the names in
 * its source.  A wrong prediction costs a round trip or causes a serialization failure.  It never
 * causes a wrong result, because each query of the function is examined when it starts.
 */
#ifndef MGREPL_GROUPS_FOOTPRINT_H
#define MGREPL_GROUPS_FOOTPRINT_H

#include "postgres.h"

#include "executor/execdesc.h"

/* The caller starts with zeros. */
typedef struct MgFootprint
{
	bool		reads_here;		/* true for tables of the query cluster that others can write */
	List	   *groups;			/* OIDs of the groups that it reads */
	List	   *possible_groups;	/* OIDs of those that it may read */
} MgFootprint;

/* Adds the scans of a query that has started, and so has pruned what it can. */
extern void mgrepl_footprint_add_scans(MgFootprint *footprint, const QueryDesc *query);

/* Adds all tables of a plan that has not started. */
extern void mgrepl_footprint_add_tables(MgFootprint *footprint, const PlannedStmt *plan);

/*
 * Adds the prediction for these functions (OIDs), which the plan calls.  It adds nothing if they
 * run just one query, and the plan is only their call, because that query can speak for itself.
 */
extern void mgrepl_footprint_add_calls(MgFootprint *footprint, const PlannedStmt *plan,
									   const List *functions);

/* Are the expression's functions predicted to run several queries, of which one reads shards? */
extern bool mgrepl_footprint_has_several_queries(Node *expression);

extern void mgrepl_footprint_add_all_groups(MgFootprint *footprint);
extern bool mgrepl_footprint_is_empty(const MgFootprint *footprint);

#endif							/* MGREPL_GROUPS_FOOTPRINT_H */
