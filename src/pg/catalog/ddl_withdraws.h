/*
 * pg/catalog/ddl_withdraws.h - statements that take something away from running transactions,
 * without a lock that would wait for them.
 *
 * The functions read only the parse tree, so they also return true for some harmless statements.
 */
#ifndef MGREPL_DDL_WITHDRAWS_H
#define MGREPL_DDL_WITHDRAWS_H

#include "postgres.h"

#include "nodes/nodes.h"

/* Can a role lose access to an object or to some of its rows? */
extern bool mgrepl_ddl_withdraws_privileges(const Node *stmt);

/* Can the values that a node has allocated from a sequence become invalid? */
extern bool mgrepl_ddl_withdraws_values(const Node *stmt);

#endif							/* MGREPL_DDL_WITHDRAWS_H */
