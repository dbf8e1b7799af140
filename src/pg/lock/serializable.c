/*
 * pg/lock/serializable.c - see serializable.h.
 *
 * The keys are separate from those of other isolation levels (decision 0034):
 *
 *	                  table           writer keys of the table      row
 *	 read by key      SHARE                                         SHARE
 *	 read by value    SHARE           SHARE on the unused ones
 *	 scan             SHARE           SHARE on all
 *	 write by row     SHARE           NO KEY UPDATE on this node's  NO KEY UPDATE
 *	 write by table   NO KEY UPDATE
 *
 * A table has one writer key for each member.  A read by value and a write by row also have value
 * keys and column keys (pg/capture/value_keys.h).  Releases 1.1 and 1.2 know only the first column.
 *
 * Who has read a table has KEY SHARE on its own key, too, as every writer, and so meets who has
 * changed its definition.  But while a statement on another node has reserved that, perhaps
 * for the hour in which it builds an index, it keeps no reader from its COMMIT.
 *
 * What a writeset claims to have seen is otherwise what is committed when it is sent: the
 * locks of rows guard the time before.  Nothing guards what was read, so it is the
 * transaction's snapshot here.  PostgreSQL takes that before any hook; which places of the order
 * it has is found by the numbers of the last transactions that have become visible.
 * Certification must not forget what came behind, so the provider holds back for a moment
 * what it tells of that (SEEN_LAG_US in bgworkers/provider/provider.c), and the transaction from then on.
 * One that waits for its snapshot, because it is DEFERRABLE or its first table is locked, does so
 * from its BEGIN on.  One that takes over another session's (SET TRANSACTION SNAPSHOT) may come long
 * behind it; that session is still there, and holds this back, too.
 *
 * A transaction of this level whose session gives it up after it was sent is committed by an
 * applier.  PostgreSQL then knows neither its reads nor its writes.  Who comes later is
 * certified against transactions of this node, too (pg/node/slot.h: strict).  But one that was being
 * committed at that moment was judged by PostgreSQL as if the lost one were there, and can be
 * what joins it to one that comes later.  That is why nobody begins while there is such a one,
 * and who has begun just before counts it as lost, too.
 */
#include "postgres.h"

#include "access/parallel.h"
#include "access/table.h"
#include "access/transam.h"
#include "access/xact.h"
#include "miscadmin.h"
#include "storage/lmgr.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

#include "core/wire.h"
#include "pg/capture/capture.h"
#include "pg/capture/icu_keys.h"
#include "pg/capture/value_keys.h"
#include "pg/catalog/ddl_reach.h"
#include "pg/catalog/local_objects.h"
#include "pg/lock/deferrable.h"
#include "pg/lock/open_writers.h"
#include "pg/lock/read_set.h"
#include "pg/lock/read_watch.h"
#include "pg/lock/serializable.h"
#include "pg/node/error.h"
#include "pg/node/final_error.h"
#include "pg/node/order.h"
#include "pg/node/shmem.h"
#include "pg/node/slot.h"
#include "pg/patch/foreign_keys.h"
#include "pg/submit/handover.h"
#include "pg/submit/reservation.h"
#include "pg/submit/reserved.h"
#include "pg/submit/sync_wait.h"
#include "pg/util/compat.h"
#include "pg/util/guc.h"
#include "pg/util/xact_state.h"
#include "pg/writeset/capture_event.h"
#include "pg/writeset/open_writeset.h"
#include "pg/writeset/ready.h"
#include "pg/writeset/tree_keys.h"

#define KEYS_AT_ONCE	((MGREPL_SLOT_BYTES - MG_WRITESET_HEADER_BYTES) / sizeof(mg_key))

static LocalTransactionId begun = InvalidLocalTransactionId;	/* the last one of this level that has taken its snapshot */
static LocalTransactionId expected = InvalidLocalTransactionId; /* the last one whose snapshot was still to come when it began */
static uint64 seen;				/* its snapshot has all up to here */
static uint64 oldest;			/* ... or up to here, if it takes over another session's that is older than the transaction */
static LocalTransactionId uncounted = InvalidLocalTransactionId;	/* the last one that may have read before it began */
static bool is_safe;			/* its snapshot is safe on all nodes (deferrable.h) */

