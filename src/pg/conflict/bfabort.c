/*
 * pg/conflict/bfabort.c - see bfabort.h for who is rolled back and when.
 *
 * How a cancel meets the right transaction.  A signal is addressed to a process,
 * not to a transaction, and a session's next statement is innocent.  So the
 * sender first writes the victim's local transaction id into the victim's slot
 * and counts itself in there, then looks once more whether that transaction is
 * still running, signals, and counts itself out.  The victim, once its lxid is
 * gone from its PGPROC, looks at the same word: if it is set, it waits until no
 * sender is inside, takes delivery of the signals sent, and drops the pending
 * cancel.  Either the sender sees that the transaction is over, or the victim
 * sees the sender (each writes, then reads, with a full barrier between).  The
 * same hand-shake after a slot became SUBMITTED keeps a cancel out of the wait
 * for a verdict.  A user's own cancel that arrives in the same instant is
 * dropped too; it could as well have come too late.  Only the SIGTERM for a deaf
 * victim has a window left: a transaction that ends by itself in the very
 * microseconds of it loses its connection, though not its outcome.
 *
 * Holding ProcArrayLock around check and signal was rejected: transactions
 * without an xid end without it, and a signal sent is not yet a signal seen.
 *
 * Slot word `doomed`: bits 0-31 lxid, bit 32 set, bit 33: a sender came in time,
 * bits 34 and up: senders inside.
 *
 * A running victim takes the cancel at its next CHECK_FOR_INTERRUPTS.  An idle
 * one ignores it, but processes catch-up interrupts: these make it read the
 * shared invalidation queue, where a message for a relation that does not exist
 * calls our relcache callback, and that rolls back.  The interrupt is sent in
 * both cases (the victim may be just about to become idle) and does nothing to a
 * running statement.  The cancel is held back at first from a victim that does
 * not look as if it ran something, and spares the end of a block (pg/conflict/block_end.h).
 * PostgreSQL's own way, the recovery conflict, kills an idle session.
 */
#include "postgres.h"

#include <poll.h>
#include <signal.h>

#include "access/subtrans.h"
#include "access/transam.h"
#include "access/xact.h"
#include "executor/spi.h"
#include "libpq/libpq.h"
#include "libpq/libpq-be.h"
#include "miscadmin.h"
#include "nodes/parsenodes.h"
#include "storage/lock.h"
#include "storage/proc.h"
#include "storage/procarray.h"
#include "storage/procsignal.h"
#include "storage/sinval.h"
#include "storage/spin.h"
#include "tcop/dest.h"
#include "tcop/pquery.h"
#include "tcop/tcopprot.h"
#include "utils/backend_status.h"
#include "utils/inval.h"
#include "utils/memutils.h"
#include "utils/portal.h"
#include "utils/ps_status.h"
#include "utils/wait_event.h"

#include "pg/conflict/bfabort.h"
#include "pg/conflict/block_end.h"
#include "pg/conflict/conflict_log.h"
#include "pg/conflict/local_waits.h"
#include "pg/conflict/maintain.h"
#include "pg/conflict/make_way.h"
#include "pg/conflict/readers.h"
#include "pg/conflict/trials.h"
#include "pg/node/ahead.h"
#include "pg/node/counters.h"
#include "pg/node/final_error.h"
#include "pg/node/lock_slots.h"
#include "pg/node/order.h"
#include "pg/node/shmem.h"
#include "pg/node/slot.h"
#include "pg/patch/error_fields.h"
#include "pg/patch/guc_records.h"
#include "pg/patch/transaction.h"
#include "pg/util/clock.h"
#include "pg/util/compat.h"
#include "pg/util/guc.h"
#include "pg/util/work_pool.h"

#define DOOM_SET			(UINT64CONST(1) << 32)
#define DOOM_MARK_BITS		(DOOM_SET | PG_UINT32_MAX)
#define DOOM_IN_TIME		(UINT64CONST(1) << 33)
#define DOOM_SENDER			(UINT64CONST(1) << 34)
#define DOOM_MARK(lxid)		(DOOM_SET | (uint64) (lxid))

/* A victim is not signalled again before this; longer than any healthy one needs. */
#define RESIGNAL_US			1500

/* For this long a victim that may be about to roll back by itself is not cancelled. */
#define PATIENCE_US			20000

/* A victim that is still there after this long hears no cancel. */
#define DEAF_US				5000000

/* One that waits for its client in the middle of a statement cannot hear one: PostgreSQL reads or writes on. */
#define DEAF_READING_US		1000000

/* ... and is then asked no more often than this; below ASKED_ANEW_US. */
#define DEAF_RESIGNAL_US	500000

/* Not asked for this long: it was out of the way meanwhile; above the resolver's longest pause. */
#define ASKED_ANEW_US		1000000

