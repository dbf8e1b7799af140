/*
 * bgworkers/ahead.c - a process that applies drafts of other nodes (pg/node/ahead.h).
 *
 * It applies one draft at a time, and exits after a few idle seconds.  After an error,
 * pg/node/error_policy.c chooses between a retry and a vote.  A draft without a trial gets only a
 * few attempts.  In a trial:
 *
 * - Retries continue until the origin withdraws the draft, or until statement_timeout or the wait
 *	 for readers (pg/conflict/readers.h) reaches its limit.
 * - Any other error can come from what this process has cached.  It therefore exits, unless the
 *	 draft is its first, and the provider gives the draft to a new process.
 * - A new process votes at its second such error.  The first can be due to a concurrent commit.
 *
 * The first attempt for an open draft begins with its pieces.  An error in those does not count for
 * these rules.  The draft is then applied from its start when it is complete.
 */
#include "postgres.h"

#include "access/xact.h"
#include "miscadmin.h"
#include "pgstat.h"
#include "storage/ipc.h"
#include "storage/proc.h"
#include "utils/memutils.h"
#include "utils/snapmgr.h"

#include "bgworkers/applying.h"
#include "bgworkers/pieces.h"
#include "bgworkers/worker.h"
#include "bgworkers/workers.h"
#include "pg/apply/apply.h"
#include "pg/apply/skipped_locks.h"
#include "pg/commit/commit.h"
#include "pg/conflict/readers.h"
#include "pg/conflict/trials.h"
#include "pg/node/ahead.h"
#include "pg/node/counters.h"
#include "pg/node/damage.h"
#include "pg/node/debug_point.h"
#include "pg/node/error.h"
#include "pg/node/order.h"
#include "pg/nontable/table_counts.h"
#include "pg/patch/error_texts.h"
#include "pg/sst/own_fit.h"
#include "pg/submit/confirm.h"
#include "pg/util/clock.h"
#include "pg/util/compat.h"
#include "pg/writeset/circumstances.h"
#include "pg/writeset/environment.h"
#include "pg/writeset/in_trial.h"
#include "pg/writeset/names.h"

#define BLOCKED_AFTER_MS	2
#define PATIENCE_MS			1000	/* for one lock */
#define EARLY_PATIENCE_MS	200		/* the same for an open draft */
#define PLAIN_ATTEMPTS		4		/* without a trial; each one can leave dead rows */
#define PAUSE_MAX_MS		100		/* between attempts */
#define IDLE_MS				5000
#define COUNTS_MS			1000	/* statistics are reported after this idle time */

static int	which;				/* index in the pool */
static int	number;				/* as an applier of the order ring */
static MgAhead *ahead;
static MemoryContext draft_context;
static MgDraftInfo draft;
static bool has_draft = false;
static uint64 n_drafts = 0;

static void
wake_provider(void)
{
	mgrepl_wake(*(volatile int *) &mgrepl_shared->provider_procno);
}

static bool
has_voted(void)
{
	return pg_atomic_read_u32(&ahead->vote) >= MG_TRIAL_YES;
}

static void
vote(mg_trial_vote how)
{
	pg_write_barrier();
	pg_atomic_write_u32(&ahead->vote, how);
	wake_provider();
}

/* Is it still a draft?  Otherwise it is void, or has a seqno. */
static bool
is_wanted(void)
{
	return mgrepl_order_busy(number) == MG_AHEAD_SEQNO;
}

static void
raise_canceled(void)
{
	ereport(ERROR, (errcode(ERRCODE_QUERY_CANCELED), errmsg("pre-applying was canceled")));
}

static void
open_draft(mg_writeset *ws)
{
	MgLongBlock *block = mgrepl_applying_long_block(draft_context, ahead->len);

	if (!mgrepl_applying_map_draft(block, ahead->file) ||
		mg_writeset_open(block->bytes, block->len, ws) != MG_OK)
		ereport(ERROR,
				(errcode(ERRCODE_IO_ERROR), errmsg("could not read the file of the writeset")));
	if (ws->header.database != mgrepl_database_number())
		proc_exit(0);			/* the provider has just replaced the draft */
	ahead->rank.reserved = (ws->header.flags & MG_WS_RELEASE) != 0;
	ahead->rank.last_seen = ws->header.last_seen;
	draft = mgrepl_confirm_draft_info(ws);
	ahead->knows_base = draft.knows_base;
	pg_write_barrier();
	pg_atomic_write_u32(&ahead->is_early, 0);
}

