/*
 * bgworkers/provider/locks.c - see locks.h.
 *
 * A session checks kept locks and strong modes while it holds its slot's mutex.  After they have
 * changed, one pass over the slots therefore finds every lock that was taken without a request.
 * The same holds for notices and the rows of a batch.
 */
#include "postgres.h"

#include "miscadmin.h"
#include "nodes/pg_list.h"
#include "port/pg_bitutils.h"
#include "utils/memutils.h"

#include "bgworkers/provider/locks.h"
#include "bgworkers/provider/provider_int.h"
#include "bgworkers/provider/reads.h"
#include "bgworkers/provider/reservations.h"
#include "core/guard/veto.h"
#include "core/lock/locks.h"
#include "host/os/clock.h"
#include "pg/node/batch_slots.h"
#include "pg/node/lock_slots.h"
#include "pg/node/order.h"
#include "pg/node/slot.h"

#define NOTIFIER_WAIT_US	1000000
#define FILTER_SIZE			4096

static mg_buf input;
static mg_lock_ops replies;		/* to the core, after the next pass over the slots */
static mg_lock_ops probes;		/* not answered yet; "value" is the time of arrival */
static mg_seqno vetoed = 0;		/* the last veto against this node's locks that sessions know of */
static bool reset_loses_locks = false;	/* claims are void until the next RESET */
static List *batches = NIL;		/* proc numbers of the slots whose batch the core knows */

static void
mark_due(int procno)
{
	(void) pg_atomic_fetch_or_u32(&mgrepl_lock_shared->due[procno / 32], 1U << procno % 32);
}

/* Rows of a batch on their way from its slot to the core */
typedef struct TakenRows
{
	mg_lock_op	op;				/* has no type if there is nothing to pass on */
	mg_batch_row rows[MG_BATCH_SLOT_ROWS];
} TakenRows;

/* The caller holds the mutex of the lock slot. */
static void
take_rows(int procno, TakenRows *taken)
{
	MgBatchSlot *slot = &mgrepl_batch_slots[procno];

	taken->op.type = 0;
	if (slot->n == 0 && !slot->is_cut)
		return;
	taken->op = (mg_lock_op) {
		.type = MG_LOCK_ROWS,.slot = (uint32) procno,.key = slot->first,.pid = slot->n,
		.value = slot->memory_bytes
	};
	memcpy(taken->rows, slot->rows, slot->n * sizeof(mg_batch_row));
	slot->first += slot->n;
	slot->n = 0;
	slot->is_cut = false;
}

static void
pass_rows(const TakenRows *taken)
{
	if (taken->op.type == 0)
		return;
	mg_lock_op_encode(&input, &taken->op);
	for (uint32 i = 0; i < taken->op.pid; i++)
		mg_buf_put_u64(&input, taken->rows[i]);
	if (taken->op.pid > MG_BATCH_SLOT_ROWS - MG_VERIFY_ROWS_MAX)
		mgrepl_wake((int) taken->op.slot);	/* it may be waiting for room */
}

static void
pass_op(const mg_lock_op *op)
{
	if (op->type == MG_LOCK_ACQUIRE && op->kind == MG_LOCK_BATCH)
	{
		MemoryContext caller = MemoryContextSwitchTo(TopMemoryContext);

		batches = list_append_unique_int(batches, (int) op->slot);
		MemoryContextSwitchTo(caller);
	}
	else if (op->type == MG_LOCK_RELEASE && op->tag == 0)
		batches = list_delete_int(batches, (int) op->slot);
	mg_lock_op_encode(&input, op);
}

/*
 * A session can abandon a commit that still succeeds.  Its releases wait for the verdict, so that
 * their seqno covers that commit.  The state is read under the mutex, and thus after the releases.
 * Its claims do not wait, because a recall may need them.
 */
