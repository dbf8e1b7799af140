/*
 * pg/groups/schema/pause.c - see pause.h.
 *
 * The deadline moves twice, so that the two phases of the commit have their own shares of the time.
 * No deadline affects atomicity.  A PREPARE that is too late rolls the step back, and a COMMIT
 * PREPARED that is too late is repeated after the locks are released (atomic.c).
 */
#include "pg/groups/schema/pause.h"

#include "access/xact.h"
#include "fmgr.h"
#include "utils/guc.h"
#include "utils/resowner.h"

#include "pg/groups/remote.h"
#include "pg/util/clock.h"
#include "pg/util/run_as.h"

/* The setting covers so many tables.  More tables get proportionally more time. */
#define TABLES_COVERED		20

/* The parts of a pause, in percent.  The rest is for the local commit, or for the rollback. */
#define WORK_PERCENT		70
#define PREPARE_PERCENT		12
#define COMMIT_PERCENT		8

PG_FUNCTION_INFO_V1(mgrepl_move_begin_pause);

static int	max_move_pause_ms = 2000;

static struct
{
	bool		has_callbacks;
	bool		is_active;
	int64		began_ms;
	int64		allowed_ms;
	int64		deadline_ms;
	int64		last_ms;
}			current = {.last_ms = -1};

void
mgrepl_pause_define(void)
{
	DefineCustomIntVariable("mgrepl.max_move_pause",
							"Sets how long a step of a shard move may block its tables.", NULL,
							&max_move_pause_ms, 2000, 1000, 3600 * 1000, PGC_SUSET, GUC_UNIT_MS,
							NULL, NULL, NULL);
}

static int64
now_ms(void)
{
	return mgrepl_now_us() / 1000;
}

/* Adds the next part of the pause to the unused time of the earlier ones, and returns the sum. */
static int
allow(int percent)
{
	int64		now = now_ms();
	int			left_ms;

	current.deadline_ms = Max(current.deadline_ms, now) + current.allowed_ms * percent / 100;
	left_ms = (int) Min(current.deadline_ms - now, PG_INT32_MAX);
	mgrepl_remote_limit_waits(left_ms);
	return left_ms;
}

/*
 * PostgreSQL calls the newest callback first, so this one precedes the work of atomic.c.
 * lock_timeout limits the commit's wait for readers on other nodes that take no cluster-wide lock.
 */
static void
at_commit(XactEvent event, void *arg)
{
	if (current.is_active && event == XACT_EVENT_PRE_COMMIT)
		mgrepl_set_local("lock_timeout", psprintf("%d", allow(PREPARE_PERCENT)));
	else if (current.is_active && event == XACT_EVENT_COMMIT)
		(void) allow(COMMIT_PERCENT);
}

static void
at_release(ResourceReleasePhase phase, bool is_commit, bool is_top_level, void *arg)
{
	if (!current.is_active || !is_top_level || phase != RESOURCE_RELEASE_AFTER_LOCKS)
		return;
	current.is_active = false;
	current.last_ms = now_ms() - current.began_ms;
	mgrepl_remote_limit_waits(0);
}

int64
mgrepl_pause_take_ms(void)
{
	int64		last_ms = current.last_ms;

	current.last_ms = -1;
	return last_ms;
}

/* move_begin_pause(tables integer) returns void: only a transaction's first call has an effect */
Datum
mgrepl_move_begin_pause(PG_FUNCTION_ARGS)
{
	int64		tables = Max(PG_GETARG_INT32(0), TABLES_COVERED);

	if (current.is_active)
		PG_RETURN_VOID();
	if (!current.has_callbacks)
	{
		RegisterXactCallback(at_commit, NULL);
		RegisterResourceReleaseCallback(at_release, NULL);
		current.has_callbacks = true;
	}
	current.is_active = true;
	current.began_ms = current.deadline_ms = now_ms();
	current.allowed_ms = max_move_pause_ms * tables / TABLES_COVERED;
	(void) allow(WORK_PERCENT);
	PG_RETURN_VOID();
}
