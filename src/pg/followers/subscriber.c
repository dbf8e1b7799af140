/*
 * pg/followers/subscriber.c - see subscriber.h.
 *
 * A commit record has room for one replication origin, and the cluster's position needs it.  So a
 * worker writes the publisher's position into its row of the progress table, releases its origin
 * for the commit, and takes it back afterwards.  The origin is only a cache of the row.
 *
 * A worker first commits a new fence to its row.  A writeset of its predecessor that is still in
 * flight either precedes that commit, and is seen, or fails certification.
 *
 * pg_subscription_rel is in no writeset.  A commit that changes only that is flushed.  The state
 * changes that share a commit with a writeset can be lost, and are derived from the rows again.
 */
#include "postgres.h"

#include <unistd.h>

#include "access/xact.h"
#include "access/xlog.h"
#include "catalog/pg_subscription_rel.h"
#include "miscadmin.h"
#include "postmaster/interrupt.h"
#include "replication/logicalworker.h"
#include "replication/origin.h"
#include "replication/walreceiver.h"
#include "replication/worker_internal.h"
#include "storage/ipc.h"
#include "utils/guc.h"
#include "utils/inval.h"
#include "utils/memutils.h"
#include "utils/rel.h"
#include "utils/resowner.h"

#include "host/log/home.h"
#include "pg/capture/capture.h"
#include "pg/capture/written.h"
#include "pg/condition/gate.h"
#include "pg/conflict/make_way.h"
#include "pg/followers/incoming.h"
#include "pg/followers/publisher.h"
#include "pg/followers/sequence_sync.h"
#include "pg/followers/sub_rows.h"
#include "pg/followers/subscriber.h"
#include "pg/node/shmem.h"
#include "pg/patch/apply_worker.h"
#include "pg/sst/swap.h"
#include "pg/submit/read_index.h"
#include "pg/submit/wait.h"
#include "pg/util/compat.h"
#include "pg/util/guc.h"
#include "pg/util/session.h"
#include "pg/util/waits.h"
#include "pg/writeset/ready.h"

/* How often a worker checks whether it should leave the publisher's slot to another node */
#define RECHECK_MS	1000

static enum
{
	WORKER_NEW,
	WORKER_LOCAL,				/* its database was not replicated when it started */
	WORKER_SEQUENCES,			/* it copies sequence values, and has no position */
	WORKER_CONNECTING,
	WORKER_APPLYING,			/* it has claimed its row */
	WORKER_FAILED				/* it may still disable the subscription */
}			phase = WORKER_NEW;

static MgSubRow row;
static MgConditionSet offered_for = 0;	/* this worker has already waited for these conditions */
static List *partitions = NIL;	/* OIDs of those that the last message changed */
static RepOriginId released = InvalidRepOriginId;
static WalReceiverFunctionsType *libpq;
static WalReceiverFunctionsType wrapped;

void
mgrepl_subscriber_refuse_two_phase(void)
{
	ereport(ERROR,
			(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
			 errmsg("a subscription in a replicated database cannot use two_phase"),
			 errhint("Without two_phase, a prepared transaction is applied when it commits.")));
}

/* PostgreSQL starts another worker.  An error would trigger disable_on_error. */
static void
stop(const char *reason)
{
	ereport(LOG,
			(errmsg("mgrepl: worker of subscription \"%s\" stops because %s",
					MySubscription->name, reason)));
	replorigin_session_origin_lsn = InvalidXLogRecPtr;
	proc_exit(0);
}

static void
stop_fenced(void)
{
	stop("the subscription was changed or continued by another process");
}

static void
stop_unless_ready(void)
{
	if (!mgrepl_node_serves() || !mgrepl_node_may(MG_SERVE_WRITES))
		stop("this node does not accept writes");
}

/* The conditions because of which another node should have the subscription */
static MgConditionSet
reasons_to_defer(void)
{
	return mgrepl_node_defers_work() ? mgrepl_node_obstacles(MG_SERVE_WORK) : 0;
}

/* Subscriptions are node-local, so only an attempt shows whether another node has this one. */
static void
let_others_take_slot(void)
{
	int64		deadline = mgrepl_deadline(MG_DEFER_WORK_MS + (int64) wal_retrieve_retry_interval);

	while ((offered_for = reasons_to_defer()) != 0 && !mgrepl_deadline_passed(deadline))
	{
		mgrepl_sleep(RECHECK_MS, MG_WAIT_ANSWER);

		/* The end of a drain is a change of a setting. */
		if (ConfigReloadPending)
		{
			ConfigReloadPending = false;
			ProcessConfigFile(PGC_SIGHUP);
		}
	}
}

