/*
 * pg/node/xids.c - see xids.h.
 */
#include "postgres.h"

#include "access/multixact.h"
#include "access/transam.h"
#include "replication/slot.h"
#include "storage/proc.h"

#include "pg/node/prepared_list.h"
#include "pg/node/xids.h"
#include "pg/util/compat.h"

/* As in SetMultiXactIdLimit(), whose result is private to multixact.c */
#define MULTIXACT_AGE_MAX	((int64) (MaxMultiXactId >> 1) - 3000000)

MgIdSupply
mgrepl_xid_supply(void)
{
	MgIdSupply	supply;
	TransactionId next;

	LWLockAcquire(XidGenLock, LW_SHARED);
	next = XidFromFullTransactionId(MgTransamVariables->nextXid);
	supply.age = (uint32) (next - MgTransamVariables->oldestXid);
	supply.left = Max((int32) (MgTransamVariables->xidStopLimit - next), 0);
	supply.database = MgTransamVariables->oldestXidDB;
	LWLockRelease(XidGenLock);
	return supply;
}

MgIdSupply
mgrepl_multixact_supply(void)
{
	MgIdSupply	supply = {.database = InvalidOid};
	MultiXactId oldest;
	MultiXactId next;

	ReadMultiXactIdRange(&oldest, &next);
	supply.age = (uint32) (next - oldest);
	supply.left = Max(MULTIXACT_AGE_MAX - supply.age, 0);
	return supply;
}

/* ---- holders ---- */

/* Returns 0 for an invalid XID, and for one that was assigned after "next" was read. */
static int64
age_of(TransactionId xid, TransactionId next)
{
	return TransactionIdIsNormal(xid) ? Max((int32) (next - xid), 0) : 0;
}

static void
consider_prepared(MgXidHolder *oldest, TransactionId next)
{
	ListCell   *cell;

	foreach(cell, mgrepl_prepared_list())
	{
		const MgPreparedEntry *entry = lfirst(cell);
		int64		age = age_of(entry->xid, next);

		if (age > oldest->age)
			*oldest = (MgXidHolder) {MG_HOLDER_PREPARED, age, entry->name, entry->database};
	}
}

static void
consider_slots(MgXidHolder *oldest, TransactionId next)
{
	LWLockAcquire(ReplicationSlotControlLock, LW_SHARED);
	for (int i = 0; i < max_replication_slots; i++)
	{
		ReplicationSlot *slot = &ReplicationSlotCtl->replication_slots[i];
		int64		age;

		if (!slot->in_use)
			continue;
		SpinLockAcquire(&slot->mutex);
		age = Max(age_of(slot->effective_xmin, next), age_of(slot->effective_catalog_xmin, next));

		/* An invalidated slot keeps these values, but VACUUM ignores them. */
		if (MgSlotIsInvalidated(slot))
			age = 0;
		SpinLockRelease(&slot->mutex);
		if (age > oldest->age)
			*oldest = (MgXidHolder) {
				MG_HOLDER_SLOT, age, pstrdup(NameStr(slot->data.name)), slot->data.database
			};
	}
	LWLockRelease(ReplicationSlotControlLock);
}

/* Considers either the XIDs of the processes or their snapshots. */
static void
consider_processes(MgXidHolder *oldest, TransactionId next, bool snapshots)
{
	LWLockAcquire(ProcArrayLock, LW_SHARED);
	for (uint32 i = 0; i < ProcGlobal->allProcCount; i++)
	{
		const volatile PGPROC *proc = &ProcGlobal->allProcs[i];
		int64		age = age_of(snapshots ? proc->xmin : proc->xid, next);

		/* VACUUM ignores these processes too. */
		if (proc->pid == 0 ||
			(proc->statusFlags & (PROC_IN_VACUUM | PROC_IN_LOGICAL_DECODING)) != 0)
			continue;
		if (age > oldest->age)
			*oldest = (MgXidHolder) {
				MG_HOLDER_PROCESS, age, psprintf("%d", proc->pid), proc->databaseId
			};
	}
	LWLockRelease(ProcArrayLock);
}

/*
 * A running transaction also holds back all slots and snapshots.  The first of several holders of
 * one age is returned, so transactions are considered first.
 */
MgXidHolder
mgrepl_oldest_xid_holder(void)
{
	TransactionId next = ReadNextTransactionId();
	MgXidHolder oldest = {.kind = MG_HOLDER_NONE};

	consider_prepared(&oldest, next);
	consider_processes(&oldest, next, false);
	consider_slots(&oldest, next);
	consider_processes(&oldest, next, true);
	return oldest;
}
