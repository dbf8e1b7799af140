/*
 * pg/hooks/unreplicated_writes.h - finds the statements that use an unreplicated database.
 *
 * They are refused if another node serves the database (pg/storage/served_database.h).  Otherwise a
 * session on a clustered node gets one WARNING, at the first statement that would have been
 * replicated in another database.  It gets none with mgrepl.replicate = off.
 */
#ifndef MGREPL_HOOKS_UNREPLICATED_WRITES_H
#define MGREPL_HOOKS_UNREPLICATED_WRITES_H

#include "postgres.h"

#include "nodes/plannodes.h"

/* Call before a plan runs. */
extern void mgrepl_unreplicated_before_plan(const PlannedStmt *plan);

/* Call before a utility statement that is not a part of another. */
extern void mgrepl_unreplicated_before_utility(const PlannedStmt *statement, const char *sql);

#endif							/* MGREPL_HOOKS_UNREPLICATED_WRITES_H */
