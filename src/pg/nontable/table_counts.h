/*
 * pg/nontable/table_counts.h - what PostgreSQL counts of the rows of tables (pg_stat_all_tables),
 * where things are done in another way here.
 *
 * Prepared transactions.  On one server the rows that a transaction has written are counted when it ends, and so
 * are those that are alive and dead then, by which autovacuum goes.  Here the session
 * may roll its work back, and an applier does it again (pg/commit/prepared.h): the former would
 * count all of it as dead, the latter only what is left of it in the end.  So appliers
 * count nothing of their own, and the session's counts travel in the writeset:
 * PostgreSQL keeps them with what is prepared, and adds them at its end.
 */
#ifndef MGREPL_TABLE_COUNTS_H
#define MGREPL_TABLE_COUNTS_H

#include "postgres.h"

#include "core/buf.h"

/*
 * A statement that drops tables has been run in a subtransaction, which ends well:
 * nothing is counted of their rows from now on, as if there had been none.
 */
extern void mgrepl_table_counts_dropped(void);

/* ---- prepared transactions: in a session ---- */

/* At PREPARE TRANSACTION: the present transaction's counts become part of its writeset. */
extern void mgrepl_table_counts_capture(void);

/* It is certified: what travels is not counted here, as rolled back, when the session gives its work up. */
extern void mgrepl_table_counts_hand_over(void);

/* ---- and in an applier ---- */

/* The open transaction is to be prepared: until its end nothing is counted. */
extern void mgrepl_table_counts_begin(void);

/* Behind the kind of a message: notes them if it has some.  The writeset stays where it is until the transaction ends. */
extern void mgrepl_table_counts_note(mg_reader *r);

/* Before PostgreSQL prepares it: what was noted is what it has counted. */
extern void mgrepl_table_counts_take(void);

/* A prepared transaction has ended, in no transaction: others see its counts from now on. */
extern void mgrepl_table_counts_report(void);

#endif							/* MGREPL_TABLE_COUNTS_H */
