/*
 * pg/submit/reservation.c - see reservation.h.
 *
 * The keys form a stack.  A key that is reserved again with a greater strength is on it twice.  The
 * provider has a copy of the stack, so an abort only tells it how many keys remain
 * (bgworkers/provider/reservations.c).
 */
#include "postgres.h"

#include "access/xact.h"
#include "common/hashfn.h"
#include "miscadmin.h"
#include "storage/proc.h"
#include "utils/inval.h"
#include "utils/memutils.h"

#include "core/cert.h"
#include "core/wire.h"
#include "pg/node/final_error.h"
#include "pg/node/order.h"
#include "pg/node/shmem.h"
#include "pg/node/slot.h"
#include "pg/submit/handover.h"
#include "pg/submit/read_index.h"
#include "pg/submit/reservation.h"
#include "pg/submit/reserved.h"
#include "pg/submit/wait.h"
#include "pg/util/compat.h"
#include "pg/util/guc.h"
#include "pg/writeset/ready.h"

/* The reservation as it was before a subtransaction changed it */
typedef struct Savepoint
{
	SubTransactionId subxact;
	uint32		n_keys;
	uint32		n_locks;
	bool		has_locks;
	bool		defines;		/* these three as in MgSlot */
	bool		for_statement;
	bool		queues;
} Savepoint;

/* The arrays are in TopMemoryContext, and are kept for the next transaction. */
static struct
{
	mg_key	   *keys;			/* in the order of their reservation */
	uint32		n_keys;
	uint32		cap_keys;
	mg_key	   *sorted;			/* the same keys, normalized */
	uint32		n_sorted;
	uint32		cap_sorted;
	bool		in_flight;		/* further keys are submitted, and may pass */
	bool		has_locks;		/* some keys stand for locks, not for a statement */
	uint32		n_locks;		/* as MG_CLUSTER_LOCKS_MAX counts them */
	Savepoint  *savepoints;		/* by ascending "subxact" */
	uint32		n_savepoints;
	uint32		cap_savepoints;
}			own;

/* Returns the array with room for "n" elements, and updates its capacity. */
static void *
make_room(void *array, uint32 *cap, uint32 n, Size element)
{
	uint32		larger = Max(64, 2 * n);

	if (n <= *cap)
		return array;
	array = array != NULL ? repalloc(array, larger * element) :
		MemoryContextAlloc(TopMemoryContext, larger * element);
	*cap = larger;
	return array;
}

/* Makes the first "n" keys of the stack the reserved ones. */
static void
set_key_count(uint32 n)
{
	own.n_keys = own.n_sorted = n;
	memcpy(own.sorted, own.keys, n * sizeof(mg_key));
	mg_keys_normalize(own.sorted, &own.n_sorted);
}

/*
 * Saves what an abort of the current subtransaction must restore.  An entry with a higher ID is of
 * a committed child, and serves the parent too.
 */
static void
begin_change(void)
{
	MgSlot	   *slot = mgrepl_my_slot();
	SubTransactionId current = GetCurrentSubTransactionId();

	if (!mgrepl_reservation_exists())
	{
		own.n_savepoints = own.n_locks = 0;
		own.has_locks = slot->defines = slot->for_statement = false;
	}
	if (own.n_savepoints > 0 && own.savepoints[own.n_savepoints - 1].subxact >= current)
		return;
	own.savepoints = make_room(own.savepoints, &own.cap_savepoints, own.n_savepoints + 1, sizeof(Savepoint));
	own.savepoints[own.n_savepoints++] = (Savepoint) {
		current, own.n_keys, own.n_locks, own.has_locks, slot->defines, slot->for_statement, slot->queues
	};
}

void
mgrepl_reservation_was_sent(void)
{
	own.n_keys = own.n_sorted = own.n_savepoints = 0;
	pg_atomic_write_u64(&mgrepl_my_slot()->reserved_at, 0);
}

bool
mgrepl_reservation_has(mg_key key)
{
	uint32		low = 0;

	/* The strength is in the low bits, and each hash is there once, with its strongest. */
	for (uint32 high = own.n_sorted; low < high;)
	{
		uint32		middle = low + (high - low) / 2;

		if (own.sorted[middle] < key)
			low = middle + 1;
		else
			high = middle;
	}
	return low < own.n_sorted && mg_key_get_hash(own.sorted[low]) == mg_key_get_hash(key);
}

bool
mgrepl_reservation_exists(void)
{
	return own.n_keys > 0;
}

