/*
 * pg/lock/held_locks.c - see held_locks.h.  held_stack.c keeps the record of the transaction.
 */
#include "postgres.h"

#include "access/parallel.h"
#include "access/xact.h"
#include "utils/hsearch.h"

#include "pg/condition/gate.h"
#include "pg/lock/batch_locks.h"
#include "pg/lock/batch_rows.h"
#include "pg/lock/escalate.h"
#include "pg/lock/held_locks.h"
#include "pg/lock/held_stack.h"
#include "pg/node/counters.h"
#include "pg/node/final_error.h"
#include "pg/node/lock_slots.h"
#include "pg/submit/read_index.h"
#include "pg/submit/reservation.h"
#include "pg/util/guc.h"
#include "pg/writeset/open_writeset.h"
#include "pg/writeset/ready.h"

typedef struct SessionLock
{
	MgLockName	name;
	uint32		depth;
} SessionLock;

static uint32 ahead_at = 0;		/* locks for rows not reached yet follow this mark ... */
static uint32 ahead_end = 0;	/* ... up to this one */
static bool is_ahead_released = false;
static uint64 commit_seqno = 0; /* see mgrepl_held_locks_note_commit() */
static HTAB *session_locks = NULL;

bool
mgrepl_held_locks_apply(void)
{
	return mgrepl_is_transparent() && !IsParallelWorker() && mgrepl_ddl_is_replicated_here();
}

static MgHeldKey *
enter_table(uint64 table)
{
	return mgrepl_held_enter((MgLockName) {table, MG_LOCK_TABLE, 0});
}

/* SHARE is the one mode that does not include all modes with lower numbers. */
static bool
covers(const MgHeldKey *key, mg_lock_mode mode)
{
	uint16		modes = key->modes;

	if (mode == MG_LOCK_ROW_EXCLUSIVE || mode == MG_LOCK_SHARE_UPDATE_EXCLUSIVE)
		modes &= ~(1 << MG_LOCK_SHARE);
	return modes >> mode != 0;
}

static void
forget_fence_if_free(void)
{
	if (mgrepl_held.n_fenced == 0 &&
		(session_locks == NULL || hash_get_num_entries(session_locks) == 0))
		mgrepl_lock_fence_forget();
}

static void
pop_to(uint32 mark)
{
	if (mark >= mgrepl_held_stack_mark())
		return;
	mgrepl_held_stack_pop(mark, commit_seqno);
	ahead_end = Min(ahead_end, mark);
	forget_fence_if_free();
}

/* ---- rows ---- */

/*
 * A transaction is a load of a table once it has locked this many rows there.  Smaller ones do not
 * test whether their rows are kept, because the leader counts each test as a use of the scope.
 */
#define LOAD_ROWS	16

static bool
needs_no_row_locks(const MgHeldKey *table)
{
	return table != NULL && (table->unguarded || mgrepl_held_at_least(table, MG_LOCK_EXCLUSIVE));
}

/* Returns false if a row is busy.  A probe, which has a mode of its own, does not escalate. */
static bool
add_wanted_row(MgLockList *list, const MgWantedRows *wanted, int i)
{
	mg_lock_op	lock = mgrepl_wanted_lock(wanted, i);

	if (wanted->mode == 0 && mgrepl_is_escalated(list->table->name.key, mg_lock_strength_of(&lock)))
		return true;
	if (wanted->mode == 0 && mgrepl_escalation_is_due(mgrepl_lock_list_rows(list)))
		return mgrepl_add_row_or_escalate(list, &wanted->rows[i], &lock);
	mgrepl_lock_list_add_row(list, &wanted->rows[i], &lock);
	return true;
}

static bool
hold_wanted(uint64 table, mg_lock_mode table_mode, const MgWantedRows *wanted)
{
	MgLockList	list;

	list.n = 0;
	list.table = enter_table(table);
	if (needs_no_row_locks(list.table))
		return true;
	if (!covers(list.table, table_mode))
		mgrepl_lock_list_add(&list, list.table, table_mode, true);
	for (int i = 0; i < wanted->n; i++)
	{
		if (mgrepl_batch_applies(list.table))
			return mgrepl_lock_list_request_rows(&list) && mgrepl_batch_hold(&list, wanted, i);
		if (!add_wanted_row(&list, wanted, i) ||
			(list.n == MG_LOCK_REQUEST_MAX && !mgrepl_lock_list_request_rows(&list)))
			return false;
	}
	return mgrepl_lock_list_request_rows(&list);
}

