/*
 * bgworkers/provider/fit.c - see fit.h.
 *
 * While the provider waits here, it has no core.  So the node applies nothing and votes on nothing,
 * and the members treat it as a stopped node.  Its state is NON_PRIMARY.
 *
 * mgrepl.rebuild() must still work: the cluster may have dropped the extension or removed the
 * duplicate rows, and this node could never apply that.  A forced join applies nothing either.
 */
#include "postgres.h"

#include "miscadmin.h"
#include "storage/ipc.h"

#include "bgworkers/provider/fit.h"
#include "bgworkers/provider/provider_int.h"
#include "bgworkers/worker.h"
#include "host/os/clock.h"
#include "pg/node/shmem.h"
#include "pg/node/transfer.h"
#include "pg/sst/own_fit.h"
#include "pg/sst/swap.h"
#include "pg/util/compat.h"
#include "pg/util/waits.h"

#define POLL_MS			100L

/* MgCommand.stage */
#define STAGE_FREE		0
#define STAGE_ASKED		1
#define STAGE_ORPHANED	4

/* The provider has entered its main loop although the server may not fit. */
static bool is_unfit = false;

static bool
has_diverged(void)
{
	return pg_atomic_read_u64(&mgrepl_shared->apply_failed) != 0;
}

/* An earlier provider process can have ordered it. */
static bool
transfer_is_running(void)
{
	return mgrepl_transfer_stage_runs(mgrepl_transfer_stage()) ||
		mgrepl_swap_phase() == MG_SWAP_READY;
}

static bool
command_is_pending(void)
{
	uint32		stage = STAGE_ORPHANED;

	(void) pg_atomic_compare_exchange_u32(&mgrepl_shared->command.stage, &stage, STAGE_FREE);
	return stage == STAGE_ASKED;
}

static bool
rebuild_is_asked(void)
{
	return command_is_pending() && mgrepl_shared->command.kind == MG_COMMAND_REBUILD;
}

/* Sessions give commands only to a provider that has announced itself. */
static void
accept_commands(void)
{
	SpinLockAcquire(&mgrepl_shared->monitor.mutex);
	mgrepl_shared->provider_procno = MgMyProcno();
	SpinLockRelease(&mgrepl_shared->monitor.mutex);
}

static const char *
describe(const MgFit *fit)
{
	static char text[2 * MG_REASON_BYTES_MAX + sizeof(MG_FIT_REINDEXING)];

	if (fit->state == MG_FIT_STATE_NO)
		snprintf(text, sizeof(text), MG_FIT_UNFIT "%s. %s", fit->reason, fit->remedy);
	else if (fit->state == MG_FIT_STATE_REINDEXING)
		snprintf(text, sizeof(text), MG_FIT_REINDEXING "%s", fit->reason);
	else
		strlcpy(text, "checking whether this server fits its data", sizeof(text));
	return text;
}

static void
show_reason(const MgFit *fit)
{
	LWLockAcquire(mgrepl_shared->status_lock, LW_EXCLUSIVE);
	strlcpy(mgrepl_shared->state_reason, describe(fit), sizeof(mgrepl_shared->state_reason));
	LWLockRelease(mgrepl_shared->status_lock);
}

static void
wait_as_unfit(const MgFit *fit)
{
	char		message[MG_REASON_BYTES_MAX + sizeof(MG_FIT_UNFIT)];

	if (command_is_pending() && !rebuild_is_asked())
	{
		snprintf(message, sizeof(message), MG_FIT_UNFIT "%s", fit->reason);
		mgrepl_me.asked = true;
		mgrepl_provider_answer(false, message, fit->remedy);
	}
	mgrepl_provider_wait(MG_COND_UNFIT, "", describe(fit),
						 "This node stays out of the cluster and checks again by itself. If the "
						 "cause was removed on the other members instead, call mgrepl.rebuild().");
}

/* A command stays pending meanwhile. */
static void
wait_for_checker(const MgFit *fit)
{
	show_reason(fit);
	if (fit->state == MG_FIT_STATE_REINDEXING)
		mgrepl_condition_block_start(MG_COND_REINDEXING, (MgEvidence) {.detail = describe(fit)});
	(void) WaitLatch(MyLatch, WL_LATCH_SET | WL_TIMEOUT | WL_EXIT_ON_PM_DEATH, POLL_MS,
					 MgWaitEvent(MAIN));
	ResetLatch(MyLatch);
	(void) mgrepl_worker_interrupts();
	if (mgrepl_provider_shutdown_asked)
		proc_exit(1);
}

bool
mgrepl_provider_wait_until_fit(void)
{
	bool		is_logged = false;

	for (;;)
	{
		MgFit		fit = mgrepl_fit_poll();

		if (fit.state == MG_FIT_STATE_YES)
			break;
		if (fit.state != MG_FIT_STATE_CHECKING)
		{
			accept_commands();

			/* A diverged node applies nothing, and needs its core for the automatic rebuild. */
			is_unfit = rebuild_is_asked() || transfer_is_running() ||
				(has_diverged() && fit.state == MG_FIT_STATE_NO);
		}
		if (is_unfit)
		{
			mgrepl_fit_stop();
			break;
		}
		if (fit.state == MG_FIT_STATE_REINDEXING && !is_logged)
		{
			ereport(LOG, (errmsg("mgrepl: %s", describe(&fit)),
						  errdetail("This node joins the cluster afterwards.")));
			is_logged = true;
		}
		QueryCancelPending = false; /* there is no query */
		if (fit.state == MG_FIT_STATE_NO)
			wait_as_unfit(&fit);
		else
			wait_for_checker(&fit);
	}
	mgrepl_me.now = mg_clock_monotonic_us();
	return !is_unfit || has_diverged();
}

void
mgrepl_provider_exit_if_unfit(void)
{
	MgFit		fit;

	if (!is_unfit || has_diverged() || mgrepl_me.ordered_at != 0 ||
		(mgrepl_me.asked && mgrepl_shared->command.kind == MG_COMMAND_REBUILD))
		return;
	fit = mgrepl_fit_poll();
	show_reason(&fit);
	proc_exit(1);
}