static void
wait_for_base(uint64 seqno)
{
	while (mgrepl_order_must_wait(seqno, number))
	{
		if (!is_wanted())
			raise_canceled();
		mgrepl_applying_wait(PATIENCE_MS);
	}
}

static void
commit_at_seqno(const mg_writeset *ws)
{
	bool		statements = (ws->header.flags & MG_WS_STATEMENT) != 0;
	uint64		seqno;

	while ((seqno = mgrepl_order_busy(number)) == MG_AHEAD_SEQNO)
		mgrepl_applying_wait(0);
	if (seqno == 0)
		raise_canceled();
	mgrepl_names_change_by(seqno, ws);
	mgrepl_commit_as_applier(seqno, seqno, statements);
	if (mgrepl_skipped_any())
	{
		mgrepl_commit_wait_for_turn();
		LockTimeout = 0;
		mgrepl_applying_watch(BLOCKED_AFTER_MS);
		mgrepl_skipped_check(seqno);
		mgrepl_applying_unwatch();
	}
	mgrepl_commit_applied();
	mgrepl_order_done(number, NULL);
	mgrepl_confirm_applied(seqno);
	mgrepl_count(MG_COUNTER_APPLIED, 1);
	mgrepl_count(MG_COUNTER_APPLY_GROUPS, 1);
	mgrepl_count(MG_COUNTER_APPLIED_AHEAD, 1);
}

static void
begin_transaction(void)
{
	SetCurrentStatementStartTimestamp();
	StartTransactionCommand();
	if (!mgrepl_ahead_works(which)) /* a cancel request before this transaction was dropped */
		raise_canceled();
}

static bool
is_open(void)
{
	bool		is_growing = pg_atomic_read_u64(&ahead->open_bytes) != 0;

	pg_read_barrier();
	return is_growing;
}

/* Applies the draft on top of at least "base", votes YES, and commits or prepares it. */
static void
apply_draft(uint64 base)
{
	mg_writeset ws;

	mgrepl_trial_differs = false;
	if (is_open())
	{
		(void) pg_atomic_exchange_u32(&ahead->is_early, 1);
		begin_transaction();

		/* In a deadlock with a session, this process must give up first. */
		LockTimeout = Max(Min(EARLY_PATIENCE_MS, DeadlockTimeout / 2), 1);
		mgrepl_pieces_apply(which, draft_context);
	}
	open_draft(&ws);
	wait_for_base(Max(base, draft.base));
	pg_atomic_write_u64(&ahead->base, mgrepl_order_committed());

	if (!IsTransactionState())
		begin_transaction();
	PushActiveSnapshot(GetTransactionSnapshot());

	/*
	 * The holder of a lock may itself wait for this process, through another node.  The resolver
	 * checks that for a draft that waits for readers, which must keep its place in the queue.
	 * Without a trial, the origin limits the wait if it has marked the writeset as a draft.
	 */
	if (draft.is_confirmed)
		LockTimeout = mgrepl_confirm_reader_limit(&ws) != 0 ? 0 : PATIENCE_MS;
	else
		LockTimeout = draft.knows_base ? 0 : PATIENCE_MS;
	if ((ws.header.flags & MG_WS_PREPARE) != 0)
		mgrepl_table_counts_begin();
	mgrepl_applying_watch(BLOCKED_AFTER_MS);
	mgrepl_applying_writeset(&ws, MG_AHEAD_SEQNO);
	mgrepl_applying_unwatch();
	mgrepl_apply_transaction_end(true);
	PopActiveSnapshot();

	MG_DEBUG_POINT(MG_POINT_DRAFT);
	(void) mgrepl_ahead_shift(which, MG_AHEAD_APPLYING, MG_AHEAD_APPLIED);
	vote(MG_TRIAL_YES);
	commit_at_seqno(&ws);
}

/* NULL, or the error after which it was rolled back. */
static ErrorData *
attempt(uint64 base)
{
	ErrorData  *volatile error = NULL;

	PG_TRY();
	{
		apply_draft(base);
	}
	PG_CATCH();
	{
		pg_atomic_write_u64(&ahead->base, 0);
		MemoryContextSwitchTo(TopMemoryContext);
		error = mgrepl_applying_roll_back();
	}
	PG_END_TRY();
	MemoryContextSwitchTo(TopMemoryContext);
	MemoryContextReset(draft_context);
	return error;
}

