/*
 * pg/lock/advisory_locks.c - see advisory_locks.h.
 *
 * The local lock comes first, because no applier needs it.  A session that waits for another one
 * on its own node then holds nothing in the cluster.
 */
#include "postgres.h"

#include <signal.h>

#include "access/htup_details.h"
#include "access/transam.h"
#include "catalog/pg_proc.h"
#include "common/hashfn.h"
#include "miscadmin.h"
#include "storage/lock.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/memutils.h"
#include "utils/syscache.h"

#include "pg/lock/advisory_locks.h"
#include "pg/lock/cluster_locks.h"
#include "pg/lock/held_locks.h"
#include "pg/node/upgrade.h"
#include "pg/patch/builtins.h"
#include "pg/patch/relation_locks.h"
#include "pg/submit/reservation.h"
#include "pg/submit/retry.h"
#include "pg/util/compat.h"
#include "pg/util/defaults.h"
#include "pg/util/guc.h"
#include "pg/writeset/key_hash.h"
#include "pg/writeset/ready.h"

#define ADVISORY_SEED	UINT64CONST(0x6d677265706c7033)

typedef struct Advisory
{
	Oid			function;
	PGFunction	own;			/* PostgreSQL's */
	uint8		n_args;
	bool		shared;
	bool		tries;
	bool		of_session;
	bool		releases;
} Advisory;

static const Advisory advisory[] = {
	{F_PG_ADVISORY_XACT_LOCK_INT8, pg_advisory_xact_lock_int8, 1, false, false, false},
	{F_PG_ADVISORY_XACT_LOCK_SHARED_INT8, pg_advisory_xact_lock_shared_int8, 1, true, false, false},
	{F_PG_TRY_ADVISORY_XACT_LOCK_INT8, pg_try_advisory_xact_lock_int8, 1, false, true, false},
	{F_PG_TRY_ADVISORY_XACT_LOCK_SHARED_INT8,
	pg_try_advisory_xact_lock_shared_int8, 1, true, true, false},
	{F_PG_ADVISORY_XACT_LOCK_INT4_INT4, pg_advisory_xact_lock_int4, 2, false, false, false},
	{F_PG_ADVISORY_XACT_LOCK_SHARED_INT4_INT4,
	pg_advisory_xact_lock_shared_int4, 2, true, false, false},
	{F_PG_TRY_ADVISORY_XACT_LOCK_INT4_INT4, pg_try_advisory_xact_lock_int4, 2, false, true, false},
	{F_PG_TRY_ADVISORY_XACT_LOCK_SHARED_INT4_INT4,
	pg_try_advisory_xact_lock_shared_int4, 2, true, true, false},
	{F_PG_ADVISORY_LOCK_INT8, pg_advisory_lock_int8, 1, false, false, true},
	{F_PG_ADVISORY_LOCK_SHARED_INT8, pg_advisory_lock_shared_int8, 1, true, false, true},
	{F_PG_TRY_ADVISORY_LOCK_INT8, pg_try_advisory_lock_int8, 1, false, true, true},
	{F_PG_TRY_ADVISORY_LOCK_SHARED_INT8, pg_try_advisory_lock_shared_int8, 1, true, true, true},
	{F_PG_ADVISORY_LOCK_INT4_INT4, pg_advisory_lock_int4, 2, false, false, true},
	{F_PG_ADVISORY_LOCK_SHARED_INT4_INT4, pg_advisory_lock_shared_int4, 2, true, false, true},
	{F_PG_TRY_ADVISORY_LOCK_INT4_INT4, pg_try_advisory_lock_int4, 2, false, true, true},
	{F_PG_TRY_ADVISORY_LOCK_SHARED_INT4_INT4,
	pg_try_advisory_lock_shared_int4, 2, true, true, true},
	{F_PG_ADVISORY_UNLOCK_INT8, pg_advisory_unlock_int8, 1, false, false, true, true},
	{F_PG_ADVISORY_UNLOCK_SHARED_INT8, pg_advisory_unlock_shared_int8, 1, true, false, true, true},
	{F_PG_ADVISORY_UNLOCK_INT4_INT4, pg_advisory_unlock_int4, 2, false, false, true, true},
	{F_PG_ADVISORY_UNLOCK_SHARED_INT4_INT4,
	pg_advisory_unlock_shared_int4, 2, true, false, true, true},
	{F_PG_ADVISORY_UNLOCK_ALL, pg_advisory_unlock_all, 0, false, false, true, true},
};

