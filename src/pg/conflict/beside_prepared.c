/*
 * pg/conflict/beside_prepared.c - see beside_prepared.h.
 *
 * How: the resolver gives the applier its lock (pg/patch/lock_table.h).
 *
 * Rejected: appliers that lock nothing but what the origin has locked.  PostgreSQL's caches
 * lock what they read, so that depends on what a process has done before.
 */
#include "postgres.h"

#include <signal.h>

#include "access/twophase.h"
#include "miscadmin.h"
#include "storage/lmgr.h"
#include "storage/proc.h"
#include "storage/procarray.h"

#include "pg/conflict/beside_prepared.h"
#include "pg/node/ahead.h"
#include "pg/node/order.h"
#include "pg/node/shmem.h"
#include "pg/patch/lock_table.h"
#include "pg/util/compat.h"

/* Nothing that is done under these changes a relation. */
#define READING_MODES	(LOCKBIT_ON(AccessShareLock) | LOCKBIT_ON(RowShareLock))

/* Who holds a lock in the modes that keep a process from it. */
typedef struct Holders
{
	const LockInstanceData *waiter;
	LOCKMASK	conflicts;
	LOCKMASK	prepared;		/* the modes among these that prepared transactions of the cluster have */
	int			standing[MAX_LOCKMODES];	/* of each mode: how many of those, and of the applier's own processes */
	const LockInstanceData *foreign;	/* a prepared transaction of another database; NULL: none */
} Holders;

bool
mgrepl_beside_prepared_is(VirtualTransactionId holder)
{
	bool		more;

	return TransactionIdIsValid(TwoPhaseGetXidByVirtualXID(holder, &more));
}

TransactionId
mgrepl_beside_prepared_holder(Oid relid, LOCKMODE mode)
{
	VirtualTransactionId *holders;
	LOCKTAG		tag;
	int			n;

	SET_LOCKTAG_RELATION(tag, MyDatabaseId, relid);
	holders = GetLockConflicts(&tag, mode, &n);
	for (int i = 0; i < n; i++)
	{
		bool		more;
		TransactionId xid = TwoPhaseGetXidByVirtualXID(holders[i], &more);

		if (TransactionIdIsValid(xid))
			return xid;
	}
	return InvalidTransactionId;
}

bool
mgrepl_beside_prepared_is_locked(Oid relid, LOCKMODE mode)
{
	return TransactionIdIsValid(mgrepl_beside_prepared_holder(relid, mode));
}

bool
mgrepl_beside_prepared_lock_for_index(Oid relid, LOCKMODE mode)
{
	MgSlot	   *slot = mgrepl_slot(MgMyProcno());

	slot->builds = MyProcPid;	/* the lock table's own locks let the resolver see it in time */
	PG_TRY();
	{
		LockRelationOid(relid, mode);
	}
	PG_FINALLY();
	{
		slot->builds = 0;
	}
	PG_END_TRY();
	return mgrepl_beside_prepared_is_locked(relid, mode);
}

/* ---- in the resolver ---- */

static bool
has_turn(mg_seqno seqno)
{
	return mgrepl_order_committed() + 1 == seqno;
}

static bool
is_of_database(const LockInstanceData *prepared, Oid database)
{
	for (int i = 0; i < max_prepared_xacts; i++)
		if (PreparedXactProcs[i].databaseId == database && MgLockIsOf(prepared, &PreparedXactProcs[i]))
			return true;
	return false;
}

static void
find_holders(const LockInstanceData *locks, int n, const PGPROC *proc, Holders *found)
{
	found->conflicts = GetLockTagsMethodTable(&found->waiter->locktag)->conflictTab[found->waiter->waitLockMode];
	for (const LockInstanceData *other = locks; other < locks + n; other++)
	{
		LOCKMASK	modes = other->holdMask & found->conflicts;

		if (modes == 0 || (other->pid != 0 && other->leaderPid != found->waiter->leaderPid))
			continue;
		if (other->pid == 0 && !is_of_database(other, proc->databaseId))
		{
			found->foreign = other;
			continue;
		}
		if (other->pid == 0)
			found->prepared |= modes;
		for (LOCKMODE mode = 1; mode <= MaxLockMode; mode++)
			found->standing[mode] += (modes & LOCKBIT_ON(mode)) != 0;
	}
}

