/*
 * bgworkers/provider/pool.c - see pool.h.
 *
 * Commits become visible in one order, so one writeset without an applier stops the whole node.  A
 * database with sessions therefore gets its workers before it needs them, and keeps them.
 */
#include "postgres.h"

#include "miscadmin.h"
#include "storage/ipc.h"

#include "bgworkers/open_databases.h"
#include "bgworkers/process_shortage.h"
#include "bgworkers/provider/pool.h"
#include "bgworkers/provider/provider_int.h"
#include "bgworkers/worker.h"
#include "core/pool.h"
#include "pg/node/database_map.h"
#include "pg/node/order.h"
#include "pg/nontable/sequence.h"
#include "pg/util/guc.h"
#include "pg/util/waits.h"
#include "pg/util/work_pool.h"

#define NO_SLOT_US		INT64CONST(100000)	/* after max_worker_processes was reached */
#define WATCH_US		INT64CONST(100000)
#define KEEP_US			INT64CONST(500000)
#define REPORT_AFTER_US	INT64CONST(1000000) /* like an applier's hindrance */
#define THREADS_AGAIN_MS	1000L

/* Between two requests for the workers of an open database.  A worker may exit at once. */
#define RENEW_US		(MG_SEQUENCER_IDLE_MS * INT64CONST(1000) / 2)

static MgWorkKind appliers = {
	.type = "mgrepl applier",.function = "mgrepl_pool_applier_main",.limit = MG_POOL_SIZE,
	.what = "an applier for a further database"
};

static MgWorkKind extra_appliers = {
	.type = "mgrepl applier",.function = "mgrepl_extra_applier_main",.limit = MG_APPLIERS_AUTO_MAX
};

static struct
{
	bool		has_spare;		/* a process that is not essential may start */
	bool		has_starting;	/* some place may be assigned, and without a process */
	int			reduced_size;
	int64		reduced_until_us;
	int64		watch_at_us;
	int64		keep_at_us;
	MgProcessShortage shortage;
	MgOpenDatabases open;

	/* The next seqno to commit, if its database has no applier */
	uint64		unserved;
	int64		unserved_since_us;
	bool		is_reported;	/* as the node's hindrance */
}			pool;

void
mgrepl_pool_require_threads(void)
{
	while (!mgrepl_process_shortage_test_threads())
	{
		QueryCancelPending = false; /* there is no query */
		mgrepl_sleep(THREADS_AGAIN_MS, MG_WAIT_MAIN);
		(void) mgrepl_worker_interrupts();
		if (mgrepl_provider_shutdown_asked)
			proc_exit(1);
	}
}

static int
current_size(void)
{
	return mgrepl_me.now < pool.reduced_until_us ? pool.reduced_size : MG_POOL_SIZE;
}

static mg_pool_limits
current_limits(void)
{
	return (mg_pool_limits) {
		.size = current_size(),
		.per_database = mgrepl_appliers,
		.with_extras = pool.has_spare ? mgrepl_appliers_with_extras : mgrepl_appliers,
		.starts_fail = pool.shortage == MG_SHORT_OF_PROCESSES
	};
}

/* A request that fails is not repeated until the appliers ask again. */
static void
start_extras_of_main_database(void)
{
	mg_pool_limits limits = current_limits();
	uint32		places = mgrepl_order_find_extras(&limits);

	for (int i = 0; places >> i != 0; i++)
		if ((places >> i & 1) != 0)
			mgrepl_work_start_if_room((MgWork) {.kind = &extra_appliers,.key = i});
}

/* The work pool repeats a request once a second, until the process appears. */
static void
dispatch(void)
{
	mg_pool_limits limits = current_limits();
	uint64		starting;

	if (limits.size == 0 || (!pool.has_starting && !mgrepl_order_pool_has_work()))
		return;
	starting = mgrepl_order_pool_dispatch(&limits);
	pool.has_starting = starting != 0;
	for (int i = 0; i < MG_POOL_SIZE; i++)
	{
		MgWork		work = {.kind = &appliers,.key = MG_MONITOR_POOL + i};

		if ((starting >> i & 1) == 0 || mgrepl_work_start(work, NULL) != MG_WORK_REFUSED)
			continue;

		/* Shrink to the existing processes, so that one of them retires for the next. */
		pool.reduced_size = mgrepl_order_pool_cancel(MG_MONITOR_POOL + i);
		pool.reduced_until_us = mgrepl_me.now + NO_SLOT_US;
	}
}

