/*
 * pg/lock/lock_request.c - see lock_request.h.
 */
#include "postgres.h"

#include "catalog/pg_database.h"
#include "miscadmin.h"
#include "storage/ipc.h"
#include "storage/lmgr.h"
#include "utils/timestamp.h"

#include "host/os/clock.h"
#include "pg/conflict/local_waits.h"
#include "pg/conflict/lock_wait.h"
#include "pg/conflict/lock_watch.h"
#include "pg/conflict/prepared_advisory.h"
#include "pg/conflict/readers.h"
#include "pg/lock/lock_request.h"
#include "pg/node/counters.h"
#include "pg/node/error.h"
#include "pg/node/lock_slots.h"
#include "pg/node/order.h"
#include "pg/node/slot.h"
#include "pg/node/upgrade.h"
#include "pg/patch/error_fields.h"
#include "pg/submit/reservation.h"
#include "pg/submit/wait.h"
#include "pg/util/compat.h"
#include "pg/util/guc.h"
#include "pg/util/work_pool.h"
#include "pg/writeset/ready.h"

#define CHECK_MS		100		/* nobody wakes a session for a change of the node's state */
#define LEASE_CHECK_MS	2
#define ASK_AGAIN_MS	1000
#define TRY_MIN_MS		1000
#define WAIT_FLAGS		(MG_WAIT_YIELDS | MG_WAIT_NEEDS_WRITES | MG_WAIT_NEEDS_PROGRESS)
#define LIST_SUBID		3		/* in the tag of a local lock; pg/writeset/ready.c uses 1 and 2 */

int			mgrepl_lock_wait_limit_ms = 0;
uint32		mgrepl_lock_granted_in = 0;
uint64		mgrepl_lock_round_trips = 0;
const LOCALLOCKTAG *mgrepl_lock_provisional = NULL;

static MgLockSlot *slot = NULL;
static uint32 database = 0;		/* its number, for mgrepl.locks */
static bool is_fenced = false;
static uint64 deadlock_tag = 0; /* of the last request that was a victim */

/* ---- the slot ---- */

/*
 * What the provider has not taken is withdrawn, except claims that protect an abandoned commit.
 * Merged releases name no commit, because their locks have not ended together.
 */
static void
release(uint64 tag, uint8 flags, uint64 commit)
{
	mg_lock_op	op = {
		.type = MG_LOCK_RELEASE,.flags = flags,.slot = MgMyProcno(),.tag = tag,.key = commit
	};
	mg_lock_op *last;
	bool		protects;
	bool		tells;

	SpinLockAcquire(&slot->mutex);
	protects = slot->n > 0 && slot->ops[0].type == MG_LOCK_CLAIM &&
		mgrepl_slot_state(mgrepl_slot(MgMyProcno())) == MG_TRX_ABANDONED;
	while (!protects && slot->n > 0 && mg_lock_op_is_lock(&slot->ops[slot->n - 1]) &&
		   mg_lock_op_ends(&op, &slot->ops[slot->n - 1]))
		slot->n--;
	last = slot->n > 0 ? &slot->ops[slot->n - 1] : NULL;
	tells = slot->taken_tag >= tag ||
		(last != NULL && (!mg_lock_op_is_lock(last) || last->tag >= tag));
	if (tells && last != NULL && last->type == MG_LOCK_RELEASE &&
		(last->flags == flags || (last->tag <= 1 && last->flags == MG_LOCK_SESSION)))
	{
		last->tag = Min(last->tag, tag);
		last->key = 0;
	}
	else if (tells)
		slot->ops[slot->n++] = op;
	SpinLockRelease(&slot->mutex);
	if (tells)
		mgrepl_lock_slot_notify_soon();
}

static void
release_at_exit(int code, Datum arg)
{
	slot->waits_since = 0;
	mgrepl_lock_wait_hide();
	release(1, MG_LOCK_SESSION, 0);
	mgrepl_lock_fence_forget();
}

