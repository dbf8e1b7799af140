/*
 * pg/conflict/readers.c - see readers.h.
 *
 * A blocked applier cannot tell who blocks it, so the resolver keeps the time.  It adds up all
 * waits for one writeset, because an applier that is canceled starts again.
 *
 * The workers of a parallel pg_dump lock each table with NOWAIT, and fail if a request is queued.
 * An applier therefore leaves the queue if its reader has exported a snapshot, and waits for the
 * end of that transaction without any lock.
 */
#include "postgres.h"

#include <signal.h>

#include "miscadmin.h"
#include "storage/procarray.h"
#include "utils/timestamp.h"

#include "pg/conflict/local_waits.h"
#include "pg/conflict/readers.h"
#include "pg/node/ahead.h"
#include "pg/node/order.h"
#include "pg/node/slot.h"
#include "pg/patch/snapshots.h"
#include "pg/util/clock.h"
#include "pg/util/compat.h"
#include "pg/util/waits.h"
#include "pg/writeset/ready.h"

#define US_PER_MS			INT64CONST(1000)

/* All later commits of this node wait for an ordered writeset. */
#define ORDERED_LIMIT_MS	1000

/* A wait of LONG_WAIT_MS is checked only every CHECK_MS, which is far below deadlock_timeout. */
#define LONG_WAIT_MS		100
#define CHECK_MS			25

/* In the resolver: when each applier was last found waiting for a reader. */
static TimestampTz checked_at[MGREPL_APPLIERS_MAX];

static MgReaderWait *
wait_of(int applier)
{
	return &mgrepl_shared->monitor.appliers[applier].readers;
}

static int64
waited_ms(MgReaderWait *wait)
{
	return (int64) pg_atomic_read_u64(&wait->waited_us) / US_PER_MS;
}

/* Not in a rolling schema upgrade, which has to catch up before its statement returns. */
static bool
is_desynced(void)
{
	return *(volatile bool *) &mgrepl_shared->donations.desynced;
}

static uint64
pack_vxid(uint32 backend, LocalTransactionId lxid)
{
	return (uint64) backend << 32 | lxid;
}

/* ---- in a session ---- */

void
mgrepl_readers_wait_begin(void)
{
	pg_atomic_write_u64(&mgrepl_my_slot()->blocked_since_us, (uint64) mgrepl_now_us());
}

void
mgrepl_readers_wait_end(void)
{
	pg_atomic_write_u64(&mgrepl_my_slot()->blocked_since_us, 0);
}

/* ---- in an applier ---- */

void
mgrepl_readers_begin(mg_seqno seqno, uint32 limit_ms)
{
	static mg_seqno timed = 0;
	MgReaderWait *wait = wait_of(mgrepl_applier);
	uint64		exporter = pg_atomic_read_u64(&wait->exporter);

	/* The provider starts the clock of a draft, which can move to another process. */
	if (limit_ms != 0 && seqno != MG_AHEAD_SEQNO && seqno != timed)
	{
		timed = seqno;
		pg_atomic_write_u64(&wait->waited_us, 0);
	}
	if (wait->limit_ms != limit_ms)
		wait->limit_ms = limit_ms;
	if (likely(exporter == 0))
		return;
	if (limit_ms != 0 || is_desynced())
		(void) VirtualXactLock((VirtualTransactionId) {(int) (exporter >> 32), (uint32) exporter},
							   true);
	pg_atomic_write_u64(&wait->exporter, 0);
}

int
mgrepl_readers_outlasted(void)
{
	MgReaderWait *wait = wait_of(mgrepl_applier);

	if (wait->limit_ms == 0 || waited_ms(wait) < wait->limit_ms || is_desynced())
		return 0;
	pg_read_barrier();
	return wait->reader_pid;
}

/* ---- in the resolver ---- */

/* -1 for a process that has no slot. */
static int
procno_of(const PGPROC *proc)
{
	uint32		procno = proc != NULL ? (uint32) (proc - ProcGlobal->allProcs) : PG_UINT32_MAX;

	return procno < mgrepl_shared->n_slots ? (int) procno : -1;
}

static int
applier_of(const PGPROC *proc)
{
	return procno_of(proc) >= 0 ? mgrepl_order_find_applier(procno_of(proc), proc->pid) : -1;
}

static bool
is_read_lock(const LockInstanceData *lock, MgReaderWait *wait)
{
	const LOCKTAG *tag = &lock->locktag;
	LOCKMASK	wanted = lock->waitLockMode != NoLock ? LOCKBIT_ON(lock->waitLockMode) : 0;

	if (tag->locktag_type == LOCKTAG_VIRTUALTRANSACTION)
		return pack_vxid(tag->locktag_field1, tag->locktag_field2) ==
			pg_atomic_read_u64(&wait->exporter);
	return tag->locktag_type == LOCKTAG_RELATION &&
		(lock->holdMask | wanted) == LOCKBIT_ON(AccessShareLock);
}

