/*
 * pg/node/counters.h - the node's counters: one list of names and descriptions,
 * shown by the view mgrepl.status.  Anybody may add to one at any time.
 */
#ifndef MGREPL_COUNTERS_H
#define MGREPL_COUNTERS_H

#include "pg/node/shmem.h"

/*
 * Each path that skips a wait or a lock request has a counter here, whose name must begin with
 * "shortcut_".  The differential test (310) fails if one of them stays 0.
 */
#define MGREPL_SHORTCUTS(X) \
	X(SHORTCUT_READ_LEASE, "shortcut_read_lease", \
	  "waits for current data that a read lease made unnecessary") \
	X(SHORTCUT_READ_FILTER, "shortcut_read_filter", \
	  "statements that did not wait because the unapplied writes concerned other rows") \
	X(SHORTCUT_STALE_STATEMENT, "shortcut_stale_statement", \
	  "single statements that were submitted without a wait for current data") \
	X(SHORTCUT_UNLOCKED_STATEMENT, "shortcut_unlocked_statement", \
	  "single statements that were submitted without row locks") \
	X(SHORTCUT_PARTNER_COMMIT, "shortcut_partner_commit", \
	  "local commits that involved only a majority at once (mgrepl.batch_interval)") \
	X(SHORTCUT_WEAK_TABLE_LOCK, "shortcut_weak_table_lock", \
	  "weak table locks taken without a request") \
	X(SHORTCUT_KEPT_TABLE, "shortcut_kept_table", \
	  "row locks taken without a request because this node keeps the table") \
	X(SHORTCUT_KEPT_PREFIX, "shortcut_kept_prefix", \
	  "row locks taken without a request because this node keeps the key prefix") \
	X(SHORTCUT_KEPT_ROW, "shortcut_kept_row", \
	  "row locks taken without a request because this node keeps the row") \
	X(SHORTCUT_SERIAL_KEY, "shortcut_serial_key", \
	  "times that a key needed no lock request because it came from a sequence") \
	X(SHORTCUT_NEW_UUID, "shortcut_new_uuid", \
	  "times that a key needed no lock request because it had a new UUID") \
	X(SHORTCUT_LOCK_AHEAD, "shortcut_lock_ahead", \
	  "batches of rows that were locked before their statement reached them") \
	X(SHORTCUT_FIRST_FREE, "shortcut_first_free", \
	  "requests of SKIP LOCKED for the first free row of several") \
	X(SHORTCUT_REFERENCED_ROWS, "shortcut_referenced_rows", \
	  "times that referenced rows were locked together with the referencing ones") \
	X(SHORTCUT_BATCH_LOCK, "shortcut_batch_lock", \
	  "locks under which a large transaction kept its further row locks on this node") \
	X(SHORTCUT_ESCALATION, "shortcut_escalation", \
	  "table locks that replaced a transaction's further row locks") \
	X(SHORTCUT_EXCESS_ROWS, "shortcut_excess_rows", \
	  "times that rows got no lock because their transaction held too many") \
	X(SHORTCUT_DUPLICATE, "shortcut_duplicate", \
	  "new values that got no lock because they were duplicates") \
	X(SHORTCUT_SEQUENCE_BLOCK, "shortcut_sequence_block", \
	  "sequence values drawn from a block, for which one request is enough")