static void
attach(void)
{
	if (slot != NULL)
		return;
	on_shmem_exit(release_at_exit, 0);
	database = mgrepl_database_number();
	slot = &mgrepl_lock_slots[MgMyProcno()];
	pg_atomic_write_u32(&mgrepl_lock_shared->used, 1);
}

/*
 * Returns the deadline of a wait for a lock that began at "since_us", which is 0 for other waits.
 * Raises an error if it has passed.
 */
static int64
check_deadline(int64 since_us)
{
	int			limit_ms = mgrepl_reservation_lock_timeout();
	bool		is_ddl_limit = mgrepl_lock_wait_limit_ms > 0 &&
		(limit_ms == 0 || mgrepl_lock_wait_limit_ms <= limit_ms);
	int64		limit_us = (is_ddl_limit ? mgrepl_lock_wait_limit_ms : limit_ms) * INT64CONST(1000);

	if (since_us == 0 || limit_us == 0)
		return MG_NO_DEADLINE;
	if (!mgrepl_deadline_passed(since_us + limit_us))
		return since_us + limit_us;
	if (is_ddl_limit)
		ereport(ERROR,
				(errcode(ERRCODE_LOCK_NOT_AVAILABLE),
				 errmsg("canceling statement because a table is in use on another node"),
				 errdetail("The statement has waited for mgrepl.ddl_wait_timeout."),
				 errhint("mgrepl.locks shows the sessions that hold the table.")));
	ereport(ERROR,
			(errcode(ERRCODE_LOCK_NOT_AVAILABLE),
			 errmsg("canceling statement due to lock timeout")));
	pg_unreachable();
}

static void
sleep_for(long timeout_ms, int64 since_us)
{
	int64		deadline_us = check_deadline(since_us);
	int64		wake_us = mgrepl_deadline(timeout_ms);

	mgrepl_wait_latch(Min(deadline_us, wake_us), mgrepl_lock_wait_event(MG_WAIT_LOCK), WAIT_FLAGS);
}

void
mgrepl_lock_await_provider(void)
{
	mgrepl_lock_slot_notify();
	sleep_for(CHECK_MS, 0);
}

/* Returns with the slot's mutex held. */
static void
make_room(int n)
{
	for (;;)
	{
		SpinLockAcquire(&slot->mutex);
		if (slot->n + n <= MG_LOCK_SLOT_OPS - MG_LOCK_SLOT_RESERVE)
			return;
		SpinLockRelease(&slot->mutex);
		mgrepl_lock_await_provider();
	}
}

static void
send_op(mg_lock_op op)
{
	op.slot = MgMyProcno();
	make_room(1);
	slot->ops[slot->n++] = op;
	SpinLockRelease(&slot->mutex);
	mgrepl_lock_slot_notify();
}

/* ---- requests ---- */

static MgStrongLocks *
strong_of(uint64 table)
{
	return &mgrepl_lock_shared->tables[mg_table_index(table)];
}

bool
mgrepl_lock_any_strong(void)
{
	bool		any = pg_atomic_read_u32(&mgrepl_lock_shared->n_strong) != 0;

	pg_read_barrier();
	return any || mgrepl_order_committed() < pg_atomic_read_u64(&mgrepl_lock_shared->strong_after);
}

bool
mgrepl_lock_meets_strong(uint64 table, mg_lock_mode mode)
{
	MgStrongLocks *state = strong_of(table);
	bool		meets = (pg_atomic_read_u32(&state->strong_modes) & mg_lock_conflicts(mode)) != 0;

	pg_read_barrier();
	return meets || mgrepl_order_committed() < pg_atomic_read_u64(&state->strong_after);
}

bool
mgrepl_lock_meets_escalation(uint64 table)
{
	return (pg_atomic_read_u32(&strong_of(table)->strong_modes) & MG_ROWS_ESCALATED) != 0;
}

/*
 * Returns true if these locks can be claimed without a request, and then counts them.  A table lock
 * can only be the first.
 */