/* A transaction that was told to abort can have caught the cancel request in a savepoint. */
static bool
may_be_spared(const PGPROC *proc)
{
	return procno_of(proc) >= 0 && applier_of(proc) < 0 &&
		(proc->statusFlags & PROC_IS_AUTOVACUUM) == 0 &&
		pg_atomic_read_u64(&mgrepl_slot(procno_of(proc))->doomed) == 0;
}

static void
charge_wait(int applier, PGPROC *waiter, int reader_pid)
{
	MgReaderWait *wait = wait_of(applier);
	TimestampTz start = (TimestampTz) pg_atomic_read_u64(&waiter->waitStart);
	TimestampTz now = GetCurrentTimestamp();
	TimestampTz since = start != 0 ? Max(start, checked_at[applier]) : now;

	checked_at[applier] = now;
	wait->reader_pid = reader_pid;
	(void) pg_atomic_fetch_add_u64(&wait->waited_us, Max(now - since, 1));
}

/* Can this process be waiting for the applier, in a way that the lock manager does not see? */
static bool
waits_for_cluster(const PGPROC *proc, mg_seqno seqno, MgReaderWait *wait)
{
	MgSlot	   *slot = mgrepl_slot(procno_of(proc));
	int64		since = (int64) pg_atomic_read_u64(&slot->blocked_since_us);

	/* Almost every wait of mgrepl ends only after the ordered writesets are committed. */
	if (seqno != MG_AHEAD_SEQNO)
	{
		for (int i = 0; i < MG_WAIT_COUNT; i++)
			if (proc->wait_event_info == mgrepl_wait_events[i])
				return true;
		return false;
	}
	if (since == 0 && mg_trx_is_undecided(mgrepl_slot_state(slot)))
		since = slot->submitted_us;
	return since != 0 && waited_ms(wait) >= DeadlockTimeout &&
		mgrepl_now_us() - since >= DeadlockTimeout * US_PER_MS;
}

static bool
is_other_than(int pid, int applier_pid)
{
	return pid != applier_pid;
}

static int
find_victim(const List *chain, mg_seqno seqno, MgReaderWait *wait)
{
	for (int i = 0; i < list_length(chain); i++)
	{
		const PGPROC *proc = BackendPidGetProc(list_nth_int(chain, i));

		if (procno_of(proc) >= 0 && waits_for_cluster(proc, seqno, wait))
			return procno_of(proc);
	}
	return -1;
}

bool
mgrepl_readers_spare(const LockInstanceData *holder, PGPROC *waiter, mg_seqno seqno, int *victim)
{
	int			applier = applier_of(waiter);
	int			pid = waiter->pid;
	bool		desynced = is_desynced();
	bool		is_draft = seqno == MG_AHEAD_SEQNO;
	MgReaderWait *wait = applier >= 0 ? wait_of(applier) : NULL;
	bool		cancel;
	List	   *chain;

	if (wait == NULL || pid == 0 || (wait->limit_ms == 0 && !desynced) ||
		!is_read_lock(holder, wait) || !may_be_spared(BackendPidGetProc(holder->leaderPid)))
		return false;
	charge_wait(applier, waiter, holder->leaderPid);
	if (!desynced && !is_draft && waited_ms(wait) >= Min(wait->limit_ms, ORDERED_LIMIT_MS))
		return false;

	chain = lcons_int(holder->leaderPid,
					  mgrepl_local_blockers(holder->leaderPid, is_other_than, pid));
	*victim = find_victim(chain, seqno, wait);
	cancel = list_member_int(chain, pid) ||
		(!desynced && is_draft && waited_ms(wait) >= wait->limit_ms);
	if (holder->locktag.locktag_type == LOCKTAG_RELATION &&
		mgrepl_snapshot_is_exported(MgLockBackend(holder), MgLockLxid(holder)))
	{
		pg_atomic_write_u64(&wait->exporter, pack_vxid(MgLockBackend(holder), MgLockLxid(holder)));
		cancel = true;
	}
	if (cancel)
		(void) kill(pid, SIGINT);
	return true;
}

bool
mgrepl_readers_just_checked(int applier)
{
	int64		since_us;

	if (waited_ms(wait_of(applier)) < LONG_WAIT_MS)
		return false;
	since_us = GetCurrentTimestamp() - checked_at[applier];
	return since_us >= 0 && since_us < CHECK_MS * US_PER_MS;
}
