/*
 * pg/followers/cluster_slot.c - see cluster_slot.h.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "funcapi.h"
#include "miscadmin.h"
#include "replication/slot.h"
#include "utils/fmgrprotos.h"
#include "utils/pg_lsn.h"

#include "pg/condition/store.h"
#include "pg/followers/cluster_slot.h"
#include "pg/followers/keeper.h"
#include "pg/followers/local_slots.h"
#include "pg/followers/progress.h"
#include "pg/followers/registry.h"
#include "pg/lock/held_locks.h"
#include "pg/node/error.h"
#include "pg/node/order.h"
#include "pg/node/shmem.h"
#include "pg/util/clock.h"
#include "pg/util/compat.h"
#include "pg/util/guc.h"
#include "pg/util/waits.h"
#include "pg/util/work_pool.h"

#define POLL_MS			20L
#define COPIES_US		(10 * USECS_PER_SEC)
#define LOCK_US			(2 * USECS_PER_SEC)	/* the last consumer may just be leaving */
#define LOCK_WAIT_US	(60 * USECS_PER_SEC)

static uint64 locked_key = 0;

static bool
is_member(void)
{
	return !RecoveryInProgress() && mgrepl_clustered();
}

static void
refuse(const char *name, const char *detail, const char *hint)
{
	ereport(ERROR,
			(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
			 errmsg("cannot use replication slot \"%s\"", name),
			 errdetail("%s", detail),
			 errhint("%s", hint)));
}

/* "held" is the label of the copy that this process has acquired, or NULL. */
static void
lock_slot(const char *name, int64 limit_us, MgCopyLabel *held)
{
	uint64		key = mgrepl_registry_hash(name);
	int64		until = mgrepl_now_us() + limit_us;

	while (!mgrepl_hold_session_lock(MG_LOCK_ADVISORY, key, (mg_lock_mode) ExclusiveLock, false))
	{
		bool		is_late = mgrepl_now_us() >= until;

		if (is_late && held != NULL)
			mgrepl_keeper_advance_held(held);
		if (is_late)
			ereport(ERROR,
					(errcode(ERRCODE_OBJECT_IN_USE),
					 errmsg("replication slot \"%s\" is active on another node", name),
					 errhint("If a node has just failed, retry when its locks have expired.")));
		mgrepl_sleep(POLL_MS, MG_WAIT_LOCK);
	}
	locked_key = key;
}

void
mgrepl_cluster_slot_close(void)
{
	if (locked_key != 0)
		mgrepl_drop_session_lock(MG_LOCK_ADVISORY, locked_key, (mg_lock_mode) ExclusiveLock);
	locked_key = 0;
}

/* START_REPLICATION has stored the option by now, which would make the refusal permanent. */
static void
refuse_two_phase(void)
{
	ReplicationSlot *slot = MyReplicationSlot;

	if (!slot->data.two_phase)
		return;
	SpinLockAcquire(&slot->mutex);
	slot->data.two_phase = false;
	slot->data.two_phase_at = InvalidXLogRecPtr;
	SpinLockRelease(&slot->mutex);
	ReplicationSlotMarkDirty();
	ReplicationSlotSave();
	ereport(ERROR,
			(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
			 errmsg("cluster slots do not support two_phase"),
			 errhint("Without it, a prepared transaction is sent when it commits.")));
}

/* ---- creating ---- */

bool
mgrepl_cluster_slot_is_wanted(const char *name)
{
	return mgrepl_is_cluster_slot_name(name) && is_member() && mgrepl_in_database();
}

/* Returns the seqno after which all of them can serve the slot. */
static uint64
wait_for_copies(const MgSlotEntry *entry, uint64 bound)
{
	int64		until = mgrepl_now_us() + COPIES_US;
	const char *missing;

	while ((missing = mgrepl_progress_highest_bound(entry->id, &bound)) != NULL &&
		   mgrepl_now_us() < until)
		mgrepl_sleep(POLL_MS, MG_WAIT_ANSWER);
	if (missing != NULL)
		ereport(WARNING,
				(errmsg("node \"%s\" has no copy of cluster slot \"%s\" yet", missing, entry->name),
				 errhint("It keeps trying.  Check its log, and look for long transactions.")));
	return bound;
}

