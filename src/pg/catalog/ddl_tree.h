/*
 * pg/catalog/ddl_tree.h - what a statement's options say, read from its parse tree alone.
 */
#ifndef MGREPL_CATALOG_DDL_TREE_H
#define MGREPL_CATALOG_DDL_TREE_H

#include "postgres.h"

#include "nodes/parsenodes.h"

/* EXPLAIN ANALYZE makes the table of a CREATE TABLE AS: that statement.  Any other: the same. */
extern Node *mgrepl_ddl_explained(Node *parsetree);
extern bool mgrepl_ddl_reindexes_concurrently(Node *parsetree);

/* Of REINDEX TABLE or INDEX, without a lock; InvalidOid: there is none. */
extern Oid	mgrepl_ddl_reindexed_table(const ReindexStmt *stmt);

/* The statement is in no writer's way, on whichever node. */
extern bool mgrepl_ddl_lets_write(const AlterTableStmt *stmt);

/* Is it ATTACH PARTITION or DETACH PARTITION, which lock none of the other partitions? */
extern bool mgrepl_ddl_changes_partitions(const AlterTableStmt *stmt);

/*
 * Returns true for an ALTER TABLE that only sets flags.  It reads no rows, calls no function,
 * changes no name or sequence, and locks no unrelated table.
 */
extern bool mgrepl_ddl_sets_flags(const Node *stmt);

/* Returns true for a REPACK statement in which this Boolean option is on. */
extern bool mgrepl_ddl_repack_has_option(Node *parsetree, const char *name);

#endif							/* MGREPL_CATALOG_DDL_TREE_H */
