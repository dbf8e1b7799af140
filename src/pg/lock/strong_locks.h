/*
 * pg/lock/strong_locks.h - the tables that this transaction has recently locked against writers.
 *
 * DDL asks for these after each statement.  Reading the lock table each time would make a
 * transaction quadratic in its number of tables.
 */
#ifndef MGREPL_LOCK_STRONG_LOCKS_H
#define MGREPL_LOCK_STRONG_LOCKS_H

#include "postgres.h"

#include "nodes/pg_list.h"

/* Called before each request for a new lock in SHARE mode or stronger. */
extern void mgrepl_strong_locks_note(Oid relid);

/*
 * Like mgrepl_ddl_locked_tables(ShareLock), but can omit the tables that an earlier call has
 * returned, unless that call's subtransaction was rolled back.
 */
extern List *mgrepl_strong_locks_take(void);

/* Called when a subtransaction aborts.  Cannot fail. */
extern void mgrepl_strong_locks_roll_back(SubTransactionId from);

#endif							/* MGREPL_LOCK_STRONG_LOCKS_H */
