/*
 * bgworkers/provider/snapshots.c - when this node's data has to be replaced by a copy of a
 * member's: who takes it (bgworkers/joiner.c), and how the node goes on afterwards.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "access/xact.h"
#include "catalog/pg_subscription.h"
#include "storage/fd.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

#include "bgworkers/joiner.h"
#include "bgworkers/provider/kept.h"
#include "bgworkers/provider/provider_int.h"
#include "host/log/home.h"
#include "host/os/statefile.h"
#include "pg/condition/new_node.h"
#include "pg/identity/last_view.h"
#include "pg/isolation/marker.h"
#include "pg/lock/open_writers.h"
#include "pg/node/donor.h"
#include "pg/node/drain.h"
#include "pg/node/order.h"
#include "pg/node/position.h"
#include "pg/node/shmem.h"
#include "pg/node/transfer.h"
#include "pg/nontable/sequence.h"
#include "pg/sst/prepared.h"
#include "pg/sst/restart.h"
#include "pg/sst/sst.h"
#include "pg/sst/swap.h"
#include "pg/storage/history.h"
#include "pg/util/catalog_write.h"
#include "pg/util/compat.h"
#include "pg/util/guc.h"

#define JOINER_START_US		30000000
static void snapshot_begins(void);

/* ------------------------------------------------------- snapshots of others */

/* It has failed, and the data is as it was. */
static void
snapshot_failed(void)
{
	MgTransfer *t = &mgrepl_shared->transfer;
	bool		again = t->automatic && pg_atomic_read_u32(&t->cancelled) == 0;

	if (t->auto_rebuild)
	{
		mgrepl_me.asked = false;	/* a waiting mgrepl.rebuild() now gets its own attempt */
		mgrepl_me.ordered_at = 0;
		mgrepl_provider_node_renew();
		mgrepl_provider_rebuild_failed(t->error, t->hint);
		return;
	}
	ereport(again ? LOG : WARNING,
			(errmsg("mgrepl: snapshot: %s", t->error),
			 t->hint[0] != '\0' ? errhint("%s", t->hint) : 0));
	mgrepl_provider_answer(false, t->error, t->hint);
	mgrepl_me.ordered_at = 0;
	mgrepl_provider_node_renew();
	if (again)
		mgrepl_provider_rejoin_later();
	else
		mgrepl_provider_forget_wish();
}

void
mgrepl_provider_remove_obsolete(void)
{
	static const char *const obsolete[] = {"node.state", "inconsistent", "freeze", REACHED_FILE, WISH_FILE};
	char		path[MAXPGPATH];

	if (mg_log_reset(mgrepl_me.log) != MG_OK)
		mgrepl_provider_disk_is_broken("emptying the writeset log");
	for (int i = 0; i < lengthof(obsolete); i++)
	{
		mgrepl_provider_file_path(path, sizeof(path), obsolete[i]);
		if (unlink(path) != 0 && errno != ENOENT)
			mgrepl_provider_disk_is_broken("removing the state of the previous data");
	}
	mgrepl_kept_forget();
	mgrepl_me.noted = 0;
	mgrepl_me.put_back = false;
}

/*
 * This server has the cluster's data at a position now: it goes on as a node that
 * has just started with it.  A crash in the middle starts it from the same data,
 * and its wish to join lies with the log until it is a member.  Nobody could write
 * since before the data came: clustered, or a transfer, at any moment.
 *
 * A server that mgreplctl has prepared joins only at its next start, when the inherited settings
 * are in effect.
 */
