/*
 * pg/groups/query.h - runs SQL in a node group, as the role of its PUBLIC user mapping.
 *
 * The SQL may have several statements, and runs with search_path = pg_catalog.  The result holds
 * the rows of the last one: a List of Lists of C strings, with NULL for a null value.  Errors keep
 * their fields.  These functions need a transaction and check no privileges.
 */
#ifndef MGREPL_GROUPS_QUERY_H
#define MGREPL_GROUPS_QUERY_H

#include "postgres.h"

#include "fmgr.h"
#include "nodes/pg_list.h"

/* Is this foreign server a node group? */
extern bool mgrepl_is_group(Oid server);

/* In the session's transaction and savepoint.  "writes" includes locks that the commit needs. */
extern List *mgrepl_group_query(const char *group, const char *sql, bool writes);

/*
 * On a separate connection, in autocommit, for at most 30 seconds.  With "all_members", returns
 * the rows of each usable member, and fails only if there is none.
 */
extern List *mgrepl_group_query_apart(const char *group, const char *sql, bool all_members);

/* Makes such rows the result of a function that returns SETOF text[]. */
extern Datum mgrepl_return_rows(FunctionCallInfo fcinfo, List *rows);

#endif							/* MGREPL_GROUPS_QUERY_H */
