/*
 * pg/submit/takeover.c - see takeover.h.
 *
 * A takeover begins when all earlier writesets are committed, so a node has at most one.
 *
 * A writer publishes its table and then reads the takeover.  The origin publishes the takeover and
 * then reads the writers' tables.  With a full barrier on both sides, one of them sees the other.
 * A set of tables has one bit for each hash value; a collision only costs a short wait.
 */
#include "postgres.h"

#include "access/xact.h"
#include "common/hashfn.h"
#include "miscadmin.h"
#include "storage/procarray.h"
#include "storage/shmem.h"
#include "utils/rel.h"
#include "utils/resowner.h"
#include "utils/timestamp.h"
#include "utils/wait_event.h"

#include "pg/conflict/bfabort.h"
#include "pg/node/order.h"
#include "pg/patch/lock_table.h"
#include "pg/submit/takeover.h"
#include "pg/submit/wait.h"
#include "pg/util/compat.h"
#include "pg/util/guc.h"
#include "pg/writeset/ready.h"

#define DRAIN_MS		200		/* a statement that computes for so long has finished its row */
#define APPLY_MS		10000	/* for the applier, in addition to the age of the transaction */

typedef union Process
{
	struct
	{
		pg_atomic_uint64 tables;	/* in which it may take or free a row right now [atomic] */
		pg_atomic_uint32 waits; /* 1: for the next step of the takeover [atomic] */
	};
	char		padding[PG_CACHE_LINE_SIZE];
} Process;

typedef struct Takeover
{
	pg_atomic_uint64 seqno;		/* 0: none; written after the next two [atomic] */
	pg_atomic_uint64 tables;	/* [atomic] */
	pg_atomic_uint32 origin_pid;	/* [atomic] */
	pg_atomic_uint64 rolled_back;	/* the seqno, once the origin's XID is aborted [atomic] */
} Takeover;

static Takeover *takeover;
static Process *processes;		/* by proc number */

static uint64 own_tables = 0;	/* in which this transaction has changed or locked rows */
static uint64 own_seqno = 0;	/* this session is the origin of that takeover */

Size
mgrepl_takeover_shmem_size(void)
{
	return add_size(CACHELINEALIGN(sizeof(Takeover)), mul_size(MaxBackends, sizeof(Process)));
}

void
mgrepl_takeover_shmem_init(void)
{
	bool		found;

	takeover = ShmemInitStruct("mgrepl takeover", mgrepl_takeover_shmem_size(), &found);
	processes = (Process *) ((char *) takeover + CACHELINEALIGN(sizeof(Takeover)));
	if (found)
		return;
	pg_atomic_init_u64(&takeover->seqno, 0);
	pg_atomic_init_u64(&takeover->tables, 0);
	pg_atomic_init_u32(&takeover->origin_pid, 0);
	pg_atomic_init_u64(&takeover->rolled_back, 0);
	for (int procno = 0; procno < MaxBackends; procno++)
	{
		pg_atomic_init_u64(&processes[procno].tables, 0);
		pg_atomic_init_u32(&processes[procno].waits, 0);
	}
}

static bool
is_running(mg_seqno seqno)
{
	return pg_atomic_read_u64(&takeover->seqno) == seqno;
}

/* The first call only asks for a wake-up, so that the caller tests its condition once more. */
static void
wait_for_step(int flags)
{
	if (pg_atomic_exchange_u32(&processes[MgMyProcno()].waits, 1) != 0)
		mgrepl_wait_latch(MG_NO_DEADLINE, MG_WAIT_SESSION, flags);
}

static void
announce_step(void)
{
	pg_memory_barrier();
	for (int procno = 0; procno < MaxBackends; procno++)
		if (pg_atomic_read_u32(&processes[procno].waits) != 0 &&
			pg_atomic_exchange_u32(&processes[procno].waits, 0) != 0)
			mgrepl_wake(procno);
}

/* ---- other sessions ---- */

static bool
try_enter(uint64 tables)
{
	(void) pg_atomic_exchange_u64(&processes[MgMyProcno()].tables, tables);
	if (likely(pg_atomic_read_u64(&takeover->seqno) == 0))
		return true;
	pg_read_barrier();
	if ((pg_atomic_read_u64(&takeover->tables) & tables) == 0)
		return true;
	mgrepl_takeover_leave();
	return false;
}