/* ---- databases with sessions ---- */

/* Idle workers take only spare slots, and none after a worker that was needed has been refused. */
static void
keep_workers(void)
{
	int			slots = mgrepl_work_lacks_slots() ? 0 : mgrepl_database_spare_worker_slots();
	bool		may_start = pool.shortage != MG_SHORT_OF_SLOTS && mgrepl_node_takes_work();
	uint32		numbers[MG_POOL_SIZE];

	/* A session that has ended by the next call starts nothing. */
	mgrepl_open_databases_update(&pool.open, Min(slots, MG_POOL_SIZE), mgrepl_me.now + 1);
	for (int i = 0; i < pool.open.n; i++)
	{
		MgOpenDatabase *database = &pool.open.at[i];

		numbers[i] = database->number;
		if (!may_start || mgrepl_me.now < database->due_us)
			continue;
		database->due_us = mgrepl_me.now + RENEW_US;
		if (pool.shortage == MG_SHORT_OF_NOTHING)
		{
			mgrepl_order_pool_assign(current_size(), database->number);
			pool.has_starting = true;
		}
		if (pool.open.n + i < slots)
			mgrepl_sequence_keep_sequencer(database->number);
	}
	mgrepl_order_pool_keep(numbers, pool.open.n);
}

/* ---- a writeset without an applier ---- */

/*
 * Reports it as an applier reports a transient error.  Flow control then ignores this node, and
 * after mgrepl.stall_timeout its clients get an error instead of a wait.
 */
static void
report_hindrance(void)
{
	MgShared   *s = mgrepl_shared;
	int64		waited_ms = (mgrepl_me.now - pool.unserved_since_us) / 1000;

	if (!pool.is_reported)
	{
		snprintf(s->apply_trouble, MG_REASON_BYTES_MAX,
				 "waiting until writeset " UINT64_FORMAT " can be applied: could not start an "
				 "applier for its database", pool.unserved);
		pg_write_barrier();
		ereport(LOG, (errmsg("mgrepl: %s", s->apply_trouble)));
	}
	pool.is_reported = true;
	pg_atomic_write_u64(&s->apply_hindered, pool.unserved);
	pg_atomic_write_u32(&s->apply_stalled,
						mgrepl_stall_timeout_ms > 0 && waited_ms >= mgrepl_stall_timeout_ms);
}

/* The applier may have withdrawn the report already, and may have made one for a later writeset. */
static void
withdraw_hindrance(void)
{
	uint64		hindered = pool.unserved;

	if (pg_atomic_compare_exchange_u64(&mgrepl_shared->apply_hindered, &hindered, 0) ||
		hindered == 0)
		pg_atomic_write_u32(&mgrepl_shared->apply_stalled, 0);
	pool.is_reported = false;
}

static void
watch_shortage(void)
{
	uint64		unserved = mgrepl_apply_is_over() ? 0 : mgrepl_order_pool_unserved();

	if (unserved != pool.unserved)
	{
		if (pool.is_reported)
			withdraw_hindrance();
		pool.unserved = unserved;
		pool.unserved_since_us = unserved != 0 ? mgrepl_me.now : 0;
	}

	/* The postmaster restarts the main database's appliers, so the work pool sees no request. */
	pool.shortage = mgrepl_process_shortage_watch(pool.unserved_since_us);
	if (unserved != 0 && pool.shortage != MG_SHORT_OF_NOTHING &&
		mgrepl_me.now - pool.unserved_since_us >= REPORT_AFTER_US)
		report_hindrance();
}

void
mgrepl_pool_advance(void)
{
	dispatch();

	/* A server that is shutting down starts no workers, which is not a shortage. */
	if (mgrepl_provider_shutdown_asked)
		return;
	start_extras_of_main_database();
	if (mgrepl_me.now < pool.watch_at_us)
		return;
	pool.watch_at_us = mgrepl_me.now + WATCH_US;
	watch_shortage();
	pool.has_spare = pool.shortage == MG_SHORT_OF_NOTHING && !mgrepl_work_lacks_slots();
	if (!pool.has_spare)
		mgrepl_order_dismiss_extras();
	if (mgrepl_me.now < pool.keep_at_us)
		return;
	pool.keep_at_us = mgrepl_me.now + KEEP_US;
	keep_workers();
	dispatch();
}