/* No relation has this OID (it is the database template1). */
#define NO_RELATION			((Oid) 1)

/* Who was asked by this process, and when; indexed by proc number. */
typedef struct MgAsked
{
	uint64		mark;
	uint64		first_us;
	uint64		last_us;
	bool		told;			/* the log says that its connection is being ended */
} MgAsked;

static MgAsked *asked = NULL;
static int	asker_pid = 0;		/* the blocked process for which this one is acting */

/*
 * The open block of this session is a failed one, and brute force is why: its
 * statements and its COMMIT report 40001.  True from the rollback until the next
 * transaction ends, so always looked at together with the block's state.
 */
static bool block_lost = false;
static uint64 block_lost_to = 0;

/* The open block is an empty one in place of what was rolled back; the first thing that it is told to do fails. */
static bool block_stands_in = false;

/*
 * A COMMIT in a procedure that is cancelled: PostgreSQL ends the transaction and
 * begins the next one before it reports the error, and this still belongs to the
 * former.  Looked at only until the next one has a snapshot.
 */
static uint64 procedure_lost_to = 0;
static bool told_lost = false;	/* the client has been told of the present transaction */

/* This transaction's writeset went to the provider: its fate is the cluster's to tell. */
static bool handed_over = false;

/* ---------- common ---------- */

static bool
slot_exists(int procno)
{
	return procno >= 0 && (uint32) procno < mgrepl_shared->n_slots;
}

/* This process's slot; NULL in a process that has none. */
static MgSlot *
own_slot(void)
{
	if (mgrepl_shared == NULL || MyProc == NULL || !slot_exists(MgMyProcno()))
		return NULL;
	return mgrepl_slot(MgMyProcno());
}

/* The applier that this process is; a proc number alone may have passed on to another process. */
static int
find_applier(int procno)
{
	return mgrepl_order_find_applier(procno, mgrepl_proc(procno)->pid);
}

static bool
is_provider_or_resolver(int procno)
{
	bool		found;

	SpinLockAcquire(&mgrepl_shared->monitor.mutex);
	found = procno == mgrepl_shared->provider_procno || procno == mgrepl_shared->resolver_procno;
	SpinLockRelease(&mgrepl_shared->monitor.mutex);
	return found;
}

/* ---------- the sender ---------- */

/* Is it time to ask this victim (again)?  Notes that it was, and for how long already. */
static bool
ask_now(int procno, uint64 mark, uint64 *asked_us)
{
	uint64		now = mgrepl_now_us();
	MgAsked    *entry;

	if (asked == NULL)
		asked = MemoryContextAllocZero(TopMemoryContext, mgrepl_shared->n_slots * sizeof(MgAsked));
	entry = &asked[procno];

	if (entry->mark != mark || now - entry->last_us > ASKED_ANEW_US)
	{
		entry->mark = mark;
		entry->first_us = now;
		entry->told = false;
	}
	else if (now - entry->last_us < (now - entry->first_us > DEAF_READING_US ? DEAF_RESIGNAL_US : RESIGNAL_US))
		return false;
	entry->last_us = now;
	*asked_us = now - entry->first_us;
	return true;
}

/*
 * Marks the transaction and counts this process in.  A full barrier.  False: it has ended, and
 * the next one of its session is marked, whose mark must stay: else it would take the cancel for
 * its user's.
 */
static bool
sender_enter(MgSlot *slot, uint64 mark, PGPROC *proc, LocalTransactionId lxid)
{
	uint64		word = pg_atomic_read_u64(&slot->doomed);

	do
	{
		pg_read_barrier();
		if ((word & DOOM_MARK_BITS) != 0 && (word & DOOM_MARK_BITS) != mark && MgProcLxid(proc) != lxid)
			return false;
	} while (!pg_atomic_compare_exchange_u64(&slot->doomed, &word,
											 ((word & ~DOOM_MARK_BITS) | mark) + DOOM_SENDER));
	if ((word & DOOM_MARK_BITS) != mark)
		pg_atomic_write_u64(&slot->doomed_at, mgrepl_now_us());
	return true;
}

/*
 * For how long the transaction has been marked, by any process: an applier asks all
 * that are in its way and then waits for one after the other.
 */
static uint64
doomed_for_us(MgSlot *slot, uint64 mark)
{
	uint64		at = pg_atomic_read_u64(&slot->doomed_at);
	uint64		now = mgrepl_now_us();

	return (pg_atomic_read_u64(&slot->doomed) & DOOM_MARK_BITS) == mark && at != 0 && at < now ? now - at : 0;
}