bool
mgrepl_hold_rows(uint64 table, mg_lock_mode mode, const mg_row_key *rows, int n, bool wait)
{
	return hold_wanted(table, mode, &(MgWantedRows) {
		.rows = rows,.n = n,.writes = mode == MG_LOCK_ROW_EXCLUSIVE,
		.flags = wait ? 0 : MG_LOCK_NOWAIT
	});
}

bool
mgrepl_holds_batch_lock(void)
{
	return mgrepl_held.has_batch_lock;
}

/* Returns the table's entry if it has a batch lock and is locked for writing, or NULL. */
static MgHeldKey *
written_by_batch(uint64 table)
{
	MgHeldKey  *held = mgrepl_held.has_batch_lock ? mgrepl_held_find_table(table) : NULL;

	return held != NULL && held->batch_mode != 0 && covers(held, MG_LOCK_ROW_EXCLUSIVE) ?
		held : NULL;
}

bool
mgrepl_hold_in_batch(uint64 table, const mg_row_key *rows, int n)
{
	MgHeldKey  *held = written_by_batch(table);

	return held != NULL &&
		mgrepl_batch_try(held, &(MgWantedRows) {.rows = rows,.n = n,.writes = true});
}

/*
 * Adds the rows whose tables are held in "mode".  Returns false if a full list was refused, or if
 * the transaction is too large for further locks of their own.  The regular request then decides.
 */
static bool
add_early(MgLockList *list, mg_lock_mode mode, const mg_row_key *rows, int n, uint8 flags)
{
	MgWantedRows wanted = {.rows = rows,.n = n,.writes = true,.flags = flags};

	for (int i = 0; i < n; i++)
	{
		mg_lock_op	lock = mgrepl_wanted_lock(&wanted, i);

		list->table = mgrepl_held_find_table(rows[i].table);
		if (list->table == NULL || !covers(list->table, mode) || needs_no_row_locks(list->table) ||
			mgrepl_is_escalated(rows[i].table, mg_lock_strength_of(&lock)))
			continue;
		if (mgrepl_batch_applies(list->table) || mgrepl_escalation_is_due((uint32) list->n))
			return false;
		mgrepl_lock_list_add_row(list, &rows[i], &lock);
		if (list->n == MG_LOCK_REQUEST_MAX &&
			mgrepl_lock_list_request(list) != MG_LOCK_RESULT_GRANTED)
			return false;
	}
	return true;
}

void
mgrepl_claim_rows(const mg_row_key *rows, int n)
{
	MgHeldKey  *batched;
	MgLockList	list;

	/* A claim would pass the escalation. */
	if (n == 0 || mgrepl_lock_meets_escalation(rows[0].table))
		return;
	batched = written_by_batch(rows[0].table);
	if (batched != NULL)
	{
		mgrepl_batch_claim(batched, &(MgWantedRows) {.rows = rows,.n = n,.writes = true});
		return;
	}
	list.n = 0;
	(void) add_early(&list, MG_LOCK_ROW_EXCLUSIVE, rows, n, MG_LOCK_IF_FREE);
	(void) mgrepl_lock_list_request(&list);
}

/* This is not PostgreSQL's order of locks, so to wait here could cause a deadlock. */
void
mgrepl_try_rows(const mg_row_key *rows, int n, const mg_row_key *referenced, int n_referenced)
{
	uint32		mark = mgrepl_held_stack_mark();
	MgLockList	list;
	bool		ok;

	for (int i = 0; i < n_referenced; i++)
		mgrepl_hold_table_if_free(referenced[i].table, MG_LOCK_ROW_SHARE);
	list.n = 0;
	ok = add_early(&list, MG_LOCK_ROW_EXCLUSIVE, rows, n, MG_LOCK_NOWAIT);
	ok = ok && add_early(&list, MG_LOCK_ROW_SHARE, referenced, n_referenced, MG_LOCK_NOWAIT);
	if (!ok || mgrepl_lock_list_request(&list) != MG_LOCK_RESULT_GRANTED)
		pop_to(mark);
	else
		mgrepl_count_shortcut(MG_COUNTER_SHORTCUT_REFERENCED_ROWS, 1);
}

