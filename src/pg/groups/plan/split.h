/*
 * pg/groups/plan/split.h - divides a query into a part for each shard and their combination.
 *
 * For example, SELECT kind, count(*) FROM t GROUP BY kind becomes
 *
 *		SELECT c1, sum(c2) FROM (SELECT kind, count(*) FROM t GROUP BY kind) s (c1, c2) GROUP BY c1
 *
 * The result is the same whether the subquery runs once, or once for each shard (split_scan.h).
 */
#ifndef MGREPL_GROUPS_SPLIT_H
#define MGREPL_GROUPS_SPLIT_H

#include "postgres.h"

#include "nodes/parsenodes.h"

#include "pg/groups/plan/colocation.h"

/* A subquery that may run once for each shard */
typedef struct MgShardQuery
{
	MgColocation from;
	char	   *sql;			/* the results of mgrepl_deparse_for_shards() */
	List	   *values;
} MgShardQuery;

/*
 * Rewrites the statement and its subqueries in place, where that saves fetching rows.  Returns a
 * list of MgShardQuery.  The queryId of each new subquery is its position in that list, from 1.
 */
extern List *mgrepl_split_statement(Query *statement);

#endif							/* MGREPL_GROUPS_SPLIT_H */
