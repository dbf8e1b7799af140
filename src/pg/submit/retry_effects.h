/*
 * pg/submit/retry_effects.h - tracks the effects of a transaction that a rollback does not undo.
 *
 * A statement with such an effect must not be retried (pg/submit/retry.h).  These are writes to
 * foreign tables, files and programs, calls of dblink, session-level advisory locks, changes of
 * replication slots, DISCARD, DEALLOCATE of an older statement, and the use of a cursor WITH HOLD.
 */
#ifndef MGREPL_RETRY_EFFECTS_H
#define MGREPL_RETRY_EFFECTS_H

#include "postgres.h"

#include "nodes/nodes.h"

/* Declares that the current transaction has had an effect that must not happen twice. */
extern void mgrepl_retry_outlives(void);

/* Call before each utility statement. */
extern void mgrepl_retry_effects_note_utility(const Node *parsetree);

/* Call when the query of a cursor WITH HOLD ends, which is at the commit of its DECLARE. */
extern void mgrepl_retry_effects_note_cursor(const char *name);

/* Returns true if the current transaction has had such an effect. */
extern bool mgrepl_retry_effects_remain(void);

/* Call before the rollback for a retry: drops the statements that the transaction has prepared. */
extern void mgrepl_retry_effects_undo(void);

/* Call at commit and abort.  Neither allocates nor fails. */
extern void mgrepl_retry_effects_xact_end(bool is_commit);

#endif							/* MGREPL_RETRY_EFFECTS_H */
