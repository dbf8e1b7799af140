/*
 * pg/ddl/plan/create_database.h - CREATE DATABASE of a database whose contents are replicated.
 *
 * Each node copies the template at the statement's place in the order (decision 0042).
 */
#ifndef MGREPL_DDL_CREATE_DATABASE_H
#define MGREPL_DDL_CREATE_DATABASE_H

#include "postgres.h"

#include "nodes/parsenodes.h"
#include "nodes/plannodes.h"

/* How the temporary name of a database in cli/add_database.c begins */
#define MG_ADDING_PREFIX	"mgrepl_adding_"

/*
 * Returns the statement to run if the new database is to be replicated, and otherwise NULL.  After
 * it has run, the second function records the database and returns the text for other nodes.
 */
extern PlannedStmt *mgrepl_database_begin_create(const PlannedStmt *statement);
extern char *mgrepl_database_finish_create(const PlannedStmt *statement);

/* Applies CREATE DATABASE.  Returns false if the database is not a replicated one. */
extern bool mgrepl_database_apply_create(const CreatedbStmt *stmt);

/* ---- files of a CREATE DATABASE that did not commit ---- */

/* The OIDs that may have such files */
extern List *mgrepl_database_list_begun(void);

/* Waits for the end of that CREATE DATABASE. */
extern void mgrepl_database_await_begun(Oid database);
extern void mgrepl_database_forget_begun(Oid database);

/* At the end of each transaction.  Cannot fail. */
extern void mgrepl_database_statement_end(void);

#endif							/* MGREPL_DDL_CREATE_DATABASE_H */
