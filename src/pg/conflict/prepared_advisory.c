/*
 * pg/conflict/prepared_advisory.c - see prepared_advisory.h.
 */
#include "postgres.h"

#include "miscadmin.h"
#include "storage/lock.h"

#include "pg/conflict/prepared_advisory.h"

#define SUBSTITUTE_SUBID	0x100	/* plus the kind; pg/ddl/lock.c uses lower numbers */

static LOCKTAG
substitute_of(const mg_lock_op *lock)
{
	return (LOCKTAG) {
		MyDatabaseId, (uint32) (lock->key >> 32), (uint32) lock->key,
		SUBSTITUTE_SUBID + lock->kind, LOCKTAG_USERLOCK, USER_LOCKMETHOD
	};
}

/* These modes conflict with the right requests, but an applier never waits for another holder. */
void
mgrepl_prepared_advisory_hold(const mg_lock_op *lock)
{
	LOCKTAG		tag = substitute_of(lock);

	(void) LockAcquire(&tag, lock->mode == MG_LOCK_SHARE ? RowShareLock : RowExclusiveLock,
					   false, false);
}

bool
mgrepl_prepared_advisory_wait(const mg_lock_op *lock)
{
	LOCKTAG		tag = substitute_of(lock);
	bool		nowait = (lock->flags & MG_LOCK_NOWAIT) != 0;

	if (LockAcquire(&tag, lock->mode, false, nowait) == LOCKACQUIRE_NOT_AVAIL)
		return false;
	(void) LockRelease(&tag, lock->mode, false);
	return true;
}
