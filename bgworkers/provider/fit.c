/*
 * bgworkers/provider/fit.c - see fit.h.
 *
 * While the provider waits here, it has no core.  So the node applies nothing and votes on nothing,
 * and the members treat it as a stopped node.  Its state is NON_PRIMARY.
 *
 * mgrepl.rebuild() must still work, because a copy can be faster than a rebuild of the indexes.
 * A forced join applies nothing either.
 *
 * A newcomer (pg/sst/newcomer.h) also waits here while it has closed a database.  As a voter it
 * would stall at the first change there, and two such nodes could stop the cluster.
 */
#include "postgres.h"

#include "miscadmin.h"
#include "storage/ipc.h"

#include "bgworkers/provider/fit.h"
#include "bgworkers/provider/provider_int.h"
#include "bgworkers/provider/turn.h"
#include "bgworkers/worker.h"
#include "host/os/clock.h"
#include "pg/node/shmem.h"
#include "pg/node/transfer.h"
#include "pg/sst/newcomer.h"
#include "pg/sst/own_fit.h"
#include "pg/sst/swap.h"
#include "pg/start/check.h"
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

bool
mgrepl_provider_command_is_pending(void)
{
	uint32		stage = STAGE_ORPHANED;

	(void) pg_atomic_compare_exchange_u32(&mgrepl_shared->command.stage, &stage, STAGE_FREE);
	return stage == STAGE_ASKED;
}

static bool
rebuild_is_asked(void)
{
	return mgrepl_provider_command_is_pending() &&
		mgrepl_shared->command.kind == MG_COMMAND_REBUILD;
}

void
mgrepl_provider_accept_commands(void)
{
	SpinLockAcquire(&mgrepl_shared->monitor.mutex);
	mgrepl_shared->provider_procno = MgMyProcno();
	SpinLockRelease(&mgrepl_shared->monitor.mutex);
}

static void
show_reason(const char *reason)
{
	LWLockAcquire(mgrepl_shared->status_lock, LW_EXCLUSIVE);
	strlcpy(mgrepl_shared->state_reason, reason, sizeof(mgrepl_shared->state_reason));
	LWLockRelease(mgrepl_shared->status_lock);
}

/* ---- newcomers ---- */

static bool
forced_bootstrap_is_asked(void)
{
	return mgrepl_provider_command_is_pending() &&
		mgrepl_shared->command.kind == MG_COMMAND_BOOTSTRAP &&
		mgrepl_shared->command.argument[0] != '\0';
}

/* If a database is closed, reports that as the failure of the state transfer, and returns true. */
static bool
newcomer_has_failed(MgFinding *finding)
{
	const char *remedy;

	if (mgrepl_condition_findings(MG_COND_UNFIT, finding, 1) == 0 || forced_bootstrap_is_asked())
		return false;
	if (mgrepl_condition_is_raised(MG_COND_TRANSFER_FAILED))
		return true;
	remedy = "Correct the cause on this machine. If it lies in the data, correct it on a member, "
		"and then call mgrepl.rebuild() here.";
	show_reason(finding->detail);
	if (!transfer_is_running())
		mgrepl_transfer_fail(finding->detail, remedy);
	(void) mgrepl_condition_raise(MG_COND_TRANSFER_FAILED,
								  (MgEvidence) {.detail = finding->detail,.remedy = remedy});
	return true;
}

/* ---- the wait ---- */

/* Logs each failure of the self-test once, and only the first index. */
static void
log_change(const MgFinding *finding, MgFinding *logged)
{
	const char *evidence = finding->detail;

	if (finding->condition == logged->condition &&
		(finding->condition == MG_COND_REINDEXING || strcmp(evidence, logged->detail) == 0))
		return;
	*logged = *finding;
	ereport(LOG, (errmsg("mgrepl: %s", finding->detail),
				  errdetail("This node stays out of the cluster meanwhile."),
				  finding->remedy[0] != '\0' ? errhint("%s", finding->remedy) : 0));
}

static void
refuse_command(const MgFinding *finding)
{
	if (!mgrepl_provider_command_is_pending() || rebuild_is_asked())
		return;
	mgrepl_me.asked = true;
	mgrepl_provider_answer(false, finding->detail, finding->remedy);
}

static void
wait_for_checker(void)
{
	QueryCancelPending = false; /* there is no query */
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
	MgFinding	logged = {.condition = MG_COND_NONE};
	bool		is_new = mgrepl_newcomer_has(&mgrepl_me.position.uuid);

	mgrepl_condition_unblock_start();
	show_reason("checking whether this server fits its data");
	for (;;)
	{
		MgFinding	finding;
		bool		has_passed = mgrepl_fit_poll();
		bool		has_failed = has_passed ? is_new && newcomer_has_failed(&finding) :
			mgrepl_condition_find(MG_COND_SELF_TEST, InvalidOid, &finding);

		if (has_passed && !has_failed)
			break;
		if (has_failed || mgrepl_condition_find(MG_COND_REINDEXING, InvalidOid, &finding))
		{
			log_change(&finding, &logged);
			mgrepl_provider_accept_commands();

			/* A diverged node applies nothing, and needs its core for the automatic rebuild. */
			is_unfit = rebuild_is_asked() || transfer_is_running() ||
				(has_diverged() && has_failed);
		}
		if (is_unfit)
		{
			mgrepl_fit_stop();
			break;
		}
		if (has_failed)
			refuse_command(&finding);
		mgrepl_provider_waive_turn();
		wait_for_checker();
	}
	if (is_new && !is_unfit)
	{
		mgrepl_newcomer_end();
		(void) mgrepl_condition_clear(MG_COND_TRANSFER_FAILED);
	}
	mgrepl_me.now = mg_clock_monotonic_us();
	return !is_unfit || has_diverged();
}

void
mgrepl_provider_exit_if_unfit(void)
{
	if (!is_unfit || has_diverged() || mgrepl_me.ordered_at != 0 ||
		(mgrepl_me.asked && mgrepl_shared->command.kind == MG_COMMAND_REBUILD))
		return;
	proc_exit(1);
}

void
mgrepl_provider_tend_checks(void)
{
	if (is_unfit || mgrepl_provider_shutdown_asked || mgrepl_me.ordered_at != 0)
		return;
	(void) mgrepl_fit_poll();
	mgrepl_start_check_tend();
}