/* Counts out.  The last sender takes the mark away, unless one came in time: the victim has its cancel to drop. */
static void
sender_leave(MgSlot *slot, bool in_time)
{
	uint64		word = pg_atomic_read_u64(&slot->doomed);
	uint64		next;

	do
	{
		next = (word - DOOM_SENDER) | (in_time ? DOOM_IN_TIME : 0);
		if ((next & ~DOOM_MARK_BITS) == 0)
			next = 0;
	} while (!pg_atomic_compare_exchange_u64(&slot->doomed, &word, next));
}

/* The lowest seqno that asked; 0 is none. */
static void
note_doomed_by(MgSlot *slot, uint64 seqno)
{
	uint64		by = pg_atomic_read_u64(&slot->doomed_by);

	while (by == 0 || by > seqno)
	{
		if (pg_atomic_compare_exchange_u64(&slot->doomed_by, &by, seqno))
			return;
	}
}

/* Makes an idle backend run its relcache callbacks; harmless to any other. */
static void
interrupt_idle(PGPROC *proc, int pid)
{
	SharedInvalidationMessage msg;

	memset(&msg, 0, sizeof(msg));
	msg.rc.id = SHAREDINVALRELCACHE_ID;
	msg.rc.dbId = proc->databaseId;
	msg.rc.relId = NO_RELATION;
	SendSharedInvalidMessages(&msg, 1);
	SendProcSignal(pid, PROCSIG_CATCHUP_INTERRUPT, MgProcBackendId(proc));
}

/*
 * Does the backend look as if it ran a statement that a cancel should end?
 * Whatever takes long without waiting for a lock holds a snapshot.
 */
static bool
looks_busy(PGPROC *proc)
{
	return proc->waitStatus == PROC_WAIT_STATUS_WAITING ||
		(TransactionIdIsValid(proc->xmin) && proc->wait_event_info != WAIT_EVENT_CLIENT_READ);
}

/*
 * Is this process in the middle of a statement, or of an implicit transaction, and
 * waits for its client to send more, or to take what it is sent?  An idle one reads, too,
 * but runs nothing.  Looks at all processes: only for a victim that has not reacted for long.
 */
static bool
stalls_in_statement(PGPROC *proc)
{
	bool		found = false;

	if (proc->wait_event_info == WAIT_EVENT_CLIENT_WRITE)
		return true;
	if (proc->wait_event_info != WAIT_EVENT_CLIENT_READ)
		return false;
	pgstat_clear_backend_activity_snapshot();
	for (int i = 1; i <= pgstat_fetch_stat_numbackends() && !found; i++)
	{
		LocalPgBackendStatus *local = MgLocalBackendStatus(i);

		if (local != NULL && local->backendStatus.st_procpid == proc->pid)
			found = local->backendStatus.st_state == STATE_RUNNING || local->backendStatus.st_state == STATE_FASTPATH;
	}
	pgstat_clear_backend_activity_snapshot();
	return found;
}

/* What to send to a victim that has been asked for `asked_us`, and is marked for `doomed_us`; 0: no signal. */
static int
signal_for(PGPROC *proc, uint64 asked_us, uint64 doomed_us)
{
	if ((proc->statusFlags & PROC_IS_AUTOVACUUM) != 0)
		return SIGINT;
	if (asked_us > DEAF_US || (doomed_us > DEAF_READING_US && stalls_in_statement(proc)))
		return SIGTERM;
	return asked_us > PATIENCE_US || looks_busy(proc) ? SIGINT : 0;
}

/* As pg_terminate_backend() does it: a session that waits for the program of a COPY hears nothing until that has ended. */
static bool
end_with_programs(int pid)
{
	return pid > 0 && (kill(-pid, SIGTERM) == 0 || kill(pid, SIGTERM) == 0);
}

