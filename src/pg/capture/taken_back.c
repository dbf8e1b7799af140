/*
 * pg/capture/taken_back.c - see taken_back.h.
 *
 * How: a ring in shared memory, written only by the applier that has the turn, and read without
 * a lock.  A writeset's keys are in the ring before its seqno counts as committed.  So a
 * transaction finds all up to its last_seen there, and certification sees to the rest.
 *
 * Rejected: to let appliers insert and delete such rows, too.  A table in which rows are
 * staged would cost every node as much as its origin.  And without the order of its steps a
 * writeset could fail on a unique index: a fault there would cost a node, and here a retry.
 *
 * Savepoints: what was noted in one that is rolled back stays.  A key too many only makes
 * other transactions retry.
 *
 * Event body (MESSAGE): u8 MG_MESSAGE_TAKEN_BACK, then for each value u64 hash of its table, u64
 * its own hash.  It stands behind all rows: to a node that does not know it, it is a barrier.
 */
#include "postgres.h"

#include "miscadmin.h"
#include "storage/shmem.h"
#include "utils/memutils.h"

#include "core/buf.h"
#include "core/writeset.h"
#include "pg/capture/taken_back.h"
#include "pg/lock/held_locks.h"
#include "pg/node/order.h"
#include "pg/util/compat.h"
#include "pg/writeset/capture_event.h"
#include "pg/writeset/key_hash.h"
#include "pg/writeset/message_kinds.h"
#include "pg/writeset/open_writeset.h"
#include "pg/writeset/value.h"

#define TABLE_BUCKETS	1024	/* the same on all nodes: a long list names one table for each */
#define VALUES_AT_FIRST 16

typedef struct MgHeldValue
{
	uint64		table;
	uint64		hash;
	uint64		seqno;			/* in the ring: the first of those that were applied together */
} MgHeldValue;

typedef struct MgTakenBack
{
	pg_atomic_uint64 n;			/* so many have been remembered [atomic, written in the turn] */
	pg_atomic_uint64 n_by_table[TABLE_BUCKETS]; /* `n` behind the last one of these tables [atomic, before n] */
	MgHeldValue ring[MG_TAKEN_BACK_MAX];	/* [in the turn, before n] */
} MgTakenBack;

static MgTakenBack *shared = NULL;

/* Of the present transaction: a session's own, or those of the writesets that an applier applies. */
static MgHeldValue *values = NULL;	/* in TopMemoryContext: PREPARE ends the transaction's before they are remembered */
static uint32 n_values = 0;
static uint32 cap_values = 0;
static bool is_listed[TABLE_BUCKETS];	/* behind the first MG_TAKEN_BACK_MAX values */

/* Statements that write and have not ended, and where the ring stood before the first of them. */
static int	n_statements = 0;
static uint64 position = 0;
static LocalTransactionId position_of = InvalidLocalTransactionId;

Size
mgrepl_taken_back_shmem_size(void)
{
	return sizeof(MgTakenBack);
}

/* The ring itself is left alone: it takes no memory until it is used. */
void
mgrepl_taken_back_shmem_init(void)
{
	bool		found;

	shared = ShmemInitStruct("mgrepl taken back", sizeof(MgTakenBack), &found);
	if (found)
		return;
	pg_atomic_init_u64(&shared->n, 0);
	for (int i = 0; i < TABLE_BUCKETS; i++)
		pg_atomic_init_u64(&shared->n_by_table[i], 0);
}

void
mgrepl_taken_back_note(uint64 table, uint64 hash)
{
	/* So many fill the ring, and other transactions go by the table's bucket then. */
	if (n_values >= MG_TAKEN_BACK_MAX && is_listed[table % TABLE_BUCKETS])
		return;
	if (values == NULL)
	{
		values = MemoryContextAlloc(TopMemoryContext, VALUES_AT_FIRST * sizeof(MgHeldValue));
		cap_values = VALUES_AT_FIRST;
	}
	mgrepl_open_make_room((void **) &values, n_values, &cap_values, sizeof(MgHeldValue));
	if (n_values >= MG_TAKEN_BACK_MAX)
		is_listed[table % TABLE_BUCKETS] = true;
	values[n_values++] = (MgHeldValue) {table, hash, 0};
}

void
mgrepl_taken_back_forget(void)
{
	if (values != NULL)
		pfree(values);
	if (n_values > MG_TAKEN_BACK_MAX)
		memset(is_listed, 0, sizeof(is_listed));
	values = NULL;
	n_values = 0;
}

/* ---- a transaction of this node ---- */

