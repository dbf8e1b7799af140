/*
 * pg/sst/dump_expressions.h - the expressions of a dump are read into the trees that the donor holds.
 */
#ifndef MGREPL_DUMP_EXPRESSIONS_H
#define MGREPL_DUMP_EXPRESSIONS_H

#include "postgres.h"

#include "nodes/plannodes.h"

/* Does this session load a dump into a joiner? */
extern bool mgrepl_dump_is_loading(void);

/*
 * From the ProcessUtility hook, for top-level statements.  Returns the statement to execute.  In
 * a session that loads a dump into a joiner, also sets *loans, which the caller must pass to
 * mgrepl_dump_end_loans() after the statement.  Other sessions are not affected.
 */
extern PlannedStmt *mgrepl_dump_before_utility(PlannedStmt *pstmt, const char *text, List **loans);

#endif							/* MGREPL_DUMP_EXPRESSIONS_H */