static bool
may_claim(const mg_lock_op *locks, int n, uint64 *after)
{
	MgStrongLocks *state = strong_of(locks[0].table);
	int			n_kept[MG_SCOPE_LEVELS] = {0};

	if (mg_lock_is_fenced(locks[0].kind) || mg_lock_is_strong(&locks[0]) ||
		locks[0].kind == MG_LOCK_BATCH || locks[0].type == MG_LOCK_CHOOSE ||
		(locks[0].flags & MG_LOCK_BARRIER) != 0 ||
		(locks[0].kind == MG_LOCK_TABLE &&
		 (pg_atomic_read_u32(&state->strong_modes) & mg_lock_conflicts(locks[0].mode)) != 0))
		return false;
	pg_read_barrier();
	*after = pg_atomic_read_u64(&state->strong_after);
	for (int i = locks[0].kind == MG_LOCK_TABLE; i < n; i++)
	{
		mg_scope_level level;

		if (mgrepl_lock_meets_escalation(locks[i].table) ||
			!mgrepl_lock_is_kept(&locks[i], after, &level))
			return false;
		pg_read_barrier();
		*after = Max(*after, pg_atomic_read_u64(&strong_of(locks[i].table)->strong_after));
		n_kept[level]++;
	}
	mgrepl_count_shortcut(MG_COUNTER_SHORTCUT_WEAK_TABLE_LOCK, locks[0].kind == MG_LOCK_TABLE);
	mgrepl_count_shortcut(MG_COUNTER_SHORTCUT_KEPT_TABLE, n_kept[MG_SCOPE_TABLE]);
	mgrepl_count_shortcut(MG_COUNTER_SHORTCUT_KEPT_PREFIX, n_kept[MG_SCOPE_PREFIX]);
	mgrepl_count_shortcut(MG_COUNTER_SHORTCUT_KEPT_ROW, n_kept[MG_SCOPE_ROW]);
	return true;
}

static void
append(mg_lock_op *lock, mg_lock_op_type type)
{
	if (lock->type != MG_LOCK_CHOOSE)
		lock->type = type;
	lock->slot = MgMyProcno();
	lock->pid = MyProc->lockGroupLeader != NULL ? MyProc->lockGroupLeader->pid : MyProcPid;
	lock->value = database;
	lock->tag = ++slot->last_tag;
	slot->ops[slot->n] = *lock;
	slot->ops[slot->n++].flags &= ~MG_LOCK_IF_FREE;
}

static bool
claim_if_free(mg_lock_op *lock)
{
	bool		is_free;

	mgrepl_lock_granted_in = pg_atomic_read_u32(&mgrepl_lock_shared->restarts);
	SpinLockAcquire(&slot->mutex);
	is_free = slot->n < MG_LOCK_SLOT_OPS - MG_LOCK_SLOT_RESERVE &&
		!mgrepl_lock_meets_strong(lock->table, lock->mode);
	if (is_free)
		append(lock, MG_LOCK_CLAIM);
	SpinLockRelease(&slot->mutex);
	mgrepl_count_shortcut(MG_COUNTER_SHORTCUT_WEAK_TABLE_LOCK, is_free);
	return is_free;
}

/*
 * Appends some locks of a request to the slot.  They are claimed if that is possible and "claims"
 * says that the earlier ones were.  Returns true in that case.
 */
static bool
post_piece(mg_lock_op *locks, int n, bool claims, bool is_last, uint64 *after)
{
	bool		is_free = (locks[0].flags & MG_LOCK_IF_FREE) != 0;
	bool		is_filling;
	uint64		kept_after = 0;

	make_room(n);
	claims = claims && may_claim(locks, n, &kept_after);
	if (claims)
		*after = Max(*after, kept_after);
	for (int i = 0; i < n; i++)
	{
		if (claims && locks[i].kind == MG_LOCK_ROW)
			locks[i].flags &= ~MG_LOCK_NEW;
		append(&locks[i], claims || is_free ? MG_LOCK_CLAIM : MG_LOCK_ACQUIRE);
	}
	if (is_last)
		slot->ops[slot->n - 1].flags |= MG_LOCK_LAST;
	is_filling = slot->n >= MG_LOCK_SLOT_PIECE && slot->n - n < MG_LOCK_SLOT_PIECE;
	SpinLockRelease(&slot->mutex);

	/* The provider empties the slot while the session goes on, so that a batch need not wait. */
	if (is_filling)
		mgrepl_lock_slot_notify();
	else if (is_free && !claims)
		mgrepl_lock_slot_notify_soon();
	return claims || is_free;
}

