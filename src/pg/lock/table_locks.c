/*
 * pg/lock/table_locks.c - see table_locks.h.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/parallel.h"
#include "access/table.h"
#include "access/transam.h"
#include "access/xact.h"
#include "catalog/pg_class.h"
#include "catalog/pg_constraint.h"
#include "catalog/pg_inherits.h"
#include "catalog/pg_namespace.h"
#include "miscadmin.h"
#include "storage/lmgr.h"
#include "storage/sinval.h"
#include "utils/fmgroids.h"
#include "utils/inval.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/snapmgr.h"
#include "utils/syscache.h"

#include "pg/catalog/ddl_reach.h"
#include "pg/lock/held_locks.h"
#include "pg/lock/strong_locks.h"
#include "pg/lock/table_locks.h"
#include "pg/node/donor.h"
#include "pg/node/final_error.h"
#include "pg/node/shmem.h"
#include "pg/patch/relation_locks.h"
#include "pg/submit/reservation.h"
#include "pg/submit/reserved.h"
#include "pg/util/guc.h"
#include "pg/util/work_pool.h"
#include "pg/writeset/key_hash.h"
#include "pg/writeset/ready.h"
#include "pg/writeset/tree_keys.h"

StaticAssertDecl(MG_LOCK_ACCESS_SHARE == AccessShareLock && MG_LOCK_SHARE == ShareLock &&
				 MG_LOCK_ACCESS_EXCLUSIVE == AccessExclusiveLock,
				 "the core numbers lock modes as PostgreSQL does");

MgTableLocking mgrepl_table_locking = MG_TABLES_ORDINARY;
MgTableRequests *mgrepl_table_requests = NULL;

/* Only a relation that this transaction has changed can be opened safely without a lock. */
static bool
is_known_to_others(HeapTuple tuple)
{
	const FormData_pg_class *class = (Form_pg_class) GETSTRUCT(tuple);

	return class->relpersistence == RELPERSISTENCE_PERMANENT && class->relkind != RELKIND_INDEX &&
		class->relkind != RELKIND_PARTITIONED_INDEX && class->relkind != RELKIND_TOASTVALUE &&
		class->relkind != RELKIND_COMPOSITE_TYPE &&
		!(TransactionIdIsCurrentTransactionId(HeapTupleHeaderGetXmin(tuple->t_data)) &&
		  mgrepl_ddl_is_new(class->oid));
}

/* mgrepl's own views must never wait for the cluster. */
static uint64
key_of_class(const FormData_pg_class *class)
{
	HeapTuple	tuple = SearchSysCache1(NAMESPACEOID, ObjectIdGetDatum(class->relnamespace));
	const char *schema;
	uint64		hash = 0;

	if (!HeapTupleIsValid(tuple))
		return 0;
	schema = NameStr(((Form_pg_namespace) GETSTRUCT(tuple))->nspname);
	if (strcmp(schema, "mgrepl") != 0)
		hash = mgrepl_key_hash_table(schema, NameStr(class->relname));
	ReleaseSysCache(tuple);
	return hash != 0 ? mg_key_get_hash(mg_key_make(hash, MG_KEY_UPDATE)) : 0;
}

uint64
mgrepl_table_lock_key(Oid relid)
{
	HeapTuple	tuple;
	uint64		key;

	if (relid < FirstNormalObjectId || !mgrepl_held_locks_apply())
		return 0;
	tuple = SearchSysCache1(RELOID, ObjectIdGetDatum(relid));
	if (!HeapTupleIsValid(tuple))
		return 0;
	key = is_known_to_others(tuple) ? key_of_class((Form_pg_class) GETSTRUCT(tuple)) : 0;
	ReleaseSysCache(tuple);
	return key;
}

bool
mgrepl_table_lock(Oid relid, LOCKMODE mode, bool wait)
{
	uint64		key = mgrepl_table_lock_key(relid);

	return key == 0 || mgrepl_hold_lock(MG_LOCK_TABLE, key, (mg_lock_mode) mode, wait);
}

static void
lock_all(const List *relids, LOCKMODE mode)
{
	uint64	   *keys = palloc(list_length(relids) * sizeof(uint64));
	int			n = 0;
	ListCell   *cell;

	foreach(cell, relids)
	{
		uint64		key = mgrepl_table_lock_key(lfirst_oid(cell));

		if (key != 0 && mode > RowExclusiveLock)
			keys[n++] = key;
		else if (key != 0)
			(void) mgrepl_hold_lock(MG_LOCK_TABLE, key, (mg_lock_mode) mode, true);
	}
	if (n > 0)
		mgrepl_hold_tables(keys, n, (mg_lock_mode) mode);
	pfree(keys);
}

