/*
 * pg/util/guc.h - the settings, all under "mgrepl.".
 */
#ifndef MGREPL_GUC_H
#define MGREPL_GUC_H

#include "postgres.h"

typedef enum MgOsuMethod
{
	MG_OSU_TOI = 0,
	MG_OSU_RSU
} MgOsuMethod;
#include "storage/lock.h"

typedef enum MgMaintenanceScope
{
	MG_MAINTENANCE_ALL = 0,
	MG_MAINTENANCE_LOCAL
} MgMaintenanceScope;

extern char *mgrepl_node_name;			/* mgrepl.node_name */
extern char *mgrepl_cluster_name;		/* mgrepl.cluster_name */
extern char *mgrepl_cluster_address;	/* mgrepl.cluster_address: gcomm://host:port,…?option=value */
extern char *mgrepl_listen_address;		/* mgrepl.listen_address: host:port to bind */
extern char *mgrepl_key_file;			/* mgrepl.key_file, mgrepl.peers_file: host/net/credentials.h; "": no keys are in use */
extern char *mgrepl_peers_file;
extern char *mgrepl_node_address;		/* mgrepl.node_address: host:port told to peers, default listen_address */
extern char *mgrepl_sql_address;		/* mgrepl.sql_address: host:port of the server, told to peers, "": made of the others */
extern char *mgrepl_sst_method;			/* mgrepl.sst_method: basebackup, none, or an executable */
extern char *mgrepl_sst_donor;			/* mgrepl.sst_donor: names of members, the first that can is taken */
extern char *mgrepl_sst_conninfo;		/* mgrepl.sst_conninfo: libpq options for connections to donors */
extern bool mgrepl_auto_rebuild;		/* mgrepl.auto_rebuild: a diverged node replaces its data by itself */
extern bool mgrepl_sst_keep_old;		/* mgrepl.sst_keep_old: replaced data is not removed */
extern char *mgrepl_databases;			/* mgrepl.databases: which further ones are to be replicated */
extern bool mgrepl_guc_lists_database(const char *name);
extern char *mgrepl_database;			/* mgrepl.database: the replicated database */
extern char *mgrepl_gcache_dir;			/* mgrepl.gcache_dir, relative to the data directory */
extern int	mgrepl_gcache_size_mb;		/* mgrepl.gcache_size */
extern int	mgrepl_gcache_keep_pages_size_mb;	/* mgrepl.gcache_keep_pages_size: beyond it, for others only */
extern int	mgrepl_gcache_mem_size_kb;	/* mgrepl.gcache_mem_size: newest records in shared memory, 0 none */
extern int	mgrepl_appliers;			/* mgrepl.appliers */
extern int	mgrepl_appliers_with_extras;	/* the same, unless it was 0 */
extern int	mgrepl_applier_cache_tables;	/* mgrepl.applier_cache_tables */
extern int	mgrepl_max_ws_size_kb;		/* mgrepl.max_ws_size: larger writesets are refused */
extern int	mgrepl_disk_reserve_mb;		/* mgrepl.disk_reserve: -1 automatic, 0 off */
extern int	mgrepl_capture_mem_kb;		/* mgrepl.capture_mem: more is spilled to a temporary file */
extern int	mgrepl_fc_limit;			/* mgrepl.fc_limit: seqnos a member may lag before ordering slows */
extern int	mgrepl_fc_limit_size_mb;	/* mgrepl.fc_limit_size: the same in megabytes of writesets, 0 any */
extern int	mgrepl_fc_limit_age_s;		/* mgrepl.fc_limit_age: the same in seconds, 0 any */
extern int	mgrepl_batch_interval_ms;
extern int	mgrepl_keepalive_period_ms;		/* mgrepl.keepalive_period */
extern int	mgrepl_suspect_timeout_ms;		/* mgrepl.suspect_timeout */
extern int	mgrepl_inactive_timeout_ms;		/* mgrepl.inactive_timeout */
extern int	mgrepl_leave_delay_ms;		/* mgrepl.leave_delay */
extern int	mgrepl_wan_suspect_timeout_ms;	/* mgrepl.wan_suspect_timeout: toward other segments, 0 the same */
extern int	mgrepl_wan_inactive_timeout_ms; /* mgrepl.wan_inactive_timeout: toward other segments, 0 the same */
extern bool mgrepl_wan_compression; /* mgrepl.wan_compression */
extern bool mgrepl_wan_local_reads; /* mgrepl.wan_local_reads */
extern int	mgrepl_segment;				/* mgrepl.segment: 0 to 255 */
extern bool mgrepl_leader_follows_writer;	/* mgrepl.leader_follows_writer */
extern int	mgrepl_quorum;				/* mgrepl.quorum: mg_quorum_rule */
extern int	mgrepl_weight;				/* mgrepl.weight: 0 to 255 */
extern int	mgrepl_ddl_wait_timeout_ms; /* mgrepl.ddl_wait_timeout: longest wait for another node's statement, 0 none */
extern int	mgrepl_ddl_idle_timeout_ms; /* mgrepl.ddl_idle_timeout: how long who has reserved may stand still, 0 none */
extern int	mgrepl_deferrable_timeout_ms;	/* mgrepl.deferrable_timeout; 0: no limit */
extern char *mgrepl_ordered_sequences;	/* mgrepl.ordered_sequences: names, or *; pg/nontable/sequence.c */
extern bool mgrepl_monotonic_sequences; /* mgrepl.monotonic_sequences */
extern int	mgrepl_mode;		/* mgrepl.mode: MgMode */
extern bool mgrepl_cluster_locks;	/* mgrepl.cluster_locks */
extern bool mgrepl_local_functions; /* mgrepl.local_functions: a function of a temporary type may be in any schema */
extern int	mgrepl_lock_idle_timeout_ms;	/* mgrepl.lock_idle_timeout: the same for who has only locked something (pg/lock/cluster_locks.h) */
extern int	mgrepl_lock_memory_bytes;	/* mgrepl.lock_memory (pg/node/lock_budget.h) */
extern int	mgrepl_verify_interval_s;	/* mgrepl.verify_interval; 0: no background passes */
extern int	mgrepl_verify_rate;			/* mgrepl.verify_rate, in percent */
extern int	mgrepl_stall_timeout_ms;	/* mgrepl.stall_timeout: how long either may wait for a node that stalls (pg/conflict/standstill.h), 0 none */
extern int	mgrepl_commit_timeout_ms;	/* mgrepl.commit_timeout: longest wait of a COMMIT for others, 0 none */
extern int	mgrepl_retry_autocommit;	/* mgrepl.retry_autocommit: so often a statement is run again that has lost, 0 never */
extern int	mgrepl_confirm;				/* mgrepl.confirm: MgConfirm */
extern int	mgrepl_preapply_min_ms; /* mgrepl.preapply_min_duration */
extern int	mgrepl_confirm_timeout_ms;	/* mgrepl.confirm_timeout */
extern char *mgrepl_trusted_extensions;	/* mgrepl.trusted_extensions */
extern int	mgrepl_durability;			/* mgrepl.durability: MgDurability */
extern int	mgrepl_transport;			/* mgrepl.transport: MgTransport */
extern bool mgrepl_log_conflicts;		/* mgrepl.log_conflicts: the server log has the 40001 that clients are told */
extern int	mgrepl_osu_method;			/* mgrepl.osu_method: MgOsuMethod */
extern int	mgrepl_maintenance;			/* mgrepl.maintenance: MgMaintenanceScope */
extern bool mgrepl_replicate;			/* mgrepl.replicate: superuser, per session; off: writes stay local */
extern LocalTransactionId mgrepl_replicate_changed_in;	/* the last transaction that has switched it */
extern bool mgrepl_slot_home;			/* mgrepl.slot_home: see pg/followers/home.h */
extern bool mgrepl_prepared_transactions;	/* mgrepl.prepared_transactions: clients may prepare */
extern bool mgrepl_dirty_reads;			/* mgrepl.dirty_reads: read also outside the primary component */
extern bool mgrepl_sync_wait;			/* mgrepl.sync_wait: reads see what was committed anywhere before */
extern bool mgrepl_donor_rejects_queries;	/* mgrepl.donor_rejects_queries */
extern char *mgrepl_notify_command;		/* mgrepl.notify_command: an executable, "": none */
extern int	mgrepl_http_port;			/* mgrepl.http_port: 0 none (bgworkers/http.h) */
extern char *mgrepl_http_address;		/* mgrepl.http_address: * for all */