/* Asks the transaction `lxid` of backend `procno` to make way, if it is still the one there. */
static void
doom(int procno, LocalTransactionId lxid, mg_seqno seqno)
{
	PGPROC	   *proc = mgrepl_proc(procno);
	MgSlot	   *slot = mgrepl_slot(procno);
	uint64		mark = DOOM_MARK(lxid);
	mg_trx_state state = mgrepl_slot_state(slot);
	uint64		asked_us;
	int			signo;
	bool		in_time;
	bool		is_open;

	/* Read once: since PostgreSQL 17, an exiting backend sets its pid to 0. */
	int			pid = *(volatile int *) &proc->pid;

	if (pid != 0 && mg_trx_is_undecided(state))
		mgrepl_trials_meet(slot, seqno, asker_pid);
	if (pid == 0 || mg_trx_is_undecided(state) || mgrepl_trials_spare(slot, seqno, asker_pid) ||
		(mg_trx_is_certified(state) && !mg_trx_makes_way(state, slot->seqno, seqno)))
		return;
	if (!ask_now(procno, mark, &asked_us))
		return;
	mgrepl_conflict_blame(procno, lxid, seqno, asker_pid, &mgrepl_conflict_obstacle);
	signo = signal_for(proc, asked_us, doomed_for_us(slot, mark));

	/* Nothing between these two may sleep or fail: the victim may be waiting. */
	if (!sender_enter(slot, mark, proc, lxid))
		return;
	in_time = MgProcLxid(proc) == lxid;
	state = mgrepl_slot_state(slot);
	is_open = !mg_trx_holds_locks(state);
	pg_read_barrier();
	if (signo == SIGINT && slot->makes_way)
		signo = 0;
	if (in_time)
	{
		note_doomed_by(slot, seqno);
		if (is_open && signo == SIGTERM)
			(void) end_with_programs(pid);
		else if (is_open && signo != 0)
			kill(pid, signo);
	}
	sender_leave(slot, in_time);

	if (!in_time)
		return;
	if (mg_trx_is_certified(state))
		mgrepl_wake(procno);
	else if (is_open && proc->waitStatus != PROC_WAIT_STATUS_WAITING)
		interrupt_idle(proc, pid);
	if (is_open && signo == SIGTERM && !asked[procno].told)
	{
		asked[procno].told = true;
		ereport(LOG,
				(errmsg("bfabort: terminating process %d because it blocks writeset %llu",
						pid, (unsigned long long) seqno),
				 errdetail("The session holds a lock that a replicated transaction needs. It is waiting for its client and did not respond to a cancel request."),
				 errhint("A client with an open transaction should not pause in the middle of a COPY, a result set or a pipeline.")));
	}
}

void
mgrepl_bfabort_victim(int procno, mg_seqno seqno)
{
	LocalTransactionId lxid;

	if (!slot_exists(procno) || procno == MgMyProcno())
		return;
	lxid = MgProcLxid(mgrepl_proc(procno));
	if (lxid == InvalidLocalTransactionId)
		return;
	if (find_applier(procno) >= 0 || is_provider_or_resolver(procno))
		return;
	doom(procno, lxid, seqno);
}

bool
mgrepl_bfabort_xid(TransactionId xid, mg_seqno seqno)
{
	TransactionId top = xid;
	int			pid = BackendXidGetPid(xid);
	PGPROC	   *proc;
	int			procno;
	LocalTransactionId lxid;

	if (pid == 0)
	{
		/* A prepared transaction, a subtransaction, or over. */
		if (!TransactionIdIsNormal(xid) || !TransactionIdIsInProgress(xid))
			return false;
		top = SubTransGetTopmostTransaction(xid);
		if (top == xid)
			return false;
		pid = BackendXidGetPid(top);
	}
	proc = pid == 0 ? NULL : BackendPidGetProc(pid);
	if (proc == NULL)
		return false;

	/* In this order: `top` had begun before, so if it is still there the lxid is its own. */
	lxid = MgProcLxid(proc);
	pg_read_barrier();
	if (*(volatile TransactionId *) &proc->xid != top || lxid == InvalidLocalTransactionId)
		return false;

	procno = (int) (proc - ProcGlobal->allProcs);
	if (!slot_exists(procno) || procno == MgMyProcno() || find_applier(procno) >= 0 ||
		is_provider_or_resolver(procno))
		return false;
	asker_pid = MyProcPid;
	doom(procno, lxid, seqno);
	return true;
}

/* ---------- who blocks an applier ---------- */

/*
 * An applier on a higher seqno that is in the way starts its group again; it catches
 * the cancel.  The signal goes to the process that was that applier a moment ago, not
 * to whichever has its place in the list of processes by now.
 */
static bool
restart_applier(int applier, int procno, mg_seqno seqno)
{
	uint64		busy = mgrepl_order_busy(applier);
	uint64		asked_us;
	int			pid;

	if (busy <= seqno && (busy != seqno || !mgrepl_trials_displace(applier, seqno, asker_pid)))
		return false;
	pid = mgrepl_proc(procno)->pid;
	if (mgrepl_order_find_applier(procno, pid) == applier && ask_now(procno, DOOM_SET | (busy & PG_UINT32_MAX), &asked_us))
		kill(pid, SIGINT);
	return true;
}

bool
mgrepl_bfabort_temporary(int procno, int pid)
{
	if (slot_exists(procno))
		mgrepl_slot(procno)->ended = pid;
	pg_memory_barrier();
	return end_with_programs(pid);
}

static bool
make_way(const LockInstanceData *blocker, mg_seqno seqno)
{
	PGPROC	   *proc;
	int			procno;
	int			applier;

	if (blocker->pid == 0)
		return false;			/* prepared: pg/conflict/beside_prepared.h */
	proc = BackendPidGetProc(blocker->leaderPid);
	if (proc == NULL)
		return false;
	procno = (int) (proc - ProcGlobal->allProcs);
	if (!slot_exists(procno))
		return false;

	applier = find_applier(procno);
	if (applier >= 0)
		return restart_applier(applier, procno, seqno);

	/* The lock's own lxid is exact, but a parallel worker's is not its leader's. */
	if (blocker->pid != blocker->leaderPid)
		mgrepl_bfabort_victim(procno, seqno);
	else if (MgLockLxid(blocker) != InvalidLocalTransactionId && !is_provider_or_resolver(procno))
		doom(procno, MgLockLxid(blocker), seqno);
	return true;
}

