/*
 * pg/ddl/reconcile/before.h - what another node takes out of a statement's way before it runs it,
 * though its origin need not.
 */
#ifndef MGREPL_DDL_RECONCILE_BEFORE_H
#define MGREPL_DDL_RECONCILE_BEFORE_H

#include "postgres.h"

#include "nodes/parsenodes.h"

#include "pg/ddl/reconcile/remedy.h"

/*
 * Takes all rows out of these tables, which are locked, and of those that refer to them; no trigger
 * fires.  "behavior" only decides what logical decoding reports.
 */
extern void mgrepl_ddl_empty(List *relids, DropBehavior behavior, bool restart_sequences);

/* Of this one alone, whatever refers to it and whoever reads it; the table must not be open. */
extern void mgrepl_ddl_empty_files(Oid relid);

/*
 * Locks the table and all that inherits from it.  Were they emptied for this statement, by
 * mgrepl_ddl_empty_files?  Then the rows of the origin come behind it, or none.  That a table is
 * empty says nothing: the origin may not have written it anew.  forget: a statement has ended, or
 * the rows that a table was emptied for.
 */
extern bool mgrepl_ddl_is_emptied(Oid relid);
extern void mgrepl_ddl_forget_emptied(void);
extern bool mgrepl_ddl_alters_emptied(Node *stmt);	/* it is an ALTER TABLE of such a table */

/*
 * Likewise, but unlogged heirs may have rows: its commands are run in parts, and foreign keys to
 * the table are taken out meanwhile.
 */
extern bool mgrepl_ddl_goes_in_parts(const AlterTableStmt *stmt, Oid relid);

/* A foreign key to this table misses rows now that come behind the statement.  Takes no lock. */
extern bool mgrepl_ddl_lacks_referenced_rows(Oid relid);

/*
 * The statements to run in the place of this one: itself; or its parts, if it alters an empty
 * table.
 */
extern List *mgrepl_ddl_parts(RawStmt *raw);

/*
 * ALTER TABLE of an empty table: drops the foreign keys that refer to columns whose type it
 * alters.  Returns the texts of statements that make them again, with their comments.
 */
extern List *mgrepl_ddl_take_references_out(const AlterTableStmt *stmt, Oid relid);
extern bool mgrepl_ddl_takes_references_out(const AlterTableStmt *stmt, Oid relid);

/* Remedy: the next attempt takes out all foreign keys of the altered columns. */
extern bool mgrepl_ddl_try_references_in_order(MgFailure *failure);

/*
 * DROP ... CASCADE and DROP OWNED: drops what they might not be able to open when they come to it.
 */
extern void mgrepl_ddl_drop_indexes_first(Node *stmt);

#endif							/* MGREPL_DDL_RECONCILE_BEFORE_H */