/* Removes the entries of the rows that are not held, because a statement can try any number. */
static void
forget_unheld(const mg_row_key *rows, int n)
{
	for (int i = 0; i < n; i++)
		mgrepl_held_forget_row(&rows[i]);
}

/*
 * A row that the transaction holds in any mode is excluded.  The leader would take a session of
 * this node that waits for it as its holder.  A batch does not remember all of its rows.
 */
bool
mgrepl_row_is_candidate(const mg_row_key *row)
{
	const MgHeldKey *table = mgrepl_held_find_table(row->table);

	return table != NULL && covers(table, MG_LOCK_ROW_SHARE) && !needs_no_row_locks(table) &&
		!mgrepl_held_at_least(mgrepl_held_find(mgrepl_row_lock_name(row)), MG_LOCK_ACCESS_SHARE) &&
		!mgrepl_batch_applies(table) && mgrepl_held.n_escalations == 0 &&
		!mgrepl_escalation_is_due(0);
}

bool
mgrepl_row_is_kept(const mg_row_key *row)
{
	mg_lock_op	lock = {
		.kind = MG_LOCK_ROW,.mode = mg_lock_mode_of_row(row->key),.prefix = row->prefix,
		.key = mg_key_get_hash(row->key),.table = row->table
	};
	mg_seqno	after = 0;

	return mg_keeper_allows(mgrepl_keeper, &lock, &after, NULL);
}

bool
mgrepl_rows_of_load_are_kept(const mg_row_key *rows, int n)
{
	const MgHeldKey *table = n > 0 ? mgrepl_held_find_table(rows[0].table) : NULL;

	if (table == NULL || table->count < LOAD_ROWS || mgrepl_lock_meets_escalation(rows[0].table))
		return false;
	for (int i = 0; i < n; i++)
		if (!mgrepl_row_is_kept(&rows[i]))
			return false;
	return true;
}

bool
mgrepl_hold_first_free(const mg_row_key *rows, int n, uint64 seen, int *n_busy)
{
	MgLockResult result;
	MgLockList	list;
	int			position;

	list.n = 0;
	for (int i = 0; i < n; i++)
	{
		list.table = mgrepl_held_find_table(rows[i].table);
		mgrepl_lock_list_add(&list, mgrepl_held_enter(mgrepl_row_lock_name(&rows[i])),
							 mg_lock_mode_of_row(rows[i].key), false);
		list.locks[i].prefix = rows[i].prefix;
	}
	result = mgrepl_lock_list_choose(&list, seen, &position);
	forget_unheld(rows, n);
	*n_busy = mgrepl_lock_check_result(result, MG_LOCK_ROW) ? position : position + 1;
	return result == MG_LOCK_RESULT_GRANTED;
}

/* Takes the weakest lock on the values and releases it. */
static bool
probe_values(const mg_row_key *values, int n, bool wait)
{
	uint32		mark = mgrepl_held_stack_mark();
	MgWantedRows wanted = {
		.rows = values,.n = n,.mode = MG_LOCK_ACCESS_SHARE,.flags = wait ? 0 : MG_LOCK_NOWAIT
	};
	bool		are_free = hold_wanted(values[0].table, MG_LOCK_ROW_SHARE, &wanted);

	mgrepl_held_rows_release(mark);
	forget_unheld(values, n);
	return are_free;
}

/* Each wait is for one value, because its holder may go on to free the others. */
void
mgrepl_await_values(const mg_row_key *values, int n)
{
	if (n > 1 && n < MG_LOCK_REQUEST_MAX && probe_values(values, n, false))
		return;
	for (int i = 0; i < n; i++)
		(void) probe_values(&values[i], 1, true);
}

bool
mgrepl_holds_value(const mg_row_key *value)
{
	MgBatchRow	row = {mg_key_get_hash(value->key), MG_LOCK_ACCESS_EXCLUSIVE};
	uint32		position;

	return mgrepl_batch_rows_find(row, &position) ||
		mgrepl_held_at_least(mgrepl_held_find(mgrepl_row_lock_name(value)), row.mode) ||
		mgrepl_is_escalated(value->table, 1 << row.mode);
}