static void
raise_too_old(void)
{
	ereport(ERROR,
			(errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
			 errmsg("could not serialize access: too many transactions committed while this transaction was starting"),
			 errhint("Retry the transaction."),
			 mgrepl_errfinal()));
}

/* ---- what a snapshot has ---- */

void
mgrepl_serializable_visible(uint64 first, uint64 last)
{
	MgShared   *s = mgrepl_shared;
	MgSlot	   *slot = mgrepl_my_slot();
	uint64		n = pg_atomic_read_u64(&s->n_visible);
	uint64		since = pg_atomic_read_u64(&slot->serializable);
	TransactionId xid = GetTopTransactionIdIfAny();
	bool		is_beside_lost;

	/* Only who has the turn comes here. */
	if (TransactionIdIsValid(xid))
	{
		s->visible[n % MGREPL_VISIBLE_MAX] = (MgVisible) {.first = first,.xid = xid};
		pg_write_barrier();
		pg_atomic_write_u64(&s->n_visible, n + 1);
	}
	is_beside_lost = since != 0 && since <= pg_atomic_read_u64(&s->serializable_lost);
	if (is_beside_lost)
		mgrepl_orphans_raise(last);
	mgrepl_open_writer_committed(last, is_beside_lost);
}

/*
 * Stores a seqno up to which the transaction's snapshot has everything.  Transactions become visible
 * in order, so it lacks only the last ones.  Returns false if those are too many.
 */
static bool
find_seen(uint64 *result)
{
	MgShared   *s = mgrepl_shared;
	Snapshot	snapshot = GetTransactionSnapshot();
	uint64		all = mgrepl_order_committed();
	uint64		n;

	pg_read_barrier();
	n = pg_atomic_read_u64(&s->n_visible);
	for (uint64 i = n; i > 0; i--)
	{
		MgVisible	v = s->visible[(i - 1) % MGREPL_VISIBLE_MAX];

		pg_read_barrier();
		if (pg_atomic_read_u64(&s->n_visible) - (i - 1) >= MGREPL_VISIBLE_MAX)
			return false;		/* the entry may have been overwritten */
		if (!XidInMVCCSnapshot(v.xid, snapshot))
			break;
		all = Min(all, v.first - 1);
	}
	*result = all;
	return true;
}

/* ---- what it reads ---- */

/* One that was being committed when another one was lost, and still is: it may join the two. */
static void
refuse_beside_lost(void)
{
	static uint64 clear = 0;	/* no such one was there when so many had been lost */
	uint64		lost = pg_atomic_read_u64(&mgrepl_shared->serializable_lost);

	if (lost == clear)
		return;
	pg_memory_barrier();
	for (uint32 i = 0; i < mgrepl_shared->n_slots && !mgrepl_xact()->serializable_refused; i++)
	{
		uint64		since = pg_atomic_read_u64(&mgrepl_slot(i)->serializable);

		if (since != 0 && since <= lost)
			mgrepl_xact()->serializable_refused = true;
	}
	if (mgrepl_xact()->serializable_refused)
		ereport(ERROR,
				(errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
				 errmsg("could not serialize access: a concurrent transaction of this node is being replayed by an applier"),
				 errhint("Retry the transaction."),
				 mgrepl_errfinal()));
	clear = lost;
}

static void
begin(void)
{
	is_safe = mgrepl_deferrable_is_requested() && uncounted != MgProcLxid(MyProc) &&
		mgrepl_deferrable_wait(find_seen, &seen);
	if (!is_safe)
	{
		refuse_beside_lost();
		if (!find_seen(&seen) && expected != MgProcLxid(MyProc))
			raise_too_old();
	}
	mgrepl_read_set_begin();

	/* A safe snapshot is held too, because a certified transaction may import it. */
	mgrepl_seen_hold(MgMyProcno(), seen);
	mgrepl_open_writer_begin(seen);
	begun = MgProcLxid(MyProc);
}

static bool
counts(void)
{
	return IsolationIsSerializable() && !IsParallelWorker() && mgrepl_ddl_is_replicated_here();
}

static bool
has_begun(void)
{
	return begun != InvalidLocalTransactionId && begun == MgProcLxid(MyProc);
}

