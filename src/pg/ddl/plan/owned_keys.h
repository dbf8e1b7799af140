/*
 * pg/ddl/plan/owned_keys.h - the keys of DROP OWNED and REASSIGN OWNED.
 *
 * These statements take each object that depends on their roles, as DROP, REVOKE or ALTER ... OWNER
 * TO would.  No further dependency can appear meanwhile: DDL that adds one shares the role's
 * privileges (role_keys.h), and the creator of a large object shares a key for its owner.
 *
 * A function that returns false has found no narrow keys.
 */
#ifndef MGREPL_DDL_PLAN_OWNED_KEYS_H
#define MGREPL_DDL_PLAN_OWNED_KEYS_H

#include "postgres.h"

#include "pg/ddl/plan/plan.h"

/* The roles (RoleSpec) of DROP OWNED or REASSIGN OWNED; NIL for any other statement */
extern List *mgrepl_ddl_former_owners(Node *parsetree);

/* Adds the keys within the current database.  Sets "wide" for objects that have no keys. */
extern bool mgrepl_ddl_take_owned_here(DdlPlan *plan, Node *parsetree);

/* Adds only the keys of large objects. */
extern bool mgrepl_ddl_take_owned_large_objects(DdlPlan *plan, Node *parsetree);

/* Adds the keys of the roles and of their databases. */
extern bool mgrepl_ddl_take_owned_elsewhere(DdlPlan *plan, Node *parsetree);

/* For a statement that can add or remove a dependency of any role, in any database */
extern void mgrepl_ddl_exclude_owned(DdlPlan *plan);

#endif							/* MGREPL_DDL_PLAN_OWNED_KEYS_H */
