/*
 * pg/ddl/concurrent/errand.h - between two steps of a statement (pg/ddl/concurrent/steps.h) every node has
 * something to do beside its clients, and the next step waits until all have done it.
 *
 * The node that runs the statement does its part itself, and asks the others
 * (pg/submit/ask.h); there it is done by a process of its own (pg/ddl/errand_do.c).  One that is
 * out of the flow (DONOR) serves clients, too, and is waited for: if it had to build an
 * index in the order, what is prepared would be in the way, whose end comes behind that.
 * A node that is not heard, or has begun anew, meets the next step without: that says what
 * happens then.
 */
#ifndef MGREPL_ERRAND_H
#define MGREPL_ERRAND_H

#include "postgres.h"

#include "pg/submit/ask.h"

/*
 * In a transaction that has done nothing: asks all others to build this index, or to wait
 * for all that use this table.  A session has one such question at a time.  If it fails
 * before all have answered, the others are told to stop.
 */
extern void mgrepl_errand_ask(MgQuestionKind kind, const char *schema, const char *name);

/* From the transaction callback on ABORT.  Neither allocates nor fails. */
extern void mgrepl_errand_forget(void);

/* Until all others have done it, in a transaction without a snapshot.  ERROR if one has failed. */
extern void mgrepl_errand_wait(void);

/* Waits for the end of all transactions, on all nodes, that have used this table until now.  Ends in another transaction. */
extern void mgrepl_errand_wait_for_users(Oid relid);

/* The same for the transactions of this node alone. */
extern void mgrepl_errand_wait_here(Oid relid);

/* True if there is none: that is as good as the wait. */
extern bool mgrepl_errand_finds_no_users(Oid relid);

/* That transaction has changed an index last, which is invalid.  Has this node waited for the users of its table since? */
extern bool mgrepl_errand_has_waited(TransactionId behind);

#endif							/* MGREPL_ERRAND_H */
