/*
 * pg/lock/cluster_locks.h - mgrepl.cluster_locks: locks that the cluster is asked for when they
 * are taken.
 *
 * Other nodes learn of a lock at the COMMIT of a transaction that writes (pg/lock/locks.h).
 * That guards what is in the database.  It does not guard what a program does elsewhere
 * while it holds the lock: two nodes may send the same mail.  With the setting on, a
 * lock is reserved in the cluster's order before it is taken here, as the keys of a
 * statement are (pg/submit/reservation.h), and ends with the transaction:
 *
 *	 SELECT ... FOR UPDATE and its kin	the row's key.  SKIP LOCKED passes over rows that
 *										another node has locked, NOWAIT fails on them
 *	 LOCK TABLE							the table's key, from SHARE UPDATE EXCLUSIVE on; also with
 *										the setting off, behind a change of definitions
 *	 pg_advisory_xact_lock() and kin	a key of its own
 *
 * Each of them costs a round trip, a row that is locked already none.  Locks of a session
 * (pg_advisory_lock()) outlive transactions, and stay on their node.
 *
 * In transparent mode, the lock service takes the place of these reservations.
 */
#ifndef MGREPL_CLUSTER_LOCKS_H
#define MGREPL_CLUSTER_LOCKS_H

#include "postgres.h"

#include "nodes/execnodes.h"
#include "nodes/parsenodes.h"

/*
 * Are this session's locks those of the cluster?  False in an applier, and where
 * nothing is replicated.
 */
extern bool mgrepl_cluster_locks_apply(void);

/* Before each query: an error if the session may have lost a lock that it holds in the cluster. */
extern void mgrepl_cluster_locks_check(void);

/*
 * What the node does by its own function `lock_rows`, with each row reserved before if that applies.
 * In transparent mode, SKIP LOCKED passes over outdated rows without asking the cluster.  It
 * asks for the first free one of the others (first_free.h).
 */
extern TupleTableSlot *mgrepl_cluster_locks_next(LockRowsState *state, ExecProcNodeMtd lock_rows);

/* Reserves a row that is about to be locked without a LockRows node, if that applies.  May wait. */
extern void mgrepl_cluster_locks_reserve_row(Relation rel, ItemPointerData tid, LockTupleMode mode);

/*
 * Around LOCK TABLE: reserves the tables that it names, and afterwards those that it
 * has found below them.
 */
extern void mgrepl_cluster_locks_before(const LockStmt *stmt);
extern void mgrepl_cluster_locks_after(const LockStmt *stmt);

#endif							/* MGREPL_CLUSTER_LOCKS_H */