/* The wait for room can be canceled, so the pieces that were posted must then be withdrawn. */
static bool
post_pieces(mg_lock_op *locks, int n, uint64 *after)
{
	uint64		first_tag = slot->last_tag + 1;
	volatile bool claims = true;

	PG_TRY();
	{
		for (int i = 0; i < n; i += MG_LOCK_SLOT_PIECE)
			claims = post_piece(locks + i, Min(n - i, MG_LOCK_SLOT_PIECE), claims,
								n - i <= MG_LOCK_SLOT_PIECE, after);
	}
	PG_CATCH();
	{
		release(first_tag, 0, 0);
		PG_RE_THROW();
	}
	PG_END_TRY();
	return claims;
}

/* Returns true if the locks needed no request. */
static bool
post(mg_lock_op *locks, int n, uint64 *after)
{
	*after = 0;
	if (n <= MG_LOCK_SLOT_PIECE ? post_piece(locks, n, true, true, after) :
		post_pieces(locks, n, after))
		return true;
	mgrepl_lock_round_trips++;
	mgrepl_count(MG_COUNTER_LOCK_REQUESTS, 1);
	mgrepl_lock_slot_notify();
	return false;
}

/* mgrepl's workers carry out the steps of other nodes' DDL. */
static bool
runs_ddl(int procno)
{
	return pg_atomic_read_u64(&mgrepl_slot(procno)->reserved_at) != 0 ||
		mgrepl_is_system_worker(mgrepl_proc(procno)->pid);
}

static void
ask_for_deadlock_check(void)
{
	List	   *blocked = mgrepl_local_waiters(NULL);
	List	   *hard = blocked != NIL && mgrepl_lock_provisional != NULL ?
		mgrepl_local_waiters(mgrepl_lock_provisional) : list_copy(blocked);
	bool		delays_ddl = mgrepl_reservation_exists();
	ListCell   *cell;

	if (blocked != NIL)
		mgrepl_local_admit_upgrades();
	foreach(cell, blocked)
	{
		uint8		flags = list_member_int(hard, lfirst_int(cell)) ? 0 : MG_LOCK_SOFT;

		send_op((mg_lock_op) {.type = MG_LOCK_BLOCKS,.flags = flags,.value = lfirst_int(cell)});
		delays_ddl = delays_ddl || runs_ddl(lfirst_int(cell));
	}
	send_op((mg_lock_op) {.type = MG_LOCK_CHECK,.value = delays_ddl});
	list_free(hard);
	list_free(blocked);
}

typedef struct Request
{
	mg_lock_op *locks;
	int			n;
	int64		since_us;		/* for lock_timeout; 0 if the request waits for nobody */
	int64		busy_us;		/* a deadline after which the request gives up */
	uint32		restarts;
	uint64		after;
	uint64		generation;
	MgLockResult result;
	mg_lock_op	answer;			/* all zeros until it has arrived */
} Request;

/*
 * The "try" functions must return even if no leader answers, or this node lags.  An escalation
 * waits for rows that the statement may not need, so lock_timeout only ends the attempt.
 */
static int64
busy_deadline(const mg_lock_op *lock)
{
	if (mg_lock_is_escalation(lock) && (lock->flags & MG_LOCK_NOWAIT) == 0)
		return mgrepl_deadline(LockTimeout);
	return mg_lock_is_fenced(lock->kind) && (lock->flags & MG_LOCK_NOWAIT) != 0 ?
		mgrepl_deadline(Max(mgrepl_suspect_timeout_ms, TRY_MIN_MS)) : MG_NO_DEADLINE;
}

