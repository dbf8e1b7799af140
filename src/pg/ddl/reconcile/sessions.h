/*
 * pg/ddl/reconcile/sessions.h - sessions whose temporary objects are in the way of another node's
 * statement.
 */
#ifndef MGREPL_DDL_RECONCILE_SESSIONS_H
#define MGREPL_DDL_RECONCILE_SESSIONS_H

#include "postgres.h"

#include "nodes/parsenodes.h"

#include "pg/ddl/reconcile/remedy.h"

/*
 * Applier, behind this error: ends the sessions whose temporary objects may be in the statement's
 * way.  True: it is worth another try.
 */
extern bool mgrepl_ddl_end_sessions(MgFailure *failure);

/* Likewise for temporary objects that no session has any more. */
extern bool mgrepl_ddl_remove_fileless(MgFailure *failure);

/* How often this process has told a session to end for its temporary objects. */
extern uint64 mgrepl_ddl_sessions_ended;

/*
 * Applier: ERROR 40P01 if its transaction has a lock on a session's temporary object.  That session
 * is ended.
 */
extern void mgrepl_ddl_end_sessions_before_prepare(void);

/* Session: waits while an applier ends such sessions, no longer than lock_timeout. */
extern void mgrepl_ddl_wait_to_make_temporary(void);

/*
 * Call before replicated DDL drops an object other than a relation, while its schema is known.
 */
extern void mgrepl_ddl_note_dropped(Oid class, Oid oid);

#endif							/* MGREPL_DDL_RECONCILE_SESSIONS_H */