void
mgrepl_takeover_enter(Relation rel)
{
	uint64		table;

	if (!mgrepl_is_transparent() || mgrepl_applier >= 0 || !RelationIsPermanent(rel))
		return;
	table = UINT64CONST(1) << murmurhash32(RelationGetRelid(rel)) % 64;
	own_tables |= table;
	while (!try_enter(table))
		wait_for_step(MG_WAIT_YIELDS);
}

void
mgrepl_takeover_leave(void)
{
	if (own_tables != 0)
		pg_atomic_write_u64(&processes[MgMyProcno()].tables, 0);
}

/* A session that waits for this one inside the heap may want a row that the origin shares. */
static void
delay_release(void)
{
	int64		deadline_us;

	if (try_enter(own_tables))
		return;
	deadline_us = mgrepl_deadline(APPLY_MS);
	while (!try_enter(own_tables) && !ProcDiePending && !mgrepl_deadline_passed(deadline_us))
		wait_for_step(MG_WAIT_COMMITTED);
}

/* ---- the origin ---- */

/* Only the end of a transaction, or another call of mgrepl_takeover_enter(), gives it a row. */
static bool
is_asleep(const volatile PGPROC *proc)
{
	uint32		event = proc->wait_event_info;

	if (event == (PG_WAIT_LOCK | LOCKTAG_TRANSACTION) || event == (PG_WAIT_LOCK | LOCKTAG_TUPLE) ||
		event == (PG_WAIT_LOCK | LOCKTAG_RELATION) || event == (PG_WAIT_LOCK | LOCKTAG_ADVISORY))
		return proc->waitStatus == PROC_WAIT_STATUS_WAITING;
	return event == WAIT_EVENT_CLIENT_READ || event == WAIT_EVENT_CLIENT_WRITE ||
		event == WAIT_EVENT_PG_SLEEP || mgrepl_wait_class((PGPROC *) proc) == PG_WAIT_EXTENSION;
}

/* The second pass finds a process that a later one has woken during the first. */
static bool
has_active_writer(void)
{
	for (int i = 0; i < 2 * MaxBackends; i++)
		if ((pg_atomic_read_u64(&processes[i % MaxBackends].tables) & own_tables) != 0 &&
			!is_asleep(mgrepl_proc(i % MaxBackends)))
			return true;
	return false;
}

/* The wait for the applier, which follows the rollback, reports the outcome. */
static bool
must_give_up(int64 deadline_us)
{
	return QueryCancelPending || ProcDiePending || MgTimedOut() ||
		mgrepl_deadline_passed(deadline_us) || !mgrepl_node_takes_work() ||
		mgrepl_node_stands_still() || mgrepl_apply_is_over() ||
		pg_atomic_read_u64(&mgrepl_shared->apply_stuck) != 0 ||
		pg_atomic_read_u64(&mgrepl_shared->apply_hindered) != 0;
}

void
mgrepl_takeover_begin(uint64 seqno)
{
	int64		deadline_us = mgrepl_deadline(mgrepl_commit_timeout_ms);

	if (!mgrepl_is_transparent())
		return;
	mgrepl_takeover_leave();
	while (!mgrepl_wait(MG_REACHED_COMMITTED_HERE, seqno - 1, deadline_us, MG_WAIT_COMMIT,
						MG_WAIT_ONCE | MG_WAIT_IN_FLIGHT))
		if (mgrepl_bfabort_doomed() || must_give_up(deadline_us))
			return;
	own_seqno = seqno;
	pg_atomic_write_u64(&takeover->tables, own_tables);
	pg_atomic_write_u32(&takeover->origin_pid, MyProcPid);
	(void) pg_atomic_exchange_u64(&takeover->seqno, seqno);
	deadline_us = mgrepl_deadline(DRAIN_MS);
	while (has_active_writer() && !must_give_up(deadline_us))
		mgrepl_wait_latch(mgrepl_deadline(1), MG_WAIT_SESSION, MG_WAIT_IN_FLIGHT);
}

