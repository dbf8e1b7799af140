/*
 * pg/patch/snapshots.c - see snapshots.h.
 */
#include "postgres.h"

#include <unistd.h>

#include "access/subtrans.h"
#include "access/transam.h"
#include "storage/predicate.h"
#include "storage/predicate_internals.h"
#include "storage/shmem.h"
#include "utils/memutils.h"
#include "utils/snapmgr.h"

#include "core/base.h"
#include "pg/patch/patches.h"
#include "pg/patch/snapshots.h"
#include "pg/util/compat.h"

#define NAME_FIELDS	3

void
mgrepl_snapshot_renew(Snapshot snapshot, Snapshot latest)
{
	Size		count = (Size) latest->xcnt + latest->subxcnt + 1;
	TransactionId *xids;

	MG_ASSERT(snapshot->copied);
	if (mgrepl_patch_is_disabled(MG_PATCH_ACTIVE_SNAPSHOT))
		return;
	xids = MemoryContextAlloc(TopTransactionContext, count * sizeof(TransactionId));
	memcpy(xids, latest->xip, latest->xcnt * sizeof(TransactionId));
	memcpy(xids + latest->xcnt, latest->subxip, latest->subxcnt * sizeof(TransactionId));
	snapshot->xmax = latest->xmax;
	snapshot->xip = xids;
	snapshot->xcnt = latest->xcnt;
	snapshot->subxip = xids + latest->xcnt;
	snapshot->subxcnt = latest->subxcnt;
	snapshot->suboverflowed = latest->suboverflowed;
}

/*
 * The transaction's XIDs can exceed xmax, so xmax is raised.  All others in between were running
 * when the snapshot was taken.  Its subtransactions are not known, so the snapshot is marked as
 * overflowed, and then needs only the XIDs of top-level transactions.
 */
void
mgrepl_snapshot_add(Snapshot snapshot, TransactionId xid, TransactionId next_xid)
{
	uint32		n_later = TransactionIdPrecedes(snapshot->xmax, next_xid) ?
		next_xid - snapshot->xmax : 0;
	TransactionId *running;
	uint32		n = 0;

	MG_ASSERT(snapshot->copied);
	if (mgrepl_patch_is_disabled(MG_PATCH_ACTIVE_SNAPSHOT) || !XidInMVCCSnapshot(xid, snapshot))
		return;
	running = MemoryContextAlloc(TopTransactionContext,
								 ((Size) snapshot->xcnt + n_later + 1) * sizeof(TransactionId));
	for (uint32 i = 0; i < snapshot->xcnt; i++)
		if (snapshot->xip[i] != xid)
			running[n++] = snapshot->xip[i];
	while (TransactionIdPrecedes(snapshot->xmax, next_xid))
	{
		if (snapshot->xmax != xid && !TransactionIdIsValid(SubTransGetParent(snapshot->xmax)))
			running[n++] = snapshot->xmax;
		TransactionIdAdvance(snapshot->xmax);
	}
	snapshot->xip = running;
	snapshot->xcnt = n;
	snapshot->subxcnt = 0;
	snapshot->suboverflowed = true;
}

uint32
mgrepl_snapshot_registrations(Snapshot snapshot)
{
	return mgrepl_patch_is_disabled(MG_PATCH_SNAPSHOT_COUNTS) ? 0 : snapshot->regd_count;
}

bool
mgrepl_snapshot_is_exported(uint32 backend, LocalTransactionId lxid)
{
	return !mgrepl_patch_is_disabled(MG_PATCH_SNAPSHOT_NAMES) &&
		access(psprintf("pg_snapshots/%08X-%08X-1", backend, lxid), F_OK) == 0;
}

char *
mgrepl_snapshot_name_suffix(char *name)
{
	char	   *hyphen = strchr(name, '-');

	for (int i = 1; i < NAME_FIELDS && hyphen != NULL; i++)
		hyphen = strchr(hyphen + 1, '-');
	return hyphen;
}

/* PostgreSQL drops its record of a read-only transaction once the snapshot is safe. */
MgSafety
mgrepl_snapshot_local_safety(void)
{
	const SERIALIZABLEXACT *xact = ShareSerializableXact();
	uint32		flags;

	if (xact == InvalidSerializableXact)
		return MG_SAFETY_SAFE;
	LWLockAcquire(SerializableXactHashLock, LW_SHARED);
	flags = xact->flags;
	LWLockRelease(SerializableXactHashLock);
	if (flags & SXACT_FLAG_RO_UNSAFE)
		return MG_SAFETY_UNSAFE;
	return flags & SXACT_FLAG_RO_SAFE ? MG_SAFETY_SAFE : MG_SAFETY_UNKNOWN;
}

/* No other process changes this flag, so it needs no lock. */
bool
mgrepl_snapshot_is_writable(void)
{
	const SERIALIZABLEXACT *xact = ShareSerializableXact();

	return xact != InvalidSerializableXact && (xact->flags & SXACT_FLAG_READ_ONLY) == 0;
}

bool
mgrepl_snapshot_has_missed_write(void)
{
	const SERIALIZABLEXACT *xact = ShareSerializableXact();
	bool		has_missed;

	if (xact == InvalidSerializableXact || mgrepl_patch_is_disabled(MG_PATCH_SNAPSHOT_CONFLICTS))
		return false;
	LWLockAcquire(SerializableXactHashLock, LW_SHARED);
	has_missed = !MgConflictsAreEmpty(&xact->outConflicts) ||
		(xact->flags & (SXACT_FLAG_CONFLICT_OUT | SXACT_FLAG_SUMMARY_CONFLICT_OUT)) != 0;
	LWLockRelease(SerializableXactHashLock);
	return has_missed;
}