/* What carries frames between nodes: host/net/transport.h. */
typedef enum MgTransport
{
	MG_TRANSPORT_ZEROMQ,
	MG_TRANSPORT_PLAIN
} MgTransport;

/* What has been done with a transaction when its client is told "committed". */
typedef enum MgDurability
{
	MG_DURABILITY_MEMORY,		/* a majority has it in memory */
	MG_DURABILITY_LOCAL,		/* and this node has it on disk */
	MG_DURABILITY_MAJORITY,		/* a majority has it on disk (default) */
	MG_DURABILITY_ALL,			/* every member that is not suspected has it on disk */
	MG_DURABILITY_APPLIED		/* majority, and every member that is not suspected has committed it */
} MgDurability;

typedef enum MgMode
{
	MG_MODE_OPTIMISTIC,
	MG_MODE_TRANSPARENT
} MgMode;

static inline bool
mgrepl_is_transparent(void)
{
	return mgrepl_mode == MG_MODE_TRANSPARENT;
}

typedef enum MgConfirm
{
	MG_CONFIRM_AUTO,			/* all writesets that are not plain */
	MG_CONFIRM_ALWAYS,
	MG_CONFIRM_NEVER
} MgConfirm;

typedef void (*MgGucOverride) (const char *name, int value);

/* From _PG_init.  Calls "override" for each timeout that does not fit the others. */
extern void mgrepl_guc_define(MgGucOverride override);

/*
 * Converts a cluster address to "host:port,host:port", in MG_ADDRESS_LIST_BYTES; false
 * leaves the reason in GUC_check_errdetail and GUC_check_errhint.
 */
extern bool mgrepl_guc_check_cluster_address(const char *text, char *list);

/* Warns of each host in such a list that does not resolve; ERROR if none does.  Blocks like libpq. */
extern void mgrepl_guc_check_hosts(const char *list);

/* Reports at this level if the node would advertise a wildcard address. */
extern void mgrepl_guc_check_own_address(int elevel);

/* ERROR if mgrepl.cluster_name cannot be the name of a new cluster. */
extern void mgrepl_guc_require_cluster_name(void);

#endif							/* MGREPL_GUC_H */
