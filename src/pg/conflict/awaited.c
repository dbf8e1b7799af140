/*
 * pg/conflict/awaited.c - see awaited.h.
 */
#include "postgres.h"

#include "storage/proc.h"

#include "pg/conflict/awaited.h"

/* This takes no lock, so its answer can be outdated. */
static bool
may_have_waiter(int pid)
{
	for (uint32 i = 0; i < ProcGlobal->allProcCount; i++)
		if (ProcGlobal->allProcs[i].waitStatus == PROC_WAIT_STATUS_WAITING &&
			ProcGlobal->allProcs[i].pid != pid)
			return true;
	return false;
}

static bool
has_waiter(const LockInstanceData *held, const LockData *locks, MgBlockingModes blocking_modes)
{
	LockMethod	method = GetLockTagsMethodTable(&held->locktag);

	for (int i = 0; i < locks->nelements; i++)
	{
		const LockInstanceData *other = &locks->locks[i];

		if (other->waitLockMode != NoLock && other->pid != held->pid &&
			memcmp(&other->locktag, &held->locktag, sizeof(LOCKTAG)) == 0 &&
			(method->conflictTab[other->waitLockMode] & blocking_modes(held, other->pid)) != 0)
			return true;
	}
	return false;
}

bool
mgrepl_process_is_awaited(int pid, MgBlockingModes blocking_modes)
{
	bool		is_awaited = false;
	LockData   *locks;

	if (!may_have_waiter(pid))
		return false;
	locks = GetLockStatusData();

	/* A lock has no waiter while it is on the fast path. */
	for (int i = 0; i < locks->nelements && !is_awaited; i++)
		is_awaited = locks->locks[i].pid == pid && !locks->locks[i].fastpath &&
			has_waiter(&locks->locks[i], locks, blocking_modes);
	pfree(locks->locks);
	pfree(locks);
	return is_awaited;
}
