/*
 * pg/ddl/plan/operator_keys.h - the key of a database's operators, casts and operator classes.
 *
 * An expression can use these objects without naming them, so they have one key together.  Almost
 * all DDL shares it.  The exception is a plain declaration of a function or type, which neither
 * analyzes nor evaluates an expression.  A transaction can therefore declare the function of an
 * operator, and then wait for the key, without blocking the key's holder (decision 0138).
 */
#ifndef MGREPL_DDL_PLAN_OPERATOR_KEYS_H
#define MGREPL_DDL_PLAN_OPERATOR_KEYS_H

#include "postgres.h"

#include "pg/ddl/plan/plan.h"

/* Does the key cover the objects of this type, or those in this catalog? */
extern bool mgrepl_ddl_is_operator_kind(ObjectType type);
extern bool mgrepl_ddl_is_operator_catalog(Oid catalog);

/* Excludes all DDL except plain declarations. */
extern void mgrepl_ddl_take_operators(DdlPlan *plan);

/* Shares the key, unless the statement is a plain declaration. */
extern void mgrepl_ddl_share_operators(DdlPlan *plan, const Node *parsetree);

#endif							/* MGREPL_DDL_PLAN_OPERATOR_KEYS_H */
