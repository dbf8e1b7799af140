/*
 * pg/ddl/contents.h - statements that compute rows: REFRESH MATERIALIZED VIEW, CREATE MATERIALIZED
 * VIEW, CREATE TABLE AS, SELECT INTO, and ALTER TABLE where it gives the rows that are there values
 * which could differ between nodes; and what the script of an extension writes.
 */
#ifndef MGREPL_DDL_CONTENTS_H
#define MGREPL_DDL_CONTENTS_H

#include "postgres.h"

#include "nodes/parsenodes.h"

/*
 * A statement makes this table here: captures the CREATE TABLE that makes the same one, without
 * rows.
 */
extern void mgrepl_ddl_capture_created_table(Oid relid);

/*
 * A materialized view has just been made here: gives its columns the lengths and collations that
 * they get on other nodes.
 */
extern void mgrepl_ddl_columns_as_parsed(Oid relid, const IntoClause *into);

/* Locks and returns the tables with replicated rows that ALTER TABLE can rewrite. */
extern List *mgrepl_ddl_lock_altered(AlterTableStmt *stmt);

/* Before ALTER TABLE is captured: other nodes empty these tables first. */
extern void mgrepl_ddl_capture_contents_begin(const List *tables);

/* Behind it: their rows, and those of a table that all nodes have in common from now on. */
extern void mgrepl_ddl_capture_altered(Oid relid, List *tables);

/*
 * In an applier: this statement tells what another node has as its columns' values for old rows,
 * and is done.
 */
extern bool mgrepl_ddl_takes_missing_values(Node *stmt);

/*
 * The rows of what the statement has made or refreshed become part of the writeset.
 * `since`: of a view that is refreshed CONCURRENTLY, those that have changed from this
 * command on; else InvalidCommandId, and all.
 */
extern void mgrepl_ddl_capture_contents(Oid relid, CommandId since);

/* The same for the tables that the script of an extension has made or written to. */
extern void mgrepl_ddl_capture_scripted(void);

#endif							/* MGREPL_DDL_CONTENTS_H */
