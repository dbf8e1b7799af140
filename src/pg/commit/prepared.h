/*
 * pg/commit/prepared.h - PREPARE TRANSACTION is done by every node, and any of them can end
 * what is prepared.
 *
 * The writeset of such a transaction goes the way of all others.  At its place in the
 * order each node prepares what it holds: rows, and
 * locks with them, wait in PostgreSQL's own prepared transaction.  COMMIT PREPARED and
 * ROLLBACK PREPARED take a place in the order as well, and each node ends its own.
 * (docs/decisions/0014)
 */
#ifndef MGREPL_PREPARED_H
#define MGREPL_PREPARED_H

#include "postgres.h"

#include "nodes/parsenodes.h"
#include "tcop/cmdtag.h"

#include "core/writeset.h"

/* From _PG_init: there must be room for what other nodes prepare. */
extern void mgrepl_prepared_install(void);

/* ---- in a session ---- */

/* Runs the statement if it is one of the three and concerns the cluster; false: PostgreSQL does. */
extern bool mgrepl_prepared_run(const TransactionStmt *stmt, bool top_level, QueryCompletion *qc);

/*
 * At COMMIT: does it stand for PREPARE TRANSACTION?  If so, says so in the writeset, or
 * raises what PostgreSQL would.
 */
extern bool mgrepl_prepared_capture(void);

/* Everything that certification will not look at is visible here: ERROR if the name is taken. */
extern void mgrepl_prepared_require_free(void);

/* In the turn: are the name and a slot still free? */
extern bool mgrepl_prepared_has_room(void);

/* Prepares the session's transaction, as mgrepl_transaction_prepare_at_commit() does. */
extern void mgrepl_prepared_own(void);

/* ---- in an applier ---- */

/* Notes what the open transaction is for.  defines: it holds statements. */
extern void mgrepl_prepared_apply(const mg_event *event, bool defines);

/* The name under which the open transaction is to be prepared, or NULL. */
extern const char *mgrepl_prepared_name(void);

/* Around PostgreSQL's part of preparing: for whom. */
extern void mgrepl_prepared_enter(void);
extern void mgrepl_prepared_leave(void);

/* With the turn: ends the prepared transaction that was noted.  False: none was. */
extern bool mgrepl_prepared_at_turn(void);

/* The transaction ends.  Neither allocates nor fails. */
extern void mgrepl_prepared_forget(void);

/*
 * Is it a prepared transaction that has this number?  Nothing that is applied has to
 * wait for one: the node where it was run had the same ones.
 */
extern bool mgrepl_prepared_is(TransactionId xid);

#endif							/* MGREPL_PREPARED_H */
