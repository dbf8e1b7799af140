/*
 * pg/shortcut/plan_fields.h - visits the fields of a plan node that can run code.
 *
 * PostgreSQL has no walker for the expressions of a plan.  Test 920 compares this one with the
 * server's plannodes.h, and lists the fields that need no visit.
 */
#ifndef MGREPL_SHORTCUT_PLAN_FIELDS_H
#define MGREPL_SHORTCUT_PLAN_FIELDS_H

#include "postgres.h"

#include "nodes/plannodes.h"

/* Each callback returns true to end the visit. */
typedef struct MgPlanVisitor
{
	bool		(*on_expression) (Node *expression, void *arg); /* can be a list or NULL */
	bool		(*on_plan) (const Plan *input, void *arg);	/* can be NULL */
	bool		(*on_operator) (Oid opno, void *arg);	/* that sorts, groups or hashes rows */
	bool		(*on_unknown_node) (void *arg); /* its own fields are not visited */
} MgPlanVisitor;

/* Visits the node's inputs and expressions, without descending.  True if a callback ended that. */
extern bool mgrepl_plan_fields_visit(const Plan *plan, const MgPlanVisitor *visitor, void *arg);

#endif							/* MGREPL_SHORTCUT_PLAN_FIELDS_H */