/* Releases the slot once for each new condition.  A table copy cannot move, so it continues. */
static void
stop_if_deferring(void)
{
	MgConditionSet reasons = am_tablesync_worker() ? 0 : reasons_to_defer();

	if ((reasons & ~offered_for) != 0)
		stop("this node has a condition, and offers the subscription to other nodes");
	offered_for = reasons;
}

static void
release_origin(void)
{
	released = replorigin_session_origin;
	replorigin_session_reset();
	replorigin_session_origin = InvalidRepOriginId;

	/* Making way aborts the transaction, which a worker does not survive. */
	mgrepl_make_way_note_local();
}

static void
resume_origin(ResourceReleasePhase step, bool is_commit, bool is_top_level, void *arg)
{
	if (released == InvalidRepOriginId || !is_commit || !is_top_level ||
		step != RESOURCE_RELEASE_AFTER_LOCKS)
		return;
	MgOriginSessionSetup(released);
	replorigin_session_origin = released;
	replorigin_session_origin_lsn = row.lsn;
	replorigin_session_origin_timestamp = GetCurrentTimestamp();
	replorigin_session_advance(row.lsn, XactLastCommitEnd);
	released = InvalidRepOriginId;
}

static void
advance(XLogRecPtr lsn)
{
	row.lsn = Max(row.lsn, lsn);
	if (!mgrepl_sub_rows_exists() ||
		mgrepl_sub_rows_query(&row, "UPDATE " PROGRESS " SET lsn = $4"
							  " WHERE" PROGRESS_ROW "AND fence = $5 RETURNING 1") == NULL)
		stop_fenced();
}

/* The row is claimed only with the slot in hand, so waiting nodes do not disturb its holder. */
static bool
start_streaming(WalReceiverConn *conn, const WalRcvStreamOptions *requested)
{
	MemoryContext caller = CurrentMemoryContext;
	WalRcvStreamOptions options = *requested;
	bool		is_registered;
	bool		started;

	/* Parallel workers would share the origin, and spooled messages would bypass receive(). */
	MgStreamingOff(&options);
	if (am_tablesync_worker())
		return (libpq->walrcv_startstreaming) (conn, &options);

	let_others_take_slot();
	StartTransactionCommand();
	row.text = MemoryContextStrdup(TopMemoryContext,
								   mgrepl_publisher_identify(conn, options.slotname));
	(void) mgrepl_read_index_wait(false, MG_READ_UNTIL_STALLED);
	AcceptInvalidationMessages();
	is_registered = mgrepl_sub_rows_read(&row);
	if (is_registered)
	{
		mgrepl_sub_rows_check_options(&row);
		mgrepl_sub_rows_check_tables(&row);
	}
	CommitTransactionCommand();

	/* The origin is ahead if it predates the cluster, or after pg_replication_origin_advance(). */
	options.startpoint = Max(options.startpoint, row.lsn);
	started = (libpq->walrcv_startstreaming) (conn, &options);

	StartTransactionCommand();
	release_origin();
	if (!is_registered)
		(void) mgrepl_sub_rows_register(&row);
	mgrepl_sub_rows_claim(&row);
	if (row.lsn > options.startpoint)
		stop_fenced();
	mgrepl_sub_rows_check_options(&row);
	mgrepl_sub_rows_check_tables(&row);
	if (mgrepl_sub_rows_query(&row, "SELECT 1 FROM " PROGRESS " JOIN" LOCAL_TABLES
							  "USING (relation) WHERE subscription = $1 AND copier IS NULL"
							  " AND state NOT IN ('s', 'r')") != NULL)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("another node has finished a table copy of subscription \"%s\"", row.name),
				 errhint("On this node, set slot_name = NONE, drop the subscription, and create it "
						 "with create_slot = false.")));

	/* The subscription may predate the cluster, or its publisher may have a new identity. */
	(void) mgrepl_sub_rows_query(&row, "UPDATE " PROGRESS " SET publisher = $6 WHERE" PROGRESS_ROW);
	advance(options.startpoint);
	CommitTransactionCommand();
	phase = WORKER_APPLYING;
	MemoryContextSwitchTo(caller);
	return started;
}