/* X(symbol, name, description).  The shortcuts must come last. */
#define MGREPL_COUNTERS(X) \
	X(LOCAL_COMMITS, "local_commits", "local transactions that were certified and committed") \
	X(LOCAL_CERT_FAILURES, "local_cert_failures", "local transactions that failed certification (40001)") \
	X(LOCAL_BF_ABORTS, "local_bf_aborts", "local transactions aborted because they blocked a certified transaction (40001)") \
	X(LOCAL_RETRIES, "local_retries", "automatic retries of local statements after a conflict (mgrepl.retry_autocommit)") \
	X(LOCAL_REPLAYS, "local_replays", "certified local transactions that were replayed by an applier") \
	X(LOCAL_CONFIRMED, "local_confirmed", "local transactions that were submitted for a trial on the other members") \
	X(LOCAL_REFUSED, "local_refused", "local transactions that another member refused, or did not apply in time") \
	X(APPLIED, "applied", "writesets of other nodes applied on this node") \
	X(APPLIED_AHEAD, "applied_ahead", "expensive or confirmed writesets that were pre-applied before they had a seqno") \
	X(LONG_APPLIES, "long_applies", "writesets that took more than a second to apply in commit order, while queries waited") \
	X(APPLY_GROUPS, "apply_groups", "local transactions in which writesets of other nodes were applied") \
	X(APPLY_RETRIES, "apply_retries", "groups of writesets that were rolled back and applied again") \
	X(APPLY_CACHE_RESETS, "apply_cache_resets", "times that an applier emptied its caches (mgrepl.applier_cache_tables)") \
	X(APPLY_HINDERED, "apply_hindered", "times that an applier waited after a transient error, such as a full disk, a full lock table or a held lock") \
	X(SET_ASIDE, "set_aside", "writesets skipped because a majority could not apply them; saved in mgrepl.gcache_dir/set-aside") \
	X(SET_ASIDE_LAST, "set_aside_last", "seqno of the last skipped writeset; 0 if none") \
	X(MISSING_SEQNOS, "missing_seqnos", "seqnos of transactions that a node has kept and the cluster lacks; see missing_transactions") \
	X(DEFINITIONS_DIFFER, "definitions_differ", "replicated statements after which the schema differed from the origin's; see the server log") \
	X(NOTIFICATIONS_LOST, "notifications_lost", "writesets of other nodes whose notifications were not delivered on this node because the queue was full or locked") \
	X(SYNC_WAITS, "sync_waits", "waits before reading (mgrepl.sync_wait, transparent mode)") \
	X(TIME_SYNC_US, "time_sync_us", "microseconds spent in waits before reading") \
	X(LOCK_REQUESTS, "lock_requests", "requests for cluster-wide locks that needed an answer from the leader") \
	X(LOCK_WAITS, "lock_waits", "waits for cluster-wide locks: for the leader, a holder, or an earlier holder's commit") \
	X(TIME_LOCK_US, "time_lock_us", "microseconds spent in waits for cluster-wide locks") \
	X(APPLY_WAITS, "apply_waits", "times that an applier waited for an earlier writeset to be committed") \
	X(APPLY_WAKEUPS, "apply_wakeups", "times that an idle applier was woken, for work or by a timer") \
	X(WAL_WRITER_DEFERRALS, "wal_writer_deferrals", "sleeps of the WAL writer that commits were kept from interrupting; 0 from PostgreSQL 17 on") \
	X(RESOLVER_CALLS, "resolver_calls", "times that a blocked applier invoked conflict resolution") \
	X(REPLICATED_BYTES, "replicated_bytes", "bytes of writesets sent by this node") \
	X(RECEIVED_BYTES, "received_bytes", "bytes of writesets received from other nodes") \
	X(FRAMES_SENT, "frames_sent", "network frames sent") \
	X(FRAMES_RECEIVED, "frames_received", "network frames received") \
	X(FRAMES_DAMAGED, "frames_damaged", "frames rejected as corrupt or unrecognized") \
	X(FRAMES_DROPPED, "frames_dropped", "frames not sent because a peer's queue was full") \
	X(LATE_PARTNERS, "late_partners", "times that a local commit involved all nodes after it had waited for mgrepl.batch_interval") \
	X(STRANGERS, "strangers", "connections to mgrepl.listen_address rejected because their key is unknown") \
	X(LOG_FLUSHES, "log_flushes", "flushes of the writeset log") \
	X(LOG_BYTES, "log_bytes", "size of the writeset log on disk") \
	X(LOG_FIRST, "log_first", "first seqno in the writeset log; 0 if the log is empty") \
	X(LOG_DROPPED, "log_dropped", "highest seqno removed at the log's hard limit although other nodes might have needed it; 0 if none") \
	X(GCACHE_FROZEN_AT, "gcache_frozen_at", "seqno from which the log is retained, up to its hard limit; 0 if not frozen") \
	X(GCACHE_MEM_HITS, "gcache_mem_hits", "log records read from memory") \
	X(GCACHE_MEM_MISSES, "gcache_mem_misses", "log records not found in memory and read from a file") \
	X(PROVIDER_LOOPS, "provider_loops", "iterations of the provider's event loop") \
	X(PROVIDER_LONGEST_ROUND_US, "provider_longest_round_us", "longest iteration of the provider's event loop since server start, in microseconds") \
	X(PROVIDER_LONGEST_ROUND_CPU_US, "provider_longest_round_cpu_us", "longest iteration of the provider's event loop in microseconds of CPU time, which excludes scheduling delays") \
	X(PROVIDER_MEMORY_BYTES, "provider_memory_bytes", "private memory of the provider process; varies with the writesets in flight") \
	X(WRITER_TRANSFERS, "writer_transfers", "transfers of the leadership to a sole writer that this node has started") \
	X(TIME_HELD_BACK_US, "time_held_back_us", "microseconds for which this node, as the leader, delayed commits for lagging members (mgrepl.fc_limit, fc_limit_size, fc_limit_age)") \
	X(TIME_SUBMIT_US, "time_submit_us", "microseconds from submission to receipt by the provider, summed over local transactions") \
	X(TIME_ORDER_US, "time_order_us", "microseconds from receipt by the provider to the certification result, summed over local transactions") \
	X(TIME_TURN_US, "time_turn_us", "microseconds from the certification result until the commit order allowed the commit, summed over local transactions") \
	X(TIME_COMMIT_US, "time_commit_us", "microseconds from the end of the commit order wait to the local commit, summed over local transactions") \
	MGREPL_SHORTCUTS(X)