static void
snapshot_loaded(void)
{
	MgTransfer *t = &mgrepl_shared->transfer;
	bool		is_prepared = mgrepl_new_node_is_prepared();
	bool		stops = mgrepl_prepared_stops();
	mg_gtid		position;

	StartTransactionCommand();
	if (!mgrepl_position_read(&position))
		elog(ERROR, "mgrepl: the adopted position is missing");
	CommitTransactionCommand();

	/* A copy of files has the donor's last view, by which mgreplctl recognizes a node. */
	if (is_prepared)
		mgrepl_last_view_write(mg_node_offer(mgrepl_me.node));
	mgrepl_history_note(MG_HISTORY_SHARED);
	mgrepl_provider_remove_obsolete();
	strlcpy(mgrepl_me.seeds, t->seeds, sizeof(mgrepl_me.seeds));
	mgrepl_provider_write_seeds();
	fsync_fname(mgrepl_gcache_dir, true);
	mgrepl_me.data_epoch = pg_atomic_read_u64(&t->epoch);
	mgrepl_position_note_epoch(&position.uuid, mgrepl_me.data_epoch);
	mgrepl_provider_claim_origin();
	mgrepl_order_reset(position.seqno);
	mgrepl_open_writers_forget_history();
	mgrepl_me.position = position;
	mgrepl_me.frozen_at = 0;
	mgrepl_sequence_forget_all();
	pg_atomic_write_u32(&mgrepl_shared->clustered, MG_CLUSTERED_YES);
	mgrepl_provider_node_renew();
	snapshot_begins();
	mgrepl_me.ordered_at = mgrepl_me.snapshot_pause = 0;
	mgrepl_new_node_forget_request();
	mgrepl_me.rejoin_at = is_prepared ? 0 : mgrepl_me.now;
	if (pg_atomic_read_u32(&t->cancelled) != 0)
		mgrepl_provider_stay_out();
	mgrepl_provider_publish_status();
	mgrepl_transfer_done();
	pg_atomic_write_u32(&t->adopting, MG_ADOPTING_NO);
	ereport(LOG,
			(errmsg("mgrepl: snapshot: loaded, this server has the cluster's data at seqno %llu",
					(unsigned long long) position.seqno)));
	if (is_prepared)
		mgrepl_restart_or_stop(stops);
}

static void
snapshot_begins(void)
{
	if (mgrepl_me.asked && mgrepl_sst_is_logical())
		mgrepl_provider_answer(true, "a member's data is being loaded into this server",
			   "The node joins automatically when loading is complete. See mgrepl.transfer_progress and the server log.");
	else if (mgrepl_me.asked)
		mgrepl_provider_answer(true, "this server's data is being replaced by a state transfer",
			   "When the copy is complete, the server restarts automatically, with the same process ID, and joins. See mgrepl.transfer_progress and the server log.");
}

/* All that was delivered before is committed, or never will be. */
static bool
is_ring_over(void)
{
	if (!mgrepl_provider_ring_is_drained() &&
		(pg_atomic_read_u64(&mgrepl_shared->apply_failed) != 0 || pg_atomic_read_u64(&mgrepl_shared->apply_hindered) != 0))
		return mgrepl_provider_give_up_ring();
	return mgrepl_provider_holds_no_longer() && mgrepl_provider_ring_is_drained();
}

/* If the joiner could not be started, a transfer fails, and a removal is requested again. */
static void
watch_joiner_start(void)
{
	bool		discard_old;

	if (!mgrepl_joiner_start_has_failed(&discard_old))
		return;
	if (mgrepl_transfer_stage() == MG_TRANSFER_ORDERED)
		mgrepl_transfer_fail("could not start a background worker for the state transfer",
							 MG_WORK_NO_PROCESS_HINT);
	else
	{
		mgrepl_me.clean_due = true;
		mgrepl_me.old_there |= discard_old;
	}
}

