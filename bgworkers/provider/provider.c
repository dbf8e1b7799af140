/*
 * bgworkers/provider/provider.c - the provider: one process, one event loop, the one
 * place where core, host and PostgreSQL meet.
 *
 * How: a round takes in what has come (frames, submissions, flushes, commands,
 * the time), feeds it to the node's state machine, carries out the effects, and
 * sleeps.  Everything that came together leaves together: one frame per peer,
 * one write of the log, one flush, one pass over the order ring.  The loop never
 * blocks on disk or network: the log is flushed by a thread of the host's.
 *
 * Bounded: submissions by the number of backends; deliveries that the ring has
 * no room for wait here (`pending`), at most as many as the core may have
 * undelivered plus a round, and ordering stops when members lag.
 *
 * The process may end and start again while the server runs: what was delivered
 * stays in the ring and is committed; the core starts anew behind it.
 *
 * A life of the node (mg_node) begins with what it must not forget: the state
 * that it had saved (node.state beside the log) and its own log.  With them it
 * is the member that it was, and comes back by itself.  A node that is none, or
 * no longer, joins as a new one: at the addresses of the setting and of the
 * members that it last knew (the file "seeds").  Each attempt to join is a new
 * mg_node: nothing of an earlier membership can get into it.
 */
#include "postgres.h"

#include <dirent.h>
#include <sys/stat.h>
#include <unistd.h>

#include "commands/extension.h"
#include "miscadmin.h"
#include "pgstat.h"
#include "storage/ipc.h"
#include "utils/memutils.h"

#include "bgworkers/databases.h"
#include "bgworkers/http.h"
#include "bgworkers/notifier.h"
#include "bgworkers/provider/ahead.h"
#include "bgworkers/provider/conditions.h"
#include "bgworkers/provider/damage.h"
#include "bgworkers/provider/direct.h"
#include "bgworkers/provider/duplicate.h"
#include "bgworkers/provider/fit.h"
#include "bgworkers/provider/hold.h"
#include "bgworkers/provider/kept.h"
#include "bgworkers/provider/locks.h"
#include "bgworkers/provider/pool.h"
#include "bgworkers/provider/provider_int.h"
#include "bgworkers/provider/reservations.h"
#include "bgworkers/provider/reads.h"
#include "bgworkers/provider/resume.h"
#include "bgworkers/provider/step_aside.h"
#include "bgworkers/provider/turn.h"
#include "bgworkers/provider/volumes.h"
#include "bgworkers/provider/voters.h"
#include "bgworkers/resolver.h"
#include "bgworkers/sequencer.h"
#include "bgworkers/verifier.h"
#include "bgworkers/worker.h"
#include "bgworkers/workers.h"
#include "core/address.h"
#include "core/pool.h"
#include "core/release.h"
#include "host/log/aside.h"
#include "host/log/home.h"
#include "host/os/clock.h"
#include "host/os/cpus.h"
#include "host/os/memory.h"
#include "host/os/statefile.h"
#include "host/os/syscalls.h"
#include "host/os/thread_memory.h"
#include "pg/condition/memory.h"
#include "pg/config/follow.h"
#include "pg/identity/log_volume.h"
#include "pg/lock/advisory_locks.h"
#include "pg/node/counters.h"
#include "pg/node/database_map.h"
#include "pg/node/donor.h"
#include "pg/node/format.h"
#include "pg/node/lock_slots.h"
#include "pg/node/order.h"
#include "pg/node/position.h"
#include "pg/node/shmem.h"
#include "pg/node/slot.h"
#include "pg/node/unguarded.h"
#include "pg/node/upgrade.h"
#include "pg/node/xact_status.h"
#include "pg/nontable/sequence.h"
#include "pg/patch/guc_records.h"
#include "pg/patch/wal_writer.h"
#include "pg/storage/flag_file.h"
#include "pg/util/compat.h"
#include "pg/util/guc.h"
#include "pg/util/waits.h"

#define CPU_LOOK_US			1000
#define IDLE_WAIT_MS		50
#define BUSY_WAIT_MS		1
#define BATCH_WAIT_MS		5		/* for commits that no other node waits for */
#define BLOCKED_US			100000	/* so long after one blocked applier, others are expected */
#define SEEN_US				5000
#define STATUS_US			100000
#define VOUCH_STEP_US		10000
#define APPLIED_US			1000000	/* so long after one client had to wait for all members, others are expected to */
#define SEEN_LAG_US			1000000
#define HELD_MAX			262144		/* writesets */
#define HELD_PARTS			4			/* of the log: so much, up to twice, lies behind what is held back */
#define LEAVE_PATIENCE_US	20000000	/* while a majority answers: to go without its consent can cost the rest theirs */
#define LEAVE_LINGER_US		300000

static void
shutdown_handler(SIGNAL_ARGS)
{
	int			save_errno = errno;

	mgrepl_provider_shutdown_asked = true;
	SetLatch(MyLatch);
	errno = save_errno;
}

/* ---------------------------------------------------------------- life, loop */

/*
 * Whoever still waits for this process will not get an answer any more.  Memory may be short, so
 * the other processes must be told before anything is allocated.
 */