static uint64
create_everywhere(const char *name, bool has_snapshot)
{
	MgSlotEntry entry;
	MgCopyLabel label;
	uint64		common;

	refuse_two_phase();
	if (max_slot_wal_keep_size_mb < 0)
		refuse(name, "A cluster slot retains WAL on all members, so it needs a limit.",
			   "Set max_slot_wal_keep_size with mgrepl.set().");
	mgrepl_registry_catch_up();
	entry = mgrepl_registry_make(name, NameStr(MyReplicationSlot->data.plugin));
	label.id = entry.id;
	label.bound = mgrepl_copy_consistent_seqno();

	/* The consumer that a spare follows may be further back. */
	label.confirmed = mgrepl_registry_is_spare(&entry) ? 0 : label.bound;
	mgrepl_copy_write_label(&label);
	mgrepl_registry_store(&entry);
	ReplicationSlotPersist();

	/* The stream has to continue a snapshot.  Without one, it can start later. */
	common = wait_for_copies(&entry, label.bound);
	if (!has_snapshot && !mgrepl_registry_is_spare(&entry))
		mgrepl_copy_advance(&label, common, InvalidXLogRecPtr);
	mgrepl_progress_confirm(entry.id, label.confirmed);
	mgrepl_progress_announce(entry.id);
	return label.bound;
}

/* The subscriber compares its positions with those of the main slot, whose name we cannot know. */
static XLogRecPtr
create_sync_slot(const char *name)
{
	XLogRecPtr	point = MyReplicationSlot->data.confirmed_flush;

	mgrepl_registry_catch_up();
	if (mgrepl_registry_has_cluster_slot())
	{
		MgCopyLabel label = {
			mgrepl_registry_hash(name), mgrepl_copy_consistent_seqno(), mgrepl_order_committed()
		};

		/* The home gate checks this otherwise.  An ordinary subscriber would skip all changes. */
		if (!mgrepl_slot_home && mgrepl_local_slots(MyDatabaseId, MG_SLOT_ORDINARY) != NIL)
			refuse(name, "Tables cannot be copied from a database with ordinary and cluster slots.",
				   "Drop the slots of one kind, or subscribe with copy_data = false.");
		mgrepl_copy_write_label(&label);
		mgrepl_progress_confirm(label.id, label.confirmed);
		mgrepl_progress_announce(label.id);
		point = MgClusterLsn(label.bound);
	}
	ReplicationSlotPersist();
	return point;
}

XLogRecPtr
mgrepl_cluster_slot_created(bool has_snapshot)
{
	ReplicationSlot *slot = MyReplicationSlot;
	const char *name = NameStr(slot->data.name);
	bool		is_sync = mgrepl_is_sync_slot_name(name) && is_member() && mgrepl_in_database();

	if (slot->data.persistency != RS_PERSISTENT ||
		(!is_sync && !mgrepl_cluster_slot_is_wanted(name)))
		return slot->data.confirmed_flush;

	/* From here on, an error or a crash drops it. */
	SpinLockAcquire(&slot->mutex);
	slot->data.persistency = RS_EPHEMERAL;
	SpinLockRelease(&slot->mutex);
	ReplicationSlotMarkDirty();
	ReplicationSlotSave();
	return is_sync ? create_sync_slot(name) : MgClusterLsn(create_everywhere(name, has_snapshot));
}

/* ---- opening ---- */

/* PostgreSQL would skip everything before a cluster LSN. */
static void
check_ordinary(const char *name, XLogRecPtr requested)
{
	if (MgIsClusterLsn(requested))
		refuse(name, "The requested position belongs to a cluster slot, but this slot is ordinary.",
			   "Use the slot from which the position came.");
	if (requested == InvalidXLogRecPtr && mgrepl_cluster_slot_is_wanted(name) &&
		mgrepl_registry_find(name) != NULL)
		refuse(name, "An ordinary slot on this node has the name of a cluster slot.",
			   "Drop the ordinary slot with pg_drop_replication_slot().");
}

static void
check_entry(const MgCopy *copy)
{
	const MgSlotEntry *entry = mgrepl_registry_find(copy->name);

	if (entry == NULL || entry->id != copy->label.id)
		refuse(copy->name, "This node's copy is damaged, or its cluster slot has been dropped.",
			   "Try again, or use another node.");
	if (mgrepl_registry_is_obsolete(entry))
		refuse(copy->name, "A forced bootstrap may have discarded transactions that it has sent.",
			   "Drop the slot, and copy the consumer's data again.");
}

bool
mgrepl_cluster_slot_open(XLogRecPtr requested, MgCopyLabel *label)
{
	const char *name = NameStr(MyReplicationSlot->data.name);
	const MgCopy *copy = mgrepl_copy_find(name);
	uint64		start;

	if (copy == NULL)
	{
		check_ordinary(name, requested);
		return false;
	}
	refuse_two_phase();
	mgrepl_registry_catch_up();
	if ((requested != InvalidXLogRecPtr && !MgIsClusterLsn(requested)) ||
		MgClusterSeqno(requested) > mgrepl_order_visible())
		refuse(name, psprintf("%X/%X is no position of this cluster.", LSN_FORMAT_ARGS(requested)),
			   "Start at 0/0, or at a position that this slot has sent.");
	*label = copy->label;
	if (mgrepl_is_sync_slot_name(name))
	{
		label->id = 0;
		start = label->bound;
	}
	else
	{
		check_entry(copy);
		lock_slot(name, LOCK_US, label);

		/* The last holder may have dropped the slot, or confirmed more. */
		mgrepl_registry_catch_up();
		check_entry(copy);
		mgrepl_progress_confirm(label->id, label->confirmed);
		start = mgrepl_progress_confirmed(label->id);
	}
	label->confirmed = Max(start, MgClusterSeqno(requested));
	if (label->confirmed < label->bound)
		refuse(name,
			   psprintf("The consumer is at seqno %llu, but this node's copy starts after %llu.",
						(unsigned long long) label->confirmed, (unsigned long long) label->bound),
			   "Use another node.  If all refuse, drop the slot and copy the data again.");
	return true;
}

