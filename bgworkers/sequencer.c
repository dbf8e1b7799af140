/*
 * bgworkers/sequencer.c - see sequencer.h.
 *
 * One question at a time.  When certification has decided for another node, the
 * question goes to the end of the queue; who keeps the sequence to itself for long
 * (a change of its definition) is asked ever less often.
 */
#include "postgres.h"

#include "access/xact.h"
#include "miscadmin.h"
#include "storage/ipc.h"
#include "storage/latch.h"
#include "utils/memutils.h"

#include "bgworkers/sequencer.h"
#include "bgworkers/worker.h"
#include "pg/node/shmem.h"
#include "pg/nontable/sequence.h"
#include "pg/nontable/sequence_upgrade.h"
#include "pg/util/compat.h"
#include "pg/util/waits.h"

#define PAUSE_MAX_MS	100L
#define UPGRADE_POLL_MS 10L

static void
unpublish_at_exit(int code, Datum arg)
{
	mgrepl_sequence_serve_from(-1);
}

/* Returns only if "may_end", when there is nothing to do. */
static void
serve(bool may_end)
{
	long		pause_ms = 0;
	int			events = 0;

	before_shmem_exit(unpublish_at_exit, (Datum) 0);
	mgrepl_sequence_serve_from(MgMyProcno());
	for (;;)
	{
		bool		conflict = false;
		bool		served;

		mgrepl_worker_interrupts();
		if (pg_atomic_read_u32(&mgrepl_shared->own_sequences) != 0 && !mgrepl_sequence_upgrade())
		{
			(void) WaitLatch(MyLatch, WL_LATCH_SET | WL_EXIT_ON_PM_DEATH | WL_TIMEOUT, UPGRADE_POLL_MS, MgWaitEvent(MAIN));
			ResetLatch(MyLatch);
			continue;
		}
		served = mgrepl_sequence_serve(&conflict);
		if (served && !conflict)
		{
			pause_ms = 0;
			events = 0;
			continue;
		}
		if (!served && may_end && ((events & WL_TIMEOUT) != 0 || mgrepl_work_must_make_room()))
			return;
		if (conflict)
			pause_ms = Min(Max(1, 2 * pause_ms), PAUSE_MAX_MS);
		events = WaitLatch(MyLatch, WL_LATCH_SET | WL_EXIT_ON_PM_DEATH | (conflict || may_end ? WL_TIMEOUT : 0),
						   conflict ? pause_ms : MG_SEQUENCER_IDLE_MS, MgWaitEvent(MAIN));
		ResetLatch(MyLatch);
		MG_COME_LATE(1);
	}
}

void
mgrepl_sequencer_main(Datum arg)
{
	mgrepl_worker_init("mgrepl sequencer");
	(void) mgrepl_worker_connect_number(0);
	serve(false);
}

static void
leave_at_exit(int code, Datum arg)
{
	mgrepl_work_leave();
	ConditionVariableBroadcast(&mgrepl_sequences->answered);	/* waiting sessions call again */
}

void
mgrepl_sequencer_other_main(const MgWork *work)
{
	before_shmem_exit(leave_at_exit, 0);
	if (mgrepl_worker_connect_number((uint32) work->key))
		serve(true);
}

void
mgrepl_sequencer_register(void)
{
	mgrepl_worker_register("mgrepl sequencer", "mgrepl sequencer", "mgrepl_sequencer_main", true, 1, (Datum) 0);
}
