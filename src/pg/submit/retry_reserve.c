/*
 * pg/submit/retry_reserve.c - see retry_reserve.h.
 *
 * The next attempt can touch other rows than the last one did.  So each loss in spite of a
 * reservation widens the next reservation.  An attempt that was aborted while it ran has captured
 * no keys yet, so only its tables are known.
 *
 * A reservation only improves the chances of an attempt.  Certification decides as always.
 */
#include "postgres.h"

#include "access/transam.h"
#include "access/xact.h"
#include "catalog/pg_class.h"
#include "miscadmin.h"
#include "storage/lock.h"
#include "storage/proc.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/timestamp.h"
#include "utils/wait_event.h"

#include "core/writeset.h"
#include "pg/conflict/bfabort.h"
#include "pg/node/ahead.h"
#include "pg/node/shmem.h"
#include "pg/node/slot.h"
#include "pg/patch/relation_locks.h"
#include "pg/submit/reservation.h"
#include "pg/submit/retry_reserve.h"
#include "pg/util/clock.h"
#include "pg/util/waits.h"
#include "pg/writeset/key_hash.h"
#include "pg/writeset/open_writeset.h"
#include "pg/writeset/ready.h"

/* A statement reserves after FEW_LOSSES if it has taken STARVED_MS, and after MANY_LOSSES. */
#define FEW_LOSSES		3
#define STARVED_MS		500
#define MANY_LOSSES		200

/* Keys of one reservation.  Each node lists only MGREPL_RESERVED_MAX of all sessions. */
#define KEYS_MAX		32

/* How long an attempt may wait with its reservation.  This doubles each time that it expires. */
#define FIRST_WAIT_MS	250
#define LAST_WAIT_MS	(64 * FIRST_WAIT_MS)

typedef enum Scope
{
	SCOPE_NONE,
	SCOPE_ROWS,					/* the keys of the last writeset */
	SCOPE_WRITTEN_TABLES,
	SCOPE_LOCKED_TABLES			/* also those with FOR UPDATE or foreign key checks */
} Scope;

/* Of the statement that has lost last */
static Scope scope = SCOPE_NONE;
static bool reserves_next = false;
static int	wait_ms = FIRST_WAIT_MS;
static mg_key row_keys[KEYS_MAX];
static uint32 n_row_keys = 0;
static List *relations = NIL;	/* OIDs, in TopMemoryContext */

static bool is_held = false;

/* ---- what to reserve ---- */

/* Returns the user relations that this session has locked in one of these modes. */
static List *
list_locked(LOCKMASK modes)
{
	const LockData *all = mgrepl_own_locks();
	List	   *oids = NIL;

	for (const LockInstanceData *lock = all->locks; lock < all->locks + all->nelements; lock++)
		if (lock->locktag.locktag_type == LOCKTAG_RELATION &&
			lock->locktag.locktag_field2 >= FirstNormalObjectId && (lock->holdMask & modes) != 0)
			oids = lappend_oid(oids, lock->locktag.locktag_field2);
	return oids;
}

List *
mgrepl_retry_reserve_locked_relations(void)
{
	return list_locked(LOCKBIT_ON(RowExclusiveLock) | LOCKBIT_ON(RowShareLock));
}

bool
mgrepl_retry_reserve_locks_rows(void)
{
	return mgrepl_retry_reserve_locked_relations() != NIL;
}

/* An attempt may have been aborted before it reached all tables, so they accumulate. */
static void
note_relations(void)
{
	LOCKMASK	shared = scope == SCOPE_LOCKED_TABLES ? LOCKBIT_ON(RowShareLock) : 0;
	List	   *locked = list_locked(LOCKBIT_ON(RowExclusiveLock) | shared);
	MemoryContext caller = MemoryContextSwitchTo(TopMemoryContext);

	relations = list_concat(relations, locked);
	list_sort(relations, list_oid_cmp);
	list_deduplicate_oid(relations);
	MemoryContextSwitchTo(caller);
}

static bool
is_starving(int losses)
{
	return losses >= MANY_LOSSES ||
		(losses >= FEW_LOSSES && TimestampDifferenceExceeds(GetCurrentStatementStartTimestamp(),
															GetCurrentTimestamp(), STARVED_MS));
}