static void
at_exit(int code, Datum arg)
{
	MgShared   *s = mgrepl_shared;

	LWLockReleaseAll();			/* an error can have left status_lock held */
	SpinLockAcquire(&s->monitor.mutex);
	s->provider_procno = -1;
	SpinLockRelease(&s->monitor.mutex);
	mgrepl_provider_show_state(pg_atomic_read_u64(&s->apply_failed) != 0 ? MG_NODE_INCONSISTENT :
			   pg_atomic_read_u32(&s->clustered) == MG_CLUSTERED_YES ? MG_NODE_NON_PRIMARY : MG_NODE_OPEN,
			   "the provider process has ended");
	mgrepl_provider_settle_sent_slots();

	/* Who has submitted and was not taken yet sees that there is no provider. */
	for (uint32 i = 0; i < s->n_slots; i++)
		if (mgrepl_slot_state(mgrepl_slot(i)) == MG_TRX_SUBMITTED)
			mgrepl_wake(i);
	mgrepl_me.asked = pg_atomic_read_u32(&s->command.stage) == 1;
	if (mgrepl_me.asked)
		mgrepl_provider_answer(false, "the provider process has ended", "See the server log.");
	if (mg_thread_memory_has_failed())
	{
		mgrepl_memory_note_shortage();
		ereport(LOG, (errmsg("mgrepl: a thread of the provider has run out of memory")));
	}
}

static void
log_network(const char *line)
{
	ereport(LOG, (errmsg("mgrepl: network: %s", line)));
}

/* A filter lasts as long as the server, so this returns at once or never. */
static void
require_system_calls(void)
{
	char		reason[MG_REASON_BYTES_MAX];

	while (!mg_syscalls_check(MG_SYSCALLS_NODE | MG_SYSCALLS_SERVER, reason))
		mgrepl_provider_wait(MG_COND_SYSTEM_CALLS, "", reason, MG_SYSCALLS_HINT);
	while (mgrepl_transport != MG_TRANSPORT_PLAIN && !mg_syscalls_check(MG_SYSCALLS_ZEROMQ, reason))
		mgrepl_provider_wait(MG_COND_SYSTEM_CALLS, "", reason,
							 MG_SYSCALLS_HINT " With mgrepl.transport = 'plain', they are not needed.");
}

/* Opens the log.  If its volume was not ready, the next process checks the files that appear. */
static mg_status
open_log(const mg_log_config *config, char reason[MG_REASON_BYTES_MAX])
{
	MgEvidence	evidence;
	mg_status	status;

	if (!mgrepl_log_volume_is_ready(&evidence))
	{
		do
			mgrepl_provider_wait(MG_COND_LOG_UNUSABLE, "", evidence.detail, evidence.remedy);
		while (!mgrepl_log_volume_is_ready(&evidence));
		proc_exit(1);
	}
	status = mg_log_open(config, &mgrepl_me.log, reason);
	if (status == MG_OK)
		mgrepl_log_volume_note_open();
	return status;
}

static void
open_host(void)
{
	char		reason[MG_REASON_BYTES_MAX];
	mg_credentials credentials;
	char		spool[MAXPGPATH];
	mg_log_config log_config = {
		.dir = mgrepl_gcache_dir,
		.segment_bytes = SEGMENT_BYTES,
		.bytes_max = (uint64_t) mgrepl_gcache_size_mb * 1024 * 1024,
		.pages_max = (uint64_t) mgrepl_gcache_keep_pages_size_mb * 1024 * 1024,
		.sync = enableFsync,
		.recent = mgrepl_recent
	};
	uid_t		user = geteuid();
	mg_transport_config net = {
		.listen = mgrepl_listen_address,
		.frame_bytes_max = MG_FRAME_BYTES_MAX,
		.silence_ms = Max(mgrepl_inactive_timeout_ms, mgrepl_wan_inactive_timeout_ms),
		.credentials = mgrepl_provider_read_keys(&credentials) ? &credentials : NULL,
		.only_user = mgrepl_key_file[0] == '\0' && mg_address_is_loopback(mgrepl_listen_address) ? &user : NULL,
		.plain = mgrepl_transport == MG_TRANSPORT_PLAIN,
		.log = log_network
	};
	DIR		   *dir;
	struct dirent *de;
	mg_status	status;

	while ((status = open_log(&log_config, reason)) != MG_OK && status != MG_E_VERSION)
		mgrepl_provider_wait_for_remedy(MG_COND_LOG_UNUSABLE, "could not open the writeset log: ", reason,
										"Check mgrepl.gcache_dir and its disk. "
										"The directory must belong to this node alone. "
										"If the log is unusable, move its files away while the other members serve. "
										"Otherwise it can have the only copy of a commit.");
	if (status == MG_E_VERSION)
		mgrepl_format_halt(reason);
	mgrepl_provider_exit_if_halted();
	if (reason[0] != '\0')
		ereport(LOG, (errmsg("mgrepl: writeset log: %s", reason)));
	snprintf(spool, sizeof(spool), "%s/spool", mgrepl_gcache_dir);
	if (mkdir(spool, S_IRWXU) != 0 && errno != EEXIST)
		ereport(FATAL, (errcode_for_file_access(), errmsg("mgrepl: could not create directory \"%s\": %m", spool)));
	dir = opendir(spool);
	if (dir != NULL)
	{
		while ((de = readdir(dir)) != NULL)
			if (de->d_name[0] != '.')
			{
				char		path[MAXPGPATH * 2];

				snprintf(path, sizeof(path), "%s/%s", spool, de->d_name);
				unlink(path);
			}
		closedir(dir);
	}
	while (mg_transport_open(&net, &mgrepl_me.transport, reason) != MG_OK)
	{
		/* A volume snapshot has no other sign of being a copy. */
		if (errno == EADDRNOTAVAIL && mgrepl_flag_file_exists(".", MG_LAST_VIEW_FILE))
			strlcat(reason, "; this server may be a copy of a node from another machine", sizeof(reason));
		mgrepl_provider_wait_for_remedy(MG_COND_CANNOT_LISTEN, "could not start network communication: ", reason,
										"Check mgrepl.listen_address. To read or dump a copy, set mgrepl.dirty_reads = on.");
	}
	explicit_bzero(credentials.secret, sizeof(credentials.secret));
	mgrepl_provider_file_path(mgrepl_me.state_path, sizeof(mgrepl_me.state_path), "node.state");
	mgrepl_me.replica.log = mgrepl_me.log;
	mgrepl_me.replica.transport = mgrepl_me.transport;
	mgrepl_me.replica.state_path = mgrepl_me.state_path;
	mgrepl_me.replica.journal_path = getenv("MGREPL_JOURNAL");
	mgrepl_me.replica.on_effect = mgrepl_provider_on_effect;
	mgrepl_me.replica.on_keys = mgrepl_provider_on_keys;
	mgrepl_me.replica.read_clock = mg_clock_monotonic_us;
}