static void
take_slot(int procno)
{
	MgLockSlot *slot = &mgrepl_lock_slots[procno];
	mg_lock_op	ops[MG_LOCK_SLOT_OPS];
	TakenRows	rows;
	uint32		n;

	SpinLockAcquire(&slot->mutex);
	take_rows(procno, &rows);
	n = slot->n;
	if (n > 0 && mgrepl_slot_state(mgrepl_slot(procno)) == MG_TRX_ABANDONED)
	{
		for (n = 0; n < slot->n && slot->ops[n].type == MG_LOCK_CLAIM;)
			n++;
		mark_due(procno);
	}
	memcpy(ops, slot->ops, n * sizeof(mg_lock_op));
	slot->n -= n;
	memmove(slot->ops, slot->ops + n, slot->n * sizeof(mg_lock_op));
	slot->taken_tag = slot->last_tag;
	SpinLockRelease(&slot->mutex);
	pass_rows(&rows);
	for (uint32 i = 0; i < n; i++)
		pass_op(&ops[i]);
	if (n >= MG_LOCK_SLOT_OPS / 16)
		mgrepl_wake(procno);	/* it may be waiting for room */
}

static void
reset_tables(void)
{
	MgLockShared *shared = mgrepl_lock_shared;

	for (MgStrongLocks *state = shared->tables; state < shared->tables + MG_TABLE_STATES; state++)
	{
		pg_atomic_write_u32(&state->strong_modes, 0);
		pg_atomic_write_u64(&state->strong_after, 0);
	}
	mg_keeper_reset(mgrepl_keeper);
	mg_notice_filter_reset(mgrepl_notice_filter);
	pg_atomic_write_u32(&shared->n_strong, 0);
	pg_atomic_write_u64(&shared->strong_after, 0);
}

static void
note_strong(MgStrongLocks *state, uint32 modes, uint64 after)
{
	MgLockShared *shared = mgrepl_lock_shared;
	uint32		before;

	pg_atomic_write_u64(&state->strong_after, after);
	if (after > pg_atomic_read_u64(&shared->strong_after))
		pg_atomic_write_u64(&shared->strong_after, after);
	before = pg_atomic_exchange_u32(&state->strong_modes, modes);
	(void) pg_atomic_fetch_add_u32(&shared->n_strong, (modes != 0) - (before != 0));
}

static void
lose_list(void)
{
	MgLockShared *shared = mgrepl_lock_shared;

	SpinLockAcquire(&shared->list_mutex);
	if (!shared->list_complete)
		shared->list_tag = 0;
	SpinLockRelease(&shared->list_mutex);
}

static void
release_transaction(int procno, uint8 flags)
{
	take_slot(procno);
	if (mgrepl_lock_slots[procno].taken_tag != 0)
		pass_op(&(mg_lock_op) {.type = MG_LOCK_RELEASE,.flags = flags,.slot = (uint32) procno});
}

/* Reservations and empty writesets pass in the middle of a transaction. */
static bool
waits_for_turn(MgSlot *slot)
{
	return mgrepl_slot_state(slot) == MG_TRX_PASSED && (slot->ws_flags & MG_WS_RESERVE) == 0 &&
		slot->len > MG_WRITESET_HEADER_BYTES;
}

/*
 * Sessions cannot commit on a node that applies nothing, so they must not keep others waiting.
 * Advisory locks of a transaction end only if the cluster has committed it.
 */
static void
release_if_stalled(void)
{
	static bool stalled = false;
	bool		was_stalled = stalled;

	stalled = mgrepl_node_stands_still();
	for (int procno = 0; stalled && procno < MaxBackends; procno++)
	{
		MgSlot	   *slot = mgrepl_slot(procno);

		if (waits_for_turn(slot) && mgrepl_lock_slots[procno].released_seqno != slot->seqno)
		{
			mgrepl_lock_slots[procno].released_seqno = slot->seqno;
			release_transaction(procno, 0);
		}
		else if (!was_stalled)
			release_transaction(procno, MG_LOCK_UNFENCED);
	}
	if (stalled && !was_stalled)
		(void) pg_atomic_fetch_add_u32(&mgrepl_lock_shared->restarts, 1);
}

