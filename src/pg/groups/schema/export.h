/*
 * pg/groups/schema/export.h - makes pg_dump write sharded tables as ordinary ones.
 *
 * Such a dump has nothing of mgrepl, so a plain server loads it.  With mgrepl.allow_partial_dump,
 * pg_dump instead sees the query cluster as it is, unless it has the option --include-foreign-data.
 */
#ifndef MGREPL_GROUPS_SCHEMA_EXPORT_H
#define MGREPL_GROUPS_SCHEMA_EXPORT_H

#include "postgres.h"

#include "nodes/parsenodes.h"
#include "nodes/plannodes.h"

/* From the planner hook.  Modifies pg_dump's queries of the catalogs in place. */
extern void mgrepl_export_before_plan(Query *query, const char *text);

/* Stops a pg_dump that would silently omit the rows. */
extern void mgrepl_export_check_utility(const Node *stmt);

/* Surrounds the server's execution of COPY or DECLARE.  Lets any client COPY a sharded table TO. */
extern void mgrepl_export_run(PlannedStmt **statement, void (*run) (void *arg), void *arg);

#endif							/* MGREPL_GROUPS_SCHEMA_EXPORT_H */