/*
 * Nothing has captured what was written since the extension was dropped, as one does who
 * goes back to PostgreSQL alone.  Taken for a cluster's, the data would join from a log, and
 * keep what no other node has.
 */
static void
forget_dropped_extension(void)
{
	bool		dropped;
	ListCell   *cell;

	if (pg_atomic_read_u32(&mgrepl_shared->initialized) != 0)
		return;
	StartTransactionCommand();
	dropped = mgrepl_position_database() == MyDatabaseId && !OidIsValid(get_extension_oid("mgrepl", true));
	CommitTransactionCommand();
	if (!dropped)
		return;
	mgrepl_provider_remove_obsolete();
	StartTransactionCommand();
	mgrepl_position_forget();
	foreach(cell, mgrepl_database_list())
		mgrepl_database_map_remove(((const MgDatabase *) lfirst(cell))->oid);
	CommitTransactionCommand();
	ereport(LOG, (errmsg("mgrepl: the extension was dropped, so this server no longer belongs to a cluster")));
}

static void
read_position(void)
{
	bool		clustered;
	bool		own_sequences;
	uint32		open = MG_NODE_OPEN;

	StartTransactionCommand();
	clustered = mgrepl_position_read(&mgrepl_me.position);
	mgrepl_me.data_epoch = mgrepl_position_epoch(&mgrepl_me.position.uuid);
	own_sequences = mgrepl_position_data_format() == MG_DATA_FORMAT_1_0;
	pg_atomic_write_u32(&mgrepl_shared->own_sequences, own_sequences);
	if (own_sequences)
		mgrepl_position_set_data_format(MG_DATA_FORMAT_1_0);	/* until the sequencer has converted it */
	if (clustered && !OidIsValid(mgrepl_position_database()))
		mgrepl_position_note_database();	/* earlier versions did not */
	if (pg_atomic_read_u32(&mgrepl_shared->initialized) == 0)
		mgrepl_database_map_load();
	mgrepl_upgrade_load(clustered);
	mgrepl_upgrade_check_extension();
	CommitTransactionCommand();
	mgrepl_wake(*(volatile int *) &mgrepl_sequences->sequencer);

	/* Clients that come before the first status must not take a member or a joiner for a plain server. */
	if (clustered || mgrepl_flag_file_exists(mgrepl_gcache_dir, WISH_FILE))
		(void) pg_atomic_compare_exchange_u32(&mgrepl_shared->node_state, &open, MG_NODE_NON_PRIMARY);
	mgrepl_sequence_forget_all();
	pg_atomic_write_u32(&mgrepl_shared->clustered, clustered ? MG_CLUSTERED_YES : MG_CLUSTERED_NO);
	mgrepl_upgrade_follow();
	if (pg_atomic_read_u32(&mgrepl_shared->initialized) == 0)
	{
		if (clustered)
		{
			mgrepl_provider_claim_origin();
			mgrepl_xact_status_begin();
		}
		mgrepl_order_reset(mgrepl_me.position.seqno);
		pg_atomic_write_u32(&mgrepl_shared->initialized, 1);
	}
}

/*
 * Commits count at once, the WAL writer flushes them a moment later.  What a crash
 * can still take back is not given for applied when members compare how a
 * writeset ended.
 */
