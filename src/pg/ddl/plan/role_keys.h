/*
 * pg/ddl/plan/role_keys.h - keys for single roles and databases.
 *
 * An applier checks a statement's privileges again, so they must not change before it commits.
 * Every statement therefore shares the key of each role that it runs as or mentions.  A statement
 * that changes a role's privileges takes the keys of that role and of all its members.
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

/* The roles (RoleSpec) of DROP OWNED or REASSIGN OWNED; NIL for any other statement */
extern List *mgrepl_ddl_former_owners(Node *parsetree);

/* Adds the keys of these two statements within the current database, or those outside it. */
extern bool mgrepl_ddl_take_owned_here(DdlPlan *plan, Node *parsetree);
extern bool mgrepl_ddl_take_owned_elsewhere(DdlPlan *plan, Node *parsetree);

/* Does the role own an object in the current database? */
extern bool mgrepl_ddl_role_owns_objects(Oid role);

#endif							/* MGREPL_DDL_PLAN_ROLE_KEYS_H */