/* ---- tables and advisory keys ---- */

bool
mgrepl_hold_lock(mg_lock_kind kind, uint64 key, mg_lock_mode mode, bool wait)
{
	MgHeldKey  *held = mgrepl_held_enter((MgLockName) {key, kind, 0});
	MgLockList	list;

	mgrepl_lock_fence_check();
	if (covers(held, mode))
		return true;
	list.n = 0;
	list.table = kind == MG_LOCK_TABLE ? held : NULL;
	mgrepl_lock_list_add(&list, held, mode, wait);
	return mgrepl_lock_check_result(mgrepl_lock_list_request(&list), kind);
}

static void
add_strong_lock(MgLockList *list, uint64 table, mg_lock_mode mode, bool wait)
{
	MG_ASSERT(mode > MG_LOCK_ROW_EXCLUSIVE);
	mgrepl_lock_fence_check();
	list->table = enter_table(table);
	if (!covers(list->table, mode))
		mgrepl_lock_list_add(list, list->table, mode, wait);
}

void
mgrepl_hold_tables(const uint64 *tables, int n, mg_lock_mode mode)
{
	MgLockList	list;

	list.n = 0;
	for (int i = 0; i < n; i++)
	{
		add_strong_lock(&list, tables[i], mode, true);
		if (list.n == MG_LOCK_REQUEST_MAX || i == n - 1)
			(void) mgrepl_lock_check_result(mgrepl_lock_list_request(&list), MG_LOCK_TABLE);
	}
}

void
mgrepl_hold_table_if_free(uint64 table, mg_lock_mode mode)
{
	MgLockList	list;

	list.n = 0;
	list.table = enter_table(table);
	if (covers(list.table, mode))
		return;
	mgrepl_lock_list_add(&list, list.table, mode, false);
	list.locks[0].flags = MG_LOCK_IF_FREE;
	(void) mgrepl_lock_list_request(&list);
}

bool
mgrepl_holds_table(uint64 table, mg_lock_mode mode)
{
	const MgHeldKey *held = mgrepl_held_find_table(table);

	return held != NULL && covers(held, mode);
}

bool
mgrepl_await_table(uint64 table, mg_lock_mode mode, bool wait)
{
	uint32		mark = mgrepl_held_stack_mark();
	bool		granted = mgrepl_hold_lock(MG_LOCK_TABLE, table, mode, wait);

	pop_to(mark);
	return granted;
}

void
mgrepl_await_lockers(uint64 table, mg_lock_mode mode)
{
	mg_lock_op	barrier = {.kind = MG_LOCK_TABLE,.mode = mode,
	.flags = MG_LOCK_BARRIER,.key = table,.table = table};
	MgLockResult result = mgrepl_lock_request(&barrier, 1);

	if (result == MG_LOCK_RESULT_GRANTED)
		mgrepl_lock_release_from(barrier.tag, 0);
	(void) mgrepl_lock_check_result(result, MG_LOCK_TABLE);
}

bool
mgrepl_holds_all_rows(uint64 table)
{
	return needs_no_row_locks(mgrepl_held_find_table(table));
}

/* ---- lost locks ---- */

static bool
has_lost_locks(void)
{
	return mgrepl_held.restarts != pg_atomic_read_u32(&mgrepl_lock_shared->restarts);
}

static void
raise_lost_locks(void)
{
	ereport(ERROR,
			(errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
			 errmsg("could not serialize access: the transaction has lost its locks"),
			 errdetail("This node has stalled, or has lost contact with the cluster."),
			 errhint("Retry the transaction."),
			 mgrepl_errfinal()));
}

void
mgrepl_held_locks_note_explicit(void)
{
	if (mgrepl_held.n_locks == 0 || mgrepl_held_locks_are_explicit())
		return;
	if (!mgrepl_held_stack_guards())
		mgrepl_held.restarts = mgrepl_lock_granted_in;
	mgrepl_held.explicit_by = GetCurrentSubTransactionId();
}

bool
mgrepl_held_locks_are_explicit(void)
{
	return mgrepl_held.explicit_by != InvalidSubTransactionId;
}

void
mgrepl_held_locks_check_explicit(void)
{
	if (mgrepl_held_locks_are_explicit() && has_lost_locks())
		raise_lost_locks();
}