static bool
is_harmless(const Holders *holders, const PGPROC *proc)
{
	LOCKMASK	passed = READING_MODES;

	if (holders->waiter->waitLockMode == ShareUpdateExclusiveLock)
		passed = ~LOCKBIT_ON(AccessExclusiveLock);
	if (mgrepl_slot((int) (proc - ProcGlobal->allProcs))->builds == proc->pid)
		passed |= LOCKBIT_ON(RowExclusiveLock);
	return holders->waiter->locktag.locktag_type == LOCKTAG_RELATION &&
		((LOCKBIT_ON(holders->waiter->waitLockMode) & READING_MODES) != 0 || (holders->prepared & ~passed) == 0);
}

/* PostgreSQL cannot roll back a prepared transaction from outside its database; only people can. */
static void
warn_of(const LockInstanceData *prepared)
{
	static LocalTransactionId warned = InvalidLocalTransactionId;

	if (warned == MgLockLxid(prepared))
		return;
	warned = MgLockLxid(prepared);
	if (prepared->locktag.locktag_type == LOCKTAG_TRANSACTION)
		ereport(WARNING,
				(errmsg("bfabort: prepared transaction %u is blocking replication",
						prepared->locktag.locktag_field1),
				 errhint("Find it in pg_prepared_xacts and end it with COMMIT PREPARED or ROLLBACK PREPARED.")));
	else
		ereport(WARNING,
				(errmsg("bfabort: a prepared transaction is blocking replication"),
				 errhint("Find it in pg_prepared_xacts and end it with COMMIT PREPARED or ROLLBACK PREPARED.")));
}

/* The turn is asked for before the locks are read and after: no prepared transaction has ended in between. */
void
mgrepl_beside_prepared_resolve(int applier, int pid, mg_seqno seqno)
{
	BlockedProcsData *data;
	bool		is_draft = seqno == MG_AHEAD_SEQNO;

	if (!is_draft && !has_turn(seqno))
		return;					/* an earlier writeset may end it */
	data = GetBlockerStatusData(pid);
	for (const BlockedProcData *blocked = data->procs; blocked < data->procs + data->nprocs; blocked++)
	{
		const LockInstanceData *locks = &data->locks[blocked->first_lock];
		PGPROC	   *proc = BackendPidGetProc(blocked->pid);
		Holders		holders = {0};

		for (int i = 0; i < blocked->num_locks; i++)
			if (locks[i].pid == blocked->pid)
				holders.waiter = &locks[i];
		if (proc == NULL || holders.waiter == NULL || (!is_draft && !has_turn(seqno)))
			continue;
		find_holders(locks, blocked->num_locks, proc, &holders);
		if (holders.foreign != NULL)
			warn_of(holders.foreign);
		else if (is_draft)
		{
			/* The prepared transaction can end at any moment, so a draft never gets a lock beside it. */
			if (holders.prepared == 0 || !is_harmless(&holders, proc))
				continue;
			pg_atomic_write_u32(&mgrepl_shared->ahead[applier - MG_MONITOR_AHEAD].meets_prepared, 1);
			(void) kill(pid, SIGINT);
		}
		else if (holders.prepared != 0 && is_harmless(&holders, proc))
			mgrepl_lock_table_grant(proc, holders.waiter, holders.conflicts, holders.standing,
									has_turn, seqno);
		else if (holders.prepared != 0)
		{
			pg_atomic_write_u64(&mgrepl_shared->monitor.appliers[applier].meets_prepared, seqno);
			(void) kill(pid, SIGINT);
		}
	}
}

bool
mgrepl_beside_prepared_failed(int applier, mg_seqno seqno)
{
	return pg_atomic_exchange_u64(&mgrepl_shared->monitor.appliers[applier].meets_prepared, 0) == seqno;
}
