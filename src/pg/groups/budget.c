/*
 * pg/groups/budget.c - see budget.h.
 *
 * Only the session itself closes its connections, at the end of a local transaction or while it
 * waits for a slot, so that cannot race with a statement or a commit.  A session that waits for its
 * client has no such moment.  It therefore publishes when it has to close a connection, and then
 * receives a catchup interrupt, for which PostgreSQL runs an empty transaction.
 *
 * The group's idle_session_timeout was rejected.  It logs each closure, and can end a connection
 * between the two phases of a commit, or while a statement is on its way.
 */
#include "postgres.h"

#include "common/hashfn.h"
#include "miscadmin.h"
#include "storage/ipc.h"
#include "storage/proc.h"
#include "storage/procsignal.h"
#include "storage/shmem.h"
#include "tcop/pquery.h"
#include "utils/guc.h"

#include "pg/groups/budget.h"
#include "pg/submit/wait.h"
#include "pg/util/clock.h"
#include "pg/util/compat.h"

/* Longer than the default idle timeout, after which other query nodes free their slots too */
#define SLOT_WAIT_MS		15000

/* While a session waits for a slot, this replaces a longer idle timeout. */
#define SHORTAGE_IDLE_MS	200
#define SHORTAGE_MS			1000

/* After a refusal, only one of the sessions that wait for that group tries again, this often. */
#define RETRY_MS			250
#define POLL_MS				50
#define QUEUES				16

#define WATCH_MS			500

#define MS(n)				((n) * INT64CONST(1000))

typedef struct Shared
{
	pg_atomic_uint64 shortage_until_us; /* [atomic] */
	pg_atomic_uint64 wake_us;	/* when a waiting session may wake the others again [atomic] */
	pg_atomic_uint64 retry_us[QUEUES];	/* by a hash of the group; the next attempt [atomic] */

	/* By process number: when to close the next connection; 0: there is none [owner, atomic] */
	pg_atomic_uint64 close_us[FLEXIBLE_ARRAY_MEMBER];
} Shared;

static Shared *shared = NULL;
static int	idle_timeout_ms = 10000;
static int64 limit_us = PG_INT64_MAX;

/* The last transaction has left nothing in the groups that needs its connections. */
static bool may_close_unused = false;

void
mgrepl_budget_define(void)
{
	DefineCustomIntVariable("mgrepl.group_idle_timeout",
							"Time after which a session closes its unused connection to a group.",
							"With 0, it does so only when another session finds a group full.",
							&idle_timeout_ms, idle_timeout_ms, 0, INT_MAX, PGC_SUSET, GUC_UNIT_MS,
							NULL, NULL, NULL);
}

Size
mgrepl_budget_shmem_size(void)
{
	return add_size(offsetof(Shared, close_us), mul_size(MaxBackends, sizeof(pg_atomic_uint64)));
}

void
mgrepl_budget_shmem_init(void)
{
	bool		found;

	shared = ShmemInitStruct("mgrepl groups budget", mgrepl_budget_shmem_size(), &found);
	if (found)
		return;
	pg_atomic_init_u64(&shared->shortage_until_us, 0);
	pg_atomic_init_u64(&shared->wake_us, 0);
	for (int i = 0; i < QUEUES; i++)
		pg_atomic_init_u64(&shared->retry_us[i], 0);
	for (int i = 0; i < MaxBackends; i++)
		pg_atomic_init_u64(&shared->close_us[i], 0);
}

/* ---- idle connections ---- */

static void
withdraw(int code, Datum arg)
{
	pg_atomic_write_u64(&shared->close_us[DatumGetInt32(arg)], 0);
}

/* Sets the time at which this session is to be woken, or 0. */
static void
publish(int64 close_us)
{
	static bool withdraws_at_exit = false;

	/* This callback runs after the rollback at exit, which publishes once more. */
	if (!withdraws_at_exit && !proc_exit_inprogress)
	{
		on_shmem_exit(withdraw, Int32GetDatum(MgMyProcno()));
		withdraws_at_exit = true;
	}
	if (withdraws_at_exit)
		pg_atomic_write_u64(&shared->close_us[MgMyProcno()], close_us);
}

void
mgrepl_budget_end_transaction(bool may_close)
{
	int64		now_us = mgrepl_now_us();
	int64		next_us = 0;
	bool		is_short = now_us < (int64) pg_atomic_read_u64(&shared->shortage_until_us);
	ListCell   *cell;

	if (MyBackendType != B_BACKEND)
		return;

	/* A procedure can keep state in a group between its transactions, such as a move's cursor. */
	if (ActivePortal != NULL)
		may_close = false;
	may_close_unused = may_close;
	foreach(cell, mgrepl_remotes)
	{
		MgRemote   *remote = lfirst(cell);
		int64		close_us;

		if (remote->conn == NULL)
			continue;
		if (remote->idle_since_us == 0)
			remote->idle_since_us = now_us;
		close_us = idle_timeout_ms > 0 ? remote->idle_since_us + MS(idle_timeout_ms) : PG_INT64_MAX;
		if (may_close && (now_us >= close_us ||
						  (is_short && now_us >= remote->idle_since_us + MS(SHORTAGE_IDLE_MS))))
			mgrepl_remote_close(remote, "The connection was idle.");
		else if (next_us == 0 || close_us < next_us)
			next_us = close_us;
	}
	publish(next_us);
}