/* Has this session ever requested or released a session-level lock? */
static bool uses_session_locks = false;

static const Advisory *
find_advisory(Oid function)
{
	HeapTuple	tuple;
	Datum		source;
	bool		isnull;

	for (int i = 0; i < (int) lengthof(advisory); i++)
		if (advisory[i].function == function)
			return &advisory[i];

	/* It has been given another name with CREATE FUNCTION ... LANGUAGE internal. */
	tuple = SearchSysCache1(PROCOID, ObjectIdGetDatum(function));
	if (!HeapTupleIsValid(tuple) || function < FirstNormalObjectId)
		elog(ERROR, "mgrepl: function %u takes no advisory lock", function);
	source = SysCacheGetAttr(PROCOID, tuple, Anum_pg_proc_prosrc, &isnull);
	function = fmgr_internal_function(TextDatumGetCString(source));
	ReleaseSysCache(tuple);
	return find_advisory(function);
}

/* The same tag as in PostgreSQL's functions */
static void
set_advisory_tag(LOCKTAG *tag, const Advisory *which, FunctionCallInfo fcinfo)
{
	if (which->n_args == 1)
	{
		uint64		key = (uint64) PG_GETARG_INT64(0);

		SET_LOCKTAG_ADVISORY(*tag, MyDatabaseId, (uint32) (key >> 32), (uint32) key, 1);
	}
	else
		SET_LOCKTAG_ADVISORY(*tag, MyDatabaseId, PG_GETARG_INT32(0), PG_GETARG_INT32(1), 2);
}

static LOCKMODE
mode_of(const Advisory *which)
{
	return which->shared ? ShareLock : ExclusiveLock;
}

/* ---- mgrepl.cluster_locks ---- */

/* The same on every node: the database's OID is not. */
static mg_key
advisory_key(const LOCKTAG *tag, bool shared)
{
	uint64		hash = mgrepl_key_hash_in_database(ADVISORY_SEED);

	hash = DatumGetUInt64(hash_uint32_extended(tag->locktag_field2, hash));
	hash = DatumGetUInt64(hash_uint32_extended(tag->locktag_field3, hash));
	hash = DatumGetUInt64(hash_uint32_extended(tag->locktag_field4, hash));
	return mg_key_make(hash, shared ? MG_KEY_KEY_SHARE : MG_KEY_UPDATE);
}

static void
warn_of_session_lock(void)
{
	static bool warned = false;

	if (warned)
		return;
	warned = true;
	ereport(WARNING,
			(errmsg("session-level advisory locks apply only to this node"),
			 errdetail("mgrepl.cluster_locks applies only to transaction-level locks."),
			 errhint("Use pg_advisory_xact_lock() or a related function, "
					 "or set mgrepl.mode to transparent.")));
}

static Datum
reserve_advisory(const Advisory *which, FunctionCallInfo fcinfo)
{
	LOCKMODE	mode = mode_of(which);
	LOCKTAG		tag;
	mg_key		key;

	if (which->of_session)
	{
		warn_of_session_lock();
		return which->own(fcinfo);
	}
	set_advisory_tag(&tag, which, fcinfo);
	if (LockAcquire(&tag, mode, false, which->tries) == LOCKACQUIRE_NOT_AVAIL)
		PG_RETURN_BOOL(false);
	key = advisory_key(&tag, which->shared);
	if (!mgrepl_reservation_lock(&key, 1, !which->tries))
	{
		(void) LockRelease(&tag, mode, false);
		PG_RETURN_BOOL(false);
	}
	PG_RETURN_BOOL(true);
}