void
mgrepl_table_lock_for_ddl(const List *relids, LOCKMODE mode)
{
	mgrepl_lock_wait_limit_ms = mgrepl_ddl_wait_limit_ms();
	PG_TRY();
	{
		lock_all(relids, mode);
	}
	PG_FINALLY();
	{
		mgrepl_lock_wait_limit_ms = 0;
	}
	PG_END_TRY();
}

List *
mgrepl_table_lock_list_add(List *locks, MgTableLock *lock)
{
	ListCell   *cell;

	foreach(cell, locks)
	{
		const MgTableLock *listed = lfirst(cell);

		if (listed->relid == lock->relid && listed->mode == lock->mode)
			return locks;
	}
	return lappend(locks, lock);
}

/* ---- before each local lock ---- */

/* Does this transaction's reservation keep the table's writers on other nodes from committing? */
static bool
stops_writers(Oid relid)
{
	uint32		n;
	mg_key	   *keys = mgrepl_tree_keys_of_writer(relid, &n);
	bool		stops = false;

	keys[n++] = mg_key_make(mgrepl_key_hash_database(), MG_KEY_KEY_SHARE);
	while (n > 0 && !stops)
		stops = mgrepl_reservation_has(mg_key_make(keys[--n], MG_KEY_UPDATE));
	pfree(keys);
	return stops;
}

static void
list_request(Oid relid, LOCKMODE mode)
{
	MemoryContext caller = MemoryContextSwitchTo(TopTransactionContext);
	MgTableLock *lock = palloc(sizeof(*lock));

	*lock = (MgTableLock) {relid, mode};
	mgrepl_table_requests->locks = lappend(mgrepl_table_requests->locks, lock);
	MemoryContextSwitchTo(caller);
}

/* On a node that serves no clients, the statement is either a dirty read or about to be refused. */
static void
request(Oid relid, uint64 key, LOCKMODE mode)
{
	bool		wait = mgrepl_table_locking != MG_TABLES_NOWAIT;
	bool		restarts = false;

	if (wait && mode >= ShareLock && mgrepl_table_requests != NULL)
	{
		list_request(relid, mode);
		restarts = stops_writers(relid);
	}
	if (mode <= RowExclusiveLock &&
		(!mgrepl_node_takes_work() || (mode == AccessShareLock && mgrepl_dirty_reads)))
		mgrepl_hold_table_if_free(key, (mg_lock_mode) mode);
	else if (!mgrepl_hold_lock(MG_LOCK_TABLE, key, (mg_lock_mode) mode, wait && !restarts))
	{
		if (!restarts)
			ereport(ERROR,
					(errcode(ERRCODE_LOCK_NOT_AVAILABLE),
					 errmsg("could not obtain lock on relation \"%s\"", get_rel_name(relid))));

		/* One server would wait here, so no exception handler may catch this error. */
		mgrepl_table_requests->refused = true;
		ereport(ERROR,
				(errcode(ERRCODE_LOCK_NOT_AVAILABLE),
				 errmsg("could not obtain lock on relation \"%s\"", get_rel_name(relid)),
				 mgrepl_errfinal()));
	}
}

/* The key is made of the table's name, which an earlier holder may have changed. */
static void
hold(Oid relid, LOCKMODE mode)
{
	uint32		mark = mgrepl_held_locks_mark();

	for (;;)
	{
		uint64		invalidations = SharedInvalidMessageCounter;
		uint64		key = mgrepl_table_lock_key(relid);

		if (key == 0 || mgrepl_holds_table(key, (mg_lock_mode) mode))
			return;
		request(relid, key, mode);
		AcceptInvalidationMessages();
		if (invalidations == SharedInvalidMessageCounter || key == mgrepl_table_lock_key(relid))
			return;
		mgrepl_held_locks_release_to(mark);
	}
}

/* The holder of a reservation may still lock the table, so nothing is held during that wait. */
static void
before_weak_lock(Oid relid, LOCKMODE mode)
{
	uint32		mark = mgrepl_held_locks_mark();

	hold(relid, mode);
	while (mgrepl_table_locking != MG_TABLES_NOWAIT && mgrepl_reserved_blocks_table(relid, mode))
	{
		mgrepl_held_locks_release_to(mark);
		mgrepl_reserved_wait_table(relid, mode);
		AcceptInvalidationMessages();
		hold(relid, mode);
	}
	if (mgrepl_held_locks_mark() > mark)
		mgrepl_held_table_follows(relid);
}

/*
 * Only the first lock waits.  A later one can be conditional, as when VACUUM truncates.
 *
 * An applier would abort a command that blocks writes, so the writers of other nodes must wait for
 * it.  Their readers need not.  On a desynced node, the appliers wait instead.
 */
