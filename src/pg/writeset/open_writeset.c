/*
 * pg/writeset/open_writeset.c - see open_writeset.h: the writeset itself, what can be asked of
 * it, and how large it may be.
 */
#include "postgres.h"

#include <sys/statvfs.h>

#include "catalog/pg_tablespace_d.h"
#include "miscadmin.h"

#include "core/writeset.h"
#include "pg/node/counters.h"
#include "pg/node/final_error.h"
#include "pg/util/guc.h"
#include "pg/writeset/open_writeset.h"

#define SURE_BYTES		(UINT64CONST(256) * 1024 * 1024)	/* less is not worth a look at the disk */
#define DISK_PART		4			/* a node has it up to this many times, while it is on its way */

/* Measured room that overrules the estimate, which counts a committing transaction repeatedly. */
#define AMPLE_BYTES		(INT64CONST(64) * 1024 * 1024)
#define AMPLE_FACTOR	256

uint64		mgrepl_writeset_number = 0;
MemoryContext mgrepl_writeset_cxt = NULL;
MgOpenWriteset mgrepl_open;
static int64 claimed_bytes = 0;

bool
mgrepl_capture_pending(void)
{
	return mgrepl_open.open && (mgrepl_open.at.n_events > 0 || mgrepl_open.at.lacks_row);
}

bool
mgrepl_capture_has_statements(void)
{
	return mgrepl_open.open && mgrepl_open.at.n_statements > 0;
}

bool
mgrepl_capture_notifies(void)
{
	return mgrepl_open.at.n_notified > 0;
}

bool
mgrepl_capture_has_key(mg_key key)
{
	uint32		low = 0;

	for (uint32 high = mgrepl_open.n_sorted_keys; low < high;)
	{
		uint32		middle = low + (high - low) / 2;

		if (mgrepl_open.keys[middle] < key)
			low = middle + 1;
		else
			high = middle;
	}
	return low < mgrepl_open.n_sorted_keys && mg_key_get_hash(mgrepl_open.keys[low]) == mg_key_get_hash(key);
}

/*
 * By default what can have room on the other nodes' disks, if these are like this one's.
 * A disk that one transaction fills stops its node.
 */
uint64
mgrepl_writeset_bytes_max(void)
{
	static uint64 number = 0;
	static uint64 most = 0;
	struct statvfs fs;

	if (mgrepl_max_ws_size_kb > 0)
		return Min((uint64) mgrepl_max_ws_size_kb * 1024, MG_WRITESET_BYTES_MAX);
	if (number != mgrepl_writeset_number || most == 0)
	{
		number = mgrepl_writeset_number;
		most = MG_WRITESET_BYTES_MAX;
		if (statvfs(mgrepl_gcache_dir, &fs) == 0)
			most = Max(SURE_BYTES, Min(most, (uint64) fs.f_bavail * fs.f_frsize / DISK_PART));
	}
	return most;
}

void
mgrepl_refuse_if_too_big(uint64 bytes)
{
	if ((bytes <= SURE_BYTES && mgrepl_max_ws_size_kb == 0) || bytes <= mgrepl_writeset_bytes_max())
		return;
	ereport(ERROR,
			(errcode(ERRCODE_PROGRAM_LIMIT_EXCEEDED),
			 errmsg("the transaction's writeset is larger than %llu bytes", (unsigned long long) mgrepl_writeset_bytes_max()),
			 mgrepl_writeset_bytes_max() == MG_WRITESET_BYTES_MAX ? errhint("Change fewer rows per transaction.") :
			 errhint("Change fewer rows per transaction, or raise mgrepl.max_ws_size (15GB at most). Each node needs up to four times that much space on the disk of mgrepl.gcache_dir."),
			 mgrepl_errfinal()));
}

bool
mgrepl_space_suffices(uint64 bytes, bool in_tablespace)
{
	return mgrepl_traffic() + bytes < pg_atomic_read_u64(&mgrepl_shared->space_limit[in_tablespace]);
}

void
mgrepl_space_require(uint64 bytes, bool in_tablespace)
{
	static const char *const volumes[] = {"writeset log", "data", "WAL", "tablespace"};
	MgShared   *s = mgrepl_shared;
	const char *list = "";
	int64		ample = AMPLE_BYTES + AMPLE_FACTOR * (int64) bytes;

	in_tablespace |= MyDatabaseTableSpace != DEFAULTTABLESPACE_OID;
	bytes += pg_atomic_read_u64(&s->space_claimed);
	if (mgrepl_disk_reserve_mb == 0 || mgrepl_space_suffices(bytes, in_tablespace))
		return;
	LWLockAcquire(s->status_lock, LW_SHARED);
	for (const MgMemberInfo *m = s->members; m < s->members + s->n_members; m++)
		if (m->space.room < ample && mgrepl_traffic() + (int64) bytes >= m->space.limit[in_tablespace])
			list = psprintf("%s%s\"%s\" (%s)", list, list[0] ? ", " : "", m->name, volumes[m->space.volume[in_tablespace]]);
	LWLockRelease(s->status_lock);
	if (list[0] != '\0')
		ereport(ERROR,
				(errcode(ERRCODE_DISK_FULL),
				 errmsg("not enough disk space on member %s", list),
				 errdetail("No majority of the members can store this transaction and keep mgrepl.disk_reserve free."),
				 errhint("Free or add disk space. DROP, TRUNCATE, DELETE and VACUUM still work.")));
}

void
mgrepl_space_add(uint64 bytes, bool in_tablespace)
{
	MgPosition *at = &mgrepl_open.at;

	at->in_tablespace |= in_tablespace;
	if (at->added == 0 || at->added % MGREPL_SLOT_BYTES + bytes >= MGREPL_SLOT_BYTES)
		mgrepl_space_require(at->added + bytes, at->in_tablespace);
	at->added += bytes;
}

void
mgrepl_space_claim(void)
{
	if (mgrepl_open.at.added <= MGREPL_SLOT_BYTES)
		return;					/* the reserve covers it */
	mgrepl_space_require(mgrepl_open.at.added, mgrepl_open.at.in_tablespace);
	claimed_bytes += (int64) mgrepl_open.at.added;
	pg_atomic_fetch_add_u64(&mgrepl_shared->space_claimed, (int64) mgrepl_open.at.added);
}

void
mgrepl_space_release(void)
{
	if (claimed_bytes != 0)
		pg_atomic_fetch_sub_u64(&mgrepl_shared->space_claimed, claimed_bytes);
	claimed_bytes = 0;
}
