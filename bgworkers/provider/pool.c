/*
 * bgworkers/provider/pool.c - see pool.h.
 */
#include "postgres.h"

#include "bgworkers/provider/pool.h"
#include "bgworkers/provider/provider_int.h"
#include "core/pool.h"
#include "pg/node/order.h"
#include "pg/util/guc.h"
#include "pg/util/start_worker.h"

#define START_AGAIN_US	INT64CONST(1000000) /* for a process that has not appeared */
#define NO_SLOT_US		INT64CONST(100000)	/* after max_worker_processes was reached */
#define LOG_AGAIN_US	INT64CONST(60000000)

static int64 requested_us[MG_POOL_SIZE];	/* 0: no process is on its way */
static int	reduced_size;
static int64 reduced_until_us = 0;

/* The pool shrinks to the processes that it has, so that one of them retires for the next. */
static void
do_without(int worker)
{
	static int64 logged_us = 0;

	reduced_size = mgrepl_order_pool_cancel(worker);
	reduced_until_us = mgrepl_me.now + NO_SLOT_US;
	if (logged_us != 0 && mgrepl_me.now - logged_us < LOG_AGAIN_US)
		return;
	logged_us = mgrepl_me.now;
	ereport(LOG,
			(errmsg("mgrepl: could not start an applier for a further database"),
			 errhint("Increase max_worker_processes.")));
}

void
mgrepl_pool_advance(void)
{
	static uint64 starting = 0;
	int			size = mgrepl_me.now < reduced_until_us ? reduced_size : MG_POOL_SIZE;

	if (size == 0 || (starting == 0 && !mgrepl_order_pool_has_work()))
		return;
	starting = mgrepl_order_pool_dispatch(size, mgrepl_appliers);
	for (int i = 0; i < MG_POOL_SIZE; i++)
	{
		if ((starting >> i & 1) == 0 || mgrepl_order_pool_has_joined(MG_MONITOR_POOL + i))
			requested_us[i] = 0;
		if ((starting >> i & 1) == 0 ||
			(requested_us[i] != 0 && mgrepl_me.now - requested_us[i] < START_AGAIN_US))
			continue;
		if (mgrepl_start_worker("mgrepl applier", "mgrepl_pool_applier_main",
								Int32GetDatum(MG_MONITOR_POOL + i), NULL))
			requested_us[i] = mgrepl_me.now;
		else
			do_without(MG_MONITOR_POOL + i);
	}
}
