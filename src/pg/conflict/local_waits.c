/*
 * pg/conflict/local_waits.c - see local_waits.h.
 */
#include "postgres.h"

#include "access/parallel.h"
#include "miscadmin.h"
#include "storage/lmgr.h"
#include "storage/lock.h"
#include "storage/proc.h"
#include "storage/procarray.h"
#include "utils/array.h"
#include "utils/fmgrprotos.h"
#include "utils/memutils.h"
#include "utils/timestamp.h"

#include "pg/conflict/local_waits.h"
#include "pg/node/lock_slots.h"
#include "pg/node/shmem.h"
#include "pg/patch/lock_table.h"
#include "pg/util/compat.h"

#define REPORT_MIN_MS	100
#define BRIEF_TRY_MS	400		/* a little more than the first try in pg/ddl/brief.c */

static bool
blocks(const LockInstanceData *other, const LockInstanceData *waiter, const LOCALLOCKTAG *ignored)
{
	LOCKMASK	modes = other->holdMask;

	if (memcmp(&other->locktag, &waiter->locktag, sizeof(LOCKTAG)) != 0)
		return false;
	if (ignored != NULL && other->pid == MyProcPid &&
		memcmp(&other->locktag, &ignored->lock, sizeof(LOCKTAG)) == 0)
		modes &= ~LOCKBIT_ON(ignored->mode);
	if (other->waitLockMode != NoLock && waiter->holdMask == 0 && other->waitStart != 0 &&
		other->waitStart < waiter->waitStart)
		modes |= LOCKBIT_ON(other->waitLockMode);
	modes &= GetLockTagsMethodTable(&waiter->locktag)->conflictTab[waiter->waitLockMode];
	return modes != 0;
}

/* Such a wait ends by itself and frees the statement's keys.  Later tries are longer, and count. */
static bool
is_brief_try(const LockInstanceData *waiter)
{
	const PGPROC *proc = BackendPidGetProc(waiter->leaderPid);

	return proc != NULL && mgrepl_slot((int) (proc - ProcGlobal->allProcs))->tries_briefly &&
		!TimestampDifferenceExceeds(waiter->waitStart, GetCurrentTimestamp(), BRIEF_TRY_MS);
}

/* The PIDs, beginning with this session's.  A parallel query counts as its leader. */
static List *
find_waiters(const LOCALLOCKTAG *ignored)
{
	const LockData *all = GetLockStatusData();
	const LockInstanceData *end = all->locks + all->nelements;
	List	   *waiting = NIL;
	int			own = IsParallelWorker() ? MyProc->lockGroupLeader->pid : MyProcPid;
	List	   *pids = list_make1_int(own);
	ListCell   *cell;

	for (const LockInstanceData *lock = all->locks; lock < end; lock++)
		if (lock->waitLockMode != NoLock && !is_brief_try(lock))
			waiting = lappend(waiting, unconstify(LockInstanceData *, lock));
	for (int i = 0; i < list_length(pids); i++)
		for (const LockInstanceData *lock = all->locks; lock < end; lock++)
		{
			if (lock->leaderPid != list_nth_int(pids, i))
				continue;
			foreach(cell, waiting)
				if (blocks(lock, lfirst(cell), ignored))
					pids = list_append_unique_int(pids,
												  ((LockInstanceData *) lfirst(cell))->leaderPid);
		}
	return pids;
}

/* The status of all locks stops the lock manager, so it is not taken without need. */
static bool
anybody_waits(void)
{
	for (int procno = 0; procno < MaxBackends; procno++)
		if (mgrepl_proc(procno)->waitLock != NULL)
			return true;
	return false;
}

List *
mgrepl_local_waiters(const LOCALLOCKTAG *ignored)
{
	MemoryContext scratch;
	MemoryContext caller;
	List	   *pids;
	List	   *procnos = NIL;

	if (!anybody_waits() && !IsParallelWorker())
		return NIL;
	scratch = AllocSetContextCreate(CurrentMemoryContext, "mgrepl waits", ALLOCSET_DEFAULT_SIZES);
	caller = MemoryContextSwitchTo(scratch);
	pids = find_waiters(ignored);
	MemoryContextSwitchTo(caller);
	for (int i = 0; i < list_length(pids); i++)
	{
		const PGPROC *proc = BackendPidGetProc(list_nth_int(pids, i));

		if (proc != NULL && proc != MyProc)
			procnos = lappend_int(procnos, (int) (proc - ProcGlobal->allProcs));
	}
	MemoryContextDelete(scratch);
	return procnos;
}

