/*
 * pg/self_test/transactions.c - probes for unusual rollbacks, interrupts, timestamps and latches.
 */
#include "postgres.h"

#include <signal.h>

#include "access/transam.h"
#include "access/xact.h"
#include "miscadmin.h"
#include "storage/sinval.h"
#include "utils/inval.h"
#include "utils/memutils.h"
#include "utils/syscache.h"
#include "utils/timeout.h"

#include "pg/patch/process.h"
#include "pg/patch/transaction.h"
#include "pg/patch/wal_writer.h"
#include "pg/self_test/probe.h"
#include "pg/submit/wait.h"
#include "pg/util/compat.h"

/* The next callback does its work.  Callbacks cannot be removed. */
static bool is_armed = false;
static volatile sig_atomic_t has_timed_out = false;

static void
restart_at_commit(XactEvent event, void *arg)
{
	if (event != XACT_EVENT_PRE_COMMIT || !is_armed)
		return;
	is_armed = false;
	mgrepl_transaction_roll_back_at_commit();
	if (!IsTransactionState())
		StartTransactionCommand();
}

/* The PREPARE is stopped at its first callback, because a crash would leave it behind. */
static void
prepare_at_commit(XactEvent event, void *arg)
{
	if (event == XACT_EVENT_PRE_PREPARE)
		mgrepl_probe_trap();
	if (event != XACT_EVENT_PRE_COMMIT || !is_armed)
		return;
	is_armed = false;
	if (!mgrepl_transaction_can_prepare())
		mgrepl_probe_skip("commits can be retried, but only appliers can prepare transactions");
	mgrepl_transaction_prepare_at_commit("mgrepl self-test");
}

static bool
commit_becomes_prepare(void)
{
	volatile bool is_trapped = false;

	StartTransactionCommand();
	BeginTransactionBlock();
	CommitTransactionCommand();
	StartTransactionCommand();
	(void) EndTransactionBlock(false);
	RegisterXactCallback(prepare_at_commit, NULL);
	is_armed = true;
	PG_TRY();
	{
		CommitTransactionCommand();
		UnregisterXactCallback(prepare_at_commit, NULL);
	}
	PG_CATCH();
	{
		UnregisterXactCallback(prepare_at_commit, NULL);
		if (geterrcode() != MG_ERRCODE_TRAPPED)
			PG_RE_THROW();
		MemoryContextSwitchTo(TopMemoryContext);
		FlushErrorState();
		is_trapped = true;
	}
	PG_END_TRY();
	return is_trapped;
}

void
mgrepl_probe_commit_restart(void)
{
	TransactionId xid = GetTopTransactionId();

	RegisterXactCallback(restart_at_commit, NULL);
	is_armed = true;
	CommitTransactionCommand();
	UnregisterXactCallback(restart_at_commit, NULL);
	MG_PROBE_EXPECT(TransactionIdDidAbort(xid) && !IsTransactionOrTransactionBlock(),
					"a transaction was not replaced during its commit");
	MG_PROBE_EXPECT(commit_becomes_prepare(), "a commit was not turned into a PREPARE");
}

static void
roll_back_when_idle(Datum arg, MgCacheId cache, uint32 hash)
{
	if (!is_armed)
		return;
	is_armed = false;
	mgrepl_transaction_replace_block();
}

/* This does what an idle backend does when another process asks it to catch up. */
void
mgrepl_probe_idle_rollback(void)
{
	SharedInvalidationMessage message = {.cc = {.id = TSTEMPLATEOID, .dbId = MyDatabaseId}};
	TransactionId xid = GetTopTransactionId();

	BeginTransactionBlock();
	CommitTransactionCommand();
	CacheRegisterSyscacheCallback(TSTEMPLATEOID, roll_back_when_idle, (Datum) 0);
	SendSharedInvalidMessages(&message, 1);
	is_armed = true;
	catchupInterruptPending = true;
	ProcessCatchupInterrupt();
	is_armed = false;
	MG_PROBE_EXPECT(TransactionIdDidAbort(xid) && IsTransactionBlock(),
					"an idle transaction was not rolled back");
	MG_PROBE_EXPECT(mgrepl_probe_sql("SELECT 1::int8") == 1,
					"a statement failed after the rollback of an idle transaction");
}

static void
release_interrupts(void)
{
	mgrepl_process_release_interrupts();
	has_timed_out = true;
}

void
mgrepl_probe_held_interrupts(void)
{
	int64		deadline_us = mgrepl_deadline(MG_PROBE_WAIT_MS);
	TimeoutId	timeout = RegisterTimeout(USER_TIMEOUT, release_interrupts);
	uint32		held;

	HOLD_INTERRUPTS();
	HOLD_INTERRUPTS();
	enable_timeout_after(timeout, 1);
	while (!has_timed_out && !mgrepl_deadline_passed(deadline_us))
		mgrepl_wait_latch(deadline_us, MG_WAIT_SESSION, 0);
	disable_timeout(timeout, false);
	held = InterruptHoldoffCount;
	InterruptHoldoffCount = 0;
	if (!has_timed_out)
		mgrepl_probe_give_up("a timer");
	MG_PROBE_EXPECT(held == 0, "a timeout handler did not release the held interrupts");
}

/* Timestamps count microseconds from the year 2000. */
void
mgrepl_probe_session_state(void)
{
	mgrepl_process_set_timestamps(USECS_PER_DAY, 2 * USECS_PER_DAY);
	MG_PROBE_EXPECT(mgrepl_probe_sql("SELECT count(*) WHERE now() = '2000-01-02Z'"
									 " AND statement_timestamp() = '2000-01-03Z'") == 1,
					"the timestamps of a transaction could not be set");
}

/* Applies "set" to a muted latch whose owner seems to sleep.  Returns true if it sends a signal. */
static bool
signals_muted_latch(void (*set) (Latch *latch))
{
	const struct timespec no_wait = {0};
	Latch		latch = {.maybe_sleeping = true, .is_shared = true, .owner_pid = MyProcPid};
	sigset_t	signals;
	sigset_t	blocked_before;
	bool		has_signaled;

	sigfillset(&signals);
	sigprocmask(SIG_BLOCK, &signals, &blocked_before);
	sigemptyset(&signals);
	sigaddset(&signals, SIGURG);
	(void) sigtimedwait(&signals, NULL, &no_wait);

	mgrepl_latch_mute(&latch);
	MyProcPid = 0;				/* SetLatch() must take the owner for another process */
	set(&latch);
	MyProcPid = latch.owner_pid;

	has_signaled = sigtimedwait(&signals, NULL, &no_wait) == SIGURG;
	sigprocmask(SIG_SETMASK, &blocked_before, NULL);
	return has_signaled;
}

/* This uses a private latch, because other processes change the WAL writer's at any time. */
void
mgrepl_probe_wal_writer(void)
{
	bool		is_silent = false;

	/* Repeat the test, because a late signal for MyLatch can arrive during it. */
	for (int attempt = 0; attempt < 3 && !is_silent; attempt++)
		is_silent = !signals_muted_latch(SetLatch);
	MG_PROBE_EXPECT(is_silent, "a muted latch has signaled its owner");
	MG_PROBE_EXPECT(signals_muted_latch(mgrepl_latch_force),
					"the owner of a muted latch could not be woken");
}
