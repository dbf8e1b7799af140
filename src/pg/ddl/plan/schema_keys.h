/*
 * pg/ddl/plan/schema_keys.h - keys for statements about schemas, functions and types.
 *
 * Such a statement takes the name of its object, and those of the object's users (user_keys.h).
 * One about an operator, cast or operator class takes their common key (operator_keys.h).
 */
#ifndef MGREPL_DDL_PLAN_SCHEMA_KEYS_H
#define MGREPL_DDL_PLAN_SCHEMA_KEYS_H

#include "postgres.h"

#include "pg/ddl/plan/plan.h"

/* Adds the keys of such a statement.  Returns false if it is another one, or must stay wide. */
extern bool mgrepl_ddl_take_schema_objects(DdlPlan *plan, Node *parsetree);

/* Takes the users of the row types that a statement about a table or view changes. */
extern bool mgrepl_ddl_take_row_types(DdlPlan *plan, Node *parsetree);

#endif							/* MGREPL_DDL_PLAN_SCHEMA_KEYS_H */
