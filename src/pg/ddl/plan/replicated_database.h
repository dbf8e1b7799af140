/*
 * pg/ddl/plan/replicated_database.h - CREATE, DROP and RENAME of a database whose contents are
 * replicated (decision 0042).
 *
 * Each node copies the template at the statement's place in the order.  A statement that needs a
 * database to itself takes that database's key, so no writeset of it is concurrent.
 */
#ifndef MGREPL_DDL_REPLICATED_DATABASE_H
#define MGREPL_DDL_REPLICATED_DATABASE_H

#include "postgres.h"

#include "nodes/parsenodes.h"
#include "nodes/plannodes.h"

/* ---- the origin ---- */

/*
 * The replicated database that the statement copies, drops or renames.  InvalidOid if there is
 * none, or if PostgreSQL will refuse the statement for lack of privileges.
 */
extern Oid	mgrepl_database_used_by(Node *parsetree);

/* Before anything is reserved: ERROR 55006 if clients of any node stay connected to it. */
extern void mgrepl_database_require_unused(Node *parsetree);

/* With the keys reserved: locks it, and ends mgrepl's workers in it. */
extern void mgrepl_database_vacate(Node *parsetree);

/*
 * Returns the statement to run if the new database is to be replicated, and otherwise NULL.  After
 * it has run, the second function records the database and returns the text for other nodes.
 */
extern PlannedStmt *mgrepl_database_begin_create(const PlannedStmt *statement);
extern char *mgrepl_database_finish_create(const PlannedStmt *statement);

/* Has the current transaction run any of these statements? */
extern bool mgrepl_database_statement_is_pending(void);

/* ---- other nodes ---- */

/* Answers MG_QUESTION_CLIENTS. */
extern bool mgrepl_database_has_clients(uint32 number);

/* Applies CREATE DATABASE.  Returns false if the database is not a replicated one. */
extern bool mgrepl_database_apply_create(const CreatedbStmt *stmt);

/* Locks a database that is being dropped, and ends all processes in it. */
extern void mgrepl_database_evict_all(Oid database);

/* ---- files of a CREATE DATABASE that did not commit ---- */

/* The OIDs that may have such files */
extern List *mgrepl_database_list_begun(void);

/* Waits for the end of that CREATE DATABASE. */
extern void mgrepl_database_await_begun(Oid database);
extern void mgrepl_database_forget_begun(Oid database);

/* At the end of each transaction.  Cannot fail. */
extern void mgrepl_database_statement_end(void);

#endif							/* MGREPL_DDL_REPLICATED_DATABASE_H */
