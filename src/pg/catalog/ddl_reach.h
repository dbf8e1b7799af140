/*
 * pg/catalog/ddl_reach.h - which tables a statement concerns beside those that it names.
 */
#ifndef MGREPL_CATALOG_DDL_REACH_H
#define MGREPL_CATALOG_DDL_REACH_H

#include "postgres.h"

#include "nodes/parsenodes.h"
#include "storage/lockdefs.h"

/* What it is about, as a list of ObjectAddress. */
extern List *mgrepl_ddl_objects_of(Node *stmt);

/*
 * Tables (OIDs) whose rows, or the names by which rows travel, it may change by way
 * of something that they depend on.  *held: those of them whose names, or values of
 * row types, change; PostgreSQL does not lock these, so mgrepl_ddl_lock_reached has to.
 */
extern List *mgrepl_ddl_reached(Node *stmt, List **held);

/* ALTER TYPE ... ADD VALUE reaches no table, because all rows keep their meaning. */
extern bool mgrepl_ddl_adds_label(const Node *stmt);

/* The tables (OIDs) whose rows can contain the enum that the statement alters. */
extern List *mgrepl_ddl_tables_with_enum(Node *stmt);

/* The row types whose attributes it changes, and those of views that it renames (ObjectAddress). */
extern List *mgrepl_ddl_changed_row_types(Node *stmt);

/*
 * It changes the columns of a table whose row type other objects have: any statement may come to
 * these by way of them.
 */
extern bool mgrepl_ddl_changes_used_type(Node *stmt);

/*
 * It makes a column of a row type, which its text need not name: another node may be changing that
 * type's table.
 */
extern bool mgrepl_ddl_gives_rows_as_values(const CreateTableAsStmt *stmt);

/*
 * All that it empties: with children and partitions, and CASCADE follows foreign keys, nothing
 * else.
 */
extern List *mgrepl_ddl_truncated(TruncateStmt *stmt);

/* Waits for all who write to them, and keeps others from it until the end of the transaction. */
extern void mgrepl_ddl_lock_reached(Node *stmt, List *relids);

/* Made by this transaction: nobody else knows it yet, and a large migration has many of them. */
extern bool mgrepl_ddl_is_new(Oid relid);

/*
 * Tables that others know, and that this transaction has locked in this mode or a stronger one:
 * those from SHARE on keep writers out.
 */
extern List *mgrepl_ddl_locked_tables(LOCKMODE at_least);

/* Would that list include this relation, if it is locked? */
extern bool mgrepl_ddl_is_older_table(Oid relid);

/* Tables and materialized views that this transaction has made as parts of extensions. */
extern List *mgrepl_ddl_new_members(void);

/* Has it written, by its locks, to temporary, unlogged or foreign tables? */
extern bool mgrepl_ddl_has_local_rows(void);

#endif							/* MGREPL_CATALOG_DDL_REACH_H */