void
mgrepl_serializable_begin(void)
{
	if (has_begun() || !FirstSnapshotSet || !IsolationIsSerializable())
		return;
	if (counts())
		begin();
	else
		uncounted = MgProcLxid(MyProc);
}

void
mgrepl_serializable_defer(void)
{
	if (XactDeferrable && XactReadOnly)
		mgrepl_serializable_begin();
}

void
mgrepl_serializable_large_object(void)
{
	if (!XactDeferrable || !XactReadOnly || !counts() || has_begun())
		return;

	/* Otherwise the first query could wait for current data, and replace the safe snapshot. */
	mgrepl_sync_wait_begin_reading();
	mgrepl_serializable_begin();
}

void
mgrepl_serializable_expect(void)
{
	if (!IsTransactionState() || !IsolationIsSerializable() || has_begun())
		return;
	if (expected == MgProcLxid(MyProc) && FirstSnapshotSet)
	{
		/* SET TRANSACTION SNAPSHOT, perhaps: whoever has taken that one holds what it has. */
		seen = oldest;
		mgrepl_seen_hold(MgMyProcno(), seen);
	}

	/* It waits for no provider: a session must be able to begin when none starts. */
	if (FirstSnapshotSet || expected == MgProcLxid(MyProc) || mgrepl_shared == NULL ||
		pg_atomic_read_u32(&mgrepl_shared->clustered) != MG_CLUSTERED_YES || !mgrepl_in_database())
		return;
	seen = mgrepl_order_committed();
	oldest = Min(seen, mgrepl_seen_held());
	mgrepl_seen_hold(MgMyProcno(), seen);
	expected = MgProcLxid(MyProc);
}

/*
 * Row keys depend on the table's unique indexes.  They are comparable with those of concurrent
 * transactions only if there has been no DDL since the snapshot, in this transaction or another.
 * A transaction with a reservation is certified in two steps, and the first one lacks its rows.
 */
static bool
may_use_row_keys(void)
{
	return !mgrepl_reservation_exists() && !mgrepl_capture_has_statements() &&
		pg_atomic_read_u64(&mgrepl_shared->statement_at) <= seen;
}

void
mgrepl_serializable_query(QueryDesc *query)
{
	if (!has_begun() || !counts())
		return;
	mgrepl_read_watch(query,
					  mgrepl_foreign_key_is_query(query) ? MG_READ_IF_ABORTED : MG_READ_ALWAYS,
					  may_use_row_keys());
}

/* The check does not reveal its value, so the read covers the table. */
void
mgrepl_serializable_direct_check(Oid relid)
{
	MgReadTable *table = has_begun() && counts() ?
		mgrepl_read_set_table(relid, get_rel_relkind(relid)) : NULL;

	if (table != NULL)
		mgrepl_read_set_add_whole(table, MG_READ_IF_ABORTED);
}

/* A plan depends on each function that is not PostgreSQL's own.  Without parallel mode its leader does all the work. */
PlannedStmt *
mgrepl_serializable_plan(PlannedStmt *plan)
{
	PlannedStmt *alone;

	if (!plan->parallelModeNeeded || plan->invalItems == NIL || !counts())
		return plan;
	alone = palloc(sizeof(PlannedStmt));
	*alone = *plan;
	alone->parallelModeNeeded = false;
	return alone;
}

void
mgrepl_serializable_table(Oid relid)
{
	MgReadTable *table = counts() ? mgrepl_read_set_table(relid, get_rel_relkind(relid)) : NULL;

	if (table != NULL)
		mgrepl_read_set_add_whole(table, MG_READ_ALWAYS);
}

/* Those that are locked like that by an earlier statement count, too. */
void
mgrepl_serializable_truncated(void)
{
	ListCell   *cell;

	mgrepl_serializable_begin();
	if (!has_begun())
		return;
	foreach(cell, mgrepl_ddl_locked_tables(AccessExclusiveLock))
	{
		MgReadTable *table = mgrepl_read_set_table(lfirst_oid(cell), get_rel_relkind(lfirst_oid(cell)));

		if (table == NULL)
			continue;
		mgrepl_read_set_add_whole(table, MG_READ_ALWAYS);
		table->truncated = true;
	}
}

/* ---- at COMMIT ---- */

