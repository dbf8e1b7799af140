/*
 * pg/hooks/unreplicated_writes.h - warns about a write to a database that is not replicated.
 *
 * A session on a clustered node gets one WARNING, at the first statement that would have been
 * replicated in another database.  It gets none with mgrepl.replicate = off.
 */
#ifndef MGREPL_HOOKS_UNREPLICATED_WRITES_H
#define MGREPL_HOOKS_UNREPLICATED_WRITES_H

#include "postgres.h"

#include "nodes/plannodes.h"

/* Call before a plan with result relations runs. */
extern void mgrepl_unreplicated_before_plan(const PlannedStmt *plan);

/* Call before a utility statement that is not a part of another. */
extern void mgrepl_unreplicated_before_utility(const PlannedStmt *statement, const char *sql);

#endif							/* MGREPL_HOOKS_UNREPLICATED_WRITES_H */