static bool
is_always_due(mg_seqno seqno)
{
	return true;
}

bool
mgrepl_local_overtake(const LockInstanceData *waiter)
{
	static const int no_holders[MAX_LOCKMODES] = {0};
	const LOCKMASK *conflicts = GetLockTagsMethodTable(&waiter->locktag)->conflictTab;
	PGPROC	   *proc = BackendPidGetProc(waiter->pid);

	if (proc == NULL || waiter->locktag.locktag_type != LOCKTAG_RELATION ||
		waiter->waitLockMode > RowExclusiveLock)
		return false;
	mgrepl_lock_table_grant(proc, waiter, conflicts[waiter->waitLockMode], no_holders,
							is_always_due, 0);
	return true;
}

void
mgrepl_local_admit_upgrades(void)
{
	LockData   *all = GetLockStatusData();
	const LockInstanceData *end = all->locks + all->nelements;

	for (const LockInstanceData *lock = all->locks; lock < end; lock++)
		if (lock->waitLockMode != NoLock && lock->holdMask != 0 &&
			lock->locktag.locktag_type == LOCKTAG_RELATION &&
			lock->locktag.locktag_field1 == MyDatabaseId &&
			CheckRelationOidLockedByMe(lock->locktag.locktag_field2, lock->waitLockMode, true))
			(void) mgrepl_local_overtake(lock);
	pfree(all->locks);
	pfree(all);
}

/* Each look stops the lock manager, so a process that does not wait is skipped. */
static List *
add_blockers(List *pids, int pid)
{
	const PGPROC *proc = BackendPidGetProc(pid);
	ArrayType  *blockers;

	if (proc == NULL || mgrepl_proc_waiting((int) (proc - ProcGlobal->allProcs)) == NULL)
		return pids;
	blockers = DatumGetArrayTypeP(DirectFunctionCall1(pg_blocking_pids, Int32GetDatum(pid)));
	for (int i = ArrayGetNItems(ARR_NDIM(blockers), ARR_DIMS(blockers)) - 1; i >= 0; i--)
		pids = list_append_unique_int(pids, ((const int32 *) ARR_DATA_PTR(blockers))[i]);
	pfree(blockers);
	return pids;
}

List *
mgrepl_local_blockers(int pid, bool (*follows) (int pid, int arg), int arg)
{
	List	   *pids = add_blockers(NIL, pid);

	for (int i = 0; follows != NULL && i < list_length(pids); i++)
		if (follows(list_nth_int(pids, i), arg))
			pids = add_blockers(pids, list_nth_int(pids, i));
	return pids;
}

/* What does not fit into the slot is left to the next report. */
void
mgrepl_local_waits_for_ddl(TimestampTz since)
{
	static TimestampTz reported = 0;
	MgLockSlot *slot = &mgrepl_lock_slots[MgMyProcno()];
	TimestampTz now = GetCurrentTimestamp();
	List	   *procnos;
	ListCell   *cell;

	if (pg_atomic_read_u32(&mgrepl_lock_shared->used) == 0 ||
		!TimestampDifferenceExceeds(Max(since, reported), now, Max(DeadlockTimeout, REPORT_MIN_MS)))
		return;
	reported = now;
	procnos = lcons_int(MgMyProcno(), mgrepl_local_waiters(NULL));
	SpinLockAcquire(&slot->mutex);
	foreach(cell, procnos)
		if (slot->n < MG_LOCK_SLOT_OPS - MG_LOCK_SLOT_RESERVE)
			slot->ops[slot->n++] = (mg_lock_op) {
				.type = MG_LOCK_AWAITS_DDL,.slot = lfirst_int(cell)
			};
	SpinLockRelease(&slot->mutex);
	mgrepl_lock_slot_notify();
	list_free(procnos);
}
