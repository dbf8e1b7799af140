/*
 * pg/ddl/plan/role_keys.h - keys for single roles and databases.
 *
 * An applier checks a statement's privileges again, so they must not change before it commits.
 * Every statement therefore shares the key of each role that it runs as or names.  A statement
 * that changes a role's privileges takes the keys of that role and of each member that has them.
 *
 * A function that returns false has found no narrow keys.  The statement must then stay wide.
 */
#ifndef MGREPL_DDL_PLAN_ROLE_KEYS_H
#define MGREPL_DDL_PLAN_ROLE_KEYS_H

#include "postgres.h"

#include "pg/ddl/plan/plan.h"

/* Shares the roles that any replicated statement relies on. */
extern void mgrepl_ddl_share_roles(DdlPlan *plan, Node *parsetree);

/* Adds the keys of a statement about roles or databases. */
extern bool mgrepl_ddl_take_shared_objects(DdlPlan *plan, Node *parsetree);

/* REVOKE: takes the roles that lose a privilege in the database with this number. */
extern bool mgrepl_ddl_take_grantees(DdlPlan *plan, const GrantStmt *stmt, uint32 database);

/* Takes the default privileges that these roles (RoleSpec; NIL: the current user) give. */
extern void mgrepl_ddl_take_role_defaults(DdlPlan *plan, const List *roles);

/* Adds the keys of a GRANT or REVOKE for which the user has no grant option. */
extern bool mgrepl_ddl_take_futile_grant(DdlPlan *plan, Node *parsetree);

/* Takes the rows and the privileges of these roles (RoleSpec). */
extern bool mgrepl_ddl_take_roles(DdlPlan *plan, const List *roles);

/* Takes a database's catalog row.  "with_ddl" also excludes the DDL in that database. */
extern bool mgrepl_ddl_take_database(DdlPlan *plan, const char *name, bool with_ddl);

/* Adds the keys for a change of a database's owner. */
extern bool mgrepl_ddl_take_database_with_owner(DdlPlan *plan, const char *name);

#endif							/* MGREPL_DDL_PLAN_ROLE_KEYS_H */