static void
tell_stored(mg_seqno committed)
{
	mg_input	in = mgrepl_provider_input(MG_IN_STORED);

	if (mgrepl_me.storing != 0 && GetFlushRecPtr(NULL) >= mgrepl_me.storing_at)
	{
		mgrepl_me.stored = mgrepl_me.storing;
		mgrepl_me.found = mgrepl_me.finding;
		mgrepl_me.storing = 0;
		in.seqno = mgrepl_me.stored;
		mgrepl_provider_step(&in);
	}
	if (mgrepl_me.storing == 0 && committed > mgrepl_me.stored)
	{
		mgrepl_me.storing = committed;
		mgrepl_me.finding = mgrepl_position_now();
		mgrepl_me.storing_at = mgrepl_position_wal_end();
		XLogSetAsyncXactLSN(mgrepl_me.storing_at);
	}
	if (mgrepl_wal_writer_pace(mgrepl_me.storing_at))
		mgrepl_count(MG_COUNTER_WAL_WRITER_DEFERRALS, 1);
}

/* Of the applier that has the turn and cannot use it. */
static void
tell_trouble(void)
{
	uint64		stuck = pg_atomic_read_u64(&mgrepl_shared->apply_stuck);
	bool		hindered = pg_atomic_read_u64(&mgrepl_shared->apply_hindered) != 0;
	mg_input	in = mgrepl_provider_input(MG_IN_STUCK);

	if (hindered != mgrepl_me.hindered)
	{
		mgrepl_me.hindered = hindered;
		mgrepl_me.donor_told = false;	/* flow control does not wait for it meanwhile */
		mgrepl_me.status_due = true;
	}
	if (stuck == 0)
		stuck = mgrepl_hold_failed();
	if (stuck == mgrepl_me.stuck)
		return;
	mgrepl_me.stuck = stuck;
	mgrepl_me.status_due = true;
	in.seqno = stuck;
	in.flags = stuck == mgrepl_hold_failed() ? MG_FAILURE_OTHER : (uint8_t) pg_atomic_read_u32(&mgrepl_shared->apply_stuck_why);
	mgrepl_provider_step(&in);
}

/*
 * A SERIALIZABLE transaction says what its snapshot has when that has been taken already
 * (pg/lock/serializable.c): so certification forgets nothing that is younger than this.  While
 * this node catches up it has none, and what it commits in a moment can be all of the log.
 */
static uint64
committed_a_moment_ago(uint64 committed)
{
	if (!mgrepl_node_takes_work())
		mgrepl_me.seen_next = committed;
	else if (mgrepl_me.now - mgrepl_me.seen_at < SEEN_LAG_US)
		return Min(mgrepl_me.seen_then, committed);
	mgrepl_me.seen_at = mgrepl_me.now;
	mgrepl_me.seen_then = mgrepl_me.seen_next;
	mgrepl_me.seen_next = committed;
	return Min(mgrepl_me.seen_then, committed);
}

/*
 * All nodes keep in memory, and in their logs, what was written since the snapshot of the
 * oldest SERIALIZABLE transaction.  That may stand still for days: from here on it counts.
 */
static uint64
held_from(uint64 committed)
{
	uint64		bytes = mgrepl_traffic();

	if (bytes - mgrepl_me.held_bytes >= (uint64) mgrepl_gcache_size_mb * 1024 * 1024 / HELD_PARTS)
	{
		mgrepl_me.held_bytes = bytes;
		mgrepl_me.held_then = mgrepl_me.held_next;
		mgrepl_me.held_next = committed;
	}
	return committed > HELD_MAX ? Max(mgrepl_me.held_then, committed - HELD_MAX) : mgrepl_me.held_then;
}

/* What the core was told earlier remains a lower bound, so this need not be done in each round. */
static void
tell_seen(uint64 committed)
{
	mg_input	in = mgrepl_provider_input(MG_IN_SEEN);
	uint64		held = held_from(committed);

	mgrepl_me.seen_due = mgrepl_me.now + SEEN_US;
	in.last_seen = mgrepl_seen_lowest(Max(committed_a_moment_ago(committed), held), held);
	in.up = mgrepl_upgrade_extension_is_updated();
	in.flags = mgrepl_upgrade_has_switched() &&
		pg_atomic_read_u32(&mgrepl_shared->clustered) == MG_CLUSTERED_YES;
	mgrepl_provider_step(&in);
}

/* This runs in each round, so that a returning node has switched before it serves. */
static void
follow_upgrade(void)
{
	mgrepl_upgrade_follow();
	if (mgrepl_upgrade_has_switched() ||
		mg_node_upgrade_stage(mgrepl_me.node) != MG_UPGRADE_COMPLETE)
		return;
	mgrepl_upgrade_switch();
	mgrepl_advisory_end_local_holders();
	mgrepl_wake(*(volatile int *) &mgrepl_shared->notices.procno);
	ereport(LOG,
			(errmsg("mgrepl: all members are upgraded, so this node uses the defaults of release "
					MG_RELEASE_NAME)));
}

/* The core asks for an entry that waits for its batch on another node. */
static void
tell_awaited(void)
{
	uint64		awaited = mgrepl_order_awaited();
	mg_input	in;

	if (awaited == mgrepl_me.awaited)
		return;
	in = mgrepl_provider_input(MG_IN_AWAITED);
	in.seqno = mgrepl_me.awaited = awaited;
	mgrepl_provider_step(&in);
}

