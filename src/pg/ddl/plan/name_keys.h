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

/* Takes a relation, function, type, or a schema's own row.  Returns false if it cannot. */
extern bool mgrepl_ddl_take_object(DdlPlan *plan, const ObjectAddress *object);

/* The unqualified name of a function, type or schema.  NULL for other or vanished objects. */
extern char *mgrepl_ddl_name_of_object(const ObjectAddress *object);

/* Can the statement create an object that gets default privileges? */
extern bool mgrepl_ddl_may_create(Node *parsetree);

/* Adds the key of the default privileges in this schema. */
extern void mgrepl_ddl_add_schema_defaults(DdlPlan *plan, const char *schema,
										   mg_key_strength strength);

/* Shares the names of the existing objects that the statement's text mentions. */
extern void mgrepl_ddl_share_mentioned(DdlPlan *plan, Node *parsetree);

/* Adds the keys of a statement about relations.  Returns false if it stays wide. */
extern bool mgrepl_ddl_take_by_name(DdlPlan *plan, Node *stmt);

/* Takes the name that CREATE INDEX specifies. */
extern void mgrepl_ddl_take_index_name(DdlPlan *plan, const IndexStmt *stmt);

/* The statement has run.  Decides whether the rest of the transaction is planned by name. */
extern void mgrepl_ddl_review_granularity(const DdlPlan *plan);

/* Returns to name keys if the aborted subtransaction caused the change to schema keys. */
extern void mgrepl_ddl_roll_back_granularity(SubTransactionId from);

#endif							/* MGREPL_DDL_PLAN_NAME_KEYS_H */
