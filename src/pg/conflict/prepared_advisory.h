/*
 * pg/conflict/prepared_advisory.h - the advisory locks of prepared transactions.
 *
 * The lock service releases them at PREPARE TRANSACTION.  The applier cannot take the advisory
 * lock itself, because a session that waits in the service already holds it locally.  So it takes a
 * substitute lock, which each session checks after the service has granted its request.
 */
#ifndef MGREPL_CONFLICT_PREPARED_ADVISORY_H
#define MGREPL_CONFLICT_PREPARED_ADVISORY_H

#include "postgres.h"

#include "core/lock/op.h"

/* In an applier: holds the substitute for this kind, key and mode until the transaction ends. */
extern void mgrepl_prepared_advisory_hold(const mg_lock_op *lock);

/* Waits for prepared holders of a conflicting lock.  With MG_LOCK_NOWAIT, returns false instead. */
extern bool mgrepl_prepared_advisory_wait(const mg_lock_op *lock);

#endif							/* MGREPL_CONFLICT_PREPARED_ADVISORY_H */