static void
round_inputs(void)
{
	mg_input	in;

	mgrepl_me.now = mg_clock_monotonic_us();
	mg_replica_begin(&mgrepl_me.replica, mgrepl_me.now);
	in = mgrepl_provider_input(MG_IN_COMMITTED);
	in.seqno = mgrepl_me.committed = mgrepl_order_committed();
	if (pg_atomic_read_u32(&mgrepl_shared->n_waiters[MG_REACHED_APPLIED_EVERYWHERE]) > 0)
		mgrepl_me.applied_until = mgrepl_me.now + APPLIED_US;
	in.up = mgrepl_me.now < mgrepl_me.applied_until;
	mgrepl_provider_step(&in);
	tell_stored(in.seqno);
	mgrepl_hold_tell_stored(in.seqno);
	if (mgrepl_me.now >= mgrepl_me.seen_due)
		tell_seen(in.seqno);
	mgrepl_provider_watch_damage();
	mgrepl_provider_report_conditions();
	tell_trouble();
	tell_awaited();

	mg_replica_take_frames(&mgrepl_me.replica);
	follow_upgrade();
	mgrepl_ahead_advance();
	mgrepl_provider_take_tickets();
	mgrepl_provider_serve_reservations();
	mgrepl_provider_take_locks();
	if (pg_atomic_read_u32(&mgrepl_shared->some_yield) != 0)
		mgrepl_provider_withdraw_drafts();
	mgrepl_provider_serve_mailboxes();
	mgrepl_volumes_watch();
	mgrepl_provider_spool_advance();
	mgrepl_provider_follow_streams();
	if (!mg_replica_take_flush(&mgrepl_me.replica))
		mgrepl_provider_disk_is_broken(mgrepl_me.replica.trouble);
	if (!mg_replica_gathers(&mgrepl_me.replica))
		mgrepl_provider_take_submissions();

	if (mg_replica_tick(&mgrepl_me.replica))
	{
		mgrepl_provider_search_members();
		if (mgrepl_resolver_call_for_blocked())
			mgrepl_me.blocked_at = mgrepl_me.now;
	}
	mg_replica_end(&mgrepl_me.replica);
	mgrepl_provider_publish_reads();
	mgrepl_provider_publish_locks();
}

/*
 * A node that differs stays so after a restart, and so does a copy of its data.  The
 * mark is in the data.  A file beside the log is written first, and has the reason:
 * that may name a row, and every role can read the names of origins.
 */
static void
read_mark(void)
{
	char		path[MAXPGPATH];
	char		text[MG_REASON_BYTES_MAX];
	size_t		len;
	mg_status	status;

	mgrepl_provider_file_path(path, sizeof(path), "inconsistent");
	status = mg_statefile_read(path, text, sizeof(text) - 1, &len);
	if (status != MG_E_NOT_FOUND && pg_atomic_read_u32(&mgrepl_shared->clustered) == MG_CLUSTERED_YES)
		mgrepl_position_note_differs(true);
	if ((status == MG_E_NOT_FOUND && !mgrepl_position_differs()) || pg_atomic_read_u64(&mgrepl_shared->apply_failed) != 0)
		return;
	text[status == MG_OK ? len : 0] = '\0';
	strlcpy(mgrepl_shared->apply_error, status == MG_OK ? text : status == MG_E_NOT_FOUND ?
			"this data had diverged before it was copied, or before its writeset log was lost" :
			"its inconsistency marker could not be read", MG_REASON_BYTES_MAX);
	pg_write_barrier();
	pg_atomic_write_u64(&mgrepl_shared->apply_failed, mgrepl_me.position.seqno + 1);
	ereport(LOG,
			(errmsg("mgrepl: this node's data differs from the cluster's: %s", mgrepl_shared->apply_error),
			 errhint("Inspect the data if necessary, then call mgrepl.rebuild() to replace it with a member's.")));
}

static void
mark_unguarded(bool has_written)
{
	if (pg_atomic_read_u32(&mgrepl_shared->clustered) == MG_CLUSTERED_YES && has_written)
		mgrepl_provider_mark_as_different(mgrepl_me.position.seqno + 1,
										  "the server may have written data without mgrepl in shared_preload_libraries or in single-user mode, or pg_resetwal was run");
	mgrepl_unguarded_forget();
	if (pg_atomic_read_u32(&mgrepl_shared->clustered) == MG_CLUSTERED_YES)
		mgrepl_unguarded_watch();
}

/* The node says that it differs, or its files do: then each says so. */
static void
apply_has_failed(void)
{
	if (mg_node_differs(mgrepl_me.node) || mg_node_get_state(mgrepl_me.node) == MG_STATE_INCONSISTENT)
		mgrepl_kept_follow_core();
	if (mg_node_differs(mgrepl_me.node))
	{
		const char *why = mg_node_differs_why(mgrepl_me.node);

		if (pg_atomic_read_u64(&mgrepl_shared->apply_stuck) != 0)
			why = mgrepl_shared->apply_trouble;
		mgrepl_me.differs_told = true;
		mgrepl_provider_permit_rebuild(why);
		mgrepl_provider_mark_as_different(mgrepl_order_committed() + 1, why);
	}
	else if (mg_node_get_state(mgrepl_me.node) == MG_STATE_INCONSISTENT)
		mgrepl_provider_mark_as_different(mg_node_delivered(mgrepl_me.node) + 1, mg_node_reason(mgrepl_me.node));
	else if (!mgrepl_me.differs_told && pg_atomic_read_u64(&mgrepl_shared->apply_failed) != 0)
		mgrepl_provider_tell_difference();
}

