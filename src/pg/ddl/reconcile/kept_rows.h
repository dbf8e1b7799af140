/*
 * pg/ddl/reconcile/kept_rows.h - ALTER TABLE whose expressions could differ between nodes, but
 * which rewrites no table.
 *
 * PostgreSQL evaluates a new column's default once for each table, and stores the result in the
 * catalog for the existing rows.  The origin sends these values instead of the rows.  An applier
 * keeps its rows, and does not evaluate the default.
 *
 * Event body (MESSAGE), before the statement: u8 MG_MESSAGE_KEPT_ROWS.  Then, for each value: text
 * column, text qualified name of a table, and a field (pg/writeset/value.h).  The first value of a
 * column also holds for the tables that are not listed.
 */
#ifndef MGREPL_DDL_RECONCILE_KEPT_ROWS_H
#define MGREPL_DDL_RECONCILE_KEPT_ROWS_H

#include "postgres.h"

#include "nodes/parsenodes.h"

#include "core/buf.h"

/* ---- the origin, directly after the statement ---- */

/* Returns true if other nodes can run the statement on their own rows. */
extern bool mgrepl_kept_rows_suffice(const AlterTableStmt *stmt);

/* Captures the message.  "relid" is the table that the statement names. */
extern void mgrepl_kept_rows_capture(const AlterTableStmt *stmt, Oid relid);

/* ---- an applier; without a message, the other functions do nothing ---- */

extern void mgrepl_kept_rows_note(mg_reader *message);

/* Before each attempt: removes the defaults of new columns from the parse tree. */
extern void mgrepl_kept_rows_prepare(AlterTableStmt *stmt);

/* From object_access_hook, when a column has been added. */
extern void mgrepl_kept_rows_column_added(Oid relid, AttrNumber attnum);

/* After the statement: stores the removed defaults.  ERROR 55000 if a table was rewritten. */
extern void mgrepl_kept_rows_finish(void);

/* After the last attempt.  Cannot fail. */
extern void mgrepl_kept_rows_forget(void);

#endif							/* MGREPL_DDL_RECONCILE_KEPT_ROWS_H */
