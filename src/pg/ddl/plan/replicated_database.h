/*
 * pg/ddl/plan/replicated_database.h - gives a statement a replicated database to itself.
 *
 * DROP DATABASE, RENAME and a copy of a template take that database's key, so none of its writesets
 * is concurrent (decision 0042).  Its processes must end, too.
 */
#ifndef MGREPL_DDL_REPLICATED_DATABASE_H
#define MGREPL_DDL_REPLICATED_DATABASE_H

#include "postgres.h"

#include "nodes/parsenodes.h"

/* NULL if the statement does not give the option, or says DEFAULT */
extern char *mgrepl_database_option(const CreatedbStmt *stmt, const char *name);
extern const char *mgrepl_database_template_of(const CreatedbStmt *stmt);
extern bool mgrepl_database_is_forced(const DropdbStmt *stmt);

/* Has the current role the privilege CREATEDB? */
extern bool mgrepl_database_may_create(void);

/* InvalidOid for the main database and for those that are not replicated */
extern Oid	mgrepl_database_further(const char *name);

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
 * For the statements that need a replicated database to themselves on this node alone: ALTER
 * DATABASE ... SET TABLESPACE, and a copy, rename or drop with mgrepl.replicate off.  Locks the
 * database, and ends mgrepl's workers in it.  ERROR 55006 if clients stay connected, except with
 * FORCE.  Other statements are ignored.
 */
extern void mgrepl_database_vacate_here(Node *parsetree);

/* Has the current transaction created, dropped or renamed a replicated database? */
extern bool mgrepl_database_statement_is_pending(void);
extern void mgrepl_database_statement_set_pending(bool pending);

/* ---- other nodes ---- */

/* Answers MG_QUESTION_CLIENTS. */
extern bool mgrepl_database_has_clients(uint32 number);

/* These lock a database that is being dropped or copied, and end all processes in it. */
extern void mgrepl_database_evict_all(Oid database);
extern void mgrepl_database_evict_from_template(Oid database);

#endif							/* MGREPL_DDL_REPLICATED_DATABASE_H */
