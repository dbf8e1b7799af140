/*
 * pg/util/session.h - the session of mgrepl's own workers: the same on every node,
 * whatever an administrator has set for the database, for a role or for the server.
 *
 * Why: a worker starts as a session of the replicated database, of the bootstrap
 * superuser.  Settings of that database and of that role (ALTER DATABASE, ALTER
 * ROLE ... SET) reach it like any other session, and those of postgresql.conf do
 * at each reload.  An applier has to carry out what another node has decided:
 * docs/internals/apply.md lists what could reach it, and what keeps each out.
 */
#ifndef MGREPL_SESSION_H
#define MGREPL_SESSION_H

#include "postgres.h"

/*
 * Before a worker connects: PostgreSQL does that in a transaction, which is subject to the limits
 * on time that an administrator has set for clients.
 */
extern void mgrepl_session_without_limits(void);

/*
 * Right after BackgroundWorkerInitializeConnection, in every worker that connects:
 * the session's user, and all settings that can change what a statement does, how a
 * value is read or written, or whether a transaction is allowed to go on.  They hold
 * for the life of the process, also over a reload.  Settings that change how fast
 * something is (memory, planner, I/O) and what is logged stay as they are, except for pgaudit's.
 */
extern void mgrepl_session_make_own(void);

/*
 * Changes a setting and its reset value until the process exits.  No rollback or reload undoes that,
 * so it raises an error outside a background worker.  For temporary changes, see pg/util/run_as.h.
 */
extern void mgrepl_session_override(const char *name, const char *value);

/*
 * What RESET search_path goes back to, and pg_settings says that it does: for the time of a
 * statement what it is at its origin; NULL: the worker's own value.  Raises no error.
 */
extern void mgrepl_session_reset_path(const char *value);

/* In an applier, in addition: rows are written as another node had them. */
extern void mgrepl_session_make_applier(void);

#endif							/* MGREPL_SESSION_H */