/* The applier waits for a reader, and this process keeps that reader from ending.  -1: none does. */
static void
end_deadlock(int procno, mg_seqno seqno)
{
	int			applier = procno >= 0 ? find_applier(procno) : -1;

	if (applier >= 0)
		(void) restart_applier(applier, procno, seqno);
	else
		mgrepl_bfabort_victim(procno, seqno);
}

/* Is `other` ahead of the blocked process in the queue for the lock? */
static bool
is_ahead(const BlockedProcsData *data, const BlockedProcData *blocked, int other)
{
	for (int i = 0; i < blocked->num_waiters; i++)
	{
		if (data->waiter_pids[blocked->first_waiter + i] == other)
			return true;
	}
	return false;
}

/* Held for a moment only, whatever becomes of the transaction: worth waiting for. */
static bool
is_short_lock(const LOCKTAG *tag)
{
	switch ((LockTagType) tag->locktag_type)
	{
		case LOCKTAG_RELATION_EXTEND:
		case LOCKTAG_PAGE:
			return true;
		default:
			return false;
	}
}

/*
 * A statement that is spared may wait itself, for a transaction whose turn comes behind
 * the applier's.  Not for one that is spared, too: PostgreSQL ends such a circle.
 */
static int
clear_way_of(int pid, mg_seqno seqno)
{
	static bool inside = false;
	int			n = 0;

	if (!inside)
	{
		inside = true;
		n = mgrepl_bfabort_resolve(pid, seqno);
		inside = false;
	}
	return n;
}

/*
 * The lock service lets a writer overtake a strong lock that still waits locally
 * (core/lock/table_int.h).  That writer's applier does the same, and aborts nobody.
 */
static bool
overtakes(const LockInstanceData *own, const LockInstanceData *other)
{
	return pg_atomic_read_u32(&mgrepl_lock_shared->n_strong) != 0 && !mgrepl_is_system_worker(other->pid) &&
		mgrepl_local_overtake(own);
}

/* As pg_blocking_pids: a conflicting lock held, or a conflicting request further ahead. */
static int
clear_lock(const BlockedProcsData *data, const BlockedProcData *blocked, mg_seqno seqno)
{
	const LockInstanceData *locks = &data->locks[blocked->first_lock];
	const LockInstanceData *own = NULL;
	PGPROC	   *waiter = BackendPidGetProc(blocked->pid);
	LOCKMASK	conflicts;
	int			n = 0;

	for (int i = 0; i < blocked->num_locks; i++)
	{
		if (locks[i].pid == blocked->pid)
			own = &locks[i];
	}
	if (own == NULL || is_short_lock(&own->locktag))
		return 0;
	memset(&mgrepl_conflict_obstacle, 0, sizeof(mgrepl_conflict_obstacle));
	if (own->locktag.locktag_type == LOCKTAG_RELATION || own->locktag.locktag_type == LOCKTAG_TUPLE)
		mgrepl_conflict_obstacle.relid = own->locktag.locktag_field2;
	conflicts = GetLockTagsMethodTable(&own->locktag)->conflictTab[own->waitLockMode];

	for (int i = 0; i < blocked->num_locks; i++)
	{
		const LockInstanceData *other = &locks[i];
		bool		holds = (conflicts & other->holdMask) != 0;
		bool		wants = other->waitLockMode != NoLock &&
			(conflicts & LOCKBIT_ON(other->waitLockMode)) != 0;
		int			victim;

		if (other == own || other->leaderPid == own->leaderPid)
			continue;
		if (!holds && !(wants && is_ahead(data, blocked, other->pid)))
			continue;
		if (!holds && overtakes(own, other))
			n++;
		else if (waiter != NULL && mgrepl_readers_spare(other, waiter, seqno, &victim))
		{
			end_deadlock(victim, seqno);
			n++;
		}
		else if (waiter == NULL || !mgrepl_maintain_spares(other, waiter))
			n += make_way(other, seqno) ? 1 : 0;
		else
			n += clear_way_of(other->pid, seqno);
	}
	return n;
}

int
mgrepl_bfabort_resolve(int applier_pid, mg_seqno seqno)
{
	BlockedProcsData *data = GetBlockerStatusData(applier_pid);
	int			n = 0;
	int			outer = asker_pid;

	for (int i = 0; i < data->nprocs; i++)
	{
		asker_pid = applier_pid;
		n += clear_lock(data, &data->procs[i], seqno);
	}
	asker_pid = outer;
	memset(&mgrepl_conflict_obstacle, 0, sizeof(mgrepl_conflict_obstacle));
	return n;
}

