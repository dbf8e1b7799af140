/*
 * pg/groups/guard.h - keeps sharding from silently hiding or exposing rows.
 *
 * The hooks call these functions.  They do nothing in a database without groups.
 */
#ifndef MGREPL_GROUPS_GUARD_H
#define MGREPL_GROUPS_GUARD_H

#include "postgres.h"

#include "catalog/objectaccess.h"
#include "executor/execdesc.h"

/* Raises 40001 if the query's snapshot is older than the conversion or move of a table's rows. */
extern void mgrepl_guard_query(const QueryDesc *query);

/* The same for a relation that is not in the query's range table. */
extern void mgrepl_guard_relation(Oid relid, Snapshot snapshot);

/* The same for COPY TO. */
extern void mgrepl_guard_utility(Node *stmt);

/* Denies the schemas of shards to roles that are subject to row security. */
extern void mgrepl_guard_schema(Oid schema, ObjectAccessNamespaceSearch *search);

#endif							/* MGREPL_GROUPS_GUARD_H */