static void
before_maintenance(Oid relid, LOCKMODE mode)
{
	uint64		key = mgrepl_table_lock_key(relid);

	if (key == 0 || !mgrepl_node_takes_work() ||
		CheckRelationOidLockedByMe(relid, ShareUpdateExclusiveLock, true))
		return;
	if (mode >= ShareLock && !mgrepl_donor_is_desynced())
		hold(relid, Min(mode, ExclusiveLock));
	else if (mgrepl_lock_meets_strong(key, MG_LOCK_SHARE_UPDATE_EXCLUSIVE))
		(void) mgrepl_await_table(key, MG_LOCK_SHARE_UPDATE_EXCLUSIVE, true);
}

/*
 * Does the parent table of an ATTACH PARTITION reference this table?  The parent is recognized by
 * its lock mode.  This table is not locked yet, so the answer comes from the catalog.
 */
static bool
is_referenced_by_parent(Oid relid)
{
	Relation	constraints = table_open(ConstraintRelationId, AccessShareLock);
	ScanKeyData key;
	SysScanDesc scan;
	HeapTuple	tuple;
	bool		found = false;

	ScanKeyInit(&key, Anum_pg_constraint_confrelid, BTEqualStrategyNumber, F_OIDEQ,
				ObjectIdGetDatum(relid));
	scan = systable_beginscan(constraints, InvalidOid, false, NULL, 1, &key);
	while (!found && (tuple = systable_getnext(scan)) != NULL)
		found = CheckRelationOidLockedByMe(((Form_pg_constraint) GETSTRUCT(tuple))->conrelid,
										   ShareUpdateExclusiveLock, false);
	systable_endscan(scan);
	table_close(constraints, AccessShareLock);
	return found;
}

/*
 * DDL now locks out the writers of a table whose reservation has admitted them so far.  Those that
 * take no table locks must be stopped before the local lock is taken, or their appliers would abort
 * the statement.  pg/ddl/origin.c adds the key to the writeset afterwards.
 *
 * PostgreSQL locks the partitions of a referenced table next.  The key would keep their writers
 * from committing, which is a deadlock, so the partitions are locked before it is reserved.
 */
static void
reserve_against_writers(Oid relid)
{
	uint64		table = mgrepl_table_lock_key(relid);
	mg_key		writers = mgrepl_tree_writers_key(table, MG_KEY_UPDATE);

	if (table == 0 || !mgrepl_reservation_has(mg_key_make(table, MG_KEY_NO_KEY_UPDATE)) ||
		mgrepl_reservation_has(mg_key_make(table, MG_KEY_UPDATE)) ||
		mgrepl_reservation_has(writers))
		return;
	if (get_rel_relkind(relid) == RELKIND_PARTITIONED_TABLE && is_referenced_by_parent(relid))
		lock_all(list_delete_first(find_all_inheritors(relid, NoLock, NULL)),
				 ShareRowExclusiveLock);
	(void) mgrepl_hold_definitions(&writers, 1, true);
	mgrepl_reservation_make(&writers, 1, false);
}

static void
before_lock(Oid relid, LOCKMODE mode)
{
	if (mode >= ShareLock)
		mgrepl_strong_locks_note(relid);

	/* Views and dirty reads must work while the provider cannot start. */
	if (pg_atomic_read_u32(&mgrepl_shared->clustered) != MG_CLUSTERED_YES ||
		mgrepl_table_locking == MG_TABLES_IGNORED || HistoricSnapshotActive())
		return;
	if (mode <= RowExclusiveLock)
		before_weak_lock(relid, mode);
	else if (mgrepl_table_locking == MG_TABLES_MAINTENANCE)
		before_maintenance(relid, mode);
	else if (mgrepl_table_locking != MG_TABLES_ORDINARY)
		hold(relid, mode);
	else if (mode >= ShareLock && mgrepl_reservation_for_statement())
	{
		hold(relid, mode);
		if (mode == ShareRowExclusiveLock)
			reserve_against_writers(relid);
	}
}

/* Parallel workers and mgrepl's own act for a session that may hold the lock. */
void
mgrepl_table_locks_start_session(void)
{
	static bool started = false;

	if (likely(started) || mgrepl_shared == NULL)
		return;
	started = true;
	if (MyBackendType == B_BACKEND ||
		(MyBackendType == B_BG_WORKER && !IsParallelWorker() &&
		 !mgrepl_is_system_worker(MyProcPid)))
	{
		mgrepl_relation_locks_watch(before_lock, mgrepl_held_table_unlocked);
		mgrepl_reserved_await_holder = mgrepl_await_reserver;
	}
}