uint32
mgrepl_reservation_size(void)
{
	return own.n_sorted;
}

bool
mgrepl_reservation_defines(void)
{
	return mgrepl_reservation_exists() && mgrepl_my_slot()->defines;
}

bool
mgrepl_reservation_for_statement(void)
{
	return mgrepl_reservation_exists() && mgrepl_my_slot()->for_statement;
}

void
mgrepl_reservation_require(void)
{
	if (mgrepl_reservation_exists() && pg_atomic_read_u64(&mgrepl_my_slot()->reserved_at) == MG_RESERVED_LOST)
		ereport(ERROR,
				(errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
				 errmsg("could not serialize access: this node left the cluster while the transaction %s",
						mgrepl_my_slot()->defines ? "was executing DDL" : "held cluster-wide locks"),
				 errhint("Retry the transaction."),
				 mgrepl_errfinal()));
}

int			mgrepl_lock_timeout_of_session = -1;

int
mgrepl_ddl_wait_limit_ms(void)
{
	return MgFindSetting("mgrepl.ddl_wait_timeout")->source == PGC_S_DEFAULT ?
		0 : mgrepl_ddl_wait_timeout_ms;
}

int
mgrepl_reservation_lock_timeout(void)
{
	return mgrepl_lock_timeout_of_session >= 0 ? mgrepl_lock_timeout_of_session : LockTimeout;
}

/* timeout_ms: lock_timeout where one server would wait for a lock of these transactions, else 0. */
static void
wait_committed(uint64 seqno, int timeout_ms)
{
	if (!mgrepl_wait(MG_REACHED_COMMITTED_HERE, seqno, mgrepl_deadline(timeout_ms), MG_WAIT_CATCH_UP, MG_WAIT_NEEDS_WRITES))
	{
		pg_atomic_write_u64(&mgrepl_my_slot()->waited_in_vain, mgrepl_order_committed() + 1);
		ereport(ERROR,
				(errcode(ERRCODE_LOCK_NOT_AVAILABLE),
				 errmsg("canceling statement due to lock timeout"),
				 errdetail("This node has not yet committed all transactions that the cluster ordered before the statement."),
				 errhint("Retry later or on another node. mgrepl.activity shows what this node is waiting for.")));
	}
	AcceptInvalidationMessages();	/* of the statements among them, before a catalog is looked at */
}

void
mgrepl_reservation_wait_committed(uint64 seqno)
{
	wait_committed(seqno, 0);
}

/*
 * The session has to wait for these anyway.  With a reservation all nodes would wait with it, and
 * this one may be stuck.  A transaction that has one already only needs room in the ring: a node
 * whose ring is full hears no verdict.
 */
void
mgrepl_reservation_wait_to_ask(void)
{
	uint64		published = mgrepl_order_published();

	wait_committed(!mgrepl_reservation_exists() ? published : published - Min(published, MG_MONITOR_ENTRIES / 2), mgrepl_reservation_lock_timeout());
}

static bool
reserve(const mg_key *keys, uint32 n, bool wait)
{
	MgSlot	   *slot = mgrepl_my_slot();
	mg_key		missing[(MGREPL_SLOT_BYTES - MG_WRITESET_HEADER_BYTES) / 8];
	uint32		n_missing = 0;
	uint32		lives_ended;
	uint64		seqno;

	/* As many at a time as a slot has room for. */
	for (; n > lengthof(missing); keys += lengthof(missing), n -= lengthof(missing))
		if (!reserve(keys, lengthof(missing), wait))
			return false;

	mgrepl_reservation_require();
	for (uint32 i = 0; i < n; i++)
		if (!mgrepl_reservation_has(keys[i]))
			missing[n_missing++] = keys[i];
	if (n_missing == 0)
		return true;
	own.keys = make_room(own.keys, &own.cap_keys, own.n_keys + n_missing, sizeof(mg_key));
	own.sorted = make_room(own.sorted, &own.cap_sorted, own.n_keys + n_missing, sizeof(mg_key));
	mg_keys_normalize(missing, &n_missing);
	for (;;)
	{
		if (wait)
			mgrepl_reserved_wait_keys(missing, n_missing);
		else if (mgrepl_reserved_by_others(missing, n_missing))
			return false;
		mgrepl_reservation_wait_to_ask();
		mgrepl_commit_require_ready();
		mgrepl_handover_wait_for_slot(slot);
		lives_ended = pg_atomic_read_u32(&mgrepl_shared->lives_ended);
		if (!mgrepl_reservation_exists())
			slot->reserved_trx = pg_atomic_fetch_add_u64(&mgrepl_shared->next_trx_id, 1);
		mgrepl_handover_keys(slot, missing, n_missing, MG_WS_RESERVE, slot->reserved_trx, UINT64_MAX);
		slot->keys_before = own.n_keys;
		own.in_flight = true;
		mgrepl_read_index_begin_verifying();	/* or COMMIT would need round trips for that */
		mgrepl_handover_submit(slot, NULL);
		seqno = mgrepl_handover_wait(slot, MG_UNTIL_VERDICT, MG_RESERVED_RETURNS);
		own.in_flight = false;
		if (seqno != 0)
			break;
		if (!wait)
			return false;
		mgrepl_reserved_wait_end(slot->against);
	}
	(void) mgrepl_slot_shift(slot, MG_TRX_END);
	if (pg_atomic_read_u64(&slot->reserved_at) == 0)
		mgrepl_reservations_begin(slot, seqno, lives_ended);
	memcpy(own.keys + own.n_keys, missing, n_missing * sizeof(mg_key));
	set_key_count(own.n_keys + n_missing);
	wait_committed(seqno, mgrepl_reservation_lock_timeout());
	mgrepl_reservation_require();
	return true;
}

