/*
 * pg/patch/snapshots.c - see snapshots.h.
 */
#include "postgres.h"

#include <unistd.h>

#include "utils/memutils.h"

#include "core/base.h"
#include "pg/patch/patches.h"
#include "pg/patch/snapshots.h"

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
