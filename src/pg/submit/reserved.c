/*
 * pg/submit/reserved.c - see reserved.h.
 *
 * A writer waits before it locks a table (pg/lock/table_locks.c).  If the table is
 * reserved later, it waits at its next write or its COMMIT.  It then holds the lock,
 * and is aborted (40001) if the other node's statement needs that.
 *
 * Deadlocks.  Locks are known to one node, reservations to all, so nobody sees a
 * whole circle.  But each one that is closed by way of another node has a
 * transaction that waits here for a reservation, and one that has reserved
 * something here and waits for a lock.  Where both are, the former gives up.  And
 * between transactions that have reserved something the younger one waits for the
 * older one no longer than deadlock_timeout.
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/pg_class.h"
#include "common/hashfn.h"
#include "miscadmin.h"
#include "storage/condition_variable.h"
#include "storage/ipc.h"
#include "storage/lmgr.h"
#include "storage/proc.h"
#include "utils/guc.h"
#include "utils/lsyscache.h"
#include "utils/timestamp.h"

#include "core/writeset.h"
#include "pg/conflict/bfabort.h"
#include "pg/conflict/local_waits.h"
#include "pg/conflict/lock_wait.h"
#include "pg/conflict/readers.h"
#include "pg/node/final_error.h"
#include "pg/node/order.h"
#include "pg/node/shmem.h"
#include "pg/submit/reserved.h"
#include "pg/submit/wait.h"
#include "pg/util/compat.h"
#include "pg/util/guc.h"
#include "pg/util/waits.h"
#include "pg/writeset/key_hash.h"
#include "pg/writeset/ready.h"
#include "pg/writeset/tree_keys.h"

#define LOOK_MS			100

bool		mgrepl_reserved_only_places = false;
void		(*mgrepl_reserved_await_holder) (mg_key key) = NULL;

/* ---- looking ---- */

static bool
anything_reserved(void)
{
	return mgrepl_shared != NULL && pg_atomic_read_u32(&mgrepl_shared->reservations.n) != 0;
}

static bool
has_conflict(const mg_key *keys, uint32 n, mg_key key)
{
	uint32		low = 0;

	for (uint32 high = n; low < high;)
	{
		uint32		middle = low + (high - low) / 2;

		if (mg_key_get_hash(keys[middle]) < mg_key_get_hash(key))
			low = middle + 1;
		else
			high = middle;
	}
	return low < n && mg_key_get_hash(keys[low]) == mg_key_get_hash(key) &&
		mg_key_strengths_conflict(mg_key_get_strength(keys[low]), mg_key_get_strength(key));
}

/* What is in the way of these keys, or is the reservation at `seqno`.  False: nothing. */
static bool
find_in_the_way(const mg_key *keys, uint32 n, uint64 seqno, mg_cert_reserved *found)
{
	MgReservations *r = &mgrepl_shared->reservations;
	bool		in_the_way = false;

	if (!anything_reserved())
		return false;
	LWLockAcquire(mgrepl_shared->status_lock, LW_SHARED);
	for (uint32 i = 0; i < pg_atomic_read_u32(&r->n) && (!in_the_way || n == 0); i++)
	{
		const MgReserved *reserved = &r->list[i];

		/* Of a whole reservation, the strongest key identifies the holder best. */
		if ((reserved->until == 0 || reserved->until > mgrepl_order_committed()) &&
			(reserved->by.seqno == seqno || has_conflict(keys, n, reserved->by.key)) &&
			(!in_the_way || mg_key_get_strength(reserved->by.key) > mg_key_get_strength(found->key)))
		{
			*found = reserved->by;
			in_the_way = true;
		}
	}
	LWLockRelease(mgrepl_shared->status_lock);
	return in_the_way;
}

/* ---- waiting ---- */

/* Does a transaction of this node that has reserved something wait for a lock?  A retry gives up by itself. */
static bool
reserver_is_blocked(void)
{
	for (uint32 i = 0; i < mgrepl_shared->n_slots; i++)
		if (i != (uint32) MgMyProcno() && pg_atomic_read_u64(&mgrepl_slot(i)->reserved_at) != 0 &&
			mgrepl_slot(i)->retry_wait_ms == 0 && mgrepl_proc_waiting((int) i) != NULL)
			return true;
	return false;
}

static void
raise_reserved(const char *detail)
{
	ereport(ERROR,
			(errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
			 errmsg("could not serialize access: another node is changing the definition of an object that this transaction uses"),
			 errdetail("%s", detail),
			 errhint("Retry the transaction."),
			 mgrepl_errfinal()));
}

