/*
 * pg/submit/retry.h - retries a statement that is a transaction by itself and loses against a
 * transaction of another node.
 *
 * Client backends run this code.  A statement is retried up to mgrepl.retry_autocommit times, and
 * its client gets the result of the last attempt.  An attempt is always rolled back before the next
 * one starts.  No statement is retried once a part of its result has been sent, or if it has had
 * an effect that outlives the rollback (pg/submit/retry_effects.h).  A statement that keeps losing
 * reserves its keys (pg/submit/retry_reserve.h).
 */
#ifndef MGREPL_RETRY_H
#define MGREPL_RETRY_H

#include "postgres.h"

#include "executor/execdesc.h"
#include "nodes/nodes.h"

#include "pg/submit/retry_effects.h"

/* From the ClientAuthentication hook: starts to filter the cancel requests of this session. */
extern void mgrepl_retry_start_session(void);

/*
 * Does the work of the ExecutorRun hook.  With "finish", it also does that of the ExecutorFinish
 * hook, which must then skip the query.
 */
typedef void (*MgRetryRun) (QueryDesc *query, void *arg, bool finish);

/*
 * From the ExecutorRun and ProcessUtility hooks: calls run().  If that is aborted for another node
 * and is the client's single statement, calls it again in a new transaction.  The contents of
 * *query are then those of a new execution.
 */
extern void mgrepl_retry_run_query(QueryDesc *query, MgRetryRun run, void *arg);
extern void mgrepl_retry_run_utility(const PlannedStmt *statement, bool top_level,
									 void (*run) (void *arg), void *arg);

/* Inside run(): is this the client's single statement, so that an error can lead to a retry? */
extern bool mgrepl_retry_is_attempt(const QueryDesc *query);

/* In ExecutorStart(): is this a retry of that statement, with the same relations as at first? */
extern bool mgrepl_retry_is_repetition(const QueryDesc *query);

/* Inside run(): is this a first attempt that can be retried at any point up to its commit? */
extern bool mgrepl_retry_is_assured(const QueryDesc *query);

/* Is this the only query of the client's statement, and not that of a function or a command? */
extern bool mgrepl_retry_is_clients_query(const QueryDesc *query);

/* From the ExecutorFinish hook: a function of the client's SELECT may have written. */
extern void mgrepl_retry_after_finish(void);

/*
 * From the transaction callback: calls commit().  If that raises 40001 and the transaction is one
 * statement, runs the statement again and commits it.  Then returns with a new transaction that has
 * done nothing, for PostgreSQL to commit.
 */
extern void mgrepl_retry_commit(void (*commit) (void));

/* Another statement of the client begins: the one before is no transaction by itself. */
extern void mgrepl_retry_forget(void);

/* The same before a utility statement, which may also leave something in the session. */
extern void mgrepl_retry_before_utility(const Node *parsetree);

/* At COMMIT and ABORT; the latter takes the transaction's cursors WITH HOLD along.  Neither allocates nor fails. */
extern void mgrepl_retry_xact_end(bool is_commit);

/* Returns true if that transaction was an earlier attempt at the statement that is running. */
extern bool mgrepl_retry_repeats(LocalTransactionId lxid);

/* ERROR 40001 if the statement runs again, and is about to read what a lost try, this transaction, has left in the session. */
extern void mgrepl_retry_refuse_lost(LocalTransactionId lxid);

#endif							/* MGREPL_RETRY_H */