/*
 * How long the rounds are: beyond `suspect_timeout` the others would give this node up.
 * To ask for processor time is a system call.  So it is asked when rounds have taken a millisecond
 * together, and the figure can be too high by about that much.
 */
static void
watch_round(int64 began)
{
	int64		took = mg_clock_monotonic_us() - began;
	int64		cpu;

	mgrepl_count_max(MG_COUNTER_PROVIDER_LONGEST_ROUND_US, took);
	mgrepl_me.rounds_us += took;
	if (mgrepl_me.rounds_us < CPU_LOOK_US)
		return;
	cpu = mg_clock_cpu_us();
	mgrepl_count_max(MG_COUNTER_PROVIDER_LONGEST_ROUND_CPU_US, Min(cpu - mgrepl_me.cpu_us, took));
	mgrepl_me.cpu_us = cpu;
	mgrepl_me.rounds_us = 0;
}

static bool
flusher_has_news(void)
{
	return mg_log_flushed(mgrepl_me.log) != mgrepl_me.replica.flushed || mg_log_flush_error(mgrepl_me.log) != 0;
}

/* Until something happens, or `timeout_ms` have passed. */
static void
sleep_for(long timeout_ms)
{
	WaitEvent	events[4];
	bool		quiet;
	int			n;

	mg_log_owner_is_awake(mgrepl_me.log, false);
	n = flusher_has_news() ? -1 : WaitEventSetWait(mgrepl_me.waits, timeout_ms, events, lengthof(events), MgWaitEvent(MAIN));
	mg_log_owner_is_awake(mgrepl_me.log, true);
	quiet = n >= 0;
	for (int i = 0; i < n; i++)
	{
		if (events[i].fd == mg_log_flush_fd(mgrepl_me.log))
			mg_log_flush_seen(mgrepl_me.log);
		else
			quiet = false;		/* also with the latch: if that was set before, nothing else was looked at */
	}
	if (quiet)
		mg_transport_is_quiet(mgrepl_me.transport);
}

/*
 * How long the provider may sleep.  Nothing wakes it for a commit, so it polls while some are in
 * progress: to find blocked appliers, to pass released locks on, and to tell the other nodes.
 */
static long
patience_ms(bool gathers)
{
	bool		commits = mgrepl_me.committed < mgrepl_order_published();
	bool		is_urgent = gathers || mg_node_wants_tick(mgrepl_me.node) || mgrepl_me.first_pending < mgrepl_me.n_pending ||
		(commits && (!mg_node_is_batching(mgrepl_me.node) || mgrepl_me.now - mgrepl_me.blocked_at < BLOCKED_US)) ||
		mgrepl_provider_shutdown_asked || mgrepl_me.evicted || mgrepl_ahead_is_waiting() ||
		pg_atomic_read_u32(&mgrepl_shared->command.stage) == 1;
	bool		polls = mgrepl_lock_slots_poll(is_urgent || commits);
	int64		us;

	if (is_urgent || (polls && !commits))
		return BUSY_WAIT_MS;
	us = mg_node_patience_us(mgrepl_me.node, (commits ? BATCH_WAIT_MS : IDLE_WAIT_MS) * INT64CONST(1000));
	return Max(BUSY_WAIT_MS, (long) (us + 999) / 1000);
}

/* What was set aside in earlier lives. */
static mg_seqno
count_kept(void)
{
	mg_seqno	last;

	pg_atomic_write_u64(&mgrepl_shared->counters[MG_COUNTER_SET_ASIDE], mg_aside_count(mgrepl_gcache_dir, &last));
	pg_atomic_write_u64(&mgrepl_shared->counters[MG_COUNTER_SET_ASIDE_LAST], last);
	return last;
}

/*
 * The core notices that this process has stood still only when it runs again.  Sessions do
 * by this time.  Each statement reads it, so it is not written in every round.
 */
static void
vouch_for_state(void)
{
	int64		suspect_us = mgrepl_suspect_timeout_ms * INT64CONST(1000);
	int64		now = mg_clock_monotonic_us();
	int64		until = now + suspect_us;

	if (now - mgrepl_me.now >= suspect_us && mg_node_others_count(mgrepl_me.node))
		return;					/* it has stood still in this round, and the core does not know yet */
	pg_write_barrier();			/* the state of this round first */
	until = mg_node_others_count(mgrepl_me.node) ? until - until % VOUCH_STEP_US : 0;
	if (pg_atomic_read_u64(&mgrepl_shared->state_holds_until) != (uint64) until)
		pg_atomic_write_u64(&mgrepl_shared->state_holds_until, (uint64) until);
}

/*
 * What this member has acknowledged is in no backup of before (host/log/home.h).  rsync compares
 * whole seconds, so the note is touched once more in the second behind the last entry.
 */
