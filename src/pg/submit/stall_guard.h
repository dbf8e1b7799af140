/*
 * pg/submit/stall_guard.h - refuses a change at which a majority of the members would wait.
 *
 * A member that cannot apply a writeset waits at it, and then applies nothing in any database.  The
 * members report the conditions that can cause this (pg/condition/store.h), and the origin acts if
 * more than half of the data weight has one, or waits already:
 *
 *	 unfit					Every change to that database would wait, so it is refused.
 *	 xid_limit				Every change would soon wait, so it is refused.  Messages need no XID.
 *	 volume_unavailable,	Only some changes would wait, so the transaction gets a trial
 *	 missing_files			(confirm.h), in which the members find out.
 *
 * Half of the weight is not enough, because one of two data nodes must not stop the other's writes.
 * Reports can be out of date.  A change that passes for that reason makes the members wait.
 *
 * These functions concern the current database, and need a transaction.  They take no lock unless
 * a member has reported one of these conditions.
 */
#ifndef MGREPL_SUBMIT_STALL_GUARD_H
#define MGREPL_SUBMIT_STALL_GUARD_H

#include "postgres.h"

/* Before a transaction is sent.  mgrepl.confirm = never disables the error for "unfit". */
extern void mgrepl_stall_guard_check_transaction(void);

/* Must a plain writeset be confirmed? */
extern bool mgrepl_stall_guard_needs_trial(void);

/* For a message that is applied in this database (message.h).  The second raises the error. */
extern bool mgrepl_stall_guard_permits_message(void);
extern void mgrepl_stall_guard_check_message(void);

/* Advice for a trial that this member has refused, or NULL if it has none of these conditions */
extern const char *mgrepl_stall_guard_hint(const char *node);

#endif							/* MGREPL_SUBMIT_STALL_GUARD_H */