/* ---------- the victim ---------- */

bool
mgrepl_bfabort_doomed(void)
{
	MgSlot	   *slot = own_slot();
	uint64		word;
	mg_trx_state state;

	if (slot == NULL)
		return false;
	word = pg_atomic_read_u64(&slot->doomed);
	if (word == 0 || (word & DOOM_MARK_BITS) != DOOM_MARK(MgProcLxid(MyProc)))
		return false;

	state = mgrepl_slot_state(slot);
	if (mg_trx_is_certified(state))
		return mg_trx_makes_way(state, slot->seqno, pg_atomic_read_u64(&slot->doomed_by));
	return !mg_trx_is_undecided(state);
}

/* Doomed, and nothing of it went to the cluster: 40001 is the truth. */
static bool
lost(void)
{
	return !handed_over && mgrepl_bfabort_doomed() && !mg_trx_holds_locks(mgrepl_slot_state(own_slot()));
}

/* The error context tells a handler's rollback from a client's, which runs in no function. */
bool
mgrepl_bfabort_stops_handler(void)
{
	return error_context_stack != NULL && lost();
}

static const char *
lost_message(uint64 to)
{
	if (to == MG_STOOD_STILL && !own_slot()->defines)
		return "rolled back: transaction holding cluster-wide locks was idle or blocked for longer than mgrepl.lock_idle_timeout";
	if (to == MG_STOOD_STILL)
		return "rolled back: transaction that has executed DDL was idle or blocked for longer than mgrepl.ddl_idle_timeout (mgrepl.lock_idle_timeout while transferring rows)";
	if (to == MG_NODE_STOOD_STILL)
		return "rolled back: transaction blocks other nodes, and this node has applied nothing for longer than mgrepl.stall_timeout";
	if (to == MG_BEHIND_PREPARED)
		return "could not serialize access: rolled back to let a prepared transaction end";
	return "could not serialize access: rolled back due to a conflict with a transaction of another node";
}

/* Which one is no part of the message: who collects errors counts equal ones. */
static char *
lost_detail(uint64 to)
{
	if (to == MG_NODE_STOOD_STILL)
		return pstrdup("mgrepl.activity shows what this node is waiting for. The transaction can be run on another node in the meantime.");
	if (to == MG_BEHIND_PREPARED)
		return pstrdup("This transaction was waiting, directly or indirectly, for a lock held by the prepared transaction. That transaction has executed DDL and cannot finish concurrently with TRUNCATE or other DDL.");
	return to == MG_STOOD_STILL ? NULL : mgrepl_conflict_abort_detail();
}

static void
raise_lost(uint64 to)
{
	char	   *detail = lost_detail(to);

	ereport(ERROR,
			(errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
			 errmsg("%s", lost_message(to)),
			 detail != NULL ? errdetail("%s", detail) : 0,
			 errhint("%s", mgrepl_make_way_hint("Retry the transaction.")),
			 mgrepl_errfinal()));
}

void
mgrepl_bfabort_check_block(void)
{
	if (unlikely(block_stands_in))
		raise_lost(block_lost_to);
}

void
mgrepl_bfabort_check(void)
{
	mgrepl_bfabort_check_block();
	if (lost())
		raise_lost(pg_atomic_read_u64(&own_slot()->doomed_by));
}

/*
 * Waits until no sender is inside, then takes delivery of what they sent: POSIX
 * has sigprocmask() deliver a pending signal before it returns.  A cancel that
 * is pending then is ours, unless the session makes way by itself.  Returns the word
 * without senders.
 */
static uint64
drain_senders(MgSlot *slot)
{
	uint64		word;
	int			spins = 0;
	sigset_t	none;

	while ((word = pg_atomic_read_u64(&slot->doomed)) >= DOOM_SENDER)
	{
		pg_spin_delay();
		if (++spins > 1000)
			pg_usleep(20L);		/* the sender has lost its processor, perhaps to us */
	}
	sigemptyset(&none);
	sigprocmask(SIG_UNBLOCK, &none, NULL);
	if (!slot->makes_way)
		QueryCancelPending = false;
	return word;
}

void
mgrepl_bfabort_makes_way(void)
{
	own_slot()->makes_way = true;
	pg_write_barrier();
}

void
mgrepl_bfabort_submitted(bool final)
{
	MgSlot	   *slot = own_slot();

	handed_over = final;
	pg_memory_barrier();
	if (slot != NULL && pg_atomic_read_u64(&slot->doomed) != 0)
		(void) drain_senders(slot);
}