static bool
gives_up(Request *request)
{
	if (!mgrepl_deadline_passed(request->busy_us))
		return false;
	request->result = mg_lock_is_escalation(request->locks) ?
		MG_LOCK_RESULT_TIMED_OUT : MG_LOCK_RESULT_BUSY;
	return true;
}

/*
 * Notes what a grant says besides its seqno.  In a table or prefix that another node keeps, the
 * leader would refuse an unlocked statement, so this node's statements lock first there.
 */
static void
take_grant(Request *request, const mg_lock_op *grant)
{
	const mg_lock_op *last = &request->locks[request->n - 1];

	request->after = Max(request->after, grant->value);
	if (last->kind != MG_LOCK_ROW)
		return;
	if (grant->key != 0)
		pg_atomic_write_u64(mgrepl_lock_hot_since(grant->key), GetCurrentTimestamp());
	for (int level = 0; grant->key == 0 && level < MG_SCOPE_ROW; level++)
	{
		mg_key_strength strength = mg_mark_strength_of_lock(last);
		mg_key		mark = mg_scope_mark(mg_scope_name(last, level), strength);
		pg_atomic_uint64 *since = mgrepl_lock_hot_since(mark);

		if (pg_atomic_read_u64(since) != 0)
			pg_atomic_write_u64(since, 0);
	}
}

/*
 * Starts lock_timeout if the request can wait for another transaction.  A row waits for an
 * escalation even with NOWAIT, and this node may learn of that only after sending the request.
 */
static void
start_timeout(Request *request)
{
	for (int i = 0; i < request->n && request->since_us == 0; i++)
	{
		const mg_lock_op *lock = &request->locks[i];

		if (((lock->flags & MG_LOCK_NOWAIT) == 0 && !mg_lock_is_escalation(lock)) ||
			(lock->kind == MG_LOCK_ROW && mgrepl_lock_meets_escalation(lock->table)))
			request->since_us = mg_clock_monotonic_us();
	}
}

/* Returns false if the request has been lost. */
static bool
wait_for_answer(Request *request)
{
	uint64		tag = request->locks[request->n - 1].tag;
	MgLockWatch watch = {.request_tag = tag,.start_us = mg_clock_monotonic_us()};
	int64		check_us = watch.start_us + DeadlockTimeout * INT64CONST(1000);
	mg_lock_op	question;
	mg_lock_op	answer;

	for (;;)
	{
		int64		now_us = mg_clock_monotonic_us();

		SpinLockAcquire(&slot->mutex);
		answer = slot->answer;
		request->generation = slot->answer_generation;
		SpinLockRelease(&slot->mutex);

		/* After a restart, an answer may cover only the last pieces of the request. */
		if (pg_atomic_read_u32(&mgrepl_lock_shared->restarts) != request->restarts)
			return false;
		if (answer.tag == tag)
			break;
		if (gives_up(request))
			return false;
		start_timeout(request);
		if (request->since_us != 0 && request->locks[0].type != MG_LOCK_VERIFY &&
			mgrepl_lock_watch(&watch, now_us, &question))
			send_op(question);
		if (now_us >= check_us)
		{
			ask_for_deadlock_check();
			check_us = now_us + Max(DeadlockTimeout, CHECK_MS) * INT64CONST(1000);
		}
		else
			sleep_for(Min(CHECK_MS, (long) (check_us - now_us) / 1000 + 1), request->since_us);
	}
	mgrepl_lock_watch_end(&watch, answer.type == MG_LOCK_GRANT);
	request->answer = answer;
	if (answer.type == MG_LOCK_GRANT)
		take_grant(request, &answer);
	else if (answer.value == MG_LOCK_FULL)
		request->result = MG_LOCK_RESULT_FULL;
	else if (answer.value == MG_LOCK_YIELD || answer.value == MG_LOCK_BUSY)
		request->result = MG_LOCK_RESULT_BUSY;
	else
	{
		request->result = MG_LOCK_RESULT_DEADLOCK;
		deadlock_tag = tag;
	}
	return true;
}