/* ---- transparent mode ---- */

static mg_lock_kind
kind_of(const Advisory *which)
{
	return which->n_args == 1 ? MG_LOCK_ADVISORY : MG_LOCK_ADVISORY_PAIR;
}

static uint64
key_of(const LOCKTAG *tag)
{
	return mgrepl_key_hash_in_database((uint64) tag->locktag_field2 << 32 | tag->locktag_field3);
}

static bool
hold_in_cluster(const Advisory *which, const LOCKTAG *tag)
{
	mg_lock_mode mode = (mg_lock_mode) mode_of(which);

	return which->of_session ?
		mgrepl_hold_session_lock(kind_of(which), key_of(tag), mode, !which->tries) :
		mgrepl_hold_lock(kind_of(which), key_of(tag), mode, !which->tries);
}

static void
end_request(const Advisory *which, const LOCALLOCKTAG *local, bool held)
{
	mgrepl_lock_provisional = NULL;
	if (!held)
		(void) LockRelease(&local->lock, local->mode, which->of_session);
}

static bool
extend_to_cluster(const Advisory *which, const LOCALLOCKTAG *local, bool is_new)
{
	volatile bool held = false;

	mgrepl_lock_provisional = is_new ? local : NULL;
	PG_TRY();
	{
		held = hold_in_cluster(which, &local->lock);
	}
	PG_CATCH();
	{
		end_request(which, local, false);
		PG_RE_THROW();
	}
	PG_END_TRY();
	end_request(which, local, held);
	return held;
}

/* A request that has yielded goes to the end of the local queue. */
static bool
hold_advisory(const Advisory *which, FunctionCallInfo fcinfo)
{
	LOCALLOCKTAG local = {.mode = mode_of(which)};

	set_advisory_tag(&local.lock, which, fcinfo);
	do
	{
		LockAcquireResult result = LockAcquire(&local.lock, local.mode, which->of_session,
											   which->tries);

		if (result != LOCKACQUIRE_NOT_AVAIL &&
			extend_to_cluster(which, &local, result == LOCKACQUIRE_OK))
			return true;
	} while (!which->tries);
	return false;
}

/* The mode may have changed since the lock was taken. */
static Datum
release_advisory(const Advisory *which, FunctionCallInfo fcinfo)
{
	LOCKTAG		tag;

	if (which->n_args == 0)
		mgrepl_drop_session_locks();
	else
	{
		set_advisory_tag(&tag, which, fcinfo);
		mgrepl_drop_session_lock(kind_of(which), key_of(&tag), (mg_lock_mode) mode_of(which));
	}
	return which->own(fcinfo);
}

/* ---- the switch to transparent mode after an upgrade ---- */

/*
 * A session holds this lock once it has requested an advisory lock under the previous default mode.
 * pg_advisory_unlock_all() releases both kinds, because they have the same lock method.
 */
static const LOCKTAG local_holder_tag = {
	.locktag_field1 = (uint32) (ADVISORY_SEED >> 32),
	.locktag_field2 = (uint32) ADVISORY_SEED,
	.locktag_type = LOCKTAG_USERLOCK,
	.locktag_lockmethodid = USER_LOCKMETHOD
};

static Datum
take_before_switch(const Advisory *which, FunctionCallInfo fcinfo)
{
	Datum		result;

	(void) LockAcquire(&local_holder_tag, AccessShareLock, true, false);
	result = mgrepl_cluster_locks_apply() ? reserve_advisory(which, fcinfo) : which->own(fcinfo);

	/* The provider may have listed the locks before this one was requested. */
	if (mgrepl_upgrade_has_switched())
		ereport(FATAL,
				(errcode(ERRCODE_ADMIN_SHUTDOWN),
				 errmsg("terminating connection because its advisory lock is unknown to other "
						"nodes"),
				 errdetail("The cluster has switched to transparent mode.")));
	return result;
}