void
mgrepl_retry_reserve_note_loss(int losses, bool may_reserve)
{
	if (losses == 1)
	{
		scope = SCOPE_NONE;
		wait_ms = FIRST_WAIT_MS;
		n_row_keys = 0;
		list_free(relations);
		relations = NIL;
	}
	reserves_next = false;

	/* It was blocked.  The next attempt does its waiting without a reservation. */
	if (pg_atomic_read_u64(&mgrepl_my_slot()->doomed_by) > MG_AHEAD_SEQNO)
	{
		wait_ms = Min(2 * wait_ms, LAST_WAIT_MS);
		return;
	}
	if (mgrepl_capture_pending())
	{
		n_row_keys = mgrepl_open.at.n_keys <= KEYS_MAX ? mgrepl_open.at.n_keys : 0;
		for (uint32 i = 0; i < n_row_keys; i++)
			row_keys[i] = mgrepl_open.keys[i];
	}
	if (!may_reserve || !is_starving(losses))
		return;
	if (scope == SCOPE_NONE || (is_held && scope != SCOPE_LOCKED_TABLES))
		scope++;
	if (scope == SCOPE_ROWS && n_row_keys == 0)
		scope = SCOPE_WRITTEN_TABLES;
	if (scope != SCOPE_ROWS)
		note_relations();
	if (scope == SCOPE_WRITTEN_TABLES && relations == NIL)
	{
		scope = SCOPE_LOCKED_TABLES;
		note_relations();
	}
	reserves_next = true;
}

/* Appends the keys of those relations that are partitions, or of the other tables. */
static uint32
add_table_keys(mg_key *keys, uint32 n, bool partitions)
{
	for (int i = 0; i < list_length(relations) && n < KEYS_MAX; i++)
	{
		Oid			relid = list_nth_oid(relations, i);
		char		kind = get_rel_relkind(relid);

		if ((kind == RELKIND_RELATION || kind == RELKIND_PARTITIONED_TABLE) &&
			get_rel_relispartition(relid) == partitions &&
			get_rel_persistence(relid) != RELPERSISTENCE_TEMP)
			keys[n++] = mgrepl_ddl_table_key(relid);
	}
	return n;
}

/* ---- the attempt ---- */

void
mgrepl_retry_reserve_begin(void)
{
	mg_key		keys[KEYS_MAX];
	uint32		n = n_row_keys;

	if (!reserves_next || !mgrepl_ddl_is_replicated_here())
		return;

	/* Partitions come last, because the key of a partitioned table covers them. */
	if (scope == SCOPE_ROWS)
		memcpy(keys, row_keys, n * sizeof(mg_key));
	else
		n = add_table_keys(keys, add_table_keys(keys, 0, false), true);
	mg_keys_normalize(keys, &n);
	if (n == 0)
		return;
	ereport(DEBUG1,
			(errmsg_internal("mgrepl: retrying a statement with a reservation of its %s",
							 scope == SCOPE_ROWS ? "rows" : "tables")));
	(void) mgrepl_reservation_lock(keys, n, true);
	is_held = true;
	mgrepl_my_slot()->retry_wait_ms = wait_ms;
}

void
mgrepl_retry_reserve_end(void)
{
	if (likely(!is_held))
		return;
	is_held = false;
	mgrepl_my_slot()->retry_wait_ms = 0;
}

bool
mgrepl_retry_reserve_is_held(void)
{
	return is_held;
}

/* ---- the resolver ---- */

/* The wait for certification and the turn does not count: the writeset ends the reservation. */
static bool
is_blocked(int procno)
{
	return mgrepl_slot_state(mgrepl_slot(procno)) == MG_TRX_EXECUTING &&
		(mgrepl_proc_waiting(procno) != NULL ||
		 mgrepl_wait_class(mgrepl_proc(procno)) == PG_WAIT_EXTENSION);
}

void
mgrepl_retry_reserve_abort_blocked(void)
{
	/* For each slot, since when every check has found its process blocked; 0: it is not */
	static int64 *since_us = NULL;
	int64		now_us = mgrepl_now_us();

	if (since_us == NULL)
		since_us = MemoryContextAllocZero(TopMemoryContext, mgrepl_shared->n_slots * sizeof(int64));
	for (int i = 0; i < (int) mgrepl_shared->n_slots; i++)
	{
		int			limit_ms = *(volatile int *) &mgrepl_slot(i)->retry_wait_ms;

		if (limit_ms == 0 || !is_blocked(i))
			since_us[i] = 0;
		else if (since_us[i] == 0)
			since_us[i] = now_us;
		else if (now_us - since_us[i] >= limit_ms * INT64CONST(1000))
			mgrepl_bfabort_victim(i, MG_STOOD_STILL);
	}
}