/*
 * A grant can name a writeset that a new leader has dropped (core/lock/locks.h).  An idle
 * cluster never reaches that seqno.  Returns false if the locks should be requested again.
 */
static bool
wait_for_commits(Request *request)
{
	while (mgrepl_order_committed() < request->after && !gives_up(request))
	{
		int64		deadline_us = check_deadline(request->since_us);
		int64		idle_us = mgrepl_deadline(ASK_AGAIN_MS);
		uint64		committed = mgrepl_order_committed();

		if (!mgrepl_wait(MG_REACHED_COMMITTED_HERE, request->after,
						 Min(deadline_us, Min(idle_us, request->busy_us)),
						 MG_WAIT_LOCK, WAIT_FLAGS) &&
			mgrepl_deadline_passed(idle_us) && mgrepl_order_published() == committed)
			return false;
	}
	return true;
}

static void
abandon(const Request *request)
{
	release(request->locks[0].tag, request->locks[0].flags & MG_LOCK_SESSION, 0);
}

/* The last holder may have been on this node, and have abandoned a commit (core/trx.h). */
static void
wait_for_orphans(Request *request)
{
	while (pg_atomic_read_u32(&mgrepl_shared->orphans_in_flight) != 0 && !gives_up(request))
		sleep_for(LEASE_CHECK_MS, request->since_us);
	pg_read_barrier();
	request->after = Max(request->after, pg_atomic_read_u64(&mgrepl_shared->orphans_upto));
}

/* Separate from its caller, so that no variable is modified inside PG_TRY. */
static bool
complete(Request *request, bool claims)
{
	if (!claims && !wait_for_answer(request))
		return false;
	if (request->result != MG_LOCK_RESULT_GRANTED)
		return true;
	if (mg_lock_is_fenced(request->locks[0].kind))
		wait_for_orphans(request);
	if (!wait_for_commits(request) ||
		pg_atomic_read_u32(&mgrepl_lock_shared->restarts) != request->restarts)
		return false;
	if (mg_lock_is_fenced(request->locks[0].kind) && !mgrepl_prepared_advisory_wait(request->locks))
		request->result = MG_LOCK_RESULT_BUSY;
	return true;
}

static void
end_wait(int64 start_us)
{
	mgrepl_readers_wait_end();
	mgrepl_lock_wait_hide();
	slot->waits_since = 0;
	mgrepl_count(MG_COUNTER_TIME_LOCK_US, mg_clock_monotonic_us() - start_us);
}

static bool
complete_or_abandon(Request *request, bool claims)
{
	volatile bool answered = false;
	int64		start_us = mg_clock_monotonic_us();

	mgrepl_count(MG_COUNTER_LOCK_WAITS, 1);
	mgrepl_readers_wait_begin();
	slot->waits_since = mgrepl_reservation_exists() ? GetCurrentTimestamp() : 0;
	PG_TRY();
	{
		answered = complete(request, claims);
	}
	PG_CATCH();
	{
		end_wait(start_us);
		abandon(request);
		PG_RE_THROW();
	}
	PG_END_TRY();
	end_wait(start_us);
	return answered;
}

/* A grant is void if the lease has expired since it arrived, or had not begun. */
static bool
accept_fenced(const Request *request)
{
	mgrepl_lock_fence_check();
	if (!mgrepl_lock_fence_holds(request->generation))
		return false;
	if (!is_fenced)
	{
		SpinLockAcquire(&slot->mutex);
		slot->fenced_pid = MyProcPid;
		slot->fenced_generation = request->generation;
		SpinLockRelease(&slot->mutex);
		is_fenced = true;
	}
	return true;
}