/* Returns when the oldest commit with a notification began, unless it takes too long. */
static uint64
oldest_notifier(void)
{
	uint64		now_us = (uint64) mg_clock_monotonic_us();
	uint64		oldest = UINT64_MAX;

	for (int procno = 0; procno < MaxBackends; procno++)
	{
		uint64		since_us = pg_atomic_read_u64(&mgrepl_lock_slots[procno].notifies_us);

		if (since_us != 0 && since_us + NOTIFIER_WAIT_US > now_us)
			oldest = Min(oldest, since_us);
	}
	return oldest;
}

/*
 * Answers the probes that arrived before this time.  Another node can deliver a notification before
 * its sender has committed here, and the listener's SKIP LOCKED must not meet the sender's locks.
 */
static void
answer_probes(uint64 before_us)
{
	uint32		n = 0;

	for (; n < probes.n && probes.at[n].value < before_us; n++)
		mg_lock_ops_add(&replies, &(mg_lock_op) {.type = MG_LOCK_PROBED,.tag = probes.at[n].tag});
	if (n == 0)
		return;
	probes.n -= n;
	memmove(probes.at, probes.at + n, probes.n * sizeof(mg_lock_op));
}

/* Does the slot lock a row in a scope that the filter may contain?  Unmarks an empty slot. */
static bool
has_claim_in(int procno, const bool *filter)
{
	MgLockSlot *slot = &mgrepl_lock_slots[procno];
	bool		found = false;

	SpinLockAcquire(&slot->mutex);
	if (slot->n == 0)
		(void) pg_atomic_fetch_and_u32(&mgrepl_lock_claimants[procno / 32], ~(1U << procno % 32));
	for (uint32 i = 0; i < slot->n && !found; i++)
		for (int level = 0; level < MG_SCOPE_LEVELS && !found; level++)
			found = filter[mg_mix64(mg_scope_name(&slot->ops[i], level)) % FILTER_SIZE];
	SpinLockRelease(&slot->mutex);
	return found;
}

static void
take_rows_of_batches(void)
{
	TakenRows	rows;
	ListCell   *cell;

	foreach(cell, batches)
	{
		MgLockSlot *slot = &mgrepl_lock_slots[lfirst_int(cell)];

		SpinLockAcquire(&slot->mutex);
		take_rows(lfirst_int(cell), &rows);
		SpinLockRelease(&slot->mutex);
		pass_rows(&rows);
	}
}

/*
 * Takes the claims that must precede the replies.  A recall or a hole concerns few sessions.  The
 * others keep their claims to themselves, and so need not send a release either.  A notice concerns
 * only the rows of batches.
 */
static void
take_claims(void)
{
	bool		filter[FILTER_SIZE] = {0};
	bool		needs_all = false;
	bool		needs_rows = false;

	for (const mg_lock_op *op = replies.at; op < replies.at + replies.n; op++)
		if (op->type == MG_LOCK_RETURN || op->type == MG_LOCK_OPENED)
			filter[mg_mix64(op->key) % FILTER_SIZE] = true;
		else if (op->type == MG_LOCK_NOTED)
			needs_rows = true;
		else
			needs_all = true;
	pg_memory_barrier();
	if (needs_rows)
		take_rows_of_batches();
	for (int procno = 0; needs_all && procno < MaxBackends; procno++)
		take_slot(procno);
	for (int word = 0; !needs_all && word < mgrepl_lock_due_words(MaxBackends); word++)
		for (uint32 bits = pg_atomic_read_u32(&mgrepl_lock_claimants[word]); bits != 0;
			 bits &= bits - 1)
		{
			int			procno = 32 * word + pg_rightmost_one_pos32(bits);

			if (has_claim_in(procno, filter))
				take_slot(procno);
		}
}

