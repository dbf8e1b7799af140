/*
 * pg/conflict/beside_prepared.h - an applier whose turn it is never waits for a prepared
 * transaction of the cluster.
 *
 * The end of that transaction is behind the applier in the order, so the wait would not end.
 * The origin has run the writeset beside the same transaction, or has no key in common with
 * it.  But an applier locks more than the origin's session did: it reads what a foreign key
 * refers to, and definitions that the session had in its caches.  And what a prepared
 * transaction has only read has no key, and is not the same on all nodes.
 *
 * A prepared transaction does nothing, and cannot end while the applier has the turn.  So
 * where one of the two only reads a relation, or locks rows of it, the applier gets its
 * lock beside the other.  So it does to build an index that its origin has built beside writers,
 * or to drop one that REINDEX CONCURRENTLY has left here.  And so it gets SHARE UPDATE EXCLUSIVE, unless
 * the other has the table to itself: what needs no more changes no rows, and may have no key for the table.
 * Any other conflict is a difference between the nodes: the applier fails, and the members
 * compare how the writeset ended (decisions 0009 and 0014).
 *
 * A draft has no turn.  Where an applier would get its lock, the draft is canceled and this
 * node abstains from the trial.  In any other conflict the draft waits.
 *
 * A prepared transaction of another database can be ended by people: it is waited for.
 */
#ifndef MGREPL_BESIDE_PREPARED_H
#define MGREPL_BESIDE_PREPARED_H

#include "postgres.h"

#include "storage/lock.h"

#include "core/base.h"

/* Is this holder of a lock a prepared transaction? */
extern bool mgrepl_beside_prepared_is(VirtualTransactionId holder);

/* Does one keep others from locking this table in this mode? */
extern bool mgrepl_beside_prepared_is_locked(Oid relid, LOCKMODE mode);

/* The XID of one that does, or InvalidTransactionId. */
extern TransactionId mgrepl_beside_prepared_holder(Oid relid, LOCKMODE mode);

/*
 * In an applier that has to build or drop an index: locks the table in this mode, which keeps writers out, but for prepared ones.
 * True: there are some, and they stay until this transaction has ended.
 */
extern bool mgrepl_beside_prepared_lock_for_index(Oid relid, LOCKMODE mode);

/*
 * In the resolver: this applier works on `seqno` and waits for a lock, and no running
 * transaction is in its way.  Leaves garbage in the current memory context.
 */
extern void mgrepl_beside_prepared_resolve(int applier, int pid, mg_seqno seqno);

/* In an applier that was cancelled at `seqno`: was it for such a conflict?  True once for each. */
extern bool mgrepl_beside_prepared_failed(int applier, mg_seqno seqno);

#endif							/* MGREPL_BESIDE_PREPARED_H */
