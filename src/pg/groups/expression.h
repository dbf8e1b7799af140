/*
 * pg/groups/expression.h - builds expression trees from SQL templates.
 */
#ifndef MGREPL_GROUPS_EXPRESSION_H
#define MGREPL_GROUPS_EXPRESSION_H

#include "postgres.h"

#include "nodes/pg_list.h"

/*
 * Returns the tree of an expression in which $1, $2, ... stand for the trees in "arguments".  Names
 * refer to built-in objects.  The expression may contain aggregates, but no subquery.
 */
extern Node *mgrepl_expression(const char *sql, List *arguments);

/* Gives a value a binary-compatible type, such as a domain or its base type, without any check. */
extern Node *mgrepl_expression_relabel(Node *value, Oid type, int32 typmod);

#endif							/* MGREPL_GROUPS_EXPRESSION_H */
