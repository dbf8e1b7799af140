/*
 * pg/lock/advisory_locks.h - extends advisory locks to the cluster.
 *
 * In transparent mode, all of them come from the lock service (pg/lock/held_locks.h).  With
 * mgrepl.cluster_locks in optimistic mode, those of a transaction are reserved in the order
 * (pg/lock/cluster_locks.h).  Otherwise they stay on their node.
 */
#ifndef MGREPL_ADVISORY_LOCKS_H
#define MGREPL_ADVISORY_LOCKS_H

#include "postgres.h"

/* From _PG_init: replaces the functions that take and release advisory locks. */
extern void mgrepl_advisory_locks_install(void);

/* Raises PostgreSQL's error for PREPARE if both the session and its transaction hold a lock. */
extern void mgrepl_advisory_check_prepare(void);

/*
 * For the provider, right after the switch of the default mode (pg/node/upgrade.h).  Terminates the
 * sessions that hold or await an advisory lock which they requested under the previous default,
 * because a session on another node could get the same lock.
 */
extern void mgrepl_advisory_end_local_holders(void);

#endif							/* MGREPL_ADVISORY_LOCKS_H */
