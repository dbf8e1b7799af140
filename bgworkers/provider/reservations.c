/*
 * bgworkers/provider/reservations.c - see reservations.h.
 *
 * Certification releases a reservation only as a whole.  To release a part, the provider first
 * reserves the remaining keys under a new trx_id.  When this replacement has passed, it releases
 * the old reservation, so the remaining keys are never free (docs/decisions/0082).
 *
 * The session cannot do that itself, because an abort must neither wait nor fail.  The provider
 * therefore records each session's keys, and a request only says how many of them remain.
 */
#include "postgres.h"

#include "utils/memutils.h"

#include "bgworkers/provider/provider_int.h"
#include "bgworkers/provider/reservations.h"
#include "core/cert.h"
#include "pg/node/order.h"
#include "pg/node/shmem.h"
#include "pg/node/slot.h"

/* Lock operations wait at most this long for a release, because the node may be stalled. */
#define LOCK_DELAY_MAX_US	1000000

/* The latest reservation of a slot.  The session's own writeset may have released it. */
typedef struct Reservation
{
	uint64		trx_id;			/* 0: none */
	mg_key	   *keys;			/* in the order of their submission */
	uint32		n_keys;
	uint64		replacement;	/* trx_id of the replacement in flight, or 0 */
	uint64		released;		/* trx_id that was released last */
	int64		requested_us;	/* when the provider began to serve the last request */
} Reservation;

static struct
{
	Reservation *of_slot;
	uint64	   *releases;		/* trx_ids whose release has not been submitted yet */
	uint32		n_releases;
	uint32		cap_releases;
}			state;

static void *
resize(void *array, Size bytes)
{
	return array != NULL ? repalloc(array, bytes) : MemoryContextAlloc(TopMemoryContext, bytes);
}

static Reservation *
reservation_of(uint32 slot_no)
{
	if (state.of_slot == NULL)
		state.of_slot = MemoryContextAllocZero(TopMemoryContext,
											   mgrepl_shared->n_slots * sizeof(Reservation));
	return &state.of_slot[slot_no];
}

void
mgrepl_provider_note_reservation(uint32 slot_no)
{
	const MgSlot *slot = mgrepl_slot(slot_no);
	Reservation *r = reservation_of(slot_no);
	const uint8 *keys = (const uint8 *) slot->bytes + MG_WRITESET_HEADER_BYTES;
	Size		n = (slot->len - MG_WRITESET_HEADER_BYTES) / sizeof(mg_key);

	/* Fewer keys are recorded only after a restart of the provider, which loses the reservation. */
	r->n_keys = Min(r->n_keys, slot->keys_before);
	r->trx_id = slot->trx_id;
	r->keys = resize(r->keys, (r->n_keys + n) * sizeof(mg_key));
	for (Size i = 0; i < n; i++)
		r->keys[r->n_keys++] = mg_load_u64(keys + i * sizeof(mg_key));
}

/* Submits a writeset of normalized keys.  With a "slot_no" of -1, its outcome is not reported. */
static void
submit(int32 slot_no, uint16 flags, uint64 trx_id, const mg_key *keys, uint32 n)
{
	Size		keys_len = n * sizeof(mg_key);
	mg_writeset_header header = {
		.flags = flags,.trx_id = trx_id,.last_seen = mgrepl_order_committed(),.n_keys = n,
		.total_len = MG_WRITESET_HEADER_BYTES + keys_len
	};
	uint8	   *bytes = palloc(header.total_len);
	uint8	   *body = bytes + MG_WRITESET_HEADER_BYTES;
	mg_input	in = mgrepl_provider_input(MG_IN_SUBMIT);
	uint32		crc;

	for (uint32 i = 0; i < n; i++)
		mg_store_u64(body + i * sizeof(mg_key), keys[i]);
	crc = mg_crc32c(mg_writeset_crc_begin(&header), body, keys_len);
	mg_writeset_header_encode(&header, crc, bytes);
	in.slot = slot_no;
	in.flags = MG_ENTRY_MAJORITY;
	in.bytes = bytes;
	in.len = header.total_len;
	in.last_seen = header.last_seen;
	mgrepl_provider_step(&in);
	pfree(bytes);
}

/* ---- releasing all keys ---- */

void
mgrepl_provider_release_later(uint64 trx_id)
{
	if (state.n_releases == state.cap_releases)
	{
		state.cap_releases = Max(64, 2 * state.cap_releases);
		state.releases = resize(state.releases, state.cap_releases * sizeof(uint64));
	}
	state.releases[state.n_releases++] = trx_id;
	mgrepl_me.replica.again = true;
}

/* A node's messages keep their order, so these releases also cover keys that are in flight. */
static void
release_all(Reservation *r)
{
	if (r->replacement != 0)
		mgrepl_provider_release_later(r->replacement);
	mgrepl_provider_release_later(r->trx_id);
	r->released = r->trx_id;
	r->requested_us = mgrepl_me.now;
	r->trx_id = 0;
	r->n_keys = 0;
}

