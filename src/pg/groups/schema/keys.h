/*
 * pg/groups/schema/keys.h - lets sharded tables have unique and foreign keys in the catalogs.
 *
 * Only the groups enforce these keys.  In the query cluster, a unique index is marked invalid, as a
 * dump would restore it, and a foreign key has no triggers.
 */
#ifndef MGREPL_GROUPS_SCHEMA_KEYS_H
#define MGREPL_GROUPS_SCHEMA_KEYS_H

#include "postgres.h"

#include "nodes/parsenodes.h"
#include "nodes/plannodes.h"

/* Does the statement do nothing but add unique or foreign keys, which shards need not inherit? */
extern bool mgrepl_keys_adds_only_keys(const AlterTableStmt *stmt);

/* The Constraint nodes that the statement adds, including those of new columns. */
extern List *mgrepl_keys_new_constraints(const AlterTableStmt *stmt);

/*
 * Surrounds the server's execution of any utility statement, which run() starts.  *statement may be
 * replaced first.  Appliers and restores come here too, so that all nodes get the same catalogs.
 */
extern void mgrepl_keys_run(PlannedStmt **statement, void (*run) (void *arg), void *arg);

#endif							/* MGREPL_GROUPS_SCHEMA_KEYS_H */
