/*
 * pg/dump_expressions.h - the expressions of a dump are read into the trees that the donor holds.
 */
#ifndef MGREPL_DUMP_EXPRESSIONS_H
#define MGREPL_DUMP_EXPRESSIONS_H

#include "postgres.h"

#include "nodes/plannodes.h"

/* The statement to run for one that a client has sent: the same, unless this session loads a dump into a node that joins. */
extern PlannedStmt *mgrepl_dump_as_written(PlannedStmt *pstmt, const char *text);

#endif							/* MGREPL_DUMP_EXPRESSIONS_H */
