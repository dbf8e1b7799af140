/*
 * pg/groups/deparse.h - turns a query or an expression into SQL that means the same in a group.
 */
#ifndef MGREPL_GROUPS_DEPARSE_H
#define MGREPL_GROUPS_DEPARSE_H

#include "postgres.h"

#include "nodes/execnodes.h"
#include "nodes/parsenodes.h"

/*
 * Returns NULL if a group cannot run the query.  Expressions that need this session and no row,
 * such as parameters and now(), become $1, $2, ... and are returned in *values.  If "state" is
 * given, they are evaluated and become literals instead.  The query is not modified.
 */
extern char *mgrepl_deparse_query(Query *query, PlanState *state, List **values);

/* The same for a SELECT on single shards.  The caller defines each table's alias in a WITH list. */
extern char *mgrepl_deparse_for_shards(Query *query, List **values);
extern char *mgrepl_deparse_shard_alias(Oid table);

/*
 * The same for an expression that the planner has prepared for a scan.  "table" is the position of
 * shard "relid" in the range table.  The columns of other tables also become parameters.  On
 * success, the parameters are appended to *values.
 */
extern char *mgrepl_deparse_expression(Expr *expression, Oid relid, Index table, List **values);

/* Returns CASE WHEN all conditions THEN expression END. */
extern Expr *mgrepl_deparse_only_if(List *conditions, Expr *expression);

/* Evaluates one of the parameters. */
extern Const *mgrepl_deparse_value(Expr *value, PlanState *state);

/* Makes SQL and values independent of the session, in a block of pg/util/run_as.h. */
extern void mgrepl_deparse_fix_settings(void);

/* The relation's qualified and quoted name. */
extern char *mgrepl_deparse_name(Oid relid);

/* The relation's column names, each after "prefix".  Their numbers are returned in *numbers. */
extern char *mgrepl_deparse_columns(Oid relid, const char *prefix, List **numbers);

#endif							/* MGREPL_GROUPS_DEPARSE_H */