void
mgrepl_bfabort_xact_end(bool is_commit)
{
	MgSlot	   *slot = own_slot();
	bool		own_fate = !handed_over;
	bool		told = told_lost;
	uint64		word;

	told_lost = false;
	procedure_lost_to = 0;
	block_lost = block_stands_in && !is_commit && IsTransactionBlock();
	block_stands_in = false;
	handed_over = false;
	if (slot == NULL)
		return;
	mgrepl_maintain_xact_end();
	pg_memory_barrier();		/* our lxid is gone from MyProc; now look who came before */
	if (pg_atomic_read_u64(&slot->doomed) == 0)
	{
		slot->makes_way = false;
		return;
	}

	do
	{
		word = drain_senders(slot);
	} while (!pg_atomic_compare_exchange_u64(&slot->doomed, &word, 0));
	slot->makes_way = false;

	/* Latecomers take their marks away again, so one that is left was ours. */
	if (word != 0 && !is_commit && own_fate && MyBackendType != B_AUTOVAC_WORKER)
	{
		mgrepl_count(MG_COUNTER_LOCAL_BF_ABORTS, 1);
		mgrepl_conflict_record_abort((LocalTransactionId) word);
		block_lost = IsTransactionBlock();
		block_lost_to = pg_atomic_read_u64(&slot->doomed_by);
		if (!told && SPI_inside_nonatomic_context())
			procedure_lost_to = block_lost_to;
	}
	pg_atomic_write_u64(&slot->doomed_by, 0);
	pg_atomic_write_u64(&slot->doomed_at, 0);
}

/*
 * Idle in a block: ends the transaction with all its savepoints, and opens an
 * empty one in its place.  AbortCurrentTransaction alone would end the innermost
 * savepoint only and keep the locks of the others.  Not a failed block: PostgreSQL
 * would refuse to parse a statement in it, and clients that prepare one by itself
 * (pgbench) do not expect 40001 there.
 */
static void
roll_back_in_place(void)
{
	uint64		to = pg_atomic_read_u64(&own_slot()->doomed_by);

	mgrepl_transaction_replace_block();
	block_stands_in = true;
	block_lost_to = to;
	set_ps_display("idle in transaction (aborted)");
	pgstat_report_activity(STATE_IDLEINTRANSACTION_ABORTED, NULL);
}

/*
 * Called for every relation invalidated, in every backend.  Only a backend that
 * reads its next message has no portal active: it is then between statements,
 * where PostgresMain holds nothing of the transaction.  An implicit transaction
 * between two protocol messages cannot be replaced by a failed block (its client
 * never began one) and is left to the cancel of its next statement.
 */
static void
on_relcache(Datum arg, Oid relid)
{
	static bool inside = false;

	if (inside || !lost())
		return;
	if (!pq_is_reading_msg() || ActivePortal != NULL || !IsTransactionBlock() || mgrepl_block_end_is_bound())
		return;
	inside = true;
	roll_back_in_place();
	inside = false;
}

/* What a statement meets in a failed block; a lost savepoint or cursor is part of it. */
static bool
is_failed_block_error(int code)
{
	return code == ERRCODE_IN_FAILED_SQL_TRANSACTION ||
		code == ERRCODE_QUERY_CANCELED ||
		code == ERRCODE_S_E_INVALID_SPECIFICATION ||
		code == ERRCODE_UNDEFINED_CURSOR;
}

/* PostgreSQL's own errors of this kind have no hint. */
static bool
is_lost_to_another_node(const ErrorData *edata)
{
	return edata->elevel == ERROR && edata->sqlerrcode == ERRCODE_T_R_SERIALIZATION_FAILURE && edata->hint != NULL &&
		pg_atomic_read_u32(&mgrepl_shared->clustered) == MG_CLUSTERED_YES;
}

static bool
client_takes_nothing(void)
{
	struct pollfd client = {.events = POLLOUT};

	if (MyProcPort == NULL || whereToSendOutput != DestRemote)
		return false;
	client.fd = MyProcPort->sock;
	return poll(&client, 1, 0) == 0;
}

/*
 * PostgreSQL tells its client of an error first, and rolls back then.  Until the client has taken
 * all of that it keeps its locks, and hears no signal, not even SIGTERM: an applier could wait for
 * as long as somebody looks at the first page of a result.  So the rollback comes first; the one
 * that follows finds nothing to do.
 */
static void
roll_back_before_telling(bool is_lost)
{
	MemoryContext caller = CurrentMemoryContext;

	/* In PostgresMain, when an error has come that far. */
	if (MyBackendType != B_BACKEND || error_context_stack != NULL || InterruptHoldoffCount == 0 || !IsTransactionState() ||
		!client_takes_nothing())
		return;
	if (debug_query_string != NULL)
		debug_query_string = pstrdup(debug_query_string);	/* the log may show it, and it may go with its portal */
	if (is_lost && IsTransactionBlock())
		roll_back_in_place();
	else
		AbortCurrentTransaction();
	MemoryContextSwitchTo(caller);
}

