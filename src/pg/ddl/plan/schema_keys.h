/*
 * pg/ddl/plan/schema_keys.h - keys for statements about schemas, and about existing functions and
 * types.
 *
 * Other DDL can use such an object without mentioning it: a table rewrite calls the functions of
 * the table's indexes.  A change therefore also takes the names of the object's users.  It stays
 * wide if a user has no name key, or if the body of a function mentions the object.
 */
#ifndef MGREPL_DDL_PLAN_SCHEMA_KEYS_H
#define MGREPL_DDL_PLAN_SCHEMA_KEYS_H

#include "postgres.h"

#include "pg/ddl/plan/plan.h"

/* Adds the keys of such a statement.  Returns false if it is another one, or must stay wide. */
extern bool mgrepl_ddl_take_schema_objects(DdlPlan *plan, Node *parsetree);

#endif							/* MGREPL_DDL_PLAN_SCHEMA_KEYS_H */
