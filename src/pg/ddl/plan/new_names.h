/*
 * pg/ddl/plan/new_names.h - predicts the names of a statement's new indexes and sequences.
 *
 * A statement must lock these names.  If its plan has them, they need no request of their own after
 * the statement.  A wrong or missing prediction is safe, because mgrepl_ddl_cover_names() takes the
 * actual names.
 */
#ifndef MGREPL_DDL_PLAN_NEW_NAMES_H
#define MGREPL_DDL_PLAN_NEW_NAMES_H

#include "postgres.h"

#include "pg/ddl/plan/plan.h"

/* Adds their keys to a complete plan.  They are locked, but not reserved. */
extern void mgrepl_ddl_take_new_names(DdlPlan *plan, const Node *stmt);

#endif							/* MGREPL_DDL_PLAN_NEW_NAMES_H */