void
mgrepl_provider_take_locks(void)
{
	MgLockShared *shared = mgrepl_lock_shared;
	mg_input	in;

	if (probes.n > 0)
		answer_probes(oldest_notifier());
	if (pg_atomic_read_u32(&shared->used) == 0 && replies.n == 0)
		return;
	mg_buf_reset(&input);
	release_if_stalled();
	for (int word = 0; word < mgrepl_lock_due_words(MaxBackends); word++)
	{
		uint32		due = pg_atomic_read_u32(&shared->due[word]) == 0 ? 0 :
			pg_atomic_exchange_u32(&shared->due[word], 0);

		for (; due != 0; due &= due - 1)
		{
			int			procno = 32 * word + pg_rightmost_one_pos32(due);

			if (mgrepl_provider_is_releasing(procno))
				mark_due(procno);
			else
				take_slot(procno);
		}
	}
	if (replies.n > 0)
		take_claims();
	for (uint32 i = 0; i < replies.n; i++)
		mg_lock_op_encode(&input, &replies.at[i]);
	mg_lock_ops_clear(&replies);
	if (input.len == 0)
		return;
	in = mgrepl_provider_input(MG_IN_LOCKS);
	in.bytes = input.data;
	in.len = input.len;
	mgrepl_provider_step(&in);
}

static void
expire_fenced(void)
{
	(void) pg_atomic_fetch_add_u64(&mgrepl_lock_shared->generation, 1);
	mgrepl_lock_end_expired();
}

static void
publish_veto(void)
{
	mg_veto_status status = mg_node_vetoes(mgrepl_me.node, MG_GUARD_LOCKS);

	if (status.vetoed == vetoed)
		return;
	vetoed = status.vetoed;
	reset_loses_locks = status.awaits_reset;
	(void) pg_atomic_fetch_add_u32(&mgrepl_lock_shared->restarts, 1);
}

void
mgrepl_provider_publish_locks(void)
{
	MgLockShared *shared = mgrepl_lock_shared;
	mg_locks_status status = mg_node_locks(mgrepl_me.node);
	int64		published = (int64) pg_atomic_read_u64(&shared->fenced_until_us);
	bool		expired;

	publish_veto();
	if (status.fenced_until_us == 0 && published != 0)
	{
		pg_atomic_write_u64(&shared->fenced_until_us, 0);
		expire_fenced();
	}
	if (status.fenced_until_us <= published)
		return;

	/* The second reading of the clock covers a pause of this process between the two steps. */
	expired = mg_clock_monotonic_us() >= published;
	if (expired)
		expire_fenced();
	(void) pg_atomic_exchange_u64(&shared->fenced_until_us, (uint64) status.fenced_until_us);
	if (!expired && mg_clock_monotonic_us() >= published)
		expire_fenced();
}

void
mgrepl_provider_forget_locks(void)
{
	reset_tables();
	lose_list();
	mg_lock_ops_clear(&replies);
	mg_lock_ops_clear(&probes);
	list_free(batches);
	batches = NIL;
	vetoed = 0;
	reset_loses_locks = false;
	mgrepl_provider_forget_reads();
	pg_atomic_write_u64(&mgrepl_lock_shared->fenced_until_us, 0);
	expire_fenced();
	(void) pg_atomic_fetch_add_u32(&mgrepl_lock_shared->restarts, 1);

	/* The last provider may have ended between clearing a bit and reading that slot. */
	for (int procno = 0; procno < MaxBackends; procno++)
		if (mgrepl_lock_slots[procno].n > 0)
			mark_due(procno);
}

/* ---- answers ---- */

static void
answer_session(const mg_lock_op *op)
{
	MgLockSlot *slot = &mgrepl_lock_slots[op->slot];
	uint64		generation = pg_atomic_read_u64(&mgrepl_lock_shared->generation);

	SpinLockAcquire(&slot->mutex);
	slot->answer = *op;
	slot->answer_generation = generation;
	SpinLockRelease(&slot->mutex);
	mgrepl_wake((int) op->slot);
}

