/*
 * pg/ddl/plan/databases.h - the other databases of the server: the same on all nodes by name,
 * owner, encoding, locale, rights, settings and comment.  What is in them is each node's
 * own (decision 0017).
 *
 * In its place in the order an applier changes nothing but catalogs, so nothing can hinder
 * it.  Files are made and removed behind that (bgworkers/databases.c):
 *
 *	 made       a row without a tablespace, until somebody connects to it on this node
 *	 dropped    the row goes; one with files gives its name back at once, gets one as
 *				roles do (mgrepl_ddl_kept_name), is closed, and goes when it holds nothing
 *	 kept       the same, open again for superusers: it holds what only this node has
 */
#ifndef MGREPL_DATABASES_H
#define MGREPL_DATABASES_H

#include "postgres.h"

#include "access/htup.h"
#include "catalog/pg_database.h"
#include "nodes/parsenodes.h"

#include "pg/ddl/plan/plan.h"

/* It gets its files unasked: each CREATE DATABASE needs them, and no client connects to it. */
#define MG_DEFAULT_TEMPLATE	"template1"

typedef enum MgDatabaseWork
{
	MG_DATABASE_NO_WORK = 0,
	MG_DATABASE_TO_MAKE,
	MG_DATABASE_TO_DROP
} MgDatabaseWork;

/* What is left to be done with it on this node? */
extern MgDatabaseWork mgrepl_database_work(const FormData_pg_database *database);

/* For create_database.c.  A namesake that is not replicated is put aside as if another node had
 * dropped it.  ERROR if the name stays taken, for example by another role's database. */
extern Oid	mgrepl_database_free_oid(void);
extern void mgrepl_database_put_aside(const char *name);

/* CREATE DATABASE with all that this row says. */
extern char *mgrepl_database_wording(HeapTuple row);

/* ---- the origin ---- */

/* Is the statement about databases, by their names? */
extern bool mgrepl_database_is_named(Node *parsetree);
extern void mgrepl_database_visit_names(Node *parsetree, void (*visit) (char **name, void *arg), void *arg);

/* ... and not about the replicated one. */
extern bool mgrepl_database_is_other(Node *parsetree);

/* Adds the keys of their names.  Those that only this node has are its own business. */
extern void mgrepl_database_plan(DdlPlan *plan, Node *parsetree);

/* Before the statement is run: nobody makes these databases' files until the end of the transaction, and their rows anew. */
extern void mgrepl_database_hold(Node *parsetree);

/* It has been made in this transaction: the statement for other nodes. */
extern char *mgrepl_database_created(const CreatedbStmt *stmt);

/*
 * Rows of pg_database were changed by hand in this transaction: other nodes get ALTER DATABASE.
 * False: what they say now is for no other node.
 */
extern bool mgrepl_database_capture_altered(void);

/*
 * DROP DATABASE in two transactions.  The first closes the database and frees its name, as
 * appliers do.  False: PostgreSQL has something against it, and is to say so.
 */
extern bool mgrepl_database_close(const DropdbStmt *stmt);

/* Commits that, and removes the files.  What hinders the latter is a WARNING: the database is dropped on all nodes by then. */
extern void mgrepl_database_remove_closed(void);

/* To the client: what of it is replicated. */
extern void mgrepl_database_tell(const CreatedbStmt *stmt);

/* Before a statement that stays on this node: WARNING if only the name of its database is the reason. */
extern void mgrepl_database_tell_alone(Node *parsetree);

/* The node has left its cluster.  are_coming: it makes the files that databases lack, and this waits for that.  WARNING if some still do. */
extern void mgrepl_database_await_files(bool are_coming);

/* ---- its row ---- */

typedef struct MgDatabaseChange
{
	int			column;
	Datum		value;
	bool		isnull;
} MgDatabaseChange;

extern void mgrepl_database_change(Oid database, const MgDatabaseChange *changes, int n);

/* For a database without files only: it holds no number of a transaction or multixact, so its age may be none. */
extern void mgrepl_database_make_young(Oid database);

/* ---- an applier ---- */

/* What the replicated database is called at the origin of the statement that is about to be run; "": not said. */
extern void mgrepl_database_set_origin(const char *name);

/* True: the statement is done, or there is nothing here to do it to. */
extern bool mgrepl_database_carry_out(Node *stmt);

/* It has failed with this error: a difference between other databases puts no node out.  True: it is passed over. */
extern bool mgrepl_database_pass_over(const ErrorData *error, Node *stmt);

/* From the transaction callback: neither allocates nor fails. */
extern void mgrepl_database_xact_end(bool is_commit);

/* Is this database the replicated one? */
extern bool mgrepl_ddl_is_own_database(const char *name);

/* A role or database that other nodes have dropped, and that this one needs, stays under this name. */
extern void mgrepl_ddl_kept_name(char *to, size_t cap, Oid number, const char *name);

#endif							/* MGREPL_DATABASES_H */