void
mgrepl_reservation_make(const mg_key *keys, uint32 n, bool defines)
{
	begin_change();
	mgrepl_my_slot()->defines |= defines;
	mgrepl_my_slot()->for_statement = true;
	(void) reserve(keys, n, true);
}

void
mgrepl_reservation_set_queued(bool queued)
{
	begin_change();
	mgrepl_my_slot()->queues = queued;
}

/*
 * The queue of a lock.  A transaction that has to wait reserves a place: a second key, as strong
 * as the one that it waits for.  Later ones on other nodes look at the place first.  Without that
 * shared locks that always overlap, or the sessions of a nearer node, would keep it out for ever.
 * A place guards no data, so it does no harm if a transaction does not see it or does not get one.
 */
#define PLACE_SEED	UINT64CONST(0x6d677265706c7175)
#define PLACE_TRIES	16			/* then it waits without one */

/* Of the keys that this transaction lacks; with `taken`, of those that another node has.  Ascending. */
static uint32
places_of(const mg_key *keys, uint32 n, bool taken, mg_key *places)
{
	uint32		n_places = 0;

	for (uint32 i = 0; i < n; i++)
		if (!mgrepl_reservation_has(keys[i]) && (!taken || mgrepl_reserved_by_others(&keys[i], 1)))
			places[n_places++] = mg_key_make(hash_combine64(mg_key_get_hash(keys[i]), PLACE_SEED), mg_key_get_strength(keys[i]));
	mg_keys_normalize(places, &n_places);
	return n_places;
}

bool
mgrepl_reservation_would_wait(mg_key key)
{
	mg_key		place;

	return places_of(&key, 1, false, &place) > 0 && (mgrepl_reserved_by_others(&key, 1) || mgrepl_reserved_by_others(&place, 1));
}

/* Waiters of several nodes may ask for it at once.  One that has lost is behind the winner, and asks again. */
static void
take_place(const mg_key *places, uint32 n)
{
	for (int tries = 0; tries < PLACE_TRIES && !reserve(places, n, false); tries++)
		if (!mgrepl_reserved_wait_places(places, n))
			return;
}

static void
wait_in_queue(const mg_key *keys, uint32 n, mg_key *places)
{
	uint32		n_places = places_of(keys, n, true, places);

	/* The verdict has come before the list of reservations. */
	if (n_places == 0)
		n_places = places_of(keys, n, false, places);
	PG_TRY();
	{
		mgrepl_reserved_only_places = !mgrepl_reservation_exists();
		take_place(places, n_places);
		(void) reserve(keys, n, true);
	}
	PG_FINALLY();
	{
		mgrepl_reserved_only_places = false;
	}
	PG_END_TRY();
}

static bool
reserve_in_turn(const mg_key *keys, uint32 n, bool wait)
{
	mg_key	   *places = palloc(n * sizeof(mg_key));
	uint32		n_places = places_of(keys, n, false, places);
	bool		got;

	if (wait)
		(void) mgrepl_reserved_wait_places(places, n_places);
	got = (wait || !mgrepl_reserved_by_others(places, n_places)) && reserve(keys, n, false);
	if (!got && wait)
		wait_in_queue(keys, n, places);
	pfree(places);
	return got || wait;
}

