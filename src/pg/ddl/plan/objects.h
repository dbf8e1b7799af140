/*
 * pg/ddl/plan/objects.h - the keys of the objects that a statement is about, with all that belongs
 * to them.
 */
#ifndef MGREPL_DDL_PLAN_OBJECTS_H
#define MGREPL_DDL_PLAN_OBJECTS_H

#include "postgres.h"

#include "nodes/pg_list.h"

#include "pg/ddl/plan/plan.h"

/* The statement cannot be replicated; `why` ends a sentence that begins with its name. */
extern void mgrepl_ddl_refuse(DdlPlan *plan, const char *why, const char *hint);

/*
 * Locks the temporary objects that a plan has met.  False: one has gone, by another session's
 * CASCADE. Its name may mean a permanent object now, so the statement needs a new plan.
 */
extern bool mgrepl_ddl_hold_temporary(const DdlPlan *plan);

/* The other ends of the foreign keys that this command drops, rebuilds or validates */
extern List *mgrepl_ddl_partners_touched(Oid relid, const AlterTableCmd *cmd);

/* Functions for the "plan" column of the table of statement types. */
extern void mgrepl_ddl_plan_create_function(DdlPlan *plan, Node *parsetree);
extern void mgrepl_ddl_plan_define(DdlPlan *plan, Node *parsetree);
extern void mgrepl_ddl_plan_operator_class(DdlPlan *plan, Node *parsetree);

#endif							/* MGREPL_DDL_PLAN_OBJECTS_H */