bool
mgrepl_serializable_has_read(void)
{
	return has_begun() && !mgrepl_read_set_is_empty();
}

/* PostgreSQL 15 lets a read-only transaction write after RESET transaction_read_only. */
static bool
needs_certification(void)
{
	return !is_safe || mgrepl_capture_serializable(NULL) > 0;
}

/* A table that was changed on this node only may lack a unique key that readers use elsewhere. */
static bool
has_written_local_table(void)
{
	for (uint32 i = 0; i < mgrepl_open.at.n_tables; i++)
		if (mgrepl_local_is_incompatible(mgrepl_open.tables[i].info.relid))
			return true;
	return false;
}

/*
 * Do all writers know the unique keys by which the table was read, until this transaction is
 * ordered?  DDL of another node conflicts with the table's own keys, if they are sent.  DDL of this
 * node waits for the table's lock, unless a rollback to a savepoint has released that.
 */
static bool
unique_keys_are_stable(const MgReadTable *table, bool sends_own_key)
{
	return sends_own_key && CheckRelationOidLockedByMe(table->relid, AccessShareLock, true) &&
		!mgrepl_local_is_incompatible(table->relid);
}

/* All keys but those of written rows, which the writeset has already.  In the current memory context. */
static uint32
collect_keys(mg_key **result, bool definitions)
{
	List	   *tables = mgrepl_read_set_tables();
	bool		by_row = may_use_row_keys();
	uint32		n_written = mgrepl_capture_serializable(NULL);
	int			writer = by_row && n_written > 0 && !has_written_local_table() &&
		mgrepl_value_keys_are_known() ? mgrepl_writer_number() : -1;
	int			n_writers = mgrepl_writer_count();
	Size		max = 2 * (Size) n_written + (3 + MG_MEMBERS_MAX) * (Size) list_length(tables) +
		mgrepl_read_set_keys(NULL, n_writers) +
		(writer >= 0 ? mgrepl_value_keys_of_columns(NULL) : 0);
	mg_key	   *keys = MemoryContextAllocHuge(CurrentMemoryContext, max * sizeof(mg_key));
	uint32		n = mgrepl_capture_serializable(keys);
	ListCell   *cell;

	for (uint32 i = 0; i < n_written && writer >= 0; i++)
	{
		keys[n++] = mgrepl_writer_key(keys[i], writer, MG_KEY_NO_KEY_UPDATE);
		keys[i] = mg_key_make(keys[i], MG_KEY_SHARE);
	}
	if (writer >= 0)
		n += mgrepl_value_keys_of_columns(keys + n);
	foreach(cell, tables)
	{
		const MgReadTable *table = lfirst(cell);
		int			first_writer = mgrepl_read_set_has_values(table) ? n_writers : MG_MEMBERS_MAX;
		mg_key		own = mg_key_make(table->own_hash, MG_KEY_KEY_SHARE);
		bool		sends_own_key = definitions && !mgrepl_reserved_by_others(&own, 1) &&
			!mgrepl_reserved_against_writers(table->relid);

		keys[n++] = mg_key_make(table->hash, table->truncated ? MG_KEY_NO_KEY_UPDATE : MG_KEY_SHARE);
		if (sends_own_key)
		{
			keys[n++] = own;
			keys[n++] = mgrepl_tree_writers_key(own, MG_KEY_KEY_SHARE);
		}
		if (!by_row || mgrepl_read_set_is_whole(table) || mgrepl_icu_keys_may_differ() ||
			!unique_keys_are_stable(table, sends_own_key))
			first_writer = 0;
		for (int i = first_writer; i < MG_MEMBERS_MAX; i++)
			keys[n++] = mgrepl_writer_key(table->hash, i, MG_KEY_SHARE);
	}
	if (by_row)
		n += mgrepl_read_set_keys(keys + n, n_writers);
	mg_keys_normalize(keys, &n);
	*result = keys;
	return n;
}