void
mgrepl_held_locks_confirm(void)
{
	if (mgrepl_held_locks_are_explicit() &&
		(mgrepl_read_index_await_vetoes(!mgrepl_sync_wait) != MG_READ_CURRENT || has_lost_locks()))
		raise_lost_locks();
}

/* Certification protects the rows that a transaction has written. */
void
mgrepl_held_locks_check(void)
{
	mgrepl_lock_fence_check();
	if (!mgrepl_held_stack_guards())
		return;
	mgrepl_node_require(MG_SERVE_FURTHER_WRITES);
	if (has_lost_locks() && (mgrepl_held_locks_are_explicit() || !mgrepl_capture_pending()))
		raise_lost_locks();
}

/* ---- the keys of DDL ---- */

/* No row's key has the lowest bit set. */
static void
add_definition(MgLockList *list, mg_key wanted, bool wait)
{
	MgHeldKey  *key = mgrepl_held_enter((MgLockName) {mg_key_get_hash(wanted) | 1, MG_LOCK_ROW, 0});

	if (mgrepl_held_at_least(key, mg_lock_mode_of_row(wanted)))
		return;
	list->table = enter_table(MG_LOCK_DEFINITIONS);
	mgrepl_lock_list_add(list, key, mg_lock_mode_of_row(wanted), wait);
}

/* Sends the request with the time limit of DDL.  Raises the error for a deadlock. */
static MgLockResult
request_for_ddl(MgLockList *list)
{
	volatile MgLockResult result = MG_LOCK_RESULT_GRANTED;

	if (list->n == 0)
		return result;
	mgrepl_lock_wait_limit_ms = mgrepl_ddl_wait_limit_ms();
	PG_TRY();
	{
		result = mgrepl_lock_list_request(list);
	}
	PG_FINALLY();
	{
		mgrepl_lock_wait_limit_ms = 0;
	}
	PG_END_TRY();
	(void) mgrepl_lock_check_result(result, MG_LOCK_ROW);
	return result;
}

bool
mgrepl_hold_definitions(const mg_key *wanted, uint32 n, bool wait)
{
	uint32		mark = mgrepl_held_stack_mark();
	MgLockList	list;

	list.n = 0;
	for (uint32 i = 0; i < n; i++)
	{
		add_definition(&list, wanted[i], wait);
		if ((list.n == MG_LOCK_REQUEST_MAX || i == n - 1) &&
			request_for_ddl(&list) == MG_LOCK_RESULT_BUSY)
		{
			pop_to(mark);
			return false;
		}
	}
	return true;
}

bool
mgrepl_hold_for_ddl(MgDdlLocks *locks)
{
	MgLockList	list;

	if (locks->n_tables + locks->n_keys > MG_LOCK_REQUEST_MAX)
		return false;
	list.n = 0;
	for (int i = 0; i < locks->n_tables; i++)
		add_strong_lock(&list, locks->tables[i], locks->modes[i], locks->waits_for_tables);
	locks->keys_mark = mgrepl_held_stack_mark() + list.n;
	for (uint32 i = 0; i < locks->n_keys; i++)
		add_definition(&list, locks->keys[i], false);
	return request_for_ddl(&list) == MG_LOCK_RESULT_GRANTED;
}

/* A shared key would lead to further holders, for which the caller need not wait. */
void
mgrepl_await_reserver(mg_key reserved)
{
	mg_key_strength strength = mg_key_get_strength(reserved);
	mg_key		key = mg_key_make(reserved,
								  strength == MG_KEY_UPDATE ? MG_KEY_KEY_SHARE : MG_KEY_SHARE);
	uint32		mark = mgrepl_held_stack_mark();

	if (strength >= MG_KEY_NO_KEY_UPDATE && mgrepl_held_locks_apply() &&
		mgrepl_hold_definitions(&key, 1, true))
		pop_to(mark);
}

List *
mgrepl_held_advisory_locks(void)
{
	return mgrepl_held_stack_advisory_locks();
}

/* ---- releasing ---- */

uint32
mgrepl_held_locks_mark(void)
{
	return mgrepl_held_stack_mark();
}

void
mgrepl_held_rows_release(uint32 mark)
{
	pop_to(mgrepl_held_stack_rows_from(mark));
}

