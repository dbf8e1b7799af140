/*
 * pg/patch/copy_from.h - runs COPY FROM with other column defaults.
 *
 * COPY evaluates defaults without the planner, and has no hook between its preparation and its
 * first row.  This module therefore repeats the steps and privilege checks of DoCopy(), and
 * modifies the private state that BeginCopyFrom() returns.  test/server-diff shows when a release
 * of PostgreSQL changes DoCopy().
 *
 * Probe: copy_from.
 */
#ifndef MGREPL_PATCH_COPY_FROM_H
#define MGREPL_PATCH_COPY_FROM_H

#include "postgres.h"

#include "commands/copy.h"

/* Returns the expression for a column (counted from 0), or NULL to keep its default. */
typedef Expr *(*MgCopyDefaultOf) (Relation table, int column);

/* Prepares the statement.  The caller then runs CopyFrom() and mgrepl_copy_from_end(). */
extern CopyFromState mgrepl_copy_from_begin(const CopyStmt *stmt, const char *text,
											MgCopyDefaultOf default_of);
extern void mgrepl_copy_from_end(CopyFromState copy);

#endif							/* MGREPL_PATCH_COPY_FROM_H */
