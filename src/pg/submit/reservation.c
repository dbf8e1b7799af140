/*
 * pg/submit/reservation.c - see reservation.h.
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

static mg_key *reserved_keys = NULL;	/* under mgrepl_reserved_trx, ascending; in TopMemoryContext, kept */
static uint32 n_reserved_keys = 0;
static uint32 cap_reserved_keys = 0;
static uint64 reserved_last = 0;	/* the seqno of the last of them */
static uint64 locked_trx = 0;	/* the last that has reserved a lock, not only what a statement needs */

void
mgrepl_reservation_was_sent(void)
{
	mgrepl_reserved_trx = 0;
	pg_atomic_write_u64(&mgrepl_my_slot()->reserved_at, 0);
}

static bool
is_reserved(mg_key key)
{
	uint32		low = 0;

	/* The strength is in the low bits, and each hash is there once, with its strongest. */
	for (uint32 high = mgrepl_reserved_trx != 0 ? n_reserved_keys : 0; low < high;)
	{
		uint32		middle = low + (high - low) / 2;

		if (reserved_keys[middle] < key)
			low = middle + 1;
		else
			high = middle;
	}
	return mgrepl_reserved_trx != 0 && low < n_reserved_keys && mg_key_get_hash(reserved_keys[low]) == mg_key_get_hash(key);
}

bool
mgrepl_reservation_exists(void)
{
	return mgrepl_reserved_trx != 0 && n_reserved_keys > 0;
}

uint32
mgrepl_reservation_size(void)
{
	return mgrepl_reserved_trx != 0 ? n_reserved_keys : 0;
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
	if (mgrepl_reserved_trx != 0 && pg_atomic_read_u64(&mgrepl_my_slot()->reserved_at) == MG_RESERVED_LOST)
		ereport(ERROR,
				(errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
				 errmsg("could not serialize access: this node left the cluster while the transaction %s",
						mgrepl_my_slot()->defines ? "was executing DDL" : "held cluster-wide locks"),
				 errhint("Retry the transaction.")));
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
 * whose ring is full hears no verdict, and cannot give back what is on its way.
 */
void
mgrepl_reservation_wait_to_ask(void)
{
	uint64		published = mgrepl_order_published();

	wait_committed(mgrepl_reserved_trx == 0 ? published : published - Min(published, MG_MONITOR_ENTRIES / 2), mgrepl_reservation_lock_timeout());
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

	/* A savepoint may have caught the error that ended the wait behind the last keys.  They are reserved all the same. */
	if (mgrepl_reserved_trx != 0 && mgrepl_order_committed() < reserved_last)
		wait_committed(reserved_last, mgrepl_reservation_lock_timeout());
	mgrepl_reservation_require();
	for (uint32 i = 0; i < n; i++)
		if (!is_reserved(keys[i]))
			missing[n_missing++] = keys[i];
	if (n_missing == 0)
		return true;
	if (n_reserved_keys + n_missing > cap_reserved_keys)
	{
		cap_reserved_keys = Max(64, 2 * (n_reserved_keys + n_missing));
		reserved_keys = reserved_keys != NULL ? repalloc(reserved_keys, cap_reserved_keys * sizeof(mg_key)) :
			MemoryContextAlloc(TopMemoryContext, cap_reserved_keys * sizeof(mg_key));
	}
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
		if (mgrepl_reserved_trx == 0)
		{
			mgrepl_reserved_trx = pg_atomic_fetch_add_u64(&mgrepl_shared->next_trx_id, 1);
			n_reserved_keys = 0;	/* those of an earlier transaction */
			reserved_last = 0;
		}
		mgrepl_handover_keys(slot, missing, n_missing, MG_WS_RESERVE, mgrepl_reserved_trx, UINT64_MAX);
		mgrepl_handover_submit(slot, NULL);
		if ((seqno = mgrepl_handover_wait(slot, MG_UNTIL_VERDICT, MG_RESERVED_RETURNS)) != 0)
			break;
		if (!wait)
		{
			if (n_reserved_keys == 0)
				mgrepl_reserved_trx = 0;	/* nothing is to be released */
			return false;
		}
		mgrepl_reserved_wait_end(slot->against);
	}
	(void) mgrepl_slot_shift(slot, MG_TRX_END);
	if (pg_atomic_read_u64(&slot->reserved_at) == 0)
		mgrepl_reservations_begin(slot, seqno, lives_ended);
	memcpy(reserved_keys + n_reserved_keys, missing, n_missing * sizeof(mg_key));
	n_reserved_keys += n_missing;
	mg_keys_normalize(reserved_keys, &n_reserved_keys);
	reserved_last = seqno;
	wait_committed(seqno, mgrepl_reservation_lock_timeout());
	mgrepl_reservation_require();
	return true;
}

