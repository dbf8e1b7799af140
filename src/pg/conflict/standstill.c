/*
 * pg/conflict/standstill.c - see standstill.h.
 *
 * A session waits for its own node in many places: behind each reservation, for the end of
 * another node's one, for numbers of a sequence, in mgrepl.wait_for_seqno(), for a lock of a
 * session that waits for its turn.  So the resolver judges the node, and these waits have no
 * clocks of their own for that.  A transaction that runs needs no applier, and is left alone.
 * So is one that commits: its writeset ends the reservation on the other nodes, whenever its
 * turn comes here.
 *
 * A node stalls when another member has committed more, and it neither commits nor works at
 * that.  Where no member is further, their writers would wait without the reservation, too.
 *
 * An index or a large writeset takes long without a commit.  So an applier's timer tells whether
 * it has found the applier at work.  A process that is stopped, or hangs in a system call, runs no
 * timer.  A function that never ends looks like work, so work counts for a limited time.
 */
#include "postgres.h"

#include "storage/proc.h"
#include "storage/procarray.h"
#include "utils/backend_status.h"
#include "utils/memutils.h"
#include "utils/timestamp.h"
#include "utils/wait_event.h"

#include "core/wire.h"
#include "pg/conflict/bfabort.h"
#include "pg/conflict/local_waits.h"
#include "pg/conflict/standstill.h"
#include "pg/node/lock_slots.h"
#include "pg/node/order.h"
#include "pg/node/shmem.h"
#include "pg/util/clock.h"
#include "pg/util/compat.h"
#include "pg/util/guc.h"
#include "pg/util/waits.h"

/* Work without a commit counts for so many times mgrepl.stall_timeout. */
#define WORK_TIMEOUTS	30

/* ---- the node ---- */

void
mgrepl_standstill_sample(void)
{
	uint32		waits = mgrepl_wait_class(MyProc);

	/* An applier that is hindered does the same work again and again. */
	if ((waits == 0 || waits == PG_WAIT_IO || waits == PG_WAIT_LWLOCK || waits == PG_WAIT_IPC) &&
		pg_atomic_read_u64(&mgrepl_shared->apply_hindered) == 0)
	{
		pg_atomic_write_u32(&mgrepl_shared->apply_worked, 1);
		(void) pg_atomic_fetch_add_u32(&mgrepl_shared->apply_samples, 1);
	}
}

static bool
another_member_is_beyond(uint64 seqno)
{
	bool		found = false;

	LWLockAcquire(mgrepl_shared->status_lock, LW_SHARED);
	for (uint32 i = 0; i < mgrepl_shared->n_members && !found; i++)
		found = mgrepl_shared->members[i].role != MG_ROLE_ARBITRATOR && mgrepl_shared->members[i].committed > seqno &&
			!mgrepl_shared->members[i].self;
	LWLockRelease(mgrepl_shared->status_lock);
	return found;
}

static bool
node_stalls(void)
{
	static uint64 position = 0;
	static int64 behind_us = 0;	/* since then the node is seen behind at `position`; 0: it is not */
	static int64 worked_us = 0;
	uint64		committed = mgrepl_order_committed();
	int64		limit_us = mgrepl_stall_timeout_ms * INT64CONST(1000);
	int64		now = mgrepl_now_us();
	bool		stands_still;

	if (pg_atomic_exchange_u32(&mgrepl_shared->apply_worked, 0) != 0)
		worked_us = now;
	if (!another_member_is_beyond(committed))
		behind_us = 0;
	else if (behind_us == 0 || position != committed)
		behind_us = now;
	position = committed;
	stands_still = limit_us > 0 && behind_us != 0 && now - Max(behind_us, worked_us) > limit_us;
	pg_atomic_write_u64(&mgrepl_shared->stands_still_at, stands_still ? committed + 1 : 0);
	return stands_still || (limit_us > 0 && behind_us != 0 && now - behind_us > WORK_TIMEOUTS * limit_us);
}

/* ---- its sessions ---- */

/* What the resolver has seen of a process that waits for its client. */
typedef struct Silence
{
	int			changes;		/* of its entry in pg_stat_activity: each statement counts, and each row of a COPY */
	TimestampTz since;
} Silence;

