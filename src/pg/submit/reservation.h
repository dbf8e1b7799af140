/*
 * pg/submit/reservation.h - keys that a transaction of this session has reserved in the whole
 * cluster before its COMMIT: of definitions that it changes, or of what it has locked.
 * What others have reserved is in pg/submit/reserved.h.
 *
 * Keys belong to the subtransaction that reserved them, as locks do.  A rollback changes
 * MgSlot.reserved_trx, so read that field only after mgrepl_handover_wait_for_slot().
 */
#ifndef MGREPL_RESERVATION_H
#define MGREPL_RESERVATION_H

#include "postgres.h"

#include "core/writeset.h"

/*
 * Reserves these keys for this transaction all over the cluster, as far as it has
 * not reserved them already, and returns once every earlier writeset is committed
 * here.  Released by this transaction's own writeset, or by its abort.  ERROR
 * 40001 if another member holds one of them, 55P03 after lock_timeout.  defines: it keeps more
 * from others than tables that are locked anyway, and may not stand still for long.
 */
extern void mgrepl_reservation_make(const mg_key *keys, uint32 n, bool defines);

/*
 * Call this before a statement reserves its keys.  If it has locked them in the lock service, the
 * default idle timeouts do not apply to the transaction (pg/conflict/standstill.h).
 */
extern void mgrepl_reservation_set_queued(bool queued);

/*
 * The same for a lock, not a definition (pg/lock/cluster_locks.h).  Unless it is to wait,
 * false if another node has reserved one of these keys, or waits for it.  ERROR 54000 above
 * MG_CLUSTER_LOCKS_MAX, unless the transaction changes definitions, too.  A call counts as one
 * lock if its last key is new.
 */
extern bool mgrepl_reservation_lock(const mg_key *keys, uint32 n, bool wait);

/* Would it be false for this key, as far as this node knows? */
extern bool mgrepl_reservation_would_wait(mg_key key);

/* Has this transaction reserved a lock? */
extern bool mgrepl_reservation_has_locks(void);

#define MG_CLUSTER_LOCKS_MAX	1000	/* of a transaction; all nodes keep them in memory */

/*
 * Waits until this node has committed all that it has received, and all that is visible on any
 * node.  ERROR 55P03 after `timeout_ms`, which is lock_timeout or 0 for none.
 */
extern void mgrepl_reservation_catch_up(int timeout_ms);

/* The same for all that is ordered, including votes and abandoned commits.  Uses up a seqno. */
extern void mgrepl_reservation_barrier(int timeout_ms);

/*
 * lock_timeout for a wait for this node.  A statement that tries briefly for its tables lowers
 * PostgreSQL's variable, and keeps the session's value here meanwhile (else -1): a try that ended
 * because the node is behind would be repeated for ever.
 */
extern int	mgrepl_lock_timeout_of_session;
extern int	mgrepl_reservation_lock_timeout(void);

/* mgrepl.ddl_wait_timeout for the waits of transparent DDL: 0 unless it is set explicitly */
extern int	mgrepl_ddl_wait_limit_ms(void);

/* Everything ordered up to there is committed here, and visible to the next statement. */
extern void mgrepl_reservation_wait_committed(uint64 seqno);

/* Before keys are sent that are reserved, or by a transaction that has a reservation: the node must not be far behind. */
extern void mgrepl_reservation_wait_to_ask(void);

/* Has this transaction reserved anything? */
extern bool mgrepl_reservation_exists(void);

/* ... this key, or a stronger one? */
extern bool mgrepl_reservation_has(mg_key key);

/* ... how many keys? */
extern uint32 mgrepl_reservation_size(void);

/* ... and definitions among it? */
extern bool mgrepl_reservation_defines(void);

/* ... or the keys of any statement, not only locks?  The end of prepared definitions waits for these. */
extern bool mgrepl_reservation_for_statement(void);

/* Gives the reservation back before the transaction ends, if there is one; it may reserve again. */
extern void mgrepl_reservation_release(void);

/* Releases the keys of an aborted subtransaction.  Neither waits, allocates nor fails. */
extern void mgrepl_reservation_roll_back(SubTransactionId from);

/*
 * When this node was out of the cluster for a moment, its reservations ended.  What
 * others have done since then need not have met a lock of this transaction: a
 * function that its view calls may be gone, or a lock that it has in the whole cluster
 * is somebody else's.
 * ERROR 40001 if that has happened.
 */
extern void mgrepl_reservation_require(void);

/*
 * A transaction that has locked something in the cluster and written nothing.  This node
 * may have stood still, and others may have taken the locks since: only the order tells
 * that they were held until now.
 */
extern void mgrepl_reservation_confirm(void);

/* The transaction's own writeset releases it. */
extern void mgrepl_reservation_was_sent(void);

#endif							/* MGREPL_RESERVATION_H */
