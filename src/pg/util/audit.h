/*
 * pg/util/audit.h - keeps work that no client has asked for out of pgaudit's log.
 *
 * pgaudit logs every query that passes the executor's hooks.  These functions turn its settings
 * off for a moment, so they need a transaction.  They do nothing if pgaudit is not configured.
 * Background workers have it off for good (pg/util/session.h).
 *
 * Test: test/extensions/857_pgaudit.pl.
 */
#ifndef MGREPL_UTIL_AUDIT_H
#define MGREPL_UTIL_AUDIT_H

#include "postgres.h"

#include "fmgr.h"

/*
 * Call in a block of pg/util/run_as.h.  Nothing is audited until its end, so the block must run no
 * user's code that a single server would audit.
 */
extern void mgrepl_audit_omit(void);

/* Use this for pg_get_ruledef(), which reads pg_rewrite with a query. */
extern Datum mgrepl_unaudited_ruledef(PG_FUNCTION_ARGS);

/*
 * Omits the entry for a retried query, which the first attempt has written.  Call "begin" before
 * the executor starts, and "end" after each check of privileges, which is where pgaudit writes it.
 * The queries of functions are thus audited in every attempt.  An error between the two calls must
 * roll the whole transaction back.
 */
extern void mgrepl_audit_begin_repetition(void);
extern void mgrepl_audit_end_repetition(void);

#endif							/* MGREPL_UTIL_AUDIT_H */