typedef enum MgCounter
{
#define X(symbol, name, description) MG_COUNTER_##symbol,
	MGREPL_COUNTERS(X)
#undef X
	MG_COUNTER_COUNT
} MgCounter;

extern Size mgrepl_counters_shmem_size(void);
extern void mgrepl_counters_shmem_init(void);

/*
 * Adds to a counter of MGREPL_SHORTCUTS, in a backend or background worker.  This neither fails nor
 * contends with other processes, so it may be called for each row, and under a spinlock.
 */
extern void mgrepl_count_shortcut(MgCounter counter, uint64 n);

/* Returns the value regardless of mgrepl.stat_reset(). */
extern uint64 mgrepl_counter_value(MgCounter counter);

/* Is it a present value, and no sum? */
extern bool mgrepl_counter_is_gauge(MgCounter counter);

/* As the views show it: since mgrepl.stat_reset(). */
extern uint64 mgrepl_counter_since_reset(MgCounter counter);

/* When that was, or the start of the server. */
extern TimestampTz mgrepl_counters_since(void);

/* Bytes of all writesets since the server started. */
static inline int64
mgrepl_traffic(void)
{
	return (int64) (pg_atomic_read_u64(&mgrepl_shared->counters[MG_COUNTER_REPLICATED_BYTES]) +
					pg_atomic_read_u64(&mgrepl_shared->counters[MG_COUNTER_RECEIVED_BYTES]));
}

/* Raises a maximum. */
static inline void
mgrepl_count_max(MgCounter counter, uint64 n)
{
	pg_atomic_uint64 *c = &mgrepl_shared->counters[counter];
	uint64		before = pg_atomic_read_u64(c);

	while (before < n && !pg_atomic_compare_exchange_u64(c, &before, n))
		;
}

static inline void
mgrepl_count(MgCounter counter, uint64 n)
{
	pg_atomic_fetch_add_u64(&mgrepl_shared->counters[counter], n);
}

#endif							/* MGREPL_COUNTERS_H */
