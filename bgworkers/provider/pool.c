/*
 * bgworkers/provider/pool.c - see pool.h.
 */
#include "postgres.h"

#include "bgworkers/provider/pool.h"
#include "bgworkers/provider/provider_int.h"
#include "core/pool.h"
#include "pg/node/order.h"
#include "pg/util/guc.h"
#include "pg/util/work_pool.h"

#define NO_SLOT_US		INT64CONST(100000)	/* after max_worker_processes was reached */

static MgWorkKind appliers = {
	.type = "mgrepl applier",.function = "mgrepl_pool_applier_main",.limit = MG_POOL_SIZE,
	.what = "an applier for a further database"
};
static int	reduced_size;
static int64 reduced_until_us = 0;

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
		MgWork		work = {.kind = &appliers,.key = MG_MONITOR_POOL + i};

		if ((starting >> i & 1) == 0 || mgrepl_work_start(work, NULL) != MG_WORK_REFUSED)
			continue;

		/* Shrink to the existing processes, so that one of them retires for the next. */
		reduced_size = mgrepl_order_pool_cancel(MG_MONITOR_POOL + i);
		reduced_until_us = mgrepl_me.now + NO_SLOT_US;
	}
}