static void
check_limits(int64 waited_ms)
{
	CHECK_FOR_INTERRUPTS();
	mgrepl_bfabort_check();
	mgrepl_commit_require_ready();
	if (LockTimeout > 0 && waited_ms >= LockTimeout)
		ereport(ERROR,
				(errcode(ERRCODE_LOCK_NOT_AVAILABLE),
				 errmsg("canceling statement due to lock timeout"),
				 errdetail("Another node is changing the definition of an object that this transaction uses.")));
	if (mgrepl_ddl_wait_timeout_ms > 0 && waited_ms >= mgrepl_ddl_wait_timeout_ms)
		raise_reserved("mgrepl.ddl_wait_timeout has expired.");
}

/* For a place in a queue any reservation of this transaction is reason enough: to pass costs nothing. */
static bool
may_be_in_circle(const mg_cert_reserved *by, bool is_place)
{
	uint64		own = mgrepl_reserved_only_places ? 0 : pg_atomic_read_u64(&mgrepl_my_slot()->reserved_at);

	return own > (is_place ? 0 : by->first) || reserver_is_blocked();
}

static void
show_no_wait(int code, Datum arg)
{
	pg_atomic_write_u64(&mgrepl_my_slot()->waits_reserved, 0);
	mgrepl_readers_wait_end();
	mgrepl_lock_wait_hide();
}

typedef struct ShownWait
{
	MgLockWait	wait;			/* all zeros until it is shown */
	bool		has_logged;
} ShownWait;

/* Returns false if the reservation has ended, even if this node has yet to commit its end. */
static bool
is_held(uint64 seqno)
{
	MgReservations *r = &mgrepl_shared->reservations;
	bool		held = false;

	LWLockAcquire(mgrepl_shared->status_lock, LW_SHARED);
	for (uint32 i = 0; i < pg_atomic_read_u32(&r->n) && !held; i++)
		held = r->list[i].by.seqno == seqno && r->list[i].until == 0;
	LWLockRelease(mgrepl_shared->status_lock);
	return held;
}

/* A wait for this node's appliers is no lock wait, because no session could end it. */
static void
show_wait(ShownWait *shown, const mg_cert_reserved *by, TimestampTz start, int64 waited_ms)
{
	if (waited_ms < Min(MG_LOCK_WAIT_SHOWN_MS, DeadlockTimeout) || !is_held(by->seqno))
	{
		mgrepl_lock_wait_hide();
		return;
	}
	if (shown->wait.reserved_at != by->first)
		shown->wait = mgrepl_lock_wait_of_reservation(by);
	shown->wait.since = start;
	mgrepl_lock_wait_show(&shown->wait);
	if (log_lock_waits && !shown->has_logged && waited_ms >= DeadlockTimeout)
	{
		mgrepl_lock_wait_log_waiting(&shown->wait, NULL, 0);
		shown->has_logged = true;
	}
}

typedef enum Wait
{
	WAIT_NEEDLESS,				/* nothing was in the way */
	WAIT_OVER,
	WAIT_PASSED					/* the place is still taken */
} Wait;

static Wait
wait_while_reserved(const mg_key *keys, uint32 n, uint64 seqno, bool are_places)
{
	ConditionVariable *changed = &mgrepl_shared->reservations.changed;
	volatile TimestampTz start = GetCurrentTimestamp();
	volatile uint64 awaited = 0;
	mg_cert_reserved by;
	volatile Wait how = WAIT_OVER;
	ShownWait	shown;

	if (!find_in_the_way(keys, n, seqno, &by))
		return WAIT_NEEDLESS;
	shown = (ShownWait) {0};
	ConditionVariablePrepareToSleep(changed);
	mgrepl_readers_wait_begin();
	PG_ENSURE_ERROR_CLEANUP(show_no_wait, (Datum) 0);
	{
		while (find_in_the_way(keys, n, seqno, &by))
		{
			int64		waited_ms = (GetCurrentTimestamp() - start) / 1000;
			MgWait		event;

			pg_atomic_write_u64(&mgrepl_my_slot()->waits_reserved, by.seqno);
			if (!are_places && by.seqno != awaited && mgrepl_is_transparent() && mgrepl_reserved_await_holder != NULL)
			{
				awaited = by.seqno;
				mgrepl_lock_wait_hide();
				mgrepl_reserved_await_holder(by.key);
				mgrepl_readers_wait_begin();
				start = TimestampTzPlusMilliseconds(GetCurrentTimestamp(), -waited_ms);
				continue;
			}
			check_limits(waited_ms);
			mgrepl_local_waits_for_ddl(start);
			if (waited_ms >= DeadlockTimeout && may_be_in_circle(&by, are_places))
			{
				if (!are_places)
					raise_reserved("The two transactions might be deadlocked.");
				how = WAIT_PASSED;
				break;
			}
			show_wait(&shown, &by, start, waited_ms);
			event = mgrepl_lock_wait_event(MG_WAIT_RESERVED);
			(void) ConditionVariableTimedSleep(changed, LOOK_MS, mgrepl_wait_events[event]);
		}
	}
	PG_END_ENSURE_ERROR_CLEANUP(show_no_wait, (Datum) 0);
	show_no_wait(0, (Datum) 0);
	ConditionVariableCancelSleep();
	if (shown.has_logged)
		mgrepl_lock_wait_log_acquired(&shown.wait);
	return how;
}

