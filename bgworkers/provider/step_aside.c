/*
 * bgworkers/provider/step_aside.c - see step_aside.h.
 *
 * The provider leaves as at a shutdown (turn.c).  Its successor waits here before it resumes.
 * The state is only in shared memory, so a restart of the server also makes the node return.
 */
#include "postgres.h"

#include "miscadmin.h"
#include "storage/ipc.h"

#include "bgworkers/provider/fit.h"
#include "bgworkers/provider/provider_int.h"
#include "bgworkers/provider/step_aside.h"
#include "bgworkers/provider/turn.h"
#include "bgworkers/provider/volumes.h"
#include "bgworkers/worker.h"
#include "core/address.h"
#include "host/os/clock.h"
#include "pg/node/turn.h"
#include "pg/util/waits.h"

#define POLL_MS		100L
#define MB			(INT64CONST(1024) * 1024)

static const char *const causes[] = {
	[MG_RETURN_NOT_YET] = "a session has given a command",
	[MG_RETURN_HAS_SPACE] = "it has disk space again",
	[MG_RETURN_DATA_SHRANK] = "another member has freed disk space",
	[MG_RETURN_NEEDED] = "the other members have no majority without it",
	[MG_RETURN_UNANSWERED] = "no member answers"
};

static void
ask_members(mg_step_aside *s)
{
	static mg_buf question;
	char		seeds[sizeof(mgrepl_me.seeds)];
	char	   *rest = seeds;
	const char *address;

	if (!mg_step_aside_ask(s, mgrepl_me.node, &question))
		return;
	strlcpy(seeds, mgrepl_me.seeds, sizeof(seeds));
	while ((address = strsep(&rest, ",")) != NULL)
		if (strlen(address) < MG_ADDRESS_BYTES_MAX && mg_address_is_valid(address) &&
			strcmp(address, mgrepl_provider_own_address()) != 0)
			mgrepl_provider_send_to(address, &question);
}

static void
show_shortage(const mg_step_aside *s)
{
	const MgOwnSpace *own = mgrepl_volumes_own();
	char		detail[MG_REASON_BYTES_MAX] = "it has disk space again, and returns if that lasts";

	if (own->shortage > 0)
		snprintf(detail, sizeof(detail),
				 "it needs " INT64_FORMAT " MB more disk space on the volume of \"%s\"",
				 own->shortage / MB + 1, own->short_path);
	if (s->witness[0] != '\0')
		snprintf(detail + strlen(detail), sizeof(detail) - strlen(detail),
				 "; node \"%s\" went on without it", s->witness);
	mgrepl_condition_block_start(MG_COND_STEPPED_ASIDE, (MgEvidence) {.detail = detail});
}

/* The core has no identity and no log here, so this round must not release or flush the log. */
static mg_return_cause
run_round(mg_step_aside *s)
{
	mgrepl_me.now = mg_clock_monotonic_us();
	mg_replica_begin(&mgrepl_me.replica, mgrepl_me.now);
	mg_replica_take_frames(&mgrepl_me.replica);
	(void) mg_replica_tick(&mgrepl_me.replica);
	mgrepl_volumes_watch();
	ask_members(s);
	mg_replica_end(&mgrepl_me.replica);
	mgrepl_provider_carry_out_rest();
	mgrepl_provider_tend_keys();
	mgrepl_provider_waive_turn();
	show_shortage(s);
	return mg_step_aside_judge(s, mgrepl_me.node, mgrepl_volumes_own()->shortage);
}

static void
sleep_briefly(void)
{
	QueryCancelPending = false; /* there is no query */
	(void) WaitLatch(MyLatch, WL_LATCH_SET | WL_TIMEOUT | WL_EXIT_ON_PM_DEATH, POLL_MS,
					 MgWaitEvent(MAIN));
	ResetLatch(MyLatch);
	if (mgrepl_worker_interrupts())
		mgrepl_provider_reload_keys();
	if (mgrepl_provider_shutdown_asked)
		proc_exit(1);
}

/*
 * Returns true if a command ends the wait.  A bootstrap is refused instead: the node would take it
 * before it hears the leader, and close a cluster that has served within the last minute.
 */
static bool
command_ends_wait(void)
{
	if (!mgrepl_provider_command_is_pending())
		return false;
	pg_read_barrier();
	if (mgrepl_shared->command.kind != MG_COMMAND_BOOTSTRAP)
		return true;
	mgrepl_me.asked = true;
	mgrepl_provider_answer(false, "this node has stepped aside, and its cluster went on without it",
						   "Free disk space on this node. If the other members are lost, this node "
						   "returns by itself within a minute. Try again then.");
	return false;
}

void
mgrepl_step_aside_wait(void)
{
	mg_step_aside *s = mgrepl_turn_step_aside();
	mg_return_cause cause;

	if (!s->is_aside)
		return;

	/* A provider that had not caught up has left its last view there. */
	LWLockAcquire(mgrepl_shared->status_lock, LW_EXCLUSIVE);
	mgrepl_shared->n_members = 0;
	LWLockRelease(mgrepl_shared->status_lock);

	mgrepl_provider_read_seeds();
	mgrepl_provider_accept_commands();
	for (;;)
	{
		cause = run_round(s);
		if (command_ends_wait() || cause != MG_RETURN_NOT_YET)
			break;
		sleep_briefly();
	}
	ereport(LOG, (errmsg("mgrepl: this node returns to the cluster because %s", causes[cause])));
	mg_step_aside_end(s, mgrepl_me.node);
	mgrepl_condition_unblock_start();
	mgrepl_provider_node_make();
}
