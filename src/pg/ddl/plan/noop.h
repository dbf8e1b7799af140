/*
 * pg/ddl/plan/noop.h - functions for the "is_noop" column of the table of statement types.
 *
 * Each returns true if the statement, by the present catalogs, would do nothing, usually because of
 * IF [NOT] EXISTS.  Such a statement is not replicated.  The functions take no locks.
 */
#ifndef MGREPL_DDL_PLAN_NOOP_H
#define MGREPL_DDL_PLAN_NOOP_H

#include "postgres.h"

#include "nodes/nodes.h"

extern bool mgrepl_ddl_noop_drop(Node *parsetree);
extern bool mgrepl_ddl_noop_drop_database(Node *parsetree);
extern bool mgrepl_ddl_noop_alter_table(Node *parsetree);
extern bool mgrepl_ddl_noop_create_table(Node *parsetree);
extern bool mgrepl_ddl_noop_create_table_as(Node *parsetree);
extern bool mgrepl_ddl_noop_create_sequence(Node *parsetree);
extern bool mgrepl_ddl_noop_create_statistics(Node *parsetree);
extern bool mgrepl_ddl_noop_create_schema(Node *parsetree);
extern bool mgrepl_ddl_noop_create_extension(Node *parsetree);
extern bool mgrepl_ddl_noop_create_index(Node *parsetree);
extern bool mgrepl_ddl_noop_reassign_owned(Node *parsetree);

#endif							/* MGREPL_DDL_PLAN_NOOP_H */