bool
mgrepl_bfabort_on_message(ErrorData *edata)
{
	bool		is_lost = edata->elevel == ERROR && MyBackendType != B_AUTOVAC_WORKER && lost();

	if (edata->elevel == ERROR && MyBackendType != B_AUTOVAC_WORKER)
	{
		uint64		to = 0;

		/* The program of its COPY was ended, to make it give way. */
		if (is_lost && ProcDiePending && edata->sqlerrcode == ERRCODE_EXTERNAL_ROUTINE_EXCEPTION)
			edata->sqlerrcode = ERRCODE_QUERY_CANCELED;
		if (is_lost && (edata->sqlerrcode == ERRCODE_QUERY_CANCELED || IsAbortedTransactionBlockState()))
			to = pg_atomic_read_u64(&own_slot()->doomed_by);
		else if (block_stands_in || (block_lost && IsAbortedTransactionBlockState()))
			to = block_lost_to;
		else if (edata->sqlerrcode == ERRCODE_QUERY_CANCELED && !TransactionIdIsValid(MyProc->xmin))
			to = procedure_lost_to;
		told_lost |= is_lost;

		/* What the lost transaction has made is not there either. */
		if (to != 0 && (block_stands_in || is_failed_block_error(edata->sqlerrcode)))
			mgrepl_error_replace(edata, ERRCODE_T_R_SERIALIZATION_FAILURE, lost_message(to), lost_detail(to),
								 edata->hint == NULL ? "Retry the transaction." : NULL);
	}
	if (edata->elevel == FATAL && edata->sqlerrcode == ERRCODE_ADMIN_SHUTDOWN && own_slot() != NULL && own_slot()->ended == MyProcPid)
	{
		own_slot()->ended = 0;
		mgrepl_error_replace(edata, edata->sqlerrcode,
							 "terminating connection because a temporary object of this session depends on an object that another node has changed",
							 NULL, "Reconnect and create the temporary objects again. The server log names the object.");
	}
	else if (edata->elevel == FATAL && edata->sqlerrcode == ERRCODE_ADMIN_SHUTDOWN && lost())
	{
		/* It was no administrator: the transaction was in the way, and heard no cancel. */
		mgrepl_error_replace(edata, ERRCODE_T_R_SERIALIZATION_FAILURE, lost_message(pg_atomic_read_u64(&own_slot()->doomed_by)),
							 "The connection was terminated because its statement did not end when it was canceled. Either the client stalled, or a function caught the cancellation.",
							 "Retry the transaction.");
	}
	if (edata->elevel >= ERROR && edata->sqlerrcode == ERRCODE_T_R_SERIALIZATION_FAILURE && edata->hint != NULL)
		edata->hint = pstrdup(mgrepl_make_way_hint(edata->hint));
	if (edata->elevel == ERROR)
		roll_back_before_telling(is_lost);
	if (!mgrepl_log_level_includes(edata->elevel) || (!mgrepl_log_conflicts && is_lost_to_another_node(edata)))
		return false;
	return true;
}

static bool
is_statement(const Node *parsetree, TransactionStmtKind kind)
{
	return IsA(parsetree, TransactionStmt) && ((const TransactionStmt *) parsetree)->kind == kind;
}

void
mgrepl_bfabort_before_utility(Node *parsetree)
{
	/* block_end.h explains the exceptions.  COMMIT and PREPARE get their error after they have run. */
	if (!is_statement(parsetree, TRANS_STMT_COMMIT) && !is_statement(parsetree, TRANS_STMT_PREPARE) &&
		!is_statement(parsetree, TRANS_STMT_ROLLBACK) && !is_statement(parsetree, TRANS_STMT_SAVEPOINT))
		mgrepl_bfabort_check_block();
}

void
mgrepl_bfabort_after_utility(Node *parsetree)
{
	if (!is_statement(parsetree, TRANS_STMT_COMMIT) && !is_statement(parsetree, TRANS_STMT_PREPARE))
		return;
	mgrepl_block_end_has_run();
	mgrepl_bfabort_check_block();

	/* Not in a live transaction: the block had failed, and what it ends with is a ROLLBACK. */
	if (IsTransactionState())
		return;
	if (block_lost)
		raise_lost(block_lost_to);
	mgrepl_bfabort_check();
}

void
mgrepl_bfabort_install(void)
{
	/* In the postmaster: every child inherits the list by fork. */
	CacheRegisterRelcacheCallback(on_relcache, (Datum) 0);

	mgrepl_block_end_install(lost);
	mgrepl_log_level_install();
}
