/*
 * pg/groups/route.h - lets a cached scan choose its shards and its group when it starts.
 *
 * Such a scan is planned for the first shard of each table; see plan/one_key.h.  Its route replaces
 * those shards by the ones that hold the key of this execution.
 */
#ifndef MGREPL_GROUPS_ROUTE_H
#define MGREPL_GROUPS_ROUTE_H

#include "postgres.h"

#include "foreign/fdwapi.h"

typedef struct MgRouteKey
{
	Expr	   *value;			/* planned; depends only on the statement's parameters */
	Oid			hash_function;	/* for the value's type, in the family of the shard keys */
	Oid			collation;
} MgRouteKey;

/*
 * Adds a route to a finished scan of postgres_fdw.  Its SQL will be "texts" (String), with a shard
 * of the next of "tables" (OIDs) between each two.  The plan must lock those tables, and their
 * shards for one key must be in one group.
 */
extern void mgrepl_route_attach(ForeignScan *scan, const MgRouteKey *key, List *texts,
								List *tables);

/* Must be the innermost wrapper, so that no other scan starts between the choice and its use. */
extern void mgrepl_route_wrap(FdwRoutine *routine);

#endif							/* MGREPL_GROUPS_ROUTE_H */
