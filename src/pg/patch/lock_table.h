/*
 * pg/patch/lock_table.h - grants a heavyweight lock in spite of conflicting holders.
 *
 * The lock is granted in the same way as by a process that releases one.  PostgreSQL's lock table
 * tolerates conflicting holders: the processes of a parallel query are such, and prepared
 * transactions get their locks back without a check when the server starts.
 *
 * Probe: lock_table.
 * Test: test/t/transactions/094_beside_prepared.pl.
 */
#ifndef MGREPL_PATCH_LOCK_TABLE_H
#define MGREPL_PATCH_LOCK_TABLE_H

#include "postgres.h"

#include "storage/lock.h"

#include "core/base.h"

/*
 * Grants "proc" the lock that it waits for, and wakes it.  Does nothing unless all of these hold
 * under the lock table's partition lock:
 *
 * - The process still waits for the lock and mode in "waiter".
 * - is_due(seqno) returns true.  That function must not block or raise an error.
 * - Each mode in "conflicts" has exactly ignored[mode] holders, so no other transaction holds it.
 */
extern void mgrepl_lock_table_grant(PGPROC *proc, const LockInstanceData *waiter,
									LOCKMASK conflicts, const int *ignored,
									bool (*is_due) (mg_seqno), mg_seqno seqno);

#endif							/* MGREPL_PATCH_LOCK_TABLE_H */
