/*
 * bgworkers/applying.c - see applying.h.
 */
#include "postgres.h"

#include <fcntl.h>
#include <signal.h>

#include "access/xact.h"
#include "miscadmin.h"
#include "storage/latch.h"
#include "storage/proc.h"
#include "utils/memutils.h"
#include "utils/timeout.h"
#include "utils/timestamp.h"
#include "utils/wait_event.h"

#include "bgworkers/applying.h"
#include "bgworkers/resolver.h"
#include "bgworkers/worker.h"
#include "host/os/memory.h"
#include "pg/apply/apply.h"
#include "pg/condition/memory.h"
#include "pg/conflict/readers.h"
#include "pg/conflict/standstill.h"
#include "pg/ddl/reconcile/pending.h"
#include "pg/node/ahead.h"
#include "pg/node/error_policy.h"
#include "pg/node/final_error.h"
#include "pg/node/order.h"
#include "pg/patch/error_texts.h"
#include "pg/patch/process.h"
#include "pg/sst/own_fit.h"
#include "pg/submit/confirm.h"
#include "pg/submit/takeover.h"
#include "pg/util/guc.h"
#include "pg/util/session.h"
#include "pg/util/waits.h"
#include "pg/writeset/environment.h"
#include "pg/writeset/ready.h"

#define LONG_APPLY_MS	1000

static TimeoutId blocked_timeout = MAX_TIMEOUTS;	/* until it is registered */
static int	tick_ms;

/* Of the writeset that is being applied. */
static volatile uint64 current_seqno = 0;	/* 0: none */
static volatile int64 time_left_ms;	/* 0: no limit */
static volatile int64 work_left_ms; /* in its trial; 0: no limit, -1: exceeded */
static volatile int64 ordered_ms;	/* worked since it has a seqno */

/* True if this transaction has applied pieces of a draft, whose remaining events will follow. */
static bool follows_pieces = false;

/* Runs in a signal handler. */
static void
charge_trial_tick(void)
{
	if (current_seqno == 0 || work_left_ms <= 0)
		return;
	work_left_ms = work_left_ms > tick_ms ? work_left_ms - tick_ms : -1;
	if (work_left_ms < 0)
		(void) kill(MyProcPid, SIGINT);
}

/* Raises the condition long_apply if the writeset is slow.  Runs in a signal handler. */
static void
watch_ordered_work(uint64 seqno)
{
	uint64		last = pg_atomic_read_u64(&mgrepl_shared->long_apply_at);

	/* mgrepl's own waits are for earlier writesets or other processes. */
	if (current_seqno == 0 || mgrepl_wait_class(MyProc) == PG_WAIT_EXTENSION)
		return;
	ordered_ms += tick_ms;
	if (ordered_ms >= LONG_APPLY_MS && last < seqno)
		(void) pg_atomic_compare_exchange_u64(&mgrepl_shared->long_apply_at, &last, seqno);
}

/* Runs in a signal handler. */
static void
charge_tick(uint64 seqno)
{
	if (current_seqno == 0 || time_left_ms == 0 || mgrepl_pending_is_repeating())
		return;
	time_left_ms = Max(time_left_ms - tick_ms, 0);
	if (time_left_ms > 0)
		return;
	pg_atomic_write_u64(&mgrepl_shared->confirmed_overdue, seqno);
	(void) kill(MyProcPid, SIGTERM);
}

/* Runs in a signal handler. */
static void
on_blocked_timeout(void)
{
	PGPROC	   *proc = *(PGPROC *volatile *) &MyProc;
	uint64		busy = mgrepl_order_busy(mgrepl_applier);

	/* The process may be exiting: a FATAL error leaves the timer armed. */
	if (proc == NULL)
		return;
	if (proc->waitLock != NULL)
		mgrepl_resolver_call(mgrepl_applier);
	else if (busy == MG_AHEAD_SEQNO)
		charge_trial_tick();
	else if (busy != 0)
	{
		uint64		seqno = current_seqno == MG_AHEAD_SEQNO ? busy : current_seqno;

		mgrepl_standstill_sample();
		watch_ordered_work(seqno);
		charge_tick(seqno);
	}
	if (current_seqno != 0)
		mgrepl_process_force_termination();
}

/* A statement's result can be in a later piece, and is judged by what the statement has noted. */
static void
begin_events(bool is_piece)
{
	if (!follows_pieces)
		mgrepl_environment_reset();
	follows_pieces = is_piece;
}

void
mgrepl_applying_writeset(const mg_writeset *ws, uint64 seqno)
{
	begin_events(false);
	mgrepl_fit_require_open(ws);
	mgrepl_takeover_wait_for_rollback(seqno);
	if (pg_atomic_read_u64(&mgrepl_shared->confirmed_overdue) == seqno)
		ereport(ERROR,
				(errcode(ERRCODE_PROGRAM_LIMIT_EXCEEDED),
				 errmsg("applying it took longer than mgrepl.confirm_timeout allows")));
	time_left_ms = mgrepl_confirm_apply_limit(ws);
	mgrepl_readers_begin(seqno, time_left_ms != 0 ? mgrepl_confirm_reader_limit(ws) : 0);
	work_left_ms = seqno == MG_AHEAD_SEQNO ? mgrepl_confirm_work_limit(ws) : 0;
	ordered_ms = 0;
	current_seqno = seqno;
	mgrepl_apply_writeset(ws, seqno);
	current_seqno = 0;
	mgrepl_environment_reset();
}

void
mgrepl_applying_piece(const mg_writeset *so_far, uint32 work_ms)
{
	begin_events(true);
	mgrepl_fit_require_open(so_far);
	mgrepl_readers_begin(MG_AHEAD_SEQNO, 0);
	time_left_ms = 0;
	work_left_ms = work_ms;
	current_seqno = MG_AHEAD_SEQNO;
	mgrepl_apply_piece(so_far);
	current_seqno = 0;
}

