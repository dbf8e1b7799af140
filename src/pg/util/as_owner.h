/*
 * pg/util/as_owner.h - runs mgrepl's own work on a user's table as the table's owner.
 *
 * Any query on a table can call its owner's code.  The planner alone evaluates the expressions of
 * indexes, statistics and partition keys.  Casts, domains, operator classes, generated columns,
 * policies and triggers hold code, too.  See decision 0112.
 *
 * These functions do not check the privileges of their caller, and the owner can have more of
 * them.  Check them first, and never pass on SQL that an ordinary role has written.
 */
#ifndef MGREPL_AS_OWNER_H
#define MGREPL_AS_OWNER_H

#include "postgres.h"

#include "executor/spi.h"
#include "tcop/dest.h"

/*
 * Calls step(arg) as the owner of the relation, which it locks in ACCESS SHARE mode.  Needs a
 * transaction with an active snapshot.
 *
 * - The step is a security-restricted operation, and cannot change the role.
 * - All rows are visible, even with FORCE ROW LEVEL SECURITY.  A query on a table of another owner
 *   fails if a policy would hide rows.
 * - search_path is mgrepl_owner_path(relation).  The step may change any setting.
 * - The role and all settings are restored afterwards, also after an error.
 * - It is an error if the step leaves a new object in the session's temporary schema.  The caller
 *   could later find such a function or type in place of the one that it means.
 *
 * Partitions and child tables can have other owners, so call this for each of them.
 */
extern void mgrepl_as_owner(Oid relation, void (*step) (void *arg), void *arg);

/*
 * Plans and executes one SELECT, INSERT, UPDATE or DELETE inside mgrepl_as_owner(), and sends its
 * rows to dest.  The parameters have the type text; NULL is a null.  A SELECT uses the active
 * snapshot, and a write takes a new one.
 *
 * This works even if the owner has no privileges on the relation or its schema, because a superuser
 * resolves the names.  The statement must therefore have no literals of users' types.
 */
extern void mgrepl_owner_execute(Oid relation, const char *sql, int n_parameters,
								 const char *const *parameters, DestReceiver *dest);

/*
 * Returns the search_path for the relation's code, which is the same on all nodes.  It is
 * "pg_catalog, pg_temp" unless an index calls a user's function.
 *
 * Such functions often call others without a schema.  The path then also has the schemas of these
 * functions, public, and the schemas of extensions, except those in which a role without the
 * owner's privileges can create objects.
 */
extern char *mgrepl_owner_path(Oid relation);

/*
 * Runs a SELECT on the catalogs as the current user, with the relation's OID as $1.  search_path
 * must be "pg_catalog, pg_temp".  The caller reads SPI_tuptable, and then calls SPI_finish().
 *
 * Planning such a query takes longer than reading a small table.  The first call therefore stores
 * a generic plan in *kept, which must be a static variable that is initially NULL.
 */
extern void mgrepl_query_catalogs(SPIPlanPtr *kept, const char *sql, Oid relation);

#endif							/* MGREPL_AS_OWNER_H */
