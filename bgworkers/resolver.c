/*
 * bgworkers/resolver.c - see resolver.h.
 *
 * A process of its own, because who is blocked cannot act: an applier that
 * waits for a lock waits inside PostgreSQL's lock manager, and a timer's signal
 * handler may not look into lock tables.  It needs no database: lock tables and
 * the invalidation queue are shared memory.
 *
 * One request is not enough: the victim may have been submitted and be waiting
 * for a verdict, the way may be barred by another one next, a cancel may be
 * caught by a client's savepoint.  So it looks again, after 2 ms first and then
 * ever less often, as long as a group that once was blocked is being applied.
 */
#include "postgres.h"

#include <signal.h>

#include "commands/tablespace.h"
#include "miscadmin.h"
#include "pgstat.h"
#include "storage/ipc.h"
#include "storage/latch.h"
#include "storage/proc.h"
#include "storage/spin.h"
#include "utils/memutils.h"

#include "bgworkers/resolver.h"
#include "bgworkers/worker.h"
#include "pg/conflict/beside_prepared.h"
#include "pg/conflict/bfabort.h"
#include "pg/conflict/readers.h"
#include "pg/conflict/standstill.h"
#include "pg/node/counters.h"
#include "pg/node/lock_slots.h"
#include "pg/node/order.h"
#include "pg/node/shmem.h"
#include "pg/submit/retry_reserve.h"
#include "pg/submit/takeover.h"
#include "pg/util/compat.h"
#include "pg/util/guc.h"
#include "pg/util/waits.h"

static const long pauses_ms[] = {2, 5, 10, 20, 50};

/* Between two looks at the node, and at the transactions that have reserved something. */
#define STILL_LOOK_MS		500

/* The group of each applier that is watched, by its first seqno; 0: none. */
static uint64 watched[MGREPL_APPLIERS_MAX];

static void
publish(int procno)
{
	SpinLockAcquire(&mgrepl_shared->monitor.mutex);
	mgrepl_shared->resolver_procno = procno;
	SpinLockRelease(&mgrepl_shared->monitor.mutex);
}

void
mgrepl_resolver_call(int applier)
{
	int			procno = *(volatile int *) &mgrepl_shared->resolver_procno;

	pg_atomic_write_u32(&mgrepl_shared->monitor.appliers[applier].blocked, 1);
	if (procno >= 0)
		SetLatch(&ProcGlobal->allProcs[procno].procLatch);
}

/*
 * A lower seqno has nobody to apply it, or this node gives up what it has not committed.  The
 * applier goes on when it has been cancelled: it may wait for a lock of a certified transaction,
 * and that one for the lower seqno.
 */
static bool
works_in_vain(int applier)
{
	return mgrepl_order_must_step_back(applier) || (mgrepl_apply_is_over() && mgrepl_order_busy(applier) != 0);
}

bool
mgrepl_resolver_call_for_blocked(void)
{
	static bool waited[MG_MONITOR_AHEAD];	/* at the last look */
	bool		any = false;

	for (int i = 0; i < MG_MONITOR_AHEAD; i++)
	{
		int			procno = *(volatile int *) &mgrepl_shared->monitor.ring.workers[i].id;
		bool		waits = procno >= 0 &&
			(mgrepl_proc(procno)->waitStatus == PROC_WAIT_STATUS_WAITING || works_in_vain(i));

		if (waits && waited[i])
			mgrepl_resolver_call(i);
		waited[i] = waits && !waited[i];
		any = any || waits;
	}
	return any;
}

static void
on_exit_unpublish(int code, Datum arg)
{
	publish(-1);
}

/* A parallel pg_dump has exported a snapshot, and fails if a request is queued on its table. */
static bool
may_fail_dump(const PGPROC *proc)
{
	return proc->waitStatus == PROC_WAIT_STATUS_WAITING &&
		proc->waitLockMode == AccessExclusiveLock && !directory_is_empty("pg_snapshots");
}

/* Looks after one applier; returns true while it must be looked at again.  *fresh: it has just called. */
static bool
look_after(int i, bool *fresh)
{
	MgApplier  *applier = &mgrepl_shared->monitor.appliers[i];
	bool		called = pg_atomic_exchange_u32(&applier->blocked, 0) != 0;
	uint64		busy = mgrepl_order_busy(i);	/* after the flag */
	int			pid;
	int			procno;

	if (called)
	{
		mgrepl_count(MG_COUNTER_RESOLVER_CALLS, 1);
		*fresh = true;
		watched[i] = busy;
	}
	if (watched[i] == 0 || watched[i] != busy)
	{
		watched[i] = 0;
		return false;
	}

	SpinLockAcquire(&mgrepl_shared->monitor.mutex);
	pid = applier->pid;
	procno = mgrepl_shared->monitor.ring.workers[i].id;
	SpinLockRelease(&mgrepl_shared->monitor.mutex);
	if (pid == 0 || procno < 0)
	{
		watched[i] = 0;
		return false;
	}

	/* Nobody is aborted for an open draft, which gives up by itself. */
	if (works_in_vain(i))
		(void) kill(pid, SIGINT);
	else if (i >= MG_MONITOR_AHEAD &&
			 pg_atomic_read_u32(&mgrepl_shared->ahead[i - MG_MONITOR_AHEAD].is_early) != 0)
	{
		if (may_fail_dump(mgrepl_proc(procno)))
			(void) kill(pid, SIGINT);
	}
	else if (mgrepl_proc(procno)->waitStatus == PROC_WAIT_STATUS_WAITING && !mgrepl_readers_just_checked(i) &&
			 !mgrepl_takeover_resolve(pid, busy) && mgrepl_bfabort_resolve(pid, busy) == 0)
		mgrepl_beside_prepared_resolve(i, pid, busy);
	return true;
}

/* All appliers once.  Returns after how many ms to look again, -1: when called. */
static long
look_round(int *round)
{
	bool		again = false;
	bool		fresh = false;

	for (int i = 0; i < MGREPL_APPLIERS_MAX; i++)
		again |= look_after(i, &fresh);

	if (!again)
		return -1;
	if (fresh)
		*round = 0;
	else if (*round < (int) lengthof(pauses_ms) - 1)
		(*round)++;
	return pauses_ms[*round];
}

void
mgrepl_resolver_main(Datum arg)
{
	MemoryContext scratch;
	int			round = 0;

	mgrepl_worker_init("mgrepl resolver");
	before_shmem_exit(on_exit_unpublish, (Datum) 0);
	publish(MgMyProcno());

	scratch = AllocSetContextCreate(TopMemoryContext, "mgrepl resolver", ALLOCSET_DEFAULT_SIZES);
	MemoryContextSwitchTo(scratch);

	for (;;)
	{
		long		pause_ms = look_round(&round);

		mgrepl_standstill_end();
		mgrepl_lock_end_expired();
		mgrepl_retry_reserve_abort_blocked();
		MemoryContextReset(scratch);
		(void) WaitLatch(MyLatch, WL_LATCH_SET | WL_EXIT_ON_PM_DEATH | WL_TIMEOUT, pause_ms >= 0 ? pause_ms : STILL_LOOK_MS,
						 MgWaitEvent(MAIN));
		ResetLatch(MyLatch);
		mgrepl_worker_interrupts();
	}
}

void
mgrepl_resolver_register(void)
{
	mgrepl_worker_register("mgrepl resolver", "mgrepl resolver", "mgrepl_resolver_main",
						   false, 1, (Datum) 0);
}