bool
mgrepl_applying_timed_out(void)
{
	bool		timed_out = work_left_ms < 0;

	work_left_ms = 0;
	return timed_out;
}

void
mgrepl_applying_watch(int period_ms)
{
	tick_ms = period_ms;
	enable_timeout_every(blocked_timeout,
						 TimestampTzPlusMilliseconds(GetCurrentTimestamp(), period_ms), period_ms);
}

void
mgrepl_applying_unwatch(void)
{
	if (blocked_timeout != MAX_TIMEOUTS)
		disable_timeout(blocked_timeout, false);
	current_seqno = 0;
}

void
mgrepl_applying_interrupts(void)
{
	if (!IsTransactionState())
		QueryCancelPending = false;
	mgrepl_worker_interrupts();
}

void
mgrepl_applying_wait(long timeout_ms)
{
	int			events = WL_LATCH_SET | WL_EXIT_ON_PM_DEATH | (timeout_ms > 0 ? WL_TIMEOUT : 0);

	(void) WaitLatch(MyLatch, events, timeout_ms, MgWaitEvent(MAIN));
	ResetLatch(MyLatch);
	mgrepl_applying_interrupts();
}

static void
on_context_end(void *arg)
{
	MgLongBlock *block = arg;

	if (block->bytes != NULL && block->of_file)
		mg_memory_of_file_end(block->bytes, block->len);
	else if (block->bytes != NULL)
		(void) mg_long.cut(block->bytes, block->len, 0);
}

MgLongBlock *
mgrepl_applying_long_block(MemoryContext context, uint64 len)
{
	MgLongBlock *block = MemoryContextAllocZero(context, sizeof(MgLongBlock));

	block->len = len;
	block->end.func = on_context_end;
	block->end.arg = block;
	MemoryContextRegisterResetCallback(context, &block->end);
	return block;
}

bool
mgrepl_applying_map_draft(MgLongBlock *block, uint32 file)
{
	char		path[MAXPGPATH];
	int			fd;

	mgrepl_ahead_path(path, sizeof(path), file);
	fd = open(path, O_RDONLY | O_CLOEXEC);
	if (fd < 0)
		return false;
	block->of_file = true;
	block->bytes = mg_memory_of_file(fd, block->len);
	close(fd);
	return block->bytes != NULL;
}

/*
 * PostgreSQL derives the SQLSTATE of a failed system call from errno, so a read-only disk looks
 * like a missing privilege and a quota like a bug.  Callers would take that for a difference
 * between the nodes, so such errors get a transient SQLSTATE before anybody sees them.  The same
 * applies to transaction ID wraparound, which ends when old transactions end.
 */
static void
on_any_error(void *arg)
{
	int			code = geterrcode();
	MemoryContext caller;
	ErrorData  *error;
	bool		passes;

	if ((code != ERRCODE_INSUFFICIENT_PRIVILEGE && code != ERRCODE_WRONG_OBJECT_TYPE &&
		 code != ERRCODE_INTERNAL_ERROR && code != ERRCODE_PROGRAM_LIMIT_EXCEEDED) ||
		CritSectionCount > 0)
		return;
	caller = MemoryContextSwitchTo(TopMemoryContext);
	error = CopyErrorData();
	passes = mgrepl_error_is_system_call(error) || mgrepl_error_is_wraparound(error);
	FreeErrorData(error);
	MemoryContextSwitchTo(caller);
	if (passes)
		errcode(ERRCODE_SYSTEM_ERROR);
}

static ErrorContextCallback any_error = {.callback = on_any_error};

/* A difference from the origin's machine makes an error transient: it ends with an installation. */
static void
blame_environment(ErrorData *error)
{
	char	   *message = error->message;

	if (mgrepl_environment_difference() == NULL ||
		mgrepl_error_class(error) != MG_ERROR_PERMANENT)
		return;
	error->sqlerrcode = ERRCODE_SYSTEM_ERROR;
	error->domain = error->funcname = NULL; /* these would still identify a RAISE */
	error->message = psprintf("%s: %s", mgrepl_environment_difference(), message);
	pfree(message);
}

ErrorData *
mgrepl_applying_roll_back(void)
{
	MemoryContext caller = CurrentMemoryContext;
	ErrorData  *error = mgrepl_catch_error();

	if (mgrepl_error_is_from_raise(error))
		error->sqlerrcode = ERRCODE_RAISE_EXCEPTION;	/* the origin must not trust its SQLSTATE */
	blame_environment(error);
	follows_pieces = false;
	mgrepl_memory_on_message(error);
	mgrepl_applying_unwatch();
	QueryCancelPending = false;
	mgrepl_apply_transaction_end(false);
	AbortCurrentTransaction();
	mgrepl_order_stop_waiting(mgrepl_applier);
	MemoryContextSwitchTo(caller);
	errno = 0;					/* an old ENOMEM must not excuse the next attempt's error */
	return error;
}

bool
mgrepl_applying_init(int number, uint32 database)
{
	bool		has_database;

	mgrepl_is_applier = true;
	mgrepl_applier = number;
	has_database = mgrepl_worker_connect_number(database);
	mgrepl_session_make_applier();
	any_error.previous = error_context_stack;
	error_context_stack = &any_error;	/* for as long as this process lives */

	mg_memory_in_files(mgrepl_gcache_dir);
	blocked_timeout = RegisterTimeout(USER_TIMEOUT, on_blocked_timeout);
	mgrepl_apply_init();
	return has_database;
}