bool
mgrepl_reservation_lock(const mg_key *keys, uint32 n, bool wait)
{
	bool		is_new = !mgrepl_reservation_has(keys[n - 1]);

	begin_change();
	if (!mgrepl_my_slot()->defines && own.n_locks >= MG_CLUSTER_LOCKS_MAX && is_new)
		ereport(ERROR,
				(errcode(ERRCODE_PROGRAM_LIMIT_EXCEEDED),
				 errmsg("a transaction cannot hold more than %d cluster-wide locks", MG_CLUSTER_LOCKS_MAX),
				 errhint("Lock fewer rows at a time, lock the whole table, or set mgrepl.cluster_locks to off."),
				 mgrepl_errfinal()));
	if (!reserve_in_turn(keys, n, wait))
		return false;
	own.has_locks = true;
	own.n_locks += is_new ? 1 : 0;
	return true;
}

bool
mgrepl_reservation_has_locks(void)
{
	return mgrepl_reservation_exists() && own.has_locks;
}

/* Asks the provider to release the keys after the first "n", including any in flight. */
static void
release_after(uint32 n)
{
	if (n == own.n_keys && !own.in_flight)
		return;
	own.in_flight = false;
	set_key_count(n);
	if (n == 0)
		pg_atomic_write_u64(&mgrepl_my_slot()->reserved_at, 0);
	(void) pg_atomic_exchange_u32(&mgrepl_my_slot()->keeps_keys, n);	/* a full barrier */
	pg_atomic_write_u32(&mgrepl_shared->some_release, 1);
	mgrepl_handover_wake_provider();
}

void
mgrepl_reservation_release(void)
{
	own.n_savepoints = 0;
	release_after(0);
}

void
mgrepl_reservation_roll_back(SubTransactionId from)
{
	const Savepoint *saved = NULL;

	while (own.n_savepoints > 0 && own.savepoints[own.n_savepoints - 1].subxact >= from)
		saved = &own.savepoints[--own.n_savepoints];
	if (saved == NULL)
		return;
	release_after(saved->n_keys);
	if (!mgrepl_reservation_exists())
		return;
	own.n_locks = saved->n_locks;
	own.has_locks = saved->has_locks;
	mgrepl_my_slot()->defines = saved->defines;
	mgrepl_my_slot()->for_statement = saved->for_statement;
	mgrepl_my_slot()->queues = saved->queues;
}

void
mgrepl_reservation_confirm(void)
{
	MgSlot	   *slot = mgrepl_my_slot();
	mg_key		none = 0;

	mgrepl_handover_wait_for_slot(slot);
	mgrepl_reservation_require();
	mgrepl_handover_keys(slot, &none, 0, MG_WS_RELEASE, slot->reserved_trx, UINT64_MAX);
	mgrepl_handover_submit(slot, NULL);
	(void) mgrepl_handover_wait(slot, MG_UNTIL_VERDICT, MG_LOSS_RAISES);
	(void) mgrepl_slot_shift(slot, MG_TRX_END);
	mgrepl_reservation_require();
	mgrepl_reservation_was_sent();
}

/* By a writeset of nothing, which has a place in the order as any other. */
void
mgrepl_reservation_barrier(int timeout_ms)
{
	MgSlot	   *slot = mgrepl_my_slot();
	uint64		trx_id = pg_atomic_fetch_add_u64(&mgrepl_shared->next_trx_id, 1);
	mg_key		none = 0;
	uint64		seqno;

	mgrepl_reservation_require();
	mgrepl_commit_require_ready();
	mgrepl_handover_wait_for_slot(slot);
	mgrepl_handover_keys(slot, &none, 0, 0, trx_id, UINT64_MAX);
	slot->durability = MG_ENTRY_MEMORY;
	mgrepl_handover_submit(slot, NULL);
	seqno = mgrepl_handover_wait(slot, MG_UNTIL_VERDICT, MG_LOSS_RAISES);
	(void) mgrepl_slot_shift(slot, MG_TRX_END);
	wait_committed(seqno, timeout_ms);
}

/* If the read index fails, the barrier reports the reason, or succeeds after all. */
void
mgrepl_reservation_catch_up(int timeout_ms)
{
	mgrepl_commit_require_ready();
	wait_committed(mgrepl_order_published(), timeout_ms);
	if (mgrepl_read_index_wait(false, timeout_ms > 0 ? timeout_ms : MG_READ_UNTIL_STALLED) != MG_READ_CURRENT)
		mgrepl_reservation_barrier(timeout_ms);
	AcceptInvalidationMessages();
}
