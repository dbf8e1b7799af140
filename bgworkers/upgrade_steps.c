/*
 * bgworkers/upgrade_steps.c - see upgrade_steps.h.
 *
 * A step runs in the main database of a node that serves, outside a transaction.  It returns true
 * when its work is done.  Otherwise, or after an error, it is called again later.  All steps are
 * repeated after a restart unless all had finished, and a node that joins by dump runs them too, so
 * each must be idempotent.  The steps of all nodes run at about the same time.
 */
#include "postgres.h"

#include "access/xact.h"
#include "storage/lwlock.h"
#include "utils/timestamp.h"

#include "bgworkers/converter.h"
#include "bgworkers/upgrade_steps.h"
#include "pg/condition/gate.h"
#include "pg/node/upgrade.h"

#define RETRY_MS	2000

typedef struct Step
{
	const char *action;			/* completes "could not ..." */
	bool		(*run) (void);
	bool		is_done;
	bool		has_failed;		/* an error of this step has been logged */
} Step;

static Step steps[] = {
	{"make unlogged tables logged", mgrepl_converter_step},
	{NULL}
};

static TimestampTz retry_at = 0;

static void
attempt(Step *step)
{
	MemoryContext caller = CurrentMemoryContext;

	PG_TRY();
	{
		step->is_done = step->run();
	}
	PG_CATCH();
	{
		ErrorData  *error;

		MemoryContextSwitchTo(caller);
		error = CopyErrorData();
		FlushErrorState();
		AbortOutOfAnyTransaction();
		LWLockReleaseAll();
		ereport(step->has_failed ? DEBUG1 : LOG,
				(errmsg("mgrepl: could not %s after the upgrade: %s", step->action, error->message),
				 errdetail("This is tried again until it succeeds.")));
		step->has_failed = true;
		FreeErrorData(error);
	}
	PG_END_TRY();
	MemoryContextSwitchTo(caller);
}

long
mgrepl_upgrade_steps_watch(long pause_ms)
{
	bool		are_done = true;

	mgrepl_upgrade_follow();
	if (!mgrepl_upgrade_steps_are_due())
		return pause_ms;
	if (!mgrepl_node_serves() || GetCurrentTimestamp() < retry_at)
		return Min(pause_ms, RETRY_MS);
	for (Step *step = steps; step->run != NULL; step++)
	{
		if (!step->is_done)
			attempt(step);
		are_done = are_done && step->is_done;
	}
	if (are_done)
		mgrepl_upgrade_note_steps_done();
	retry_at = TimestampTzPlusMilliseconds(GetCurrentTimestamp(), RETRY_MS);
	return are_done ? pause_ms : Min(pause_ms, RETRY_MS);
}
