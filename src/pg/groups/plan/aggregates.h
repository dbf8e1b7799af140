/*
 * pg/groups/plan/aggregates.h - divides aggregates into partial ones and their combination.
 */
#ifndef MGREPL_GROUPS_AGGREGATES_H
#define MGREPL_GROUPS_AGGREGATES_H

#include "postgres.h"

#include "nodes/primnodes.h"

/* The aggregates that each shard must compute, or NIL if this one cannot be divided. */
extern List *mgrepl_aggregate_partials(Aggref *aggregate);

/* The expression that yields the aggregate's result from the columns with those partial results. */
extern Node *mgrepl_aggregate_combine(const Aggref *aggregate, List *columns);

#endif							/* MGREPL_GROUPS_AGGREGATES_H */