static void
add_to_explanation(const mg_lock_op *op)
{
	MgLockSlot *slot;
	MgLockExplanation *to;

	if (op->slot >= (uint32) MaxBackends)
		return;
	slot = &mgrepl_lock_slots[op->slot];
	to = &slot->explanation;
	SpinLockAcquire(&slot->mutex);
	if (op->tag == to->tag && op->type == MG_LOCK_EXPLAINED)
	{
		to->cause = (mg_lock_cause) op->value;
		to->is_complete = true;
	}
	else if (op->tag == to->tag && to->n < MG_LOCK_PARTIES_MAX)
		to->parties[to->n++] = *op;
	SpinLockRelease(&slot->mutex);
	if (op->type == MG_LOCK_EXPLAINED)
		mgrepl_wake((int) op->slot);
}

static void
add_to_list(const mg_lock_op *op)
{
	MgLockShared *shared = mgrepl_lock_shared;
	int			reader = -1;

	SpinLockAcquire(&shared->list_mutex);
	if (op->tag == shared->list_tag && !shared->list_complete)
	{
		if (op->type == MG_LOCK_LISTED)
		{
			shared->list_complete = true;
			shared->list_omitted = op->value;
			reader = shared->list_procno;
		}
		else if (shared->list_n < MG_LOCK_LIST_MAX)
			shared->list[shared->list_n++] = *op;
	}
	SpinLockRelease(&shared->list_mutex);
	mgrepl_wake(reader);
}

static void
reply(mg_lock_op op, mg_lock_op_type type)
{
	op.type = (uint8) type;
	mg_lock_ops_add(&replies, &op);
	mgrepl_me.replica.again = true;
}

static void
carry_out(mg_lock_op *op)
{
	MgStrongLocks *state = &mgrepl_lock_shared->tables[mg_table_index(op->table)];

	switch (op->type)
	{
		case MG_LOCK_GRANT:
		case MG_LOCK_DENY:
			answer_session(op);
			break;
		case MG_LOCK_PARTY:
		case MG_LOCK_EXPLAINED:
			add_to_explanation(op);
			break;
		case MG_LOCK_KEEP:
		case MG_LOCK_RECALL:
		case MG_LOCK_HOLE:
		case MG_LOCK_FILL:
			if (mg_keeper_apply(mgrepl_keeper, op))
				reply(*op, op->type);
			break;
		case MG_LOCK_NOTICE:
			mg_notice_filter_apply(mgrepl_notice_filter, op);
			reply(*op, MG_LOCK_NOTED);
			break;
		case MG_LOCK_NOTICE_END:
			mg_notice_filter_apply(mgrepl_notice_filter, op);
			break;
		case MG_LOCK_RESET:
			reset_tables();
			if (reset_loses_locks)
				(void) pg_atomic_fetch_add_u32(&mgrepl_lock_shared->restarts, 1);
			reset_loses_locks = false;
			lose_list();
			answer_probes(UINT64_MAX);
			reply(*op, MG_LOCK_SYNCED);
			break;
		case MG_LOCK_PROBE:
			mg_lock_ops_add(&probes, op);
			probes.at[probes.n - 1].value = (uint64) mg_clock_monotonic_us();
			mgrepl_me.replica.again = true;
			break;
		case MG_LOCK_STRONG:
			note_strong(state, (uint32) op->value, op->tag);
			break;
		default:
			add_to_list(op);
			break;
	}
}

void
mgrepl_provider_answer_locks(const char *bytes, size_t len)
{
	mg_reader	r;
	mg_lock_op	op;

	mg_reader_init(&r, bytes, len);
	while (mg_reader_left(&r) > 0 && mg_lock_op_decode(&r, &op))
		carry_out(&op);
}
