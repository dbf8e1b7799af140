/*
 * pg/groups/plan/colocation.h - tells whether a FROM clause can be computed shard by shard.
 */
#ifndef MGREPL_GROUPS_COLOCATION_H
#define MGREPL_GROUPS_COLOCATION_H

#include "postgres.h"

#include "nodes/parsenodes.h"

typedef struct MgColocation
{
	List	   *tables;			/* OIDs of the sharded tables, each once */
	int			n_shards;		/* of each of them */
	bool		has_join;
	bool		has_outer_join;
	bool		has_one_key;	/* a condition gives a shard key a single value */
	Oid			family;			/* the hash operators of the shard keys */
	Oid			collation;
	List	   *key_values;		/* what the outermost WHERE makes equal to a shard key */
} MgColocation;

/*
 * Returns true if the rows of FROM and WHERE are the sum of what they yield for each shard number.
 * That requires sharded tables that are joined by their keys, and otherwise only reference tables.
 */
extern bool mgrepl_colocation_check(Query *query, MgColocation *result);

#endif							/* MGREPL_GROUPS_COLOCATION_H */