/* Refines the class of an error that reports a difference, or a limit of the trial. */
static MgErrorClass
class_in_trial(const ErrorData *error, bool timed_out, int *reader)
{
	MgErrorClass error_class = mgrepl_error_class(error);

	if (mgrepl_trial_differs)
		return MG_ERROR_DIFFERENCE;
	if (error_class == MG_ERROR_CANCELED && timed_out)
		return MG_ERROR_TIMEOUT;
	if (error_class == MG_ERROR_CANCELED || error_class == MG_ERROR_CONFLICT)
		*reader = mgrepl_readers_outlasted();
	return *reader != 0 ? MG_ERROR_READER : error_class;
}

static uint32
circumstances_in_trial(const ErrorData *error, MgErrorClass error_class)
{
	/* mgrepl_fit_explains() reads catalogs, which can be among the damaged files. */
	bool		is_unfit = !mgrepl_error_class_is_damage(error_class) &&
		(mgrepl_error_is_wraparound(error) || mgrepl_environment_is_incomplete() ||
		 mgrepl_fit_explains(error));

	return mgrepl_circumstances_of_error(error_class) | (is_unfit ? MG_IF_UNFIT : 0) |
		(mgrepl_environment_has_other_rules() ? MG_IF_OTHER_RULES : 0);
}

/* Votes against the draft.  The origin reports the SQLSTATE and the text (pg/submit/confirm.c). */
static void
vote_against(MgErrorAction action, int sqlerrcode, const char *text)
{
	snprintf(ahead->reason, sizeof(ahead->reason), "%s%s", unpack_sql_state(sqlerrcode), text);
	vote(mgrepl_trials_vote_for(action));
}

static void
log_failed_trial(MgErrorAction action, const ErrorData *error)
{
	ereport(LOG,
			(errmsg("mgrepl: %s a transaction of %s: %s",
					action == MG_ACTION_REFUSE ? "refusing" :
					action == MG_ACTION_OBJECT ? "this node cannot apply" : "not voting on",
					mgrepl_worker_describe_member(ahead->rank.origin), error->message),
			 error->detail != NULL ? errdetail_internal("%s", error->detail) : 0,
			 error->hint != NULL ? errhint("%s", error->hint) : 0,
			 error->context != NULL ? errcontext("%s", error->context) : 0));
}

/* As try_again(), in a trial. */
static bool
try_trial_again(const ErrorData *error, bool timed_out, int attempts, int *failures)
{
	int			reader = 0;
	MgErrorClass error_class = class_in_trial(error, timed_out, &reader);
	uint32		circumstances = circumstances_in_trial(error, error_class);
	MgErrorAction action = mgrepl_error_action(MG_PHASE_TRIAL, error_class, circumstances);

	if (action == MG_ACTION_RETRY)
	{
		mgrepl_applying_wait(Min(attempts, PAUSE_MAX_MS));
		return true;
	}

	/* The origin has messages of its own for these two. */
	if (error_class == MG_ERROR_TIMEOUT)
		vote_against(action, ERRCODE_QUERY_CANCELED, "");
	else if (error_class == MG_ERROR_READER)
	{
		char		process[32];

		snprintf(process, sizeof(process), "process %d", reader);
		vote_against(action, ERRCODE_LOCK_NOT_AVAILABLE, process);
	}
	else if (n_drafts > 1)
		proc_exit(0);
	else if (++*failures < 2)
	{
		mgrepl_apply_saves_locks = error->sqlerrcode == ERRCODE_OUT_OF_MEMORY;
		return true;
	}
	else
	{
		if (mgrepl_error_class_is_damage(error_class) && (circumstances & MG_IF_NO_VOLUME) == 0)
			mgrepl_damage_record(error->message, mgrepl_damage_kind_of(error));
		log_failed_trial(action, error);

		/* The detail is not sent, because it can contain rows that the client may not read. */
		vote_against(action, error->sqlerrcode, error->message);
	}
	return false;
}

/* As try_again(), for a draft without a trial. */
static bool
try_plain_again(const ErrorData *error, int attempts)
{
	if (mgrepl_error_action(MG_PHASE_DRAFT, mgrepl_error_class(error), 0) == MG_ACTION_RETRY &&
		attempts < PLAIN_ATTEMPTS)
	{
		mgrepl_applying_wait(PAUSE_MAX_MS);
		return true;
	}
	ereport(LOG,
			(errmsg("mgrepl: could not pre-apply a large writeset, it will be applied in "
					"commit order: %s", error->message)));
	vote(MG_TRIAL_ABSTAIN);
	return false;
}