/* False: nothing was in the way. */
static bool
wait_until_free(const mg_key *keys, uint32 n, uint64 seqno)
{
	return wait_while_reserved(keys, n, seqno, false) != WAIT_NEEDLESS;
}

bool
mgrepl_reserved_wait_places(const mg_key *places, uint32 n)
{
	return wait_while_reserved(places, n, 0, true) != WAIT_PASSED;
}

void
mgrepl_reserved_wait_keys(const mg_key *keys, uint32 n)
{
	(void) wait_until_free(keys, n, 0);
}

bool
mgrepl_reserved_by_others(const mg_key *keys, uint32 n)
{
	mg_cert_reserved by;

	return find_in_the_way(keys, n, 0, &by);
}

static bool
lists_all(void)
{
	bool		all;

	LWLockAcquire(mgrepl_shared->status_lock, LW_SHARED);
	all = !mgrepl_shared->reservations.more;
	LWLockRelease(mgrepl_shared->status_lock);
	return all;
}

void
mgrepl_reserved_wait_end(uint64 seqno)
{
	/* One that is not listed cannot be waited for, and to submit again at once would fail again. */
	if (!wait_until_free(NULL, 0, seqno) && !lists_all())
		raise_reserved("The other transaction changes too many objects for this one to wait for it.");
}

/* No deadlock is possible: the winner is ordered, so its applier aborts whatever blocks it. */
void
mgrepl_reserved_wait_winner(uint64 seqno)
{
	TimestampTz start = GetCurrentTimestamp();

	while (!mgrepl_wait(MG_REACHED_COMMITTED_HERE, seqno, mgrepl_deadline(LOOK_MS), MG_WAIT_CATCH_UP, MG_WAIT_YIELDS))
		check_limits((GetCurrentTimestamp() - start) / 1000);
}

#define ROW_LOCKS_SEED	UINT64CONST(0x6d677265706c726c)

mg_key
mgrepl_reserved_key_of_row_locks(Oid relid, mg_key_strength strength)
{
	return mg_key_make(hash_combine64(mg_key_get_hash(mgrepl_ddl_table_key(relid)), ROW_LOCKS_SEED), strength);
}

/* Returns the keys that a user of the lock mode waits for, in ascending order, or NULL. */
static mg_key *
keys_of_table(Oid relid, LOCKMODE mode, uint32 *n)
{
	mg_key	   *keys = NULL;
	char		kind;

	*n = 0;
	if (!anything_reserved() || !mgrepl_ddl_is_replicated_here())
		return NULL;
	kind = get_rel_relkind(relid);
	if (kind == '\0' || kind == RELKIND_INDEX || kind == RELKIND_TOASTVALUE || kind == RELKIND_SEQUENCE ||
		get_rel_persistence(relid) != RELPERSISTENCE_PERMANENT)
		return NULL;
	if (mode == RowExclusiveLock)
	{
		keys = mgrepl_tree_keys_of_writer(relid, n);
		keys[(*n)++] = mg_key_make(mgrepl_key_hash_database(), MG_KEY_KEY_SHARE);
		if (kind == RELKIND_PARTITIONED_TABLE)
			keys[(*n)++] = mgrepl_tree_children_key(relid, MG_KEY_KEY_SHARE);
		mg_keys_normalize(keys, n);
	}
	else if (mode == RowShareLock && mgrepl_cluster_locks)
	{
		keys = palloc(sizeof(mg_key));
		keys[(*n)++] = mgrepl_reserved_key_of_row_locks(relid, MG_KEY_KEY_SHARE);
	}
	return keys;
}

bool
mgrepl_reserved_blocks_table(Oid relid, LOCKMODE mode)
{
	uint32		n;
	mg_key	   *keys = keys_of_table(relid, mode, &n);
	bool		blocks;

	if (keys == NULL)
		return false;
	blocks = mgrepl_reserved_by_others(keys, n);
	pfree(keys);
	return blocks;
}

void
mgrepl_reserved_wait_table(Oid relid, LOCKMODE mode)
{
	uint32		n;
	mg_key	   *keys = keys_of_table(relid, mode, &n);

	if (keys == NULL)
		return;
	mgrepl_reserved_wait_keys(keys, n);
	pfree(keys);
}

bool
mgrepl_reserved_against_writers(Oid relid)
{
	uint32		n;
	mg_key	   *keys;

	if (!anything_reserved())
		return false;
	keys = mgrepl_tree_keys_of_writer(relid, &n);
	mg_keys_normalize(keys, &n);
	return mgrepl_reserved_by_others(keys, n);
}
