/*
 * pg/hooks/not_preloaded.h - sessions of a member that was started without the library.
 *
 * Such a server receives no writesets, so its data is stale.  PostgreSQL loads the library in each
 * session (pg/config/preload.h), which then behaves as on a node outside the primary component: it
 * reports a standby, and reads no user data unless mgrepl.dirty_reads is on.  Its transactions are
 * read-only by default.  Catalogs and ALTER SYSTEM remain available.
 *
 * There is no shared memory of mgrepl here, and its settings are placeholders.
 */
#ifndef MGREPL_HOOKS_NOT_PRELOADED_H
#define MGREPL_HOOKS_NOT_PRELOADED_H

#include "postgres.h"

#include "nodes/plannodes.h"

/* From _PG_init in a session.  Returns true if it is such a session, and makes it read-only. */
extern bool mgrepl_not_preloaded_start_session(void);

/* These raise 55000 if the plan, utility statement or function would access user data. */
extern void mgrepl_not_preloaded_check_plan(const PlannedStmt *plan);
extern void mgrepl_not_preloaded_check_utility(const Node *statement);
extern void mgrepl_not_preloaded_check_function(Oid function);

#endif							/* MGREPL_HOOKS_NOT_PRELOADED_H */