/* Handles an error.  Returns true if there is to be another attempt. */
static bool
try_again(const ErrorData *error, int attempts, int *failures)
{
	bool		timed_out = mgrepl_applying_timed_out();

	if (!has_voted() && pg_atomic_read_u32(&ahead->meets_prepared) != 0)
		vote(MG_TRIAL_ABSTAIN);
	if (has_voted() || !is_wanted())
		return false;
	return draft.is_confirmed ? try_trial_again(error, timed_out, attempts, failures) :
		try_plain_again(error, attempts);
}

/* A seqno that this process was given and has not committed goes to the appliers. */
static void
end_draft(void)
{
	uint64		busy;

	has_draft = false;
	mgrepl_apply_saves_locks = false;
	pg_atomic_write_u32(&ahead->is_early, 0);
	mgrepl_order_enlist(number, -1, 0);
	pg_atomic_write_u32(&ahead->stage, MG_AHEAD_VOID);
	busy = mgrepl_order_busy(number);
	if (busy != 0)
		mgrepl_order_unclaim(number, busy, busy);
	pg_write_barrier();
	pg_atomic_write_u32(&ahead->stage, MG_AHEAD_NONE);
	wake_provider();
}

/* As try_again(), after an error in the pieces of an open draft. */
static bool
try_again_after_pieces(const ErrorData *error)
{
	(void) mgrepl_applying_timed_out(); /* the next attempt has its own limit */
	pg_atomic_write_u32(&ahead->meets_prepared, 0);
	if (!is_wanted())
		return false;
	ereport(LOG,
			(errmsg("mgrepl: stopped applying a running transaction of %s: %s",
					mgrepl_worker_describe_member(ahead->rank.origin), error->message),
			 errdetail("It will be applied from its start if it commits.")));
	return !is_open();
}

static void
take_draft(void)
{
	ErrorData  *error;
	int			attempts = 0;
	int			failures = 0;
	bool		again = true;

	has_draft = true;
	draft = (MgDraftInfo) {0};	/* the node abstains if it cannot read the file */
	n_drafts++;
	mgrepl_order_enlist(number, MgMyProcno(), MyProcPid);
	while (again && (error = attempt(failures > 0 ? mgrepl_order_published() : 0)) != NULL)
	{
		if (pg_atomic_exchange_u32(&ahead->is_early, 0) != 0)
			again = try_again_after_pieces(error);
		else
			again = try_again(error, ++attempts, &failures);
		FreeErrorData(error);
	}
	end_draft();
}

static void
leave_pool(int code, Datum arg)
{
	ahead->procno = -1;
	pg_write_barrier();
	pg_atomic_write_u32(&ahead->pid, 0);
	wake_provider();
}

static void
abandon_draft(int code, Datum arg)
{
	mgrepl_applying_unwatch();
	AbortOutOfAnyTransaction(); /* the next applier must not meet object names that it has taken */
	if (has_draft)
		end_draft();
}

/* False: no draft has come for IDLE_MS. */
static bool
wait_for_draft(void)
{
	int64		since = mgrepl_now_us();

	for (;;)
	{
		int64		idle_ms = (mgrepl_now_us() - since) / 1000;

		mgrepl_applying_interrupts();
		if (mgrepl_ahead_stage(which) == MG_AHEAD_WANTED &&
			((ahead->fresh && n_drafts > 0) || ahead->database != mgrepl_database_number()))
			return false;
		if (mgrepl_ahead_shift(which, MG_AHEAD_WANTED, MG_AHEAD_APPLYING))
			return true;
		if (idle_ms >= IDLE_MS)
			return false;
		(void) pgstat_report_stat(idle_ms >= COUNTS_MS);
		mgrepl_applying_wait(COUNTS_MS);
	}
}

void
mgrepl_ahead_main(const MgWork *work)
{
	which = (int) work->key;
	number = MG_MONITOR_AHEAD + which;
	ahead = &mgrepl_shared->ahead[which];
	(void) pg_atomic_exchange_u32(&ahead->pid, (uint32) MyProcPid);
	before_shmem_exit(leave_pool, 0);
	if (!mgrepl_applying_init(number, ahead->database))
		proc_exit(0);
	ahead->procno = MgMyProcno();	/* the provider takes this as a successful start */
	pg_memory_barrier();
	before_shmem_exit(abandon_draft, 0);
	draft_context = AllocSetContextCreate(TopMemoryContext, "mgrepl draft", ALLOCSET_SMALL_SIZES);

	while (wait_for_draft())
	{
		take_draft();
		mgrepl_apply_trim_caches();
	}
}