/*
 * Since when the process has had nothing from its client; 0: it does not wait for that.  Its state would not tell:
 * it stays active in the middle of a COPY, and until the client sends Sync.
 *
 * *in_transfer: it is in the middle of a COPY, or its client does not take what it is sent.  A client that is slow
 * looks the same there, since both sides send some kB at a time.
 */
static TimestampTz
idle_since(int procno, bool *in_transfer)
{
	static Silence *seen = NULL;
	PGPROC	   *proc = mgrepl_proc(procno);
	uint32		waits = proc->wait_event_info;
	TimestampTz since = 0;

	if (seen == NULL)
		seen = MemoryContextAllocZero(TopMemoryContext, mgrepl_shared->n_slots * sizeof(Silence));
	if (waits != WAIT_EVENT_CLIENT_READ && waits != WAIT_EVENT_CLIENT_WRITE)
	{
		seen[procno].since = 0;	/* a query that sends its rows changes no count */
		return 0;
	}
	pgstat_clear_backend_activity_snapshot();
	for (int i = 1; i <= pgstat_fetch_stat_numbackends() && since == 0; i++)
	{
		LocalPgBackendStatus *local = MgLocalBackendStatus(i);

		if (local == NULL || local->backendStatus.st_procpid != proc->pid || local->backendStatus.st_state == STATE_DISABLED)
			continue;
		if (seen[procno].since < local->backendStatus.st_proc_start_timestamp || seen[procno].changes != local->backendStatus.st_changecount)
			seen[procno] = (Silence) {local->backendStatus.st_changecount, GetCurrentTimestamp()};
		since = seen[procno].since;
		*in_transfer = waits == WAIT_EVENT_CLIENT_WRITE || local->backendStatus.st_progress_command == PROGRESS_COMMAND_COPY;
	}
	pgstat_clear_backend_activity_snapshot();
	return since;
}

static bool
is_mark(const LockInstanceData *lock)
{
	return lock->pid == 0 && lock->locktag.locktag_type == LOCKTAG_USERLOCK && lock->locktag.locktag_field4 == MG_PREPARED_MARK;
}

/* A prepared transaction has no process.  Its locks have its virtual id in common. */
static bool
is_marked(const LockData *all, const LockInstanceData *held)
{
	for (const LockInstanceData *mark = all->locks; mark < all->locks + all->nelements; mark++)
		if (is_mark(mark) && MgLockBackend(mark) == MgLockBackend(held) && MgLockLxid(mark) == MgLockLxid(held))
			return true;
	return false;
}

static bool
wants_marked_lock(const LockData *all, int pid)
{
	const LockInstanceData *end = all->locks + all->nelements;

	for (const LockInstanceData *wanted = all->locks; wanted < end; wanted++)
	{
		if (wanted->leaderPid != pid || wanted->waitLockMode == NoLock)
			continue;
		for (const LockInstanceData *held = all->locks; held < end; held++)
			if (held->pid == 0 && memcmp(&held->locktag, &wanted->locktag, sizeof(LOCKTAG)) == 0 &&
				(held->holdMask & GetLockTagsMethodTable(&held->locktag)->conflictTab[wanted->waitLockMode]) != 0 && is_marked(all, held))
				return true;
	}
	return false;
}

/* A transaction with such keys gives its wait up, or is judged by itself.  The transactions behind it can stay. */
static bool
lacks_keys_of_statement(int pid, int unused)
{
	PGPROC	   *proc = BackendPidGetProc(pid);
	uint32		procno = proc != NULL ? (uint32) (proc - ProcGlobal->allProcs) : PG_UINT32_MAX;
	MgSlot	   *slot = procno < mgrepl_shared->n_slots ? mgrepl_slot((int) procno) : NULL;

	return slot == NULL || pg_atomic_read_u64(&slot->reserved_at) == 0 || !slot->for_statement;
}

static bool
has_prepared_definitions(const LockData *all)
{
	for (int i = 0; i < all->nelements; i++)
		if (is_mark(&all->locks[i]))
			return true;
	return false;
}