static void
recheck(void)
{
	static int64 due = 0;
	MemoryContext caller = CurrentMemoryContext;
	MgSubRow	now = row;

	if (in_remote_transaction || IsTransactionState() || !mgrepl_deadline_passed(due))
		return;
	due = mgrepl_deadline(RECHECK_MS);
	stop_unless_ready();
	stop_if_deferring();
	StartTransactionCommand();
	if (!mgrepl_sub_rows_read(&now) || now.fence != row.fence)
		stop_fenced();
	CommitTransactionCommand();
	MemoryContextSwitchTo(caller);
}

static void
note_partition(Oid partition)
{
	MemoryContext caller = MemoryContextSwitchTo(TopMemoryContext);

	if (in_remote_transaction)
		partitions = list_append_unique_oid(partitions, partition);
	MemoryContextSwitchTo(caller);
}

/*
 * Some PostgreSQL releases leave a partition open after a worker has fired an AFTER trigger for a
 * routed row.  With the capture trigger, each row would log a warning and make TRUNCATE fail.
 */
static void
close_partitions(void)
{
	for (; partitions != NIL; partitions = list_delete_last(partitions))
		if (IsTransactionState())
			mgrepl_apply_worker_close_relation(llast_oid(partitions));
}

/* The next transaction can change a row that another node has just written, and must find it. */
static void
catch_up(void)
{
	if (mgrepl_is_transparent() &&
		mgrepl_read_index_wait(true, MG_READ_UNTIL_STALLED) != MG_READ_CURRENT)
		stop("this node cannot catch up with the cluster");
}

static int
receive(WalReceiverConn *conn, char **buffer, pgsocket *wait_fd)
{
	/* A table copy receives its rows here, too. */
	bool		is_copy = IsTransactionState() && !in_remote_transaction;

	close_partitions();
	recheck();
	for (;;)
	{
		int			len = (libpq->walrcv_receive) (conn, buffer, wait_fd);

		if (len > 0 && (*buffer)[0] == 'w' && !in_remote_transaction && !IsTransactionState())
			catch_up();
		if (is_copy || !mgrepl_incoming_consume(*buffer, len))
			return len;
		CHECK_FOR_INTERRUPTS();
	}
}

/* The worker has read neither its table's state nor its origin yet. */
static void
claim_table(void)
{
	char	   *name = psprintf("pg_%u_%u", row.subscription, row.table);
	XLogRecPtr	unused;
	char		state = GetSubscriptionRelState(row.subscription, row.table, &unused);
	RepOriginId origin;

	if (state != SUBREL_STATE_INIT && state != SUBREL_STATE_DATASYNC &&
		state != SUBREL_STATE_FINISHEDCOPY)
		stop("its table needs no copy");
	mgrepl_make_way_note_local();
	if (!mgrepl_sub_rows_read(&row))
		(void) mgrepl_sub_rows_register(&row);
	mgrepl_sub_rows_claim(&row);
	if (mgrepl_sub_rows_query(&row, "SELECT 1 FROM " PROGRESS
							  " WHERE" PROGRESS_ROW "AND copier = $7") == NULL)
		stop_fenced();
	phase = WORKER_APPLYING;
	if (row.lsn == InvalidXLogRecPtr)
		return;

	/* The copy has committed, possibly through an applier. */
	origin = replorigin_by_name(name, true);
	if (origin == InvalidRepOriginId)
		origin = replorigin_create(name);
	replorigin_advance(origin, row.lsn, InvalidXLogRecPtr, true, true);
	MgSetSubscribedState(row.subscription, row.table, SUBREL_STATE_FINISHEDCOPY);
}

/* The provider disables a donor's subscriptions and then removes these files. */
static bool
is_from_donor(void)
{
	Subscription *current;

	if (access(MG_JOINED_FILE, F_OK) == 0 ||
		access(psprintf("%s/" MG_REPLACED_FILE, mgrepl_gcache_dir), F_OK) == 0)
		return true;
	AcceptInvalidationMessages();
	current = GetSubscription(MySubscription->oid, true);
	return current == NULL || !current->enabled;
}