void
mgrepl_reservation_make(const mg_key *keys, uint32 n, bool defines)
{
	mgrepl_my_slot()->defines = defines || (mgrepl_reserved_trx != 0 && mgrepl_my_slot()->defines);
	mgrepl_my_slot()->for_statement = true;
	(void) reserve(keys, n, true);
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
		if (!is_reserved(keys[i]) && (!taken || mgrepl_reserved_by_others(&keys[i], 1)))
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
	volatile bool is_first = !mgrepl_reservation_exists();
	uint32		n_places = places_of(keys, n, true, places);

	/* The verdict has come before the list of reservations. */
	if (n_places == 0)
		n_places = places_of(keys, n, false, places);
	PG_TRY();
	{
		mgrepl_reserved_only_places = is_first;
		if (is_first || !IsSubTransaction())	/* else it could outlast the wait */
			take_place(places, n_places);
		(void) reserve(keys, n, true);
		mgrepl_reserved_only_places = false;
	}
	PG_CATCH();
	{
		/* A savepoint may catch the error.  A reservation can only be given back as a whole. */
		mgrepl_reserved_only_places = false;
		if (is_first)
			mgrepl_reservation_release();
		PG_RE_THROW();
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
	static uint32 n_locks = 0;
	bool		is_new = mgrepl_reserved_trx == 0 || !is_reserved(keys[n - 1]);

	if (!mgrepl_reservation_has_locks())
		n_locks = 0;
	if (mgrepl_reserved_trx == 0)
		mgrepl_my_slot()->defines = mgrepl_my_slot()->for_statement = false;
	else if (!mgrepl_my_slot()->defines && n_locks >= MG_CLUSTER_LOCKS_MAX && is_new)
		ereport(ERROR,
				(errcode(ERRCODE_PROGRAM_LIMIT_EXCEEDED),
				 errmsg("a transaction cannot hold more than %d cluster-wide locks", MG_CLUSTER_LOCKS_MAX),
				 errhint("Lock fewer rows at a time, lock the whole table, or set mgrepl.cluster_locks to off.")));
	if (!reserve_in_turn(keys, n, wait))
		return false;
	locked_trx = mgrepl_reserved_trx;
	n_locks += is_new ? 1 : 0;
	return true;
}

bool
mgrepl_reservation_has_locks(void)
{
	return mgrepl_reserved_trx != 0 && locked_trx == mgrepl_reserved_trx;
}

/*
 * The transaction ends without a writeset of its own: gives its reservation
 * back.  Nobody waits for that, the provider frees the slot.
 */
static void
release(void)
{
	MgSlot	   *slot = mgrepl_my_slot();
	uint64		trx = mgrepl_reserved_trx;

	mgrepl_reserved_trx = 0;
	pg_atomic_write_u64(&slot->reserved_at, 0);
	pg_memory_barrier();

	/* Still on its way, abandoned: the provider releases it when it comes out (release_unless_needed). */
	if (mgrepl_slot_state(slot) != MG_TRX_EXECUTING)
		return;
	slot->trx_id = trx;
	slot->ws_flags = MG_WS_RELEASE;
	slot->in_file = false;
	slot->picked = false;
	pg_write_barrier();
	(void) mgrepl_slot_shift(slot, MG_TRX_RELEASE);
	mgrepl_submit_push(MgMyProcno());
}

void
mgrepl_reservation_release(void)
{
	if (mgrepl_reserved_trx != 0)
		release();
}

void
mgrepl_reservation_confirm(void)
{
	MgSlot	   *slot = mgrepl_my_slot();
	mg_key		none = 0;

	mgrepl_handover_wait_for_slot(slot);
	mgrepl_reservation_require();
	mgrepl_handover_keys(slot, &none, 0, MG_WS_RELEASE, mgrepl_reserved_trx, UINT64_MAX);
	mgrepl_handover_submit(slot, NULL);
	(void) mgrepl_handover_wait(slot, MG_UNTIL_VERDICT, MG_LOSS_RAISES);
	(void) mgrepl_slot_shift(slot, MG_TRX_END);
	mgrepl_reservation_require();
	mgrepl_reservation_was_sent();
}

/*
 * By a writeset of nothing, which has a place in the order as any other.  A transaction
 * that holds a reservation adds one key to it instead: what it leaves in its slot, should it
 * end here, tells the provider what is to be released.
 */
void
mgrepl_reservation_barrier(int timeout_ms)
{
	MgSlot	   *slot = mgrepl_my_slot();
	uint64		trx_id = pg_atomic_fetch_add_u64(&mgrepl_shared->next_trx_id, 1);
	mg_key		key = mg_key_make(mg_mix64(trx_id), MG_KEY_KEY_SHARE);
	uint64		seqno;

	if (mgrepl_reserved_trx != 0)
	{
		(void) reserve(&key, 1, true);
		return;
	}
	mgrepl_commit_require_ready();
	mgrepl_handover_wait_for_slot(slot);
	mgrepl_handover_keys(slot, &key, 0, 0, trx_id, UINT64_MAX);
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