/* Looks after the transfer, and after what transfers leave behind. */
void
mgrepl_provider_watch_snapshot(void)
{
	MgTransfer *t = &mgrepl_shared->transfer;
	uint32		adopting;

	mgrepl_new_node_forget_request();
	watch_joiner_start();
	if (mgrepl_me.ordered_at == 0)
	{
		if ((!mgrepl_me.clean_due && !mgrepl_me.old_there) || mgrepl_me.now < mgrepl_me.clean_at || mgrepl_provider_shutdown_asked)
			return;
		mgrepl_me.clean_at = mgrepl_me.now + REJOIN_US;
		if (pg_atomic_read_u32(&t->joiner_pid) != 0)
			return;
		if (mgrepl_me.old_there && mg_state_is_synced(mg_node_get_state(mgrepl_me.node)))
		{
			ereport(LOG, (errmsg("mgrepl: snapshot: the node has caught up, removing the replaced data")));
			mgrepl_me.old_there = mgrepl_me.clean_due = !mgrepl_joiner_start(true);
		}
		else if (mgrepl_me.clean_due)
			mgrepl_me.clean_due = !mgrepl_joiner_start(false);
		return;
	}

	/* Whoever asked has gone away before anything was copied: it was not meant. */
	if (mgrepl_me.asked && pg_atomic_read_u32(&mgrepl_shared->command.stage) == 4)
	{
		(void) mgrepl_transfer_cancel();	/* too late: it is as if it had been answered */
		mgrepl_provider_answer(false, "", "");
	}
	switch (mgrepl_transfer_stage())
	{
		case MG_TRANSFER_NONE:
		case MG_TRANSFER_FAILED:
		case MG_TRANSFER_LOADED:
			adopting = pg_atomic_read_u32(&t->adopting);
			if (adopting == MG_ADOPTING_COMMITS || !is_ring_over())
				break;			/* in a moment */
			if (adopting == MG_ADOPTING_DONE)
				snapshot_loaded();
			else if (mgrepl_transfer_stage() == MG_TRANSFER_LOADED)
				mgrepl_transfer_fail("the program that loads the dump exited without setting a position", "See the server log.");
			else
				snapshot_failed();
			break;
		case MG_TRANSFER_ORDERED:
			if (pg_atomic_read_u32(&t->joiner_pid) == 0 && mgrepl_me.now - mgrepl_me.ordered_at > JOINER_START_US)
				mgrepl_transfer_fail("the state transfer process does not start", "See the server log.");
			break;
		case MG_TRANSFER_CHOOSING:
			break;
		case MG_TRANSFER_COPYING:
		case MG_TRANSFER_SWAPPING:
			snapshot_begins();
			break;
	}
}

/*
 * They came with another server's files, and name its slots at their publishers.  A worker here
 * would take rows away from that server's, and DROP SUBSCRIPTION would drop the slot.
 */
static void
disable_subscriptions(void)
{
	Relation	catalog;
	SysScanDesc scan;
	HeapTuple	tuple;
	int			columns[] = {Anum_pg_subscription_subenabled, Anum_pg_subscription_subslotname};
	Datum		values[] = {BoolGetDatum(false), (Datum) 0};
	bool		nulls[] = {false, true};

	StartTransactionCommand();
	PushActiveSnapshot(GetTransactionSnapshot());
	catalog = table_open(SubscriptionRelationId, RowExclusiveLock);
	scan = systable_beginscan(catalog, InvalidOid, false, NULL, 0, NULL);
	while (HeapTupleIsValid(tuple = systable_getnext(scan)))
	{
		ereport(LOG,
				(errmsg("mgrepl: subscription \"%s\" was copied from another server and is disabled here, without a slot",
						NameStr(((Form_pg_subscription) GETSTRUCT(tuple))->subname))));
		mgrepl_catalog_update(catalog, &tuple->t_self,
							  heap_modify_tuple_by_cols(tuple, RelationGetDescr(catalog), lengthof(columns), columns, values, nulls));
		ForceSyncCommit();
	}
	systable_endscan(scan);
	table_close(catalog, RowExclusiveLock);
	PopActiveSnapshot();
	CommitTransactionCommand();
}

/*
 * The data under this server has been replaced since the log was written: log,
 * promises and mark of inconsistency are not this data's.  Each step can be
 * repeated; the file that asks for them goes last.
 */
void
mgrepl_provider_after_replacement(void)
{
	char		path[MAXPGPATH];
	char		seeds[sizeof(mgrepl_me.seeds)];
	size_t		len;
	mg_status	status;

	if (mgrepl_isolation_kind() == MG_ISOLATION_COPY)
		disable_subscriptions();
	if (access(MG_JOINED_FILE, F_OK) == 0)
	{
		disable_subscriptions();
		(void) durable_unlink(MG_JOINED_FILE, ERROR);
	}
	mgrepl_provider_file_path(path, sizeof(path), MG_REPLACED_FILE);
	status = mg_statefile_read(path, seeds, sizeof(seeds) - 1, &len);
	if (status == MG_E_NOT_FOUND)
		return;
	disable_subscriptions();
	mgrepl_provider_remove_obsolete();
	if (status == MG_OK)
	{
		seeds[len] = '\0';
		strlcpy(mgrepl_me.seeds, seeds, sizeof(mgrepl_me.seeds));
		mgrepl_provider_write_seeds();
	}
	mgrepl_provider_file_path(path, sizeof(path), MG_REPLACED_FILE);
	if (unlink(path) != 0)
		mgrepl_provider_disk_is_broken("removing the state of the previous data");
	fsync_fname(mgrepl_gcache_dir, true);
	ereport(LOG, (errmsg("mgrepl: snapshot: this server has new data, starting a new writeset log")));
}