void
mgrepl_held_locks_release_to(uint32 mark)
{
	pop_to(mark);
}

void
mgrepl_held_table_follows(Oid relid)
{
	mgrepl_held_stack_follow(relid);
}

void
mgrepl_held_table_unlocked(Oid relid)
{
	pop_to(mgrepl_held_stack_unfollowed(relid));
}

void
mgrepl_held_ahead_from(uint32 mark)
{
	ahead_at = mark;
	ahead_end = mgrepl_held_stack_mark();
	is_ahead_released = false;
}

bool
mgrepl_held_ahead_reach(mg_key row)
{
	uint32		mark;

	if (ahead_at >= ahead_end || !mgrepl_held_stack_find_row(row, ahead_at, ahead_end, &mark))
		return false;
	ahead_at = mark;
	return mgrepl_held_stack_mark() == ahead_end && ahead_at + 1 < ahead_end;
}

void
mgrepl_held_ahead_release(void)
{
	mgrepl_held_rows_release(ahead_at + 1);
	is_ahead_released = true;
}

bool
mgrepl_held_ahead_is_released(void)
{
	return is_ahead_released;
}

void
mgrepl_held_locks_roll_back(SubTransactionId from)
{
	if (mgrepl_held.explicit_by >= from)
		mgrepl_held.explicit_by = InvalidSubTransactionId;
	pop_to(mgrepl_held_stack_since(from));
}

void
mgrepl_held_locks_note_commit(uint64 seqno)
{
	commit_seqno = seqno;
}

void
mgrepl_held_locks_release(void)
{
	mgrepl_held_stack_end(commit_seqno);
	mgrepl_escalation_forget();
	forget_fence_if_free();
	commit_seqno = 0;
	ahead_end = 0;
}

/* ---- session locks ---- */

static SessionLock *
enter_session_lock(MgLockName name)
{
	SessionLock *held;
	bool		found;

	if (session_locks == NULL)
	{
		HASHCTL		ctl = {.keysize = sizeof(MgLockName),.entrysize = sizeof(SessionLock)};

		session_locks = hash_create("mgrepl session locks", 64, &ctl, HASH_ELEM | HASH_BLOBS);
	}
	held = hash_search(session_locks, &name, HASH_ENTER, &found);
	if (!found)
		held->depth = 0;
	return held;
}

static void
remove_session_lock(const SessionLock *held)
{
	(void) hash_search(session_locks, &held->name, HASH_REMOVE, NULL);
	forget_fence_if_free();
}

bool
mgrepl_hold_session_lock(mg_lock_kind kind, uint64 key, mg_lock_mode mode, bool wait)
{
	mg_lock_op	lock = {.kind = kind,.mode = mode,.key = key};
	SessionLock *held = enter_session_lock((MgLockName) {key, kind, mode});
	volatile bool granted = held->depth > 0;

	lock.flags = MG_LOCK_SESSION | (wait ? 0 : MG_LOCK_NOWAIT);
	mgrepl_lock_fence_check();
	PG_TRY();
	{
		granted = granted || mgrepl_lock_check_result(mgrepl_lock_request(&lock, 1), kind);
	}
	PG_FINALLY();
	{
		if (granted)
			held->depth++;
		else
			remove_session_lock(held);
	}
	PG_END_TRY();
	return granted;
}

static void
release_session_lock(const SessionLock *held)
{
	mgrepl_lock_release_session(&(mg_lock_op) {
		.kind = held->name.kind,.mode = held->name.mode,.key = held->name.key
	});
	remove_session_lock(held);
}

void
mgrepl_drop_session_lock(mg_lock_kind kind, uint64 key, mg_lock_mode mode)
{
	MgLockName	name = {key, kind, mode};
	SessionLock *held = session_locks != NULL ?
		hash_search(session_locks, &name, HASH_FIND, NULL) : NULL;

	if (held != NULL && held->depth > 1)
		held->depth--;
	else if (held != NULL)
		release_session_lock(held);
}

void
mgrepl_drop_session_locks(void)
{
	HASH_SEQ_STATUS status;
	const SessionLock *held;

	if (session_locks == NULL)
		return;
	hash_seq_init(&status, session_locks);
	while ((held = hash_seq_search(&status)) != NULL)
		release_session_lock(held);
}