static void
statement_ends(void *arg)
{
	n_statements--;
}

uint64
mgrepl_taken_back_position(void)
{
	return n_statements > 0 && position_of == MgProcLxid(MyProc) ? position : pg_atomic_read_u64(&shared->n);
}

void
mgrepl_taken_back_statement(MemoryContext lifetime)
{
	MemoryContextCallback *end;

	if (shared == NULL)
		return;
	end = MemoryContextAllocZero(lifetime, sizeof(*end));
	end->func = statement_ends;
	MemoryContextRegisterResetCallback(lifetime, end);
	position = mgrepl_taken_back_position();
	position_of = MgProcLxid(MyProc);
	n_statements++;
}

void
mgrepl_taken_back_capture(void)
{
	mg_buf		body;

	if (n_values == 0)
		return;
	body = (mg_buf) {.len = 1 + (size_t) n_values * 16};
	body.data = palloc(body.len);
	body.data[0] = MG_MESSAGE_TAKEN_BACK;
	for (uint32 i = 0; i < n_values; i++)
	{
		mg_store_u64(body.data + 1 + (size_t) i * 16, values[i].table);
		mg_store_u64(body.data + 9 + (size_t) i * 16, values[i].hash);
	}
	mgrepl_capture_message(&body);
	pfree(body.data);
}

static uint64
hash_of(const MgAnnounced *table)
{
	return mgrepl_key_hash_table(table->info.schema, table->info.name);
}

static void
raise_conflict(const MgAnnounced *table, bool is_certain)
{
	ereport(ERROR,
			(errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
			 errmsg("could not serialize access due to a concurrent transaction on another node"),
			 is_certain ?
			 errdetail("Both transactions held the same unique value, or any values under an exclusion constraint, in table \"%s\".", table->info.name) :
			 errdetail("Other nodes have used and released more unique values than this node can track, some of them in table \"%s\".", table->info.name),
			 errhint("Retry the transaction.")));
}

static void
check_value(MgHeldValue value, uint64 at)
{
	if (!mgrepl_capture_has_key(mg_key_make(value.hash, MG_KEY_UPDATE)) ||
		mgrepl_locked_after(value.table, value.hash, value.seqno))
		return;
	for (uint32 i = 0; i < mgrepl_open.at.n_tables; i++)
		if (mgrepl_open.tables[i].taken_back <= at && hash_of(&mgrepl_open.tables[i]) == value.table)
			raise_conflict(&mgrepl_open.tables[i], true);
}

void
mgrepl_taken_back_check(void)
{
	uint64		end = pg_atomic_read_u64(&shared->n);
	uint64		at = end;
	uint64		first = end;

	pg_read_barrier();
	for (uint32 i = 0; i < mgrepl_open.at.n_tables; i++)
		first = Min(first, mgrepl_open.tables[i].taken_back);
	for (; at > first; at--)
	{
		MgHeldValue value = shared->ring[(at - 1) % MG_TAKEN_BACK_MAX];

		pg_read_barrier();
		if (pg_atomic_read_u64(&shared->n) - (at - 1) >= MG_TAKEN_BACK_MAX)
			break;				/* it may have been overwritten, and all before it are */
		check_value(value, at - 1);
	}
	for (uint32 i = 0; at > first && i < mgrepl_open.at.n_tables; i++)
	{
		const MgAnnounced *table = &mgrepl_open.tables[i];

		if (table->taken_back < at &&
			table->taken_back < pg_atomic_read_u64(&shared->n_by_table[hash_of(table) % TABLE_BUCKETS]))
			raise_conflict(table, false);
	}
}

/* ---- an applier ---- */

void
mgrepl_taken_back_apply(mg_reader *message)
{
	while (mg_reader_left(message) > 0)
	{
		uint64		table = mg_read_u64(message);
		uint64		hash = mg_read_u64(message);

		CHECK_FOR_INTERRUPTS();
		if (message->bad)
			mgrepl_value_damaged("a list of unique values");
		mgrepl_taken_back_note(table, hash);
	}
}

void
mgrepl_taken_back_remember(void)
{
	for (uint32 i = 0; i < n_values; i++)
	{
		uint64		n = pg_atomic_read_u64(&shared->n);

		values[i].seqno = mgrepl_order_committed() + 1;
		shared->ring[n % MG_TAKEN_BACK_MAX] = values[i];
		pg_atomic_write_u64(&shared->n_by_table[values[i].table % TABLE_BUCKETS], n + 1);
		pg_write_barrier();
		pg_atomic_write_u64(&shared->n, n + 1);
		pg_write_barrier();
	}
}