/* Wakes the sessions that have to close a connection by this time.  The signal harms no process. */
static void
wake_sessions(int64 until_us)
{
	for (int i = 0; i < MaxBackends; i++)
	{
		int64		close_us = (int64) pg_atomic_read_u64(&shared->close_us[i]);
		PGPROC	   *proc = GetPGProcByNumber(i);
		int			pid;

		if (close_us == 0 || close_us > until_us || proc == MyProc)
			continue;
		pid = *(volatile int *) &proc->pid;
		if (pid != 0)
			(void) SendProcSignal(pid, PROCSIG_CATCHUP_INTERRUPT, MgProcBackendId(proc));
	}
}

void
mgrepl_budget_watch(void)
{
	static int64 due_us = 0;
	int64		now_us = mgrepl_now_us();

	if (now_us < due_us)
		return;
	due_us = now_us + MS(WATCH_MS);
	wake_sessions(now_us);
}

/* ---- full groups ---- */

/* Returns true for one caller when the time in *turn_us has come, and sets the next time. */
static bool
take_turn(pg_atomic_uint64 *turn_us, int period_ms)
{
	uint64		due_us = pg_atomic_read_u64(turn_us);
	int64		now_us = mgrepl_now_us();

	return now_us >= (int64) due_us &&
		pg_atomic_compare_exchange_u64(turn_us, &due_us, now_us + MS(period_ms));
}

static void
report_shortage(void)
{
	pg_atomic_write_u64(&shared->shortage_until_us, mgrepl_now_us() + MS(SHORTAGE_MS));
	if (take_turn(&shared->wake_us, RETRY_MS))
		wake_sessions(PG_INT64_MAX);
}

/*
 * Closes the connections that the current transaction has not used.  Otherwise two groups could
 * fill up with the idle connections of sessions that each wait for the other group.
 */
static void
close_unused(void)
{
	int64		now_us = mgrepl_now_us();
	ListCell   *cell;

	if (!may_close_unused)
		return;
	foreach(cell, mgrepl_remotes)
	{
		MgRemote   *remote = lfirst(cell);

		/* A connection whose first result is pending still has its old idle_since_us. */
		if (PQtransactionStatus(remote->conn) == PQTRANS_IDLE && remote->idle_since_us != 0 &&
			now_us >= remote->idle_since_us + MS(SHORTAGE_IDLE_MS))
			mgrepl_remote_close(remote, "The connection was idle.");
	}
}

/*
 * A refused attempt occupies a slot while it authenticates.  If all waiting sessions retried on
 * their own, they would use up the group's reserve.  So they take turns, and a success passes the
 * turn on at once.
 */
static bool
await_slot(MgRemote *remote, int patience_ms)
{
	uint32		queue = hash_combine(MyDatabaseId, remote->server) % QUEUES;
	pg_atomic_uint64 *retry_us = &shared->retry_us[queue];
	int64		deadline_us = Min(MS(mgrepl_remote_deadline(SLOT_WAIT_MS)), limit_us);

	while (!mgrepl_deadline_passed(deadline_us))
	{
		report_shortage();
		close_unused();
		mgrepl_wait_latch(mgrepl_deadline(POLL_MS), MG_WAIT_ANSWER, MG_WAIT_YIELDS);
		if (!take_turn(retry_us, RETRY_MS))
			continue;
		if (mgrepl_remote_connect(remote, patience_ms) || !remote->is_full)
		{
			pg_atomic_write_u64(retry_us, 0);
			return remote->conn != NULL;
		}
	}
	ereport(ERROR,
			(errcode(ERRCODE_TOO_MANY_CONNECTIONS),
			 errmsg("node group \"%s\" has no free connection slot", NameStr(remote->group)),
			 errdetail_internal("%s", remote->failure),
			 errhint("Use a smaller connection pool, or increase max_connections in the group."),
			 mgrepl_remote_errfinal(remote)));
	return false;
}

void
mgrepl_budget_limit_waits(int timeout_ms)
{
	limit_us = timeout_ms > 0 ? mgrepl_deadline(timeout_ms) : PG_INT64_MAX;
}

bool
mgrepl_budget_connect(MgRemote *remote, int patience_ms)
{
	return mgrepl_remote_connect(remote, patience_ms) ||
		(remote->is_full && await_slot(remote, patience_ms));
}