/* What an earlier process, or an earlier life of the server, was about to do. */
void
mgrepl_provider_resume_snapshot(void)
{
	mgrepl_me.trusted_epoch = mgrepl_me.data_epoch;
	mgrepl_me.old_there = mgrepl_swap_has_old();
	mgrepl_me.clean_due = mgrepl_swap_has_leftovers();
	if (mgrepl_transfer_stage_runs(mgrepl_transfer_stage()) ||
		pg_atomic_read_u32(&mgrepl_shared->transfer.adopting) != MG_ADOPTING_NO)
	{
		mgrepl_me.ordered_at = mgrepl_me.now;
		mgrepl_me.clean_due = false;
	}
	else if (mgrepl_swap_phase() == MG_SWAP_READY)
	{
		ereport(LOG, (errmsg("mgrepl: snapshot: the copy is complete, restarting the server")));
		mgrepl_restart_request();
	}
}

/* DONOR or not, as sessions and the operator want it. */
void
mgrepl_provider_follow_donor(void)
{
	static bool drained;
	uint32		change;
	bool		wanted = mgrepl_donor_wanted(&change);
	mg_input	in;

	if (mgrepl_me.donor_told && mgrepl_me.donor_change == change && drained == mgrepl_is_drained())
		return;
	in = mgrepl_provider_input(MG_IN_DESYNC);
	in.flags = drained = mgrepl_is_drained();
	in.up = wanted || mgrepl_me.hindered;
	in.seqno = mgrepl_me.pinned;
	mgrepl_provider_step(&in);
	mgrepl_me.donor_change = change;
	mgrepl_me.donor_told = true;
}

/* Out of the cluster without having asked for it: in again as soon as possible. */
void
mgrepl_provider_maybe_rejoin(void)
{
	bool		is_out = mgrepl_provider_is_out();

	if (mgrepl_me.alone_until != 0 && mgrepl_me.now >= mgrepl_me.alone_until)
	{
		mgrepl_me.alone_until = 0;
		if (!mgrepl_me.asked && !is_out && mg_node_get_state(mgrepl_me.node) == MG_STATE_PRIMARY)
			mgrepl_provider_give_attempt_up();
	}

	/* Also if it is to stay out: sessions wait for their turns behind that. */
	if (is_out && !mgrepl_provider_holds_no_longer())
		return;
	if (mgrepl_me.ordered_at != 0 || mgrepl_me.rejoin_at == 0 || mgrepl_me.now < mgrepl_me.rejoin_at || mgrepl_me.seeds[0] == '\0' || mgrepl_provider_shutdown_asked ||
		(!mgrepl_me.by_force && (pg_atomic_read_u64(&mgrepl_shared->apply_failed) != 0 || !mgrepl_provider_ring_is_drained())))
		return;
	if (!is_out)
		return;
	mgrepl_me.rejoin_at = mgrepl_me.now + REJOIN_US;
	mgrepl_provider_add_setting_to_seeds();
	if (mgrepl_me.by_force)
		mgrepl_provider_rebuild(mgrepl_me.seeds);
	else if (mgrepl_me.ask_alone[0] != '\0')
	{
		mgrepl_me.alone_until = mgrepl_me.now + mgrepl_suspect_timeout_ms * INT64CONST(1000) + ASK_ALONE_US;
		mgrepl_provider_join(mgrepl_me.ask_alone);
		mgrepl_me.ask_alone[0] = '\0';
	}
	else
		mgrepl_provider_join(mgrepl_me.seeds);
}
