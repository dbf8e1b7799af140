/*
 * pg/submit/retry_reserve.h - lets a retried statement that keeps losing reserve its keys.
 *
 * A long statement over frequently updated rows would lose every attempt, and so could a short one
 * on a distant node.  After several losses, an attempt therefore starts with a reservation
 * (pg/submit/reservation.h).  Conflicting writers on other nodes then wait until it has committed.
 *
 * They are not starved.  A statement reserves only after others have won against it, and it joins
 * the queue of the keys.  Its reservation is also given up if it has to wait for something else,
 * such as a transaction that in turn waits for the reservation.
 */
#ifndef MGREPL_RETRY_RESERVE_H
#define MGREPL_RETRY_RESERVE_H

#include "postgres.h"

#include "nodes/pg_list.h"

/*
 * Call before a lost attempt is rolled back.  "losses" counts the lost attempts of the statement,
 * including this one.  Unless "may_reserve" is true, the next attempt reserves nothing.
 */
extern void mgrepl_retry_reserve_note_loss(int losses, bool may_reserve);

/*
 * Call at the start of the next attempt's transaction.  May wait for other reservations, with the
 * limits and errors of mgrepl_reservation_lock().  The reservation ends with the transaction.
 */
extern void mgrepl_retry_reserve_begin(void);

/* Call when a wait must no longer abort the attempt.  Neither allocates nor fails. */
extern void mgrepl_retry_reserve_end(void);

/* Returns true between those two calls, if the attempt has reserved keys. */
extern bool mgrepl_retry_reserve_is_held(void);

/* Returns true if the transaction has locked a table in order to write or lock its rows. */
extern bool mgrepl_retry_reserve_locks_rows(void);

/* Returns the OIDs of those tables, and of the other relations with such a lock. */
extern List *mgrepl_retry_reserve_locked_relations(void);

/* In the resolver, at least twice a second: aborts attempts that wait with their reservation. */
extern void mgrepl_retry_reserve_abort_blocked(void);

#endif							/* MGREPL_RETRY_RESERVE_H */