/* ---- dropping ---- */

/* The cluster lock only excludes other nodes. */
static void
refuse_if_streamed_here(const char *name)
{
	const ReplicationSlot *slot = SearchNamedReplicationSlot(name, true);
	int			pid = slot != NULL ? MgSlotActivePid(slot) : 0;

	if (pid != 0 && !mgrepl_is_own_worker(pid))
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_IN_USE),
				 errmsg("replication slot \"%s\" is active for PID %d", name, pid)));
}

/* The notifier drops it.  The client may want to use the name again at once. */
static void
wait_until_gone(const char *name)
{
	int64		until = mgrepl_now_us() + COPIES_US;

	while (SearchNamedReplicationSlot(name, true) != NULL && mgrepl_now_us() < until)
		mgrepl_sleep(POLL_MS, MG_WAIT_SESSION);
}

bool
mgrepl_cluster_slot_drop(const char *name, bool wait)
{
	const MgSlotEntry *entry;

	if (!mgrepl_is_cluster_slot_name(name) || !is_member())
		return false;

	/* The registry cannot change without an XID, so PostgreSQL drops only this node's copy. */
	if (!mgrepl_replicate && mgrepl_condition_is_raised(MG_COND_XID_LIMIT))
	{
		mgrepl_keeper_stand_back();
		return false;
	}
	if (mgrepl_node_takes_work() || mgrepl_registry_find(name) != NULL)
		mgrepl_registry_catch_up();
	entry = mgrepl_registry_find(name);
	if (entry == NULL)
		return false;
	refuse_if_streamed_here(name);
	if (!mgrepl_registry_is_obsolete(entry))
		lock_slot(name, wait ? LOCK_WAIT_US : LOCK_US, NULL);
	PG_TRY();
	{
		mgrepl_registry_remove(entry);
	}
	PG_FINALLY();
	{
		mgrepl_cluster_slot_close();
	}
	PG_END_TRY();
	wait_until_gone(name);
	return true;
}

/* ---- SQL functions ---- */

Datum
mgrepl_cluster_slot_sql_create(PG_FUNCTION_ARGS)
{
	const char *name = NameStr(*PG_GETARG_NAME(0));
	bool		is_wanted = !PG_GETARG_BOOL(2) && mgrepl_cluster_slot_is_wanted(name);
	Datum		row = pg_create_logical_replication_slot(fcinfo);
	Datum		values[2] = {PG_GETARG_DATUM(0)};
	bool		nulls[2] = {false};
	TupleDesc	columns;

	if (!is_wanted)
		return row;
	MgReplicationSlotAcquire(name);
	PG_TRY();
	{
		values[1] = LSNGetDatum(mgrepl_cluster_slot_created(false));
	}
	PG_CATCH();
	{
		LWLockReleaseAll();
		ReplicationSlotRelease();
		PG_RE_THROW();
	}
	PG_END_TRY();
	ReplicationSlotRelease();
	(void) get_call_result_type(fcinfo, NULL, &columns);
	return HeapTupleGetDatum(heap_form_tuple(columns, values, nulls));
}

/* A copy that is still being created has no label, but is not persistent. */
static bool
is_ordinary_here(const char *name)
{
	const ReplicationSlot *slot = SearchNamedReplicationSlot(name, true);

	return slot != NULL && slot->data.persistency != RS_EPHEMERAL && !mgrepl_copy_find(name);
}

Datum
mgrepl_cluster_slot_sql_drop(PG_FUNCTION_ARGS)
{
	const char *name = NameStr(*PG_GETARG_NAME(0));

	CheckSlotPermissions();
	if (is_ordinary_here(name) || !mgrepl_cluster_slot_drop(name, false))
		return pg_drop_replication_slot(fcinfo);
	PG_RETURN_VOID();
}

void
mgrepl_cluster_slot_refuse_sql(const char *name)
{
	if (mgrepl_copy_find(name) != NULL)
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("cannot consume or advance cluster slot \"%s\" with SQL", name),
				 errhint("Use a subscription or pg_recvlogical.")));
}