static MgLockResult
run_request(Request *request)
{
	for (;;)
	{
		bool		claims;
		bool		answered;

		request->restarts = pg_atomic_read_u32(&mgrepl_lock_shared->restarts);
		mgrepl_lock_granted_in = request->restarts;
		claims = post(request->locks, request->n, &request->after);
		if (claims && mgrepl_order_committed() >= request->after)
			return MG_LOCK_RESULT_GRANTED;
		start_timeout(request);
		answered = complete_or_abandon(request, claims);
		if (answered && request->result == MG_LOCK_RESULT_GRANTED &&
			(!mg_lock_is_fenced(request->locks[0].kind) || accept_fenced(request)))
			return MG_LOCK_RESULT_GRANTED;
		abandon(request);
		if (request->result != MG_LOCK_RESULT_GRANTED || gives_up(request))
			return request->result;
		sleep_for(LEASE_CHECK_MS, request->since_us);
	}
}

MgLockResult
mgrepl_lock_request(mg_lock_op *locks, int n)
{
	Request		request = {.locks = locks,.n = n,.busy_us = busy_deadline(locks)};

	MG_ASSERT(n > 0 && n <= MG_LOCK_REQUEST_MAX);
	attach();
	if (locks[0].kind == MG_LOCK_TABLE && (locks[0].flags & MG_LOCK_IF_FREE) != 0)
		return claim_if_free(locks) ? MG_LOCK_RESULT_GRANTED : MG_LOCK_RESULT_BUSY;
	return run_request(&request);
}

StaticAssertDecl(MG_LOCK_CANDIDATES_MAX < MG_LOCK_SLOT_PIECE, "a choice is posted in one piece");

MgLockResult
mgrepl_lock_choose(mg_lock_op *candidates, int n, uint64 seen, int *position)
{
	mg_lock_op	ops[1 + MG_LOCK_CANDIDATES_MAX];
	Request		request = {.locks = ops,.n = 1 + n,.busy_us = MG_NO_DEADLINE};
	MgLockResult result;

	MG_ASSERT(n > 0 && n <= MG_LOCK_CANDIDATES_MAX);
	attach();
	ops[0] = (mg_lock_op) {
		.type = MG_LOCK_CHOOSE,.flags = MG_LOCK_NOWAIT,.key = seen,.table = candidates[0].table
	};
	memcpy(ops + 1, candidates, n * sizeof(mg_lock_op));
	result = run_request(&request);
	*position = (int) request.answer.pid;
	candidates[*position].tag = ops[n].tag;
	return result;
}

bool
mgrepl_lock_explain_deadlock(MgLockExplanation *to, int timeout_ms)
{
	int64		deadline_us = mgrepl_deadline(timeout_ms);

	if (!mgrepl_upgrade_has_switched())
		return false;
	send_op(mgrepl_lock_question(deadlock_tag, true));
	while (!mgrepl_lock_read_explanation(to) && !mgrepl_deadline_passed(deadline_us))
		mgrepl_wait_latch(deadline_us, MG_WAIT_LOCK, 0);
	return to->is_complete;
}

mg_lock_op
mgrepl_lock_verify(mg_lock_op *op)
{
	Request		request = {.locks = op,.n = 1,.busy_us = MG_NO_DEADLINE};

	request.restarts = pg_atomic_read_u32(&mgrepl_lock_shared->restarts);
	op->slot = MgMyProcno();
	make_room(1);
	op->tag = ++slot->last_tag;
	slot->ops[slot->n++] = *op;
	SpinLockRelease(&slot->mutex);
	mgrepl_lock_round_trips++;
	mgrepl_lock_slot_notify();

	start_timeout(&request);
	if (complete_or_abandon(&request, false))
		return request.answer;
	abandon(&request);
	return (mg_lock_op) {0};
}

/* The tag is that of the next lock, so that an error releases nothing. */
bool
mgrepl_lock_await_commit(uint64 seqno, uint8 flags)
{
	mg_lock_op	none = {.kind = MG_LOCK_BATCH,.flags = flags,.tag = slot->last_tag + 1};
	Request		request = {.locks = &none,.n = 1,.busy_us = MG_NO_DEADLINE,.after = seqno};

	if (mgrepl_order_committed() >= seqno)
		return true;
	request.restarts = pg_atomic_read_u32(&mgrepl_lock_shared->restarts);
	start_timeout(&request);
	return complete_or_abandon(&request, true);
}