/* The rows are free, but their waiters still sleep on the lock of the XID. */
static void
keep_locks_for_applier(void)
{
	long		age_ms = TimestampDifferenceMilliseconds(GetCurrentTransactionStartTimestamp(),
														 GetCurrentTimestamp());
	int64		deadline_us = mgrepl_deadline((int64) age_ms + APPLY_MS);

	pg_atomic_write_u64(&takeover->rolled_back, own_seqno);
	announce_step();
	while (is_running(own_seqno) && mgrepl_order_committed() < own_seqno &&
		   !must_give_up(deadline_us))
		wait_for_step(MG_WAIT_COMMITTED);
	mgrepl_takeover_end(own_seqno);
	own_seqno = 0;
}

static void
on_release(ResourceReleasePhase phase, bool is_commit, bool is_top_level, void *arg)
{
	if ((own_tables == 0 && own_seqno == 0) || (is_commit && !is_top_level) ||
		CurrentResourceOwner != CurTransactionResourceOwner)
		return;
	if (phase == RESOURCE_RELEASE_BEFORE_LOCKS && own_seqno != 0)
		keep_locks_for_applier();
	else if (phase == RESOURCE_RELEASE_BEFORE_LOCKS)
		delay_release();
	else if (phase == RESOURCE_RELEASE_LOCKS)
	{
		mgrepl_takeover_leave();
		if (is_top_level)
			own_tables = 0;
	}
}

void
mgrepl_takeover_install(void)
{
	RegisterResourceReleaseCallback(on_release, NULL);
}

/* ---- the applier ---- */

void
mgrepl_takeover_wait_for_rollback(uint64 seqno)
{
	while (is_running(seqno) && pg_atomic_read_u64(&takeover->rolled_back) != seqno)
		wait_for_step(0);
}

void
mgrepl_takeover_end(uint64 seqno)
{
	if (pg_atomic_compare_exchange_u64(&takeover->seqno, &seqno, 0))
		announce_step();
}

static bool
is_delayed(int pid)
{
	const PGPROC *proc = BackendPidGetProc(pid);
	ptrdiff_t	procno = proc != NULL ? proc - ProcGlobal->allProcs : MaxBackends;

	return procno < MaxBackends && pg_atomic_read_u32(&processes[procno].waits) != 0;
}

/* The applier also passes the lock's queue, as the origin would. */
static bool
pass_lock(const LockInstanceData *locks, int n, int pid, uint64 seqno)
{
	int			origin_pid = (int) pg_atomic_read_u32(&takeover->origin_pid);
	PGPROC	   *proc = BackendPidGetProc(pid);
	const LockInstanceData *waiter = NULL;
	int			ignored[MAX_LOCKMODES] = {0};
	bool		origin_holds = false;
	LOCKMASK	others = 0;
	LOCKMASK	delayed = 0;
	LOCKMASK	conflicts;

	for (const LockInstanceData *lock = locks; lock < locks + n; lock++)
	{
		bool		is_ours = lock->pid == pid || lock->pid == origin_pid;

		waiter = lock->pid == pid ? lock : waiter;
		origin_holds |= lock->pid == origin_pid;
		others |= is_ours ? 0 : lock->holdMask;
		delayed |= !is_ours && is_delayed(lock->pid) ? lock->holdMask : 0;
		for (LOCKMODE mode = 1; is_ours && mode <= MaxLockMode; mode++)
			ignored[mode] += (lock->holdMask & LOCKBIT_ON(mode)) != 0;
	}
	if (waiter == NULL || proc == NULL)
		return false;
	conflicts = GetLockTagsMethodTable(&waiter->locktag)->conflictTab[waiter->waitLockMode];
	if (!origin_holds && (delayed & conflicts) == 0)
		return false;
	if ((others & conflicts) == 0)
		mgrepl_lock_table_grant(proc, waiter, conflicts, ignored, is_running, seqno);
	else
		mgrepl_takeover_end(seqno); /* the applier needs more than the origin had */
	return true;
}

/* An applier that is no longer blocked counts as resolved: its next wait is examined here first. */
bool
mgrepl_takeover_resolve(int pid, uint64 seqno)
{
	const BlockedProcsData *data;
	bool		resolved;

	if (!is_running(seqno) || pg_atomic_read_u64(&takeover->rolled_back) != seqno)
		return false;
	data = GetBlockerStatusData(pid);
	resolved = data->nprocs == 0;
	for (const BlockedProcData *b = data->procs; b < data->procs + data->nprocs; b++)
		resolved |= pass_lock(&data->locks[b->first_lock], b->num_locks, b->pid, seqno);
	return resolved;
}
