/*
 * pg/self_test/locks.c - probes for the table of local locks, and for the shared lock table.
 */
#include "postgres.h"

#include "access/transam.h"
#include "access/xact.h"
#include "catalog/pg_database.h"
#include "miscadmin.h"
#include "storage/lmgr.h"
#include "storage/proc.h"
#include "storage/procarray.h"
#include "utils/resowner.h"

#include "pg/patch/lock_table.h"
#include "pg/patch/relation_locks.h"
#include "pg/self_test/probe.h"
#include "pg/submit/wait.h"

static struct
{
	Oid			table;
	LOCKMASK	announced;		/* modes that the table did not have yet */
	int			releases;

	TransactionId aborting;
	bool		has_kept_lock;	/* after that transaction's rows were free */
}			seen;

static void
before_lock(Oid relid, LOCKMODE mode)
{
	if (relid == seen.table && !CheckRelationOidLockedByMe(relid, mode, false))
		seen.announced |= LOCKBIT_ON(mode);
}

static void
after_release(Oid relid)
{
	seen.releases += relid == seen.table;
}

static LOCKMASK
own_modes(Oid relid)
{
	const LockData *own = mgrepl_own_locks();

	for (const LockInstanceData *lock = own->locks; lock < own->locks + own->nelements; lock++)
		if (lock->locktag.locktag_type == LOCKTAG_RELATION && lock->locktag.locktag_field2 == relid)
			return lock->holdMask;
	return 0;
}

void
mgrepl_probe_relation_locks(void)
{
	LOCKMASK	expected = LOCKBIT_ON(AccessShareLock) | LOCKBIT_ON(RowExclusiveLock) |
		LOCKBIT_ON(ExclusiveLock);

	seen.table = (Oid) mgrepl_probe_sql("CREATE TEMP TABLE t ();"
										"SELECT 'pg_temp.t'::regclass::oid::int8");
	mgrepl_relation_locks_watch(before_lock, after_release);
	MG_PROBE_EXPECT(!mgrepl_relation_locks_are_missed(), "a table lock was not noticed");
	(void) mgrepl_probe_sql("SELECT FROM t WHERE false; DELETE FROM t; LOCK t IN EXCLUSIVE MODE");
	MG_PROBE_EXPECT((seen.announced & expected) == expected,
					"the table lock of a statement was not noticed in advance");
	seen.releases = 0;
	LockRelationOid(seen.table, ShareRowExclusiveLock);
	UnlockRelationOid(seen.table, ShareRowExclusiveLock);
	MG_PROBE_EXPECT(seen.releases == 1, "the release of a table lock was not noticed");
	MG_PROBE_EXPECT((own_modes(seen.table) & ~LOCKBIT_ON(AccessExclusiveLock)) == expected,
					"the private lock table does not show the locks that are held");
}

/* ---- a lock passes from one process to another ---- */

void
mgrepl_probe_lock_waiter(void)
{
	const LOCKTAG *tag = mgrepl_visit_argument();

	StartTransactionCommand();
	mgrepl_visit_send(mgrepl_visit_caller(), &MyProcPid, sizeof(MyProcPid));
	(void) LockAcquire(tag, ExclusiveLock, false, false);
	AbortCurrentTransaction();
	mgrepl_visit_send(mgrepl_visit_caller(), &MyProcPid, sizeof(MyProcPid));
}

static void
wait_until_blocked(const MgVisit *visit, const LOCKTAG *tag)
{
	int64		deadline_us = mgrepl_deadline(MG_PROBE_WAIT_MS);

	while (LockWaiterCount(tag) < 2)
	{
		if (mgrepl_deadline_passed(deadline_us) || mgrepl_visit_has_exited(visit))
			mgrepl_probe_give_up("a second process");
		mgrepl_wait_latch(mgrepl_deadline(1), MG_WAIT_SESSION, 0);
		CHECK_FOR_INTERRUPTS();
	}
}

static bool
is_always_due(mg_seqno seqno)
{
	return true;
}

static void
pass_lock(void)
{
	static const int ignored[MAX_LOCKMODES] = {[ExclusiveLock] = 1};
	LockInstanceData waiter = {.waitLockMode = ExclusiveLock};
	MgVisit    *visit;
	PGPROC	   *proc;

	/* No database has OID 0. */
	SET_LOCKTAG_OBJECT(waiter.locktag, MyProcPid, DatabaseRelationId, InvalidOid, 0);
	(void) LockAcquire(&waiter.locktag, ExclusiveLock, false, false);
	visit = mgrepl_visit_begin(MyDatabaseId, "mgrepl_probe_lock_waiter", &waiter.locktag,
							   sizeof(LOCKTAG));
	waiter.pid = *(const int *) mgrepl_probe_receive(visit);
	wait_until_blocked(visit, &waiter.locktag);
	proc = BackendPidGetProc(waiter.pid);
	if (proc == NULL)
		mgrepl_probe_give_up("a second process");
	mgrepl_lock_table_grant(proc, &waiter, LOCKBIT_ON(ExclusiveLock), ignored, is_always_due, 0);
	MG_PROBE_EXPECT(!LockHasWaiters(&waiter.locktag, ExclusiveLock, false),
					"a lock was not granted beside its holder");
	(void) mgrepl_probe_receive(visit);
	(void) mgrepl_visit_end(visit, MG_PROBE_WAIT_MS);
	MG_PROBE_EXPECT(LockWaiterCount(&waiter.locktag) == 1 &&
					LockRelease(&waiter.locktag, ExclusiveLock, false) &&
					LockWaiterCount(&waiter.locktag) == 0,
					"a lock with two holders was not released properly");
}

static void
watch_abort(ResourceReleasePhase phase, bool is_commit, bool is_top_level, void *arg)
{
	LOCKTAG		tag;

	if (phase != RESOURCE_RELEASE_BEFORE_LOCKS || !TransactionIdIsValid(seen.aborting) ||
		CurrentResourceOwner != CurTransactionResourceOwner)
		return;
	SET_LOCKTAG_TRANSACTION(tag, seen.aborting);
	seen.has_kept_lock = !TransactionIdIsValid(MyProc->xid) &&
		TransactionIdDidAbort(seen.aborting) && LockWaiterCount(&tag) > 0;
	seen.aborting = InvalidTransactionId;
}

void
mgrepl_probe_lock_table(void)
{
	pass_lock();
	RegisterResourceReleaseCallback(watch_abort, NULL);
	seen.aborting = GetTopTransactionId();
	AbortCurrentTransaction();
	MG_PROBE_EXPECT(seen.has_kept_lock, "an abort did not free its rows before its locks");
}
