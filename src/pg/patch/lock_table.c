/*
 * pg/patch/lock_table.c - see lock_table.h.
 */
#include "postgres.h"

#include "storage/lwlock.h"
#include "storage/proc.h"

#include "pg/patch/lock_table.h"
#include "pg/patch/patches.h"

void
mgrepl_lock_table_grant(PGPROC *proc, const LockInstanceData *waiter, LOCKMASK conflicts,
						const int *ignored, bool (*is_due) (mg_seqno), mg_seqno seqno)
{
	LWLock	   *partition = LockHashPartitionLock(LockTagHashCode(&waiter->locktag));
	LOCK	   *lock;
	bool		is_free;

	LWLockAcquire(partition, LW_EXCLUSIVE);
	lock = proc->waitLock;
	is_free = lock != NULL && memcmp(&lock->tag, &waiter->locktag, sizeof(LOCKTAG)) == 0 &&
		proc->pid == waiter->pid && proc->waitStatus == PROC_WAIT_STATUS_WAITING &&
		proc->waitLockMode == waiter->waitLockMode && is_due(seqno);
	for (LOCKMODE mode = 1; is_free && mode <= MaxLockMode; mode++)
		is_free = (conflicts & LOCKBIT_ON(mode)) == 0 || lock->granted[mode] == ignored[mode];
	if (is_free && !mgrepl_patch_is_disabled(MG_PATCH_LOCK_TABLE))
	{
		GrantLock(lock, proc->waitProcLock, proc->waitLockMode);
		(void) ProcWakeup(proc, PROC_WAIT_STATUS_OK);
	}
	LWLockRelease(partition);
}
