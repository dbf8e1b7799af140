/*
 * pg/groups/map.h - tells which tables are sharded or copied to the node groups.
 *
 * PostgreSQL's catalogs are the shard map; map.sql describes the layout.  These functions need a
 * transaction, and keep no locks.
 */
#ifndef MGREPL_GROUPS_MAP_H
#define MGREPL_GROUPS_MAP_H

#include "postgres.h"

#include "access/attnum.h"
#include "nodes/pg_list.h"

/* Exists while tables are being converted. */
#define MG_CONVERSION_SCHEMA	"mgrepl_converting"

typedef enum MgMapKind
{
	MG_MAP_NONE,				/* the relation has nothing to do with groups */
	MG_MAP_SHARDED,				/* a partitioned table whose partitions are shards */
	MG_MAP_SHARD,				/* a foreign table on a group */
	MG_MAP_REFERENCE			/* an ordinary table with a copy in each group */
} MgMapKind;

/* The hidden setting mgrepl.forward_ddl: off in functions that run their own DDL in the groups. */
extern bool mgrepl_map_forward_ddl;
extern bool mgrepl_map_allow_partial_dump;

/* From _PG_init, before the prefix of the settings is reserved. */
extern void mgrepl_map_define(void);

/* Has this database a group?  The answer is cached. */
extern bool mgrepl_map_has_groups(void);

/* The groups' names, sorted, as C strings in the current memory context. */
extern List *mgrepl_map_groups(void);

/* Accepts any OID.  Without groups, this reads no catalog. */
extern MgMapKind mgrepl_map_kind(Oid relid);

/* Is this an ordinary table whose rows shard_table() is copying while it is in use? */
extern bool mgrepl_map_is_converting(Oid relid);

/* Does this schema hold the log or the unfinished tables of such a conversion? */
extern bool mgrepl_map_is_staging(Oid schema);

/* Copies of the current catalog rows that have this OID in a column.  The index is optional. */
extern List *mgrepl_map_rows_with(Oid catalog, Oid index, AttrNumber column, Oid value, int limit);

#endif							/* MGREPL_GROUPS_MAP_H */
