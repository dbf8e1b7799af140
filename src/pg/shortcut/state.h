/*
 * pg/shortcut/state.h - the state of a client's statement: what it has waited for, and what it has
 * skipped.
 *
 * The state belongs to the top-level transaction, and a rollback to a savepoint does not change it.
 * It changes only through the table in state.c.  docs/internals/architecture.md shows the paths.
 */
#ifndef MGREPL_SHORTCUT_STATE_H
#define MGREPL_SHORTCUT_STATE_H

#include "postgres.h"

/* The order matters to mgrepl_statement_has_read() and mgrepl_statement_has_waited(). */
typedef enum MgStatementState
{
	MG_STMT_NEW = 0,			/* the transaction has read nothing */
	MG_STMT_TOO_EARLY,			/* it keeps a snapshot for which the node could not wait */
	MG_STMT_READING,			/* it reads without a wait, because none was requested */
	MG_STMT_TOO_LATE,			/* ... and was warned that a later request has no effect */
	MG_STMT_CURRENT,			/* it has waited or used a lease, and it locks its rows */

	/* Only a transaction that consists of one statement reaches the remaining states. */
	MG_STMT_KNOWN_TEXT,			/* it has skipped the wait, and its plan is not yet examined */
	MG_STMT_ELIGIBLE,			/* it may skip row locks, but has not reached a row yet */
	MG_STMT_UNLOCKED,			/* it has skipped row locks */
	MG_STMT_STALE,				/* it skips both the wait and row locks */
	MG_STMT_GAVE_UP,			/* it must run again, with locks */
	MG_STMT_GAVE_UP_STALE		/* it must run again, with locks and after a wait */
} MgStatementState;

typedef enum MgStatementEvent
{
	MG_ON_READ = 0,				/* the transaction reads, with or without a wait */
	MG_ON_EARLY_SNAPSHOT,		/* it takes its only snapshot while the node is not current */
	MG_ON_LATE_REQUEST,			/* mgrepl.sync_wait is enabled after that snapshot */
	MG_ON_WAIT,					/* it waits for current data, or a lease replaces that wait */
	MG_ON_MISSED_WAIT,			/* it needs a wait that it has not had */
	MG_ON_KNOWN_TEXT,			/* its text permits it to skip the wait */
	MG_ON_SUITABLE_PLAN,		/* its plan permits it to skip row locks */
	MG_ON_SKIPPED_LOCK,			/* it uses a row without a lock */
	MG_ON_NEED_FOR_LOCKS		/* it reaches something that a shortcut does not cover */
} MgStatementEvent;

/* Never fails. */
extern MgStatementState mgrepl_statement_state(void);

/*
 * Changes the state, unless the table has no row for this event.  If the statement gives up, raises
 * a final error (pg/node/final_error.h), which pg/submit/retry.c answers with another attempt.
 */
extern void mgrepl_statement_shift(MgStatementEvent event);

static inline bool
mgrepl_statement_has_read(void)
{
	return mgrepl_statement_state() >= MG_STMT_READING;
}

/* Also true if a shortcut has replaced the wait, or if the wait was abandoned. */
static inline bool
mgrepl_statement_has_waited(void)
{
	return mgrepl_statement_state() >= MG_STMT_CURRENT;
}

/* Does the statement only note the keys that it would lock? */
extern bool mgrepl_statement_skips_locks(void);

/* Has it skipped anything, so that its result counts only if it commits? */
extern bool mgrepl_statement_took_shortcut(void);

/* Has it skipped the wait for current data? */
extern bool mgrepl_statement_is_stale(void);

#endif							/* MGREPL_SHORTCUT_STATE_H */
