/*
 * pg/commit/secure.h - decides a transaction's conflicts before its writeset is submitted.
 *
 * A foreign data wrapper commits on its server before the cluster certifies the writeset, and that
 * cannot be undone.  So such a transaction first reserves its keys.  It loses any conflict during
 * that round trip, and afterwards conflicting transactions on other nodes wait for it.
 */
#ifndef MGREPL_COMMIT_SECURE_H
#define MGREPL_COMMIT_SECURE_H

/*
 * Call at COMMIT, with the writeset closed.  Raises 40001 for a conflict, and has the other waits
 * and errors of mgrepl_reservation_lock().  The writeset or an abort ends the reservation.
 */
extern void mgrepl_secure_writeset(void);

#endif							/* MGREPL_COMMIT_SECURE_H */
