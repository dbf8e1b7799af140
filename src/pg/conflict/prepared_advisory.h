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

#include "nodes/pg_list.h"

#include "core/lock/op.h"

#define MG_SUBSTITUTE_SUBID	0x100	/* plus the kind; pg/ddl/lock.c uses lower numbers */

/*
 * Adds these locks (mg_lock_op) to the writeset, and takes their substitutes.  An applier must not
 * run out of locks, so above max_locks_per_transaction it raises an error.
 */
extern void mgrepl_prepared_advisory_capture(const List *locks);

/* In an applier: takes the substitutes for the rest of an MG_MESSAGE_ADVISORY. */
extern void mgrepl_prepared_advisory_apply(mg_reader *r);

/* Waits for prepared holders of a conflicting lock.  With MG_LOCK_NOWAIT, returns false instead. */
extern bool mgrepl_prepared_advisory_wait(const mg_lock_op *lock);

#endif							/* MGREPL_CONFLICT_PREPARED_ADVISORY_H */