void
mgrepl_lock_release_from(uint64 tag, uint64 commit)
{
	release(tag, 0, commit);
}

void
mgrepl_lock_begin_notifying(void)
{
	if (slot != NULL)
		pg_atomic_write_u64(&slot->notifies_us, (uint64) mg_clock_monotonic_us());
}

void
mgrepl_lock_end_notifying(void)
{
	if (slot == NULL || pg_atomic_read_u64(&slot->notifies_us) == 0)
		return;
	(void) pg_atomic_exchange_u64(&slot->notifies_us, 0);
	mgrepl_wake(*(volatile int *) &mgrepl_shared->provider_procno);
}

void
mgrepl_lock_release_session(const mg_lock_op *lock)
{
	send_op((mg_lock_op) {
		.type = MG_LOCK_UNLOCK,.kind = lock->kind,.mode = lock->mode,.key = lock->key
	});
}

/* ---- fenced locks ---- */

void
mgrepl_lock_fence_forget(void)
{
	if (!is_fenced)
		return;
	is_fenced = false;
	SpinLockAcquire(&slot->mutex);
	slot->fenced_pid = 0;
	SpinLockRelease(&slot->mutex);
}

static bool
has_expired(void)
{
	return is_fenced && !mgrepl_lock_fence_holds(slot->fenced_generation);
}

void
mgrepl_lock_fence_check(void)
{
	if (has_expired())
		ereport(FATAL,
				(errcode(ERRCODE_ADMIN_SHUTDOWN),
				 errmsg("terminating connection because its advisory locks have expired")));
}

void
mgrepl_lock_fence_on_message(ErrorData *edata)
{
	if (edata->elevel != FATAL || edata->sqlerrcode != ERRCODE_ADMIN_SHUTDOWN || !has_expired())
		return;
	mgrepl_error_replace(edata, edata->sqlerrcode,
						 "terminating connection because its advisory locks have expired",
						 "This node is leaving or has lost contact with the cluster, "
						 "which can now grant the locks to other sessions.",
						 "Reconnect and acquire the locks again.");
}

/* ---- the list ---- */

static void
ask_for_list(mg_lock_listing listing)
{
	MgLockShared *shared = mgrepl_lock_shared;
	uint64		tag = (uint64) mg_clock_monotonic_us();

	SpinLockAcquire(&shared->list_mutex);
	tag = shared->list_tag = Max(tag, shared->list_tag + 1);
	shared->list_procno = MgMyProcno();
	shared->list_complete = false;
	shared->list_n = 0;
	SpinLockRelease(&shared->list_mutex);
	send_op((mg_lock_op) {.type = MG_LOCK_LIST,.tag = tag,.value = listing});
}

mg_lock_op *
mgrepl_lock_list(mg_lock_listing listing, uint32 *n, uint64 *omitted)
{
	MgLockShared *shared = mgrepl_lock_shared;
	mg_lock_op *list;
	bool		is_lost = true;
	bool		is_complete = false;

	attach();
	LockSharedObject(DatabaseRelationId, InvalidOid, LIST_SUBID, ExclusiveLock);
	while (!is_complete)
	{
		if (is_lost)
			ask_for_list(listing);
		sleep_for(CHECK_MS, 0);
		SpinLockAcquire(&shared->list_mutex);
		is_lost = shared->list_tag == 0;
		is_complete = shared->list_complete;
		SpinLockRelease(&shared->list_mutex);
	}
	*n = is_complete ? shared->list_n : 0;
	*omitted = is_complete ? shared->list_omitted : 0;
	list = palloc(*n * sizeof(mg_lock_op));
	memcpy(list, shared->list, *n * sizeof(mg_lock_op));
	UnlockSharedObject(DatabaseRelationId, InvalidOid, LIST_SUBID, ExclusiveLock);
	return list;
}