/* For a lock of theirs, or for a chain of other transactions that ends at one. */
static bool
waits_for_prepared_definitions(int pid)
{
	const LockData *all = GetLockStatusData();
	ListCell   *cell;

	if (!has_prepared_definitions(all))
		return false;
	foreach(cell, mgrepl_local_blockers(pid, lacks_keys_of_statement, 0))
		if (lacks_keys_of_statement(lfirst_int(cell), 0) && wants_marked_lock(all, lfirst_int(cell)))
			return true;
	return wants_marked_lock(all, pid);
}

/* Is this transaction exempt from the timeouts that nobody has set?  See standstill.h. */
static bool
may_stand_still(int procno, bool stalls)
{
	MgSlot	   *slot = mgrepl_slot(procno);
	bool		waits = mgrepl_lock_slots[procno].waits_since != 0 || mgrepl_proc_waiting(procno) != NULL;

	return slot->for_statement && slot->queues && !stalls &&
		MgFindSetting(slot->defines ? "mgrepl.ddl_idle_timeout" : "mgrepl.lock_idle_timeout")->source == PGC_S_DEFAULT &&
		(!waits || !has_prepared_definitions(GetLockStatusData()));
}

/* Why the transaction of this process is to be rolled back; 0: it is not. */
static uint64
reason_to_end(int procno, bool stalls)
{
	PGPROC	   *proc = mgrepl_proc(procno);
	MgSlot	   *slot = mgrepl_slot(procno);
	uint64		asked = pg_atomic_read_u64(&slot->doomed_by);
	PGPROC	   *waiter = mgrepl_proc_waiting(procno);
	bool		waits_for_lock = waiter != NULL;
	bool		in_transfer = false;
	int			timeout;
	TimestampTz since;

	/* A savepoint may have caught the cancel. */
	if (asked == MG_STOOD_STILL || asked == MG_NODE_STOOD_STILL || asked == MG_BEHIND_PREPARED)
		return asked;
	if (stalls && (waits_for_lock || mgrepl_wait_class(proc) == PG_WAIT_EXTENSION))
		return MG_NODE_STOOD_STILL;

	/* A migration that tries again and again with a short lock_timeout is hardly ever seen to wait. */
	if (stalls && pg_atomic_read_u64(&slot->waited_in_vain) == mgrepl_order_committed() + 1)
		return MG_NODE_STOOD_STILL;
	since = waits_for_lock ? (TimestampTz) pg_atomic_read_u64(&waiter->waitStart) : idle_since(procno, &in_transfer);
	if (since == 0)
		since = *(volatile TimestampTz *) &mgrepl_lock_slots[procno].waits_since;
	timeout = slot->defines ? mgrepl_ddl_idle_timeout_ms : mgrepl_lock_idle_timeout_ms;
	if (in_transfer && timeout != 0)	/* the longer one; 0 is no limit */
		timeout = mgrepl_lock_idle_timeout_ms == 0 ? 0 : Max(timeout, mgrepl_lock_idle_timeout_ms);

	/* The end of prepared definitions waits for every replicated statement (pg/commit/prepared.c): a deadlock that PostgreSQL cannot see. */
	if (waits_for_lock && slot->for_statement && !slot->tries_briefly && since != 0 &&
		TimestampDifferenceExceeds(since, GetCurrentTimestamp(), DeadlockTimeout) && waits_for_prepared_definitions(proc->pid) &&
		since == (TimestampTz) pg_atomic_read_u64(&waiter->waitStart))
		return MG_BEHIND_PREPARED;
	return timeout > 0 && since != 0 && TimestampDifferenceExceeds(since, GetCurrentTimestamp(), timeout) &&
		!may_stand_still(procno, stalls) ? MG_STOOD_STILL : 0;
}

void
mgrepl_standstill_end(void)
{
	bool		stalls = node_stalls();

	for (int i = 0; i < (int) mgrepl_shared->n_slots; i++)
	{
		uint64		reason;

		if (pg_atomic_read_u64(&mgrepl_slot(i)->reserved_at) != 0 && (reason = reason_to_end(i, stalls)) != 0)
			mgrepl_bfabort_victim(i, reason);
	}
}
