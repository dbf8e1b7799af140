/*
 * pg/submit/durability.c - see durability.h.
 */
#include "postgres.h"

#include "access/xlog.h"
#include "miscadmin.h"
#include "storage/pmsignal.h"
#include "tcop/tcopprot.h"

#include "core/wire.h"
#include "pg/node/order.h"
#include "pg/node/position.h"
#include "pg/node/shmem.h"
#include "pg/submit/durability.h"
#include "pg/submit/guard.h"
#include "pg/submit/handover.h"
#include "pg/submit/read_index.h"
#include "pg/submit/wait.h"
#include "pg/util/guc.h"

/* Of each MgDurability. */
static const struct Level
{
	const char *name;
	uint8		entry;			/* what must be so before the cluster delivers it */
	MgReached	then;			/* what its COMMIT waits for behind that */
	const char *missing;		/* what is not known if it does not wait so long */
}			levels[] = {
	[MG_DURABILITY_MEMORY] = {"memory", MG_ENTRY_MEMORY, MG_REACHED_COUNT, NULL},
	[MG_DURABILITY_LOCAL] = {"local", MG_ENTRY_MEMORY, MG_REACHED_FLUSHED_HERE, "flushed to disk by this node"},
	[MG_DURABILITY_MAJORITY] = {"majority", MG_ENTRY_MAJORITY, MG_REACHED_COUNT, NULL},
	[MG_DURABILITY_ALL] = {"all", MG_ENTRY_MAJORITY, MG_REACHED_FLUSHED_EVERYWHERE, "flushed to disk by all members"},
	[MG_DURABILITY_APPLIED] = {"applied", MG_ENTRY_MAJORITY, MG_REACHED_APPLIED_EVERYWHERE, "visible on all members"}
};

static const struct Level *level = &levels[MG_DURABILITY_MAJORITY];
static uint64 awaited_seqno = 0;	/* committed here; its client waits for level->then, too */
static uint64 unannounced = 0;	/* committed here; holders of read leases must hear of it */
static bool confirmed = false;	/* the last submission */
static bool flush_due = false;	/* it is committed here, and this node counts toward its majority */

void
mgrepl_durability_use(MgSlot *slot)
{
	confirmed = slot->trial_ms != 0;
	level = &levels[confirmed ? Max(mgrepl_durability, MG_DURABILITY_MAJORITY) : mgrepl_durability];
	if ((slot->ws_flags & MG_WS_DATABASES) != 0)	/* the client may connect to any node next */
		level = &levels[MG_DURABILITY_APPLIED];
	slot->durability = level->entry;
}

/* Readers in optimistic mode do not ask for what they lack, so they would fall further behind. */
void
mgrepl_durability_allow_batch(MgSlot *slot)
{
	if (level == &levels[MG_DURABILITY_MAJORITY] && mgrepl_is_transparent())
		slot->durability |= MG_SUBMIT_ORDINARY;
}

void
mgrepl_durability_await(uint64 seqno)
{
	flush_due |= confirmed;
	confirmed = false;
	if (level->then != MG_REACHED_COUNT)
		awaited_seqno = seqno;
	unannounced = seqno;
}

void
mgrepl_durability_await_committed(void)
{
	level = &levels[mgrepl_durability];
	mgrepl_durability_await(mgrepl_order_committed());
}

void
mgrepl_durability_wait_for_applier(uint64 seqno)
{
	mgrepl_handover_wait_for_applier(seqno);
	mgrepl_durability_await(seqno);
}

/* NULL, or why a wait for more than the commit itself ends. */
static const char *
wait_ended(int64 deadline)
{
	if (ProcDiePending)
		return PostmasterIsAlive() ? "terminating the connection due to administrator command" : "the postmaster has exited";
	if (QueryCancelPending)
		return "canceling the wait due to user request";
	if (mgrepl_deadline_passed(deadline))
		return "mgrepl.commit_timeout has expired";
	if (!mgrepl_node_takes_work())
		return "this node is no longer in the primary component";
	return NULL;
}

/*
 * What the durability asks for behind the commit.  As PostgreSQL's wait for
 * synchronous standbys this comes inside a commit that cannot be taken back,
 * with interrupts held.
 */
static void
wait_reached(uint64 seqno)
{
	int64		deadline = mgrepl_deadline(mgrepl_commit_timeout_ms);
	const char *ended = NULL;

	while (ended == NULL && !mgrepl_wait(level->then, seqno, deadline, MG_WAIT_DURABILITY, MG_WAIT_ONCE | MG_WAIT_COMMITTED))
		ended = wait_ended(deadline);
	if (ended == NULL)
		return;

	ereport(WARNING,
			(errmsg("the transaction is committed, but might not be %s yet: %s", level->missing, ended),
			 errdetail("The transaction has already committed in the cluster as seqno %llu and on this node. Only mgrepl.durability \"%s\" is not confirmed.",
					   (unsigned long long) seqno, level->name)));

	/* The session goes on, or ends without a word about this commit, as with synchronous standbys. */
	if (ProcDiePending)
		whereToSendOutput = DestNone;
	else
		QueryCancelPending = false;
}

void
mgrepl_durability_announce_at_commit(uint64 seqno)
{
	unannounced = Max(unannounced, seqno);
}

void
mgrepl_durability_announce(void)
{
	if (unannounced != 0)
		mgrepl_read_index_announce(unannounced);
	unannounced = 0;
}

void
mgrepl_durability_xact_end(bool is_commit)
{
	uint64		seqno = awaited_seqno;

	if (flush_due && is_commit)
		XLogFlush(mgrepl_position_wal_end());
	flush_due = false;
	if (is_commit)
		mgrepl_durability_announce();
	unannounced = 0;
	mgrepl_guard_xact_end(is_commit);
	if (seqno == 0)
		return;
	awaited_seqno = 0;
	if (is_commit && level->then != MG_REACHED_COUNT)	/* the setting may have changed behind a setval() */
		wait_reached(seqno);
}