/* ---- releasing some keys ---- */

/* Reserves the first "n" keys again, under a new trx_id. */
static void
begin_replacement(uint32 slot_no, uint32 n)
{
	Reservation *r = reservation_of(slot_no);
	mg_key	   *keys = memcpy(palloc(n * sizeof(mg_key)), r->keys, n * sizeof(mg_key));

	r->n_keys = n;
	r->requested_us = mgrepl_me.now;
	r->replacement = pg_atomic_fetch_add_u64(&mgrepl_shared->next_trx_id, 1);
	mg_keys_normalize(keys, &n);
	submit((int32) slot_no, MG_WS_RESERVE, r->replacement, keys, n);
	pfree(keys);
}

/* Makes the replacement, which has passed, the session's reservation, and releases the old one. */
static void
adopt_replacement(MgSlot *slot, Reservation *r)
{
	uint64		at = pg_atomic_read_u64(&slot->reserved_at);

	mgrepl_provider_release_later(r->trx_id);
	r->released = r->trx_id;
	r->trx_id = slot->reserved_trx = r->replacement;

	/* The deadlock rule needs the age that the other nodes see (pg/submit/reserved.c). */
	if (at != 0 && at != MG_RESERVED_LOST)
		(void) pg_atomic_compare_exchange_u64(&slot->reserved_at, &at, slot->seqno);
}

/*
 * No other member can hold a conflicting key, but the core can refuse a replacement at one of its
 * limits.  The old reservation then stays, which blocks too much and is otherwise harmless.
 */
bool
mgrepl_provider_finish_replacement(uint32 slot_no, bool passed)
{
	Reservation *r = reservation_of(slot_no);

	if (r->replacement == 0)
		return false;
	if (r->trx_id != 0 && passed)
		adopt_replacement(mgrepl_slot(slot_no), r);
	else if (r->trx_id != 0)
		ereport(LOG, (errmsg("mgrepl: could not release the keys of an aborted subtransaction")));
	r->replacement = 0;
	mgrepl_me.replica.again = true;
	return true;
}

void
mgrepl_provider_forget_replacements(void)
{
	/* This also runs when the provider exits for lack of memory. */
	for (uint32 i = 0; state.of_slot != NULL && i < mgrepl_shared->n_slots; i++)
		state.of_slot[i].replacement = 0;
	pg_atomic_write_u32(&mgrepl_shared->some_release, 1);
}

/* ---- requests ---- */

/* Takes the next step toward a reservation of "keeps" keys.  Returns true if none is left. */
static bool
shrink(uint32 slot_no, uint32 keeps)
{
	MgSlot	   *slot = mgrepl_slot(slot_no);
	Reservation *r = reservation_of(slot_no);
	mg_trx_state slot_state = mgrepl_slot_state(slot);

	if (slot_state == MG_TRX_SUBMITTED)
		return false;
	if (keeps == 0 && r->trx_id != 0)
		release_all(r);
	if (r->replacement != 0)
		return false;
	if (keeps >= r->n_keys || pg_atomic_read_u64(&slot->reserved_at) == MG_RESERVED_LOST)
		return true;

	/* The outcome of an abandoned submission must not be taken for the replacement's. */
	if (slot_state == MG_TRX_EXECUTING && mg_node_takes_submissions(mgrepl_me.node))
		begin_replacement(slot_no, keeps);
	return false;
}

/* A request remains for the next round if it is unfinished, or if the session has lowered it. */
static void
serve_requests(void)
{
	(void) pg_atomic_exchange_u32(&mgrepl_shared->some_release, 0);
	for (uint32 i = 0; i < mgrepl_shared->n_slots; i++)
	{
		pg_atomic_uint32 *request = &mgrepl_slot(i)->keeps_keys;
		uint32		keeps = pg_atomic_read_u32(request);

		if (keeps == MG_KEEPS_ALL)
			continue;
		pg_read_barrier();
		if (shrink(i, keeps) && pg_atomic_compare_exchange_u32(request, &keeps, MG_KEEPS_ALL))
			mgrepl_wake((int) i);
		else
			pg_atomic_write_u32(&mgrepl_shared->some_release, 1);
	}
}

void
mgrepl_provider_serve_reservations(void)
{
	if (pg_atomic_read_u32(&mgrepl_shared->some_release) != 0)
		serve_requests();
	while (state.n_releases > 0 && mg_node_takes_submissions(mgrepl_me.node))
		submit(-1, MG_WS_RELEASE, state.releases[--state.n_releases], NULL, 0);
}

bool
mgrepl_provider_is_releasing(uint32 slot_no)
{
	const Reservation *r = reservation_of(slot_no);

	if (mgrepl_me.now - r->requested_us > LOCK_DELAY_MAX_US)
		return false;
	return r->replacement != 0 ||
		mg_cert_has_reservation(mg_node_cert(mgrepl_me.node), mg_node_self(mgrepl_me.node),
								r->released);
}