void
mgrepl_advisory_end_local_holders(void)
{
	MemoryContext context = AllocSetContextCreate(CurrentMemoryContext, "mgrepl advisory locks",
												  ALLOCSET_DEFAULT_SIZES);
	MemoryContext caller = MemoryContextSwitchTo(context);
	const LockData *all = GetLockStatusData();
	List	   *pids = NIL;

	for (const LockInstanceData *lock = all->locks; lock < all->locks + all->nelements; lock++)
		if (lock->pid != 0 && memcmp(&lock->locktag, &local_holder_tag, sizeof(LOCKTAG)) == 0)
			pids = lappend_int(pids, lock->pid);
	for (const LockInstanceData *lock = all->locks; lock < all->locks + all->nelements; lock++)
	{
		if (lock->locktag.locktag_type != LOCKTAG_ADVISORY || !list_member_int(pids, lock->pid))
			continue;
		pids = list_delete_int(pids, lock->pid);
		ereport(LOG,
				(errmsg("mgrepl: terminating process %d because its advisory locks are unknown to "
						"other nodes", lock->pid),
				 errdetail("The cluster has switched to transparent mode.")));
		(void) kill(lock->pid, SIGTERM);
	}
	MemoryContextSwitchTo(caller);
	MemoryContextDelete(context);
}

/* ---- PostgreSQL's functions ---- */

/* A function that waits returns void, which an alias with another result type reads as zero. */
static Datum
take_advisory(PG_FUNCTION_ARGS)
{
	const Advisory *which = find_advisory(fcinfo->flinfo->fn_oid);
	Datum		is_held;

	uses_session_locks |= which->of_session;
	if (which->of_session)
		mgrepl_retry_outlives();
	if (which->releases)
		return release_advisory(which, fcinfo);

	mgrepl_upgrade_follow();

	/* A parallel worker is a holder of its own, whose locks end with it. */
	if (mgrepl_is_transparent() && mgrepl_ddl_is_replicated_here())
		is_held = BoolGetDatum(hold_advisory(which, fcinfo));
	else if (mgrepl_mode_is_previous_default() && mgrepl_ddl_is_replicated_here())
		is_held = take_before_switch(which, fcinfo);
	else if (mgrepl_cluster_locks_apply())
		is_held = reserve_advisory(which, fcinfo);
	else
		return which->own(fcinfo);
	if (which->tries)
		return is_held;
	PG_RETURN_VOID();
}

/* Returns true if the session and its transaction both hold this lock, in whichever modes. */
static bool
is_held_at_both_levels(const LockInstanceData *lock)
{
	bool		by_session = false;
	bool		by_transaction = false;

	for (LOCKMODE mode = AccessShareLock; mode <= MaxLockMode; mode++)
	{
		LOCALLOCK  *local;

		if ((lock->holdMask & LOCKBIT_ON(mode)) == 0)
			continue;

		/* Only a request reveals the owners.  The earlier one keeps "local" valid. */
		(void) MgLockAgain(&lock->locktag, mode, &local);
		(void) LockRelease(&lock->locktag, mode, false);
		for (int i = 0; i < local->numLockOwners; i++)
		{
			by_session |= local->lockOwners[i].owner == NULL;
			by_transaction |= local->lockOwners[i].owner != NULL;
		}
	}
	return by_session && by_transaction;
}

void
mgrepl_advisory_check_prepare(void)
{
	const LockData *all;

	if (!uses_session_locks)
		return;
	all = mgrepl_own_locks();
	for (const LockInstanceData *lock = all->locks; lock < all->locks + all->nelements; lock++)
		if (lock->locktag.locktag_type == LOCKTAG_ADVISORY && is_held_at_both_levels(lock))
			ereport(ERROR,
					(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
					 errmsg("cannot PREPARE while holding both session-level and "
							"transaction-level locks on the same object")));
}

void
mgrepl_advisory_locks_install(void)
{
	MgReplacement replacements[lengthof(advisory)];

	for (int i = 0; i < (int) lengthof(advisory); i++)
		replacements[i] = (MgReplacement) {advisory[i].function, take_advisory};
	mgrepl_builtins_replace(replacements, lengthof(replacements));
}
