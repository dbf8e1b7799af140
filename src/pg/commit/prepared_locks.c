/*
 * pg/commit/prepared_locks.c - see prepared_locks.h.
 *
 * Read locks may differ between nodes (pg/conflict/beside_prepared.h).  They are kept if appliers
 * might take them too: ROW SHARE for foreign keys, and ACCESS SHARE for what DDL depends on.
 */
#include "postgres.h"

#include "access/relation.h"
#include "catalog/catalog.h"
#include "catalog/pg_database.h"
#include "miscadmin.h"
#include "storage/lmgr.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/resowner.h"

#include "pg/capture/unsent_locks.h"
#include "pg/commit/prepared_locks.h"
#include "pg/conflict/prepared_advisory.h"
#include "pg/conflict/standstill.h"
#include "pg/ddl/lock.h"
#include "pg/lock/locks.h"
#include "pg/patch/relation_locks.h"
#include "pg/util/compat.h"
#include "pg/writeset/open_writeset.h"

#define STRONG_MODES	(~(LOCKBIT_ON(ShareUpdateExclusiveLock) - 1))

/* Do appliers write every row version that the session wrote? */
static bool
sends_all_versions(void)
{
	if (mgrepl_open.at.n_touched > 0)
		return false;
	for (uint32 i = 0; i < mgrepl_open.at.n_tables; i++)
		if (mgrepl_open.tables[i].emptied_at != 0)
			return false;
	return true;
}

/* The tables of the writeset and their indexes, which appliers lock in ROW EXCLUSIVE mode. */
static List *
written_relations(void)
{
	List	   *relids = NIL;

	for (uint32 i = 0; i < mgrepl_open.at.n_tables; i++)
	{
		Relation	rel = try_relation_open(mgrepl_open.tables[i].info.relid, NoLock);

		if (rel == NULL)
			continue;			/* the transaction has dropped it */
		relids = lappend_oid(list_concat(relids, RelationGetIndexList(rel)), RelationGetRelid(rel));
		relation_close(rel, NoLock);
	}
	return relids;
}

/* Reduces lock->holdMask to the surplus modes.  Returns false if the lock rules out a match. */
static bool
find_surplus(LockInstanceData *lock, const List *written)
{
	Oid			relid = lock->locktag.locktag_field2;
	bool		defines = mgrepl_capture_has_statements();
	LOCKMASK	kept = LOCKBIT_ON(RowShareLock);

	/* The wrapper may refuse to be prepared, which would be too late. */
	if (get_rel_relkind(relid) == RELKIND_FOREIGN_TABLE)
		return false;
	if (IsCatalogRelationOid(relid) || IsToastNamespace(get_rel_namespace(relid)) ||
		list_member_oid(written, relid))
		kept |= LOCKBIT_ON(RowExclusiveLock);
	if (defines)
		kept |= LOCKBIT_ON(AccessShareLock) | STRONG_MODES;
	else if ((lock->holdMask & STRONG_MODES) != 0)
	{
		LOCKMASK	sent = mgrepl_locks_sent_modes(relid);

		if (sent == 0)
			return false;
		kept |= sent;
	}
	lock->holdMask &= ~kept;
	return true;
}

/* Appliers take the object locks of DDL, but not the one that keeps all names from changing. */
static bool
is_lock_of_ddl(const LockInstanceData *lock)
{
	return mgrepl_capture_has_statements() &&
		(lock->locktag.locktag_field2 != DatabaseRelationId ||
		 (lock->holdMask & STRONG_MODES) == 0);
}

bool
mgrepl_prepared_locks_match(List **surplus)
{
	List	   *written;
	LockData   *all;
	ListCell   *cell;

	*surplus = NIL;
	if (mgrepl_unsent_any() || !sends_all_versions())
		return false;
	written = written_relations();
	foreach(cell, written)
		if (!CheckRelationOidLockedByMe(lfirst_oid(cell), ShareRowExclusiveLock, true) &&
			!mgrepl_try_lock_relation(lfirst_oid(cell), RowExclusiveLock))
			return false;

	all = mgrepl_own_locks();
	for (LockInstanceData *lock = all->locks; lock < all->locks + all->nelements; lock++)
	{
		if (lock->locktag.locktag_type == LOCKTAG_OBJECT && !is_lock_of_ddl(lock))
			return false;
		if (lock->locktag.locktag_type != LOCKTAG_RELATION)
			continue;
		if (!find_surplus(lock, written))
			return false;
		*surplus = lappend(*surplus, lock);
	}
	if (mgrepl_capture_has_statements())
		mgrepl_ddl_mark_prepared();
	return true;
}

/*
 * Releases a lock as often as it was taken.  PostgreSQL counts that for each resource owner, and a
 * cursor that was open at PREPARE still has its own.
 */
static void
release_mode(const LOCKTAG *tag, LOCKMODE mode)
{
	ResourceOwner caller = CurrentResourceOwner;
	LOCALLOCK  *local;

	if (!CheckRelationOidLockedByMe(tag->locktag_field2, mode, false))
		return;
	(void) MgLockAgain(tag, mode, &local);

	/* The last release frees "local". */
	for (int64 n = local->nLocks; n > 0; n--)
	{
		CurrentResourceOwner = local->lockOwners[0].owner;
		(void) LockRelease(tag, mode, CurrentResourceOwner == NULL);
	}
	CurrentResourceOwner = caller;
}

void
mgrepl_prepared_locks_release(const List *surplus)
{
	ListCell   *cell;

	foreach(cell, surplus)
	{
		const LockInstanceData *lock = lfirst(cell);

		for (LOCKMODE mode = AccessShareLock; mode <= MaxLockMode; mode++)
			if ((lock->holdMask & LOCKBIT_ON(mode)) != 0)
				release_mode(&lock->locktag, mode);
	}
}

bool
mgrepl_prepared_locks_include(const LOCKTAG *tag)
{
	return tag->locktag_type == LOCKTAG_USERLOCK &&
		(tag->locktag_field4 == MG_PREPARED_MARK || tag->locktag_field4 >= MG_SUBSTITUTE_SUBID);
}