static void
touch_home(void)
{
	static mg_seqno seen;
	static int64 touched_at;
	static int	due;
	mg_seqno	held = mg_node_held(mgrepl_me.node);

	if (held != seen)
		due = 2;
	seen = held;
	if (due == 0 || mgrepl_me.now - touched_at < USECS_PER_SEC)
		return;
	due--;
	touched_at = mgrepl_me.now;
	mg_home_touch(mgrepl_gcache_dir);
}

void
mgrepl_provider_main(Datum arg)
{
	bool		unguarded;
	bool		resumes;

	mgrepl_worker_init("mgrepl provider");
	mgrepl_worker_connect_provider();
	pqsignal(SIGTERM, shutdown_handler);
	before_shmem_exit(at_exit, 0);
	mgrepl_memory_guard_provider();

	require_system_calls();
	mgrepl_pool_require_threads();
	mg_memory_give_back();
	mg_memory_in_files(mgrepl_gcache_dir);
	mgrepl_me.now = mg_clock_monotonic_us();
	mgrepl_provider_check_formats();
	open_host();
	unguarded = mgrepl_unguarded_has_written();	/* before this process commits anything */
	mgrepl_provider_after_replacement();
	forget_dropped_extension();
	read_position();
	mgrepl_me.position.seqno = Max(mgrepl_me.position.seqno, mgrepl_order_published());
	mgrepl_kept_load();
	mgrepl_duplicate_load();
	read_mark();
	mark_unguarded(unguarded);
	mgrepl_provider_read_freeze();
	mgrepl_provider_compare_settings();
	mgrepl_provider_refuse_foreign_log();
	mgrepl_provider_look_for_older_data();
	mgrepl_provider_drop_copied_identity();
	mgrepl_ahead_void_all();	/* nobody else knows what was applied ahead for the provider before this one */
	mgrepl_hold_lapse_all();
	resumes = mgrepl_provider_wait_until_fit();
	mgrepl_condition_unblock_start();
	mgrepl_provider_node_make();
	mgrepl_step_aside_wait();
	if (resumes)
		mgrepl_provider_node_resume();
	mgrepl_provider_exit_if_halted();
	mgrepl_me.differs_told = false;
	mgrepl_me.reserved_mark = UINT64_MAX;	/* the list is an earlier process's */
	mgrepl_me.kept_last = count_kept();

	SpinLockAcquire(&mgrepl_shared->monitor.mutex);
	mgrepl_shared->provider_procno = MgMyProcno();
	SpinLockRelease(&mgrepl_shared->monitor.mutex);

	mgrepl_me.waits = MgCreateWaitEventSet(4);
	AddWaitEventToSet(mgrepl_me.waits, WL_LATCH_SET, PGINVALID_SOCKET, MyLatch, NULL);
	AddWaitEventToSet(mgrepl_me.waits, WL_EXIT_ON_PM_DEATH, PGINVALID_SOCKET, NULL, NULL);
	AddWaitEventToSet(mgrepl_me.waits, WL_SOCKET_READABLE, mg_transport_fd(mgrepl_me.transport), NULL, NULL);
	AddWaitEventToSet(mgrepl_me.waits, WL_SOCKET_READABLE, mg_log_flush_fd(mgrepl_me.log), NULL, NULL);

	/* A member is in search of the others already; one that is none any more joins again. */
	mgrepl_provider_read_seeds();
	mgrepl_provider_search_members();	/* before its first tick, in which a last member would go on without having asked anybody */
	if (mg_node_get_state(mgrepl_me.node) == MG_STATE_OPEN && mgrepl_duplicate_reason() == NULL &&
		(mgrepl_provider_has_wish() || (pg_atomic_read_u32(&mgrepl_shared->clustered) == MG_CLUSTERED_YES && mgrepl_me.seeds[0] != '\0')))
		mgrepl_me.rejoin_at = mgrepl_me.now;
	mgrepl_provider_resume_snapshot();
	mgrepl_provider_publish_status();
	mgrepl_me.cpu_us = mg_clock_cpu_us();

	for (;;)
	{
		mg_node_state state;
		bool		gathers;
		int64		began = mg_clock_monotonic_us();

		ResetLatch(MyLatch);
		mg_thread_memory_check();
		QueryCancelPending = false;	/* there is no query */
		if (mgrepl_worker_interrupts())
			mgrepl_provider_reload_keys();
		mgrepl_provider_carry_out_rest();		/* of the end of the last round: an outcome of a slot must not meet another one */
		round_inputs();
		mgrepl_provider_exit_if_halted();
		apply_has_failed();
		mgrepl_provider_follow_donor();
		mgrepl_provider_carry_out_rest();
		mgrepl_provider_publish_reached();		/* behind a cut of the log: what comes in the place of what went is not flushed */
		mgrepl_provider_settle_outcomes();
		mgrepl_provider_publish_pending();
		mgrepl_hold_advance();
		mgrepl_pool_advance();
		if (mgrepl_duplicate_follow_core())
			mgrepl_provider_forget_wish();
		mgrepl_provider_tend_resume();
		mgrepl_provider_take_command();
		mgrepl_provider_watch_snapshot();
		mgrepl_provider_exit_if_unfit();
		mgrepl_provider_maybe_rejoin();
		mgrepl_provider_tend_rebuild();
		mgrepl_count(MG_COUNTER_PROVIDER_LOOPS, 1);
		if (mgrepl_me.status_due || mgrepl_me.now - mgrepl_me.last_status >= STATUS_US)
		{
			if (pg_atomic_read_u32(&mgrepl_shared->clustered) == MG_CLUSTERED_YES)
				mgrepl_unguarded_watch();
			mgrepl_provider_tend_keys();
			mgrepl_provider_tend_checks();
			mgrepl_voters_tend();
			if (mgrepl_kept_report_is_due())
			{
				mgrepl_provider_add_setting_to_seeds();
				mgrepl_kept_report(mgrepl_me.seeds);
			}
			mg_memory_trim(mgrepl_me.now);
			mgrepl_provider_publish_status();
			mgrepl_provider_tend_turn();
			mgrepl_provider_withdraw_drafts();
			mgrepl_provider_watch_commits();
			mgrepl_provider_release_log();
			mgrepl_provider_note_reached(false);
			mgrepl_log_volume_watch();
			touch_home();
			if (mgrepl_me.seeds_due)
				mgrepl_provider_write_seeds();
		}
		if (mgrepl_me.donor_told)
			mgrepl_donor_acts(mgrepl_me.donor_change);
		state = mg_node_get_state(mgrepl_me.node);
		vouch_for_state();
		watch_round(began);

		if (mgrepl_provider_shutdown_asked)
		{
			if (mgrepl_me.leave_until == 0)
			{
				mgrepl_provider_preserve_key();
				mgrepl_me.leave_until = mgrepl_me.now + LEAVE_PATIENCE_US + mgrepl_leave_delay_ms * INT64CONST(1000);
				if (mg_state_is_synced(state) || mg_state_is_joining(state))
				{
					mg_input	in = mgrepl_provider_input(MG_IN_LEAVE);

					in.up = true;
					in.seqno = (mg_seqno) mgrepl_leave_delay_ms;
					mgrepl_provider_step(&in);
					mgrepl_me.replica.again = true;
				}
			}
			if (state == MG_STATE_OPEN && mgrepl_me.linger_until == 0)
				mgrepl_me.linger_until = mg_node_self(mgrepl_me.node) == 0 && mg_node_view(mgrepl_me.node)->n > 0 ?
					mgrepl_me.now + LEAVE_LINGER_US : mgrepl_me.now;
			if (!mgrepl_me.replica.again && ((state == MG_STATE_OPEN && mgrepl_me.now >= mgrepl_me.linger_until) ||
							  state == MG_STATE_NON_PRIMARY || state == MG_STATE_INCONSISTENT ||
							  mgrepl_me.now >= mgrepl_me.leave_until))
				break;
		}
		gathers = mg_replica_gathers(&mgrepl_me.replica);
		if (mgrepl_submit_gather(gathers) && !gathers)
			continue;			/* their batch is next */
		if (mgrepl_me.replica.again || mgrepl_me.replica.fx.n > 0 || mg_node_has_more(mgrepl_me.node))
			continue;			/* on busy processors each sleep costs many times its length */

		sleep_for(patience_ms(gathers));
	}

	mgrepl_provider_settle_position();
	mgrepl_provider_note_reached(true);
	mg_thread_memory_check();
	mg_transport_close(mgrepl_me.transport);
	mg_log_close(mgrepl_me.log);
	ereport(LOG, (errmsg("mgrepl provider: ended")));
	proc_exit(1);				/* started again, unless the server goes down */
}

