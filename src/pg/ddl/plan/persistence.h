/*
 * pg/ddl/plan/persistence.h - UNLOGGED is ignored, with a notice.
 *
 * The table or sequence is created as a logged one, and is replicated like any other.  See
 * docs/decisions/0035 and 0142.
 */
#ifndef MGREPL_DDL_PLAN_PERSISTENCE_H
#define MGREPL_DDL_PLAN_PERSISTENCE_H

#include "postgres.h"

#include "nodes/plannodes.h"

/*
 * If the statement would make a table or sequence unlogged, replaces *pstmt and *sql with copies
 * that leave it logged.  Locations in the text do not change.  Call it on the origin, before the
 * statement is planned.
 */
extern void mgrepl_ddl_keep_logged(PlannedStmt **pstmt, const char **sql);

#endif							/* MGREPL_DDL_PLAN_PERSISTENCE_H */