/* Runs in the transaction that loads the subscription, before the worker connects. */
static void
start_worker(void)
{
	if (is_from_donor())
		stop("the subscription is being disabled");
	phase = mgrepl_ddl_is_replicated_here() ? WORKER_CONNECTING : WORKER_LOCAL;
	if (phase == WORKER_LOCAL)
		return;
	stop_unless_ready();
	if (MySubscription->twophasestate != LOGICALREP_TWOPHASE_STATE_DISABLED)
		mgrepl_subscriber_refuse_two_phase();

	/* The publisher discards what the worker has confirmed. */
	mgrepl_session_override("mgrepl.durability",
							mgrepl_durability < MG_DURABILITY_MAJORITY ? "majority" :
							GetConfigOption("mgrepl.durability", false, false));
	mgrepl_session_override("default_transaction_isolation", "read committed");
	mgrepl_session_override("default_transaction_read_only", "off");
	XactReadOnly = false;
	if (MgIsSequenceWorker())
	{
		phase = WORKER_SEQUENCES;
		mgrepl_sequence_sync_take_over();
		return;
	}

	libpq = WalReceiverFunctions;
	wrapped = *libpq;
	wrapped.walrcv_startstreaming = start_streaming;
	wrapped.walrcv_receive = receive;
	mgrepl_apply_worker_wrap(&wrapped);
	RegisterResourceReleaseCallback(resume_origin, NULL);
	mgrepl_capture_watch_partitions(note_partition);

	row.name = MemoryContextStrdup(TopMemoryContext, MySubscription->name);
	row.subscription = MySubscription->oid;
	row.table = MyLogicalRepWorker->relid;
	if (am_tablesync_worker())
		claim_table();
}

/* Returns true if this transaction has made a table ready, which lets other nodes apply it. */
static bool
finish_copies(void)
{
	return !am_tablesync_worker() && !in_remote_transaction && mgrepl_sub_rows_exists() &&
		mgrepl_sub_rows_query(&row, "UPDATE " PROGRESS " p SET copier = NULL FROM" LOCAL_TABLES
							  "WHERE subscription = $1 AND p.relation = l.relation"
							  " AND copier = $7 AND state = 'r' RETURNING 1") != NULL;
}

static void
record_position(void)
{
	bool		has_written = TransactionIdIsValid(GetTopTransactionIdIfAny());
	XLogRecPtr	lsn = replorigin_session_origin == InvalidRepOriginId ? InvalidXLogRecPtr :
		Max(replorigin_session_origin_lsn, replorigin_session_get_progress(false));

	/*
	 * The apply worker records even a transaction whose changes it has all ignored: another node
	 * may have added their table, and the fence reveals that.
	 */
	if (!has_written && am_tablesync_worker())
		return;
	if ((has_written && finish_copies()) ||
		(lsn > row.lsn && MyLogicalRepWorker->relstate != SUBREL_STATE_SYNCDONE))
	{
		release_origin();
		advance(lsn);
	}
	else if (has_written)
		ForceSyncCommit();
}

/* A worker that has bypassed start_streaming() would commit without its position. */
static void
require_claim(void)
{
	if (in_remote_transaction && (phase == WORKER_NEW ? mgrepl_ddl_is_replicated_here() :
								  phase == WORKER_CONNECTING))
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("mgrepl does not support this build of PostgreSQL"),
				 errdetail("Patch \"subscription\" did not see this worker start streaming.")));
}

static void
on_transaction(XactEvent event, void *arg)
{
	if (likely(MySubscription == NULL) || mgrepl_shared == NULL)
		return;
	if (event == XACT_EVENT_ABORT && phase != WORKER_LOCAL)
	{
		phase = WORKER_FAILED;
		released = InvalidRepOriginId;
		replorigin_session_origin_lsn = InvalidXLogRecPtr;
	}
	if (event != XACT_EVENT_PRE_COMMIT && event != XACT_EVENT_PRE_PREPARE)
		return;
	require_claim();
	if (phase == WORKER_NEW)
		start_worker();
	else if (phase != WORKER_FAILED && (phase == WORKER_LOCAL) == mgrepl_ddl_is_replicated_here())
		stop("the replication of its database has started or ended");
	else if (phase == WORKER_APPLYING)
		record_position();
	else if (phase == WORKER_SEQUENCES)
		ForceSyncCommit();		/* after a crash, a second copy could set a sequence back */
}

void
mgrepl_subscriber_install(void)
{
	RegisterXactCallback(on_transaction, NULL);
}
