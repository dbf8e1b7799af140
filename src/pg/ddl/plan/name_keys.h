/*
 * pg/ddl/plan/name_keys.h - keys for single names, so that unrelated DDL can run concurrently.
 *
 * A statement takes the names of the relations, types and functions that it creates, changes or
 * drops, and shares those that it mentions.  A statement that is not planned by name takes whole
 * schemas instead, but still shares the names that it mentions in other schemas.
 */
#ifndef MGREPL_DDL_PLAN_NAME_KEYS_H
#define MGREPL_DDL_PLAN_NAME_KEYS_H

#include "postgres.h"

#include "pg/ddl/plan/plan.h"

/* Sets "queues" and "by_name" in an empty plan. */
extern void mgrepl_ddl_choose_granularity(DdlPlan *plan);

/* The statement creates, changes or drops this relation. */
extern void mgrepl_ddl_take_name_of(DdlPlan *plan, Oid relid);

/* Shares the names of the existing objects that the statement's text mentions. */
extern void mgrepl_ddl_share_mentioned(DdlPlan *plan, Node *parsetree);

/* After the plan function: clears "wide" and adds keys, if names describe all that changes. */
extern void mgrepl_ddl_narrow(DdlPlan *plan, Node *parsetree);

/* The statement has run.  Decides whether the rest of the transaction is planned by name. */
extern void mgrepl_ddl_review_granularity(const DdlPlan *plan);

/* Returns to name keys if the aborted subtransaction caused the change to schema keys. */
extern void mgrepl_ddl_roll_back_granularity(SubTransactionId from);

#endif							/* MGREPL_DDL_PLAN_NAME_KEYS_H */