/*
 * PostgreSQL's default room for workers is for others: parallel queries,
 * subscriptions, further extensions.  The same on every machine, because a hot
 * standby needs as much as the server that it follows.
 */
#define WORKERS_OF_OTHERS	8
#define WORKERS_MIN			(WORKERS_OF_OTHERS + 5 + MG_MONITOR_POOL + MGREPL_AHEAD_MIN + 2)	/* a joiner, and one that removes what the last one has left */

void
mgrepl_workers_register(void)
{
	int			for_databases = WORKERS_MIN + MG_POOL_SIZE + MG_SEQUENCERS_MAX;
	int			workers = mgrepl_databases[0] != '\0' ? for_databases : WORKERS_MIN;

	mgrepl_config_need_workers(for_databases);
	if (max_worker_processes < workers)
		mgrepl_guc_override("max_worker_processes", workers);
	mgrepl_appliers_with_extras = mgrepl_appliers == 0 ? MG_APPLIERS_AUTO_MAX : mgrepl_appliers;
	if (mgrepl_appliers == 0)
		mgrepl_guc_override("mgrepl.appliers", Min(mg_cpus_available(), MG_APPLIERS_AUTO_MAX));
	mgrepl_worker_register("mgrepl provider", "mgrepl provider", "mgrepl_provider_main", true, 1, (Datum) 0);
	mgrepl_resolver_register();
	mgrepl_notifier_register();
	mgrepl_sequencer_register();
	mgrepl_verifier_register();
	mgrepl_http_register();
	for (int i = 0; i < mgrepl_appliers; i++)
	{
		char		name[64];

		snprintf(name, sizeof(name), "mgrepl applier %d", i + 1);
		mgrepl_worker_register(name, "mgrepl applier", "mgrepl_applier_main", true, 1, Int32GetDatum(i));
	}
}
