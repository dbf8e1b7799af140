/*
 * pg/lock/batch_locks.c - see batch_locks.h.
 *
 * A batch lock costs a round trip, and other nodes' writers of its table then need a second one.
 * A table of which a batch uses only a few rows therefore gets none.  That exception ends at twice
 * the threshold, so that the leader's entries stay few even with thousands of partitions.
 *
 * Rows that cannot be read ahead cost a round trip each: those of an upsert or a cascade, and those
 * that are routed to partitions.  Such a transaction becomes a batch much earlier.
 */
#include "postgres.h"

#include "miscadmin.h"

#include "pg/lock/batch_locks.h"
#include "pg/lock/batch_rows.h"
#include "pg/node/counters.h"
#include "pg/node/lock_slots.h"
#include "pg/node/upgrade.h"
#include "pg/util/guc.h"

#define LOCK_BYTES		256		/* of a requested row lock, on its node and on the leader */
#define SPARE_ROWS		100
#define ROUND_TRIPS_MAX	256
#define SPARE_ROWS_SLOW	8		/* instead of SPARE_ROWS, after so many round trips */

/* Some of the wanted rows, in their order */
typedef struct Piece
{
	MgBatchRows rows;
	mg_lock_mode strongest;
	MgBatchRow	at[MG_VERIFY_ROWS_MAX];
	int			positions[MG_VERIFY_ROWS_MAX];	/* among the wanted rows */
} Piece;

static uint32
threshold(void)
{
	return Min(MG_BATCH_THRESHOLD, (uint32) mgrepl_lock_memory_bytes / LOCK_BYTES);
}

static bool
has_many_rows(const MgHeldKey *table)
{
	return mgrepl_held.n_rows_asked >= threshold() &&
		(table->count >= SPARE_ROWS || threshold() < MG_BATCH_THRESHOLD ||
		 mgrepl_held.n_rows_asked >= 2 * MG_BATCH_THRESHOLD);
}

static bool
has_many_round_trips(const MgHeldKey *table)
{
	return mgrepl_held.n_round_trips >= ROUND_TRIPS_MAX && table->count >= SPARE_ROWS_SLOW;
}

bool
mgrepl_batch_applies(const MgHeldKey *table)
{
	return table->batch_mode != 0 ||
		((has_many_rows(table) || has_many_round_trips(table)) && mgrepl_upgrade_is_complete());
}

/* ---- the batch lock ---- */

/* A row lock conflicts with all that a weaker one does, so one mode covers the weaker ones. */
static bool
has_batch_lock(const MgHeldKey *table, mg_lock_mode mode)
{
	return table->batch_mode >= mode && table->generation == mgrepl_batch_generation();
}

/* Returns false if the leader refuses, which it does beside an escalation of release 1.7. */
static bool
take_batch_lock(MgHeldKey *table, mg_lock_mode mode, uint8 flags)
{
	mg_lock_op	lock = mg_batch_lock(table->name.key, mode);
	uint32		generation = mgrepl_batch_generation();
	MgLockResult result;

	if (has_batch_lock(table, mode))
		return true;
	if (table->count < table->retry_at)
		return false;
	lock.flags = flags;
	mgrepl_held.has_batch_lock = true;
	result = mgrepl_lock_request(&lock, 1);
	(void) mgrepl_lock_check_result(result, MG_LOCK_ROW);
	if (result != MG_LOCK_RESULT_GRANTED)
	{
		table->retry_at = table->count + MG_BATCH_THRESHOLD;
		return false;
	}
	table->batch_mode = mode;
	table->generation = generation;
	mgrepl_count_shortcut(MG_COUNTER_SHORTCUT_BATCH_LOCK, 1);
	return true;
}

/* ---- rows ---- */

/*
 * Fills the piece with the next rows that are not known to be held, and advances *next past them.
 * If "list" is NULL, it does not search the rows that have a lock of their own.
 */
static void
fill_piece(Piece *piece, const MgLockList *list, const MgWantedRows *wanted, int *next)
{
	piece->rows.n = 0;
	piece->rows.rows = piece->at;
	piece->strongest = 0;
	for (; *next < wanted->n && piece->rows.n < MG_VERIFY_ROWS_MAX; ++*next)
	{
		const mg_row_key *key = &wanted->rows[*next];
		MgBatchRow	row = {mg_key_get_hash(key->key), mgrepl_wanted_lock(wanted, *next).mode};
		uint32		position;

		if (mgrepl_batch_rows_find(row, &position) ||
			(list != NULL && mgrepl_lock_list_has_row(list, key, row.mode)))
			continue;
		piece->strongest = Max(piece->strongest, row.mode);
		piece->positions[piece->rows.n] = *next;
		piece->at[piece->rows.n++] = row;
	}
}

/* Returns the piece's rows for batch_rows.h. */
static const MgBatchRows *
prepare_rows(Piece *piece, const MgHeldKey *table)
{
	mgrepl_held_stack_note_restarts(pg_atomic_read_u32(&mgrepl_lock_shared->restarts));
	piece->rows.table = table->name.key;
	piece->rows.generation = table->generation;
	return &piece->rows;
}

/* Requests some rows of the piece from the leader.  Returns false if one is busy. */
static bool
request_rows(MgLockList *list, const MgWantedRows *wanted, const Piece *piece, int first, int end)
{
	for (int i = first; i < end; i++)
	{
		mg_lock_op	lock = mgrepl_wanted_lock(wanted, piece->positions[i]);

		mgrepl_lock_list_add_row(list, &wanted->rows[piece->positions[i]], &lock);
	}
	return mgrepl_lock_list_request_rows(list);
}

/* While it waits for a row, the batch holds no later one.  Identical batches thus queue. */
bool
mgrepl_batch_hold(MgLockList *list, const MgWantedRows *wanted, int first)
{
	Piece		piece;

	MG_ASSERT(list->n == 0);
	for (int next = first; next < wanted->n;)
	{
		MgBatchResult result = MG_BATCH_UNDECIDED;
		int			n_added = 0;
		int			end;

		fill_piece(&piece, list, wanted, &next);
		if (piece.rows.n == 0)
			break;
		if (take_batch_lock(list->table, piece.strongest, wanted->flags))
			result = mgrepl_batch_rows_add(prepare_rows(&piece, list->table), wanted->flags,
										   &n_added);
		if (result == MG_BATCH_ADDED)
			continue;
		end = result == MG_BATCH_UNDECIDED ? piece.rows.n : n_added + (result == MG_BATCH_CONFLICT);
		if (!request_rows(list, wanted, &piece, n_added, end))
			return false;
		if (end < piece.rows.n)
			next = piece.positions[end];
		CHECK_FOR_INTERRUPTS();
	}
	return true;
}

bool
mgrepl_batch_try(MgHeldKey *table, const MgWantedRows *wanted)
{
	Piece		piece;

	for (int next = 0; next < wanted->n;)
	{
		fill_piece(&piece, NULL, wanted, &next);
		if (piece.rows.n > 0 && (table->batch_mode < piece.strongest ||
								 !mgrepl_batch_rows_try(prepare_rows(&piece, table))))
			return false;
	}
	return true;
}

void
mgrepl_batch_claim(MgHeldKey *table, const MgWantedRows *wanted)
{
	Piece		piece;

	for (int next = 0; next < wanted->n;)
	{
		fill_piece(&piece, NULL, wanted, &next);
		if (piece.rows.n > 0 && table->batch_mode >= piece.strongest)
			mgrepl_batch_rows_claim(prepare_rows(&piece, table));
	}
}