/* Sends them alone; ERROR 40001 if one is in the way.  Returns up to where that is certain, 0: another node has reserved one. */
static uint64
certify_keys(mg_key *keys, uint32 n)
{
	MgSlot	   *slot = mgrepl_my_slot();
	uint64		upto = 0;

	for (uint32 i = 0; i < n; i += KEYS_AT_ONCE)
	{
		uint64		trx_id = pg_atomic_fetch_add_u64(&mgrepl_shared->next_trx_id, 1);
		bool		strict = false;
		uint64		last_seen;
		uint64		seqno;

		if (mgrepl_reservation_exists())
			mgrepl_reservation_wait_to_ask();
		mgrepl_handover_wait_for_slot(slot);
		last_seen = mgrepl_serializable_seen(seen, &strict);
		mgrepl_handover_keys(slot, keys + i, Min(n - i, KEYS_AT_ONCE), strict ? MG_WS_STRICT : 0, trx_id, last_seen);
		slot->durability = MG_ENTRY_MEMORY;
		mgrepl_handover_submit(slot, NULL);
		seqno = mgrepl_handover_wait(slot, MG_UNTIL_VERDICT, MG_RESERVED_RETURNS);
		if (seqno == 0)
			return 0;
		(void) mgrepl_slot_shift(slot, MG_TRX_END);
		if (i == 0)
			upto = seqno;
	}
	return upto;
}

/* All that the transaction has read and written so far. */
static uint64
certify(void)
{
	mg_key	   *keys;
	uint32		n = collect_keys(&keys, true);
	uint64		upto = certify_keys(keys, n);

	if (upto == 0)
	{
		/* This node did not know of the reservation. */
		n = collect_keys(&keys, false);
		upto = certify_keys(keys, n);
	}
	return upto;
}

/*
 * Who has reserved something for a statement has waited for all that came before, and must not
 * fail because its snapshot is older.  So the tables are certified first, and the writeset
 * claims to have seen all up to there.
 */
void
mgrepl_serializable_capture(void)
{
	mg_key	   *keys;
	uint32		n;

	if (!counts())
		return;
	if (!has_begun())
		begin();				/* a NOTIFY needs no snapshot */
	if (!needs_certification())
	{
		seen = UINT64_MAX;
		return;
	}
	n = collect_keys(&keys, true);
	for (uint32 i = 0; i < n; i++)
		mgrepl_capture_key(keys[i]);
	pfree(keys);
	if (n == 0)
		seen = UINT64_MAX;
	else if (mgrepl_reservation_exists())
	{
		seen = certify();
		mgrepl_reservation_wait_committed(seen);
	}
}

void
mgrepl_serializable_certify_writeset(void)
{
	uint64		upto;

	if (!has_begun() || seen == UINT64_MAX)
		return;
	upto = certify_keys(mgrepl_open.keys, mgrepl_open.at.n_keys);
	if (upto == 0 && mgrepl_open.at.n_keys > 0)
		ereport(ERROR,
				(errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
				 errmsg("could not serialize access due to a concurrent transaction on another node"),
				 errhint("Retry the transaction."),
				 mgrepl_errfinal()));
	seen = Max(seen, upto);
	mgrepl_reservation_wait_committed(seen);
}

uint64
mgrepl_serializable_seen(uint64 committed, bool *strict)
{
	if (!has_begun())
		return committed;

	/* First this, and then whether one was lost: refuse_beside_lost looks the other way round. */
	pg_atomic_write_u64(&mgrepl_my_slot()->serializable, pg_atomic_read_u64(&mgrepl_shared->serializable_lost) + 1);
	pg_memory_barrier();
	if (mgrepl_orphans_strict(seen) || mgrepl_open_writer_must_be_strict())
		*strict = true;
	return Min(committed, seen);
}

void
mgrepl_serializable_not_sent(void)
{
	pg_atomic_write_u64(&mgrepl_my_slot()->serializable, 0);
}

void
mgrepl_serializable_confirm(void)
{
	if (mgrepl_serializable_has_read() && counts() && !mgrepl_dirty_reads && needs_certification())
		(void) certify();
}

void
mgrepl_serializable_forget(void)
{
	if (begun == InvalidLocalTransactionId && expected == InvalidLocalTransactionId)
		return;
	begun = expected = InvalidLocalTransactionId;
	mgrepl_open_writer_end();
	mgrepl_read_set_forget();
	pg_atomic_write_u64(&mgrepl_my_slot()->serializable, 0);
	mgrepl_seen_let_go(MgMyProcno());
}
