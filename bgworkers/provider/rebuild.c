/*
 * bgworkers/provider/rebuild.c - decides when a diverged node rebuilds itself.
 *
 * An automatic rebuild is the state transfer of mgrepl.rebuild(), with the additional checks of
 * pg/sst/rebuild.h.  It always keeps the old data, and nothing here ever removes a kept copy:
 * the node stops rebuilding when it has too many.
 *
 * After a crash, the inconsistency marker and the permit (mark.c) start the rebuild again.
 * pg/sst/swap.h makes the transfer itself crash-safe.
 */
#include "postgres.h"

#include "utils/timestamp.h"

#include "bgworkers/provider/kept.h"
#include "bgworkers/provider/provider_int.h"
#include "pg/node/transfer.h"
#include "pg/sst/rebuild.h"
#include "pg/util/guc.h"

#define CHECK_US			USECS_PER_SEC
#define PAUSE_MAX_US		(5 * USECS_PER_MINUTE)	/* after failures that copied nothing */
#define BACKOFF_US			(10 * USECS_PER_SEC)	/* after the first copy; then ten times that */

static MgRebuildRecord record;
static int64 check_at;			/* 0: the node was not yet seen to be INCONSISTENT */
static int64 retry_at;
static int64 pause_us;
static TimestampTz reloaded_at;

/* Sets the end of node_state_reason, and logs each change. */
static void
report(const char *message, const char *hint)
{
	if (mgrepl_transfer_set_rebuild_status(message, hint) && message[0] != '\0')
		ereport(LOG,
				(errmsg("mgrepl: automatic rebuild: %s", message),
				 hint[0] != '\0' ? errhint("%s", hint) : 0));
}

/* The wall clock can go back, so the remaining wait is limited to the backoff. */
static void
load_record(void)
{
	int64		backoff = 0;

	mgrepl_rebuild_read(&record);
	if (record.attempts > 0)
		backoff = record.attempts == 1 ? BACKOFF_US : 10 * BACKOFF_US;
	retry_at = mgrepl_me.now + Min(backoff, record.attempted_at + backoff - GetCurrentTimestamp());
}

void
mgrepl_provider_rebuild_failed(const char *error, const char *hint)
{
	mgrepl_me.rebuild_asked = false;
	load_record();				/* the joiner may have counted an attempt */
	pause_us = Min(Max(2 * pause_us, CHECK_US), PAUSE_MAX_US);
	retry_at = Max(retry_at, mgrepl_me.now + pause_us);
	report(error, hint);
}

/* Reports what keeps this node from starting, apart from the backoff. */
static bool
is_blocked(void)
{
	mg_trouble	trouble;

	if (!mgrepl_auto_rebuild)
		report("", "");
	else if (mgrepl_kept_exists())
		report("not started, because this node may hold the only copy of committed transactions",
			   MGREPL_KEPT_HINT);
	else if (!mgrepl_provider_rebuild_is_permitted())
		report("not started, because no majority has found this node's data to be wrong",
			   "If the members have the right data, call mgrepl.rebuild().");
	else if (mg_node_self(mgrepl_me.node) != 0 &&
			 mg_node_get_state(mgrepl_me.node) != MG_STATE_INCONSISTENT)
		report("waiting until the other members no longer need this node", "");
	else if (!mgrepl_rebuild_is_possible(&record, &trouble))
		report(trouble.error, trouble.hint);
	else if (mgrepl_me.seeds[0] == '\0')
		report("no member address is known", "Call mgrepl.rebuild('gcomm://host:port').");
	else
		return false;
	return true;
}

static void
note_consistent(void)
{
	if (mg_state_is_synced(mg_node_get_state(mgrepl_me.node)))
		mgrepl_me.trusted_epoch = mg_node_epoch(mgrepl_me.node);
	mgrepl_provider_revoke_rebuild();
	if (mgrepl_shared->transfer.rebuild_status[0] != '\0')
		report("", "");
	mgrepl_me.rebuild_asked = false;
	check_at = pause_us = 0;
}

static void
watch_transfer(void)
{
	if (!mgrepl_auto_rebuild || mgrepl_kept_exists())
		(void) mgrepl_transfer_cancel();	/* if it is too late, the rebuild completes */
	else if (mgrepl_transfer_stage() == MG_TRANSFER_COPYING)
		report("copying the data of a member",
			   "See mgrepl.transfer_progress. The server restarts when the copy is complete.");
}

static void
start_if_due(void)
{
	if (check_at == 0)
	{
		load_record();
		reloaded_at = PgReloadTime;
		check_at = mgrepl_me.now + CHECK_US;	/* a node usually needs a moment to leave */
	}
	if (reloaded_at != PgReloadTime)
	{
		reloaded_at = PgReloadTime; /* the operator may have fixed the cause */
		retry_at = pause_us = 0;
		check_at = mgrepl_me.now;
	}
	if (mgrepl_me.now < check_at)
		return;
	check_at = mgrepl_me.now + CHECK_US;
	if (is_blocked())
	{
		pause_us = 0;			/* the report of the last failure is overwritten */
		return;
	}
	if (mgrepl_me.now < retry_at || mgrepl_me.n_outcomes > 0)
	{
		if (pause_us == 0)
			report("waiting, because the previous attempt was recent",
				   "To start at once, reload the configuration.");
		return;
	}
	if (pause_us == 0)
		report("asking the members for a state transfer", "");
	mgrepl_me.rebuild_asked = true;
	mgrepl_provider_forget_wish();	/* of a mgrepl.rebuild() that has failed */
	mgrepl_provider_add_setting_to_seeds();
	mgrepl_provider_rebuild(mgrepl_me.seeds);
}

void
mgrepl_provider_tend_rebuild(void)
{
	bool		is_joining = mg_node_get_state(mgrepl_me.node) == MG_STATE_PRIMARY;

	if (pg_atomic_read_u64(&mgrepl_shared->apply_failed) == 0)
		note_consistent();
	else if (mgrepl_me.ordered_at != 0 && mgrepl_shared->transfer.auto_rebuild)
		watch_transfer();
	else if (mgrepl_me.ordered_at != 0 ||
			 (mgrepl_me.by_force && (is_joining || mgrepl_me.rejoin_at != 0)))
	{
		mgrepl_me.rebuild_asked = false;	/* the operator has taken over */
		check_at = pause_us = 0;
		report("", "");
	}
	else if (mgrepl_me.rebuild_asked && !is_joining)
		mgrepl_provider_rebuild_failed(mg_node_get_state(mgrepl_me.node) == MG_STATE_JOINER ?
									   "the member that answered has no usable data for this node" :
									   mg_node_reason(mgrepl_me.node),
									   "Check that the members are running. If they have the "
									   "right data, you can call mgrepl.rebuild().");
	else if (!is_joining && !mgrepl_me.asked && !mgrepl_provider_shutdown_asked)
		start_if_due();
}
